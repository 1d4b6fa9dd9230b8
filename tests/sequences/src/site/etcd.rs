//! etcd's members, quorum and data. The refusals are those of `mayAddMember` and `mayRemoveMember` in
//! `server/etcdserver/server.go`.

use std::collections::{BTreeMap, BTreeSet};

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use testkit::backend::{
    kubernetes::{Kubernetes, etcd},
    world::Answer,
};

use super::{Site, nodes::Guest, text};

/// The user's data.
const DATA: &str = "/api/v1/namespaces/default/configmaps/data";
const UNHEALTHY: &str = "etcdserver: unhealthy cluster";
pub(super) const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";

/// Sizes are in percent of the quota. The values of a new cluster are all zero.
#[derive(Default)]
struct Space {
    /// The size of each member's file, by its address.
    files: BTreeMap<String, u64>,
    data: u64,
    history: u64,
    has_alarm: bool,
}

#[derive(Clone)]
struct Snapshot {
    kubernetes: Kubernetes,
    minor: String,
    secrets_keys: BTreeSet<String>,
}

#[derive(Default)]
pub(crate) struct Etcd {
    /// The server and the volume of each member, by its address.
    members: BTreeMap<String, (String, String)>,
    /// The minor version of Kubernetes that all masters have reached. No earlier one can read the data.
    minor: String,
    /// The keys that may have encrypted a stored Secret.
    pub(super) secrets_keys: BTreeSet<String>,
    /// The bytes of a snapshot are its index in this list.
    snapshots: Vec<Snapshot>,
    space: Space,
    /// The token of the masters that have last restored a snapshot together.
    founding: String,
}

impl Etcd {
    pub(crate) fn is_full(&self) -> bool {
        self.space.has_alarm
    }

    pub(super) fn has_member(&self, address: &str) -> bool {
        self.members.contains_key(address)
    }

    /// The user deletes objects. Returns whether there were any to spare.
    pub(crate) fn delete_data(&mut self) -> bool {
        let data = std::mem::take(&mut self.space.data);
        self.space.history += data;
        data > 0
    }

    /// `active` are the addresses of the members that run.
    fn maintain(&mut self, member: &str, active: &[String], path: &str, body: &Value) -> Option<Value> {
        let space = &mut self.space;
        let in_use = space.data + space.history;
        match path {
            "/v3/maintenance/status" => {
                let size = space.files.get(member).copied().unwrap_or(in_use);
                return Some(etcd::status(size, in_use, space.has_alarm));
            }
            "/v3/maintenance/alarm" if body["action"] == "GET" => {
                let alarm = space.has_alarm.then(|| json!({"memberID": "1", "alarm": "NOSPACE"}));
                return Some(json!({"alarms": Vec::from_iter(alarm)}));
            }
            // A member that is still at its quota raises the alarm again with the next write.
            "/v3/maintenance/alarm" => {
                let is_at_quota = |address| space.files.get(address).copied().unwrap_or(in_use) >= 100;
                space.has_alarm = active.iter().any(is_at_quota);
            }
            "/v3/kv/compaction" => space.history = 0,
            "/v3/maintenance/defragment" => drop(space.files.insert(member.to_owned(), in_use)),
            _ => return None,
        }
        Some(json!({}))
    }
}

/// Returns the addresses in a founder's `--initial-cluster`.
fn founders(guest: &Guest) -> impl Iterator<Item = String> {
    let peers = guest.setting("FOUNDERS").split(',');
    peers.filter_map(|peer| Some(peer.split_once("https://")?.1.strip_suffix(":2380")?.to_owned()))
}

impl Site {
    pub(super) fn fill_etcd(&mut self, choice: usize) -> Option<()> {
        self.serving_master().filter(|_| !self.etcd.is_full() && self.adoption.is_none())?;
        let (size, data, history) = [(100, 0, 100), (100, 100, 0), (80, 0, 0)][choice % 3];
        let files = self.etcd.members.keys().map(|address| (address.clone(), size)).collect();
        self.etcd.space = Space { files, data, history, has_alarm: size == 100 };
        Some(())
    }

    /// The user writes something that no earlier snapshot has.
    pub(crate) fn write_data(&mut self) {
        if self.api_works() && !self.etcd.is_full() {
            self.kubernetes.set(DATA, json!({"data": {"snapshots": self.etcd.snapshots.len().to_string()}}));
        }
    }

    fn is_current(&self, snapshot: &Snapshot) -> bool {
        snapshot.kubernetes.get(DATA)["data"] == self.kubernetes.get(DATA)["data"]
    }

    pub(super) fn has_current_snapshot(&self) -> bool {
        self.etcd.snapshots.last().is_some_and(|last| self.is_current(last))
    }

    /// The member stays in the list.
    pub(super) fn lose_etcd_data(&mut self, address: &str) {
        self.etcd.members.entry(address.to_owned()).and_modify(|member| *member = Default::default());
    }

    pub(super) fn runs_etcd(&self, guest: &Guest) -> bool {
        let is_member =
            self.etcd.members.get(&guest.address).is_some_and(|(server, _)| *server == guest.server);
        is_member && guest.is_running && !guest.is_deleted && !guest.etcd_has_crashed
    }

    pub(super) fn add_inherited_member(&mut self, guest: &Guest) {
        self.etcd.members.insert(guest.address.clone(), (guest.server.clone(), String::new()));
        guest.minor().clone_into(&mut self.etcd.minor);
    }

    fn active_members(&self) -> usize {
        self.guests.values().filter(|guest| self.runs_etcd(guest)).count()
    }

