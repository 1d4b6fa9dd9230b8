//! The product's components, wired as in `node`, on a simulated disk and without sockets.

use std::{
    io,
    num::NonZeroU32,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use anyhow::{Result, anyhow};
use api::{App, Identity, Lookups, Policy, Tokens};
use axum::{Router, body::Body};
use bytes::Bytes;
use conductor::Conductor;
use drivers_cloud as cloud;
use drivers_core::{Registry, trust};
use drivers_engines::kubernetes::KubernetesConnector;
use http_body_util::BodyExt;
use model::{Command, command};
use openstack_client::{Credentials, DomainRef, Scope, Session, User};
use raft::{
    Addresses, Boot, backup,
    platform::{BoxedIo, Executor, Listener, Network, Platform, RandomSource},
};
use secrets::Keyring;
use serde_json::Value;
use storage::{Expect, SimDisk, Store};
use testkit::backend::cloud::PASSWORD;
use tokio::{task::JoinSet, time::Instant};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use crate::site::SharedSite;

const AUTH_URL: &str = "http://cloud.test/identity/v3";
/// The longest time between two polls, without jitter.
pub(crate) const POLL: Duration = Duration::from_secs(30);
/// The member's own timeouts, which must outlast the jumps of the clock.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The parts of an installation that outlive its member.
pub(crate) struct Installation {
    site: SharedSite,
    platform: Platform,
    keyring: Keyring,
    snapshots: Option<tempfile::TempDir>,
    disk: SimDisk,
}

pub(crate) struct Member {
    raft: Option<raft::Member>,
    handle: raft::Handle,
    router: Router,
    tasks: JoinSet<Result<(), conductor::Error>>,
}

pub(crate) struct Response {
    pub status: u16,
    /// The stable code of a refusal, or empty.
    pub code: String,
    pub body: Bytes,
}

impl Response {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }
}

#[derive(Debug)]
struct Seeded(Mutex<testkit::RandomSource>);

impl RandomSource for Seeded {
    fn fill(&self, bytes: &mut [u8]) {
        let mut random = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        bytes.fill_with(|| random.between(0, 255).to_le_bytes()[0]);
    }
}

/// The network of a member without peers.
#[derive(Debug)]
struct NoPeers;

#[async_trait::async_trait]
impl Network for NoPeers {
    async fn connect(&self, _: &str) -> io::Result<BoxedIo> {
        Err(io::ErrorKind::ConnectionRefused.into())
    }

    async fn listen(&self, _: &str) -> io::Result<Box<dyn Listener>> {
        Ok(Box::new(Self))
    }
}

#[async_trait::async_trait]
impl Listener for NoPeers {
    async fn accept(&mut self) -> io::Result<(BoxedIo, String)> {
        std::future::pending().await
    }

    fn local(&self) -> String {
        addresses().peer
    }
}

fn addresses() -> Addresses {
    Addresses {
        peer: "member.test:9512".to_owned(),
        api: "http://member.test:9511".to_owned(),
        name: "member".to_owned(),
    }
}

fn credentials(name: &str) -> Credentials {
    Credentials::Password {
        user: User::Id(name.to_owned()),
        password: openstack_client::Secret::new(PASSWORD),
        scope: Scope::Project(name.to_owned()),
    }
}

impl Installation {
    pub(crate) async fn bootstrap(site: SharedSite, has_store: bool) -> Result<(Self, Member)> {
        let executor = Executor::current()?;
        let rng = Arc::new(Seeded(Mutex::new(testkit::RandomSource::seeded(0))));
        let platform = Platform {
            rng,
            wall: site.lock().clock.clone(),
            network: Arc::new(NoPeers),
            raft: executor.clone(),
            rest: executor,
        };
        // The store flushes each file, which costs nothing in memory.
        let directory = || tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
        let snapshots = has_store.then(directory).transpose()?;
        let keyring = Keyring::read(Keyring::generate()?.text().unwrap_or_default())?;
        let new = Self { site, platform, keyring, snapshots, disk: SimDisk::new(0) };
        let store = Store::create(new.disk.attach(), new.platform.id(), 1).await?;
        let member = new.serve(raft::bootstrap(new.boot(store), Instant::now() + TIMEOUT).await?).await?;
        Ok((new, member))
    }

