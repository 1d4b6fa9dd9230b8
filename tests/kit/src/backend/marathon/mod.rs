//! A scripted Marathon with a Mesos master behind it.
//!
//! Implements the documented part of the apps API and validates each definition against the published schema
//! (`schema`). As in the real service:
//!
//! * A change starts a deployment, which locks the app until it ends.
//! * A concurrent change gets a 409 that names the deployments, unless it sets `force`, which cancels them.
//!   A deletion does so by default.
//! * At the limit of deployments, every change gets 403.
//! * A deleted app disappears immediately; its tasks end with the deployment. Its groups stay.
//! * Changing anything but the instance count replaces the tasks.
//! * A deployment whose tasks never start does not end. The last task failure is kept.
//! * A task that has ended starts again after its app's backoff, or when Marathon restarts. The real one also
//!   misses the backoff at times.
//! * There is no compare-and-swap.
//!
//! Nothing is executed: a program's behaviour is derived from its command line. The contract tests in
//! `drivers/tests/it/mesos` run on this mock and on the real programs.
//!
//! Not implemented: pods, events, health checks, volumes, constraints other than a host name, and agents that fill up.

mod app;
mod master;
mod schema;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

pub use app::App;
pub use master::{AgentState, Master};

use super::{
    Outcome,
    cloud::Pace,
    request::{Routed, decoded},
    world::{Answer, Effect, done, looked, nothing, unchanged},
};

#[derive(Clone, Debug)]
struct Deployment {
    id: String,
    app: String,
    version: String,
    /// The time at which the deployment is applied.
    due: u64,
}

/// The state of the scripted Marathon.
#[derive(Clone, Debug)]
pub struct Marathon {
    /// The required `Authorization` header, if any.
    pub authorization: Option<String>,
    /// The Mesos master.
    pub master: Master,
    /// The value of `--max_running_deployments`.
    pub max_deployments: usize,
    apps: BTreeMap<String, App>,
    groups: BTreeSet<String>,
    deployments: Vec<Deployment>,
    /// Ids that ever had an app, and how often.
    ever: BTreeMap<String, usize>,
    /// Deployments that were broken off.
    forced: usize,
    next: u64,
    pace: Pace,
}

impl Default for Marathon {
    fn default() -> Self {
        Self {
            authorization: None,
            master: Master::default(),
            max_deployments: 100,
            groups: BTreeSet::new(),
            apps: BTreeMap::new(),
            deployments: Vec::new(),
            ever: BTreeMap::new(),
            forced: 0,
            next: 0,
            pace: Pace::default(),
        }
    }
}

impl Marathon {
    /// Advances time and applies the deployments that are due.
    pub fn pass(&mut self, pace: Pace) {
        self.pace = pace;
        for app in self.apps.values_mut() {
            app.pass(pace.now, &self.master);
        }
        // One such timer ends the actor that asks Mesos for offers.
        let has_offers = !self.apps.values().any(App::overflows_timer);
        let agents = if has_offers { self.master.agents_in(AgentState::Active) } else { Vec::new() };
        let pending: BTreeSet<&String> =
            self.deployments.iter().filter(|one| one.due > pace.now).map(|one| &one.app).collect();
        for (_, app) in self.apps.iter_mut().filter(|(id, _)| !pending.contains(id)) {
            app.settle(pace.now, &agents, &mut self.next);
        }
        let is_stuck = |one: &Deployment| self.apps.get(&one.app).is_some_and(|app| !app.is_complete());
        self.deployments.retain(|one| one.due > pace.now || is_stuck(one));
    }

    /// A leader that abdicates exits, and its successor knows no backoff.
    fn restart(&mut self) -> (Answer, Effect) {
        for app in self.apps.values_mut() {
            app.delayed = None;
        }
        nothing(200, "Leadership will be abdicated shortly")
    }

