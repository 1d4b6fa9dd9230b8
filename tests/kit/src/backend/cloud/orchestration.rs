//! Heat's API.
//!
//! A request starts an action on a stack, which succeeds or fails later. The pitfalls of the real service are
//! reproduced: a name is unique, even while its stack is being deleted; a stack with an action in progress
//! rejects other changes (409); a path with only the name or only the ID is redirected; a deleted stack can
//! still be read by its ID.
//!
//! Templates are not evaluated; only their parameter names are read. A stack looks like the result of the
//! product's templates: one group of servers for each count parameter. Indexes are never reused, servers can
//! be removed by ID, and images can be set per server.
//!
//! Not implemented: events, nested stacks as stacks, snapshots, signals and rollback.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    Cloud, CloudRequest, Service, Stack,
    response::Reply,
    stack::{self, Action},
    text,
};
use crate::backend::{
    Outcome,
    world::{done, looked},
};

/// The maximum number of stacks per page, regardless of the requested limit.
const PAGE: usize = 20;

impl Cloud {
    /// Returns the existing stacks, by cluster.
    pub fn stacks(&self) -> BTreeMap<String, Vec<&Stack>> {
        let mut stacks: BTreeMap<String, Vec<&Stack>> = BTreeMap::new();
        for stack in self.stacks.values().filter(|stack| !stack.gone()) {
            stacks.entry(stack.cluster().to_owned()).or_default().push(stack);
        }
        stacks
    }

    pub(crate) fn stacks_mut(&mut self) -> impl Iterator<Item = &mut Stack> {
        self.stacks.values_mut().filter(|stack| !stack.gone())
    }

    /// Adds a stack without tags, as Magnum would, and returns its ID.
    pub fn add_foreign_stack(&mut self, name: &str) -> String {
        let (response, _) =
            self.create_stack(&json!({"stack_name": name, "template": "heat_template_version: queens"}));
        text(&response.body["stack"], "id").to_owned()
    }

    /// Returns the number of stacks ever created for a cluster.
    pub fn ever(&self, cluster: &str) -> usize {
        self.stacks.values().filter(|stack| stack.cluster() == cluster).count()
    }

    /// Marks a server as failed, as a stack check would.
    pub fn fail(&mut self, server: &str) {
        self.stacks.values_mut().for_each(|stack| stack.fail(server));
    }

    /// Makes all running actions end with the next call, however long they were to take.
    pub fn finish_actions(&mut self) {
        self.stacks.values_mut().for_each(|stack| stack.due = 0);
    }

    /// Replaces the tags of all stacks.
    pub fn retag(&mut self, tags: &str) {
        self.stacks.values_mut().for_each(|stack| stack.tags = tags.split(',').map(str::to_owned).collect());
    }

    pub(super) fn orchestration(&mut self, request: &CloudRequest, docker: &str) -> Option<Reply> {
        let path = request.path();
        let pace = self.pace;
        let (name, id, rest) = match (request.method(), &path[..]) {
            ("GET", ["stacks"]) => return Some(self.list_stacks(request)),
            ("POST", ["stacks"]) => return Some(self.create_stack(&request.body)),
            (_, ["stacks", either]) => {
                let exists = self
                    .stacks
                    .values()
                    .any(|stack| stack.id == *either || (stack.name == *either && !stack.gone()));
                return Some(if exists {
                    error(302, "Found", "The full path has the name and the ID.")
                } else {
                    not_found(either)
                });
            }
            (_, ["stacks", name, id, rest @ ..]) => (*name, *id, rest),
            _ => return None,
        };
        let Some(stack) = self.stacks.get_mut(id).filter(|stack| stack.name == name) else {
            return Some(not_found(name));
        };
        Some(match (request.method(), rest) {
            ("GET", []) => looked(json!({"stack": stack.shown(docker)})),
            ("GET", ["resources"]) => looked(json!({"resources": stack.resources()})),
            ("PATCH" | "PUT", []) if stack.action == Action::Delete => error(
                400,
                "NotSupported",
                "Updating a stack when it is deleted or being deleted is not supported.",
            ),
            ("PATCH" | "PUT", []) if stack.working() => error(
                409,
                "ActionInProgress",
                &format!("Stack {name} already has an action (UPDATE) in progress."),
            ),
            ("PATCH" | "PUT", []) => match stack.take(&request.body) {
                Ok(()) => {
                    stack.begin(Action::Update, pace);
                    done(
                        202,
                        json!("The server has accepted the request."),
                        Outcome::Changed,
                        name.to_owned(),
                    )
                }
                Err(message) => error(400, "StackValidationFailed", &message),
            },
            ("DELETE", []) if stack.gone() => not_found(name),
            ("DELETE", []) if stack.action == Action::Delete && stack.working() => {
                done(204, Value::Null, Outcome::Nothing, name.to_owned())
            }
            ("DELETE", []) => {
                stack.begin(Action::Delete, pace);
                done(204, Value::Null, Outcome::Removed, name.to_owned())
            }
            _ => return None,
        })
    }

    /// Returns a page of the matching stacks, in the order of their IDs.
    fn list_stacks(&self, request: &CloudRequest) -> Reply {
        let tags = request.parameter("tags").unwrap_or_default().split(',').filter(|tag| !tag.is_empty());
        let has_tags = |stack: &Stack| tags.clone().all(|tag| stack.tags.iter().any(|own| own == tag));
        let fits = |stack: &&Stack| {
            !stack.gone()
                && has_tags(stack)
                && request.parameter("name").is_none_or(|name| stack.name == name)
        };
        let follows =
            |stack: &&Stack| request.parameter("marker").is_none_or(|marker| stack.id.as_str() > marker);
        let size = request.parameter("limit").and_then(|limit| limit.parse().ok()).unwrap_or(PAGE).min(PAGE);
        let mut page = json!({
            "stacks": self.stacks.values().filter(follows).filter(fits).take(size).map(Stack::row).collect::<Value>(),
        });
        if request.parameter("with_count").is_some() {
            page["count"] = self.stacks.values().filter(fits).count().into();
        }
        looked(page)
    }

    fn create_stack(&mut self, body: &Value) -> Reply {
        let name = text(body, "stack_name").to_owned();
        if let Err(message) = stack::validate(&name, body) {
            return error(400, "StackValidationFailed", &message);
        }
        if self.stacks.values().any(|stack| stack.name == name && !stack.gone()) {
            return error(409, "StackExists", &format!("The Stack ({name}) already exists."));
        }
        self.next += 1;
        let id = format!("00000000-0000-4000-8000-{:012x}", self.next);
        let mut stack = Stack::new(id.clone(), name.clone(), body);
        stack.begin(Action::Create, self.pace);
        self.stacks.insert(id.clone(), stack);
        done(201, json!({"stack": {"id": id, "links": []}}), Outcome::Made, name)
    }
}

fn not_found(name: &str) -> Reply {
    error(404, "EntityNotFound", &format!("The Stack ({name}) could not be found."))
}

fn error(status: u16, kind: &str, message: &str) -> Reply {
    Service::Heat.typed_error(status, kind, message)
}
