//! `/v1/jeroboam/import/cluster` and `/v1/jeroboam/adoptions/`. The sequence tester covers the owner's side.

use std::time::Duration;

use model::{Command, cluster::adoption::Stage, command::MemberStarted, member};
use raft::Consistency;
use serde_json::{Value, json};
use testkit::backend::{
    cloud::Cloud,
    magnum::{Authority, MagnumCluster},
};
use x509_parser::pem::parse_x509_pem;

use crate::{
    clusters::settled,
    observed::write,
    owner,
    server::{Answer, RequestBuilder, Server, soon},
};

const IMPORT: &str = "/v1/jeroboam/import/cluster";
const CLUSTER: &str = "/v1/clusters/86a96b2e-d1b1-4193-bfe7-2dfc23df7eec";
const ADOPTION: &str = "/v1/jeroboam/adoptions/86a96b2e-d1b1-4193-bfe7-2dfc23df7eec";

/// A member, and a cluster of Magnum that belongs to the token `other`.
struct Site {
    server: Server,
    magnum: MagnumCluster,
    template: String,
}

fn with(mut object: Value, pointer: &str, value: impl Into<Value>) -> Value {
    let (parent, field) = pointer.rsplit_once('/').unwrap();
    object.pointer_mut(parent).unwrap()[field] = value.into();
    object
}

impl Site {
    async fn new() -> Self {
        let server = Server::start_with(|settings| settings.snapshots = true).await;
        let reading = server.handle.read(Consistency::Linearizable, soon()).await.unwrap();
        let mut member = member::query::all(&*reading.view).unwrap().remove(0);
        member.drivers.push("openstack".to_owned());
        write(&server, Command::MemberStarted(MemberStarted { member })).await;
        owner::start(&server);
        let template = json!({"name": "t", "coe": "kubernetes", "image_id": "atomic", "driver": "openstack"})
            .to_string();
        let template = server
            .post("/v1/clustertemplates", &template)
            .as_("other")
            .at("latest")
            .send()
            .await
            .is(201)
            .json();
        let mut cloud = Cloud::with_all_services();
        let now = Duration::from_millis(server.handle.platform().wall.now_ms());
        cloud.add_test_resources();
        let mut magnum = MagnumCluster::create(&mut cloud, ["atomic", "m1.small"], now).unwrap();
        for is_master in [true, true, true, false, false] {
            magnum.add_machine(&mut cloud, is_master);
        }
        Self { server, magnum, template: template["uuid"].as_str().unwrap().to_owned() }
    }

    fn request(&self) -> Value {
        with(with(self.magnum.import_request(&self.template), "/project_id", "b"), "/user_id", "bob")
    }

    fn stack_request(&self) -> Value {
        let stack = json!({
            "ids": ["s"],
            "api_address": "https://192.0.2.1:6443",
            "master_addresses": [],
            "node_addresses": [],
        });
        with(with(self.request(), "/source", "heat"), "/description", json!({"stack": stack}).to_string())
    }

    /// Fails if the response has a line of a private key.
    async fn send(&self, request: RequestBuilder<'_>) -> Answer {
        let answer = request.at("latest").send().await;
        let MagnumCluster { ca, etcd, front_proxy, accounts, .. } = &self.magnum;
        let mut lines = [ca, etcd, front_proxy, accounts]
            .into_iter()
            .flat_map(|authority| authority.key.lines().skip(1).take(1));
        assert!(lines.all(|line| !answer.text.contains(line)), "{}", answer.text);
        answer
    }

    async fn import(&self, request: &Value) -> Answer {
        self.send(self.server.post(IMPORT, &request.to_string()).as_("admin")).await
    }

    async fn get(&self, path: &str, token: &str) -> Answer {
        self.send(self.server.get(path).as_(token)).await
    }

