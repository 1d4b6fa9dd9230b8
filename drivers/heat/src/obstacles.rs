//! Finds the states of the cloud in which Heat cannot update a stack, or would rebuild its servers.
//!
//! Every update resolves the image and the flavor of every server again, so one that is gone stops the
//! changes of all groups. And Nova refuses new metadata for a server that is not running or stopped, which
//! stops the updates that pass something to that server.

use std::collections::BTreeMap;

use drivers_core::{DesiredCluster, Error};
use model::{
    cluster::obstacle::{Obstacle, Reach},
    nodegroup::NodeGroup,
};
use openstack_client::{glance, nova};

use super::{
    cloud::{Cloud, if_reachable},
    machines,
    protection::{self, SERIAL},
    rotation::PHASE,
    server_group::ServerGroup,
    servers::{self, Servers},
    stack::Stack,
};

/// Returns the obstacles of a stack that has no action in progress.
pub(super) async fn find(
    cloud: &Cloud,
    desired: &DesiredCluster,
    stack: &Stack,
) -> Result<Vec<Obstacle>, Error> {
    let servers = cloud.servers(desired.id, servers::ids(stack)).await?;
    let mut images = BTreeMap::new();
    let mut flavors = BTreeMap::new();
    let mut obstacles = Vec::new();
    for server_group in ServerGroup::all(stack) {
        let Some(group) = server_group.record(desired) else { continue };
        let image = server_group.image(desired);
        if !images.contains_key(image) {
            let found = if_reachable(glance::images(&cloud.session, image).await)?;
            let ids = found.map(|found| found.into_iter().map(|image| image.id).collect::<Vec<_>>());
            images.insert(image, ids);
        }
        if let Some(Some(found)) = images.get(image)
            && let Some(reason) = of_image(stack, server_group, &servers, image, found)
        {
            obstacles.push(of_group(desired, group, &reason));
        }
        let Some(flavor) = stack.parameter(&server_group.key("flavor")) else { continue };
        if !flavors.contains_key(&flavor) {
            flavors.insert(flavor.clone(), if_reachable(nova::has_flavor(&cloud.session, &flavor).await)?);
        }
        if flavors.get(&flavor) == Some(&Some(false)) {
            let reason = format!(
                "its flavor {flavor} no longer exists; have the operator create it again with its former ID \
                 (`openstack flavor create --id`)"
            );
            obstacles.push(of_group(desired, group, &reason));
        }
    }
    obstacles.extend(of_servers(desired, stack, &servers));
    Ok(obstacles)
}

fn of_group(desired: &DesiredCluster, group: &NodeGroup, reason: &str) -> Obstacle {
    let name = &group.name;
    let or = if group.is_default {
        String::new()
    } else {
        format!(", or run `openstack coe nodegroup delete {} {name}`", desired.id)
    };
    let reason = format!("Heat cannot update the cluster because of node group {name}: {reason}{or}");
    Obstacle { reason, reach: Reach::Workers.into(), group: Some(name.clone()), ..Obstacle::default() }
}

/// Checks a group's image, which Glance resolves to the IDs `found`.
fn of_image(
    stack: &Stack,
    server_group: ServerGroup,
    servers: &Servers,
    image: &str,
    found: &[String],
) -> Option<String> {
    let mut ids = server_group.ids(stack);
    let was_empty = ids.is_empty();
    ids.retain(|index, _| machines::image(stack, server_group, *index).as_deref() == Some(image));
    // An unfinished upgrade has moved all nodes off the image.
    if ids.is_empty() && !was_empty {
        return None;
    }
    let running = ids.values().find_map(|id| servers.get(id)?.image.get("id")?.as_str());
    let others: Vec<&str> = found.iter().map(String::as_str).filter(|id| Some(*id) != running).collect();
    match (found, running) {
        ([], _) => Some(format!(
            "its image {image} no longer exists; if it was renamed, restore the name (`openstack image set \
             --name`), and otherwise have the operator upload it again with its former ID (`openstack image \
             create --id`)"
        )),
        ([_], None) => None,
        ([only], Some(running)) => (only != running).then(|| {
            format!(
                "the name {image} now belongs to the image {only}, with which Heat would rebuild the \
                 servers; give the name back to the image {running} (`openstack image set --name`)"
            )
        }),
        _ => Some(format!(
            "several images are named {image}; rename the newer one (`openstack image set --name NAME {}`)",
            others.join(" or ")
        )),
    }
}

