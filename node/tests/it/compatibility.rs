//! The compatibility gate: this build against the fixture of every cluster version and release. See docs/internals/compatibility.md.

use std::path::Path;

use compat::Fixture;

fn fixtures() -> impl Iterator<Item = Fixture> {
    (model::version::FIRST..=model::VERSION).map(Fixture::new).chain(Fixture::releases())
}

fn binary() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_jeroboam"))
}

fn assert_unbroken(fixture: &Fixture, broken: &[String]) {
    assert!(broken.is_empty(), "this build breaks {fixture:?}:\n{}", broken.join("\n"));
}

#[tokio::test]
async fn released_data_opens_and_the_api_keeps_its_routes_fields_and_metrics() {
    let check = |fixture: Fixture| async move { assert_unbroken(&fixture, &fixture.check_server(binary()).await.unwrap()) };
    futures::future::join_all(fixtures().map(check)).await;
}

#[tokio::test]
async fn released_backups_restore_whole() {
    assert!(Fixture::releases().all(|release| release.has_backup()));
    for fixture in fixtures().filter(Fixture::has_backup) {
        assert_unbroken(&fixture, &fixture.check_backup(binary()).await.unwrap());
    }
}

#[test]
fn released_commands_and_flags_still_work() {
    assert_eq!(Fixture::check_flags(fixtures(), binary()).unwrap(), [""; 0]);
}

#[test]
fn released_config_keys_and_exit_codes_still_work() {
    for fixture in fixtures() {
        assert_unbroken(&fixture, &fixture.check_config_and_exit_codes(binary()).unwrap());
    }
}

#[test]
fn released_make_targets_still_exist() {
    for fixture in fixtures() {
        assert_unbroken(&fixture, &fixture.check_make_targets(include_str!("../../../Makefile")).unwrap());
    }
}
