//! Signals, a low limit of open files, and a lost disk, against the real program.

use std::{
    net::TcpStream,
    process::Command,
    time::{Duration, Instant},
};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};

use crate::{Member, complaint, get, said};

#[test]
fn stray_signals_and_idle_connections_do_not_kill_a_member() {
    let folder = tempfile::tempdir().unwrap();
    let mut member = Member::new(folder.path());
    let limited = ["-c", "ulimit -n 200 && exec \"$@\"", "sh", env!("CARGO_BIN_EXE_jeroboam")];
    let child = Command::new("sh").args(limited).args(member.arguments()).arg("--bootstrap").spawn().unwrap();
    let pid = Pid::from_raw(i32::try_from(child.id()).unwrap());
    member.child = Some(child);
    member.status();
    for signal in [Signal::SIGHUP, Signal::SIGUSR1, Signal::SIGUSR2] {
        kill(pid, signal).unwrap();
    }
    // More than the limit together; those that are not accepted fit into the listeners' backlogs.
    let connect = |address| (0..110).map(move |_| TcpStream::connect(address).unwrap());
    let idle: Vec<TcpStream> = connect(&member.listen).chain(connect(&member.peer)).collect();
    // A snapshot opens files.
    said(&member.ask(&["snapshot"]));
    drop(idle);
    assert_eq!(get(&member.listen, "/readyz").0, "HTTP/1.1 200 OK");
    assert_eq!(member.stop(), Some(0));
}

#[test]
fn a_first_member_that_lost_its_disk_refuses_to_bootstrap() {
    let folder = tempfile::tempdir().unwrap();
    let [mut first, mut second] = ["1", "2"].map(|name| Member::new(&folder.path().join(name)));
    first.start(&["--bootstrap"]);
    first.status();
    second.start(&["--token", said(&first.ask(&["member", "add", "--quiet"])).trim()]);
    second.status_with("2 of 2 voters up");
    assert!(complaint(&second.ask(&["member", "set-address", "1", "no-port"])).contains("HOST:PORT"));
    assert_eq!(first.stop(), Some(0));
    std::fs::remove_dir_all(&first.folder).unwrap();
    for _start in 0..2 {
        let refused = first.command(&["--bootstrap"]).output().unwrap();
        assert_eq!(refused.status.code(), Some(3));
        assert!(complaint(&refused).contains("member 2 of an existing cluster"), "{}", complaint(&refused));
    }
    let began = Instant::now();
    while !get(&second.listen, "/readyz").1.contains("no leader with a quorum") {
        assert!(began.elapsed() < Duration::from_secs(30), "the survivor of a lost quorum stays ready");
        std::thread::park_timeout(Duration::from_millis(50));
    }
    assert!(get(&second.listen, "/metrics").1.contains("\nraft_has_leader 0\n"));
}
