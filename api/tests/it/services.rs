//! `/v1/mservices` for tools that expect a single conductor.

use serde_json::json;

use crate::server::Server;

#[tokio::test]
async fn all_members_are_shown_as_one_where_that_is_configured() {
    let server = Server::start_with(|settings| settings.one_service = true).await;
    let shown = server.get("/v1/mservices").as_("admin").send().await.is(200).json();
    assert_eq!(shown["mservices"].as_array().unwrap().len(), 1);
    let one = &shown["mservices"][0];
    assert_eq!(
        (&one["id"], &one["state"], &one["binary"]),
        (&json!(1), &json!("up"), &json!("magnum-conductor"))
    );
    assert_eq!(
        (&one["host"], &one["disabled"], &one["disabled_reason"]),
        (&json!("jeroboam"), &json!(false), &json!(null))
    );
    assert!(one["report_count"].as_u64().unwrap() > 0);
}
