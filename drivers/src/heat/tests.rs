//! Checks the Heat templates against each other and against the parameters that the driver sends.

#[path = "../../tests/it/encrypted.rs"]
mod encrypted;

use std::collections::{BTreeMap, BTreeSet};

use certificates::CertificateAuthority;
use futures::FutureExt as _;
use model::{
    cluster::{ClusterSpec, Status},
    id::OperationId,
    nodegroup::NodeGroup,
    template::TemplateSpec,
};
use openstack::{Credentials, Secret};
use serde_json::{Map, Value, json};

use super::{
    coe,
    parameters::{self, REMOVED},
    rotation::Rotation,
    server_group::ServerGroup,
    settings::Settings,
    stack::{self, Stack},
};
use crate::{authorities::CertificateAuthorities, desired::DesiredCluster, error::Error, mark::Mark, trust::Trust};

fn settings() -> Settings {
    Settings {
        auth_url: "http://127.0.0.1:1/v3".to_owned(),
        region: None,
        credentials: Credentials::Application { id: "a".to_owned(), secret: Secret::new("b") },
        authorities: Some(b"the cloud's".to_vec()),
        poll: std::time::Duration::from_secs(1),
        tenant_projects: false,
        api_cidr: "10.9.0.0/24".to_owned(),
    }
}

/// A cluster's encrypted CA, and optionally a pending one.
fn authorities(rotates: bool) -> CertificateAuthorities {
    let (cluster_secrets, keyring) = encrypted::turning(DesiredCluster::default().id);
    let all = CertificateAuthorities::new(Some(cluster_secrets), Some(keyring), false);
    if rotates { all } else { all.in_use() }
}

/// An additional node group with every field set.
fn pool(serial: u64) -> NodeGroup {
    let given = || Some("said".to_owned());
    NodeGroup {
        serial,
        name: format!("pool-{serial}"),
        role: "worker".to_owned(),
        node_count: 2,
        image_id: given(),
        flavor_id: given(),
        labels: [("docker_volume_type".to_owned(), "said".to_owned())].into(),
        ..NodeGroup::default()
    }
}

/// A cluster with every field set.
fn desired(coe: &str) -> DesiredCluster {
    let given = || Some("said".to_owned());
    let labels = ["docker_volume_type", "flannel_network_cidr"].map(|label| (label.to_owned(), "said".to_owned()));
    DesiredCluster {
        coe: coe.to_owned(),
        spec: ClusterSpec {
            keypair: given(),
            flavor_id: given(),
            master_flavor_id: given(),
            fixed_network: given(),
            fixed_subnet: given(),
            discovery_url: given(),
            docker_volume_size: Some(5),
            labels: BTreeMap::from(labels),
            ..ClusterSpec::default()
        },
        template: TemplateSpec {
            server_type: "vm".to_owned(),
            dns_nameserver: given(),
            http_proxy: given(),
            https_proxy: given(),
            no_proxy: given(),
            ..TemplateSpec::default()
        },
        groups: vec![pool(17), pool(4)],
        authorities: authorities(false),
        trust: Some(Trust {
            auth_url: "http://k/v3".to_owned(),
            trustee_user_id: "u".to_owned(),
            trustee_password: "pw".to_owned(),
            trust_id: "t".to_owned(),
        }),
        ..DesiredCluster::default()
    }
}

/// The cluster's new stack as Heat would show it, if its template had these parameters.
fn shown(desired: &DesiredCluster, has: impl Fn(&str) -> bool) -> Stack {
    let body = creation(desired).unwrap();
    let mut parameters = body["parameters"].as_object().unwrap().clone();
    parameters.retain(|name, _| has(name));
    let stack = json!({"id": "1", "stack_name": "n", "stack_status": "CREATE_COMPLETE", "parameters": parameters});
    serde_json::from_value(stack).unwrap()
}

fn creation(desired: &DesiredCluster) -> Result<Value, Error> {
    parameters::creation("name", "tags", desired, Some("ssh-ed25519 said".to_owned()), &settings()).now_or_never().unwrap()
}

fn rotation_of(desired: &DesiredCluster) -> Result<Option<Rotation>, Error> {
    Rotation::of(desired).now_or_never().unwrap()
}

fn parsed(text: &Value) -> Value {
    serde_saphyr::from_str(text.as_str().unwrap()).unwrap()
}

fn keys(map: &Value) -> BTreeSet<&str> {
    map.as_object().into_iter().flat_map(Map::keys).map(String::as_str).collect()
}