    /// A cluster gets its owner a moment after its import.
    async fn advance(&self, stage: &str) -> Answer {
        let body = json!({"stage": stage}).to_string();
        let deadline = soon();
        loop {
            let answer = self.send(self.server.post(ADOPTION, &body).as_("admin")).await;
            if !answer.text.contains("no owner yet") || tokio::time::Instant::now() > deadline {
                return answer;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Sends a request such as `POST /actions/resize` as the tenant.
    async fn change(&self, line: &str, body: &Value) -> Answer {
        let (method, rest) = line.split_once(' ').unwrap();
        let path = if rest.starts_with("/v1") {
            format!("{rest}/{}", MagnumCluster::UUID)
        } else {
            format!("{CLUSTER}{rest}")
        };
        let request = self.server.ask(method, &path).as_("other");
        self.send(if body.is_null() { request } else { request.body(body.to_string()) }).await
    }

    async fn refuses(&self, requests: &[(&str, Value)], stage: &str) {
        for (line, body) in requests {
            let answer = self.change(line, body).await;
            assert!(
                answer.status == 409 && answer.text.contains(&format!("is {stage}: ")),
                "{line} {body}: {}",
                answer.text
            );
        }
    }

    async fn await_update(&self) {
        self.await_cluster(|answer| answer.json()["status"] == "UPDATE_COMPLETE").await;
    }

    async fn await_removal(&self) {
        self.await_cluster(|answer| answer.status == 404).await;
    }

    async fn await_cluster(&self, is_done: impl Fn(&Answer) -> bool) {
        let deadline = soon();
        while !is_done(&self.get(CLUSTER, "other").await) {
            assert!(tokio::time::Instant::now() < deadline, "the operation does not end");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

fn replace(path: &str, value: impl Into<Value>) -> Value {
    json!([{"op": "replace", "path": path, "value": value.into()}])
}

#[tokio::test]
async fn only_administrators_adopt() {
    let site = Site::new().await;
    let server = &site.server;
    let request = site.request().to_string();
    for token in ["other", "member", "reader"] {
        server.post(IMPORT, &request).as_(token).send().await.is(403);
    }
    site.get(ADOPTION, "admin").await.is(404);
    site.import(&site.request()).await.is(200);
    for token in ["other", "member", "reader"] {
        server.get(ADOPTION).as_(token).send().await.is(403);
        server.post(ADOPTION, r#"{"stage": "returning"}"#).as_(token).send().await.is(403);
    }
    assert_eq!(site.get(ADOPTION, "admin").await.is(200).json()["stage"], "held");
}

#[tokio::test]
async fn a_dry_run_stores_nothing() {
    let site = Site::new().await;
    let dry = |path, body: Value| {
        site.server.post(path, &body.to_string()).as_("admin").header("jeroboam-dry-run", "true")
    };
    let index = site.get(CLUSTER, "other").await.is(404).index();
    let planned = site.send(dry(IMPORT, site.request())).await.is(200).json();
    assert_eq!(site.get(CLUSTER, "other").await.is(404).index(), index);
    assert_eq!(site.import(&site.request()).await.is(200).json(), planned);
    site.send(dry(ADOPTION, json!({"stage": "returning"}))).await.is(400);
    assert_eq!(site.get(ADOPTION, "admin").await.is(200).json(), planned);
}

#[tokio::test]
async fn a_held_cluster_keeps_its_identity_and_its_ca() {
    let mut site = Site::new().await;
    site.magnum.ca =
        Authority::generate("shop", Duration::from_millis(site.server.handle.platform().wall.now_ms()), true)
            .unwrap();
    let request = site.request();
    let magnum = &site.magnum;
    let held = site.import(&request).await.is(200).json();
    assert_eq!(held["node_counts"], json!({"default-master": 3, "default-worker": 2}));
    assert_eq!(
        held["servers"],
        Value::from_iter(magnum.machines.iter().map(|machine| machine.server.clone()))
    );

    site.get(CLUSTER, "member").await.is(404);
    let shown = site.server.get(CLUSTER).as_("other").at("1.12").send().await.is(200).json();
    for field in
        ["uuid", "name", "project_id", "user_id", "cluster_template_id", "stack_id", "status", "created_at"]
    {
        assert_eq!(shown[field], request[field], "{field}");
    }
    assert_eq!(shown["api_address"], format!("https://{}:6443", magnum.host));
    let refusal = format!("cluster {} is held: {}", shown["uuid"].as_str().unwrap(), Stage::Held.limits());
    assert_eq!(
        shown["adoption"],
        json!({"stage": "held", "source": "magnum-capi-helm", "deletion_refusal": refusal})
    );
    assert_eq!(shown["labels"], json!({}));
    let workers = site.get(&format!("{CLUSTER}/nodegroups/default-worker"), "other").await.is(200).json();
    assert_eq!(workers["uuid"], request["nodegroups"][1]["uuid"]);
    for rest in ["", "/resources", "/operations", "/nodes"] {
        site.get(&format!("{CLUSTER}{rest}"), "other").await.is(200);
    }
    site.get("/v1/jeroboam/events", "admin").await.is(200);

    assert_eq!(
        site.change("GET /v1/certificates", &Value::Null).await.is(200).json()["pem"],
        magnum.ca.certificate
    );
    let csr = json!({"cluster_uuid": MagnumCluster::UUID, "csr": include_str!("request.pem")}).to_string();
    let signed = site.send(site.server.post("/v1/certificates", &csr).as_("other")).await.is(201).json();
    let [signed, ca] = [signed["pem"].as_str().unwrap(), &magnum.ca.certificate]
        .map(|pem| parse_x509_pem(pem.as_bytes()).unwrap().1);
    let signed = signed.parse_x509().unwrap();
    let ca = ca.parse_x509().unwrap();
    assert_eq!(signed.issuer().as_raw(), ca.subject().as_raw());
    signed.verify_signature(Some(ca.public_key())).unwrap();
}

#[tokio::test]
async fn only_the_records_of_a_held_cluster_are_replaced() {
    let mut site = Site::new().await;
    site.import(&site.request()).await.is(200);
    site.magnum.machines.pop();
    let renewed = site.import(&site.request()).await.is(200).json();
    assert_eq!(
        (&renewed["node_counts"]["default-worker"], renewed["servers"].as_array().unwrap().len()),
        (&json!(1), 4)
    );
    site.import(&with(site.request(), "/project_id", "a")).await.is(409);
    site.advance("managed").await.is(200);
    assert!(site.import(&site.request()).await.is(409).text.contains("is not held"));
}

#[tokio::test]
async fn invalid_clusters_are_refused_with_the_reason_and_without_their_keys() {
    let site = Site::new().await;
    let magnum = &site.magnum;
    let other = "27e3153e-d5bf-4b7e-b517-fb518e17f34c";
    let described = |pointer: &str, value: Value| {
        json!(with(magnum.description(), &format!("/servers{pointer}"), value).to_string())
    };
    for (pointer, value, reason) in [
        ("/uuid", json!("shop"), "uuid must be a UUID"),
        ("/project_id", Value::Null, "project_id is mandatory"),
        ("/newer", json!(1), "unknown field"),
        ("/created_at", json!("yesterday"), "created_at must be a time"),
        ("/cluster_template_id", json!(other), "run `jeroboam import magnum` first"),
        ("/ca_key", json!(magnum.etcd.key), "the CA cannot be used"),
        ("/ca_certificate", json!(magnum.ca.key), "the CA cannot be used"),
        ("/source", json!("heat"), "does not fit the source"),
        ("/nodegroups", json!([]), "master"),
        ("/nodegroups/1/node_count", json!(3), "lacks the nodes of default-worker"),
        ("/nodegroups/1/node_taints", json!(7), "node_taints must be"),
        ("/description", json!(magnum.ca.key), "cannot be read at column"),
        ("/description", described("/port", json!(magnum.etcd.key)), "cannot be read at column"),
        ("/description", described("/subnet", json!(magnum.id("network"))), "occurs twice"),
        ("/description", described("/pods", json!("all")), "no CIDR"),
        (
            "/description",
            described("/groups/default-worker/nodes/0/name", json!("a' b")),
            "is no name of a Node",
        ),
        (
            "/description",
            described("/secrets/etcd/key", json!(magnum.ca.key)),
            "the description of the cluster is invalid",
        ),
        (
            "/description",
            described("/secrets/worker_files/0/path", json!("/etc/shadow")),
            "cannot be given to new nodes",
        ),
    ] {
        let refused = site.import(&with(site.request(), pointer, value)).await;
        assert!(
            refused.status == 400 && refused.text.contains(reason),
            "{pointer}, {reason}: {}",
            refused.text
        );
    }
    site.get(CLUSTER, "admin").await.is(404);
}

/// The labels and the volume size with which the driver builds nodes.
async fn in_effect(site: &Site) -> (Value, Option<u32>) {
    let reading = site.server.handle.read(Consistency::Linearizable, soon()).await.unwrap();
    let id = MagnumCluster::UUID.parse::<uuid::Uuid>().unwrap().into();
    let mut cluster = model::cluster::query::by_id(&*reading.view, id).unwrap().unwrap();
    let healing = cluster.effective_label("auto_healing_enabled").cloned();
    cluster.adoption.unwrap().substitute(&mut cluster.wanted, &mut Default::default(), &mut []);
    assert_eq!(healing.as_ref(), cluster.wanted.labels.get("auto_healing_enabled"));
    (json!(cluster.wanted.labels), cluster.wanted.docker_volume_size)
}

#[tokio::test]
async fn a_setting_that_the_old_driver_has_ignored_has_no_effect_until_its_tenant_changes_it() {
    let site = Site::new().await;
    let labels = json!({
        "auto_healing_enabled": "true",
        "master_lb_allowed_cidrs": "no range",
        "node_drain_timeout": "5",
        "boot_volume_size": "0",
        "team": "shop",
    });
    let mut request = with(with(site.request(), "/labels", labels.clone()), "/docker_volume_size", 10);
    request["observed_labels"] =
        json!({"auto_healing_enabled": "false", "control_plane_availability_zones": "a,b"});
    site.import(&request).await.is(200);
    assert_eq!(site.get(CLUSTER, "other").await.is(200).json()["labels"], labels);
    let mut expected = json!({
        "auto_healing_enabled": "false",
        "boot_volume_size": "0",
        "control_plane_availability_zones": "a,b",
        "team": "shop",
    });
    assert_eq!(in_effect(&site).await, (expected.clone(), None));

    for stage in ["managed", "committing", "committed"] {
        site.advance(stage).await.is(200);
    }
    // The first value counts when it returns.
    for seconds in ["6", "5"] {
        site.change("PATCH ", &replace("/labels/node_drain_timeout", seconds)).await.is(202);
        site.await_update().await;
        expected["node_drain_timeout"] = seconds.into();
        assert_eq!(in_effect(&site).await.0, expected);
    }
    site.change("PATCH ", &json!([{"op": "remove", "path": "/labels/auto_healing_enabled"}])).await.is(202);
    site.await_update().await;
    assert_eq!(in_effect(&site).await.0.get("auto_healing_enabled"), None, "the observed value ends too");
}

#[tokio::test]
async fn an_invalid_label_that_has_no_effect_prevents_no_request() {
    let site = Site::new().await;
    let labels = json!({"master_lb_allowed_cidrs": "no range", "node_drain_timeout": "soon"});
    site.import(&with(site.request(), "/labels", labels)).await.is(200);
    for stage in ["managed", "committing", "committed"] {
        site.advance(stage).await.is(200);
    }
    site.change("POST /actions/upgrade", &json!({"cluster_template": "t"})).await.is(202);
    site.await_update().await;
    site.change("POST /nodegroups", &json!({"name": "extra"})).await.is(202);
}

#[tokio::test]
async fn an_ignored_label_of_the_template_stays_without_effect_through_upgrades() {
    const RANGES: &str = "master_lb_allowed_cidrs";
    let mut site = Site::new().await;
    let ignored = json!({RANGES: "192.0.2.0/24"});
    let mut first = None;
    let templates = [
        ("old", &ignored),
        ("same", &ignored),
        ("other", &json!({RANGES: "0.0.0.0/0"})),
        ("none", &json!({})),
    ];
    for (name, labels) in templates {
        let fields = json!({"name": name, "coe": "kubernetes", "image_id": "atomic", "driver": "openstack"});
        let body = with(fields, "/labels", labels.clone()).to_string();
        let created = site.send(site.server.post("/v1/clustertemplates", &body).as_("other")).await;
        first.get_or_insert(created.is(201).json());
    }
    site.template = first.unwrap()["uuid"].as_str().unwrap().to_owned();
    let mut request = with(site.request(), "/labels", ignored);
    request["observed_labels"] = json!({RANGES: "198.51.100.0/24"});
    site.import(&request).await.is(200);
    for stage in ["managed", "committing", "committed"] {
        site.advance(stage).await.is(200);
    }
    let upgrade = async |name| site.change("POST /actions/upgrade", &json!({"cluster_template": name})).await;
    assert!(upgrade("other").await.is(400).text.contains("cannot be changed by a template"));
    for name in ["same", "none"] {
        upgrade(name).await.is(202);
        site.await_update().await;
        assert_eq!(in_effect(&site).await.0[RANGES], "198.51.100.0/24", "{name}");
    }
    // Otherwise the next change would take the label for removed by the tenant, and end those ranges.
    let reading = site.server.handle.read(Consistency::Linearizable, soon()).await.unwrap();
    let id = MagnumCluster::UUID.parse::<uuid::Uuid>().unwrap().into();
    let cluster = model::cluster::query::by_id(&*reading.view, id).unwrap().unwrap();
    assert!(cluster.adoption.unwrap().ignored.unwrap().is_empty());
}

#[tokio::test]
async fn each_stage_permits_its_own_requests() {
    let site = Site::new().await;
    let of_workers =
        [("POST /actions/resize", json!({"node_count": 3})), ("PATCH ", replace("/node_count", 3))];
    let of_whole = [
        ("POST /actions/upgrade", json!({"cluster_template": "t"})),
        ("POST /actions/resize", json!({"nodegroup": "default-master", "node_count": 5})),
        ("POST /nodegroups", json!({"name": "extra"})),
        ("PATCH ", replace("/flavor_id", "large")),
        ("PATCH /nodegroups/default-worker", replace("/max_node_count", 9)),
        ("PATCH /v1/certificates", Value::Null),
        ("DELETE ", Value::Null),
    ];
    site.import(&site.request()).await.is(200);
    site.refuses(&of_workers, "held").await;
    site.refuses(&of_whole, "held").await;
    let offered = async || {
        let features = site
            .server
            .get(&CLUSTER.replace("/v1", "/console"))
            .as_("other")
            .send_to(&site.server.beside(|_| ()))
            .await
            .is(200)
            .json();
        ["can_resize", "can_change", "can_upgrade"].map(|flag| features[flag] == true)
    };
    assert_eq!(offered().await, [false; 3]);
    for (stage, size) in [("managed", 3), ("committing", 4)] {
        assert_eq!(site.advance(stage).await.is(200).json()["stage"], stage);
        assert_eq!(offered().await, [true, false, false]);
        site.refuses(&of_whole, stage).await;
        site.change("POST /actions/resize", &json!({"node_count": size})).await.is(202);
        site.await_update().await;
    }
    site.advance("returning").await.is(409);
    assert_eq!(site.advance("committed").await.is(200).json()["node_counts"]["default-worker"], 4);
    site.change("DELETE ", &Value::Null).await.is(204);
    site.await_removal().await;
}

#[tokio::test]
async fn stages_follow_in_their_order_and_only_if_the_cloud_matches() {
    let site = Site::new().await;
    site.advance("managed").await.is(404);
    site.import(&with(site.request(), "/name", "drifted")).await.is(200);
    assert!(site.advance("managed").await.is(409).text.contains("the router is missing"));
    assert!(site.advance("sold").await.is(400).text.contains("stage must be one of"));
    site.import(&site.request()).await.is(200);
    for stage in ["committed", "deletable", "returned"] {
        assert!(
            site.advance(stage).await.is(409).text.contains(&format!("is held, and cannot become {stage}"))
        );
    }
    for stage in ["managed", "managed", "returning", "returning"] {
        assert_eq!(site.advance(stage).await.is(200).json()["stage"], stage);
    }
    site.refuses(
        &[("POST /actions/resize", json!({"node_count": 3})), ("DELETE ", Value::Null)],
        "returning",
    )
    .await;
    assert_eq!(site.advance("returned").await.is(200).json()["stage"], "returned");
    site.await_removal().await;
    site.import(&site.request()).await.is(200);
}

#[tokio::test]
async fn a_cluster_that_was_created_here_has_no_stage() {
    let site = Site::new().await;
    let server = &site.server;
    server
        .post("/v1/clustertemplates", r#"{"name":"own","coe":"swarm","image_id":"i"}"#)
        .send()
        .await
        .is(201);
    let uuid = server
        .post("/v1/clusters", r#"{"name":"c","cluster_template_id":"own"}"#)
        .send()
        .await
        .is(202)
        .json()["uuid"]
        .take();
    settled(server, "/v1/clusters/c", "CREATE_COMPLETE").await;
    assert_eq!(site.get("/v1/clusters/c", "member").await.is(200).json().get("adoption"), None);
    assert!(site.get("/v1/jeroboam/adoptions/c", "admin").await.is(409).text.contains("was not adopted"));
    server.post("/v1/jeroboam/adoptions/c", r#"{"stage": "returning"}"#).as_("admin").send().await.is(409);
    site.import(&with(with(site.request(), "/uuid", uuid), "/project_id", "a")).await.is(409);
}

#[tokio::test]
async fn a_heat_stack_can_only_be_deleted() {
    let site = Site::new().await;
    site.import(&site.stack_request()).await.is(200);
    site.refuses(&[("DELETE ", Value::Null)], "held").await;
    site.advance("managed").await.is(409);
    site.advance("deletable").await.is(200);
    site.refuses(&[("POST /actions/resize", json!({"node_count": 3}))], "deletable").await;
    site.change("POST /snapshots", &Value::Null).await.is(409);
    assert_eq!(site.get(CLUSTER, "other").await.is(200).json()["api_address"], "https://192.0.2.1:6443");
    site.change("DELETE ", &Value::Null).await.is(204);
    site.await_removal().await;
}
