//! Node groups: inheritance, size limits, labels and taints, lists and deletion.

use serde_json::{Value, json};

use crate::{
    clusters::{settled, with_template},
    owner,
    server::{Answer, RequestBuilder, Server},
};

const GROUPS: &str = "/v1/clusters/c/nodegroups";

/// A complete cluster `c` with labels and a flavor.
async fn made() -> Server {
    let server = with_template().await;
    owner::start(&server);
    let body = r#"{"name":"c","cluster_template_id":"t","node_count":2,"labels":{"min_node_count":"1","y":"3"},"merge_labels":true}"#;
    server.post("/v1/clusters", body).send().await.is(202);
    settled(&server, "/v1/clusters/c", "CREATE_COMPLETE").await;
    server
}

async fn get(server: &Server, path: &str) -> Answer {
    server.get(path).at("1.9").send().await
}

async fn post(server: &Server, path: &str, body: &str) -> Answer {
    server.post(path, body).at("1.9").send().await
}

async fn patch(server: &Server, group: &str, body: &str) -> Answer {
    server.patch(&format!("{GROUPS}/{group}"), body).at("1.9").send().await
}

fn names(answer: &Value) -> Vec<String> {
    answer["nodegroups"]
        .as_array()
        .unwrap()
        .iter()
        .map(|group| group["name"].as_str().unwrap().to_owned())
        .collect()
}

