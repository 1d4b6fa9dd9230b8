//! Reads the evidence for `jeroboam adopt inspect`. It takes Magnum's side from its API, so that it needs no
//! access to Magnum's host.

use std::collections::BTreeSet;

use adoption::{Code, Evidence};
use anyhow::{Result, anyhow, bail};
use futures::{StreamExt as _, stream};
use input::percent::encoded;
use serde_json::Value;
use uuid::Uuid;

use super::{
    CONCURRENT_CLUSTERS,
    backend::{Backend, evidence_of, fail},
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
    pub(crate) async fn read(&self, wanted: &[String]) -> Result<Vec<Evidence>> {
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

    async fn read_cluster(&self, listed: Object) -> Evidence {
        let path = format!("/clusters/{}", encoded(&text(&listed, "uuid")));
        let shown = self.magnum.get(&path).await;
        let mut evidence = evidence_of(&Value::Object(shown.clone().unwrap_or(listed)));
        let groups = match shown {
            Ok(_) => self.magnum.list(&format!("{path}/nodegroups?"), "nodegroups", "uuid").await,
            Err(error) => Err(error),
        };
        match groups {
            Ok(groups) => {
                for group in groups {
                    evidence.add_group(&Value::Object(group));
                }
            }
            Err(error) if error.status() == Some(404) => {
                fail(&mut evidence, Code::Unreadable, MISSING.to_owned())
            }
            Err(error) => fail(&mut evidence, Code::Unreadable, format!("{:#}", anyhow!(error))),
        }
        self.backend.read(&mut evidence).await;
        evidence
    }
}
