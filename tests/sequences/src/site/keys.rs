//! The keys of etcd's CA and of Secrets, as the boot script and `rotation-keys.sh` leave them on a master.
//!
//! Invariant 1 covers them: each running master reads all stored Secrets, and accepts the etcd of all others.

use std::collections::BTreeSet;

use serde_json::json;

use super::{Site, nodes::Guest};

/// The user's Secret.
pub(super) const SECRET: &str = "/api/v1/namespaces/default/secrets/data";

#[derive(Clone, Default)]
pub(super) struct Keys {
    /// The keys of the etcd CAs that it trusts.
    accepted: BTreeSet<String>,
    /// The keys of Secrets. The first one encrypts.
    of_secrets: Vec<String>,
}

fn secrets_keys(text: &str) -> impl Iterator<Item = String> {
    text.split("\"secret\":\"").skip(1).filter_map(|rest| rest.split('"').next()).map(str::to_owned)
}

impl Guest {
    /// Returns its keys after a script whose files it has just read.
    pub(super) fn keys_after(&self, script: &str) -> Keys {
        let mut keys = self.keys.clone();
        let of_set = |name: &str| self.file(&format!("{name}.etcd.key")).to_owned();
        let own = self.file("etcd.key").to_owned();
        let new = secrets_keys(self.file("secrets.key"));
        let call = script.lines().last().unwrap_or_default();
        match call.split_once(' ').unwrap_or((call, "")) {
            ("up", _) => {
                let others = self.file("accepted").split_whitespace().map(of_set);
                keys.accepted = others.chain([own]).collect();
                keys.of_secrets = secrets_keys(self.file("encryption.yaml")).collect();
            }
            ("accept_new_keys", name) => {
                keys.accepted.insert(of_set(name));
                keys.of_secrets.extend(new);
            }
            ("use_new_keys", _) => drop(keys.of_secrets.splice(..0, new)),
            ("drop_old_keys", _) => keys.accepted = [own].into(),
            _ => {}
        }
        keys
    }
}

impl Site {
    pub(super) fn create_secret(&mut self) {
        self.kubernetes.set(SECRET, json!({"data": {}}));
    }

    /// The masters of Cluster API have no key for Secrets.
    fn masters_with_keys(&self) -> impl Iterator<Item = &Guest> {
        self.masters().filter(|master| self.runs_etcd(master) && !master.is_inherited())
    }

    /// The owner has written all Secrets again.
    pub(super) fn rewrite_secrets(&mut self) {
        self.etcd.secrets_keys.clear();
        self.check_keys();
    }

    /// Any master may have written a Secret at any time.
    pub(super) fn check_keys(&mut self) {
        let masters = Vec::from_iter(self.masters_with_keys());
        let mut stored = self.etcd.secrets_keys.clone();
        stored.extend(masters.iter().filter_map(|master| master.keys.of_secrets.first().cloned()));
        let fault = masters.iter().find_map(|Guest { name, keys, .. }| {
            if keys.of_secrets.is_empty() || !stored.iter().all(|key| keys.of_secrets.contains(key)) {
                return Some(format!("a master cannot read the Secrets: {name}"));
            }
            let other = masters.iter().find(|other| !keys.accepted.contains(other.file("etcd.key")))?;
            Some(format!("a master rejects the etcd of another: {name} and {}", other.name))
        });
        self.etcd.secrets_keys = stored;
        if let Some(fault) = fault {
            self.violate(format!("invariant 1, {fault}"));
        }
    }

    /// Returns the keys of etcd's CA and of Secrets that are in use, or that a master accepts for etcd.
    pub(crate) fn valid_keys(&self) -> BTreeSet<String> {
        let accepted = self.masters_with_keys().flat_map(|master| &master.keys.accepted);
        accepted.chain(&self.etcd.secrets_keys).cloned().collect()
    }
}
