//! The membership record: evidence, outside the data directory, that this host has held a member of a Raft
//! group with other members.
//!
//! An empty data directory looks the same at a first start and after a disk loss, and peers that could tell
//! may be down or cut off. The record tells the two apart. It is kept in every writable one of these places:
//!
//! | place | file |
//! |---|---|
//! | `cluster.record_dir` | `member-N.GROUP.record` |
//! | `peer.tls_dir` | `member-N.GROUP.record` |
//! | beside the data directory `DATA` | `DATA.member-N.GROUP.record` |
//!
//! The names keep members that share a place apart. Only an operator deletes a record, and one that cannot be
//! read counts as evidence.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, ErrorKind, Write as _},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use anyhow::bail;
use model::MemberId;
use rustix::fs::{Access, access};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{
    Error,
    base::{
        certificates,
        config::{Config, Layers},
    },
};

/// The directory that the package, the systemd unit and the image provide.
const PACKAGED: &str = "/var/lib/jeroboam-membership";
const SUFFIX: &str = ".record";
/// The suffix of a record that is being written.
const UNFINISHED: &str = ".new";

/// The contents of a record, as JSON. Later releases may add fields.
#[derive(Debug, Serialize, Deserialize)]
struct Record {
    raft_group: Uuid,
    member: u64,
    /// The group in `cluster.id`. It differs from `raft_group` with discovery, and after a restore until the
    /// new certificate is installed.
    certificate_group: Option<Uuid>,
    data_dir: String,
    /// The member's `peer.advertise`.
    address: String,
    /// The other members' peer addresses.
    peers: BTreeMap<u64, String>,
    /// The log index of the newest membership that the member has applied; 0 from earlier releases.
    #[serde(default)]
    membership_index: u64,
    /// The Raft group from whose data this one was restored or recovered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    replaces: Option<Uuid>,
}

/// A directory for records.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    directory: PathBuf,
    /// The start of the file names. It is empty unless the place is the data directory's parent.
    prefix: String,
}

/// The membership records of one data directory.
#[derive(Clone, Debug)]
pub(crate) struct Records {
    places: BTreeSet<Place>,
    /// `cluster.record_dir`, which is created if it is missing.
    configured: Option<PathBuf>,
    data_dir: String,
    /// The member's own peer address.
    pub(super) address: String,
    certificate_group: Option<Uuid>,
    /// Known only to the command that creates the group; later writes keep the recorded one.
    replaces: Option<Uuid>,
}

impl Records {
    /// Finds the places of a member. A development server has none.
    pub(crate) fn of(config: &Config) -> Self {
        let record_dir = config.cluster.record_dir.as_deref();
        let tls_dir = config.peer.tls_dir.as_deref();
        let records = Self::new(&config.member.data_dir, record_dir, tls_dir, &config.peer.advertise);
        if config.cluster.is_development {
            Self { places: BTreeSet::new(), configured: None, ..records }
        } else {
            records
        }
    }

    /// Records the member that an offline command has just created, and prints a warning if that fails. Its
    /// state must have had peers.
    pub(crate) fn write_offline(
        layers: &Layers,
        group: Uuid,
        member: MemberId,
        address: &str,
        replaces: Option<Uuid>,
    ) -> Result<(), Error> {
        let record_dir = layers.path("cluster.record_dir")?;
        let tls_dir = layers.path("peer.tls_dir")?;
        let records = Self {
            replaces,
            ..Self::new(&layers.data_dir()?, record_dir.as_deref(), tls_dir.as_deref(), address)
        };
        if let Err(reason) = records.write(group, member, &BTreeMap::new(), 0) {
            jeroboam_client::note!("jeroboam: warning: {reason}");
        }
        Ok(())
    }

    fn new(data_dir: &Path, record_dir: Option<&Path>, tls_dir: Option<&Path>, address: &str) -> Self {
        let real = resolve(data_dir);
        let directories = record_dir.or_else(|| packaged(data_dir)).into_iter().chain(tls_dir);
        let own = directories.map(|directory| Place { directory: resolve(directory), prefix: String::new() });
        // If the data directory is a symbolic link, either the link or its target may be replaced.
        let beside = [absolute(data_dir), real.clone()].into_iter().filter_map(|path| {
            Some(Place {
                directory: resolve(path.parent()?),
                prefix: format!("{}.", path.file_name()?.to_string_lossy()),
            })
        });
        Self {
            places: own.chain(beside).filter(|place| !place.directory.starts_with(&real)).collect(),
            configured: record_dir.map(resolve),
            data_dir: real.display().to_string(),
            address: address.to_owned(),
            replaces: None,
            certificate_group: tls_dir.and_then(|directory| certificates::cluster_id(directory).ok()?),
        }
    }

    /// Returns whether this process could keep a record anywhere.
    pub(crate) fn are_writable(&self) -> bool {
        self.places.iter().any(|Place { directory, .. }| {
            // A missing directory is created, as the data directory's parents are.
            let existing = directory.ancestors().find(|path| path.exists());
            existing.is_some_and(|path| {
                path.is_dir() && access(path, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK).is_ok()
            })
        })
    }

