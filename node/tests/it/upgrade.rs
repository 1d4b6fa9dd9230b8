//! Holding and finalizing an upgrade. `chaos upgrade` does the same beside the previous release's binary.

use std::path::Path;

use compat::{Fixture, Group};
use model::{VERSION, version::FIRST};
use serde_json::{Value, json};

use crate::{Member, complaint, said};

/// The data of the first release, with an unused join token for member 4.
async fn released_data() -> Group {
    Fixture::new(FIRST).restore(Path::new(env!("CARGO_BIN_EXE_jeroboam"))).await.unwrap()
}

async fn cluster_version(group: &Group) -> Value {
    group.get(1, "/v1/jeroboam/status").await.unwrap()["cluster_version"].take()
}

async fn start(group: &mut Group, members: &[usize], auto_finalize: bool) {
    let settings = if auto_finalize { vec![("cluster.auto_finalize", "true")] } else { Vec::new() };
    for member in members {
        group.start(*member, &settings).unwrap();
    }
    for member in members {
        let announced = |body: &Value| body["members"][member - 1]["version_max"] == VERSION;
        group.wait_for(1, "/v1/jeroboam/members", announced).await.unwrap();
    }
}

#[tokio::test]
async fn the_version_is_held_until_all_members_are_upgraded_and_the_operator_finalizes() {
    let mut group = released_data().await;
    start(&mut group, &[1, 2], false).await;
    let refusal = group.command(1, &["upgrade", "finalize"]).await.unwrap_err().to_string();
    assert!(refusal.ends_with("upgrade or remove these members first: 3"), "{refusal}");
    assert!(group.command(2, &["status"]).await.unwrap().contains("members still to upgrade: 3\n"));

    start(&mut group, &[3], false).await;
    // The leader's balancer, which raises the version under `auto_finalize`, runs twice a second.
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    let status: Value =
        serde_json::from_str(&group.command(3, &["upgrade", "status", "--json"]).await.unwrap()).unwrap();
    assert_eq!(
        status,
        json!({"cluster_version": FIRST, "supported_version": VERSION, "outdated_members": [], "affected_templates": []})
    );

    let raised = group.command(2, &["upgrade", "finalize"]).await.unwrap();
    assert_eq!(raised, format!("raised the cluster version from {FIRST} to {VERSION}\n"));
    assert_eq!(
        group.command(1, &["upgrade", "finalize"]).await.unwrap(),
        format!("the cluster version is already {VERSION}\n")
    );
    assert_eq!(cluster_version(&group).await, VERSION);
    assert!(
        group.command(1, &["member", "list"]).await.unwrap().contains("invited"),
        "the unused token stays valid"
    );
}

#[tokio::test]
async fn no_owner_is_asked_for_an_inspection_before_the_upgrade_is_finalized() {
    let mut group = released_data().await;
    start(&mut group, &[1, 2, 3], false).await;
    let clusters = group.get(1, "/v1/clusters").await.unwrap();
    let path = format!("/console/clusters/{}/inspection", clusters["clusters"][0]["uuid"].as_str().unwrap());
    let is_held =
        async || group.get(1, &path).await.is_err_and(|error| error.to_string().contains("finalized"));
    assert!(is_held().await);
    group.command(1, &["upgrade", "finalize"]).await.unwrap();
    assert!(!is_held().await);
}

#[tokio::test]
async fn auto_finalize_raises_the_version_when_the_last_member_is_upgraded() {
    let mut group = released_data().await;
    start(&mut group, &[1, 2], true).await;
    assert_eq!(cluster_version(&group).await, FIRST);
    let directory = tempfile::tempdir().unwrap();
    let has_manifest = async |group: &Group| {
        let file = directory.path().join("backup");
        group.command(2, &["backup", "save", "--force", file.to_str().unwrap()]).await.unwrap();
        crate::secrets::backup_has(&std::fs::read(file).unwrap(), &["apiVersion"])
    };
    let pod = group.get(1, "/v1/pods/web").await.unwrap();
    assert!(has_manifest(&group).await && pod["manifest"].is_string());
    start(&mut group, &[3], true).await;
    group.wait_for(1, "/v1/jeroboam/status", |status| status["cluster_version"] == VERSION).await.unwrap();

    // The released data has its manifests in plain text.
    let encrypted = async { while has_manifest(&group).await {} };
    tokio::time::timeout(std::time::Duration::from_secs(90), encrypted).await.unwrap();
    assert_eq!(group.get(1, "/v1/pods/web").await.unwrap(), pod);
}

#[test]
fn a_new_cluster_starts_at_the_newest_version() {
    let directory = tempfile::tempdir().unwrap();
    let mut member = Member::new(directory.path());
    member.start(&["--bootstrap"]);
    assert!(!member.status().contains("upgrade"));
    assert!(
        said(&member.ask(&["upgrade", "status"]))
            .starts_with(&format!("cluster version {VERSION}; no upgrade is pending"))
    );
}

#[tokio::test]
async fn data_of_a_newer_cluster_version_is_refused_at_the_start() {
    let directory = tempfile::tempdir().unwrap();
    let member = Member::new(directory.path());
    let store = storage::Store::create_in(&member.data, uuid::Uuid::nil(), 1).await.unwrap();
    let mut transaction = store.state.begin();
    model::record::put(&mut transaction, &model::meta::Meta { version: VERSION + 1, ..Default::default() })
        .unwrap();
    store.state.commit(transaction, storage::Mark::new(1, ""), None).unwrap();
    store.flush().await.unwrap();
    drop(store);

    let output = member.command(&[]).output().unwrap();
    assert!(
        complaint(&output).contains(&format!("is at cluster version {}", VERSION + 1)),
        "{}",
        complaint(&output)
    );
    assert_eq!(output.status.code(), Some(3));
}
