//! A pure model of Docker's networks, containers and volumes: maps a request to a response and an effect.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde_json::{Map, Value, json};

use super::{
    BackendRequest, Event, Outcome,
    cloud::{Cloud, Pace},
    kubernetes::Kubernetes,
    marathon::Marathon,
    request::Routed,
    swarm::Swarm,
};

/// The engine's clock stands a day after every start, so no update waits for a replica to settle.
const ENGINE_TIME: &str = "2026-01-02T00:00:00Z";
const START_TIME: &str = "2026-01-01T00:00:00Z";

/// A line of Docker's listing, read from the labels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// Docker's id.
    pub id: String,
    /// The uuid of the container object, from the label.
    pub container: String,
    /// The epoch in which the container was created.
    pub epoch: u64,
    /// Docker's state: `created`, `running`, `exited`, …
    pub state: String,
}

/// The label that assigns a resource to a cluster.
const CLUSTER: &str = "jeroboam.cluster";
/// The option that names a network's bridge interface, unique in an engine.
const INTERFACE: &str = "com.docker.network.bridge.name";

/// A response: status and body.
#[derive(Clone, Debug, PartialEq)]
pub struct Answer {
    /// HTTP status.
    pub status: u16,
    /// JSON; nothing for 204 and 304.
    pub body: Value,
    /// A token that was asked for.
    pub token: Option<String>,
}

impl Answer {
    /// Creates a response with only a status and a body.
    pub fn plain(status: u16, body: Value) -> Self {
        Self { status, body, token: None }
    }
}

/// The effect of a request, and the backend name that it affected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effect {
    /// The outcome of a call.
    pub outcome: Outcome,
    /// The name of the object, when there is one.
    pub name: Option<String>,
}

#[derive(Clone, Debug)]
struct Network {
    name: String,
    interface: Option<String>,
    labels: Map<String, Value>,
    made: u64,
}

#[derive(Clone, Debug)]
struct Container {
    name: String,
    image: String,
    labels: Map<String, Value>,
    network: Option<String>,
    volumes: Vec<String>,
    /// `created`, `running`, `paused` or `exited`.
    state: &'static str,
}

/// The state of all scripted backends.
#[derive(Clone, Debug, Default)]
pub struct World {
    next: u64,
    networks: BTreeMap<String, Network>,
    interfaces: BTreeMap<String, String>,
    containers: BTreeMap<String, Container>,
    names: BTreeMap<String, String>,
    /// The labels of volumes, by name, which is their id.
    volumes: BTreeMap<String, Map<String, Value>>,
    /// The ids of labelled resources, by cluster.
    tagged: BTreeMap<String, BTreeSet<String>>,
    /// The stacks of the cloud beside it.
    pub cloud: Cloud,
    /// The apps of the Marathon beside it.
    pub marathon: Marathon,
    /// The services of the swarm beside it.
    pub swarm: Swarm,
    /// The state of the scripted Kubernetes.
    pub kubernetes: Kubernetes,
    /// Container events that have not been broadcast yet.
    untold: Vec<Event>,
    /// The API address that every stack reports: the Docker Engine's, unless a test sets another.
    pub api_address: String,
    /// The engine's IDs in its next responses. The last one stays.
    pub engine_ids: VecDeque<String>,
}

impl World {
    /// Advances time. Deleting a stack also deletes the resources on its machines.
    pub fn pass(&mut self, pace: Pace) {
        self.marathon.pass(pace);
        self.swarm.pass(pace);
        for cluster in self.cloud.pass(pace) {
            for id in self.tagged.remove(&cluster).unwrap_or_default() {
                self.networks.remove(&id);
                self.volumes.remove(&id);
                if let Some(gone) = self.containers.remove(&id) {
                    self.names.remove(&gone.name);
                }
            }
        }
    }

    /// Carries out a request.
    pub fn execute(&mut self, request: &BackendRequest) -> (Answer, Effect) {
        match request {
            BackendRequest::Docker(request) => self.docker(request),
            BackendRequest::Cloud(request) => self.cloud.execute(request, &self.api_address),
            BackendRequest::Marathon(request) => self.marathon.execute(request),
            BackendRequest::Swarm(request) => self.swarm.execute(request),
            BackendRequest::Kubernetes(request) => self.kubernetes.execute(request),
        }
    }

