//! Bays whose engines require a client certificate from the bay's own CA.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use certificates::CertificateAuthority;
use conductor::Settings;
use drivers_core::{
    Access, Credentials, DesiredCluster, Error, Identity, Mark, Progress, Provisioned, Provisioner,
    TaggedResource,
};
use model::{
    Command, View,
    cluster::{self, Health, Observed},
    cluster_secrets::{self, Encrypted, Purpose, Secrets},
    command::{ClusterCreate, ClusterRotate},
    id::{ClusterId, OperationId},
    operation::State,
};
use raft::platform::WallClock as _;
use secrets::{DataKey, Keyring, Secret};
use tokio::sync::Notify;
use uuid::Uuid;
use x509_parser::pem::parse_x509_pem;

use crate::{
    fixture::{FixedClock, Fixture, swarm},
    scripted::{ScriptedBackend, ScriptedFault},
};

/// A provisioner whose endpoints trust their cluster's CAs.
pub(crate) struct Secured(pub(crate) ScriptedBackend);

fn over_tls(made: Provisioned) -> Provisioned {
    Provisioned { api_address: Some("https://10.0.0.1:6443".to_owned()), ..made }
}

fn made(progress: Progress<Provisioned>) -> Progress<Provisioned> {
    if let Progress::Done(made) = progress { Progress::Done(over_tls(made)) } else { progress }
}

#[async_trait]
impl Provisioner for Secured {
    fn coes(&self) -> &[&'static str] {
        &["swarm"]
    }
    fn secures(&self, _coe: &str) -> bool {
        true
    }
    async fn look(&self, cluster: &DesiredCluster) -> Result<Option<Provisioned>, Error> {
        Ok(self.0.look(cluster).await?.map(over_tls))
    }
    async fn create(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        // A boot script needs it.
        cluster.authorities.open(Purpose::Cluster).await?;
        self.0.create(mark, cluster).await.map(made)
    }
    async fn update(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<Provisioned>, Error> {
        self.0.update(mark, cluster).await.map(made)
    }
    async fn delete(&self, mark: &Mark, cluster: &DesiredCluster) -> Result<Progress<()>, Error> {
        self.0.delete(mark, cluster).await
    }
    /// Tagged resources are listed by the wrapped provisioner.
    async fn tagged(&self) -> Result<Vec<TaggedResource>, Error> {
        Ok(Vec::new())
    }

    fn credentials(&self) -> Option<&dyn Credentials> {
        Some(self)
    }
}

#[async_trait]
impl Credentials for Secured {
    async fn rotate(
        &self,
        mark: &Mark,
        _cluster: &DesiredCluster,
        _credentials: u64,
    ) -> Result<Progress<()>, Error> {
        self.0.call("rotate", mark.epoch, |_| Ok(Progress::Done(()))).await
    }
}

/// The bay of these tests, with the keys that encrypt its secrets.
struct Bay {
    id: ClusterId,
    keyring: Keyring,
    key: DataKey,
    data_key: cluster_secrets::DataKey,
}

impl Bay {
    fn new() -> Self {
        let id = ClusterId::new(Uuid::from_u128(7));
        let keyring = Keyring::read(Keyring::generate().unwrap().text().unwrap()).unwrap();
        let (key, wrapped) = keyring.new_data_key("", *id.bytes()).unwrap();
        Self {
            id,
            keyring,
            key,
            data_key: cluster_secrets::DataKey {
                wrapped_by: wrapped.by,
                key: Encrypted { bytes: wrapped.bytes },
            },
        }
    }

    /// Settings of a member that has the key.
    fn settings(&self) -> Settings {
        Settings { keyring: Some(self.keyring.clone()), ..Settings::default() }
    }

    /// Returns a CA for all purposes, as proposed, and its certificate.
    fn authority(&self) -> (Secrets, String) {
        self.ca_valid_for(3650)
    }

    fn ca_valid_for(&self, days: u64) -> (Secrets, String) {
        let made = CertificateAuthority::with_validity(
            "bay",
            FixedClock.now_ms(),
            Duration::from_secs(days * 86_400),
        )
        .unwrap();
        let encrypted = |purpose: Purpose| cluster_secrets::CertificateAuthority {
            purpose: purpose.into(),
            certificate: made.certificate_pem().to_owned(),
            key: Encrypted {
                bytes: self
                    .key
                    .encrypt(&purpose.field(), &Secret::from(made.key().pem().to_owned()))
                    .unwrap(),
            },
        };
        (
            Secrets {
                data_key: self.data_key.clone(),
                authorities: Purpose::of("swarm").iter().copied().map(encrypted).collect(),
                trustor: None,
            },
            made.certificate_pem().to_owned(),
        )
    }

    async fn begin(&self, rig: &Fixture, secrets: Secrets) -> OperationId {
        let create = rig.rng.creation("secured", rig.template(swarm()).await);
        rig.begin_with(ClusterCreate { id: self.id, secrets: Some(secrets), ..create }).await.1
    }

