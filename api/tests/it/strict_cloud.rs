//! Requests on a cloud with application credentials, access rules, other role names and a slow Keystone.

use std::{sync::Arc, time::Duration};

use api::{KeystoneSettings, LookupSettings, Lookups};
use model::driver::{Subject, TrustDemand};
use openstack_client::{Account, Credentials, Limits, Password, Scope, Secret, User};
use serde_json::{Value, json};
use testkit::backend::cloud::{self as fake, Fault, Service};

use crate::{
    admission::with_driver,
    cloud,
    cloud_fixture::{Fixture, bed, bed_with, cluster, place_subnet, refused, template},
    server::{Answer, Server},
};

/// As the built-in catalog.
#[derive(Debug)]
struct AddOns;

impl TrustDemand for AddOns {
    fn needs_trust(&self, _: &str, subject: Subject<'_>) -> bool {
        labels::CINDER_CSI_ENABLED.is_on_in(subject.cluster)
    }
}

/// A member with trusts, and a public template `web` of the driver `openstack`.
async fn start(change: impl FnOnce(&mut api::Settings)) -> Fixture {
    let mut bed = bed_with(LookupSettings::default(), Duration::ZERO, |settings| {
        settings.trusts = true;
        settings.trust_roles = vec!["member".to_owned()];
        settings.trust_demand = Some(Arc::new(AddOns));
        change(settings);
    })
    .await;
    bed.server = with_driver(bed.server, "openstack").await;
    place_subnet(&bed);
    add_token(&bed, "root", cloud::ADMIN, Value::Null);
    let fields = json!({"coe": "kubernetes", "driver": "openstack", "keypair_id": null, "public": true});
    post(&bed, "root", "/v1/clustertemplates", &template(fields)).await.is(201);
    bed
}

fn add_token(bed: &Fixture, name: &str, roles: &[&str], application: Value) {
    let mut token = fake::describe_token(name, fake::Scope::Project("p-member"), roles);
    token["application_credential"] = application;
    bed.cloud.cloud(|cloud| cloud.identity.add_token(name, token));
}

async fn post(bed: &Fixture, token: &str, path: &str, body: &str) -> Answer {
    bed.server.post(path, body).as_(token).at("1.14").send().await
}

fn with_volumes(is_on: bool) -> String {
    cluster(json!({"labels": {"cinder_csi_enabled": is_on.to_string()}}))
}

#[tokio::test]
async fn only_a_token_that_may_give_lasting_rights_gets_a_cluster_with_a_trust() {
    let bed = start(|_| {}).await;
    bed.cloud.cloud(|cloud| cloud.identity.forbids_trusts = true);
    let rules = json!([{"service": "container-infra", "method": "POST", "path": "/v1/**"}]);
    add_token(&bed, "ruled", cloud::MEMBER, json!({"id": "1", "restricted": false, "access_rules": rules}));
    add_token(&bed, "capital", &["Member", "Reader"], Value::Null);
    for (token, may_trust) in [
        ("member", true),
        ("capital", true),
        ("app-unrestricted", true),
        ("app-restricted", false),
        ("ruled", false),
    ] {
        post(&bed, token, "/v1/clusters", &with_volumes(false)).await.is(202);
        let answer = post(&bed, token, "/v1/clusters", &with_volumes(true)).await;
        if may_trust {
            answer.is(202);
        } else {
            refused(answer, 403, "cinder_csi_enabled=false");
        }
    }
}

#[tokio::test]
async fn access_rules_are_enforced() {
    let bed = start(|_| {}).await;
    let rule = |service, path| json!({"service": service, "method": "GET", "path": path});
    let rules = [rule("container-infra", "/v1/clustertemplates/*"), rule("compute", "/**")];
    add_token(&bed, "ruled", cloud::MEMBER, json!({"id": "1", "access_rules": rules}));
    for (method, path, status) in [
        ("GET", "/v1/clustertemplates/web", 200),
        ("DELETE", "/v1/clustertemplates/web", 403),
        ("GET", "/v1/clusters", 403),
        ("GET", "/v1/baymodels/web", 403),
    ] {
        bed.server.ask(method, path).as_("ruled").send().await.is(status);
    }
}

