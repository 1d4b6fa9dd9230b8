//! `jeroboam pki renew`

use std::{fs, path::Path, time::Duration};

use certificates::{CertificateAuthority, Request};
use raft::platform::{OsWallClock, WallClock as _};
use serde_json::Value;

use crate::{
    complaint,
    group::{pair, tls_dir, wait_until},
    run, said,
};

/// Returns the names of the files that were renewed, relative to `root`.
fn renew(root: &Path, flags: &[&str]) -> Vec<String> {
    let pki = root.join("pki");
    let output = run(&[&["pki", "renew", "--json", "--dir", pki.to_str().unwrap()], flags].concat());
    let rows: Vec<Value> = serde_json::from_str(&said(&output)).unwrap();
    let renewed = rows.iter().filter(|row| row["renewed"] == true).map(|row| row["file"].as_str().unwrap());
    renewed.map(|file| Path::new(file).strip_prefix(root).unwrap().display().to_string()).collect()
}

fn verifies(ca: &Path, certificate: &Path) -> bool {
    let mut openssl = std::process::Command::new("openssl");
    openssl.args(["verify", "-CAfile"]).args([ca, certificate]).output().unwrap().status.success()
}

#[test]
fn a_group_whose_certificates_and_ca_have_expired_is_told_so_and_works_again_after_one_renewal() {
    let directory = tempfile::tempdir().unwrap();
    let [mut first, mut second] = pair(directory.path(), true);
    assert_eq!(renew(directory.path(), &[]), [""; 0]);
    let key = fs::read(tls_dir(&first).join("member.key")).unwrap();
    let first_authority = fs::read_to_string(directory.path().join("pki/ca.pem")).unwrap();
    let all = ["pki/ca.pem", "pki/member-1/member.pem", "pki/member-2/member.pem"];
    for member in [&mut first, &mut second] {
        member.set("peer.tls_reload", "100ms");
        member.set("conditions.interval", "100ms");
        member.stop();
    }
    assert_eq!(renew(directory.path(), &["--force", "--valid", "1s", "--ca-valid", "1s"]), all);
    // A certificate is still valid in its last second, and a connection from then would stay.
    let expired_ms = OsWallClock.now_ms() + 2000;
    wait_until("they have expired", || OsWallClock.now_ms() > expired_ms);
    first.start(&[]);
    second.start(&[]);
    wait_until("the status names the cause", || {
        String::from_utf8_lossy(&first.ask(&["status"]).stdout).contains("member.pem has expired at")
    });
    wait_until("a log names the cause", || {
        [&first, &second]
            .iter()
            .any(|member| member.program.read_log().contains("invalid peer certificate: certificate expired"))
    });

    assert_eq!(renew(directory.path(), &[]), all);
    first.status_with(": healthy");
    assert_eq!(fs::read(tls_dir(&first).join("member.key")).unwrap(), key);
    assert_eq!(renew(directory.path(), &[]), [""; 0]);
    let authority = fs::read_to_string(directory.path().join("pki/ca.pem")).unwrap();
    assert_eq!(authority.matches("BEGIN CERTIFICATE").count(), 2, "the newest and the first");
    assert!(authority.ends_with(&first_authority));
}

#[test]
fn the_api_certificate_of_the_setup_is_renewed_and_clients_of_the_former_ca_still_trust_it() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    said(&run(&["pki", "init", "--dir", path("pki").to_str().unwrap()]));
    fs::create_dir(path("etc")).unwrap();
    let now_ms = OsWallClock.now_ms();
    let valid = Duration::from_hours(24 * 100);
    let [own, cloud] =
        ["own", "cloud"].map(|name| CertificateAuthority::with_validity(name, now_ms, valid).unwrap());
    let serve = |ca: &CertificateAuthority| {
        let names = vec!["api.example".to_owned(), "192.0.2.1".to_owned()];
        let issued = ca.issue_server(&Request { name: "API".into(), names, now_ms, valid }).unwrap();
        fs::write(path("etc/api.pem"), issued.certificate_pem + issued.key.pem()).unwrap();
    };
    fs::write(path("pki/api-ca.key"), [own.certificate_pem(), own.key().pem()].concat()).unwrap();
    fs::write(path("etc/node-ca.pem"), [own.certificate_pem(), cloud.certificate_pem()].concat()).unwrap();
    for name in ["api-ca.pem", "former.pem"] {
        fs::write(path(name), own.certificate_pem()).unwrap();
    }
    serve(&cloud);
    assert_eq!(renew(directory.path(), &[]), [""; 0], "the operator's own certificate stays");

    serve(&own);
    assert_eq!(renew(directory.path(), &[]), ["api-ca.pem", "etc/api.pem"]);
    for ca in ["former.pem", "api-ca.pem", "etc/node-ca.pem"] {
        assert!(verifies(&path(ca), &path("etc/api.pem")), "{ca}");
    }
    let for_nodes = fs::read_to_string(path("etc/node-ca.pem")).unwrap();
    assert_eq!(for_nodes, fs::read_to_string(path("api-ca.pem")).unwrap() + cloud.certificate_pem());
    let mut names = std::process::Command::new("openssl");
    names.args(["x509", "-noout", "-ext", "subjectAltName", "-in"]).arg(path("etc/api.pem"));
    assert!(said(&names.output().unwrap()).contains("DNS:api.example, IP Address:192.0.2.1"));
    assert_eq!(renew(directory.path(), &[]), [""; 0]);
}

#[test]
fn a_certificate_cannot_outlast_its_ca_in_silence() {
    let directory = tempfile::tempdir().unwrap();
    let pki = directory.path().to_str().unwrap();
    said(&run(&["pki", "init", "--dir", pki]));
    let issued = run(&["pki", "member", "1", "--dir", pki, "--valid", "4000d"]);
    assert!(issued.status.success() && complaint(&issued).contains("no certificate outlasts the CA"));
    let refused = run(&["pki", "renew", "--dir", pki, "--valid", "4000d"]);
    assert!(refused.status.code() == Some(2) && complaint(&refused).contains("at most --ca-valid"));
}

#[test]
fn a_damaged_directory_or_a_foreign_ca_fails_the_run_but_not_the_other_certificates() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let pki = directory.path().to_str().unwrap();
    said(&run(&["pki", "init", "--dir", pki]));
    let make_ca = |subject: &str| {
        let mut openssl = std::process::Command::new("openssl");
        openssl.args(["req", "-x509", "-days", "100", "-key", "ca.key", "-out", "ca.pem", "-subj", subject]);
        said(&openssl.current_dir(pki).output().unwrap());
    };
    make_ca("/DC=org/DC=example/CN=CA");
    let refused = run(&["pki", "member", "1", "--dir", pki, "--valid", "1d"]);
    assert!(complaint(&refused).contains("repeats an attribute") && !path("member-1").exists());

    make_ca("/O=Example/CN=CA");
    said(&run(&["pki", "member", "1", "2", "3", "--dir", pki, "--valid", "1d"]));
    fs::write(path("member-1/member.pem"), "damaged").unwrap();
    fs::remove_file(path("member-2/member.key")).unwrap();
    let output = run(&["pki", "renew", "--dir", pki, "--json"]);
    assert!(complaint(&output).ends_with("could not be renewed: 3"));
    let rows: Vec<Value> = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row["renewed"] == true)), [false, false, false, true]);
    assert!(rows[0]["note"].as_str().unwrap().starts_with("another tool has made this CA"));
}
