//! Converts a Kubernetes manifest to a Marathon app definition.
//!
//! Unsupported fields are rejected by name: multiple containers, volumes, `valueFrom`, and all probes but
//! HTTP and TCP liveness probes. Metadata other than names and labels does not affect what runs, and is
//! dropped.

use std::collections::BTreeMap;

use drivers_core::{DesiredWorkload, Error};
use drivers_engines::docker::spec as docker;
use model::workload::WorkloadKind;
use serde_json::{Map, Value, json};

use super::spec;

/// Linux passes no longer argument or variable to a program.
const MAX_EXPANDED: usize = 128 << 10;

/// The app that a manifest describes.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Wanted {
    /// The number of replicas.
    pub(super) instances: u64,
    /// The labels by which services select the app.
    pub(super) labels: BTreeMap<String, String>,
    /// The definition without ID, instances and labels.
    pub(super) body: Map<String, Value>,
}

/// Converts a pod or a replication controller.
pub(super) fn read(desired: &DesiredWorkload) -> Result<Wanted, Error> {
    let whole = Object::of(Some(&desired.manifest), "the manifest")?;
    if desired.name.kind == WorkloadKind::Pod {
        return pod(&whole, 1, json!({"minimumHealthCapacity": 0, "maximumOverCapacity": 0}));
    }
    let inner = whole.object("spec")?;
    inner.only(&["replicas", "selector", "template"])?;
    let template = inner.object("template")?;
    let instances = inner.number("replicas")?.unwrap_or(1);
    let upgrade = json!({"minimumHealthCapacity": 0.5, "maximumOverCapacity": 0.5});
    let wanted = pod(&template, instances, upgrade)?;
    let selector = inner.map("selector")?;
    if selector.iter().any(|(key, value)| wanted.labels.get(key) != Some(value)) {
        return Err(inner.invalid("selector", "must select the pods of its own template"));
    }
    Ok(wanted)
}

/// Converts a pod or a pod template.
fn pod(object: &Object<'_>, instances: u64, upgrade: Value) -> Result<Wanted, Error> {
    let desired = object.object("spec")?;
    desired.only(&["containers", "restartPolicy", "nodeSelector", "terminationGracePeriodSeconds"])?;
    if desired.text("restartPolicy")?.is_some_and(|policy| policy != "Always") {
        return Err(
            desired.invalid("restartPolicy", "must be Always: Marathon restarts every task that exits")
        );
    }
    let containers = desired.objects("containers")?;
    let [container] = containers.as_slice() else {
        return Err(desired.invalid("containers", "must have exactly one container on Marathon"));
    };
    let mut body = self::container(container)?;
    let constraint = |(key, value): (String, String)| json!([key, "CLUSTER", value]);
    let constraints: Vec<Value> = desired.map("nodeSelector")?.into_iter().map(constraint).collect();
    if !constraints.is_empty() {
        body.insert("constraints".to_owned(), constraints.into());
    }
    body.insert("networks".to_owned(), json!([{"mode": "container/bridge"}]));
    body.insert("upgradeStrategy".to_owned(), upgrade);
    let grace = desired.number("terminationGracePeriodSeconds")?.unwrap_or(30);
    body.insert("taskKillGracePeriodSeconds".to_owned(), grace.into());
    Ok(Wanted { instances, labels: object.object("metadata")?.map("labels")?, body })
}