    /// Writes the record durably to every place that does not have it yet. The error says that no place has
    /// it, and why.
    pub(super) fn write(
        &self,
        raft_group: Uuid,
        member: MemberId,
        peers: &BTreeMap<u64, String>,
        membership_index: u64,
    ) -> anyhow::Result<()> {
        let Self { certificate_group, data_dir, address, .. } = self.clone();
        let recorded =
            Vec::from_iter(self.places.iter().filter_map(|place| read(&place.file(raft_group, member))));
        let membership_index =
            recorded.iter().map(|record| record.membership_index).fold(membership_index, u64::max);
        let replaces = self.replaces.or_else(|| recorded.iter().find_map(|record| record.replaces));
        let record = Record {
            raft_group,
            member: member.0,
            certificate_group,
            data_dir,
            address,
            peers: peers.clone(),
            membership_index,
            replaces,
        };
        let text = serde_json::to_string_pretty(&record)? + "\n";
        let write = |place: &Place| {
            if self.configured.as_ref() == Some(&place.directory) {
                fs::create_dir_all(&place.directory)?;
            }
            place.replace(&place.file(raft_group, member), &text)
        };
        let mut failures = Vec::new();
        for place in &self.places {
            if let Err(error) = write(place) {
                failures.push(format!("{}: {error}", place.directory.display()));
            }
        }
        if failures.len() < self.places.len() {
            return Ok(());
        }
        bail!(
            "failed to write the membership record ({}); set cluster.record_dir to a writable directory",
            failures.join("; ")
        )
    }

    /// Returns the records of exactly this member.
    pub(super) fn files(&self, group: Uuid, member: MemberId) -> Vec<String> {
        let files = self.places.iter().map(|place| place.file(group, member));
        files.filter(|file| file.exists()).map(|file| file.display().to_string()).collect()
    }

    /// Returns the other members that the records of this member name.
    pub(super) fn peers(&self, group: Uuid, member: MemberId) -> BTreeMap<u64, String> {
        self.places
            .iter()
            .filter_map(|place| read(&place.file(group, member)))
            .flat_map(|record| record.peers)
            .collect()
    }

    /// Returns the log index of the newest membership in the records of this member.
    pub(super) fn membership_index(&self, group: Uuid, member: MemberId) -> u64 {
        self.places
            .iter()
            .filter_map(|place| read(&place.file(group, member)))
            .map(|record| record.membership_index)
            .max()
            .unwrap_or(0)
    }

    /// Returns the records of a Raft group with other members that has replaced `group` in this data
    /// directory.
    pub(super) fn successors(&self, group: Uuid) -> Vec<String> {
        let files = self.places.iter().flat_map(|place| self.list(place).unwrap_or_default());
        let succeeds = |record: Record| {
            record.replaces == Some(group) && record.data_dir == self.data_dir && !record.peers.is_empty()
        };
        files.filter(|file| read(file).is_some_and(succeeds)).map(|file| file.display().to_string()).collect()
    }

    /// Checks that no record forbids a new Raft group. With TLS, `certificate_group` is the group that would
    /// be created.
    ///
    /// # Errors
    /// Fails if there is such a record, or may be one.
    pub(super) fn require_none(&self, certificate_group: Option<Uuid>) -> Result<(), Error> {
        let mut files = Vec::new();
        let mut known = None;
        for place in &self.places {
            for file in self.list(place)? {
                let record = read(&file);
                let counts = record.as_ref().is_none_or(|record| match certificate_group {
                    Some(group) => record.raft_group == group || record.certificate_group == Some(group),
                    None => {
                        !place.prefix.is_empty()
                            || record.data_dir == self.data_dir
                            || record.address == self.address
                    }
                });
                if counts {
                    files.push(file.display().to_string());
                    known = known.or(record);
                }
            }
        }
        if files.is_empty() {
            return Ok(());
        }
        let who = match &known {
            Some(record) => {
                format!("member {} of the existing Raft group {}", record.member, record.raft_group)
            }
            None => "a member of an existing Raft group".to_owned(),
        };
        let number = known.map_or("NUMBER".to_owned(), |record| record.member.to_string());
        Err(Error::Directory(format!(
            "{} holds no data, but this host has been {who}, and a bootstrap would create a second group. \
             To rejoin, run `jeroboam member remove {number}` and `jeroboam member add` on a running \
             member, and start with that token instead of --bootstrap. To create a new, empty Raft group, \
             delete {}",
            self.data_dir,
            files.join(" and ")
        )))
    }

    fn list(&self, place: &Place) -> Result<Vec<PathBuf>, Error> {
        let entries = fs::read_dir(&place.directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let configured = self.configured.as_ref() == Some(&place.directory);
        match entries {
            Ok(entries) => {
                let records =
                    entries.iter().filter(|entry| place.holds(&entry.file_name().to_string_lossy()));
                Ok(records.map(fs::DirEntry::path).collect())
            }
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                Ok(Vec::new())
            }
            // A parent such as /home may be closed to this user, who then has never written to it.
            Err(error) if error.kind() == ErrorKind::PermissionDenied && !configured => Ok(Vec::new()),
            Err(error) => {
                let directory = place.directory.display();
                Err(Error::Directory(format!(
                    "cannot look for membership records in {directory}: {error}; make the directory readable"
                )))
            }
        }
    }
}

