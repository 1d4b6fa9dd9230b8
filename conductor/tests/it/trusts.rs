//! Creating and revoking Keystone trusts, across owner crashes.

use async_trait::async_trait;
use conductor::Settings;
use drivers_core::{Error, Trusts};
use model::{
    Command,
    cluster::Status,
    cluster_secrets::{
        self, CertificateAuthority, DataKey, Encrypted, Purpose, Secrets, Trustor,
        trust::{PASSWORD, TOKEN},
    },
    command::{ClusterCredentials, ClusterDelete, DelegatedTrust},
    id::{ClusterId, OperationId},
    operation::State,
};
use secrets::{Keyring, Secret, Wrapped};

use crate::{
    fixture::{Fixture, swarm},
    scripted::{ScriptedBackend, ScriptedFault},
};

/// The key of the members.
fn keyring() -> Keyring {
    Keyring::read("jeroboam-key-1:MDEyMzQ1Njc4OWFiY2RlZmdoaWprbG1ub3BxcnN0dXY=").unwrap()
}

#[async_trait]
impl Trusts for ScriptedBackend {
    async fn public_url(&self) -> Result<String, Error> {
        Ok("http://keystone".to_owned())
    }
    async fn delegate(
        &self,
        trustee: &str,
        _password: &str,
        token: &str,
        _: Option<&drivers_core::trust::Token>,
    ) -> Result<DelegatedTrust, Error> {
        let name = trustee.to_owned();
        let token = token.to_owned();
        let delegated = DelegatedTrust {
            trustee_user_id: format!("id of {trustee}"),
            trust_id: format!("from {token}"),
            ..DelegatedTrust::default()
        };
        self.call("trust.lend", 0, move |world| {
            world.trustees.insert(name, token);
            Ok(delegated)
        })
        .await
    }
    async fn revoke(&self, trustee: &str) -> Result<(), Error> {
        let name = trustee.to_owned();
        self.call("trust.return", 0, move |world| {
            world.trustees.remove(&name);
            Ok(())
        })
        .await
    }
}

async fn rig() -> Fixture {
    Fixture::with(Settings { keyring: Some(keyring()), ..Settings::default() }).await
}

/// The secrets that a member proposes for a request with this token, without CAs.
async fn lending(rig: &Fixture, cluster: ClusterId, token: &str) -> Secrets {
    let cluster_secrets = rig.read(|view| cluster_secrets::query::of(view, cluster).unwrap()).await;
    let data_key = cluster_secrets.map_or_else(
        || {
            let (_, wrapped) = keyring().new_data_key("", *cluster.bytes()).unwrap();
            DataKey { wrapped_by: wrapped.by, key: Encrypted { bytes: wrapped.bytes } }
        },
        |cluster_secrets| cluster_secrets.data_key,
    );
    let wrapped = Wrapped { by: data_key.wrapped_by.clone(), bytes: data_key.key.bytes.clone() };
    let key = keyring().data_key(*cluster.bytes(), &wrapped).unwrap();
    let encrypt =
        |field: &str, text: String| Encrypted { bytes: key.encrypt(field, &Secret::from(text)).unwrap() };
    let trustor = Trustor {
        token: encrypt(TOKEN, token.to_owned()),
        password: encrypt(PASSWORD, format!("password for {token}")),
    };
    Secrets { data_key, authorities: Vec::new(), trustor: Some(trustor) }
}

/// Starts creating a cluster with this token.
async fn begin(rig: &Fixture, token: &str) -> (ClusterId, OperationId) {
    let mut create = rig.rng.creation("racks", rig.template(swarm()).await);
    let authority = |purpose: Purpose| CertificateAuthority {
        purpose: purpose.into(),
        certificate: "certificate".to_owned(),
        key: Encrypted { bytes: vec![1] },
    };
    create.secrets = Some(Secrets {
        authorities: Purpose::of("swarm").iter().copied().map(authority).collect(),
        ..lending(rig, create.id, token).await
    });
    rig.begin_with(create).await
}

async fn delete(rig: &Fixture, id: ClusterId, force: bool) -> OperationId {
    let operation = OperationId::new(rig.uuid());
    rig.done(Command::ClusterDelete(ClusterDelete {
        id,
        expected_revision: 0,
        operation,
        force,
        deletes_volumes: false,
    }))
    .await;
    operation
}

/// The trust calls and other mutating calls, in order.
fn acts(rig: &Fixture) -> Vec<&'static str> {
    let acts = ["trust.lend", "provision.create", "entrust", "provision.delete", "trust.return"];
    rig.outside.effects().iter().map(|called| called.what).filter(|what| acts.contains(what)).collect()
}

