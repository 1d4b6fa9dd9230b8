//! CA rotation. The nodes here poll without a notification, for which there is no Kubernetes.

use drivers::{Mark, Progress};
use model::{
    cluster_secrets::ClusterSecrets,
    operation::Kind,
    peer::join::{JoinOutcome, JoinRequest},
};

use super::{fake::request, world::World};

/// A cluster of a master and a worker, with a pending CA.
struct Rotation {
    world: World,
    /// The requests of the master and the worker.
    nodes: [JoinRequest; 2],
}

fn file<'s>(script: &'s str, name: &str) -> Option<&'s str> {
    Some(script.split_once(&format!("replace {name} <<'END'\n"))?.1.split_once("\nEND\n")?.0)
}

impl Rotation {
    async fn new() -> Self {
        let mut world = World::new(1, 1).await;
        world.create_for_rotation().await;
        let node = |name| {
            let booted = request(world.list("servers").iter().find(|server| server["name"].as_str().unwrap().contains(name)).unwrap());
            JoinRequest { token: booted.claim.clone(), ..booted }
        };
        let nodes = ["master", "minion"].map(node);
        Self { world, nodes }
    }

    /// Makes one call, and returns whether the rotation is done.
    async fn call(&self, operation: u128) -> Result<bool, String> {
        let mark = Mark { cluster: self.world.desired.id, epoch: 1, operation: uuid::Uuid::from_u128(100 + operation).into() };
        let progress = self.world.driver.rotate(&mark, &self.world.desired, 1).await.map_err(|error| error.to_string())?;
        Ok(progress == Progress::Done(()))
    }

    async fn send(&self, node: usize, succeeded: Option<bool>, reason: &str) -> (JoinOutcome, String) {
        let response = self.world.join(&JoinRequest { succeeded, reason: reason.to_owned(), ..self.nodes[node].clone() }).await.unwrap();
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
    let (old, new) = (secrets.authorities[0].certificate.trim(), secrets.coming[0].certificate.trim());
    assert_eq!(rotation.send(0, None, "").await.0, JoinOutcome::Denied, "a node has no token between rotations");
    assert_eq!(rotation.call(1).await, Ok(false));
    let first = rotation.follow(0).await;
    assert!(file(&first, "ca.crt").is_some_and(|trusted| trusted.starts_with(old) && trusted.ends_with(new)));
    assert_eq!(rotation.call(1).await, Ok(false));
    let index = rotation.world.store.log().index;
    assert_eq!(rotation.send(0, None, file(&first, "phase").unwrap()).await.0, JoinOutcome::Noted);
    assert_eq!(rotation.world.store.log().index, index, "a waiting node writes nothing");
    let pending = rotation.world.driver.pending(&rotation.world.desired, Kind::ClusterRotate).await.unwrap().description.unwrap();
    assert!(pending.starts_with("waiting for nodes to trust both CAs: minion-000000; failed to notify"), "{pending}");

    rotation.follow(1).await;
    assert_eq!(rotation.call(1).await, Ok(false));
    assert_eq!(rotation.send(0, None, file(&first, "phase").unwrap()).await.0, JoinOutcome::Script, "a late report counts for nothing");
    let (master, worker) = (rotation.follow(0).await, rotation.follow(1).await);
    assert_eq!([file(&master, "ca.crt"), file(&worker, "ca.crt")], [Some(new); 2]);
    assert!(file(&master, "ca.key").is_some() && file(&master, "ca.key") != file(&first, "ca.key"));
    assert!(file(&worker, "ca.key").is_none() && file(&worker, "node.crt").is_some());
    assert_eq!([rotation.call(1).await, rotation.call(1).await], [Ok(true), Ok(true)]);

    // The tokens end only with the operation, which may still fail.
    let phase = file(&master, "phase").unwrap();
    assert_eq!(rotation.send(0, None, phase).await.0, JoinOutcome::Noted);
    rotation.world.set_cas(ClusterSecrets { authorities: secrets.coming.clone(), coming: Vec::new(), ..secrets.clone() });
    assert_eq!([rotation.send(0, None, phase).await.0, rotation.send(1, None, phase).await.0], [JoinOutcome::Denied; 2]);
    assert!(rotation.world.rows().iter().all(|row| !row.name.starts_with("token/")));
    rotation.world.delete().await;
}

#[tokio::test]
async fn a_failed_switch_is_retried_from_the_old_signer() {
    let mut rotation = Rotation::new().await;
    rotation.call(1).await.unwrap();
    let (first, _) = (rotation.follow(0).await, rotation.follow(1).await);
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
    assert_eq!(file(&rotation.follow(0).await, "ca.key"), file(&first, "ca.key"));
    assert_eq!(rotation.call(2).await, Ok(false));
    rotation.world.store.log().now_ms += 15 * 60_000;
    let reason = rotation.call(2).await.unwrap_err();
    assert!(reason.starts_with("timed out after 15 minutes waiting for nodes to trust both CAs: minion-000000"), "{reason}");

    let index = rotation.world.store.log().index;
    for _ in 0..150 {
        rotation.send(1, None, "").await;
    }
    assert!(rotation.world.store.log().index - index <= 100);
    let worker = [rotation.world.nodes().await["minion-000000"].clone()];
    rotation.world.run(async |driver, mark, desired| driver.remove_nodes(mark, desired, &worker).await).await.unwrap();
    assert_eq!(rotation.send(1, None, "").await.0, JoinOutcome::Denied, "a removed node");
}
