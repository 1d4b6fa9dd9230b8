//! The inspection of Magnum's running clusters. The crate `adoption` judges them; this module reads the evidence, and sends only `GET`.
//!
//! It runs in the operator's command, so that no member holds the management cluster's credentials.

mod cloud;
pub(crate) mod management;
pub(crate) mod summary;
mod workload;

use std::collections::BTreeSet;

use adoption::{Code, Evidence, Obstacle};
use futures::{StreamExt as _, stream};
use input::percent::encoded;
use openstack_client::Session;
use serde_json::Value;
use uuid::Uuid;

use self::management::Management;
use crate::{
    Error,
    import::service::{Object, Service, text},
};

/// The clusters that are read at the same time.
const CONCURRENT_CLUSTERS: usize = 4;

/// The services that know a cluster.
#[derive(Debug)]
pub(crate) struct Sources {
    pub(crate) magnum: Service,
    /// An administrator's session.
    pub(crate) cloud: Session,
    /// A cloud with only Heat clusters has none.
    pub(crate) management: Option<Management>,
    pub(crate) now_ms: u64,
}

impl Sources {
    /// Reads the clusters with these UUIDs or names, or else all. A failure that concerns one cluster is part of its evidence.
    pub(crate) async fn read(&self, wanted: &[String]) -> Result<Vec<Evidence>, Error> {
        self.magnum.check_magnum("the inspection").await.map_err(Error::Refused)?;
        if let Some(management) = &self.management {
            management.check().await.map_err(Error::Refused)?;
        }
        let clusters = stream::iter(self.select(wanted).await.map_err(Error::Refused)?);
        Ok(clusters.map(|listed| Box::pin(self.read_cluster(listed))).buffered(CONCURRENT_CLUSTERS).collect().await)
    }

    /// Magnum fails its whole list while one cluster lacks its node groups, as each does for a moment. UUIDs need no list.
    async fn select(&self, wanted: &[String]) -> Result<Vec<Object>, String> {
        let uuids: Result<BTreeSet<_>, _> = wanted.iter().map(|ident| Uuid::try_parse(ident)).collect();
        if let Some(uuids) = uuids.ok().filter(|uuids| !uuids.is_empty()) {
            return Ok(uuids.iter().map(|uuid| Object::from_iter([("uuid".to_owned(), uuid.to_string().into())])).collect());
        }
        let listed = self.magnum.list("/clusters?", "clusters", "uuid").await;
        let mut clusters = listed.map_err(|error| format!("the clusters cannot be listed: {error}; try again, or give their UUIDs"))?;
        let has = |cluster: &Object, ident: &str| ["uuid", "name"].iter().any(|field| text(cluster, field) == ident);
        if let Some(ident) = wanted.iter().find(|ident| !clusters.iter().any(|cluster| has(cluster, ident))) {
            return Err(format!("Magnum has no cluster with the UUID or name {ident:?}"));
        }
        clusters.retain(|cluster| wanted.is_empty() || wanted.iter().any(|ident| has(cluster, ident)));
        Ok(clusters)
    }

    async fn read_cluster(&self, listed: Object) -> Evidence {
        let path = format!("/clusters/{}", encoded(&text(&listed, "uuid")));
        let shown = self.magnum.get(&path).await;
        let now_s = i64::try_from(self.now_ms / 1000).unwrap_or(i64::MAX);
        let mut evidence = Evidence::new(&Value::Object(shown.clone().unwrap_or(listed)), now_s);
        let groups = match shown {
            Ok(_) => self.magnum.list(&format!("{path}/nodegroups?"), "nodegroups", "uuid").await,
            Err(error) => Err(error),
        };
        match groups {
            Ok(groups) => groups.into_iter().for_each(|group| evidence.add_group(&Value::Object(group))),
            Err(error) => fail(&mut evidence, Code::Unreadable, error.to_string()),
        }
        if let Err(reason) = self.read_backend(&mut evidence).await {
            fail(&mut evidence, Code::Unreadable, reason);
        }
        evidence
    }

    async fn read_backend(&self, evidence: &mut Evidence) -> Result<(), String> {
        let Some(name) = evidence.backend_name().map(str::to_owned) else { return Ok(()) };
        if Uuid::try_parse(&name).is_ok() {
            return cloud::read_stack(&self.cloud, &name, evidence).await.map_err(|error| error.to_string());
        }
        let management =
            self.management.as_ref().ok_or_else(|| format!("the Cluster {name} is in a management cluster; give --kubeconfig"))?;
        let authority = management.read(&name, evidence).await.map_err(|error| format!("the management cluster: {error}"))?;
        if let Some((address, authority)) = evidence.api_address().zip(authority)
            && let Err(error) = workload::read_nodes(&address, &authority, (management.host(), self.now_ms), evidence).await
        {
            fail(evidence, Code::Api, format!("its Nodes cannot be listed at {address}: {error}"));
        }
        cloud::read_resources(&self.cloud, evidence).await.map_err(|error| error.to_string())
    }
}

fn fail(evidence: &mut Evidence, code: Code, reason: String) {
    evidence.failures.push(Obstacle { code, reason });
}