    pub(crate) fn has_quorum(&self) -> bool {
        2 * self.active_members() > self.etcd.members.len()
    }

    pub(crate) fn has_data(&self) -> bool {
        self.etcd.members.values().any(|(server, volume)| {
            self.guests.get(server).is_some_and(|guest| !guest.is_deleted)
                || self
                    .cloud
                    .resources
                    .find("volumes", volume)
                    .is_some_and(|volume| volume["status"] != "deleting")
        })
    }

    pub(super) fn remove_member(&mut self, address: &str) -> Result<(), String> {
        let is_active = self.guests.values().any(|guest| guest.address == address && self.runs_etcd(guest));
        if !self.has_quorum() || (is_active && 2 * (self.active_members() - 1) < self.etcd.members.len()) {
            return Err(UNHEALTHY.to_owned());
        }
        self.etcd.members.remove(address);
        Ok(())
    }

    /// Starts a master's member, as `start_control_plane` in the boot script does.
    pub(super) fn start_member(&mut self, guest: &Guest, snapshot: Option<usize>) -> Result<(), String> {
        let volume = guest.setting("VOLUME");
        if self.guests.values().any(|other| {
            other.server != guest.server
                && other.is_running
                && !volume.is_empty()
                && other.setting("VOLUME") == volume
        }) {
            self.violate(format!("invariant 1, two servers write to etcd's volume: {}", guest.name));
        }
        let founding = guest.setting("FOUNDED_MS");
        match guest.setting("START") {
            "init" if !self.etcd.members.is_empty() => {
                self.violate(format!("invariant 1, an empty etcd was started: {}", guest.name))
            }
            "join" if self.active_members() < self.etcd.members.len() => return Err(UNHEALTHY.to_owned()),
            "restore"
                if self
                    .etcd
                    .members
                    .get(&guest.address)
                    .is_none_or(|(_, own)| own.is_empty() || own != volume) =>
            {
                return Err("this master has lost its etcd data".to_owned());
            }
            "snapshot" if !founding.is_empty() && founding == self.etcd.founding => {
                snapshot.ok_or("the snapshot is damaged")?;
                match self.etcd.members.get(&guest.address) {
                    None => return Err("etcd has removed this member".to_owned()),
                    Some((server, _)) if server.is_empty() || *server == guest.server => {}
                    Some(_) => {
                        self.violate(format!("invariant 1, two servers are one member: {}", guest.name))
                    }
                }
            }
            "snapshot" => {
                let snapshot = snapshot.and_then(|index| self.etcd.snapshots.get(index));
                let snapshot = snapshot.ok_or("the snapshot is damaged")?.clone();
                if !(self.may_discard || (self.may_sleep && self.is_current(&snapshot))) {
                    self.violate(format!("invariant 1, a snapshot was restored unasked: {}", guest.name));
                }
                self.kubernetes = snapshot.kubernetes;
                self.etcd.minor = snapshot.minor;
                self.etcd.secrets_keys = snapshot.secrets_keys;
                self.kubernetes.compact();
                self.etcd.members = founders(guest).map(|address| (address, Default::default())).collect();
                founding.clone_into(&mut self.etcd.founding);
                self.etcd.space = Space::default();
                if founding.is_empty() {
                    self.forget_masters();
                }
            }
            _ => {}
        }
        if guest.minor() < self.etcd.minor.as_str() {
            self.violate(format!(
                "invariant 5, a master was downgraded: {} has {} after {}",
                guest.name, guest.version, self.etcd.minor
            ));
        }
        self.etcd.members.insert(guest.address.clone(), (guest.server.clone(), volume.to_owned()));
        let minors =
            self.etcd.members.values().filter_map(|(server, _)| self.guests.get(server)).map(Guest::minor);
        self.etcd.minor = minors.min().unwrap_or_default().to_owned();
        if !founding.is_empty() && !self.has_quorum() {
            return Err("the API server does not start without etcd's quorum".to_owned());
        }
        Ok(())
    }

    /// Responds as etcd's JSON gateway. A member's ID is its address.
    pub(super) fn call_etcd(&mut self, member: &str, path: &str, body: &Value) -> Answer {
        let active = self.guests.values().filter(|guest| self.runs_etcd(guest));
        let active = Vec::from_iter(active.map(|guest| guest.address.clone()));
        let result = match path {
            "/v3/cluster/member/list" => Ok(etcd::member_list(self.etcd.members.keys().map(String::as_str))),
            "/v3/cluster/member/remove" => self
                .on_our_behalf(&format!("etcd removes {}", body["ID"]), |site| {
                    site.remove_member(text(&body["ID"]))
                })
                .map(|()| json!({})),
            "/v3/maintenance/snapshot" => {
                let bytes = self.etcd.snapshots.len().to_string();
                let line = |blob: &[u8]| json!({"result": {"blob": STANDARD.encode(blob)}});
                self.etcd.snapshots.push(Snapshot {
                    kubernetes: self.kubernetes.clone(),
                    minor: self.etcd.minor.clone(),
                    secrets_keys: self.etcd.secrets_keys.clone(),
                });
                Ok(format!("{}\n{}\n", line(bytes.as_bytes()), line(&Sha256::digest(&bytes))).into())
            }
            _ => self
                .etcd
                .maintain(member, &active, path, body)
                .ok_or_else(|| format!("{path} is not simulated")),
        };
        result.map_or_else(
            |message| Answer::plain(503, json!({"message": message})),
            |body| Answer::plain(200, body),
        )
    }
}