/// Returns an obstacle for each server whose metadata Heat cannot change.
fn of_servers(desired: &DesiredCluster, stack: &Stack, servers: &Servers) -> Vec<Obstacle> {
    // The first update after a rotation removes its phase from all servers.
    let rotated = stack.parameter(PHASE).is_some_and(|phase| !phase.is_empty());
    let has_token = protection::join_token(stack, servers).is_some();
    let retried = protection::retried(stack);
    let mut obstacles = Vec::new();
    for server_group in ServerGroup::all(stack) {
        let Some(group) = server_group.record(desired) else { continue };
        let master = server_group == ServerGroup::Masters;
        let surplus = machines::failed_surplus(desired, stack, server_group, |id| {
            stack.status == "UPDATE_FAILED" && servers.refuses_metadata(id)
        });
        for (index, id) in server_group.ids(stack) {
            // The next update removes or replaces these servers anyway.
            if !servers.refuses_metadata(&id)
                || surplus.contains(&id)
                || (master && retried.contains(&index.to_string()))
            {
                continue;
            }
            let server = servers.get(&id);
            // Heat repeats a change of metadata that has failed.
            let outdated = server.is_some_and(|server| {
                server.metadata.get(&format!("jeroboam.{SERIAL}")) != stack.parameter(SERIAL).as_ref()
            });
            let reach = match (master && stack.is_nested(), rotated) {
                (_, true) => Reach::Workers,
                (true, false) if outdated || !has_token => Reach::Workers,
                (true, false) => Reach::Masters,
                (false, false) => Reach::AllNodes,
            };
            let mut remedies = Vec::from_iter(server.map(remedy));
            if !master || stack.masters_can_rejoin() {
                let cluster = desired.id;
                let name = &group.name;
                let size = group.node_count;
                remedies.push(format!(
                    "replace it with `openstack coe cluster resize {cluster} {size} --nodegroup {name} \
                     --nodes-to-remove {id}`"
                ));
            }
            let remedies = if remedies.is_empty() {
                "the cluster has to be created again".to_owned()
            } else {
                remedies.join(", or ")
            };
            let state = match server {
                Some(server) => format!("is in the state {}", state(server)),
                None => "has been deleted".to_owned(),
            };
            let reason = format!(
                "Heat cannot update node {}, whose server {id} {state}; {remedies}",
                server_group.machine(index)
            );
            obstacles.push(Obstacle {
                reason,
                reach: reach.into(),
                group: Some(group.name.clone()),
                node: Some(id),
                ..Obstacle::default()
            });
        }
    }
    obstacles
}

fn state(server: &nova::Server) -> &str {
    server.task.as_deref().unwrap_or(&server.status)
}

fn remedy(server: &nova::Server) -> String {
    let command = match state(server) {
        "ERROR" => "reboot --hard",
        "RESCUE" => "unrescue",
        "SHELVED" | "SHELVED_OFFLOADED" => "unshelve",
        "VERIFY_RESIZE" => "resize confirm",
        "SOFT_DELETED" => "restore",
        _ => return "wait until it is ACTIVE".to_owned(),
    };
    format!("run `openstack server {command} {}`", server.id)
}

