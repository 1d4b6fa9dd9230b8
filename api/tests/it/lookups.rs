//! The resources that templates and clusters refer to are looked up in OpenStack with the caller's token.

use std::{sync::Arc, time::Duration};

use api::{Identity, Keystone, KeystoneSettings, LookupService, LookupSettings, Lookups};
use openstack_client::{Credentials, DomainRef, HttpTransport, Limits, Scope, Secret, Session, User};
use raft::platform::OsWallClock;
use serde_json::{Value, json};
use testkit::backend::{
    cloud as fake,
    cloud::{Cloud as FakeCloud, Endpoint, Fault, Service},
};

use crate::{
    admission::with_driver,
    cloud,
    cloud_fixture::{
        SERVICES, bed, bed_with, cluster, forgetful, kubernetes, place_subnet, refused, template,
    },
    clusters::settled,
    owner,
    server::Server,
    trusts::CATALOG,
};

#[tokio::test]
async fn existing_resources_are_accepted_and_image_sets_the_distro() {
    let bed = forgetful().await;
    let made = bed
        .post("/v1/clustertemplates", &template(json!({ "cluster_distro": "made-up" })))
        .await
        .is(201)
        .json();
    assert_eq!(made["cluster_distro"], "fedora-atomic");
    bed.post("/v1/clusters", &cluster(json!({}))).await.is(202);
    let by_id = template(json!({ "name": "id", "image_id": "11111111-2222-3333-4444-555555555555" }));
    assert_eq!(bed.post("/v1/baymodels", &by_id).await.is(201).json()["cluster_distro"], "fedora-atomic");
}

#[tokio::test]
async fn a_label_that_names_a_missing_resource_is_refused_in_creations_changes_and_groups() {
    let mut bed = forgetful().await;
    bed.server = with_driver(bed.server, "openstack").await;
    let post = async |path: &str, body: &str| bed.server.post(path, body).at("1.14").send().await;
    place_subnet(&bed);
    bed.resources("floatingips", |all| {
        all.push(json!({"id": "f", "floating_ip_address": "203.0.113.9", "port_id": "taken"}))
    });
    post(
        "/v1/clustertemplates",
        &template(json!({
            "coe": "kubernetes",
            "driver": "openstack",
            "master_lb_enabled": true,
            "keypair_id": null,
        })),
    )
    .await
    .is(201);
    let of_groups = [
        ("availability_zones", "nova moon"),
        ("extra_network_names", "inner moon"),
        ("extra_security_groups", "moon"),
    ];
    for (name, value) in of_groups
        .into_iter()
        .chain([("control_plane_availability_zones", "moon"), ("master_lb_flavor", "moon")])
    {
        refused(post("/v1/clusters", &cluster(json!({"labels": {name: value}}))).await, 400, "moon");
    }
    for (name, cause) in
        [("api_server_floating_ip", "free floating IP"), ("api_server_fixed_ip", "192.0.2.0/24")]
    {
        refused(post("/v1/clusters", &cluster(json!({"labels": {name: "203.0.113.9"}}))).await, 400, cause);
    }
    post(
        "/v1/clusters",
        &cluster(json!({"labels": {"availability_zones": "nova", "api_server_fixed_ip": "192.0.2.9"}})),
    )
    .await
    .is(202);
    settled(&bed.server, "/v1/clusters/c", "CREATE_COMPLETE").await;
    for (name, value) in of_groups {
        let patch = json!([{"op": "add", "path": format!("/labels/{name}"), "value": value}]);
        refused(bed.server.patch("/v1/clusters/c", &patch.to_string()).send().await, 400, "moon");
        refused(
            post("/v1/clusters/c/nodegroups", &json!({"name": "g", "labels": {name: value}}).to_string())
                .await,
            400,
            "moon",
        );
    }
}

#[tokio::test]
async fn application_credential_that_cannot_create_a_trust_is_refused() {
    let bed = bed_with(LookupSettings::default(), Duration::ZERO, |settings| {
        (settings.trusts, settings.catalog) = (true, CATALOG)
    })
    .await;
    let create = async |user: &'static str, driver: &str| {
        let template =
            json!({ "name": "t", "coe": "swarm", "image_id": "atomic", "driver": driver }).to_string();
        let template = bed
            .server
            .post("/v1/clustertemplates", &template)
            .as_(user)
            .at("1.14")
            .send()
            .await
            .is(201)
            .json();
        bed.server
            .post("/v1/clusters", &cluster(json!({ "cluster_template_id": template["uuid"] })))
            .as_(user)
            .send()
            .await
    };
    refused(create("app-restricted", "racks").await, 403, "application credential");
    create("app-restricted", "local").await.is(202);
    create("app-unrestricted", "racks").await.is(202);
    bed.cloud.cloud(|cloud| cloud.identity.forbids_trusts = true);
    refused(create("app-unrestricted", "racks").await, 403, "application credential");
    refused(
        bed.server.ask("PATCH", "/v1/credentials/c").as_("app-unrestricted").at("1.12").send().await,
        403,
        "application credential",
    );
    create("alice", "racks").await.is(202);
}

