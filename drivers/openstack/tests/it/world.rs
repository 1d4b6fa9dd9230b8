//! A cluster of the driver `openstack` on the fake cloud, with its ledger in memory and nodes that do as the
//! test says.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
};

use async_trait::async_trait;
use drivers::Settings;
use drivers_contract::encrypted;
use drivers_core::{
    CertificateAuthorities, DesiredCluster, Error, Mark, Progress, Provisioner, Trust,
    ledger::{LedgerHandle, LedgerStore},
    tunnel::Tunnel,
};
use drivers_openstack::OpenStackCapabilities;
use model::{
    cluster_secrets::ClusterSecrets,
    command::RowChange,
    driver::Capabilities as _,
    id::ClusterId,
    ledger::{Inventory, LedgerRow},
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup},
    peer::join::{JoinOutcome, JoinRequest, JoinResponse},
    template::TemplateSpec,
};
use secrets::{Keyring, Secret};
use serde_json::{Value, json};
use testkit::backend::Backend;
use uuid::Uuid;

use super::fake::{NoRoute, request, settings};

#[derive(Default)]
pub(super) struct Log {
    pub rows: BTreeMap<String, LedgerRow>,
    pub index: u64,
    pub now_ms: u64,
    /// The write with this index is applied, but reports a failure.
    pub loses: Option<u64>,
    /// Owners in earlier epochs have been replaced.
    pub epoch: u64,
    pub secret: Option<Secret>,
}

#[derive(Default)]
pub(super) struct MemoryStore(Mutex<Log>);

impl MemoryStore {
    pub(super) fn log(&self) -> MutexGuard<'_, Log> {
        self.0.lock().unwrap()
    }
}

#[async_trait]
impl LedgerStore for MemoryStore {
    fn now_ms(&self) -> u64 {
        self.log().now_ms
    }

    fn wall_ms(&self) -> u64 {
        1_800_000_000_000
    }

    async fn rows(&self, _: ClusterId, prefix: &str) -> Result<Vec<LedgerRow>, Error> {
        Ok(self.log().rows.values().filter(|row| row.name.starts_with(prefix)).cloned().collect())
    }

    async fn is_current(&self, _: ClusterId, epoch: u64) -> bool {
        epoch >= self.log().epoch
    }

    async fn write(
        &self,
        cluster: ClusterId,
        epoch: u64,
        changes: Vec<RowChange>,
        secret: Option<Secret>,
    ) -> Result<u64, Error> {
        let mut log = self.log();
        if epoch < log.epoch {
            return Err(Error::Broken("the epoch is stale".to_owned()));
        }
        for change in &changes {
            let present = log.rows.get(&change.name).map_or(0, |row| row.revision);
            assert!(change.expected_revision.is_none_or(|expected| expected == present), "{}", change.name);
        }
        log.index += 1;
        let revision = log.index;
        log.secret = secret.or(log.secret.take());
        for RowChange { name, value, .. } in changes {
            log.rows.remove(&name);
            log.rows.extend(value.map(|value| (name.clone(), LedgerRow { cluster, name, revision, value })));
        }
        if log.loses == Some(revision) {
            Err(Error::Broken("the response was lost".to_owned()))
        } else {
            Ok(revision)
        }
    }

    async fn secret(&self, _: ClusterId) -> Result<Secret, Error> {
        Ok(self.log().secret.clone().unwrap())
    }

    async fn tunnel(&self, cluster: ClusterId) -> Result<Option<Tunnel>, Error> {
        let is_local =
            self.log().rows.values().any(|row| String::from_utf8_lossy(&row.value).contains("\"127.0.0.1\""));
        Ok((!is_local).then(|| Tunnel { cluster, dialer: Arc::new(NoRoute) }))
    }

    async fn trust(&self, _: ClusterId) -> Result<Option<Trust>, Error> {
        Ok(None)
    }
}

pub(super) struct World {
    pub backend: Backend,
    pub store: Arc<MemoryStore>,
    pub driver: Arc<dyn Provisioner>,
    pub desired: DesiredCluster,
    /// The current and a pending CA, and their key.
    pub secrets: (ClusterSecrets, Keyring),
    operation: u128,
    /// The nodes whose servers' names contain one of these fail to boot.
    pub broken: Vec<&'static str>,
    /// Whether nodes contact the members at all.
    pub nodes_join: bool,
    /// The scripts that nodes have received, in order.
    pub scripts: Vec<String>,
    booted: BTreeSet<String>,
}