#[cfg(test)]
mod tests {
    use model::nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER};
    use serde_json::{Value, json};

    use super::*;

    fn stack(mut parameters: Value) -> Stack {
        parameters["layout"] = json!("nested");
        parameters["minion_image"] = json!("ubuntu");
        let outputs = [("master_ids", "m"), ("minion_ids", "w")]
            .map(|(key, id)| json!({"output_key": key, "output_value": {"0": id}}));
        let stack = json!({
            "id": "1",
            "stack_name": "n",
            "stack_status": "UPDATE_COMPLETE",
            "parameters": parameters,
            "outputs": outputs,
        });
        serde_json::from_value(stack).unwrap()
    }

    fn servers(master: Option<&str>, worker: Option<&str>) -> Servers {
        let server = |id: &str, status: Option<&str>| {
            let of_master =
                json!({"jeroboam.update_serial": "7", "jeroboam.bootstrap_token": "a".repeat(22)});
            let metadata = if id == "m" { of_master } else { json!({}) };
            let server = status.map(
                |status| json!({"id": id, "status": status, "metadata": metadata, "image": {"id": "old"}}),
            );
            (id.to_owned(), server.map(|server| serde_json::from_value(server).unwrap()))
        };
        Servers([server("m", master), server("w", worker)].into())
    }

    #[test]
    fn a_server_that_takes_no_metadata_stops_only_the_updates_that_reach_it() {
        let groups = [DEFAULT_MASTER, DEFAULT_WORKER].map(|name| NodeGroup {
            name: name.to_owned(),
            node_count: 1,
            ..NodeGroup::default()
        });
        let desired = DesiredCluster { groups: groups.into(), ..DesiredCluster::default() };
        let active = Some("ACTIVE");
        let current = json!({SERIAL: "7"});
        assert_eq!(of_servers(&desired, &stack(current.clone()), &servers(active, Some("SHUTOFF"))), []);
        for (parameters, master, worker, reach, remedy) in [
            (&current, Some("ERROR"), active, Reach::Masters, "`openstack server reboot --hard m`"),
            (&json!({SERIAL: "8"}), Some("SHELVED"), active, Reach::Workers, "`openstack server unshelve m`"),
            (&current, None, active, Reach::Workers, "created again"),
            (&current, active, None, Reach::AllNodes, "1 --nodegroup default-worker --nodes-to-remove w`"),
            (
                &json!({SERIAL: "7", PHASE: "new"}),
                active,
                Some("RESCUE"),
                Reach::Workers,
                "unrescue w`, or replace it",
            ),
        ] {
            let found = of_servers(&desired, &stack(parameters.clone()), &servers(master, worker));
            assert!(
                found.len() == 1 && found[0].reach() == reach && found[0].reason.contains(remedy),
                "{found:?}"
            );
        }
    }

    #[test]
    fn the_server_that_a_failed_change_has_left_is_no_obstacle() {
        let desired = DesiredCluster {
            groups: vec![NodeGroup { name: DEFAULT_WORKER.to_owned(), ..NodeGroup::default() }],
            ..DesiredCluster::default()
        };
        let mut stack = stack(json!({}));
        assert_eq!(of_servers(&desired, &stack, &servers(None, Some("ERROR"))).len(), 1);
        stack.status = "UPDATE_FAILED".to_owned();
        assert_eq!(of_servers(&desired, &stack, &servers(None, Some("ERROR"))), []);
    }

    #[test]
    fn an_image_name_must_still_mean_the_image_that_the_servers_run() {
        let check = |stack: &Stack, found: &[&str]| {
            let found: Vec<String> = found.iter().map(|id| (*id).to_owned()).collect();
            of_image(stack, ServerGroup::Minions, &servers(None, Some("ACTIVE")), "ubuntu", &found)
        };
        let plain = stack(json!({}));
        assert_eq!(check(&plain, &["old"]), None);
        assert!(check(&plain, &[]).unwrap().contains("no longer exists"));
        assert!(check(&plain, &["new"]).unwrap().contains("would rebuild"));
        assert!(check(&plain, &["new", "old"]).unwrap().ends_with("--name NAME new`)"));
        assert_eq!(
            check(&stack(json!({"minion_images": {"0": "next"}})), &[]),
            None,
            "no node has it any more"
        );
    }
}