fn container(object: &Object<'_>) -> Result<Map<String, Value>, Error> {
    object.only(&[
        "name",
        "image",
        "command",
        "args",
        "env",
        "ports",
        "resources",
        "imagePullPolicy",
        "livenessProbe",
    ])?;
    let image = object.text("image")?.ok_or_else(|| object.invalid("image", "is missing"))?;
    let always = object.text("imagePullPolicy")? == Some("Always");
    let mut image = json!({"image": docker::image(image)?, "forcePullImage": always});
    let variables = environment(&object.objects("env")?)?;
    let expanded = |key: &str| -> Result<Vec<String>, Error> {
        object.texts(key)?.iter().map(|text| expand(text, &variables)).collect()
    };
    let mut args = expanded("command")?;
    if !args.is_empty() {
        // Overriding the entrypoint also discards the image's default arguments.
        let program = args.remove(0);
        image["parameters"] = json!([{"key": "entrypoint", "value": program}]);
    }
    args.extend(expanded("args")?);
    let ports = object.objects("ports")?.iter().map(port).collect::<Result<Vec<_>, _>>()?;
    let mut body = Map::new();
    if !args.is_empty() {
        body.insert("args".to_owned(), args.into());
    }
    let (processors, memory) = resources(&object.object("resources")?)?;
    body.insert("cpus".to_owned(), processors.into());
    body.insert("mem".to_owned(), memory.into());
    body.insert("env".to_owned(), variables.into());
    body.insert("container".to_owned(), json!({"type": "DOCKER", "docker": image, "portMappings": ports}));
    if let Some(probe) = probe(&object.object("livenessProbe")?)? {
        body.insert("healthChecks".to_owned(), json!([probe]));
    }
    Ok(body)
}

/// Converts a liveness probe to a Mesos health check.
fn probe(object: &Object<'_>) -> Result<Option<Value>, Error> {
    if object.fields.is_none() {
        return Ok(None);
    }
    object.only(&[
        "httpGet",
        "tcpSocket",
        "initialDelaySeconds",
        "periodSeconds",
        "timeoutSeconds",
        "failureThreshold",
    ])?;
    let http = object.object("httpGet")?;
    let tcp = object.object("tcpSocket")?;
    http.only(&["path", "port", "scheme"])?;
    tcp.only(&["port"])?;
    let protocol = match (http.fields, tcp.fields, http.text("scheme")?.unwrap_or("HTTP")) {
        (Some(_), None, "HTTP") => "MESOS_HTTP",
        (Some(_), None, "HTTPS") => "MESOS_HTTPS",
        (None, Some(_), _) => "MESOS_TCP",
        _ => return Err(object.invalid("httpGet", "or tcpSocket is required, but not both")),
    };
    let at = if http.fields.is_some() { &http } else { &tcp };
    let port = at.port("port")?.ok_or_else(|| at.invalid("port", "is missing"))?;
    let mut probe = json!({
        "protocol": protocol,
        "port": port,
        "gracePeriodSeconds": object.number("initialDelaySeconds")?.unwrap_or(0),
        "intervalSeconds": object.number("periodSeconds")?.unwrap_or(10),
        "timeoutSeconds": object.number("timeoutSeconds")?.unwrap_or(1),
        "maxConsecutiveFailures": object.number("failureThreshold")?.unwrap_or(3),
    });
    if let Some(path) = http.text("path")? {
        probe["path"] = path.into();
    }
    Ok(Some(probe))
}

fn environment(objects: &[Object<'_>]) -> Result<Map<String, Value>, Error> {
    let mut all = Map::new();
    for object in objects {
        object.only(&["name", "value"])?;
        let name = object.text("name")?.unwrap_or_default();
        let value = expand(object.text("value")?.unwrap_or_default(), &all)?;
        docker::variable(name, &value)?;
        all.insert(name.to_owned(), value.into());
    }
    Ok(all)
}

/// Replaces `$(NAME)` with the variable's value and `$$` with `$`, as Kubernetes does. A reference to an
/// unknown variable stays.
fn expand(text: &str, variables: &Map<String, Value>) -> Result<String, Error> {
    let mut expanded = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        let reference = after.strip_prefix('(').and_then(|inner| inner.split_once(')'));
        let (replacement, remaining) = match reference {
            Some((name, remaining)) => match variables.get(name).and_then(Value::as_str) {
                Some(value) => (value.to_owned(), remaining),
                None => (format!("$({name})"), remaining),
            },
            None => ("$".to_owned(), after.strip_prefix('$').unwrap_or(after)),
        };
        expanded.extend([before, &replacement]);
        if expanded.len() > MAX_EXPANDED {
            return Err(Error::Refused(format!(
                "an argument or a variable expands to more than {MAX_EXPANDED} bytes"
            )));
        }
        rest = remaining;
    }
    Ok(expanded + rest)
}