#[tokio::test]
async fn template_with_missing_resources_is_refused() {
    let bed = forgetful().await;
    for (field, name, status, word) in [
        ("image_id", "nowhere", 400, "image nowhere could not be found"),
        ("image_id", "99999999-2222-3333-4444-555555555555", 400, "could not be found"),
        ("image_id", "plain", 400, "os_distro"),
        ("image_id", "twice", 409, "more than one image is named"),
        ("flavor_id", "huge", 400, "flavor huge could not be found"),
        ("master_flavor_id", "huge", 400, "flavor huge could not be found"),
        ("flavor_id", "diskless", 400, "no root disk"),
        ("external_network_id", "nowhere", 400, "external network nowhere could not be found"),
        ("fixed_network", "nowhere", 400, "fixed network nowhere could not be found"),
        ("fixed_network", "private", 409, "more than one fixed network is named"),
        ("fixed_subnet", "nowhere", 400, "fixed subnet nowhere could not be found"),
        ("fixed_subnet", "two", 409, "more than one fixed subnet is named"),
    ] {
        for path in ["/v1/clustertemplates", "/v1/baymodels"] {
            refused(bed.post(path, &template(json!({ field: name }))).await, status, word);
        }
    }
    let other = template(json!({ "keypair_id": "nowhere" }));
    refused(bed.post("/v1/baymodels", &other).await, 404, "keypair nowhere could not be found");
    bed.post("/v1/clustertemplates", &other).await.is(201);
    let labelled = template(json!({ "flavor_id": "diskless", "labels": { "boot_volume_size": "10" } }));
    bed.post("/v1/clustertemplates", &labelled).await.is(201);
    // Only one of the two networks with that name is external.
    bed.post("/v1/clustertemplates", &template(json!({ "external_network_id": "private" }))).await.is(201);
}

#[tokio::test]
async fn cluster_with_missing_resources_is_refused() {
    let bed = forgetful().await;
    bed.post("/v1/clustertemplates", &template(json!({}))).await.is(201);
    for (field, name, status) in [
        ("keypair", "nowhere", 404),
        ("flavor_id", "huge", 400),
        ("master_flavor_id", "huge", 400),
        ("fixed_network", "nowhere", 400),
        ("fixed_network", "private", 409),
        ("fixed_subnet", "nowhere", 400),
        ("fixed_subnet", "two", 409),
    ] {
        refused(bed.post("/v1/clusters", &cluster(json!({ field: name }))).await, status, name);
    }
    // In the classic API a missing template is a 400, but a missing key pair is still a 404.
    let bay = json!({ "name": "b", "baymodel_id": "web" }).to_string();
    bed.resources("keypairs", Vec::clear);
    refused(bed.post("/v1/bays", &bay).await, 404, "keypair ops");
    // The template's references are checked again, because they may have been deleted.
    bed.resources("keypairs", |pairs| pairs.push(json!({"name": "ops", "user_id": "alice"})));
    bed.resources("images", Vec::clear);
    refused(bed.post("/v1/clusters", &cluster(json!({}))).await, 400, "image atomic could not be found");
}

#[tokio::test]
async fn node_group_resources_are_looked_up_like_a_templates() {
    let bed = forgetful().await;
    owner::start(&bed.server);
    let post = async |path: &str, body: String| bed.server.post(path, &body).at("1.14").send().await;
    post("/v1/clustertemplates", template(json!({ "keypair_id": null }))).await.is(201);
    post("/v1/clusters", cluster(json!({}))).await.is(202);
    settled(&bed.server, "/v1/clusters/c", "CREATE_COMPLETE").await;
    let group = async |changes: Value| {
        let mut group = json!({ "name": "g" });
        group.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        post("/v1/clusters/c/nodegroups", group.to_string()).await
    };
    refused(group(json!({ "flavor_id": "huge" })).await, 400, "flavor huge could not be found");
    refused(group(json!({ "image_id": "plain" })).await, 400, "os_distro");
    refused(group(json!({ "flavor_id": "diskless" })).await, 400, "no root disk");
    group(json!({ "flavor_id": "diskless", "labels": { "boot_volume_size": "10" } })).await.is(202);
}

