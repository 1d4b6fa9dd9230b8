//! The tenants' commands while members die and responses are lost.

use std::{
    io::{BufRead as _, BufReader, Read as _},
    net::{Shutdown, TcpListener, TcpStream},
    process::Stdio,
    thread,
};

use super::{DOCKER, Tenant};
use crate::said;

#[test]
fn a_wait_outlasts_the_leader_that_it_uses() {
    let mut tenant = Tenant::with_mocks(3);
    tenant.text(DOCKER);
    // The creation cannot end before the kill.
    tenant.backend.listener().set_open(false);
    let mut command = tenant.command("cluster create web -t docker --wait --timeout 2m");
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut progress = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(progress.any(|line| line.contains("operation.accepted")));
    tenant.members[0].status_with("member 1 leads");
    tenant.members[0].kill();
    tenant.backend.listener().set_open(true);

    let rest = Vec::from_iter(progress).join("\n");
    assert!(
        rest.contains("retrying")
            && rest.matches("CREATE_COMPLETE").count() == 1
            && !rest.contains("operation.accepted"),
        "{rest}"
    );
    assert_eq!(said(&child.wait_with_output().unwrap()), "cluster web: cluster.create succeeded\n");
    assert_eq!(tenant.json("cluster list").as_array().unwrap().len(), 1);

    tenant.members[1].kill();
    tenant.fails("cluster create other -t docker --retry-for 2s", 1, "; the request may have taken effect");
    tenant.members[2].kill();
    assert!(
        !tenant
            .fails("cluster create other -t docker --retry-for 0s", 1, "cannot be reached")
            .contains("may have")
    );
}

/// Relays one request to `address`, and closes the connection when the response begins. Returns its URL.
fn lose_one_response(address: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut member = TcpStream::connect(address).unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        let client = listener.accept().unwrap().0;
        let mut from = client.try_clone().unwrap();
        let mut to = member.try_clone().unwrap();
        thread::spawn(move || std::io::copy(&mut from, &mut to));
        member.read_exact(&mut [0]).unwrap();
        client.shutdown(Shutdown::Both).unwrap();
    });
    url
}

#[test]
fn a_write_whose_response_is_lost_takes_effect_once() {
    let tenant = Tenant::with_mocks(1);
    for (line, list) in [(DOCKER, "template list"), ("cluster create web -t docker --wait", "cluster list")] {
        let urls = format!("{},{}", lose_one_response(&tenant.members[0].address), tenant.urls());
        let output = tenant.command(line).args(["--url", &urls]).output().unwrap();
        assert!(
            output.status.success() && String::from_utf8_lossy(&output.stderr).contains("was lost"),
            "{output:?}"
        );
        assert_eq!(tenant.json(list).as_array().unwrap().len(), 1);
    }
}
