//! `jeroboam server --dev`

use std::{path::Path, process::Command};

use crate::{Member, complaint, jeroboam, said};

/// Starts a development server with `temporary` as its TMPDIR, and returns it with its banner.
fn start(temporary: &Path, more: &[&str]) -> (Member, String) {
    let mut member = Member::new(temporary);

    // An engine that does not exist: the bay is accepted, and nothing is created on this machine.
    let engine = format!("drivers.docker.endpoint=unix://{}/absent.sock", temporary.display());
    member.program.set_environment("TMPDIR", temporary.to_str());
    member.start_only_with(&[&["server", "--dev", "--log", "error", "--set", &engine], more].concat());
    let banner = member.stdout_with("-X DELETE");
    (member, banner)
}

/// Runs the banner's suggestions that contain `filter` in a shell.
fn try_suggestions(banner: &str, filter: &str) -> String {
    let suggestions = banner.lines().map(str::trim).skip_while(|line| !line.starts_with("api()"));
    let script: Vec<&str> = suggestions.filter(|line| line.starts_with("api()") || line.contains(filter)).collect();
    let programs = Path::new(env!("CARGO_BIN_EXE_jeroboam")).parent().unwrap();
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    said(&Command::new("bash").args(["-ec", &script.join("\n")]).env_clear().env("PATH", path).output().unwrap())
}

#[test]
fn the_printed_requests_work_and_nothing_is_left_behind() {
    let temporary = tempfile::tempdir().unwrap();
    let (mut server, banner) = start(temporary.path(), &[]);
    let output = try_suggestions(&banner, "");
    assert!(!output.contains("\"errors\"") && output.contains("CREATE_IN_PROGRESS") && output.contains("1 of 1 voters up"), "{output}");
    assert_eq!(crate::send(&server.address, "GET", "/v1/bays", "").0, "HTTP/1.1 401 Unauthorized");
    assert_eq!(server.stop(), Some(0));
    assert_eq!(temporary.path().read_dir().unwrap().count(), 0);
}

#[test]
fn a_named_data_directory_keeps_objects_and_token() {
    let temporary = tempfile::tempdir().unwrap();
    let data = temporary.path().join("my data");
    let arguments = ["--data-dir", data.to_str().unwrap()];
    let (mut server, first) = start(temporary.path(), &arguments);
    try_suggestions(&first, "api baymodels");
    assert_eq!(server.stop(), Some(0));

    let (_server, second) = start(temporary.path(), &arguments);
    let token = |banner: &str| banner.lines().find(|line| line.contains("Token:")).unwrap().to_owned();
    assert_eq!(token(&first), token(&second));
    assert!(try_suggestions(&second, "api bays -d").contains("CREATE_IN_PROGRESS"), "the template is still there");
    assert!(try_suggestions(&second, "jeroboam status").contains("1 cluster"));
}

#[test]
fn conflicting_settings_and_foreign_directories_are_refused() {
    let temporary = tempfile::tempdir().unwrap();
    std::fs::write(temporary.path().join("IDENTITY"), "a real member").unwrap();
    let cases: [(&[&str], i32, &str); 5] = [
        (&["--listen", "0.0.0.0:9511"], 2, "api.listen: --dev listens on loopback only"),
        (&["--peer-listen", "[::]:9512"], 2, "peer.listen: --dev listens on loopback only"),
        (&["--tokens", "tokens.toml"], 2, "--tokens: api.tokens cannot be used with --dev"),
        (&["--token", "x"], 2, "cluster.token cannot be used with --dev"),
        (&["--data-dir", temporary.path().to_str().unwrap()], 3, "was not created by --dev"),
    ];
    for (arguments, status, message) in cases {
        let output = jeroboam(&["server", "--dev"]).args(arguments).env("TMPDIR", temporary.path()).output().unwrap();
        assert!(complaint(&output).contains(message), "{}", complaint(&output));
        assert_eq!(output.status.code(), Some(status), "{arguments:?}");
    }
    assert_eq!(temporary.path().read_dir().unwrap().count(), 1);
}
