//! The driver `openstack` on the fake cloud. The crate `infrastructure` tests the cloud's faults, and
//! `tests/machines` boots real nodes.
#![expect(clippy::unwrap_used, clippy::panic, reason = "tests")]

mod access;
mod adopted_servers;
mod adopted_stack;
mod changes;
mod clouds;
mod encryption;
mod fake;
mod kubelet_tls;
mod layers;
mod lived_in;
mod networks;
mod rotation;
mod scaling;
mod stored;
mod token_webhook;
mod world;
mod zones;

use drivers_core::{Mark, NodeEdit};
use model::{
    peer::join::{JoinOutcome, JoinRequest},
    template::TemplateSpec,
};
use serde_json::json;

use self::{
    fake::{request, user_data},
    world::{World, group, setting},
};

fn next() -> TemplateSpec {
    TemplateSpec { image_id: "next".to_owned(), ..TemplateSpec::default() }
}

async fn upgrade(world: &mut World, to: &TemplateSpec, name: &str) -> Result<(), String> {
    let nodes = [world.nodes().await[name].clone()];
    world
        .run(async |driver, mark, desired| {
            driver.edit_nodes(mark, desired, NodeEdit::Surge(to, &nodes)).await
        })
        .await?;
    world
        .run(async |driver, mark, desired| {
            driver.edit_nodes(mark, desired, NodeEdit::Upgrade(to, &nodes)).await
        })
        .await
}

async fn replace(world: &mut World, name: &str) -> Result<(), String> {
    let node = world.nodes().await[name].clone();
    world
        .run(async |driver, mark, desired| driver.edit_nodes(mark, desired, NodeEdit::Replace(&node)).await)
        .await
}

/// Makes the calls of a creation until the servers run, without their nodes.
async fn start_servers(world: &World) {
    let mark = Mark { cluster: world.desired.id, epoch: 1, operation: uuid::Uuid::from_u128(1).into() };
    for _ in 0..12 {
        world.driver.create(&mark, &world.desired).await.unwrap();
    }
}

#[tokio::test]
async fn masters_boot_one_at_a_time_and_only_they_get_keys() {
    let mut world = World::new(3, 2).await;
    let provisioned = world.create().await.unwrap();
    let vip = &world.list("loadbalancers")[0]["vip_port_id"];
    let floating = world.list("floatingips").into_iter().find(|address| address["port_id"] == *vip).unwrap();
    assert_eq!(
        provisioned.api_address,
        Some(format!("https://{}:6443", floating["floating_ip_address"].as_str().unwrap()))
    );
    let (masters, workers): (Vec<_>, Vec<_>) =
        world.scripts.iter().partition(|script| setting(script, "PREFIX") == "master");
    let starts: Vec<_> =
        masters.iter().map(|script| (setting(script, "NUMBER"), setting(script, "START"))).collect();
    assert_eq!(starts, [("0", "init"), ("1", "join"), ("2", "join")]);
    assert!(world.scripts.iter().all(|script| script.contains("hold serving.pem")));
    assert!(masters.iter().all(|script| script.matches("BEGIN PRIVATE KEY").count() == 5));
    assert!(
        workers.len() == 2
            && workers
                .iter()
                .all(|script| script.matches("BEGIN PRIVATE KEY").count() == 2
                    && script.contains("hold node.key"))
    );
    let stored = Vec::from_iter(
        world
            .store
            .log()
            .rows
            .values()
            .map(|row| format!("{} {}", row.name, String::from_utf8_lossy(&row.value))),
    );
    for text in world.list("servers").iter().map(user_data).chain(stored) {
        assert!(!text.contains("PRIVATE KEY") && !text.starts_with("token/"), "{text}");
    }
    world.backend.cloud(|cloud| cloud.faults.take_requests());
    assert_eq!(world.names().await, "master-000000 master-000001 master-000002 minion-000000 minion-000001");
    assert_eq!(world.driver.look(&world.desired).await, Ok(Some(provisioned)));
    assert!(world.backend.cloud(|cloud| cloud.faults.take_requests()).is_empty(), "a poll calls the cloud");

    let description = format!("Kubernetes external service default/web from cluster {}", world.desired.id);
    world.backend.cloud(|cloud| {
        cloud
            .resources
            .add("loadbalancers", json!({"description": description, "provisioning_status": "ACTIVE"}))
    });
    world.delete().await;
}