    fn docker(&mut self, request @ Routed { verb, key, body, .. }: &Routed) -> (Answer, Effect) {
        let label = || request.filter("label").into_iter().next();
        let no_container = || nothing(404, "No such container");
        match *verb {
            "ping" => looked(json!("OK")),
            "version" => looked(json!({
                "Version": "scripted",
                "ApiVersion": "1.44",
                "MinAPIVersion": "1.24",
                "Os": "linux",
                "Arch": "amd64",
            })),
            "info" => looked(self.info()),
            "network.list" => looked(self.list_networks(label().as_deref())),
            "network.create" if body["Driver"] == "overlay" => self.swarm.create_network(body),
            "network.create" => self.make_network(body),
            "network.remove" => self.remove_network(key),
            "container.list" => looked(self.list_containers(label().as_deref())),
            "container.show" => self.find(key).map_or_else(no_container, |(id, one)| looked(shown(id, one))),
            "container.create" => self.make_container(key, body),
            "container.remove" => self.remove_container(key),
            "container.rename" => self.rename_container(key, request.parameter("name").unwrap_or_default()),
            "container.logs" => self.find(key).map_or_else(no_container, |_| looked(Value::Null)),
            "volume.list" => looked(self.list_volumes(label().as_deref())),
            "volume.show" => self
                .volumes
                .get(key)
                .map_or_else(|| nothing(404, "no such volume"), |labels| looked(volume(key, labels))),
            "volume.remove" => self.remove_volume(key),
            "image.show" => looked(json!({"Id": "sha256:0", "RepoTags": [key]})),
            "image.pull" => looked(json!({"status": "Image is up to date"})),
            other => match other.strip_prefix("container.") {
                Some(action) => self.act(key, action),
                None => nothing(501, "the scripted backend does not implement this part of the API"),
            },
        }
    }

    fn info(&mut self) -> Value {
        let id = if self.engine_ids.len() > 1 {
            self.engine_ids.pop_front()
        } else {
            self.engine_ids.front().cloned()
        };
        json!({
            "ID": id.as_deref().unwrap_or("scripted"),
            "Name": "scripted",
            "ServerVersion": "scripted",
            "OperatingSystem": "scripted",
            "SystemTime": ENGINE_TIME,
            "NCPU": 2,
            "MemTotal": 1_u64 << 33,
        })
    }

