//! End-to-end tests of the binary: its output, exit statuses and error handling.
#![expect(clippy::unwrap_used, clippy::panic, reason = "tests")]

use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
    os::unix::process::ExitStatusExt as _,
    path::Path,
    process::{Command, Output},
    time::{Duration, Instant},
};

use member::{Member, free_port};
use nix::sys::{
    resource::{Resource, getrlimit, setrlimit},
    signal::Signal,
};

mod adopt;
mod autoscaler;
mod backup;
mod barbican;
mod bootstrap;
mod cloud;
mod compatibility;
mod conditions;
mod dev;
mod diagnostics;
mod discovery;
mod doctor;
mod engine_id;
mod group;
mod input_files;
mod joining;
mod json_output;
mod large_objects;
mod member;
mod monitoring;
mod node_image;
mod packaging;
mod protection;
mod reload;
mod renewal;
mod robustness;
mod secrets;
mod setup;
mod tenant;
mod upgrade;

fn jeroboam(arguments: &[&str]) -> Command {
    member::isolated(member::cli().command(arguments))
}

fn run(arguments: &[&str]) -> Output {
    jeroboam(arguments).output().unwrap()
}

/// The one line on standard error.
fn complaint(output: &Output) -> String {
    let text = String::from_utf8(output.stderr.clone()).unwrap();
    let lines: Vec<&str> = text.lines().filter(|line| line.starts_with("jeroboam: ")).collect();
    assert_eq!(lines.len(), 1, "{text}");
    lines.concat()
}

fn said(output: &Output) -> String {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout.clone()).unwrap()
}

