use std::sync::Arc;

use openstack::{Error, Secret, Session, nova};

use crate::cloud::Cloud;

fn guest(cloud: &Cloud, known: Option<Arc<openstack::Token>>) -> Session {
    Session::guest(&cloud.url, Secret::new("token-bob"), known, Cloud::wire())
}

#[tokio::test]
async fn guest_token_is_validated_once_and_used_for_calls() {
    let cloud = Cloud::start().await;
    cloud.with(|world| world.keypairs.insert("bobs".to_owned()));
    let session = guest(&cloud, None);
    for _ in 0..2 {
        assert!(nova::has_keypair(&session, "bobs").await.unwrap());
    }
    let journal = cloud.with(|world| std::mem::take(&mut world.journal));
    assert_eq!(journal[0], "GET /v3/auth/tokens");
    assert_eq!(journal.len(), 3, "{journal:?}");
    let known = Arc::clone(&session.granted().await.unwrap().token);
    assert_eq!(known.user.id, "bob");
    assert!(nova::has_keypair(&guest(&cloud, Some(known)), "bobs").await.unwrap());
    assert_eq!(cloud.with(|world| world.journal.len()), 1, "who is known is not asked again");
    assert!(!format!("{session:?}").contains("token-bob"));
}

#[tokio::test]
async fn expired_guest_token_is_not_replaced() {
    let cloud = Cloud::start().await;
    let session = guest(&cloud, None);
    nova::has_keypair(&session, "bobs").await.unwrap();
    cloud.with(|world| world.ended.insert("bob".to_owned()));
    for session in [session, guest(&cloud, None)] {
        let error = nova::has_keypair(&session, "bobs").await.unwrap_err();
        assert_eq!(error, Error::Credentials("no such token".to_owned()));
    }
    assert!(!cloud.with(|world| world.journal.iter().any(|line| line.starts_with("POST"))), "nobody logs in for him");
}
