//! Signals, a low limit of open files, damaged and lost disks, changed addresses and greedy tenants, against
//! the real program.

use std::{net::TcpStream, os::unix::fs::FileExt as _, path::Path};

use nix::sys::signal::Signal;

use crate::{
    Member, bootstrap::named_records, complaint, free_port, get, group::wait_until, post, run, said, send,
};

/// A single member on which the token of [`post`] belongs to a tenant.
fn with_tenant(directory: &Path) -> Member {
    let tokens = directory.join("tokens.toml");
    std::fs::write(
        &tokens,
        "[[token]]\ntoken = \"secret\"\nproject_id = \"p\"\nuser_id = \"u\"\nroles = [\"member\"]\n",
    )
    .unwrap();
    let mut member = Member::new(directory);
    member.start(&["--bootstrap", "--tokens", tokens.to_str().unwrap()]);
    member.status();
    member
}

fn create_template(member: &Member, label: &str) -> (String, String) {
    post(
        &member.address,
        "/v1/baymodels",
        &format!(r#"{{"name":"t","coe":"swarm","image_id":"i","labels":{{"l":"{label}"}}}}"#),
    )
}

#[test]
fn stray_signals_do_not_kill_a_member() {
    let directory = tempfile::tempdir().unwrap();
    let mut member = with_tenant(directory.path());

    for signal in [Signal::SIGHUP, Signal::SIGUSR1, Signal::SIGUSR2] {
        member.program.signal(signal).unwrap();
        member.status();
    }
    assert_eq!(member.stop(), Some(0));
}

#[test]
fn idle_connections_do_not_exhaust_a_low_file_limit() {
    let directory = tempfile::tempdir().unwrap();
    let mut member = Member::new(directory.path());
    member.launch_through(&["sh", "-c", "ulimit -n 200 && exec \"$@\"", "sh"]);
    member.start(&[
        "--bootstrap",
        "--set",
        "api.header_timeout=5m",
        "--set",
        "api.connections_per_source=1000",
    ]);
    member.status();
    // Those that are not accepted fit into the listeners' backlogs.
    let connect = |address, count| (0..count).map(move |_| TcpStream::connect(address).unwrap());
    let idle: Vec<TcpStream> = connect(&member.address, 175).chain(connect(&member.peer, 110)).collect();
    // A snapshot opens files.
    said(&member.ask(&["snapshot"]));
    drop(idle);
    assert_eq!(get(&member.address, "/readyz").0, "HTTP/1.1 200 OK");
    assert_eq!(member.stop(), Some(0));
}

#[test]
fn the_default_quota_stops_a_tenant_at_a_thousand_templates() {
    let directory = tempfile::tempdir().unwrap();
    let member = with_tenant(directory.path());
    let created = |_| (0..101).filter(|_| create_template(&member, "x").0.contains("201")).count();
    let created: usize = std::thread::scope(|scope| {
        let clients: Vec<_> = (0..10).map(|client| scope.spawn(move || created(client))).collect();
        clients.into_iter().map(|client| client.join().unwrap()).sum()
    });
    assert_eq!(created, 1000);
    let (status, body) = create_template(&member, "x");
    assert!(status.contains("403") && body.contains("quota exceeded for ClusterTemplate"), "{status} {body}");
}

#[test]
fn a_checksum_mismatch_stops_a_running_member() {
    const MARKER: &str = "this-label-will-be-damaged";
    let directory = tempfile::tempdir().unwrap();
    let mut member = with_tenant(directory.path());
    // The templates fill blocks of their own. A block that they share with other rows may be cached, intact,
    // by any read.
    for _ in 0..100 {
        assert!(create_template(&member, &MARKER.repeat(8)).0.contains("201"));
    }
    // The snapshot flushes the state into a table file.
    said(&member.ask(&["snapshot"]));
    assert!(send(&member.address, "GET", "/v1/bays", "").0.contains("200"));
    let files =
        std::fs::read_dir(member.data.join("state-000001")).unwrap().map(|entry| entry.unwrap().path());
    let mut damaged = 0;
    for path in files.filter(|path| path.extension().is_some_and(|extension| extension == "sst")) {
        let bytes = std::fs::read(&path).unwrap();
        let file = std::fs::File::options().write(true).open(&path).unwrap();
        for (offset, _) in
            (0..).zip(bytes.windows(MARKER.len())).filter(|(_, window)| *window == MARKER.as_bytes())
        {
            file.write_all_at(b"!", offset).unwrap();
            damaged += 1;
        }
    }
    assert!(damaged > 0);
    // The member may exit before it responds.
    let listen = member.address.clone();
    let response = std::thread::spawn(move || send(&listen, "GET", "/v1/baymodels", "")).join();
    assert!(!response.is_ok_and(|(status, _)| status.contains("200")), "the damaged block was served");
    assert_eq!(member.wait().code(), Some(5));
}

#[test]
fn a_changed_peer_address_gives_a_warning_and_can_be_recorded() {
    let directory = tempfile::tempdir().unwrap();
    let [mut first, mut moved] = ["1", "2"].map(|name| Member::new(&directory.path().join(name)));
    first.start(&["--bootstrap"]);
    first.status();
    // A learner, so that the first member keeps its quorum.
    moved.start(&[
        "--token",
        said(&first.ask(&["member", "add", "--quiet"])).trim(),
        "--set",
        "cluster.promote=false",
    ]);
    moved.status();
    assert_eq!(moved.stop(), Some(0));
    std::fs::write(moved.program.log(), "").unwrap();
    moved.peer = format!("127.0.0.1:{}", free_port());
    moved.start(&[]);
    wait_until("the member warns", || moved.program.read_log().contains("member set-address"));
    said(&first.ask(&["member", "set-address", "2", &moved.peer]));
    moved.status();
    assert_eq!(get(&moved.address, "/readyz").0, "HTTP/1.1 200 OK");
}

#[test]
fn a_member_recovered_without_a_config_keeps_its_address() {
    let directory = tempfile::tempdir().unwrap();
    let [mut first, mut second] = ["1", "2"].map(|name| Member::new(&directory.path().join(name)));
    first.start(&["--bootstrap"]);
    first.status();
    assert_eq!(first.stop(), Some(0));
    said(&run(&["recover", "--data-dir", first.data.to_str().unwrap(), "--yes"]));
    first.start(&[]);
    first.status();
    // The token names the recorded address.
    second.start(&["--token", said(&first.ask(&["member", "add", "--quiet"])).trim()]);
    second.status_with("2 of 2 voters up");
}

#[test]
fn a_first_member_that_lost_its_disk_and_its_records_refuses_to_bootstrap() {
    let directory = tempfile::tempdir().unwrap();
    let [mut first, mut second] = ["1", "2"].map(|name| Member::new(&directory.path().join(name)));
    first.start(&["--bootstrap"]);
    first.status();
    second.start(&["--token", said(&first.ask(&["member", "add", "--quiet"])).trim()]);
    second.status_with("2 of 2 voters up");
    assert!(complaint(&second.ask(&["member", "set-address", "1", "no-port"])).contains("HOST:PORT"));
    assert_eq!(first.stop(), Some(0));
    std::fs::remove_dir_all(&first.data).unwrap();
    let recorded = complaint(&first.command(&["--bootstrap"]).output().unwrap());
    named_records(&recorded).iter().for_each(|record| std::fs::remove_file(record).unwrap());
    for _start in 0..2 {
        let refused = first.command(&["--bootstrap"]).output().unwrap();
        assert_eq!(refused.status.code(), Some(3));
        assert!(
            complaint(&refused).contains("member 2 of an existing Raft group"),
            "{}",
            complaint(&refused)
        );
    }
    wait_until("the survivor is not ready", || {
        get(&second.address, "/readyz").1.contains("no leader with a quorum")
    });
    assert!(get(&second.address, "/metrics").1.contains("\nraft_has_leader 0\n"));
}

/// glibc's loader reports each library whose destructors it runs.
#[test]
fn the_program_exits_without_destroying_rocksdbs_locks() {
    let output = crate::jeroboam(&["config", "defaults"]).env("LD_DEBUG", "files").output().unwrap();
    let trace = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() && output.stdout.ends_with(b"\n") && trace.contains("calling init"),
        "{trace}"
    );
    assert!(!trace.contains("calling fini"), "{trace}");
}
