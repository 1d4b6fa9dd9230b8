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
        let mut endless =
            tenant.command("container exec box tail -f /etc/passwd").stdout(Stdio::piped()).spawn().unwrap();
        assert!(
            BufReader::new(endless.stdout.take().unwrap())
                .lines()
                .next()
                .unwrap()
                .unwrap()
                .starts_with("root")
        );
        let mut bytes = vec![0; 3 << 20];
        fs::File::open("/dev/urandom").unwrap().read_exact(&mut bytes).unwrap();
        assert_eq!(tenant.piped("container exec -i box sh -c 'cat >/tmp/data'", bytes.clone()).0, Some(0));
        let (status, output, errors) =
            tenant.piped("container exec box sh -c 'echo note >&2; cat - /tmp/data; exit 3'", Vec::new());
        assert!(
            (status, errors.as_str()) == (Some(3), "note\n") && output == bytes,
            "{status:?} {errors} {}",
            output.len()
        );
        assert_eq!(
            tenant.text("container exec --json box echo a"),
            "{\"output\":\"a\\n\",\"exit_code\":0}\n"
        );
        tenant.text("container stop box");
        assert!(!endless.wait().unwrap().success());
    });
}

#[test]
fn a_job_finds_its_server_and_returns_its_exit_status() {
    with_cluster(|tenant| {
        tenant.text(&format!("container run --cluster web --name site {BUSYBOX} {SERVER}"));
        let job = "sh -c 'for try in 1 2 3 4 5; do wget -qO- http://site/$FILE && exit 7; sleep 1; done'";
        let (status, output, errors) = tenant.piped(
            &format!("container run --cluster web --rm --env-file - {BUSYBOX} {job}"),
            b"FILE=passwd\r\n".to_vec(),
        );
        assert!(
            status == Some(7) && String::from_utf8_lossy(&output).contains("root:x:0"),
            "{status:?} {errors}"
        );
        let (status, _, errors) = tenant
            .piped(&format!("container run --cluster web --name site {BUSYBOX} no-such-program"), Vec::new());
        assert!(
            status == Some(1) && errors.contains("already exists") && errors.contains("no-such-program"),
            "{errors}"
        );
        assert_eq!(
            Vec::from_iter(tenant.json("container ps").as_array().unwrap().iter().map(|row| &row["state"])),
            ["running"]
        );

        assert_eq!(
            tenant.text(&format!("container run --cluster web --name kept --wait {BUSYBOX} echo hello")),
            "hello\n"
        );
        let logged = docker(&[
            "logs",
            "-t",
            &format!("jeroboam-{}", tenant.json("container show kept")["uuid"].as_str().unwrap()),
        ]);
        for flag in ["", "--follow"] {
            assert_eq!(tenant.text(&format!("container logs kept -t --since 1h {flag}")), logged);
            assert_eq!(tenant.text(&format!("container logs kept --since 2038-01-01 {flag}")), "");
        }
        assert_eq!(tenant.text("container rm kept"), "container kept is deleted\n");
    });
}

#[test]
fn a_job_is_removed_after_an_unknown_user_or_with_closed_outputs() {
    with_cluster(|tenant| {
        for (user, cause) in [("nosuch", "unable to find user"), ("0:nosuch", "unable to find group")] {
            let (status, _, errors) = tenant
                .piped(&format!("container run --cluster web --user {user} {BUSYBOX} true"), Vec::new());
            assert!(status == Some(1) && errors.contains(cause) && errors.contains("400"), "{errors}");
        }
        tenant.fails(
            &format!("container run --cluster web --health-retries 2 {BUSYBOX} true"),
            2,
            "--health-cmd",
        );
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        // The warning of a repeated variable comes before the creation.
        let mut job = tenant.command(&format!(
            "container run --cluster web --rm --env-file f {BUSYBOX} sh -c 'echo a; exit 3'"
        ));
        fs::write(tenant.directory.path().join("f"), "A=1\nA=2\n").unwrap();
        assert_eq!(
            job.current_dir(tenant.directory.path())
                .stderr(writer)
                .stdout(Stdio::null())
                .status()
                .unwrap()
                .code(),
            Some(3)
        );
        assert_eq!(tenant.json("container ps"), serde_json::json!([]));
    });
}

