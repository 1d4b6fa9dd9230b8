//! Converts the members to the planner's input.

use std::collections::{BTreeMap, BTreeSet};

use drivers_core::engine_id;
use model::{MemberId, member::Member};

use crate::ownership::{
    grants::Grants,
    plan::{Candidate, LeaseStatus},
};

/// Returns a candidate for each member. The leader keeps `percent` of its weight.
pub(crate) fn of(
    members: &BTreeMap<u64, Member>,
    grants: &Grants,
    leader: MemberId,
    percent: u32,
) -> Vec<Candidate> {
    let candidate = |member: &Member| Candidate {
        member: member.id(),
        incarnation: member.incarnation,
        drivers: member.drivers.iter().cloned().collect(),
        weight: if member.id() == leader { leader_weight(member.weight, percent) } else { member.weight },
        zone: member.zone.clone(),
        draining: member.draining,
        lease_status: grants.lease_status(member.id(), member.incarnation),
    };
    members.values().map(candidate).collect()
}

fn leader_weight(configured: u32, percent: u32) -> u32 {
    let weight = if configured == 0 { 100 } else { u64::from(configured) };
    u32::try_from((weight * u64::from(percent)).div_ceil(100)).unwrap_or(configured)
}

/// Hides a driver of a member without a master key, as long as a member with one can take its clusters.
/// Without the key a member can neither authenticate to their engines nor read their specs. `active_key` is
/// empty until the first secret is stored.
pub(crate) fn prefer_members_with_key(
    candidates: &mut [Candidate],
    members: &BTreeMap<u64, Member>,
    active_key: &str,
) {
    let has_key = |candidate: &Candidate| {
        active_key.is_empty() || members.get(&candidate.member.0).is_some_and(|member| member.opens_secrets)
    };
    if candidates.iter().all(has_key) {
        return;
    }
    // A silent member counts, because all are silent just after an election.
    let with_key = candidates
        .iter()
        .filter(|one| has_key(one) && one.lease_status != LeaseStatus::Lost && !one.draining);
    let offered: BTreeSet<String> = with_key.flat_map(|one| one.drivers.iter().cloned()).collect();
    for candidate in candidates.iter_mut().filter(|candidate| !has_key(candidate)) {
        // A Docker Engine of its own needs its driver too.
        let needed = candidate
            .drivers
            .difference(&offered)
            .flat_map(|driver| [driver.as_str(), engine_id::split(driver).0]);
        candidate.drivers = needed.map(str::to_owned).collect();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_the_leader_weighs_less() {
        let weights = |percent| {
            let member =
                |number| (number, Member { number, incarnation: 1, weight: 200, ..Member::default() });
            let grants = Grants::new(Duration::from_secs(5), Duration::from_secs(1));
            let candidates = of(&(1..=9).map(member).collect(), &grants, MemberId(2), percent);
            (candidates[0].weight, candidates[1].weight)
        };
        assert_eq!([100, 30].map(weights), [(200, 200), (200, 60)]);
        assert_eq!([0, 1, u32::MAX].map(|configured| leader_weight(configured, 20)), [20, 1, u32::MAX / 5]);
    }

    #[test]
    fn clusters_move_off_a_member_that_cannot_decrypt_their_ca() {
        let candidate = |number| Candidate {
            member: MemberId(number),
            incarnation: 1,
            drivers: ["attach", "heat", "local", &format!("local@{number}")].map(str::to_owned).into(),
            weight: 100,
            zone: String::new(),
            draining: false,
            lease_status: LeaseStatus::Present,
        };
        let member = |number| (number, Member { number, opens_secrets: number == 2, ..Member::default() });
        let members: BTreeMap<u64, Member> = (1..=3).map(member).collect();
        let heat =
            |candidates: &[Candidate]| {
                let mut candidates = candidates.to_vec();
                prefer_members_with_key(&mut candidates, &members, "");
                assert!(
                    candidates.iter().all(|candidate| candidate.drivers.contains("heat")),
                    "no secret is stored"
                );
                prefer_members_with_key(&mut candidates, &members, "key");
                assert!(
                    candidates.iter().all(|candidate| candidate.drivers.contains("local")),
                    "each has its own engine"
                );
                assert!(
                    candidates.iter().all(|candidate| candidate.drivers.contains("attach")
                        == candidate.drivers.contains("heat"))
                );
                candidates.iter().map(|candidate| candidate.drivers.contains("heat")).collect::<Vec<_>>()
            };
        let all: Vec<Candidate> = (1..=3).map(candidate).collect();
        assert_eq!(heat(&all), [false, true, false]);
        // If no member with the key can take them, one without it can at least report why their health is
        // unknown.
        let mut without = all.clone();
        without[1].lease_status = LeaseStatus::Silent;
        assert_eq!(heat(&without), [false, true, false]);
        without[1].draining = true;
        assert_eq!(heat(&without), [true; 3]);
        without[1] = Candidate { lease_status: LeaseStatus::Lost, ..all[1].clone() };
        assert_eq!(heat(&without), [true; 3]);
    }
}
