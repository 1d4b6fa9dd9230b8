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
    let version = version::of(&meta);
    for member in &members {
        if !member.is_invitation() && member.version_max.max(version::FIRST) < version {
            violations.push(format!("member {} cannot follow cluster version {version}", member.number));
        }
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
    for stored in record::all::<ProposalRecord>(view)? {
        let removed =
            stored.member <= meta.members && !members.iter().any(|member| member.number == stored.member);
        if removed || stored.outcome.is_none() {
            violations.push(format!(
                "proposal {} of member {} is stored without a member or an outcome",
                stored.sequence % ORIGIN_WINDOW,
                stored.member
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
    let has_gap = serials.windows(2).any(|pair| matches!(pair, [one, two] if one.saturating_add(1) != *two));
    if has_gap || serials.last().is_some_and(|last| *last != meta.event_serial) {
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
        let lag = sink::query::lag(meta, sink);
        if u64::try_from(behind) != Ok(lag) || sink.cursor < meta.event_floor {
            violations.push(format!("sink {} lags by {behind} events, not {lag}", sink.name));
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
    record::each_in(view, KeyRange::prefix(&[table::META, USAGE]), &mut |usage: Usage| {
        let there = counts.remove(&usage.project_id).unwrap_or_default();
        if there != usage.clusters || there == 0 {
            violations.push(format!(
                "project {} has {there} clusters, {} are counted",
                usage.project_id, usage.clusters
            ));
        }
        Visit::Continue
    })?;
    for project in counts.keys() {
        violations.push(format!("the clusters of project {project} are not counted"));
    }
    Ok(())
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
    let mut keys = BTreeMap::new();
    for stored in record::all::<IdempotencyRecord>(view)? {
        if stored.page != 0 {
            keys.insert(record::full_key(table::IDEMPOTENCY, &stored.key()), stored);
        }
    }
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
                    |stored: IdempotencyRecord| stored.page == number && stored.expires_ms <= page.expires_ms;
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
    for stored in keys.values() {
        violations.push(format!("key {} of project {} is on no page", stored.key, stored.project_id));
    }
    for page in pages.values() {
        violations.push(format!("page {} of project {} is in no queue", page.number, page.project_id));
    }
    Ok(())
}

fn legacy_keys(view: &(impl View + ?Sized), meta: &Meta, violations: &mut Vec<String>) -> Result<(), Fault> {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for stored in record::all::<IdempotencyRecord>(view)? {
        if stored.page != 0 {
            continue;
        }
        *counts.entry(stored.project_id.clone()).or_default() += 1;
        let floor = KeyCount::read(view, &stored.project_id)?.floor_ms.max(meta.key_floor_ms);
        if stored.expires_ms < floor {
            violations.push(format!(
                "key {} of project {} expires before the scan floor",
                stored.key, stored.project_id
            ));
        }
    }
    record::each_in(view, KeyRange::prefix(&[table::META, b'k']), &mut |count: KeyCount| {
        let there = counts.remove(&count.project_id).unwrap_or_default();
        if there != count.count {
            violations.push(format!(
                "project {} has {there} idempotency keys, {} are counted",
                count.project_id, count.count
            ));
        }
        Visit::Continue
    })?;
    for project in counts.keys() {
        violations.push(format!("the idempotency keys of project {project} are not counted"));
    }
    Ok(())
}
