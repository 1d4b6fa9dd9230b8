//! The cluster autoscaler's view of a cluster.

use drivers_openstack::scaling::{self, Group, InstanceState, Resize};
use model::operation::Machine;

use super::world::{World, group};

async fn autoscaled(workers: u32) -> World {
    let mut world = World::new(1, workers).await;
    world.desired.spec.labels.insert("auto_scaling_enabled".to_owned(), "true".to_owned());
    world.desired.groups[1].max_node_count = Some(9);
    world.create().await.unwrap();
    world
}

fn workers(world: &World, leaving: &[Machine]) -> Group {
    scaling::groups(&world.desired.groups, &world.rows(), leaving).unwrap().remove(0)
}

fn resize(node_count: u32, remove: &[&str]) -> Resize {
    Resize { node_count, remove: remove.iter().map(|index| (*index).to_owned()).collect() }
}

#[tokio::test]
async fn an_empty_group_has_a_template_and_the_masters_get_no_trust_for_it() {
    let mut world = autoscaled(0).await;
    assert!(
        world.scripts[0].contains("\ngrpc api.test:9515\n")
            && world.scripts[0].contains(r#""cloudProvider":"externalgrpc""#)
    );
    assert!(
        world.scripts[0].contains("\naddon autoscaler kube-system - grpc ")
            && world.scripts[0].contains("\nTRUST={}\n")
    );
    world.backend.cloud(|cloud| {
        cloud.resources.add("flavors", serde_json::json!({"name": "large", "vcpus": 8, "ram": 2000}))
    });
    for (serial, name, max) in [(3, "large", Some(2)), (4, "retired", Some(2)), (5, "large", None)] {
        let mut further = group(serial, &format!("{name}-{serial}"), 0);
        further.flavor_id = Some(name.to_owned());
        further.max_node_count = max;
        further.node_labels.insert("kubernetes.io/arch".to_owned(), "arm64".to_owned());
        further.labels.insert("node_resources".to_owned(), "nvidia.com/gpu:2".to_owned());
        world.desired.groups.push(further);
    }
    world.desired.spec.label_version = model::VERSION;
    world.update().await.unwrap();
    let [default, large, retired] = &scaling::groups(&world.desired.groups, &world.rows(), &[]).unwrap()[..]
    else {
        panic!("not three")
    };
    assert!(default.instances.is_empty() && default.template.is_some() && retired.template.is_none());
    let template = large.template.clone().unwrap();
    assert_eq!(
        (template.millicores, template.memory_mb, template.pods, template.resources["nvidia.com/gpu"]),
        (8000, 1800, 110, 2)
    );
    assert_eq!(
        [&template.labels["magnum.openstack.org/nodegroup"], &template.labels["kubernetes.io/arch"]],
        ["large-3", "arm64"]
    );
}

#[tokio::test]
async fn deleting_a_failed_or_leaving_node_costs_no_other() {
    let mut world = autoscaled(2).await;
    world.desired.groups[1].node_count = 3;
    let planned = workers(&world, &[]);
    assert_eq!(planned.instances[2].state, InstanceState::Creating);
    assert_eq!(planned.delete(&[planned.instances[2].id.clone()]), Ok(Some(resize(2, &[]))));
    assert_eq!((planned.decrease(1), planned.decrease(2).is_err()), (Ok(resize(2, &[])), true));

    world.broken = vec!["minion-2"];
    world.update().await.unwrap_err();
    let failed = [format!("openstack:///{}", world.nodes().await["!minion-000002"])];
    // While the operation runs, and after the conductor has set the size that it has reached.
    for node_count in [3, 2] {
        world.desired.groups[1].node_count = node_count;
        let group = workers(&world, &[]);
        assert_eq!(
            (group.target_size(), &group.instances[2].state),
            (3, &InstanceState::Failed("no kubelet".to_owned()))
        );
        assert_eq!(group.delete(&failed), Ok(Some(resize(2, &["2"]))));
    }
    let server = world.nodes().await["minion-000001"].clone();
    let running = [format!("openstack:///{server}")];
    let group = workers(&world, &[]);
    assert_eq!((group.delete(&running), group.increase(1)), (Ok(Some(resize(1, &["1"]))), resize(3, &[])));
    assert!(group.delete(&[format!("openstack:///{}", world.nodes().await["master-000000"])]).is_err());
    world.desired.groups[1].node_count = 1;
    assert_eq!(
        workers(&world, &[Machine { external_id: server, ..Machine::default() }]).delete(&running),
        Ok(None)
    );
}
