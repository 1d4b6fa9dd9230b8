//! Finds, creates, updates and deletes the stacks of one project.

use std::sync::Arc;

use drivers_core::{DesiredCluster, Error, Mark, ObservedNode, Phase, Progress, Provisioned, TaggedResource};
use http::Method;
use input::percent::encoded;
use model::cluster::obstacle::Obstacle;
use openstack_client::HttpResponse;
use serde_json::{Map, Value, json};

use super::{
    Settings,
    cloud::{Cloud, refused},
    machines::{REMOVED, broken, nodes, remove_failed_surplus},
    obstacles,
    parameters::{self, CloudInputs},
    protection,
    resource::Resource,
    server_group::ServerGroup,
    servers,
    stack::{self, Stack},
};

/// The page size for listing stacks.
const PAGE: usize = 100;
/// The most pages that one listing reads.
const PAGES: usize = 50;

/// An OpenStack project, accessed as the driver's user.
#[derive(Debug)]
pub(super) struct Project {
    pub(super) cloud: Cloud,
    pub(super) settings: Arc<Settings>,
}

/// The result of reconciling a stack.
pub(super) enum Outcome {
    /// The stack matches the desired state.
    Ready(Stack),
    /// An action is in progress.
    Working,
}

/// When a stack's outputs are fetched.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outputs {
    Always,
    /// Not while an action is in progress.
    UnlessBusy,
}

impl Project {
    pub(super) fn working<T>(&self) -> Progress<T> {
        Progress::Working { poll_after: self.settings.poll }
    }

    pub(super) fn busy(&self, reason: impl Into<String>) -> Error {
        Error::Busy { reason: reason.into(), retry_after: self.settings.poll }
    }

    /// Fetches a stack. A deleted stack counts as missing.
    async fn show(&self, name: &str, id: &str, outputs: Outputs) -> Result<Option<Stack>, Error> {
        // Heat asks other services to resolve outputs, which is too much for a poll.
        if outputs == Outputs::UnlessBusy {
            let stack = self.get(&format!("/stacks/{name}/{id}?resolve_outputs=false")).await?;
            if stack.as_ref().is_none_or(Stack::is_busy) {
                return Ok(stack);
            }
        }
        self.get(&format!("/stacks/{name}/{id}")).await
    }

    async fn get(&self, path: &str) -> Result<Option<Stack>, Error> {
        let response = self.cloud.ask(Method::GET, path, None).await?;
        match response.status.as_u16() {
            200 => {
                let stack: Stack = read_at(&response, "/stack")?;
                Ok(Some(stack).filter(|stack| stack.phase().is_some()))
            }
            404 => Ok(None),
            _ => Err(refused(&response)),
        }
    }

    async fn list(&self, query: &str) -> Result<Vec<Stack>, Error> {
        let response = self.cloud.ask(Method::GET, &format!("/stacks?{query}"), None).await?;
        if response.status.as_u16() == 200 { read_at(&response, "/stacks") } else { Err(refused(&response)) }
    }

    /// Finds a cluster's stack by its recorded ID, or else by its tag.
    pub(super) async fn find(&self, desired: &DesiredCluster) -> Result<Option<Stack>, Error> {
        self.find_with(desired, Outputs::Always).await
    }

    /// Finds a cluster's stack, which has no outputs while an action is in progress.
    pub(super) async fn find_unless_busy(&self, desired: &DesiredCluster) -> Result<Option<Stack>, Error> {
        self.find_with(desired, Outputs::UnlessBusy).await
    }

    /// As [`Self::find_unless_busy`], but fails if there is none.
    async fn poll(&self, desired: &DesiredCluster) -> Result<Stack, Error> {
        self.find_unless_busy(desired).await?.ok_or_else(|| gone(desired))
    }

    pub(super) async fn obstacles(&self, desired: &DesiredCluster) -> Result<Vec<Obstacle>, Error> {
        let Some(stack) = self.find_unless_busy(desired).await? else { return Ok(Vec::new()) };
        if stack.is_busy() {
            return Ok(Vec::new());
        }
        obstacles::find(&self.cloud, desired, &stack).await
    }