#[tokio::test]
async fn patch_looks_up_only_changed_fields() {
    let bed = forgetful().await;
    bed.post("/v1/clustertemplates", &template(json!({}))).await.is(201);
    bed.resources("images", Vec::clear);
    bed.asked();
    let path = "/v1/clustertemplates/web";
    bed.patch(path, &json!([{ "op": "add", "path": "/dns_nameserver", "value": "9.9.9.9" }])).await.is(200);
    assert_eq!(bed.asked(), Vec::<String>::new());
    refused(
        bed.patch(path, &json!([{ "op": "replace", "path": "/flavor_id", "value": "huge" }])).await,
        400,
        "flavor huge",
    );
    assert_eq!(bed.asked(), ["GET /compute/v2.1/flavors/detail?"]);
    refused(
        bed.patch(path, &json!([{ "op": "replace", "path": "/image_id", "value": "plain" }])).await,
        400,
        "image plain",
    );
    // A flavor without a disk requires the root volume label, so the label cannot be removed either.
    let both = json!([
        { "op": "add", "path": "/labels/boot_volume_size", "value": "10" },
        { "op": "replace", "path": "/flavor_id", "value": "diskless" },
    ]);
    bed.patch(path, &both).await.is(200);
    let without = json!([{ "op": "remove", "path": "/labels/boot_volume_size" }]);
    refused(bed.patch(path, &without).await, 400, "no root disk");
}

#[tokio::test]
async fn cloud_failure_is_not_success_rejection_or_internal_error() {
    // Each has a cloud of its own, so that the timeouts pass together.
    futures::future::join_all(SERVICES.map(failures_of)).await;
}

async fn failures_of(service: Service) {
    // The healthy services must answer within this time, also on a busy host.
    let wait = Duration::from_secs(15);
    let settings = LookupSettings { cache_ttl: Duration::ZERO, wait, ..LookupSettings::default() };
    let bed = bed_with(settings, Duration::ZERO, |settings| settings.request_timeout = 2 * wait).await;
    bed.post("/v1/clustertemplates", &template(json!({}))).await.is(201);
    let catalog = bed.cloud.cloud(|cloud| cloud.catalog.clone());
    // Without a fault, the service is unreachable.
    let disturb = |fault: Option<Fault>| {
        bed.cloud.cloud(|cloud| {
            let reach = |endpoint: &Endpoint| Endpoint {
                reachable: endpoint.service != service || fault.is_some(),
                ..*endpoint
            };
            cloud.catalog = catalog.iter().map(reach).collect();
            cloud.faults.clear();
            fault.inspect(|fault| cloud.faults.inject(service, *fault));
        });
    };
    let errors = [(500, "database is locked"), (503, "later"), (401, "who is that?")]
        .map(|(status, text)| Fault::Error(status, text));
    for fault in errors.into_iter().chain([Fault::HANG, Fault::Body("<html>")]).map(Some).chain([None]) {
        disturb(fault);
        let unavailable = async |path, body: String| {
            let answer = bed.post(path, &body).await;
            assert_eq!(answer.status.as_u16(), 503, "{service:?} {fault:?} {path}: {}", answer.text);
            assert!(answer.header("retry-after").is_some(), "{service:?} {fault:?}");
        };
        // A definite error is still reported.
        let wrong = if service == Service::Glance {
            json!({ "flavor_id": "huge" })
        } else {
            json!({ "image_id": "nowhere" })
        };
        let refused = async { bed.post("/v1/clustertemplates", &template(wrong)).await.is(400) };
        // Together, so that they wait only once for a service that hangs.
        tokio::join!(
            unavailable("/v1/clustertemplates", template(json!({}))),
            unavailable("/v1/clusters", cluster(json!({}))),
            refused
        );
    }
    disturb(Some(Fault::Error(403, "not for you")));
    refused(bed.post("/v1/clustertemplates", &template(json!({}))).await, 403, "not for you");
    bed.cloud.cloud(|cloud| cloud.catalog.retain(|endpoint| endpoint.service != service));
    bed.post("/v1/clustertemplates", &template(json!({ "name": "more" }))).await.is(201);
}

