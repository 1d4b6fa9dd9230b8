use std::sync::Arc;

use openstack_client::{Error, Secret, Session, nova};
use serde_json::json;
use testkit::backend::cloud::{Scope, describe_token};

use crate::cloud::{Cloud, DEMO};

async fn cloud_with_bob() -> Cloud {
    let cloud = Cloud::start().await;
    cloud.state(|cloud| {
        cloud.identity.add_token("token-bob", describe_token("bob", Scope::Project(DEMO), &["member"]))
    });
    cloud
}

fn guest(cloud: &Cloud, known: Option<Arc<openstack_client::Token>>) -> Session {
    Session::guest(&cloud.url, Secret::new("token-bob"), known, Cloud::wire())
}

#[tokio::test]
async fn guest_token_is_validated_once_and_used_for_calls() {
    let cloud = cloud_with_bob().await;
    cloud.with(|world| world.add("keypairs", json!({"name": "bobs", "user_id": "bob"})));
    let session = guest(&cloud, None);
    for _ in 0..2 {
        assert!(nova::has_keypair(&session, "bobs").await.unwrap());
    }
    let requests = cloud.requests();
    assert_eq!(requests[0], "GET /identity/v3/auth/tokens");
    assert_eq!(requests.len(), 3, "{requests:?}");
    let known = Arc::clone(&session.granted().await.unwrap().token);
    assert_eq!(known.user.id, "bob");
    assert!(nova::has_keypair(&guest(&cloud, Some(known)), "bobs").await.unwrap());
    assert_eq!(cloud.requests().len(), 1, "a known token is not validated again");
    assert!(!format!("{session:?}").contains("token-bob"));
}

#[tokio::test]
async fn expired_guest_token_is_not_replaced() {
    let cloud = cloud_with_bob().await;
    let session = guest(&cloud, None);
    nova::has_keypair(&session, "bobs").await.unwrap();
    cloud.state(|cloud| cloud.identity.revoke_token("token-bob"));
    for session in [session, guest(&cloud, None)] {
        let error = nova::has_keypair(&session, "bobs").await.unwrap_err();
        assert_eq!(
            error,
            Error::Credentials("The request you have made requires authentication.".to_owned())
        );
    }
    assert!(!cloud.requests().iter().any(|line| line.starts_with("POST")), "a guest cannot log in");
}
