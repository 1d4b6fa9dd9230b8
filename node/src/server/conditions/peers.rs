//! The status that members report to each other.

use std::{collections::BTreeMap, time::Duration};

use api::{Condition, Severity};
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use model::MemberId;
use raft::Handle;
use secrets::Keyring;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{Conditions, own::Sources};
use crate::server::backup::BackupAge;

/// The peer RPC that returns a member's [`LocalStatus`].
pub(crate) const METHOD: &str = "node.view";

/// The timeout of that RPC.
const TIMEOUT: Duration = Duration::from_millis(800);

/// The maximum number of concurrent RPCs.
const MAX_CONCURRENT: usize = 16;

/// Each member's status; `None` for one that has not responded in time.
pub(crate) type Statuses = BTreeMap<MemberId, Option<LocalStatus>>;

/// A member's own status. Other releases may omit fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LocalStatus {
    pub(crate) role: String,
    pub(crate) applied: u64,
    /// The names of its master keys.
    #[serde(default)]
    pub(crate) keys: Vec<String>,
    /// Its wall clock in Unix milliseconds; 0 if not reported.
    #[serde(default)]
    pub(super) now_ms: u64,
    /// Why it cannot serve requests.
    pub(crate) unready: Option<String>,
    /// Its alarms in words, for members up to 0.3.0.
    #[serde(default)]
    pub(super) alarms: Vec<String>,
    /// `None` from those members.
    pub(super) details: Option<Details>,
    /// Its clock's offset from the caller's; positive if it is ahead.
    #[serde(skip)]
    pub(crate) ahead_ms: Option<i64>,
}

/// What a member knows of itself for the conditions.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Details {
    pub(super) conditions: Vec<Condition>,
    /// The digests of the settings that all members must share.
    pub(super) settings: BTreeMap<String, String>,
    /// `None` without a schedule.
    pub(super) backups: Option<BackupAge>,
    /// Until then, the lack of a condition says nothing about them.
    #[serde(default)]
    pub(super) has_checked_services: bool,
    /// A development server needs no backups.
    pub(super) is_development: bool,
}

impl Conditions {
    /// Returns the names of the master keys that this member has in memory.
    pub(crate) fn master_keys(&self) -> Vec<String> {
        self.sources.keyring.as_ref().map(Keyring::names).unwrap_or_default()
    }

    /// Encodes the response to [`METHOD`].
    pub(crate) fn encode_status(&self) -> Bytes {
        let Sources { handle, diagnostics, backups, .. } = &*self.sources;
        let status = handle.status();
        let now_ms = handle.platform().wall.now_ms();
        let conditions = self.own();
        let has_checked_services = self.checked().services.is_some();
        let alarms = conditions.iter().filter(|condition| condition.severity == Severity::Alarm);
        let own = LocalStatus {
            role: status.role.as_str().to_owned(),
            applied: status.applied,
            keys: self.master_keys(),
            now_ms,
            unready: status.unready.map(|reason| reason.as_str().to_owned()),
            alarms: alarms.map(ToString::to_string).collect(),
            details: Some(Details {
                conditions,
                settings: diagnostics.upgrade().map(|own| own.settings().shared()).unwrap_or_default(),
                backups: backups.as_ref().map(|schedule| schedule.age(now_ms)),
                has_checked_services,
                is_development: self.is_development,
            }),
            ahead_ms: None,
        };
        serde_json::to_vec(&own).map(Bytes::from).unwrap_or_default()
    }
}

/// Queries every member's status.
pub(crate) async fn query_members(handle: &Handle, status: &raft::Status) -> Statuses {
    let all: Vec<MemberId> = status.voters.keys().chain(status.learners.keys()).copied().collect();
    stream::iter(all)
        .map(|member| async move {
            let wall = &handle.platform().wall;
            let asked_ms = wall.now_ms();
            let response = handle.call(member, METHOD, Bytes::new(), Instant::now() + TIMEOUT).await.ok();
            let own = response.and_then(|bytes| serde_json::from_slice::<LocalStatus>(&bytes).ok());
            let here_ms = asked_ms.midpoint(wall.now_ms());
            (member, own.map(|own| LocalStatus { ahead_ms: ahead(own.now_ms, here_ms), ..own }))
        })
        .buffer_unordered(MAX_CONCURRENT)
        .collect()
        .await
}

fn ahead(there_ms: u64, here_ms: u64) -> Option<i64> {
    let there_ms = i64::try_from(there_ms).ok().filter(|there_ms| *there_ms != 0)?;
    Some(there_ms.saturating_sub(i64::try_from(here_ms).ok()?))
}
