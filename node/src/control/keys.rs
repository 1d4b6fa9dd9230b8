//! The members' keys for secrets: what each of them wraps, who has it, and how one takes another's place.
//!
//! All data keys are gone through in the order of their bays' ids, a batch for each entry of the log. The first entry makes the new key that of new
//! bays, too, so nothing comes back behind the place that was reached. Whoever begins once more passes over what is done.

use std::collections::BTreeMap;

use api::Operator;
use model::{
    Command,
    command::{Rewrapped, SecretsRotate},
    id::ClusterId,
    safe::{self, BATCH, DataKey, Safe, Sealed},
};
use raft::{Consistency, Handle};
use secrets::{Keeper, Wrapped};
use tokio::time::Instant;

use super::{
    KeyRow, Rotated, Sealing,
    desk::{SHORT, words, write},
    report::voices,
};

/// Which key wraps how many data keys, and which members have it.
pub(super) async fn sealing(handle: &Handle) -> Result<Sealing, String> {
    let present = present(handle).await?;
    let mut rows: BTreeMap<String, KeyRow> = BTreeMap::new();
    let mut last = None;
    loop {
        let safes = page(handle, last).await?;
        let Some(next) = safes.last().map(|safe| safe.cluster) else { break };
        for safe in safes {
            rows.entry(safe.data_key.wrapped_by).or_default().data_keys += 1;
        }
        last = Some(next);
    }
    let (mut silent, mut keyless) = (Vec::new(), Vec::new());
    for (member, own) in voices(handle, &handle.status()).await {
        match own {
            None => silent.push(member.0),
            Some(own) if own.keys.is_empty() => keyless.push(member.0),
            Some(own) => own.keys.into_iter().for_each(|key| rows.entry(key).or_default().members.push(member.0)),
        }
    }
    if !present.is_empty() {
        rows.entry(present.clone()).or_default().wraps = true;
    }
    let keys = rows.into_iter().map(|(key, row)| KeyRow { key, ..row }).collect();
    Ok(Sealing { keys, silent, keyless })
}

/// Wraps all data keys by the first key that this member has. `unasked`: also if members do not say that they have it.
pub(super) async fn rotate(handle: &Handle, operator: &Operator, keeper: &Keeper, unasked: bool) -> Result<Rotated, String> {
    let to = keeper.name();
    if !unasked {
        everybody_has(handle, &to).await?;
    }
    let from = present(handle).await?;
    if from != to {
        wrap(handle, operator, &from, &to, Vec::new()).await?;
    }
    let (mut data_keys, mut last) = (0, None);
    loop {
        let safes = page(handle, last).await?;
        let Some(next) = safes.last().map(|safe| safe.cluster) else { break };
        let others = safes.iter().filter(|safe| safe.data_key.wrapped_by != to);
        let anew = others.map(|safe| anew(keeper, &to, safe)).collect::<Result<Vec<_>, _>>()?;
        if !anew.is_empty() {
            data_keys += wrap(handle, operator, &to, &to, anew).await?;
        }
        last = Some(next);
    }
    Ok(Rotated { from, to, data_keys })
}

/// The next safes behind this bay's.
async fn page(handle: &Handle, after: Option<ClusterId>) -> Result<Vec<Safe>, String> {
    let reading = handle.read(Consistency::Linearizable, Instant::now() + SHORT).await.map_err(words)?;
    safe::query::after(&*reading.view, after, BATCH).map_err(|fault| fault.to_string())
}

/// The key that wraps the data keys of new bays.
async fn present(handle: &Handle) -> Result<String, String> {
    let reading = handle.read(Consistency::Linearizable, Instant::now() + SHORT).await.map_err(words)?;
    safe::query::wrapped_by(&*reading.view).map_err(|fault| fault.to_string())
}

/// Refuses a key with which some members could not open what they open now. A member without any key opens nothing anyway.
async fn everybody_has(handle: &Handle, key: &str) -> Result<(), String> {
    for (member, own) in voices(handle, &handle.status()).await {
        let reason = match own {
            Some(own) if own.keys.is_empty() || own.keys.iter().any(|other| other == key) => continue,
            Some(_) => "does not have it: put it into its secrets.key_file, too, or wait until it has looked into Barbican",
            None => "does not answer: try again when it does, or say --unasked if it has it",
        };
        return Err(format!("all members must have the key {key}, and member {member} {reason}"));
    }
    Ok(())
}

fn anew(keeper: &Keeper, to: &str, safe: &Safe) -> Result<Rewrapped, String> {
    let wrapped = Wrapped { by: safe.data_key.wrapped_by.clone(), bytes: safe.data_key.key.bytes.clone() };
    let wrapped = keeper.wrap_anew(to, *safe.cluster.bytes(), &wrapped).map_err(|error| format!("bay {}: {error}", safe.cluster))?;
    let data_key = DataKey { wrapped_by: wrapped.by, key: Sealed { bytes: wrapped.bytes } };
    Ok(Rewrapped { cluster: safe.cluster, data_key, generation: safe.generation })
}

/// One entry; how many data keys it wrapped.
async fn wrap(handle: &Handle, operator: &Operator, from: &str, to: &str, data_keys: Vec<Rewrapped>) -> Result<u64, String> {
    let command = SecretsRotate { from: from.to_owned(), to: to.to_owned(), data_keys };
    Ok(write(handle, operator, Command::SecretsRotate(command)).await?.number)
}
