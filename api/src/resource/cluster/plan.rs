//! The plan in a dry run: the servers that the request would create, replace and delete, and the quota that
//! it needs.

use std::collections::BTreeMap;

use model::{
    View,
    cluster::{Cluster, upgrade::relabel},
    ledger,
    nodegroup::{DEFAULT_MASTER, NodeGroup},
    operation::{Kind, Operation, Rollout},
    plan::{Records, Server, ServerChange},
    snapshot, template,
};
use schemars::JsonSchema;
use serde::Serialize;

use super::{change, driver};
use crate::{error::Error, lookup, rest::call::Call};

/// The result of a dry run, beside the cluster.
#[derive(Debug)]
pub(crate) struct Preview {
    /// The operation that would start, if any.
    pub(crate) operation: Option<Operation>,
    /// `None` if the driver cannot tell.
    servers: Option<Vec<ServerChange>>,
    /// The number of masters afterwards.
    masters: u32,
}

/// The effect on a cluster's servers.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ServerPlan")]
pub(crate) struct PlanResponse {
    servers: Vec<PlannedServer>,
    quota: Quota,
    /// Whether the cluster's API stops for some minutes, because its only master restarts or all masters are
    /// replaced.
    api_pause: bool,
}

#[derive(Serialize, JsonSchema)]
struct PlannedServer {
    /// `create`, `replace` or `delete`.
    action: &'static str,
    nodegroup: String,
    /// The node that goes, and the ID of its server.
    old_name: Option<String>,
    old_id: Option<String>,
    /// The node that comes, and its flavor.
    new_name: Option<String>,
    flavor: Option<String>,
    /// Its zone, unless the cloud chooses it.
    zone: Option<String>,
}

/// The most that the nodes need at any time beyond the project's present usage. `cores` and `ram_mb` are null
/// if a flavor is unknown.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "PlannedQuota")]
struct Quota {
    instances: Option<u64>,
    cores: Option<u64>,
    ram_mb: Option<u64>,
    volumes: Option<u64>,
    gigabytes: Option<u64>,
    floating_ips: Option<u64>,
}

impl Preview {
    /// `state` has accepted `operation`. A change is applied to `cluster` and `groups`, so that the response
    /// shows its result.
    pub(super) fn of(
        call: &Call<'_>,
        state: &dyn View,
        cluster: &mut Cluster,
        groups: &mut [NodeGroup],
        operation: Option<Operation>,
    ) -> Result<Self, Error> {
        let (Some(driver), Some(started)) = (driver::capabilities(call, &cluster.driver), &operation) else {
            return Ok(Self { operation, servers: None, masters: 0 });
        };
        if let Some(target) = &started.target {
            target.apply(cluster, groups);
        }
        let spec = |id| Ok::<_, Error>(template::query::by_id(state, id)?.unwrap_or_default().spec);
        let template = spec(started.template.unwrap_or(cluster.template_id))?;
        let old_template = spec(cluster.template_id)?;
        let mut after = cluster.clone();
        relabel(&mut after.wanted, &old_template, &template, false);
        let snapshot = match started.snapshot {
            Some(id) => snapshot::by_id(state, cluster.id, id)?,
            None => None,
        };
        let records = Records { cluster: &after, template: &template, groups };
        let rows = ledger::rows(state, cluster.id, "")?;
        let planned = driver.plan(records, started, snapshot.as_ref(), &rows).map_err(Error::invalid)?;
        // Behind a running operation, the nodes will be others by the time that this one starts.
        let mut servers = if started.queued { None } else { planned };
        if let Some(servers) = &mut servers {
            put_dead_masters_first(servers, &change::down_masters(state, cluster)?);
        }
        let masters = model::nodegroup::query::counts(groups).masters;
        Ok(Self { operation, servers, masters })
    }

    /// Looks up the flavors that the cluster does not use yet.
    pub(crate) async fn plan(&self, call: &Call<'_>) -> Result<Option<PlanResponse>, Error> {
        let Some(operation) = &self.operation else { return Ok(None) };
        let Some(mut servers) = self.servers.clone() else { return Ok(None) };
        look_up_sizes(call, &mut servers).await?;
        let is_restore = operation.kind() == Kind::ClusterRestore;
        let roll = operation.roll.as_ref().filter(|roll| roll.batch_max > 0 && !is_restore);
        let peak = |usage: fn(&Server) -> Option<u64>| peak(&servers, roll, self.masters, usage);
        let quota = Quota {
            instances: peak(|_| Some(1)),
            cores: peak(|server| server.size.map(|(cores, _)| cores)),
            ram_mb: peak(|server| server.size.map(|(_, ram_mb)| ram_mb)),
            volumes: peak(|server| Some(server.volumes.len() as u64)),
            gigabytes: peak(|server| Some(server.volumes.iter().sum())),
            floating_ips: peak(|server| Some(server.has_floating_ip.into())),
        };
        let replaces_master = servers
            .iter()
            .any(|change| change.group == DEFAULT_MASTER && change.old.is_some() && change.new.is_some());
        let restarts_masters = replaces_master || operation.all_keys.is_some();
        let api_pause = is_restore || (restarts_masters && self.masters == 1);
        Ok(Some(PlanResponse { servers: servers.into_iter().map(planned).collect(), quota, api_pause }))
    }
}

