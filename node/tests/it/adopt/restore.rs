//! The members are restored from a backup that is older than a step of an adoption.

use std::process::Output;

use serde_json::{Value, json};
use testkit::backend::magnum::MagnumCluster;

use super::{controllers::Rows, handover::Handover, steps::said};

const UUID: &str = MagnumCluster::UUID;

#[track_caller]
fn assert_refused(output: &Output, remedy: &str) {
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.code() == Some(6) && text.contains(remedy), "{output:?}");
}

#[test]
fn a_committed_cluster_survives_each_older_backup_and_returns_with_any_that_has_it() {
    let mut site = Handover::new();
    let before_hold = site.save_backup("before-hold");
    said(&site.run("hold chart"));
    let held = site.save_backup("held");
    said(&site.run("manage chart"));
    said(&site.run("commit --yes chart"));
    let [of_commit] = site.backups().try_into().unwrap();
    let commit = format!("commit --yes --no-backup {UUID}");

    site.restore(&before_hold);
    assert_refused(&site.run(&commit), "restore the backup that its commit has saved");

    site.restore(&held);
    // Either would drop the last copy of the cluster's keys.
    for step in ["manage", "go-back"] {
        assert_refused(&site.run(&format!("{step} {UUID}")), "run `jeroboam adopt commit`");
    }
    said(&site.run(&commit));
    assert_eq!(site.stage(), "committed");

    site.restore(&of_commit);
    assert_eq!(site.stage(), "managed");
    said(&site.run(&commit));
    assert_eq!((site.stage(), site.cloud_changes()), (json!("committed"), Vec::new()));
    assert!(said(&site.plan_deletion(UUID)).contains("would be deleted"));
}

#[test]
fn the_members_commit_no_held_cluster_that_cluster_api_runs() {
    let mut site = Handover::new();
    said(&site.run("hold chart"));
    let line = format!("POST /v1/jeroboam/adoptions/{UUID}");
    let commit = json!({"stage": "committing"});
    // A cluster gets its owner a moment after its hold.
    site.until(&line, &commit, |answer| answer.status != 503);
    let refused = site.send(&line, &commit);
    assert!(refused.body.to_string().contains("Cluster API still works on it"), "{}", refused.body);
    assert_eq!((refused.status, site.stage()), (409, json!("held")));
}

#[test]
fn a_managed_cluster_goes_back_after_a_restore_and_the_forgotten_worker_is_named() {
    let mut site = Handover::new();
    let before_hold = site.save_backup("before-hold");
    said(&site.run("manage chart"));
    site.add_worker();
    site.cloud_changes();

    site.restore(&before_hold);
    assert_eq!(site.stage(), Value::Null);
    let report = said(&site.run("go-back chart"));
    assert!(report.contains("the Node minion-000002 is in no record"), "{report}");
    assert_eq!(site.cloud_changes(), [""; 0]);
    let old = &site.state().old;
    assert_eq!((old.rows, old.with_pause(true)), (Rows::Live, Vec::new()));
}
