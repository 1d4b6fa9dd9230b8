//! A stack's servers as Nova sees them, and their deletion ahead of Heat's.
//!
//! Heat detaches a server's port or volume before it deletes the server. That needs the hypervisor, and is
//! refused for a server in `ERROR`, so it fails exactly when a repair is needed. Nova can delete such a
//! server by itself, and Heat accepts one that is missing.

use std::collections::{BTreeMap, BTreeSet};

use drivers_core::{Error, mark};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use model::id::ClusterId;
use openstack_client::{
    Removal,
    nova::{self, Server},
};
use serde_json::{Map, Value};

use super::{
    cloud::{Cloud, if_reachable, transport_error},
    machines::REMOVED,
    protection::{self, GENERATIONS},
    server_group::ServerGroup,
    stack::Stack,
};

/// Concurrent requests to Nova.
const CONCURRENCY: usize = 8;
/// The most delete requests per poll.
const MAX_DELETES: usize = 32;

/// Servers by ID. `None` is one that Nova reports as deleted; about one that has no entry, nothing is known.
#[derive(Debug, Default)]
pub(super) struct Servers(pub(super) BTreeMap<String, Option<Server>>);

impl Servers {
    pub(super) fn existing(&self) -> impl Iterator<Item = &Server> {
        self.0.values().flatten()
    }

    pub(super) fn is_missing(&self, id: &str) -> bool {
        matches!(self.0.get(id), Some(None))
    }

    pub(super) fn get(&self, id: &str) -> Option<&Server> {
        self.0.get(id)?.as_ref()
    }

    /// Whether Heat would fail to change the metadata of this server.
    pub(super) fn refuses_metadata(&self, id: &str) -> bool {
        self.is_missing(id) || self.get(id).is_some_and(|server| !server.accepts_metadata())
    }
}

/// Returns the IDs of all servers of a stack.
pub(super) fn ids(stack: &Stack) -> Vec<String> {
    ServerGroup::all(stack)
        .into_iter()
        .flat_map(|server_group| server_group.ids(stack).into_values())
        .collect()
}

/// Returns the IDs of the servers that an update with `parameters` deletes, because it removes or replaces
/// their nodes.
fn leaving(stack: &Stack, parameters: &Map<String, Value>, servers: &Servers) -> Vec<String> {
    let list = |name: &str| -> BTreeSet<&str> {
        parameters
            .get(name)
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
            .collect()
    };
    let generations = stack.map(GENERATIONS);
    let retried = protection::retried(stack);
    let mut leaving = Vec::new();
    for server_group in ServerGroup::all(stack) {
        let removed = list(REMOVED);
        let indexes = list(&server_group.key("indexes_to_remove"));
        for (index, id) in server_group.ids(stack) {
            let index = index.to_string();
            let leaves = if server_group == ServerGroup::Masters {
                let generation = parameters.get(GENERATIONS).and_then(|all| all.get(&index)?.as_str());
                let is_new_generation =
                    generation.is_some_and(|new| generations.get(&index).is_none_or(|old| old != new));
                let has_failed = servers.get(&id).is_some_and(|server| server.status == "ERROR");
                is_new_generation || (has_failed && retried.contains(&index))
            } else {
                removed.contains(id.as_str()) || indexes.contains(index.as_str())
            };
            if leaves {
                leaving.push(id);
            }
        }
    }
    leaving
}

impl Cloud {
    /// Lists the servers that are named after a cluster; `None` if Nova is not accessible.
    pub(super) async fn named_servers(&self, cluster: ClusterId) -> Result<Option<Vec<Server>>, Error> {
        if_reachable(nova::servers(&self.session, &format!("jeroboam-{cluster}-")).await)
    }

    /// Reads the servers with these IDs. The list lacks those that were renamed or whose cell is down, so
    /// only a 404 counts as deleted.
    pub(super) async fn servers(&self, cluster: ClusterId, ids: Vec<String>) -> Result<Servers, Error> {
        let Some(listed) = self.named_servers(cluster).await? else { return Ok(Servers::default()) };
        let mut servers: BTreeMap<_, _> =
            listed.into_iter().map(|server| (server.id.clone(), Some(server))).collect();
        let fetch = async |id: String| nova::server(&self.session, &id).await.map(|server| (id, server));
        let unlisted: Vec<_> = ids.into_iter().filter(|id| !servers.contains_key(id)).map(fetch).collect();
        let fetched: Vec<_> =
            stream::iter(unlisted).buffered(CONCURRENCY).try_collect().await.map_err(transport_error)?;
        servers.extend(fetched);
        Ok(Servers(servers))
    }

