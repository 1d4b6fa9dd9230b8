//! Runs the contract suite against a mock Heat, and tests expired tokens, status reasons, failed stacks and
//! lost responses.

use std::{sync::Arc, time::Duration};

use drivers::Settings;
use drivers_contract as contract;
use drivers_contract::encrypted;
use drivers_core::{
    CertificateAuthorities, Class, DesiredCluster, Error, Mark, NodeEdit, Phase, Progress, Provisioned,
    Provisioner, Registry, Trust,
};
use drivers_heat as heat;
use model::{
    cluster::Status,
    id::OperationId,
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup, ROLE_MASTER},
    template::TemplateSpec,
};
use openstack_client::{Credentials, DomainRef, Scope, Secret, User};
use testkit::{
    Clock, RandomSource,
    backend::{
        Backend, Journal, Script,
        cloud::{PASSWORD, SECRET},
    },
};
use uuid::Uuid;

const SOON: Duration = Duration::from_millis(10);

struct Cloud {
    backend: Backend,
}

fn password() -> Credentials {
    let domain = DomainRef::Name("Default".to_owned());
    Credentials::Password {
        user: User::Name { name: "conductor".to_owned(), domain: domain.clone() },
        password: Secret::new(PASSWORD),
        scope: Scope::ProjectNamed { name: "service".to_owned(), domain },
    }
}

impl Cloud {
    async fn with(script: Script) -> Self {
        Self {
            backend: Backend::start(Clock::start(), RandomSource::seeded(1), script, Journal::default())
                .await
                .unwrap(),
        }
    }

    async fn new() -> Self {
        Self::with(Script::default()).await
    }

    /// The drivers of a member of its own.
    fn member(&self, credentials: Credentials) -> Registry {
        let heat = heat::Settings {
            auth_url: self.backend.identity(),
            region: Some("RegionOne".to_owned()),
            credentials,
            authorities: None,
            poll: SOON,
            tenant_projects: false,
            trust_nodes: drivers_core::trust::Recipients::All,
            api_cidr: "127.0.0.0/8".to_owned(),
            interface: openstack_client::Interface::Public,
            node_authorities: None,
            addons: heat::addons::Catalog::default(),
        };
        drivers::registry(&Settings { heat: Some(heat), ..Settings::default() }).unwrap()
    }

    fn provisioner(&self) -> Arc<dyn Provisioner> {
        self.member(password()).provisioner(&desired(1)).unwrap()
    }

    /// Stacks that were ever made for a cluster, and those that are there.
    fn stacks(&self, desired: &DesiredCluster) -> (usize, usize) {
        let cluster = desired.id.to_string();
        self.backend.look(|world, _| {
            (world.cloud.ever(&cluster), world.cloud.stacks().get(&cluster).map_or(0, Vec::len))
        })
    }
}

fn desired(number: u128) -> DesiredCluster {
    let group = |offset: u128, name: &str, role: &str, node_count| NodeGroup {
        id: Uuid::from_u128(number * 10 + offset).into(),
        serial: u64::try_from(offset).unwrap(),
        name: name.to_owned(),
        role: role.to_owned(),
        node_count,
        ..NodeGroup::default()
    };
    DesiredCluster {
        id: Uuid::from_u128(number).into(),
        coe: "swarm".to_owned(),
        driver: "heat".to_owned(),
        template: TemplateSpec {
            image_id: "first".to_owned(),
            tls_disabled: true,
            ..TemplateSpec::default()
        },
        groups: vec![group(1, DEFAULT_MASTER, ROLE_MASTER, 1), group(2, DEFAULT_WORKER, "worker", 2)],
        ..DesiredCluster::default()
    }
}

/// Settings for an unreachable cloud.
fn somewhere() -> heat::Settings {
    heat::Settings {
        auth_url: "http://127.0.0.1:1/v3".to_owned(),
        region: None,
        credentials: password(),
        authorities: None,
        poll: SOON,
        tenant_projects: false,
        trust_nodes: drivers_core::trust::Recipients::All,
        api_cidr: "127.0.0.0/8".to_owned(),
        interface: openstack_client::Interface::Public,
        node_authorities: None,
        addons: heat::addons::Catalog::default(),
    }
}

