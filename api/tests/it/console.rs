//! The web console's routes, and the API additions that it uses. `tests/console` tests the pages in a
//! browser.

use std::{path::Path, time::Duration};

use api::{KeystoneSettings, LookupService, LookupSettings};
use axum::Router;
use model::{
    cluster::{Health, Observed},
    command::Observation,
};
use serde_json::{Value, json};
use testkit::backend::cloud::{Fault, Service};

use crate::{
    cloud,
    cloud_fixture::bed,
    clusters::with_template,
    observed::{OwnedCluster, node},
    server::{Answer, Server},
};

const LOGIN: &str = r#"{"username":"demo","password":"hunter2","project_name":"demo","user_domain_name":"Default","project_domain_name":"Default"}"#;

fn names(answer: &Answer, collection: &str) -> Vec<String> {
    answer.json()[collection]
        .as_array()
        .unwrap()
        .iter()
        .map(|row| row["name"].as_str().unwrap().to_owned())
        .collect()
}

fn next_path(answer: &Answer) -> String {
    let next = answer.json()["next"].as_str().unwrap().to_owned();
    format!("/v1/{}", next.split_once("/v1/").unwrap().1)
}

#[tokio::test]
async fn every_file_is_served_with_a_strict_policy_unless_the_console_is_off() {
    let server = Server::start().await;
    let on = server.beside(|_| ());
    let off = server.beside(|settings| settings.console = false);
    for entry in std::fs::read_dir(Path::new("src/console/assets")).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        let path = if matches!(name.as_str(), "index.html" | "reload.js") {
            "/console/".to_owned()
        } else {
            format!("/console/assets/{name}")
        };
        let answer = server.get(&path).anonymous().send_to(&on).await.is(200);
        let policy = answer.header("content-security-policy").unwrap();
        assert!(policy.contains("default-src 'none'") && !policy.contains("unsafe"), "{policy}");
        assert_eq!(
            (answer.header("x-content-type-options"), answer.header("set-cookie")),
            (Some("nosniff"), None)
        );
        server.get(&path).anonymous().send_to(&off).await.is(404);
    }
    for path in ["/console/assets/missing.js", "/console/assets/..%2Fmod.rs", "/console/assets/index.html"] {
        server.get(path).send_to(&on).await.is(404);
    }
    server.get("/console/session").send_to(&off).await.is(404);
    server.post("/console/login", LOGIN).send_to(&off).await.is(404);
    server.post("/console/login", LOGIN).send_to(&on).await.is(400);
}

#[tokio::test]
async fn the_page_follows_only_a_plain_prefix_of_a_trusted_proxy() {
    let server = Server::start().await;
    let direct = server.beside(|_| ());
    let proxied = server.beside(|settings| settings.trust_forwarded = true);
    for (router, prefix, expected) in
        [(&proxied, "/magnum/", "/magnum"), (&proxied, "/\"><b>", ""), (&direct, "/magnum", "")]
    {
        let page =
            server.get("/console").header("x-forwarded-prefix", prefix).send_to(router).await.is(200).text;
        assert!(page.contains(&format!("src=\"{expected}/console/assets/main.js\"")), "{page}");
    }
}

#[tokio::test]
async fn the_session_reflects_the_policy() {
    let server = Server::start().await;
    let router = server.beside(|_| ());
    server.get("/console/session").anonymous().send_to(&router).await.is(401);
    for (token, operator, creates) in
        [("admin", true, true), ("member", false, true), ("reader", false, false)]
    {
        let session = server.get("/console/session").as_(token).send_to(&router).await.is(200).json();
        assert_eq!(
            (&session["operator"], &session["allowed"]["cluster:create"]),
            (&json!(operator), &json!(creates)),
            "{token}"
        );
    }
}

