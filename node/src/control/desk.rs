//! Answers what commands ask: each request is one call of consensus or one command into the log.

use std::time::Duration;

use api::{Control, Operator};
use async_trait::async_trait;
use model::{Actor, Command, MemberId, command::MemberDrain};
use raft::Handle;
use secrets::Keeper;
use serde::Serialize;
use serde_json::Value;
use tokio::time::Instant;

use super::{
    Finalized, Reply, Request, Snapped, Ticket, keys, operations, ownership, report,
    reseal::reseal,
    story,
    wire::{Digest, Nothing},
};

/// A change of the membership waits for a learner to catch up at most this long.
const CHANGE: Duration = Duration::from_secs(60);

/// Everything else.
pub(super) const SHORT: Duration = Duration::from_secs(10);

/// Who answers commands.
#[derive(Debug)]
pub struct Desk {
    handle: Handle,
    insecure: bool,
    keeper: Option<Keeper>,
}

impl Desk {
    /// For this member; `insecure`: its peers talk in the clear; `keeper`: its keys for secrets.
    pub const fn new(handle: Handle, insecure: bool, keeper: Option<Keeper>) -> Self {
        Self { handle, insecure, keeper }
    }

    /// Answers one request of whoever may use the socket: the events say that it was an operator of this member.
    pub async fn answer(&self, request: Request) -> Reply {
        let actor = Actor { user_id: format!("operator at member {}", self.handle.member().0), all_projects: true, ..Actor::default() };
        self.dispatch(request, &Operator { actor, key: None }).await.unwrap_or_else(Reply::Refused)
    }

    async fn dispatch(&self, request: Request, operator: &Operator) -> Result<Reply, String> {
        tracing::debug!(?request, user = operator.actor.user_id, "a command asks");
        let handle = &self.handle;
        let change = Instant::now() + CHANGE;
        let changed = match request {
            Request::Status { bays } => return done(report::report(handle, bays).await?),
            Request::Token { valid_ms } => return self.ticket(Duration::from_millis(valid_ms)).await,
            Request::Events(asked) => return done(story::story(handle, &asked, Instant::now() + SHORT).await?),
            Request::Snapshot => return self.snapshot().await,
            Request::FinalizeUpgrade => return self.finalize_upgrade(operator).await,
            Request::Digest => {
                let (index, digest) = handle.digest().map_err(words)?;
                return done(Digest { index, digest });
            }
            Request::Operations { cluster, stuck, limit } => {
                return done(operations::list(handle, cluster.as_deref(), stuck, limit).await?);
            }
            Request::Operation { id } => return done(operations::show(handle, &id).await?),
            Request::Pause { id, paused } => return done(operations::pause(handle, operator, &id, paused).await?),
            Request::Cancel { id } => return done(operations::cancel(handle, operator, &id).await?),
            Request::Retry { id } => return done(operations::retry(handle, operator, &id).await?),
            Request::Supersede { id, by } => return done(operations::supersede(handle, operator, &id, by).await?),
            Request::ForceDelete { cluster } => return done(operations::force_delete(handle, operator, &cluster).await?),
            Request::Orphans { limit } => return done(operations::orphans(handle, limit).await?),
            Request::ResetStatus { cluster, status, reason } => {
                operations::reset_status(handle, operator, &cluster, &status, reason).await?;
                return done(Nothing {});
            }
            Request::Secrets => return done(keys::sealing(handle).await?),
            Request::SecretsRotate { unasked } => return done(keys::rotate(handle, operator, self.keeper()?, unasked).await?),
            Request::SecretsReseal { bay } => return done(reseal(handle, operator, self.keeper()?, bay.as_deref()).await?),
            Request::Drain { member, draining } => return self.drain(operator, member, draining).await,
            Request::Map => return done(ownership::map(handle).await?),
            Request::Plan { question, limit } => return done(ownership::plan(handle, question, limit).await?),
            Request::Rebalance => return done(ownership::rebalance(handle).await?),
            Request::Pin { bay, member } => return done(ownership::pin(handle, operator, &bay, member).await?),
            Request::Promote { member } => handle.promote(MemberId(member), change).await,
            Request::Demote { member } => handle.demote(MemberId(member), change).await,
            Request::Replace { old, new } => handle.replace(MemberId(old), MemberId(new), change).await,
            Request::SetAddress { member, peer } => handle.set_address(MemberId(member), peer_address(peer)?, change).await,
            Request::Remove { member } => handle.remove(MemberId(member), change).await,
            #[cfg(feature = "faults")]
            Request::Fault { orders } => {
                crate::faults::arm(&orders)?;
                return done(Nothing {});
            }
            #[cfg(feature = "faults")]
            Request::FaultClear => {
                crate::faults::disarm();
                return done(Nothing {});
            }
            #[cfg(feature = "faults")]
            Request::Faults => return done(crate::faults::armed()),
            Request::Transfer { to } => handle.transfer_leader(to.map(MemberId), Instant::now() + SHORT).await,
        };
        changed.map_err(words)?;
        done(Nothing {})
    }

