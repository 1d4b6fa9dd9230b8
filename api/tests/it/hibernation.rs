//! The requests that a hibernated cluster accepts and refuses. The sequence tester runs the operations.

use model::{
    Command,
    cluster::hibernation::{snapshot_id, step},
    command::{SnapshotCreate, SnapshotProgress, SnapshotReport, StepBegin},
    id::OperationId,
    operation::State,
    snapshot::{Contents, Trigger},
};
use serde_json::{Value, json};

use crate::{
    maintenance::{native, set},
    observed::{OwnedCluster, node, write},
    server::{Answer, soon},
};

impl OwnedCluster {
    async fn act(&self, action: &str) -> Answer {
        self.send("POST", &format!("/actions/{action}"), &Value::Null, false).await
    }

    /// Plays the owner of a hibernation up to its last step. Returns the path of its snapshot.
    async fn stop(&self) -> String {
        let Self { id: cluster, epoch, .. } = *self;
        let running = self.get("/operations?limit=1").await["operations"][0]["operation"].take();
        let operation = OperationId::new(running.as_str().unwrap().parse().unwrap());
        let snapshot = snapshot_id(operation);
        let create = Command::SnapshotCreate(SnapshotCreate {
            cluster,
            snapshot,
            trigger: Trigger::Hibernation.into(),
        });
        let actor = Some(model::Actor { all_projects: true, ..model::Actor::default() });
        let request = raft::Write { actor, ..raft::Write::system(create) };
        self.server.handle.write(request, soon()).await.unwrap().outcome.into_result().unwrap();
        let progress = SnapshotProgress::Stored.into();
        let contents = Some(Contents::default());
        let stored =
            SnapshotReport { cluster, snapshot, epoch, progress, contents, ..SnapshotReport::default() };
        write(&self.server, Command::SnapshotReport(stored)).await;
        let begin = StepBegin { operation, epoch, name: step::STOP.to_owned(), ..StepBegin::default() };
        write(&self.server, Command::StepBegin(begin)).await;
        format!("/snapshots/{snapshot}")
    }
}