/// The behaviour that a single engine and a swarm share.
fn check_problems(tenant: &Tenant) {
    let run = "container run --cluster web --name";
    for (name, file) in [("well", "passwd"), ("sick", "missing")] {
        let check = format!(
            "--health-cmd 'wget -q -O /dev/null http://127.0.0.1/{file} || exit 1' --health-interval 1s"
        );
        tenant.text(&format!("{run} {name} --restart always {check} {BUSYBOX} {SERVER}"));
    }
    tenant.text(&format!("{run} loop --restart always {BUSYBOX} sh -c 'sleep 0.5; exit 1'"));
    // containerd listens for a kill only after the start, and the kernel's notice can reach Docker after the
    // exit. So the shell waits before and after its child.
    tenant.text(&format!(
        "{run} greedy -m 16m {BUSYBOX} sh -c 'sleep 2; dd if=/dev/zero of=/dev/null bs=200M count=1; \
         sleep 2; exit 137'"
    ));
    for (name, part, state) in [
        ("sick", "404 Not Found", None),
        ("loop", " restarts", Some("restarting")),
        ("greedy", "memory", Some("failed")),
    ] {
        tenant.until(name, |shown| {
            shown["problem"]["cause"].to_string().contains(part)
                && state.is_none_or(|state| shown["state"] == state)
        });
    }
    // The filter reads the records. A list shows them too if the engine is slow, and they follow `show` by up
    // to a poll.
    wait_until("the problems are recorded", || {
        let listed = tenant.json("api get containers?problem=true");
        listed["containers"].as_array().unwrap().iter().map(|row| &row["name"]).eq(["sick", "loop", "greedy"])
    });
    wait_until("the table shows the crash loop", || tenant.text("container ls").contains("Restarting"));
    assert!(tenant.until("well", |shown| shown["health"] == "healthy")["problem"].is_null());
}

#[test]
fn crash_loops_and_failed_checks_are_named() {
    with_cluster(|tenant| {
        check_problems(tenant);
        tenant.until("sick", |shown| shown["state"] == "unhealthy");
    });
}

#[test]
fn names_and_problems_on_real_nodes_of_a_swarm() {
    if !super::has_nodes("jeroboam/swarm-node:1") || !has_docker(&[]) {
        return;
    }
    let tenant = Tenant::with_docker(1);
    let _cluster = Cluster::swarm(&tenant);
    tenant.text(&format!("container run --cluster web --name db -v /data {BUSYBOX} {SERVER}"));
    // With a port, each replica has a node of its own, so one of them crosses the overlay.
    tenant.text(&format!("container run --cluster web --name site -p 80 --replicas 2 {BUSYBOX} {SERVER}"));
    for change in ["exec db touch /data/kept", "update db -e A=1"] {
        tenant.text(&format!("container {change}"));
        tenant.text("container exec db cp /data/kept /bin/busybox /etc");
        for replica in [1, 2] {
            let fetch = format!(
                "container exec --replica {replica} site sh -c 'wget -qO- http://db/busybox | cmp - \
                 /bin/busybox'"
            );
            wait_until("the name leads to the server", || tenant.piped(&fetch, Vec::new()).0 == Some(0));
        }
    }
    check_problems(&tenant);
}

#[test]
fn a_job_keeps_its_outputs_apart_and_an_unreachable_name_gets_a_warning() {
    with_cluster(|tenant| {
        let job = "sh -c 'echo dump; echo complaint >&2'";
        let (status, output, errors) = tenant
            .piped(&format!("container run --cluster web --rm --name my.app {BUSYBOX} {job}"), Vec::new());
        assert_eq!((status, &output[..]), (Some(0), &b"dump\n"[..]));
        assert!(
            errors.contains("complaint\n") && errors.contains("cannot reach it by this name"),
            "{errors}"
        );
    });
}

/// Returns the most memory that a process has had, in KiB.
fn peak_memory(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim_end_matches("kB").trim().parse().unwrap()
}

#[test]
fn a_log_of_100_mb_is_printed_to_its_last_line_with_flat_memory() {
    const LINES: usize = 25_000;
    const MAX_GROWTH_KIB: u64 = 30 << 10;
    with_cluster(|tenant| {
        let job = format!("sh -c 'yes $(printf %04000d 0) | head -n {LINES}; echo FATAL'");
        tenant.text(&format!("container run --cluster web --name loud {BUSYBOX} {job}"));
        tenant.until("loud", |shown| shown["state"] == "stopped");
        let member = tenant.members[0].program.id().unwrap();

        let mut logs = tenant.command("container logs loud").stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(logs.stdout.take().unwrap()).lines().map(Result::unwrap);
        let mut memory_after = |count: usize| {
            assert_eq!(lines.by_ref().take(count).filter(|line| line.len() == 4000).count(), count);
            [peak_memory(logs.id()), peak_memory(member)]
        };
        // With 1,000 lines left, the client is still waiting for its reader.
        let early = memory_after(100);
        let late = memory_after(LINES - 1100);
        assert!(
            late[0] - early[0] < MAX_GROWTH_KIB && late[1] - early[1] < MAX_GROWTH_KIB,
            "{early:?} {late:?}"
        );
        assert_eq!(lines.skip(1000).collect::<Vec<_>>(), ["FATAL"]);
        assert!(logs.wait().unwrap().success());

        let newest = tenant.json("container logs loud");
        assert!(newest["truncated"] == true && newest["output"].as_str().unwrap().ends_with("FATAL\n"));
    });
}
