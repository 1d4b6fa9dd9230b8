//! Invariants of counters, events, sinks and deduplication records.

use std::collections::{BTreeMap, BTreeSet};

use super::indexes::serials;
use crate::{
    cluster::Cluster,
    event::Event,
    federation::{Federation, MEMBERS},
    idempotency::{
        IdempotencyRecord, ORIGIN_WINDOW, ProposalRecord, origin,
        queue::{KeyPage, KeyQueue},
    },
    legacy::key::KeyCount,
    member::Member,
    meta::Meta,
    quota::{Quota, USAGE, Usage, counter},
    record::{self, Record as _},
    sink::{self, Sink},
    tables::{Fault, KeyRange, View, Visit, table},
    version,
};

pub(super) fn check(view: &(impl View + ?Sized), violations: &mut Vec<String>) -> Result<(), Fault> {
    let meta = Meta::read(view)?;
    let members: Vec<Member> = record::all(view)?;
    serials("member", meta.members, members.iter().map(|member| member.number), violations);
    for member in members.iter().filter(|member| {
        !member.is_invitation() && member.version_max.max(version::FIRST) < version::of(&meta)
    }) {
        violations.push(format!(
            "member {} cannot follow cluster version {}",
            member.number,
            version::of(&meta)
        ));
    }
    let quotas: Vec<Quota> = record::all(view)?;
    serials("quota", meta.quotas, quotas.iter().map(|quota| quota.serial), violations);
    let federations: Vec<Federation> = record::all(view)?;
    serials(
        "federation",
        meta.federations,
        federations.iter().map(|federation| federation.serial),
        violations,
    );
    for federation in &federations {
        let members: BTreeSet<_> = federation.members.iter().collect();
        if members.len() != federation.members.len() || members.len() > MEMBERS {
            violations.push(format!("federation {} has duplicate or too many members", federation.id));
        }
    }
    events(view, &meta, violations)?;
    key_queues(view, violations)?;
    legacy_keys(view, &meta, violations)?;
    usages(view, violations)?;
    counters(view, &meta, violations)?;
    if origin::latest(view)? != meta.latest {
        violations.push("the latest proposals do not match the origin window".to_owned());
    }
    for held in record::all::<ProposalRecord>(view)? {
        let removed =
            held.member <= meta.members && !members.iter().any(|member| member.number == held.member);
        if removed || held.outcome.is_none() {
            violations.push(format!(
                "proposal {} of member {} is stored without a member or an outcome",
                held.sequence % ORIGIN_WINDOW,
                held.member
            ));
        }
    }
    Ok(())
}

fn events(view: &(impl View + ?Sized), meta: &Meta, violations: &mut Vec<String>) -> Result<(), Fault> {
    let events: Vec<Event> = record::all(view)?;
    if u64::try_from(events.len()) != Ok(meta.events) {
        violations.push(format!("there are {} events, {} are counted", events.len(), meta.events));
    }
    if events.first().is_some_and(|event| event.index < meta.event_floor) {
        violations.push(format!("there are events below the floor {}", meta.event_floor));
    }
    let serials: Vec<u64> = events.iter().map(|event| event.serial).filter(|serial| *serial != 0).collect();
    if serials.windows(2).any(|pair| matches!(pair, [one, two] if one.saturating_add(1) != *two))
        || serials.last().is_some_and(|last| *last != meta.event_serial)
    {
        violations
            .push(format!("the serials of events have a gap, or do not end with {}", meta.event_serial));
    }
    sinks(view, meta, &events, violations)
}

/// Checks that each sink's lag equals the number of events after its cursor.
fn sinks(
    view: &(impl View + ?Sized),
    meta: &Meta,
    events: &[Event],
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let sinks: Vec<Sink> = record::all(view)?;
    if meta.sinks_low != sinks.iter().map(|sink| sink.cursor).min() {
        violations.push(format!("the lowest cursor of the sinks is not {:?}", meta.sinks_low));
    }
    for sink in &sinks {
        let behind = events.iter().filter(|event| event.index > sink.cursor && event.serial != 0).count();
        if u64::try_from(behind) != Ok(sink::query::lag(meta, sink)) || sink.cursor < meta.event_floor {
            violations.push(format!(
                "sink {} lags by {behind} events, not {}",
                sink.name,
                sink::query::lag(meta, sink)
            ));
        }
    }
    Ok(())
}

