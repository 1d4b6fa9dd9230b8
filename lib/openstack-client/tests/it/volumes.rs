use std::collections::BTreeMap;

use openstack_client::{
    Removal,
    cinder::{self, Spec},
    nova,
};
use serde_json::json;

use crate::cloud::Cloud;

fn marks() -> BTreeMap<String, String> {
    BTreeMap::from([("cluster".to_owned(), "c1".to_owned())])
}

#[tokio::test]
async fn volume_is_found_by_its_mark() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    let marks = marks();
    let foreign = json!({
        "id": "v0",
        "name": "data",
        "size": 1,
        "status": "available",
        "metadata": { "cluster": "c2" },
    });
    cloud.with(|world| world.all("volumes").push(foreign));
    let spec = Spec { name: "data", size: 2, volume_type: Some("fast"), zone: None, marks: &marks };
    let made = cinder::create(&session, spec).await.unwrap();
    assert_eq!(made.status, "creating");
    let made = cinder::Volume { status: "available".to_owned(), ..made };
    assert_eq!(cloud.with(|world| world.all("volumes").len()), 2);
    assert_eq!(cloud.with(|world| world.all("volumes")[1]["volume_type"].clone()), "fast");
    assert_eq!(cinder::marked(&session, "cluster", "c1").await.unwrap(), [made]);
}

#[tokio::test]
async fn exhausted_quota_gives_cinders_message() {
    let cloud = Cloud::start().await;
    let marks = marks();
    let spec = Spec { name: "data", size: 2000, volume_type: None, zone: None, marks: &marks };
    let error = cinder::create(&cloud.session(), spec).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "Cinder answered 413: VolumeSizeExceedsAvailableQuota: Requested volume or snapshot exceeds allowed \
         gigabytes quota."
    );
    assert!(!error.is_transient());
}

#[tokio::test]
async fn volumes_are_deleted_once_detached() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    let marks = marks();
    let id = cinder::create(
        &session,
        Spec { name: "data", size: 1, volume_type: None, zone: None, marks: &marks },
    )
    .await
    .unwrap()
    .id;
    let held =
        Removal::InUse("Invalid volume: Volume status must be available or error, but is in-use".to_owned());
    for (status, removal, left) in
        [("in-use", held, 1), ("deleting", Removal::Going, 1), ("available", Removal::Going, 0)]
    {
        cloud.with(|world| world.all("volumes")[0]["status"] = json!(status));
        assert_eq!(cinder::remove(&session, &id).await.unwrap(), removal, "{status}");
        assert_eq!(cloud.with(|world| world.all("volumes").len()), left, "{status}");
    }
    assert_eq!(cinder::remove(&session, "v9").await.unwrap(), Removal::Gone);
    assert_eq!(cinder::show(&session, "v9").await.unwrap(), None);
}

#[tokio::test]
async fn volume_stays_attached_until_detached() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    let marks = marks();
    let made = cinder::create(
        &session,
        Spec { name: "data", size: 1, volume_type: None, zone: None, marks: &marks },
    )
    .await
    .unwrap();
    cloud.with(|world| world.all("servers").push(json!({"id": "s1"})));
    nova::attach(&session, "s1", &made.id).await.unwrap();
    let shown = cinder::show(&session, &made.id).await.unwrap().unwrap();
    assert_eq!((shown.status.as_str(), shown.attachments[0].server_id.as_deref()), ("in-use", Some("s1")));
    assert_eq!(nova::attach(&session, "s1", &made.id).await.unwrap_err().status(), Some(400));
    assert_eq!(nova::attach(&session, "s2", &made.id).await.unwrap_err().status(), Some(404));
    for (server, then) in [("s2", Removal::Gone), ("s1", Removal::Going), ("s1", Removal::Gone)] {
        assert_eq!(nova::detach(&session, server, &made.id).await.unwrap(), then, "{server}");
    }
    assert!(cinder::all(&session).await.unwrap()[0].attachments.is_empty());
}

#[tokio::test]
async fn volume_error_reason_comes_from_cinder() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    assert_eq!(cinder::error_message(&session, "v1").await.unwrap(), None);
    cloud.with(|world| {
        let message = |volume: &str, text: &str| json!({ "resource_uuid": volume, "user_message": text });
        world.all("messages").extend([message("v2", "another one's"), message("v1", "no backend")]);
    });
    assert_eq!(cinder::error_message(&session, "v1").await.unwrap().as_deref(), Some("no backend"));
}