fn port(object: &Object<'_>) -> Result<Value, Error> {
    object.only(&["name", "containerPort", "hostPort", "protocol"])?;
    let number =
        object.port("containerPort")?.ok_or_else(|| object.invalid("containerPort", "is missing"))?;
    let mut mapping = json!({
        "containerPort": number,
        "hostPort": object.port("hostPort")?.unwrap_or(0),
        "protocol": object.protocol()?,
    });
    if let Some(name) = object.text("name")? {
        mapping["name"] = name.into();
    }
    Ok(mapping)
}

/// Returns CPUs and MiB of memory. Limits win over requests, because Mesos grants no more than is requested.
fn resources(object: &Object<'_>) -> Result<(f64, u64), Error> {
    object.only(&["limits", "requests"])?;
    let limits = object.object("limits")?;
    let requests = object.object("requests")?;
    for object in [&limits, &requests] {
        object.only(&["cpu", "memory"])?;
    }
    let amount = |key: &str| -> Result<Option<f64>, Error> {
        Ok(match limits.amount(key)? {
            None => requests.amount(key)?,
            limit => limit,
        })
    };
    let memory = amount("memory")?.map(|bytes| format!("{:.0}", bytes.ceil()).parse().unwrap_or(u64::MAX));
    Ok((amount("cpu")?.unwrap_or(spec::PROCESSORS), memory.map_or(spec::MEMORY_MIB, spec::mib)))
}

/// Parses a quantity such as `500m`, `2`, `64Mi` or `1G`.
fn quantity(text: &str) -> Option<f64> {
    let digits = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let unit = match text.strip_prefix(digits)? {
        "" => 1.0,
        "m" => 0.001,
        "k" => 1e3,
        "M" => 1e6,
        "G" => 1e9,
        "T" => 1e12,
        "Ki" => 1024.0,
        "Mi" => 1024.0 * 1024.0,
        "Gi" => 1024.0 * 1024.0 * 1024.0,
        "Ti" => 1024.0 * 1024.0 * 1024.0 * 1024.0,
        _ => return None,
    };
    let number: f64 = digits.parse().ok()?;
    (number.is_finite() && number > 0.0).then_some(number * unit)
}

/// A JSON object in a manifest, with its path for error messages.
#[derive(Clone, Debug)]
pub(super) struct Object<'a> {
    path: String,
    fields: Option<&'a Map<String, Value>>,
}

impl<'a> Object<'a> {
    /// Wraps a value. A missing or null value has no fields.
    pub(super) fn of(value: Option<&'a Value>, path: &str) -> Result<Self, Error> {
        match value {
            None | Some(Value::Null) => Ok(Self { path: path.to_owned(), fields: None }),
            Some(Value::Object(fields)) => Ok(Self { path: path.to_owned(), fields: Some(fields) }),
            Some(_) => Err(Error::Refused(format!("{path} must be an object"))),
        }
    }

    /// Returns the error for an invalid field.
    pub(super) fn invalid(&self, key: &str, message: &str) -> Error {
        Error::Refused(format!("{}.{key} {message}", self.path))
    }

    /// Fails if the object has a field that is not in `known`.
    pub(super) fn only(&self, known: &[&str]) -> Result<(), Error> {
        // Kubernetes treats null like an absent field.
        for (key, value) in self.fields.into_iter().flatten() {
            if !value.is_null() && !known.contains(&key.as_str()) {
                return Err(self.invalid(key, "is not supported on Marathon"));
            }
        }
        Ok(())
    }

