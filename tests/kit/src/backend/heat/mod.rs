//! A scripted Heat, with as much of Keystone as a client needs.
//!
//! Unlike Docker, Heat is asynchronous: a request starts an action on a stack, which succeeds or fails later. The pitfalls of the real
//! service are reproduced: a name is unique in its project, even while its stack is being deleted; a stack with an action in progress
//! rejects other changes (409); a path with only the name or only the id is redirected; a deleted stack can still be read by id.
//!
//! Templates are not evaluated; only their parameter names are read. A stack looks like the result of the product's swarm template: one
//! group of machines for each count parameter. Machine indexes are never reused, machines can be removed by id, and images can be set per
//! machine. The parameter names are deliberately duplicated here.
//!
//! Cinder volumes, which can be attached to the machines, are in [`volumes`], and Nova's view of the machines is in `compute`.
//!
//! Not implemented: events, nested stacks as stacks, snapshots, signals, rollback, and all other cloud services.

mod ask;
mod compute;
mod identity;
mod stack;
#[cfg(test)]
mod tests;
pub mod volumes;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

pub use ask::HeatRequest;
pub use compute::ComputeRequest;
pub use identity::{Identity, PASSWORD, PROJECT, SECRET};
pub use stack::{Server, Stack};
pub use volumes::{VolumeRequest, Volumes};

use super::{
    Outcome,
    world::{Answer, Effect, done, looked},
};
use stack::Action;

/// The maximum number of stacks per page, regardless of the requested limit.
const PAGE: usize = 20;

/// The duration of new actions, and whether the next one fails.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pace {
    /// Now, nanoseconds on the run's clock.
    pub now: u64,
    /// The duration of an action started now, in nanoseconds.
    pub takes: u64,
    /// Whether it fails in the end.
    pub fails: bool,
}

/// The state of the scripted Heat: all stacks, including deleted ones.
#[derive(Clone, Debug, Default)]
pub struct Heat {
    /// The Keystone state.
    pub identity: Identity,
    /// The Cinder volumes.
    pub volumes: Volumes,
    /// The servers that were deleted in Nova.
    pub deleted_servers: BTreeSet<String>,
    /// The flavors that do not exist. All others do.
    pub retired_flavors: BTreeSet<String>,
    stacks: BTreeMap<String, Stack>,
    next: u64,
    pace: Pace,
}

impl Heat {
    /// Advances time and returns the clusters whose stacks were deleted.
    pub fn pass(&mut self, pace: Pace) -> Vec<String> {
        self.pace = pace;
        let mut gone = Vec::new();
        for stack in self.stacks.values_mut() {
            if stack.settle(pace.now, &mut self.next) {
                gone.push(stack.cluster().to_owned());
            }
        }
        if !self.volumes.all().is_empty() {
            self.volumes.settle(pace.now, &self.servers());
        }
        gone
    }

    /// Returns the ids of all machines.
    fn servers(&self) -> BTreeSet<String> {
        let all = self.stacks.values().flat_map(|stack| stack.masters().chain(stack.minions())).map(|server| server.id.clone());
        all.filter(|id| !self.deleted_servers.contains(id)).collect()
    }

    /// Executes a request. `docker` is the engine address that every stack reports.
    pub fn execute(&mut self, ask: &HeatRequest, docker: &str) -> (Answer, Effect) {
        if let HeatRequest::Token { body, host } = ask {
            return self.identity.issue(body, host, self.pace.now);
        }
        if !self.identity.knows(ask.token(), self.pace.now) {
            return refusal(401, "Unauthorized", "The request you have made requires authentication.");
        }
        if ask.project() != PROJECT {
            return refusal(403, "Forbidden", "You are not authorized to access this project.");
        }
        match ask {
            HeatRequest::Token { .. } => refusal(500, "Internal", "unreachable"),
            HeatRequest::List { tags, name, marker, limit, .. } => self.list(tags, name.as_deref(), (marker.as_deref(), *limit)),
            HeatRequest::Create { body, .. } => self.create(body),
            HeatRequest::Half { which, .. } => self.half(which),
            HeatRequest::Show { name, id, .. } => match self.find(name, id) {
                Some(stack) => looked(json!({"stack": stack.shown(docker)})),
                None => missing(name),
            },
            HeatRequest::Resources { name, id, .. } => match self.find(name, id) {
                Some(stack) => looked(json!({"resources": stack.resources()})),
                None => missing(name),
            },
            HeatRequest::Update { name, id, body, .. } => self.update(name, id, body),
            HeatRequest::Delete { name, id, .. } => self.delete(name, id),
            HeatRequest::Compute { request, .. } => self.compute(request),
            HeatRequest::Volume { ask, .. } => {
                let servers = self.servers();
                self.volumes.execute(ask, self.pace, &servers)
            }
        }
    }

    /// Stacks that are there, by cluster.
    #[must_use]
    pub fn stacks(&self) -> BTreeMap<String, Vec<&Stack>> {
        let mut stacks: BTreeMap<String, Vec<&Stack>> = BTreeMap::new();
        for stack in self.stacks.values().filter(|stack| !stack.gone()) {
            stacks.entry(stack.cluster().to_owned()).or_default().push(stack);
        }
        stacks
    }