fn mark(desired: &DesiredCluster, epoch: u64, operation: u128) -> Mark {
    Mark { cluster: desired.id, epoch, operation: OperationId::new(Uuid::from_u128(operation)) }
}

/// Makes a call until it is done or fails.
async fn settled<T, F: Future<Output = Result<Progress<T>, Error>>>(
    mut call: impl FnMut() -> F,
) -> Result<T, Error> {
    for _ in 0..600 {
        match call().await {
            Ok(Progress::Done(done)) => return Ok(done),
            Ok(Progress::Working { poll_after: wait }) | Err(Error::Busy { retry_after: wait, .. }) => {
                tokio::time::sleep(wait).await
            }
            Err(error) => return Err(error),
        }
    }
    panic!("it goes on and on");
}

async fn made(
    provisioner: &dyn Provisioner,
    desired: &DesiredCluster,
    operation: u128,
) -> Result<Provisioned, Error> {
    let mark = mark(desired, 1, operation);
    settled(|| provisioner.create(&mark, desired)).await
}

#[tokio::test]
async fn cluster_is_created_once() {
    let cloud = Cloud::new().await;
    let one = DesiredCluster { groups: Vec::new(), ..desired(1) };
    let other = desired(2);
    contract::provisioner(&cloud.member(password()), [&one, &other], "busybox", 1 << 40).await.unwrap();
    assert_eq!((cloud.stacks(&one).1, cloud.stacks(&other).1), (0, 0));
}

#[tokio::test]
async fn node_operations_target_nodes_by_name() {
    let cloud = Cloud::new().await;
    contract::nodes(&cloud.member(password()), &desired(1), 1 << 40).await.unwrap();
    assert_eq!(cloud.stacks(&desired(1)), (1, 0));
}

#[tokio::test]
async fn node_groups_are_added_to_and_removed_from_the_stack() {
    let cloud = Cloud::new().await;
    contract::groups(&cloud.member(password()), &desired(1), 1 << 40).await.unwrap();
    assert_eq!(cloud.stacks(&desired(1)), (1, 0));
}

#[tokio::test]
async fn upgrade_changes_only_the_current_groups() {
    let cloud = Cloud::new().await;
    let provisioner = cloud.provisioner();
    let mut desired = desired(1);
    let pool = NodeGroup {
        serial: 7,
        name: "pool".to_owned(),
        node_count: 2,
        image_id: Some("own".to_owned()),
        ..NodeGroup::default()
    };
    made(&*provisioner, &desired, 1).await.unwrap();
    desired.groups.push(pool);
    let mark = mark(&desired, 1, 2);
    settled(|| provisioner.update(&mark, &desired)).await.unwrap();
    let images = async || {
        let nodes = provisioner.list_nodes(&desired).await.unwrap().unwrap();
        nodes.into_iter().map(|node| (node.name, node.image.unwrap())).collect::<Vec<_>>()
    };
    let all = |images: [&str; 5]| {
        let names = ["master-000000", "minion-000000", "minion-000001", "minion-7-000000", "minion-7-000001"];
        names
            .into_iter()
            .zip(images)
            .map(|(name, image)| (name.to_owned(), image.to_owned()))
            .collect::<Vec<_>>()
    };
    assert_eq!(images().await, all(["first", "first", "first", "own", "own"]));
    let mut turn = desired.clone();
    let to = TemplateSpec { image_id: "next".to_owned(), ..desired.template.clone() };
    for (due, then) in [(0..2, ["next", "next", "next", "own", "own"]), (2..3, ["next"; 5])] {
        for (number, group) in turn.groups.iter_mut().enumerate() {
            group.status =
                if due.contains(&number) { Status::UpdateInProgress } else { Status::UpdateComplete }.into();
        }
        settled(|| provisioner.edit_nodes(&mark, &turn, NodeEdit::Upgrade(&to, &[]))).await.unwrap();
        assert_eq!(images().await, all(then));
    }
}