#[tokio::test]
async fn every_master_gets_the_flags_and_files_for_oidc_and_the_audit_log() {
    let mut world = World::new(3, 1).await;
    let labels = [
        ("oidc_issuer_url", "https://id.example"),
        ("oidc_client_id", "kubectl"),
        ("audit_log_enabled", "true"),
    ];
    world.desired.spec.labels.extend(labels.map(|(name, value)| (name.to_owned(), value.to_owned())));
    world.create().await.unwrap();
    assert_eq!(world.scripts.len(), 4);
    for script in &world.scripts {
        let is_master = setting(script, "PREFIX") == "master";
        assert_eq!(script.contains("hold audit-policy.yaml"), is_master);
        // Once for the first master's own start, and once for the configuration that the others start from.
        for part in [
            r#""value":"https://id.example""#,
            r#""hostPath":"/var/log/kubernetes/audit""#,
            r#""hostPath":"/etc/jeroboam/cloud.crt""#,
        ] {
            assert_eq!(script.matches(part).count(), if is_master { 2 } else { 0 }, "{part}");
        }
    }
}

#[tokio::test]
async fn a_token_serves_one_node_until_it_has_booted() {
    let world = World::new(1, 1).await;
    start_servers(&world).await;
    let [first, second] = [0, 1].map(|index| request(&world.list("servers")[index]));
    let outcome = async |request: &JoinRequest| world.join(request).await.unwrap().outcome();
    let assert_denied = async |request: JoinRequest| {
        let index = world.store.log().index;
        assert_eq!(
            (outcome(&request).await, world.store.log().index),
            (JoinOutcome::Denied, index),
            "{request:?}"
        );
    };
    let success = JoinRequest { succeeded: Some(true), ..first.clone() };
    assert_denied(JoinRequest { token: first.token[..63].to_owned(), ..first.clone() }).await;
    assert_denied(JoinRequest { token: String::new(), ..first.clone() }).await;
    assert_denied(success.clone()).await;
    assert_eq!([outcome(&first).await, outcome(&first).await], [JoinOutcome::Script; 2]);
    assert_denied(JoinRequest { claim: "thief".to_owned(), ..first.clone() }).await;
    assert_denied(JoinRequest { claim: "thief".to_owned(), ..success.clone() }).await;
    assert_eq!([outcome(&success).await, outcome(&success).await], [JoinOutcome::Noted; 2]);
    assert_denied(first.clone()).await;
    assert_denied(JoinRequest { succeeded: Some(false), ..first }).await;
    world.store.log().now_ms += 2 * 3_600_000;
    assert_denied(second).await;
}

#[tokio::test]
async fn a_node_that_cannot_boot_gives_its_cause() {
    let mut world = World::new(1, 0).await;
    world.desired.spec.labels.insert("kube_tag".to_owned(), "v1.33.4".to_owned());
    start_servers(&world).await;
    let asked = request(&world.list("servers")[0]);
    for (version, cause) in [
        ("", "lacks kubeadm"),
        ("v1.30.9", "lacks kubeadm"),
        ("v1.34.3", "kube_tag is v1.33.4, but the image has Kubernetes v1.34.3"),
    ] {
        let response =
            world.join(&JoinRequest { kubeadm_version: version.to_owned(), ..asked.clone() }).await.unwrap();
        assert!(
            response.outcome() == JoinOutcome::Unfit && response.text.contains(cause),
            "{}",
            response.text
        );
    }
    assert!(world.create().await.unwrap_err().starts_with("master-000000: the label kube_tag"));

    let mut world = World::new(1, 1).await;
    world.nodes_join = false;
    // The master starts a pass earlier, so its deadline would pass alone.
    start_servers(&world).await;
    world.store.log().now_ms += 60_000;
    let reason = world.create().await.unwrap_err();
    assert!(
        reason.starts_with(
            "master-000000, minion-000000: it has not reached https://api.test/v1/join within 60 s"
        ),
        "{reason}"
    );
    // The retry starts over, because the worker may have joined the first master.
    let before = world.ids("servers");
    world.nodes_join = true;
    world.create().await.unwrap();
    assert_eq!(world.names().await, "master-000000 minion-000001");
    assert!(world.ids("servers").len() == 2 && world.ids("servers").iter().all(|id| !before.contains(id)));
}

