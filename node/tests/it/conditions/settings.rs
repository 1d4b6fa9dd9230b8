//! Makes each setting differ on one member.

use std::{collections::BTreeSet, fs};

use serde_json::{Value, json};

use super::{Site, random};
use crate::{
    Member,
    group::{BOOTSTRAP, token, wait_until},
    run, said,
};

/// The beginnings of the keys that the manual lets differ, and of those that hold credentials or name files
/// of the host.
const OWN: &str = "member. peer. runtime. stop. log. backup. raft. conditions. discovery.listen api.listen \
                   api.advertise api.tls_ api.connection api.request_memory_bytes api.watches api.console \
                   cluster.bootstrap cluster.token cluster.join cluster.promote cluster.record_dir secrets.key_ \
                   conductor.watches audit.file_ tracing.queue autoscaler.listen autoscaler.tls_ \
                   autoscaler.connections drivers.docker.endpoint drivers.docker.publish_address \
                   drivers.openstack.requests_per_second drivers.openstack.concurrent_requests";
const OWN_ENDS: [&str; 6] = ["password", "_secret", "password_file", "secret_file", "key_file", "token_file"];

/// A member cannot start with another value of these alone. The unit tests of the digests cover them.
const NEEDS_MORE: &str = "api.tokens discovery.peers secrets.barbican keystone.application_credential_id \
                          drivers.heat.tenant_projects drivers.marathon.user drivers.marathon.master_user drivers.openstack.s3_access_key \
                          keystone.trustee_domain_id keystone.trustee_domain_admin_id";

/// Returns a valid value that is not the site's.
fn other_value(site: &Site, key: &str, default: &Value) -> String {
    let present = site.member(1).settings.get(key);
    let file = |text: &str| {
        let path = site.directory.path().join(key);
        fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    match (key.rsplit('.').next().unwrap(), default) {
        (_, Value::Bool(flag)) => (!flag).to_string(),
        (_, Value::Number(number)) => {
            number.as_u64().map(|number| number.checked_sub(1).unwrap_or(100_000)).unwrap().to_string()
        }
        (_, Value::String(text)) if input::duration(text).is_some() => {
            format!("{}ms", input::duration(text).unwrap().as_millis() + 1)
        }
        ("policy", _) => file("cluster:create: '!'"),
        ("addon_catalog", _) => file("addons: {}"),
        ("node_ca_file", _) => file(&fs::read_to_string(site.file(1, "cloud-ca.pem")).unwrap()),
        ("auth_url", _) => format!("{}/", present.unwrap()),
        ("api_url" | "webhook" | "otlp_endpoint" | "www_authenticate_uri", _) => {
            "https://127.0.0.1:2".to_owned()
        }
        ("kubeconfigs" | "servers", _) => present.unwrap().replace("lab=", "other="),
        ("file", _) => String::new(),
        (name, _) => match name {
            "advertise" => "127.0.0.1:2",
            "api_cidr" | "manifest_allow" => "127.0.0.0/9",
            "certificate_store" => "barbican",
            "confine_trusts" | "snapshot_quota_clusters" | "trust_nodes" => "all",
            "cors_origins" => "https://dashboard.example",
            "default_driver" | "disabled_drivers" => "heat",
            "enabled_by_default" => "auto_healing_enabled",
            "interface" => "internal",
            "network_drivers" => "kubernetes:calico",
            "registry_mirrors" => "docker.io=https://mirror.example",
            "services" => "nova",
            "snapshot_store" => site.directory.path().to_str().unwrap(),
            _ => "other",
        }
        .to_owned(),
    }
}

fn differing(site: &Site, asked: u64) -> BTreeSet<(u64, String)> {
    let status = site.status(asked);
    let all = status["conditions"].as_array().unwrap().iter().filter(|one| one["kind"] == "setting_differs");
    all.map(|one| (one["member"].as_u64().unwrap(), one["subject"].as_str().unwrap().to_owned())).collect()
}

#[test]
fn each_setting_that_differs_is_named_with_its_member() {
    let mut site = Site::start();
    let defaults: Value = serde_json::from_str(&said(&run(&["config", "defaults", "--json"]))).unwrap();
    let is_shared = |key: &&String| {
        let is_ca = key.ends_with(".ca_file") || key.ends_with(".cafile");
        let is_own = OWN.split_whitespace().any(|start| key.starts_with(start))
            || OWN_ENDS.iter().any(|end| key.ends_with(end));
        !is_own && !is_ca && NEEDS_MORE.split_whitespace().all(|other| other != *key)
    };
    let mut keys = Vec::from_iter(defaults.as_object().unwrap().keys().filter(is_shared));
    assert!(keys.len() > 100, "{keys:?}");
    let mut random = random();
    random.shuffle(&mut keys);
    for part in keys.chunks(keys.len().div_ceil(2)) {
        let number = random.between(1, 4);
        let values = Vec::from_iter(part.iter().map(|key| other_value(&site, key, &defaults[key]["value"])));
        site.restart_with(
            number,
            &Vec::from_iter(part.iter().zip(&values).map(|(key, value)| (key.as_str(), value.as_str()))),
        );
        let expected = BTreeSet::from_iter(part.iter().map(|key| (number, (*key).clone())));
        for asked in 1..=3 {
            wait_until("the member responds", || !differing(&site, asked).is_empty());
            assert_eq!(differing(&site, asked), expected);
        }
        site.expect(number, "warning", "setting_differs", part[0]);
        site.restart_with(number, &[]);
        site.await_no_condition();
    }
}

#[test]
fn a_member_that_was_not_reloaded_is_named_until_it_is() {
    let directory = tempfile::tempdir().unwrap();
    let tokens = directory.path().join("tokens.toml");
    let entry =
        |token: &str| format!("[[token]]\ntoken = {}\nproject_id = 'p'\nuser_id = 'u'\n", json!(token));
    fs::write(&tokens, entry("kept") + &entry("revoked")).unwrap();
    let mut members: Vec<Member> = Vec::new();
    for number in 1..=3 {
        let mut member = Member::new(&directory.path().join(number.to_string()));
        member.set("api.tokens", tokens.to_str().unwrap());
        match members.first() {
            None => member.start(&BOOTSTRAP),
            Some(first) => member.start(&["--token", &token(first)]),
        }
        member.status_with(&format!("{number} of {number} voters up"));
        members.push(member);
    }
    let reload = |member: &Member| said(&member.ask(&["config", "reload"]));
    // Another order means the same.
    fs::write(&tokens, entry("revoked") + &entry("kept")).unwrap();
    reload(&members[0]);
    assert!(!members[0].status().contains("has another"));
    fs::write(&tokens, entry("kept")).unwrap();
    members[..2].iter().for_each(|member| drop(reload(member)));
    members[0].status_with("warning: member 3 has another api.tokens than members 1, 2; ");
    reload(&members[2]);
    assert!(!members[0].status_with("3 of 3 voters up").contains("has another"));
}