    fn get(&self, key: &str) -> Option<&'a Value> {
        self.fields?.get(key).filter(|value| !value.is_null())
    }

    /// Reads an object field.
    pub(super) fn object(&self, key: &str) -> Result<Object<'a>, Error> {
        Object::of(self.get(key), &format!("{}.{key}", self.path))
    }

    /// Reads a list of objects.
    pub(super) fn objects(&self, key: &str) -> Result<Vec<Object<'a>>, Error> {
        let rows = self.list(key)?.iter().enumerate();
        rows.map(|(number, row)| Object::of(Some(row), &format!("{}.{key}[{number}]", self.path))).collect()
    }

    fn list(&self, key: &str) -> Result<&'a [Value], Error> {
        match self.get(key) {
            None => Ok(&[]),
            Some(Value::Array(rows)) => Ok(rows),
            Some(_) => Err(self.invalid(key, "must be a list")),
        }
    }

    /// Reads a string field.
    pub(super) fn text(&self, key: &str) -> Result<Option<&'a str>, Error> {
        match self.get(key) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text)),
            Some(_) => Err(self.invalid(key, "must be a string")),
        }
    }

    fn texts(&self, key: &str) -> Result<Vec<String>, Error> {
        let text = |value: &Value| {
            value.as_str().map(str::to_owned).ok_or_else(|| self.invalid(key, "must be a list of strings"))
        };
        self.list(key)?.iter().map(text).collect()
    }

    fn number(&self, key: &str) -> Result<Option<u64>, Error> {
        let Some(value) = self.get(key) else { return Ok(None) };
        match value.as_u64() {
            Some(number) if i32::try_from(number).is_ok() => Ok(Some(number)),
            _ => Err(self.invalid(key, "must be a whole number")),
        }
    }

    /// Reads a port number.
    pub(super) fn port(&self, key: &str) -> Result<Option<u16>, Error> {
        let Some(number) = self.number(key)? else { return Ok(None) };
        match u16::try_from(number) {
            Ok(port @ 1..) => Ok(Some(port)),
            _ => Err(self.invalid(key, "must be a port, from 1 to 65535")),
        }
    }

    /// Reads a port's protocol, as Marathon spells it.
    pub(super) fn protocol(&self) -> Result<&'static str, Error> {
        match self.text("protocol")?.unwrap_or("TCP") {
            "TCP" => Ok("tcp"),
            "UDP" => Ok("udp"),
            _ => Err(self.invalid("protocol", "must be TCP or UDP")),
        }
    }

    /// Reads a map of strings.
    pub(super) fn map(&self, key: &str) -> Result<BTreeMap<String, String>, Error> {
        let object = self.object(key)?;
        let text = |(name, value): (&String, &Value)| match value.as_str() {
            Some(value) => Ok((name.clone(), value.to_owned())),
            None => Err(object.invalid(name, "must be a string")),
        };
        object.fields.into_iter().flatten().map(text).collect()
    }

    fn amount(&self, key: &str) -> Result<Option<f64>, Error> {
        let amount = match self.get(key) {
            None => return Ok(None),
            Some(Value::Number(number)) => quantity(&number.to_string()),
            Some(value) => value.as_str().and_then(quantity),
        };
        amount.map(Some).ok_or_else(|| self.invalid(key, "must be an amount, such as 500m or 64Mi"))
    }
}

#[cfg(test)]
mod tests {
    use drivers_core::WorkloadName;

    use super::*;

    fn desired(kind: WorkloadKind, manifest: Value) -> DesiredWorkload {
        let name = WorkloadName { kind, namespace: "default".to_owned(), name: "web".to_owned() };
        DesiredWorkload { id: Default::default(), name, manifest }
    }