#[tokio::test]
async fn lookups_run_concurrently_with_the_callers_token() {
    let bed = bed(LookupSettings::default(), Duration::from_millis(50)).await;
    let made = bed.post("/v1/baymodels", &template(json!({}))).await.is(201);
    let id = made.header("x-openstack-request-id").unwrap().to_owned();
    let lookups = bed.lookups();
    let most = bed.cloud.cloud(|cloud| cloud.faults.most_delayed);
    assert!(
        lookups.iter().all(|lookup| lookup.header("x-openstack-request-id") == id),
        "services get the client's request ID"
    );
    assert_eq!(lookups.len(), 7, "image, flavor by id and by name, three of networks, key pair");
    assert!(most >= 5, "{most} at once");
    bed.post("/v1/baymodels", &template(json!({ "name": "again" }))).await.is(201);
    assert_eq!(bed.asked(), Vec::<String>::new(), "what was there a moment ago is there");
    let stranger = bed.server.post("/v1/baymodels", &template(json!({}))).as_("bob").send().await;
    refused(stranger, 404, "keypair ops");
    bed.asked();
    refused(bed.post("/v1/baymodels", &template(json!({ "keypair_id": "new" }))).await, 404, "keypair new");
    bed.resources("keypairs", |pairs| pairs.push(json!({"name": "new", "user_id": "alice"})));
    bed.post("/v1/baymodels", &template(json!({ "keypair_id": "new" }))).await.is(201);
    assert_eq!(
        bed.asked(),
        ["GET /compute/v2.1/os-keypairs/new", "GET /compute/v2.1/os-keypairs/new"],
        "what was not there is asked for again"
    );
}

#[tokio::test]
async fn concurrent_requests_share_one_lookup() {
    let bed = bed(
        LookupSettings { wait: Duration::from_secs(60), ..LookupSettings::default() },
        Duration::from_millis(200),
    )
    .await;
    let body = template(json!({}));
    for answer in futures::future::join_all((0..20).map(|_| bed.post("/v1/baymodels", &body))).await {
        answer.is(201);
    }
    assert_eq!(bed.asked().len(), 7);
}

#[tokio::test]
async fn cached_catalog_survives_a_keystone_outage() {
    let broken = Fault::Error(500, "database is locked");
    for (trouble, grace) in [(broken, 300), (Fault::HANG, 300), (broken, 0)] {
        let settings = LookupSettings {
            cache_ttl: Duration::ZERO,
            grace: Duration::from_secs(grace),
            ..LookupSettings::default()
        };
        let bed = bed(settings, Duration::ZERO).await;
        bed.post("/v1/clustertemplates", &template(json!({}))).await.is(201);
        bed.cloud.cloud(|cloud| cloud.faults.inject(Service::Keystone, trouble));
        let again = bed.post("/v1/clustertemplates", &template(json!({}))).await;
        let wrong = bed.post("/v1/clustertemplates", &template(json!({ "image_id": "nowhere" }))).await;
        let expected = if grace == 0 { (503, 503) } else { (201, 400) };
        assert_eq!(
            (again.status.as_u16(), wrong.status.as_u16()),
            expected,
            "{trouble:?} {grace}: {}",
            again.text
        );
    }
}

#[tokio::test]
async fn expired_token_is_reported_as_expired() {
    let bed = forgetful().await;
    bed.post("/v1/clustertemplates", &template(json!({}))).await.is(201);
    bed.cloud.cloud(|cloud| cloud.identity.revoke_token("alice"));
    bed.post("/v1/clustertemplates", &template(json!({}))).await.is(401);
}

#[tokio::test]
async fn lookups_work_for_a_token_that_cannot_validate_itself() {
    let bed = forgetful().await;
    let post = async |changes| {
        bed.server.post("/v1/clustertemplates", &template(changes)).as_("impersonated").send().await
    };
    post(json!({})).await.is(201);
    refused(post(json!({ "flavor_id": "huge" })).await, 400, "flavor huge");
}

#[tokio::test]
async fn only_enabled_services_are_queried() {
    let settings = LookupSettings { services: vec![LookupService::Nova], ..LookupSettings::default() };
    let bed = bed(settings, Duration::ZERO).await;
    bed.post("/v1/clustertemplates", &template(json!({ "image_id": "nowhere" }))).await.is(201);
    assert!(bed.asked().iter().all(|path| path.starts_with("GET /compute/")));
    refused(
        bed.post("/v1/clustertemplates", &template(json!({ "flavor_id": "huge" }))).await,
        400,
        "flavor huge",
    );
}

