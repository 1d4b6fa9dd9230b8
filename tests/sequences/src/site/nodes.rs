//! The guests on the cluster's servers. They speak the join route, and act on the settings and files of their
//! scripts.

use std::{collections::BTreeMap, io::Read, sync::Arc};

use anyhow::Result;
use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use testkit::backend::magnum::{Machine, MagnumCluster};

use super::{BROKEN, IMAGES, SharedSite, Site, clock, items, tenant::Effect, text};
use crate::{
    member::{Member, Response},
    sequence::Action,
};

/// The ticks for which a script repeats a step that fails.
const PATIENCE: u32 = 8;

#[derive(Clone, Default, PartialEq)]
enum Phase {
    #[default]
    Fetching,
    /// Holds the step with which it reports a success.
    Rehearsing(String),
    /// Holds the failed tries.
    Booting(u32),
    Reporting(Result<(), String>),
    Rotating,
    /// Holds the word with which it reports the errand.
    OnErrand(String),
    Idle,
    /// Cluster API has booted it, so it never contacts the members.
    Inherited,
}

#[derive(Clone, Default)]
pub(crate) struct Guest {
    pub server: String,
    pub name: String,
    pub address: String,
    pub image: String,
    pub version: String,
    pub flavor: String,
    pub host: String,
    pub zone: String,
    pub is_master: bool,
    pub is_running: bool,
    /// Whether it will run again once a user's edit is undone.
    is_suspended: bool,
    pub has_joined: bool,
    /// The addresses that errands have added to its certificate.
    pub(super) certified: Vec<String>,
    /// Whether Nova has dropped its server. It still runs if `nova-compute` is down.
    pub(super) is_deleted: bool,
    pub(super) compute_is_down: bool,
    pub(super) etcd_has_crashed: bool,
    pub(super) lacks_etcd_pod: bool,
    pub(super) lacks_scheduler: bool,
    pub(super) is_podless: bool,
    /// Whether its script has found that, and stopped the kubelet.
    pub(super) has_failed_check: bool,
    /// Whether a user has deleted its Node.
    pub(super) has_lost_node: bool,
    pub renewal_has_failed: bool,
    /// The end of the CA with which it signs or was signed, in Unix time.
    pub(super) ca_end_s: u64,
    token: String,
    phase: Phase,
    /// The here-documents of its scripts by name; the settings are `take`.
    files: Arc<BTreeMap<String, String>>,
    pub(super) keys: super::keys::Keys,
    /// The last annotation that has announced a CA rotation.
    rotation: String,
}

/// Returns the public keys of a bundle of CAs. A renewed CA keeps its key.
fn keys(bundle: &str) -> impl Iterator<Item = Vec<u8>> {
    x509_parser::pem::Pem::iter_from_buffer(bundle.as_bytes())
        .filter_map(|pem| Some(pem.ok()?.parse_x509().ok()?.public_key().raw.to_vec()))
}

impl Guest {
    pub(super) fn inherited(cluster: &MagnumCluster, machine: &Machine, server: &Value) -> Self {
        let files = [
            ("ca.crt", &cluster.ca.certificate),
            ("ca.key", &cluster.ca.key),
            ("etcd.key", &cluster.etcd.key),
        ];
        let Machine { name, address, is_master, .. } = machine.clone();
        let (image, version) = IMAGES[0];
        let fields = [
            &server["id"],
            &server["flavor"]["original_name"],
            &server["hostId"],
            &server["OS-EXT-AZ:availability_zone"],
        ];
        let [server, flavor, host, zone] = fields.map(|field| text(field).to_owned());
        Self {
            server,
            name,
            address,
            image: image.to_owned(),
            version: version.to_owned(),
            flavor,
            host,
            zone,
            is_master,
            is_running: true,
            has_joined: true,
            ca_end_s: clock::end_s(&cluster.ca.certificate).unwrap_or_default(),
            phase: Phase::Inherited,
            files: Arc::new(files.map(|(name, text)| (name.to_owned(), text.clone())).into()),
            ..Self::default()
        }
    }

    pub(crate) fn is_inherited(&self) -> bool {
        self.phase == Phase::Inherited
    }

    pub(super) fn stop(&mut self) {
        self.is_running = false;
        self.is_suspended = false;
    }

    /// Whether the certificate of its API server has this address.
    pub(super) fn is_certified_for(&self, address: &str) -> bool {
        self.is_inherited()
            || self.certified.iter().any(|certified| certified == address)
            || self.file("init.yaml").contains(&format!("\"{address}\""))
    }

