//! Creates the objects of kubeadm and of the boot scripts again that a user has deleted.
//!
//! A master does that in an [errand](crate::rotation::errand), because only its kubeadm knows their contents.
//! An object counts as deleted only if an earlier round has seen it, and every edit stays unless it has removed
//! the settings that new nodes fetch. A part that has been removed as a whole,
//! such as kube-proxy, is left so.

use std::collections::BTreeSet;

use drivers_core::Error;
use futures::future::join_all;
use model::cluster::finding::Code;
use serde_json::Value;

use crate::{
    base::text::summary, kubernetes::api::Api, owner::OwnedCluster, records::errand::Errand, rotation::errand,
};

/// The least time between two errands, so that the owner does not fight a user or a controller.
const REPEAT_MS: u64 = 600_000;

const CORE: &str = "/api/v1/namespaces/kube-system/";
const APPS: &str = "/apis/apps/v1/namespaces/kube-system/";
const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1/";

const DNS: &str = "deployments/coredns";
const DNS_SERVICE: &str = "services/kube-dns";
const PROXY: &str = "daemonsets/kube-proxy";
const KUBELET_CONFIG: &str = "configmaps/kubelet-config";
const KUBEADM_CONFIG: &str = "configmaps/kubeadm-config";

struct Object {
    prefix: &'static str,
    name: &'static str,
    /// The function of `errand.sh` that creates it.
    step: &'static str,
    /// If not empty, it is needed only while one of these exists.
    serves: &'static [&'static str],
}

const fn object(
    prefix: &'static str,
    name: &'static str,
    step: &'static str,
    serves: &'static [&'static str],
) -> Object {
    Object { prefix, name, step, serves }
}

const OBJECTS: [Object; 15] = [
    object(APPS, DNS, "restore_dns", &[DNS_SERVICE]),
    object(CORE, DNS_SERVICE, "restore_dns", &[DNS]),
    object(CORE, "configmaps/coredns", "restore_dns", &[DNS]),
    object(CORE, "serviceaccounts/coredns", "restore_dns", &[DNS]),
    object(RBAC, "clusterroles/system:coredns", "restore_dns", &[DNS]),
    object(RBAC, "clusterrolebindings/system:coredns", "restore_dns", &[DNS]),
    object(APPS, PROXY, "restore_proxy", &[PROXY]),
    object(CORE, "configmaps/kube-proxy", "restore_proxy", &[PROXY]),
    object(CORE, "serviceaccounts/kube-proxy", "restore_proxy", &[PROXY]),
    object(RBAC, "clusterrolebindings/kubeadm:node-proxier", "restore_proxy", &[PROXY]),
    object(CORE, KUBELET_CONFIG, "restore_kubelet_config", &[]),
    object(CORE, KUBEADM_CONFIG, "restore_kubeadm_config", &[]),
    object(
        RBAC,
        "clusterrolebindings/kubeadm:node-autoapprove-certificate-rotation",
        "restore_node_rights",
        &[],
    ),
    object(RBAC, "clusterroles/jeroboam:list-nodes", "restore_node_listing", &[]),
    object(RBAC, "clusterrolebindings/jeroboam:list-nodes", "restore_node_listing", &[]),
];

/// Whether a user has removed all data from a ConfigMap without which no node can join. Its repair then
/// overwrites nothing.
fn is_emptied(object: &Object, found: &Value) -> bool {
    let has_data = found["data"].as_object().is_some_and(|data| !data.is_empty());
    [KUBELET_CONFIG, KUBEADM_CONFIG].contains(&object.name) && !has_data
}

fn deleted(present: &BTreeSet<&str>, known: &BTreeSet<String>, has_dns: bool) -> Vec<&'static Object> {
    let is_needed = |object: &Object| match object.name {
        // Another server answers in its place.
        DNS if has_dns => false,
        _ => object.serves.is_empty() || object.serves.iter().any(|name| present.contains(name)),
    };
    let is_deleted = |object: &Object| known.contains(object.name) && !present.contains(object.name);
    OBJECTS.iter().filter(|object| is_deleted(object) && is_needed(object)).collect()
}

/// The reason for a check.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Occasion {
    Routine,
    /// An operation's new nodes may be waiting, so an errand may follow as soon as the last has ended.
    Operation,
}

