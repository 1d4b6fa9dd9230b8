//! `jeroboam apply` and `jeroboam export`

use std::fs;

use proptest::{
    collection::btree_map,
    prelude::*,
    test_runner::{Config, RngAlgorithm, TestRng, TestRunner},
};
use serde_json::json;
use testkit::backend::Script;

use super::{DOCKER, TOKENS, Tenant};
use crate::said;

const UNCHANGED: &str = "There is nothing to change.\n";
const FILE: &str = "\
templates:
- {name: docker, coe: swarm, driver: local, image_id: none}
- {name: heat, coe: swarm-mode, driver: heat, image_id: IMAGE, docker_volume_size: 1, external_network_id: public, labels: {a: b}}
clusters:
- name: apps
  cluster_template_id: docker
  containers:
  - {name: web, image: busybox, environment: {KEY: hunter2}, replicas: 1, restart_policy: no}
- name: big
  cluster_template_id: heat
  node_count: 2
  labels: {c: d}
  nodegroups:
  - {name: pool, node_count: 1, max_node_count: 1}
";

impl Tenant {
    fn save(&self, text: &str) -> &Self {
        fs::write(self.directory.path().join("f"), text).unwrap();
        self
    }

    /// Returns the tenant and the file.
    fn with_applied_file() -> (Self, String) {
        let tenant = Self::with_mocks(1);
        let image = tenant.backend.cloud(|cloud| cloud.resources.add("images", json!({"name": "image"})))["id"].take();
        let file = FILE.replace("IMAGE", &image.to_string());
        let plan = tenant.save(&file).text("apply -f f --plan");
        assert!(plan.contains("+ container apps/web\n") && plan.contains("+     environment.KEY: (hidden)\n"), "{plan}");
        assert_eq!(tenant.json("template list"), json!([]));
        assert_eq!(tenant.text("apply -f f"), plan.replace("Nothing was changed", "The changes are applied"));
        (tenant, file)
    }
}

#[test]
fn a_file_converges_and_a_mistake_prevents_every_change() {
    let (tenant, file) = Tenant::with_applied_file();
    assert_eq!(tenant.json("container show web")["status"], "Running");
    let grown = file.replace("count: 1", "count: 3").replace("none}", "none, tags: new}");
    for (old, new, message) in [
        ("replicas: 1", "volumes: [{mount_path: /a}]", "f:8: container apps/web: volumes cannot be changed"),
        ("replicas: 1", "memory: 1k", "f:8: container apps/web: memory must"),
        ("id: heat", "id: haet", "f:10: cluster big: template \"haet\" is not"),
        ("labels: {c: d}", "keypair: k", "f:12: cluster big: keypair cannot be changed"),
        ("{c: d}", "{c: e}", "f:12: cluster big: "),
        ("{a: b}", "{a: c}", "f:3: template heat: labels cannot be changed while"),
    ] {
        tenant.save(&grown.replace(old, new)).fails("apply -f f", 2, message);
    }
    assert!(tenant.json("template show docker")["tags"].is_null());
    assert_eq!(tenant.save(&file).text("apply -f f --prune"), UNCHANGED);
    assert!(tenant.save(&grown).text("apply -f f").contains("~ nodegroup big/pool\n-     node_count: 1\n+     node_count: 3\n"));
    assert_eq!(tenant.text("apply -f f"), UNCHANGED);

    assert_eq!(tenant.save("clusters: [{name: big}]").text("apply -f f"), UNCHANGED);
    assert_eq!(tenant.json("apply -f f --prune")["diff"], json!(["- nodegroup big/pool"]));
    assert_eq!(tenant.save("clusters: [{name: big}, {name: apps}]").json("apply -f f --prune")["diff"], json!(["- container apps/web"]));

    tenant.backend.play(Script { stack_failed: 100, ..tenant.backend.script() });
    tenant.save("clusters: [{name: big, node_count: 3}]").fails("apply -f f", 1, "ended as FAILED");
    tenant.save("clusters: [{name: big}]").fails("apply -f f", 1, "UPDATE_FAILED");
}

#[test]
fn an_export_plans_no_change() {
    let (tenant, _) = Tenant::with_applied_file();
    let text = "1\\.30|no|null|007|[ -~é“😀]{1,12}";
    let inputs = ("[a-z]{8}", text, btree_map("[A-Z]{1,3}", text, 0..4), 1..3u32, any::<bool>());
    let config = Config { cases: 2, max_shrink_iters: 0, failure_persistence: None, ..Config::default() };
    let outcome = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha)).run(&inputs, |input| {
        let (name, text, pairs, count, flag) = input;
        let template = json!({"name": name, "coe": "swarm", "driver": "local", "image_id": "none", "tags": text, "labels": pairs});
        let container = json!({
            "name": name, "image": "busybox", "environment": pairs, "ports": [{"container_port": count}], "memory": "64M", "cpus": "0.50",
            "restart_policy": if flag { "unless-stopped" } else { "on-failure" }, "registry": {"username": name, "password": text},
        });
        let group = json!({"name": name, "node_count": count, "labels": pairs, "merge_labels": flag});
        let cluster =
            json!({"name": name, "cluster_template_id": name, "labels": {"x": text}, "merge_labels": flag, "containers": [container]});
        tenant.save(&json!({"templates": [template], "clusters": [cluster, {"name": "big", "nodegroups": [group]}]}).to_string());
        tenant.text("apply -f f");
        assert_eq!(tenant.text("apply -f f"), UNCHANGED);
        for export in ["export", "export --json"].map(|line| tenant.text(line)) {
            assert!(export.matches(&name).count() >= 6, "{export}");
            let input = fs::File::open(tenant.save(&export).directory.path().join("f")).unwrap();
            assert_eq!(said(&tenant.command("apply -f - --plan --prune").stdin(input).output().unwrap()), UNCHANGED, "{export}");
        }
        Ok(())
    });
    outcome.unwrap();
}

#[test]
fn an_administrator_applies_only_to_the_own_project() {
    let tenant = Tenant::new(1, |backend, directory| {
        let admin = TOKENS.replace("secret", "root").replace("demo", "ops").replace("member", "admin");
        fs::write(directory.join("api.tokens"), admin + TOKENS).unwrap();
        backend.member_settings(directory).unwrap().into_iter().collect()
    });
    tenant.text(DOCKER);
    tenant.text("cluster create apps -t docker");
    let admin = |line: &str| said(&tenant.command(line).env("OS_TOKEN", "root").output().unwrap());
    assert!(admin("cluster list").contains("apps"));
    assert_eq!(admin("export"), "templates: []\nclusters: []\n");
    tenant.save(&tenant.text("export apps"));
    let plan = admin("apply -f f --plan");
    assert!(plan.contains("+ template docker\n") && plan.contains("+ cluster apps\n"), "{plan}");
    tenant.text(DOCKER);
    tenant.fails("apply -f f --plan", 2, "f:2: template docker: the name \"docker\" is ambiguous");
}
