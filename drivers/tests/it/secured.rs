//! Engines that trust an authority of the cluster's own and ask their clients for a certificate of it: over real TLS on this machine.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use axum::{Json, Router, http::Uri, serve::Listener};
use certificates::{Authority, Request};
use drivers::{Access, Authorities, Class, ClusterSpec, Error, Identity, Registry, registry::Settings};
use futures::FutureExt as _;
use model::{
    id::ClusterId,
    safe::{self, Purpose, Safe, Sealed},
};
use rustls::{RootCertStore, ServerConfig, crypto::aws_lc_rs, server::WebPkiClientVerifier};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use secrets::{DataKey, Keeper, Secret};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use uuid::Uuid;

const HOUR: Duration = Duration::from_secs(3600);

#[expect(clippy::disallowed_methods, reason = "rustls compares with the machine's clock in a handshake")]
fn now_ms() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
    u64::try_from(now.as_millis()).unwrap()
}

fn authority() -> Authority {
    Authority::new("cluster", now_ms()).unwrap()
}

/// What a cluster keeps secret, and the key of the members.
struct Vault {
    keeper: Keeper,
    key: DataKey,
    safe: Safe,
}

impl Vault {
    fn new() -> Self {
        let cluster = ClusterId::new(Uuid::from_u128(7));
        let keeper = Keeper::read(Keeper::generate().unwrap().text().unwrap()).unwrap();
        let (key, wrapped) = keeper.new_data_key("", *cluster.bytes()).unwrap();
        let data_key = safe::DataKey { wrapped_by: wrapped.by, key: Sealed { bytes: wrapped.bytes } };
        Self { keeper, key, safe: Safe { cluster, data_key, ..Safe::default() } }
    }

    fn sealed(&self, authority: &Authority) -> Vec<safe::Authority> {
        let key = Secret::from(authority.key().pem().to_owned());
        vec![safe::Authority {
            purpose: Purpose::Cluster.into(),
            certificate: authority.certificate_pem().to_owned(),
            key: Sealed { bytes: self.key.seal(&Purpose::Cluster.field(), &key).unwrap() },
        }]
    }

    /// The authority in use and perhaps one to come, as a driver is given them.
    fn holding(&self, present: &Authority, coming: Option<&Authority>, brought: bool) -> Authorities {
        let coming = coming.map(|coming| self.sealed(coming)).unwrap_or_default();
        let safe = Safe { authorities: self.sealed(present), coming, ..self.safe.clone() };
        Authorities::new(Some(safe), Some(self.keeper.clone()), brought)
    }
}

fn shown(authorities: &Authorities) -> Access {
    authorities.access(now_ms(), HOUR).now_or_never().unwrap().unwrap()
}

/// Where an engine listens; whoever does not come through the handshake is not heard.
struct Door {
    listener: TcpListener,
    acceptor: TlsAcceptor,
}

impl Listener for Door {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        loop {
            let (socket, from) = self.listener.accept().await.unwrap();
            if let Ok(stream) = self.acceptor.accept(socket).await {
                return (stream, from);
            }
        }
    }

    fn local_addr(&self) -> io::Result<Self::Addr> {
        self.listener.local_addr()
    }
}

/// An engine of any kind, as far as it describes itself.
async fn answer(uri: Uri) -> Json<Value> {
    Json(match uri.path() {
        "/version" => json!({"gitVersion": "v1.20.2"}),
        "/info" => json!({"ServerVersion": "27.0"}),
        "/nodes" => json!([]),
        _ => json!({}),
    })
}

/// Starts an engine with a certificate of `own` that hears the clients of these authorities; its address.
async fn engine(own: &Authority, clients: &[&Authority]) -> String {
    let certificate = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
    let issued =
        own.issue(&Request { name: "engine".to_owned(), names: vec!["127.0.0.1".to_owned()], now_ms: now_ms(), valid: HOUR }).unwrap();
    let mut roots = RootCertStore::empty();
    clients.iter().for_each(|client| roots.add(certificate(client.certificate_pem())).unwrap());
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider)).build().unwrap();
    let config = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let key = PrivateKeyDer::from_pem_slice(issued.key.pem().as_bytes()).unwrap();
    let config = config.with_client_cert_verifier(verifier).with_single_cert(vec![certificate(&issued.certificate_pem)], key).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("https://{}", listener.local_addr().unwrap());
    let door = Door { listener, acceptor: TlsAcceptor::from(Arc::new(config)) };
    tokio::spawn(async move { axum::serve(door, Router::new().fallback(answer)).await });
    address
}