#[tokio::test]
async fn the_operator_s_defaults_count_but_are_no_labels() {
    let bed = start(|settings| settings.enabled_by_default = vec!["cinder_csi_enabled".to_owned()]).await;
    refused(post(&bed, "app-restricted", "/v1/clusters", &cluster(json!({}))).await, 403, "trust");
    post(&bed, "app-restricted", "/v1/clusters", &with_volumes(false)).await.is(202);
    let labels = json!({"cinder_csi_plugin_tag": "v1.34.1", "cloud_provider_tag": "v1.34.1"});
    post(&bed, "member", "/v1/clusters", &cluster(json!({"labels": labels}))).await.is(202);
    assert_eq!(bed.server.get("/v1/clusters/c").send().await.is(200).json()["labels"], labels);
    let events = bed.server.get("/v1/clusters/c/events").send().await.is(200).text;
    assert!(
        events.contains("label cloud_provider_tag (it applies only with cloud_provider_enabled)"),
        "{events}"
    );
    assert!(!events.contains("cinder_csi_plugin_tag"), "{events}");
}

#[tokio::test]
async fn a_cloud_with_only_ovn_names_the_label_that_it_needs() {
    let bed = start(|_| {}).await;
    bed.resources("providers", |all| *all = vec![json!({"name": "ovn"})]);
    let balanced = |labels| cluster(json!({"master_lb_enabled": true, "labels": labels}));
    refused(post(&bed, "member", "/v1/clusters", &balanced(json!({}))).await, 400, "octavia_provider=ovn");
    post(&bed, "member", "/v1/clusters", &balanced(json!({"octavia_provider": "ovn"}))).await.is(202);
}

#[tokio::test]
async fn a_project_in_which_the_driver_s_user_has_no_role_is_refused_at_the_request() {
    let backend =
        cloud::start(&[("demo", "demo", "demo", cloud::MEMBER), ("other", "other", "other", cloud::MEMBER)])
            .await;
    backend.cloud(fake::Cloud::add_test_resources);
    let own = cloud::session(&backend, Limits::default());
    let password = Arc::new(Password::new(Secret::new(fake::PASSWORD), None));
    let account = Account::new(User::Id("demo".to_owned()), password, Scope::Project("demo".to_owned()));
    let driver = own.with_credentials(Credentials::Account(account));
    let lookups = Lookups::new(own, LookupSettings::default()).with_driver("openstack", driver);
    let identity = cloud::identity(&backend, KeystoneSettings::default());
    let server = Server::start_as(identity, |settings| settings.lookups = Some(Arc::new(lookups))).await;
    let bed = Fixture { cloud: backend, server: with_driver(server, "openstack").await };
    let fields = json!({"name": "web", "coe": "kubernetes", "driver": "openstack", "image_id": "atomic", "flavor_id": "m1.small"});
    for token in ["demo", "other"] {
        post(&bed, token, "/v1/clustertemplates", &fields.to_string()).await.is(201);
    }
    post(&bed, "demo", "/v1/clusters", &cluster(json!({}))).await.is(202);
    let remedy = "openstack role add --user demo --domain default --inherited member";
    refused(post(&bed, "other", "/v1/clusters", &cluster(json!({}))).await, 403, remedy);
}

#[tokio::test]
async fn a_keystone_that_is_slower_than_the_lookups_only_delays() {
    let wait = Duration::from_secs(1);
    let bed = bed(LookupSettings { wait, ..LookupSettings::default() }, Duration::ZERO).await;
    bed.cloud.cloud(|cloud| cloud.faults.inject(Service::Keystone, Fault::Slow(wait * 3 / 4)));
    bed.post("/v1/clustertemplates", &template(json!({}))).await.is(201);
}
