//! Ledgers as earlier releases have stored them. Never edit one; when the rows change, record another:
//! `JEROBOAM_RECORD_LEDGER=NAME cargo xtask cargo test --workspace native::stored`.

use std::{collections::BTreeMap, env, fs, path::Path};

use model::{
    ledger::{LedgerRow, TOKEN_PREFIX},
    peer::join::{JoinOutcome, JoinRequest},
};
use serde_json::Value;

use super::world::{World, group, setting};

/// Returns the rows of an autoscaled cluster with volumes, options, a CA rotation, a worker that has failed to boot, and a group over its
/// quota.
async fn current_rows() -> BTreeMap<String, Value> {
    let mut world = World::new(3, 1).await;
    let labels = [("etcd_volume_size", "1"), ("boot_volume_size", "2"), ("kubelet_options", "--v=2"), ("auto_scaling_enabled", "true")];
    let labels = labels.into_iter().chain([("audit_log_enabled", "true")]);
    world.desired.spec.labels.extend(labels.map(|(name, value)| (name.to_owned(), value.to_owned())));
    world.create_for_rotation().await;
    let mark = drivers::Mark { cluster: world.desired.id, epoch: 1, operation: uuid::Uuid::from_u128(100).into() };
    world.driver.rotate(&mark, &world.desired, 1).await.unwrap();
    world.backend.cloud(|cloud| cloud.quotas.insert("servers", 5));
    world.desired.groups.push(group(3, "large", 2));
    (world.desired.groups[1].node_count, world.broken) = (2, vec!["minion-1"]);
    world.update().await.unwrap_err();
    world.store.log().rows.values().map(|row| (row.name.clone(), serde_json::from_slice(&row.value).unwrap())).collect()
}

#[tokio::test]
async fn every_stored_ledger_is_still_understood() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/native/ledgers");
    if let Ok(name) = env::var("JEROBOAM_RECORD_LEDGER") {
        let lines = current_rows().await.into_iter().map(|row| format!("{}\n", serde_json::to_string(&row).unwrap()));
        fs::write(directory.join(name).with_extension("jsonl"), String::from_iter(lines)).unwrap();
    }
    let files = Vec::from_iter(fs::read_dir(directory).unwrap().map(|file| file.unwrap().path()));
    assert!(!files.is_empty());
    for file in files {
        let (world, mut join) = (World::new(3, 2).await, None);
        for line in fs::read_to_string(&file).unwrap().lines() {
            let ((name, value), cluster) = (serde_json::from_str::<(String, Value)>(line).unwrap(), world.desired.id);
            if let Some((token, claim)) = name.strip_prefix(TOKEN_PREFIX).zip(value["claim"].as_str()) {
                let (token, claim) = (token.to_owned(), claim.to_owned());
                join = Some(JoinRequest { cluster, token, claim, kubeadm_version: "v1.34.3".to_owned(), ..JoinRequest::default() });
            }
            let row = LedgerRow { cluster, name: name.clone(), revision: 1, value: value.to_string().into_bytes() };
            world.store.log().rows.insert(name, row);
        }
        let names = world.names().await;
        assert!(names.ends_with("master-000000 master-000001 master-000002 minion-000000"), "{file:?}: {names}");
        let inventory = world.inventory();
        let count = |kind| inventory.resources.iter().filter(|found| found.kind == kind && found.id.is_some()).count();
        assert_eq!([count("server"), count("volume"), count("loadbalancer")], [5, 8, 1], "{file:?}");
        let script = world.join(&join.unwrap()).await.unwrap();
        assert_eq!((script.outcome(), setting(&script.text, "NUMBER")), (JoinOutcome::Script, "1"), "{file:?}");
    }
}