/// Returns whether an errand is under way.
pub(super) async fn restore(
    owned: &mut OwnedCluster<'_>,
    api: &Api<'_>,
    occasion: Occasion,
) -> Result<bool, Error> {
    // There is one errand at a time.
    if owned.state.head.renewal.is_some() {
        return Ok(false);
    }
    let exists = async |object: &Object| api.get(&format!("{}{}", object.prefix, object.name)).await;
    let mut present = BTreeSet::new();
    for (object, found) in OBJECTS.iter().zip(join_all(OBJECTS.iter().map(exists)).await) {
        if found?.is_some_and(|found| !is_emptied(object, &found)) {
            present.insert(object.name);
        }
    }
    let head = &mut owned.state.head;
    head.known_objects.extend(present.iter().map(|name| (*name).to_owned()));
    let lacks_dns = head.known_objects.contains(DNS) && !present.contains(DNS);
    let has_dns = !lacks_dns || api.has_dns().await?;
    let removal = "CoreDNS and the Service kube-dns have been deleted; create that Service for a DNS server of \
                   your own, or without a server to get CoreDNS back";
    head.set(Code::DnsRemoved, (!has_dns && !present.contains(DNS_SERVICE)).then(|| removal.to_owned()));
    let needs_proxy = owned.desired.template.network_driver.as_deref() != Some("cilium");
    let lacks_proxy = needs_proxy && head.known_objects.contains(PROXY) && !present.contains(PROXY);
    let removal = "the DaemonSet kube-proxy has been deleted, so new nodes may reach no Service";
    head.set(Code::ProxyRemoved, lacks_proxy.then(|| removal.to_owned()));

    let deleted = deleted(&present, &head.known_objects, has_dns);
    if deleted.is_empty() {
        head.set(Code::ObjectsMissing, None);
        owned.state.end_errand();
        return Ok(false);
    }
    let has_paused = head.restored_objects_ms.is_none_or(|last_ms| owned.now_ms >= last_ms + REPEAT_MS);
    let may_begin = has_paused
        || (occasion == Occasion::Operation
            && errand::follow(owned.settings, api, &owned.state).await.is_none());
    if may_begin && let Some(master) = ready_master(owned, api).await? {
        let steps = BTreeSet::from_iter(deleted.iter().map(|object| object.step.to_owned()));
        let errand =
            Errand { steps: steps.into_iter().collect(), masters: vec![master], begun_ms: owned.now_ms };
        owned.state.begin_errand(errand);
        owned.state.head.restored_objects_ms = Some(owned.now_ms);
        owned.save().await?;
    }
    let names = summary(deleted.iter().map(|object| object.name.to_owned()), ", ");
    let finding = match errand::follow(owned.settings, api, &owned.state).await {
        Some(owing) => {
            format!("deleted: {names}; wait until {} has created that again", owing.replace(';', ","))
        }
        None if may_begin => {
            format!(
                "deleted: {names}; create that by hand, or replace a master, because none that Jeroboam has \
                 booted is ready"
            )
        }
        None => format!("deleted: {names}; wait for the next repair, which comes ten minutes after the last"),
    };
    owned.state.head.set(Code::ObjectsMissing, Some(finding));
    Ok(true)
}

/// Returns the claim of the newest master that works, because that has the cluster's latest version.
async fn ready_master(owned: &OwnedCluster<'_>, api: &Api<'_>) -> Result<Option<String>, Error> {
    let nodes = api.nodes().await?;
    let masters = owned.state.booted_masters();
    let ready = masters
        .filter(|slot| slot.claim.is_some() && nodes.iter().any(|node| node.is_ready && node.is(slot)));
    Ok(ready.max_by_key(|slot| slot.running_ms).and_then(|slot| slot.claim.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_known_object_of_a_part_that_is_still_in_use_is_restored() {
        let all = || OBJECTS.iter().map(|object| object.name);
        let known = BTreeSet::from_iter(all().map(str::to_owned));
        for (gone, has_dns, expected) in [
            (&[DNS][..], false, &[DNS][..]),
            (&[DNS], true, &[]),
            (&[DNS, DNS_SERVICE, "configmaps/coredns"], false, &[]),
            (&[PROXY, "configmaps/kube-proxy"], true, &[]),
            (&["configmaps/kube-proxy"], true, &["configmaps/kube-proxy"]),
        ] {
            let present = all().filter(|name| !gone.contains(name)).collect();
            let found = deleted(&present, &known, has_dns);
            assert_eq!(Vec::from_iter(found.iter().map(|object| object.name)), expected);
        }
        assert!(deleted(&BTreeSet::new(), &BTreeSet::new(), false).is_empty());
    }
}
