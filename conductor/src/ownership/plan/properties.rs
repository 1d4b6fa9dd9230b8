//! Properties of every plan, for arbitrary members and clusters.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::{
    tests::{member, new, owned_by},
    *,
};
use crate::ownership::cluster_index::ClusterIndex;

const DRIVERS: [&str; 2] = ["local", "heat"];

fn candidates() -> impl Strategy<Value = Vec<Candidate>> {
    let one = (
        prop_oneof![
            6 => Just(LeaseStatus::Present),
            1 => Just(LeaseStatus::Silent),
            1 => Just(LeaseStatus::Lost),
        ],
        prop_oneof![Just(50_u32), Just(100), Just(0), Just(300)],
        any::<bool>(),
        prop_oneof![5 => Just(false), 1 => Just(true)],
        1_u64..3,
        prop_oneof![Just(""), Just("a"), Just("b")],
    );
    proptest::collection::vec(one, 1..7).prop_map(|all| {
        let number = |(index, (lease_status, weight, heat, draining, incarnation, zone)): (
            usize,
            (_, _, bool, _, _, &str),
        )| Candidate {
            weight,
            draining,
            incarnation,
            zone: zone.to_owned(),
            drivers: DRIVERS
                .iter()
                .take(if heat { 2 } else { 1 })
                .map(|driver| (*driver).to_owned())
                .collect(),
            ..member(u64::try_from(index).unwrap_or(0) + 1, lease_status)
        };
        all.into_iter().enumerate().map(number).collect()
    })
}

/// A generated cluster: owner, work, driver, pin, zone and wait flag.
type Drawn = (Option<u64>, u64, &'static str, Option<u64>, &'static str, bool);

fn entries(most: usize) -> impl Strategy<Value = Vec<ClusterEntry>> {
    let one = (
        proptest::option::weighted(0.8, 1_u64..8),
        10_u64..60,
        prop_oneof![5 => Just("local"), 1 => Just("heat")],
        proptest::option::weighted(0.1, 1_u64..9),
        prop_oneof![3 => Just(""), 1 => Just("a"), 1 => Just("b")],
        proptest::bool::weighted(0.1),
    );
    proptest::collection::vec(one, 0..most).prop_map(|all| {
        let number = |(index, (owner, work, driver, pin, zone, wait)): (usize, Drawn)| {
            let number = u128::try_from(index).unwrap_or(0);
            let base = owner.map_or_else(|| new(number), |owner| owned_by(number, owner));
            let wait = wait && owner.is_none();
            ClusterEntry {
                work,
                driver: driver.to_owned(),
                pin: pin.map(MemberId),
                zone: zone.to_owned(),
                wait,
                ..base
            }
        };
        all.into_iter().enumerate().map(number).collect()
    })
}

/// Identical eligible members, and clusters that any of them may own.
fn peaceful(most: usize) -> impl Strategy<Value = (Vec<Candidate>, Vec<ClusterEntry>)> {
    (2_u64..7, entries(most)).prop_map(|(count, entries)| {
        let members: Vec<Candidate> =
            (1..=count).map(|number| member(number, LeaseStatus::Present)).collect();
        let tame = |entry: ClusterEntry| ClusterEntry {
            owner: entry.owner.map(|(owner, _)| (MemberId(owner.0 % count + 1), 1)),
            driver: "local".to_owned(),
            pin: None,
            ..entry
        };
        (members, entries.into_iter().map(tame).collect())
    })
}

/// The clusters after the plan was carried out.
fn after(entries: &[ClusterEntry], plan: &Plan) -> Vec<ClusterEntry> {
    let moved: BTreeMap<ClusterId, &Move> =
        plan.assign.iter().chain(&plan.handover).map(|one| (one.cluster, one)).collect();
    let carried = |entry: &ClusterEntry| match moved.get(&entry.cluster) {
        Some(one) => ClusterEntry {
            owner: Some((one.to, one.incarnation)),
            epoch: entry.epoch + 1000,
            reason: one.reason,
            ..entry.clone()
        },
        None => entry.clone(),
    };
    entries.iter().map(carried).collect()
}

/// Executes plans until nothing moves, which must happen soon.
fn settled(members: &[Candidate], mut entries: Vec<ClusterEntry>) -> Vec<ClusterEntry> {
    for _ in 0..10 {
        let planned = plan(members, &entries, Goal::Bounded);
        if planned.is_empty() {
            return entries;
        }
        entries = after(&entries, &planned);
    }
    panic!("ten plans and no end");
}