    async fn find_with(&self, desired: &DesiredCluster, outputs: Outputs) -> Result<Option<Stack>, Error> {
        let name = name(desired);
        if let Some(id) = desired.backend_id.as_deref().filter(|id| is_id(id))
            && let Some(stack) = self.show(&name, id, outputs).await?
        {
            return Ok(Some(stack));
        }
        let found = self.list(&format!("tags={}", encoded(&stack::tag(desired.id)))).await?;
        match found.into_iter().find(|stack| stack.name == name) {
            Some(stack) => self.show(&stack.name, &stack.id, outputs).await,
            None => Ok(None),
        }
    }

    /// Lists the stacks of all clusters. Heat may return short pages, so only an empty page ends the list.
    pub(super) async fn all(&self) -> Result<Vec<TaggedResource>, Error> {
        let mut all = Vec::new();
        let mut query = format!("limit={PAGE}");
        for _ in 0..PAGES {
            let stacks = self.list(&query).await?;
            let Some(last) = stacks.last() else { return Ok(all) };
            query = format!("limit={PAGE}&marker={}", last.id);
            all.extend(stacks.into_iter().filter(|stack| stack.phase().is_some()).filter_map(Stack::owned));
        }
        Err(Error::Refused(format!("cannot list the project's stacks: there are more than {PAGES} pages")))
    }

    pub(super) async fn require_stack(&self, desired: &DesiredCluster) -> Result<Stack, Error> {
        self.find(desired).await?.ok_or_else(|| gone(desired))
    }

    pub(super) async fn create_or_adopt(
        &self,
        mark: &Mark,
        desired: &DesiredCluster,
    ) -> Result<Progress<Provisioned>, Error> {
        let Some(stack) = self.find_unless_busy(desired).await? else {
            return self.create_stack(mark, desired).await;
        };
        match stack.phase() {
            Some(Phase::Working) => Ok(self.working()),
            Some(Phase::Ready) => Ok(Progress::Done(provisioned(desired, &stack))),
            // The result's phase reports this operation's own failure.
            Some(Phase::Failed(_)) if stack.is_of(mark) => Ok(Progress::Done(provisioned(desired, &stack))),
            // It failed in another operation. An update retries it, and may replace masters, which have no
            // data yet.
            Some(Phase::Failed(_)) => {
                self.patch(stack::tags(mark), &stack, Map::new()).await?;
                Ok(self.working())
            }
            Some(Phase::Deleting) | None => Err(being_deleted(&stack)),
        }
    }

    /// Creates the stack. A 409 means a concurrent create, a stack that is being deleted, or a foreign stack
    /// of that name.
    async fn create_stack(
        &self,
        mark: &Mark,
        desired: &DesiredCluster,
    ) -> Result<Progress<Provisioned>, Error> {
        let name = name(desired);
        let inputs = CloudInputs {
            public_key: self.cloud.public_key(desired).await?,
            auth_url: self.cloud.public_auth_url().await?,
            volume_zones: if parameters::needs_volume_zones(desired) {
                self.cloud.volume_zones().await?
            } else {
                Vec::new()
            },
        };
        let body = parameters::creation(&name, &stack::tags(mark), desired, inputs, &self.settings).await?;
        let response = self.cloud.ask(Method::POST, "/stacks", Some(&body)).await?;
        match response.status.as_u16() {
            200..=202 => Ok(self.working()),
            409 if self.find(desired).await?.is_some() => Ok(self.working()),
            409 => match self.list(&format!("name={name}")).await?.first() {
                Some(foreign) if foreign.phase() != Some(Phase::Deleting) => Err(Error::Refused(format!(
                    "stack {name} already exists without this cluster's tag; it is left alone"
                ))),
                _ => Err(self.busy(response.message())),
            },
            _ => Err(refused(&response)),
        }
    }

