use openstack_client::{Credentials, Removal, Secret, Session, trust};
use serde_json::json;
use testkit::backend::cloud::SECRET;

use crate::cloud::{Cloud, DEMO};

#[tokio::test]
async fn a_trustee_is_adopted_with_a_new_password() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    let first = trust::trustee(&session, "d1", "c1_p1", &Secret::new("old")).await.unwrap();
    let other = trust::trustee(&session, "d2", "c1_p1", &Secret::new("else")).await.unwrap();
    assert_ne!(first, other, "names are of a domain");
    assert_eq!(trust::trustee(&session, "d1", "c1_p1", &Secret::new("new")).await.unwrap(), first);
    let password =
        |user: &str| cloud.with(|world| world.find("users", user).map(|user| user["password"].clone()));
    assert_eq!((password(&first), password(&other)), (Some(json!("new")), Some(json!("else"))));
    assert_eq!(trust::named(&session, "d2", "c1_p1").await.unwrap(), Some(other.clone()));
    assert_eq!(trust::named(&session, "d2", "c1").await.unwrap(), None);
    assert_eq!(trust::delete_trustee(&session, &first).await.unwrap(), Removal::Gone);
    assert_eq!(trust::delete_trustee(&session, &first).await.unwrap(), Removal::Gone);
    assert_eq!((password(&first), password(&other)), (None, Some(json!("else"))));
}

#[tokio::test]
async fn roles_are_delegated_once_and_revoked() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    let elsewhere = json!({
        "id": "t0",
        "trustor_user_id": DEMO,
        "trustee_user_id": "u1",
        "project_id": "p2",
        "impersonation": true,
        "roles": [{ "name": "member" }],
    });
    cloud.with(|world| world.all("trusts").push(elsewhere));
    let member = trust::Spec { trustee: "u1", roles: &["member"], optional_roles: &[] };
    let delegated = trust::delegate(&session, member).await.unwrap();
    assert_eq!(trust::delegate(&session, member).await.unwrap(), delegated);
    let both = trust::Spec { trustee: "u1", roles: &["member", "reader"], optional_roles: &[] };
    assert_ne!(
        trust::delegate(&session, both).await.unwrap(),
        delegated,
        "one that lends less is another one"
    );
    assert_ne!(trust::delegate(&session, trust::Spec { trustee: "u2", ..member }).await.unwrap(), delegated);
    let made = cloud.with(|world| world.all("trusts")[1].clone());
    let told = ["impersonation", "allow_redelegation"].map(|key| made[key].clone());
    assert_eq!((told, made["project_id"].as_str()), ([json!(true), json!(false)], Some(DEMO)));
    assert_eq!(trust::revoke(&session, &delegated).await.unwrap(), Removal::Gone);
    assert_eq!(trust::revoke(&session, &delegated).await.unwrap(), Removal::Gone);
    assert_eq!(cloud.with(|world| world.all("trusts").len()), 3);
}

#[tokio::test]
async fn deleted_trustee_keeps_no_trust() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    let trustee = trust::trustee(&session, "d1", "c1", &Secret::new("pw")).await.unwrap();
    trust::delegate(&session, trust::Spec { trustee: &trustee, roles: &["member"], optional_roles: &[] })
        .await
        .unwrap();
    trust::delete_trustee(&session, &trustee).await.unwrap();
    assert_eq!(cloud.with(|world| world.all("trusts").len()), 0);
}

#[tokio::test]
async fn a_caller_with_an_application_credential_is_told_why_there_is_no_trust() {
    let cloud = Cloud::start().await;
    cloud.state(|cloud| cloud.identity.forbids_trusts = true);
    let application =
        Credentials::Application { id: "conductor-credential".to_owned(), secret: Secret::new(SECRET) };
    let caller = Session::new(&cloud.url, application, Cloud::wire());
    let error =
        trust::delegate(&caller, trust::Spec { trustee: "u1", roles: &["member"], optional_roles: &[] })
            .await
            .unwrap_err();
    assert!(
        error
            .to_string()
            .contains("an application credential may not create trusts; authenticate with a password"),
        "{error}"
    );
    assert!(!error.is_transient());
    assert_eq!(
        (trust::may_list(&caller).await, trust::may_list(&cloud.session()).await),
        (Ok(false), Ok(true))
    );
}
