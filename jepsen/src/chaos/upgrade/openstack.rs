//! Clusters of the driver `openstack` whose new servers boot only after all members have changed their
//! program.

use std::{collections::BTreeMap, net::Ipv4Addr, path::Path, time::Duration};

use serde_json::json;
use testkit::{Cli, group::Settings};

use crate::{
    Error, Wait,
    backend::BootingCloud,
    chaos::Harness,
    report::Summary,
    rest::cluster::{self, text},
};

/// A new owner first waits out the calls that its predecessor may have in flight.
const LIMIT: Duration = Duration::from_secs(240);

pub(super) struct Clusters {
    pub(super) settings: Settings,
    pub(super) uuids: Vec<String>,
    cloud: BootingCloud,
    /// The servers when the open operations began to wait.
    servers: BTreeMap<String, String>,
}

impl Clusters {
    /// Returns `None` if the program `previous` lacks the driver.
    pub(super) async fn start(previous: &Path, directory: &Path) -> Result<Option<Self>, Error> {
        if !Cli::new(previous).run(&["config", "defaults"], LIMIT).await?.contains("[drivers.openstack]") {
            return Ok(None);
        }
        // Runs side by side get different addresses.
        let cloud =
            BootingCloud::start(Ipv4Addr::new(127, 94, std::process::id().to_le_bytes()[0], 1)).await?;
        Ok(Some(Self {
            settings: cloud.member_settings("chaos", directory)?,
            uuids: Vec::new(),
            cloud,
            servers: BTreeMap::new(),
        }))
    }

    /// Adds a worker to each cluster, creates one more cluster, and waits until only the boots are missing.
    pub(super) async fn begin(&mut self, harness: &mut Harness) -> Result<(), Error> {
        let Harness { api_client, rng, templates, .. } = harness;
        if self.uuids.is_empty() {
            templates.push("openstack".to_owned());
            api_client.create(&cluster::template(BootingCloud::template(), rng.key()).newest()).await?;
        }
        for (uuid, workers) in self.uuids.iter().rev().zip(2..) {
            api_client.must(&cluster::resize(uuid, workers, &[], rng.key())).await?;
        }
        let fields =
            json!({"name": format!("openstack-{}", self.uuids.len()), "cluster_template_id": "openstack"});
        self.uuids.push(api_client.create(&cluster::create(fields, rng.key()).newest()).await?);
        for uuid in &self.uuids {
            let shown =
                async || cluster::show(api_client.roster(), uuid).await.map(Option::unwrap_or_default);
            let waits = async || Ok(text(&shown().await?, "status_reason").contains("nodes to boot"));
            Wait::every_ms(200, LIMIT).until("a cluster's new servers", waits).await?;
        }
        self.servers = self.cloud.servers();
        Ok(())
    }

    /// Boots the servers. Every operation must complete, and no server may have come or gone.
    pub(super) async fn finish(&mut self, harness: &mut Harness, summary: &mut Summary) -> Result<(), Error> {
        let member = format!("http://{}", harness.cluster.member("n1")?.address);
        for uuid in &self.uuids {
            let boot = async || {
                self.cloud.boot(&member).await?;
                Ok(cluster::show(harness.api_client.roster(), uuid).await?.unwrap_or_default())
            };
            let shown = Wait::every_ms(200, LIMIT)
                .last(boot, |shown| !text(shown, "status").ends_with("_IN_PROGRESS"))
                .await?;
            if !text(&shown, "status").ends_with("_COMPLETE") {
                summary.finding(format!(
                    "cluster {uuid} is {} under the other program: {}",
                    shown["status"], shown["status_reason"]
                ));
            }
        }
        if self.cloud.servers() != self.servers {
            summary.finding(format!(
                "the other program has changed the servers from {:?} to {:?}",
                self.servers,
                self.cloud.servers()
            ));
        }
        Ok(())
    }
}
