//! Clusters of the driver `openstack` whose new servers boot only after all members have changed their
//! program. If the previous release can, it also creates a zoned cluster and adopts one of Cluster API.

use std::{collections::BTreeMap, net::Ipv4Addr, path::Path, time::Duration};

use reqwest::Method;
use serde_json::json;
use testkit::{Cli, backend::magnum::MagnumCluster, group::Settings};

use crate::{
    Error, Wait,
    backend::BootingCloud,
    chaos::Harness,
    report::Summary,
    rest::{
        Request,
        cluster::{self, text},
    },
};

/// A new owner first waits out the calls that its predecessor may have in flight.
const LIMIT: Duration = Duration::from_secs(240);
/// The project of the harness's token.
const PROJECT: &str = "chaos";
/// The cluster version of the first release with zones and adoptions.
const ZONES_AND_ADOPTIONS: u64 = 22;
const ADOPTED: &str = MagnumCluster::UUID;

pub(super) struct Clusters {
    pub(super) settings: Settings,
    pub(super) uuids: Vec<String>,
    cloud: BootingCloud,
    /// The UUID of the zoned cluster. The adopted one exists whenever this one does.
    zoned: Option<String>,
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
            settings: cloud.member_settings(PROJECT, directory)?,
            uuids: Vec::new(),
            cloud,
            zoned: None,
            servers: BTreeMap::new(),
        }))
    }

    /// Creates the template, and the zoned and the adopted cluster if the cluster version has them.
    pub(super) async fn prepare(
        &mut self,
        harness: &mut Harness,
        cluster_version: u64,
        summary: &mut Summary,
    ) -> Result<(), Error> {
        let Harness { api_client, rng, templates, .. } = harness;
        templates.push("openstack".to_owned());
        let template =
            api_client.create(&cluster::template(BootingCloud::template(), rng.key()).newest()).await?;
        if cluster_version < ZONES_AND_ADOPTIONS {
            return Ok(());
        }
        let zoned = cluster::create(BootingCloud::zoned_cluster("zoned", 2), rng.key());
        let zoned = api_client.create(&zoned.newest()).await?;

        let mut post = |path: &str, body| Request::change(Method::POST, path, Some(body), rng.key()).newest();
        let import = self.cloud.run_magnum(PROJECT, &template)?;
        api_client.must(&post("/v1/jeroboam/import/cluster", import)).await?;
        for stage in ["managed", "committing", "committed"] {
            api_client.must(&post(&adoption_path(), json!({"stage": stage}))).await?;
        }

        self.uuids.extend([zoned.clone(), ADOPTED.to_owned()]);
        self.zoned = Some(zoned);
        self.complete(harness, summary).await?;
        self.servers = self.cloud.servers();
        Ok(())
    }

    /// Adds a worker to each cluster, creates one more cluster, and waits until only the boots are missing.
    pub(super) async fn begin(&mut self, harness: &mut Harness) -> Result<(), Error> {
        let Harness { api_client, rng, .. } = harness;
        for uuid in &self.uuids {
            let shown = cluster::show(api_client.roster(), uuid).await?.unwrap_or_default();
            let workers = shown["node_count"].as_u64().and_then(|count| usize::try_from(count).ok());
            let workers =
                workers.ok_or_else(|| Error::Setup(format!("cluster {uuid} has no size: {shown}")))?;
            api_client.must(&cluster::resize(uuid, workers + 1, &[], rng.key())).await?;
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

    /// Completes the open operations, and then a change that concerns no node. No server may have come or
    /// gone.
    pub(super) async fn finish(&mut self, harness: &mut Harness, summary: &mut Summary) -> Result<(), Error> {
        self.complete(harness, summary).await?;
        if let Some(zoned) = self.zoned.clone() {
            // The number of servers grows with each round, so the label gets another value each time.
            let seconds = (60 + self.servers.len()).to_string();
            let patch = json!([{"op": "add", "path": "/labels/node_drain_timeout", "value": seconds}]);
            for uuid in [zoned.as_str(), ADOPTED] {
                let path = format!("/v1/clusters/{uuid}");
                let request = Request::change(Method::PATCH, path, Some(patch.clone()), harness.rng.key());
                harness.api_client.must(&request.newest()).await?;
            }
            self.complete(harness, summary).await?;
            if let Err(error) = self.cloud.check_spread(&zoned) {
                summary.finding(format!("the zoned cluster has lost its spread: {error}"));
            }
            let adoption = harness.api_client.must(&Request::get(adoption_path()).newest()).await?;
            if adoption["stage"] != "committed" {
                summary.finding(format!("the committed adoption has become {adoption}"));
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

    /// Boots the servers. Every operation must complete.
    async fn complete(&mut self, harness: &mut Harness, summary: &mut Summary) -> Result<(), Error> {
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
        Ok(())
    }
}

fn adoption_path() -> String {
    format!("/v1/jeroboam/adoptions/{ADOPTED}")
}
