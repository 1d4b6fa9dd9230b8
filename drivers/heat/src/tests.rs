//! Checks the Heat templates against each other and against the parameters that the driver sends.

use std::collections::{BTreeMap, BTreeSet};

use certificates::CertificateAuthority;
use drivers_contract::encrypted;
use drivers_core::{CertificateAuthorities, DesiredCluster, Error, Mark, Trust};
use futures::FutureExt as _;
use model::{
    cluster::{ClusterSpec, Status},
    id::OperationId,
    nodegroup::NodeGroup,
    template::TemplateSpec,
};
use openstack_client::{Credentials, Secret};
use serde_json::{Map, Value, json};

use super::{
    Settings, coe,
    machines::{self, REMOVED},
    parameters,
    rotation::Rotation,
    server_group::ServerGroup,
    stack::{self, Stack},
    upgrade,
};

fn settings() -> Settings {
    Settings {
        auth_url: "http://127.0.0.1:1/v3".to_owned(),
        region: None,
        credentials: Credentials::Application { id: "a".to_owned(), secret: Secret::new("b") },
        authorities: Some(b"the cloud's".to_vec()),
        poll: std::time::Duration::from_secs(1),
        tenant_projects: false,
        trust_nodes: drivers_core::trust::Recipients::All,
        api_cidr: "10.9.0.0/24".to_owned(),
        interface: openstack_client::Interface::Public,
        node_authorities: Some(b"the cloud's".to_vec()),
        addons: super::addons::Catalog::default(),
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
    let labels = [
        ("docker_volume_type", "fast"),
        ("flannel_network_cidr", "10.64.0.0/16"),
        ("availability_zone", "east"),
        ("boot_volume_size", "20"),
        ("boot_volume_type", "fast"),
        ("server_group_policies", "anti-affinity"),
        ("etcd_volume_size", "2"),
        ("etcd_volume_type", "fast"),
        ("octavia_provider", "ovn"),
        ("octavia_lb_healthcheck", "false"),
        ("master_lb_floating_ip_enabled", "true"),
    ];
    let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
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
    let stack =
        json!({"id": "1", "stack_name": "n", "stack_status": "CREATE_COMPLETE", "parameters": parameters});
    serde_json::from_value(stack).unwrap()
}

fn creation(desired: &DesiredCluster) -> Result<Value, Error> {
    let inputs = parameters::CloudInputs {
        public_key: Some("ssh-ed25519 said".to_owned()),
        auth_url: Some("http://k/v3".to_owned()),
        volume_zones: vec!["nova".to_owned()],
    };
    parameters::creation("name", "tags", desired, inputs, &settings()).now_or_never().unwrap()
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
fn nodes_log_in_only_if_their_boot_may_outlast_a_token() {
    for (create_timeout, url) in
        [(None, None), (Some(60), None), (Some(61), Some("http://k/v3")), (Some(0), Some("http://k/v3"))]
    {
        let mut desired = desired("kubernetes");
        desired.spec.create_timeout = create_timeout;
        assert_eq!(
            creation(&desired).unwrap()["parameters"]["signal_auth_url"].as_str(),
            url,
            "{create_timeout:?}"
        );
    }
}

#[test]
fn template_references_resolve() {
    let body = creation(&desired("kubernetes")).unwrap();
    let files = keys(&body["files"]);
    let texts = files.iter().filter(|name| name.ends_with(".yaml")).map(|name| &body["files"][name]);
    for template in texts.chain([&body["template"]]).map(parsed) {
        let mut parameters = used(&template, &["get_param"]);
        parameters.remove("OS::stack_id");
        // Only the driver reads this one.
        parameters.extend(template["parameters"].get("replaceable_masters").map(|_| "replaceable_masters"));
        assert_eq!(parameters, keys(&template["parameters"]), "each parameter is there, and of use");
        let resources = used(&template["resources"], &["get_resource", "get_attr", "depends_on"]);
        assert!(resources.is_subset(&keys(&template["resources"])), "{resources:?}");
        let conditions = used(&template, &["condition", "if", "and"]);
        assert!(conditions.is_subset(&keys(&template["conditions"])), "{conditions:?}");
        assert!(used(&template, &["get_file"]).is_subset(&files));
    }
}

#[test]
fn node_templates_get_the_parameters_they_declare() {
    let body = creation(&desired("kubernetes")).unwrap();
    let cluster = parsed(&body["template"]);
    for group in ["places", "masters", "minions", "minions_17", "minions_4"] {
        let of = &cluster["resources"][group]["properties"]["resource_def"];
        let told = keys(&of["properties"]);
        let template = parsed(&body["files"][of["type"].as_str().unwrap()]);
        assert!(told.is_subset(&keys(&template["parameters"])), "{group}: {told:?}");
        let asked = template["parameters"]
            .as_object()
            .unwrap()
            .iter()
            .filter(|(_, parameter)| parameter.get("default").is_none());
        let missing: Vec<_> =
            asked.map(|(name, _)| name.as_str()).filter(|name| !told.contains(name)).collect();
        assert!(missing.is_empty(), "{group}: {missing:?}");
    }
}

#[test]
fn template_declares_the_parameters_and_outputs_in_use() {
    for coe in coe::NAMES {
        let body = creation(&desired(coe)).unwrap();
        let template = parsed(&body["template"]);
        let mut told = keys(&body["parameters"]);
        assert!(told.iter().all(|name| !body["parameters"][name].is_null()));
        let server_groups = [
            ServerGroup::Masters,
            ServerGroup::Minions,
            ServerGroup::Additional(17),
            ServerGroup::Additional(4),
        ];
        let images = server_groups.map(|server_group| server_group.key("images"));
        told.extend(images.iter().map(String::as_str).chain([REMOVED]));
        let known = keys(&template["parameters"]);
        assert!(told.is_subset(&known), "{coe}: {:?}", told.difference(&known));
        let read = server_groups
            .iter()
            .flat_map(|server_group| [server_group.key("ids"), server_group.key("addresses")])
            .chain(server_groups[1..].iter().map(|server_group| server_group.key("stack")))
            .chain(["api_address", "master_signal_data"].map(str::to_owned));
        let read: Vec<String> = read.collect();
        assert_eq!(keys(&template["outputs"]), read.iter().map(String::as_str).collect::<BTreeSet<_>>());
    }
}

#[test]
fn template_has_the_desired_groups() {
    let reconcile = |desired: &DesiredCluster, stack: &Stack| {
        Value::Object(parameters::group_changes(desired, stack).unwrap())
    };
    let mut desired = desired("kubernetes");
    let stack = shown(&desired, |_| true);
    assert_eq!(reconcile(&desired, &stack), json!({}), "nothing is different");
    desired.groups[0].node_count = 3;
    assert_eq!(reconcile(&desired, &stack), json!({"parameters": {"number_of_minions_17": 3}}));

    desired.groups[0].status = Status::DeleteInProgress.into();
    desired.groups.push(pool(20));
    let change = reconcile(&desired, &stack);
    let template = parsed(&change["template"]);
    let groups = ["minions", "minions_17", "minions_4", "minions_20"]
        .map(|group| template["resources"].get(group).is_some());
    assert_eq!(groups, [true, false, true, true]);
    let told = keys(&change["parameters"]);
    assert!(told.contains("minion_image_20") && told.iter().all(|name| name.ends_with("_20")), "{told:?}");
    let asked = template["parameters"].as_object().unwrap().iter().filter(|(name, _)| name.ends_with("_20"));
    let missing: Vec<_> =
        asked.filter(|(name, ask)| ask.get("default").is_none() && !told.contains(name.as_str())).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn old_stack_gets_the_current_template_when_needed() {
    let desired = desired("kubernetes");
    let old = shown(&desired, |name| !name.starts_with("trust") && name != "auth_url");
    let change = |parameters: Value| {
        let parameters = parameters.as_object().unwrap().clone();
        parameters::change(&desired.coe, &old, &ServerGroup::all(&old), parameters).unwrap()
    };
    let kept = change(json!({"number_of_minions": 1}));
    assert_eq!(kept.keys().collect::<Vec<_>>(), ["parameters"]);
    let new = change(json!({"trust_id": "t2"}));
    let template = parsed(&new["template"]);
    let files = keys(&new["files"]);
    assert!(template["parameters"].get("trust_id").is_some() && files.contains("node.yaml"));
    assert!(template["resources"].get("minions_17").is_some(), "it has as many groups as before");
}

#[test]
fn existing_nodes_are_updated_in_place() {
    let body = creation(&desired("kubernetes")).unwrap();
    let node = parsed(&body["files"]["node.yaml"]);
    let server = &node["resources"]["server"]["properties"];
    assert!(used(&server["metadata"], &["get_param"]).contains("trust"));
    // Sending it again in another form is harmless.
    let told =
        ["trust", "labels", "taints"].map(|name| used(&server["user_data"], &["get_param"]).contains(name));
    assert_eq!((told, &server["user_data_update_policy"]), ([true; 3], &json!("IGNORE")));
    let hidden = |template: &Value, name: &str| template["parameters"][name]["hidden"] == json!(true);
    assert!(hidden(&node, "trust") && hidden(&parsed(&body["template"]), "trustee_password"));
}

/// A stack in this rotation phase; `None` for one whose template predates rotation.
fn turning(phase: Option<&str>, mark: &Mark) -> Stack {
    let tags: Vec<_> = stack::tags(mark).split(',').map(str::to_owned).collect();
    let parameters = phase.map_or(json!({}), |phase| json!({"rotation": phase}));
    let shown = json!({
        "id": "1",
        "stack_name": "n",
        "stack_status": "UPDATE_COMPLETE",
        "tags": tags,
        "parameters": parameters,
    });
    serde_json::from_value(shown).unwrap()
}

fn mark(operation: u128) -> Mark {
    Mark {
        cluster: DesiredCluster::default().id,
        epoch: 1,
        operation: OperationId::new(uuid::Uuid::from_u128(operation)),
    }
}

#[test]
fn rotation_resumes_from_the_stack_state() {
    let desired = DesiredCluster { authorities: authorities(true), ..desired("swarm") };
    let rotation = rotation_of(&desired).unwrap().unwrap();
    let next = |phase: Option<&str>, operation: u128| {
        Some(rotation.next(&mark(1), &turning(phase, &mark(operation))).ok()?.remove("parameters"))
    };
    let phase = |phase: &str, operation: u128| {
        next(Some(phase), operation).unwrap().map(|parameters| parameters["rotation"].clone())
    };
    assert_eq!(["", "both", "new"].map(|it| phase(it, 1)), [Some(json!("both")), Some(json!("new")), None]);
    assert_eq!(
        ["", "both", "new"].map(|it| phase(it, 2)),
        ["both", "", "both"].map(|it| Some(json!(it))),
        "it begins anew"
    );
    assert!(next(None, 2).is_none(), "machines of former times cannot follow");
    // Any later update clears the phase.
    let change = parameters::change(
        &desired.coe,
        &turning(Some("new"), &mark(1)),
        &ServerGroup::all(&turning(None, &mark(1))),
        Map::new(),
    )
    .unwrap();
    assert_eq!(Value::Object(change), json!({"parameters": {"rotation": ""}}));
}

#[test]
fn trusted_cas_fit_in_nova_metadata() {
    let desired = DesiredCluster { authorities: authorities(true), ..desired("swarm") };
    let rotation = rotation_of(&desired).unwrap().unwrap();
    let known = parsed(&creation(&desired).unwrap()["template"]);
    for (phase, trusted) in [("", 2), ("both", 1)] {
        let change = rotation.next(&mark(1), &turning(Some(phase), &mark(1))).unwrap();
        let parameters = &change["parameters"];
        assert!(keys(parameters).is_subset(&keys(&known["parameters"])));
        let told = parameters["authority"].as_object().unwrap();
        assert!(told.len() == 9 && told.values().all(|text| text.as_str().unwrap().len() <= 255), "{phase}");
        let text: String =
            (0..8).map(|number| told[&format!("jeroboam.ca.{number}")].as_str().unwrap()).collect();
        assert_eq!(text.matches("BEGIN CERTIFICATE").count(), trusted);
        // It signs with the first one.
        CertificateAuthority::from_pem(&text, told["jeroboam.ca.key"].as_str().unwrap()).unwrap();
    }
    let refused = |coe: &str, rotates: bool| {
        rotation_of(&DesiredCluster { authorities: authorities(rotates), ..self::desired(coe) }).is_err()
    };
    assert!(!refused("kubernetes", true) && refused("swarm", false));
    assert!(
        rotation_of(&DesiredCluster { authorities: authorities(true), ..self::desired("mesos") })
            .unwrap()
            .is_none()
    );
}

#[test]
fn volume_without_a_type_omits_the_property() {
    let body = creation(&desired("kubernetes")).unwrap();
    let node = parsed(&body["files"]["node.yaml"]);
    let types =
        ["volume", "usual_volume"].map(|volume| node["resources"][volume]["properties"].get("volume_type"));
    assert_eq!(types, [Some(&json!({"get_param": "volume_type"})), None]);
    assert_eq!(node["resources"]["usual_volume"]["properties"]["size"], json!({"get_param": "volume_size"}));
}

#[test]
fn engine_without_tls_is_reachable_only_by_members() {
    let cidr = |coe: &str, tls_disabled: bool| {
        let mut desired = desired(coe);
        desired.template.tls_disabled = tls_disabled;
        let body = creation(&desired).unwrap();
        let key = body["parameters"].get("ca_key").is_some();
        (body["parameters"]["api_cidr"].as_str().unwrap().to_owned(), key)
    };
    let members = ("10.9.0.0/24".to_owned(), false);
    let all = ("0.0.0.0/0".to_owned(), true);
    assert_eq!([cidr("swarm", true), cidr("mesos", false)], [members.clone(), members]);
    assert_eq!([cidr("swarm", false), cidr("kubernetes", false)], [all.clone(), all]);
    let body = creation(&desired("swarm")).unwrap();
    let template = parsed(&body["template"]);
    let rules = &template["resources"]["machine_group"]["properties"]["rules"];
    let engine = rules
        .as_array()
        .unwrap()
        .iter()
        .find(|rule| rule["port_range_min"]["get_param"] == "api_port")
        .unwrap();
    assert_eq!(engine["remote_ip_prefix"]["get_param"], "api_cidr");
}

#[test]
fn invalid_stack_specs_give_clear_errors() {
    let refused = |coe: &str, change: fn(&mut DesiredCluster)| {
        let mut desired = desired(coe);
        change(&mut desired);
        creation(&desired).unwrap_err().to_string()
    };
    for (words, with) in [
        (refused("swarm", |desired| desired.spec.master_lb_enabled = true), "master_lb_enabled"),
        (refused("swarm-mode", |desired| desired.template.tls_disabled = true), "tls_disabled"),
        (
            refused("kubernetes", |desired| desired.template.server_type = "bm".to_owned()),
            "docker_volume_size",
        ),
        (
            refused("kubernetes", |desired| desired.authorities = CertificateAuthorities::default()),
            "has no CA",
        ),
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
fn node_with_a_failed_boot_is_broken() {
    let row = |stack: &str, id: &str, status: &str| {
        let links =
            json!([{"rel": "self", "href": format!("{stack}/{id}")}, {"rel": "stack", "href": stack}]);
        json!({"physical_resource_id": id, "resource_status": status, "links": links})
    };
    let rows = [
        row("root", "minions", "CREATE_COMPLETE"),
        row("first", "one", "CREATE_COMPLETE"),
        row("first", "signs of one", "CREATE_FAILED"),
        row("second", "two", "CREATE_COMPLETE"),
        json!({"physical_resource_id": "three", "resource_status": "CHECK_FAILED"}),
    ]
    .map(|row| serde_json::from_value(row).unwrap());
    assert_eq!(machines::broken(&rows), BTreeSet::from(["one", "signs of one", "three"].map(str::to_owned)));
}

#[test]
fn allowed_cidrs_close_the_api_to_all_others() {
    let mut desired = desired("kubernetes");
    desired.spec.labels.insert("master_lb_allowed_cidrs".to_owned(), "192.0.2.0/24".to_owned());
    let parameters = &creation(&desired).unwrap()["parameters"];
    assert_eq!(
        (&parameters["api_cidr"], &parameters["allowed_cidrs"]),
        (&json!("10.9.0.0/24"), &json!(["192.0.2.0/24"]))
    );
}

/// A nested stack with one master, and workers of these IDs by index.
fn nested(status: &str, workers: &[&str], extra: &Value) -> Stack {
    let mut parameters = json!({
        "layout": "nested",
        "number_of_masters": "1",
        "number_of_minions": workers.len().to_string(),
        "master_image": "old",
        "minion_image": "old",
    });
    parameters.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
    let ids: BTreeMap<String, _> =
        workers.iter().enumerate().map(|(index, id)| (index.to_string(), id)).collect();
    let outputs = json!([
        {"output_key": "minion_ids", "output_value": ids},
        {"output_key": "master_ids", "output_value": {"0": "m"}},
        {"output_key": "master_signal_data", "output_value": r#"{"boot": "kubeadm"}"#},
    ]);
    serde_json::from_value(json!({
        "id": "1",
        "stack_name": "n",
        "stack_status": status,
        "parameters": parameters,
        "outputs": outputs,
    }))
    .unwrap()
}

/// A cluster with two workers of the image `old`, and the template of an upgrade.
fn before_upgrade() -> (DesiredCluster, TemplateSpec) {
    let mut desired = desired("kubernetes");
    desired.template.image_id = "old".to_owned();
    desired.groups =
        vec![NodeGroup { name: "default-worker".to_owned(), node_count: 2, ..NodeGroup::default() }];
    (desired, TemplateSpec { image_id: "new".to_owned(), ..TemplateSpec::default() })
}

#[test]
fn an_upgrade_adds_a_worker_before_it_removes_one_and_rebuilds_none() {
    let (desired, to) = before_upgrade();
    let batch = ["a".to_owned()];
    let pins = json!({"0": "old", "1": "old"});
    let surge =
        upgrade::surge(&desired, &nested("CREATE_COMPLETE", &["a", "b"], &json!({})), &to, &batch).unwrap();
    assert_eq!(
        Value::Object(surge),
        json!({"number_of_minions": 3, "minion_image": "new", "minion_images": pins})
    );
    let surged =
        nested("UPDATE_COMPLETE", &["a", "b", "c"], &json!({"minion_image": "new", "minion_images": pins}));
    assert!(
        upgrade::surge(&desired, &surged, &to, &batch).unwrap().is_empty(),
        "a new owner adds no second node"
    );
    let removal = upgrade::images(&desired, &surged, &to, &batch).unwrap();
    assert_eq!(
        Value::Object(removal),
        json!({"number_of_minions": 2, REMOVED: ["a"], "minion_image": "new", "minion_images": pins})
    );
    assert!(upgrade::images(&desired, &surged, &to, &["c".to_owned()]).unwrap().is_empty());
}

#[test]
fn a_failed_upgrade_leaves_neither_its_image_nor_its_node_to_later_updates() {
    let (mut desired, _) = before_upgrade();
    let failed = nested(
        "UPDATE_FAILED",
        &["a", "b", "c"],
        &json!({"minion_image": "broken", "minion_images": {"0": "old", "1": "old"}}),
    );
    let mut parameters = Map::new();
    machines::remove_failed_surplus(
        &desired,
        &failed,
        &["b", "c"].map(str::to_owned).into(),
        &mut parameters,
    );
    assert_eq!(Value::Object(parameters), json!({"number_of_minions": 2, REMOVED: ["c"]}));
    desired.groups[0].node_count = 4;
    let resize = parameters::group_changes(&desired, &failed).unwrap();
    assert_eq!(
        (&resize["parameters"]["minion_image"], &resize["parameters"]["minion_images"]),
        (&json!("old"), &json!({"2": "broken"}))
    );
}

#[test]
fn a_master_is_replaced_only_if_the_others_keep_a_quorum() {
    let (desired, to) = before_upgrade();
    let one = nested("CREATE_COMPLETE", &[], &json!({}));
    let three = nested("CREATE_COMPLETE", &[], &json!({"number_of_masters": "3"}));
    assert!(machines::replacement(&desired, &one, "m").is_err());
    assert!(
        upgrade::surge(&desired, &one, &to, &["m".to_owned()]).is_err(),
        "the refusal comes before the drain"
    );
    assert_eq!(
        machines::replacement(&desired, &three, "m").unwrap()["master_generations"],
        json!({"0": "1"})
    );
    assert_eq!(
        upgrade::images(&desired, &three, &to, &["m".to_owned()]).unwrap()["master_images"],
        json!({"0": "new"})
    );
}

#[test]
fn a_node_without_a_server_is_removed_by_its_index() {
    let (mut desired, _) = before_upgrade();
    desired.groups[0].node_count = 1;
    let stack = nested("UPDATE_FAILED", &["server", "b"], &json!({}));
    let removal = machines::removal(&desired, &stack, &["index:0:default-worker".to_owned()]);
    assert_eq!(
        (&removal["number_of_minions"], &removal["minion_indexes_to_remove"]),
        (&json!(1), &json!(["0"]))
    );
    assert!(
        machines::removal(
            &desired,
            &stack,
            &["index:7:default-worker".to_owned(), "index:0:pool".to_owned()]
        )
        .is_empty()
    );
}

#[test]
fn settings_that_exceed_the_user_data_are_refused() {
    let mut desired = desired("kubernetes");
    desired.template.no_proxy = Some("a".repeat(40_000));
    assert!(creation(&desired).unwrap_err().to_string().contains("user data"));
}