#[tokio::test]
async fn new_trust_reaches_existing_nodes() {
    let cloud = Cloud::new().await;
    let provisioner = cloud.provisioner();
    let delegated = |id: &str| {
        let text = |text: &str| text.to_owned();
        Some(Trust {
            auth_url: text("http://k/v3"),
            trustee_user_id: text(id),
            trustee_password: text("planted"),
            trust_id: text(id),
        })
    };
    let stack = |desired: &DesiredCluster| {
        let cluster = desired.id.to_string();
        cloud.backend.look(|world, _| {
            let stack = world.cloud.stacks()[&cluster][0].clone();
            (stack.parameters.get("trust_id").cloned(), stack.made())
        })
    };
    for (number, first) in [(1, delegated("first")), (2, None)] {
        let desired = DesiredCluster { trust: first.clone(), ..desired(number) };
        made(&*provisioner, &desired, 1).await.unwrap();
        assert_eq!(stack(&desired), (first.map(|first| first.trust_id.into()), 3));
        let later = DesiredCluster { trust: delegated("second"), ..desired };
        let mark = mark(&later, 1, 2);
        for _ in 0..2 {
            settled(|| provisioner.credentials().unwrap().install_trust(&mark, &later)).await.unwrap();
            assert_eq!(stack(&later), (Some("second".into()), 3), "no machine is made for it");
        }
    }
}

/// A cluster's CAs before and during a rotation, and the new CA's certificate.
fn authorities(desired: &DesiredCluster) -> (CertificateAuthorities, CertificateAuthorities, String) {
    let (cluster_secrets, keyring) = encrypted::turning(desired.id);
    let new = cluster_secrets.coming[0].certificate.clone();
    let during = CertificateAuthorities::new(Some(cluster_secrets), Some(keyring), false);
    (during.in_use(), during, new)
}

#[tokio::test]
async fn ca_rotation_advances_by_phase_across_owners() {
    let cloud = Cloud::new().await;
    let mut desired = DesiredCluster { coe: "swarm-mode".to_owned(), ..desired(1) };
    desired.template.tls_disabled = false;
    let (before, during, new) = authorities(&desired);
    desired.authorities = before;
    made(&*cloud.provisioner(), &desired, 1).await.unwrap();
    desired.authorities = during;
    let told = |name: &str| {
        let stack = cloud.backend.look(|world, _| world.cloud.stacks()[&desired.id.to_string()][0].clone());
        (
            stack.parameters.get(name).and_then(|text| text.as_str()).unwrap_or_default().to_owned(),
            stack.made(),
        )
    };
    // Each owner dies in the middle of its call, if it does not end before that.
    let mut phases = vec![told("rotation").0];
    for moment in 0..600 {
        let owner = cloud.provisioner();
        let mark = mark(&desired, moment, 2);
        let call = tokio::time::timeout(
            Duration::from_millis(moment * 3),
            owner.credentials().unwrap().rotate(&mark, &desired, 1),
        )
        .await;
        let (phase, made) = told("rotation");
        assert_eq!(made, 3, "no machine is made for it");
        if phases.last() != Some(&phase) {
            phases.push(phase);
        }
        if let Ok(Ok(Progress::Done(()))) = call {
            break;
        }
    }
    assert_eq!(phases, ["", "both", "new"]);
    assert_eq!(told("ca_certificate").0, new);
}

#[tokio::test]
async fn stalled_rotation_reports_why_and_restarts() {
    let cloud = Cloud::new().await;
    let provisioner = cloud.provisioner();
    let mut desired = desired(1);
    desired.template.tls_disabled = false;
    let (before, during, new) = authorities(&desired);
    desired.authorities = before;
    made(&*provisioner, &desired, 1).await.unwrap();
    let nothing =
        provisioner.credentials().unwrap().rotate(&mark(&desired, 1, 2), &desired, 1).await.unwrap_err();
    assert_eq!(nothing.class(), Class::Refused, "there is none to come");
    desired.authorities = during;
    cloud.backend.play(Script { stack_failed: 100, ..Script::default() });
    let first = mark(&desired, 1, 3);
    let again = mark(&desired, 1, 4);
    let error = settled(|| provisioner.credentials().unwrap().rotate(&first, &desired, 1)).await.unwrap_err();
    assert!(
        error.class() == Class::Refused && error.to_string().starts_with("Resource UPDATE failed: "),
        "{error}"
    );
    cloud.backend.play(Script::default());
    settled(|| provisioner.credentials().unwrap().rotate(&again, &desired, 1)).await.unwrap();
    let stack = cloud.backend.look(|world, _| world.cloud.stacks()[&desired.id.to_string()][0].clone());
    assert_eq!(stack.parameters["rotation"], "new");
    assert_eq!(stack.parameters["ca_certificate"], new);
}

