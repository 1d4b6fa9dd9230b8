//! Collects all values encrypted with one cluster's data key, and replaces that key.
//!
//! The key and the secrets change in one entry, so they match in every state. Apply cannot decrypt. It
//! verifies that the entry was built from the current secrets by their revision, which changes with every new
//! CA, trust and trustor, and by the field names, which include the key pair IDs and the random names of
//! envelopes.

use super::{
    ClusterSecrets, Encrypted, PROVISIONER,
    apply::is_wrapped,
    query,
    trust::{PASSWORD, TOKEN},
};
use crate::{
    command::SecretsReseal,
    container::{self, Container},
    context::{CommandResult, Context, done, refuse},
    event::EventDraft,
    id::ClusterId,
    keypair::{self, KeyPair},
    lookup::Page,
    message::Message,
    operation::{self, Operation},
    outcome::Class,
    record,
    tables::{Fault, View},
    workload::{self, Workload},
};

/// The records of one cluster that hold encrypted values.
#[derive(Clone, Debug, PartialEq)]
pub struct Contents {
    /// The record with the data key.
    pub cluster_secrets: ClusterSecrets,
    pairs: Vec<KeyPair>,
    delegating: Vec<Operation>,
    containers: Vec<Container>,
    workloads: Vec<Workload>,
}

impl Contents {
    /// Reads the records of a cluster; `None` if it has no secrets.
    pub fn of(view: &(impl View + ?Sized), cluster: ClusterId) -> Result<Option<Self>, Fault> {
        let Some(cluster_secrets) = query::of(view, cluster)? else { return Ok(None) };
        let mut pairs = keypair::query::of_cluster(view, cluster)?;
        pairs.retain(|pair| pair.spec.private_key.is_some());
        let mut delegating = operation::query::open(view, cluster)?;
        delegating.retain(|operation| operation.trustor.as_ref().is_some_and(|trustor| !trustor.wiped()));
        let mut containers = container::query::of_cluster(view, cluster, &Page::ALL)?;
        let mut workloads = workload::query::all_of(view, cluster)?;
        containers.retain(|container| container.spec.envelope.is_some());
        workloads.retain(|workload| workload.spec.envelope.is_some());
        Ok(Some(Self { cluster_secrets, pairs, delegating, containers, workloads }))
    }

    /// Returns each secret with its field name, in a stable order.
    pub fn secrets(&mut self) -> impl Iterator<Item = (String, &mut Encrypted)> {
        // Every field is named, so that a new one cannot be forgotten here.
        let ClusterSecrets {
            authorities,
            coming,
            trust,
            pending_trust,
            deferred_trust,
            former_trust_ids: _,
            provisioner,
            cluster: _,
            revision: _,
            data_key: _,
            generation: _,
            warned_days: _,
            trustees: _,
        } = &mut self.cluster_secrets;
        let authorities = authorities
            .iter_mut()
            .chain(coming)
            .map(|authority| (authority.purpose().field(), &mut authority.key));
        let trusts =
            trust.iter_mut().chain(pending_trust).map(|trust| (PASSWORD.to_owned(), &mut trust.password));
        let trusts =
            trusts.chain(deferred_trust.iter_mut().map(|trust| (PASSWORD.to_owned(), &mut trust.password)));
        let trustors = self.delegating.iter_mut().filter_map(|operation| operation.trustor.as_mut());
        let trustors = trustors.flat_map(|trustor| {
            [(TOKEN.to_owned(), &mut trustor.token), (PASSWORD.to_owned(), &mut trustor.password)]
        });
        let pairs = self
            .pairs
            .iter_mut()
            .filter_map(|pair| Some((keypair::field(pair.id), pair.spec.private_key.as_mut()?)));
        let provisioner = provisioner.iter_mut().map(|secret| (PROVISIONER.to_owned(), secret));
        let envelopes = self.containers.iter_mut().map(|container| &mut container.spec.envelope);
        let envelopes =
            envelopes.chain(self.workloads.iter_mut().map(|workload| &mut workload.spec.envelope)).flatten();
        let envelopes = envelopes.map(|envelope| (envelope.field.clone(), &mut envelope.key));
        authorities.chain(trusts).chain(trustors).chain(pairs).chain(provisioner).chain(envelopes)
    }
}

/// Replaces a cluster's data key. The plaintexts and the revisions of their records do not change.
pub(crate) fn reencrypt(context: &mut Context<'_>, command: SecretsReseal) -> CommandResult {
    let SecretsReseal { cluster, expected_revision, data_key, secrets } = command;
    let Some(mut contents) = Contents::of(context.tables, cluster)? else {
        return refuse(Class::Missing, "safe-missing", format!("cluster {cluster} has no secrets"));
    };
    if !is_wrapped(&data_key) || secrets.iter().any(|secret| secret.encrypted.bytes.is_empty()) {
        return refuse(Class::Invalid, "data-key-missing", Message::DataKeyMissing);
    }
    let same =
        contents.secrets().map(|(field, _)| field).eq(secrets.iter().map(|secret| secret.field.as_str()));
    if !same
        || contents.cluster_secrets.revision != expected_revision
        || data_key.wrapped_by != context.meta.wrapped_by
    {
        return refuse(Class::Precondition, "secrets-changed", Message::SecretsChanged);
    }
    for ((_, encrypted), anew) in contents.secrets().zip(secrets) {
        *encrypted = anew.encrypted;
    }
    let Contents { cluster_secrets, pairs, delegating, containers, workloads } = contents;
    let generation = cluster_secrets.generation + 1;
    record::put(context.tables, &ClusterSecrets { data_key, generation, ..cluster_secrets })?;
    for pair in &pairs {
        record::put(context.tables, pair)?;
    }
    for operation in &delegating {
        record::put(context.tables, operation)?;
    }
    for container in &containers {
        record::put(context.tables, container)?;
    }
    for workload in &workloads {
        record::put(context.tables, workload)?;
    }
    context.event(EventDraft::operators("secrets", cluster.to_string(), "resealed"));
    done(context.index)
}
