//! `jeroboam adopt manage`, `go-back` and `commit`, each interrupted at the changes that it requests.

use std::process::Output;

use serde_json::{Value, json};
use testkit::backend::{
    join_token,
    magnum::{Machine, MagnumCluster},
};

use super::{
    controllers::{NAME, Rows, VERSION},
    handover::{
        Handover,
        Interruption::{self, Kill, Refuse},
    },
};

const UUID: &str = MagnumCluster::UUID;

/// Returns the report of a step that has succeeded.
#[track_caller]
pub(super) fn said(output: &Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

impl Handover {
    /// Repeats a step until it has met no interruption, and must then have succeeded. Returns the changes at
    /// which it was interrupted.
    fn complete(&self, step: &str, interruptions: &'static [Interruption]) -> Vec<String> {
        let plan = said(&self.run(&format!("{step} --plan {UUID}")));
        assert!(plan.contains("Clusters: 1 planned") && self.state().changes.is_empty(), "{plan}");
        self.state().interruptions = interruptions;
        loop {
            let before = self.state().interrupted.len();
            let output = self.run(&format!("{step} {UUID}"));
            if self.state().interrupted.len() == before {
                assert!(said(&output).contains(" 0 failed"));
                break;
            }
        }
        self.state().interruptions = &[];
        let again = said(&self.run(&format!("{step} --all")));
        assert!(again.contains("Clusters: 0 done") && self.state().changes.is_empty(), "{again}");
        let mut lines =
            Vec::from_iter(std::mem::take(&mut self.state().interrupted).into_iter().map(|(line, ..)| line));
        lines.dedup();
        lines
    }

    pub(super) fn stage(&self) -> Value {
        self.send(&format!("GET /v1/jeroboam/adoptions/{UUID}"), &Value::Null).body["stage"].take()
    }

    fn resources(&self, kind: &str) -> Vec<Value> {
        self.state().old.backend.cloud(|cloud| cloud.resources.list(kind).to_vec())
    }

    /// Returns the requests that have changed the cloud since the last call.
    pub(super) fn cloud_changes(&self) -> Vec<String> {
        let requests = self.state().old.backend.cloud(|cloud| cloud.faults.take_requests());
        requests.into_iter().filter(|request| request.changes()).map(|request| request.line).collect()
    }

    /// Resizes the cluster through the member, and boots the new server.
    pub(super) fn add_worker(&mut self) {
        let resized =
            self.send(&format!("POST /v1/clusters/{UUID}/actions/resize"), &json!({"node_count": 3}));
        assert_eq!(resized.status, 202, "{}", resized.body);
        self.until(&format!("GET /v1/jeroboam/adoptions/{UUID}"), &Value::Null, |answer| {
            answer.body["servers"][3].is_string()
        });
        let plan = self.run(&format!("go-back --plan {UUID}"));
        assert!(
            plan.status.code() == Some(6)
                && String::from_utf8_lossy(&plan.stdout).contains("operation in progress"),
            "{plan:?}"
        );
        let server = self.resources("servers").pop().unwrap();
        let port =
            self.resources("ports").into_iter().find(|port| port["device_id"] == server["id"]).unwrap();
        let join = json!({"token": join_token(&server), "claim": server["id"], "kubeadm_version": VERSION});
        self.until("POST /v1/join", &join, |answer| answer.status == 200);
        let [server, port, address] = [&server["id"], &port["id"], &port["fixed_ips"][0]["ip_address"]]
            .map(|id| id.as_str().unwrap().to_owned());
        self.state().old.register(&Machine {
            name: "minion-000002".to_owned(),
            server,
            port,
            address,
            is_master: false,
        });
        let report = json!({"token": join["token"], "claim": join["claim"], "succeeded": true});
        self.until("POST /v1/join", &report, |answer| answer.status == 204);
        self.until(&format!("GET /v1/clusters/{UUID}"), &Value::Null, |answer| {
            answer.body["status"] == "UPDATE_COMPLETE"
        });
    }
}

#[track_caller]
fn assert_includes(lines: &[String], parts: &[&str]) {
    parts.iter().for_each(|part| assert!(lines.iter().any(|line| line.contains(part)), "{part}: {lines:#?}"));
}

#[test]
fn manage_and_go_back_resume_after_each_change() {
    let mut site = Handover::new();
    let foreign = site.state().old.foreign_objects();
    let changes = site.complete("manage", &[Refuse, Kill]);
    assert_includes(
        &changes,
        &[
            "members held",
            "Magnum withdraw",
            "/clusters/",
            "-autoscaler",
            "/manifests/",
            "/nodes/",
            "members managed",
        ],
    );
    assert_eq!((site.stage(), site.cloud_changes()), (json!("managed"), Vec::new()));

    site.add_worker();
    site.state().old.backend.cloud(|cloud| cloud.quotas.insert("servers", 4));
    let refused = site.run(&format!("go-back {UUID}"));
    assert!(
        String::from_utf8_lossy(&refused.stdout).contains("Cluster API needs 1 instances (0 available)"),
        "{refused:?}"
    );
    assert_eq!(site.stage(), "managed");
    site.state().old.backend.cloud(|cloud| cloud.quotas.clear());
    let changes = site.complete("go-back", &[Kill]);
    assert_includes(
        &changes,
        &[
            "members returning",
            "/machinedeployments/",
            "/eviction",
            "cluster DELETE",
            "restore",
            "members returned",
        ],
    );
    site.until(&format!("GET /v1/clusters/{UUID}"), &Value::Null, |answer| answer.status == 404);
    let servers = Vec::from_iter(site.resources("servers").iter().map(|server| server["id"].clone()));
    let old = &site.state().old;
    assert_eq!(servers, Vec::from_iter(old.cluster.machines.iter().map(|machine| json!(machine.server))));
    assert_eq!(
        (old.rows, old.replicas(), &old.saved["groups"][1]["node_count"]),
        (Rows::Live, Some(3), &json!(3))
    );
    assert_eq!((old.with_pause(true), old.workload.list("/api/v1/nodes").len()), (Vec::new(), 4));
    for object in old.objects() {
        assert!(!object["metadata"]["annotations"].to_string().contains("jeroboam"), "{object}");
    }
    assert_eq!(old.foreign_objects(), foreign);
}

#[test]
fn commit_needs_paused_controllers_and_resumes_after_each_change() {
    let site = Handover::new();
    let refuses = |step: &str, reason: &str| {
        let output = site.run(&format!("{step} {UUID}"));
        assert!(
            output.status.code() == Some(6) && String::from_utf8_lossy(&output.stdout).contains(reason),
            "{output:?}"
        );
        assert!(site.state().changes.is_empty());
    };
    let foreign = site.state().old.foreign_objects();
    refuses("commit --yes", "it is not managed");
    said(&site.run("manage chart"));
    let plan = site.plan_deletion(UUID);
    assert!(
        !plan.status.success()
            && String::from_utf8_lossy(&plan.stderr).contains("is managed: it is being adopted"),
        "{plan:?}"
    );
    site.state().old.resume();
    refuses("commit --yes", &format!("the Cluster {NAME} is not paused"));
    said(&site.run("manage chart"));

    refuses("commit --yes --backup-dir missing", "give --no-backup");
    site.state().cuts_backups = true;
    refuses("commit --yes", "failed to save a backup");
    site.state().cuts_backups = false;
    assert!(site.backups().is_empty());
    assert!(!said(&site.run("commit --plan --no-backup chart")).contains("backup"));

    let changes = site.complete("commit --yes", &[Kill]);
    let backup = std::fs::read(&site.backups()[0]).unwrap();
    storage::backup::Reader::open(backup.as_slice()).unwrap().verify().unwrap();
    assert_includes(
        &changes,
        &[
            "members committing",
            "-cloud-credentials",
            "members committed",
            "/openstackclusters/",
            "Magnum discard",
        ],
    );
    assert_eq!((site.stage(), site.cloud_changes()), (json!("committed"), Vec::new()));
    refuses("go-back", "which is final");
    assert!(said(&site.plan_deletion(UUID)).contains("would be deleted"));
    let old = &site.state().old;
    assert_eq!((old.rows, old.objects(), old.foreign_objects()), (Rows::Discarded, Vec::new(), foreign));
}

#[test]
fn go_back_replaces_a_machine_that_cluster_api_has_given_up() {
    let mut site = Handover::new();
    said(&site.run("manage chart"));
    site.add_worker();
    let machine = site.state().old.add_failed_machine();
    assert!(said(&site.run("go-back --plan chart")).contains("which has failed: Quota exceeded"));
    said(&site.run("go-back chart"));
    assert_eq!(site.state().old.management.get(&machine), Value::Null);
}

#[test]
fn commit_removes_the_further_objects_of_magnum_cluster_apis_autoscaler() {
    let site = Handover::new();
    said(&site.run("manage chart"));
    let collections = [
        "/api/v1/namespaces/magnum-demo/services",
        "/apis/policy/v1/namespaces/magnum-demo/poddisruptionbudgets",
        "/apis/rbac.authorization.k8s.io/v1/clusterroles",
        "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
    ];
    let cluster = format!("/apis/cluster.x-k8s.io/v1beta2/namespaces/magnum-demo/clusters/{NAME}");
    site.state()
        .old
        .management
        .patch(&cluster, &json!({"spec": {"topology": {"classRef": {"name": "magnum"}}}}));
    for (collection, owner) in collections.iter().flat_map(|path| [(path, NAME), (path, "other")]) {
        site.state().old.management.set(&format!("{collection}/{owner}-autoscaler"), json!({}));
    }
    said(&site.run("commit --yes --no-backup chart"));
    for collection in collections {
        let exists =
            |owner| site.state().old.management.get(&format!("{collection}/{owner}-autoscaler")).is_object();
        assert_eq!([NAME, "other"].map(exists), [false, true], "{collection}");
    }
}