#[tokio::test]
async fn a_slow_node_names_its_step_and_a_dead_one_fails_within_minutes() {
    let world = World::new(1, 0).await;
    start_servers(&world).await;
    let mark = Mark { cluster: world.desired.id, epoch: 1, operation: uuid::Uuid::from_u128(1).into() };
    let after = async |seconds: u64| {
        world.store.log().now_ms += seconds * 1000;
        world.driver.create(&mark, &world.desired).await.map(drop).map_err(|error| error.to_string())
    };
    let first = request(&world.list("servers")[0]);
    let heartbeat =
        JoinRequest { reason: "kubeadm init".to_owned(), kubeadm_version: String::new(), ..first.clone() };
    let outcome = async |request: &JoinRequest| world.join(request).await.unwrap().outcome();
    assert_eq!(
        [outcome(&heartbeat).await, outcome(&first).await],
        [JoinOutcome::Denied, JoinOutcome::Script]
    );
    // More than the 100 writes that a token has for other requests.
    for _ in 0..110 {
        assert_eq!(after(60).await, Ok(()));
        let index = world.store.log().index;
        assert_eq!([outcome(&heartbeat).await, outcome(&heartbeat).await], [JoinOutcome::Noted; 2]);
        assert_eq!(world.store.log().index, index + 1);
    }
    assert_eq!(world.inventory().nodes[0].reason.as_deref(), Some("waiting for kubeadm init"));
    let pending = world.driver.pending(&world.desired, model::operation::Kind::ClusterCreate).await.unwrap();
    assert_eq!(
        pending.description.unwrap(),
        "waiting for nodes to boot: master-000000 (waiting for kubeadm init)"
    );

    assert_eq!(after(3600).await, Ok(()), "the members were down");
    assert_eq!(after(170).await, Ok(()));
    let reason = after(10).await.unwrap_err();
    assert!(
        reason.starts_with(
            "master-000000: it has stopped reporting during its boot, while waiting for kubeadm init"
        ),
        "{reason}"
    );
    let index = world.store.log().index;
    assert_eq!((outcome(&heartbeat).await, world.store.log().index), (JoinOutcome::Noted, index));
    assert_eq!(outcome(&JoinRequest { succeeded: Some(true), ..first }).await, JoinOutcome::Noted);
    assert_eq!(world.names().await, "master-000000");
}

#[tokio::test]
async fn a_failed_group_or_node_affects_no_other() {
    let mut world = World::new(1, 1).await;
    world.create().await.unwrap();
    world.backend.cloud(|cloud| cloud.quotas.insert("servers", 5));
    world.desired.groups.push(group(3, "large", 9));
    world.desired.groups[1].node_count = 3;
    world.broken = vec!["minion-1"];
    let reason = world.update().await.unwrap_err();
    assert!(reason.contains("minion-000001: no kubelet") && reason.contains("needs 9 instances"), "{reason}");
    assert!(
        world.names().await.ends_with("master-000000 minion-000000 minion-000002"),
        "{}",
        world.names().await
    );

    // The conductor leaves each group at the size that it has reached. The flavor of the empty one is no
    // longer needed.
    let before = world.nodes().await;
    world.desired.groups[2].node_count = 0;
    world.desired.groups[2].flavor_id = Some("retired".to_owned());
    world.update().await.unwrap();
    assert_eq!(world.names().await, "master-000000 minion-000000 minion-000002 minion-000003");
    assert_eq!(
        (&world.nodes().await["minion-000002"], world.list("servers").len()),
        (&before["minion-000002"], 4)
    );
    world.delete().await;
}