    /// Takes the pending container events.
    pub fn told(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.untold)
    }

    fn tell(&mut self, action: &'static str, id: &str, labels: &Map<String, Value>) {
        self.untold.push(Event { action, id: id.to_owned(), labels: labels.clone() });
    }

    /// Returns the inventory of a cluster's containers.
    pub fn inventory(&self, cluster: &str) -> Vec<Seen> {
        let ids = self.tagged.get(cluster).into_iter().flatten();
        ids.filter_map(|id| Some((id, self.containers.get(id)?)))
            .map(|(id, one)| Seen {
                id: id.clone(),
                container: label_of(&one.labels, "jeroboam.container").to_owned(),
                epoch: label_of(&one.labels, "jeroboam.epoch").parse().unwrap_or(0),
                state: one.state.to_owned(),
            })
            .collect()
    }

    /// Returns the number of networks per cluster.
    pub fn networks(&self) -> BTreeMap<String, usize> {
        let mut count = BTreeMap::new();
        for network in self.networks.values() {
            *count.entry(label_of(&network.labels, CLUSTER).to_owned()).or_default() += 1;
        }
        count
    }

    /// Returns every cluster that still has a resource.
    pub fn clusters(&self) -> BTreeSet<String> {
        self.tagged.iter().filter(|(_, ids)| !ids.is_empty()).map(|(cluster, _)| cluster.clone()).collect()
    }

    fn id(&mut self) -> String {
        self.next += 1;
        format!("{:064x}", self.next)
    }

    fn tag(&mut self, labels: &Map<String, Value>, id: &str) {
        self.tagged.entry(label_of(labels, CLUSTER).to_owned()).or_default().insert(id.to_owned());
    }

    fn untag(&mut self, labels: &Map<String, Value>, id: &str) {
        if let Some(ids) = self.tagged.get_mut(label_of(labels, CLUSTER)) {
            ids.remove(id);
        }
    }

    /// Ids that carry a label of the form `jeroboam.cluster=…`; all for any other or none.
    fn ids<'a, T>(&'a self, of: &'a BTreeMap<String, T>, label: Option<&str>) -> Vec<&'a String> {
        match label.and_then(|label| label.strip_prefix(CLUSTER)?.strip_prefix('=')) {
            Some(cluster) => {
                self.tagged.get(cluster).into_iter().flatten().filter(|id| of.contains_key(*id)).collect()
            }
            None => of.keys().collect(),
        }
    }

    fn list_networks(&self, label: Option<&str>) -> Value {
        let row = |id: &String| {
            let one = self.networks.get(id)?;
            Some(json!({
                "Name": one.name, "Id": id, "Driver": "bridge", "Scope": "local", "Labels": one.labels,
                // Callers use this time only for ordering.
                "Created": format!("2026-01-01T00:00:00.{:09}Z", one.made),
            }))
        };
        self.ids(&self.networks, label).into_iter().filter_map(row).collect()
    }

    fn make_network(&mut self, body: &Value) -> (Answer, Effect) {
        let name = text(body, "Name");
        let interface = body
            .get("Options")
            .and_then(|options| options.get(INTERFACE))
            .and_then(Value::as_str)
            .map(str::to_owned);
        if interface.as_ref().is_some_and(|interface| self.interfaces.contains_key(interface)) {
            return nothing(403, "networks have same bridge name");
        }
        let id = self.id();
        let labels = object(body, "Labels");
        self.tag(&labels, &id);
        self.interfaces.extend(interface.clone().map(|interface| (interface, id.clone())));
        self.networks.insert(id.clone(), Network { name: name.clone(), interface, labels, made: self.next });
        done(201, json!({"Id": id, "Warning": ""}), Outcome::Made, name)
    }

    fn remove_network(&mut self, id: &str) -> (Answer, Effect) {
        let uses =
            |one: &Container| one.network.as_deref() == Some(id) && matches!(one.state, "running" | "paused");
        if self.containers.values().any(uses) {
            return nothing(403, "network has active endpoints");
        }
        let Some(gone) = self.networks.remove(id) else { return nothing(404, "No such network") };
        self.untag(&gone.labels, id);
        if let Some(interface) = &gone.interface {
            self.interfaces.remove(interface);
        }
        done(204, Value::Null, Outcome::Removed, gone.name)
    }

    fn find(&self, key: &str) -> Option<(&String, &Container)> {
        let id = self.names.get(key).map_or(key, String::as_str);
        self.containers.get_key_value(id)
    }

    fn list_containers(&self, label: Option<&str>) -> Value {
        let row = |id: &String| {
            let one = self.containers.get(id)?;
            Some(json!({
                "Id": id,
                "Names": [format!("/{}", one.name)],
                "Image": one.image,
                "State": one.state,
                "Labels": one.labels,
                "NetworkSettings": {"Networks": {}},
            }))
        };
        self.ids(&self.containers, label).into_iter().filter_map(row).collect()
    }

    fn make_container(&mut self, name: &str, body: &Value) -> (Answer, Effect) {
        if self.names.contains_key(name) {
            return nothing(409, "Conflict. The container name is already in use");
        }
        let id = self.id();
        let labels = object(body, "Labels");
        self.tag(&labels, &id);
        self.tell("create", &id, &labels);
        let network = body
            .get("HostConfig")
            .and_then(|host| host.get("NetworkMode"))
            .and_then(Value::as_str)
            .map(str::to_owned);
        let volumes = self.make_volumes(body);
        let one = Container {
            name: name.to_owned(),
            image: text(body, "Image"),
            labels,
            network,
            volumes,
            state: "created",
        };
        self.containers.insert(id.clone(), one);
        self.names.insert(name.to_owned(), id.clone());
        done(201, json!({"Id": id, "Warnings": []}), Outcome::Made, name.to_owned())
    }

    /// Returns the volumes that a container mounts, creating missing ones.
    fn make_volumes(&mut self, body: &Value) -> Vec<String> {
        let mounts = body.pointer("/HostConfig/Mounts").and_then(Value::as_array).into_iter().flatten();
        let mut names = Vec::new();
        for mount in mounts {
            let name = text(mount, "Source");
            let labels =
                mount.get("VolumeOptions").map(|options| object(options, "Labels")).unwrap_or_default();
            let labels = self.volumes.entry(name.clone()).or_insert(labels).clone();
            self.tag(&labels, &name);
            names.push(name);
        }
        names
    }

    fn list_volumes(&self, label: Option<&str>) -> Value {
        let asked = label.and_then(|label| label.split_once('='));
        let fits =
            |labels: &Map<String, Value>| asked.is_none_or(|(key, value)| label_of(labels, key) == value);
        let rows: Vec<Value> = self
            .volumes
            .iter()
            .filter(|(_, labels)| fits(labels))
            .map(|(name, labels)| volume(name, labels))
            .collect();
        json!({"Volumes": rows, "Warnings": null})
    }

    fn remove_volume(&mut self, name: &str) -> (Answer, Effect) {
        if self.containers.values().any(|one| one.volumes.iter().any(|volume| volume == name)) {
            return nothing(409, "volume is in use");
        }
        let Some(labels) = self.volumes.remove(name) else { return nothing(404, "no such volume") };
        self.untag(&labels, name);
        done(204, Value::Null, Outcome::Removed, name.to_owned())
    }

    fn act(&mut self, key: &str, action: &'static str) -> (Answer, Effect) {
        let id = self.names.get(key).map_or(key, String::as_str).to_owned();
        let Some(one) = self.containers.get_mut(&id) else { return nothing(404, "No such container") };
        if matches!(action, "start" | "restart")
            && one.network.as_ref().is_some_and(|network| !self.networks.contains_key(network))
        {
            return nothing(404, "network not found");
        }
        let next = match (action, one.state) {
            ("start", "created" | "exited") | ("restart", _) | ("unpause", "paused") => "running",
            ("stop", "running" | "paused") => "exited",
            ("pause", "running") => "paused",
            ("start", "running") | ("stop", "created" | "exited") => return nothing(304, ""),
            _ => return nothing(409, "not possible in this state"),
        };
        one.state = next;
        let name = one.name.clone();
        let labels = one.labels.clone();
        let event = match action {
            "restart" => "start",
            "stop" => "die",
            same => same,
        };
        self.tell(event, &id, &labels);
        done(204, Value::Null, Outcome::Changed, name)
    }

    fn rename_container(&mut self, key: &str, name: String) -> (Answer, Effect) {
        let id = self.names.get(key).map_or(key, String::as_str).to_owned();
        let Some(one) = self.containers.get_mut(&id) else { return nothing(404, "No such container") };
        if self.names.contains_key(&name) {
            return nothing(409, "Conflict. The container name is already in use");
        }
        self.names.remove(&std::mem::replace(&mut one.name, name.clone()));
        self.names.insert(name.clone(), id);
        done(204, Value::Null, Outcome::Changed, name)
    }

    fn remove_container(&mut self, key: &str) -> (Answer, Effect) {
        let id = self.names.get(key).map_or(key, String::as_str).to_owned();
        let Some(gone) = self.containers.remove(&id) else { return nothing(404, "No such container") };
        self.names.remove(&gone.name);
        self.untag(&gone.labels, &id);
        self.tell("destroy", &id, &gone.labels);
        done(204, Value::Null, Outcome::Removed, gone.name)
    }
}

