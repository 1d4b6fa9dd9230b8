//! Gives an object of version `v1beta2` the form of `v1beta1`, which the other types read.
//!
//! Only the fields that are read here move. Any other stays where it is, so that the list of known settings
//! still sees it.

use serde_json::{Map, Value};

/// A field's place in `v1beta2`, and that in `v1beta1`.
type Move = (&'static str, &'static str);

const OF_ALL: [Move; 1] = [("/status/conditions", "/status/v1beta2/conditions")];
const UPDATED_REPLICAS: Move = ("/status/upToDateReplicas", "/status/updatedReplicas");
const ENABLES_FLOATING_IP: &str = "/spec/apiServer/enableFloatingIP";

fn moves(kind: &str) -> &'static [Move] {
    match kind {
        "Cluster" => &[("/spec/topology/classRef/name", "/spec/topology/class")],
        "MachineDeployment" => &[UPDATED_REPLICAS],
        "MachineHealthCheck" => {
            &[("/spec/remediation/triggerIf/unhealthyLessThanOrEqualTo", "/spec/maxUnhealthy")]
        }
        "KubeadmControlPlane" => &[
            UPDATED_REPLICAS,
            ("/spec/machineTemplate/spec/infrastructureRef", "/spec/machineTemplate/infrastructureRef"),
        ],
        "OpenStackCluster" => &[
            ("/spec/apiServer/port", "/spec/apiServerPort"),
            ("/spec/apiServer/floatingIP", "/spec/apiServerFloatingIP"),
            ("/spec/apiServer/managedLoadBalancer", "/spec/apiServerLoadBalancer"),
            ("/status/apiServerManagedLoadBalancer", "/status/apiServerLoadBalancer"),
            ("/status/initialization/provisioned", "/status/ready"),
        ],
        "OpenStackMachine" => &[("/spec/flavor/filter/name", "/spec/flavor")],
        "OpenStackMachineTemplate" => {
            &[("/spec/template/spec/flavor/filter/name", "/spec/template/spec/flavor")]
        }
        _ => &[],
    }
}

/// Returns an object of any other version as it is.
pub(super) fn as_v1beta1(original: &Value) -> Value {
    let mut object = original.clone();
    let version = original["apiVersion"].as_str().unwrap_or_default();
    if !version.ends_with("cluster.x-k8s.io/v1beta2") {
        return object;
    }
    let kind = original["kind"].as_str().unwrap_or_default();
    for (from, to) in moves(kind).iter().chain(&OF_ALL) {
        if let Some(value) = take(&mut object, from) {
            put(&mut object, to, value);
        }
    }
    if let Some(&Value::Bool(is_enabled)) = original.pointer(ENABLES_FLOATING_IP) {
        take(&mut object, ENABLES_FLOATING_IP);
        put(&mut object, "/spec/disableAPIServerFloatingIP", (!is_enabled).into());
    }
    if let Some(zones) = object.pointer_mut("/status/failureDomains") {
        map_zones(zones);
    }
    if kind.starts_with("Kubeadm") {
        map_flags(&mut object["spec"]);
    }
    object
}

fn take(object: &mut Value, pointer: &str) -> Option<Value> {
    let (parent, name) = pointer.rsplit_once('/')?;
    object.pointer_mut(parent)?.as_object_mut()?.remove(name)
}

/// Does nothing if a field on the way is no mapping. The parser then names that field.
fn put(object: &mut Value, pointer: &str, value: Value) {
    let mut place = object;
    for name in pointer.split('/').skip(1) {
        let Value::Object(fields) = place else { return };
        place = fields.entry(name).or_insert_with(|| Map::new().into());
    }
    *place = value;
}

/// Turns a list of zones into a mapping by their names.
fn map_zones(zones: &mut Value) {
    let Some(list) = zones.as_array() else { return };
    *zones = list.iter().filter_map(|zone| Some((zone["name"].as_str()?, zone.clone()))).collect();
}

/// Turns each list of flags into a mapping.
fn map_flags(value: &mut Value) {
    let Value::Object(fields) = value else { return };
    for (name, field) in fields {
        if !["extraArgs", "kubeletExtraArgs"].contains(&name.as_str()) {
            map_flags(field);
        } else if let Some(mapping) = as_mapping(field) {
            *field = mapping.into();
        }
    }
}

/// A list that repeats a flag has no such form. It stays a list, which is no known setting.
fn as_mapping(flags: &Value) -> Option<Map<String, Value>> {
    let mut mapping = Map::new();
    for flag in flags.as_array()? {
        let name = flag["name"].as_str()?;
        if mapping.insert(name.to_owned(), flag["value"].clone()).is_some() {
            return None;
        }
    }
    Some(mapping)
}
