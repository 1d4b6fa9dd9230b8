//! Digests of a member's settings, to compare them with other members' and with its own files.
//!
//! A new key counts as one that all members must share, unless it is listed here.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use api::{Policy, Tokens};
use sha2::{Digest as _, Sha256};

use super::{Layers, value::Value};

/// The beginnings of the keys that may differ between members.
const OWN: &str = "member. peer. runtime. stop. log. backup. raft. conditions. discovery.listen \
                   api.listen api.advertise api.tls_ api.connection api.request_memory_bytes api.watches \
                   api.console cluster.record_dir secrets.key_ conductor.watches audit.file_ tracing.queue \
                   autoscaler.listen autoscaler.tls_ autoscaler.connections drivers.docker.endpoint \
                   drivers.docker.publish_address drivers.openstack.requests_per_second \
                   drivers.openstack.concurrent_requests";

/// The beginnings of the keys that only a first start reads.
const FIRST_START: &str = "cluster.bootstrap cluster.token cluster.join cluster.promote";

/// The keys that name a file which a start reads once, and whose contents all members must share.
const SHARED_FILES: [&str; 4] = [
    "drivers.heat.addon_catalog",
    "drivers.heat.node_ca_file",
    "drivers.openstack.addon_catalog",
    "drivers.openstack.node_ca_file",
];

/// The other files that a start reads once. They hold credentials, or depend on the host.
const OWN_FILES: [&str; 13] = [
    "audit.webhook_token_file",
    "backup.s3_ca_file",
    "backup.s3_secret_key_file",
    "drivers.heat.application_credential_secret_file",
    "drivers.heat.ca_file",
    "drivers.marathon.ca_file",
    "drivers.marathon.master_password_file",
    "drivers.marathon.password_file",
    "drivers.openstack.ca_file",
    "drivers.openstack.s3_secret_key_file",
    "keystone.application_credential_secret_file",
    "keystone.cafile",
    "tracing.ca_file",
];

const KUBECONFIGS: &str = "drivers.attach.kubeconfigs";

/// The key that enables each driver. A member may lack a driver, and then its settings do not count.
const DRIVERS: [&str; 5] = [
    KUBECONFIGS,
    "drivers.docker.endpoint",
    "drivers.heat.auth_url",
    "drivers.marathon.servers",
    "drivers.openstack.auth_url",
];

/// The digests of all settings, and of the files that they name, at one time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fingerprint(BTreeMap<String, Digests>);

#[derive(Clone, Debug)]
struct Digests {
    /// It changes if this member must be reloaded or restarted.
    own: String,
    /// It must be equal on all members that have one.
    shared: Option<String>,
}

impl Fingerprint {
    /// Reads the files that the keys name. It blocks. `tokens` is `None` with Keystone.
    pub(crate) fn new(layers: &Layers, policy: &Policy, tokens: Option<&Tokens>) -> Self {
        let mut all = BTreeMap::new();
        for (key, value, _) in layers.iter().filter(|(key, ..)| !begins_with_any(key, FIRST_START)) {
            let meaning = match key {
                "api.policy" => Some(overrides(policy)),
                "api.tokens" => Some(tokens.map(|tokens| digest(tokens.fingerprint())).unwrap_or_default()),
                _ if SHARED_FILES.contains(&key) => Some(contents(key, value)),
                _ => None,
            };
            let is_read_once = OWN_FILES.contains(&key) || key == KUBECONFIGS || key == "tracing.token_file";
            let own = if is_read_once { contents(key, value) } else { of_value(value) };
            let shared =
                is_shared(layers, key).then(|| meaning.clone().unwrap_or_else(|| common_part(key, value)));
            all.insert(key.to_owned(), Digests { own: meaning.unwrap_or(own), shared });
        }
        Self(all)
    }

    /// Returns the digests that must be equal on all members, by their keys.
    pub(crate) fn shared(&self) -> BTreeMap<String, String> {
        self.0.iter().filter_map(|(key, digests)| Some((key.clone(), digests.shared.clone()?))).collect()
    }

    /// Returns the keys whose value or file is another in `newer`.
    pub(crate) fn changed(&self, newer: &Self) -> Vec<String> {
        let differs = |key: &&String| {
            self.0.get(*key).map(|digests| &digests.own) != newer.0.get(*key).map(|digests| &digests.own)
        };
        newer.0.keys().filter(differs).cloned().collect()
    }

    /// Takes the digests of the `wanted` keys from `newer`.
    pub(crate) fn adopt(&mut self, newer: Self, wanted: impl Fn(&str) -> bool) {
        self.0.extend(newer.0.into_iter().filter(|(key, _)| wanted(key)));
    }
}

impl Layers {
    /// Returns the configuration file, and every file that a start reads because a key names it.
    pub(crate) fn files(&self) -> Vec<PathBuf> {
        let names_file = |key: &str| {
            let is_tls = key.ends_with(".tls_certificate") || key.ends_with(".tls_key");
            let is_other = [KUBECONFIGS, "api.policy", "api.tokens", "keystone.cafile"].contains(&key);
            key.ends_with("_file") || SHARED_FILES.contains(&key) || is_tls || is_other
        };
        let named = self.iter().filter(|(key, ..)| names_file(key));
        named.flat_map(|(key, value, _)| paths(key, value)).chain(self.sources().file.clone()).collect()
    }
}

