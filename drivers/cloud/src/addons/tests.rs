//! Tests the catalog, the selection by labels, and the manifest.

use drivers_core::Trust;
use model::{cluster::ClusterSpec, template::TemplateSpec};
use serde_json::json;

use super::*;

const PODS: &str = "10.100.0.0/16";
const ALL: [(&str, &str); 5] = [
    ("auto_scaling_enabled", "true"),
    ("cinder_csi_enabled", "True"),
    ("cloud_provider_enabled", "yes"),
    ("keystone_auth_enabled", "1"),
    ("metrics_server_enabled", " on "),
];

pub(super) fn settings() -> Settings {
    Settings { tenant_projects: true, ..Settings::example() }
}

pub(super) fn cluster(network: &str, labels: &[(&str, &str)]) -> DesiredCluster {
    let labels = labels.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    let secret = || "secret".to_owned();
    let auth_url = "https://public.example/v3".to_owned();
    DesiredCluster {
        coe: "kubernetes".to_owned(),
        project_id: "0123456789abcdef0123456789abcdef".to_owned(),
        spec: ClusterSpec { labels, ..ClusterSpec::default() },
        template: TemplateSpec { network_driver: Some(network.to_owned()), ..TemplateSpec::default() },
        trust: Some(Trust {
            auth_url,
            trustee_user_id: secret(),
            trustee_password: secret(),
            trust_id: secret(),
        }),
        ..DesiredCluster::default()
    }
}

/// The catalog of the tests on real clusters.
pub(super) fn test_catalog() -> String {
    std::fs::read_to_string("../../tests/machines/chart/catalog.yaml")
        .unwrap()
        .replace("@REPOSITORY@", "http://charts.example/")
}

fn plan(desired: &DesiredCluster) -> Plan {
    Catalog::default().plan(desired, &settings(), PODS, &[]).unwrap()
}

fn plan_with(catalog: &str, desired: &DesiredCluster) -> Result<Plan, String> {
    Catalog::with_overrides(catalog)
        .unwrap()
        .plan(desired, &settings(), PODS, &[])
        .map_err(|error| error.to_string())
}

fn names(plan: &Plan) -> Vec<&str> {
    plan.manifest.lines().filter_map(|line| line.strip_prefix("addon ")?.split(' ').next()).collect()
}

/// Returns an add-on's repository, chart and version, and its values.
fn release(plan: &Plan, name: &str) -> (String, Value) {
    let line = plan.manifest.lines().find(|line| line.starts_with(&format!("addon {name} "))).unwrap();
    let fields: Vec<&str> = line.splitn(9, ' ').collect();
    (fields[5..8].join(" "), serde_json::from_str(fields[8]).unwrap())
}

#[test]
fn nothing_is_installed_unless_it_is_asked_for() {
    let off = [("cloud_provider_enabled", "false"), ("cinder_csi_enabled", ""), ("flannel_tag", "not a tag")];
    let swarm = DesiredCluster { coe: "swarm-mode".to_owned(), ..cluster("docker", &ALL) };
    let unnamed = DesiredCluster { template: TemplateSpec::default(), ..cluster("", &[]) };
    for desired in [cluster("flannel", &[]), cluster("flannel", &off), swarm, unnamed] {
        assert_eq!(plan(&desired), Plan::default());
    }
}

#[test]
fn each_network_chart_gets_the_pod_range_and_uses_vxlan() {
    let [flannel, calico, cilium] = [
        cluster("flannel", &[("flannel_chart_enabled", "true")]),
        cluster("calico", &[]),
        cluster("cilium", &[]),
    ]
    .map(|one| plan(&one));
    for (plan, name) in [(&flannel, "flannel"), (&calico, "calico"), (&cilium, "cilium")] {
        assert_eq!(
            (names(plan), plan.own_network, plan.external_cloud_provider, plan.keystone_auth),
            (vec![name], true, false, false)
        );
    }
    assert_eq!(release(&flannel, "flannel").1, json!({"podCidr": PODS, "flannel": {"backend": "vxlan"}}));
    let network = &release(&calico, "calico").1["installation"]["calicoNetwork"];
    assert_eq!(
        network["ipPools"],
        json!([{"cidr": PODS, "encapsulation": "VXLAN", "natOutgoing": "Enabled"}])
    );
    assert_eq!(release(&cilium, "cilium").1["ipam"]["mode"], "kubernetes");
}

