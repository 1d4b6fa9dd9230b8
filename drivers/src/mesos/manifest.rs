//! From a manifest of Kubernetes to an app's definition.
//!
//! What an app cannot be told is refused in plain words, field by field: a pod of several containers, volumes, values from elsewhere, probes but
//! that whether a container lives, by HTTP or TCP.
//! Metadata beside names and labels changes nothing of what runs and is left out.

use std::collections::BTreeMap;

use model::workload::WorkloadKind;
use serde_json::{Map, Value, json};

use super::wish;
use crate::{docker::wish as docker, error::Error, workload::WorkloadSpec};

/// What a manifest asks for.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Wanted {
    /// How many.
    pub(super) instances: u64,
    /// Labels by which services select it.
    pub(super) labels: BTreeMap<String, String>,
    /// The definition, without id, number and labels.
    pub(super) body: Map<String, Value>,
}

/// The app of a pod or of a replication controller.
pub(super) fn read(spec: &WorkloadSpec) -> Result<Wanted, Error> {
    let whole = Part::of(Some(&spec.manifest), "the manifest")?;
    if spec.name.kind == WorkloadKind::Pod {
        return pod(&whole, 1, json!({"minimumHealthCapacity": 0, "maximumOverCapacity": 0}));
    }
    let inner = whole.part("spec")?;
    inner.only(&["replicas", "selector", "template"])?;
    let template = inner.part("template")?;
    let wanted = pod(&template, inner.number("replicas")?.unwrap_or(1), json!({"minimumHealthCapacity": 0.5, "maximumOverCapacity": 0.5}))?;
    let selector = inner.map("selector")?;
    if selector.iter().any(|(key, value)| wanted.labels.get(key) != Some(value)) {
        return Err(inner.wrong("selector", "must select the pods of its own template"));
    }
    Ok(wanted)
}

/// Pods as a service of theirs keeps them: an instance of the template, so often.
fn pod(part: &Part<'_>, instances: u64, upgrade: Value) -> Result<Wanted, Error> {
    let spec = part.part("spec")?;
    spec.only(&["containers", "restartPolicy", "nodeSelector", "terminationGracePeriodSeconds"])?;
    if spec.text("restartPolicy")?.is_some_and(|policy| policy != "Always") {
        return Err(spec.wrong("restartPolicy", "must be Always: Marathon starts anew whatever ends"));
    }
    let containers = spec.parts("containers")?;
    let [container] = containers.as_slice() else {
        return Err(spec.wrong("containers", "must be one container: an app of Marathon is one"));
    };
    let mut body = self::container(container)?;
    let constraint = |(key, value): (String, String)| json!([key, "CLUSTER", value]);
    let constraints: Vec<Value> = spec.map("nodeSelector")?.into_iter().map(constraint).collect();
    if !constraints.is_empty() {
        body.insert("constraints".to_owned(), constraints.into());
    }
    body.insert("networks".to_owned(), json!([{"mode": "container/bridge"}]));
    body.insert("upgradeStrategy".to_owned(), upgrade);
    let grace = spec.number("terminationGracePeriodSeconds")?.unwrap_or(30);
    body.insert("taskKillGracePeriodSeconds".to_owned(), grace.into());
    Ok(Wanted { instances, labels: part.part("metadata")?.map("labels")?, body })
}

fn container(part: &Part<'_>) -> Result<Map<String, Value>, Error> {
    part.only(&["name", "image", "command", "args", "env", "ports", "resources", "imagePullPolicy", "livenessProbe"])?;
    let image = part.text("image")?.ok_or_else(|| part.wrong("image", "is missing"))?;
    let always = part.text("imagePullPolicy")? == Some("Always");
    let mut image = json!({"image": docker::image(image)?, "forcePullImage": always});
    let mut args = part.texts("command")?;
    if !args.is_empty() {
        // The program that stands in the image is put aside by it, which the image's own arguments are, too.
        let program = args.remove(0);
        image["parameters"] = json!([{"key": "entrypoint", "value": program}]);
    }
    args.extend(part.texts("args")?);
    let ports = part.parts("ports")?.iter().map(port).collect::<Result<Vec<_>, _>>()?;
    let mut body = Map::new();
    if !args.is_empty() {
        body.insert("args".to_owned(), args.into());
    }
    let (processors, memory) = resources(&part.part("resources")?)?;
    body.insert("cpus".to_owned(), processors.into());
    body.insert("mem".to_owned(), memory.into());
    body.insert("env".to_owned(), environment(&part.parts("env")?)?.into());
    body.insert("container".to_owned(), json!({"type": "DOCKER", "docker": image, "portMappings": ports}));
    if let Some(probe) = probe(&part.part("livenessProbe")?)? {
        body.insert("healthChecks".to_owned(), json!([probe]));
    }
    Ok(body)
}

