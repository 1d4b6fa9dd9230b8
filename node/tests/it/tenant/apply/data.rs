//! Edits of a file whose container has data, on the real Docker Engine.

use crate::tenant::{
    Tenant,
    habits::{SERVER, with_cluster},
    registry::{BUSYBOX, docker},
};

fn file(fields: &str) -> String {
    format!("version: 2\nclusters: [{{name: web, containers: [{{name: db, image: {BUSYBOX:?}, {fields}}}]}}]")
}

fn service(fields: &str) -> String {
    file(&format!("command: {SERVER:?}, health_check: {{command: ls, interval: 1}}, {fields}"))
}

/// Returns the standard error of a command that succeeds.
fn warnings(tenant: &Tenant, line: &str) -> String {
    let output = tenant.command(line).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

fn engine_name(tenant: &Tenant) -> String {
    format!("jeroboam-{}", tenant.json("container show db")["uuid"].as_str().unwrap())
}

#[test]
fn a_dropped_port_is_closed_a_volume_is_added_and_a_lost_one_is_reported() {
    with_cluster(|tenant| {
        tenant.save(&service("volumes: [/data], ports: [80], memory: 64m")).text("apply -f f");
        tenant.text("container exec db touch /data/kept");

        tenant.save(&service("volumes: [/logs, /data]")).text("apply -f f");
        tenant.text("container exec db sh -c 'test -e /data/kept && touch /logs/kept'");
        let name = engine_name(tenant);
        assert_eq!(docker(&["port", &name]).trim(), "");
        assert_eq!(docker(&["inspect", "-f", "{{.HostConfig.Memory}}", &name]).trim(), "0");
        tenant.text("container rollback db");
        tenant.text("container exec db test -e /data/kept -a -e /logs/kept");
        tenant.refuses(&service("volumes: [/logs]"), "its data would be lost");

        let volumes = docker(&["inspect", "-f", "{{range .Mounts}}{{.Name}} {{end}}", &name]);
        tenant.text("container stop db");
        docker(&["rm", &name]);
        docker(&Vec::from_iter(["volume", "rm"].into_iter().chain(volumes.split_whitespace())));
        tenant.until("db", |shown| shown["state"] == "error");
        let said = warnings(tenant.save(&service("volumes: [/data, /logs]")), "apply -f f");
        assert!(said.contains("was gone, and starts empty"), "{said}");

        let plan = tenant.save("clusters: [{name: web}]").text("apply -f f --prune --plan");
        assert!(
            plan.contains("volume \"/logs\" is deleted") && plan.contains("its image declares"),
            "{plan}"
        );
    });
}

#[test]
fn a_replica_has_its_stop_timeout_and_a_kill_is_reported() {
    with_cluster(|tenant| {
        let slow = |seconds: u32, version: u32| {
            file(&format!(
                "command: [sh, -c, 'trap \"sleep 3; touch /data/clean-{version}; exit\" TERM; sleep 600 & wait'], \
                 health_check: {{command: ls, interval: 1}}, volumes: [/data], stop_timeout: {seconds}"
            ))
        };
        tenant.save(&slow(1, 1)).text("apply -f f");
        assert!(warnings(tenant.save(&slow(20, 2)), "apply -f f").contains("was killed"));
        assert!(!warnings(tenant.save(&slow(1, 3)), "apply -f f").contains("was killed"));
        assert_eq!(tenant.text("container exec db ls /data"), "clean-2\n");
        assert!(warnings(tenant, "container stop db").contains("was killed"));
    });
}

#[test]
fn a_service_that_nobody_has_stopped_is_started_and_one_that_ends_fails() {
    with_cluster(|tenant| {
        let flags = "--health-cmd ls --health-interval 1s";
        tenant.text(&format!("container create --cluster web --name db {flags} {BUSYBOX} {SERVER}"));
        let partial = "clusters: [{name: web, containers: [{name: db}]}]";
        tenant.save(partial).text("apply -f f");
        tenant.text("container exec db true");

        docker(&["stop", &engine_name(tenant)]);
        tenant.until("db", |shown| shown["problem"].is_object());
        tenant.text("apply -f f");
        tenant.text("container exec db true");

        tenant.text("container stop db");
        assert!(warnings(tenant, "apply -f f").contains("is stopped, and is left so"));

        tenant.text("container rm db");
        let daemon = file("command: httpd -p 80, ports: [80], health_check: {command: ls, interval: 1}");
        tenant.save(&daemon).fails("apply -f f", 1, "has ended");
    });
}

#[test]
fn the_plan_says_that_a_finished_job_runs_again() {
    with_cluster(|tenant| {
        tenant.text(&format!("container run --cluster web --name db --wait {BUSYBOX} echo one"));
        tenant.until("db", |shown| shown["state"] == "stopped");
        assert_eq!(tenant.save(&file("command: echo one")).text("apply -f f"), super::UNCHANGED);
        assert!(tenant.save(&file("command: echo two")).text("apply -f f --plan").contains("runs again"));
    });
}
