//! The compatibility gate: this build against the fixture of every release and of the early cluster versions,
//! and against all released interfaces. See docs/internals/compatibility.md.
//!
//! Each test also shows that the gate fails when an interface is missing.

use std::path::Path;

use compat::{Fixture, Interfaces, Kind};
use futures::StreamExt as _;

const GROUPS_AT_ONCE: usize = 5;

fn binary() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_jeroboam"))
}

fn assert_unbroken(fixture: &Fixture, broken: &[String]) {
    assert!(broken.is_empty(), "this build breaks {fixture:?}:\n{}", broken.join("\n"));
}

/// Asserts that `lost` has one entry, which names the interface that the test has made up.
fn assert_only_lost(lost: &[String], made_up: &str) {
    assert!(
        matches!(lost, [only] if only.contains(made_up)),
        "expected only {made_up}, but this build lacks:\n{}",
        lost.join("\n")
    );
}

/// Returns the released interfaces, and one that this build lacks.
fn released_with(kind: Kind, made_up: &str) -> Interfaces {
    let mut released = Interfaces::released().unwrap();
    released.list_mut(kind).insert(made_up.to_owned());
    released
}

#[test]
fn every_released_cluster_version_is_recorded() {
    assert!(Fixture::all().contains(&Fixture::new(model::version::FIRST)));
    assert_eq!(compat::unrecorded_versions(model::VERSION), [0; 0], "see docs/internals/compatibility.md");
    // A build that opens a further version before this one is recorded.
    let unreleased = compat::RELEASES.last().unwrap().cluster_version + 1;
    assert_eq!(compat::unrecorded_versions(unreleased + 1), [unreleased]);
}

#[tokio::test]
async fn released_data_opens_and_the_api_keeps_its_routes_fields_and_metrics() {
    let check = |fixture: Fixture| async move {
        let (broken, served) = fixture.check_server(binary()).await.unwrap();
        assert_unbroken(&fixture, &broken);
        (fixture, served)
    };
    // All groups at once would starve each other of processor time, until their leases expire and no
    // operation advances.
    let all: Vec<_> =
        futures::stream::iter(Fixture::all()).map(check).buffer_unordered(GROUPS_AT_ONCE).collect().await;
    // Each check has finalized the upgrade, but only the newest data has every kind of object.
    let newest = Fixture::releases().last().unwrap();
    let (_, served) = all.iter().find(|(fixture, _)| *fixture == newest).unwrap();
    let released = Interfaces::released().unwrap();
    assert_unbroken(&newest, &released.lost_by_server(served));
    for kind in [Kind::Routes, Kind::Fields, Kind::CliFields, Kind::Metrics] {
        let mut served = served.clone();
        let removed = released.clone().list_mut(kind).pop_first().unwrap();
        served.list_mut(kind).remove(&removed);
        assert_only_lost(&released.lost_by_server(&served), &removed);
    }
}

#[tokio::test]
async fn released_backups_restore_whole() {
    assert!(Fixture::releases().all(|release| release.has_backup()));
    for fixture in Fixture::all().into_iter().filter(Fixture::has_backup) {
        assert_unbroken(&fixture, &fixture.check_backup(binary()).await.unwrap());
    }
}

#[tokio::test]
async fn the_setup_continues_in_released_directories() {
    assert!(Fixture::releases().last().unwrap().has_user_files());
    for release in Fixture::releases().filter(Fixture::has_user_files) {
        release.check_setup(binary()).await.unwrap();
    }
}

#[test]
fn released_commands_and_flags_still_work() {
    assert_only_lost(
        &released_with(Kind::Flags, "jeroboam status --removed").lost_flags(binary()).unwrap(),
        "--removed",
    );
}

#[test]
fn released_config_keys_and_exit_codes_still_work() {
    let released = released_with(Kind::ConfigKeys, "api.removed = 1");
    assert_only_lost(&released.lost_config_keys_and_exit_codes(binary()).unwrap(), "api.removed");
}

#[test]
fn released_make_targets_still_exist() {
    assert_only_lost(
        &released_with(Kind::MakeTargets, "removed").lost_make_targets(include_str!("../../../Makefile")),
        "lost removed",
    );
}
