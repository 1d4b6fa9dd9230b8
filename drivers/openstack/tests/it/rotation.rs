//! CA rotation. The nodes here poll without a notification, and the worker has no Node that could get one.

use std::time::Duration;

use certificates::CertificateAuthority;
use drivers_core::{NodeEdit, Progress, ledger::LedgerStore as _};
use model::{
    cluster_secrets::{ClusterSecrets, Purpose},
    operation::Kind,
    peer::join::{JoinOutcome, JoinRequest},
};
use serde_json::json;
use testkit::backend::kubernetes::{FakeKubernetes, Fault};

use super::{fake::request, lived_in, world::World};

/// A cluster of a master and a worker, with a pending CA.
struct Rotation {
    world: World,
    api: FakeKubernetes,
    /// The requests of the master and the worker.
    nodes: [JoinRequest; 2],
}

fn file<'s>(script: &'s str, name: &str) -> Option<&'s str> {
    Some(script.split_once(&format!("replace {name} <<'END'\n"))?.1.split_once("\nEND\n")?.0)
}

impl Rotation {
    async fn new() -> Self {
        let mut world = World::new(1, 1).await;
        let api = lived_in::create(&mut world).await;
        world.set_cas(world.secrets.0.clone());
        let node = |name| {
            let booted = request(
                world
                    .list("servers")
                    .iter()
                    .find(|server| server["name"].as_str().unwrap().contains(name))
                    .unwrap(),
            );
            JoinRequest { token: booted.claim.clone(), ..booted }
        };
        let nodes = ["master", "minion"].map(node);
        Self { world, api, nodes }
    }

    /// Makes one call, and returns whether the rotation is done.
    async fn call(&self, operation: u128) -> Result<bool, String> {
        let mark = lived_in::mark(&self.world, operation);
        let progress = self
            .world
            .driver
            .credentials()
            .unwrap()
            .rotate(&mark, &self.world.desired, 1)
            .await
            .map_err(|error| error.to_string())?;
        Ok(progress == Progress::Done(()))
    }

    async fn send(&self, node: usize, succeeded: Option<bool>, reason: &str) -> (JoinOutcome, String) {
        let response = self
            .world
            .join(&JoinRequest { succeeded, reason: reason.to_owned(), ..self.nodes[node].clone() })
            .await
            .unwrap();
        (response.outcome(), response.text)
    }

    /// Fetches the current phase, completes it, and returns its script.
    async fn follow(&self, node: usize) -> String {
        let (_, script) = self.send(node, None, "").await;
        assert_eq!(self.send(node, None, file(&script, "phase").unwrap()).await.0, JoinOutcome::Noted);
        script
    }
}

#[tokio::test]
async fn no_node_switches_before_all_trust_both_cas() {
    let mut rotation = Rotation::new().await;
    let secrets = rotation.world.secrets.0.clone();
    let old = secrets.authorities[0].certificate.trim();
    let new = secrets.coming[0].certificate.trim();
    assert_eq!(
        rotation.send(0, None, "").await.0,
        JoinOutcome::Denied,
        "a node has no token between rotations"
    );
    assert_eq!(rotation.call(1).await, Ok(false));
    let first = rotation.follow(0).await;
    assert!(file(&first, "ca.crt").is_some_and(|trusted| trusted.starts_with(old) && trusted.ends_with(new)));
    assert_eq!(rotation.call(1).await, Ok(false));
    let index = rotation.world.store.log().index;
    assert_eq!(rotation.send(0, None, file(&first, "phase").unwrap()).await.0, JoinOutcome::Noted);
    assert_eq!(rotation.world.store.log().index, index, "a waiting node writes nothing");
    let pending = rotation
        .world
        .driver
        .pending(&rotation.world.desired, Kind::ClusterRotate)
        .await
        .unwrap()
        .description
        .unwrap();
    assert!(
        pending.starts_with("waiting for nodes to trust both CAs: minion-000000; failed to notify"),
        "{pending}"
    );

    rotation.follow(1).await;
    assert_eq!(rotation.call(1).await, Ok(false));
    assert_eq!(
        rotation.send(0, None, file(&first, "phase").unwrap()).await.0,
        JoinOutcome::Script,
        "a late report counts for nothing"
    );
    let master = rotation.follow(0).await;
    let worker = rotation.follow(1).await;
    assert_eq!([file(&master, "ca.crt"), file(&worker, "ca.crt")], [Some(new); 2]);
    CertificateAuthority::from_pem(new, file(&master, "ca.key").unwrap()).unwrap();
    assert!(file(&worker, "ca.key").is_none() && file(&worker, "node.crt").is_some());
    assert_eq!([rotation.call(1).await, rotation.call(1).await], [Ok(true), Ok(true)]);

    // The tokens end only with the operation, which may still fail.
    let phase = file(&master, "phase").unwrap();
    assert_eq!(rotation.send(0, None, phase).await.0, JoinOutcome::Noted);
    rotation.world.set_cas(ClusterSecrets {
        authorities: secrets.coming.clone(),
        coming: Vec::new(),
        ..secrets.clone()
    });
    assert_eq!(
        [rotation.send(0, None, phase).await.0, rotation.send(1, None, phase).await.0],
        [JoinOutcome::Denied; 2]
    );
    assert!(rotation.world.rows().iter().all(|row| !row.name.starts_with("token/")));
    rotation.world.delete().await;
}