#[tokio::test]
async fn a_hibernated_cluster_takes_settings_and_refuses_all_that_needs_a_node() {
    let cluster = native().await;
    let path = format!("{}/actions/hibernate", cluster.path);
    cluster.server.post(&path, "{}").as_("other").send().await.is(404);
    cluster.server.post(&path, "{}").as_("reader").send().await.is(403);
    cluster.server.post(&path, r#"{"until": "Monday"}"#).send().await.is(400);
    cluster.act("wake").await.is(409);
    cluster.report_address().await;
    cluster.see(vec![node(true, 0), node(false, 0)]).await;
    cluster.act("hibernate").await.is(202);
    // The autoscaler sees the drained pods.
    cluster.resize(json!({"node_count": 3})).await.is(409);
    let snapshot = cluster.stop().await;
    cluster.end(State::Succeeded).await;
    cluster.see(vec![node(true, 0)]).await;
    let shown = cluster.get("").await;
    assert_eq!((&shown["hibernation"], &shown["node_count"]), (&json!("hibernated"), &json!(2)));
    assert_eq!(cluster.get("/nodes").await["nodes"], json!([]), "a late observation is dropped");

    for (method, rest, body) in [
        ("POST", "/actions/resize", json!({"node_count": 3})),
        ("POST", "/actions/hibernate", Value::Null),
        ("POST", "/nodegroups", json!({"name": "web"})),
        ("POST", "/snapshots", Value::Null),
        ("PATCH", "", set("/master_count", 3)),
        ("DELETE", &snapshot, Value::Null),
    ] {
        let answer = cluster.send(method, rest, &body, false).await.is(409);
        assert!(
            answer.text.contains("hibernated") || answer.text.contains("to wake"),
            "{rest}: {}",
            answer.text
        );
    }
    cluster.send("PATCH", "", &set("/flavor_id", "large"), false).await.is(202);
    let shown = cluster.get("").await;
    assert_eq!((&shown["flavor_id"], &shown["status"]), (&json!("large"), &json!("UPDATE_COMPLETE")));

    cluster.act("wake").await.is(202);
    assert!(snapshot.ends_with(&cluster.end(State::Failed).await.snapshot.unwrap().to_string()));
    assert_eq!(cluster.get("").await["hibernation"], "waking");
    cluster.send("DELETE", &snapshot, &Value::Null, false).await.is(409);
    cluster.send("DELETE", "", &Value::Null, false).await.is(204);
}

#[tokio::test]
async fn a_hibernation_that_fails_before_its_last_step_leaves_the_cluster_awake() {
    let cluster = native().await;
    cluster.act("hibernate").await.is(202);
    assert_eq!(cluster.get("").await["hibernation"], "hibernating");
    cluster.end(State::Failed).await;
    assert_eq!(cluster.get("").await["hibernation"], Value::Null);
    cluster.resize(json!({"node_count": 3})).await.is(202);
}

#[tokio::test]
async fn it_is_refused_if_the_state_could_not_be_kept() {
    let volume = json!({"etcd_volume_size": "5"});
    for (masters, labels, status) in [(1, json!({}), 409), (3, volume.clone(), 409), (1, volume, 200)] {
        let fields = json!({"master_count": masters, "master_lb_enabled": true, "labels": labels});
        let cluster = OwnedCluster::create("openstack", "kubernetes", fields).await;
        let without_store = cluster.server.beside(|settings| settings.snapshots = false);
        let schedule = set("/labels/awake_hours", "Mon-Fri 07:00-19:00 Europe/Berlin").to_string();
        let by_request = cluster.server.post(&format!("{}/actions/hibernate", cluster.path), "{}");
        for request in [by_request, cluster.server.patch(&cluster.path, &schedule)] {
            request.header("jeroboam-dry-run", "true").send_to(&without_store).await.is(status);
        }
    }
    let cluster = native().await;
    let answer = cluster.send("PATCH", "", &set("/labels/awake_hours", "07:00-19:00"), false).await.is(400);
    assert!(answer.text.contains("time zone"), "{}", answer.text);
    OwnedCluster::create("heat", "kubernetes", json!({})).await.act("hibernate").await.is(400);
}

#[tokio::test]
async fn a_label_that_hibernates_the_cluster_says_so_and_a_group_cannot_have_it() {
    let cluster = native().await;
    cluster.report_address().await;
    let warning = |answer: Answer| answer.header("jeroboam-warning").unwrap_or_default().to_owned();
    let labels = json!({"awake_hours": "never", "deletion_protection": "true"});
    let group = json!({"name": "pool", "node_count": 0, "labels": labels});
    let of_group = warning(cluster.send("POST", "/nodegroups", &group, true).await.is(200));
    assert!(
        of_group.contains("label awake_hours") && of_group.contains("label deletion_protection"),
        "{of_group}"
    );

    // A new cluster would stay awake for five minutes.
    cluster.resize(json!({"node_count": 3})).await.is(202);
    cluster.end(State::Succeeded).await;
    for (hours, sleeps) in [("always", false), ("never", true)] {
        let plan = cluster.send("PATCH", "", &set("/labels/awake_hours", hours), true).await.is(200);
        assert_eq!(warning(plan).contains("all servers are deleted"), sleeps);
    }
    cluster.send("PATCH", "", &set("/labels/awake_hours", "never"), false).await.is(202);
    cluster.end(State::Succeeded).await;
    assert_eq!(cluster.get("").await["hibernation_due"], "hibernate");
    cluster.act("hibernate").await.is(202);
    assert_eq!(cluster.get("").await["hibernation_due"], Value::Null);
    assert!(cluster.act("wake").await.is(409).text.contains("is hibernating"));
}
