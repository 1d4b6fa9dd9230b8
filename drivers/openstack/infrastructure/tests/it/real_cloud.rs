//! One life cycle on real Nova, Neutron, Cinder and Octavia
//! (`cargo xtask openstack up neutron glance nova cinder octavia`).

use std::{sync::Arc, time::Duration};

use infrastructure::{Cache, Change, Ledger, Reconciler, Report, Role, Spec, Stage, State};
use openstack_client::{
    Collection, Credentials, DomainRef, HttpTransport, Limits, Scope, Secret, Session, User, glance, neutron,
    nova,
};
use tokio::time::{Instant, sleep};

use crate::sample::{CLUSTER, Member, add_node, id, spec, volume};

fn session() -> Option<Session> {
    let url = std::env::var("JEROBOAM_TEST_OPENSTACK").ok()?;
    let password = std::env::var("JEROBOAM_TEST_OPENSTACK_PASSWORD").ok()?;
    let domain = || DomainRef::Name("Default".to_owned());
    let user = User::Name { name: "other".to_owned(), domain: domain() };
    let scope = Scope::ProjectNamed { name: "other".to_owned(), domain: domain() };
    let transport =
        HttpTransport::new(Limits { whole: Duration::from_secs(60), ..Limits::default() }, None).unwrap();
    Some(Session::new(
        &url,
        Credentials::Password { user, password: Secret::new(&password), scope },
        Arc::new(transport),
    ))
}

async fn settle(session: &Session, owner: &Member, spec: Option<&Spec>) -> Report {
    let end = Instant::now() + Duration::from_secs(300);
    let mut cache = Cache::default();
    loop {
        let report =
            Reconciler::new(session, CLUSTER).pass(owner, spec, &owner.ledger(), &mut cache).await.unwrap();
        assert!(Instant::now() < end, "not settled: {report:#?}");
        if report.is_settled() {
            return report;
        }
        report.problems.iter().for_each(|problem| println!("{problem}"));
        sleep(Duration::from_millis(if report.progressed { 0 } else { 1000 })).await;
    }
}

/// The ledger of an owner that has lost the response to every create request.
fn without_ids(ledger: &Ledger) -> Ledger {
    let mut lost = Ledger::default();
    for serial in 0..ledger.next_serial() {
        let entry = ledger.entry(serial).unwrap();
        lost.apply(
            entry.intended_ms,
            &[Change::Intend { serial, role: entry.role.clone(), uses: entry.uses.clone() }],
        )
        .unwrap();
    }
    lost
}

#[tokio::test]
async fn a_cluster_is_created_found_by_its_marks_repaired_resized_and_deleted() {
    let Some(session) = session() else {
        return println!(
            "SKIPPED: no cloud (JEROBOAM_TEST_OPENSTACK); `cargo xtask openstack up` starts one"
        );
    };
    let owner = Member::first();
    let mut spec = spec(2);
    let flavor = nova::flavor(&session, "m1.small").await.unwrap().unwrap().id;
    let image = glance::images(&session, "atomic").await.unwrap().remove(0).id;
    spec.external_network = neutron::external_networks(&session, "public").await.unwrap().remove(0).id;
    if let Err(error @ openstack_client::Error::NoEndpoint { .. }) =
        Collection::BALANCERS.list(&session, &[]).await
    {
        println!("SKIPPED: {error}");
        spec.balancer = None;
    }
    add_node(&mut spec, "worker", 0).data_volume = volume();
    let complete = |spec: &mut Spec| {
        spec.nodes
            .values_mut()
            .for_each(|node| (node.image, node.flavor.id) = (image.clone(), flavor.clone()))
    };
    complete(&mut spec);

    let mut too_large = spec.clone();
    add_node(&mut too_large, "worker", 0).flavor.cores = 100_000;
    add_node(&mut too_large, "worker", 0).data_volume.as_mut().unwrap().size_gb = 1_000_000;
    too_large.rules = vec![spec.rules[0].clone(); 10_000];
    let refusal = settle(&session, &owner, Some(&too_large)).await.problems.remove(0).message;
    assert!(
        ["security group rules", "cores", "GiB of volumes"].iter().all(|unit| refusal.contains(unit)),
        "{refusal}"
    );

    let created = settle(&session, &owner, Some(&spec)).await;
    assert_eq!(created.problems, []);
    assert!(
        created.nodes.values().all(|node| node.stage == Stage::Running && node.addresses.floating.is_some()),
        "{created:#?}"
    );
    assert_eq!(created.balancer.floating.is_some(), spec.balancer.is_some());

    let ledger = owner.ledger();
    owner.log.lock().unwrap().ledger = without_ids(&ledger);
    assert_eq!(settle(&session, &owner, Some(&spec)).await, created);
    assert!(owner.ledger().entries().map(|entry| &entry.id).eq(ledger.entries().map(|entry| &entry.id)));

    let address = ledger.live(&Role::Address(id("worker", 0))).unwrap().id.clone().unwrap();
    Collection::FLOATING_IPS
        .put(&session, &address, "", &serde_json::json!({"floatingip": {"port_id": null}}))
        .await
        .unwrap();
    spec.rules[0].ports = Some((8443, 8443));
    spec.nodes.remove(&id("master", 0));
    add_node(&mut spec, "master", 1);
    complete(&mut spec);
    assert_eq!(settle(&session, &owner, Some(&spec)).await.problems, []);
    assert!(
        Collection::FLOATING_IPS.show(&session, &address, "").await.unwrap().unwrap()["port_id"].is_string()
    );
    assert!(owner.ledger().entries().all(|entry| entry.state == State::Ready));

    assert_eq!(settle(&session, &owner, None).await.problems, []);
    let all = [
        Collection::NETWORKS,
        Collection::ROUTERS,
        Collection::SECURITY_GROUPS,
        Collection::PORTS,
        Collection::FLOATING_IPS,
    ];
    for collection in
        all.into_iter().chain([Collection::SERVERS, Collection::SERVER_GROUPS, Collection::VOLUMES])
    {
        let left = collection.list(&session, &[]).await.unwrap();
        assert!(left.iter().all(|resource| !resource.to_string().contains(CLUSTER)), "{left:#?}");
    }
}
