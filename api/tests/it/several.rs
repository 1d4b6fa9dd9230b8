//! Several clusters deleted by one request.

use serde_json::Value;

use crate::{clusters::with_template, server::Server};

async fn make(server: &Server, token: &str, name: &str) {
    let body = format!(r#"{{"name":"{name}","cluster_template_id":"t"}}"#);
    server.post("/v1/clusters", &body).as_(token).send().await.is(202);
}

fn names(answer: &Value) -> Vec<&str> {
    answer["clusters"].as_array().unwrap().iter().map(|row| row["name"].as_str().unwrap()).collect()
}

async fn statuses(server: &Server) -> Vec<(String, String)> {
    let list = server.get("/v1/clusters").send().await.is(200).json();
    let word = |row: &Value, key: &str| row[key].as_str().unwrap().to_owned();
    list["clusters"].as_array().unwrap().iter().map(|row| (word(row, "name"), word(row, "status"))).collect()
}

#[tokio::test]
async fn bulk_delete_removes_only_matches_up_to_the_limit() {
    let server = with_template().await;
    for name in ["ci-1", "ci-2", "ci-3", "web"] {
        make(&server, "member", name).await;
    }
    let ask = |query: &str| server.ask("DELETE", &format!("/v1/clusters{query}"));
    for bad in
        ["", "?name=*", "?limit=5", "?name=ci-*&limit=0", "?name=ci-*&limit=101", "?name=ci-*&nonsense=1"]
    {
        ask(bad).send().await.is(400);
    }
    ask("?cluster_template_id=nothing").send().await.is(404);
    ask("?name=ci-*").as_("reader").send().await.is(403);
    let refused = ask("?name=ci-*&limit=2").send().await.is(409);
    assert!(refused.text.contains("none was deleted"), "{}", refused.text);
    let dry = ask("?name=ci-*").header("jeroboam-dry-run", "true").send().await.is(200).json();
    assert_eq!((names(&dry), &dry["dry_run"]), (vec!["ci-1", "ci-2", "ci-3"], &Value::Bool(true)));
    assert!(statuses(&server).await.iter().all(|(_, status)| status == "CREATE_IN_PROGRESS"));

    let first = ask("?name=ci-*&status=create_in_progress&cluster_template_id=t&limit=3")
        .header("idempotency-key", "k")
        .send()
        .await
        .is(202);
    assert_eq!(names(&first.json()), ["ci-1", "ci-2", "ci-3"]);
    for row in first.json()["clusters"].as_array().unwrap() {
        let operation = server
            .get(&format!("/v1/operations/{}", row["operation"].as_str().unwrap()))
            .send()
            .await
            .is(200)
            .json();
        assert_eq!((&operation["kind"], &operation["cluster"]), (&"cluster.delete".into(), &row["uuid"]));
    }
    let deleting = |statuses: &[(String, String)]| {
        statuses.iter().filter(|(_, status)| status == "DELETE_IN_PROGRESS").count()
    };
    assert_eq!(deleting(&statuses(&server).await), 3);

    // A retry with the same key deletes nothing more, whatever matches now.
    make(&server, "member", "ci-4").await;
    let query = "?name=ci-*&status=create_in_progress&cluster_template_id=t&limit=3";
    let again = ask(query).header("idempotency-key", "k").send().await.is(202);
    assert_eq!((names(&again.json()).len(), again.header("jeroboam-replayed")), (0, Some("true")));
    assert_eq!(deleting(&statuses(&server).await), 3);
    // Without the key, clusters that are already being deleted show their running operation.
    let all = ask("?name=ci-*").send().await.is(202).json();
    assert_eq!(names(&all), ["ci-1", "ci-2", "ci-3", "ci-4"]);
    assert_eq!(all["clusters"][0]["operation"], first.json()["clusters"][0]["operation"]);
}

#[tokio::test]
async fn repeated_empty_bulk_delete_still_deletes_nothing() {
    let server = with_template().await;
    let ask = || server.ask("DELETE", "/v1/clusters?name=ci-*").header("idempotency-key", "k").send();
    assert_eq!(names(&ask().await.is(202).json()).len(), 0);
    make(&server, "member", "ci-1").await;
    assert_eq!(ask().await.is(202).header("jeroboam-replayed"), Some("true"));
    assert_eq!(statuses(&server).await, [("ci-1".to_owned(), "CREATE_IN_PROGRESS".to_owned())]);
}

#[tokio::test]
async fn bulk_delete_ignores_other_projects_even_for_admins() {
    let server = with_template().await;
    server
        .post("/v1/clustertemplates", r#"{"name":"t","coe":"swarm","image_id":"i"}"#)
        .as_("other")
        .send()
        .await
        .is(201);
    make(&server, "other", "ci-1").await;
    for token in ["member", "admin"] {
        let none = server.ask("DELETE", "/v1/clusters?name=ci-*").as_(token).send().await.is(202).json();
        assert_eq!(names(&none).len(), 0);
    }
    let shown = server.get("/v1/clusters/ci-1").as_("other").send().await.is(200).json();
    assert_eq!(shown["status"], "CREATE_IN_PROGRESS");
}
