//! Engines that require a client certificate from the cluster's CA, over real TLS.

use std::time::Duration;

use certificates::{CertificateAuthority, Request};
use drivers::Settings;
use drivers_core::{Access, CertificateAuthorities, Class, DesiredCluster, Error, Identity};
use futures::FutureExt as _;
use model::{
    cluster_secrets::{self, ClusterSecrets, Encrypted, Purpose},
    id::ClusterId,
};
use secrets::{DataKey, Keyring, Secret};
use testkit::{
    Clock, RandomSource,
    backend::{Backend, Journal, Script, Tls, kubernetes::FakeKubernetes},
};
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
        let data_key =
            cluster_secrets::DataKey { wrapped_by: wrapped.by, key: Encrypted { bytes: wrapped.bytes } };
        Self {
            keyring,
            key,
            cluster_secrets: ClusterSecrets { cluster, data_key, ..ClusterSecrets::default() },
        }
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
    fn holding(
        &self,
        present: &CertificateAuthority,
        coming: Option<&CertificateAuthority>,
        brought: bool,
    ) -> CertificateAuthorities {
        let coming = coming.map(|coming| self.encrypted(coming)).unwrap_or_default();
        let cluster_secrets =
            ClusterSecrets { authorities: self.encrypted(present), coming, ..self.cluster_secrets.clone() };
        CertificateAuthorities::new(Some(cluster_secrets), Some(self.keyring.clone()), brought)
    }
}

fn shown(authorities: &CertificateAuthorities) -> Access {
    authorities.access(now_ms(), HOUR).now_or_never().unwrap().unwrap()
}

/// A Docker Engine and a Kubernetes API.
struct Engines {
    docker: Backend,
    kubernetes: FakeKubernetes,
}

impl Engines {
    /// Starts them with a certificate from `own`. They accept clients of these CAs.
    async fn start(own: &CertificateAuthority, clients: &[&CertificateAuthority]) -> Self {
        let issued = own
            .issue(&Request {
                name: "engine".to_owned(),
                names: vec!["127.0.0.1".to_owned()],
                now_ms: now_ms(),
                valid: HOUR,
            })
            .unwrap();
        let client_cas = clients.iter().map(|client| client.certificate_pem()).collect::<Vec<_>>().join("\n");
        let tls = Tls { key: issued.key.pem().to_owned(), certificate: issued.certificate_pem, client_cas };
        let docker =
            Backend::start(Clock::start(), RandomSource::seeded(1), Script::default(), Journal::default())
                .await
                .unwrap();
        let kubernetes = FakeKubernetes::start().unwrap();
        docker.listener().set_tls(&tls).unwrap();
        kubernetes.listener.set_tls(&tls).unwrap();
        Self { docker, kubernetes }
    }
}

/// Queries an engine's version with these credentials.
async fn version(coe: &str, engines: &Engines, access: Access) -> Result<Option<String>, Error> {
    let desired = DesiredCluster { coe: coe.to_owned(), access: Some(access), ..DesiredCluster::default() };
    let listener = if coe == "kubernetes" { &engines.kubernetes.listener } else { engines.docker.listener() };
    let provisioned = crate::addresses::at(&listener.url());
    let engine = drivers::registry(&Settings::default())?.connect(&desired, &provisioned)?;
    engine.look().await.map(|seen| seen.coe_version)
}

#[tokio::test]
async fn only_certificates_of_the_cluster_ca_are_accepted() {
    let vault = Vault::new();
    let own = authority();
    let strange = authority();
    let access = shown(&vault.holding(&own, None, false));
    let stranger = shown(&vault.holding(&strange, None, false));
    let ours = Engines::start(&own, &[&own]).await;
    let theirs = Engines::start(&strange, &[&own]).await;
    for (coe, version_there) in [("swarm", "scripted"), ("swarm-mode", "scripted"), ("kubernetes", "v1.20.2")]
    {
        assert_eq!(
            version(coe, &ours, access.clone()).await.unwrap().as_deref(),
            Some(version_there),
            "{coe}"
        );
        let nobody = Access { identity: Identity::Anonymous, ..access.clone() };
        let another = Access { identity: stranger.identity.clone(), ..access.clone() };
        for refused in [nobody, another] {
            assert!(version(coe, &ours, refused).await.is_err(), "{coe} heard somebody else");
        }
        let error = version(coe, &theirs, access.clone()).await.unwrap_err();
        assert_eq!(
            error.class(),
            Class::Broken,
            "an engine with another certificate is not told anything: {error}"
        );
    }
}

