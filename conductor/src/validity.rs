//! On the leader: how long the authorities of clusters are still valid. Operators see the least of each kind as a metric, and a cluster whose
//! time runs out is told so ([`model::safe::warning`]).
//!
//! Certificates are no secret, so no key is needed. They are read a page a second: ten thousand clusters make no burst. This is the wall clock's
//! matter, as certificates are; nothing but a warning depends on it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use model::{
    command::{AuthorityWarn, Command},
    safe::{self, Purpose, Safe},
};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::{error::Halt, shared::Shared};

/// Seconds until the first authority of each purpose ends; less than none when it has.
pub type Validity = BTreeMap<Purpose, i64>;

const PAGE: usize = 100;
const BETWEEN_PAGES: Duration = Duration::from_secs(1);
const BETWEEN_ROUNDS: Duration = Duration::from_secs(60);

/// Goes round until it is stopped.
pub(crate) async fn run(shared: Arc<Shared>, stop: CancellationToken) {
    let rounds = async {
        loop {
            sleep(BETWEEN_ROUNDS).await;
            match round(&shared).await {
                Ok(least) => shared.metrics.set_validity(least),
                Err(error) => tracing::debug!(%error, "the authorities of clusters could not be looked through"),
            }
        }
    };
    stop.run_until_cancelled(rounds).await;
}

/// Through all clusters; nothing where this member does not lead.
async fn round(shared: &Shared) -> Result<Validity, Halt> {
    let (mut least, mut after) = (Validity::new(), None);
    while shared.leads() {
        let page = safe::query::after(&*shared.view().await?, after, PAGE)?;
        let Some(last) = page.last() else { return Ok(least) };
        after = Some(last.cluster);
        for safe in &page {
            let own = validity(safe, shared.handle.seams().wall.now_ms());
            warn(shared, safe, &own).await?;
            for (purpose, left) in own {
                least.entry(purpose).and_modify(|least| *least = left.min(*least)).or_insert(left);
            }
        }
        sleep(BETWEEN_PAGES).await;
    }
    Ok(Validity::new())
}

fn validity(safe: &Safe, now_ms: u64) -> Validity {
    let left = |pem| certificates::Authority::end_of(pem).ok()?.checked_sub_unsigned(now_ms / 1000);
    safe.authorities.iter().filter_map(|authority| Some((authority.purpose(), left(&authority.certificate)?))).collect()
}

async fn warn(shared: &Shared, safe: &Safe, validity: &Validity) -> Result<(), Halt> {
    let Some(days) = validity.values().min().and_then(|left| safe.warning_due(*left)) else { return Ok(()) };
    let warning = AuthorityWarn { cluster: safe.cluster, expected_revision: safe.revision, days };
    // What is refused is looked at again in the next round.
    if shared.write(Command::AuthorityWarn(warning)).await?.is_ok() {
        tracing::warn!(cluster = %safe.cluster, within_days = days, "the certificate authority of a cluster expires");
    }
    Ok(())
}
