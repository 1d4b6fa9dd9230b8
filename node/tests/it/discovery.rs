//! Members that form their Raft group from `discovery.peers`, and lose their data directories.

use std::{
    fs,
    io::Write as _,
    path::Path,
    time::{Duration, Instant},
};

use super::{Member, complaint, free_port, group::wait_until, post, run, said, send};

struct Peer {
    member: Member,
    flags: Vec<String>,
}

impl Peer {
    fn start(&mut self) {
        fs::write(self.member.program.log(), "").unwrap();
        self.member.start(&self.flags.iter().map(String::as_str).collect::<Vec<_>>());
    }

    fn use_ca(&mut self, directory: &Path) {
        self.member.tls = Some(directory.to_owned());
    }

    /// Waits until the peer logs this reason for waiting, and checks that it has not become a member.
    fn waits_because(&self, reason: &str) {
        let began = Instant::now();
        loop {
            let log = self.member.program.read_log();
            if log.contains(reason) {
                return assert!(!self.member.data.join("IDENTITY").exists(), "{log}");
            }
            assert!(began.elapsed() < Duration::from_secs(30), "no {reason:?} in: {log}");
            std::thread::park_timeout(Duration::from_millis(20));
        }
    }
}

fn new_ca(directory: &Path) {
    said(&run(&["pki", "init", "--dir", directory.to_str().unwrap()]));
}

fn peers(directory: &Path) -> [Peer; 3] {
    let tokens = directory.join("tokens.toml");
    fs::write(
        &tokens,
        "[[token]]\ntoken = \"secret\"\nproject_id = \"p\"\nuser_id = \"u\"\nroles = [\"admin\"]\n",
    )
    .unwrap();
    new_ca(&directory.join("pki"));
    let addresses = [0, 1, 2].map(|_| format!("127.0.0.1:{}", free_port()));
    [0, 1, 2].map(|index| {
        let member = Member::new(&directory.join(index.to_string()));

        let flags = vec![
            format!("--peers={}", addresses.join(",")),
            format!("--set=discovery.listen={}", addresses[index]),
            format!("--tokens={}", tokens.display()),
            "--set=cluster.bootstrap_wait=1ms".to_owned(),
        ];
        let mut peer = Peer { member, flags };
        peer.use_ca(&directory.join("pki"));
        peer
    })
}

/// The line of a data directory's identity file that starts with `field`.
fn identity(peer: &Peer, field: &str) -> String {
    let text = fs::read_to_string(peer.member.data.join("IDENTITY")).unwrap();
    text.lines().find(|line| line.starts_with(field)).unwrap().to_owned()
}

#[test]
fn peers_form_one_group_and_a_wiped_first_peer_rejoins_under_a_new_id() {
    let directory = tempfile::tempdir().unwrap();
    let [mut first, mut second, mut third] = peers(directory.path());

    // A process with another CA is not a peer, so its empty directory does not count.
    new_ca(&directory.path().join("other"));
    third.use_ca(&directory.path().join("other"));
    [&mut first, &mut second, &mut third].into_iter().for_each(Peer::start);
    first.waits_because("invalid peer certificate");
    third.member.kill();
    third.use_ca(&directory.path().join("pki"));
    third.start();
    for peer in [&mut first, &mut second, &mut third] {
        peer.member.status_with("3 of 3 voters up");
    }
    let group = identity(&first, "cluster");
    let (status, body) = post(
        &first.member.address,
        "/v1/clustertemplates",
        r#"{"name": "kept", "coe": "swarm", "image_id": "i"}"#,
    );
    assert!(status.contains("201"), "{status} {body}");

    [&mut first, &mut second, &mut third].into_iter().for_each(|peer| peer.member.kill());
    fs::remove_dir_all(&first.member.data).unwrap();
    first.start();
    first.waits_because("a peer that does not answer may have data");
    second.start();
    first.waits_because("no leader with a quorum can be reached");
    third.start();

    first.member.status_with("3 of 3 voters up");
    assert_eq!(identity(&first, "cluster"), group);
    assert!(identity(&first, "member").ends_with('4'), "{}", identity(&first, "member"));
    let (status, body) = send(&first.member.address, "GET", "/v1/clustertemplates/kept", "");
    assert!(status.contains("200"), "{status} {body}");
    let gone = first.member.ask(&["member", "drain", "1"]);
    assert!(complaint(&gone).contains("there is no member 1"), "{}", complaint(&gone));
}

#[test]
fn a_recovered_peer_does_not_serve_beside_its_former_group() {
    let directory = tempfile::tempdir().unwrap();
    let mut peers = peers(directory.path());
    peers.iter_mut().for_each(Peer::start);
    peers.iter_mut().for_each(|peer| drop(peer.member.status_with("3 of 3 voters up")));
    peers.iter_mut().for_each(|peer| peer.member.kill());
    let [first, second, recovered] = &mut peers;
    said(&recovered.member.ask(&["recover", "--yes"]));
    let alarm = "alarm: not all peers are in Raft group";

    // One old volume has no quorum, and does not stop the new group.
    recovered.start();
    first.start();
    recovered.member.status_with(alarm);
    assert_eq!(recovered.member.alarm("other_group"), Some(true));
    second.start();
    assert_eq!(recovered.member.wait().code(), Some(5));
    recovered.start();
    wait_until("the start waits", || {
        recovered.member.program.read_log().contains("this member serves no request")
    });
    first.member.status_with(alarm);
    assert!(complaint(&recovered.member.ask(&["status"])).contains("no member is running"));

    for peer in [first, second] {
        peer.member.kill();
        fs::remove_dir_all(&peer.member.data).unwrap();
        peer.start();
    }
    recovered.member.status_with("3 of 3 voters up");
    recovered.member.status_with(": healthy");
}

#[test]
fn peers_that_sign_for_themselves_outlast_their_ca() {
    let directory = tempfile::tempdir().unwrap();
    let mut peers = peers(directory.path());
    let shared = directory.path().join("expired");
    new_ca(&shared);
    let expired =
        certificates::CertificateAuthority::with_validity("old", 86_400_000, Duration::from_secs(60))
            .unwrap();
    fs::write(shared.join("ca.pem"), expired.certificate_pem()).unwrap();
    fs::write(shared.join("ca.key"), expired.key().pem()).unwrap();
    for peer in &mut peers {
        peer.use_ca(&shared);
        peer.start();
    }
    peers[0].member.status_with("3 of 3 voters up");
    assert!(!peers[0].member.status_with(": healthy").contains("expire"));
}

#[test]
fn peers_whose_clocks_are_a_day_off_form_a_group() {
    let library = format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
    if !Path::new(&library).exists() {
        return std::io::stderr()
            .write_all(b"SKIPPED: discovery with wrong clocks needs the package libfaketime\n")
            .unwrap();
    }
    let directory = tempfile::tempdir().unwrap();
    let mut peers = peers(directory.path());
    for (peer, offset) in peers.iter_mut().zip(["+0", "+1d", "-1d"]) {
        for (name, value) in
            [("LD_PRELOAD", library.as_str()), ("FAKETIME", offset), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")]
        {
            peer.member.program.set_environment(name, Some(value));
        }
        peer.start();
    }
    for peer in &mut peers {
        assert!(peer.member.status_with("3 of 3 voters up").contains("leads term"));
    }
}