#[tokio::test]
async fn an_only_master_keeps_its_address_and_volume_through_a_failed_upgrade() {
    let mut world = World::new(1, 0).await;
    world.desired.spec.labels.insert("etcd_volume_size".to_owned(), "1".to_owned());
    let address = world.create().await.unwrap().api_address;
    let kept = |world: &World| ["ports", "floatingips", "volumes"].map(|kind| world.ids(kind));
    let before = kept(&world);
    world.broken = vec!["master"];
    let reason = upgrade(&mut world, &next(), "master-000000").await.unwrap_err();
    assert_eq!(reason, "master-000000: no kubelet; going back has failed too");
    world.broken.clear();
    let back = world.desired.template.clone();
    upgrade(&mut world, &back, "!master-000000").await.unwrap();
    assert_eq!(
        Vec::from_iter(world.scripts.iter().map(|script| setting(script, "START"))),
        ["init", "restore", "restore", "restore"]
    );
    assert_eq!((kept(&world), world.update().await.unwrap().api_address), (before, address));
    world.delete().await;

    let mut world = World::new(1, 0).await;
    world.create().await.unwrap();
    let servers = world.ids("servers");
    assert!(
        upgrade(&mut world, &next(), "master-000000")
            .await
            .unwrap_err()
            .contains("without losing the cluster's state")
    );
    assert!(
        replace(&mut world, "master-000000")
            .await
            .unwrap_err()
            .contains("without losing the cluster's state")
    );
    assert_eq!(world.ids("servers"), servers);
}

#[tokio::test]
async fn a_replaced_master_names_its_predecessors_and_a_failed_one_holds_up_no_worker() {
    let mut world = World::new(3, 1).await;
    world.create().await.unwrap();
    let is_first =
        |script: &&String| (setting(script, "PREFIX"), setting(script, "NUMBER")) == ("master", "0");
    world.broken = vec!["master-0"];
    assert_eq!(replace(&mut world, "master-000000").await, Err("master-000000: no kubelet".to_owned()));
    replace(&mut world, "minion-000000").await.unwrap();
    assert_eq!(world.names().await, "!master-000000 master-000001 master-000002 minion-000001");
    world.broken.clear();
    replace(&mut world, "!master-000000").await.unwrap();
    let [first, second, third] = Vec::from_iter(world.scripts.iter().filter(is_first))[..] else {
        panic!("not three boots")
    };
    assert_eq!((setting(second, "START"), setting(third, "START")), ("join", "join"));
    let predecessors = std::collections::BTreeSet::from_iter(setting(third, "PREDECESSORS").split(' '));
    assert_eq!(predecessors, [setting(first, "ADDRESS"), setting(second, "ADDRESS")].into());
    let members = world.list("loadbalancers")[0]["members"].clone();
    assert!(
        members.as_array().unwrap().len() == 3
            && members.to_string().contains(&format!("\"{}\"", setting(third, "ADDRESS"))),
        "{members}"
    );
}

#[tokio::test]
async fn a_broken_image_costs_no_worker() {
    let mut world = World::new(1, 2).await;
    world.create().await.unwrap();
    world.broken = vec!["minion-2"];
    assert_eq!(
        upgrade(&mut world, &next(), "minion-000000").await,
        Err("minion-000002: no kubelet".to_owned())
    );
    assert_eq!(world.names().await, "!minion-000002 master-000000 minion-000000 minion-000001");
    upgrade(&mut world, &next(), "minion-000000").await.unwrap();
    assert_eq!(
        (world.names().await.as_str(), world.list("servers").len()),
        ("master-000000 minion-000001 minion-000003", 3)
    );
}

#[tokio::test]
async fn a_lost_write_at_any_point_leaves_no_duplicate() {
    for lost in 1.. {
        let mut world = World::new(1, 1).await;
        world.store.log().loses = Some(lost);
        world.create().await.unwrap();
        assert_eq!(
            (world.list("servers").len(), world.list("networks").len(), world.list("floatingips").len()),
            (2, 2, 2),
            "{lost}"
        );
        world.delete().await;
        if world.store.log().index < lost {
            assert!(lost > 15, "{lost}");
            break;
        }
    }
}

#[tokio::test]
async fn a_repair_in_an_operation_restores_rules_and_adds_no_node() {
    let mut world = World::new(1, 1).await;
    world.create().await.unwrap();
    world.desired.groups[1].node_count = 2;
    world.backend.cloud(|cloud| cloud.retain_rules(|rule| rule["port_range_min"] != 6443));
    world.driver.upkeep().unwrap().repair_in_operation(1, &world.desired).await.unwrap();
    let groups = world.list("security_groups");
    let mut rules = groups.iter().filter_map(|group| group["security_group_rules"].as_array()).flatten();
    assert!(rules.any(|rule| rule["port_range_min"] == 6443));
    assert_eq!(world.list("servers").len(), 2);
}