#[test]
fn bad_config_prints_one_line_with_its_location_and_exits_2() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("j.toml");
    std::fs::write(&path, "[peer]\ninsecure = true\n\n[api]\nlisen = \"127.0.0.1:1\"\n").unwrap();
    let output = run(&["server", "--config", path.to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(2));
    assert!(
        complaint(&output).ends_with("j.toml:5: unknown key api.lisen; did you mean api.listen?"),
        "{}",
        complaint(&output)
    );
    let output = run(&["server"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(complaint(&output).contains("peer.tls_dir must name the directory"), "{}", complaint(&output));
}

#[test]
fn empty_directory_needs_bootstrap_or_a_valid_token() {
    let directory = tempfile::tempdir().unwrap();
    let member = Member::new(directory.path());
    let output = member.command(&[]).output().unwrap();
    assert_eq!(output.status.code(), Some(3));
    assert!(
        complaint(&output).contains("holds no member yet: create a new Raft group with --bootstrap"),
        "{}",
        complaint(&output)
    );
    let output = member.command(&["--join", "127.0.0.1:1"]).output().unwrap();
    assert!(complaint(&output).contains("joining needs a token"), "{}", complaint(&output));
    let output = member.command(&["--token", "nonsense"]).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(complaint(&output).contains("not a join token"), "{}", complaint(&output));
}

#[test]
fn missing_member_gives_a_one_line_error() {
    let directory = tempfile::tempdir().unwrap();
    let output = run(&["status", "--data-dir", directory.path().to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(1));
    assert!(complaint(&output).contains("no member is running on"), "{}", complaint(&output));
}

#[test]
fn member_serves_stops_and_restarts() {
    let directory = tempfile::tempdir().unwrap();
    let mut member = Member::new(directory.path());
    member.start(&["--bootstrap"]);
    let status = member.status();
    assert!(status.contains("member 1 leads term") && status.contains("1 of 1 voters up"), "{status}");

    let second = member.command(&[]).output().unwrap();
    assert_eq!(second.status.code(), Some(4), "the port is looked at first: {}", complaint(&second));
    let mut same_directory = Member::new(directory.path());
    same_directory.data.clone_from(&member.data);
    let second = same_directory.command(&[]).output().unwrap();
    assert_eq!(second.status.code(), Some(3));
    assert!(complaint(&second).contains("in use by another process"), "{}", complaint(&second));
    let mut same_port = Member::new(&directory.path().join("other"));
    same_port.peer.clone_from(&member.peer);
    let busy = same_port.command(&["--bootstrap"]).output().unwrap();
    assert_eq!(busy.status.code(), Some(4));
    assert!(
        complaint(&busy).contains("(peer.listen): address already in use by another process"),
        "{}",
        complaint(&busy)
    );

    let token = said(&member.ask(&["member", "add"]));
    assert!(
        token.contains("number 2, valid once and for 60 minutes") && token.contains("--insecure --token "),
        "{token}"
    );
    let map: serde_json::Value =
        serde_json::from_str(&said(&member.ask(&["ownership", "map", "--json"]))).unwrap();
    assert!(map["members"].as_array().unwrap().iter().all(|row| row["member"] == 1), "{map}");
    let refused = member.ask(&["member", "demote", "1"]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(complaint(&refused).contains("last voter"), "{}", complaint(&refused));
    assert!(said(&member.ask(&["snapshot"])).starts_with("snapshot at log index "));
    assert_eq!(member.stop(), Some(0));

    // Bootstrap and join flags are ignored once the directory holds a member.
    member.start(&["--bootstrap"]);
    member.status_with(" -        2       up, queried");
    assert_eq!(member.stop(), Some(0));
}

/// Status line and body of a GET.
fn get(address: &str, path: &str) -> (String, String) {
    let mut stream = TcpStream::connect(address).unwrap();
    write!(stream, "GET {path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head.lines().next().unwrap().to_owned(), body.to_owned())
}

/// Status line and body of a POST of JSON by an administrator.
fn post(address: &str, path: &str, json: &str) -> (String, String) {
    send(address, "POST", path, json)
}

/// Status line and body of an administrator's request.
fn send(address: &str, method: &str, path: &str, json: &str) -> (String, String) {
    let mut stream = TcpStream::connect(address).unwrap();
    let head = format!(
        "{method} {path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\nx-auth-token: secret\r\n"
    );
    write!(stream, "{head}content-type: application/json\r\ncontent-length: {}\r\n\r\n{json}", json.len())
        .unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head.lines().next().unwrap().to_owned(), body.to_owned())
}

/// Repeats a command until its output contains `expected`.
fn until(member: &Member, arguments: &[&str], expected: &str) -> String {
    let began = Instant::now();
    loop {
        let shown = said(&member.ask(arguments));
        if shown.contains(expected) {
            return shown;
        }
        assert!(
            began.elapsed() < Duration::from_secs(30),
            "{arguments:?} never says {expected:?} but: {shown}"
        );
        std::thread::park_timeout(Duration::from_millis(50));
    }
}

/// Runs every operator command against a cluster whose engine is unreachable.
#[test]
fn operator_inspects_and_recovers_failed_operations() {
    let directory = tempfile::tempdir().unwrap();
    let tokens = directory.path().join("tokens.toml");
    std::fs::write(
        &tokens,
        "[[token]]\ntoken = \"secret\"\nproject_id = \"p\"\nuser_id = \"alice\"\nroles = [\"admin\"]\n",
    )
    .unwrap();
    let mut member = Member::new(directory.path());
    let tokens = tokens.display().to_string();
    member.start(&["--bootstrap", "--tokens", &tokens, "--set", "drivers.docker.endpoint=tcp://127.0.0.1:1"]);
    member.status();
    assert_eq!(said(&member.ask(&["operation", "list"])), "no operations\n");
    let nothing = said(&member.ask(&["operation", "orphans"]));
    assert!(
        nothing.starts_with("no leftovers from forced deletions")
            && nothing.contains("could not check: member 1: local"),
        "{nothing}"
    );
    let template = r#"{"name":"t","coe":"swarm","image_id":"local"}"#;
    let began = Instant::now();
    while !post(&member.address, "/v1/baymodels", template).0.contains("201") {
        assert!(began.elapsed() < Duration::from_secs(30));
    }
    let made = post(&member.address, "/v1/bays", r#"{"name":"web","baymodel_id":"t"}"#);
    assert!(made.0.contains("201"), "{made:?}");

    let listed = until(&member, &["operation", "list"], "cannot connect to the Docker Engine");
    assert!(
        listed.contains("cluster.create") && listed.contains("web") && listed.contains("OPEN"),
        "{listed}"
    );
    let id = listed.lines().nth(1).unwrap().split_whitespace().next().unwrap().to_owned();
    let shown = until(&member, &["operation", "show", &id], "broken");
    assert!(
        shown.contains("provision.create") && shown.contains("requested") && shown.contains("alice"),
        "{shown}"
    );

    assert_eq!(
        said(&member.ask(&["operation", "cancel", &id])),
        "cluster.create of cluster web is cancelled\n"
    );
    let status = said(&member.ask(&["status"]));
    assert!(status.contains("CREATE_FAILED") && status.contains("cancelled on request"), "{status}");
    assert!(said(&member.ask(&["operation", "retry", &id])).contains("retrying as operation"));
    let again = complaint(&member.ask(&["operation", "retry", &id]));
    assert!(again.contains("only the latest operation on an object can be retried"), "{again}");
    said(&member.ask(&["operation", "reset-status", "web", "create_complete", "--reason", "it is there"]));
    assert!(said(&member.ask(&["status"])).contains("CREATE_COMPLETE"));
    let all = said(&member.ask(&["operation", "list", "web"]));
    assert_eq!(all.matches("CANCELLED").count(), 2, "{all}");
    let wrong = complaint(&member.ask(&["operation", "reset-status", "web", "FINE", "--reason", "x"]));
    assert!(wrong.contains("must be one of CREATE_COMPLETE"), "{wrong}");
    let unknown = complaint(&member.ask(&["operation", "show", "web"]));
    assert!(unknown.contains("is not an operation ID"), "{unknown}");
    supersede(&member, &id);
    let forced = said(&member.ask(&["operation", "force-delete", "web"]));
    assert!(forced.contains("will be deleted within"), "{forced}");
    let deleting = said(&member.ask(&["operation", "list", "--json"]));
    assert!(deleting.contains("cluster.delete"), "{deleting}");
    assert_eq!(member.stop(), Some(0));
}

/// Resizes the idle cluster `web`, then supersedes that with another resize and with a deletion.
fn supersede(member: &Member, ended: &str) {
    let instead = |id: &str, by: &str| member.ask(&["operation", "supersede", id, by]);
    let successor = |id: &str, by: &str| said(&instead(id, by)).split_whitespace().last().unwrap().to_owned();
    assert!(complaint(&instead(ended, "--delete")).ends_with("this cluster.create is CANCELLED"));
    let patched = send(
        &member.address,
        "PATCH",
        "/v1/clusters/web",
        r#"[{"op":"replace","path":"/node_count","value":2}]"#,
    );
    assert!(patched.0.contains("202"), "{patched:?}");
    let listed = said(&member.ask(&["operation", "list"]));
    let first = listed.lines().nth(1).unwrap().split_whitespace().next().unwrap();
    assert!(complaint(&instead(first, "--node-count=4000000000")).contains("at most"));
    let second = successor(first, "--node-count=5");
    assert!(send(&member.address, "GET", "/v1/clusters/web", "").1.contains(r#""node_count":5"#));
    assert!(complaint(&instead(first, "--delete")).ends_with("is SUPERSEDED"));
    let deletion = successor(&second, "--delete");
    assert!(complaint(&instead(&deletion, "--node-count=1")).contains("can supersede only a resize"));
    assert!(complaint(&instead(&deletion, "--delete")).contains("force-delete"));
}

#[test]
fn a_stop_is_announced_first_and_a_second_signal_ends_it_at_once() {
    let directory = tempfile::tempdir().unwrap();
    let mut member = Member::new(directory.path());
    member.start(&["--bootstrap", "--set", "stop.readiness_delay=60s"]);
    member.status();
    assert_eq!(get(&member.address, "/readyz").0, "HTTP/1.1 200 OK");
    let (status, metrics) = get(&member.address, "/metrics");
    assert_eq!(status, "HTTP/1.1 200 OK");
    assert!(
        metrics.contains("\nraft_is_leader 1\n") && metrics.contains("\nownership_bays{node=\"1\"} 0\n"),
        "{metrics}"
    );
    member.program.ask_to_stop().unwrap();
    let began = Instant::now();
    while get(&member.address, "/readyz").0 == "HTTP/1.1 200 OK" {
        assert!(began.elapsed() < Duration::from_secs(5), "still ready");
    }
    assert!(get(&member.address, "/livez").0.contains("200"));
    assert_eq!(member.stop(), Some(5));
    assert!(began.elapsed() < Duration::from_secs(10));
}

#[test]
fn join_with_another_members_certificate_fails_before_creating_data() {
    let directory = tempfile::tempdir().unwrap();
    let pki = directory.path().join("pki");
    said(&run(&["pki", "init", "--dir", pki.to_str().unwrap()]));
    let mut first = Member::secure(&directory.path().join("1"), &pki, 1);
    first.start(&["--bootstrap"]);
    first.status();
    let token = said(&first.ask(&["member", "add", "--quiet"]));

    let wrong = Member::secure(&directory.path().join("2"), &pki, 3);
    let refused = wrong.command(&["--token", token.trim()]).output().unwrap();
    assert_eq!(refused.status.code(), Some(1));
    assert!(complaint(&refused).contains("`jeroboam pki member 2`"), "{}", complaint(&refused));

    let mut right = Member::secure(&directory.path().join("2"), &pki, 2);
    right.start(&["--token", token.trim()]);
    first.status_with("2 of 2 voters up");
}

#[test]
fn members_join_by_token_and_change_roles_under_tls() {
    let directory = tempfile::tempdir().unwrap();
    let pki = directory.path().join("pki");
    said(&run(&["pki", "init", "--dir", pki.to_str().unwrap()]));
    let mut members: Vec<Member> = Vec::new();
    for number in 1..=3_u64 {
        let mut member = Member::secure(&directory.path().join(number.to_string()), &pki, number);
        match members.first() {
            None => member.start(&["--bootstrap"]),
            Some(first) => {
                let token = said(&first.ask(&["member", "add", "--quiet"]));
                let third = if number == 3 { "cluster.promote=false" } else { "cluster.promote=true" };
                member.start(&["--token", token.trim(), "--set", third]);
            }
        }
        member.status();
        members.push(member);
    }
    let [first, second, third] = members.as_mut_slice() else { panic!("three members") };
    first.status_with("2 of 2 voters up");
    said(&third.ask(&["member", "replace", "2", "3"]));
    let status = third.status_with("2 of 2 voters up");
    assert!(!status.contains("\n2 "), "{status}");
    second.kill();

    said(&third.ask(&["member", "transfer-leader", "3"]));
    first.status_with("member 3 leads term");
    said(&first.ask(&["member", "drain", "1"]));
    third.status_with("up, draining");
    said(&first.ask(&["member", "undrain", "1"]));
    said(&third.ask(&["member", "demote", "1"]));
    third.status_with("1 of 1 voters up");
    said(&third.ask(&["member", "promote", "1"]));
    first.status_with("2 of 2 voters up");
    let refused = first.ask(&["member", "promote", "9"]);
    assert!(complaint(&refused).contains("9 is not a member"), "{}", complaint(&refused));
    assert_eq!(third.stop(), Some(0));
    // One of two voters is no majority: the state can be seen, with its age, and nothing can be changed.
    let status = first.ask(&["status"]);
    let shown = String::from_utf8_lossy(&status.stdout);
    assert!(shown.contains(": cannot write\n") && shown.contains("as member 1 saw it"), "{shown}");
    assert_eq!(status.status.code(), Some(1));

    // The majority is lost for good.
    assert_eq!(first.stop(), Some(0));
    let data = first.data.to_str().unwrap().to_owned();
    let looked = said(&run(&["recover", "--data-dir", &data]));
    assert!(looked.contains("run this again with --yes"), "{looked}");
    let done = said(&run(&["recover", "--data-dir", &data, "--yes"]));
    assert!(done.contains(&format!("connect to it at {}", first.peer)), "{done}");
    let old = first.command(&[]).output().unwrap();
    assert_eq!(old.status.code(), Some(3), "{}", complaint(&old));
    // The printed commands work as they stand.
    let certificate = |instructions: &str| {
        let command =
            instructions.lines().find_map(|line| line.trim().strip_prefix("jeroboam pki ")).unwrap();
        let arguments =
            command.split(' ').map(|word| if word == "PKI" { pki.to_str().unwrap() } else { word });
        Some(said(&run(&["pki"].into_iter().chain(arguments).collect::<Vec<_>>())).trim().into())
    };
    first.tls = certificate(&done);
    first.start(&[]);
    first.status_with("1 of 1 voters up");
    let invitation = said(&first.ask(&["member", "add"]));
    let mut fourth = Member::new(&directory.path().join("4"));
    fourth.tls = certificate(&invitation);
    fourth.start(&[
        "--token",
        invitation.split_whitespace().find(|word| word.starts_with("jeroboam-join-")).unwrap(),
    ]);
    first.status_with("2 of 2 voters up");
    assert_eq!(first.stop(), Some(0));
}

#[test]
fn peer_ca_is_created_shown_and_kept() {
    let directory = tempfile::tempdir().unwrap();
    let dir = directory.path().join("pki").display().to_string();
    said(&run(&["pki", "init", "--dir", &dir]));
    let made = said(&run(&["pki", "member", "1", "2", "--dir", &dir, "--san", "127.0.0.1"]));
    assert_eq!(made, format!("{dir}/member-1\n{dir}/member-2\n"));
    let shown = said(&run(&["pki", "show", &dir]));
    assert!(shown.contains("member-2/member.pem") && shown.contains(", 127.0.0.1"), "{shown}");
    let again = run(&["pki", "init", "--dir", &dir]);
    assert!(complaint(&again).ends_with("nothing was overwritten"), "{}", complaint(&again));
}

#[test]
fn config_manual_parses_and_completions_work() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("all.toml");
    std::fs::write(&path, said(&run(&["config", "defaults"])).replace("insecure = false", "insecure = true"))
        .unwrap();
    let shown =
        said(&run(&["config", "show", "--config", path.to_str().unwrap(), "--set", "raft.heartbeat=40ms"]));
    assert!(shown.contains("heartbeat = \"40ms\"  # --set"), "{shown}");
    for shell in ["bash", "zsh", "fish"] {
        assert!(said(&run(&["completion", shell])).contains("transfer-leader"));
    }
}

/// The audit records in a file once there is one of this kind: their event types and ids.
fn audited(path: &Path, kind: &str) -> Vec<(String, String)> {
    let began = Instant::now();
    loop {
        let text = std::fs::read_to_string(path).unwrap_or_default();
        let records = text.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        let word = |record: &serde_json::Value, name: &str| record[name].as_str().unwrap().to_owned();
        let all: Vec<_> =
            records.map(|record| (word(&record, "event_type"), word(&record, "message_id"))).collect();
        if all.iter().any(|(found, _)| found == kind) {
            return all;
        }
        assert!(began.elapsed() < Duration::from_secs(20), "no {kind} in: {all:?}");
        std::thread::park_timeout(Duration::from_millis(50));
    }
}

#[test]
fn bay_events_and_audit_records_survive_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let tokens = directory.path().join("tokens.toml");
    std::fs::write(
        &tokens,
        "[[token]]\ntoken = \"secret\"\nproject_id = \"p\"\nuser_id = \"alice\"\nroles = [\"member\"]\n",
    )
    .unwrap();
    let audit = directory.path().join("audit.jsonl");
    let file = format!("audit.file={}", audit.display());
    let mut member = Member::new(directory.path());
    // The engine is unreachable: clusters are accepted, and their creation is attempted.
    let engine = format!("drivers.docker.endpoint=unix://{}/engine.sock", directory.path().display());
    let more = ["--tokens", tokens.to_str().unwrap(), "--set", &file, "--set", &engine];
    member.start(&[&more[..], &["--bootstrap"]].concat());
    member.status();
    let (status, model) = post(
        &member.address,
        "/v1/baymodels",
        r#"{"name":"m","coe":"swarm","image_id":"i","keypair_id":"k"}"#,
    );
    assert!(status.contains("201"), "{status} {model}");
    let model =
        serde_json::from_str::<serde_json::Value>(&model).unwrap()["uuid"].as_str().unwrap().to_owned();
    let began = Instant::now();
    while !post(&member.address, "/v1/bays", &format!(r#"{{"name":"web","baymodel_id":"{model}"}}"#))
        .0
        .contains("201")
    {
        assert!(began.elapsed() < Duration::from_secs(20), "the member does not say which drivers it has");
    }

    let told = said(&member.ask(&["events", "web"]));
    assert!(
        told.starts_with("cluster web (")
            && told.contains("alice")
            && told.contains("requests the cluster (req-"),
        "{told}"
    );
    let json = said(&member.ask(&["events", "web", "--json", "--type", "operation.accepted"]));
    assert_eq!(json.lines().count(), 1, "{json}");
    assert!(complaint(&member.ask(&["events", "nothing"])).contains("cluster nothing could not be found"));
    let before = audited(&audit, "magnum.cluster.create");
    assert_eq!(member.stop(), Some(0));

    member.start(&more);
    member.status();
    let (status, _) = post(
        &member.address,
        "/v1/baymodels",
        r#"{"name":"n","coe":"mesos","image_id":"i","keypair_id":"k"}"#,
    );
    assert!(status.contains("201"), "{status}");
    let after = audited(&audit, "magnum.member.start");
    assert!(after.starts_with(&before), "a restart goes on where it was: {before:?} {after:?}");
    let ids: std::collections::BTreeSet<_> = after.iter().map(|(_, id)| id).collect();
    assert_eq!(ids.len(), after.len(), "each id once, because nothing was delivered twice");
    assert!(get(&member.address, "/metrics").1.contains("audit_records_total{sink=\"file\"}"));
    assert_eq!(member.stop(), Some(0));
}

/// The limit that a member has for core dumps, and whether one was written when it crashed.
fn crash(directory: &Path, more: &[&str]) -> (String, bool) {
    std::fs::create_dir_all(directory).unwrap();
    let mut member = Member::new(directory);

    // Where a dump lands, if the system writes files.
    member.launch_through(&["env", "-C", directory.to_str().unwrap()]);
    member.start(&[more, &["--bootstrap"]].concat());
    member.status();

    let limits = std::fs::read_to_string(format!("/proc/{}/limits", member.program.id().unwrap())).unwrap();
    let limit = limits.lines().find_map(|line| line.strip_prefix("Max core file size")).unwrap();
    let limit = limit.split_whitespace().take(2).collect::<Vec<_>>().join(" ");
    member.program.signal(Signal::SIGABRT).unwrap();
    let ended = member.wait();
    assert_eq!(ended.signal(), Some(6), "{ended}");
    (limit, ended.core_dumped())
}

#[test]
fn a_member_that_crashes_leaves_no_core_dump() {
    let directory = tempfile::tempdir().unwrap();
    let (_, most) = getrlimit(Resource::RLIMIT_CORE).unwrap();
    setrlimit(Resource::RLIMIT_CORE, most, most).unwrap();
    assert_eq!(crash(&directory.path().join("off"), &[]), ("0 0".to_owned(), false));
    // Control: with core dumps enabled, a dump is written.
    let (limit, dumped) = crash(&directory.path().join("on"), &["--set", "runtime.core_dumps=true"]);
    if !dumped {
        let line = format!(
            "SKIPPED: this machine writes no core dumps (limit {limit}), so only the limit was looked at\n"
        );
        std::io::stderr().write_all(line.as_bytes()).unwrap();
    }
}

#[test]
fn doctor_reports_problems_and_then_passes() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().display().to_string();
    let common =
        ["doctor", "--data-dir", &data, "--set", "peer.insecure=true", "--set", "drivers.docker.endpoint="];
    let common =
        [&common[..], &["--bootstrap", "--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"]].concat();
    let sick = run(&common);
    let shown = String::from_utf8_lossy(&sick.stdout).into_owned();
    assert_eq!(sick.status.code(), Some(1), "{shown}");
    assert!(complaint(&sick).ends_with("of the checks failed"), "{}", complaint(&sick));
    for words in [
        "FAIL",
        "no authentication is configured",
        "there is no master key",
        "jeroboam pki key FILE creates one",
    ] {
        assert!(shown.contains(words), "{words}: {shown}");
    }
    let key = directory.path().join("key");
    let tokens = directory.path().join("tokens.toml");
    said(&run(&["pki", "key", key.to_str().unwrap()]));
    std::fs::write(&tokens, "").unwrap();
    let more = [format!("secrets.key_file={}", key.display()), format!("api.tokens={}", tokens.display())];
    let well = run(&[&common[..], &["--set", &more[0], "--set", &more[1], "--json"]].concat());
    let findings: Vec<serde_json::Value> = serde_json::from_slice(&well.stdout).unwrap();
    // A busy disk may be a slow one.
    let bad: Vec<_> = findings
        .iter()
        .filter(|finding| finding["verdict"] == "mend" && finding["about"] != "disk")
        .collect();
    assert!(bad.is_empty() && findings.len() > 3, "{findings:?}");
}