fn shown(id: &str, one: &Container) -> Value {
    let started = matches!(one.state, "running" | "paused").then_some(START_TIME);
    json!({
        "Id": id, "Name": format!("/{}", one.name), "Config": {"Labels": one.labels, "Image": one.image},
        "State": {"Status": one.state, "Error": "", "ExitCode": 0, "OOMKilled": false, "StartedAt": started},
        "NetworkSettings": {"Networks": {}},
    })
}

fn volume(name: &str, labels: &Map<String, Value>) -> Value {
    json!({
        "Name": name,
        "Driver": "local",
        "Mountpoint": "/scripted",
        "Scope": "local",
        "Labels": labels,
        "Options": null,
    })
}

/// A response to a request that has changed nothing.
pub(super) fn unchanged(status: u16, body: Value) -> (Answer, Effect) {
    (Answer::plain(status, body), Effect { outcome: Outcome::Nothing, name: None })
}

pub(super) fn looked(body: Value) -> (Answer, Effect) {
    unchanged(200, body)
}

/// An error in the format of Docker and Marathon.
pub(super) fn nothing(status: u16, message: &str) -> (Answer, Effect) {
    unchanged(status, if message.is_empty() { Value::Null } else { json!({"message": message}) })
}

pub(super) fn done(status: u16, body: Value, outcome: Outcome, name: String) -> (Answer, Effect) {
    (Answer::plain(status, body), Effect { outcome, name: Some(name) })
}

fn label_of<'a>(labels: &'a Map<String, Value>, key: &str) -> &'a str {
    labels.get(key).and_then(Value::as_str).unwrap_or_default()
}

fn text(body: &Value, key: &str) -> String {
    body.get(key).and_then(Value::as_str).unwrap_or_default().to_owned()
}