#[tokio::test]
async fn in_each_phase_of_a_rotation_the_engine_is_reached() {
    let vault = Vault::new();
    let old = authority();
    let new = authority();
    let before = Engines::start(&old, &[&old]).await;
    let after = Engines::start(&new, &[&new]).await;
    // Nodes switch to a certificate from the new CA one by one, and accept clients of both.
    let first = Engines::start(&old, &[&old, &new]).await;
    let last = Engines::start(&new, &[&old, &new]).await;
    let reached = async |authorities: CertificateAuthorities, engines: &Engines| {
        version("swarm", engines, shown(&authorities)).await.is_ok()
    };
    let works = vault.holding(&old, Some(&new), false);
    for engines in [&before, &first, &last] {
        assert!(reached(works.clone(), engines).await);
    }
    assert!(!reached(works, &after).await, "the old one goes last");
    let brought = vault.holding(&old, Some(&new), true);
    for engines in [&last, &after] {
        assert!(reached(brought.clone(), engines).await);
    }
    assert!(
        brought.in_use().coming(Purpose::Cluster).await.unwrap().is_none(),
        "other credentials are not the matter of a rotation"
    );
    let ended = vault.holding(&new, None, false);
    assert!(reached(ended.clone(), &after).await && !reached(ended, &before).await);
}

#[tokio::test]
async fn a_master_that_gets_the_ca_is_reached_until_it_gets_another() {
    let vault = Vault::new();
    let old = authority();
    let new = authority();
    let engines = Engines::start(&old, &[&old]).await;
    let listener = &engines.kubernetes.listener;
    for (ca, reached) in [(&old, true), (&new, false)] {
        listener
            .set_tls(&Tls::issue(ca.certificate_pem(), ca.key().pem(), listener.address().ip()).unwrap())
            .unwrap();
        assert_eq!(
            version("kubernetes", &engines, shown(&vault.holding(&old, None, false))).await.is_ok(),
            reached
        );
    }
}

#[tokio::test]
async fn undecryptable_ca_reports_the_missing_key() {
    let vault = Vault::new();
    let own = authority();
    let cluster_secrets =
        ClusterSecrets { authorities: vault.encrypted(&own), ..vault.cluster_secrets.clone() };
    for (cluster_secrets, keyring, words) in [
        (Some(cluster_secrets.clone()), None, "secrets.key_file"),
        (Some(cluster_secrets), Some(Vault::new().keyring), "encrypted with the key"),
        (Some(vault.cluster_secrets.clone()), Some(vault.keyring.clone()), "rotate its certificates"),
        (None, Some(vault.keyring.clone()), "rotate its certificates"),
    ] {
        let error = CertificateAuthorities::new(cluster_secrets, keyring, false)
            .access(now_ms(), HOUR)
            .await
            .unwrap_err();
        assert!(error.class() == Class::Refused && error.to_string().contains(words), "{error}");
    }
    let late = vault
        .holding(&own, None, false)
        .access(now_ms() + 20 * 365 * 24 * 3_600_000, HOUR)
        .await
        .unwrap_err();
    assert!(late.to_string().contains("rotate the cluster's certificates"), "{late}");
}

#[test]
fn tls_secrets_are_not_shown() {
    let vault = Vault::new();
    let own = authority();
    let authorities = vault.holding(&own, None, false);
    let desired =
        DesiredCluster { access: Some(shown(&authorities)), authorities, ..DesiredCluster::default() };
    assert!(!format!("{desired:?}").contains("-----"), "{desired:?}");
}