pub(super) fn group(serial: u64, name: &str, node_count: u32) -> NodeGroup {
    let is_default = [DEFAULT_MASTER, DEFAULT_WORKER].contains(&name);
    let role = if name == DEFAULT_MASTER { "master" } else { "worker" }.to_owned();
    NodeGroup { serial, name: name.to_owned(), role, node_count, is_default, ..NodeGroup::default() }
}

impl World {
    pub(super) async fn new(masters: u32, workers: u32) -> Self {
        let backend = Backend::start_cloud().await.unwrap();
        let store = Arc::<MemoryStore>::default();
        backend.cloud(|cloud| {
            cloud.add_test_resources();
            cloud.resources.add("images", json!({"name": "next"}));
            cloud.resources.add("images", json!({"name": "with-keepalived", "keepalived": "true"}));
        });
        let id = Uuid::from_u128(1).into();
        let (secrets, keyring) = encrypted::turning(id);
        let mut desired = DesiredCluster {
            id,
            project_id: "demo".to_owned(),
            coe: "kubernetes".to_owned(),
            driver: drivers_openstack::NAME.to_owned(),
            template: TemplateSpec { image_id: "atomic".to_owned(), ..TemplateSpec::default() },
            groups: vec![group(1, DEFAULT_MASTER, masters), group(2, DEFAULT_WORKER, workers)],
            authorities: CertificateAuthorities::new(Some(secrets.clone()), Some(keyring.clone()), false)
                .in_use(),
            ledger: LedgerHandle::new(store.clone()),
            ..DesiredCluster::default()
        };
        desired.spec.master_lb_enabled = masters > 1;
        desired.spec.floating_ip_enabled = true;
        let registry =
            drivers::registry(&Settings { openstack: Some(settings(&backend)), ..Settings::default() })
                .unwrap();
        let driver = registry.provisioner(&desired).unwrap();
        Self {
            backend,
            store,
            driver,
            desired,
            secrets: (secrets, keyring),
            operation: 0,
            broken: Vec::new(),
            nodes_join: true,
            scripts: Vec::new(),
            booted: BTreeSet::new(),
        }
    }

    /// A cluster of the current version with these labels, which are separated by semicolons. That of
    /// [`Self::new`] is older than 18.
    pub(super) async fn labelled(masters: u32, workers: u32, labels: &str) -> Self {
        let mut world = Self::new(masters, workers).await;
        world.backend.cloud(|cloud| cloud.zones.extend(["a", "b", "c", "d"].map(|zone| (zone, true))));
        let spec = &mut world.desired.spec;
        spec.labels.extend(
            labels
                .split(';')
                .filter_map(|label| label.split_once('='))
                .map(|(name, value)| (name.into(), value.into())),
        );
        spec.created_version = model::VERSION;
        spec.label_version = model::VERSION;
        world
    }

    pub(super) async fn keep_up(&self) -> BTreeMap<String, String> {
        self.driver.upkeep().unwrap().repair(1, &self.desired).await.unwrap();
        self.driver.condition(Some(1), &self.desired).await.unwrap().unwrap().findings
    }

    /// Drops the driver's tokens and caches.
    pub(super) fn restart(&mut self) {
        let registry =
            drivers::registry(&Settings { openstack: Some(settings(&self.backend)), ..Settings::default() })
                .unwrap();
        self.driver = registry.provisioner(&self.desired).unwrap();
    }

    /// Repeats a call as a new operation until it ends, while time passes and the nodes boot.
    pub(super) async fn run<T>(
        &mut self,
        call: impl AsyncFn(&dyn Provisioner, &Mark, &DesiredCluster) -> Result<Progress<T>, Error>,
    ) -> Result<T, String> {
        self.operation += 1;
        let mark =
            Mark { cluster: self.desired.id, epoch: 1, operation: Uuid::from_u128(self.operation).into() };
        for _ in 0..200 {
            self.store.log().now_ms += 3000;
            match call(&*self.driver, &mark, &self.desired).await {
                Ok(Progress::Done(result)) => return Ok(result),
                Err(error) if error.is_final() => return Err(error.to_string()),
                _ => self.boot_nodes().await,
            }
        }
        panic!("the operation does not end: {:#?}", self.inventory());
    }

    pub(super) async fn create(&mut self) -> Result<drivers_core::Provisioned, String> {
        self.run(async |driver, mark, desired| driver.create(mark, desired).await).await
    }

