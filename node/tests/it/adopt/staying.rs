//! A cluster that stays `managed` is autoscaled, and `go-back` leaves nothing of that.

use serde_json::{Value, json};
use testkit::backend::magnum::MagnumCluster;

use super::{controllers::NAME, handover::Handover, steps::said};

const UUID: &str = MagnumCluster::UUID;
const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/kube-system/deployments/jeroboam-autoscaler";
const SECRET: &str = "/api/v1/namespaces/kube-system/secrets/jeroboam-autoscaler";
const ROLE: &str = "/apis/rbac.authorization.k8s.io/v1/clusterroles/jeroboam-autoscaler";

impl Handover {
    /// Lets the old autoscaler resize the workers, as the chart does for a label of the template.
    fn autoscale(&self) {
        let size = "cluster.x-k8s.io/cluster-api-autoscaler-node-group";
        let bounds = json!({format!("{size}-min-size"): "1", format!("{size}-max-size"): "7"});
        let path = format!(
            "/apis/cluster.x-k8s.io/v1beta1/namespaces/magnum-demo/machinedeployments/{NAME}-default-worker"
        );
        self.state().old.management.patch(&path, &json!({"metadata": {"annotations": bounds}}));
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