fn object(body: &Value, key: &str) -> Map<String, Value> {
    body.get(key).and_then(Value::as_object).cloned().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network(cluster: &str) -> BackendRequest {
        let body = json!({
            "Name": format!("jeroboam-{cluster}"),
            "Labels": {CLUSTER: cluster},
            "Options": {INTERFACE: cluster},
        });
        BackendRequest::new("POST /networks/create", &body)
    }

    fn container(name: &str, cluster: &str) -> BackendRequest {
        let body = json!({"Image": "i", "Labels": {CLUSTER: cluster, "jeroboam.container": name}});
        BackendRequest::new(&format!("POST /containers/create?name={name}"), &body)
    }

    fn send(world: &mut World, line: &str) -> (Answer, Effect) {
        world.execute(&BackendRequest::new(line, &Value::Null))
    }

    fn list(world: &mut World, path: &str, label: &str) -> Value {
        send(world, &format!("GET {path}?filters=%7B%22label%22:[%22{label}%22]%7D")).0.body
    }

    #[test]
    fn names_and_interfaces_are_unique_and_ids_are_not_used_again() {
        let mut world = World::default();
        assert_eq!(world.execute(&network("a")).0.status, 201);
        let (answer, effect) = world.execute(&network("a"));
        assert_eq!((answer.status, effect.outcome), (403, Outcome::Nothing));
        let first = world.execute(&container("x", "a")).0.body;
        assert_eq!(world.execute(&container("x", "b")).0.status, 409);
        assert_eq!(send(&mut world, "DELETE /containers/x").1.outcome, Outcome::Removed);
        assert_ne!(world.execute(&container("x", "a")).0.body, first);
        assert_eq!(world.networks(), [("a".to_owned(), 1)].into());
    }

    #[test]
    fn a_container_goes_through_dockers_states() {
        let mut world = World::default();
        world.execute(&container("x", "a"));
        let mut act = |action| send(&mut world, &format!("POST /containers/x/{action}")).0.status;
        assert_eq!([act("pause"), act("start"), act("start")], [409, 204, 304]);
        assert_eq!([act("pause"), act("start"), act("unpause")], [204, 409, 204]);
        assert_eq!([act("stop"), act("stop"), act("restart")], [204, 304, 204]);
        assert_eq!(world.inventory("a").len(), 1);
        assert!(world.inventory("b").is_empty());
    }

    #[test]
    fn volume_is_created_with_its_first_container_and_kept_while_in_use() {
        let mut world = World::default();
        let mount = json!({"Type": "volume", "Source": "v", "VolumeOptions": {"Labels": {CLUSTER: "a"}}});
        let body = json!({"Image": "i", "Labels": {CLUSTER: "b"}, "HostConfig": {"Mounts": [mount]}});
        for name in ["x", "y"] {
            assert_eq!(
                world
                    .execute(&BackendRequest::new(&format!("POST /containers/create?name={name}"), &body))
                    .0
                    .status,
                201
            );
        }
        assert_eq!(list(&mut world, "/volumes", "jeroboam.cluster=a")["Volumes"][0]["Name"], "v");
        assert_eq!(list(&mut world, "/volumes", "k=v")["Volumes"], json!([]));
        let lines = [
            "DELETE /containers/x",
            "DELETE /volumes/v",
            "DELETE /containers/y",
            "DELETE /volumes/v",
            "GET /volumes/v",
        ];
        assert_eq!(lines.map(|line| send(&mut world, line).0.status), [204, 409, 204, 204, 404]);
        assert!(world.clusters().is_empty());
    }

    #[test]
    fn only_real_changes_emit_one_event() {
        let mut world = World::default();
        world.execute(&container("x", "a"));
        for action in ["start", "start", "stop"] {
            send(&mut world, &format!("POST /containers/x/{action}"));
        }
        send(&mut world, "DELETE /containers/x");
        let told: Vec<_> = world.told().into_iter().map(|event| event.action).collect();
        assert_eq!(told, ["create", "start", "die", "destroy"]);
        assert!(world.told().is_empty());
    }

    #[test]
    fn list_filters_by_label() {
        let mut world = World::default();
        world.execute(&network("a"));
        world.execute(&container("x", "a"));
        world.execute(&container("y", "b"));
        let lengths = ["/containers/json", "/networks"]
            .map(|path| list(&mut world, path, "jeroboam.cluster=b").as_array().unwrap().len());
        assert_eq!(
            (lengths, send(&mut world, "GET /containers/json").0.body.as_array().unwrap().len()),
            ([1, 0], 2)
        );
        assert_eq!(world.clusters(), ["a".to_owned(), "b".to_owned()].into());
    }
}
