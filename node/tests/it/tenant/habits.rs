//! Commands as users of Docker type them, on the real Docker Engine.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _},
    process::Stdio,
};

use super::{
    DOCKER, Tenant,
    registry::{BUSYBOX, docker, has_docker},
    serving::Cluster,
};
use crate::group::wait_until;

pub(super) const SERVER: &str = "sh -c 'trap exit TERM; httpd -h /etc; sleep 600 & wait'";

pub(super) fn with_cluster(test: impl FnOnce(&Tenant)) {
    if has_docker(&[]) {
        let tenant = Tenant::with_docker(1);
        let _cluster = Cluster::create(&tenant, DOCKER, "");
        test(&tenant);
    }
}

#[test]
fn exec_streams_exact_bytes_and_blocks_nothing() {
    with_cluster(|tenant| {
        tenant.text(&format!("container run --cluster web --name box {BUSYBOX} {SERVER}"));
        let mut endless = tenant.command("container exec box tail -f /etc/passwd").stdout(Stdio::piped()).spawn().unwrap();
        assert!(BufReader::new(endless.stdout.take().unwrap()).lines().next().unwrap().unwrap().starts_with("root"));
        let mut bytes = vec![0; 3 << 20];
        fs::File::open("/dev/urandom").unwrap().read_exact(&mut bytes).unwrap();
        assert_eq!(tenant.piped("container exec -i box sh -c 'cat >/tmp/data'", bytes.clone()).0, Some(0));
        let (status, output, errors) = tenant.piped("container exec box sh -c 'echo note >&2; cat - /tmp/data; exit 3'", Vec::new());
        assert!((status, errors.as_str()) == (Some(3), "note\n") && output == bytes, "{status:?} {errors} {}", output.len());
        assert_eq!(tenant.text("container exec --json box echo a"), "{\"output\":\"a\\n\",\"exit_code\":0}\n");
        tenant.text("container stop box");
        assert!(!endless.wait().unwrap().success());
    });
}

#[test]
fn a_job_finds_its_server_and_returns_its_exit_status() {
    with_cluster(|tenant| {
        tenant.text(&format!("container run --cluster web --name site {BUSYBOX} {SERVER}"));
        let job = "sh -c 'for try in 1 2 3 4 5; do wget -qO- http://site/$FILE && exit 7; sleep 1; done'";
        let (status, output, errors) =
            tenant.piped(&format!("container run --cluster web --rm --env-file - {BUSYBOX} {job}"), b"FILE=passwd\r\n".to_vec());
        assert!(status == Some(7) && String::from_utf8_lossy(&output).contains("root:x:0"), "{status:?} {errors}");
        let (status, _, errors) = tenant.piped(&format!("container run --cluster web --name site {BUSYBOX} no-such-program"), Vec::new());
        assert!(status == Some(1) && errors.contains("already exists") && errors.contains("no-such-program"), "{errors}");
        assert_eq!(Vec::from_iter(tenant.json("container ps").as_array().unwrap().iter().map(|row| &row["state"])), ["running"]);

        assert_eq!(tenant.text(&format!("container run --cluster web --name kept --wait {BUSYBOX} echo hello")), "hello\n");
        let logged = docker(&["logs", "-t", &format!("jeroboam-{}", tenant.json("container show kept")["uuid"].as_str().unwrap())]);
        for flag in ["", "--follow"] {
            assert_eq!(tenant.text(&format!("container logs kept -t --since 1h {flag}")), logged);
            assert_eq!(tenant.text(&format!("container logs kept --since 2038-01-01 {flag}")), "");
        }
        assert_eq!(tenant.text("container rm kept"), "container kept is deleted\n");
    });
}

#[test]
fn crash_loops_and_failed_checks_are_named() {
    with_cluster(|tenant| {
        for (name, file) in [("well", "passwd"), ("sick", "missing")] {
            let check = format!("--health-cmd 'wget -q -O /dev/null http://127.0.0.1/{file} || exit 1' --health-interval 1s");
            tenant.text(&format!("container run --cluster web --name {name} {check} {BUSYBOX} {SERVER}"));
        }
        tenant.text(&format!("container run --cluster web --name loop --restart always {BUSYBOX} sh -c 'sleep 0.5; exit 1'"));
        let has_cause =
            |name, part| tenant.until(name, |shown| shown["problem"]["cause"].as_str().is_some_and(|cause| cause.contains(part)));
        assert_eq!(has_cause("sick", "404 Not Found")["state"], "unhealthy");
        assert_eq!(has_cause("loop", " restarts")["state"], "restarting");
        assert!(tenant.text("container ls").contains("Restarting"));
        assert!(tenant.until("well", |shown| shown["health"] == "healthy")["problem"].is_null());
        wait_until("both problems are recorded", || {
            let listed = tenant.json("api get containers?problem=true");
            listed["containers"].as_array().unwrap().iter().map(|row| &row["name"]).eq(["sick", "loop"])
        });
    });
}