/// Follows the conductor's batches.
fn put_dead_masters_first(servers: &mut [ServerChange], down: &[String]) {
    let is_dead = |change: &ServerChange| change.old.as_ref().is_some_and(|old| down.contains(&old.name));
    for of_group in servers.chunk_by_mut(|one, other| one.group == other.group) {
        of_group.sort_by_key(|change| !is_dead(change));
    }
}

/// Gives the new servers their sizes, with one lookup for each flavor.
async fn look_up_sizes(call: &Call<'_>, servers: &mut [ServerChange]) -> Result<(), Error> {
    let mut sizes = BTreeMap::new();
    for change in servers {
        let Some(server) = &mut change.new else { continue };
        if server.size.is_some() {
            continue;
        }
        if !sizes.contains_key(&server.flavor) {
            let size = lookup::flavor_size(call, &server.flavor).await?;
            sizes.insert(server.flavor.clone(), size);
        }
        if let Some(Some(size)) = sizes.get(&server.flavor) {
            server.size = Some((size.cores, size.ram_mb));
        }
    }
    Ok(())
}

fn planned(ServerChange { group, old, new }: ServerChange) -> PlannedServer {
    let action = match (&old, &new) {
        (Some(_), Some(_)) => "replace",
        (None, _) => "create",
        (_, None) => "delete",
    };
    PlannedServer {
        action,
        nodegroup: group,
        old_name: old.as_ref().map(|old| old.name.clone()),
        old_id: old.and_then(|old| old.id),
        new_name: new.as_ref().map(|new| new.name.clone()),
        flavor: new.as_ref().map(|new| new.flavor.clone()),
        zone: new.and_then(|new| new.zone),
    }
}

/// Adds the growth of all servers to the largest surge, in which old and new ones exist together. Without
/// `roll`, all do.
fn peak(
    servers: &[ServerChange],
    roll: Option<&Rollout>,
    masters: u32,
    usage: fn(&Server) -> Option<u64>,
) -> Option<u64> {
    let mut growth = 0_u64;
    let mut overlaps = BTreeMap::<&str, Vec<u64>>::new();
    for change in servers {
        let Some(new) = &change.new else { continue };
        let old = match &change.old {
            Some(old) => usage(old)?,
            None => 0,
        };
        let new = usage(new)?;
        growth = growth.saturating_add(new.saturating_sub(old));
        // An only master goes before its successor comes.
        if change.group != DEFAULT_MASTER || masters > 1 {
            overlaps.entry(&change.group).or_default().push(old.min(new));
        }
    }
    let batches = overlaps.into_iter().map(|(group, mut sizes)| {
        let count = match roll {
            Some(_) if group == DEFAULT_MASTER => 1,
            Some(roll) => roll.surge_size(group),
            None => sizes.len(),
        };
        sizes.sort_unstable();
        sizes.into_iter().rev().take(count).sum::<u64>()
    });
    let overlap = if roll.is_some() { batches.max().unwrap_or(0) } else { batches.sum() };
    Some(growth.saturating_add(overlap))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_quota_covers_the_growth_and_the_largest_batch() {
        let server = |cores| Server { size: Some((cores, 0)), ..Server::default() };
        let change = |group: &str, old: Option<u64>, new: Option<u64>| ServerChange {
            group: group.to_owned(),
            old: old.map(server),
            new: new.map(server),
        };
        let mut servers = vec![change("a", Some(2), Some(4)); 3];
        servers.extend([
            change(DEFAULT_MASTER, Some(3), Some(3)),
            change(DEFAULT_MASTER, Some(3), Some(3)),
            change("b", Some(9), None),
        ]);
        let peak = |servers: &[ServerChange], batch: Option<u32>, masters, usage| {
            peak(servers, batch.map(|max| Rollout::new(max, Vec::new())).as_ref(), masters, usage)
        };
        let cores = |servers: &[ServerChange], batch| peak(servers, batch, 3, |server| Some(server.size?.0));
        assert_eq!(
            [Some(1), Some(2), None].map(|batch| cores(&servers, batch)),
            [Some(6 + 3), Some(6 + 4), Some(12 + 6)]
        );
        servers.push(ServerChange { group: "c".to_owned(), old: None, new: Some(Server::default()) });
        assert_eq!((cores(&servers, Some(1)), peak(&servers, Some(1), 3, |_| Some(1))), (None, Some(2)));
        assert_eq!(
            peak(&[change(DEFAULT_MASTER, Some(2), Some(8))], Some(1), 1, |server| Some(server.size?.0)),
            Some(6)
        );
    }
}