    fn pod_of(container: Value) -> Result<Wanted, Error> {
        read(&desired(
            WorkloadKind::Pod,
            json!({"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container]}}),
        ))
    }

    #[test]
    fn a_pod_of_one_container_is_an_app() {
        let wanted = pod_of(json!({
            "name": "web",
            "image": "nginx",
            "command": ["run", "a"],
            "args": ["b"],
            "env": [{"name": "K", "value": "v"}],
            "ports": [{"name": "http", "containerPort": 80}],
            "resources": {"limits": {"cpu": "500m", "memory": "64Mi"}},
        }));
        let Wanted { instances, labels, body } = wanted.unwrap();
        assert_eq!((instances, labels), (1, [("app".to_owned(), "web".to_owned())].into()));
        assert_eq!(
            (&body["cpus"], &body["mem"], &body["args"]),
            (&json!(0.5), &json!(64), &json!(["a", "b"]))
        );
        let mapping = json!({"containerPort": 80, "hostPort": 0, "protocol": "tcp", "name": "http"});
        let docker = json!({
            "image": "nginx:latest",
            "forcePullImage": false,
            "parameters": [{"key": "entrypoint", "value": "run"}],
        });
        assert_eq!(body["container"], json!({"type": "DOCKER", "docker": docker, "portMappings": [mapping]}));
    }

    #[test]
    fn variables_are_expanded_as_in_kubernetes() {
        let env = json!([{"name": "A", "value": "x$(B)"}, {"name": "B", "value": "$(A)-y"}]);
        let args = ["$(B)", "$$(A)", "$(date) $A $", "$(A"];
        let body = pod_of(json!({"image": "i", "env": env, "args": args})).unwrap().body;
        assert_eq!(body["env"], json!({"A": "x$(B)", "B": "x$(B)-y"}));
        assert_eq!(body["args"], json!(["x$(B)-y", "$(A)", "$(date) $A $", "$(A"]));
        let doubling = (0..30).map(|_| json!({"name": "A", "value": "a$(A)$(A)"}));
        assert!(pod_of(json!({"image": "i", "env": Vec::from_iter(doubling)})).is_err());
    }

    #[test]
    fn liveness_probe_becomes_one_health_check() {
        let of = |probe: Value| {
            pod_of(json!({"image": "i", "livenessProbe": probe}))
                .map(|wanted| wanted.body["healthChecks"][0].clone())
        };
        let check = of(json!({"httpGet": {"path": "/well", "port": 80}, "periodSeconds": 5})).unwrap();
        assert_eq!(
            (&check["protocol"], &check["path"], &check["intervalSeconds"]),
            (&json!("MESOS_HTTP"), &json!("/well"), &json!(5))
        );
        assert_eq!(of(json!({"tcpSocket": {"port": 80}})).unwrap()["protocol"], "MESOS_TCP");
        for bad in [
            json!({}),
            json!({"exec": {}}),
            json!({"httpGet": {"port": 80}, "tcpSocket": {"port": 80}}),
            json!({"tcpSocket": {}}),
        ] {
            assert!(of(bad.clone()).is_err(), "{bad}");
        }
        assert_eq!(
            pod_of(json!({"image": "i", "readinessProbe": null})).unwrap().body.get("healthChecks"),
            None
        );
    }

    #[test]
    fn unsupported_pod_fields_are_named() {
        for (container, place) in [
            (json!({"image": "i", "volumeMounts": []}), "containers[0].volumeMounts"),
            (json!({"image": "i", "env": [{"name": "K", "valueFrom": {}}]}), "env[0].valueFrom"),
            (json!({"image": "i", "resources": {"limits": {"cpu": "much"}}}), "limits.cpu"),
            (json!({"image": "i", "ports": [{"containerPort": 65536}]}), "ports[0].containerPort"),
            (json!({}), "image"),
        ] {
            let error = pod_of(container).unwrap_err().to_string();
            assert!(error.contains(place), "{error}");
        }
        let two = json!({"spec": {"containers": [{"image": "a"}, {"image": "b"}]}});
        assert!(read(&desired(WorkloadKind::Pod, two)).unwrap_err().to_string().contains("one container"));
    }

    #[test]
    fn a_controller_keeps_pods_of_its_own_template() {
        let of = |selector: Value| {
            let template =
                json!({"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"image": "i"}]}});
            read(&desired(
                WorkloadKind::ReplicationController,
                json!({"spec": {"replicas": 20, "selector": selector, "template": template}}),
            ))
        };
        assert_eq!(of(json!({"app": "web"})).unwrap().instances, 20);
        assert_eq!(of(Value::Null).unwrap().instances, 20);
        assert!(of(json!({"app": "other"})).is_err());
    }

    #[test]
    fn quantities_use_manifest_units() {
        for (text, want) in [("1", 1.0), ("250m", 0.25), ("1.5", 1.5), ("64Mi", 67_108_864.0), ("2G", 2e9)] {
            assert_eq!(quantity(text), Some(want), "{text}");
        }
        for bad in ["", "m", "-1", "1x", "nan", "inf", "0", "1 Mi"] {
            assert_eq!(quantity(bad), None, "{bad}");
        }
    }
}