/// The trustors of the existing trustees.
fn lenders(rig: &Fixture) -> Vec<String> {
    rig.outside.world(|world| world.trustees.values().cloned().collect())
}

#[tokio::test(start_paused = true)]
async fn cluster_outlives_its_creator_and_leaves_no_trustee() {
    let rig = rig().await;
    let (id, create) = begin(&rig, "alice").await;
    assert_eq!(rig.ended(create).await.state(), State::Succeeded);
    let operation = OperationId::new(rig.uuid());
    let secrets = Some(lending(&rig, id, "bob").await);
    rig.done(Command::ClusterCredentials(ClusterCredentials {
        id,
        expected_revision: 0,
        operation,
        secrets,
    }))
    .await;
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    assert_eq!(lenders(&rig), ["bob"]);
    let told = rig.outside.world(|world| world.told.clone());
    let told: Vec<_> =
        told.iter().map(|trust| (trust.trust_id.as_str(), trust.trustee_password.as_str())).collect();
    assert_eq!(told, [("from alice", "password for alice"), ("from bob", "password for bob")]);
    rig.outside.world(|world| world.kept = Some("kept a volume".to_owned()));
    let operation = delete(&rig, id, false).await;
    let ended = rig.ended(operation).await;
    assert_eq!(
        (ended.state(), ended.reason.as_deref()),
        (State::Succeeded, Some("kept a volume")),
        "revoking the trust ends it"
    );
    assert!(lenders(&rig).is_empty() && rig.cluster(id).await.is_none());
    let made = ["trust.lend", "provision.create"];
    let renewed = ["trust.lend", "entrust", "trust.return"];
    assert_eq!(
        acts(&rig),
        [made.as_slice(), &renewed, &["provision.delete", "trust.return", "trust.return"]].concat()
    );
}

#[tokio::test(start_paused = true)]
async fn unrecorded_trustee_is_adopted_by_the_next_owner() {
    let rig = rig().await;
    rig.outside.script("trust.lend", ScriptedFault::AnswerLost);
    rig.outside.script("trust.lend", ScriptedFault::Hangs);
    let (id, create) = begin(&rig, "alice").await;
    while rig.outside.count("trust.lend") < 2 {
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    let rig = rig.crash().await;
    assert_eq!(rig.ended(create).await.state(), State::Succeeded);
    assert_eq!((rig.outside.count("trust.lend"), lenders(&rig)), (3, vec!["alice".to_owned()]));
    assert_eq!(rig.cluster(id).await.unwrap().status(), Status::CreateComplete);
}

#[tokio::test(start_paused = true)]
async fn trust_failure_stops_the_create_with_keystones_reason() {
    let rig = rig().await;
    rig.outside.script("trust.lend", ScriptedFault::Fails(Error::Refused("the token has ended".to_owned())));
    let (id, create) = begin(&rig, "alice").await;
    assert_eq!(rig.ended(create).await.state(), State::Failed);
    assert_eq!(rig.cluster(id).await.unwrap().status_reason.as_deref(), Some("the token has ended"));
    assert_eq!(rig.outside.count("provision.create"), 0);
}

#[tokio::test(start_paused = true)]
async fn a_forced_deletion_names_a_trustee_that_cannot_be_removed() {
    let rig = rig().await;
    let (id, create) = begin(&rig, "alice").await;
    assert_eq!(rig.ended(create).await.state(), State::Succeeded);
    rig.outside.script("trust.return", ScriptedFault::Fails(Error::Refused("not allowed".to_owned())));
    let operation = delete(&rig, id, true).await;
    let ended = rig.ended(operation).await;
    let left: Vec<_> = ended.left.iter().map(|left| (left.what.as_str(), left.name.as_str())).collect();
    assert_eq!(
        (ended.state(), left),
        (State::Succeeded, vec![("trustee", format!("jeroboam-{id}-0").as_str())])
    );
}

#[tokio::test(start_paused = true)]
async fn forced_deletion_revokes_the_trust_despite_leftovers() {
    let rig = rig().await;
    let (id, create) = begin(&rig, "alice").await;
    assert_eq!(rig.ended(create).await.state(), State::Succeeded);
    rig.outside.script("provision.delete", ScriptedFault::Fails(Error::Refused("not allowed".to_owned())));
    let operation = delete(&rig, id, true).await;
    let ended = rig.ended(operation).await;
    let left: Vec<_> = ended.left.iter().map(|left| left.what.as_str()).collect();
    assert_eq!((ended.state(), left), (State::Succeeded, vec!["racks"]));
    assert!(lenders(&rig).is_empty());
}
