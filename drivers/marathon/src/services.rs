//! Kubernetes services as Marathon service ports.
//!
//! Marathon has no services, only a `servicePort` by which load balancers find an app's port. So a service is
//! just a record whose label holds its selector and ports. Each selected app gets these as port mappings,
//! labelled with the service's name. Changing the mappings restarts the app's tasks.

use std::collections::BTreeMap;

use drivers_core::{DesiredWorkload, Error, WorkloadName};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{
    app::{App, TaskState},
    manifest::Object,
    name,
};

/// On a record, the label with the service's definition. On a port mapping, the label with the service's
/// name.
pub(super) const SERVICE: &str = "jeroboam.service";
/// The label that holds an app's pod labels, for selectors.
pub(super) const SELECTED: &str = "jeroboam.labels";

/// A service's selector and ports.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) struct Service {
    selector: BTreeMap<String, String>,
    ports: Vec<Port>,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
struct Port {
    port: u16,
    /// A number, or the name of a port of the pod.
    target: Value,
    protocol: String,
}

/// Parses a service manifest.
pub(super) fn read(desired: &DesiredWorkload) -> Result<Service, Error> {
    let inner = Object::of(Some(&desired.manifest), "the manifest")?.object("spec")?;
    inner.only(&["selector", "ports", "type"])?;
    if inner.text("type")?.is_some_and(|kind| kind != "ClusterIP") {
        return Err(inner.invalid(
            "type",
            "must be ClusterIP: Marathon provides only a service port for external load balancers",
        ));
    }
    let selector = inner.map("selector")?;
    let ports = inner.objects("ports")?.iter().map(port).collect::<Result<Vec<_>, _>>()?;
    if selector.is_empty() || ports.is_empty() {
        return Err(inner.invalid("selector", "and ports must not be empty"));
    }
    Ok(Service { selector, ports })
}

fn port(object: &Object<'_>) -> Result<Port, Error> {
    object.only(&["name", "port", "targetPort", "protocol"])?;
    let port = object.port("port")?.ok_or_else(|| object.invalid("port", "is missing"))?;
    // `targetPort` is a name or a number, and defaults to `port`.
    let target: Value = match object.text("targetPort") {
        Ok(Some(name)) => name.into(),
        _ => object.port("targetPort")?.unwrap_or(port).into(),
    };
    Ok(Port { port, target, protocol: object.protocol()?.to_owned() })
}

fn text(value: &impl Serialize) -> String {
    // Serializing strings and numbers cannot fail.
    serde_json::to_string(value).unwrap_or_default()
}

/// Returns the services of a namespace by name.
pub(super) fn of(apps: &[App], namespace: &str) -> BTreeMap<String, Service> {
    let service = |app: &App| {
        let name = name::of_record(&app.id).filter(|name| name.namespace == namespace)?;
        let service = serde_json::from_str(app.labels.get(SERVICE)?).ok()?;
        Some((name.name, service))
    };
    apps.iter().filter_map(service).collect()
}

/// Returns an app's pod labels, or `None` if it runs no pod.
fn labels(app: &App) -> Option<BTreeMap<String, String>> {
    serde_json::from_str(app.labels.get(SELECTED)?).ok()
}

/// Encodes pod labels for the label [`SELECTED`].
pub(super) fn selected(labels: &BTreeMap<String, String>) -> Value {
    text(labels).into()
}

impl Service {
    /// Encodes the service for its record's label.
    pub(super) fn kept(&self) -> Value {
        text(self).into()
    }

    /// Returns whether the selector matches `labels`.
    pub(super) fn selects(&self, labels: &BTreeMap<String, String>) -> bool {
        self.selector.iter().all(|(key, value)| labels.get(key) == Some(value))
    }

    /// Returns the service's port mappings for an app whose own mappings are `own`.
    fn mappings(&self, name: &str, own: &[Value]) -> Vec<Value> {
        let target = |port: &Port| match &port.target {
            Value::String(name) => {
                own.iter().find(|mapping| mapping["name"] == **name)?.get("containerPort").cloned()
            }
            number => Some(number.clone()),
        };
        let mapping = |port: &Port| {
            Some(json!({
                "hostPort": 0,
                "servicePort": port.port,
                "protocol": port.protocol,
                "labels": {SERVICE: name},
                "containerPort": target(port)?,
            }))
        };
        self.ports.iter().filter_map(mapping).collect()
    }
}

/// Returns an app's own port mappings followed by those of `services`.
pub(super) fn mappings<'a>(
    own: &[Value],
    services: impl Iterator<Item = (&'a String, &'a Service)>,
) -> Vec<Value> {
    let mut all = own.to_vec();
    all.extend(services.flat_map(|(name, service)| service.mappings(name, own)));
    all
}

