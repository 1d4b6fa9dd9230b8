//! Leader task that monitors the expiry of cluster CAs. It exports the earliest expiry of each purpose as a
//! metric and warns clusters whose CA expires soon ([`model::cluster_secrets::warning`]).
//!
//! Certificates are public, so no key is needed. One page is read per second to avoid bursts. Expiry is
//! compared with the wall clock; only warnings depend on it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use model::{
    cluster_secrets::{self, ClusterSecrets, Purpose},
    command::{CaExpiryWarning, Command},
};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::{error::TaskError, shared::Shared};

/// Seconds until the first CA of each purpose expires; negative if it has.
pub type Validity = BTreeMap<Purpose, i64>;

const PAGE: usize = 100;
const BETWEEN_PAGES: Duration = Duration::from_secs(1);
const BETWEEN_ROUNDS: Duration = Duration::from_secs(60);

/// Scans repeatedly until `stop`.
pub(crate) async fn run(shared: Arc<Shared>, stop: CancellationToken) {
    let scans = async {
        loop {
            sleep(BETWEEN_ROUNDS).await;
            match scan(&shared).await {
                Ok(least) => shared.metrics.set_validity(least),
                Err(error) => tracing::debug!(%error, "failed to check the expiry of cluster CAs"),
            }
        }
    };
    stop.run_until_cancelled(scans).await;
}

/// Scans all clusters. Returns an empty map unless this member is the leader.
async fn scan(shared: &Shared) -> Result<Validity, TaskError> {
    let mut least = Validity::new();
    let mut after = None;
    while shared.leads() {
        let page = cluster_secrets::query::after(&*shared.view().await?, after, PAGE)?;
        let Some(last) = page.last() else { return Ok(least) };
        after = Some(last.cluster);
        for cluster_secrets in &page {
            let own = validity(cluster_secrets, shared.handle.platform().wall.now_ms());
            warn(shared, cluster_secrets, &own).await?;
            for (purpose, left) in own {
                least.entry(purpose).and_modify(|least| *least = left.min(*least)).or_insert(left);
            }
        }
        sleep(BETWEEN_PAGES).await;
    }
    Ok(Validity::new())
}

fn validity(cluster_secrets: &ClusterSecrets, now_ms: u64) -> Validity {
    let left =
        |pem| certificates::CertificateAuthority::not_after(pem).ok()?.checked_sub_unsigned(now_ms / 1000);
    cluster_secrets
        .authorities
        .iter()
        .filter_map(|authority| Some((authority.purpose(), left(&authority.certificate)?)))
        .collect()
}

async fn warn(
    shared: &Shared,
    cluster_secrets: &ClusterSecrets,
    validity: &Validity,
) -> Result<(), TaskError> {
    let Some(days) = validity.values().min().and_then(|left| cluster_secrets.warning_due(*left)) else {
        return Ok(());
    };
    let warning = CaExpiryWarning {
        cluster: cluster_secrets.cluster,
        expected_revision: cluster_secrets.revision,
        days,
    };
    // A refused warning is retried in the next scan.
    if shared.write(Command::CaExpiryWarning(warning)).await?.is_ok() {
        tracing::warn!(
            cluster = %cluster_secrets.cluster,
            within_days = days,
            "a cluster's CA certificate is expiring"
        );
    }
    Ok(())
}
