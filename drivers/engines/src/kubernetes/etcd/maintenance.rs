//! The calls for etcd's size and alarms.

use drivers_core::Error;
use serde_json::{Value, json};

use super::{Etcd, failed};

const MAX_ALARMS: usize = 64;
const QUOTA_METRIC: &[u8] = b"etcd_server_quota_backend_bytes ";
/// etcd has about 2,000.
const MAX_METRIC_LINES: usize = 20_000;

/// One member's state. Sizes are in bytes.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// Its ID.
    pub member: u64,
    /// Whether it leads the others.
    pub is_leader: bool,
    /// The latest revision of the data.
    pub revision: u64,
    /// The size of its file, which counts against the quota.
    pub size: u64,
    /// The part that a defragmentation would keep.
    pub in_use: u64,
    /// The size at which it refuses writes.
    pub quota: u64,
    /// Whether any member has an alarm, or this one has no leader.
    pub has_errors: bool,
}

/// A state in which etcd refuses writes.
#[derive(Clone, Debug)]
pub struct Alarm {
    /// The ID of the member that has raised it.
    pub member: u64,
    /// Its reason.
    pub kind: AlarmKind,
}

/// The reason of an [`Alarm`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlarmKind {
    /// The member has reached its quota.
    NoSpace,
    /// The member's data differs from that of the others.
    Corrupt,
}

/// The gateway sends 64-bit numbers as strings, and omits zeros.
fn number(value: &Value) -> u64 {
    value.as_str().and_then(|text| text.parse().ok()).unwrap_or(0)
}

impl Etcd<'_> {
    async fn ask(&self, path: &str, request: &Value) -> Result<Value, Error> {
        Ok(self.call(path, request).await?.next().await?.unwrap_or_default())
    }

    /// Reads the member's state.
    pub async fn status(&self) -> Result<Status, Error> {
        let status = self.ask("/v3/maintenance/status", &json!({})).await?;
        let member = number(&status["header"]["member_id"]);
        let quota = match number(&status["dbSizeQuota"]) {
            // Before 3.6, only the metrics have it.
            0 => self.quota_from_metrics().await?,
            quota => quota,
        };
        Ok(Status {
            member,
            is_leader: number(&status["leader"]) == member,
            revision: number(&status["header"]["revision"]),
            size: number(&status["dbSize"]),
            in_use: number(&status["dbSizeInUse"]),
            quota,
            has_errors: status["errors"].as_array().is_some_and(|errors| !errors.is_empty()),
        })
    }

    async fn quota_from_metrics(&self) -> Result<u64, Error> {
        let mut metrics = self.send(http::Method::GET, "/metrics", String::new()).await?;
        for _ in 0..MAX_METRIC_LINES {
            let Some(line) = metrics.next_line().await? else { break };
            let Some(value) = line.strip_prefix(QUOTA_METRIC) else { continue };
            // It is written as a float, and is negative if there is no quota.
            let bytes: f64 = String::from_utf8_lossy(value).trim().parse().map_err(failed)?;
            return Ok(format!("{bytes:.0}").parse().unwrap_or(u64::MAX));
        }
        Err(failed("it does not tell its quota"))
    }

    /// Lists the alarms of all members.
    pub async fn alarms(&self) -> Result<Vec<Alarm>, Error> {
        let response = self.ask("/v3/maintenance/alarm", &json!({"action": "GET"})).await?;
        let alarm = |alarm: &Value| {
            let kind = match alarm["alarm"].as_str()? {
                "NOSPACE" => AlarmKind::NoSpace,
                "CORRUPT" => AlarmKind::Corrupt,
                _ => return None,
            };
            Some(Alarm { member: number(&alarm["memberID"]), kind })
        };
        Ok(response["alarms"].as_array().into_iter().flatten().filter_map(alarm).take(MAX_ALARMS).collect())
    }

    /// Clears a member's alarm for lack of space.
    pub async fn clear_space_alarm(&self, member: u64) -> Result<(), Error> {
        let request = json!({"action": "DEACTIVATE", "memberID": member.to_string(), "alarm": "NOSPACE"});
        self.ask("/v3/maintenance/alarm", &request).await.map(drop)
    }

    /// Drops the history before `revision` on all members. Kubernetes' watches then list again.
    pub async fn compact(&self, revision: u64) -> Result<(), Error> {
        let request = json!({"revision": revision.to_string(), "physical": true});
        match self.ask("/v3/kv/compaction", &request).await {
            Err(error) if error.to_string().contains("has been compacted") => Ok(()),
            result => result.map(drop),
        }
    }

    /// Shrinks the member's file to the part that is in use. It goes on if this call times out.
    pub async fn defragment(&self) -> Result<(), Error> {
        self.ask("/v3/maintenance/defragment", &json!({})).await.map(drop)
    }
}