    /// Waits until the credentials presented to the engine are as expected.
    async fn shown(&self, rig: &Fixture, what: &str, right: impl Fn(&Access) -> bool) {
        let shown = |_: &dyn View| {
            rig.outside.world(|world| world.shown.get(&self.id).cloned().flatten()).filter(&right).map(drop)
        };
        rig.until(what, shown).await;
    }
}

/// Whether the credentials are signed by this CA and trust exactly these CAs.
fn is_of(access: &Access, authority: &str, trusted: &[&str]) -> bool {
    let Identity::Certificate { certificate, .. } = &access.identity else { return false };
    let (_, certificate) = parse_x509_pem(certificate.as_bytes()).unwrap();
    let (_, signer) = parse_x509_pem(authority.as_bytes()).unwrap();
    let signed = certificate
        .parse_x509()
        .unwrap()
        .verify_signature(Some(signer.parse_x509().unwrap().public_key()))
        .is_ok();
    signed && access.authority.as_deref() == Some(trusted.join("\n").as_str())
}

#[tokio::test(start_paused = true)]
async fn owner_presents_a_certificate_that_it_signed() {
    let bay = Bay::new();
    let rig = Fixture::with(bay.settings()).await;
    let (secrets, authority) = bay.authority();
    let operation = bay.begin(&rig, secrets).await;
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    bay.shown(&rig, "a certificate", |access| is_of(access, &authority, &[&authority])).await;
    let plain = rig.bay().await;
    assert_eq!(
        rig.outside.world(|world| world.shown.get(&plain).cloned()),
        Some(None),
        "an endpoint without TLS is shown nothing"
    );
}

#[tokio::test(start_paused = true)]
async fn a_rotation_is_followed_phase_by_phase() {
    let bay = Bay::new();
    let rig = Fixture::with(bay.settings()).await;
    let (secrets, old) = bay.authority();
    let operation = bay.begin(&rig, secrets).await;
    rig.ended(operation).await;
    let (secrets, new) = bay.authority();
    let word = Arc::new(Notify::new());
    let operation = OperationId::new(rig.uuid());
    rig.outside.script("rotate", ScriptedFault::Held(Arc::clone(&word)));
    rig.done(Command::ClusterRotate(ClusterRotate {
        id: bay.id,
        expected_revision: 0,
        operation,
        secrets: Some(secrets),
        all_keys: None,
    }))
    .await;
    bay.shown(&rig, "the old one while both are trusted", |access| is_of(access, &old, &[&old, &new])).await;
    word.notify_one();
    // The backend has dropped the old CA; the end of the rotation is recorded after a poll.
    bay.shown(&rig, "the new one before its end is recorded", |access| is_of(access, &new, &[&old, &new]))
        .await;
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    bay.shown(&rig, "the new one alone", |access| is_of(access, &new, &[&new])).await;
}

/// Returns the bay's expiry warnings and the metric in days, after two scans by the leader.
async fn warnings(rig: &Fixture, bay: &Bay) -> (Vec<String>, i64) {
    tokio::time::sleep(Duration::from_secs(130)).await;
    let events = rig.read(|view| model::event::query::of_cluster(view, bay.id, 0, 1000).unwrap()).await;
    let told = events.into_iter().filter(|event| event.action == "expiring").filter_map(|event| event.reason);
    (told.collect(), rig.metrics.counts().validity[&Purpose::Cluster] / 86_400)
}

#[tokio::test(start_paused = true)]
async fn each_ca_expiry_is_reported_once_across_a_crash() {
    let bay = Bay::new();
    let rig = Fixture::with(bay.settings()).await;
    rig.ended(bay.begin(&rig, bay.ca_valid_for(20).0).await).await;
    let (told, days) = warnings(&rig, &bay).await;
    assert!(told.len() == 1 && told[0].contains("expires within 30 days") && days == 20, "{told:?}, {days}");
    let rig = rig.crash().await;
    assert_eq!(warnings(&rig, &bay).await, (told, days));
    for (days, count) in [(91, 1), (60, 2)] {
        let operation = OperationId::new(rig.uuid());
        let secrets = Some(bay.ca_valid_for(days).0);
        rig.done(Command::ClusterRotate(ClusterRotate {
            id: bay.id,
            expected_revision: 0,
            operation,
            secrets,
            all_keys: None,
        }))
        .await;
        let (told, left) = warnings(&rig, &bay).await;
        assert_eq!((told.len(), left), (count, days.cast_signed()), "{told:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn member_without_the_key_reports_it() {
    let bay = Bay::new();
    let rig = Fixture::with(bay.settings()).await;
    let (secrets, _) = bay.authority();
    let operation = bay.begin(&rig, secrets).await;
    rig.ended(operation).await;
    let rig = rig.crash_with(Settings::default()).await;
    let seen = |view: &dyn View| cluster::query::by_id(view, bay.id).unwrap().unwrap().observed;
    let unknown = |observed: &Observed| observed.health() == Health::Unknown;
    let observed = rig.until("that nobody knows how it is", |view| seen(view).filter(unknown)).await;
    assert!(observed.health_reason["api"].contains("secrets.key_file"), "{observed:?}");
    let (_, operation) = rig.begin_container(bay.id).await;
    let ended = rig.ended(operation).await;
    assert_eq!(ended.state(), State::Failed);
    assert!(ended.reason.as_deref().is_some_and(|reason| reason.contains("secrets.key_file")), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn boot_secrets_need_the_master_key() {
    let bay = Bay::new();
    let rig = Fixture::new().await;
    let (secrets, _) = bay.authority();
    let operation = bay.begin(&rig, secrets).await;
    let ended = rig.ended(operation).await;
    assert_eq!((ended.state(), rig.outside.networks()), (State::Failed, 0));
    assert!(ended.reason.as_deref().is_some_and(|reason| reason.contains("secrets.key_file")), "{ended:?}");
}