    /// Carries out a request.
    pub(super) fn execute(&mut self, request: &Routed) -> (Answer, Effect) {
        if request.verb == "mesos.state" {
            return self.master.state(request);
        }
        if request.verb == "mesos.tasks" {
            let completed: Value = self.apps.values().flat_map(|app| app.completed.clone()).collect();
            return looked(json!({"get_tasks": {"completed_tasks": completed}}));
        }
        if self.authorization.as_ref().is_some_and(|wanted| *wanted != request.authorization) {
            return nothing(401, "Invalid username or password.");
        }
        let is = |name: &str, value: &str| request.parameter(name).as_deref() == Some(value);
        let embedded =
            request.query.split('&').filter_map(|pair| pair.strip_prefix("embed=")?.split_once('.'));
        let id = &request.key;
        let embed = embedded.map(|(_, part)| decoded(part)).collect::<Vec<_>>();
        let force = is("force", "true");
        match request.verb {
            "app.list" => {
                let has = |app: &App, label: &str| {
                    label
                        .split_once("==")
                        .map_or(!app.label(label).is_empty(), |(key, value)| app.label(key) == value)
                };
                let label = request.parameter("label");
                let apps =
                    self.apps.values().filter(|app| label.as_ref().is_none_or(|label| has(app, label)));
                looked(json!({"apps": apps.map(|app| self.shown(app, &embed)).collect::<Value>()}))
            }
            "app.show" => self
                .apps
                .get(id)
                .map_or_else(|| missing(id), |app| looked(json!({"app": self.shown(app, &embed)}))),
            "app.create" => self.create(&request.body, force),
            "app.change" if !self.apps.contains_key(id) => missing(id),
            "app.change" => self.change(id, &request.body, (false, force)),
            "app.put" => self.change(id, &request.body, (is("partialUpdate", "false"), force)),
            "app.remove" => self.remove(id, !is("force", "false")),
            "marathon.restart" => self.restart(),
            "queue.list" => looked(self.queue()),
            "group.show" | "group.remove" if !self.groups.contains(id) => {
                nothing(404, &format!("Group '{id}' does not exist"))
            }
            "group.show" => looked(self.group(id)),
            "group.remove" => self.remove_group(id),
            "deployment.cancel" if force => self.cancel(id),
            "deployment.cancel" => nothing(501, "the mock has no rollbacks"),
            "deployment.list" => looked(self.deployments.iter().map(Deployment::shown).collect()),
            _ => looked(json!({
                "name": "marathon",
                "version": "1.11.24",
                "elected": true,
                "marathon_config": {},
                "http_config": {},
            })),
        }
    }

    /// Returns all apps by id.
    pub fn apps(&self) -> &BTreeMap<String, App> {
        &self.apps
    }

    /// Returns how often each app id was created.
    pub fn ever(&self) -> &BTreeMap<String, usize> {
        &self.ever
    }

    /// Returns the number of cancelled deployments.
    pub fn forced(&self) -> usize {
        self.forced
    }

    /// Deployments that go on.
    pub fn at_work(&self) -> usize {
        self.deployments.len()
    }

    /// Returns the ids of an app's running tasks.
    pub fn tasks(&self, id: &str) -> Vec<String> {
        self.apps.get(id).map(App::tasks).unwrap_or_default()
    }

    fn shown(&self, app: &App, embed: &[String]) -> Value {
        let id = app.definition.get("id").and_then(Value::as_str).unwrap_or_default();
        app.shown(embed, &self.locks(id))
    }

    /// Returns the deployments that lock an app.
    fn locks(&self, id: &str) -> Vec<&str> {
        self.deployments.iter().filter(|one| one.app == id).map(|one| one.id.as_str()).collect()
    }

    /// Fails if no deployment can start for the app. With `force`, cancels those that lock it.
    fn free(&mut self, id: &str, force: bool) -> Result<(), (u16, Value)> {
        if self.deployments.len() >= self.max_deployments {
            let message =
                "You can increase max deployment number by using --max_running_deployments parameter";
            return Err((403, json!({ "message": message })));
        }
        let locks: Vec<Value> = self.locks(id).into_iter().map(|id| json!({ "id": id })).collect();
        if locks.is_empty() {
            return Ok(());
        }
        if !force {
            let message = "App is locked by one or more deployments. Override with the option \
                           '?force=true'. View details at '/v2/deployments/<DEPLOYMENT_ID>'.";
            return Err((409, json!({"message": message, "deployments": locks})));
        }
        self.forced += locks.len();
        self.deployments.retain(|one| one.app != id);
        Ok(())
    }

    fn tick(&mut self) -> String {
        self.next += 1;
        let seconds = self.next / 1000;
        let millis = self.next % 1000;
        format!("2026-01-01T{:02}:{:02}:{:02}.{millis:03}Z", seconds / 3600, seconds / 60 % 60, seconds % 60)
    }

    /// Starts a deployment and returns Marathon's response.
    fn deploy(&mut self, app: &str, version: &str) -> Value {
        let id = format!("deployment-{}", self.next);
        let Pace { now, takes, fails } = self.pace;
        let due = now.saturating_add(takes);
        self.deployments.push(Deployment {
            id: id.clone(),
            app: app.to_owned(),
            version: version.to_owned(),
            due,
        });
        if let Some(app) = self.apps.get_mut(app) {
            app.breaks = fails;
        }
        json!({"version": version, "deploymentId": id})
    }

