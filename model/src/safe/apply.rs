//! Secrets are kept, replaced and removed with their cluster.

use std::collections::BTreeSet;

use crate::{
    command::{Lent, SecretsRotate},
    context::{Answer, Context, Stop, refuse},
    event::Note,
    id::ClusterId,
    outcome::{Class, Done},
    record,
    safe::{Authority, BATCH, DataKey, Lender, Purpose, Safe, Secrets, Trust, query},
    tables::Fault,
};

/// Which authorities a command has to bring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Brings {
    /// One for each of these purposes, those of the cluster's engine, and for others at will: until now every cluster had all.
    Authorities(&'static [Purpose]),
    /// None: it is about another secret.
    Nothing,
}

/// Refuses secrets that cannot be kept for this cluster.
pub(crate) fn acceptable(context: &Context<'_>, cluster: ClusterId, secrets: &Secrets, brings: Brings) -> Result<(), Stop> {
    if !wrapped(&secrets.data_key) {
        return refuse(Class::Invalid, "data-key-missing", "secrets are sealed under a data key that a key of the members wraps");
    }
    let (by, present) = (&secrets.data_key.wrapped_by, &context.meta.wrapped_by);
    match query::of(context.tables, cluster)? {
        Some(safe) if safe.data_key != secrets.data_key => {
            return refuse(Class::Precondition, "data-key-different", "the cluster has another data key by now; seal it under that one");
        }
        None if !present.is_empty() && present != by => {
            let message =
                format!("the data keys of new clusters are wrapped by the members' key {present}, not by {by}; wrap it by that one");
            return refuse(Class::Precondition, "key-different", message);
        }
        _ => {}
    }
    let whole = secrets.authorities.iter().all(|authority| !authority.certificate.is_empty() && !authority.key.bytes.is_empty());
    let complete = match brings {
        Brings::Authorities(purposes) => cover(&secrets.authorities, purposes),
        Brings::Nothing => secrets.authorities.is_empty(),
    };
    if !whole || !complete {
        return refuse(
            Class::Invalid,
            "authorities-incomplete",
            "a cluster has one authority for each purpose of its engine, with its key",
        );
    }
    if secrets.lender.as_ref().is_some_and(|lender| lender.token.bytes.is_empty() || lender.password.bytes.is_empty()) {
        return refuse(Class::Invalid, "lender-incomplete", "a trust is lent with a token, and with a password for its trustee");
    }
    Ok(())
}

/// Whether there is one authority for each of these purposes, and never two for one.
pub(crate) fn cover(authorities: &[Authority], purposes: &[Purpose]) -> bool {
    let present: BTreeSet<_> = authorities.iter().map(Authority::purpose).collect();
    present.len() == authorities.len() && purposes.iter().all(|purpose| present.contains(purpose))
}

pub(super) fn wrapped(data_key: &DataKey) -> bool {
    !data_key.wrapped_by.is_empty() && !data_key.key.bytes.is_empty()
}

/// The safe of a cluster, with the data key of these secrets if it has none yet.
fn opened(context: &mut Context<'_>, cluster: ClusterId, secrets: &Secrets) -> Result<Safe, Fault> {
    if context.meta.wrapped_by.is_empty() {
        context.meta.wrapped_by.clone_from(&secrets.data_key.wrapped_by);
    }
    let fresh = || Safe { cluster, data_key: secrets.data_key.clone(), ..Safe::default() };
    Ok(query::of(context.tables, cluster)?.unwrap_or_else(fresh))
}

fn put(context: &mut Context<'_>, safe: Safe) {
    let safe = Safe { revision: context.index, ..safe };
    // It has no index rows, so what was there before does not matter.
    record::replace(context.tables, None, &safe);
}

/// Keeps the data key of secrets that lie elsewhere; the caller has checked them.
pub(crate) fn keep(context: &mut Context<'_>, cluster: ClusterId, secrets: &Secrets) -> Result<(), Fault> {
    let safe = opened(context, cluster, secrets)?;
    if safe.revision == 0 {
        put(context, safe);
    }
    Ok(())
}

/// Keeps the first authorities of a new cluster; the caller has checked them.
pub(crate) fn begin(context: &mut Context<'_>, cluster: ClusterId, secrets: &Secrets) -> Result<(), Fault> {
    let safe = opened(context, cluster, secrets)?;
    put(context, Safe { authorities: secrets.authorities.clone(), ..safe });
    Ok(())
}