    pub(super) fn file(&self, name: &str) -> &str {
        self.files.get(name).map_or("", String::as_str)
    }

    pub(super) fn setting(&self, name: &str) -> &str {
        self.file("take")
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
            .unwrap_or_default()
    }

    /// `program` is 0 for the API server, and 1 for the scheduler.
    fn has_broken_option(&self, program: u8) -> bool {
        self.file("init.yaml").contains(&json!({"name": BROKEN, "value": program.to_string()}).to_string())
    }

    fn fails_pod_check(&self) -> bool {
        self.is_podless && !self.is_master && !self.setting("NODE_CHECKS").is_empty()
    }

    /// Whether another attempt at its boot could succeed.
    fn may_recover(&self) -> bool {
        self.image != BROKEN && !self.lacks_scheduler && !self.fails_pod_check()
    }

    pub(super) fn minor(&self) -> &str {
        self.version.rsplit_once('.').unwrap_or_default().0
    }

    pub(super) fn labels(&self) -> Value {
        let config: Value =
            serde_json::from_str(self.file("join.yaml").trim_start_matches("---")).unwrap_or_default();
        let flags = items(&config["nodeRegistration"]["kubeletExtraArgs"])
            .iter()
            .filter(|flag| flag["name"] == "node-labels");
        flags
            .flat_map(|flag| text(&flag["value"]).split(','))
            .filter_map(|label| label.split_once('='))
            .collect()
    }

    /// No annotation arrives then, so the node asks.
    pub(super) fn notice_expiry(&mut self) {
        if self.phase == Phase::Idle && self.has_joined {
            self.phase = Phase::Rotating;
        }
    }

    pub(super) fn notice_rotation(&mut self, annotation: &str) {
        if self.phase == Phase::Idle && !annotation.is_empty() && annotation != self.rotation {
            self.phase = Phase::Rotating;
            self.rotation = annotation.to_owned();
        }
    }

    fn read_script(&mut self, script: &[u8]) {
        for (command, content) in
            String::from_utf8_lossy(script).split("\nEND\n").filter_map(|part| part.rsplit_once(" <<'END'\n"))
        {
            Arc::make_mut(&mut self.files).insert(
                command.rsplit([' ', '\n']).next().unwrap_or_default().to_owned(),
                content.to_owned(),
            );
        }
        self.keys = self.keys_after(&String::from_utf8_lossy(script));
        self.lacks_scheduler = self.has_broken_option(1);
        self.ca_end_s = clock::end_s(self.file("ca.crt")).unwrap_or_default();
        self.name = match self.setting("NODE_NAME") {
            "" => format!("{}-{:0>6}", self.setting("PREFIX"), self.setting("NUMBER")),
            name => name.to_owned(),
        };
        self.address = self.setting("ADDRESS").to_owned();
        self.is_master = self.setting("PREFIX") == "master";
    }

    async fn send(&self, member: &Member, mut body: Value) -> Result<Response> {
        let token = if matches!(self.phase, Phase::Rotating | Phase::OnErrand(_)) {
            format!("{}.{}", self.setting("CLUSTER"), self.server)
        } else {
            self.token.clone()
        };
        body["token"] = token.into();
        body["claim"] = self.server.clone().into();
        member.send("POST /v1/join", &body, false).await
    }

    async fn fetch_snapshot(&self, member: &Member) -> Result<Option<usize>> {
        let part = self.send(member, json!({"part": 0})).await?;
        let mut bytes = Vec::new();
        let length = flate2::read::GzDecoder::new(&part.body[..]).read_to_end(&mut bytes).unwrap_or_default();
        Ok(String::from_utf8_lossy(&bytes[..length.saturating_sub(32)]).parse().ok())
    }
}

impl Site {
    fn guest_of(&self, server: &Value) -> Option<Guest> {
        let user_data: Value = serde_json::from_slice(
            STANDARD.decode(text(&server["user_data"])).ok()?.strip_prefix(b"#cloud-config")?,
        )
        .ok()?;
        let token = items(&user_data["write_files"])
            .iter()
            .find(|file| file["path"] == "/etc/jeroboam/join.token")?;
        let volume =
            self.cloud.resources.find("volumes", text(&server["block_device_mapping_v2"][0]["uuid"]));
        let image = self.cloud.resources.find(
            "images",
            text(volume.map_or(&server["imageRef"], |volume| &volume["volume_image_metadata"]["image_id"])),
        )?;
        let fields = [
            &server["id"],
            &token["content"],
            &image["name"],
            &image["kube_version"],
            &server["flavor"]["original_name"],
            &server["hostId"],
            &server["OS-EXT-AZ:availability_zone"],
        ];
        let [server, token, image, version, flavor, host, zone] = fields.map(|field| text(field).to_owned());
        Some(Guest {
            server,
            token,
            image,
            version,
            flavor,
            host,
            zone,
            is_running: true,
            is_podless: self.faults.contains(&Action::Podless),
            ..Guest::default()
        })
    }

