//! The identity of a data directory, and the checks before it is used.
//!
//! The identity is a small file beside the databases, so installing a snapshot, which replaces the state,
//! cannot change it. It holds the format, the Raft group, the member, and an incarnation that is incremented
//! first thing at every open, so that no two runs share one. A foreign, newer, damaged or fenced directory is
//! rejected. The disk locks out other processes ([`crate::rocks::RocksDisk::open`]).
//!
//! A directory is created under a `CREATING` marker, and the identity is written last. A directory with an
//! identity is therefore complete, and one with only the marker is wiped and created again.

use std::collections::BTreeMap;
use std::sync::Arc;

use uuid::Uuid;

use crate::checksummed;
use crate::conflict;
use crate::disk::Disk;
use crate::error::Error;
use crate::format::Format;
use crate::paths;
use crate::repair::{self, Repair};

/// The first line of the identity file. Part of the on-disk format.
const TITLE: &str = "jeroboam data folder";
const LIMIT: usize = 64 << 10;

/// Identifies the member that owns a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Layout of the directory.
    pub format: Format,
    /// The id of the Raft group.
    pub cluster: Uuid,
    /// A random id that tells apart two Raft groups with the same id. Releases that do not know it drop it.
    pub founding: Option<Uuid>,
    /// The member id.
    pub member: u64,
    /// The number of times that the directory was opened, starting at 1.
    pub incarnation: u64,
    /// The reason why the directory must not be used again, if it is fenced.
    pub fenced: Option<String>,
}

/// The identity that the caller expects. `None` accepts any value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Expect {
    /// The id of the Raft group.
    pub cluster: Option<Uuid>,
    /// The member id.
    pub member: Option<u64>,
}

/// The identity of an open data directory.
pub struct DataDirectory {
    disk: Arc<dyn Disk>,
    identity: Identity,
}

impl DataDirectory {
    /// Returns whether the directory holds a member, intact or damaged.
    pub fn exists(disk: &dyn Disk) -> Result<bool, Error> {
        Ok(disk.read(paths::IDENTITY, 0, 1)?.is_some())
    }

    /// Reads the identity without opening the directory, for `status` and error messages.
    ///
    /// # Errors
    /// [`Error::Empty`], [`Error::Damaged`], [`Error::Newer`].
    pub fn peek(disk: &dyn Disk) -> Result<Identity, Error> {
        let directory = disk.name();
        let Some(bytes) = disk.read(paths::IDENTITY, 0, LIMIT)? else {
            return Err(if is_bare(disk)? {
                Error::Empty { directory }
            } else {
                Error::Damaged {
                    directory,
                    reason: "it holds databases but the file IDENTITY is missing".into(),
                }
            });
        };
        let damaged = |reason: String| Error::Damaged {
            directory: directory.clone(),
            reason: format!("the file IDENTITY is unreadable: {reason}").into(),
        };
        let values = checksummed::decode(TITLE, &bytes).map_err(damaged)?;
        parse(&values, &format!("the data directory {directory}"), &damaged)
    }

    /// Opens the directory for a new incarnation, which is durable when this returns.
    ///
    /// # Errors
    /// The errors of [`DataDirectory::peek`], [`Error::Foreign`], [`Error::Fenced`].
    pub fn open(disk: Arc<dyn Disk>, expect: Expect) -> Result<Self, Error> {
        let mut identity = Self::peek(&*disk)?;
        check(&disk.name(), &identity, expect)?;
        if let Some(reason) = &identity.fenced {
            return Err(Error::Fenced { directory: disk.name(), reason: reason.as_str().into() });
        }
        identity.incarnation += 1;
        write(&*disk, &identity)?;
        Ok(Self { disk, identity })
    }

    /// Starts creating a directory, and removes the leftovers of an interrupted attempt.
    ///
    /// # Errors
    /// [`Error::Occupied`] if it holds a member; [`Error::Damaged`] if it holds databases of unknown origin.
    pub(crate) fn begin(disk: &dyn Disk) -> Result<(), Error> {
        if Self::exists(disk)? {
            return Err(Error::Occupied { directory: disk.name() });
        }
        let interrupted = disk.read(paths::CREATING, 0, 1)?.is_some();
        if !interrupted && !is_bare(disk)? {
            return Err(Error::Damaged {
                directory: disk.name(),
                reason: "it holds databases but the file IDENTITY is missing".into(),
            });
        }
        disk.replace(paths::CREATING, b"a member is being created here\n")?;
        wipe(disk)
    }

    /// Undoes [`Self::begin`], unless the directory was finished.
    pub(crate) fn abandon(disk: &dyn Disk) -> Result<(), Error> {
        if Self::exists(disk)? {
            return Ok(());
        }
        wipe(disk)?;
        disk.remove(paths::WATERMARK)?;
        disk.remove(paths::CREATING)
    }

    /// Finishes creating a directory. The first open sets incarnation 1.
    pub(crate) fn finish(disk: &dyn Disk, cluster: Uuid, member: u64) -> Result<(), Error> {
        let identity = Identity {
            format: Format::NEWEST,
            cluster,
            founding: None,
            member,
            incarnation: 0,
            fenced: None,
        };
        write(disk, &identity)?;
        disk.remove(paths::CREATING)
    }

    /// Returns the directory's identity.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Marks the directory as never to be opened again, because the member was removed or its Raft group
    /// continued without it. The current process may keep running.
    pub fn fence(&mut self, reason: &str) -> Result<(), Error> {
        self.identity.fenced = Some(reason.to_owned());
        write(&*self.disk, &self.identity)
    }

