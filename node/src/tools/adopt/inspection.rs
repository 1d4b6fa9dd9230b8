//! Reads the evidence for `jeroboam adopt inspect`. It takes Magnum's side from its API, so that it needs no
//! access to Magnum's host.

use std::collections::BTreeSet;

use adoption::Code;
use anyhow::{Result, anyhow, bail};
use futures::{StreamExt as _, stream};
use input::percent::encoded;
use openstack_client::Error;
use serde_json::Value;
use uuid::Uuid;

use super::{
    CONCURRENT_CLUSTERS,
    backend::{Backend, fail},
    examination::{Candidate, Examination},
};
use crate::tools::import::service::{Object, Service, text};

const MISSING: &str =
    "Magnum does not have it; if Jeroboam manages it already, `jeroboam cluster show` has its stage";

/// The services that know a cluster.
#[derive(Debug)]
pub(crate) struct Sources {
    pub(crate) magnum: Service,
    pub(crate) backend: Backend,
}

impl Sources {
    /// Reads the clusters with these UUIDs or names, or else all. A failure that concerns one cluster is part
    /// of its evidence.
    pub(crate) async fn read(&self, wanted: &[String]) -> Result<Vec<Examination>> {
        self.magnum.check_magnum("the inspection").await.map_err(|error| anyhow!(error))?;
        if let Some(management) = &self.backend.management {
            management.check().await?;
        }
        let clusters = self.select(wanted).await?;
        let reads = stream::iter(clusters).map(|listed| Box::pin(self.read_cluster(listed)));
        Ok(reads.buffered(CONCURRENT_CLUSTERS).collect().await)
    }

    /// Magnum fails its whole list while one cluster lacks its node groups, as each does for a moment. UUIDs
    /// need no list.
    async fn select(&self, wanted: &[String]) -> Result<Vec<Object>> {
        let uuids: Result<BTreeSet<_>, _> = wanted.iter().map(|ident| Uuid::try_parse(ident)).collect();
        if let Ok(uuids) = uuids
            && !uuids.is_empty()
        {
            let listed = |uuid: Uuid| Object::from_iter([("uuid".to_owned(), uuid.to_string().into())]);
            return Ok(uuids.into_iter().map(listed).collect());
        }
        let listed = self.magnum.list("/clusters?", "clusters", "uuid").await;
        let mut clusters = listed.map_err(|error| {
            anyhow!("the clusters cannot be listed: {:#}; try again, or give their UUIDs", anyhow!(error))
        })?;
        let has = |cluster: &Object, ident: &str| {
            ["uuid", "name"].iter().any(|field| text(cluster, field) == ident)
        };
        for ident in wanted {
            if !clusters.iter().any(|cluster| has(cluster, ident)) {
                bail!("Magnum has no cluster with the UUID or name {ident:?}");
            }
        }
        clusters.retain(|cluster| wanted.is_empty() || wanted.iter().any(|ident| has(cluster, ident)));
        Ok(clusters)
    }

    async fn read_cluster(&self, listed: Object) -> Examination {
        let path = format!("/clusters/{}", encoded(&text(&listed, "uuid")));
        let template = Err("it names no template".to_owned());
        let mut candidate = Candidate { cluster: listed.into(), groups: Vec::new(), template };
        let read = self.read_records(&path, &mut candidate).await;
        let mut evidence = candidate.evidence();
        match read {
            Ok(()) => {}
            Err(error) if error.status() == Some(404) => {
                fail(&mut evidence, Code::Unreadable, MISSING.to_owned())
            }
            Err(error) => fail(&mut evidence, Code::Unreadable, format!("{:#}", anyhow!(error))),
        }
        self.backend.examine(&candidate, evidence).await
    }

    /// Fills `candidate` as it reads, so that a failure leaves the earlier parts.
    async fn read_records(&self, path: &str, candidate: &mut Candidate) -> Result<(), Error> {
        let mut cluster = self.magnum.get(path).await?;
        let template = text(&cluster, "cluster_template_id");
        // API version 1.13 renamed the field, and the members take it by its name in the database.
        if let Some(name) = cluster.get("cluster_id").filter(|name| !name.is_null()).cloned() {
            cluster.insert("stack_id".to_owned(), name);
        }
        candidate.cluster = cluster.into();
        // The list lacks their labels and bounds.
        for listed in self.magnum.list(&format!("{path}/nodegroups?"), "nodegroups", "uuid").await? {
            let path = format!("{path}/nodegroups/{}", encoded(&text(&listed, "uuid")));
            candidate.groups.push(self.magnum.get(&path).await?.into());
        }
        if !template.is_empty() {
            let shown = self.magnum.get(&format!("/clustertemplates/{}", encoded(&template))).await;
            candidate.template = shown.map(Value::from).map_err(|error| format!("{:#}", anyhow!(error)));
        }
        Ok(())
    }
}
