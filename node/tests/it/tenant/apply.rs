//! `jeroboam apply` and `jeroboam export`

mod data;
mod draw;
mod edits;
mod flags;
mod repairs;
mod round_trip;

use std::fs;

use serde_json::json;
use testkit::backend::{Script, cloud};

use super::{DOCKER, Tenant};
use crate::{complaint, said};

const UNCHANGED: &str = "There is nothing to change.\n";
const FILE: &str = "\
templates:
- {name: docker, coe: swarm, driver: local, image_id: none}
- {name: heat, coe: swarm-mode, driver: heat, image_id: IMAGE, docker_volume_size: 1, external_network_id: \
                    public}
clusters:
- name: apps
  cluster_template_id: docker
  containers:
  - {name: web, image: busybox, environment: {KEY: hunter2}, replicas: 1, restart_policy: no}
- name: big
  cluster_template_id: heat
  node_count: 2
  labels: {availability_zone: nova}
  nodegroups:
  - {name: pool, node_count: 1, max_node_count: 1}
";

impl Tenant {
    fn save(&self, text: &str) -> &Self {
        fs::write(self.directory.path().join("f"), text).unwrap();
        self
    }

    #[track_caller]
    fn refuses(&self, file: &str, message: &str) {
        let output = self.save(file).command("apply -f f").output().unwrap();
        let errors = String::from_utf8(output.stderr).unwrap();
        let mistakes =
            errors.lines().filter(|line| line.trim_start_matches("jeroboam: ").starts_with("f:")).count();
        assert!(
            output.status.code() == Some(2) && errors.contains(message) && mistakes == 1,
            "{message}: {errors}"
        );
    }

    /// With the mock backends.
    fn with_settings(settings: &[(&str, &str)]) -> Self {
        Self::new(1, |backend, directory| {
            backend.cloud(cloud::Cloud::add_test_resources);
            fs::write(directory.join("password"), cloud::PASSWORD).unwrap();
            let fill = |value: &str| {
                value
                    .replace("KEYSTONE", &backend.identity())
                    .replace("DIRECTORY", directory.to_str().unwrap())
            };
            let own = settings.iter().map(|(key, value)| ((*key).to_owned(), fill(value)));
            backend.member_settings(directory).unwrap().into_iter().chain(own).collect()
        })
    }

    /// Returns its ID.
    fn add_image(&self) -> String {
        self.backend.cloud(|cloud| cloud.resources.add("images", json!({"name": "image"})))["id"].to_string()
    }
}

#[test]
fn a_mistake_is_found_in_objects_whose_parents_do_not_exist_yet() {
    let tenant = Tenant::with_settings(&[("quota.containers", "2")]);
    let file = FILE.replace("IMAGE", &tenant.add_image());
    let port = "ports: [{container_port: 80, host_port: 80}]";
    for (old, new, message) in [
        ("driver: local", "driver: locla", "f:2: template docker: "),
        ("node_count: 2", "master_count: 3", "cluster big: more than one master"),
        (
            "max_node_count: 1",
            "\n      node_labels: {kubernetes.io/a: b}",
            "nodegroup big/pool: the node label",
        ),
        (
            "replicas: 1",
            "\n      command: echo it's",
            "f:9: container apps/web: command has an unclosed quote",
        ),
        ("replicas: 1", "\n      memory: 1k", "f:9: container apps/web: memory must"),
        ("replicas: 1", "\n      volumes: [{mount_path: a}]", "f:9: container apps/web: "),
        (
            "no}",
            &format!("no, {port}}}\n  - name: b\n    image: b\n    {port}"),
            "f:11: container apps/b: the host port 80/tcp",
        ),
        ("no}", "no}\n  - {name: b, image: b}\n  - {name: c, image: c}", "f:10: container apps/c: "),
        ("swarm, driver: local", "kubernetes, driver: attach", "f:8: container apps/web: "),
    ] {
        tenant.refuses(&file.replace(old, new), message);
    }
    assert_eq!(tenant.json("template list"), json!([]));
}

