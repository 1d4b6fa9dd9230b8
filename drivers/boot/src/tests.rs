//! Tests the boot scripts without a node; `cargo xtask boot` runs them on nodes.

use std::{
    fs,
    io::Write,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, Stdio},
};

use certificates::CertificateAuthority;
use serde_json::json;

use super::*;

/// Nova's limit for user data, before base64 encoding.
const LONGEST: usize = 65_535 / 4 * 3;

#[test]
fn boot_scripts_are_valid_and_fit_in_user_data() {
    for (coe, scripts) in
        [("kubernetes", KUBERNETES), ("mesos", MESOS), ("swarm", SWARM), ("swarm-mode", SWARM_MODE)]
    {
        for (name, text) in [("master", scripts.master.concat()), ("minion", scripts.minion.concat())] {
            assert!(text.starts_with("#!/bin/bash\n") && text.contains("\nboot() {"), "{coe} {name}");
            // Heat replaces this placeholder with the node's index wherever it occurs.
            assert!(!text.contains("%index%"), "{coe} {name}");
            // Leave room for the settings and a few thousand characters of certificates.
            assert!(text.len() + 10_000 < LONGEST, "{coe} {name} has {} characters", text.len());
            assert!(runs(Command::new("bash").args(["-n", "-s"]), &text), "{coe} {name}");
        }
    }
}

#[test]
fn kubeadm_scripts_leave_room_in_the_user_data() {
    // The limits for the cloud's CAs and the add-ons, and the cluster's keys and settings.
    const REST: usize = 12_000 + 8_000 + 7_000;
    for script in kubeadm_or_host_programs() {
        assert!(runs(Command::new("bash").args(["-n", "-s"]), &script));
        let compressed = compressed(&script).unwrap();
        assert!(compressed.len() + REST < LONGEST, "{} bytes", compressed.len());
    }
}

#[test]
fn compacting_changes_nothing_that_bash_sees() {
    let parsed = |script: &str| {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("script");
        fs::write(&path, format!("all() {{\n{script}\n}}\ndeclare -f all")).unwrap();
        let printed = String::from_utf8(Command::new("bash").arg(path).output().unwrap().stdout).unwrap();
        // Here-documents have comments too.
        Vec::from_iter(printed.lines().filter(|line| !line.trim_start().starts_with("# ")).map(str::to_owned))
    };
    for script in [KUBERNETES.master, KUBERNETES.minion, KUBEADM.master, KUBEADM.minion].map(<[_]>::concat) {
        let lines = parsed(&script);
        assert!(lines.len() > 100);
        let compact = parsed(&compacted(&script));
        assert_eq!(lines.iter().zip(&compact).find(|(old, new)| old != new), None);
        assert_eq!(lines.len(), compact.len());
    }
}

#[test]
fn the_scripts_of_joining_nodes_are_valid() {
    for script in [JOIN_CLIENT.to_owned(), JOINED.master.concat(), JOINED.minion.concat(), REHEARSAL.concat()]
    {
        assert!(runs(Command::new("bash").args(["-n", "-s"]), &script));
    }
}

