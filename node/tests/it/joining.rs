//! A join finishes although its member restarts.

use std::time::Duration;

use crate::{Member, group::*, said};

#[test]
fn a_restarted_learner_finishes_its_join_and_a_demoted_one_stays() {
    let directory = tempfile::tempdir().unwrap();
    let [mut first, _second] = pair(directory.path(), false);
    let mut third = Member::new(&directory.path().join("3"));
    let token = token(&first);
    first.status_with("survives no further failure");
    // A silent Docker Engine delays the request for promotion by two seconds.
    let engine = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    third.set("drivers.docker.endpoint", &format!("tcp://{}", engine.local_addr().unwrap()));
    third.start(&["--token", &token]);
    third.status();
    third.kill();
    third.set("drivers.docker.endpoint", "");
    third.start(&["--token", &token]);
    first.status_with("survives 1 more failure");
    assert!(said(&first.ask(&["status", "--json"])).contains(r#""tolerated_failures":1"#));

    wait_until("the join is finished", || !third.data.join("JOINING").exists());
    said(&first.ask(&["member", "demote", "3"]));
    third.kill();
    third.start(&["--token", &token]);
    third.status_with(": healthy");
    std::thread::park_timeout(Duration::from_secs(1));
    assert!(first.status().contains("2 of 2 voters up"));
}

#[test]
fn a_join_that_is_killed_ever_later_finishes() {
    let directory = tempfile::tempdir().unwrap();
    let [mut first, _second] = pair(directory.path(), false);
    let mut third = Member::new(&directory.path().join("3"));
    let token = token(&first);
    for step in 1..=15 {
        third.start(&["--token", &token]);
        std::thread::park_timeout(Duration::from_millis(30 * step));
        third.kill();
    }
    third.start(&["--token", &token]);
    first.status_with("survives 1 more failure");
}
