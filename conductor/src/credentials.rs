//! The cache of the client certificates that `access` issues.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use drivers_core::{Access, CertificateAuthorities, Error};
use model::id::ClusterId;
use tokio::time::Instant;

/// Lifetime of a client certificate.
pub(crate) const LIFETIME: Duration = Duration::from_secs(8 * 3600);

/// Age at which a certificate is reissued, so that connections using the old one have hours left.
const RENEW_AFTER: Duration = Duration::from_secs(4 * 3600);

/// Certificates that are due for renewal are dropped at most this often.
const SWEEP_INTERVAL: Duration = Duration::from_secs(600);

/// This member's client certificates, one for each cluster that it has lately connected to.
///
/// None is dropped to make room: its successor would cost a key, a signature and a new connection, on every
/// poll of a large fleet.
#[derive(Debug, Default)]
pub(crate) struct Credentials(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    cached: BTreeMap<ClusterId, Cached>,
    swept: Option<Instant>,
}

#[derive(Debug)]
struct Cached {
    access: Access,
    /// The CAs that issued it.
    authorities: CertificateAuthorities,
    issued: Instant,
    /// The wall-clock time from which its validity counts.
    issued_ms: u64,
}

impl Credentials {
    /// Returns the cached certificate of a cluster, or awaits `sign` for a new one. `now_ms` is the
    /// wall-clock time that `sign` uses.
    pub(crate) async fn of(
        &self,
        cluster: ClusterId,
        authorities: &CertificateAuthorities,
        now_ms: u64,
        sign: impl Future<Output = Result<Access, Error>>,
    ) -> Result<Access, Error> {
        let all = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // The cluster judges a certificate by the wall clock, so one that was signed before the clock was
        // corrected may be useless.
        let current = |cached: &Cached| {
            now_ms.checked_sub(cached.issued_ms).is_some_and(|age| Duration::from_millis(age) < RENEW_AFTER)
        };
        let valid = |cached: &&Cached| {
            cached.authorities == *authorities && cached.issued.elapsed() < RENEW_AFTER && current(cached)
        };
        if let Some(cached) = all().cached.get(&cluster).filter(valid) {
            return Ok(cached.access.clone());
        }
        let access = sign.await?;
        let mut all = all();
        if all.swept.is_none_or(|swept| swept.elapsed() >= SWEEP_INTERVAL) {
            all.cached.retain(|_, cached| cached.issued.elapsed() < RENEW_AFTER);
            all.swept = Some(Instant::now());
        }
        all.cached.insert(
            cluster,
            Cached {
                access: access.clone(),
                authorities: authorities.clone(),
                issued: Instant::now(),
                issued_ms: now_ms,
            },
        );
        Ok(access)
    }
}

#[cfg(test)]
mod tests {
    use model::cluster_secrets::ClusterSecrets;
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn certificate_is_reused_until_half_life_or_ca_change() {
        let credentials = Credentials::default();
        let mut signed = 0;
        let mut shown = async |cluster: u128, revision: u64, rotated: bool| {
            let authorities = CertificateAuthorities::new(
                Some(ClusterSecrets { revision, ..ClusterSecrets::default() }),
                None,
                rotated,
            );
            let sign = async {
                signed += 1;
                Ok(Access { authority: Some(signed.to_string()), ..Access::default() })
            };
            credentials
                .of(uuid::Uuid::from_u128(cluster).into(), &authorities, 0, sign)
                .await
                .unwrap()
                .authority
                .unwrap()
        };
        assert_eq!(
            [
                shown(1, 1, false).await,
                shown(1, 1, false).await,
                shown(2, 1, false).await,
                shown(1, 1, false).await
            ],
            ["1", "1", "2", "1"]
        );
        assert_eq!(
            [shown(1, 2, false).await, shown(1, 2, true).await, shown(1, 2, true).await],
            ["3", "4", "4"]
        );
        advance(RENEW_AFTER - Duration::from_secs(1)).await;
        assert_eq!(shown(1, 2, true).await, "4");
        advance(Duration::from_secs(1)).await;
        assert_eq!([shown(1, 2, true).await, shown(1, 2, true).await], ["5", "5"]);
        assert_eq!(
            Vec::from_iter(credentials.0.lock().unwrap().cached.keys().copied()),
            [uuid::Uuid::from_u128(1).into()]
        );
        for cluster in 2..10_000 {
            shown(cluster, 3, false).await;
        }
        assert_eq!(shown(1, 2, true).await, "5", "however many clusters there are");
    }

    #[tokio::test(start_paused = true)]
    async fn certificate_is_signed_again_after_the_clock_was_corrected() {
        let credentials = Credentials::default();
        let authorities = CertificateAuthorities::default();
        let day_ms = 24 * 3600 * 1000;
        for (now_ms, signed_ms) in
            [(2 * day_ms, 2 * day_ms), (day_ms, day_ms), (day_ms + 1000, day_ms), (3 * day_ms, 3 * day_ms)]
        {
            let sign = async { Ok(Access { authority: Some(format!("{now_ms}")), ..Access::default() }) };
            let access = credentials.of(ClusterId::default(), &authorities, now_ms, sign).await.unwrap();
            assert_eq!(access.authority, Some(format!("{signed_ms}")));
        }
    }
}