#[tokio::test]
async fn an_idle_cluster_gets_its_rules_back_and_no_node() {
    let mut world = World::new(3, 1).await;
    world.create().await.unwrap();
    world.backend.cloud(|cloud| cloud.quotas.insert("servers", 4));
    world.desired.groups[1].node_count = 2;
    world.update().await.unwrap_err();
    world.backend.cloud(|cloud| {
        cloud.quotas.clear();
        cloud.retain_rules(|rule| rule["port_range_min"] != 6443);
        cloud.resources.all("loadbalancers")[0]["members"] = json!([]);
    });
    let repaired = world.driver.upkeep().unwrap().repair(1, &world.desired).await.unwrap();
    assert!(
        repaired.len() == 2 && repaired.iter().all(|result| result.starts_with("repaired")),
        "{repaired:?}"
    );
    assert_eq!(world.list("loadbalancers")[0]["members"].as_array().unwrap().len(), 3);
    assert_eq!(world.driver.upkeep().unwrap().repair(1, &world.desired).await, Ok(Vec::new()));
    let index = world.store.log().index;
    world.backend.cloud(|cloud| cloud.faults.take_requests());
    assert_eq!(world.driver.upkeep().unwrap().repair(1, &world.desired).await, Ok(Vec::new()));
    let calls = world.backend.cloud(|cloud| cloud.faults.take_requests());
    assert!(calls.len() <= 15, "{calls:?}");
    assert_eq!((world.list("servers").len(), world.store.log().index), (4, index));
}

#[tokio::test]
async fn a_deletion_names_the_persistent_volumes_that_it_keeps() {
    let mut world = World::new(1, 0).await;
    world.create().await.unwrap();
    world.delete().await;
    assert_eq!(world.driver.kept(Default::default(), &world.desired).await, None);
    let volume = |cluster: String| {
        json!({
            "status": "available",
            "size": 1,
            "metadata": {"cinder.csi.openstack.org/cluster": cluster},
        })
    };
    let [own, _] = [world.desired.id.to_string(), "another".to_owned()]
        .map(|id| world.backend.cloud(|cloud| cloud.resources.add("volumes", volume(id))));
    assert_eq!(
        world.driver.kept(Default::default(), &world.desired).await,
        Some(format!("kept the persistent volumes {}", own["id"].as_str().unwrap()))
    );
}

#[tokio::test]
async fn a_deletion_on_request_takes_only_its_own_volumes_that_nothing_uses() {
    let mut world = World::new(1, 0).await;
    world.create().await.unwrap();
    let own = world.desired.id.to_string();
    for (name, cluster, status) in
        [("free", &*own, "available"), ("moved", &own, "in-use"), ("other", "another", "available")]
    {
        let metadata = json!({"cinder.csi.openstack.org/cluster": cluster});
        let volume = json!({"name": name, "status": status, "size": 1, "metadata": metadata});
        world.backend.cloud(|cloud| cloud.resources.add("volumes", volume));
    }
    let listed = world.driver.dependents(&world.desired).await.unwrap().volumes;
    assert_eq!(
        std::collections::BTreeSet::from_iter(listed.iter().map(|volume| &*volume.name)),
        ["free", "moved"].into()
    );
    world.run(async |driver, mark, desired| driver.delete(mark, desired).await).await.unwrap();
    assert_eq!(world.list("volumes").len(), 3, "a deletion alone keeps them");
    world.run(async |driver, _, desired| driver.delete_persistent_volumes(desired).await).await.unwrap();
    let left = world.list("volumes");
    assert_eq!(Vec::from_iter(left.iter().map(|volume| &volume["name"])), ["moved", "other"]);
}

#[tokio::test]
async fn nodes_get_the_proxy_of_the_template_to_which_they_are_upgraded() {
    let mut world = World::new(1, 1).await;
    world.desired.template.https_proxy = Some("http://old.example:3128".to_owned());
    world.create().await.unwrap();
    let nodes = Vec::from_iter(
        world.nodes().await.into_iter().filter(|(name, _)| name.starts_with("minion")).map(|(_, id)| id),
    );
    let mut to = world.desired.template.clone();
    to.https_proxy = Some("http://new.example:3128".to_owned());
    to.image_id = "next".to_owned();
    let surge = async |driver: &dyn drivers_core::Provisioner,
                       mark: &Mark,
                       desired: &drivers_core::DesiredCluster| {
        driver.nodes().unwrap().edit(mark, desired, NodeEdit::Surge(&to, &nodes)).await
    };
    world.run(surge).await.unwrap();
    let newest = user_data(world.list("servers").last().unwrap());
    assert!(newest.contains("new.example") && !newest.contains("old.example"), "{newest}");
}

