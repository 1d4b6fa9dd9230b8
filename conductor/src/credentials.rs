//! The cache of the client certificates that `access` issues.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use drivers::{Access, CertificateAuthorities, Error};
use model::id::ClusterId;
use tokio::time::Instant;

/// Lifetime of a client certificate.
pub(crate) const LIFETIME: Duration = Duration::from_secs(8 * 3600);

/// Age at which a certificate is reissued, so that connections using the old one have hours left.
const RENEW_AFTER: Duration = Duration::from_secs(4 * 3600);

/// Capacity of the cache. A full cache is cleared and refilled on demand.
const CAPACITY: usize = 4096;

/// Cache of this member's client certificates, by cluster.
#[derive(Debug, Default)]
pub(crate) struct Credentials {
    cached: Mutex<BTreeMap<ClusterId, Cached>>,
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
    /// Returns the cached certificate of a cluster, or awaits `sign` for a new one. `now_ms` is the wall-clock time that `sign` uses.
    pub(crate) async fn of(
        &self,
        cluster: ClusterId,
        authorities: &CertificateAuthorities,
        now_ms: u64,
        sign: impl Future<Output = Result<Access, Error>>,
    ) -> Result<Access, Error> {
        let all = || self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        // The cluster judges a certificate by the wall clock, so one that was signed before the clock was corrected may be useless.
        let current = |cached: &Cached| now_ms.checked_sub(cached.issued_ms).is_some_and(|age| Duration::from_millis(age) < RENEW_AFTER);
        let valid = |cached: &&Cached| cached.authorities == *authorities && cached.issued.elapsed() < RENEW_AFTER && current(cached);
        if let Some(cached) = all().get(&cluster).filter(valid) {
            return Ok(cached.access.clone());
        }
        let access = sign.await?;
        let mut all = all();
        if all.len() >= CAPACITY {
            all.clear();
        }
        all.insert(cluster, Cached { access: access.clone(), authorities: authorities.clone(), issued: Instant::now(), issued_ms: now_ms });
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
        let (credentials, mut signed) = (Credentials::default(), 0);
        let mut shown = async |cluster: u128, revision: u64, rotated: bool| {
            let authorities = CertificateAuthorities::new(Some(ClusterSecrets { revision, ..ClusterSecrets::default() }), None, rotated);
            let sign = async {
                signed += 1;
                Ok(Access { authority: Some(signed.to_string()), ..Access::default() })
            };
            credentials.of(uuid::Uuid::from_u128(cluster).into(), &authorities, 0, sign).await.unwrap().authority.unwrap()
        };
        assert_eq!(
            [shown(1, 1, false).await, shown(1, 1, false).await, shown(2, 1, false).await, shown(1, 1, false).await],
            ["1", "1", "2", "1"]
        );
        assert_eq!([shown(1, 2, false).await, shown(1, 2, true).await, shown(1, 2, true).await], ["3", "4", "4"]);
        advance(RENEW_AFTER - Duration::from_secs(1)).await;
        assert_eq!(shown(1, 2, true).await, "4");
        advance(Duration::from_secs(1)).await;
        assert_eq!([shown(1, 2, true).await, shown(1, 2, true).await], ["5", "5"]);
        for cluster in 0..CAPACITY {
            shown(cluster as u128, 3, false).await;
        }
        assert!(credentials.cached.lock().unwrap().len() <= CAPACITY);
    }

    #[tokio::test(start_paused = true)]
    async fn certificate_is_signed_again_after_the_clock_was_corrected() {
        let (credentials, authorities, day_ms) = (Credentials::default(), CertificateAuthorities::default(), 24 * 3600 * 1000);
        for (now_ms, signed_ms) in [(2 * day_ms, 2 * day_ms), (day_ms, day_ms), (day_ms + 1000, day_ms), (3 * day_ms, 3 * day_ms)] {
            let sign = async { Ok(Access { authority: Some(format!("{now_ms}")), ..Access::default() }) };
            let access = credentials.of(ClusterId::default(), &authorities, now_ms, sign).await.unwrap();
            assert_eq!(access.authority, Some(format!("{signed_ms}")));
        }
    }
}