#[tokio::test]
async fn new_group_inherits_cluster_defaults() {
    let server = made().await;
    let body = r#"{"name":"gpu","node_count":"2","min_node_count":1,"max_node_count":3,"role":"gpu","flavor_id":"big","image_id":null,
                   "labels":{"z":true},"merge_labels":true,"docker_volume_size":10,"is_default":true,"status":"x","node_labels":{"accel":"yes"},
                   "node_taints":[{"key":"accel","value":"a","effect":"NoSchedule"},{"key":"b","effect":"NoExecute"}]}"#;
    let made = post(&server, GROUPS, body).await.is(202);
    assert!(made.header("location").is_none());
    let made = made.json();
    assert_eq!(
        (&made["image_id"], &made["flavor_id"], &made["is_default"]),
        (&json!("i"), &json!("big"), &json!(false))
    );
    assert_eq!(made["labels"], json!({"min_node_count": "1", "x": "1", "y": "3", "z": "True"}));
    assert_eq!(
        (&made["labels_added"], &made["labels_overridden"], &made["labels_skipped"]),
        (&json!({"z": "True"}), &json!({}), &json!({}))
    );
    assert_eq!(
        made["node_taints"],
        json!([{"key": "accel", "value": "a", "effect": "NoSchedule"}, {"key": "b", "effect": "NoExecute"}])
    );
    // The owner may finish before the response is read.
    assert!(
        ["CREATE_IN_PROGRESS", "CREATE_COMPLETE"].map(|status| json!(status)).contains(&made["status"]),
        "{made}"
    );
    assert_eq!((&made["merge_labels"], &made["project_id"]), (&json!(false), &json!("a")));
    let cluster = settled(&server, "/v1/clusters/c", "UPDATE_COMPLETE").await;
    assert_eq!((&cluster["node_count"], &cluster["uuid"]), (&json!(4), &made["cluster_id"]));
    let shown = get(&server, &format!("{GROUPS}/gpu")).await.is(200).json();
    assert_eq!(
        (&shown["status"], &shown["id"], &shown["uuid"]),
        (&json!("CREATE_COMPLETE"), &json!(3), &made["uuid"])
    );
    let href = format!(
        "http://test:9511/v1/clusters/{}/nodegroups/{}",
        cluster["uuid"].as_str().unwrap(),
        made["uuid"].as_str().unwrap()
    );
    assert_eq!(shown["links"][0]["href"], href);
    assert_eq!(
        server.get("/v1/stats").send().await.is(200).json(),
        json!({"clusters": 1, "nodes": 5}),
        "masters are machines, too"
    );

    // Unset fields come from the cluster; the group's own labels replace all of the cluster's.
    post(&server, GROUPS, r#"{"name":"plain"}"#).await.is(202);
    let plain = get(&server, &format!("{GROUPS}/plain")).await.json();
    assert_eq!(
        (&plain["flavor_id"], &plain["role"], &plain["node_count"]),
        (&json!("small"), &json!("worker"), &json!(1))
    );
    assert_eq!(plain["labels"], cluster["labels"]);
    let own = post(&server, GROUPS, r#"{"name":"own","labels":{"y":"4"}}"#).await.is(202).json();
    assert_eq!((&own["labels"], &own["labels_overridden"]), (&json!({"y": "4"}), &json!({"y": "3"})));
    assert_eq!(own["labels_skipped"], json!({"min_node_count": "1", "x": "1"}));
}

#[tokio::test]
async fn groups_are_filtered_by_role_and_paged() {
    let server = made().await;
    for name in ["b", "a"] {
        post(
            &server,
            GROUPS,
            &format!(r#"{{"name":"{name}","role":"gpu","min_node_count":1,"max_node_count":5}}"#),
        )
        .await
        .is(202);
    }
    let all = get(&server, &format!("{GROUPS}/")).await.is(200).json();
    assert_eq!(names(&all), ["default-master", "default-worker", "b", "a"]);
    assert!(all["nodegroups"][0].get("links").is_none());
    assert_eq!(
        (&all["nodegroups"][2]["min_node_count"], &all["nodegroups"][2]["max_node_count"]),
        (&json!(1), &json!(5))
    );
    assert_eq!(names(&get(&server, &format!("{GROUPS}?role=gpu&sort_key=name")).await.json()), ["a", "b"]);
    let first = get(&server, &format!("{GROUPS}?role=gpu&limit=1")).await.json();
    let next = first["next"].as_str().unwrap();
    assert!(
        next.contains("role=gpu")
            && next.contains("/nodegroups?position=")
            && next.contains("&sort_key=id&sort_dir=asc&limit=1&marker="),
        "{next}"
    );
    let rest = get(&server, next.split_once("9511").unwrap().1).await.is(200).json();
    assert_eq!((names(&first), names(&rest)), (vec!["b".to_owned()], vec!["a".to_owned()]));
}

#[tokio::test]
async fn bounds_labels_and_taints_are_patched() {
    let server = made().await;
    let body = r#"[{"op":"replace","path":"/min_node_count","value":"0"},{"op":"add","path":"/max_node_count","value":4},
                   {"op":"add","path":"/node_labels","value":"{'tier': 'front'}"},
                   {"op":"replace","path":"/node_taints","value":"[{'key': 'k', 'effect': 'NoExecute'}]"}]"#;
    let changed = patch(&server, "default-worker", body).await.is(202).json();
    assert_eq!((&changed["min_node_count"], &changed["max_node_count"]), (&json!(0), &json!(4)));
    assert_eq!(
        (&changed["node_labels"], &changed["node_taints"]),
        (&json!({"tier": "front"}), &json!([{"key": "k", "effect": "NoExecute"}]))
    );
    settled(&server, "/v1/clusters/c", "UPDATE_COMPLETE").await;
    patch(&server, "default-worker", "[]").await.is(202);
    let shown = settled(&server, "/v1/clusters/c", "UPDATE_COMPLETE").await;
    assert_eq!(shown["status"], "UPDATE_COMPLETE", "nothing to do is nothing done");
    let cleared = patch(
        &server,
        "default-worker",
        r#"[{"op":"remove","path":"/max_node_count"},{"op":"remove","path":"/node_labels/tier"}]"#,
    );
    let cleared = cleared.await.is(202).json();
    assert_eq!((&cleared["max_node_count"], &cleared["node_labels"]), (&json!(null), &json!({})));
    for field in ["name", "role", "labels", "node_count", "is_default", "status", "cluster_id", "id"] {
        patch(&server, "default-worker", &format!(r#"[{{"op":"replace","path":"/{field}","value":"5"}}]"#))
            .await
            .is(400);
    }
    let stale = server.patch(&format!("{GROUPS}/default-worker"), "[]").at("1.9").header("if-match", "\"1\"");
    stale.send().await.is(412);
}

#[tokio::test]
async fn a_size_lies_within_the_bounds() {
    let server = made().await;
    post(&server, GROUPS, r#"{"name":"g","node_count":2,"min_node_count":1,"max_node_count":3}"#)
        .await
        .is(202);
    settled(&server, "/v1/clusters/c", "UPDATE_COMPLETE").await;
    let resize = async |count: u32, group: &str| {
        let body = format!(r#"{{"node_count":{count},"nodegroup":"{group}"}}"#);
        server.post("/v1/clusters/c/actions/resize", &body).at("latest").send().await
    };
    resize(4, "g").await.is(400);
    resize(0, "g").await.is(400);
    resize(0, "default-worker").await.is(400);
    resize(3, "g").await.is(202);
    settled(&server, "/v1/clusters/c", "UPDATE_COMPLETE").await;
    let shown = get(&server, "/v1/clusters/c").await.json();
    assert_eq!(shown["node_count"], 5, "the sum of all that work");
    server
        .patch("/v1/clusters/c", r#"[{"op":"replace","path":"/node_count","value":1}]"#)
        .send()
        .await
        .is(202);
    settled(&server, "/v1/clusters/c", "UPDATE_COMPLETE").await;
    assert_eq!(
        get(&server, "/v1/clusters/c").await.json()["node_count"],
        4,
        "a patch is about the default workers"
    );
}

#[tokio::test]
async fn node_group_is_deleted() {
    let server = made().await;
    let key = async |ask: RequestBuilder<'_>| ask.at("1.9").header("idempotency-key", "once").send().await;
    let body = r#"{"name":"g"}"#;
    let made = key(server.post(GROUPS, body)).await.is(202).json();
    let again = key(server.post(GROUPS, body)).await.is(202);
    assert_eq!((&again.json()["uuid"], again.header("jeroboam-replayed")), (&made["uuid"], Some("true")));
    settled(&server, "/v1/clusters/c", "UPDATE_COMPLETE").await;
    let path = format!("{GROUPS}/g");
    server.ask("DELETE", &path).at("1.9").send().await.is(204);
    settled(&server, "/v1/clusters/c", "UPDATE_COMPLETE").await;
    for _ in 0..200 {
        if get(&server, &path).await.status == 404 {
            server.ask("DELETE", &path).at("1.9").send().await.is(404);
            return;
        }
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    panic!("it is not gone");
}

#[tokio::test]
async fn a_cluster_without_an_address_takes_no_groups() {
    let server = with_template().await;
    server.post("/v1/clusters", r#"{"name":"c","cluster_template_id":"t"}"#).send().await.is(202);
    let refused = post(&server, GROUPS, r#"{"name":"g"}"#).await.is(409);
    assert!(refused.text.contains("no API address yet"), "{}", refused.text);
    get(&server, GROUPS).await.is(200);
}