#[test]
fn each_network_chart_gets_ipv6_unless_its_cluster_is_older_than_the_label() {
    let range = json!("fd00:10:100::/48");
    let charts = [
        ("flannel", "/podCidrv6", &range),
        ("calico", "/installation/calicoNetwork/ipPools/1/cidr", &range),
        ("cilium", "/ipv6/enabled", &json!(true)),
    ];
    for (name, path, expected) in charts {
        let mut desired = cluster(
            name,
            &[("dual_stack", "true"), ("flannel_chart_enabled", &(name == "flannel").to_string())],
        );
        assert_eq!(release(&plan(&desired), name).1.pointer(path), None);
        desired.spec.created_version = model::VERSION;
        assert_eq!(release(&plan(&desired), name).1.pointer(path), Some(expected));
    }
}

#[test]
fn flannel_avoids_a_virtual_ip_only_where_there_is_one() {
    for (kind, version, expected) in
        [("keepalived", model::VERSION, true), ("octavia", model::VERSION, false), ("keepalived", 0, false)]
    {
        let mut desired = cluster("flannel", &[("master_lb_type", kind), ("flannel_chart_enabled", "true")]);
        desired.spec.created_version = version;
        assert_eq!(
            release(&plan(&desired), "flannel").1.pointer("/flannel/args").is_some(),
            expected,
            "{kind} at {version}"
        );
    }
}

#[test]
fn all_add_ons_with_all_their_labels_fit_into_user_data() {
    let tags = DEFAULT
        .addons
        .values()
        .flat_map(Addon::labels)
        .filter(|label| label.ends_with("_tag"))
        .map(|label| (label, "v1.34.10"));
    let registry =
        [("container_infra_prefix", "registry.a-rather-long-name.example.org:5000/mirrors/kubernetes/")];
    let labels: Vec<_> = ALL.into_iter().chain(tags).chain(registry).collect();
    for network in ["calico", "cilium"] {
        let plan = plan(&cluster(network, &labels));
        assert_eq!(
            names(&plan),
            [network, "cloud-controller", "autoscaler", "cinder-csi", "keystone-auth", "metrics-server"]
        );
        assert!(plan.external_cloud_provider && plan.keystone_auth && plan.own_network);
        assert!(
            plan.manifest.len() < MAX_MANIFEST_BYTES - 1000,
            "{} bytes leave no room for an operator's",
            plan.manifest.len()
        );
        assert!(!plan.manifest.contains("${"), "{}", plan.manifest);
    }
    assert!(labels.iter().all(|(label, _)| honours(label)) && !honours("kube_dashboard_enabled"));
}

#[test]
fn cloud_add_ons_know_their_cluster_and_their_secret() {
    let mut desired = cluster("flannel", &[ALL.as_slice(), &[("octavia_provider", "ovn")]].concat());
    let network = "8a3c0e0e-52f1-4f0b-9f55-0c5d1f3a7b11";
    desired.template.external_network_id = Some(network.to_owned());
    let plan = plan(&desired);
    let id = desired.id.to_string();
    let [controller, csi, autoscaler, keystone] =
        ["cloud-controller", "cinder-csi", "autoscaler", "keystone-auth"].map(|name| release(&plan, name).1);
    assert_eq!(
        [&controller["cluster"]["name"], &csi["clusterID"], &autoscaler["autoDiscovery"]["clusterName"]],
        [&json!(id); 3]
    );
    let secrets = [&controller["secret"], &csi["secret"], &autoscaler["extraVolumeSecrets"]["cloud-config"]]
        .map(|secret| &secret["name"]);
    assert_eq!(
        secrets,
        ["cloud-controller-cloud-config", "cinder-csi-cloud-config", "autoscaler-cloud-config"]
    );
    assert_eq!(keystone["openstackAuthUrl"], "https://public.example/v3");
    let config: Vec<_> = plan.manifest.lines().filter_map(|line| line.strip_prefix("config ")).collect();
    let floating = format!("floating-network-id={network}");
    assert_eq!(
        config,
        ["[LoadBalancer]", "lb-provider=ovn", "lb-method=SOURCE_IP_PORT", "create-monitor=true", &floating]
    );
}

#[test]
fn cloud_add_ons_need_a_trust_and_tenant_projects() {
    for label in ["cloud_provider_enabled", "cinder_csi_enabled", "auto_scaling_enabled"] {
        let desired = cluster("flannel", &[(label, "true")]);
        let shared = Settings { tenant_projects: false, ..settings() };
        let untrusted = DesiredCluster { trust: None, ..desired.clone() };
        for (desired, settings, key) in [
            (desired, shared, "drivers.heat.tenant_projects"),
            (untrusted, settings(), "trustee_domain_name"),
        ] {
            let plan = Catalog::default().plan(&desired, &settings, PODS, &[]).unwrap();
            let lines: Vec<_> = plan.manifest.lines().filter(|line| line.starts_with("addon ")).collect();
            assert!(
                matches!(lines[..], [line] if [" unavailable ", key, label].iter().all(|word| line.contains(word))),
                "{lines:?}"
            );
            assert!(!plan.external_cloud_provider, "nodes would wait for a controller that never comes");
        }
    }
    let keystone = DesiredCluster { trust: None, ..cluster("flannel", &[("keystone_auth_enabled", "true")]) };
    assert_eq!(
        release(&plan(&keystone), "keystone-auth").1["openstackAuthUrl"],
        "https://internal.example/v3"
    );
}

