//! Helpers for tests with a small Raft group.

use std::{
    path::Path,
    process::Output,
    time::{Duration, Instant},
};

use crate::{Member, run, said};

/// The flags of a first start that does not listen for an existing group.
pub(crate) const BOOTSTRAP: [&str; 2] = ["--bootstrap", "--set=cluster.bootstrap_wait=1ms"];

#[track_caller]
pub(crate) fn wait_until(description: &str, mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < Duration::from_secs(30), "timed out waiting until {description}");
        std::thread::park_timeout(Duration::from_millis(100));
    }
}

/// Starts two voters. With `tls`, their CA is in `pki`.
pub(crate) fn pair(directory: &Path, tls: bool) -> [Member; 2] {
    let pki = directory.join("pki");
    said(&run(&["pki", "init", "--dir", pki.to_str().unwrap()]));
    let [mut first, mut second] = [1, 2].map(|number: u64| {
        let home = directory.join(number.to_string());
        if tls { Member::secure(&home, &pki, number) } else { Member::new(&home) }
    });
    first.start(&BOOTSTRAP);
    first.status();
    second.start(&["--token", &token(&first)]);
    second.status_with("2 of 2 voters up");
    [first, second]
}

pub(crate) fn token(member: &Member) -> String {
    said(&member.ask(&["member", "add", "--quiet"])).trim().to_owned()
}

/// Copies a stopped member's data directory, and returns the step that puts the copy in its place.
pub(crate) fn copy_data(member: &Member) -> impl FnOnce() + use<> {
    let data = member.data.clone();
    let place = tempfile::tempdir().unwrap();
    assert!(
        std::process::Command::new("cp").arg("-a").args([&data, place.path()]).status().unwrap().success()
    );
    move || {
        std::fs::remove_dir_all(&data).unwrap();
        std::fs::rename(place.path().join("data"), &data).unwrap();
    }
}

pub(crate) fn tls_dir(member: &Member) -> &Path {
    member.tls.as_ref().unwrap()
}

/// Runs a server that is expected to exit by itself. One that does not is killed, and fails the test.
#[track_caller]
pub(crate) fn exit_of(member: &Member, flags: &[&str]) -> Output {
    crate::member::block_on(testkit::process::output(member.command(flags), Duration::from_secs(20))).unwrap()
}