    /// Deletes the servers that an update with `parameters` removes or replaces, and returns whether they are
    /// gone.
    pub(super) async fn delete_leaving(
        &self,
        cluster: ClusterId,
        stack: &Stack,
        parameters: &Map<String, Value>,
        servers: &Servers,
    ) -> Result<bool, Error> {
        let leaving: Vec<&Server> =
            leaving(stack, parameters, servers).iter().filter_map(|id| servers.get(id)).collect();
        let masters = ServerGroup::Masters.ids(stack);
        for server in leaving.iter().filter(|server| server.task.as_deref() != Some("deleting")) {
            // A master's successor gets its port, and a late deletion would cut that one off.
            if masters.values().any(|id| *id == server.id)
                && nova::would_queue_deletion(&self.session, &server.id).await.map_err(transport_error)?
            {
                return Ok(false);
            }
        }
        self.delete_servers(cluster, leaving).await
    }

    /// Starts or repeats the deletion of servers, and returns whether all are gone. One without the cluster's
    /// mark is left to Heat.
    pub(super) async fn delete_servers(
        &self,
        cluster: ClusterId,
        mut servers: Vec<&Server>,
    ) -> Result<bool, Error> {
        servers.retain(|server| server.metadata.get(mark::CLUSTER) == Some(&cluster.to_string()));
        servers.sort_by_key(|server| server.task.as_deref() == Some("deleting"));
        let mut deletions = Vec::new();
        for server in servers.iter().take(MAX_DELETES) {
            deletions.push(self.delete_server(&server.id));
        }
        stream::iter(deletions).buffered(CONCURRENCY).try_collect::<()>().await?;
        Ok(servers.is_empty())
    }

    async fn delete_server(&self, id: &str) -> Result<(), Error> {
        match nova::delete_server(&self.session, id).await.map_err(transport_error)? {
            Removal::Gone | Removal::Going => Ok(()),
            Removal::InUse(reason) => Err(Error::Broken(format!(
                "Nova refuses to delete server {id}: {reason}; if it is locked, run `openstack server \
                 unlock {id}`"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn leaving_with(status: &str, parameters: &Value) -> Vec<String> {
        let stack = json!({
            "id": "1", "stack_name": "n", "stack_status": status,
            "parameters": {
                GENERATIONS: r#"{"0": "0", "1": "3"}"#,
                "replaceable_masters": "0,1",
                REMOVED: "w0",
            },
            "outputs": [
                {"output_key": "master_ids", "output_value": {"0": "m0", "1": "m1"}},
                {"output_key": "minion_ids", "output_value": {"0": "w0", "4": "w4"}},
            ],
        });
        let server = |id: &str, status: &str| {
            (id.to_owned(), Some(Server { status: status.to_owned(), ..Server::default() }))
        };
        let servers = Servers([server("m0", "ERROR"), server("m1", "ACTIVE")].into());
        leaving(&serde_json::from_value(stack).unwrap(), parameters.as_object().unwrap(), &servers)
    }

    #[test]
    fn only_the_servers_that_this_update_names_are_deleted() {
        assert_eq!(
            leaving_with("UPDATE_COMPLETE", &json!({"number_of_minions": 1, "master_images": {"1": "new"}})),
            [""; 0]
        );
        assert_eq!(leaving_with("UPDATE_COMPLETE", &json!({GENERATIONS: {"0": "0", "1": "4"}})), ["m1"]);
        assert_eq!(
            leaving_with(
                "UPDATE_COMPLETE",
                &json!({REMOVED: ["w0", "m1", "foreign"], "minion_indexes_to_remove": ["4"]})
            ),
            ["w0", "w4"]
        );
    }

    #[test]
    fn a_master_whose_replacement_ended_in_error_is_deleted_before_the_next_attempt() {
        assert_eq!(leaving_with("UPDATE_FAILED", &json!({})), ["m0"]);
    }
}
