//! Invariants of secrets and ledgers: their cluster exists, data keys are wrapped, and CAs are complete.

use std::collections::{BTreeMap, BTreeSet};

use super::indexes::serials;
use crate::{
    cluster::Cluster,
    cluster_secrets::{ClusterSecrets, Purpose, apply::covers_purposes},
    container::Container,
    id::ClusterId,
    keypair::{KeyPair, PER_CLUSTER},
    ledger::LedgerRow,
    meta::Meta,
    record,
    tables::{Fault, View},
    workload::Workload,
};

pub(super) fn check(view: &(impl View + ?Sized), violations: &mut Vec<String>) -> Result<(), Fault> {
    let meta = Meta::read(view)?;
    let clusters: BTreeMap<ClusterId, String> =
        record::all::<Cluster>(view)?.into_iter().map(|cluster| (cluster.id, cluster.coe)).collect();
    let all_secrets: BTreeMap<ClusterId, ClusterSecrets> =
        record::all::<ClusterSecrets>(view)?.into_iter().map(|stored| (stored.cluster, stored)).collect();
    for stored in all_secrets.values() {
        let Some(coe) = clusters.get(&stored.cluster) else {
            violations.push(format!("deleted cluster {} still has secrets", stored.cluster));
            continue;
        };
        // The key may differ from the active one while a key rotation is in progress.
        if stored.data_key.wrapped_by.is_empty() || meta.wrapped_by.is_empty() {
            violations
                .push(format!("the data key of cluster {} is wrapped by an unknown key", stored.cluster));
        }
        let turns: BTreeSet<u32> =
            stored.trust.iter().chain(&stored.pending_trust).map(|trust| trust.turn).collect();
        let trusts = usize::from(stored.trust.is_some()) + usize::from(stored.pending_trust.is_some());
        if stored.trustees > 2 || turns.len() != trusts || turns.iter().any(|turn| *turn >= stored.trustees) {
            violations.push(format!("cluster {} has an inconsistent trustee count", stored.cluster));
        }
        for authorities in [&stored.authorities, &stored.coming] {
            if !authorities.is_empty() && !covers_purposes(authorities, Purpose::of(coe)) {
                violations.push(format!(
                    "cluster {} does not have one CA for each purpose of its COE",
                    stored.cluster
                ));
            }
        }
    }
    let containers = record::all::<Container>(view)?
        .into_iter()
        .map(|container| (container.cluster, container.spec.envelope));
    let workloads =
        record::all::<Workload>(view)?.into_iter().map(|workload| (workload.cluster, workload.spec.envelope));
    for (cluster, envelope) in containers.chain(workloads) {
        if envelope.is_some() && !all_secrets.contains_key(&cluster) {
            violations.push(format!(
                "a spec in cluster {cluster} cannot be decrypted: the cluster has no data key"
            ));
        }
    }
    for row in record::all::<LedgerRow>(view)? {
        if !clusters.contains_key(&row.cluster) {
            violations.push(format!("deleted cluster {} still has the ledger row {}", row.cluster, row.name));
        }
    }
    let pairs: Vec<KeyPair> = record::all(view)?;
    serials("key pair", meta.key_pairs, pairs.iter().map(|pair| pair.serial), violations);
    let mut counts: BTreeMap<ClusterId, usize> = BTreeMap::new();
    for pair in &pairs {
        *counts.entry(pair.cluster).or_default() += 1;
        if !clusters.contains_key(&pair.cluster) {
            violations.push(format!("key pair {} belongs to a cluster that is gone", pair.id));
        }
        if pair.spec.private_key.is_some() && !all_secrets.contains_key(&pair.cluster) {
            violations.push(format!(
                "the private key of key pair {} cannot be decrypted: its cluster has no data key",
                pair.id
            ));
        }
    }
    for (cluster, count) in counts {
        if count > PER_CLUSTER {
            violations.push(format!("cluster {cluster} has more than {PER_CLUSTER} key pairs"));
        }
    }
    Ok(())
}
