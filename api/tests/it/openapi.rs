//! The OpenAPI document matches the API.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{clusters::with_template, owner, schema, server::Server};

#[tokio::test]
async fn the_document_has_every_route_and_the_page_may_read_it() {
    let server = Server::start().await;
    let answer = server.get("/openapi.json").anonymous().header("accept", "text/html").send().await.is(200);
    let document = answer.json();
    assert_eq!(document["openapi"], "3.1.0");
    let mut described = BTreeSet::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        described.extend(item.as_object().unwrap().keys().map(|verb| (verb.to_uppercase(), path.clone())));
    }
    let routes: BTreeSet<_> =
        api::routes().into_iter().map(|(verb, path)| (verb.to_owned(), path.to_owned())).collect();
    assert_eq!(described, routes);
    let page = server.get("/docs").anonymous().send().await.is(200);
    assert_eq!(page.header("content-type"), Some("text/html; charset=utf-8"));
    let policy = page.header("content-security-policy").unwrap();
    assert!(policy.contains("script-src 'sha256-") && policy.contains("default-src 'none'"), "{policy}");
}

#[tokio::test]
async fn the_validator_implements_every_keyword_of_the_response_schemas() {
    let document = Server::start().await.get("/openapi.json").send().await.is(200).json();
    let mut schemas = 0;
    for (path, item) in document["paths"].as_object().unwrap() {
        for response in item
            .as_object()
            .unwrap()
            .values()
            .flat_map(|operation| operation["responses"].as_object().unwrap().values())
        {
            let Some(schema) = response.pointer("/content/application~1json/schema") else { continue };
            assert_eq!(schema::unsupported(&document, schema), None, "{path}");
            schemas += 1;
        }
    }
    assert!(schemas > api::routes().len(), "response schemas: {schemas}");
}

#[tokio::test]
async fn documented_body_fields_match_the_parsers() {
    let server = with_template().await;
    owner::start(&server);
    server
        .post("/v1/clusters", r#"{"name":"c","cluster_template_id":"t"}"#)
        .as_("admin")
        .send()
        .await
        .is(202);
    let document = server.get("/openapi.json").send().await.is(200).json();
    let router = server.beside(|settings| settings.control = Some(std::sync::Arc::new(crate::admin::Echo)));
    let mut bodies = 0;
    for (path, item) in document["paths"].as_object().unwrap() {
        for (verb, operation) in item.as_object().unwrap() {
            let schema = &operation["requestBody"]["content"]["application/json"]["schema"];
            let Some(properties) = schema["properties"].as_object() else { continue };
            bodies += 1;
            let path =
                path.replace("{cluster}", "c").replace("{project}", "a").replace("{resource}", "Cluster");
            let ask = async |body: &Value| {
                let ask = server.ask(&verb.to_uppercase(), &path).as_("admin").body(body.to_string());
                ask.header("openstack-api-version", "container-infra latest")
                    .send_to(&router)
                    .await
                    .is(400)
                    .text
            };
            // No field accepts a nested list, so a known field is rejected for its value, never for its name.
            for name in properties.keys() {
                let complaints = ask(&json!({ name: [[{}]] })).await;
                assert!(!complaints.contains("unknown field"), "{verb} {path}: {complaints}");
            }
            assert!(ask(&json!({ "nonsense": null })).await.contains("unknown field"), "{verb} {path}");
            for name in schema["required"].as_array().unwrap().iter().filter_map(Value::as_str) {
                let complaints = ask(&json!({})).await;
                assert!(complaints.contains(&format!("{name} is mandatory")), "{verb} {path}: {complaints}");
            }
        }
    }
    assert!(bodies >= 14, "objects that are read: {bodies}");
}