#[test]
fn labels_set_versions_and_the_registry() {
    for prefix in ["mirror.example:5000/k8s", "mirror.example:5000/k8s/"] {
        let labels = [
            ("calico_tag", "v3.31.7"),
            ("cloud_provider_tag", "v1.33.0"),
            ("container_infra_prefix", prefix),
            ALL[2],
        ];
        let plan = plan(&cluster("calico", &labels));
        assert!(release(&plan, "calico").0.ends_with(" tigera-operator v3.31.7"));
        let image = json!({
            "repository": "mirror.example:5000/k8s/openstack-cloud-controller-manager",
            "tag": "v1.33.0",
        });
        assert_eq!(release(&plan, "cloud-controller").1["image"], image);
    }
}

#[test]
fn label_values_that_could_be_code_are_refused() {
    let long = "a".repeat(129);
    for label in [
        "calico_tag",
        "cloud_provider_tag",
        "container_infra_prefix",
        "octavia_provider",
        "octavia_lb_algorithm",
        ALL[1].0,
    ] {
        for value in [
            "{{ .Values }}",
            "a\nEND",
            "a b",
            "a\"",
            "$(id)",
            "${cluster_id}",
            "--debug",
            "%index%",
            "a:",
            "https://a",
            &long,
        ] {
            let error = check(&cluster("calico", &[ALL[2], (label, value)])).unwrap_err().to_string();
            assert!(error.starts_with(&format!("label {label} must ")), "{value}: {error}");
        }
    }
}

#[test]
fn contradictory_requests_are_refused() {
    let error = check(&cluster("calico", &[("flannel_chart_enabled", "true")])).unwrap_err();
    assert_eq!(error.to_string(), "label flannel_chart_enabled needs network_driver flannel, not calico");
    let mut desired = cluster("flannel", &[("keystone_auth_enabled", "true")]);
    desired.template.apiserver_port = Some(8443);
    assert!(check(&desired).unwrap_err().to_string().contains("another apiserver_port"));
}

#[test]
fn an_operator_can_mirror_override_and_remove() {
    let catalog = "mirror: oci://mirror.example/charts\nhelm: {x86_64: {url: 'http://mirror.example/helm.tgz'}, \
         aarch64: null}\naddons: {cilium: {version: 1.19.6, values: {operator: {debug: '%index% $${HOME}'}, \
         hubble: null}}, calico: null}";
    let plan = plan_with(catalog, &cluster("cilium", &[])).unwrap();
    let (source, values) = release(&plan, "cilium");
    assert_eq!(source, "oci://mirror.example/charts cilium 1.19.6");
    assert_eq!(
        (&values["operator"], values.get("hubble")),
        (&json!({"replicas": 1, "debug": "%index% ${HOME}"}), Some(&Value::Null))
    );
    assert!(!plan.manifest.contains("%index%"));
    let helm: Vec<_> = plan.manifest.lines().filter(|line| line.starts_with("helm ")).collect();
    assert_eq!(
        helm,
        [format!("helm x86_64 http://mirror.example/helm.tgz {}", DEFAULT.helm["x86_64"].sha256)]
    );
    assert!(
        plan_with(catalog, &cluster("calico", &[]))
            .unwrap_err()
            .ends_with("has no add-on for network_driver calico")
    );
    assert!(
        plan_with("replace: true", &cluster("flannel", &[ALL[4]]))
            .unwrap_err()
            .ends_with("for label metrics_server_enabled")
    );
}

#[test]
fn an_operator_can_add_an_add_on() {
    let catalog = test_catalog();
    assert_eq!(plan_with(&catalog, &cluster("flannel", &[])), Ok(Plan::default()));
    let desired = cluster("flannel", &[("hello_enabled", "true"), ("hello_greeting", "hi")]);
    let expected = (
        "http://charts.example hello 1.0.0".to_owned(),
        json!({"cluster": desired.id.to_string(), "greeting": "hi"}),
    );
    assert_eq!(release(&plan_with(&catalog, &desired).unwrap(), "hello"), expected);
    let template = cluster("flannel", &[("hello_enabled", "true"), ("hello_greeting", "{{ 1 }}")]);
    assert!(plan_with(&catalog, &template).unwrap_err().starts_with("label hello_greeting must "));
    let large = catalog.replace("${cluster_id}", &"x".repeat(MAX_MANIFEST_BYTES));
    assert!(plan_with(&large, &desired).unwrap_err().contains("the limit is 8000"));
}

