//! Boots one server as a template's worker would boot, learns which URLs it reaches, and deletes it.
//!
//! The server is in the project of the driver's user, and gets no valid token. `probes` lists the URLs for
//! `probe.sh`, `server` has the resources, and `journal` records them before they are requested.
//!
//! It creates and deletes only its own resources, and touches no cluster or ledger.

mod journal;
mod probes;
mod server;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Mutex,
};

use drivers_core::{DesiredCluster, Error};
use infrastructure::{
    Ledger, Spec,
    spec::{NodeId, Rule, Source, Tier},
};
use labels::Label;
use model::{
    cluster::{Cluster, ClusterSpec},
    id::ClusterId,
    nodegroup::{DEFAULT_WORKER, NodeGroup, ROLE_WORKER},
    template::TemplateSpec,
    version::VERSION,
};
use openstack_client::{Session, nova};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

pub use self::probes::{Cause, Probe, Purpose};
use self::{journal::Journal, server::Server};
use crate::{
    base::{NAME, errors::failed, settings::Settings},
    boot::user_data,
    definitions::{machines, networks, resolve},
    records::config::{Config, Proxies},
};

/// The labels that decide how a worker boots and what it reaches. Others may name resources that only a whole
/// cluster has.
const LABELS: [Label; 8] = [
    labels::AVAILABILITY_ZONE,
    labels::BOOT_VOLUME_SIZE,
    labels::BOOT_VOLUME_TYPE,
    labels::CONFIG_DRIVE,
    labels::CONTAINER_INFRA_PREFIX,
    labels::FIXED_SUBNET_CIDR,
    labels::PORT_SECURITY,
    labels::WORKER_SERVER_TYPE,
];
/// Enough for the results, and for the host keys that cloud-init prints after them.
const CONSOLE_LINES: u32 = 300;

/// The inputs of a trial.
#[derive(Debug)]
pub struct Trial<'a> {
    /// The driver's settings.
    pub settings: &'a Settings,
    /// A session of the driver's user.
    pub session: &'a Session,
    /// The template.
    pub template: &'a TemplateSpec,
    /// A new ID for the resources' names.
    pub id: Uuid,
    /// The file that records the resources while they exist.
    pub journal: &'a Path,
    /// The Unix time in milliseconds.
    pub now_ms: fn() -> u64,
}

/// The reason why a trial has not begun.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Another trial has locked the journal.
    Busy,
    /// The journal, the template or the cloud is unusable.
    Unprepared(String),
}

impl From<String> for Refusal {
    fn from(reason: String) -> Self {
        Self::Unprepared(reason)
    }
}

/// The reason why a trial has no results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// No server has run.
    Creation(String),
    /// The server has run, but reported nothing. This is the end of its console log.
    Silence(String),
    /// The caller has ended the trial.
    Interrupted,
}

/// The result of a trial.
#[derive(Debug)]
pub struct Outcome {
    /// The server's results.
    pub probes: Result<Vec<Probe>, Failure>,
    /// Whether all resources are gone.
    pub deletion: Result<(), String>,
}

/// All that a trial needs to create its server.
struct Prepared {
    spec: Spec,
    probes: Vec<Probe>,
    user_data: String,
}