    pub(super) fn update_guests(&mut self) {
        let is_new =
            |server: &&Value| server["status"] == "ACTIVE" && !self.guests.contains_key(text(&server["id"]));
        let new = Vec::from_iter(
            self.cloud
                .resources
                .list("servers")
                .iter()
                .filter(is_new)
                .filter_map(|server| self.guest_of(server)),
        );
        self.guests.extend(new.into_iter().map(|guest| (guest.server.clone(), guest)));
        let mut guests = std::mem::take(&mut self.guests);
        guests.retain(|id, guest| {
            let server = self.cloud.resources.find("servers", id);
            guest.is_deleted = server.is_none_or(|server| server["OS-EXT-STS:task_state"] == "deleting");
            // Nova shows that status only once the host has powered the guest off. A user's stop can be undone.
            let is_off = server.is_some_and(|server| server["status"] == "SHUTOFF");
            if is_off && !self.has_effect(&Effect::Server(id.clone())) {
                guest.stop();
            }
            let is_alive =
                (guest.is_running || guest.is_suspended) && (guest.compute_is_down || !guest.is_deleted);
            let effects =
                [Effect::AllGuests, Effect::Server(id.clone()), Effect::Address(guest.address.clone())];
            let is_cut_off = effects.iter().any(|effect| self.has_effect(effect));
            guest.is_running = is_alive && !is_cut_off;
            guest.is_suspended = is_alive && is_cut_off && !guest.is_deleted;
            guest.is_running || server.is_some()
        });
        self.guests = guests;
    }

    fn boot(&mut self, guest: &Guest, snapshot: Option<usize>) -> Result<(), String> {
        if guest.is_master && guest.setting("START") == "join" {
            guest
                .setting("PREDECESSORS")
                .split(' ')
                .chain([guest.address.as_str()])
                .try_for_each(|address| self.remove_member(address))?;
        }
        if guest.image == BROKEN {
            return Err("the kubelet does not start".to_owned());
        }
        if guest.has_broken_option(0) {
            return Err("the API server does not start".to_owned());
        }
        let joins = !guest.is_master || guest.setting("START") == "join";
        if joins && self.etcd.is_full() {
            return Err(super::etcd::NO_SPACE.to_owned());
        }
        if joins && self.lacks_object("_config") {
            return Err("kubeadm cannot fetch its ConfigMaps".to_owned());
        }
        if guest.is_master {
            self.start_member(guest, snapshot)?;
        } else if self.internal_master().is_none_or(|master| {
            !keys(master.file("ca.crt")).take(1).all(|key| keys(guest.file("ca.crt")).any(|own| own == key))
        }) {
            return Err("kubeadm cannot reach or verify the API".to_owned());
        } else if self.nodes().any(|other| other.name == guest.name && other.is_running) {
            return Err("a Node with this name is Ready".to_owned());
        }
        if guest.is_master && guest.setting("START") == "init" {
            self.set_endpoint(
                Some(guest.setting("BALANCER"))
                    .filter(|address| !address.is_empty())
                    .unwrap_or(&guest.address),
            );
        }
        let all = || self.nodes().filter(|node| node.is_running && node.name != guest.name).chain([guest]);
        if all().any(|node| node.file("init.yaml").contains("kubelet-certificate-authority"))
            && all().any(|node| {
                node.file("serving.pem").is_empty() || !node.file("join.yaml").contains("serving.pem")
            })
        {
            self.violate(format!(
                "invariant 1, a master rejects a kubelet: since the boot of {}",
                guest.name
            ));
        }
        self.check_inheritance(guest);
        self.register(guest);
        self.guests.entry(guest.server.clone()).and_modify(|guest| guest.has_joined = true);
        self.check_keys();
        self.report_to_kubernetes();
        if guest.fails_pod_check() {
            self.guests.entry(guest.server.clone()).and_modify(|guest| guest.has_failed_check = true);
            return Err("it became Ready, but runs no pod".to_owned());
        }
        if guest.lacks_scheduler { Err("the scheduler does not start".to_owned()) } else { Ok(()) }
    }
}

