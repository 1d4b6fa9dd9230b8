//! `jeroboam doctor` agrees with the server and with its clients.

use std::{
    fs,
    path::{Path, PathBuf},
    time::SystemTime,
};

use serde_json::Value;

use crate::{Member, complaint, group::*, jeroboam, run, said};

/// Runs doctor for a member with TLS, and returns what the checks of the member and its start found with this
/// verdict.
fn findings(member: &Member, flags: &[&str], verdict: &str) -> Vec<String> {
    let mut doctor = jeroboam(&[
        "doctor",
        "--json",
        "--set=drivers.docker.endpoint=",
        "--data-dir",
        member.data.to_str().unwrap(),
    ]);
    let tls = tls_dir(member).display().to_string();
    let settings = [("api.listen", &member.address), ("peer.listen", &member.peer), ("peer.tls_dir", &tls)];
    doctor.args(settings.map(|(key, value)| format!("--set={key}={value}"))).args(flags);
    let output = doctor.output().unwrap();
    let all: Vec<Value> = serde_json::from_slice(&output.stdout).unwrap();
    let chosen = |finding: &&Value| {
        finding["verdict"] == verdict && (finding["about"] == "member" || finding["about"] == "start")
    };
    all.iter().filter(chosen).map(|finding| finding["found"].as_str().unwrap().to_owned()).collect()
}

/// Returns every path under a directory with its modification time.
fn tree(directory: &Path) -> Vec<(PathBuf, SystemTime)> {
    let paths = fs::read_dir(directory).into_iter().flatten().map(|entry| entry.unwrap().path());
    let mut all: Vec<_> =
        paths.flat_map(|path| tree(&path).into_iter().chain([(path.clone(), modified(&path))])).collect();
    all.sort();
    all
}

fn modified(path: &Path) -> SystemTime {
    path.metadata().unwrap().modified().unwrap()
}

/// Checks that doctor changes nothing, and fails with the message with which the server then refuses to
/// start.
#[track_caller]
fn both_refuse(member: &Member, flags: &[&str], reason: &str) {
    let before = tree(&member.data);
    let failures = findings(member, flags, "mend");
    assert_eq!(tree(&member.data), before);
    let refusal = complaint(&exit_of(member, flags));
    assert!(refusal.contains(reason), "{refusal}");
    assert_eq!(failures, [refusal.trim_start_matches("jeroboam: ")]);
}

#[test]
fn a_lost_quorum_fails_and_a_stopped_member_passes() {
    let directory = tempfile::tempdir().unwrap();
    let [first, mut second] = pair(directory.path(), true);
    wait_until("all is well", || {
        findings(&first, &[], "good") == ["member 1 serves requests, and all voters respond"]
    });
    second.kill();
    wait_until("doctor fails", || {
        findings(&first, &[], "mend").concat().starts_with("member 1 cannot write: ")
    });
    let before = tree(&second.data);
    assert!(findings(&second, &[], "good").concat().starts_with("the member will restart as member 2 of"));
    assert_eq!(tree(&second.data), before);
}

#[test]
fn every_refusal_to_start_fails() {
    let directory = tempfile::tempdir().unwrap();
    let pki = directory.path().join("pki");
    let backup = directory.path().join("saved.backup");
    let [mut first, mut second] = pair(directory.path(), true);
    let token = token(&first);
    let new = Member::secure(&directory.path().join("4"), &pki, 4);
    both_refuse(&new, &[], "holds no member yet");
    both_refuse(&new, &["--token", &token], "the join token is for member 3");
    both_refuse(&new, &["--bootstrap"], "is only for member 1");
    both_refuse(&new, &["--token", "nonsense"], "not a join token");
    said(&first.ask(&["backup", "save", backup.to_str().unwrap()]));
    assert_eq!(second.stop(), Some(0));
    first.kill();

    both_refuse(&second, &["--set=api.policy=/nonexistent/policy.yaml"], "api.policy");
    let taken = std::net::TcpListener::bind(&second.peer).unwrap();
    both_refuse(&second, &[], "already in use");
    drop(taken);
    storage::Store::open_in(&second.data, storage::Expect::default())
        .unwrap()
        .directory
        .fence("a test says so")
        .unwrap();
    both_refuse(&second, &[], "a test says so");
    fs::remove_file(second.data.join("IDENTITY")).unwrap();
    both_refuse(&second, &[], "IDENTITY is missing");

    fs::remove_dir_all(&first.data).unwrap();
    both_refuse(&first, &["--bootstrap"], "would create a second group");
    said(&run(&["backup", "restore", backup.to_str().unwrap(), "--data-dir", first.data.to_str().unwrap()]));
    both_refuse(&first, &[], "install a certificate for the new ID");
}
