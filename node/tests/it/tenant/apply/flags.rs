//! A file gets the checks of the flags, and has variables for its secrets.

use serde_json::{Value, json};

use super::{super::DOCKER, Tenant, UNCHANGED};
use crate::said;

/// Values at and beyond the limits of each kind of setting.
const VALUES: [&str; 30] = [
    "",
    " ",
    "0",
    "1",
    "-1",
    "1.5",
    "33",
    "101",
    "301",
    "65536",
    "99999999999",
    "1k",
    "64m",
    "1t",
    "500ms",
    "2s",
    "2d",
    "x",
    "a b",
    "a:b:c",
    "é",
    "a\nb",
    "'",
    "/data",
    "data",
    "/srv/data:/data",
    "./a:/b",
    "80:80:80",
    "80/sctp",
    "never",
];

/// A container's flags, each with the fields that it stands for. `%` is the value.
const SETTINGS: [(&str, &str); 16] = [
    ("--memory", r#"{"memory": %}"#),
    ("--cpus", r#"{"cpus": %}"#),
    ("--user", r#"{"user": %}"#),
    ("--restart", r#"{"restart_policy": %}"#),
    ("--replicas", r#"{"replicas": %}"#),
    ("--stop-timeout", r#"{"stop_timeout": %}"#),
    ("--publish", r#"{"ports": [%]}"#),
    ("--publish", r#"{"ports": [{"container_port": %}]}"#),
    ("--volume", r#"{"volumes": [%]}"#),
    ("--volume", r#"{"volumes": [{"mount_path": %}]}"#),
    ("--name", r#"{"name": %}"#),
    ("--health-cmd", r#"{"health_check": {"command": %}}"#),
    ("--health-cmd=a --health-interval", r#"{"health_check": {"command": "a", "interval": %}}"#),
    ("--health-cmd=a --health-timeout", r#"{"health_check": {"command": "a", "timeout": %}}"#),
    ("--health-cmd=a --health-retries", r#"{"health_check": {"command": "a", "retries": %}}"#),
    ("--health-cmd=a --health-start-period", r#"{"health_check": {"command": "a", "start_period": %}}"#),
];

fn with_cluster() -> Tenant {
    let tenant = Tenant::with_settings(&[]);
    tenant.text(DOCKER);
    tenant.text("cluster create apps -t docker --wait");
    tenant
}

/// Returns the containers that no plan refuses. They share one file, in which each has a line.
fn accepted(tenant: &Tenant, mut containers: Vec<Value>) -> Vec<Value> {
    while !containers.is_empty() {
        let lines = String::from_iter(containers.iter().map(|container| format!("  - {container}\n")));
        tenant.save(&format!("clusters:\n- name: apps\n  containers:\n{lines}"));
        let plan = tenant.command("apply -f f --plan").output().unwrap();
        if plan.status.code() != Some(2) {
            break;
        }
        let errors = String::from_utf8(plan.stderr).unwrap();
        let mistakes = Vec::from_iter(errors.lines().filter(|line| !line.contains("warning: ")));
        let is_refused =
            |line: usize| mistakes.iter().any(|mistake| mistake.contains(&format!("f:{line}: ")));
        let count = containers.len();
        let mut lines = 4..;
        containers.retain(|_| !is_refused(lines.next().unwrap()));
        assert!(containers.len() < count, "{errors}");
    }
    containers
}

#[test]
fn a_value_that_a_flag_refuses_is_refused_in_a_file_before_the_first_change() {
    let tenant = with_cluster();
    for (flag, fields) in SETTINGS {
        let mut refused = Vec::new();
        for (number, text) in VALUES.into_iter().enumerate() {
            // A file's plain number is a time in seconds, where a flag needs the unit.
            let is_time = ["interval", "timeout", "period"].iter().any(|word| flag.ends_with(word));
            let unit = if is_time && text.parse::<i64>().is_ok() { "s" } else { "" };
            let quoted = shlex::try_quote(text).unwrap();
            let line = format!("container create --cluster apps {flag}={quoted}{unit} busybox");
            if tenant.command(&line).output().unwrap().status.success() {
                continue;
            }
            let value = text.parse::<i64>().map_or(json!(text), Value::from);
            let mut container = json!({"name": format!("c{number}"), "image": "busybox"});
            let fields: Value = serde_json::from_str(&fields.replace('%', &value.to_string())).unwrap();
            container.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
            refused.push(container);
        }
        assert!(!refused.is_empty(), "{flag}");
        assert_eq!(accepted(&tenant, refused), [] as [Value; 0], "{flag}");
    }
}

#[test]
fn a_secret_comes_from_the_shell_or_an_env_file_and_is_never_shown() {
    let tenant = with_cluster();
    std::fs::write(tenant.directory.path().join("db.env"), "USER=alice\nPASSWORD=overridden\n").unwrap();
    let file = "clusters: [{name: apps, containers: [{name: db, image: db, env_file: db.env, environment: \
                {PASSWORD: '${DB_PASSWORD}', TEXT: '$${DB_PASSWORD}'}}]}]";
    let run = |line: &str| tenant.command(line).env("DB_PASSWORD", "hunter2").output().unwrap();

    tenant.save(
        "version: 2\nclusters: [{name: apps, containers: [{name: db, image: db, environment: {A: a$$b}}]}]",
    );
    assert!(String::from_utf8_lossy(&run("apply -f f --plan").stderr).contains("A keeps both signs of $$"));
    tenant.save(file);
    assert!(String::from_utf8_lossy(&run("apply -f f --plan").stderr).contains("PASSWORD is taken as it is"));
    tenant.refuses(&format!("version: 2\n{file}"), "needs the variable DB_PASSWORD");
    assert!(!format!("{:?}", run("apply -f f")).contains("hunter2"));
    assert_eq!(
        tenant.json("container show db")["environment"],
        json!({"USER": "alice", "PASSWORD": "hunter2", "TEXT": "${DB_PASSWORD}"})
    );
    assert_eq!(said(&run("apply -f f")), UNCHANGED);
    assert_eq!(tenant.save(&tenant.text("export")).text("apply -f f"), UNCHANGED);
}

#[test]
fn a_file_with_too_many_changes_is_to_be_split() {
    let containers =
        Vec::from_iter((0..1200).map(|number| json!({"name": format!("c{number}"), "image": "a"})));
    let file = json!({"clusters": [{"name": "apps", "containers": containers}]});
    with_cluster().refuses(&file.to_string(), "split the file");
}
