//! A member registers the ID of its Docker Engine, even if the engine starts later.

use std::time::{Duration, Instant};

use testkit::backend::Backend;

use crate::{Member, member::block_on};

#[test]
fn the_id_of_an_engine_that_starts_late_is_announced() {
    let directory = tempfile::tempdir().unwrap();
    let engine = block_on(Backend::start_cloud()).unwrap();
    engine.listener().set_open(false);
    let mut member = Member::new(directory.path());
    member.start(&["--bootstrap", "--set", &format!("drivers.docker.endpoint={}", engine.endpoint())]);
    member.status();
    let wait_for = |drivers: &str| {
        let began = Instant::now();
        while !String::from_utf8_lossy(&member.ask(&["member", "list"]).stdout)
            .split_whitespace()
            .any(|cell| cell == drivers)
        {
            assert!(began.elapsed() < Duration::from_secs(40), "the member never announces {drivers}");
            std::thread::park_timeout(Duration::from_millis(200));
        }
    };
    wait_for("local");

    engine.listener().set_open(true);
    wait_for("local,local@scripted");
    assert_eq!(member.stop(), Some(0));
}