#[tokio::test]
async fn repeated_request_gets_its_original_response() {
    let bed = forgetful().await;
    let send = async || {
        bed.server
            .post("/v1/clustertemplates", &template(json!({})))
            .as_("alice")
            .header("idempotency-key", "k")
            .send()
            .await
    };
    let first = send().await.is(201).json();
    bed.resources("images", Vec::clear);
    assert_eq!(send().await.is(201).json()["uuid"], first["uuid"]);
}

#[tokio::test]
async fn repeated_request_whose_lookup_fails_gets_the_response_of_another_member() {
    // As with the defaults, the request outlasts its lookups.
    let bed = bed_with(LookupSettings::default(), Duration::ZERO, |settings| {
        settings.request_timeout = Duration::from_secs(30)
    })
    .await;
    bed.cloud.cloud(|cloud| {
        cloud.faults.clear();
        cloud.faults.inject(Service::Glance, Fault::HANG);
    });
    let identity = cloud::identity(&bed.cloud, KeystoneSettings::default());
    let policy = api::Policy::default();
    let without_lookups = api::Settings { catalog: drivers::CATALOG, ..api::Settings::default() };
    let other = api::router(api::App::new(bed.server.handle.clone(), identity, policy, without_lookups));
    let request = || {
        bed.server
            .post("/v1/clustertemplates", &template(json!({})))
            .as_("alice")
            .header("idempotency-key", "k")
    };
    let first = async {
        let has_begun = async || Ok(!bed.lookups().is_empty());
        testkit::Wait::every_ms(5, Duration::from_secs(10)).until("a lookup", has_begun).await.unwrap();
        request().send_to(&other).await
    };
    let (first, repeated) = tokio::join!(first, request().send());
    assert_eq!(repeated.is(201).json()["uuid"], first.is(201).json()["uuid"]);
}

/// Runs against real services (`cargo xtask openstack up`), to verify the mock's response formats.
#[tokio::test]
async fn lookups_on_a_real_cloud() {
    let Ok(url) = std::env::var("JEROBOAM_TEST_OPENSTACK") else {
        println!("SKIPPED: no cloud (JEROBOAM_TEST_OPENSTACK); `cargo xtask openstack up` starts one");
        return;
    };
    look_up_test_resources(&url, &std::env::var("JEROBOAM_TEST_OPENSTACK_PASSWORD").unwrap()).await;
}

#[tokio::test]
async fn lookups_on_the_fake_of_that_cloud() {
    let backend = cloud::start(&[]).await;
    backend.cloud(FakeCloud::add_test_resources);
    look_up_test_resources(&backend.identity(), fake::PASSWORD).await;
}

async fn look_up_test_resources(url: &str, password: &str) {
    let patient = Duration::from_secs(60);
    let wire = Arc::new(HttpTransport::new(Limits { whole: patient, ..Limits::default() }, None).unwrap());
    let session = |name: &str| {
        let default = || DomainRef::Id("default".to_owned());
        let user = User::Name { name: name.to_owned(), domain: default() };
        let scope = Scope::ProjectNamed { name: name.to_owned(), domain: default() };
        Session::new(
            url,
            Credentials::Password { user, password: Secret::new(password), scope },
            wire.clone(),
        )
    };
    let keystone = Keystone::new(
        session("admin"),
        KeystoneSettings { wait: patient, ..KeystoneSettings::default() },
        Arc::new(OsWallClock),
    );
    let settings = LookupSettings { wait: patient, ..LookupSettings::default() };
    let lookups = Arc::new(Lookups::new(session("admin"), settings));
    let server = Server::start_as(Identity::Keystone(Arc::new(keystone)), |settings| {
        settings.lookups = Some(lookups);
        settings.request_timeout = patient;
    });
    let server = server.await;
    let token = async |name: &str| session(name).granted().await.unwrap().secret.expose().to_owned();
    let demo = token("demo").await;
    let other = token("admin").await;
    let post = async |path: &str, changes: Value, token: &str| {
        let mut body = json!({
            "name": "web",
            "coe": "swarm",
            "image_id": "atomic",
            "external_network_id": "public",
            "flavor_id": "m1.small",
            "keypair_id": "testkey",
        });
        body.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        server.post(path, &body.to_string()).as_(token).send().await
    };
    let made = post("/v1/baymodels", json!({}), &demo).await.is(201).json();
    assert_eq!(made["cluster_distro"], "fedora-atomic");
    refused(post("/v1/baymodels", json!({}), &other).await, 404, "keypair testkey");
    for (field, name, status) in [
        ("image_id", "nowhere", 400),
        ("image_id", "no-distro", 400),
        ("flavor_id", "nowhere", 400),
        ("external_network_id", "nowhere", 400),
        ("fixed_network", "nowhere", 400),
        ("fixed_subnet", "nowhere", 400),
    ] {
        refused(post("/v1/clustertemplates", json!({ field: name }), &demo).await, status, name);
    }
}