    /// Creates the cluster with a pending CA. Its API is then moved to a closed port of this host, because a
    /// rotation connects to it.
    pub(super) async fn create_for_rotation(&mut self) {
        self.desired.template.apiserver_port = Some(1);
        let address = self.create().await.unwrap().api_address.unwrap();
        let host = format!("\"{}\"", address.trim_start_matches("https://").trim_end_matches(":1"));
        for row in self.store.log().rows.values_mut() {
            row.value = String::from_utf8_lossy(&row.value).replace(&host, "\"127.0.0.1\"").into_bytes();
        }
        assert_eq!(
            self.driver.look(&self.desired).await.unwrap().unwrap().api_address.unwrap(),
            "https://127.0.0.1:1"
        );
        self.set_cas(self.secrets.0.clone());
    }

    pub(super) fn set_cas(&mut self, secrets: ClusterSecrets) {
        self.desired.authorities =
            CertificateAuthorities::new(Some(secrets), Some(self.secrets.1.clone()), false);
    }

    pub(super) async fn update(&mut self) -> Result<drivers_core::Provisioned, String> {
        self.run(async |driver, mark, desired| driver.update(mark, desired).await).await
    }

    /// Deletes the cluster, and checks that only the external network is left.
    pub(super) async fn delete(&mut self) {
        self.run(async |driver, mark, desired| driver.delete(mark, desired).await).await.unwrap();
        for kind in [
            "servers",
            "server_groups",
            "volumes",
            "ports",
            "floatingips",
            "loadbalancers",
            "routers",
            "subnets",
            "security_groups",
        ] {
            assert_eq!(self.list(kind), Vec::<Value>::new(), "{kind}");
        }
        assert_eq!(self.list("networks").len(), 1);
        assert_eq!(self.driver.look(&self.desired).await, Ok(None));
    }

    async fn boot_nodes(&mut self) {
        for server in self.list("servers").iter().rev() {
            let id = server["id"].as_str().unwrap();
            if !self.nodes_join || self.booted.contains(id) {
                continue;
            }
            let Some(response) = self
                .join(&request(server))
                .await
                .filter(|response| response.outcome() == JoinOutcome::Script)
            else {
                continue;
            };
            if response.text.ends_with(REHEARSAL) {
                self.rehearse(server, &response.text).await;
                continue;
            }
            let succeeded = !self.broken.iter().any(|part| server["name"].as_str().unwrap().contains(part));
            let report = JoinRequest {
                succeeded: Some(succeeded),
                reason: "no kubelet".to_owned(),
                ..request(server)
            };
            self.scripts.push(response.text);
            self.join(&report).await;
            self.booted.insert(id.to_owned());
        }
    }

    async fn rehearse(&self, server: &Value, script: &str) {
        assert!(!script.contains("\nhold ca.key") && !script.contains("\nhold etcd.key"));
        let report = JoinRequest { reason: setting(script, "REHEARSED").to_owned(), ..request(server) };
        self.join(&report).await;
    }

    pub(super) async fn join(&self, request: &JoinRequest) -> Option<JoinResponse> {
        self.driver.nodes().unwrap().join(1, &self.desired, request).await.ok()
    }

    pub(super) fn list(&self, kind: &str) -> Vec<Value> {
        self.backend.cloud(|cloud| cloud.resources.list(kind).to_vec())
    }

    pub(super) fn ids(&self, kind: &str) -> Vec<Value> {
        self.list(kind).iter().map(|resource| resource["id"].clone()).collect()
    }

    /// The nodes' external IDs by name; a name starts with `!` if its node is not ready.
    pub(super) async fn nodes(&self) -> BTreeMap<String, String> {
        let nodes = self.driver.list_nodes(&self.desired).await.unwrap().unwrap();
        nodes
            .into_iter()
            .map(|node| (format!("{}{}", if node.ready { "" } else { "!" }, node.name), node.external_id))
            .collect()
    }

    pub(super) async fn names(&self) -> String {
        Vec::from_iter(self.nodes().await.into_keys()).join(" ")
    }

    pub(super) fn rows(&self) -> Vec<LedgerRow> {
        self.store.log().rows.values().cloned().collect()
    }

    pub(super) fn inventory(&self) -> Inventory {
        OpenStackCapabilities.inventory(&self.rows()).unwrap()
    }
}

/// The end of the script with which the successor of a master shows that it runs pods.
const REHEARSAL: &str = "\nrehearse \"$@\"\n";

/// Returns one of a script's settings.
pub(super) fn setting<'s>(script: &'s str, name: &str) -> &'s str {
    script
        .rsplit_once("take <<'END'\n")
        .unwrap()
        .1
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
        .unwrap()
}
