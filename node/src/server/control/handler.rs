//! Handles control requests, each as a call on the Raft handle or a command in the log.

use std::{sync::Weak, time::Duration};

use api::{Control, Operator};
use async_trait::async_trait;
use model::{Actor, Command, MemberId, command::MemberDrain};
use raft::Handle;
use secrets::Keyring;
use serde::Serialize;
use serde_json::Value;
use tokio::time::Instant;

use super::{
    Finalized, Invitation, Reply, Request, SnapshotTaken, events, keys, operations, ownership,
    reencrypt::reencrypt,
    report, template,
    wire::{Digest, Empty},
};
use crate::server::{
    backup::{self, Backups},
    diagnostics::{self, Diagnostics},
};

/// A change of the membership waits for a learner to catch up at most this long.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(60);

/// The timeout of all other requests.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The handler of control requests.
#[derive(Debug)]
pub struct ControlHandler {
    handle: Handle,
    insecure: bool,
    keyring: Option<Keyring>,
    diagnostics: Weak<Diagnostics>,
    backups: Backups,
}

impl ControlHandler {
    /// Creates a handler. `insecure` means that peers connect without TLS; `keyring` holds the master keys.
    pub(crate) const fn new(
        handle: Handle,
        insecure: bool,
        keyring: Option<Keyring>,
        diagnostics: Weak<Diagnostics>,
        backups: Backups,
    ) -> Self {
        Self { handle, insecure, keyring, diagnostics, backups }
    }

    /// Handles a request from the control socket. Events attribute it to an operator at this member.
    pub async fn handle_request(&self, request: Request) -> Reply {
        let actor = Actor {
            user_id: format!("operator at member {}", self.handle.member().0),
            all_projects: true,
            ..Actor::default()
        };
        self.dispatch(request, &Operator { actor, key: None }).await.unwrap_or_else(Reply::Refused)
    }

    async fn dispatch(&self, request: Request, operator: &Operator) -> Result<Reply, String> {
        tracing::debug!(?request, user = operator.actor.user_id, "control request");
        let handle = &self.handle;
        let change = Instant::now() + MEMBERSHIP_TIMEOUT;
        let changed = match request {
            Request::Status { bays } => return done(report::report(handle, bays).await?),
            Request::Token { valid_ms } => return self.invite(Duration::from_millis(valid_ms)).await,
            Request::Template { template } => {
                return done(template::spec(handle, template.as_deref()).await?);
            }
            Request::Events(asked) => {
                return done(events::page(handle, &asked, Instant::now() + REQUEST_TIMEOUT).await?);
            }
            Request::Backup => {
                return Err("a backup has a route of its own; use jeroboam backup save".to_owned());
            }
            Request::Snapshot => return self.snapshot().await,
            Request::FinalizeUpgrade => return self.finalize_upgrade(operator).await,
            Request::Digest => {
                let (index, digest) = raft::platform::blocking(|| handle.digest()).map_err(error_message)?;
                return done(Digest { index, digest });
            }
            Request::Operations { cluster, stuck, limit } => {
                return done(operations::list(handle, cluster.as_deref(), stuck, limit).await?);
            }
            Request::Operation { id } => return done(operations::show(handle, &id).await?),
            Request::Pause { id, paused } => {
                return done(operations::pause(handle, operator, &id, paused).await?);
            }
            Request::Cancel { id } => return done(operations::cancel(handle, operator, &id).await?),
            Request::Retry { id } => return done(operations::retry(handle, operator, &id).await?),
            Request::Supersede { id, by } => {
                return done(operations::supersede(handle, operator, &id, by).await?);
            }
            Request::ForceDelete { cluster } => {
                return done(operations::force_delete(handle, operator, &cluster).await?);
            }
            Request::Orphans { limit } => return done(operations::orphans(handle, limit).await?),
            Request::ResetStatus { cluster, status, reason } => {
                operations::reset_status(handle, operator, &cluster, &status, reason).await?;
                return done(Empty {});
            }
            Request::Secrets => return done(keys::encryption(handle).await?),
            Request::SecretsRotate { unasked } => {
                return done(keys::rotate(handle, operator, self.keyring()?, unasked).await?);
            }
            Request::SecretsReseal { bay } => {
                return done(reencrypt(handle, operator, self.keyring()?, bay.as_deref()).await?);
            }
            Request::Drain { member, draining } => return self.drain(operator, member, draining).await,
            Request::Diagnostics { member } => {
                return done(diagnostics::collect(handle, member.map_or(handle.member(), MemberId)).await?);
            }
            Request::Reload => return self.reload().await,
            Request::Map => return done(ownership::map(handle).await?),
            Request::Plan { question, limit } => {
                return done(ownership::plan(handle, question, limit).await?);
            }
            Request::Rebalance => return done(ownership::rebalance(handle).await?),
            Request::Pin { bay, member } => {
                return done(ownership::pin(handle, operator, &bay, member).await?);
            }
            Request::Promote { member } => handle.promote(MemberId(member), change).await,
            Request::Demote { member } => handle.demote(MemberId(member), change).await,
            Request::Replace { old, new } => handle.replace(MemberId(old), MemberId(new), change).await,
            Request::SetAddress { member, peer } => {
                handle.set_address(MemberId(member), peer_address(peer)?, change).await
            }
            Request::Remove { member } => handle.remove(MemberId(member), change).await,
            #[cfg(feature = "faults")]
            Request::Fault { orders } => {
                crate::faults::arm(&orders)?;
                return done(Empty {});
            }
            #[cfg(feature = "faults")]
            Request::FaultClear => {
                crate::faults::disarm();
                return done(Empty {});
            }
            #[cfg(feature = "faults")]
            Request::Faults => return done(crate::faults::armed()),
            Request::Transfer { to } => {
                match (handle.transfer_leader(to.map(MemberId), Instant::now() + REQUEST_TIMEOUT).await, to) {
                    (Err(raft::Error::Timeout), Some(to)) => {
                        return Err(format!(
                            "timed out waiting for member {to} to lead; `jeroboam status` shows the leader"
                        ));
                    }
                    (transferred, _) => transferred,
                }
            }
        };
        changed.map_err(error_message)?;
        done(Empty {})
    }

