//! Orphaned backend resources: those that forced deletions left behind, and those tagged with a cluster that
//! no longer exists.
//!
//! The former are recorded in the state. For the latter, every member scans its drivers' backends on request.
//! Members that fail to scan are listed, so that an empty result is not mistaken for a clean backend.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use model::{
    MemberId,
    member::{self, Member},
    operation::query,
    peer::{Orphan, OrphanReport, method},
};
use prost::Message;
use raft::Handle;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{RULE, operations::Orphans};
use crate::{
    error::Error,
    rest::{call::Call, reply::Reply},
};

/// The time limit for members' scans; the request's deadline may end them earlier.
const SCAN_TIMEOUT: Duration = Duration::from_secs(12);

/// The part of the request's time that is reserved for the response.
const RESPONSE_RESERVE: Duration = Duration::from_millis(200);

/// The merged scan results of all members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub struct Outside {
    /// Resources whose cluster no longer exists and, after a restore, containers and workloads that are not
    /// in the backup.
    pub strays: Vec<Row>,
    /// Members or drivers that failed to scan, with the reason.
    pub unseen: Vec<String>,
}

/// A tagged resource that the state does not know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Stray")]
pub struct Row {
    /// The cluster whose tag it carries.
    pub cluster: uuid::Uuid,
    /// The driver that found it.
    pub driver: String,
    /// The resource type.
    pub what: String,
    /// Its name in the backend.
    pub name: String,
    /// Its id in the backend.
    pub id: String,
    /// The first member that found it.
    pub member: u64,
}

/// Scans for orphans on all `members` concurrently.
pub async fn outside(handle: &Handle, members: &[Member], deadline: Instant) -> Outside {
    let until = deadline.min(Instant::now() + SCAN_TIMEOUT);
    let asked = members
        .iter()
        .filter(|member| !member.is_invitation())
        .map(|member| async { (member.number, ask(handle, member.id(), until).await) });
    merge(join_all(asked).await)
}

async fn ask(handle: &Handle, member: MemberId, deadline: Instant) -> Result<OrphanReport, String> {
    let answer = handle
        .call(member, method::STRAYS, Bytes::new(), deadline)
        .await
        .map_err(|error| error.to_string())?;
    OrphanReport::decode(answer).map_err(|_| "failed to decode its response".to_owned())
}

/// Merges and deduplicates the reports, because several members may scan the same backend.
fn merge(answers: Vec<(u64, Result<OrphanReport, String>)>) -> Outside {
    let mut outside = Outside::default();
    for (member, answer) in answers {
        match answer {
            Ok(strays) => {
                outside
                    .unseen
                    .extend(strays.unseen.into_iter().map(|reason| format!("member {member}: {reason}")));
                outside.strays.extend(strays.things.into_iter().map(|thing| row(member, thing)));
            }
            Err(reason) => outside.unseen.push(format!("member {member}: {reason}")),
        }
    }
    outside.strays.sort_by_cached_key(|row| (row.cluster, row.what.clone(), row.id.clone(), row.member));
    outside.strays.dedup_by(|one, other| {
        (one.cluster, &one.driver, &one.id) == (other.cluster, &other.driver, &other.id)
    });
    outside
}

fn row(member: u64, thing: Orphan) -> Row {
    Row {
        cluster: thing.cluster.uuid(),
        driver: thing.driver,
        what: thing.what,
        name: thing.name,
        id: thing.id,
        member,
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct OrphansResponse<'a> {
    orphans: Vec<Orphans<'a>>,
    #[serde(flatten)]
    outside: Outside,
}

/// `GET /v1/jeroboam/orphans`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<OrphansResponse<'static>>, Error> {
    call.allow(RULE)?;
    let limit = super::limit(call)?;
    let reading = call.read().await?;
    let operations = query::with_leftovers(&*reading.view, limit)?;
    let members = member::query::all(&*reading.view)?;
    drop(reading);
    let outside = outside(&call.app.handle, &members, call.deadline - RESPONSE_RESERVE).await;
    Reply::json(&OrphansResponse { orphans: operations.iter().map(Orphans::of).collect(), outside })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merges_member_reports_and_names_silent_members() {
        let thing = Orphan {
            driver: "local".to_owned(),
            what: "network".to_owned(),
            id: "n1".to_owned(),
            ..Orphan::default()
        };
        let other = Orphan { id: "n2".to_owned(), ..thing.clone() };
        let first = OrphanReport { things: vec![thing.clone()], unseen: Vec::new() };
        let second = OrphanReport { things: vec![thing, other], unseen: vec!["heat: no".to_owned()] };
        let seen = merge(vec![(2, Ok(second)), (1, Ok(first)), (3, Err("no answer".to_owned()))]);
        let rows: Vec<_> = seen.strays.iter().map(|row| (row.id.as_str(), row.member)).collect();
        assert_eq!(rows, [("n1", 1), ("n2", 2)]);
        assert_eq!(seen.unseen, ["member 2: heat: no", "member 3: no answer"]);
    }
}
