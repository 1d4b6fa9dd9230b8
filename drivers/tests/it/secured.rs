//! Engines that require a client certificate from the cluster's CA, over real TLS.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use axum::{Json, Router, http::Uri, serve::Listener};
use certificates::{CertificateAuthority, Request};
use drivers::{Access, CertificateAuthorities, Class, DesiredCluster, Error, Identity, Registry, registry::Settings};
use futures::FutureExt as _;
use model::{
    cluster_secrets::{self, ClusterSecrets, Encrypted, Purpose},
    id::ClusterId,
};
use rustls::{RootCertStore, ServerConfig, crypto::aws_lc_rs, server::WebPkiClientVerifier};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use secrets::{DataKey, Keyring, Secret};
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

fn authority() -> CertificateAuthority {
    CertificateAuthority::new("cluster", now_ms()).unwrap()
}

/// A cluster's secrets and the members' keyring.
struct Vault {
    keyring: Keyring,
    key: DataKey,
    cluster_secrets: ClusterSecrets,
}

impl Vault {
    fn new() -> Self {
        let cluster = ClusterId::new(Uuid::from_u128(7));
        let keyring = Keyring::read(Keyring::generate().unwrap().text().unwrap()).unwrap();
        let (key, wrapped) = keyring.new_data_key("", *cluster.bytes()).unwrap();
        let data_key = cluster_secrets::DataKey { wrapped_by: wrapped.by, key: Encrypted { bytes: wrapped.bytes } };
        Self { keyring, key, cluster_secrets: ClusterSecrets { cluster, data_key, ..ClusterSecrets::default() } }
    }

    fn encrypted(&self, authority: &CertificateAuthority) -> Vec<cluster_secrets::CertificateAuthority> {
        let key = Secret::from(authority.key().pem().to_owned());
        vec![cluster_secrets::CertificateAuthority {
            purpose: Purpose::Cluster.into(),
            certificate: authority.certificate_pem().to_owned(),
            key: Encrypted { bytes: self.key.encrypt(&Purpose::Cluster.field(), &key).unwrap() },
        }]
    }

    /// The current CA and optionally a pending one, as a driver gets them.
    fn holding(&self, present: &CertificateAuthority, coming: Option<&CertificateAuthority>, brought: bool) -> CertificateAuthorities {
        let coming = coming.map(|coming| self.encrypted(coming)).unwrap_or_default();
        let cluster_secrets = ClusterSecrets { authorities: self.encrypted(present), coming, ..self.cluster_secrets.clone() };
        CertificateAuthorities::new(Some(cluster_secrets), Some(self.keyring.clone()), brought)
    }
}

fn shown(authorities: &CertificateAuthorities) -> Access {
    authorities.access(now_ms(), HOUR).now_or_never().unwrap().unwrap()
}

/// A TLS listener that drops failed handshakes.
struct TlsListener {
    listener: TcpListener,
    acceptor: TlsAcceptor,
}

impl Listener for TlsListener {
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

/// Starts an engine with a certificate from `own` that accepts clients of these CAs, and returns its address.
async fn engine(own: &CertificateAuthority, clients: &[&CertificateAuthority]) -> String {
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
    let door = TlsListener { listener, acceptor: TlsAcceptor::from(Arc::new(config)) };
    tokio::spawn(async move { axum::serve(door, Router::new().fallback(answer)).await });
    address
}

/// Queries an engine's version with these credentials.
async fn version(coe: &str, address: &str, access: Access) -> Result<Option<String>, Error> {
    let desired = DesiredCluster { coe: coe.to_owned(), access: Some(access), ..DesiredCluster::default() };
    let provisioned = crate::addresses::at(address);
    let engine = Registry::standard(&Settings::default())?.connect(&desired, &provisioned)?;
    engine.look().await.map(|seen| seen.coe_version)
}

#[tokio::test]
async fn only_certificates_of_the_cluster_ca_are_accepted() {
    let (vault, own, strange) = (Vault::new(), authority(), authority());
    let (access, stranger) = (shown(&vault.holding(&own, None, false)), shown(&vault.holding(&strange, None, false)));
    let (ours, theirs) = (engine(&own, &[&own]).await, engine(&strange, &[&own]).await);
    for (coe, version_there) in [("swarm", "27.0"), ("swarm-mode", "27.0"), ("kubernetes", "v1.20.2")] {
        assert_eq!(version(coe, &ours, access.clone()).await.unwrap().as_deref(), Some(version_there), "{coe}");
        let nobody = Access { identity: Identity::Anonymous, ..access.clone() };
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
    // Nodes switch to a certificate from the new CA one by one, and accept clients of both.
    let (first, last) = (engine(&old, &[&old, &new]).await, engine(&new, &[&old, &new]).await);
    let reached =
        |authorities: CertificateAuthorities, address: String| async move { version("swarm", &address, shown(&authorities)).await.is_ok() };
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
async fn undecryptable_ca_reports_the_missing_key() {
    let (vault, own) = (Vault::new(), authority());
    let cluster_secrets = ClusterSecrets { authorities: vault.encrypted(&own), ..vault.cluster_secrets.clone() };
    for (cluster_secrets, keyring, words) in [
        (Some(cluster_secrets.clone()), None, "secrets.key_file"),
        (Some(cluster_secrets), Some(Vault::new().keyring), "encrypted with the key"),
        (Some(vault.cluster_secrets.clone()), Some(vault.keyring.clone()), "rotate its certificates"),
        (None, Some(vault.keyring.clone()), "rotate its certificates"),
    ] {
        let error = CertificateAuthorities::new(cluster_secrets, keyring, false).access(now_ms(), HOUR).await.unwrap_err();
        assert!(error.class() == Class::Refused && error.to_string().contains(words), "{error}");
    }
    let late = vault.holding(&own, None, false).access(now_ms() + 20 * 365 * 24 * 3_600_000, HOUR).await.unwrap_err();
    assert!(late.to_string().contains("rotate the cluster's certificates"), "{late}");
}

#[test]
fn tls_secrets_are_not_shown() {
    let (vault, own) = (Vault::new(), authority());
    let authorities = vault.holding(&own, None, false);
    let desired = DesiredCluster { access: Some(shown(&authorities)), authorities, ..DesiredCluster::default() };
    assert!(!format!("{desired:?}").contains("-----"), "{desired:?}");
}
