//! The encryption of Secrets, and the other settings of the control plane.

use drivers_core::{DesiredCluster, ledger::LedgerStore as _};
use secrets::Secret;
use serde_json::Value;

use super::{changes::label, replace, world::World};

/// Returns the providers of the master that has booted last.
fn providers(world: &World) -> Value {
    let file = world
        .scripts
        .last()
        .unwrap()
        .split_once("hold encryption.yaml <<'END'\n")
        .and_then(|(_, rest)| rest.lines().next());
    file.map_or(Value::Null, |file| {
        serde_json::from_str::<Value>(file).unwrap()["resources"][0]["providers"].take()
    })
}

fn set(value: &str) -> impl Fn(&mut DesiredCluster) {
    move |after| {
        after.spec.label_version = model::VERSION;
        label(after, "secrets_encryption", value);
    }
}

#[tokio::test]
async fn a_new_cluster_encrypts_has_no_profiling_and_keeps_its_key_when_told_to_stop() {
    let mut world = World::labelled(3, 0, "api_server_cert_sans=api.shop.test").await;
    world.create().await.unwrap();
    let first = providers(&world);
    let script = &world.scripts[0];
    assert!(first[0]["secretbox"].is_object() && script.contains(r#""api.shop.test"]"#));
    assert_eq!(script.matches(r#"{"name":"profiling","value":"false"}"#).count(), 2 * 3);
    assert!(
        world
            .affected(|after| label(after, "kubeapi_options", "--encryption-provider-config=/own"))
            .contains("unreadable")
    );
    for (name, default) in [
        ("secrets_encryption", "True"),
        ("control_plane_profiling", "false"),
        ("kubelet_certificates", "verified"),
    ] {
        assert_eq!(world.affected(|after| label(after, name, default)), "", "{name}");
    }
    world.change(set("false")).await.unwrap();
    assert_eq!([&providers(&world)[1], &providers(&world)[0]], [&first[0], &first[1]]);
}

#[tokio::test]
async fn a_users_own_provider_is_left_alone() {
    let mut world = World::labelled(1, 0, "kubeapi_options=--encryption-provider-config=/own").await;
    world.create().await.unwrap();
    assert_eq!(providers(&world), Value::Null);
}

#[tokio::test]
async fn no_master_of_an_older_cluster_encrypts_before_all_can_decrypt() {
    let mut world = World::new(3, 0).await;
    world.create().await.unwrap();
    assert!(providers(&world)[0]["identity"].is_object() && providers(&world)[1]["secretbox"].is_object());
    assert!(world.affected(set("true")).contains("first set the label secrets_encryption to false"));
    // A template can bring the label without a change.
    set("true")(&mut world.desired);
    for (name, encrypts) in [("master-000000", false), ("master-000001", false), ("master-000002", true)] {
        replace(&mut world, name).await.unwrap();
        assert_eq!(providers(&world)[0]["secretbox"].is_object(), encrypts, "{name}");
    }
    assert!(world.keep_up().await["warning.nodes"].contains("do not encrypt Secrets yet"));
    assert_eq!(world.affected(set("true")), "master-000000 master-000001");
    world.change(set("false")).await.unwrap();
    world.change(set("true")).await.unwrap();
    assert!(providers(&world)[0]["secretbox"].is_object());
}

/// With another name or value, no new master could read its cluster's Secrets.
#[tokio::test]
async fn the_key_is_derived_as_in_cluster_version_18() {
    let mut world = World::labelled(1, 0, "etcd_volume_size=1").await;
    world.create().await.unwrap();
    world
        .store
        .write(world.desired.id, 1, Vec::new(), Some(Secret::new(br#"{"etcd.key": "recorded"}"#.to_vec())))
        .await
        .unwrap();
    replace(&mut world, "master-000000").await.unwrap();
    let key = &providers(&world)[0]["secretbox"]["keys"][0];
    assert_eq!(
        [&key["name"], &key["secret"]],
        ["jeroboam-1", "U/KaLUxcNsDJWqDMnSuRJEe0T+Jhi5ezWJDis0TBBD4="]
    );
}