#[tokio::test]
async fn two_members_and_a_lost_response_create_one_stack() {
    let cloud = Cloud::with(Script { lost: 100, ..Script::default() }).await;
    let one = cloud.provisioner();
    let other = cloud.provisioner();
    let desired = desired(1);
    let error = one.create(&mark(&desired, 1, 1), &desired).await.unwrap_err();
    assert_eq!(error.class(), Class::Timeout);
    cloud.backend.play(Script::default());
    let made = made(&*other, &desired, 1).await.unwrap();
    assert_eq!(cloud.stacks(&desired), (1, 1));
    let recorded = DesiredCluster { backend_id: Some(made.backend_id.clone()), ..desired.clone() };
    assert_eq!(one.look(&recorded).await.unwrap(), Some(made.clone()));
    let wrongly =
        DesiredCluster { backend_id: Some("00000000-0000-4000-8000-0000000000ff".to_owned()), ..desired };
    assert_eq!(
        one.look(&wrongly).await.unwrap(),
        Some(made),
        "what is recorded is a hint, the tag the truth"
    );
}

#[tokio::test]
async fn failed_stack_reports_why_and_the_next_operation_resumes_it() {
    let cloud = Cloud::with(Script { stack_failed: 100, ..Script::default() }).await;
    let provisioner = cloud.provisioner();
    let desired = desired(1);
    let failed = made(&*provisioner, &desired, 1).await.unwrap();
    let Phase::Failed(reason) = &failed.phase else { panic!("it is {failed:?}") };
    assert!(reason.starts_with("Resource CREATE failed: ") && reason.contains("No valid host"), "{reason}");
    cloud.backend.play(Script::default());
    assert_eq!(made(&*provisioner, &desired, 1).await.unwrap(), failed, "the same operation hears the same");
    let made = made(&*provisioner, &desired, 2).await.unwrap();
    assert_eq!((made.phase, made.backend_id), (Phase::Ready, failed.backend_id));

    cloud.backend.play(Script { stack_failed: 100, ..Script::default() });
    let removal = mark(&desired, 1, 3);
    let nodes = provisioner.list_nodes(&desired).await.unwrap().unwrap();
    let named: Vec<String> =
        nodes.iter().filter(|node| !node.master).take(1).map(|node| node.external_id.clone()).collect();
    let error =
        settled(|| provisioner.edit_nodes(&removal, &desired, NodeEdit::Remove(&named))).await.unwrap_err();
    assert!(
        error.class() == Class::Refused && error.to_string().starts_with("Resource UPDATE failed: "),
        "{error}"
    );
    let error = settled(|| provisioner.delete(&removal, &desired)).await.unwrap_err();
    assert!(
        error.class() == Class::Broken && error.to_string().starts_with("Resource DELETE failed: "),
        "{error}"
    );
    cloud.backend.play(Script::default());
    let mut tries = 0;
    while let Err(error) = settled(|| provisioner.delete(&removal, &desired)).await {
        tries += 1;
        assert!(error.class() == Class::Broken && tries < 3, "{error}");
    }
    assert_eq!(cloud.stacks(&desired), (1, 0));
}

#[tokio::test]
async fn expired_token_is_renewed_once_for_all_calls() {
    let cloud = Cloud::new().await;
    let application =
        Credentials::Application { id: "conductor-credential".to_owned(), secret: Secret::new(SECRET) };
    let provisioner = cloud.member(application).provisioner(&desired(1)).unwrap();
    let desired = desired(1);
    let observation = || futures::future::join_all((0..10).map(|_| provisioner.look(&desired)));
    assert!(observation().await.into_iter().all(|look| look == Ok(None)));
    let issued = || cloud.backend.look(|world, _| world.cloud.identity.issued());
    assert_eq!(issued(), 1);
    cloud.backend.meddle(|world| world.cloud.identity.revoke());
    assert!(observation().await.into_iter().all(|look| look == Ok(None)));
    assert_eq!(issued(), 2);
    cloud.backend.meddle(|world| {
        world.cloud.identity.revoke();
        world.cloud.identity.lifetime_s = 0;
    });
    let error = provisioner.look(&desired).await.unwrap_err();
    assert_eq!(error.class(), Class::Refused, "a new token is asked for once");
    assert_eq!(issued(), 3);
}