    /// Kills the member, and starts it from its disk or from a backup.
    pub(crate) async fn restart(&mut self, member: &mut Member, backup: Option<&[u8]>) -> Result<()> {
        member.kill().await;
        if let Some(backup) = backup {
            self.disk = SimDisk::new(0);
            let group = backup::NewGroup {
                id: self.platform.id(),
                member: None,
                addresses: addresses(),
                now_ms: self.platform.wall.now_ms(),
            };
            backup::restore(self.disk.attach(), storage::backup::Reader::open(backup)?, group).await?;
        }
        *member = self
            .serve(raft::restart(self.boot(Store::open(self.disk.attach(), Expect::default())?)).await?)
            .await?;
        Ok(())
    }

    /// Kills the member, and makes its disk the only one of a new Raft group.
    pub(crate) async fn recover(&mut self, member: &mut Member) -> Result<()> {
        member.kill().await;
        raft::recover(Store::open(self.disk.attach(), Expect::default())?, addresses(), self.platform.id())
            .await?;
        self.restart(member, None).await
    }

    fn trusts(&self) -> trust::Keystone {
        let domain = DomainRef::Id("trustees".to_owned());
        let user = User::Name { name: "trustee-admin".to_owned(), domain: domain.clone() };
        let administrator = Credentials::Password {
            user,
            password: openstack_client::Secret::new(PASSWORD),
            scope: Scope::Domain(domain),
        };
        let auth_url = AUTH_URL.to_owned();
        let roles = vec!["member".to_owned()];
        trust::Keystone::with_transport(
            trust::Settings {
                auth_url,
                public_url: None,
                administrator,
                roles,
                optional_roles: Vec::new(),
                authorities: None,
            },
            self.site.clone(),
        )
    }

    fn boot(&self, store: Store) -> Boot {
        Boot {
            store,
            platform: self.platform.clone(),
            settings: raft::Settings::default(),
            tls: None,
            listen: addresses().peer,
            addresses: addresses(),
        }
    }

    fn registry(&self) -> Result<Registry> {
        let cloud = cloud::settings::Settings {
            auth_url: AUTH_URL.to_owned(),
            region: None,
            interface: openstack_client::Interface::Public,
            credentials: credentials("demo"),
            tenant_projects: true,
            trust_nodes: trust::Recipients::AsNeeded,
            authorities: None,
            node_authorities: None,
            poll: Duration::from_secs(3),
            api_cidr: "192.0.2.0/24".to_owned(),
            addons: cloud::addons::Catalog::default(),
        };
        let settings = drivers_openstack::Settings {
            cloud,
            join_url: "https://member.test/v1/join".to_owned(),
            autoscaler_address: None,
            snapshots: self
                .snapshots
                .as_ref()
                .map(|store| drivers_openstack::Store::Directory(store.path().to_owned())),
            tunnels: false,
            exempts_new_nodes: true,
            registry_mirrors: std::collections::BTreeMap::new(),
            boot_timeout: Duration::from_secs(60),
            requests_per_second: NonZeroU32::MAX,
            concurrent_requests: 1000.try_into()?,
        };
        let registry = Registry::new(drivers::CATALOG).with_trusts(Arc::new(self.trusts())).with_provisioner(
            drivers_openstack::NAME,
            drivers_openstack::with_transport(settings, self.site.clone())?,
        );
        Ok(registry
            .with_connector("kubernetes", Arc::new(KubernetesConnector::default()))
            .with_dialer(Arc::new(self.site.clone())))
    }

