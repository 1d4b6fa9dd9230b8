//! All that is sealed under one cluster's data key, wherever it lies, and how another data key takes that one's place.
//!
//! Key and secrets change in one entry, so whoever reads both from one state finds that they fit. Apply cannot open anything: it knows that the
//! entry was made of the present secrets by the safe's revision, which every new authority, trust and lender moves, and by the names of the
//! fields, which hold the ids of key pairs.

use super::{
    Safe, Sealed,
    apply::wrapped,
    query,
    trust::{PASSWORD, TOKEN},
};
use crate::{
    command::SecretsReseal,
    context::{Answer, Context, done, refuse},
    event::Note,
    id::ClusterId,
    keypair::{self, KeyPair},
    operation::{self, Operation},
    outcome::Class,
    record,
    tables::{Fault, View},
};

/// The records of one cluster that hold something sealed.
#[derive(Clone, Debug, PartialEq)]
pub struct Contents {
    /// With the data key.
    pub safe: Safe,
    pairs: Vec<KeyPair>,
    lending: Vec<Operation>,
}

impl Contents {
    /// Of a cluster; `None`: it has no safe.
    pub fn of(view: &(impl View + ?Sized), cluster: ClusterId) -> Result<Option<Self>, Fault> {
        let Some(safe) = query::of(view, cluster)? else { return Ok(None) };
        let mut pairs = keypair::query::of_cluster(view, cluster)?;
        pairs.retain(|pair| pair.wish.private_key.is_some());
        let mut lending = operation::query::open(view, cluster)?;
        lending.retain(|operation| operation.lender.as_ref().is_some_and(|lender| !lender.wiped()));
        Ok(Some(Self { safe, pairs, lending }))
    }

    /// Each secret with the field that it is sealed for, always in the same order.
    pub fn secrets(&mut self) -> impl Iterator<Item = (String, &mut Sealed)> {
        // Every field is named, so that a new one cannot be forgotten here.
        let Safe {
            authorities,
            coming,
            trust,
            coming_trust,
            cluster: _,
            revision: _,
            data_key: _,
            generation: _,
            warned_days: _,
            trustees: _,
        } = &mut self.safe;
        let authorities = authorities.iter_mut().chain(coming).map(|authority| (authority.purpose().field(), &mut authority.key));
        let trusts = trust.iter_mut().chain(coming_trust).map(|trust| (PASSWORD.to_owned(), &mut trust.password));
        let lenders = self.lending.iter_mut().filter_map(|operation| operation.lender.as_mut());
        let lenders = lenders.flat_map(|lender| [(TOKEN.to_owned(), &mut lender.token), (PASSWORD.to_owned(), &mut lender.password)]);
        let pairs = self.pairs.iter_mut().filter_map(|pair| Some((keypair::field(pair.id), pair.wish.private_key.as_mut()?)));
        authorities.chain(trusts).chain(lenders).chain(pairs)
    }
}

/// Gives a cluster another data key. What its secrets mean stays the same, and so do the revisions of their records.
pub(crate) fn reseal(context: &mut Context<'_>, command: SecretsReseal) -> Answer {
    let SecretsReseal { cluster, expected_revision, data_key, secrets } = command;
    let Some(mut contents) = Contents::of(context.tables, cluster)? else {
        return refuse(Class::Missing, "safe-missing", format!("cluster {cluster} has no secrets"));
    };
    if !wrapped(&data_key) || secrets.iter().any(|secret| secret.sealed.bytes.is_empty()) {
        return refuse(Class::Invalid, "data-key-missing", "secrets are sealed under a data key that a key of the members wraps");
    }
    let same = contents.secrets().map(|(field, _)| field).eq(secrets.iter().map(|secret| secret.field.as_str()));
    if !same || contents.safe.revision != expected_revision || data_key.wrapped_by != context.meta.wrapped_by {
        return refuse(Class::Precondition, "secrets-changed", "its secrets or the members' key have changed meanwhile");
    }
    for ((_, sealed), anew) in contents.secrets().zip(secrets) {
        *sealed = anew.sealed;
    }
    let Contents { safe, pairs, lending } = contents;
    record::put(context.tables, &Safe { data_key, generation: safe.generation + 1, ..safe })?;
    pairs.iter().try_for_each(|pair| record::put(context.tables, pair))?;
    lending.iter().try_for_each(|operation| record::put(context.tables, operation))?;
    context.event(Note::operators("secrets", cluster.to_string(), "resealed"));
    done(context.index)
}