#[tokio::test]
async fn auth_failure_is_reported_without_secrets() {
    let cloud = Cloud::new().await;
    let wrong =
        Credentials::Application { id: "conductor-credential".to_owned(), secret: Secret::new("guessed") };
    assert!(!format!("{wrong:?}").contains("guessed"));
    let error = cloud.member(wrong).provisioner(&desired(1)).unwrap().look(&desired(1)).await.unwrap_err();
    assert!(error.class() == Class::Refused && error.to_string().contains("drivers.heat"), "{error}");
}

#[tokio::test]
async fn a_foreign_stack_of_our_name_is_left_alone() {
    let cloud = Cloud::new().await;
    let provisioner = cloud.provisioner();
    let desired = desired(1);
    made(&*provisioner, &desired, 1).await.unwrap();
    cloud.backend.meddle(|world| world.cloud.retag("jeroboam.cluster=somebody"));
    assert_eq!(provisioner.look(&desired).await.unwrap(), None);
    let error = provisioner.create(&mark(&desired, 1, 2), &desired).await.unwrap_err();
    assert!(error.class() == Class::Refused && error.to_string().contains("left alone"), "{error}");
    let mark = mark(&desired, 1, 2);
    settled(|| provisioner.delete(&mark, &desired)).await.unwrap();
    assert_eq!(cloud.backend.look(|world, _| world.cloud.stacks().len()), 1);
}

#[tokio::test]
async fn every_stack_with_a_tag_is_listed_however_many_there_are() {
    let cloud = Cloud::new().await;
    let provisioner = cloud.provisioner();
    assert_eq!(provisioner.tagged().await.unwrap(), Vec::new());
    let mut made = Vec::new();
    for number in 1..=25 {
        let desired = desired(number);
        made.push((desired.id, self::made(&*provisioner, &desired, number).await.unwrap().backend_id));
    }
    let deleted = (desired(7), mark(&desired(7), 1, 100));
    settled(|| provisioner.delete(&deleted.1, &deleted.0)).await.unwrap();
    made.retain(|(cluster, _)| *cluster != deleted.0.id);
    let tagged = provisioner.tagged().await.unwrap();
    assert!(
        tagged.iter().all(|one| one.what == "stack" && one.name == format!("jeroboam-{}", one.cluster)),
        "{tagged:?}"
    );
    assert_eq!(tagged.into_iter().map(|one| (one.cluster, one.id)).collect::<Vec<_>>(), made);
    cloud.backend.meddle(|world| world.cloud.retag("somebody=else"));
    assert_eq!(provisioner.tagged().await.unwrap(), Vec::new(), "what is not ours is not named");
}

#[tokio::test]
async fn broken_node_and_busy_stack_are_reported() {
    let cloud = Cloud::new().await;
    let provisioner = cloud.provisioner();
    let desired = desired(1);
    made(&*provisioner, &desired, 1).await.unwrap();
    let nodes = provisioner.list_nodes(&desired).await.unwrap().unwrap();
    let broken = nodes.iter().find(|node| !node.master).unwrap().clone();
    cloud.backend.meddle(|world| world.cloud.fail(&broken.external_id));
    let seen = provisioner.list_nodes(&desired).await.unwrap().unwrap();
    let down: Vec<_> = seen.iter().filter(|node| !node.ready).map(|node| node.name.as_str()).collect();
    assert_eq!(down, [broken.name.as_str()]);
    let heal = mark(&desired, 2, 2);
    let hour = Duration::from_secs(3600);
    cloud.backend.play(Script { stack: (hour, hour), ..Script::default() });
    // The first call deletes the server, and the second updates the stack.
    for _ in 0..2 {
        assert!(matches!(
            provisioner.edit_nodes(&heal, &desired, NodeEdit::Replace(&broken.external_id)).await,
            Ok(Progress::Working { .. })
        ));
    }
    assert_eq!(provisioner.list_nodes(&desired).await.unwrap_err().class(), Class::Busy);
    cloud.backend.play(Script::default());
    cloud.backend.meddle(|world| world.cloud.finish_actions());
    settled(|| provisioner.edit_nodes(&heal, &desired, NodeEdit::Replace(&broken.external_id)))
        .await
        .unwrap();
    assert!(provisioner.list_nodes(&desired).await.unwrap().unwrap().iter().all(|node| node.ready));
    let master = nodes.iter().find(|node| node.master).unwrap();
    let error =
        provisioner.edit_nodes(&heal, &desired, NodeEdit::Replace(&master.external_id)).await.unwrap_err();
    assert_eq!(error.class(), Class::Refused);
}

