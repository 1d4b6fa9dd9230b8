//! Master key status and rotation.
//!
//! Rotation rewraps the data keys in order of cluster ID, one batch per log entry. The first entry also
//! switches new clusters to the new key, so the old key cannot reappear behind the cursor. A repeated
//! rotation skips the data keys that are done.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail};
use api::Operator;
use model::{
    Command,
    cluster_secrets::{self, BATCH, ClusterSecrets, DataKey, Encrypted},
    command::{Rewrapped, SecretsRotate},
    id::ClusterId,
};
use raft::Handle;
use secrets::{Keyring, Wrapped};

use super::{
    Abandoned, EncryptionStatus, KeyRow, Rotated,
    handler::{read, write},
};
use crate::server::conditions::query_members;

/// Reports how many data keys each master key wraps, and which members have it.
pub(super) async fn encryption(handle: &Handle) -> Result<EncryptionStatus> {
    let active_key = active_key(handle).await?;
    let mut rows: BTreeMap<String, KeyRow> = BTreeMap::new();
    let mut last = None;
    loop {
        let all_secrets = page(handle, last).await?;
        let Some(next) = all_secrets.last().map(|cluster_secrets| cluster_secrets.cluster) else { break };
        for cluster_secrets in all_secrets {
            rows.entry(cluster_secrets.data_key.wrapped_by).or_default().data_keys += 1;
        }
        last = Some(next);
    }
    let mut silent = Vec::new();
    let mut keyless = Vec::new();
    for (member, own) in query_members(handle, &handle.status()).await {
        match own {
            None => silent.push(member.0),
            Some(own) if own.keys.is_empty() => keyless.push(member.0),
            Some(own) => {
                for key in own.keys {
                    rows.entry(key).or_default().members.push(member.0);
                }
            }
        }
    }
    if !active_key.is_empty() {
        rows.entry(active_key.clone()).or_default().wraps = true;
    }
    let keys = rows.into_iter().map(|(key, row)| KeyRow { key, ..row }).collect();
    Ok(EncryptionStatus { keys, silent, keyless })
}

/// Rewraps all data keys with this member's first key. `unasked` skips the check that all members have it.
pub(super) async fn rotate(
    handle: &Handle,
    operator: &Operator,
    keyring: &Keyring,
    unasked: bool,
) -> Result<Rotated> {
    let to = keyring.name();
    if !unasked {
        require_key_on_all_members(handle, &to).await?;
    }
    let from = active_key(handle).await?;
    if from != to {
        wrap(handle, operator, &from, &to, Vec::new()).await?;
    }
    let mut data_keys = 0;
    let mut last = None;
    loop {
        let all_secrets = page(handle, last).await?;
        let Some(next) = all_secrets.last().map(|cluster_secrets| cluster_secrets.cluster) else { break };
        let others = all_secrets.iter().filter(|cluster_secrets| cluster_secrets.data_key.wrapped_by != to);
        let rewrapped = others
            .map(|cluster_secrets| rewrap(keyring, &to, cluster_secrets))
            .collect::<Result<Vec<_>, _>>()?;
        if !rewrapped.is_empty() {
            data_keys += wrap(handle, operator, &to, &to, rewrapped).await?;
        }
        last = Some(next);
    }
    Ok(Rotated { from, to, data_keys })
}

/// Makes `to` the active key in place of one that is lost. The data keys stay as they are, so the lost key
/// still opens them if it is found.
pub(super) async fn abandon(
    handle: &Handle,
    operator: &Operator,
    to: String,
    confirmed: bool,
) -> Result<Abandoned> {
    let status = encryption(handle).await?;
    let active =
        status.keys.iter().find(|row| row.wraps).context("no secret is stored, so any key can be used")?;
    if let Some(member) = active.members.first() {
        bail!(
            "the key {} is not lost: member {member} has it. Run `jeroboam secrets write-back` on its host, and do not \
             restart it before that",
            active.key
        );
    }
    if let Some(member) = status.silent.first() {
        bail!("member {member} does not respond, and may have the key; start it, or remove it");
    }
    if active.key == to {
        bail!("this file has the active key {to}; give it to every member, and restart them");
    }
    let from = active.key.clone();
    let clusters = wrapped_by(handle, &from).await?;
    if confirmed {
        wrap(handle, operator, &from, &to, Vec::new()).await?;
    }
    Ok(Abandoned { from, to, total: active.data_keys, clusters })
}

/// Describes the first clusters whose data keys this master key wraps.
async fn wrapped_by(handle: &Handle, key: &str) -> Result<Vec<String>> {
    const LIMIT: usize = 10_000;
    let mut clusters = Vec::new();
    let mut last = None;
    while clusters.len() < LIMIT {
        let all_secrets = page(handle, last).await?;
        let Some(next) = all_secrets.last().map(|cluster_secrets| cluster_secrets.cluster) else { break };
        let reading = read(handle).await?;
        for stored in all_secrets.iter().filter(|stored| stored.data_key.wrapped_by == key) {
            let cluster = model::cluster::query::by_id(&*reading.view, stored.cluster)?.unwrap_or_default();
            clusters.push(format!(
                "{} ({}) of project {}",
                stored.cluster, cluster.wanted.name, cluster.project_id
            ));
        }
        last = Some(next);
    }
    Ok(clusters)
}

/// Reads the next batch of cluster secrets.
async fn page(handle: &Handle, after: Option<ClusterId>) -> Result<Vec<ClusterSecrets>> {
    let reading = read(handle).await?;
    Ok(cluster_secrets::query::after(&*reading.view, after, BATCH)?)
}

/// Returns the name of the master key that wraps new data keys.
async fn active_key(handle: &Handle) -> Result<String> {
    let reading = read(handle).await?;
    Ok(cluster_secrets::query::wrapped_by(&*reading.view)?)
}

/// Fails if a member may lack `key`. Members without any key are ignored, because they decrypt nothing
/// anyway.
async fn require_key_on_all_members(handle: &Handle, key: &str) -> Result<()> {
    for (member, own) in query_members(handle, &handle.status()).await {
        let reason = match own {
            Some(own) if own.keys.is_empty() || own.keys.iter().any(|other| other == key) => continue,
            Some(_) => {
                "does not have it: add it to that member's secrets.key_file, or wait until it has polled \
                 Barbican"
            }
            None => "does not respond: retry when it does, or pass --force if it has the key",
        };
        bail!("all members must have the key {key}, and member {member} {reason}");
    }
    Ok(())
}

fn rewrap(keyring: &Keyring, to: &str, cluster_secrets: &ClusterSecrets) -> Result<Rewrapped> {
    let wrapped = Wrapped {
        by: cluster_secrets.data_key.wrapped_by.clone(),
        bytes: cluster_secrets.data_key.key.bytes.clone(),
    };
    let wrapped = keyring
        .rewrap(to, *cluster_secrets.cluster.bytes(), &wrapped)
        .with_context(|| format!("cluster {}", cluster_secrets.cluster))?;
    let data_key = DataKey { wrapped_by: wrapped.by, key: Encrypted { bytes: wrapped.bytes } };
    Ok(Rewrapped { cluster: cluster_secrets.cluster, data_key, generation: cluster_secrets.generation })
}

/// Writes one log entry and returns the number of data keys that it rewrapped.
async fn wrap(
    handle: &Handle,
    operator: &Operator,
    from: &str,
    to: &str,
    data_keys: Vec<Rewrapped>,
) -> Result<u64> {
    let command = SecretsRotate { from: from.to_owned(), to: to.to_owned(), data_keys };
    Ok(write(handle, operator, Command::SecretsRotate(command)).await?.number)
}
