use openstack_client::{
    Removal, Secret,
    barbican::{self, Kind},
};

use crate::cloud::Cloud;

#[tokio::test]
async fn secret_is_stored_by_name_at_the_catalog_endpoint() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    assert!(barbican::named(&session, "c1-ca").await.unwrap().is_empty());
    let id = barbican::store(&session, "c1-ca", Kind::PrivateKey, &Secret::new("-----BEGIN")).await.unwrap();
    assert_eq!(barbican::named(&session, "c1-ca").await.unwrap(), [id.as_str()]);
    // The secret's own URL points to a host that does not respond.
    let read = barbican::payload(&session, &id).await.unwrap().unwrap();
    assert_eq!(read.expose(), "-----BEGIN");
    assert_eq!(cloud.with(|world| world.all("secrets")[0]["secret_type"].clone()), "private");
    assert_eq!(barbican::remove(&session, &id).await.unwrap(), Removal::Gone);
    assert_eq!(barbican::payload(&session, &id).await.unwrap(), None);
    assert_eq!(barbican::remove(&session, &id).await.unwrap(), Removal::Gone);
}

#[tokio::test]
async fn newest_secret_of_a_name_comes_first() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    let mut made = Vec::new();
    for (name, text) in [("keys", "one"), ("keys", "two"), ("other", "three"), ("keys", "four")] {
        made.push(barbican::store(&session, name, Kind::Opaque, &Secret::new(text)).await.unwrap());
    }
    assert_eq!(barbican::named(&session, "keys").await.unwrap(), [made[3].as_str(), &made[1], &made[0]]);
}