#[tokio::test]
async fn next_upgrade_drops_images_of_removed_nodes() {
    let cloud = Cloud::new().await;
    let provisioner = cloud.provisioner();
    let desired = desired(1);
    made(&*provisioner, &desired, 1).await.unwrap();
    let to = TemplateSpec { image_id: "next".to_owned(), ..desired.template.clone() };
    let mark = mark(&desired, 1, 2);
    let upgraded = async || {
        let nodes = provisioner.list_nodes(&desired).await.unwrap().unwrap();
        let node = nodes
            .into_iter()
            .find(|node| !node.master && node.image.as_deref() == Some("first"))
            .unwrap()
            .external_id;
        settled(|| {
            provisioner.edit_nodes(&mark, &desired, NodeEdit::Upgrade(&to, std::slice::from_ref(&node)))
        })
        .await
        .unwrap();
        node
    };
    let own = || {
        cloud.backend.look(|world, _| {
            world.cloud.stacks()[&desired.id.to_string()][0].parameters["minion_images"].clone()
        })
    };
    let first = upgraded().await;
    assert_eq!(own(), serde_json::json!({"0": "next"}));
    settled(|| provisioner.edit_nodes(&mark, &desired, NodeEdit::Replace(&first))).await.unwrap();
    upgraded().await;
    assert_eq!(own(), serde_json::json!({"1": "next"}));
}

#[tokio::test]
async fn master_keeps_its_image_if_a_rebuild_would_lose_state() {
    let cloud = Cloud::new().await;
    let provisioner = cloud.provisioner();
    for (number, docker_volume_size) in [(1, None), (2, Some(5))] {
        let mut desired = DesiredCluster { coe: "mesos".to_owned(), ..desired(number) };
        desired.spec.docker_volume_size = docker_volume_size;
        made(&*provisioner, &desired, 1).await.unwrap();
        let to = TemplateSpec { image_id: "next".to_owned(), ..desired.template.clone() };
        let nodes = provisioner.list_nodes(&desired).await.unwrap().unwrap();
        let mark = mark(&desired, 1, 2);
        for node in &nodes {
            let upgraded = settled(|| {
                provisioner.edit_nodes(
                    &mark,
                    &desired,
                    NodeEdit::Upgrade(&to, std::slice::from_ref(&node.external_id)),
                )
            })
            .await;
            let kept = node.master && docker_volume_size.is_none();
            assert_eq!(
                upgraded.err().map(|error| error.class()),
                kept.then_some(Class::Refused),
                "{}",
                node.name
            );
        }
    }
}

#[tokio::test]
async fn a_stack_whose_last_update_failed_is_healed_all_the_same() {
    let cloud = Cloud::new().await;
    let provisioner = cloud.provisioner();
    let mut desired = desired(1);
    made(&*provisioner, &desired, 1).await.unwrap();
    cloud.backend.play(Script { stack_failed: 100, ..Script::default() });
    desired.groups[1].node_count = 3;
    let resize = mark(&desired, 1, 2);
    assert_eq!(settled(|| provisioner.update(&resize, &desired)).await.unwrap_err().class(), Class::Refused);
    cloud.backend.play(Script::default());
    let nodes = provisioner.list_nodes(&desired).await.unwrap().unwrap();
    let broken = nodes.iter().find(|node| !node.master).unwrap().external_id.clone();
    cloud.backend.meddle(|world| world.cloud.fail(&broken));
    let seen = provisioner.list_nodes(&desired).await.unwrap().unwrap();
    assert_eq!(
        seen.iter().filter(|node| !node.ready).map(|node| &node.external_id).collect::<Vec<_>>(),
        [&broken]
    );
    let heal = mark(&desired, 1, 3);
    settled(|| provisioner.edit_nodes(&heal, &desired, NodeEdit::Replace(&broken))).await.unwrap();
    let healed = provisioner.list_nodes(&desired).await.unwrap().unwrap();
    assert!(healed.iter().all(|node| node.ready && node.external_id != broken), "{healed:?}");
}