#[test]
fn a_compressed_script_defines_its_functions_unchanged() {
    let script = compressed("answer() { cat <<'END'\n$1 \"quoted\" \\\nEND\n}\n").unwrap();
    assert!(runs(Command::new("bash").arg("-s"), &(script + r#"[ "$(answer)" = '$1 "quoted" \' ]"#)));
}

#[test]
fn a_signal_that_heat_refuses_is_given_up_early() {
    let etc = std::env::temp_dir().join(format!("jeroboam-signal-{}", std::process::id()));
    for (status, attempts) in [("404", 6), ("503", 120)] {
        let stand_ins = format!(
            "curl() {{ echo >>$folder/{status}; echo {status}; return 22; }}\nsleep() {{ :; }}\nsignal \
             SUCCESS up\n[ $(wc -l <$folder/{status}) = {attempts} ]\n"
        );
        assert!(
            runs(
                Command::new("bash").arg("-s"),
                &(COMMON.replace("/etc/", &format!("{}/", etc.display())) + &stand_ins)
            ),
            "{status}"
        );
    }
    fs::remove_dir_all(&etc).unwrap();
}

#[test]
fn a_node_with_a_login_signals_with_a_new_token() {
    let etc = std::env::temp_dir().join(format!("jeroboam-login-{}", std::process::id()));
    let login =
        json!({"user_id": "u", "password": "p&%^", "project_id": "j", "alarm_url": "http://heat/signal"})
            .to_string();
    let stand_ins = r#"
        curl() {
            [ "${!#}" = http://keystone/v3/auth/tokens ] || { echo "$*" >"$folder/signal"; return; }
            cat >"$folder/login"
            printf 'HTTP/1.1 201 Created\r\nX-Subject-Token: fresh\r\n\r\n'
        }
        SIGNAL_AUTH_URL=http://keystone/v3 up signal SUCCESS up
    "#;
    let script = COMMON.replace("/etc/", &format!("{}/", etc.display())) + stand_ins;
    assert!(runs(Command::new("bash").arg("-s").env("SIGNAL_LOGIN", login), &script));
    let sent = |name: &str| fs::read_to_string(etc.join("jeroboam").join(name)).unwrap();
    let auth = &serde_json::from_str::<serde_json::Value>(&sent("login")).unwrap()["auth"];
    assert_eq!(auth["identity"]["password"]["user"], json!({"id": "u", "password": "p&%^"}));
    assert_eq!(auth["scope"]["project"]["id"], "j");
    assert!(
        sent("signal").contains("X-Auth-Token: fresh -d") && sent("signal").ends_with("http://heat/signal\n"),
        "{}",
        sent("signal")
    );
    fs::remove_dir_all(&etc).unwrap();
}

fn runs(bash: &mut Command, text: &str) -> bool {
    let mut bash = bash.stdin(Stdio::piped()).spawn().unwrap();
    bash.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    bash.wait().unwrap().success()
}

/// Returns the trust file of a node that booted with one trust and polled its metadata once. An empty
/// response simulates an outage.
fn followed(etc: &Path, birth: &str, response: &str) -> String {
    let stand_ins = "curl() { [ -n \"$ANSWER\" ] && echo \"$ANSWER\"; }\nsleep() { exit; }\nfollow\n";
    let text = COMMON.replace("/etc/", &format!("{}/", etc.display())) + stand_ins;
    assert!(runs(Command::new("bash").arg("-s").env("TRUST", birth).env("ANSWER", response), &text));
    fs::read_to_string(etc.join("openstack/cloud.conf")).unwrap_or_default()
}

#[test]
fn node_picks_up_a_new_trust() {
    let etc = std::env::temp_dir().join(format!("jeroboam-trust-{}", std::process::id()));
    let told = |trust: &str| {
        let names = ["auth_url", "trustee_password", "trustee_user_id", "trust_id"];
        let all = names.map(|name| format!("\"jeroboam.{name}\": \"{trust}\"")).join(", ");
        format!("{{\"uuid\": \"x\", \"meta\": {{{all}}}}}")
    };
    assert_eq!(followed(&etc, &told(""), &told("")), "", "it was lent none");
    assert!(followed(&etc, &told("first"), "").contains("\ntrust-id=first\n"));
    assert!(followed(&etc, &told("first"), &told("second")).contains("\npassword=second\ntrust-id=second\n"));
    assert!(
        followed(&etc, &told("first"), "").contains("\ntrust-id=second\n"),
        "what a machine knows it does not forget"
    );
    for file in ["cloud.conf", "clouds.yaml"] {
        assert_eq!(
            fs::metadata(etc.join("openstack").join(file)).unwrap().permissions().mode() & 0o777,
            0o600,
            "{file}"
        );
    }
    fs::remove_dir_all(&etc).unwrap();
}

#[test]
fn node_adopts_each_ca_and_signals_once() {
    let etc = std::env::temp_dir().join(format!("jeroboam-door-{}", std::process::id()));
    let directory = etc.join("jeroboam");
    let stand_ins = r#"
        exec 2>>"$folder/log"
        curl() { case "$*" in *169.254*) echo "$ANSWER" ;; *) echo "$*" >>"$folder/said" ;; esac; }
        sleep() { exit; }
        follow_authorities
    "#;
    let text =
        [COMMON, AUTHORITIES, DOOR].concat().replace("/etc/", &format!("{}/", etc.display())) + stand_ins;
    let known = [
        ("PREFIX", "minion"),
        ("NUMBER", "0"),
        ("ADDRESS", "10.0.0.1"),
        ("SIGNAL_URL", "http://h/resources/signal/signal"),
    ];
    let nothing = ["OUTSIDE", "BALANCER", "BALANCER_OUTSIDE", "PROXY"].map(|name| (name, ""));
    let answers = ["both", "new"].map(|phase| {
        let created = CertificateAuthority::new("cluster", 1_800_000_000_000).unwrap();
        let trusted = created.certificate_pem();
        let key = created.key();
        let told = json!({
            "jeroboam.ca.0": trusted,
            "jeroboam.ca.1": "",
            "jeroboam.ca.key": key.pem(),
            "jeroboam.rotation": phase,
            "jeroboam.signal_token": phase,
        });
        (json!({"uuid": "x", "meta": told}).to_string(), trusted.to_owned())
    });
    for (response, times) in [(0, 1), (0, 1), (1, 2)] {
        let (response, trusted) = &answers[response];
        assert!(runs(
            Command::new("bash").arg("-s").envs(known).envs(nothing).env("ANSWER", response),
            &text
        ));
        assert_eq!(fs::read_to_string(directory.join("ca.crt")).unwrap().trim(), trusted.trim());
        let reported = fs::read_to_string(directory.join("said")).unwrap();
        assert_eq!(reported.matches("SUCCESS").count(), times, "{reported}");
        let verify = ["verify", "-no_check_time", "-CAfile"];
        let shown = Command::new("openssl")
            .args(verify)
            .args(["ca.crt", "engine.pem"])
            .current_dir(&directory)
            .output()
            .unwrap();
        assert!(shown.status.success(), "{shown:?}");
    }
    let reported = fs::read_to_string(directory.join("said")).unwrap();
    assert!(
        ["both", "new"].iter().all(|phase| reported.contains(&format!("http://h/resources/{phase}/signal"))),
        "{reported}"
    );
    fs::remove_dir_all(&etc).unwrap();
}
