//! A reload refuses the certificates and keys that a start refuses, and keeps those in use.

use std::{fs, path::Path};

use crate::{Member, complaint, group::*, post, run, said};

fn copy(from: &Path, to: &Path, names: &[&str]) {
    for name in names {
        fs::copy(from.join(name), to.join(name)).unwrap();
    }
}

#[test]
fn a_certificate_that_peers_would_reject_is_refused_by_the_poll_the_command_and_a_restart() {
    const PAIR: [&str; 2] = ["member.pem", "member.key"];
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let [mut first, mut second] = pair(directory.path(), true);
    second.kill();
    second.start(&["--set=peer.tls_reload=50ms"]);
    second.status();
    let own = tls_dir(&second).to_owned();
    let group = fs::read_to_string(path("pki/cluster.id")).unwrap();
    let pki = |arguments: &[&str], dir: &str| {
        said(&run(&[&["pki"], arguments, &["--dir", path(dir).to_str().unwrap()]].concat()))
    };
    for dir in ["good", "short", "other"] {
        fs::create_dir(path(dir)).unwrap();
        copy(&path("pki"), &path(dir), &["ca.pem", "ca.key", "cluster.id"]);
    }
    pki(&["init"], "foreign");
    let good = pki(&["member", "2"], "good");
    let wrong = [
        (pki(&["member", "2", "--valid", "1ms"], "short"), "member.pem expired at"),
        (pki(&["member", "2", "--cluster", group.trim()], "foreign"), "member.pem cannot be verified with"),
        (
            pki(&["member", "2", "--cluster", "00000000-0000-0000-0000-000000000001"], "other"),
            "is for member 2 of Raft group 0000",
        ),
        (tls_dir(&first).display().to_string(), "member.pem is for member 1 of"),
    ];
    for (source, reason) in &wrong {
        copy(Path::new(source.trim()), &own, &PAIR);
        let refused = complaint(&second.ask(&["config", "reload"]));
        assert!(refused.contains(reason) && refused.ends_with("nothing was reloaded"), "{refused}");
        wait_until("the poll refuses it", || {
            second
                .program
                .read_log()
                .lines()
                .any(|line| line.contains(reason) && line.contains("changed files"))
        });
    }
    // New connections still get the right certificate.
    first.kill();
    first.start(&[]);
    first.status_with("2 of 2 voters up");

    second.kill();
    let refused = exit_of(&second, &[]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(
        complaint(&refused).contains("member-2/member.pem is for member 1 of"),
        "{}",
        complaint(&refused)
    );
    copy(Path::new(good.trim()), &own, &PAIR);
    second.start(&[]);
    second.status_with("2 of 2 voters up");
    said(&second.ask(&["config", "reload"]));
}

#[test]
fn a_key_file_without_the_active_key_and_a_configuration_that_cannot_start_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).display().to_string();
    fs::write(
        path("tokens"),
        "[[token]]\ntoken = \"secret\"\nproject_id = \"p\"\nuser_id = \"u\"\nroles = [\"admin\"]\n",
    )
    .unwrap();
    let config = format!(
        "[secrets]\nkey_file = {:?}\nkey_reload = \"50ms\"\n[api]\ntokens = {:?}\n",
        path("key"),
        path("tokens")
    );
    fs::write(path("config"), &config).unwrap();
    for name in ["key", "other"] {
        said(&run(&["pki", "key", &path(name)]));
    }
    let mut member = Member::new(directory.path());

    let engine = format!("--set=drivers.docker.endpoint=unix://{}", path("engine.sock"));
    member.start(&[&BOOTSTRAP[..], &["--config", &path("config"), &engine]].concat());
    member.status();
    assert!(
        post(&member.address, "/v1/baymodels", r#"{"name":"m","coe":"swarm","image_id":"i"}"#)
            .0
            .contains("201")
    );
    wait_until("a cluster is accepted", || {
        post(&member.address, "/v1/bays", r#"{"name":"web","baymodel_id":"m"}"#).0.contains("201")
    });

    let key = fs::read_to_string(path("key")).unwrap();
    let status = said(&member.ask(&["secrets", "status"]));
    fs::copy(path("other"), path("key")).unwrap();
    assert!(complaint(&member.ask(&["config", "reload"])).contains("the stored secrets are encrypted with"));
    wait_until("the poll refuses it", || {
        member.program.read_log().contains("failed to reload changed files")
    });
    assert_eq!(said(&member.ask(&["secrets", "status"])), status);
    fs::write(path("key"), key).unwrap();
    said(&member.ask(&["config", "reload"]));

    fs::write(
        path("config"),
        format!("{config}tls_certificate = {:?}\ntls_key = {:?}\n", path("missing.pem"), path("key")),
    )
    .unwrap();
    assert!(complaint(&member.ask(&["config", "reload"])).contains("missing.pem"));
}

#[test]
fn the_warning_about_the_log_filter_follows_a_reload() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("jeroboam.toml");
    fs::write(&file, "log.filter = 'inof'").unwrap();
    let mut member = Member::new(directory.path());
    member.config = testkit::member::Config::FlagsOver(file.clone());
    member.settings.retain(|key, _| key != "log.filter");
    member.start(&BOOTSTRAP);
    member.status_with("unknown name inof");
    for (filter, is_unknown) in [("info", false), ("info,rfat=debug", true)] {
        fs::write(&file, format!("log.filter = '{filter}'")).unwrap();
        said(&member.ask(&["config", "reload"]));
        assert_eq!(member.status().contains("unknown name"), is_unknown, "{filter}");
    }
}