/// The scripted Heat reports a loopback address, as an edited stack could.
#[tokio::test]
async fn a_stack_with_an_invalid_address_is_not_contacted_but_can_be_deleted() {
    let cloud = Cloud::new().await;
    let region = Some("RegionOne".to_owned());
    let heat = heat::Settings {
        auth_url: cloud.backend.identity(),
        region,
        api_cidr: "10.9.0.0/24".to_owned(),
        ..somewhere()
    };
    let registry = drivers::registry(&Settings { heat: Some(heat), ..Settings::default() }).unwrap();
    let provisioner = registry.provisioner(&desired(1)).unwrap();
    let desired = desired(1);
    let created = made(&*provisioner, &desired, 1).await.unwrap();
    let refused = registry.connect(&desired, &created).map(drop).unwrap_err();
    assert!(refused.to_string().contains("the stack's api_address \"tcp://127.0.0.1:"), "{refused}");
    let mark = mark(&desired, 1, 2);
    settled(|| provisioner.delete(&mark, &desired)).await.unwrap();
    assert_eq!(cloud.stacks(&desired), (1, 0));
}

#[test]
fn invalid_settings_are_named() {
    let said = |settings: &Settings| drivers::registry(settings).unwrap_err().to_string();
    let local = said(&Settings { local: Some("docker.sock".to_owned()), ..Settings::default() });
    assert!(local.starts_with("drivers.docker.endpoint: "), "{local}");
    let heat = heat::Settings {
        authorities: Some(b"-----BEGIN CERTIFICATE-----\n!\n-----END CERTIFICATE-----\n".to_vec()),
        ..somewhere()
    };
    let heat = said(&Settings { heat: Some(heat), ..Settings::default() });
    assert!(heat.starts_with("drivers.heat: "), "{heat}");
}

#[tokio::test]
async fn unreachable_cloud_is_reported() {
    let registry = drivers::registry(&Settings { heat: Some(somewhere()), ..Settings::default() }).unwrap();
    let error = registry.provisioner(&desired(1)).unwrap().look(&desired(1)).await.unwrap_err();
    assert_eq!(error.class(), Class::Broken);
}

#[tokio::test]
async fn a_removal_never_takes_a_group_below_its_size() {
    let cloud = Cloud::new().await;
    let provisioner = cloud.provisioner();
    let desired = desired(90);
    made(&*provisioner, &desired, 1).await.unwrap();
    let workers = async || {
        let nodes = provisioner.list_nodes(&desired).await.unwrap().unwrap().into_iter();
        nodes.filter(|node| !node.master).map(|node| node.external_id).collect::<Vec<_>>()
    };
    let before = workers().await;
    let mark = mark(&desired, 2, 2);
    settled(|| provisioner.edit_nodes(&mark, &desired, NodeEdit::Remove(&before[..1]))).await.unwrap();
    let after = workers().await;
    assert!(
        after.len() == before.len()
            && !after.contains(&before[0])
            && before[1..].iter().all(|node| after.contains(node)),
        "{after:?}"
    );
}

#[tokio::test]
async fn servers_are_deleted_in_nova_before_heat_removes_them() {
    let cloud = Cloud::new().await;
    let provisioner = cloud.provisioner();
    let desired = desired(1);
    made(&*provisioner, &desired, 1).await.unwrap();
    let worker = provisioner.list_nodes(&desired).await.unwrap().unwrap().pop().unwrap().external_id;
    let state = || {
        cloud.backend.look(|world, _| {
            (world.cloud.deleted_servers.len(), world.cloud.stacks()[&desired.id.to_string()][0].status())
        })
    };
    let replace = mark(&desired, 1, 2);
    let delete = mark(&desired, 1, 3);
    provisioner.edit_nodes(&replace, &desired, NodeEdit::Replace(&worker)).await.unwrap();
    assert_eq!(state(), (1, "CREATE_COMPLETE".to_owned()));
    let nodes = provisioner.list_nodes(&desired).await.unwrap().unwrap();
    assert!(
        nodes.iter().all(|node| node.ready == (node.external_id != worker)),
        "a node without a server is not ready: {nodes:?}"
    );
    settled(|| provisioner.edit_nodes(&replace, &desired, NodeEdit::Replace(&worker))).await.unwrap();
    provisioner.delete(&delete, &desired).await.unwrap();
    assert_eq!(state(), (4, "UPDATE_COMPLETE".to_owned()));
    settled(|| provisioner.delete(&delete, &desired)).await.unwrap();
}

