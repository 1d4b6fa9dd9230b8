//! A scripted Marathon with a Mesos master behind it.
//!
//! Implements the documented part of the apps API and validates each definition against the published schema
//! (`schema`). As in the real service:
//!
//! * A change starts a deployment, which locks the app until it ends.
//! * A concurrent change gets a 409 that names the deployments, unless it sets `force`, which cancels them.
//! * A deleted app disappears immediately; its tasks end with the deployment.
//! * Changing anything but the instance count replaces the tasks.
//! * A deployment whose tasks never start does not end. The last task failure is kept.
//! * There is no compare-and-swap.
//!
//! Nothing is executed: a program's behaviour is derived from its command line.
//!
//! Not implemented: groups, pods, queues, events, health checks, volumes, and agents with insufficient
//! resources.

mod app;
mod schema;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

pub use app::App;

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
    fails: bool,
    /// The deployment cannot reach its goal and never ends.
    stuck: bool,
}

/// The state of the scripted Marathon.
#[derive(Clone, Debug)]
pub struct Marathon {
    /// The required `Authorization` header, if any.
    pub authorization: Option<String>,
    /// The agents, and whether each is healthy.
    pub agents: BTreeMap<String, bool>,
    apps: BTreeMap<String, App>,
    deployments: Vec<Deployment>,
    /// Ids that ever had an app, and how often.
    ever: BTreeMap<String, usize>,
    /// Deployments that were broken off.
    forced: usize,
    next: u64,
    pace: Pace,
}

impl Default for Marathon {
    /// Starts with two machines.
    fn default() -> Self {
        Self {
            authorization: None,
            agents: [("agent-1".to_owned(), true), ("agent-2".to_owned(), true)].into(),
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
            app.pass(pace.now);
        }
        let agents: Vec<String> =
            self.agents.iter().filter(|(_, well)| **well).map(|(name, _)| name.clone()).collect();
        for deployment in &mut self.deployments {
            if deployment.due > pace.now {
                continue;
            }
            let app = self.apps.get_mut(&deployment.app);
            // Real Marathon retries forever; one recorded failure is enough for the tests.
            let reached = app.is_none_or(|app| {
                !deployment.stuck && app.settle(pace.now, &agents, deployment.fails, &mut self.next)
            });
            deployment.stuck = !reached;
        }
        self.deployments.retain(|deployment| deployment.due > pace.now || deployment.stuck);
    }

    /// Carries out a request.
    pub(super) fn execute(&mut self, request: &Routed) -> (Answer, Effect) {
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
            "mesos.state" => looked(self.state()),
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
            "app.change" => self.change(id, &request.body, (is("partialUpdate", "false"), force)),
            "app.remove" => self.remove(id, force),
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

    /// Fails with the conflict body if the app is locked. With `force`, cancels its deployments instead.
    fn free(&mut self, id: &str, force: bool) -> Result<(), Value> {
        let locks: Vec<Value> = self.locks(id).into_iter().map(|id| json!({ "id": id })).collect();
        if locks.is_empty() {
            return Ok(());
        }
        if !force {
            let message = "App is locked by one or more deployments. Override with the option \
                           '?force=true'. View details at '/v2/deployments/<DEPLOYMENT_ID>'.";
            return Err(json!({"message": message, "deployments": locks}));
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
            fails,
            stuck: false,
        });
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
        if let Err(locked) = self.free(&id, force) {
            return unchanged(409, locked);
        }
        let version = self.tick();
        let app = App::new(definition.clone(), &version);
        let deployment = self.deploy(&id, &version);
        let mut shown = app.shown(&[], &[]);
        shown["deployments"] = json!([{"id": deployment["deploymentId"]}]);
        self.apps.insert(id.clone(), app);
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
        if let Err(locked) = self.free(id, force) {
            return unchanged(409, locked);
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
        if let Err(locked) = self.free(id, force) {
            return unchanged(409, locked);
        }
        self.apps.remove(id);
        let version = self.tick();
        let deployment = self.deploy(id, &version);
        done(200, deployment, Outcome::Removed, id.to_owned())
    }

    fn state(&self) -> Value {
        let agent = |(index, (name, active)): (usize, (&String, &bool))| {
            json!({
                "id": format!("S{index}"),
                "hostname": name,
                "pid": format!("slave(1)@10.1.0.{}:5051", index + 1),
                "active": active,
                "resources": {"cpus": 4.0, "mem": 8192.0, "disk": 1000.0, "ports": "[31000-32000]"},
            })
        };
        let agents: Vec<Value> = self.agents.iter().enumerate().map(agent).collect();
        json!({
            "version": "1.11.0",
            "pid": "master@10.1.0.100:5050",
            "leader": "master@10.1.0.100:5050",
            "slaves": agents,
        })
    }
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