    fn create(&mut self, body: &Value, force: bool) -> (Answer, Effect) {
        let wrong = schema::of_new(body);
        let Some(definition) = body.as_object().filter(|_| wrong.is_empty()) else {
            return unchanged(422, schema::refusal(&wrong));
        };
        let id = definition.get("id").and_then(Value::as_str).unwrap_or_default().to_owned();
        if self.apps.contains_key(&id) {
            return nothing(409, &format!("An app with id [{id}] already exists."));
        }
        if let Err((status, body)) = self.free(&id, force) {
            return unchanged(status, body);
        }
        let version = self.tick();
        let app = App::new(definition.clone(), &version);
        let mut shown = app.shown(&[], &[]);
        self.apps.insert(id.clone(), app);
        let deployment = self.deploy(&id, &version);
        shown["deployments"] = json!([{"id": deployment["deploymentId"]}]);
        self.groups.extend(std::iter::successors(parent(&id), |group| parent(group)).map(str::to_owned));
        *self.ever.entry(id.clone()).or_default() += 1;
        done(201, shown, Outcome::Made, id)
    }

    fn change(&mut self, id: &str, body: &Value, (all, force): (bool, bool)) -> (Answer, Effect) {
        let mut wrong = schema::of_change(body);
        if body.get("id").is_some_and(|own| own != id) {
            wrong.push(("/id".to_owned(), "is another one than that of the path".to_owned()));
        }
        let Some(change) = body.as_object().filter(|_| wrong.is_empty()) else {
            return unchanged(422, schema::refusal(&wrong));
        };
        let Some(app) = self.apps.get(id) else {
            // Real Marathon creates the app if the definition is complete.
            let mut whole = change.clone();
            whole.insert("id".to_owned(), id.into());
            return self.create(&Value::Object(whole), force);
        };
        let mut whole: Map<String, Value> = if all { Map::new() } else { app.definition.clone() };
        whole.extend(change.iter().map(|(key, value)| (key.clone(), value.clone())));
        whole.insert("id".to_owned(), id.into());
        let whole = Value::Object(whole);
        let wrong = schema::validate(&whole);
        if !wrong.is_empty() {
            return unchanged(422, schema::refusal(&wrong));
        }
        if let Err((status, body)) = self.free(id, force) {
            return unchanged(status, body);
        }
        let version = self.tick();
        if let Some(app) = self.apps.get_mut(id) {
            app.take(whole.as_object().cloned().unwrap_or_default(), &version);
        }
        let deployment = self.deploy(id, &version);
        done(200, deployment, Outcome::Changed, id.to_owned())
    }

    fn remove(&mut self, id: &str, force: bool) -> (Answer, Effect) {
        if !self.apps.contains_key(id) {
            return missing(id);
        }
        if let Err((status, body)) = self.free(id, force) {
            return unchanged(status, body);
        }
        self.apps.remove(id);
        let version = self.tick();
        let deployment = self.deploy(id, &version);
        done(200, deployment, Outcome::Removed, id.to_owned())
    }

    fn cancel(&mut self, id: &str) -> (Answer, Effect) {
        let Some(cancelled) = self.deployments.extract_if(.., |one| one.id == id).next() else {
            return nothing(404, &format!("DeploymentPlan {id} does not exist"));
        };
        self.forced += 1;
        done(202, Value::Null, Outcome::Changed, cancelled.app)
    }

    fn queue(&self) -> Value {
        let entry = |(id, app): (&String, &App)| {
            let rejections =
                master::shortage(&app.definition).map(|reason| json!({"reason": reason, "declined": 1}));
            let offers = json!({"rejectSummaryLastOffers": Vec::from_iter(rejections), "lastUnusedOfferAt": app.version});
            json!({"app": {"id": id}, "processedOffersSummary": offers})
        };
        json!({"queue": self.apps.iter().filter(|(_, app)| !app.is_complete()).map(entry).collect::<Value>()})
    }

    fn group(&self, id: &str) -> Value {
        let is_child = |child: &&String| parent(child) == Some(id);
        json!({
            "id": id,
            "apps": self.apps.keys().filter(is_child).map(|app| json!({ "id": app })).collect::<Value>(),
            "groups": self.groups.iter().filter(is_child).map(|group| self.group(group)).collect::<Value>(),
        })
    }

    /// Deletes the group with all its apps.
    fn remove_group(&mut self, id: &str) -> (Answer, Effect) {
        let prefix = format!("{id}/");
        self.groups.retain(|group| group != id && !group.starts_with(&prefix));
        self.apps.retain(|app, _| !app.starts_with(&prefix));
        let version = self.tick();
        done(200, json!({ "version": version }), Outcome::Changed, id.to_owned())
    }
}

/// Returns the ID of the group that holds an app or a group, unless that is the root.
fn parent(id: &str) -> Option<&str> {
    id.rsplit_once('/').map(|(parent, _)| parent).filter(|parent| !parent.is_empty())
}

impl Deployment {
    fn shown(&self) -> Value {
        json!({
            "id": self.id,
            "version": self.version,
            "affectedApps": [self.app],
            "affectedPods": [],
            "steps": [],
            "currentActions": [],
            "currentStep": 1,
            "totalSteps": 1,
        })
    }
}

fn missing(id: &str) -> (Answer, Effect) {
    nothing(404, &format!("App '{id}' does not exist"))
}
