use openstack_client::{glance, neutron, nova};
use serde_json::json;

use crate::cloud::{Cloud, DEMO};

const ID: &str = "11111111-2222-3333-4444-555555555555";

#[tokio::test]
async fn flavor_is_found_by_id_and_name_on_any_page() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    cloud.with(|world| {
        world.page_size = Some(2);
        let flavors = (1..=7)
            .map(|number| json!({ "id": number.to_string(), "name": format!("m{number}"), "disk": number }));
        world.all("flavors").extend(flavors);
        world.all("flavors").push(json!({ "id": "8", "name": "1", "disk": 0 }));
    });
    let name = async |ident: &str| {
        nova::flavor(&session, ident).await.unwrap().map(|flavor| (flavor.name, flavor.disk))
    };
    assert_eq!(name("m7").await, Some(("m7".to_owned(), 7)));
    assert_eq!(cloud.asked().len(), 4, "pages of two");
    assert_eq!(name("1").await, Some(("m1".to_owned(), 1)), "an id comes before a name");
    assert_eq!(name("8").await, Some(("1".to_owned(), 0)));
    assert_eq!(name("m8").await, None);
}

#[tokio::test]
async fn key_pair_lookup_escapes_its_name() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    cloud.with(|world| world.add("keypairs", json!({"name": "ops", "user_id": DEMO})));
    assert!(nova::has_keypair(&session, "ops").await.unwrap());
    assert!(!nova::has_keypair(&session, "other").await.unwrap());
    cloud.asked();
    assert!(!nova::has_keypair(&session, "..").await.unwrap());
    assert_eq!(cloud.asked(), Vec::<String>::new());
    assert!(!nova::has_keypair(&session, "../flavors?x=y").await.unwrap());
    assert_eq!(cloud.asked(), ["GET /compute/v2.1/os-keypairs/..%2Fflavors%3Fx%3Dy"]);
}

#[tokio::test]
async fn images_are_found_by_id_and_by_name_with_their_distribution() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    cloud.with(|world| {
        let image = |id: &str, name: &str| {
            json!({
                "id": id,
                "name": name,
                "status": "active",
                "os_distro": "fedora-coreos",
            })
        };
        world.all("images").extend([image(ID, "fcos"), image("i2", "twice"), image("i3", "twice")]);
        world.all("images").push(json!({ "id": "i4", "name": "plain", "status": "active" }));
    });
    let by_id = glance::images(&session, ID).await.unwrap();
    assert_eq!((by_id.len(), by_id[0].os_distro.as_deref()), (1, Some("fedora-coreos")));
    assert_eq!(glance::images(&session, "fcos").await.unwrap(), by_id);
    assert_eq!(glance::images(&session, "twice").await.unwrap().len(), 2);
    assert_eq!(glance::images(&session, "plain").await.unwrap()[0].os_distro, None);
    assert!(glance::images(&session, "a&b").await.unwrap().is_empty());
    assert_eq!(
        cloud.asked().last().map(String::as_str),
        Some("GET /image/v2/images?name=a%26b"),
        "the version stands there once"
    );
}

#[tokio::test]
async fn networks_are_found_by_id_and_by_name() {
    let cloud = Cloud::start().await;
    let session = cloud.session();
    cloud.with(|world| {
        world.all("networks").push(json!({ "id": ID, "name": "public", "router:external": true }));
        world.all("networks").push(json!({ "id": "n2", "name": "private", "router:external": false }));
        world.all("subnets").push(json!({ "id": "s1", "name": "private", "network_id": "n2" }));
    });
    let count = |found: Result<Vec<neutron::Resource>, _>| {
        found.map(|found| found.len()).map_err(|error: openstack_client::Error| error.to_string())
    };
    assert_eq!(count(neutron::external_networks(&session, ID).await), Ok(1));
    assert_eq!(count(neutron::external_networks(&session, "public").await), Ok(1));
    assert_eq!(count(neutron::external_networks(&session, "private").await), Ok(0));
    assert_eq!(count(neutron::networks(&session, "private").await), Ok(1));
    assert_eq!(count(neutron::subnets(&session, "private").await), Ok(1));
    assert_eq!(
        cloud.asked()[0],
        format!("GET /network/v2.0/networks?id={ID}&router:external=True"),
        "the catalog names no version"
    );
}
