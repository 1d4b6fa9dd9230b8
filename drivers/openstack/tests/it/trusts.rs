use openstack::{Removal, Secret, trust};
use serde_json::json;

use crate::cloud::{Cloud, PROJECT};

#[tokio::test]
async fn a_trustee_is_adopted_with_a_new_password() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    let first = trust::trustee(&session, "d1", "c1_p1", &Secret::new("old")).await.unwrap();
    let other = trust::trustee(&session, "d2", "c1_p1", &Secret::new("else")).await.unwrap();
    assert_ne!(first, other, "names are of a domain");
    assert_eq!(trust::trustee(&session, "d1", "c1_p1", &Secret::new("new")).await.unwrap(), first);
    assert_eq!(cloud.with(|world| world.all("users")[0]["password"].clone()), "new");
    assert_eq!(cloud.with(|world| world.all("users")[1]["password"].clone()), "else");
    assert_eq!(trust::named(&session, "d2", "c1_p1").await.unwrap(), Some(other));
    assert_eq!(trust::named(&session, "d2", "c1").await.unwrap(), None);
    assert_eq!(trust::delete_trustee(&session, &first).await.unwrap(), Removal::Gone);
    assert_eq!(trust::delete_trustee(&session, &first).await.unwrap(), Removal::Gone);
    assert_eq!(cloud.with(|world| world.all("users").len()), 1);
}

#[tokio::test]
async fn roles_are_lent_once_and_taken_back() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    let elsewhere = json!({ "id": "t0", "trustor_user_id": "alice", "trustee_user_id": "u1", "project_id": "p2", "impersonation": true,
        "roles": [{ "name": "member" }] });
    cloud.with(|world| world.all("trusts").push(elsewhere));
    let member = trust::Spec { trustee: "u1", roles: &["member"] };
    let delegated = trust::delegate(&session, member).await.unwrap();
    assert_eq!(trust::delegate(&session, member).await.unwrap(), delegated);
    let both = trust::Spec { trustee: "u1", roles: &["member", "reader"] };
    assert_ne!(trust::delegate(&session, both).await.unwrap(), delegated, "one that lends less is another one");
    assert_ne!(trust::delegate(&session, trust::Spec { trustee: "u2", ..member }).await.unwrap(), delegated);
    let made = cloud.with(|world| world.all("trusts")[1].clone());
    let told = ["impersonation", "allow_redelegation"].map(|key| made[key].clone());
    assert_eq!((told, made["project_id"].as_str()), ([json!(true), json!(false)], Some(PROJECT)));
    assert_eq!(trust::revoke(&session, &delegated).await.unwrap(), Removal::Gone);
    assert_eq!(trust::revoke(&session, &delegated).await.unwrap(), Removal::Gone);
    assert_eq!(cloud.with(|world| world.all("trusts").len()), 3);
}

#[tokio::test]
async fn nothing_stays_lent_to_a_trustee_that_is_dismissed() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    let trustee = trust::trustee(&session, "d1", "c1", &Secret::new("pw")).await.unwrap();
    trust::delegate(&session, trust::Spec { trustee: &trustee, roles: &["member"] }).await.unwrap();
    trust::delete_trustee(&session, &trustee).await.unwrap();
    assert_eq!(cloud.with(|world| world.all("trusts").len()), 0);
}
