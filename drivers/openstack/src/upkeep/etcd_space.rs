//! Keeps etcd from running out of space, and makes it take writes again if it has.
//!
//! etcd's file never shrinks by itself. At its quota, etcd raises an alarm that refuses all writes, also those
//! with which Kubernetes would compact the history, and that alarm stays until somebody clears it.
//!
//! A defragmentation loses nothing, but its member serves no request meanwhile. So a round defragments at
//! most one member, and only where that is worth it.

use drivers_core::Error;
use drivers_engines::kubernetes::etcd::{Alarm, AlarmKind, Status};
use futures::future::join_all;
use model::cluster::finding::Code;

use crate::{
    kubernetes::api::Api,
    owner::OwnedCluster,
    records::{head::Head, slot::Slot},
};

/// From this size on, in percent of the quota, a member is defragmented and the health warns.
const HIGH: u64 = 70;
/// The least gain of a routine defragmentation.
const WORTHWHILE: u64 = 15;
/// Below this size, an alarm is cleared. Closer to the quota it would return at once.
const HAS_ROOM: u64 = 90;
/// The least time between two defragmentations of a member, unless they end an outage.
const REPEAT_MS: u64 = 3_600_000;
/// While a member is silent, it may still be busy with a defragmentation that began this long ago.
const BUSY_MS: u64 = 120_000;

/// A member that has responded.
#[derive(Clone, Debug)]
struct Member {
    master: String,
    status: Status,
    /// The time since its last defragmentation began.
    idle_ms: u64,
}

impl Member {
    fn percent(&self, bytes: u64) -> u64 {
        bytes.saturating_mul(100) / self.status.quota.max(1)
    }

    fn size(&self) -> u64 {
        self.percent(self.status.size)
    }

    fn in_use(&self) -> u64 {
        self.percent(self.status.in_use)
    }

