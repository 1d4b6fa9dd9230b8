//! Changes and restores on the fake cloud, each compared with its plan. Calls to etcd need a real cluster,
//! and are the campaign's.

use std::collections::BTreeMap;

use drivers_core::{DesiredCluster, NodeEdit};
use drivers_openstack::OpenStackCapabilities;
use model::{
    cluster::Cluster,
    driver::Capabilities as _,
    operation::RestoreTarget,
    operation::{Kind, Machine, Operation, Rollout},
    plan::Records,
    snapshot::{Contents, Snapshot},
};
use serde_json::json;

use super::world::{World, group, setting};

fn with_records<T>(desired: &DesiredCluster, work: impl FnOnce(Records<'_>) -> T) -> T {
    let cluster = Cluster { coe: desired.coe.clone(), wanted: desired.spec.clone(), ..Cluster::default() };
    work(Records { cluster: &cluster, template: &desired.template, groups: &desired.groups })
}

pub(super) fn label(desired: &mut DesiredCluster, name: &str, value: &str) {
    desired.spec.labels.insert(name.to_owned(), value.to_owned());
}

impl World {
    fn outdated(&self, after: &DesiredCluster) -> Result<Vec<Machine>, String> {
        with_records(&self.desired, |before| {
            with_records(after, |after| {
                OpenStackCapabilities.outdated(before, after, &self.rows(), &[], model::version::VERSION)
            })
        })
    }

    /// The names of the nodes that `edit` would replace or remove, or the refusal.
    pub(super) fn affected(&self, edit: impl FnOnce(&mut DesiredCluster)) -> String {
        let mut after = self.desired.clone();
        edit(&mut after);
        self.outdated(&after).map_or_else(
            |error| error,
            |nodes| Vec::from_iter(nodes.into_iter().map(|node| node.name)).join(" "),
        )
    }

    /// Returns the names of the nodes that an operation would delete, and of those that it would create.
    fn plan(&self, operation: &Operation, snapshot: Option<&Snapshot>) -> [Vec<String>; 2] {
        let plan = with_records(&self.desired, |after| {
            OpenStackCapabilities.plan(after, operation, snapshot, &self.rows())
        })
        .unwrap()
        .unwrap();
        let mut names =
            [plan.iter().filter_map(|change| Some(change.old.clone()?.name)).collect(), Vec::new()];
        names[1].extend(plan.into_iter().filter_map(|change| Some(change.new?.name)));
        names.iter_mut().for_each(|names: &mut Vec<String>| names.sort());
        names
    }

    async fn difference(&self, before: &BTreeMap<String, String>) -> [Vec<String>; 2] {
        let after = self.nodes().await;
        let only_in = |one: &BTreeMap<String, String>, other: &BTreeMap<String, String>| {
            let mut names = Vec::from_iter(
                one.iter()
                    .filter(|(name, id)| other.get(*name) != Some(id))
                    .map(|(name, _)| name.replace('!', "")),
            );
            names.sort();
            names
        };
        [only_in(before, &after), only_in(&after, before)]
    }

    /// Makes a change as the conductor does, and checks its plan. After a failure, the spec is the earlier
    /// one.
    pub(super) async fn change(&mut self, edit: impl FnOnce(&mut DesiredCluster)) -> Result<(), String> {
        let stored = self.desired.clone();
        let before = self.nodes().await;
        let mut after = self.desired.clone();
        edit(&mut after);
        let nodes = self.outdated(&after)?;
        self.desired = after;
        let roll = Some(Rollout::new(1, nodes.clone()));
        let operation = Operation { kind: Kind::ClusterChange.into(), roll, ..Operation::default() };
        let plan = self.plan(&operation, None);
        let planned = with_records(&self.desired, |after| {
            OpenStackCapabilities.plan(after, &operation, None, &self.rows())
        })
        .unwrap()
        .unwrap();
        for batch in nodes.into_iter().map(|node| [node.external_id]) {
            let mut result = self
                .run(async |driver, mark, desired| {
                    driver.edit_nodes(mark, desired, NodeEdit::AddSuccessors(&batch)).await
                })
                .await;
            if result.is_ok() {
                result = self
                    .run(async |driver, mark, desired| {
                        driver.edit_nodes(mark, desired, NodeEdit::Retire(&batch)).await
                    })
                    .await;
            }
            result.inspect_err(|_| self.desired = stored.clone())?;
        }
        self.update().await?;
        assert_eq!(self.difference(&before).await, plan);
        let nodes = self.nodes().await;
        for new in planned.into_iter().filter_map(|change| change.new) {
            let server =
                self.list("servers").into_iter().find(|server| server["id"] == nodes[&new.name]).unwrap();
            assert_eq!(server["availability_zone"].as_str(), new.zone.as_deref(), "{}", new.name);
        }
        assert_eq!(self.outdated(&self.desired.clone()), Ok(Vec::new()));
        Ok(())
    }
}

async fn created(masters: u32, workers: u32) -> World {
    let mut world = World::new(masters, workers).await;
    world.desired.spec.master_lb_enabled = true;
    world.backend.cloud(|cloud| cloud.resources.add("flavors", json!({"name": "large", "disk": 5})));
    world.create().await.unwrap();
    world
}

#[tokio::test]
async fn an_only_master_stays_if_the_type_of_its_next_boot_volume_has_no_quota() {
    let mut world = World::new(1, 0).await;
    world.desired.spec.docker_volume_size = Some(5);
    label(&mut world.desired, "boot_volume_size", "5");
    world.create().await.unwrap();
    let servers = world.list("servers");
    world.backend.cloud(|cloud| cloud.quotas.insert("gigabytes_fast", 4));
    let refusal = world.change(|after| label(after, "boot_volume_type", "fast")).await.unwrap_err();
    assert!(refusal.contains("5 gigabytes of the type fast (4 available)"), "{refusal}");
    assert_eq!(world.list("servers"), servers);
}

#[tokio::test]
async fn a_setting_replaces_exactly_the_nodes_that_boot_with_it() {
    let mut world = created(3, 1).await;
    world.desired.groups.push(group(3, "pool", 1));
    world.update().await.unwrap();
    let masters = "master-000000 master-000001 master-000002";
    let pool = "minion-3-000000";
    for (name, value, nodes) in [
        ("kubelet_options", "--v=2", format!("{masters} minion-000000 {pool}")),
        ("boot_volume_size", "5", format!("{masters} minion-000000")),
        ("audit_log_enabled", "true", masters.to_owned()),
        ("metrics_server_enabled", "true", String::new()),
        ("cloud_provider_enabled", "false", String::new()),
        ("maintenance_window", "02:00-04:00", String::new()),
    ] {
        assert_eq!(world.affected(|after| label(after, name, value)), nodes, "{name}");
    }
    assert_eq!(world.affected(|after| after.groups[2].image_id = Some("next".to_owned())), pool);
    for (name, value, refusal) in [
        ("cloud_provider_enabled", "true", "cannot be changed"),
        ("service_cluster_ip_range", "10.9.0.0/16", "cannot be changed"),
        ("kubecontroller_options", "--node-cidr-mask-size=25", "cannot be changed"),
        ("kube_tag", "v1.34.3", "upgrade the cluster"),
        ("maintenance_window", "at night", "must be"),
        ("etcd_snapshot_interval", "1", "must be"),
        ("kubelet_options", "v", "must be"),
    ] {
        assert!(world.affected(|after| label(after, name, value)).contains(refusal), "{name}");
    }
    world.desired.spec.enabled_by_default = vec!["cloud_provider_enabled".to_owned()];
    assert!(
        world.affected(|after| label(after, "cloud_provider_enabled", "false")).contains("cannot be changed")
    );
    assert_eq!(world.affected(|after| label(after, "cloud_provider_enabled", "true")), "");
    world.desired.spec.enabled_by_default.clear();
    assert_eq!(world.affected(|after| after.groups[0].node_count = 1), "master-000002 master-000001");
    let both = world.affected(|after| {
        (after.groups[0].node_count, after.spec.master_flavor_id) = (5, Some("large".to_owned()))
    });
    assert!(both.contains("two changes"), "{both}");

    world.change(|after| label(after, "kubelet_options", "--v=7")).await.unwrap();
    let relabel = |after: &mut DesiredCluster| {
        drop(after.groups[2].node_labels.insert("tier".to_owned(), "web".to_owned()))
    };
    assert_eq!(world.affected(relabel), "", "node labels change in place");
    let with_flavor = |after: &mut DesiredCluster| {
        relabel(after);
        after.groups[2].flavor_id = Some("large".to_owned());
    };
    world.change(with_flavor).await.unwrap();
    assert!(
        world.scripts.last().is_some_and(
            |script| script.contains("tier=web") && script.contains(r#"{"name":"v","value":"7"}"#)
        )
    );
    world.delete().await;
}

#[tokio::test]
async fn a_failed_change_costs_no_running_node_and_is_undone_by_the_stored_spec() {
    let mut world = created(1, 3).await;
    world.broken = vec!["minion-4"];
    assert!(
        world
            .change(|after| after.spec.flavor_id = Some("large".to_owned()))
            .await
            .unwrap_err()
            .contains("no kubelet")
    );
    assert_eq!(world.names().await, "!minion-000004 master-000000 minion-000001 minion-000002 minion-000003");
    assert_eq!(world.affected(|_| {}), "minion-000003");
    world.change(|_| {}).await.unwrap();
    assert_eq!(world.names().await, "master-000000 minion-000001 minion-000002 minion-000005");

    assert!(
        world
            .affected(|after| after.spec.master_flavor_id = Some("large".to_owned()))
            .contains("without losing the cluster's state")
    );
    world.change(|after| after.groups[0].node_count = 3).await.unwrap();
    world.change(|after| after.spec.master_flavor_id = Some("large".to_owned())).await.unwrap();
    assert_eq!(setting(world.scripts.last().unwrap(), "START"), "join");
}

#[tokio::test]
async fn a_restore_starts_one_master_from_the_snapshot_and_replaces_the_workers_that_it_lacks() {
    let mut world = created(3, 2).await;
    let contents =
        Contents { nodes: json!({"master": 3, "minion": 1}).to_string().into_bytes(), ..Contents::default() };
    let snapshot = Snapshot { attempts: 1, contents: Some(contents.clone()), ..Snapshot::default() };
    let before = world.nodes().await;
    let address = world.driver.look(&world.desired).await.unwrap().unwrap().api_address;
    let plan = {
        world.plan(&Operation { kind: Kind::ClusterRestore.into(), ..Operation::default() }, Some(&snapshot))
    };
    let unreadable = Snapshot { contents: Some(Contents { parts: 1, ..contents }), ..snapshot.clone() };
    world
        .run(async |driver, mark, desired| {
            driver
                .snapshots()
                .unwrap()
                .restore(mark, desired, RestoreTarget { snapshot: &unreadable, zone: None })
                .await
        })
        .await
        .unwrap_err();
    assert_eq!(world.nodes().await, before);

    world.scripts = Vec::new();
    world.broken = vec!["master-0"];
    world
        .run(async |driver, mark, desired| {
            driver
                .snapshots()
                .unwrap()
                .restore(mark, desired, RestoreTarget { snapshot: &snapshot, zone: None })
                .await
        })
        .await
        .unwrap_err();
    assert_eq!(
        (&world.nodes().await["minion-000001"], world.scripts.len()),
        (&before["minion-000001"], 1),
        "a failure costs no worker"
    );
    world.scripts = Vec::new();
    world.broken = Vec::new();
    world
        .run(async |driver, mark, desired| {
            driver
                .snapshots()
                .unwrap()
                .restore(mark, desired, RestoreTarget { snapshot: &snapshot, zone: None })
                .await
        })
        .await
        .unwrap();
    assert_eq!(world.difference(&before).await, plan);
    let starts = Vec::from_iter(world.scripts.iter().map(|script| setting(script, "START")));
    assert_eq!(
        (starts, world.nodes().await["minion-000000"].clone()),
        (vec!["snapshot", "join", "join", "join"], before["minion-000000"].clone())
    );
    assert_eq!(world.driver.look(&world.desired).await.unwrap().unwrap().api_address, address);
    world.delete().await;
}

#[tokio::test]
async fn another_order_of_the_mirrors_replaces_no_node() {
    let mut world =
        World::labelled(1, 1, "registry_mirrors=a.io=https://a.example,b.io=https://b.example").await;
    world.create().await.unwrap();
    let affected = |mirrors| world.affected(|after| label(after, "registry_mirrors", mirrors));
    assert_eq!(affected("b.io=https://b.example a.io=https://a.example"), "");
    assert_ne!(affected("a.io=https://a.example"), "");
}