#[tokio::test]
async fn a_failed_switch_is_retried_from_the_old_signer() {
    let mut rotation = Rotation::new().await;
    rotation.call(1).await.unwrap();
    rotation.follow(0).await;
    rotation.follow(1).await;
    rotation.call(1).await.unwrap();
    let failure = format!("{} no kubelet", file(&rotation.follow(0).await, "phase").unwrap());
    rotation.send(1, Some(false), &failure).await;
    assert_eq!(rotation.call(1).await, Err("minion-000000: no kubelet".to_owned()));

    // Until the next operation begins, its CA must not reach a node as the only one.
    let secrets = rotation.world.secrets.0.clone();
    rotation.world.set_cas(ClusterSecrets { coming: secrets.authorities.clone(), ..secrets.clone() });
    assert_eq!(rotation.send(1, None, "").await.0, JoinOutcome::Noted);
    rotation.world.set_cas(secrets);
    assert_eq!(rotation.call(2).await, Ok(false));
    rotation.send(1, Some(false), &failure).await;
    let old = rotation.world.desired.authorities.open(Purpose::Cluster).await.unwrap();
    assert_eq!(file(&rotation.follow(0).await, "ca.key"), Some(old.key().pem().trim()));
    assert_eq!(rotation.call(2).await, Ok(false));
    rotation.world.store.log().now_ms += 15 * 60_000;
    let reason = rotation.call(2).await.unwrap_err();
    assert!(
        reason.starts_with("timed out after 15 minutes waiting for nodes to trust both CAs: minion-000000"),
        "{reason}"
    );

    let index = rotation.world.store.log().index;
    for _ in 0..150 {
        rotation.send(1, None, "").await;
    }
    assert!(rotation.world.store.log().index - index <= 100);
    let worker = [rotation.world.nodes().await["minion-000000"].clone()];
    rotation
        .world
        .run(async |driver, mark, desired| driver.edit_nodes(mark, desired, NodeEdit::Remove(&worker)).await)
        .await
        .unwrap();
    assert_eq!(rotation.send(1, None, "").await.0, JoinOutcome::Denied, "a removed node");
}

#[tokio::test]
async fn no_node_switches_before_the_pods_of_all_add_ons_have_restarted() {
    let rotation = Rotation::new().await;
    let both = rotation.world.desired.authorities.trusted(Purpose::Cluster);
    let trust_both = async |operation| {
        rotation.call(operation).await.unwrap();
        rotation.follow(0).await;
        rotation.follow(1).await;
    };
    let switches = async || {
        rotation.call(1).await == Ok(false)
            && file(&rotation.send(1, None, "").await.1, "phase").unwrap().ends_with("new")
    };
    lived_in::set_workloads(&rotation.api, 0, &both);
    trust_both(1).await;
    assert!(!switches().await && !switches().await);
    let pending = rotation
        .world
        .driver
        .pending(&rotation.world.desired, Kind::ClusterRotate)
        .await
        .unwrap()
        .description
        .unwrap();
    assert!(pending.starts_with("waiting for pods to restart: kube-system/kube-proxy"), "{pending}");
    lived_in::set_workloads(&rotation.api, 2, &both);
    assert!(switches().await);
    assert_eq!(lived_in::restarted(&rotation.api), lived_in::WORKLOADS);

    trust_both(2).await;
    (0..2).for_each(|_| rotation.api.inject("PATCH", Fault::Status(500)));
    assert_eq!(rotation.call(2).await, Ok(false));
    rotation.world.store.log().now_ms += 180_000;
    assert!(
        rotation.call(2).await.unwrap_err().starts_with("failed to restart"),
        "a webhook that refuses the restart"
    );
}

#[tokio::test]
async fn a_copy_of_a_masters_secret_gets_no_key() {
    let rotation = Rotation::new().await;
    let with_copy = async |reason: &str| {
        let request = JoinRequest {
            claim: "another".to_owned(),
            reason: reason.to_owned(),
            ..rotation.nodes[0].clone()
        };
        rotation.world.join(&request).await.unwrap()
    };
    rotation.call(1).await.unwrap();
    let first = with_copy("").await.text;
    assert!(!first.contains("PRIVATE KEY"));
    with_copy(file(&first, "phase").unwrap()).await;
    rotation.follow(0).await;
    rotation.follow(1).await;
    assert!(rotation.call(1).await.unwrap_err().starts_with("master-000000: two parties"));
    assert!(!with_copy("").await.text.contains("PRIVATE KEY"));

    rotation.call(2).await.unwrap();
    rotation.follow(0).await;
    rotation.follow(1).await;
    rotation.call(2).await.unwrap();
    assert_eq!(with_copy("").await.outcome(), JoinOutcome::Denied);
    let master = rotation.follow(0).await;
    let worker = rotation.follow(1).await;
    let key = file(&master, "front-proxy.key").unwrap();
    assert!(rotation.world.scripts.iter().all(|booted| !booted.contains(key)) && !worker.contains(key));
    assert_eq!(rotation.call(2).await, Ok(true));
}