#[test]
fn a_file_converges_and_a_mistake_prevents_every_change() {
    let tenant = Tenant::with_settings(&[("api.console", "false"), ("api.max_page_size", "2")]);
    let file = FILE.replace("IMAGE", &tenant.add_image());
    let plan = tenant.save(&file).text("apply -f f --plan");
    assert!(
        plan.contains("+ container apps/web\n") && plan.contains("+     environment.KEY: (hidden)\n"),
        "{plan}"
    );
    assert_eq!(tenant.text("apply -f f"), plan.replace("Nothing was changed", "The changes are applied"));
    assert_eq!(tenant.json("container show web")["status"], "Running");
    let grown = file.replace("count: 1", "count: 3").replace("none}", "none, tags: new}");
    for (old, new, message) in [
        ("replicas: 1", "volumes: [{mount_path: '/a:/b'}]", "f:8: container apps/web: mount_path: "),
        ("replicas: 1", "memory: 1k", "f:8: container apps/web: memory must"),
        ("max_node_count: 3", "max_node_count: 2", "f:14: nodegroup big/pool: "),
        ("id: heat", "id: haet", "f:10: cluster big: template \"haet\" is not"),
        ("labels: {availability_zone: nova}", "keypair: k", "f:12: cluster big: keypair cannot be changed"),
        ("nova", "other", "f:12: cluster big: "),
        ("size: 1", "size: 2", "f:3: template heat: the template is in use"),
    ] {
        tenant.refuses(&grown.replace(old, new), message);
    }
    assert!(tenant.json("template show docker")["tags"].is_null());
    assert_eq!(tenant.save(&file).text("apply -f f --prune"), UNCHANGED);
    assert!(
        tenant
            .save(&grown)
            .text("apply -f f")
            .contains("~ nodegroup big/pool\n-     node_count: 1\n+     node_count: 3\n")
    );
    assert_eq!(tenant.text("apply -f f"), UNCHANGED);

    // With the same image, because the replacement of nodes takes half a minute.
    let upgraded = grown.replace("name: heat", "name: next").replace("id: heat", "id: next");
    tenant.refuses(&upgraded.replace("swarm-mode", "mesos"), "f:10: cluster big: ");
    assert!(
        tenant
            .save(&upgraded)
            .text("apply -f f --timeout 2m")
            .contains("+     cluster_template_id: \"next\"\n")
    );
    assert_eq!(
        tenant.json("cluster show big")["cluster_template_id"],
        tenant.json("template show next")["uuid"]
    );
    assert_eq!(tenant.text("apply -f f"), UNCHANGED);

    assert_eq!(tenant.save("clusters: [{name: big}]").text("apply -f f"), UNCHANGED);
    assert_eq!(
        tenant.json("apply -f f --prune")["diff"],
        json!(["- nodegroup big/pool", "#     the data on its nodes' disks is deleted"])
    );
    assert_eq!(
        tenant.save("clusters: [{name: big}, {name: apps}]").json("apply -f f --prune")["diff"][0],
        "- container apps/web"
    );

    tenant.backend.play(Script { stack_failed: 100, ..tenant.backend.script() });
    tenant.save("clusters: [{name: big, node_count: 3}]").fails("apply -f f", 1, "ended as FAILED");
    let unchanged = "clusters: [{name: big, node_count: 2, labels: {availability_zone: nova}}]";
    tenant.save(unchanged).fails("apply -f f", 1, "UPDATE_FAILED");
}

#[test]
fn a_member_and_an_administrator_of_keystone_apply_only_to_their_own_projects() {
    let tenant = Tenant::with_settings(&[
        ("api.tokens", ""),
        ("keystone.auth_url", "KEYSTONE"),
        ("keystone.username", "admin"),
        ("keystone.project_name", "admin"),
        ("keystone.password", cloud::PASSWORD),
    ]);
    let run = |user: &str, line: &str| {
        let login = [
            ("OS_USERNAME", user),
            ("OS_PROJECT_ID", user),
            ("OS_PASSWORD", cloud::PASSWORD),
            ("OS_USER_DOMAIN_ID", "default"),
        ];
        tenant
            .command(line)
            .env_remove("OS_TOKEN")
            .env("OS_AUTH_URL", tenant.backend.identity())
            .envs(login)
            .output()
            .unwrap()
    };
    let file = "templates: [{name: docker, coe: swarm, driver: local, image_id: atomic}]
clusters: [{name: apps, cluster_template_id: docker, containers: [{name: web, image: busybox}]}]";
    tenant.save(file);
    for user in ["demo", "admin"] {
        assert_eq!(said(&run(user, "export")), "version: 2\ntemplates: []\nclusters: []\n");
        assert!(said(&run(user, "apply -f f")).contains("+ container apps/web\n"));
        assert_eq!(said(&run(user, "apply -f f --prune")), UNCHANGED);
    }
    assert_eq!(said(&run("admin", "cluster list")).matches("apps").count(), 2);
    said(&run("demo", &DOCKER.replace("none", "atomic")));
    assert!(
        complaint(&run("demo", "apply -f f"))
            .contains("f:1: template docker: the name \"docker\" is ambiguous")
    );
    tenant.save("templates:\n- name: t\n  coe: swarm-mode\n  image_id: missing\n");
    assert!(complaint(&run("demo", "apply -f f --plan")).contains("f:4: template t: "));
}

#[test]
fn the_plan_counts_each_server_of_a_new_cluster_once() {
    let tenant = Tenant::with_settings(&[
        ("drivers.openstack.auth_url", "KEYSTONE"),
        ("drivers.openstack.user", "demo"),
        ("drivers.openstack.project", "demo"),
        ("drivers.openstack.password_file", "DIRECTORY/password"),
        ("drivers.openstack.api_url", "https://127.0.0.1:1"),
        ("drivers.openstack.api_cidr", "127.0.0.0/8"),
    ]);
    tenant.save(
        "templates:
- {name: t, coe: kubernetes, driver: openstack, image_id: atomic, flavor_id: m, master_flavor_id: m, \
         external_network_id: public}
clusters:
- {name: c, cluster_template_id: t, nodegroups: [{name: a, node_count: 3}, {name: default-worker, \
         node_labels: {a: b}}, {name: b}]}",
    );
    let plan = tenant.text("apply -f f --plan");
    assert_eq!(
        Vec::from_iter(plan.lines().filter_map(|line| line.strip_prefix("#     servers to create: "))),
        ["2", "3", "1"],
        "{plan}"
    );
}