    fn keeper(&self) -> Result<&Keeper, &'static str> {
        self.keeper.as_ref().ok_or("this member has no key for secrets; name a file of them in secrets.key_file")
    }

    async fn ticket(&self, valid: Duration) -> Result<Reply, String> {
        let token = self.handle.create_token(valid, Instant::now() + SHORT).await.map_err(words)?;
        done(Ticket { member: token.member.0, token: token.to_string(), insecure: self.insecure })
    }

    async fn snapshot(&self) -> Result<Reply, String> {
        self.handle.compact().await.map_err(words)?;
        let status = self.handle.status();
        done(Snapped { snapshot: status.snapshot, purged: status.purged })
    }

    async fn finalize_upgrade(&self, operator: &Operator) -> Result<Reply, String> {
        let previous_version = self.handle.finalize_upgrade(Some(operator.actor.clone()), Instant::now() + SHORT).await.map_err(words)?;
        done(Finalized { previous_version, cluster_version: model::VERSION })
    }

    async fn drain(&self, operator: &Operator, member: u64, draining: bool) -> Result<Reply, String> {
        write(&self.handle, operator, Command::MemberDrain(MemberDrain { member, draining })).await?;
        done(Nothing {})
    }
}

#[async_trait]
impl Control for Desk {
    async fn carry_out(&self, command: Value, operator: &Operator) -> Result<Value, serde_json::Error> {
        let request: Request = serde_json::from_value(command)?;
        let reply = if request.concerns_one_member() {
            Reply::Refused("this command concerns one member: type it on that member's machine, with --data-dir".to_owned())
        } else {
            self.dispatch(request, operator).await.unwrap_or_else(Reply::Refused)
        };
        serde_json::to_value(reply)
    }
}

/// Puts a command into the log in an operator's name.
pub(super) async fn write(handle: &Handle, operator: &Operator, command: Command) -> Result<model::Done, String> {
    let written = handle.write(operator.write(command), Instant::now() + SHORT).await.map_err(words)?;
    written.outcome.into_result().map_err(|refusal| refusal.message)
}

fn peer_address(text: String) -> Result<String, String> {
    let authority = text.parse::<http::uri::Authority>().ok().filter(|authority| !authority.host().is_empty() && !text.contains('@'));
    match authority.and_then(|authority| authority.port_u16()) {
        Some(1..) => Ok(text),
        _ => Err(format!("{text:?} is not a peer address; write HOST:PORT")),
    }
}

pub(super) fn words(error: raft::Error) -> String {
    error.to_string()
}

fn done(answer: impl Serialize) -> Result<Reply, String> {
    serde_json::to_value(answer).map(Reply::Done).map_err(|error| error.to_string())
}
