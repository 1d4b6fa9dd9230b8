//! The scripts, as far as they can be tried without a machine; `scripts/boot.sh` has machines.

use std::{
    fs,
    io::Write,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, Stdio},
};

use certificates::Authority;
use serde_json::json;

use super::*;

/// What Nova takes of a text that a machine is told, before it is written in base64.
const LONGEST: usize = 65_535 / 4 * 3;

#[test]
fn boot_scripts_are_scripts_and_fit_into_what_a_machine_is_told() {
    for (coe, scripts) in [("kubernetes", KUBERNETES), ("mesos", MESOS), ("swarm", SWARM), ("swarm-mode", SWARM_MODE)] {
        for (name, text) in [("master", scripts.master.concat()), ("minion", scripts.minion.concat())] {
            assert!(text.starts_with("#!/bin/bash\n") && text.contains("\nboot() {"), "{coe} {name}");
            // Heat writes a machine's number over these words wherever they stand.
            assert!(!text.contains("%index%"), "{coe} {name}");
            // Besides come settings, and certificates of a few thousand characters.
            assert!(text.len() + 10_000 < LONGEST, "{coe} {name} has {} characters", text.len());
            assert!(runs(Command::new("bash").args(["-n", "-s"]), &text), "{coe} {name}");
        }
    }
}

fn runs(bash: &mut Command, text: &str) -> bool {
    let mut bash = bash.stdin(Stdio::piped()).spawn().unwrap();
    bash.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    bash.wait().unwrap().success()
}

/// What is written down on a machine that was born with one trust and asks its cloud once; nothing: the cloud does not answer.
fn followed(etc: &Path, birth: &str, answer: &str) -> String {
    let stand_ins = "curl() { [ -n \"$ANSWER\" ] && echo \"$ANSWER\"; }\nsleep() { exit; }\nfollow\n";
    let text = COMMON.replace("/etc/", &format!("{}/", etc.display())) + stand_ins;
    assert!(runs(Command::new("bash").arg("-s").env("TRUST", birth).env("ANSWER", answer), &text));
    fs::read_to_string(etc.join("openstack/cloud.conf")).unwrap_or_default()
}

#[test]
fn a_machine_learns_of_a_later_trust_by_itself() {
    let etc = std::env::temp_dir().join(format!("jeroboam-trust-{}", std::process::id()));
    let told = |trust: &str| {
        let names = ["auth_url", "trustee_password", "trustee_user_id", "trust_id"];
        let all = names.map(|name| format!("\"jeroboam.{name}\": \"{trust}\"")).join(", ");
        format!("{{\"uuid\": \"x\", \"meta\": {{{all}}}}}")
    };
    assert_eq!(followed(&etc, &told(""), &told("")), "", "it was lent none");
    assert!(followed(&etc, &told("first"), "").contains("\ntrust-id=first\n"));
    assert!(followed(&etc, &told("first"), &told("second")).contains("\npassword=second\ntrust-id=second\n"));
    assert!(followed(&etc, &told("first"), "").contains("\ntrust-id=second\n"), "what a machine knows it does not forget");
    for file in ["cloud.conf", "clouds.yaml"] {
        assert_eq!(fs::metadata(etc.join("openstack").join(file)).unwrap().permissions().mode() & 0o777, 0o600, "{file}");
    }
    fs::remove_dir_all(&etc).unwrap();
}

#[test]
fn a_machine_takes_each_authority_that_its_cloud_tells_of_and_says_so_once() {
    let etc = std::env::temp_dir().join(format!("jeroboam-door-{}", std::process::id()));
    let folder = etc.join("jeroboam");
    let stand_ins = r#"
        exec 2>>"$folder/log"
        curl() { case "$*" in *169.254*) echo "$ANSWER" ;; *) echo "$*" >>"$folder/said" ;; esac; }
        sleep() { exit; }
        follow_authorities
    "#;
    let text = [COMMON, AUTHORITIES, DOOR].concat().replace("/etc/", &format!("{}/", etc.display())) + stand_ins;
    let known = [("PREFIX", "minion"), ("NUMBER", "0"), ("ADDRESS", "10.0.0.1"), ("SIGNAL_URL", "http://h/resources/signal/signal")];
    let nothing = ["OUTSIDE", "BALANCER", "BALANCER_OUTSIDE", "PROXY"].map(|name| (name, ""));
    let answers = ["both", "new"].map(|phase| {
        let made = Authority::new("cluster", 1_800_000_000_000).unwrap();
        let (trusted, key) = (made.certificate_pem(), made.key());
        let told = json!({"jeroboam.ca.0": trusted, "jeroboam.ca.1": "", "jeroboam.ca.key": key.pem(), "jeroboam.rotation": phase,
            "jeroboam.signal_token": phase});
        (json!({"uuid": "x", "meta": told}).to_string(), trusted.to_owned())
    });
    for (answer, times) in [(0, 1), (0, 1), (1, 2)] {
        let (answer, trusted) = &answers[answer];
        assert!(runs(Command::new("bash").arg("-s").envs(known).envs(nothing).env("ANSWER", answer), &text));
        assert_eq!(fs::read_to_string(folder.join("ca.crt")).unwrap().trim(), trusted.trim());
        let said = fs::read_to_string(folder.join("said")).unwrap();
        assert_eq!(said.matches("SUCCESS").count(), times, "{said}");
        let verify = ["verify", "-no_check_time", "-CAfile"];
        let shown = Command::new("openssl").args(verify).args(["ca.crt", "engine.pem"]).current_dir(&folder).output().unwrap();
        assert!(shown.status.success(), "{shown:?}");
    }
    let said = fs::read_to_string(folder.join("said")).unwrap();
    assert!(["both", "new"].iter().all(|phase| said.contains(&format!("http://h/resources/{phase}/signal"))), "{said}");
    fs::remove_dir_all(&etc).unwrap();
}