#[tokio::test]
async fn a_stranger_s_resource_of_the_same_name_stops_no_growth() {
    let mut world = World::labelled(1, 1, "extra_security_groups=monitoring").await;
    let add = |world: &World| {
        world.backend.cloud(|cloud| cloud.resources.add("security_groups", json!({"name": "monitoring"})))
    };
    add(&world);
    world.create().await.unwrap();
    let foreign = add(&world);
    world
        .desired
        .groups
        .iter_mut()
        .filter(|group| group.role == "worker")
        .for_each(|group| group.node_count = 2);
    world.update().await.unwrap();
    assert_eq!(world.list("servers").len(), 3);
    assert!(!json!(world.list("ports")).to_string().contains(foreign["id"].as_str().unwrap()));
}

#[tokio::test]
async fn user_data_has_the_creators_public_key_and_no_proxy_password() {
    let mut world = World::new(1, 0).await;
    world.backend.cloud(|cloud| {
        cloud.add_user("alice", "demo", &["member"]);
        cloud.resources.add(
            "keypairs",
            json!({"name": "hers", "user_id": "alice", "public_key": "ssh-ed25519 AAAA alice"}),
        );
    });
    let user = openstack_client::User::Id("alice".to_owned());
    let scope = openstack_client::Scope::Project("demo".to_owned());
    let credentials = openstack_client::Credentials::Password {
        user,
        password: openstack_client::Secret::new(testkit::backend::cloud::PASSWORD),
        scope,
    };
    let wire = std::sync::Arc::new(
        openstack_client::HttpTransport::new(openstack_client::Limits::default(), None).unwrap(),
    );
    let token = openstack_client::Session::new(&world.backend.identity(), credentials, wire)
        .granted()
        .await
        .unwrap()
        .secret
        .clone();
    let mark = Mark { cluster: world.desired.id, epoch: 1, operation: uuid::Uuid::from_u128(1).into() };
    world.desired.spec.keypair = Some("missing".to_owned());
    assert!(
        world
            .driver
            .credentials()
            .unwrap()
            .trustor(&mark, &world.desired, Some(token.expose()))
            .await
            .unwrap_err()
            .is_final()
    );
    world.desired.spec.keypair = Some("hers".to_owned());
    world.desired.template.https_proxy = Some("http://u:planted@proxy:1".to_owned());
    assert_ne!(
        world
            .driver
            .credentials()
            .unwrap()
            .trustor(&mark, &world.desired, Some(token.expose()))
            .await
            .unwrap()
            .unwrap()
            .expose(),
        token.expose()
    );
    world.create().await.unwrap();
    let text = user_data(&world.list("servers")[0]);
    assert!(
        text.contains("AAAA alice") && !text.contains("planted") && world.scripts[0].contains("planted"),
        "{text}"
    );
}

#[tokio::test]
async fn a_master_stays_if_its_successor_disappears_during_the_drain() {
    let mut world = World::new(3, 0).await;
    world.create().await.unwrap();
    let before = world.nodes().await;
    let servers = world.ids("servers");
    let nodes = [before["master-000000"].clone()];
    let mark = Mark { cluster: world.desired.id, epoch: 1, operation: uuid::Uuid::max().into() };
    world
        .run(async |driver, _, desired| {
            driver.edit_nodes(&mark, desired, NodeEdit::AddSuccessors(&nodes)).await
        })
        .await
        .unwrap();
    let successor = world.ids("servers").into_iter().find(|id| !servers.contains(id)).unwrap();
    world.backend.cloud(|cloud| cloud.destroy("servers", successor.as_str().unwrap()));
    let reason = world
        .run(async |driver, _, desired| driver.edit_nodes(&mark, desired, NodeEdit::Retire(&nodes)).await)
        .await
        .unwrap_err();
    assert!(reason.contains("no longer runs"), "{reason}");
    world.update().await.unwrap();
    assert_eq!((world.nodes().await, world.ids("servers")), (before, servers));
}
