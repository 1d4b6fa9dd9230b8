//! What the owner of a cluster shows to an engine that asks who speaks.
//!
//! Such an engine trusts an authority that lies sealed in the state. The owner opens it with the members' key, signs itself a certificate for a
//! few hours, and forgets the authority's key again; its own is in memory and nowhere else. It takes another one when half of the time is over, and
//! as soon as the cluster's safe changes: so a rotation is followed phase by phase ([`Authorities`]). Connectors compare what they are given
//! with what they have shown before, and connect anew.
//!
//! An address says whether TLS is spoken there, so clusters whose endpoints speak without go on as they are, with the key or without.
//!
//! A member without the key has nothing to show. Whoever would have asked the engine hears why: it stands in the reason of the operation, and in
//! the health of the cluster, which nobody knows then. Such clusters are given to others where there are any (`ownership::balancer`).

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use drivers::{Access, Authorities, ClusterSpec, Engine, Error, Provisioned, access::speaks_tls};
use model::{View, id::ClusterId, operation::Kind, safe, tables::Fault};
use tokio::time::Instant;

use crate::{
    cluster::decide::ROTATE,
    placement,
    reconcile::{next::done, picture::Picture},
    shared::Shared,
};

/// How long a certificate is good for.
const VALID: Duration = Duration::from_secs(8 * 3600);

/// After this time there is another one; so whatever was connected with the old one has hours left.
const RENEWED: Duration = Duration::from_secs(4 * 3600);

/// Clusters whose certificates are kept; where there are more, all are forgotten and made again as they are needed.
const KEPT: usize = 4096;

/// What this member shows, by clusters.
#[derive(Debug, Default)]
pub(crate) struct Credentials {
    held: Mutex<BTreeMap<ClusterId, Held>>,
}

#[derive(Debug)]
struct Held {
    access: Access,
    /// Of which it was made.
    authorities: Authorities,
    made: Instant,
}

impl Credentials {
    /// What is shown to the engine of a cluster now; `sign` makes it anew.
    async fn of(
        &self,
        cluster: ClusterId,
        authorities: &Authorities,
        sign: impl Future<Output = Result<Access, Error>>,
    ) -> Result<Access, Error> {
        let all = || self.held.lock().unwrap_or_else(PoisonError::into_inner);
        let good = |held: &&Held| held.authorities == *authorities && held.made.elapsed() < RENEWED;
        if let Some(held) = all().get(&cluster).filter(good) {
            return Ok(held.access.clone());
        }
        let access = sign.await?;
        let mut all = all();
        if all.len() >= KEPT {
            all.clear();
        }
        all.insert(cluster, Held { access: access.clone(), authorities: authorities.clone(), made: Instant::now() });
        Ok(access)
    }
}

impl Shared {
    /// What the state says of a cluster, as [`Picture::read`] has it, with its authorities where what was made for it trusts them.
    pub(crate) fn picture(&self, view: &dyn View, id: ClusterId, asked: (bool, bool)) -> Result<Option<Picture>, Fault> {
        let Some(mut picture) = Picture::read(view, id, asked)? else { return Ok(None) };
        if self.registry.secures(&picture.spec) {
            let brought = picture.open.iter().any(|operation| operation.kind() == Kind::ClusterRotate && done(operation, ROTATE));
            picture.spec.authorities = Authorities::new(safe::query::of(view, id)?, self.settings.keeper.clone(), brought)
                .kept_in(self.settings.key_store.clone());
        }
        Ok(Some(picture))
    }

    /// An engine for what was provisioned for a cluster, with what it is to be shown.
    pub(crate) async fn connect(&self, spec: &ClusterSpec, provisioned: &Provisioned) -> Result<Arc<dyn Engine>, Error> {
        if let Some(recorded) = &spec.engine_id
            && self.registry.engine_id(&spec.driver).await?.as_ref() != Some(recorded)
        {
            return Err(placement::wrong_engine(self, recorded));
        }
        let asks = self.registry.secures(spec) && provisioned.api_address.as_deref().is_some_and(speaks_tls);
        if !asks {
            return self.registry.connect(spec, provisioned);
        }
        let sign = spec.authorities.access(self.handle.seams().wall.now_ms(), VALID);
        let access = self.credentials.of(spec.id, &spec.authorities, Box::pin(sign)).await?;
        self.registry.connect(&ClusterSpec { access: Some(access), ..spec.clone() }, provisioned)
    }
}

#[cfg(test)]
mod tests {
    use model::safe::Safe;
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_certificate_is_used_for_half_of_its_time_or_until_the_safe_changes() {
        let (credentials, mut signed) = (Credentials::default(), 0);
        let mut shown = async |cluster: u128, revision: u64, brought: bool| {
            let authorities = Authorities::new(Some(Safe { revision, ..Safe::default() }), None, brought);
            let sign = async {
                signed += 1;
                Ok(Access { authority: Some(signed.to_string()), ..Access::default() })
            };
            credentials.of(uuid::Uuid::from_u128(cluster).into(), &authorities, sign).await.unwrap().authority.unwrap()
        };
        assert_eq!(
            [shown(1, 1, false).await, shown(1, 1, false).await, shown(2, 1, false).await, shown(1, 1, false).await],
            ["1", "1", "2", "1"]
        );
        assert_eq!([shown(1, 2, false).await, shown(1, 2, true).await, shown(1, 2, true).await], ["3", "4", "4"]);
        advance(RENEWED - Duration::from_secs(1)).await;
        assert_eq!(shown(1, 2, true).await, "4");
        advance(Duration::from_secs(1)).await;
        assert_eq!([shown(1, 2, true).await, shown(1, 2, true).await], ["5", "5"]);
        for cluster in 0..KEPT {
            shown(cluster as u128, 3, false).await;
        }
        assert!(credentials.held.lock().unwrap().len() <= KEPT);
    }
}