/// The version of the engine at an address that is shown this.
async fn version(coe: &str, address: &str, access: Access) -> Result<Option<String>, Error> {
    let spec = ClusterSpec { coe: coe.to_owned(), access: Some(access), ..ClusterSpec::default() };
    let provisioned = crate::addresses::at(address);
    let engine = Registry::standard(&Settings::default())?.connect(&spec, &provisioned)?;
    engine.look().await.map(|seen| seen.coe_version)
}

#[tokio::test]
async fn only_a_certificate_of_the_clusters_own_authority_is_heard() {
    let (vault, own, strange) = (Vault::new(), authority(), authority());
    let (access, stranger) = (shown(&vault.holding(&own, None, false)), shown(&vault.holding(&strange, None, false)));
    let (ours, theirs) = (engine(&own, &[&own]).await, engine(&strange, &[&own]).await);
    for (coe, version_there) in [("swarm", "27.0"), ("swarm-mode", "27.0"), ("kubernetes", "v1.20.2")] {
        assert_eq!(version(coe, &ours, access.clone()).await.unwrap().as_deref(), Some(version_there), "{coe}");
        let nobody = Access { identity: Identity::Nobody, ..access.clone() };
        let another = Access { identity: stranger.identity.clone(), ..access.clone() };
        for refused in [nobody, another] {
            assert!(version(coe, &ours, refused).await.is_err(), "{coe} heard somebody else");
        }
        let error = version(coe, &theirs, access.clone()).await.unwrap_err();
        assert_eq!(error.class(), Class::Broken, "an engine with another certificate is not told anything: {error}");
    }
}

#[tokio::test]
async fn in_each_phase_of_a_rotation_the_engine_is_reached() {
    let (vault, old, new) = (Vault::new(), authority(), authority());
    let (before, after) = (engine(&old, &[&old]).await, engine(&new, &[&new]).await);
    // Machine by machine the engine gets a certificate of the new one; clients of both are heard.
    let (first, last) = (engine(&old, &[&old, &new]).await, engine(&new, &[&old, &new]).await);
    let reached = |authorities: Authorities, address: String| async move { version("swarm", &address, shown(&authorities)).await.is_ok() };
    let works = vault.holding(&old, Some(&new), false);
    for address in [&before, &first, &last] {
        assert!(reached(works.clone(), address.clone()).await);
    }
    assert!(!reached(works, after.clone()).await, "the old one goes last");
    let brought = vault.holding(&old, Some(&new), true);
    for address in [&last, &after] {
        assert!(reached(brought.clone(), address.clone()).await);
    }
    assert!(brought.in_use().coming(Purpose::Cluster).await.unwrap().is_none(), "other credentials are not the matter of a rotation");
    let ended = vault.holding(&new, None, false);
    assert!(reached(ended.clone(), after).await && !reached(ended, before).await);
}

#[tokio::test]
async fn who_cannot_open_the_authority_says_what_is_missing() {
    let (vault, own) = (Vault::new(), authority());
    let safe = Safe { authorities: vault.sealed(&own), ..vault.safe.clone() };
    for (safe, keeper, words) in [
        (Some(safe.clone()), None, "secrets.key_file"),
        (Some(safe), Some(Vault::new().keeper), "sealed with the key"),
        (Some(vault.safe.clone()), Some(vault.keeper.clone()), "rotate its certificates"),
        (None, Some(vault.keeper.clone()), "rotate its certificates"),
    ] {
        let error = Authorities::new(safe, keeper, false).access(now_ms(), HOUR).await.unwrap_err();
        assert!(error.class() == Class::Refused && error.to_string().contains(words), "{error}");
    }
    let late = vault.holding(&own, None, false).access(now_ms() + 20 * 365 * 24 * 3_600_000, HOUR).await.unwrap_err();
    assert!(late.to_string().contains("rotate the cluster's certificates"), "{late}");
}

#[test]
fn nothing_of_it_is_shown() {
    let (vault, own) = (Vault::new(), authority());
    let authorities = vault.holding(&own, None, false);
    let spec = ClusterSpec { access: Some(shown(&authorities)), authorities, ..ClusterSpec::default() };
    assert!(!format!("{spec:?}").contains("-----"), "{spec:?}");
}
