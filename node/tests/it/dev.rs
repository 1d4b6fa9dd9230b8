//! `jeroboam server --dev`

use std::{
    path::Path,
    process::{Command, Output},
};

use testkit::backend::Backend;

use crate::{Member, complaint, jeroboam, member::block_on, said};

/// Starts a development server with `temporary` as its TMPDIR and `home` as its HOME, and returns it with its
/// banner.
fn start(temporary: &Path, home: &Path, engine: &str, more: &[&str]) -> (Member, String) {
    let mut member = Member::new(temporary);
    let engine = format!("drivers.docker.endpoint={engine}");
    for (name, value) in [("TMPDIR", temporary.to_str()), ("HOME", home.to_str()), ("XDG_STATE_HOME", None)] {
        member.program.set_environment(name, value);
    }
    member.start_only_with(&[&["server", "--dev", "--log", "error", "--set", &engine], more].concat());
    let banner = member.stdout_with("cluster delete");
    (member, banner)
}

fn shell(home: &Path, script: &str) -> Output {
    let programs = Path::new(env!("CARGO_BIN_EXE_jeroboam")).parent().unwrap();
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    Command::new("bash")
        .args(["-ec", script])
        .env_clear()
        .env("PATH", path)
        .env("HOME", home)
        .output()
        .unwrap()
}

#[test]
fn the_printed_commands_work_and_nothing_is_left_behind() {
    let [temporary, home] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let engine = block_on(Backend::start_cloud()).unwrap();
    let (mut server, banner) = start(temporary.path(), home.path(), &engine.endpoint(), &[]);
    // The mock engine has neither logs nor nodes; the quickstart's test and `tenant::kind` use a real one.
    let commands = Vec::from_iter(
        banner
            .split_once("For Kubernetes")
            .unwrap()
            .0
            .lines()
            .filter(|line| line.starts_with("  jeroboam ") && !line.contains(" logs ")),
    );
    let output = said(&shell(home.path(), &commands.join("\n")));
    for expected in
        ["cluster.create succeeded", "hello is started", "1 of 1 voters up", "cluster.delete succeeded"]
    {
        assert!(output.contains(expected), "{output}");
    }
    assert!(banner.contains("/console") && !server.program.read_log().contains("warning"), "{banner}");
    assert_eq!(crate::send(&server.address, "GET", "/v1/bays", "").0, "HTTP/1.1 401 Unauthorized");
    assert_eq!(server.stop(), Some(0));
    assert_eq!(
        [temporary.path(), &home.path().join(".local/state/jeroboam/dev")]
            .map(|path| path.read_dir().unwrap().count()),
        [0, 0]
    );
}

#[test]
fn a_missing_docker_is_reported_at_the_start_and_refuses_a_creation() {
    let home = tempfile::tempdir().unwrap();
    let (server, _) =
        start(home.path(), home.path(), &format!("unix://{}/absent.sock", home.path().display()), &[]);
    assert!(
        server.program.read_log().contains("warning: no cluster can be created without Docker at unix://")
    );
    let refusal =
        complaint(&shell(home.path(), "jeroboam cluster create web -t local-docker --wait --timeout 1m"));
    assert!(refusal.contains("without Docker at unix://") && refusal.ends_with("(HTTP 409)"), "{refusal}");
    assert_eq!(said(&shell(home.path(), "jeroboam cluster list --json")), "[]\n");
}

#[test]
fn a_named_data_directory_keeps_objects_and_token() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let data = home.join("my data");
    let engine = "tcp://127.0.0.1:1";
    let arguments = ["--data-dir", data.to_str().unwrap()];
    let (mut server, first) = start(home, home, engine, &arguments);
    said(&shell(home, "jeroboam template update local-docker name=renamed"));
    assert_eq!(server.stop(), Some(0));

    let (_server, second) = start(home, home, engine, &arguments);
    let token = |banner: &str| banner.lines().find(|line| line.contains("Token:")).unwrap().to_owned();
    assert_eq!(token(&first), token(&second));
    let templates = said(&shell(home, "jeroboam template list"));
    assert!(templates.contains("renamed") && !templates.contains("local-docker"), "{templates}");
    said(&shell(home, second.lines().find(|line| line.contains("jeroboam status")).unwrap()));
}

#[test]
fn commands_never_guess_among_servers_and_send_no_token_to_the_port_of_a_killed_one() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let data = home.join("first");
    let engine = "tcp://127.0.0.1:1";
    let (mut first, _) = start(home, home, engine, &["--data-dir", data.to_str().unwrap()]);
    let (mut second, _) = start(home, home, engine, &[]);
    let refusal = |script: &str| complaint(&shell(home, script));
    assert!(refusal("jeroboam template list").contains("several development servers"));
    said(&shell(home, "jeroboam template delete local-docker --data-dir ~/first"));
    said(&shell(home, &format!("jeroboam template show local-docker --url http://{}/v1/", second.address)));
    assert!(refusal("jeroboam template list --url http://127.0.0.1:1").contains("no login for --url"));
    assert!(refusal("jeroboam template list --data-dir ~").contains("no development server is running on"));
    second.kill();
    assert!(refusal("jeroboam template show local-docker").contains("could not be found"));
    first.kill();
    assert!(refusal("jeroboam template list").contains("no login and no development server"));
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
        let output =
            jeroboam(&["server", "--dev"]).args(arguments).env("TMPDIR", temporary.path()).output().unwrap();
        assert!(complaint(&output).contains(message), "{}", complaint(&output));
        assert_eq!(output.status.code(), Some(status), "{arguments:?}");
    }
    assert_eq!(temporary.path().read_dir().unwrap().count(), 1);
}