    /// Sends the update request that `wanted` computes, unless it is empty and the stack has not failed.
    pub(super) async fn reconcile(
        &self,
        mark: &Mark,
        desired: &DesiredCluster,
        wanted: impl FnOnce(&Stack) -> Result<Map<String, Value>, Error>,
    ) -> Result<Outcome, Error> {
        let stack = self.poll(desired).await?;
        let failed = match stack.phase() {
            Some(Phase::Working) => return Ok(Outcome::Working),
            Some(Phase::Failed(reason)) if stack.is_of(mark) => return Err(Error::Refused(reason)),
            Some(Phase::Failed(_)) => true,
            Some(Phase::Ready) => false,
            Some(Phase::Deleting) | None => return Err(being_deleted(&stack)),
        };
        let mut change = wanted(&stack)?;
        if change.is_empty() && !failed {
            return Ok(Outcome::Ready(stack));
        }
        if stack.status.ends_with("_FAILED") {
            let mut resources = self.resources(&stack).await?;
            self.clear_failed_checks(&resources).await?;
            resources.retain(|resource| !resource.has_failed_check());
            if let Value::Object(parameters) = change.entry("parameters").or_insert_with(|| json!({})) {
                remove_failed_surplus(desired, &stack, &broken(&resources), parameters);
            }
        }
        let servers = self.cloud.servers(desired.id, servers::ids(&stack)).await?;
        let parameters = change.get("parameters").and_then(Value::as_object).cloned().unwrap_or_default();
        if !self.cloud.delete_leaving(desired.id, &stack, &parameters, &servers).await? {
            return Ok(Outcome::Working);
        }
        let reuses_join_token = protection::protect(&stack, &servers, &mut change);
        let mut tags = stack::tags(mark);
        if reuses_join_token {
            tags = format!("{tags},{}", stack::REUSED_JOIN_TOKEN);
        }
        self.patch(tags, &stack, change).await?;
        Ok(Outcome::Working)
    }

    /// Marks the resources that a stack check has failed as healthy, so that the next update does not replace
    /// them.
    async fn clear_failed_checks(&self, resources: &[Resource]) -> Result<(), Error> {
        let failed = resources.iter().filter(|resource| resource.has_failed_check());
        let paths: Vec<String> = failed.filter_map(Resource::path).collect();
        for path in paths {
            let response =
                self.cloud.ask(Method::PATCH, &path, Some(&json!({"mark_unhealthy": false}))).await?;
            if !response.status.is_success() {
                return Err(refused(&response));
            }
        }
        Ok(())
    }

    /// Starts an update of the stack.
    async fn patch(&self, tags: String, stack: &Stack, mut change: Map<String, Value>) -> Result<(), Error> {
        change.insert("tags".to_owned(), tags.into());
        change.insert("disable_rollback".to_owned(), true.into());
        let response = self.cloud.ask(Method::PATCH, &stack.path(), Some(&change.into())).await?;
        match response.status.as_u16() {
            200..=202 => Ok(()),
            409 => Err(self.busy(response.message())),
            _ => Err(refused(&response)),
        }
    }

    /// As [`Self::reconcile`], for a change of parameters that keeps the stack's groups.
    pub(super) async fn reconcile_parameters(
        &self,
        mark: &Mark,
        desired: &DesiredCluster,
        wanted: impl FnOnce(&Stack) -> Result<Map<String, Value>, Error>,
    ) -> Result<Progress<()>, Error> {
        let change =
            |stack: &Stack| parameters::change(&desired.coe, stack, &ServerGroup::all(stack), wanted(stack)?);
        Ok(match self.reconcile(mark, desired, change).await? {
            Outcome::Ready(_) => Progress::Done(()),
            Outcome::Working => self.working(),
        })
    }

    pub(super) async fn delete_stack(&self, desired: &DesiredCluster) -> Result<Progress<()>, Error> {
        let Some(stack) = self.find_unless_busy(desired).await? else {
            // Volumes can be deleted only after the servers that they are attached to.
            return Ok(if self.sweep_volumes(desired).await? { Progress::Done(()) } else { self.working() });
        };
        if !self.delete_ahead(desired, &stack).await? || stack.phase() == Some(Phase::Deleting) {
            return Ok(self.working());
        }
        let failure =
            if stack.status == "DELETE_FAILED" { Some(self.deletion_failure(&stack).await) } else { None };
        let response = self.cloud.ask(Method::DELETE, &stack.path(), None).await?;
        match response.status.as_u16() {
            200..=204 => match failure {
                // The deletion is being retried; report why the previous attempt failed.
                Some(reason) => Err(Error::Broken(reason)),
                None => Ok(self.working()),
            },
            404 => Ok(self.working()),
            409 => Err(self.busy(response.message())),
            _ => Err(refused(&response)),
        }
    }

