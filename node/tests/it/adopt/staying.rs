//! A cluster that stays `managed` gets workers like its old ones. It is autoscaled, and `go-back` leaves
//! nothing of that.

use serde_json::{Value, json};
use testkit::backend::magnum::MagnumCluster;

use super::{controllers::NAME, handover::Handover, steps::said};

const UUID: &str = MagnumCluster::UUID;
const GROUPS: &str = "/apis/cluster.x-k8s.io/v1beta2/namespaces/magnum-demo/machinedeployments";
const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/kube-system/deployments/jeroboam-autoscaler";
const SECRET: &str = "/api/v1/namespaces/kube-system/secrets/jeroboam-autoscaler";
const ROLE: &str = "/apis/rbac.authorization.k8s.io/v1/clusterroles/jeroboam-autoscaler";

impl Handover {
    /// Lets the old autoscaler resize the workers, as the chart does for a label of the template.
    fn autoscale(&self) {
        let size = "cluster.x-k8s.io/cluster-api-autoscaler-node-group";
        let bounds = json!({format!("{size}-min-size"): "1", format!("{size}-max-size"): "7"});
        let path = format!("{GROUPS}/{NAME}-default-worker");
        self.state().old.management.patch(&path, &json!({"metadata": {"annotations": bounds}}));
    }

    /// Adds the group `infra` without nodes. The chart gives it the servers of the default group, whatever its
    /// row in Magnum says.
    fn add_group(&self, fields: &Value) {
        let old = &mut self.state().old;
        let default = old.management.get(&format!("{GROUPS}/{NAME}-default-worker")).to_string();
        let renamed = default.replace(r#""default-worker""#, r#""infra""#);
        let mut group: Value = serde_json::from_str(&renamed).unwrap();
        group["metadata"]["name"] = json!(format!("{NAME}-infra"));
        group["spec"]["replicas"] = json!(0);
        group["status"]["upToDateReplicas"] = json!(0);
        old.management.set(&format!("{GROUPS}/{NAME}-infra"), group);

        let mut row = old.saved["groups"][1].clone();
        row.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        row["name"] = json!("infra");
        row["uuid"] = json!("0b8f6f0e-5a0c-4a53-9d0e-6f1d6a1c7e11");
        row["node_count"] = json!(0);
        old.saved["groups"].as_array_mut().unwrap().push(row);
    }

    #[track_caller]
    fn await_warning(&mut self, fits: impl Fn(Option<&str>) -> bool) {
        self.until(&format!("GET /v1/clusters/{UUID}"), &Value::Null, |answer| {
            let health = &answer.body["health_status_reason"];
            health["warning.adoption"].is_string() && fits(health["warning.autoscaler"].as_str())
        });
    }
}

#[test]
fn the_owner_runs_an_autoscaler_until_the_cluster_goes_back() {
    let mut site = Handover::new();
    site.autoscale();
    said(&site.run("manage chart"));
    site.await_warning(|warning| warning.is_some_and(|text| text.contains("has no available pod")));
    let group = site.send(&format!("GET /v1/clusters/{UUID}/nodegroups/default-worker"), &Value::Null).body;
    assert_eq!((&group["min_node_count"], &group["max_node_count"]), (&json!(1), &json!(7)));

    let container =
        site.state().old.workload.get(DEPLOYMENT)["spec"]["template"]["spec"]["containers"][0].take();
    assert!(container["image"].as_str().unwrap().contains("/cluster-autoscaler:v1."), "{container}");
    assert!(container["command"].as_array().unwrap().contains(&json!("--cloud-provider=externalgrpc")));
    let secret = site.state().old.workload.get(SECRET);
    assert!(secret.to_string().contains("autoscaler.key"), "{secret}");
    site.state().old.workload.patch(DEPLOYMENT, &json!({"status": {"availableReplicas": 1}}));
    site.await_warning(|warning| warning.is_none());
    assert_eq!(site.cloud_changes(), [""; 0]);

    let plan = said(&site.run("go-back --plan chart"));
    let position = |action| plan.find(action).unwrap_or_else(|| panic!("{plan}"));
    assert!(position("delete the members' autoscaler") < position("let the old controllers resume"));
    said(&site.run("go-back chart"));
    for path in [DEPLOYMENT, SECRET, ROLE] {
        assert_eq!(site.state().old.workload.get(path), Value::Null);
    }
}

#[test]
fn the_health_says_so_if_the_members_serve_no_autoscaler() {
    let mut site = Handover::new();
    site.autoscale();
    site.restart(|member| member.settings.retain(|key, _| !key.starts_with("autoscaler.")));
    assert!(said(&site.run("manage chart")).contains("only if the members have autoscaler.advertise"));
    site.await_warning(|warning| warning.is_some_and(|text| text.contains("set autoscaler.advertise")));
    assert_eq!(site.state().old.workload.get(DEPLOYMENT), Value::Null);
}

#[test]
fn the_settings_of_a_further_group_that_its_driver_has_ignored_reach_no_worker() {
    let mut site = Handover::new();
    site.add_group(&json!({"labels": {"boot_volume_size": "33"}, "docker_volume_size": 100}));
    said(&site.run("manage chart"));
    let resize = json!({"nodegroup": "infra", "node_count": 1});
    assert_eq!(site.send(&format!("POST /v1/clusters/{UUID}/actions/resize"), &resize).status, 202);
    site.until(&format!("GET /v1/jeroboam/adoptions/{UUID}"), &Value::Null, |answer| {
        answer.body["servers"][3].is_string()
    });
    let changes = site.cloud_changes();
    assert!(changes.iter().all(|request| !request.contains("volumes")), "{changes:?}");
}