fn loads(members: &[Candidate], entries: &[ClusterEntry]) -> BTreeMap<MemberId, u64> {
    let mut loads: BTreeMap<MemberId, u64> = members.iter().map(|member| (member.member, 0)).collect();
    for entry in entries {
        if let Some((owner, _)) = entry.owner {
            *loads.entry(owner).or_default() += entry.work;
        }
    }
    loads
}

fn is_able(members: &[Candidate], to: MemberId, driver: &str) -> bool {
    let Some(member) = members.iter().find(|member| member.member == to) else { return false };
    member.lease_status == LeaseStatus::Present && !member.draining && member.drivers.contains(driver)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn incremental_plan_matches_full_plan(
        members in candidates(),
        entries in entries(60),
        goal in 0..4_usize,
    ) {
        let goal = [Goal::Urgent, Goal::Requested, Goal::Bounded, Goal::Even][goal];
        let mut kept: ClusterIndex = entries.iter().cloned().collect();
        prop_assert_eq!(kept.plan(&members, goal), plan(&members, &entries, goal));
        // The same holds after the index is updated: the plan is applied, a cluster is removed, all are
        // weighed, one grows.
        let planned = plan(&members, &entries, goal);
        let mut later = after(&entries, &planned);
        later.iter().for_each(|entry| kept.insert(entry.clone()));
        if let Some(gone) = later.pop() {
            prop_assert_eq!(kept.remove(gone.cluster), Some(gone));
        }
        prop_assert_eq!(kept.plan(&members, goal), plan(&members, &later, goal));
        let heavier = |id: ClusterId| 10 + u64::from(id.bytes()[15] % 7);
        kept.weigh(heavier);
        later.iter_mut().for_each(|entry| entry.work = heavier(entry.cluster));
        if let Some(grown) = later.first_mut() {
            grown.work += 30;
            kept.set_work(grown.cluster, grown.work);
        }
        prop_assert_eq!(kept.plan(&members, goal), plan(&members, &later, goal));
        prop_assert_eq!(kept.unowned(), later.iter().filter(|entry| entry.owner.is_none()).count());
    }

    #[test]
    fn plan_is_independent_of_input_order(
        members in candidates(),
        entries in entries(60),
        goal in 0..4_usize,
    ) {
        let goal = [Goal::Urgent, Goal::Requested, Goal::Bounded, Goal::Even][goal];
        let planned = plan(&members, &entries, goal);
        let (mut other_members, mut other_entries) = (members.clone(), entries.clone());
        other_members.reverse();
        other_entries.reverse();
        let other = plan(&other_members, &other_entries, goal);
        prop_assert_eq!(&planned.assign, &other.assign);
        prop_assert_eq!(&planned.handover, &other.handover);
        prop_assert_eq!(&planned.loads, &other.loads);
    }

    #[test]
    fn only_eligible_members_get_clusters(members in candidates(), entries in entries(60)) {
        let planned = plan(&members, &entries, Goal::Even);
        for one in planned.assign.iter().chain(&planned.handover) {
            let entry = entries.iter().find(|entry| entry.cluster == one.cluster).unwrap();
            prop_assert!(is_able(&members, one.to, &entry.driver), "{one:?}");
            prop_assert!(!entry.wait && one.epoch == entry.epoch);
            prop_assert_eq!(
                one.incarnation,
                members.iter().find(|member| member.member == one.to).unwrap().incarnation
            );
        }
        for stuck in &planned.stuck {
            let entry = entries.iter().find(|entry| entry.cluster == stuck.cluster).unwrap();
            prop_assert!(
                !members.iter().any(|member| is_able(&members, member.member, &entry.driver)),
                "{stuck:?}"
            );
        }
    }

    #[test]
    fn only_live_owners_are_asked_to_hand_over(members in candidates(), entries in entries(60)) {
        let planned = plan(&members, &entries, Goal::Even);
        let goes_on = |entry: &ClusterEntry| entry.owner.is_some_and(|(owner, incarnation)| {
            members.iter().any(|member| {
                member.member == owner
                    && member.incarnation == incarnation
                    && member.lease_status != LeaseStatus::Lost
            })
        });
        let mut seen = BTreeSet::new();
        for (moves, asked) in [(&planned.assign, false), (&planned.handover, true)] {
            for one in moves {
                prop_assert!(seen.insert(one.cluster), "{} moves twice", one.cluster);
                let entry = entries.iter().find(|entry| entry.cluster == one.cluster).unwrap();
                prop_assert_eq!(goes_on(entry), asked, "{:?}", one);
                prop_assert!(
                    Some(one.to) != entry.owner.map(|(owner, _)| owner) || one.reason == Reason::Restarted
                );
            }
        }
    }

    #[test]
    fn a_pin_is_obeyed_or_explained(members in candidates(), entries in entries(60)) {
        let planned = plan(&members, &entries, Goal::Even);
        let then = after(&entries, &planned);
        for entry in then.iter().filter(|entry| !entry.wait) {
            let Some(pin) = entry.pin else { continue };
            let owner = entry.owner.map(|(owner, _)| owner);
            let explained = planned.unmet.iter().any(|unmet| unmet.cluster == entry.cluster);
            let owner_waits = owner.is_some_and(|owner| {
                members
                    .iter()
                    .all(|member| member.member != owner || member.lease_status == LeaseStatus::Silent)
            });
            prop_assert!(owner == Some(pin) || explained || owner_waits, "{entry:?}");
            prop_assert!(!explained || !is_able(&members, pin, &entry.driver));
        }
    }

    #[test]
    fn no_unnecessary_moves((members, mut entries) in peaceful(80)) {
        entries.retain(|entry| !entry.wait);
        let entries = settled(&members, entries);
        // A lost member's clusters move, and no other.
        let mut less = members.clone();
        less[0].lease_status = LeaseStatus::Lost;
        let planned = plan(&less, &entries, Goal::Bounded);
        let its = entries.iter().filter(|entry| entry.owner == Some((less[0].member, 1))).count();
        prop_assert_eq!((planned.assign.len(), planned.handover.len()), (its, 0));
    }

    #[test]
    fn max_load_is_within_the_bound_if_a_single_move_can_help((members, entries) in peaceful(120)) {
        let then: Vec<ClusterEntry> =
            settled(&members, entries).into_iter().filter(|entry| entry.owner.is_some()).collect();
        let loads = loads(&members, &then);
        let total: u64 = loads.values().sum();
        let count = u64::try_from(members.len()).unwrap();
        for (worst, load) in loads.iter().filter(|(_, load)| **load * count * 100 > BOUND * total) {
            let owned = then.iter().filter(|entry| entry.owner == Some((*worst, 1)));
            let lightest = owned.map(|entry| entry.work).min().unwrap();
            let least = loads.values().min().unwrap();
            prop_assert!(least + lightest >= *load, "{load} could give {lightest} to the one with {least}");
        }
    }

    #[test]
    fn many_clusters_are_within_the_bound((members, entries) in peaceful(600)) {
        prop_assume!(entries.len() > 60 * members.len());
        let then = after(&entries, &plan(&members, &entries, Goal::Bounded));
        let loads = loads(&members, &then);
        let (total, worst) = (loads.values().sum::<u64>(), loads.values().max().unwrap());
        prop_assert!(worst * u64::try_from(members.len()).unwrap() * 100 <= BOUND * total, "{loads:?}");
    }

    #[test]
    fn balance_uses_the_fewest_moves(counts in proptest::collection::vec(0_u64..40, 2..6)) {
        let members: Vec<Candidate> =
            (1..).zip(&counts).map(|(number, _)| member(number, LeaseStatus::Present)).collect();
        let owners = (1..).zip(&counts).flat_map(|(owner, count)| (0..*count).map(move |_| owner));
        let entries: Vec<ClusterEntry> =
            (0..).zip(owners).map(|(number, owner)| owned_by(number, owner)).collect();
        let planned = plan(&members, &entries, Goal::Bounded);
        let (total, size) = (counts.iter().sum::<u64>(), u64::try_from(counts.len()).unwrap());
        // With equal clusters, each member above the limit must give up its excess, and no plan needs fewer
        // moves.
        let limit = |per_cent: u64| (per_cent * total).checked_div(100 * size).unwrap_or(0);
        let begins = counts.iter().any(|count| count * size * 100 > BOUND * total);
        let settled = limit(SETTLED).max(total.div_ceil(size));
        let fewest: u64 = counts.iter().map(|count| count.saturating_sub(settled)).sum();
        let moves = u64::try_from(planned.handover.len()).unwrap();
        if !begins {
            prop_assert_eq!(moves, 0);
        } else if limit(SETTLED) >= total.div_ceil(size) {
            prop_assert_eq!(moves, fewest);
        } else {
            // If one cluster exceeds the gap, each member may give one to a member that is still less loaded
            // afterwards.
            prop_assert!((fewest..=fewest + size).contains(&moves), "{moves} moves, {fewest} would do");
        }
    }
}
