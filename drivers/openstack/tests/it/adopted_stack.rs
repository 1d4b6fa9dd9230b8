//! A held cluster of one of Magnum's Heat drivers. The sequence tester covers those of Cluster API.

use drivers_openstack::OpenStackCapabilities;
use model::{
    cluster::{
        Cluster,
        adoption::{Adoption, HEAT, Stage},
    },
    driver::Capabilities as _,
    plan::Records,
};
use serde_json::json;
use testkit::backend::Script;

use super::world::World;

const ADDRESS: &str = "https://192.0.2.1:6443";

/// Holds the stacks `extra` and `main`, which have a Service's load balancer. Another cluster has a stack and
/// a load balancer too.
async fn held() -> World {
    let mut world = World::new(1, 1).await;
    let ids = world.backend.cloud(|cloud| {
        for cluster in [world.desired.id.to_string(), "other".to_owned()] {
            let description = format!("Kubernetes external service default/shop from cluster {cluster}");
            cloud.resources.add(
                "loadbalancers",
                json!({"name": cluster, "description": description, "provisioning_status": "ACTIVE"}),
            );
        }
        ["other", "main", "extra"].map(|name| cloud.add_foreign_stack(name))
    });
    let adoption = Some(Box::new(Adoption {
        source: HEAT.to_owned(),
        backend_name: ids[1].clone(),
        ..Adoption::default()
    }));
    let stack = json!({
        "ids": [ids[2], ids[1]],
        "api_address": ADDRESS,
        "master_addresses": ["192.0.2.1"],
        "node_addresses": [],
    });
    let cluster = Cluster { id: world.desired.id, adoption, ..Cluster::default() };
    let records =
        Records { cluster: &cluster, template: &world.desired.template, groups: &world.desired.groups };
    let adopted = OpenStackCapabilities.adopt(records, &json!({"stack": stack}).to_string()).unwrap();
    world.store.log().rows.extend(adopted.rows.into_iter().map(|row| (row.name.clone(), row)));
    world.desired.adoption = cluster.adoption;
    world
}

fn stacks(world: &World) -> String {
    world.backend.cloud(|cloud| {
        Vec::from_iter(cloud.stacks().into_values().flatten().map(|stack| stack.name.clone())).join(" ")
    })
}

/// The requests that have deleted something, without their IDs.
fn deletions(world: &World) -> Vec<String> {
    let requests = world.backend.cloud(|cloud| cloud.faults.clone().take_requests());
    let deleted = requests.iter().map(|request| &request.line).filter(|line| line.starts_with("DELETE "));
    deleted.map(|line| line.rsplit('/').nth(1).unwrap().to_owned()).collect()
}

async fn delete(world: &mut World, stage: Stage) -> Result<(), String> {
    world.desired.adoption.as_mut().unwrap().set_stage(stage);
    world.run(async |driver, mark, desired| driver.delete(mark, desired).await).await
}

#[tokio::test]
async fn only_a_deletable_stack_is_deleted_after_its_services_and_its_groups() {
    let mut world = held().await;
    assert_eq!(world.driver.look(&world.desired).await.unwrap().unwrap().api_address.unwrap(), ADDRESS);
    for stage in [Stage::Held, Stage::Returning] {
        assert!(delete(&mut world, stage).await.unwrap_err().contains("has not been committed"));
    }
    delete(&mut world, Stage::Returned).await.unwrap();
    assert_eq!(deletions(&world), [""; 0]);

    delete(&mut world, Stage::Deletable).await.unwrap();
    assert_eq!(deletions(&world), ["loadbalancers", "extra", "main"]);
    assert_eq!((stacks(&world), world.list("loadbalancers").len()), ("other".to_owned(), 1));
    assert_eq!(world.list("loadbalancers")[0]["name"], "other");
}

#[tokio::test]
async fn a_failed_deletion_names_its_cause_and_can_be_repeated() {
    let mut world = held().await;
    let kept = "other main extra";
    let script = world.backend.script();
    world.backend.play(Script { stack_failed: 100, ..script.clone() });
    let reason = delete(&mut world, Stage::Deletable).await.unwrap_err();
    assert!(
        reason.contains("Heat could not delete the stack") && reason.contains("ResourceInError"),
        "{reason}"
    );
    assert_eq!(stacks(&world), kept);
    world.backend.play(script);
    delete(&mut world, Stage::Deletable).await.unwrap();
    assert_eq!(stacks(&world), "other");
}

#[tokio::test]
async fn the_survey_names_a_stack_that_the_driver_cannot_see() {
    let world = held().await;
    let notes = async || world.driver.upkeep().unwrap().survey(1, &world.desired).await.unwrap().notes;
    assert_eq!(notes().await, [""; 0]);
    let main = &world.desired.adoption.as_ref().unwrap().backend_name;
    for row in world.store.log().rows.values_mut() {
        row.value = String::from_utf8_lossy(&row.value).replace(main, "elsewhere").into_bytes();
    }
    assert_eq!(notes().await, ["Heat does not show the stack elsewhere in the cluster's project"]);
}