    /// Starts deleting the resources at which the stack's deletion could stall, and returns whether they are
    /// gone. Load balancers count only after the servers, because a running cloud controller would create
    /// them again.
    async fn delete_ahead(&self, desired: &DesiredCluster, stack: &Stack) -> Result<bool, Error> {
        // A running action would create more servers. The stack's deletion cancels it, and they are deleted
        // beside that.
        let servers = if stack.phase() == Some(Phase::Working) {
            None
        } else {
            self.cloud.named_servers(desired.id).await?
        };
        let servers_gone = self.cloud.delete_servers(desired.id, servers.iter().flatten().collect()).await?;
        let api_is_deletable =
            !desired.spec.master_lb_enabled || self.cloud.delete_failed_api_load_balancer(desired.id).await?;
        let balancers_gone =
            desired.coe != "kubernetes" || self.cloud.delete_service_load_balancers(desired.id).await?;
        Ok(servers_gone && api_is_deletable && balancers_gone)
    }

    pub(super) async fn machines(&self, desired: &DesiredCluster) -> Result<Vec<ObservedNode>, Error> {
        let stack = self.poll(desired).await?;
        // After a failed update the nodes still exist, and broken ones must be replaced.
        if stack.phase() != Some(Phase::Ready) && stack.status != "UPDATE_FAILED" {
            return Err(self.busy(stack.reason()));
        }
        let broken = broken(&self.resources(&stack).await?);
        let mut nodes: Vec<ObservedNode> = ServerGroup::all(&stack)
            .into_iter()
            .flat_map(|server_group| nodes(desired, &stack, server_group, &broken))
            .collect();
        // The engines of the other COEs notice a deleted server themselves, but not before a failed removal
        // is recorded.
        if stack.status == "UPDATE_FAILED" || ["swarm", "mesos"].contains(&desired.coe.as_str()) {
            let servers = self.cloud.servers(desired.id, servers::ids(&stack)).await?;
            let removed = stack.list(REMOVED);
            nodes.retain(|node| {
                !(servers.is_missing(&node.external_id) && removed.contains(&node.external_id))
            });
            for node in &mut nodes {
                if servers.is_missing(&node.external_id) {
                    node.ready = false;
                }
            }
        }
        nodes.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(nodes)
    }

    /// Lists the stack's resources down to those of its nodes.
    pub(super) async fn resources(&self, stack: &Stack) -> Result<Vec<Resource>, Error> {
        let path = format!("{}/resources?nested_depth=3", stack.path());
        let response = self.cloud.ask(Method::GET, &path, None).await?;
        if response.status.as_u16() == 200 {
            read_at(&response, "/resources")
        } else {
            Err(refused(&response))
        }
    }
}

/// Returns the stack's name. Heat requires a leading letter and at most 255 characters of a restricted set.
fn name(desired: &DesiredCluster) -> String {
    format!("jeroboam-{}", desired.id)
}

fn being_deleted(stack: &Stack) -> Error {
    Error::Gone(format!("the stack {} is being deleted", stack.name))
}

fn gone(desired: &DesiredCluster) -> Error {
    Error::Gone(format!("the Heat stack of cluster {} does not exist", desired.id))
}

/// Returns whether `id` is safe in a URL path.
fn is_id(id: &str) -> bool {
    !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

/// Deserializes the value at a JSON pointer in a response.
fn read_at<T: serde::de::DeserializeOwned>(response: &HttpResponse, pointer: &str) -> Result<T, Error> {
    let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let value = body.pointer(pointer).cloned().unwrap_or_default();
    serde_json::from_value(value)
        .map_err(|error| Error::Broken(format!("invalid response from Heat at {pointer}: {error}")))
}

/// Converts a stack to the cluster's observed state.
pub(super) fn provisioned(desired: &DesiredCluster, stack: &Stack) -> Provisioned {
    let mut master_addresses = Vec::new();
    let mut node_addresses = Vec::new();
    for server_group in ServerGroup::all(stack) {
        let addresses = stack.by_number(&server_group.key("addresses")).into_values();
        if server_group == ServerGroup::Masters {
            master_addresses.extend(addresses);
        } else {
            node_addresses.extend(addresses);
        }
    }
    let group_stack = |server_group: ServerGroup| {
        let id = stack.output(&server_group.key("stack"))?.as_str().filter(|id| is_id(id))?;
        Some((server_group.group(desired)?.to_owned(), id.to_owned()))
    };
    Provisioned {
        backend_id: stack.id.clone(),
        group_backend_ids: ServerGroup::all(stack).into_iter().filter_map(group_stack).collect(),
        phase: stack.phase().unwrap_or(Phase::Deleting),
        api_address: stack.output("api_address").and_then(Value::as_str).map(str::to_owned),
        network: None,
        master_addresses,
        node_addresses,
        epoch: stack.epoch(),
    }
}