#[test]
fn mistakes_in_a_catalog_name_their_place() {
    for (catalog, expected) in [
        ("", "the file is empty"),
        ("[]", "must be a mapping"),
        ("addons:\n\tcalico: {}", "line 2"),
        ("addon: {}", "unknown field `addon`"),
        ("addons: {calico: {repo: x}}", "addons.calico: unknown field `repo`"),
        ("addons: {calicoo: {version: v1}}", "addons.calicoo: missing field"),
        ("addons: {calicoo: null}", "no built-in entry of that name"),
        ("addons: {calico: {version: 3.10}}", "expected a string (at version)"),
        ("addons: {flannel: {keepalived_values: 1}}", "expected a map (at keepalived_values)"),
        ("addons: {calico: {version: 'a b'}}", "addons.calico: version must"),
        ("addons: {calico: {namespace: Calico}}", "addons.calico: namespace must"),
        ("addons: {calico: {network_driver: null}}", "must say when it is installed"),
        ("addons: {calico: {network_driver: weave}}", "network_driver must be"),
        ("addons: {calico: {values: {a: ['${pods}']}}}", "values: unknown placeholder ${pods}"),
        ("addons: {calico: {values: {a: '${value}'}}}", "unknown placeholder ${value}"),
        ("addons: {calico: {repository: 'https://me:pw@mirror.example'}}", "must not contain credentials"),
        ("mirror: mirror.example", "mirror must be a URL"),
        ("{replace: true, mirror: 'http://a'}", "mirror applies to the built-in"),
        ("helm: {x86_64: {sha256: abc}}", "helm.x86_64: sha256 must"),
        ("helm: {amd64: {url: 'http://a', sha256: abc}}", "uname -m"),
    ] {
        let error = Catalog::with_overrides(catalog).unwrap_err();
        assert!(error.contains(expected), "{catalog}: {error}");
    }
}

#[test]
fn claims_use_cinders_only_zone_and_otherwise_the_zone_of_their_pod() {
    let desired = cluster("flannel", &[("cinder_csi_enabled", "true")]);
    for (zones, zone) in [(vec!["nova"], "nova"), (vec!["az1", "az2"], ""), (vec!["a\"b"], "")] {
        let zones: Vec<String> = zones.into_iter().map(str::to_owned).collect();
        let plan = Catalog::default().plan(&desired, &settings(), PODS, &zones).unwrap();
        assert_eq!(plan.manifest.contains("config ignore-volume-az=true"), !zone.is_empty());
        let values = release(&plan, "cinder-csi").1;
        let classes: Vec<&str> =
            values["storageClass"]["custom"].as_str().unwrap().split("---\n").skip(1).collect();
        assert_eq!(classes.len(), 2);
        for class in classes.into_iter().map(|text| serde_saphyr::from_str::<Value>(text).unwrap()) {
            assert_eq!(
                (&class["parameters"]["availability"], &class["volumeBindingMode"]),
                (&json!(zone), &json!("WaitForFirstConsumer"))
            );
        }
    }
}

#[test]
fn only_add_ons_that_call_the_cloud_need_the_trust() {
    let needs = |label, settings: &Settings| {
        Catalog::default().calls_cloud(&cluster("calico", &[(label, "true")]), settings).unwrap()
    };
    assert_eq!(ALL.map(|(label, _)| needs(label, &settings())), [true, true, true, false, false]);
    assert!(
        !needs("cloud_provider_enabled", &Settings::example()),
        "it is not installed without tenant_projects"
    );
}

#[test]
fn an_external_grpc_autoscaler_needs_an_address_and_no_trust() {
    let desired = DesiredCluster { trust: None, ..cluster("flannel", &[("auto_scaling_enabled", "true")]) };
    let catalog = |address: Option<&str>| Catalog::default().with_external_grpc(address.map(str::to_owned));
    let plan = |address| catalog(address).plan(&desired, &settings(), PODS, &[]).unwrap();
    assert_eq!(release(&plan(Some("api:1")), "autoscaler").1["cloudProvider"], "externalgrpc");
    assert!(
        plan(None).manifest.ends_with("label auto_scaling_enabled needs the setting autoscaler.advertise")
    );
    assert_eq!(catalog(Some("api:1")).calls_cloud(&cluster("flannel", &[ALL[0]]), &settings()), Ok(false));
}

#[test]
fn the_labels_of_the_built_in_catalog_are_declared() {
    for name in DEFAULT.addons.values().flat_map(Addon::labels) {
        assert!(::labels::find(name).is_some(), "{name}");
    }
    for label in ::labels::ALL.iter().filter(|label| label.kind == ::labels::Kind::Tag) {
        assert!(honours(label.name), "no add-on reads {}", label.name);
    }
}
