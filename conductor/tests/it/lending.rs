//! Trusts that are lent to clusters, whoever dies over it, and taken back.

use async_trait::async_trait;
use conductor::Settings;
use drivers::{Error, Trusts};
use model::{
    Command,
    cluster::Status,
    command::{ClusterCredentials, ClusterDelete, Lent},
    id::{ClusterId, OperationId},
    operation::State,
    safe::{
        self, Authority, DataKey, Lender, Purpose, Sealed, Secrets,
        trust::{PASSWORD, TOKEN},
    },
};
use secrets::{Keeper, Secret, Wrapped};

use crate::{
    rig::{Rig, swarm},
    scripted::{Outside, Trouble},
};

/// The key of the members.
fn keeper() -> Keeper {
    Keeper::read("jeroboam-key-1:MDEyMzQ1Njc4OWFiY2RlZmdoaWprbG1ub3BxcnN0dXY=").unwrap()
}

#[async_trait]
impl Trusts for Outside {
    fn public_url(&self) -> &str {
        "http://keystone"
    }
    async fn lend(&self, trustee: &str, _password: &str, token: &str) -> Result<Lent, Error> {
        let (name, token) = (trustee.to_owned(), token.to_owned());
        let lent = Lent { trustee_user_id: format!("id of {trustee}"), trust_id: format!("from {token}") };
        self.call("trust.lend", 0, move |world| {
            world.trustees.insert(name, token);
            Ok(lent)
        })
        .await
    }
    async fn take_back(&self, trustee: &str) -> Result<(), Error> {
        let name = trustee.to_owned();
        self.call("trust.return", 0, move |world| {
            world.trustees.remove(&name);
            Ok(())
        })
        .await
    }
}

async fn rig() -> Rig {
    Rig::with(Settings { keeper: Some(keeper()), ..Settings::default() }).await
}

/// What a member proposes when whoever holds this token asks, without authorities.
async fn lending(rig: &Rig, cluster: ClusterId, token: &str) -> Secrets {
    let safe = rig.read(|view| safe::query::of(view, cluster).unwrap()).await;
    let data_key = safe.map_or_else(
        || {
            let (_, wrapped) = keeper().new_data_key("", *cluster.bytes()).unwrap();
            DataKey { wrapped_by: wrapped.by, key: Sealed { bytes: wrapped.bytes } }
        },
        |safe| safe.data_key,
    );
    let wrapped = Wrapped { by: data_key.wrapped_by.clone(), bytes: data_key.key.bytes.clone() };
    let key = keeper().data_key(*cluster.bytes(), &wrapped).unwrap();
    let seal = |field: &str, text: String| Sealed { bytes: key.seal(field, &Secret::from(text)).unwrap() };
    let lender = Lender { token: seal(TOKEN, token.to_owned()), password: seal(PASSWORD, format!("password for {token}")) };
    Secrets { data_key, authorities: Vec::new(), lender: Some(lender) }
}

/// Begins to make a cluster for whoever holds this token.
async fn begin(rig: &Rig, token: &str) -> (ClusterId, OperationId) {
    let mut create = rig.chance.creation("racks", rig.template(swarm()).await);
    let authority =
        |purpose: Purpose| Authority { purpose: purpose.into(), certificate: "certificate".to_owned(), key: Sealed { bytes: vec![1] } };
    create.secrets = Some(Secrets {
        authorities: Purpose::of("swarm").iter().copied().map(authority).collect(),
        ..lending(rig, create.id, token).await
    });
    rig.begin_with(create).await
}

async fn delete(rig: &Rig, id: ClusterId, force: bool) -> OperationId {
    let operation = OperationId::new(rig.uuid());
    rig.done(Command::ClusterDelete(ClusterDelete { id, expected_revision: 0, operation, force })).await;
    operation
}

/// What was done about trusts, and what else made or removed something, in that order.
fn acts(rig: &Rig) -> Vec<&'static str> {
    let acts = ["trust.lend", "provision.create", "entrust", "provision.delete", "trust.return"];
    rig.outside.effects().iter().map(|called| called.what).filter(|what| acts.contains(what)).collect()
}

/// Who lent the trustees something that are there.
fn lenders(rig: &Rig) -> Vec<String> {
    rig.outside.world(|world| world.trustees.values().cloned().collect())
}

#[tokio::test(start_paused = true)]
async fn a_cluster_outlives_whoever_made_it_and_leaves_no_trustee() {
    let rig = rig().await;
    let (id, create) = begin(&rig, "alice").await;
    assert_eq!(rig.ended(create).await.state(), State::Succeeded);
    let operation = OperationId::new(rig.uuid());
    let secrets = Some(lending(&rig, id, "bob").await);
    rig.done(Command::ClusterCredentials(ClusterCredentials { id, expected_revision: 0, operation, secrets })).await;
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    assert_eq!(lenders(&rig), ["bob"]);
    let told = rig.outside.world(|world| world.told.clone());
    let told: Vec<_> = told.iter().map(|trust| (trust.trust_id.as_str(), trust.trustee_password.as_str())).collect();
    assert_eq!(told, [("from alice", "password for alice"), ("from bob", "password for bob")]);
    let operation = delete(&rig, id, false).await;
    assert_eq!(rig.ended(operation).await.state(), State::Succeeded);
    assert!(lenders(&rig).is_empty() && rig.cluster(id).await.is_none());
    let made = ["trust.lend", "provision.create"];
    let renewed = ["trust.lend", "entrust", "trust.return"];
    assert_eq!(acts(&rig), [made.as_slice(), &renewed, &["provision.delete", "trust.return", "trust.return"]].concat());
}

#[tokio::test(start_paused = true)]
async fn a_trustee_that_nobody_recorded_is_adopted_by_the_next_owner() {
    let rig = rig().await;
    rig.outside.script("trust.lend", Trouble::AnswerLost);
    rig.outside.script("trust.lend", Trouble::Hangs);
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
async fn without_a_trust_nothing_is_made_and_the_reason_is_keystones() {
    let rig = rig().await;
    rig.outside.script("trust.lend", Trouble::Fails(Error::Refused("the token has ended".to_owned())));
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
    rig.outside.script("trust.return", Trouble::Fails(Error::Refused("not allowed".to_owned())));
    let operation = delete(&rig, id, true).await;
    let ended = rig.ended(operation).await;
    let left: Vec<_> = ended.left.iter().map(|left| (left.what.as_str(), left.name.as_str())).collect();
    assert_eq!((ended.state(), left), (State::Succeeded, vec![("trustee", format!("jeroboam-{id}-0").as_str())]));
}

#[tokio::test(start_paused = true)]
async fn a_forced_deletion_takes_back_what_was_lent_though_the_rest_stays() {
    let rig = rig().await;
    let (id, create) = begin(&rig, "alice").await;
    assert_eq!(rig.ended(create).await.state(), State::Succeeded);
    rig.outside.script("provision.delete", Trouble::Fails(Error::Refused("not allowed".to_owned())));
    let operation = delete(&rig, id, true).await;
    let ended = rig.ended(operation).await;
    let left: Vec<_> = ended.left.iter().map(|left| left.what.as_str()).collect();
    assert_eq!((ended.state(), left), (State::Succeeded, vec!["racks"]));
    assert!(lenders(&rig).is_empty());
}
