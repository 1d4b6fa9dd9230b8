//! The chapters of the demo, in order.

mod bay;
mod death;
mod end;
mod events;
mod proof;

use std::{path::Path, time::Duration};

use serde_json::Value;
use testkit::Wait;

use crate::{
    Failure,
    console::{chapter, line, quote, took},
    members::Members,
    rest::{Rest, text},
    stream::Created,
};

/// The state that the chapters share.
pub(crate) struct Demo {
    rest: Rest,
    members: Members,
    /// The bay, as long as it is there.
    pub(crate) bay: Option<String>,
    /// More bays, so that there is something to share out.
    pub(crate) others: Vec<String>,
    container: String,
    made: Vec<Created>,
}

impl Demo {
    /// Prepares the members without starting them.
    pub(crate) async fn new(directory: &Path) -> Result<Self, Failure> {
        let (rest, members) = (Rest::new()?, Members::prepare(directory).await?);
        Ok(Self { rest, members, bay: None, others: Vec::new(), container: String::new(), made: Vec::new() })
    }

    fn bay(&self) -> Result<String, Failure> {
        self.bay.clone().ok_or_else(|| "there is no bay yet".to_owned())
    }

    fn any(&self) -> Result<String, Failure> {
        Ok(self.members.get(1)?.address.clone())
    }
}

/// Runs all chapters and returns the summary for the last line.
pub(crate) async fn tell(demo: &mut Demo) -> Result<String, Failure> {
    members(demo).await?;
    bay::make(demo).await?;
    bay::run_container(demo).await?;
    let gap = death::kill_the_leader(demo).await?;
    events::tell(demo).await?;
    proof::prove(demo).await?;
    end::clean_up(demo).await?;
    Ok(format!(
        "the leader was killed in the middle of {} creates; the first write after it took {} ms; nothing was lost or duplicated",
        demo.made.len(),
        gap.as_millis()
    ))
}

async fn members(demo: &mut Demo) -> Result<(), Failure> {
    chapter("1. Three members");

    line("created a peer CA and three certificates: members communicate over mutual TLS");
    for number in 1..=3 {
        let time = demo.members.add(number).await?;
        let how = if number == 1 { "bootstraps the Raft group" } else { "joins with a token, copies the state and becomes a voter" };
        took(&format!("member {number} {how}"), time);
    }

    until(Duration::from_secs(20), "three voters", async || {
        let voters = status(&demo.rest, &demo.any().ok()?).await.ok()?;
        (voters.get("voters")?.as_array()?.len() == 3).then_some(())
    })
    .await?;
    show_status(demo).await
}

/// Prints `jeroboam status`.
async fn show_status(demo: &mut Demo) -> Result<(), Failure> {
    let shown = demo.members.on(1, &["status"]).await?;
    line(&format!("$ jeroboam status --data-dir {}", demo.members.get(1)?.data.display()));
    quote(&shown);
    Ok(())
}

/// Prints this member's ownership map.
async fn show_map(demo: &mut Demo, through: u64) -> Result<(), Failure> {
    let shown = demo.members.on(through, &["ownership", "map"]).await?;
    line("$ jeroboam ownership map");
    quote(&shown);
    Ok(())
}

/// Fetches a member's status.
async fn status(rest: &Rest, address: &str) -> Result<Value, Failure> {
    rest.get(address, "/v1/jeroboam/status").await
}

/// Returns a member's applied index.
async fn applied(rest: &Rest, address: &str) -> Option<u64> {
    status(rest, address).await.ok()?.get("applied")?.as_u64()
}

/// Returns the highest applied index of these members.
async fn furthest(rest: &Rest, addresses: &[String]) -> u64 {
    let mut furthest = 0;
    for address in addresses {
        furthest = furthest.max(applied(rest, address).await.unwrap_or(0));
    }
    furthest
}

/// Returns the leader's ID according to these members.
async fn leader(rest: &Rest, addresses: &[String]) -> Option<u64> {
    for address in addresses {
        if let Ok(view) = status(rest, address).await
            && view.get("role").and_then(Value::as_str) == Some("leader")
        {
            return view.get("member").and_then(Value::as_u64);
        }
    }
    None
}

/// Returns the ID and epoch of the bay's owner according to this member.
async fn owner(rest: &Rest, address: &str, bay: &str) -> Option<(u64, u64)> {
    let answer = rest.get(address, "/v1/jeroboam/ownership").await.ok()?;
    let rows = answer.as_array().or_else(|| answer.get("ownership")?.as_array())?;
    let row = rows.iter().find(|row| text(row, "cluster").is_ok_and(|cluster| cluster == bay))?;
    Some((row.get("member")?.as_u64().filter(|member| *member != 0)?, row.get("epoch")?.as_u64()?))
}

/// Polls until `look` returns a value.
async fn until<T>(limit: Duration, what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> Result<T, Failure> {
    Wait::every_ms(10, limit).find(what, async || Ok(look().await)).await.map_err(|error| error.to_string())
}