    fn keyring(&self) -> Result<&Keyring, &'static str> {
        self.keyring.as_ref().ok_or("this member has no master key; set secrets.key_file")
    }

    async fn invite(&self, valid: Duration) -> Result<Reply, String> {
        let token =
            self.handle.create_token(valid, Instant::now() + REQUEST_TIMEOUT).await.map_err(error_message)?;
        done(Invitation { member: token.member.0, token: token.to_string(), insecure: self.insecure })
    }

    async fn reload(&self) -> Result<Reply, String> {
        let reloaded = diagnostics::upgrade(&self.diagnostics)?.reload().await;
        done(reloaded.map_err(|error| format!("{error}; nothing was reloaded"))?)
    }

    async fn snapshot(&self) -> Result<Reply, String> {
        self.handle.compact().await.map_err(error_message)?;
        let status = self.handle.status();
        done(SnapshotTaken { snapshot: status.snapshot, purged: status.purged })
    }

    async fn finalize_upgrade(&self, operator: &Operator) -> Result<Reply, String> {
        let previous_version = self
            .handle
            .finalize_upgrade(Some(operator.actor.clone()), Instant::now() + REQUEST_TIMEOUT)
            .await
            .map_err(error_message)?;
        done(Finalized { previous_version, cluster_version: model::VERSION })
    }

    async fn drain(&self, operator: &Operator, member: u64, draining: bool) -> Result<Reply, String> {
        write(&self.handle, operator, Command::MemberDrain(MemberDrain { member, draining })).await?;
        done(Empty {})
    }
}

#[async_trait]
impl Control for ControlHandler {
    async fn execute(&self, command: Value, operator: &Operator) -> Result<Value, serde_json::Error> {
        let request: Request = serde_json::from_value(command)?;
        let reply = if request.targets_one_member() {
            Reply::Refused(
                "this command concerns one member: run it on that member's host, with --data-dir".to_owned(),
            )
        } else {
            self.dispatch(request, operator).await.unwrap_or_else(Reply::Refused)
        };
        serde_json::to_value(reply)
    }

    async fn backup(
        &self,
        operator: &Operator,
    ) -> Result<futures::stream::BoxStream<'static, std::io::Result<bytes::Bytes>>, String> {
        backup::http::send(&self.backups, operator.actor.user_id.clone()).await
    }
}

/// Proposes a command on behalf of an operator.
pub(super) async fn write(
    handle: &Handle,
    operator: &Operator,
    command: Command,
) -> Result<model::Done, String> {
    let written = handle
        .write(operator.write(command), Instant::now() + REQUEST_TIMEOUT)
        .await
        .map_err(error_message)?;
    written.outcome.into_result().map_err(|refusal| refusal.message)
}

fn peer_address(text: String) -> Result<String, String> {
    if crate::base::config::is_dialable(&text) {
        Ok(text)
    } else {
        Err(format!("{text:?} is not a peer address; write HOST:PORT"))
    }
}

pub(super) fn error_message(error: raft::Error) -> String {
    error.to_string()
}

fn done(result: impl Serialize) -> Result<Reply, String> {
    serde_json::to_value(result).map(Reply::Done).map_err(|error| error.to_string())
}