    /// Returns the number of stacks ever created for a cluster.
    #[must_use]
    pub fn ever(&self, cluster: &str) -> usize {
        self.stacks.values().filter(|stack| stack.cluster() == cluster).count()
    }

    /// Marks a machine as failed, as a stack check would.
    pub fn fail(&mut self, server: &str) {
        for stack in self.stacks.values_mut() {
            stack.fail(server);
        }
    }

    /// Makes all running actions end with the next call, however long they were to take.
    pub fn finish_actions(&mut self) {
        for stack in self.stacks.values_mut() {
            stack.due = 0;
        }
    }

    /// Replaces the tags of all stacks.
    pub fn retag(&mut self, tags: &str) {
        for stack in self.stacks.values_mut() {
            stack.tags = tags.split(',').map(str::to_owned).collect();
        }
    }

    fn find(&self, name: &str, id: &str) -> Option<&Stack> {
        self.stacks.get(id).filter(|stack| stack.name == name)
    }

    /// Stacks that fit; of them a page, in the order of their ids.
    fn list(&self, tags: &[String], name: Option<&str>, (marker, limit): (Option<&str>, Option<usize>)) -> (Answer, Effect) {
        let fits =
            |stack: &&Stack| !stack.gone() && tags.iter().all(|tag| stack.tags.contains(tag)) && name.is_none_or(|name| stack.name == name);
        let behind = |stack: &&Stack| marker.is_none_or(|marker| stack.id.as_str() > marker);
        let page = limit.unwrap_or(PAGE).min(PAGE);
        let rows: Vec<Value> = self.stacks.values().filter(behind).filter(fits).take(page).map(Stack::row).collect();
        looked(json!({"stacks": rows}))
    }

    fn create(&mut self, body: &Value) -> (Answer, Effect) {
        let name = text(body, "stack_name");
        if let Err(words) = stack::validate(&name, body) {
            return refusal(400, "StackValidationFailed", &words);
        }
        if self.stacks.values().any(|stack| stack.name == name && !stack.gone()) {
            return refusal(409, "StackExists", &format!("The Stack ({name}) already exists."));
        }
        self.next += 1;
        let id = format!("00000000-0000-4000-8000-{:012x}", self.next);
        let mut stack = Stack::new(id.clone(), name.clone(), body);
        stack.begin(Action::Create, self.pace);
        self.stacks.insert(id.clone(), stack);
        done(201, json!({"stack": {"id": id, "links": []}}), Outcome::Made, name)
    }

    /// Handles a path with only the name or only the id.
    fn half(&self, which: &str) -> (Answer, Effect) {
        match self.stacks.values().find(|stack| stack.id == which || (stack.name == which && !stack.gone())) {
            Some(_) => refusal(302, "Found", "the full path has both name and id"),
            None => missing(which),
        }
    }

    fn update(&mut self, name: &str, id: &str, body: &Value) -> (Answer, Effect) {
        let pace = self.pace;
        let Some(stack) = self.stacks.get_mut(id).filter(|stack| stack.name == name) else { return missing(name) };
        if stack.gone() || stack.action == Action::Delete {
            return refusal(400, "NotSupported", "Updating a stack when it is deleted or being deleted is not supported.");
        }
        if stack.working() {
            return refusal(409, "ActionInProgress", &format!("Stack {name} already has an action (UPDATE) in progress."));
        }
        if let Err(words) = stack.take(body) {
            return refusal(400, "StackValidationFailed", &words);
        }
        stack.begin(Action::Update, pace);
        done(202, json!("The server has accepted the request."), Outcome::Changed, name.to_owned())
    }

    fn delete(&mut self, name: &str, id: &str) -> (Answer, Effect) {
        let pace = self.pace;
        let Some(stack) = self.stacks.get_mut(id).filter(|stack| stack.name == name && !stack.gone()) else { return missing(name) };
        if stack.action == Action::Delete && stack.working() {
            return (Answer::plain(204, Value::Null), Effect { outcome: Outcome::Nothing, name: Some(name.to_owned()) });
        }
        stack.begin(Action::Delete, pace);
        done(204, Value::Null, Outcome::Removed, name.to_owned())
    }
}

fn missing(which: &str) -> (Answer, Effect) {
    refusal(404, "EntityNotFound", &format!("The Stack ({which}) could not be found."))
}

/// Builds an error response in Heat's format.
fn refusal(status: u16, kind: &str, message: &str) -> (Answer, Effect) {
    let body =
        json!({"code": status, "title": kind, "explanation": message, "error": {"type": kind, "message": message, "traceback": null}});
    (Answer::plain(status, body), Effect { outcome: Outcome::Nothing, name: None })
}

fn text(body: &Value, key: &str) -> String {
    body.get(key).and_then(Value::as_str).unwrap_or_default().to_owned()
}