/// How an agent finds out whether what runs is well.
fn probe(part: &Part<'_>) -> Result<Option<Value>, Error> {
    if part.fields.is_none() {
        return Ok(None);
    }
    part.only(&["httpGet", "tcpSocket", "initialDelaySeconds", "periodSeconds", "timeoutSeconds", "failureThreshold"])?;
    let (http, tcp) = (part.part("httpGet")?, part.part("tcpSocket")?);
    http.only(&["path", "port", "scheme"])?;
    tcp.only(&["port"])?;
    let protocol = match (http.fields, tcp.fields, http.text("scheme")?.unwrap_or("HTTP")) {
        (Some(_), None, "HTTP") => "MESOS_HTTP",
        (Some(_), None, "HTTPS") => "MESOS_HTTPS",
        (None, Some(_), _) => "MESOS_TCP",
        _ => return Err(part.wrong("httpGet", "or tcpSocket must say how to look, one of them")),
    };
    let at = if http.fields.is_some() { &http } else { &tcp };
    let port = at.port("port")?.ok_or_else(|| at.wrong("port", "is missing"))?;
    let mut probe = json!({
        "protocol": protocol,
        "port": port,
        "gracePeriodSeconds": part.number("initialDelaySeconds")?.unwrap_or(0),
        "intervalSeconds": part.number("periodSeconds")?.unwrap_or(10),
        "timeoutSeconds": part.number("timeoutSeconds")?.unwrap_or(1),
        "maxConsecutiveFailures": part.number("failureThreshold")?.unwrap_or(3),
    });
    if let Some(path) = http.text("path")? {
        probe["path"] = path.into();
    }
    Ok(Some(probe))
}

fn environment(parts: &[Part<'_>]) -> Result<Map<String, Value>, Error> {
    let mut all = Map::new();
    for part in parts {
        part.only(&["name", "value"])?;
        let name = part.text("name")?.unwrap_or_default();
        let value = part.text("value")?.unwrap_or_default();
        docker::variable(name, value)?;
        all.insert(name.to_owned(), value.into());
    }
    Ok(all)
}

fn port(part: &Part<'_>) -> Result<Value, Error> {
    part.only(&["name", "containerPort", "hostPort", "protocol"])?;
    let number = part.port("containerPort")?.ok_or_else(|| part.wrong("containerPort", "is missing"))?;
    let mut mapping = json!({"containerPort": number, "hostPort": part.port("hostPort")?.unwrap_or(0), "protocol": part.protocol()?});
    if let Some(name) = part.text("name")? {
        mapping["name"] = name.into();
    }
    Ok(mapping)
}

/// Processors and MiB of memory: what is the most is what is asked for, because Mesos gives no more than that.
fn resources(part: &Part<'_>) -> Result<(f64, u64), Error> {
    part.only(&["limits", "requests"])?;
    let (limits, requests) = (part.part("limits")?, part.part("requests")?);
    for part in [&limits, &requests] {
        part.only(&["cpu", "memory"])?;
    }
    let amount = |key: &str| -> Result<Option<f64>, Error> {
        Ok(match limits.amount(key)? {
            None => requests.amount(key)?,
            limit => limit,
        })
    };
    let memory = amount("memory")?.map(|bytes| format!("{:.0}", bytes.ceil()).parse().unwrap_or(u64::MAX));
    Ok((amount("cpu")?.unwrap_or(wish::PROCESSORS), memory.map_or(wish::MEMORY_MIB, wish::mib)))
}

/// `500m`, `2`, `64Mi`, `1G` as a number.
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

/// An object in a manifest, and where it stands there.
#[derive(Clone, Debug)]
pub(super) struct Part<'a> {
    path: String,
    fields: Option<&'a Map<String, Value>>,
}