/// Keeps the authorities that a rotation will bring; the caller has checked them.
pub(crate) fn announce(context: &mut Context<'_>, cluster: ClusterId, secrets: &Secrets) -> Result<(), Fault> {
    let safe = opened(context, cluster, secrets)?;
    put(context, Safe { coming: secrets.authorities.clone(), ..safe });
    Ok(())
}

/// A rotation has succeeded: its authorities are those in use.
pub(crate) fn arrived(context: &mut Context<'_>, cluster: ClusterId) -> Result<(), Fault> {
    if let Some(safe) = query::of(context.tables, cluster)?.filter(|safe| !safe.coming.is_empty()) {
        put(context, Safe { authorities: safe.coming.clone(), coming: Vec::new(), warned_days: None, ..safe });
    }
    Ok(())
}

/// Somebody is about to lend a cluster something, where the secrets say with what: from now on there may be one more trustee. The caller has
/// checked them.
pub(crate) fn lend(context: &mut Context<'_>, cluster: ClusterId, secrets: Option<&Secrets>) -> Result<Option<Lender>, Fault> {
    let Some(secrets) = secrets.filter(|secrets| secrets.lender.is_some()) else { return Ok(None) };
    let safe = opened(context, cluster, secrets)?;
    let trustees = safe.trustees.max(safe.next_turn() + 1);
    put(context, Safe { trustees, ..safe });
    Ok(secrets.lender.clone())
}

/// It is lent: in use from now on where nothing was, coming otherwise.
pub(crate) fn lent(context: &mut Context<'_>, cluster: ClusterId, lender: Lender, lent: &Lent) -> Result<(), Fault> {
    if let Some(safe) = query::of(context.tables, cluster)? {
        let trust = Trust {
            turn: safe.next_turn(),
            trustee_user_id: lent.trustee_user_id.clone(),
            trust_id: lent.trust_id.clone(),
            password: lender.password,
        };
        let safe = if safe.trust.is_none() { Safe { trust: Some(trust), ..safe } } else { Safe { coming_trust: Some(trust), ..safe } };
        put(context, safe);
    }
    Ok(())
}

/// The trust that was coming is where it is used.
pub(crate) fn brought(context: &mut Context<'_>, cluster: ClusterId) -> Result<(), Fault> {
    if let Some(safe) = query::of(context.tables, cluster)?.filter(|safe| safe.coming_trust.is_some()) {
        put(context, Safe { trust: safe.coming_trust.clone(), coming_trust: None, ..safe });
    }
    Ok(())
}

/// Wraps data keys anew; their clusters' secrets stay as they are, and so do their revisions.
pub(crate) fn rotate(context: &mut Context<'_>, command: &SecretsRotate) -> Answer {
    let SecretsRotate { from, to, data_keys } = command;
    let present = &context.meta.wrapped_by;
    if from != present {
        let message =
            format!("the members' key was {from} and is {present} by now: somebody else replaces it; see: jeroboam secrets status");
        return refuse(Class::Conflict, "key-changed", message);
    }
    let sound = |data_key: &DataKey| wrapped(data_key) && data_key.wrapped_by == *to;
    if to.is_empty() || data_keys.len() > BATCH || !data_keys.iter().all(|rewrapped| sound(&rewrapped.data_key)) {
        return refuse(
            Class::Invalid,
            "data-key-missing",
            format!("data keys are wrapped by the key that is named, {BATCH} at a time at most"),
        );
    }
    if to != from {
        context.meta.wrapped_by.clone_from(to);
        context.event(Note::operators("secrets", to.clone(), "rotated").detail(from.clone()));
    }
    let mut number = 0;
    for rewrapped in data_keys {
        if let Some(safe) = query::of(context.tables, rewrapped.cluster)?.filter(|safe| safe.generation == rewrapped.generation) {
            record::replace(context.tables, None, &Safe { data_key: rewrapped.data_key.clone(), ..safe });
            number += 1;
        }
    }
    Ok(Done { revision: context.index, number, ..Done::default() })
}

/// The cluster is gone, and its secrets with it.
pub(crate) fn remove(context: &mut Context<'_>, cluster: ClusterId) -> Result<(), Fault> {
    if let Some(safe) = query::of(context.tables, cluster)? {
        record::delete(context.tables, &safe);
    }
    Ok(())
}
