//! The connections of a watched cluster: how many there are, and what happens when one stops responding.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use certificates::CertificateAuthority;
use drivers_core::{
    About, Access, Connector as _, DesiredCluster, Engine, Error, Hint, Identity, LogOptions, Provisioned,
};
use drivers_engines::kubernetes::{Client, KubernetesConnector};
use futures::{StreamExt as _, stream::BoxStream};
use testkit::backend::{Tls, kubernetes::FakeKubernetes};
use tokio::time::timeout;

use super::{cluster, mark, pod, start};

type Hints = BoxStream<'static, Result<Hint, Error>>;

const LIMIT: Duration = Duration::from_secs(20);

/// The fake with TLS, where it offers HTTP/2 as a real server does.
struct Server {
    fake: FakeKubernetes,
    access: Access,
    connector: KubernetesConnector,
}

impl Server {
    fn start() -> Self {
        let fake = start();
        let now_ms = jiff::Timestamp::now().as_millisecond().unsigned_abs();
        let ca = CertificateAuthority::new("ca", now_ms).unwrap();
        let tls = Tls::issue(ca.certificate_pem(), ca.key().pem(), fake.listener.address().ip()).unwrap();
        fake.listener.set_tls(&Tls { client_cas: String::new(), ..tls }).unwrap();
        let access = Access {
            authority: Some(ca.certificate_pem().to_owned()),
            identity: Identity::Token("secret".to_owned()),
        };
        let connector = KubernetesConnector::new(
            vec![Arc::new(Client::new(&fake.listener.url(), access.clone()).unwrap())],
            false,
        );
        Self { fake, access, connector }
    }

    fn engine(&self, driver: &str, number: u128) -> Arc<dyn Engine> {
        let access = (driver != "attach").then(|| self.access.clone());
        let desired = DesiredCluster {
            id: cluster(number),
            driver: driver.to_owned(),
            access,
            ..DesiredCluster::default()
        };
        let provisioned = Provisioned {
            backend_id: String::new(),
            group_backend_ids: BTreeMap::new(),
            phase: drivers_core::Phase::Ready,
            api_address: Some(self.fake.listener.url()),
            network: None,
            master_addresses: Vec::new(),
            node_addresses: Vec::new(),
            epoch: None,
        };
        self.connector.connect(&desired, &provisioned).unwrap()
    }

    fn requests(&self) -> BTreeMap<String, usize> {
        self.fake.received().into_iter().fold(BTreeMap::new(), |mut counts, request| {
            *counts.entry(request.path).or_default() += 1;
            counts
        })
    }

    /// Polls as an owner does, and returns once the nodes have been listed again and are watched.
    async fn watch(&self, engine: &dyn Engine) -> Hints {
        engine.look().await.unwrap();
        let before = self.requests()["/api/v1/nodes"];
        let mut hints = engine.watch().unwrap().hints;
        let opened = async {
            while self.requests()["/api/v1/nodes"] < before + 2 {
                assert!(
                    timeout(Duration::from_millis(50), hints.next()).await.is_err(),
                    "nothing has happened yet"
                );
            }
        };
        timeout(LIMIT, opened).await.unwrap();
        hints
    }
}

async fn next(hints: &mut Hints) -> About {
    timeout(LIMIT, hints.next()).await.unwrap().unwrap().unwrap().about
}

#[tokio::test]
async fn polls_changes_and_watches_share_one_connection_and_logs_do_not() {
    let server = Server::start();
    let mut hints = server.watch(&*server.engine("openstack", 7)).await;
    // Far more clusters than the cache has spare places.
    (100..3_000).for_each(|number| drop(server.engine("openstack", number)));
    let engine = server.engine("openstack", 7);
    engine.apply(&mark(1), &pod("web")).await.unwrap();
    assert_eq!(next(&mut hints).await, About::Workload(pod("web").id));
    assert_eq!(engine.workloads(cluster(7)).await.unwrap().len(), 1);
    assert_eq!(server.fake.listener.accepted(), 1);
    let error = engine.pod_logs(&pod("web").name, None, &LogOptions::default()).await.err().unwrap();
    assert!(error.to_string().contains("the fake Kubernetes API does not implement this request"), "{error}");
    assert_eq!(server.fake.listener.accepted(), 2);
}

/// A server limits the streams of a connection, so the watches of some hundred clusters would leave none for
/// polls.
#[tokio::test]
async fn each_cluster_on_a_shared_server_has_its_own_connection() {
    let server = Server::start();
    let mut all =
        [server.watch(&*server.engine("attach", 1)).await, server.watch(&*server.engine("attach", 2)).await];
    server.fake.with(|api| api.set_ready("n1", "Unknown"));
    for hints in &mut all {
        assert_eq!(next(hints).await, About::Machines);
    }
    assert_eq!(server.fake.listener.accepted(), 2);
    assert!(
        server
            .fake
            .received()
            .iter()
            .all(|request| request.authorization.as_deref() == Some("Bearer secret"))
    );
}

#[tokio::test]
async fn a_silent_connection_costs_one_request_and_ends_its_watch() {
    let server = Server::start();
    let engine = server.engine("openstack", 7);
    let mut hints = server.watch(&*engine).await;
    server.fake.listener.freeze_connections();
    assert!(timeout(Duration::from_millis(200), engine.look()).await.is_err());
    assert_eq!(engine.look().await.unwrap().nodes.len(), 2);

    tokio::time::pause();
    let ended = timeout(Duration::from_secs(50), hints.next()).await.unwrap();
    assert!(matches!(ended, Some(Err(Error::Timeout(_)))), "{ended:?}");
}

#[tokio::test]
async fn a_node_that_failed_before_the_watch_began_is_hinted() {
    let server = Server::start();
    server.fake.with(|api| api.set_ready("n2", "Unknown"));
    assert_eq!(next(&mut server.engine("openstack", 7).watch().unwrap().hints).await, About::Machines);
}

#[tokio::test(start_paused = true)]
async fn a_handshake_without_a_response_counts_as_unreachable() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let error =
        super::engine(&format!("https://{}", listener.local_addr().unwrap())).look().await.unwrap_err();
    assert!(matches!(&error, Error::Broken(message) if message.contains("timed out")), "{error}");
}

#[tokio::test]
async fn a_watch_of_the_nodes_alone_shows_an_earlier_and_a_later_failure() {
    let server = Server::start();
    assert!(server.engine("attach", 1).watch_nodes().await.unwrap().is_none());
    let engine = server.engine("openstack", 2);
    let opened_before = engine.watch_nodes().await.unwrap().unwrap();
    assert_eq!(server.requests(), [("/api/v1/nodes".to_owned(), 1)].into());
    server.fake.with(|api| api.set_ready("n1", "Unknown"));
    let opened_after = engine.watch_nodes().await.unwrap().unwrap();
    for mut hints in [opened_before, opened_after] {
        assert_eq!(next(&mut hints).await, About::Machines);
    }
}