    fn describe(&self) -> String {
        let Status { size, quota, .. } = self.status;
        format!("etcd on {} has {} of at most {} MiB", self.master, size >> 20, quota >> 20)
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Step<'a> {
    Defragment(&'a str),
    ClearAlarms,
}

/// `is_silent_one` tells that a further member has not responded.
fn next_step(members: &[Member], is_full: bool, is_silent_one: bool) -> Option<Step<'_>> {
    if is_full && members.iter().all(|member| member.size() < HAS_ROOM) {
        return Some(Step::ClearAlarms);
    }
    // Without the silent member, the pause of another could cost the quorum. A full etcd must go on all the
    // same, because no master can be replaced before it takes writes.
    let may_be_busy = members.iter().any(|member| member.idle_ms < BUSY_MS);
    if is_silent_one && (!is_full || may_be_busy) {
        return None;
    }
    let gains = |member: &&Member| {
        let is_rested = member.idle_ms >= REPEAT_MS;
        if is_full {
            // The figure of the space in use lags behind a compaction, so the first attempt ignores it.
            member.size() >= HAS_ROOM && (is_rested || member.in_use() < HAS_ROOM)
        } else {
            is_rested && member.size() >= HIGH && member.size() >= member.in_use() + WORTHWHILE
        }
    };
    // The leader goes last, because its pause holds up all writes.
    let member = members.iter().filter(gains).min_by_key(|member| member.status.is_leader)?;
    Some(Step::Defragment(&member.master))
}

/// Calls [`keep_room`] only if etcd is known to be full, or the cluster seems to take no writes.
pub(super) async fn cure_if_full(owned: &mut OwnedCluster<'_>, api: &Api<'_>) -> Result<(), Error> {
    let is_full = owned.state.head.findings.contains_key(Code::EtcdFull.part());
    if is_full || matches!(api.have_writes_stalled().await, Ok(true)) {
        Box::pin(keep_room(owned, api)).await?;
    }
    Ok(())
}

/// Reads the members' sizes, takes the next step, and updates the findings. Returns whether a repair is under way.
pub(super) async fn keep_room(owned: &mut OwnedCluster<'_>, api: &Api<'_>) -> Result<bool, Error> {
    // A master whose boot has failed may have joined etcd before that.
    let may_be_member = |slot: &&Slot| slot.has_booted() || (slot.has_failed_guest() && !slot.is_expelled);
    let masters =
        Vec::from_iter(owned.state.masters().map(Slot::serving).filter(may_be_member).map(Slot::name));
    let responses = join_all(masters.iter().map(|master| api.etcd_status(master))).await;
    let mut members = Vec::new();
    let mut silent = Vec::new();
    let mut failure = None;
    for (master, response) in masters.iter().zip(responses) {
        let began_ms = owned.state.head.defragmented_ms.get(master);
        let idle_ms = began_ms.map_or(u64::MAX, |began_ms| owned.now_ms.saturating_sub(*began_ms));
        match response {
            Ok(status) => members.push(Member { master: master.clone(), status, idle_ms }),
            Err(error) => {
                silent.push(master.clone());
                failure = Some(error);
            }
        }
    }
    let Some(first) = members.first() else { return failure.map_or(Ok(false), Err) };
    let has_errors = members.iter().any(|member| member.status.has_errors);
    let alarms = if has_errors { api.etcd_alarms(&first.master).await? } else { Vec::new() };
    let no_space = Vec::from_iter(alarms.iter().filter(|alarm| alarm.kind == AlarmKind::NoSpace));
    let is_full = !no_space.is_empty();
    let step = next_step(&members, is_full, failure.is_some());
    let awaits_turn =
        is_full && members.iter().any(|member| member.size() >= HAS_ROOM && member.in_use() < HAS_ROOM);
    report(owned, &members, &alarms, step.is_some() || awaits_turn);
    note_blockers(&mut owned.state.head, silent, is_full, step == Some(Step::ClearAlarms));
    if is_full {
        api.compact_etcd(&first.master, first.status.revision).await?;
    }
    match step {
        Some(Step::Defragment(master)) => {
            let defragmented_ms = &mut owned.state.head.defragmented_ms;
            defragmented_ms.retain(|known, _| masters.contains(known));
            defragmented_ms.insert(master.to_owned(), owned.now_ms);
            owned.save().await?;
            tracing::warn!(cluster = %owned.uuid, master, "defragmenting a member of etcd");
            api.defragment_etcd(master).await?;
        }
        Some(Step::ClearAlarms) => {
            for alarm in no_space {
                api.clear_etcd_alarm(&first.master, alarm).await?;
            }
            tracing::warn!(cluster = %owned.uuid, "cleared etcd's alarm, because it has room again");
            owned.state.head.has_cleared_alarm = true;
            if owned.state.head.etcd_blockers.is_empty() {
                owned.state.head.set(Code::EtcdFull, None);
            }
        }
        None => return Ok(awaits_turn),
    }
    Ok(true)
}

/// An alarm that returns although all responding members have room comes from a silent one. The owner reaches
/// a member only through its kubelet, so it cannot defragment that one.
fn note_blockers(head: &mut Head, silent: Vec<String>, is_full: bool, others_have_room: bool) {
    head.has_cleared_alarm &= is_full;
    head.etcd_blockers = if head.has_cleared_alarm && others_have_room { silent } else { Vec::new() };
    if !head.etcd_blockers.is_empty() {
        let names = head.etcd_blockers.join(" or ");
        let cause =
            format!("etcd refuses writes, because its member on {names} is full and cannot be reached");
        head.set(Code::EtcdMemberFull, Some(cause));
    }
}

fn report(owned: &mut OwnedCluster<'_>, members: &[Member], alarms: &[Alarm], is_repairing: bool) {
    let Some(largest) = members.iter().max_by_key(|member| member.size()) else { return };
    let has = |kind| alarms.iter().find(|alarm| alarm.kind == kind);
    let remedy = if is_repairing {
        "wait while the owner frees its unused space"
    } else {
        "delete objects that you do not need, which still works"
    };
    let full =
        has(AlarmKind::NoSpace).map(|_| format!("{}, and refuses writes; {remedy}", largest.describe()));
    let is_filling = full.is_none() && largest.size() >= HIGH;
    let corrupt = has(AlarmKind::Corrupt).map(|alarm| {
        let member = members.iter().find(|member| member.status.member == alarm.member);
        format!("etcd has found corrupt data on {}", member.map_or("a master", |member| &member.master))
    });
    let head = &mut owned.state.head;
    head.etcd_lacks_room = full.is_some() && !is_repairing;
    head.set(Code::EtcdFull, full);
    head.set(Code::EtcdFilling, is_filling.then(|| largest.describe()));
    head.set(Code::EtcdCorrupt, corrupt);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first is the leader. Each has its size, the space in use, and the minutes since its last
    /// defragmentation.
    fn members(all: &[(u64, u64, u64)]) -> Vec<Member> {
        let member = |(number, &(size, in_use, minutes)): (usize, &(u64, u64, u64))| Member {
            master: number.to_string(),
            status: Status { size, in_use, quota: 100, is_leader: number == 0, ..Status::default() },
            idle_ms: minutes * 60_000,
        };
        all.iter().enumerate().map(member).collect()
    }

    #[test]
    fn a_routine_defragmentation_needs_a_gain_a_rest_and_all_members() {
        for (all, is_silent_one, expected) in [
            (&[(80, 10, 99), (80, 10, 99)][..], false, Some(Step::Defragment("1"))),
            (&[(80, 10, 99), (10, 10, 0)], false, Some(Step::Defragment("0"))),
            (&[(80, 10, 99), (80, 10, 99)], true, None),
            (&[(80, 10, 30)], false, None),
            (&[(80, 70, 99)], false, None),
            (&[(60, 1, 99)], false, None),
        ] {
            assert_eq!(next_step(&members(all), false, is_silent_one), expected, "{all:?}");
        }
    }

    #[test]
    fn an_alarm_is_cleared_only_when_every_member_has_room() {
        for (all, is_silent_one, expected) in [
            (&[(100, 100, 99)][..], false, Some(Step::Defragment("0"))),
            (&[(100, 100, 1)], false, None),
            (&[(100, 50, 1)], false, Some(Step::Defragment("0"))),
            (&[(100, 50, 99), (50, 50, 1)], true, None),
            (&[(100, 50, 99), (50, 50, 3)], true, Some(Step::Defragment("0"))),
            (&[(50, 50, 0), (50, 50, 1)], false, Some(Step::ClearAlarms)),
        ] {
            assert_eq!(next_step(&members(all), true, is_silent_one), expected, "{all:?}");
        }
    }
}