/// Checks each project's cluster count.
fn usages(view: &(impl View + ?Sized), violations: &mut Vec<String>) -> Result<(), Fault> {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for cluster in record::all::<Cluster>(view)? {
        *counts.entry(cluster.project_id).or_default() += 1;
    }
    let mut fault = None;
    view.scan(KeyRange::prefix(&[table::META, USAGE]), &mut |key, value| match record::decode::<Usage>(
        key, value,
    ) {
        Ok(usage) => {
            let there = counts.remove(&usage.project_id).unwrap_or_default();
            if there != usage.clusters || there == 0 {
                violations.push(format!(
                    "project {} has {there} clusters, {} are counted",
                    usage.project_id, usage.clusters
                ));
            }
            Visit::Continue
        }
        Err(error) => {
            fault = Some(error);
            Visit::Stop
        }
    })?;
    violations
        .extend(counts.keys().map(|project| format!("the clusters of project {project} are not counted")));
    fault.map_or(Ok(()), Err)
}

/// Checks that the quota counters equal a recount, and do not exist before their cluster version.
fn counters(view: &(impl View + ?Sized), meta: &Meta, violations: &mut Vec<String>) -> Result<(), Fault> {
    let expected = if version::Gate::QuotasForAllResources.is_open(version::of(meta)) {
        counter::recount(view)?
    } else {
        Vec::new()
    };
    let mut stored = Vec::new();
    view.scan(KeyRange::prefix(&[table::META, counter::PREFIX]), &mut |key, value| {
        stored.push(record::decode::<counter::Counter>(key, value));
        Visit::Continue
    })?;
    let stored = stored.into_iter().collect::<Result<Vec<_>, _>>()?;
    if stored != expected {
        violations.push(format!("the quota counters are {stored:?}, but a recount gives {expected:?}"));
    }
    Ok(())
}

/// Checks that each key is on exactly one page, which neither expires before the key nor before its queue is
/// due.
fn key_queues(view: &(impl View + ?Sized), violations: &mut Vec<String>) -> Result<(), Fault> {
    let queued = record::all::<IdempotencyRecord>(view)?.into_iter().filter(|held| held.page != 0);
    let mut keys: BTreeMap<_, _> =
        queued.map(|held| (record::full_key(table::IDEMPOTENCY, &held.key()), held)).collect();
    let mut pages: BTreeMap<_, _> =
        record::all::<KeyPage>(view)?.into_iter().map(|page| (page.key(), page)).collect();
    for KeyQueue { newest, oldest, due_ms } in record::all(view)? {
        let project = &newest.project_id;
        for number in oldest..=newest.number {
            let page = if number == newest.number {
                Some(newest.clone())
            } else {
                pages.remove(&record::text_serial_key(project, number))
            };
            let is_sound = |page: KeyPage| {
                let fits =
                    |held: IdempotencyRecord| held.page == number && held.expires_ms <= page.expires_ms;
                page.rows().all(|row| keys.remove(&row).is_some_and(fits)) && due_ms <= page.expires_ms
            };
            if !page.is_some_and(is_sound) {
                violations.push(format!(
                    "page {number} of the idempotency keys of project {project} is missing or does not \
                     match them"
                ));
            }
        }
    }
    violations.extend(
        keys.values().map(|held| format!("key {} of project {} is on no page", held.key, held.project_id)),
    );
    violations.extend(
        pages
            .values()
            .map(|page| format!("page {} of project {} is in no queue", page.number, page.project_id)),
    );
    Ok(())
}

fn legacy_keys(view: &(impl View + ?Sized), meta: &Meta, violations: &mut Vec<String>) -> Result<(), Fault> {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for held in record::all::<IdempotencyRecord>(view)?.into_iter().filter(|held| held.page == 0) {
        *counts.entry(held.project_id.clone()).or_default() += 1;
        let floor = KeyCount::read(view, &held.project_id)?.floor_ms.max(meta.key_floor_ms);
        if held.expires_ms < floor {
            violations.push(format!(
                "key {} of project {} expires before the scan floor",
                held.key, held.project_id
            ));
        }
    }
    let mut fault = None;
    view.scan(KeyRange::prefix(&[table::META, b'k']), &mut |key, value| match record::decode::<KeyCount>(
        key, value,
    ) {
        Ok(count) => {
            let there = counts.remove(&count.project_id).unwrap_or_default();
            if there != count.count {
                violations.push(format!(
                    "project {} has {there} idempotency keys, {} are counted",
                    count.project_id, count.count
                ));
            }
            Visit::Continue
        }
        Err(error) => {
            fault = Some(error);
            Visit::Stop
        }
    })?;
    violations.extend(
        counts.keys().map(|project| format!("the idempotency keys of project {project} are not counted")),
    );
    fault.map_or(Ok(()), Err)
}