#[tokio::test]
async fn an_expired_ca_is_renewed_for_its_rotation_and_for_new_nodes() {
    let mut rotation = Rotation::new().await;
    let (mut secrets, keyring) = rotation.world.secrets.clone();
    let now_ms = rotation.world.store.wall_ms();
    let expired =
        CertificateAuthority::with_validity("expired", now_ms - 86_400_000, Duration::from_secs(60)).unwrap();
    let data_key = keyring.cluster_key(secrets.cluster, &secrets.data_key).unwrap();
    secrets.authorities[0].certificate = expired.certificate_pem().to_owned();
    secrets.authorities[0].key.bytes =
        data_key.encrypt(&Purpose::Cluster.field(), &expired.key().pem().to_owned().into()).unwrap();
    rotation.world.set_cas(secrets);
    lived_in::serve_under(&rotation.api, &expired);

    assert_eq!(rotation.call(1).await, Ok(false));
    let master = rotation.follow(0).await;
    let worker = rotation.follow(1).await;
    let renewed =
        CertificateAuthority::from_pem(file(&master, "ca.crt").unwrap(), expired.key().pem()).unwrap();
    assert!(
        renewed.name() == "expired"
            && !renewed.has_expired(now_ms)
            && file(&worker, "ca.crt") == file(&master, "ca.crt")
    );
    rotation.call(1).await.unwrap();
    rotation.follow(0).await;
    rotation.follow(1).await;
    assert_eq!(rotation.call(1).await, Ok(true));
    rotation.world.desired.groups[1].node_count = 2;
    rotation.world.update().await.unwrap();
}

impl Rotation {
    /// Makes one call of a rotation of all keys, and then lets each node follow. Returns the last word of each
    /// phase that a node has got, with its script.
    async fn step_keys(&self) -> (bool, Vec<(usize, String, String)>) {
        let mark = lived_in::mark(&self.world, 1);
        let credentials = self.world.driver.credentials().unwrap();
        let progress = credentials.rotate_all_keys(&mark, &self.world.desired).await.unwrap();
        let mut followed = Vec::new();
        for node in 0..2 {
            let (_, script) = self.send(node, None, "").await;
            let Some(phase) = file(&script, "phase") else { continue };
            self.send(node, None, phase).await;
            followed.push((node, phase.rsplit('-').next().unwrap().to_owned(), script.clone()));
        }
        (progress == Progress::Done(()), followed)
    }
}

#[tokio::test]
async fn new_keys_reach_only_the_master_and_old_ones_go_after_the_pods_have_new_tokens() {
    const TOKEN: &str = "/api/v1/namespaces/default/secrets/token";
    let workload = |name: &str| format!("/apis/apps/v1/namespaces/default/deployments/{name}");
    let rotation = Rotation::new().await;
    let token = json!({"type": "kubernetes.io/service-account-token", "data": {"token": "b2xk"}});
    rotation.api.with(|api| api.set(TOKEN, token));
    for (name, has_token) in [("operator", true), ("database", false)] {
        let template = json!({"spec": {"automountServiceAccountToken": has_token}});
        // Its pods never become available.
        let object = json!({"spec": {"replicas": 1, "template": template}});
        rotation.api.with(|api| api.set(&workload(name), object));
    }
    let mut phases = Vec::new();
    let mut is_done = false;
    for _ in 0..30 {
        let followed;
        (is_done, followed) = rotation.step_keys().await;
        for (node, phase, script) in followed {
            assert!(node == 0 || !script.contains(".etcd.key <<"), "a worker gets no key");
            if phase == "drop" {
                assert!(rotation.api.with(|api| api.get(TOKEN))["data"]["token"].is_null());
            }
            phases.push(format!("{}:{phase}", ["master", "worker"][node]));
        }
        if is_done {
            break;
        }
        rotation.world.store.log().now_ms += 30_000;
    }
    phases.dedup();
    phases.truncate(9);
    let expected = "master:both worker:both master:accept master:use master:tokens worker:tokens master:drop \
                    master:new worker:new";
    assert_eq!((is_done, phases.join(" ").as_str()), (true, expected));
    let is_restarted =
        |name| rotation.api.with(|api| api.get(&workload(name))).to_string().contains("jeroboam.restart");
    assert_eq!(["operator", "database"].map(is_restarted), [true, false]);
    let operation = lived_in::mark(&rotation.world, 1).operation;
    let note = rotation.world.driver.kept(operation, &rotation.world.desired).await.unwrap();
    assert!(note.contains("the restart of default/operator has not ended"), "{note}");
}
