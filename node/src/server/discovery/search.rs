//! Asks the peers until a member with an empty data directory can create or join a Raft group.

use std::time::Duration;

use futures::future::join_all;
use raft::JoinToken;
use serde::de::DeserializeOwned;
use storage::Identity;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::{
    LocalPeer,
    decision::{Answer, Decision, decide},
    server::RESPONSE_TIMEOUT,
    wire::{self, Applicant, Request},
};
use crate::base::error::one_line;

/// The time limit for a description, including the DNS lookup.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The delay between rounds grows from the first to the second.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(100);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(2);
/// The interval at which an unchanged reason for waiting is logged again.
const REMINDER: Duration = Duration::from_secs(30);

/// The result of a search.
#[derive(Debug)]
pub(crate) enum Found {
    /// No peer has data; create a Raft group with this ID.
    NoGroup(Uuid),
    /// Join with this token.
    Group(JoinToken),
}

impl LocalPeer {
    /// Waits until it is safe to create or join a group. `unused` is the identity that an interrupted attempt
    /// left in the directory.
    ///
    /// Only each round has a time limit. Peers and quorums may be away for any time, and giving up would only
    /// restart this wait.
    pub(crate) async fn find_group(&self, unused: Option<&Identity>) -> Found {
        let mut delay = MIN_RETRY_DELAY;
        let mut logged = String::new();
        let mut reminder = Instant::now();
        loop {
            match self.round(unused).await {
                Ok(found) => {
                    self.group.get_or_init(|| match &found {
                        Found::NoGroup(group) => *group,
                        Found::Group(token) => token.cluster,
                    });
                    return found;
                }
                Err(reason) if reason != logged || Instant::now() >= reminder => {
                    tracing::warn!(
                        reason,
                        "the data directory is empty; waiting to create or join a Raft group"
                    );
                    logged = reason;
                    reminder = Instant::now() + REMINDER;
                }
                Err(_) => {}
            }
            sleep(delay).await;
            delay = (delay * 3 / 2).min(MAX_RETRY_DELAY);
        }
    }

    /// Asks each entry of `discovery.peers` for its description.
    pub(super) async fn ask_all(&self) -> Vec<Answer<'_>> {
        let request = &Request::Describe { address: self.address.clone() };
        let describe = |peer| async move {
            let response = self.ask(peer, request, DESCRIBE_TIMEOUT).await;
            Answer { peer, response: response.map_err(|error| one_line(&error)) }
        };
        join_all(self.peers.iter().map(String::as_str).map(describe)).await
    }

    async fn round(&self, unused: Option<&Identity>) -> Result<Found, String> {
        let answers = self.ask_all().await;
        let (group, members) = match decide(self.process, &answers)? {
            Decision::Create => {
                tracing::info!("no peer has data; creating a Raft group");
                return Ok(Found::NoGroup(self.platform.rng.uuid()));
            }
            Decision::Join { group, members } => (group, members),
        };
        let reserved = unused.filter(|identity| identity.cluster == group).map(|identity| identity.member);
        let mut refusals = Vec::new();
        for (peer, description) in members {
            let former = description.former.iter().copied().chain(reserved).collect();
            let request = Request::Invite(Applicant { group, address: self.address.clone(), former });
            let response = self.ask::<String>(peer, &request, RESPONSE_TIMEOUT).await;
            match response.and_then(|text| Ok(text.parse::<JoinToken>()?)) {
                Ok(token) => {
                    tracing::info!(%group, member = %token.member, through = peer, "joining the Raft group");
                    return Ok(Found::Group(token));
                }
                Err(error) => refusals.push(format!("{peer}: {}", one_line(&error))),
            }
        }
        Err(format!("Raft group {group} cannot admit a member now ({})", refusals.join("; ")))
    }

    async fn ask<T: DeserializeOwned>(
        &self,
        peer: &str,
        request: &Request,
        limit: Duration,
    ) -> anyhow::Result<T> {
        Box::pin(wire::ask(&*self.platform.network, &self.credentials.discovery, peer, request, limit)).await
    }
}
