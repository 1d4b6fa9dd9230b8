//! A member's own conditions, from what it has in memory.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};

use api::{Condition, RestartScope};
use raft::Handle;
use secrets::Keyring;

use super::{
    certificates::{self, Certificate},
    configuration,
    kind::{self, Refine as _},
};
use crate::{
    base::{
        certificates::now_s,
        config::Config,
        last_error::{LastError, Reported},
        reload::{MASTER_KEYS, PEER_CERTIFICATES, ReloadJob},
    },
    server::{backup::ScheduleState, diagnostics::Diagnostics, discovery::LocalPeer, encryption},
};

/// A task that has had no work for this long may have recovered.
const RECENT: Duration = Duration::from_secs(120);

/// The parts of a member that know its conditions.
#[derive(derive_more::Debug)]
#[debug("Sources(..)")]
pub(crate) struct Sources {
    pub(crate) handle: Handle,
    pub(crate) keyring: Option<Keyring>,
    pub(crate) discovery: Weak<LocalPeer>,
    pub(crate) diagnostics: Weak<Diagnostics>,
    pub(crate) jobs: Vec<ReloadJob>,
    pub(crate) backups: Option<ScheduleState>,
    pub(crate) reported: Reported,
}

/// The results of the checks that may wait.
#[derive(Debug, Default)]
pub(super) struct Checked {
    pub(super) certificates: Vec<Certificate>,
    pub(super) files: Option<Condition>,
    pub(super) directories: Vec<Condition>,
    /// `None` until the first check.
    pub(super) services: Option<Vec<Condition>>,
    /// The drivers that this member does not announce, because only it cannot use them.
    pub(super) withdrawn: Vec<String>,
    /// The conditions of all members at the last comparison.
    pub(super) group: Vec<Condition>,
    /// The age of the newest scheduled backup at that comparison, in seconds.
    pub(super) newest_backup_s: Option<u64>,
}

/// A member's conditions. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct Conditions {
    pub(super) sources: Arc<Sources>,
    pub(super) is_development: bool,
    configured: Arc<[Condition]>,
    checked: Arc<Mutex<Checked>>,
}

impl Conditions {
    pub(crate) fn new(config: &Config, sources: Sources) -> Self {
        let checked = Checked { certificates: certificates::of_config(config), ..Checked::default() };
        Self {
            sources: Arc::new(sources),
            is_development: config.cluster.is_development,
            configured: configuration::until_restart(config).into(),
            checked: Arc::new(Mutex::new(checked)),
        }
    }

    pub(super) fn checked(&self) -> MutexGuard<'_, Checked> {
        self.checked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the conditions of all members as of the last comparison.
    pub(crate) fn last_of_group(&self) -> Vec<Condition> {
        self.checked().group.clone()
    }

    /// Returns the age of the newest scheduled backup as of the last comparison, in seconds.
    pub(crate) fn newest_backup_s(&self) -> Option<u64> {
        self.checked().newest_backup_s
    }

    /// Returns the drivers and servers that this member should not announce.
    pub(crate) fn withdrawn_drivers(&self) -> Vec<String> {
        self.checked().withdrawn.clone()
    }

    /// Notes why the leader has refused to make this member a voter.
    pub(crate) fn report_refused_promotion(&self, reason: String) {
        self.sources.reported.promotion.set(Some(reason));
    }

    /// Returns this member's conditions.
    pub(super) fn own(&self) -> Vec<Condition> {
        let member = self.sources.handle.member();
        let master_key = self.master_key().flatten();
        let mut refused = self.refused_files();
        // A key that opens nothing needs no saving.
        refused.retain(|condition| master_key.is_none() || condition.kind != kind::KEY_ONLY_IN_MEMORY.0);
        // The members share one store, so its absence is the group's.
        let (mut all, mut own): (Vec<_>, Vec<_>) =
            self.configured.iter().cloned().partition(|condition| condition.kind == kind::NO_SNAPSHOTS.0);
        let checked = self.checked();
        own.extend(checked.certificates.iter().filter_map(|certificate| certificate.condition(now_s())));
        // The more specific condition has the better remedy.
        own.extend(checked.files.clone().filter(|_| refused.is_empty()));
        own.extend(checked.directories.iter().chain(checked.services.iter().flatten()).cloned());
        own.extend(checked.withdrawn.iter().map(|driver| withdrawn(driver)));
        drop(checked);
        let unknown_targets = self.sources.diagnostics.upgrade().map(|own| own.unknown_log_targets());
        own.extend(configuration::of_log_filter(&unknown_targets.unwrap_or_default()));
        own.extend(refused);
        own.extend(self.failing_tasks());
        own.extend(self.disk_space());
        own.extend(self.refused_promotion());
        all.extend(own.into_iter().map(|condition| condition.on(member)));
        all.extend(master_key);
        all.extend(self.other_group().flatten());
        all.extend(self.sources.handle.status().alarms().iter().map(|alarm| raft_alarm(alarm)));
        all
    }

    /// Returns `None` while this member is behind, and cannot know the key that is needed.
    pub(super) fn master_key(&self) -> Option<Option<Condition>> {
        let Sources { handle, keyring, .. } = &*self.sources;
        let member = handle.member();
        let needed = encryption::current_key(handle)?;
        let condition = match keyring {
            None if needed.is_empty() => kind::NO_MASTER_KEY.warning(
                format!("member {member} has no master key, so clusters created through it have no CA"),
                "set secrets.key_file to the other members' key, and restart it; if none has one, `jeroboam pki key \
                 FILE` creates one",
            ),
            Some(keyring) if needed.is_empty() || keyring.names().contains(&needed) => return Some(None),
            _ => {
                // A member without any key watches no file.
                let restart = if keyring.is_none() { ", and restart it" } else { "" };
                let problem = format!("member {member} lacks the master key {needed}, and cannot decrypt");
                let remedy = format!(
                    "give it the file with that key, from another member or from your copy{restart}. If the key \
                     is lost for good, see `jeroboam secrets abandon --help`"
                );
                kind::MASTER_KEY.alarm(problem, remedy)
            }
        };
        Some(Some(condition.of(member)))
    }

