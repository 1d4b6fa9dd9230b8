//! `/v1/jeroboam/import/`

use serde_json::{Value, json};

use crate::{server::Server, watching::Stream};

const TEMPLATES: &str = "/v1/jeroboam/import/clustertemplate";
const QUOTAS: &str = "/v1/jeroboam/import/quota";
const SHOWN: &str = "/v1/clustertemplates/27e3153e-d5bf-4b7e-b517-fb518e17f34c";

fn template() -> Value {
    json!({
        "uuid": "27e3153e-d5bf-4b7e-b517-fb518e17f34c",
        "name": "old",
        "coe": "kubernetes",
        "image_id": "fcos",
        "labels": {"a": "1"},
        "project_id": "b",
        "user_id": "bob",
        "driver": "k8s_fedora_coreos_v1",
        "flavor_id": null,
        "hidden": true,
        "created_at": "2021-03-04T05:06:07+00:00",
        "updated_at": "2022-01-02T03:04:05+00:00",
    })
}

fn with(mut object: Value, field: &str, value: impl Into<Value>) -> Value {
    object[field] = value.into();
    object
}

async fn import(server: &Server, path: &str, object: &Value) -> Value {
    server.post(path, &object.to_string()).as_("admin").send().await.is(200).json()
}

#[tokio::test]
async fn templates_keep_their_identity_and_are_never_overwritten() {
    let server = Server::start().await;
    let body = template().to_string();
    server.post(TEMPLATES, &body).send().await.is(403);
    let planned = server
        .post(TEMPLATES, &body)
        .as_("admin")
        .header("jeroboam-dry-run", "true")
        .send()
        .await
        .is(200)
        .json();
    assert_eq!(planned["result"], "created");
    server.get(SHOWN).as_("admin").send().await.is(404);

    assert_eq!(import(&server, TEMPLATES, &template()).await["result"], "created");
    assert_eq!(import(&server, TEMPLATES, &template()).await["result"], "unchanged");
    let other = with(with(template(), "project_id", "a"), "image_id", "new");
    assert_eq!(
        import(&server, TEMPLATES, &other).await,
        json!({"result": "different", "fields": ["project_id", "image_id"]})
    );

    let shown = server.get(SHOWN).as_("other").send().await.is(200).json();
    template()
        .as_object()
        .unwrap()
        .iter()
        .for_each(|(field, value)| assert_eq!(&shown[field], value, "{field}"));
    server.get(SHOWN).send().await.is(404);
}

#[tokio::test]
async fn concurrent_imports_create_a_template_once() {
    let server = Server::start().await;
    let template = template();
    let results = futures::future::join_all([(); 4].map(|()| import(&server, TEMPLATES, &template))).await;
    let count = |result: &str| results.iter().filter(|response| response["result"] == result).count();
    assert_eq!((count("created"), count("unchanged")), (1, 3));
}

#[tokio::test]
async fn invalid_templates_are_refused_with_the_reason() {
    let server = Server::start().await;
    for (field, value, reason) in [
        ("coe", json!("dcos"), "coe must be one of"),
        ("driver", json!("k8s_capi_helm_v1"), "there is no driver"),
        ("labels", json!({"boot_volume_size": "big"}), "label boot_volume_size"),
        ("created_at", json!("yesterday"), "created_at must be a time"),
        ("uuid", json!(null), "uuid is mandatory"),
        ("project_id", json!(null), "project_id is mandatory"),
        ("newer", json!(1), "unknown field"),
    ] {
        let refused = server
            .post(TEMPLATES, &with(template(), field, value).to_string())
            .as_("admin")
            .send()
            .await
            .is(400);
        assert!(refused.text.contains(reason), "{}", refused.text);
    }
    server.get(SHOWN).as_("admin").send().await.is(404);
}

#[tokio::test]
async fn the_audit_record_names_the_administrator() {
    let server = Server::start().await;
    import(&server, TEMPLATES, &template()).await;
    let mut stream = Stream::audit(&server, "admin", "?after=0").await.ok().unwrap();
    stream.until("magnum.clustertemplate.create").await;
    let record = stream
        .data()
        .into_iter()
        .find(|record| record["event_type"] == "magnum.clustertemplate.create")
        .unwrap();
    let payload = &record["payload"];
    let initiator = &record["payload"]["initiator"];
    assert_eq!(
        (&initiator["id"], &initiator["project_id"], &initiator["global_request_id"]),
        (&json!("root"), &json!("a"), &Value::Null)
    );
    assert_eq!(payload["attachments"][0]["content"]["imported_into"], "b");
    assert!(payload["eventTime"].as_str().unwrap() > "2023", "{payload}");
}

#[tokio::test]
async fn quotas_keep_their_timestamps_and_are_never_overwritten() {
    let server = Server::start().await;
    let quota = json!({
        "id": 1, "project_id": "b", "resource": "Cluster", "hard_limit": 3,
        "created_at": "2021-03-04T05:06:07+00:00", "updated_at": "2022-01-02T03:04:05+00:00",
    });
    server.post(QUOTAS, &quota.to_string()).as_("other").send().await.is(403);
    server
        .post(QUOTAS, &quota.to_string())
        .as_("admin")
        .header("jeroboam-dry-run", "true")
        .send()
        .await
        .is(200);
    assert_eq!(import(&server, QUOTAS, &quota).await["result"], "created");
    assert_eq!(import(&server, QUOTAS, &quota).await["result"], "unchanged");
    assert_eq!(
        import(&server, QUOTAS, &with(quota.clone(), "hard_limit", 4)).await["fields"],
        json!(["hard_limit"])
    );
    assert_eq!(server.get("/v1/quotas/b/Cluster").as_("other").send().await.is(200).json(), quota);
}