#[tokio::test]
async fn logins_hide_keystone_failures_and_are_rate_limited() {
    let backend = cloud::start(&[]).await;
    backend.cloud(|cloud| cloud.resources.find_mut("users", "demo").unwrap()["password"] = json!("hunter2"));
    let identity = cloud::identity(&backend, KeystoneSettings::default());
    let server = Server::start().await;
    let router: Router = api::router(api::App::new(
        server.handle.clone(),
        identity,
        api::Policy::default(),
        api::Settings::default(),
    ));
    let login = async |body: &str| server.post("/console/login", body).anonymous().send_to(&router).await;

    let issued = login(LOGIN).await.is(201);
    assert!(issued.json()["token"].is_string());
    assert_eq!((issued.header("cache-control"), issued.header("set-cookie")), (Some("no-store"), None));
    let elsewhere = login(&LOGIN.replace('{', r#"{"auth_url":"http://keystone.invalid","#)).await.is(400);
    assert!(
        elsewhere.text.contains("unknown field") && !elsewhere.text.contains("hunter2"),
        "{}",
        elsewhere.text
    );
    backend.cloud(|cloud| cloud.faults.inject(Service::Keystone, Fault::Error(500, "no database")));
    assert!(!login(LOGIN).await.is(503).text.contains("database"));

    for _ in 0..100 {
        let answer = login("{}").await;
        if answer.status == 429 {
            return assert!(answer.header("retry-after").is_some());
        }
    }
    panic!("100 logins at once were admitted");
}

#[tokio::test]
async fn cluster_lists_are_filtered_by_name_and_status() {
    let server = with_template().await;
    for name in ["web-2", "db", "web-1", "web"] {
        server
            .post("/v1/clusters", &json!({"name": name, "cluster_template_id": "t"}).to_string())
            .send()
            .await
            .is(202);
    }
    let reset = r#"{"status":"CREATE_FAILED","reason":"test"}"#;
    server.post("/v1/jeroboam/clusters/web-1/reset-status", reset).as_("admin").send().await.is(200);
    let list = async |query: &str| server.get(&format!("/v1/clusters{query}")).send().await.is(200);
    for (query, expected) in [
        ("?name=web", &["web"][..]),
        ("?name=web*", &["web-2", "web-1", "web"]),
        ("/detail?name=web*&sort_key=name&sort_dir=desc", &["web-2", "web-1", "web"]),
        ("?status=*_failed", &["web-1"]),
        ("?status=CREATE_IN_PROGRESS&name=web*&sort_key=status", &["web-2", "web"]),
        ("/detail?problem=true&limit=1", &["web-1"]),
        ("?problem=false&name=web*", &["web-2", "web"]),
        ("?status=ADOPT_COMPLETE", &[]),
    ] {
        assert_eq!(names(&list(query).await, "clusters"), expected, "{query}");
    }
    let second = server.get(&next_path(&list("?name=web*&limit=1").await)).send().await.is(200);
    assert_eq!(names(&second, "clusters"), ["web-1"]);
    assert!(
        names(&server.get("/v1/clusters?name=web*").as_("other").send().await.is(200), "clusters").is_empty()
    );
    server.get("/v1/clusters?status=BROKEN").send().await.is(400);
    server.get("/v1/clusters?problem=perhaps").send().await.is(400);
}

#[tokio::test]
async fn bad_health_and_a_silent_api_are_problems() {
    let cluster = OwnedCluster::create("heat", "swarm", json!({"name": "c"})).await;
    for (health, api, expected) in [
        (Health::Unhealthy, "ok", 1),
        (Health::Healthy, "ok", 0),
        (Health::Unknown, "refused", 1),
        (Health::Unknown, "ok", 0),
    ] {
        let health_reason = [("api".to_owned(), api.to_owned())].into();
        let observed = Some(Observed { health: Some(health.into()), health_reason, ..Observed::default() });
        cluster.observe(Observation { observed, ..Observation::default() }).await;
        let listed = cluster.server.get("/v1/clusters?problem=true").send().await.is(200);
        assert_eq!(names(&listed, "clusters").len(), expected, "{health:?}, {api}");
    }
}

fn values(answer: Answer) -> Vec<String> {
    answer.is(200).json()["choices"]
        .as_array()
        .unwrap()
        .iter()
        .map(|choice| choice["value"].as_str().unwrap().to_owned())
        .collect()
}

#[tokio::test]
async fn choices_are_the_callers_usable_resources_up_to_a_limit() {
    let bed = bed(LookupSettings::default(), Duration::ZERO).await;
    let router = api::router(bed.server.app.clone());
    let list = async |kind: &str, token: &str| {
        bed.server.get(&format!("/console/choices/{kind}")).as_(token).send_to(&router).await
    };
    bed.resources("images", |all| {
        all.push(json!({"id": "i5", "name": "uploading", "os_distro": "ubuntu", "status": "queued"}))
    });
    for (kind, expected) in [
        ("images", &["atomic", "i3", "i4"][..]),
        ("flavors", &["diskless", "small"]),
        ("keypairs", &["ops"]),
        ("external-networks", &["private", "public"]),
        ("networks", &["inner", "n3", "n4", "public"]),
        ("subnets", &["range", "s2", "s3"]),
    ] {
        assert_eq!(values(list(kind, "alice").await), expected, "{kind}");
    }
    assert!(values(list("keypairs", "bob").await).is_empty());
    let images = list("images", "alice").await.json();
    assert_eq!(
        (&images["choices"][1]["description"], &images["is_truncated"]),
        (&json!("twice, ubuntu"), &json!(false))
    );
    list("servers", "alice").await.is(404);
    list("images", "unknown").await.is(401);

    bed.resources("flavors", |all| all.extend((3..600).map(|number| json!({"id": number.to_string()}))));
    for (page_size, expected) in [(None, 500), (Some(2), 2)] {
        bed.cloud.cloud(|cloud| cloud.resources.page_size = page_size);
        let answer = list("flavors", "alice").await;
        assert_eq!(answer.json()["is_truncated"], true);
        assert_eq!(values(answer).len(), expected);
    }
    // The cloud's 401 must not end the console's session.
    for fault in [Fault::Error(500, "no database"), Fault::Error(401, "wrong audience"), Fault::Body("{}")] {
        bed.cloud.cloud(|cloud| cloud.faults.inject(Service::Glance, fault));
        assert!(list("images", "alice").await.is(502).text.contains("images could not be listed"));
    }
}

#[tokio::test]
async fn choices_are_empty_without_their_service_and_do_not_wait_for_a_silent_one() {
    let settings = LookupSettings {
        services: vec![LookupService::Nova],
        wait: Duration::from_millis(200),
        ..LookupSettings::default()
    };
    let bed = bed(settings, Duration::from_secs(3600)).await;
    let server = &bed.server;
    let router = api::router(bed.server.app.clone());
    assert!(values(server.get("/console/choices/flavors").send_to(&server.beside(|_| ())).await).is_empty());
    assert!(values(server.get("/console/choices/images").send_to(&router).await).is_empty());
    server.get("/console/choices/flavors").send_to(&router).await.is(503);
}

#[tokio::test]
async fn nodes_are_paged_and_hidden_from_other_projects() {
    let cluster = OwnedCluster::create("heat", "swarm", json!({"name": "c"})).await;
    cluster.see(vec![node(true, 0), model::node::Node { not_ready: true, ..node(false, 1) }]).await;
    let server = &cluster.server;
    let path = format!("{}/nodes", cluster.path);
    let first = server.get(&format!("{path}?limit=1")).as_("reader").send().await.is(200);
    let second = server.get(&next_path(&first)).send().await.is(200);
    let shown = |answer: &Answer| {
        Value::from_iter(["name", "role", "ready"].map(|key| answer.json()["nodes"][0][key].clone()))
    };
    assert_eq!(
        (shown(&first), shown(&second)),
        (json!(["master-000000", "master", true]), json!(["minion-000001", "worker", false]))
    );
    server.get(&path).as_("other").send().await.is(404);
    server.get(&path).as_("chief").send().await.is(200);
}

#[tokio::test]
async fn features_follow_the_driver_and_are_hidden_from_other_projects() {
    for (driver, has_own_nodes) in [("heat", true), ("local", false)] {
        let cluster = OwnedCluster::create(driver, "swarm", json!({"name": "c"})).await;
        let router = cluster.server.beside(|_| ());
        let features =
            cluster.server.get("/console/clusters/c").as_("reader").send_to(&router).await.is(200).json();
        let flags = ["has_own_nodes", "can_change", "has_kubeconfig", "has_snapshots"]
            .map(|name| features[name].clone());
        assert_eq!(flags, [has_own_nodes, false, false, false], "{driver}");
        cluster.server.get("/console/clusters/c").as_("other").send_to(&router).await.is(404);
    }
}

#[tokio::test]
async fn ownership_summary_counts_clusters_by_owner() {
    let server = OwnedCluster::create("heat", "swarm", json!({"name": "owned"})).await.server;
    server.post("/v1/clusters", r#"{"name":"waiting","cluster_template_id":"t"}"#).send().await.is(202);
    let summary = server.get("/v1/jeroboam/ownership/summary").as_("admin").send().await.is(200);
    assert_eq!(names(&summary, "clusters"), ["owned", "waiting"]);
    let counts = json!([
        {"member": null, "condition": "in_progress", "clusters": 1},
        {"member": 1, "condition": "unknown", "clusters": 1},
    ]);
    assert_eq!((&summary.json()["total"], &summary.json()["counts"]), (&json!(2), &counts));
    server.get("/v1/jeroboam/ownership/summary").send().await.is(403);
}

#[test]
fn the_console_has_decided_on_a_button_for_every_finding() {
    let script = std::fs::read_to_string("src/console/assets/remedies.js").unwrap();
    for code in model::cluster::finding::Code::ALL {
        assert!(script.contains(&format!("'{}'", code.word())), "{code:?}");
    }
}

#[tokio::test]
async fn clusters_are_filtered_and_counted_by_finding_version_and_upgrade() {
    let cluster = OwnedCluster::create("heat", "swarm", json!({"name": "c"})).await;
    let code = model::cluster::finding::Code::WorkloadsUnchecked;
    let observed = Some(Observed {
        coe_version: Some("v1.34.3".to_owned()),
        health: Some(Health::Healthy.into()),
        health_reason: [(code.part().to_owned(), code.text("no"))].into(),
        ..Observed::default()
    });
    cluster.observe(Observation { observed, ..Observation::default() }).await;
    let server = &cluster.server;
    let count = async |filter: &str| {
        names(&server.get(&format!("/v1/clusters?{filter}")).send().await.is(200), "clusters").len()
    };
    for (filter, expected) in [
        ("finding=workloads-unchecked", 1),
        ("finding=workloads-failing", 0),
        ("finding=node-not-ready", 0),
        ("coe_version=v1.34*", 1),
        ("coe_version=v1.34", 0),
        ("upgradable=true", 0),
        ("upgradable=false", 1),
    ] {
        assert_eq!(count(filter).await, expected, "{filter}");
    }
    server.get("/v1/clusters?finding=nothing").send().await.is(400);

    let next = json!({"name": "next", "coe": "swarm", "image_id": "next"});
    server.post("/v1/clustertemplates", &next.to_string()).at("latest").send().await.is(201);
    let router = server.beside(|_| ());
    for (template, entry, expected) in [
        ("t", json!({"state": "deprecated", "successor": "next"}), 1),
        ("next", json!({"state": "expired"}), 0),
    ] {
        let request = server.ask("PUT", &format!("/v1/jeroboam/catalog/{template}")).as_("admin");
        request.typed("application/json", entry.to_string()).send().await.is(200);
        assert_eq!(count("upgradable=true").await, expected);
        assert_eq!(
            server.get("/console/fleet").send_to(&router).await.is(200).json()["upgradable"],
            expected
        );
    }
    server.get("/console/clusters?ids=c").send_to(&router).await.is(400);
}