/// Collects the first argument of every call of a template function.
fn uses<'v>(value: &'v Value, function: &str, found: &mut BTreeSet<&'v str>) {
    match value {
        Value::Object(map) => {
            for (key, argument) in map {
                if key == function {
                    let first = argument.as_array().map_or(Some(argument), |list| list.first());
                    found.extend(first.and_then(Value::as_str));
                }
                uses(argument, function, found);
            }
        }
        Value::Array(list) => list.iter().for_each(|value| uses(value, function, found)),
        _ => {}
    }
}

fn used<'v>(template: &'v Value, functions: &[&str]) -> BTreeSet<&'v str> {
    let mut found = BTreeSet::new();
    functions.iter().for_each(|function| uses(template, function, &mut found));
    found
}

#[test]
fn templates_name_only_what_they_have() {
    let body = creation(&desired("kubernetes")).unwrap();
    let files = keys(&body["files"]);
    let texts = files.iter().filter(|name| name.ends_with(".yaml")).map(|name| &body["files"][name]);
    for template in texts.chain([&body["template"]]).map(parsed) {
        let parameters = used(&template, &["get_param"]);
        assert_eq!(parameters, keys(&template["parameters"]), "each parameter is there, and of use");
        let resources = used(&template["resources"], &["get_resource", "get_attr", "depends_on"]);
        assert!(resources.is_subset(&keys(&template["resources"])), "{resources:?}");
        let conditions = used(&template, &["condition", "if", "and"]);
        assert!(conditions.is_subset(&keys(&template["conditions"])), "{conditions:?}");
        assert!(used(&template, &["get_file"]).is_subset(&files));
    }
}

#[test]
fn a_machine_is_told_what_it_asks_for() {
    let body = creation(&desired("kubernetes")).unwrap();
    let cluster = parsed(&body["template"]);
    for group in ["places", "masters", "minions", "minions_17", "minions_4"] {
        let of = &cluster["resources"][group]["properties"]["resource_def"];
        let told = keys(&of["properties"]);
        let template = parsed(&body["files"][of["type"].as_str().unwrap()]);
        assert!(told.is_subset(&keys(&template["parameters"])), "{group}: {told:?}");
        let asked = template["parameters"].as_object().unwrap().iter().filter(|(_, parameter)| parameter.get("default").is_none());
        let missing: Vec<_> = asked.map(|(name, _)| name.as_str()).filter(|name| !told.contains(name)).collect();
        assert!(missing.is_empty(), "{group}: {missing:?}");
    }
}

#[test]
fn the_template_knows_what_it_is_told_and_gives_what_is_read() {
    for coe in coe::NAMES {
        let body = creation(&desired(coe)).unwrap();
        let template = parsed(&body["template"]);
        let mut told = keys(&body["parameters"]);
        assert!(told.iter().all(|name| !body["parameters"][name].is_null()));
        let server_groups = [ServerGroup::Masters, ServerGroup::Minions, ServerGroup::Additional(17), ServerGroup::Additional(4)];
        let images = server_groups.map(|server_group| server_group.key("images"));
        told.extend(images.iter().map(String::as_str).chain([REMOVED]));
        let known = keys(&template["parameters"]);
        assert!(told.is_subset(&known), "{coe}: {:?}", told.difference(&known));
        let read = server_groups
            .iter()
            .flat_map(|server_group| [server_group.key("ids"), server_group.key("addresses")])
            .chain(["api_address".to_owned()]);
        let read: Vec<String> = read.collect();
        assert_eq!(keys(&template["outputs"]), read.iter().map(String::as_str).collect::<BTreeSet<_>>());
    }
}