    /// Returns `None` without discovery.
    pub(super) fn other_group(&self) -> Option<Option<Condition>> {
        let member = self.sources.handle.member();
        let alarm = |problem| kind::OTHER_GROUP.alarm(problem, "empty the outdated data directories");
        let found = self.sources.discovery.upgrade()?.alarm();
        Some(found.map(|problem| alarm(problem).of(member).forbidding(RestartScope::Group)))
    }

    fn refused_files(&self) -> Vec<Condition> {
        let mut conditions = Vec::new();
        for job in &self.sources.jobs {
            let Some(reason) = job.refusal.get() else { continue };
            conditions.push(if job.what == MASTER_KEYS {
                key_only_in_memory(&reason, "run `jeroboam secrets write-back` on its host")
            } else {
                let scope =
                    if job.what == PEER_CERTIFICATES { RestartScope::Member } else { RestartScope::None };
                let problem = format!(
                    "the files of the {} are not in use, and a restart would fail: {reason}",
                    job.what
                );
                kind::REFUSED_FILES
                    .alarm(problem, "correct them, or put the former ones back")
                    .about(job.what)
                    .forbidding(scope)
            });
        }
        if let Some(reason) = self.sources.reported.barbican_keys.get() {
            let remedy = "repair Barbican. If the key was deleted there, run `jeroboam secrets write-back FILE` on its \
                          host, and then `jeroboam secrets store FILE`";
            conditions.push(key_only_in_memory(&reason, remedy));
        }
        conditions
    }

    fn failing_tasks(&self) -> Vec<Condition> {
        let Sources { handle, backups, reported, .. } = &*self.sources;
        // Only the leader delivers audit records.
        let leads = handle.status().leader == Some(handle.member());
        let audit = |error: &LastError| error.within(RECENT).filter(|_| leads);
        let services = [
            ("audit.file", "audit records are not written", audit(&reported.audit_file)),
            ("audit.webhook", "audit records are not delivered", audit(&reported.audit_webhook)),
            ("tracing.otlp_endpoint", "traces are dropped", reported.traces.within(RECENT)),
        ];
        let mut conditions = Vec::new();
        for (key, effect, error) in services {
            let remedy = format!("repair the destination that {key} names");
            conditions.extend(
                error.map(|error| kind::SERVICE.warning(format!("{effect}: {error}"), remedy).about(key)),
            );
        }
        if let Some(ScheduleState { save_error, copy_error, .. }) = backups {
            let steps = [
                ("backup.directory", "the last scheduled backup has failed", save_error),
                ("backup.s3_bucket", "the bucket for backups is not up to date", copy_error),
            ];
            for (key, effect, error) in steps {
                let remedy =
                    format!("repair the place that {key} names; the member tries again within 5 minutes");
                let failed =
                    |error| kind::BACKUP_FAILED.warning(format!("{effect}: {error}"), remedy).about(key);
                conditions.extend(error.get().map(failed));
            }
        }
        conditions
    }

    fn refused_promotion(&self) -> Option<Condition> {
        let Sources { handle, reported, .. } = &*self.sources;
        let reason = reported.promotion.get()?;
        let member = handle.member();
        if handle.status().voters.contains_key(&member) {
            // A later demotion is intended.
            reported.promotion.set(None);
            return None;
        }
        let remedy = format!("remove that cause, and run `jeroboam member promote {member}`");
        Some(kind::NOT_PROMOTED.warning(format!("the promotion to voter was refused: {reason}"), remedy))
    }

    fn disk_space(&self) -> Option<Condition> {
        let disk = self.sources.handle.disk();
        let (space, reserve) = disk.space?;
        let remedy = "free some space there, or grow the file system; delete nothing in member.data_dir";
        if disk.low {
            return Some(kind::DISK_SPACE.alarm("the disk is nearly full", remedy));
        }
        let problem = format!(
            "the disk has {} MiB left, and creates and updates are refused below {} MiB",
            space.available >> 20,
            reserve >> 20
        );
        (space.available / 2 < reserve).then(|| kind::DISK_SPACE.warning(problem, remedy))
    }
}

/// Returns the condition for an alarm of Raft, or of a member from before there were conditions.
pub(super) fn raft_alarm(alarm: &str) -> Condition {
    kind::RAFT.alarm(alarm, "see docs/operating/troubleshooting.md").forbidding(RestartScope::Group)
}

fn withdrawn(driver: &str) -> Condition {
    let problem =
        format!("the driver {driver} takes no clusters, because only this member cannot use its services");
    let remedy = "follow the member's warning about that service; until then, keep another member with the driver undrained";
    kind::DRIVER_WITHDRAWN.warning(problem, remedy).about(driver)
}

fn key_only_in_memory(reason: &str, remedy: &str) -> Condition {
    // The reason may end with the remedy for a member that cannot start.
    let reason = reason.split("; ").next().unwrap_or(reason);
    let problem = format!("the master key is only in memory: {reason}");
    let alarm = kind::KEY_ONLY_IN_MEMORY.alarm(problem, format!("do not restart this member; {remedy}"));
    alarm.forbidding(RestartScope::Member)
}