impl<'a> Part<'a> {
    /// What is not there, or null, has no fields.
    pub(super) fn of(value: Option<&'a Value>, path: &str) -> Result<Self, Error> {
        match value {
            None | Some(Value::Null) => Ok(Self { path: path.to_owned(), fields: None }),
            Some(Value::Object(fields)) => Ok(Self { path: path.to_owned(), fields: Some(fields) }),
            Some(_) => Err(Error::Refused(format!("{path} must be an object"))),
        }
    }

    /// That it says what it must not.
    pub(super) fn wrong(&self, key: &str, words: &str) -> Error {
        Error::Refused(format!("{}.{key} {words}", self.path))
    }

    /// # Errors
    /// A field that is not among these.
    pub(super) fn only(&self, known: &[&str]) -> Result<(), Error> {
        // Kubernetes treats null like an absent field.
        let mut keys = self.fields.iter().flat_map(|fields| fields.keys());
        let unknown = keys.find(|key| !known.contains(&key.as_str()) && self.get(key).is_some());
        unknown.map_or(Ok(()), |key| Err(self.wrong(key, "is more than an app of Marathon can be told")))
    }

    fn get(&self, key: &str) -> Option<&'a Value> {
        self.fields?.get(key).filter(|value| !value.is_null())
    }

    /// The object in a field.
    pub(super) fn part(&self, key: &str) -> Result<Part<'a>, Error> {
        Part::of(self.get(key), &format!("{}.{key}", self.path))
    }

    /// The objects in a field.
    pub(super) fn parts(&self, key: &str) -> Result<Vec<Part<'a>>, Error> {
        let rows = self.list(key)?.iter().enumerate();
        rows.map(|(number, row)| Part::of(Some(row), &format!("{}.{key}[{number}]", self.path))).collect()
    }

    fn list(&self, key: &str) -> Result<&'a [Value], Error> {
        match self.get(key) {
            None => Ok(&[]),
            Some(Value::Array(rows)) => Ok(rows),
            Some(_) => Err(self.wrong(key, "must be a list")),
        }
    }

    /// The text in a field.
    pub(super) fn text(&self, key: &str) -> Result<Option<&'a str>, Error> {
        let text = |value: &'a Value| value.as_str().ok_or_else(|| self.wrong(key, "must be a text"));
        self.get(key).map(text).transpose()
    }

    fn texts(&self, key: &str) -> Result<Vec<String>, Error> {
        let text = |value: &Value| value.as_str().map(str::to_owned).ok_or_else(|| self.wrong(key, "must be a list of texts"));
        self.list(key)?.iter().map(text).collect()
    }

    fn number(&self, key: &str) -> Result<Option<u64>, Error> {
        let number = |value: &Value| value.as_u64().filter(|number| i32::try_from(*number).is_ok());
        let number = |value: &Value| number(value).ok_or_else(|| self.wrong(key, "must be a whole number"));
        self.get(key).map(number).transpose()
    }

    /// The number of a port in a field.
    pub(super) fn port(&self, key: &str) -> Result<Option<u16>, Error> {
        let port = |number: u64| u16::try_from(number).ok().filter(|port| *port > 0);
        let port = |number: u64| port(number).ok_or_else(|| self.wrong(key, "must be a port, from 1 to 65535"));
        self.number(key)?.map(port).transpose()
    }

    /// Marathon's word for the protocol of a port.
    pub(super) fn protocol(&self) -> Result<&'static str, Error> {
        match self.text("protocol")?.unwrap_or("TCP") {
            "TCP" => Ok("tcp"),
            "UDP" => Ok("udp"),
            _ => Err(self.wrong("protocol", "must be TCP or UDP")),
        }
    }

    /// Texts by name, in a field.
    pub(super) fn map(&self, key: &str) -> Result<BTreeMap<String, String>, Error> {
        let part = self.part(key)?;
        let text = |(name, value): (&String, &Value)| match value.as_str() {
            Some(value) => Ok((name.clone(), value.to_owned())),
            None => Err(part.wrong(name, "must be a text")),
        };
        part.fields.into_iter().flatten().map(text).collect()
    }

    fn amount(&self, key: &str) -> Result<Option<f64>, Error> {
        let read = |value: &Value| match value {
            Value::Number(number) => quantity(&number.to_string()),
            value => quantity(value.as_str()?),
        };
        let read = |value: &Value| read(value).ok_or_else(|| self.wrong(key, "must be an amount, such as 500m or 64Mi"));
        self.get(key).map(read).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::WorkloadName;

    fn spec(kind: WorkloadKind, manifest: Value) -> WorkloadSpec {
        let name = WorkloadName { kind, namespace: "default".to_owned(), name: "web".to_owned() };
        WorkloadSpec { id: Default::default(), name, manifest }
    }

    fn pod_of(container: Value) -> Result<Wanted, Error> {
        read(&spec(WorkloadKind::Pod, json!({"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container]}})))
    }

    #[test]
    fn a_pod_of_one_container_is_an_app() {
        let wanted = pod_of(json!({
            "name": "web", "image": "nginx", "command": ["run", "a"], "args": ["b"], "env": [{"name": "K", "value": "v"}],
            "ports": [{"name": "http", "containerPort": 80}], "resources": {"limits": {"cpu": "500m", "memory": "64Mi"}},
        }));
        let Wanted { instances, labels, body } = wanted.unwrap();
        assert_eq!((instances, labels), (1, [("app".to_owned(), "web".to_owned())].into()));
        assert_eq!((&body["cpus"], &body["mem"], &body["args"]), (&json!(0.5), &json!(64), &json!(["a", "b"])));
        let mapping = json!({"containerPort": 80, "hostPort": 0, "protocol": "tcp", "name": "http"});
        let docker = json!({"image": "nginx:latest", "forcePullImage": false, "parameters": [{"key": "entrypoint", "value": "run"}]});
        assert_eq!(body["container"], json!({"type": "DOCKER", "docker": docker, "portMappings": [mapping]}));
    }

    #[test]
    fn whether_a_container_lives_is_looked_at_by_one_probe() {
        let of = |probe: Value| pod_of(json!({"image": "i", "livenessProbe": probe})).map(|wanted| wanted.body["healthChecks"][0].clone());
        let check = of(json!({"httpGet": {"path": "/well", "port": 80}, "periodSeconds": 5})).unwrap();
        assert_eq!((&check["protocol"], &check["path"], &check["intervalSeconds"]), (&json!("MESOS_HTTP"), &json!("/well"), &json!(5)));
        assert_eq!(of(json!({"tcpSocket": {"port": 80}})).unwrap()["protocol"], "MESOS_TCP");
        for bad in [json!({}), json!({"exec": {}}), json!({"httpGet": {"port": 80}, "tcpSocket": {"port": 80}}), json!({"tcpSocket": {}})] {
            assert!(of(bad.clone()).is_err(), "{bad}");
        }
        assert_eq!(pod_of(json!({"image": "i", "readinessProbe": null})).unwrap().body.get("healthChecks"), None);
    }

    #[test]
    fn what_an_app_cannot_be_told_is_named() {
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
        assert!(read(&spec(WorkloadKind::Pod, two)).unwrap_err().to_string().contains("one container"));
    }

    #[test]
    fn a_controller_keeps_pods_of_its_own_template() {
        let of = |selector: Value| {
            let template = json!({"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"image": "i"}]}});
            read(&spec(WorkloadKind::ReplicationController, json!({"spec": {"replicas": 20, "selector": selector, "template": template}})))
        };
        assert_eq!(of(json!({"app": "web"})).unwrap().instances, 20);
        assert_eq!(of(Value::Null).unwrap().instances, 20);
        assert!(of(json!({"app": "other"})).is_err());
    }

    #[test]
    fn amounts_have_the_units_of_manifests() {
        for (text, want) in [("1", 1.0), ("250m", 0.25), ("1.5", 1.5), ("64Mi", 67_108_864.0), ("2G", 2e9)] {
            assert_eq!(quantity(text), Some(want), "{text}");
        }
        for bad in ["", "m", "-1", "1x", "nan", "inf", "0", "1 Mi"] {
            assert_eq!(quantity(bad), None, "{bad}");
        }
    }
}
