//! The chapters of the demo, in order.

mod bay;
mod death;
mod end;
mod events;
mod proof;

use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use serde_json::Value;
use testkit::{Group, Wait, group::Token};

use crate::{
    console::{chapter, line, quote, took},
    rest::{Rest, TOKEN},
    stream::Created,
};

/// REST ports; the peer ports are one higher. Not those of `make up`, so that both can run.
const PORTS: [u16; 3] = [9551, 9561, 9571];

/// The state that the chapters share. Dropping it kills the members.
pub(crate) struct Demo {
    rest: Rest,
    members: Group,
    directory: PathBuf,
    /// The bay, as long as it is there.
    pub(crate) bay: Option<String>,
    /// More bays, so that there is something to share out.
    pub(crate) others: Vec<String>,
    container: String,
    made: Vec<Created>,
}

impl Demo {
    /// Prepares the members without starting them.
    pub(crate) async fn new(directory: &Path) -> Result<Self> {
        let binary = std::env::current_exe()?.with_file_name("jeroboam");
        let builder = Group::builder(&binary, directory).token(Token::new(TOKEN, "demo", "alice", "admin"));
        let members = PORTS
            .into_iter()
            .fold(builder, |builder, port| builder.member_at("127.0.0.1", port))
            .build()
            .await?;
        let rest = Rest::new()?;
        let directory = directory.to_owned();
        Ok(Self {
            rest,
            members,
            directory,
            bay: None,
            others: Vec::new(),
            container: String::new(),
            made: Vec::new(),
        })
    }

    fn bay(&self) -> Result<String> {
        self.bay.clone().context("there is no bay yet")
    }

    fn any(&self) -> Result<String> {
        Ok(self.members.member(1)?.address.clone())
    }

    /// Returns the REST addresses of all members.
    fn addresses(&self) -> Vec<String> {
        self.members.members().iter().map(|member| member.address.clone()).collect()
    }
}

/// Runs all chapters and returns the summary for the last line.
pub(crate) async fn tell(demo: &mut Demo) -> Result<String> {
    members(demo).await?;
    bay::make(demo).await?;
    bay::run_container(demo).await?;
    let gap = death::kill_the_leader(demo).await?;
    events::tell(demo).await?;
    proof::prove(demo).await?;
    end::clean_up(demo).await?;
    Ok(format!(
        "the leader was killed in the middle of {} creates; the first write after it took {} ms; nothing \
         was lost or duplicated",
        demo.made.len(),
        gap.as_millis()
    ))
}

async fn members(demo: &mut Demo) -> Result<()> {
    chapter("1. Three members");

    line("created a peer CA and three certificates: members communicate over mutual TLS");
    for number in 1..=3 {
        let started = Instant::now();
        demo.members.add(number).await?;
        let how = if number == 1 {
            "bootstraps the Raft group"
        } else {
            "joins with a token, copies the state and becomes a voter"
        };
        took(&format!("member {number} {how}"), started.elapsed());
    }

    until(Duration::from_secs(20), "three voters", async || {
        let voters = status(&demo.rest, &demo.any().ok()?).await.ok()?;
        (voters.get("voters")?.as_array()?.len() == 3).then_some(())
    })
    .await?;
    show_status(demo).await
}

/// Prints `jeroboam status`.
async fn show_status(demo: &mut Demo) -> Result<()> {
    let shown = demo.members.command(1, &["status"]).await?;
    line(&format!("$ jeroboam status --data-dir {}", demo.members.member(1)?.data.display()));
    quote(&shown);
    Ok(())
}

/// Prints this member's ownership map.
async fn show_map(demo: &mut Demo, through: usize) -> Result<()> {
    let shown = demo.members.command(through, &["ownership", "map"]).await?;
    line("$ jeroboam ownership map");
    quote(&shown);
    Ok(())
}

/// Fetches a member's status.
async fn status(rest: &Rest, address: &str) -> Result<Value> {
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
async fn leader(rest: &Rest, addresses: &[String]) -> Option<usize> {
    for address in addresses {
        if let Ok(view) = status(rest, address).await
            && view.get("role").and_then(Value::as_str) == Some("leader")
        {
            return view["member"].as_u64()?.try_into().ok();
        }
    }
    None
}

/// Returns the ID and epoch of the bay's owner according to this member.
async fn owner(rest: &Rest, address: &str, bay: &str) -> Option<(usize, u64)> {
    let answer = rest.get(address, "/v1/jeroboam/ownership").await.ok()?;
    let row = answer["ownership"].as_array()?.iter().find(|row| row["cluster"] == bay)?;
    Some((
        row.get("member")?.as_u64().filter(|member| *member != 0)?.try_into().ok()?,
        row.get("epoch")?.as_u64()?,
    ))
}

/// Polls until `look` returns a value.
async fn until<T>(limit: Duration, what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> Result<T> {
    Ok(Wait::every_ms(10, limit).find(what, async || Ok(look().await)).await?)
}