#[tokio::test]
async fn a_retired_flavor_is_an_obstacle_until_its_group_is_emptied() {
    let cloud = Cloud::new().await;
    let provisioner = cloud.provisioner();
    let mut desired = desired(1);
    let flavor_id = Some("gpu.large".to_owned());
    desired.groups.push(NodeGroup {
        serial: 7,
        name: "gpu".to_owned(),
        node_count: 1,
        flavor_id,
        ..NodeGroup::default()
    });
    made(&*provisioner, &desired, 1).await.unwrap();
    assert_eq!(provisioner.obstacles(&desired).await.unwrap(), []);
    cloud.backend.meddle(|world| world.cloud.retired_flavors.insert("gpu.large".to_owned()));
    let found = provisioner.obstacles(&desired).await.unwrap();
    assert!(
        found.len() == 1
            && found[0].group.as_deref() == Some("gpu")
            && found[0].reason.contains("nodegroup delete"),
        "{found:?}"
    );
    desired.groups[2].node_count = 0;
    desired.groups[2].status = Status::DeleteInProgress.into();
    let removal = mark(&desired, 1, 2);
    let node = [provisioner.list_nodes(&desired).await.unwrap().unwrap().pop().unwrap().external_id];
    settled(|| provisioner.edit_nodes(&removal, &desired, NodeEdit::Remove(&node))).await.unwrap();
    assert_eq!(provisioner.obstacles(&desired).await.unwrap(), []);
}

#[tokio::test]
async fn a_deletion_that_interrupts_an_update_deletes_the_servers_too() {
    let cloud = Cloud::new().await;
    let provisioner = cloud.provisioner();
    let mut desired = desired(1);
    made(&*provisioner, &desired, 1).await.unwrap();
    let hour = Duration::from_secs(3600);
    cloud.backend.play(Script { stack: (hour, hour), ..Script::default() });
    desired.groups[1].node_count = 3;
    provisioner.update(&mark(&desired, 1, 2), &desired).await.unwrap();
    for deleted in [0, 3] {
        provisioner.delete(&mark(&desired, 1, 3), &desired).await.unwrap();
        assert_eq!(cloud.backend.look(|world, _| world.cloud.deleted_servers.len()), deleted);
    }
}

#[tokio::test]
async fn a_failed_api_load_balancer_is_deleted_with_its_parts_before_the_stack() {
    let cloud = Cloud { backend: Backend::start_cloud().await.unwrap() };
    let mut cluster = desired(1);
    let provisioner = cloud.provisioner();
    made(&*provisioner, &cluster, 1).await.unwrap();
    cluster.spec.master_lb_enabled = true;
    for (id, of) in [("own", cluster.id), ("foreign", desired(2).id)] {
        let description = format!("API of the cluster {of}");
        let balancer = serde_json::json!({
            "id": id,
            "description": description,
            "provisioning_status": "ERROR",
            "pools": [{"id": id}],
        });
        cloud.backend.cloud(|cloud| cloud.resources.all("loadbalancers").push(balancer));
    }
    let mark = mark(&cluster, 1, 2);
    assert!(matches!(provisioner.delete(&mark, &cluster).await, Ok(Progress::Working { .. })));
    assert_eq!(provisioner.look(&cluster).await.unwrap().unwrap().phase, Phase::Ready);
    settled(|| provisioner.delete(&mark, &cluster)).await.unwrap();
    let exists = |id| cloud.backend.cloud(|cloud| cloud.resources.find("loadbalancers", id).is_some());
    assert_eq!((["own", "foreign"].map(exists), cloud.stacks(&cluster).1), ([false, true], 0));
}