/// Returns the step that ends a rehearsal, if the script is one.
fn rehearsal_step(script: &[u8]) -> Option<String> {
    let script = std::str::from_utf8(script).ok()?.strip_suffix("rehearse \"$@\"\n")?;
    script.lines().find_map(|line| line.strip_prefix("REHEARSED=")).map(str::to_owned)
}

/// Returns the word with which a master reports an errand, if the script is one.
fn errand_name(script: &str) -> Option<&str> {
    script.strip_suffix("\nexit 0\n")?.rsplit_once("rotation_request POLL ").map(|(_, name)| name)
}

/// Lets each guest take the next step of its script.
pub(crate) async fn advance(site: &SharedSite, member: &Member) -> Result<()> {
    let is_active = |guest: &&Guest| {
        guest.is_running && !guest.is_deleted && guest.phase != Phase::Idle && !guest.is_inherited()
    };
    let active = Vec::from_iter(site.lock().guests.values().filter(is_active).cloned());
    for guest in active.into_iter().filter(|_| site.lock().has_egress()) {
        if guest.is_master && guest.phase == Phase::Reporting(Ok(())) && site.lock().webhook_refuses_masters()
        {
            continue;
        }
        let has_booted = guest.phase == Phase::Reporting(Ok(()));
        if (has_booted || guest.phase == Phase::Booting(0)) && site.lock().strike_founder(&guest, has_booted)
        {
            continue;
        }
        let response = match &guest.phase {
            Phase::Fetching => Some(guest.send(member, json!({"kubeadm_version": guest.version})).await?),
            Phase::Reporting(result) => Some(
                guest
                    .send(member, json!({"succeeded": result.is_ok(), "reason": result.as_ref().err()}))
                    .await?,
            ),
            Phase::Rehearsing(step) | Phase::OnErrand(step) => {
                Some(guest.send(member, json!({"reason": step})).await?)
            }
            Phase::Rotating => Some(guest.send(member, json!({"reason": guest.file("phase")})).await?),
            Phase::Booting(_) | Phase::Idle | Phase::Inherited => None,
        };
        let script = response.as_ref().map(|response| String::from_utf8_lossy(&response.body));
        if let Some(script) = script
            && let Some(name) = errand_name(&script)
        {
            let mut site = site.lock();
            site.log(format_args!("  {} runs {name}", guest.name));
            site.run_errand(&guest.server, &script);
            site.guests
                .entry(guest.server)
                .and_modify(|guest| guest.phase = Phase::OnErrand(name.to_owned()));
            continue;
        }
        let rehearsal = response.as_ref().and_then(|response| rehearsal_step(&response.body));
        let next = match (&guest.phase, response.as_ref().map(|response| response.status)) {
            (Phase::Fetching, Some(200)) => match &rehearsal {
                Some(_) if guest.is_podless => Phase::Reporting(Err("it runs no pod".to_owned())),
                Some(step) => Phase::Rehearsing(step.clone()),
                None => Phase::Booting(0),
            },
            (Phase::Rehearsing(_), _) => Phase::Fetching,
            (Phase::OnErrand(_), _) => Phase::Rotating,
            (Phase::Fetching, Some(400))
            | (Phase::Reporting(_), Some(204 | 401))
            | (Phase::Rotating, Some(401)) => Phase::Idle,
            (Phase::Booting(tries), _) => {
                let snapshot = if guest.is_master && guest.setting("START") == "snapshot" {
                    guest.fetch_snapshot(member).await?
                } else {
                    None
                };
                let call = format!(
                    "{} boots ({}, {}, {}, {})",
                    guest.name,
                    guest.setting("START"),
                    guest.image,
                    guest.flavor,
                    guest.server
                );
                match site.lock().on_our_behalf(&call, |site| site.boot(&guest, snapshot)) {
                    Err(_) if *tries < PATIENCE && guest.may_recover() => Phase::Booting(tries + 1),
                    result => Phase::Reporting(result),
                }
            }
            (phase, _) => phase.clone(),
        };
        let mut site = site.lock();
        let has_files = response.as_ref().is_some_and(|response| response.status == 200);
        let Site { guests, last_cas, .. } = &mut *site;
        guests.entry(guest.server).and_modify(|guest| {
            if let Some(script) = response.filter(|response| response.status == 200 && rehearsal.is_none()) {
                guest.read_script(&script.body);
                if guest.phase == Phase::Rotating {
                    guest.file("ca.crt").clone_into(last_cas);
                }
            }
            guest.phase = next;
        });
        if has_files {
            site.check_keys();
        }
    }
    Ok(())
}