    async fn serve(&self, raft: raft::Member) -> Result<Member> {
        let handle = raft.handle();
        let registry = self.registry()?;
        let keyring = Some(self.keyring.clone());
        let member = model::member::Member {
            number: handle.member().0,
            incarnation: handle.incarnation(),
            drivers: registry.names(),
            opens_secrets: true,
            version_max: model::VERSION,
            weight: 100,
            ..Default::default()
        };
        let raise = Command::RaiseVersion(command::RaiseVersion { version: model::VERSION });
        for command in [Command::MemberStarted(command::MemberStarted { member }), raise] {
            let written = handle.write(raft::Write::system(command), Instant::now() + TIMEOUT).await?;
            written.outcome.into_result().map_err(|refusal| anyhow!(refusal.message))?;
        }
        let settings = conductor::Settings {
            lease: POLL,
            write: TIMEOUT,
            looks: (POLL / 2, POLL),
            keyring: keyring.clone(),
            ..Default::default()
        };
        let conductor = Conductor::new(handle.clone(), registry, settings, self.platform.rng.clone());
        let mut tasks = JoinSet::new();
        handle.serve(conductor.answers());
        tasks.spawn(conductor.run(CancellationToken::new()));

        let lookups = Lookups::new(
            Session::new(AUTH_URL, credentials("admin"), Arc::new(self.site.clone())),
            api::LookupSettings::default(),
        );
        let catalog = drivers::CATALOG;
        let lookups = Some(Arc::new(lookups));
        let snapshots = self.snapshots.is_some();
        let settings =
            api::Settings { catalog, keyring, lookups, snapshots, trusts: true, ..Default::default() };
        let token = |name, role| {
            format!(
                "[[token]]\ntoken = '{name}'\nproject_id = '{name}'\nuser_id = '{name}'\nroles = ['{role}', \
                 'reader']\n"
            )
        };
        let identity =
            Identity::Tokens(Arc::new(Tokens::parse(&(token("demo", "member") + &token("admin", "admin")))?));
        Ok(Member {
            router: api::router(App::new(handle.clone(), identity, Policy::default(), settings)),
            raft: Some(raft),
            handle,
            tasks,
        })
    }
}

impl Member {
    pub(crate) async fn kill(&mut self) {
        self.tasks.shutdown().await;
        if let Some(raft) = self.raft.take() {
            raft.abort().await;
        }
    }

    pub(crate) async fn back_up(&self) -> Result<Vec<u8>> {
        let mut file = Vec::new();
        backup::Backup::begin(&self.handle, Instant::now() + TIMEOUT).await?.write(&mut file)?;
        Ok(file)
    }

    /// Sends a request such as `GET /v1/clusters`, as the tenant or, to the operators' routes, as an
    /// administrator.
    pub(crate) async fn send(&self, line: &str, body: &Value, is_dry_run: bool) -> Result<Response> {
        let (method, path) = line.split_once(' ').unwrap_or_default();
        let token = if path.starts_with("/v1/jeroboam") { "admin" } else { "demo" };
        let headers = [
            ("x-auth-token", token),
            ("content-type", "application/json"),
            ("openstack-api-version", "container-infra latest"),
        ];
        let headers = headers.into_iter().chain(is_dry_run.then_some(("jeroboam-dry-run", "true")));
        let request = headers
            .fold(http::Request::builder().method(method).uri(path), |request, (name, value)| {
                request.header(name, value)
            });
        let response = self
            .router
            .clone()
            .oneshot(request.body(if body.is_null() { Body::empty() } else { body.to_string().into() })?)
            .await?;
        let code = response.headers().get("jeroboam-code").and_then(|code| code.to_str().ok());
        Ok(Response {
            status: response.status().as_u16(),
            code: code.unwrap_or_default().to_owned(),
            body: response.into_body().collect().await?.to_bytes(),
        })
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Value> {
        Ok(self.send(&format!("GET {path}"), &Value::Null, false).await?.json())
    }
}