    /// Raises the incarnation above `used`, durably: the directory was rolled back, and the member has used
    /// numbers that it forgot.
    pub fn skip_incarnations(&mut self, used: u64) -> Result<(), Error> {
        self.identity.incarnation = self.identity.incarnation.max(used.saturating_add(1));
        write(&*self.disk, &self.identity)
    }

    /// Returns the repair marker, if the log or the vote may have gone backwards.
    pub fn repair(&self) -> Result<Option<Repair>, Error> {
        repair::read(&*self.disk)
    }

    /// Records durably that the log or the vote may have gone backwards.
    pub fn mark_for_repair(&self, repair: &Repair) -> Result<(), Error> {
        repair::mark(&*self.disk, repair)
    }

    /// Records that the log and the vote can be trusted again. If a crash undoes this, the repair is
    /// repeated.
    pub fn finish_repair(&self) -> Result<(), Error> {
        self.disk.remove(paths::REPAIR)
    }

    /// Returns the reason why this directory's committed entries conflict with its Raft group's, if they do.
    pub fn conflict(&self) -> Result<Option<String>, Error> {
        conflict::read(&*self.disk)
    }

    /// Records durably that a leader lacks entries that are committed here.
    pub fn mark_conflict(&self, reason: &str) -> Result<(), Error> {
        conflict::mark(&*self.disk, reason)
    }

    /// Records that an operator has chosen this directory's entries.
    pub fn clear_conflict(&self) -> Result<(), Error> {
        self.disk.remove(paths::CONFLICT)
    }

    /// Records the founding id of the Raft group, durably.
    pub fn set_founding(&mut self, founding: Uuid) -> Result<(), Error> {
        self.identity.founding = Some(founding);
        write(&*self.disk, &self.identity)
    }

    /// The disk that the directory is on.
    pub fn disk(&self) -> Arc<dyn Disk> {
        self.disk.clone()
    }

    /// Assigns the directory to another Raft group or member. This is the last step of an offline recovery,
    /// after the state and the log.
    pub fn adopt(&mut self, cluster: Uuid, member: u64) -> Result<(), Error> {
        self.identity.cluster = cluster;
        self.identity.founding = None;
        self.identity.member = member;
        write(&*self.disk, &self.identity)
    }
}

fn check(directory: &Arc<str>, found: &Identity, expect: Expect) -> Result<(), Error> {
    let cluster = expect.cluster.unwrap_or(found.cluster);
    let member = expect.member.unwrap_or(found.member);
    if (cluster, member) == (found.cluster, found.member) {
        return Ok(());
    }
    let describe = |cluster: Uuid, member: u64| -> Arc<str> {
        format!("member {member} of Raft group {cluster}").into()
    };
    Err(Error::Foreign {
        directory: directory.clone(),
        expected: describe(cluster, member),
        found: describe(found.cluster, found.member),
    })
}

fn wipe(disk: &dyn Disk) -> Result<(), Error> {
    for name in disk.list("")? {
        let is_marker = [paths::REPAIR, paths::CONFLICT, paths::VERIFY].contains(&name.as_str());
        if is_ours(&name) || is_marker {
            disk.remove(&name)?;
        }
    }
    Ok(())
}

fn is_ours(name: &str) -> bool {
    name == paths::LOG
        || name == paths::CURRENT_STATE
        || name == paths::SNAPSHOTS
        || name == paths::INCOMING
        || paths::state_number(name).is_some()
}

fn is_bare(disk: &dyn Disk) -> Result<bool, Error> {
    if disk.read(paths::CREATING, 0, 1)?.is_some() {
        return Ok(true);
    }
    Ok(!disk.list("")?.iter().any(|name| is_ours(name)))
}

fn write(disk: &dyn Disk, identity: &Identity) -> Result<(), Error> {
    let mut values = vec![
        ("format", identity.format.number().to_string()),
        ("cluster", identity.cluster.to_string()),
        ("member", identity.member.to_string()),
        ("incarnation", identity.incarnation.to_string()),
    ];
    if let Some(founding) = identity.founding {
        values.push(("founding", founding.to_string()));
    }
    if let Some(reason) = &identity.fenced {
        values.push(("fenced", reason.clone()));
    }
    disk.replace(paths::IDENTITY, &checksummed::encode(TITLE, &values))
}

fn parse(
    values: &BTreeMap<String, String>,
    what: &str,
    damaged: &dyn Fn(String) -> Error,
) -> Result<Identity, Error> {
    let text = |name: &str| values.get(name).ok_or_else(|| damaged(format!("the field {name} is missing")));
    let number =
        |name: &str| text(name)?.parse::<u64>().map_err(|_| damaged(format!("its {name} is not a number")));
    let format = u32::try_from(number("format")?).map_err(|_| damaged("its format is too large".into()))?;
    // Check the format first: in a newer one the other fields may mean something else.
    let format = Format::check(format, what)?;
    let cluster = text("cluster")?.parse().map_err(|_| damaged("its cluster is not a uuid".into()))?;
    let founding = match values.get("founding") {
        Some(text) => Some(text.parse().map_err(|_| damaged("its founding is not a uuid".into()))?),
        None => None,
    };
    Ok(Identity {
        format,
        cluster,
        founding,
        member: number("member")?,
        incarnation: number("incarnation")?,
        fenced: values.get("fenced").cloned(),
    })
}
