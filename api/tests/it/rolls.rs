//! The groups that an upgrade includes, and the pace of each.

use model::{node::Node, operation::State};
use serde_json::{Value, json};

use crate::{
    maintenance::set,
    observed::{OwnedCluster, node},
};

/// Returns a cluster with the groups `web` and `gpu`, each with four nodes, and a template `next`.
async fn with_groups(of_cluster: Value, of_gpu: Value) -> OwnedCluster {
    let fields = json!({"docker_volume_size": 5, "node_count": 4, "labels": of_cluster});
    let cluster = OwnedCluster::create("openstack", "kubernetes", fields).await;
    cluster.report_address().await;
    for (name, labels) in [("gpu", of_gpu), ("web", json!({}))] {
        let group = json!({"name": name, "node_count": 4, "labels": labels, "merge_labels": true});
        cluster.send("POST", "/nodegroups", &group, false).await.is(202);
        cluster.end(State::Succeeded).await;
    }
    // The groups' nodes were created in turns.
    let names = ["web", "default-worker", "gpu"].into_iter().cycle();
    let workers =
        (0..12).zip(names).map(|(index, name)| Node { group: Some(name.to_owned()), ..node(false, index) });
    cluster.see(workers.chain([node(true, 0)]).collect()).await;
    let template = json!({"name": "next", "coe": "kubernetes", "image_id": "next", "driver": "openstack", "flavor_id": "small"});
    cluster.server.post("/v1/clustertemplates", &template.to_string()).at("1.10").send().await.is(201);
    cluster
}

impl OwnedCluster {
    /// Completes an upgrade. Returns its groups in their order, and the events' text.
    async fn upgrade(&self, mut body: Value) -> (String, String) {
        body["cluster_template"] = "next".into();
        self.send("POST", "/actions/upgrade", &body, false).await.is(202);
        let nodes = self.end(State::Succeeded).await.roll.unwrap().waiting;
        let mut groups = Vec::from_iter(nodes.into_iter().map(|node| node.group));
        groups.dedup();
        (groups.join(" "), self.get("/events").await.to_string())
    }
}

#[tokio::test]
async fn one_request_upgrades_all_groups_and_names_those_that_stay_behind() {
    let follows = |value: &str| json!({"upgrade_with_cluster": value});
    let all = json!({"all_nodegroups": true});
    for (of_cluster, of_gpu, request, further, behind) in [
        (json!({}), json!({}), json!({}), "", "gpu, web"),
        (json!({}), json!({}), all.clone(), " gpu web", ""),
        (json!({}), follows("false"), all, " web", "gpu"),
        (json!({}), follows("true"), json!({}), " gpu", "web"),
        (follows("true"), json!({}), json!({}), " gpu web", ""),
        (follows("true"), json!({}), json!({"all_nodegroups": false}), "", "gpu, web"),
    ] {
        let cluster = with_groups(of_cluster, of_gpu).await;
        let (groups, events) = cluster.upgrade(request).await;
        assert_eq!(groups, format!("default-master default-worker{further}"));
        let warned = events.split("keep their image: ").nth(1).and_then(|rest| rest.split(['"', ';']).next());
        assert_eq!(warned.unwrap_or_default(), behind);
        for name in ["gpu", "web"] {
            let group = cluster.get(&format!("/nodegroups/{name}")).await;
            assert_eq!(group["image_id"] == "next", further.contains(name), "{group}");
            assert!(group["status"].as_str().unwrap().ends_with("_COMPLETE"), "{group}");
        }
    }
}

#[tokio::test]
async fn each_group_rolls_at_its_own_pace() {
    let cluster =
        with_groups(json!({"max_surge": "50%"}), json!({"max_surge": "0", "max_unavailable": "3"})).await;
    let request = json!({"cluster_template": "next", "all_nodegroups": true});
    let planned = cluster.send("POST", "/actions/upgrade", &request, true).await.is(200).json();
    let limits = |name, surge, unavailable| json!({"nodegroup": name, "max_surge": surge, "max_unavailable": unavailable});
    assert_eq!(
        planned["operation"]["roll"]["limits"],
        json!([limits("default-worker", 2, 0), limits("gpu", 0, 3), limits("web", 2, 0)])
    );
    let (_, events) = cluster.upgrade(json!({"max_batch_size": 3})).await;
    assert!(events.contains("max_batch_size has no effect"), "{events}");
}

#[tokio::test]
async fn a_pace_or_a_selection_that_cannot_work_is_refused() {
    let cluster = with_groups(json!({"max_surge": "0"}), json!({})).await;
    for (value, reason) in [("0%", "both be 0"), ("-1", "non-negative"), ("101%", "0% to 100%")] {
        let answer = cluster.send("PATCH", "", &set("/labels/max_unavailable", value), false).await.is(400);
        assert!(answer.text.contains(reason), "{}", answer.text);
    }
    let both = json!({"cluster_template": "next", "all_nodegroups": true, "nodegroup": "gpu"});
    cluster.send("POST", "/actions/upgrade", &both, false).await.is(400);
}
