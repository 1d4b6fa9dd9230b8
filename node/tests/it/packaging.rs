//! The parts of the program that packages rely on: the version, man pages, and notifications to systemd.

use std::{os::unix::net::UnixDatagram, time::Duration};

use crate::{Member, get, run, said};

#[test]
fn the_version_is_followed_by_the_commit() {
    let version = said(&run(&["--version"]));
    let commit = version
        .strip_prefix(concat!("jeroboam ", env!("CARGO_PKG_VERSION"), " ("))
        .unwrap()
        .strip_suffix(")\n")
        .unwrap();
    let head = std::process::Command::new("git").args(["rev-parse", "--short=7", "HEAD"]).output().unwrap();
    let head = if head.status.success() { said(&head) } else { "unknown commit".to_owned() };
    assert_eq!(commit, option_env!("JEROBOAM_COMMIT").unwrap_or(&head).trim());
}

#[test]
fn nested_commands_have_man_pages() {
    let directory = tempfile::tempdir().unwrap();
    let pages = directory.path().join("man1");
    said(&run(&["man", pages.to_str().unwrap()]));
    assert!(std::fs::read_to_string(pages.join("jeroboam.1")).unwrap().contains("jeroboam\\-server(1)"));
    assert!(std::fs::read_to_string(pages.join("jeroboam-member-add.1")).unwrap().contains("\\-\\-valid"));
}

#[test]
fn systemd_is_notified_of_start_liveness_and_stop() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    let mut messages = std::iter::repeat_with(|| {
        let mut buffer = [0; 64];
        let length = socket.recv(&mut buffer).unwrap();
        String::from_utf8_lossy(&buffer[..length]).trim().to_owned()
    });
    let mut member = Member::new(directory.path());
    // systemd names the process that its watchdog is meant for.
    member.launch_through(&[
        "env",
        "-i",
        &format!("NOTIFY_SOCKET={}", path.display()),
        "WATCHDOG_USEC=4000000",
    ]);
    member.launch_through(&["/bin/sh", "-c", "WATCHDOG_PID=$$ exec \"$@\"", "sh"]);
    member.start(&["--bootstrap"]);

    assert_eq!(messages.by_ref().take(3).collect::<Vec<_>>(), ["READY=1", "WATCHDOG=1", "WATCHDOG=1"]);
    assert_eq!(get(&member.address, "/livez").0, "HTTP/1.1 200 OK");
    assert_eq!(member.stop(), Some(0));
    assert_eq!(messages.find(|message| message != "WATCHDOG=1").unwrap(), "STOPPING=1");
}