/// Returns the service of a mapping, or `None` for the app's own.
fn service_of(mapping: &Value) -> Option<&str> {
    mapping.get("labels")?.get(SERVICE)?.as_str()
}

/// Returns the update that gives an app exactly the ports of the services that select it, or `None` if it has
/// them.
pub(super) fn missing(app: &App, services: &BTreeMap<String, Service>) -> Option<Value> {
    let labels = labels(app)?;
    let mut container = app.container.clone()?;
    let reported = ports(&container);
    let own: Vec<Value> = reported.iter().filter(|mapping| service_of(mapping).is_none()).cloned().collect();
    let selecting = services.iter().filter(|(_, service)| service.selects(&labels));
    let wanted = mappings(&own, selecting);
    if same(&reported, &wanted) {
        return None;
    }
    container.as_object_mut()?.insert("portMappings".to_owned(), wanted.into());
    Some(json!({ "container": container }))
}

/// Returns a container's port mappings.
pub(super) fn ports(container: &Value) -> Vec<Value> {
    container.get("portMappings").and_then(Value::as_array).cloned().unwrap_or_default()
}

/// Compares the service ports in two lists of mappings, ignoring the fields that Marathon adds.
pub(super) fn same(reported: &[Value], wanted: &[Value]) -> bool {
    let key = |mapping: &Value| {
        let of = |key: &str| mapping.get(key).cloned().unwrap_or_default();
        service_of(mapping)
            .map(|service| (service.to_owned(), of("containerPort"), of("servicePort"), of("protocol")))
    };
    let keys = |mappings: &[Value]| mappings.iter().filter_map(key).collect::<Vec<_>>();
    keys(reported) == keys(wanted)
}

/// Returns a service's address: the host and port of a running task.
pub(super) fn address(name: &WorkloadName, apps: &[App]) -> Option<String> {
    let near = |app: &&App| name::of_work(&app.id).is_some_and(|work| work.namespace == name.namespace);
    apps.iter().filter(near).find_map(|app| {
        let mappings = ports(app.container.as_ref()?);
        let index = mappings.iter().position(|mapping| service_of(mapping) == Some(name.name.as_str()))?;
        app.task_in(TaskState::Running)?.address(index)
    })
}

/// Sets the port mappings of an app definition.
pub(super) fn with_ports(mut body: Map<String, Value>, mappings: Vec<Value>) -> Map<String, Value> {
    if let Some(container) = body.get_mut("container").and_then(Value::as_object_mut) {
        container.insert("portMappings".to_owned(), mappings.into());
    }
    body
}

#[cfg(test)]
mod tests {
    use model::workload::WorkloadKind;

    use super::*;

    fn service(desired: Value) -> Result<Service, Error> {
        let name = WorkloadName {
            kind: WorkloadKind::Service,
            namespace: "default".to_owned(),
            name: "web".to_owned(),
        };
        read(&DesiredWorkload { id: Default::default(), name, manifest: json!({ "spec": desired }) })
    }

    fn pod(mappings: Value) -> App {
        let labels = json!({SELECTED: r#"{"app":"web"}"#});
        serde_json::from_value(json!({"id": "/x", "labels": labels, "container": {"portMappings": mappings}}))
            .unwrap()
    }

    #[test]
    fn selected_apps_gain_and_lose_service_ports() {
        let web = service(
            json!({"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": "http"}, {"port": 443}]}),
        )
        .unwrap();
        let own = json!({"containerPort": 8080, "name": "http", "servicePort": 10001});
        let app = pod(json!([own]));
        let services = |service: &Service| BTreeMap::from([("web".to_owned(), service.clone())]);
        let change = missing(&app, &services(&web)).unwrap();
        let mappings = ports(&change["container"]);
        let reported: Vec<_> = mappings
            .iter()
            .map(|mapping| (mapping["containerPort"].clone(), mapping["servicePort"].clone()))
            .collect();
        assert_eq!(
            reported,
            [(json!(8080), json!(10001)), (json!(8080), json!(80)), (json!(443), json!(443))]
        );
        let given = pod(mappings.into());
        assert_eq!(missing(&given, &services(&web)), None);
        let back = missing(&given, &BTreeMap::new()).unwrap();
        assert_eq!(ports(&back["container"]), [own]);
    }

    #[test]
    fn a_service_that_selects_nothing_or_wants_more_than_a_port_is_refused() {
        for bad in [
            json!({"ports": [{"port": 80}]}),
            json!({"selector": {"a": "b"}, "ports": []}),
            json!({"selector": {"a": "b"}, "ports": [{"port": 80}], "type": "LoadBalancer"}),
            json!({"selector": {"a": "b"}, "ports": [{"port": 0}]}),
        ] {
            assert!(service(bad.clone()).is_err(), "{bad}");
        }
    }
}
