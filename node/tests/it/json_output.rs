//! With `--json`, commands print JSON and keep their exit statuses. A unit test in `cli` checks that all of
//! them have the flag.

use std::process::Output;

use serde_json::{Value, json};

use crate::{Member, jeroboam, run, said};

fn parse(output: &Output) -> Value {
    serde_json::from_str(&said(output)).unwrap()
}

#[test]
fn offline_commands_print_json() {
    let directory = tempfile::tempdir().unwrap();
    for (command, pointer, expected) in [
        ("pki init", "/directory", json!("pki")),
        ("pki member 1 2", "/1/member", json!(2)),
        ("pki key other.key", "/file", json!("other.key")),
        ("pki show", "/0/file", json!("pki/ca.pem")),
        ("policy list", "/0/source", json!("default")),
        ("policy check cluster:create --role member", "/allowed", json!(true)),
        ("config defaults", "/api.max_page_size/value", json!(1000)),
        (
            "config show --set peer.insecure=true --set keystone.password=p",
            "/keystone.password",
            json!({"value": "…", "source": "--set"}),
        ),
        ("completion bash", "/shell", json!("bash")),
        ("man pages", "/directory", json!("pages")),
    ] {
        let output = jeroboam(&command.split(' ').collect::<Vec<_>>())
            .arg("--json")
            .current_dir(directory.path())
            .output()
            .unwrap();
        assert_eq!(parse(&output).pointer(pointer), Some(&expected), "{command}");
    }
    assert!(parse(&run(&["policy", "sample", "--json"]))[0]["check"].is_string());
    let denied = run(&["policy", "check", "cluster:create", "--json"]);
    assert_eq!(denied.status.code(), Some(1));
    assert_eq!(
        serde_json::from_slice::<Value>(&denied.stdout).unwrap(),
        json!({"rule": "cluster:create", "allowed": false})
    );
}

#[test]
fn a_server_and_its_commands_print_json() {
    let directory = tempfile::tempdir().unwrap();
    let mut member = Member::new(directory.path());
    let data = format!("--data-dir={}", member.data.display());
    member.program.set_environment("XDG_STATE_HOME", directory.path().to_str());
    let settings = ["--set", "drivers.docker.endpoint=", "--set", "cluster.bootstrap_wait=1ms"];
    member
        .start_only_with(&[&["server", "--dev", "--json", "--log", "error", &data][..], &settings].concat());
    let line = member.stdout_with("\n").lines().next().unwrap().to_owned();
    assert_eq!(serde_json::from_str::<Value>(&line).unwrap()["api"], format!("http://{}", member.address));
    member.status();
    let ask = |member: &Member, command: &str| {
        parse(&member.ask(&command.split(' ').chain(["--json"]).collect::<Vec<_>>()))
    };
    for (command, pointer, expected) in [
        ("member list", "/0/number", json!(1)),
        ("member add", "/member", json!(2)),
        ("member undrain 1", "/draining", json!(false)),
        ("member remove 2", "/request", json!("remove")),
        ("ownership rebalance --dry-run", "/total", json!(0)),
        ("operation list", "", json!([])),
        ("secrets reencrypt", "/failed", json!([])),
        ("upgrade status", "/outdated_members", json!([])),
    ] {
        assert_eq!(ask(&member, command).pointer(pointer), Some(&expected), "{command}");
    }
    assert!(ask(&member, "snapshot")["snapshot"].is_u64());
    assert_eq!(member.stop(), Some(0));
    assert_eq!(ask(&member, "recover")["recovered"], false);
}
