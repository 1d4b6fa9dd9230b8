//! Key pairs, whose private keys only their creators can read.

use serde_json::{Value, json};

use crate::{
    clusters::with_template,
    server::{Answer, Server},
};

const KEY: &str = "-----BEGIN PRIVATE KEY-----\nnot really\n-----END PRIVATE KEY-----\n";

async fn with_cluster() -> (Server, String) {
    let server = with_template().await;
    let made =
        server.post("/v1/clusters", r#"{"name":"c","cluster_template_id":"t"}"#).send().await.is(202).json();
    (server, made["uuid"].as_str().unwrap().to_owned())
}

async fn create(server: &Server, name: &str) -> Answer {
    let body = json!({"name": name, "bay_uuid": "c", "ca_cert": "A", "certificate": "B", "private_key": KEY})
        .to_string();
    server.post("/v1/x509keypairs", &body).send().await
}

#[tokio::test]
async fn key_pair_is_stored_and_deleted() {
    let (server, cluster) = with_cluster().await;
    let made = create(&server, "p").await.is(201);
    let uuid = made.json()["uuid"].as_str().unwrap().to_owned();
    assert_eq!(made.header("location").unwrap(), format!("http://test:9511/v1/x509keypairs/{uuid}"));
    for name in ["p", &uuid, &uuid.to_uppercase()] {
        let shown = server.get(&format!("/v1/x509keypairs/{name}/")).send().await.is(200);
        assert_eq!(
            (shown.header("etag"), shown.header("cache-control")),
            (made.header("etag"), Some("no-store"))
        );
        assert_eq!(shown.json(), made.json());
    }
    let shown = made.json();
    assert_eq!(
        (&shown["bay_uuid"], &shown["private_key"], &shown["updated_at"]),
        (&json!(cluster), &json!(KEY), &Value::Null)
    );
    let keys: Vec<_> = shown.as_object().unwrap().keys().cloned().collect();
    let expected = [
        "uuid",
        "name",
        "bay_uuid",
        "ca_cert",
        "certificate",
        "private_key",
        "links",
        "created_at",
        "updated_at",
    ];
    assert_eq!(keys, expected);
    server.patch(&format!("/v1/x509keypairs/{uuid}"), "[]").send().await.is(405);
    server.ask("DELETE", "/v1/x509keypairs/p").header("if-match", "\"1\"").send().await.is(412);
    server.ask("DELETE", "/v1/x509keypairs/p").send().await.is(204);
    server.ask("DELETE", "/v1/x509keypairs/p").send().await.is(404);
    server.get(&format!("/v1/x509keypairs/{uuid}")).send().await.is(404);
}

#[tokio::test]
async fn private_key_is_shown_to_creator_and_admins() {
    let (server, _) = with_cluster().await;
    create(&server, "p").await.is(201);
    for (who, key) in
        [("member", json!(KEY)), ("admin", json!(KEY)), ("colleague", Value::Null), ("reader", Value::Null)]
    {
        let shown = server.get("/v1/x509keypairs/p").as_(who).send().await.is(200).json();
        assert_eq!((&shown["private_key"], &shown["certificate"]), (&key, &json!("B")), "{who}");
    }
    server.get("/v1/x509keypairs/p").as_("other").send().await.is(404);
    server.ask("DELETE", "/v1/x509keypairs/p").as_("other").send().await.is(404);
    server.ask("DELETE", "/v1/x509keypairs/p").as_("reader").send().await.is(403);
    for list in ["/v1/x509keypairs", "/v1/x509keypairs/detail"] {
        let listed = server.get(list).send().await.is(200);
        assert_eq!(listed.json()["x509keypairs"][0]["private_key"], Value::Null);
        assert!(!listed.text.contains("not really"));
        assert_eq!(server.get(list).as_("other").send().await.is(200).json()["x509keypairs"], json!([]));
    }
}

#[tokio::test]
async fn key_pair_lists_are_paged() {
    let (server, _) = with_cluster().await;
    for name in ["b", "a", "c"] {
        create(&server, name).await.is(201);
    }
    let page = server.get("/v1/x509keypairs?sort_key=name&limit=2").send().await.is(200).json();
    let names: Vec<_> =
        page["x509keypairs"].as_array().unwrap().iter().map(|pair| pair["name"].clone()).collect();
    assert_eq!(names, ["a", "b"]);
    assert!(page["x509keypairs"][0].get("created_at").is_none());
    let next = page["next"].as_str().unwrap().strip_prefix("http://test:9511").unwrap().to_owned();
    let rest = server.get(&next).send().await.is(200).json();
    assert_eq!((&rest["x509keypairs"][0]["name"], rest.get("next")), (&json!("c"), None));
    assert!(
        server.get("/v1/x509keypairs/detail").send().await.is(200).json()["x509keypairs"][0]["created_at"]
            .is_string()
    );
    server.get("/v1/x509keypairs?sort_key=private_key").send().await.is(400);
}

#[tokio::test]
async fn invalid_input_is_refused() {
    let (server, _) = with_cluster().await;
    for bad in [
        json!({}),
        json!({"bay_uuid": "nothing"}),
        json!({"bay_uuid": "c", "name": ""}),
        json!({"bay_uuid": "c", "private_key": ""}),
        json!({"bay_uuid": "c", "private_key": 7}),
        json!({"bay_uuid": "c", "private_key": "x".repeat(70_000)}),
        json!({"bay_uuid": "c", "nonsense": 1}),
        json!({"bay_uuid": "c", "project_id": "b"}),
    ] {
        server.post("/v1/x509keypairs", &bad.to_string()).send().await.is(400);
    }
    for (who, status) in [("reader", 403), ("nobody", 403), ("other", 400)] {
        server.post("/v1/x509keypairs", r#"{"bay_uuid":"c"}"#).as_(who).send().await.is(status);
    }
    create(&server, "same").await.is(201);
    create(&server, "same").await.is(201);
    server.get("/v1/x509keypairs/same").send().await.is(409);
}

#[tokio::test]
async fn repeated_request_creates_one_key_pair() {
    let (server, _) = with_cluster().await;
    let body = json!({"name": "p", "bay_uuid": "c", "private_key": KEY}).to_string();
    let ask = || server.post("/v1/x509keypairs", &body).header("idempotency-key", "k").send();
    let first = ask().await.is(201);
    let second = ask().await.is(201);
    assert_eq!((first.json(), second.header("jeroboam-replayed")), (second.json(), Some("true")));
    assert_eq!(
        server.get("/v1/x509keypairs").send().await.is(200).json()["x509keypairs"].as_array().unwrap().len(),
        1
    );
}

#[tokio::test]
async fn key_pairs_of_a_cluster_without_a_data_key_agree_on_one() {
    let (server, _) = with_cluster().await;
    let bare = server.beside(|_| ());
    server.post("/v1/clusters", r#"{"name":"bare","cluster_template_id":"t"}"#).send_to(&bare).await.is(202);
    let body = |number: usize| {
        json!({"name": format!("p{number}"), "bay_uuid": "bare", "private_key": format!("{KEY}{number}")})
            .to_string()
    };
    let refused = server.post("/v1/x509keypairs", &body(0)).send_to(&bare).await.is(503);
    assert!(refused.text.contains("secrets.key_file"), "{}", refused.text);
    server.post("/v1/x509keypairs", r#"{"name":"public","bay_uuid":"bare"}"#).send_to(&bare).await.is(201);
    let server = &server;
    let all = (0..8)
        .map(|number| async move { server.post("/v1/x509keypairs", &body(number)).send().await.is(201) });
    futures::future::join_all(all).await;
    for number in 0..8 {
        let shown = server.get(&format!("/v1/x509keypairs/p{number}")).send().await.is(200).json();
        assert_eq!(shown["private_key"], format!("{KEY}{number}"));
    }
}
