//! Decrypts specs for their engine, and on the leader encrypts those that are stored in plain text.

use std::{sync::Arc, time::Duration};

use model::{
    Command, Page,
    cluster_secrets::envelope::{self, Confidential as _, HasSpec},
    command::SpecEncrypt,
    container::{self, Container},
    record,
    scope::Scope,
    tables::{Fault, View},
    workload::{self, WorkloadKind},
};
use secrets::spec;
use tokio::time::{Instant, sleep};

use crate::{error::TaskError, shared::Shared};

const TICK: Duration = Duration::from_secs(2);
/// The time until the next scan after a complete one. Only a write that raced with a change of the members
/// can leave plain text since.
const AFTER_COMPLETE: Duration = Duration::from_secs(24 * 3600);
const AFTER_INCOMPLETE: Duration = Duration::from_secs(30);
/// Manifests are large.
const PAGE: usize = 32;
const BETWEEN_PAGES: Duration = Duration::from_millis(50);

/// Returns the record with its confidential parts.
pub(crate) async fn decrypted<R: HasSpec>(shared: &Shared, record: &R) -> Result<R, drivers_core::Error> {
    let failed = |error: &dyn std::fmt::Display| {
        drivers_core::Error::Broken(format!("failed to decrypt the spec: {error}"))
    };
    let mut record = record.clone();
    if record.spec().envelope().is_none() {
        return Ok(record);
    }
    // Read again, because the cluster's data key may have been replaced since.
    let view = shared.view().await.map_err(|error| failed(&error))?;
    let current = record::get::<R>(&*view, &record.key())
        .map_err(|error| failed(&error))?
        .ok_or_else(|| failed(&"it has been deleted"))?;
    spec::decrypt(&*view, shared.settings.keyring.as_ref(), current).map_err(|error| failed(&error))
}

/// Scans all specs whenever this member becomes the leader or encryption becomes possible. Runs forever.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut due = Instant::now();
    loop {
        sleep(TICK).await;
        if !is_in_charge(&shared).await.unwrap_or(false) {
            due = Instant::now();
        } else if due <= Instant::now() {
            let is_complete = scan(&shared)
                .await
                .inspect_err(|error| tracing::debug!(%error, "failed to scan for specs in plain text"));
            let wait = if is_complete.unwrap_or(false) { AFTER_COMPLETE } else { AFTER_INCOMPLETE };
            due = Instant::now() + wait;
        }
    }
}

async fn is_in_charge(shared: &Shared) -> Result<bool, TaskError> {
    Ok(shared.leads() && shared.settings.keyring.is_some() && envelope::is_enabled(&*shared.view().await?)?)
}

/// Returns whether no plain text is left.
async fn scan(shared: &Shared) -> Result<bool, TaskError> {
    let mut is_complete =
        scan_list::<Container>(shared, |view, page| container::query::list(view, Scope::All, page)).await?;
    for kind in WorkloadKind::ALL {
        is_complete &=
            scan_list(shared, |view, page| workload::query::list(view, kind, Scope::All, page)).await?;
    }
    Ok(is_complete)
}

async fn scan_list<R: HasSpec>(
    shared: &Shared,
    list: impl Fn(&dyn View, &Page) -> Result<Vec<R>, Fault>,
) -> Result<bool, TaskError> {
    let mut page = Page::first(PAGE);
    let mut is_complete = true;
    while shared.leads() {
        let records = list(&*shared.view().await?, &page)?;
        let Some((_, serial, _)) = records.last().map(HasSpec::place) else { return Ok(is_complete) };
        page.after = Some(serial);
        for mut record in records {
            if record.spec().has_plaintext() {
                is_complete &= encrypt(shared, record).await?;
            }
        }
        sleep(BETWEEN_PAGES).await;
    }
    Ok(false)
}

/// Returns whether the spec is encrypted now. It is not if it has changed meanwhile.
async fn encrypt<R: HasSpec>(shared: &Shared, mut record: R) -> Result<bool, TaskError> {
    let (cluster, _, expected_revision) = record.place();
    let object = record.key();
    let keys = spec::data_key(&*shared.view().await?, shared.settings.keyring.as_ref(), cluster);
    let encrypted = keys.and_then(|(key, data_key)| {
        spec::encrypt(&key, &object, record.spec())?;
        Ok(data_key)
    });
    let data_key = match encrypted {
        Ok(data_key) => data_key,
        Err(error) => {
            tracing::warn!(%cluster, %error, "failed to encrypt a stored spec");
            return Ok(false);
        }
    };
    let Some(envelope) = record.spec().envelope().take() else { return Ok(false) };
    let command = Command::SpecEncrypt(SpecEncrypt { object, expected_revision, data_key, envelope });
    Ok(shared.write(command).await?.is_ok())
}
