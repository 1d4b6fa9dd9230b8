//! Handles control requests, each as a call on the Raft handle or a command in the log.

use std::{
    path::PathBuf,
    sync::{Arc, Weak},
    time::Duration,
};

use anyhow::{Context as _, Result, bail, ensure};
use api::{Condition, Control, Operator, members};
use async_trait::async_trait;
use model::{Actor, Command, MemberId, Refusal, command::MemberDrain};
use raft::{Consistency, Handle, Reading};
use secrets::Keyring;
use serde::Serialize;
use serde_json::Value;
use tokio::time::Instant;

use super::{
    Finalized, Invitation, KeyFile, Reply, Request, SnapshotTaken, events, keys, labels, operations,
    ownership,
    reencrypt::reencrypt,
    report, template,
    wire::{Digest, Empty},
};
use crate::{
    base::{
        config::{Config, is_dialable},
        error::one_line,
    },
    server::{
        backup::{self, Backups},
        conditions::Conditions,
        diagnostics::{self, Diagnostics},
        encryption,
    },
};

/// The timeout of all requests but changes of the membership.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The handler of control requests.
#[derive(Debug)]
pub struct ControlHandler {
    handle: Handle,
    /// Whether peers connect without TLS.
    insecure: bool,
    keyring: Option<Keyring>,
    /// The file from which the keys were read at the start.
    key_file: Option<PathBuf>,
    diagnostics: Weak<Diagnostics>,
    backups: Backups,
    conditions: Conditions,
}

impl ControlHandler {
    /// Creates a handler. `keyring` holds the master keys.
    pub(crate) fn new(
        config: &Config,
        handle: Handle,
        keyring: Option<Keyring>,
        diagnostics: &Arc<Diagnostics>,
        backups: Backups,
        conditions: Conditions,
    ) -> Self {
        Self {
            handle,
            insecure: config.peer.tls_dir.is_none(),
            keyring,
            key_file: encryption::file(config).and_then(|path| std::path::absolute(path).ok()),
            diagnostics: Arc::downgrade(diagnostics),
            backups,
            conditions,
        }
    }

    /// Handles a request from the control socket. Events attribute it to an operator at this member.
    pub async fn handle_request(&self, request: Request) -> Reply {
        let actor = Actor {
            user_id: format!("operator at member {}", self.handle.member().0),
            all_projects: true,
            ..Actor::default()
        };
        self.answer(request, &Operator { actor, key: None }).await
    }

    async fn answer(&self, request: Request, operator: &Operator) -> Reply {
        match self.dispatch(request, operator).await {
            Ok(reply) => reply,
            Err(error) => Reply::Refused(one_line(&error)),
        }
    }

    async fn dispatch(&self, request: Request, operator: &Operator) -> Result<Reply> {
        tracing::debug!(?request, user = operator.actor.user_id, "control request");
        let handle = &self.handle;
        let change = members::change_deadline();
        match request {
            Request::Status { bays } => done(report::report(handle, &self.conditions, bays).await?),
            Request::Token { valid_ms } => self.invite(Duration::from_millis(valid_ms)).await,
            Request::Template { template } => done(template::spec(handle, template.as_deref()).await?),
            Request::Events(asked) => done(events::page(handle, &asked).await?),
            Request::Backup => bail!("a backup has a route of its own; use jeroboam backup save"),
            Request::Snapshot => self.snapshot().await,
            Request::FinalizeUpgrade => self.finalize_upgrade(operator).await,
            Request::Digest => {
                let (index, digest) = raft::platform::blocking(|| handle.digest())?;
                done(Digest { index, digest })
            }
            Request::Operations { cluster, stuck, limit } => {
                done(operations::list(handle, cluster.as_deref(), stuck, limit).await?)
            }
            Request::Operation { id } => done(operations::show(handle, &id).await?),
            Request::Pause { id, paused } => done(operations::pause(handle, operator, &id, paused).await?),
            Request::Cancel { id } => done(operations::cancel(handle, operator, &id).await?),
            Request::Retry { id } => done(operations::retry(handle, operator, &id).await?),
            Request::Supersede { id, by } => done(operations::supersede(handle, operator, &id, by).await?),
            Request::ForceDelete { cluster } => {
                done(operations::force_delete(handle, operator, &cluster).await?)
            }
            Request::Orphans { limit } => done(operations::orphans(handle, limit).await?),
            Request::ResetStatus { cluster, status, reason } => {
                empty(operations::reset_status(handle, operator, &cluster, &status, reason).await)
            }
            Request::Secrets => done(keys::encryption(handle).await?),
            Request::SecretsRotate { unasked } => {
                done(keys::rotate(handle, operator, self.keyring()?, unasked).await?)
            }
            Request::SecretsExport => self.export_keys(operator),
            Request::SecretsAbandon { to, confirmed } => {
                done(keys::abandon(handle, operator, to, confirmed).await?)
            }
            Request::AffectedTemplates => done(labels::affected_templates(handle).await?),
            Request::SecretsReseal { bay } => {
                done(reencrypt(handle, operator, self.keyring()?, bay.as_deref()).await?)
            }
            Request::Drain { member, draining } => self.drain(operator, member, draining).await,
            Request::Diagnostics { member } => {
                let member = member.map_or(handle.member(), MemberId);
                done(diagnostics::collect(handle, member).await?)
            }
            Request::Reload => self.reload().await,
            Request::Map => done(ownership::map(handle).await?),
            Request::Plan { question, limit } => done(ownership::plan(handle, question, limit).await?),
            Request::Rebalance => done(api::plan::rebalance(handle, deadline()).await?),
            Request::Pin { bay, member } => done(ownership::pin(handle, operator, &bay, member).await?),
            Request::Promote { member } => empty(handle.promote(MemberId(member), change).await),
            Request::Demote { member } => empty(handle.demote(MemberId(member), change).await),
            Request::Replace { old, new } => {
                empty(handle.replace(MemberId(old), MemberId(new), change).await)
            }
            Request::SetAddress { member, peer } => {
                ensure!(is_dialable(&peer), "{peer:?} is not a peer address; write HOST:PORT");
                empty(handle.set_address(MemberId(member), peer, change).await)
            }
            Request::Remove { member } => empty(handle.remove(MemberId(member), change).await),
            #[cfg(feature = "faults")]
            Request::Fault { orders } => empty(crate::faults::arm(&orders).map_err(anyhow::Error::msg)),
            #[cfg(feature = "faults")]
            Request::FaultClear => {
                crate::faults::disarm();
                done(Empty {})
            }
            #[cfg(feature = "faults")]
            Request::Faults => done(crate::faults::armed()),
            Request::Transfer { to } => self.transfer_leader(to).await,
        }
    }