impl Trial<'_> {
    /// Deletes the resources of a trial that was killed, and runs this one. It deletes its own even after
    /// `interrupt`.
    ///
    /// # Errors
    /// Fails before it has created anything.
    pub async fn run(&self, interrupt: impl Future<Output = ()>) -> Result<Outcome, Refusal> {
        let journal = Journal::open(self.journal)?;
        if let Some((id, ledger)) = journal.last()? {
            self.server(&journal, id, ledger, String::new()).delete().await?;
        }
        let Prepared { spec, probes, user_data } = match Box::pin(self.prepare()).await {
            Ok(prepared) => prepared,
            Err(error) => {
                journal.remove()?;
                return Err(Refusal::Unprepared(error.to_string()));
            }
        };
        let server = self.server(&journal, self.id, Ledger::default(), user_data);
        let probes = tokio::select! {
            probes = self.boot(&server, &spec, &probes) => probes,
            () = interrupt => Err(Failure::Interrupted),
        };
        let deletion = match server.delete().await {
            Ok(()) => journal.remove(),
            // The journal stays, so that the next trial deletes the rest.
            Err(cause) => Err(cause),
        };
        Ok(Outcome { probes, deletion })
    }

    fn server<'a>(&'a self, journal: &'a Journal, id: Uuid, ledger: Ledger, user_data: String) -> Server<'a> {
        Server {
            session: self.session,
            journal,
            now_ms: self.now_ms,
            poll: self.settings.cloud.poll,
            trial: id.to_string(),
            user_data,
            ledger: Mutex::new(ledger),
        }
    }

    /// Returns a cluster of the template with one worker and no data volume.
    fn cluster(&self) -> DesiredCluster {
        let template = TemplateSpec { docker_volume_size: None, ..self.template.clone() };
        let wanted = ClusterSpec {
            labels: template.labels.clone(),
            flavor_id: template.flavor_id.clone(),
            fixed_network: template.fixed_network.clone(),
            fixed_subnet: template.fixed_subnet.clone(),
            floating_ip_enabled: template.floating_ip_enabled,
            created_version: VERSION,
            label_version: VERSION,
            ..ClusterSpec::default()
        };
        let workers = NodeGroup {
            name: DEFAULT_WORKER.to_owned(),
            role: ROLE_WORKER.to_owned(),
            is_default: true,
            node_count: 1,
            ..NodeGroup::default()
        };
        let cluster = Cluster {
            id: ClusterId::new(self.id),
            coe: template.coe.clone(),
            driver: NAME.to_owned(),
            wanted,
            ..Cluster::default()
        };
        DesiredCluster::new(&cluster, template, vec![workers])
    }

    async fn prepare(&self) -> Result<Prepared, Error> {
        let mut desired = self.cluster();
        let all_labels = &desired.spec.labels;
        let calls_cloud =
            labels::CLOUD_PROVIDER_ENABLED.is_on(all_labels) || labels::CINDER_CSI_ENABLED.is_on(all_labels);
        desired.spec.labels.retain(|name, _| LABELS.iter().any(|label| label.name == name));
        let config = resolve::config(self.session, self.settings, &desired, None).await?;
        let spec = self.spec(&desired, &config).await?;
        let probes = self.probes(&config, calls_cloud).await?;
        let files = [
            ("trial", include_str!("probe.sh")),
            ("trial.urls", &probes::list(&probes)),
            ("trial.proxies", &proxy_list(&config.proxies)),
        ];
        let user_data = user_data::running("trial", &files, self.settings, &config, "trial");
        Ok(Prepared { spec, probes, user_data })
    }

    async fn spec(&self, desired: &DesiredCluster, config: &Config) -> Result<Spec, Error> {
        let image = &desired.template.image_id;
        let mut nodes = BTreeMap::new();
        for group in &desired.groups {
            let mut machine = machines::machine(self.session, config, &[], desired, group, image).await?;
            machine.node.name = format!("jeroboam-{}-trial", self.id);
            nodes.insert(NodeId { group: "trial".to_owned(), index: 0 }, machine.node);
        }
        // A group gets the egress rules that a cloud does not give it only with its first rule of ours.
        let source = Source::Tier(Tier::Workers);
        let among_workers = Rule { tier: Tier::Workers, protocol: "tcp", ports: None, source };
        Ok(Spec {
            external_network: config.external_network.clone(),
            network: config.network.clone(),
            ipv6_subnet: None,
            port_security: networks::has_port_security(desired),
            rules: vec![among_workers],
            balancer: None,
            balancer_address: None,
            paused: BTreeSet::new(),
            server_groups: BTreeMap::new(),
            nodes,
            names: BTreeMap::new(),
        })
    }

    async fn probes(&self, config: &Config, calls_cloud: bool) -> Result<Vec<Probe>, Error> {
        let granted = self.session.granted().await.map_err(failed("the catalog"))?;
        let region = self.settings.cloud.region.as_deref();
        let of_members = Probe::new(Purpose::Members, &self.settings.join_url, true);
        let mut probes = vec![of_members, probes::of_registry(config)];
        probes.extend(probes::of_cloud(&granted.token.catalog, region, calls_cloud));
        Ok(probes)
    }

    async fn boot(&self, server: &Server<'_>, spec: &Spec, probes: &[Probe]) -> Result<Vec<Probe>, Failure> {
        let limit = self.settings.boot_timeout;
        let Ok(created) = timeout(limit, server.create(spec)).await else {
            return Err(Failure::Creation(format!("Nova has not started it within {} s", limit.as_secs())));
        };
        let id = created.map_err(Failure::Creation)?;
        let mut console = String::new();
        let wait_for_results = async {
            loop {
                console = match nova::console_log(self.session, &id, CONSOLE_LINES).await {
                    Ok(log) => log,
                    // It is shown in place of the log if the time runs out.
                    Err(error) => error.to_string(),
                };
                if let Some(results) = probes::read(probes, &console) {
                    return results;
                }
                sleep(self.settings.cloud.poll).await;
            }
        };
        if let Ok(results) = timeout(limit, wait_for_results).await {
            return Ok(results);
        }
        let last_line = console.lines().rfind(|line| !line.trim().is_empty());
        Err(Failure::Silence(last_line.unwrap_or_default().to_owned()))
    }
}

/// Returns the file `trial.proxies`, with one line for each setting.
fn proxy_list(proxies: &Proxies) -> String {
    let mut lines = String::new();
    for value in [&proxies.http_proxy, &proxies.https_proxy, &proxies.no_proxy] {
        // As for the join route, a proxy's password must not be in user data.
        if !value.contains(['@', '\n']) {
            lines.push_str(value);
        }
        lines.push('\n');
    }
    lines
}