#[tokio::test]
async fn a_group_cannot_drop_the_boot_volume_of_an_inherited_diskless_flavor() {
    let bed = kubernetes().await;
    let cluster = json!({
        "name": "c",
        "cluster_template_id": "k34",
        "flavor_id": "diskless",
        "labels": { "boot_volume_size": "10" },
    });
    bed.change("/v1/clusters", &cluster).await.is(202);
    let group = |merge: bool| json!({ "name": "g", "labels": { "team": "a" }, "merge_labels": merge });
    refused(bed.change("/v1/clusters/c/nodegroups", &group(false)).await, 400, "no root disk");
    bed.change("/v1/clusters/c/nodegroups", &group(true)).await.is(202);
}

#[tokio::test]
async fn a_subnet_that_nodes_cannot_use_is_refused() {
    let bed = kubernetes().await;
    let create = async |range: &str| {
        bed.resources("subnets", |subnets| subnets[0]["cidr"] = json!(range));
        bed.post("/v1/clusters", &cluster(json!({ "cluster_template_id": "k34" }))).await
    };
    refused(create("2001:db8::/64").await, 400, "IPv4");
    refused(create("10.100.3.0/24").await, 400, "flannel_network_cidr");
    refused(create("10.254.0.0/24").await, 400, "service_cluster_ip_range");
    create("192.168.0.0/24").await.is(202);
}

#[tokio::test]
async fn names_are_resolved_once_and_stay_visible() {
    const IDS: [&str; 2] = ["11111111-1111-4111-8111-111111111111", "22222222-2222-4222-8222-222222222222"];
    let bed = kubernetes().await;
    let upload = |id: &str| {
        bed.resources("images", |images| {
            images.push(json!({ "id": id, "name": "os", "os_distro": "ubuntu" }))
        })
    };
    upload(IDS[0]);
    let fields = json!({ "name": "os", "coe": "kubernetes", "image_id": "os", "docker_volume_size": 5 });
    bed.post("/v1/clustertemplates", &template(fields)).await.is(201);
    bed.change("/v1/clusters", &json!({ "name": "c", "cluster_template_id": "os" })).await.is(202);
    upload(IDS[1]);
    bed.change("/v1/clusters/c/nodegroups", &json!({ "name": "later" })).await.is(202);
    bed.upgrade("os", Some("later")).await.is(202);
    refused(bed.upgrade("os", None).await, 409, "os");

    let view =
        bed.server.handle.read(raft::Consistency::Linearizable, crate::server::soon()).await.unwrap().view;
    let model::Found::One(stored) =
        model::cluster::query::find(&*view, model::Ident::Name("c"), model::Scope::All).unwrap()
    else {
        panic!()
    };
    let groups = model::nodegroup::query::of_cluster(&*view, stored.id).unwrap();
    assert_eq!(
        groups.iter().map(|group| group.resolved_image.as_deref()).collect::<Vec<_>>(),
        [Some(IDS[0]); 3]
    );
    let ids = stored.resolved.unwrap();
    assert!(
        [&ids.external_network, &ids.fixed_network, &ids.fixed_subnet, &ids.master_flavor]
            .iter()
            .all(|id| id.is_some()),
        "{ids:?}"
    );
    for (agent, flavor) in [
        ("terraform", "small"),
        ("cluster/c cluster-autoscaler/1.34.2 gophercloud/2.0.0", ids.flavor.as_deref().unwrap()),
    ] {
        let group = bed
            .server
            .get("/v1/clusters/c/nodegroups/later")
            .as_("alice")
            .at("1.10")
            .header("user-agent", agent)
            .send()
            .await
            .json();
        assert_eq!((&group["flavor_id"], &group["image_id"]), (&json!(flavor), &json!("os")));
    }
    assert_ne!(ids.flavor.as_deref(), Some("small"));
}