    async fn transfer_leader(&self, to: Option<u64>) -> Result<Reply> {
        let transferred = self.handle.transfer_leader(to.map(MemberId), deadline()).await;
        if let Some(to) = to
            && matches!(transferred, Err(raft::Error::Timeout))
        {
            bail!("timed out waiting for member {to} to lead; `jeroboam status` shows the leader");
        }
        empty(transferred)
    }

    fn keyring(&self) -> Result<&Keyring> {
        self.keyring.as_ref().context("this member has no master key; set secrets.key_file")
    }

    fn export_keys(&self, operator: &Operator) -> Result<Reply> {
        let keys = self.keyring()?.export(None);
        tracing::warn!(user = operator.actor.user_id, "handing the master keys to a command on this host");
        done(KeyFile { path: self.key_file.clone(), text: keys.text().unwrap_or_default().to_owned() })
    }

    async fn invite(&self, valid: Duration) -> Result<Reply> {
        let token = self.handle.create_token(valid, deadline()).await?;
        done(Invitation { member: token.member.0, token: token.to_string(), insecure: self.insecure })
    }

    async fn reload(&self) -> Result<Reply> {
        let diagnostics = diagnostics::upgrade(&self.diagnostics).map_err(anyhow::Error::msg)?;
        match diagnostics.reload().await {
            Ok(reloaded) => done(reloaded),
            Err(error) => bail!("{error}; nothing was reloaded"),
        }
    }

    async fn snapshot(&self) -> Result<Reply> {
        self.handle.compact().await?;
        let status = self.handle.status();
        done(SnapshotTaken { snapshot: status.snapshot, purged: status.purged })
    }

    async fn finalize_upgrade(&self, operator: &Operator) -> Result<Reply> {
        let previous_version = self.handle.finalize_upgrade(Some(operator.actor.clone()), deadline()).await?;
        done(Finalized { previous_version, cluster_version: model::VERSION })
    }

    async fn drain(&self, operator: &Operator, member: u64, draining: bool) -> Result<Reply> {
        let drain = MemberDrain { member, draining };
        let outcome = members::set_draining(&self.handle, Some(operator), drain, deadline()).await?;
        outcome.into_result().map_err(refused)?;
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
            self.answer(request, operator).await
        };
        serde_json::to_value(reply)
    }

    fn conditions(&self) -> Vec<Condition> {
        self.conditions.last_of_group()
    }

    fn newest_backup_s(&self) -> Option<u64> {
        self.conditions.newest_backup_s()
    }

    async fn backup(
        &self,
        operator: &Operator,
    ) -> Result<futures::stream::BoxStream<'static, std::io::Result<bytes::Bytes>>, String> {
        let sending = backup::http::send(&self.backups, operator.actor.user_id.clone()).await;
        sending.map_err(|error| one_line(&error))
    }
}

/// Proposes a command on behalf of an operator.
pub(super) async fn write(handle: &Handle, operator: &Operator, command: Command) -> Result<model::Done> {
    let written = handle.write(operator.write(command), deadline()).await?;
    written.outcome.into_result().map_err(refused)
}

/// Reads the state with every write that was acknowledged before.
pub(super) async fn read(handle: &Handle) -> Result<Reading, raft::Error> {
    handle.read(Consistency::Linearizable, deadline()).await
}

/// Returns the deadline of a read or a write that begins now.
pub(super) fn deadline() -> Instant {
    Instant::now() + REQUEST_TIMEOUT
}

pub(super) fn refused(refusal: Refusal) -> anyhow::Error {
    anyhow::Error::msg(refusal.message)
}

fn done(result: impl Serialize) -> Result<Reply> {
    Ok(Reply::Done(serde_json::to_value(result)?))
}

/// Replies to a change that has no result.
fn empty(changed: Result<(), impl Into<anyhow::Error>>) -> Result<Reply> {
    changed.map_err(Into::into)?;
    done(Empty {})
}