fn begins_with_any(key: &str, beginnings: &str) -> bool {
    beginnings.split_whitespace().any(|beginning| key.starts_with(beginning))
}

fn is_shared(layers: &Layers, key: &str) -> bool {
    let is_credential = key.ends_with("_file") || key.ends_with("password") || key.ends_with("_secret");
    let is_own_file = OWN_FILES.contains(&key) || (is_credential && !SHARED_FILES.contains(&key));
    let in_section = |enabling: &&str| section(enabling) == section(key);
    let is_disabled = DRIVERS
        .into_iter()
        .find(in_section)
        .is_some_and(|enabling| layers.get(enabling).is_ok_and(|(value, _)| is_empty(value)));
    !begins_with_any(key, OWN) && !is_own_file && !is_disabled
}

fn section(key: &str) -> &str {
    key.rsplit_once('.').map_or(key, |(section, _)| section)
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Text(text) => text.trim().is_empty(),
        Value::List(list) => list.is_empty(),
        Value::Number(_) | Value::Flag(_) => false,
    }
}

/// Returns the digest of that part of a value which does not depend on the host.
fn common_part(key: &str, value: &Value) -> String {
    match value {
        _ if key == "audit.file" => digest(is_empty(value).to_string()),
        Value::List(entries) if key == KUBECONFIGS || key == "drivers.marathon.servers" => {
            let mut names = Vec::from_iter(entries.iter().filter_map(|entry| entry.split('=').next()));
            names.sort_unstable();
            digest(names.join("="))
        }
        _ => of_value(value),
    }
}

fn of_value(value: &Value) -> String {
    let Value::Text(text) = value else { return digest(value.to_string()) };
    // "60s" means the same as "1m".
    input::duration(text).map_or_else(|| digest(text.trim()), |duration| digest(format!("{duration:?}")))
}

fn paths(key: &str, value: &Value) -> Vec<PathBuf> {
    match value {
        Value::List(entries) if key == KUBECONFIGS => {
            entries.iter().filter_map(|entry| Some(entry.split_once('=')?.1.into())).collect()
        }
        Value::Text(text) if !is_empty(value) => vec![text.into()],
        _ => Vec::new(),
    }
}

fn contents(key: &str, value: &Value) -> String {
    // A pipe can be read only once.
    let read = |path: &Path| input::read(path).ok().map(|text| digest(text.trim()));
    let files = paths(key, value).into_iter().filter(|path| path.is_file());
    let names = if key == KUBECONFIGS { common_part(key, value) } else { String::new() };
    names + &files.filter_map(|path| read(&path)).collect::<String>()
}

/// The default rules are left out, because they may differ between two releases.
fn overrides(policy: &Policy) -> String {
    let defaults = Policy::default();
    let defaults = BTreeMap::from_iter(defaults.rules());
    let changed = policy.rules().filter(|(name, check)| defaults.get(name) != Some(check));
    digest(format!("{:?}", Vec::from_iter(changed)))
}

fn digest(bytes: impl AsRef<[u8]>) -> String {
    Sha256::digest(bytes).iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::config::Sources;

    fn fingerprint(flags: &[(&str, &str)]) -> Fingerprint {
        let flags = flags.iter().map(|(key, value)| ((*key).into(), (*value).into(), "--set".into()));
        let layers = Layers::load(&Sources { flags: flags.collect(), ..Sources::default() }).unwrap();
        Fingerprint::new(&layers, &Policy::default(), None)
    }

    #[test]
    fn every_listed_key_exists() {
        let layers = Layers::load(&Sources::default()).unwrap();
        let beginnings = [OWN, FIRST_START].into_iter().flat_map(str::split_whitespace);
        for listed in beginnings.chain(SHARED_FILES).chain(OWN_FILES).chain(DRIVERS) {
            assert!(layers.iter().any(|(key, ..)| key.starts_with(listed)), "{listed}");
        }
    }

    #[test]
    fn every_shared_value_changes_its_own_digest_alone() {
        let enabled = DRIVERS.map(|key| (key, "a=b"));
        let before = fingerprint(&enabled);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "contents").unwrap();
        let layers = Layers::load(&Sources::default()).unwrap();
        // The members' test covers these two.
        let keys = before.shared().into_keys().filter(|key| key != "api.policy" && key != "api.tokens");
        for key in keys {
            let other = match layers.get(&key).unwrap().0 {
                Value::Text(_) => file.path().display().to_string(),
                Value::Number(number) => (number + 1).to_string(),
                Value::Flag(flag) => (!flag).to_string(),
                Value::List(_) => "other=value".to_owned(),
            };
            let after = fingerprint(&[&enabled[..], &[(&key, &other)]].concat());
            let mut differing = after.shared();
            differing.retain(|key, digest| before.shared().get(key) != Some(digest));
            assert_eq!(Vec::from_iter(differing.keys()), [&key]);
            assert_eq!(before.changed(&after), [key]);
        }
    }

    #[test]
    fn a_members_own_values_and_a_disabled_driver_are_not_shared() {
        let own = [
            ("member.name", "b"),
            ("keystone.password", "other"),
            ("keystone.grace", "300s"),
            ("drivers.heat.region", "far"),
        ];
        assert_eq!(fingerprint(&own).shared(), fingerprint(&[]).shared());
        assert_eq!(fingerprint(&[]).changed(&fingerprint(&[("cluster.token", "once")])), [""; 0]);
    }
}