#[test]
fn a_template_has_the_groups_there_are_to_be() {
    let reconcile = |desired: &DesiredCluster, stack: &Stack| Value::Object(parameters::group_changes(desired, stack).unwrap());
    let mut desired = desired("kubernetes");
    let stack = shown(&desired, |_| true);
    assert_eq!(reconcile(&desired, &stack), json!({}), "nothing is different");
    desired.groups[0].node_count = 3;
    assert_eq!(reconcile(&desired, &stack), json!({"parameters": {"number_of_minions_17": 3}}));

    desired.groups[0].status = Status::DeleteInProgress.into();
    desired.groups.push(pool(20));
    let change = reconcile(&desired, &stack);
    let template = parsed(&change["template"]);
    let groups = ["minions", "minions_17", "minions_4", "minions_20"].map(|group| template["resources"].get(group).is_some());
    assert_eq!(groups, [true, false, true, true]);
    let told = keys(&change["parameters"]);
    assert!(told.contains("minion_image_20") && told.iter().all(|name| name.ends_with("_20")), "{told:?}");
    let asked = template["parameters"].as_object().unwrap().iter().filter(|(name, _)| name.ends_with("_20"));
    let missing: Vec<_> = asked.filter(|(name, ask)| ask.get("default").is_none() && !told.contains(name.as_str())).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn a_stack_of_former_times_gets_the_template_of_today_when_it_needs_it() {
    let desired = desired("kubernetes");
    let old = shown(&desired, |name| !name.starts_with("trust") && name != "auth_url");
    let change = |parameters: Value| {
        let parameters = parameters.as_object().unwrap().clone();
        parameters::change(&desired.coe, &old, &ServerGroup::all(&old), parameters).unwrap()
    };
    let kept = change(json!({"number_of_minions": 1}));
    assert_eq!(kept.keys().collect::<Vec<_>>(), ["parameters"]);
    let new = change(json!({"trust_id": "t2"}));
    let (template, files) = (parsed(&new["template"]), keys(&new["files"]));
    assert!(template["parameters"].get("trust_id").is_some() && files.contains("node.yaml"));
    assert!(template["resources"].get("minions_17").is_some(), "it has as many groups as before");
}

#[test]
fn what_changes_of_a_machine_that_is_there_changes_in_place() {
    let body = creation(&desired("kubernetes")).unwrap();
    let node = parsed(&body["files"]["node.yaml"]);
    let server = &node["resources"]["server"]["properties"];
    assert!(used(&server["metadata"], &["get_param"]).contains("trust"));
    // Sending it again in another form is harmless.
    let told = ["trust", "labels", "taints"].map(|name| used(&server["user_data"], &["get_param"]).contains(name));
    assert_eq!((told, &server["user_data_update_policy"]), ([true; 3], &json!("IGNORE")));
    let hidden = |template: &Value, name: &str| template["parameters"][name]["hidden"] == json!(true);
    assert!(hidden(&node, "trust") && hidden(&parsed(&body["template"]), "trustee_password"));
}

/// A stack in this rotation phase; `None` for one whose template predates rotation.
fn turning(phase: Option<&str>, mark: &Mark) -> Stack {
    let tags: Vec<_> = stack::tags(mark).split(',').map(str::to_owned).collect();
    let parameters = phase.map_or(json!({}), |phase| json!({"rotation": phase}));
    let shown = json!({"id": "1", "stack_name": "n", "stack_status": "UPDATE_COMPLETE", "tags": tags, "parameters": parameters});
    serde_json::from_value(shown).unwrap()
}

fn mark(operation: u128) -> Mark {
    Mark { cluster: DesiredCluster::default().id, epoch: 1, operation: OperationId::new(uuid::Uuid::from_u128(operation)) }
}

#[test]
fn a_rotation_goes_on_where_its_stack_stands() {
    let desired = DesiredCluster { authorities: authorities(true), ..desired("swarm") };
    let rotation = rotation_of(&desired).unwrap().unwrap();
    let next =
        |phase: Option<&str>, operation: u128| Some(rotation.next(&mark(1), &turning(phase, &mark(operation))).ok()?.remove("parameters"));
    let phase = |phase: &str, operation: u128| next(Some(phase), operation).unwrap().map(|parameters| parameters["rotation"].clone());
    assert_eq!(["", "both", "new"].map(|it| phase(it, 1)), [Some(json!("both")), Some(json!("new")), None]);
    assert_eq!(["", "both", "new"].map(|it| phase(it, 2)), ["both", "", "both"].map(|it| Some(json!(it))), "it begins anew");
    assert!(next(None, 2).is_none(), "machines of former times cannot follow");
    // Any later update clears the phase.
    let change =
        parameters::change(&desired.coe, &turning(Some("new"), &mark(1)), &ServerGroup::all(&turning(None, &mark(1))), Map::new()).unwrap();
    assert_eq!(Value::Object(change), json!({"parameters": {"rotation": ""}}));
}

#[test]
fn machines_are_told_whom_to_trust_in_texts_that_nova_takes() {
    let desired = DesiredCluster { authorities: authorities(true), ..desired("swarm") };
    let rotation = rotation_of(&desired).unwrap().unwrap();
    let known = parsed(&creation(&desired).unwrap()["template"]);
    for (phase, trusted) in [("", 2), ("both", 1)] {
        let change = rotation.next(&mark(1), &turning(Some(phase), &mark(1))).unwrap();
        let parameters = &change["parameters"];
        assert!(keys(parameters).is_subset(&keys(&known["parameters"])));
        let told = parameters["authority"].as_object().unwrap();
        assert!(told.len() == 9 && told.values().all(|text| text.as_str().unwrap().len() <= 255), "{phase}");
        let text: String = (0..8).map(|number| told[&format!("jeroboam.ca.{number}")].as_str().unwrap()).collect();
        assert_eq!(text.matches("BEGIN CERTIFICATE").count(), trusted);
        // It signs with the first one.
        CertificateAuthority::from_pem(&text, told["jeroboam.ca.key"].as_str().unwrap()).unwrap();
    }
    let refused =
        |coe: &str, rotates: bool| rotation_of(&DesiredCluster { authorities: authorities(rotates), ..self::desired(coe) }).is_err();
    assert!(!refused("kubernetes", true) && refused("swarm", false));
    assert!(rotation_of(&DesiredCluster { authorities: authorities(true), ..self::desired("mesos") }).unwrap().is_none());
}

#[test]
fn a_volume_of_no_named_type_does_not_speak_of_one() {
    let body = creation(&desired("kubernetes")).unwrap();
    let node = parsed(&body["files"]["node.yaml"]);
    let types = ["volume", "usual_volume"].map(|volume| node["resources"][volume]["properties"].get("volume_type"));
    assert_eq!(types, [Some(&json!({"get_param": "volume_type"})), None]);
    assert_eq!(node["resources"]["usual_volume"]["properties"]["size"], json!({"get_param": "volume_size"}));
}

#[test]
fn an_engine_without_tls_is_reached_by_the_members_only() {
    let cidr = |coe: &str, tls_disabled: bool| {
        let mut desired = desired(coe);
        desired.template.tls_disabled = tls_disabled;
        let body = creation(&desired).unwrap();
        let key = body["parameters"].get("ca_key").is_some();
        (body["parameters"]["api_cidr"].as_str().unwrap().to_owned(), key)
    };
    let (members, all) = (("10.9.0.0/24".to_owned(), false), ("0.0.0.0/0".to_owned(), true));
    assert_eq!([cidr("swarm", true), cidr("mesos", false)], [members.clone(), members]);
    assert_eq!([cidr("swarm", false), cidr("kubernetes", false)], [all.clone(), all]);
    let body = creation(&desired("swarm")).unwrap();
    let template = parsed(&body["template"]);
    let rules = &template["resources"]["machine_group"]["properties"]["rules"];
    let engine = rules.as_array().unwrap().iter().find(|rule| rule["port_range_min"]["get_param"] == "api_port").unwrap();
    assert_eq!(engine["remote_ip_prefix"]["get_param"], "api_cidr");
}

#[test]
fn what_no_stack_can_be_is_refused_in_words() {
    let refused = |coe: &str, change: fn(&mut DesiredCluster)| {
        let mut desired = desired(coe);
        change(&mut desired);
        creation(&desired).unwrap_err().to_string()
    };
    for (words, with) in [
        (refused("swarm", |desired| desired.spec.master_lb_enabled = true), "master_lb_enabled"),
        (refused("swarm-mode", |desired| desired.template.tls_disabled = true), "tls_disabled"),
        (refused("kubernetes", |desired| desired.template.server_type = "bm".to_owned()), "docker_volume_size"),
        (refused("kubernetes", |desired| desired.authorities = CertificateAuthorities::default()), "has no CA"),
        (
            refused("kubernetes", |desired| {
                desired.spec.master_lb_enabled = true;
                desired.spec.fixed_subnet = None;
            }),
            "fixed_subnet",
        ),
    ] {
        assert!(words.contains(with), "{words}");
    }
}

#[test]
fn a_machine_whose_boot_failed_is_broken() {
    let row = |stack: &str, id: &str, status: &str| {
        let links = json!([{"rel": "self", "href": format!("{stack}/{id}")}, {"rel": "stack", "href": stack}]);
        json!({"physical_resource_id": id, "resource_status": status, "links": links})
    };
    let rows = [
        row("root", "minions", "CREATE_COMPLETE"),
        row("first", "one", "CREATE_COMPLETE"),
        row("first", "signs of one", "CREATE_FAILED"),
        row("second", "two", "CREATE_COMPLETE"),
        json!({"physical_resource_id": "three", "resource_status": "CHECK_FAILED"}),
    ];
    assert_eq!(super::machines::broken(&rows), BTreeSet::from(["one", "signs of one", "three"].map(str::to_owned)));
}
