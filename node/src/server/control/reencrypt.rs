//! Data key rotation: decrypts a cluster's secrets, encrypts them with a new data key, and proposes the
//! result as one log entry.
//!
//! A cluster that fails is reported and does not stop the others.

use anyhow::Result;
use api::Operator;
use conductor::reencrypt::DecryptedSecrets;
use model::{Class, Command, View, cluster_secrets, command::SecretsReseal, id::ClusterId};
use raft::{Consistency, Handle};
use secrets::Keyring;

use super::{
    Reencryption,
    handler::{deadline, read},
    operations::found,
};

/// The number of attempts for a cluster whose secrets change concurrently.
const ATTEMPTS: usize = 10;

/// The reason why a cluster keeps its data key.
#[derive(Debug, thiserror::Error)]
enum SkipReason {
    #[error(transparent)]
    Decrypt(#[from] conductor::reencrypt::Error),
    #[error("its secrets kept changing during re-encryption; try again")]
    Contended,
    #[error("{0}")]
    Refused(String),
}

/// The context and results of one request.
struct Run<'a> {
    handle: &'a Handle,
    operator: &'a Operator,
    keyring: &'a Keyring,
    renewed: Reencryption,
}

/// Gives one cluster, or all clusters, a new data key.
pub(super) async fn reencrypt(
    handle: &Handle,
    operator: &Operator,
    keyring: &Keyring,
    bay: Option<&str>,
) -> Result<Reencryption> {
    let mut run = Run { handle, operator, keyring, renewed: Reencryption::default() };
    let bays = match bay {
        Some(bay) => vec![found(handle, bay).await?.id],
        None => all(handle).await?,
    };
    for cluster in bays {
        run.visit(cluster).await?;
    }
    Ok(run.renewed)
}

/// Lists the clusters with secrets from one read. Later clusters have new keys anyway, and following them
/// might never end.
async fn all(handle: &Handle) -> Result<Vec<ClusterId>> {
    let reading = read(handle).await?;
    let mut bays = Vec::new();
    loop {
        let all_secrets =
            cluster_secrets::query::after(&*reading.view, bays.last().copied(), cluster_secrets::BATCH)?;
        if all_secrets.is_empty() {
            return Ok(bays);
        }
        bays.extend(all_secrets.iter().map(|cluster_secrets| cluster_secrets.cluster));
        tokio::task::yield_now().await;
    }
}

impl Run<'_> {
    async fn visit(&mut self, cluster: ClusterId) -> Result<()> {
        if let Some(reason) = self.renew(cluster).await? {
            self.renewed.kept.push(format!("cluster {cluster}: {reason}"));
        }
        Ok(())
    }

    /// Returns `None` if the old data key is no longer in use, which includes a deleted cluster.
    async fn renew(&mut self, cluster: ClusterId) -> Result<Option<SkipReason>, raft::Error> {
        for _ in 0..ATTEMPTS {
            let deadline = deadline();
            let reading = self.handle.read(Consistency::Linearizable, deadline).await?;
            let built = build_command(&*reading.view, self.keyring, cluster);
            drop(reading);
            let command = match built {
                Ok(Some(command)) => Command::SecretsReseal(command),
                Ok(None) => return Ok(None),
                Err(reason) => return Ok(Some(reason)),
            };
            let written = self.handle.write(self.operator.write(command), deadline).await?;
            match written.outcome.into_result() {
                Err(refusal) if matches!(refusal.class(), Class::Precondition | Class::Missing) => {}
                Err(refusal) => return Ok(Some(SkipReason::Refused(refusal.message))),
                Ok(_) => {
                    self.renewed.bays += 1;
                    return Ok(None);
                }
            }
        }
        Ok(Some(SkipReason::Contended))
    }
}

/// Builds the command that re-encrypts a cluster's secrets; `None` if it has none.
fn build_command(
    view: &dyn View,
    keyring: &Keyring,
    cluster: ClusterId,
) -> Result<Option<SecretsReseal>, SkipReason> {
    let Some(opened) = DecryptedSecrets::of(view, keyring, cluster)? else { return Ok(None) };
    Ok(Some(opened.encrypt(keyring)?))
}