impl Place {
    fn file(&self, group: Uuid, member: MemberId) -> PathBuf {
        self.directory.join(format!("{}member-{member}.{group}{SUFFIX}", self.prefix))
    }

    /// Returns whether a file name is that of a record, finished or not.
    fn holds(&self, name: &str) -> bool {
        let name = name.strip_suffix(UNFINISHED).unwrap_or(name);
        let parts = name
            .strip_prefix(&self.prefix)
            .and_then(|name| name.strip_prefix("member-")?.strip_suffix(SUFFIX)?.split_once('.'));
        parts.is_some_and(|(member, group)| member.parse::<u64>().is_ok() && group.parse::<Uuid>().is_ok())
    }

    fn replace(&self, path: &Path, text: &str) -> io::Result<()> {
        if fs::read(path).is_ok_and(|present| present == text.as_bytes()) {
            return Ok(());
        }
        let directory = File::open(&self.directory)?;
        let mut unfinished = path.as_os_str().to_owned();
        unfinished.push(UNFINISHED);
        let mut file = File::create(&unfinished)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&unfinished, path)?;
        directory.sync_all()
    }
}

fn read(path: &Path) -> Option<Record> {
    serde_json::from_str(&input::read(path).ok()?).ok()
}

/// Returns [`PACKAGED`] if it belongs to the member's user. Another user's member on the same host, such as a
/// test, has no business there.
fn packaged(data_dir: &Path) -> Option<&'static Path> {
    let user =
        data_dir.metadata().map_or_else(|_| rustix::process::geteuid().as_raw(), |metadata| metadata.uid());
    Some(Path::new(PACKAGED))
        .filter(|directory| directory.metadata().is_ok_and(|metadata| metadata.uid() == user))
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

fn resolve(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| absolute(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: Uuid = Uuid::from_u128(1);
    const OTHER: Uuid = Uuid::from_u128(2);

    fn records(root: &Path, data_dir: &str, address: &str) -> Records {
        Records::new(&root.join(data_dir), Some(&root.join("records")), None, address)
    }

    #[test]
    fn a_record_of_an_earlier_release_is_read() {
        let text = serde_json::json!({
            "raft_group": GROUP,
            "member": 1,
            "certificate_group": null,
            "data_dir": "d",
            "address": "a",
            "peers": {},
        });
        let record: Record = serde_json::from_value(text).unwrap();
        assert_eq!((record.membership_index, record.replaces), (0, None));
    }

    #[test]
    fn members_that_share_their_places_keep_separate_records() {
        let root = tempfile::tempdir().unwrap();
        let [first, second, new] = [("data", "a:1"), ("data.2", "a:2"), ("dat", "a:3")]
            .map(|(name, at)| records(root.path(), name, at));
        first.write(GROUP, MemberId(1), &BTreeMap::from([(2, "a:2".to_owned())]), 7).unwrap();
        second.write(GROUP, MemberId(2), &BTreeMap::new(), 0).unwrap();
        let refusal = first.require_none(None).unwrap_err().to_string();
        assert!(refusal.matches("member-1.").count() == 2 && !refusal.contains("member-2."), "{refusal}");
        assert_eq!(first.peers(GROUP, MemberId(1)).len(), 1);
        assert_eq!([1, 2].map(|member| first.membership_index(GROUP, MemberId(member))), [7, 0]);
        new.require_none(None).unwrap();
        assert!(new.require_none(Some(GROUP)).is_err(), "a certificate of the same group");
        assert!(
            records(root.path(), "moved", "a:1").require_none(None).is_err(),
            "the same member on a new disk"
        );
    }

    #[test]
    fn another_groups_record_counts_only_if_it_is_unreadable_or_was_written_beside_this_certificate() {
        let root = tempfile::tempdir().unwrap();
        let records = records(root.path(), "data", "a:1");
        records.write(OTHER, MemberId(1), &BTreeMap::new(), 0).unwrap();
        records.require_none(Some(GROUP)).unwrap();
        let torn = root.path().join(format!("data.member-2.{OTHER}.record.new"));
        fs::write(&torn, "{").unwrap();
        assert!(records.require_none(Some(GROUP)).unwrap_err().to_string().ends_with(".record.new"));
        fs::remove_file(torn).unwrap();
        Records { certificate_group: Some(GROUP), ..records.clone() }
            .write(OTHER, MemberId(1), &BTreeMap::new(), 0)
            .unwrap();
        assert!(records.require_none(Some(GROUP)).is_err());
    }

    #[test]
    fn a_place_inside_the_data_directory_is_none() {
        let records =
            Records::new(Path::new("/"), Some(Path::new("/records")), Some(Path::new("/tls")), "a:1");
        assert!(records.places.is_empty() && !records.are_writable(), "{records:?}");
    }
}
