use std::collections::BTreeMap;

use super::*;
use crate::ownership::cluster_index::ClusterIndex;
use uuid::Uuid;

pub(super) fn member(number: u64, lease_status: LeaseStatus) -> Candidate {
    Candidate {
        member: MemberId(number),
        incarnation: 1,
        drivers: BTreeSet::from(["local".to_owned()]),
        weight: 100,
        zone: String::new(),
        draining: false,
        lease_status,
    }
}

fn three() -> Vec<Candidate> {
    (1..=3).map(|number| member(number, LeaseStatus::Present)).collect()
}

fn id(number: u128) -> ClusterId {
    ClusterId::new(Uuid::from_u128(number))
}

pub(super) fn new(number: u128) -> ClusterEntry {
    ClusterEntry {
        cluster: id(number),
        name: format!("bay{number}"),
        driver: "local".to_owned(),
        work: 10,
        zone: String::new(),
        pin: None,
        epoch: 0,
        owner: None,
        reason: Reason::New,
        wait: false,
    }
}

pub(super) fn owned_by(number: u128, owner: u64) -> ClusterEntry {
    ClusterEntry {
        epoch: 10 + u64::try_from(number).unwrap_or(0),
        owner: Some((MemberId(owner), 1)),
        ..new(number)
    }
}

fn pinned(entry: ClusterEntry, to: u64) -> ClusterEntry {
    ClusterEntry { pin: Some(MemberId(to)), ..entry }
}

fn counts(plan: &Plan) -> BTreeMap<u64, usize> {
    let mut counts = BTreeMap::new();
    for assignment in &plan.assign {
        *counts.entry(assignment.to.0).or_default() += 1;
    }
    counts
}

fn routes(moves: &[Move]) -> Vec<(Option<u64>, u64, Reason)> {
    moves.iter().map(|one| (one.from.map(|from| from.0), one.to.0, one.reason)).collect()
}

#[test]
fn new_clusters_are_spread_evenly() {
    let plan = plan(&three(), &(0..9).map(new).collect::<Vec<_>>(), Goal::Urgent);
    assert_eq!(counts(&plan), BTreeMap::from([(1, 3), (2, 3), (3, 3)]));
    assert_eq!(plan.summary(), "assign 9 (new 9), hand over 0, stuck 0");
}

#[test]
fn weights_count() {
    let mut members = three();
    members[0].weight = 200;
    let plan = plan(&members, &(0..8).map(new).collect::<Vec<_>>(), Goal::Urgent);
    assert_eq!(counts(&plan), BTreeMap::from([(1, 4), (2, 2), (3, 2)]));
}

#[test]
fn balance_uses_load_not_cluster_count() {
    let large = ClusterEntry { work: work(100, 0), ..new(0) };
    let many = (1..=20).map(new);
    let plan = plan(&three(), &std::iter::once(large).chain(many).collect::<Vec<_>>(), Goal::Urgent);
    assert_eq!(counts(&plan), BTreeMap::from([(1, 1), (2, 10), (3, 10)]), "one of 110 and twenty of 10");
    assert_eq!((work(3, 2), work(0, 99)), (23, 50));
}

#[test]
fn only_a_lost_members_clusters_move() {
    let mut members = three();
    members[2].lease_status = LeaseStatus::Lost;
    let entries: Vec<_> =
        (0..9).map(|number| owned_by(number, 1 + u64::try_from(number % 3).unwrap_or(0))).collect();
    let plan = plan(&members, &entries, Goal::Bounded);
    assert_eq!(plan.assign.len(), 3);
    assert!(
        plan.assign
            .iter()
            .all(|one| one.reason == Reason::Lost && one.to != MemberId(3) && one.from == Some(MemberId(3)))
    );
    assert!(plan.handover.is_empty(), "no balance before all have an owner");
}

#[test]
fn silent_member_keeps_its_clusters_and_gets_no_more() {
    let mut members = three();
    members[2].lease_status = LeaseStatus::Silent;
    let plan = plan(&members, &[owned_by(1, 3), new(2), new(3)], Goal::Urgent);
    assert_eq!(counts(&plan), BTreeMap::from([(1, 1), (2, 1)]));
}

#[test]
fn restarted_member_regains_its_clusters_under_a_new_epoch() {
    let mut members = three();
    members[0].incarnation = 2;
    let plan = plan(&members, &[owned_by(1, 1), owned_by(2, 1), owned_by(3, 2)], Goal::Urgent);
    assert_eq!(plan.assign.len(), 2);
    for one in &plan.assign {
        assert_eq!(
            (one.to.0, one.incarnation, one.reason, one.choice),
            (1, 2, Reason::Restarted, Choice::Own)
        );
    }
}

#[test]
fn restarted_member_without_a_lease_loses_its_clusters() {
    let mut members = three();
    members[0].incarnation = 2;
    members[0].lease_status = LeaseStatus::Silent;
    let plan = plan(&members, &[owned_by(1, 1)], Goal::Urgent);
    assert_eq!(plan.assign[0].to.0, 2);
}

#[test]
fn cluster_with_a_possibly_active_owner_is_not_assigned() {
    let waits = ClusterEntry { wait: true, epoch: 4, reason: Reason::Removed, ..new(1) };
    assert!(plan(&three(), &[waits], Goal::Bounded).is_empty());
}

#[test]
fn released_clusters_are_assigned_at_once_and_keep_their_reason() {
    for reason in [Reason::Released, Reason::Drain] {
        let released = ClusterEntry { epoch: 4, reason, ..new(1) };
        let plan = plan(&three(), &[released], Goal::Urgent);
        assert_eq!((plan.assign[0].reason, plan.assign[0].epoch), (reason, 4));
    }
}

#[test]
fn a_member_without_the_driver_gets_none() {
    let mut members = three();
    members[0].drivers.clear();
    members[1].drivers = BTreeSet::from(["heat".to_owned()]);
    let planned = plan(&members, &(0..3).map(new).collect::<Vec<_>>(), Goal::Urgent);
    assert_eq!(counts(&planned), BTreeMap::from([(3, 3)]));
    members[2].draining = true;
    let planned = plan(&members, &[new(1)], Goal::Urgent);
    assert_eq!(planned.stuck[0].ineligible, Ineligible::Mixed);
    let other = ClusterEntry { driver: "none".to_owned(), ..owned_by(2, 2) };
    members[1].lease_status = LeaseStatus::Lost;
    let planned = plan(&members, &[other], Goal::Urgent);
    assert_eq!(
        (&planned.stuck[0].ineligible, planned.stuck[0].owner),
        (&Ineligible::Driver("none".to_owned()), Some(MemberId(2)))
    );
    assert!(
        planned.to_string().contains("no member has the driver \"none\"; it stays with member 2"),
        "{planned}"
    );
}

#[test]
fn drain_uses_handover_not_reassignment() {
    let mut members = three();
    members[0].draining = true;
    let entries = [owned_by(1, 1), owned_by(2, 1), owned_by(3, 2)];
    let planned = plan(&members, &entries, Goal::Requested);
    assert!(planned.assign.is_empty());
    assert_eq!(routes(&planned.handover), [(Some(1), 3, Reason::Drain), (Some(1), 2, Reason::Drain)]);
    assert!(plan(&members, &entries, Goal::Urgent).is_empty());
    // A draining member that dies loses its remaining clusters like any other.
    members[0].lease_status = LeaseStatus::Lost;
    assert_eq!(plan(&members, &entries, Goal::Requested).assign.len(), 2);
}

#[test]
fn draining_all_members_moves_nothing() {
    let mut members = three();
    members.iter_mut().for_each(|member| member.draining = true);
    let planned = plan(&members, &[owned_by(1, 1)], Goal::Bounded);
    assert!(planned.is_empty());
    assert_eq!(planned.stuck[0].ineligible, Ineligible::Draining);
}

#[test]
fn balance_stops_once_even() {
    let entries: Vec<_> = (0..6).map(|number| owned_by(number, 1)).collect();
    let planned = plan(&three(), &entries, Goal::Bounded);
    assert_eq!(planned.handover.len(), 4);
    assert!(planned.balances());
    assert!(plan(&three(), &entries, Goal::Requested).is_empty());
    let even = [owned_by(1, 1), owned_by(2, 1), owned_by(3, 2), owned_by(4, 3)];
    assert!(plan(&three(), &even, Goal::Even).is_empty(), "one more is not worth a move");
}

#[test]
fn no_moves_within_the_bound_unless_requested() {
    // 11, 10 and 9 of 10: the worst has 1.1 times the mean.
    let entries: Vec<_> = (0..30)
        .map(|number| {
            owned_by(
                number,
                if number < 11 {
                    1
                } else if number < 21 {
                    2
                } else {
                    3
                },
            )
        })
        .collect();
    assert!(plan(&three(), &entries, Goal::Bounded).is_empty());
    let even = plan(&three(), &entries, Goal::Even);
    assert_eq!(routes(&even.handover), [(Some(1), 3, Reason::Balance)]);
}

#[test]
fn lightest_sufficient_cluster_moves_and_newest_breaks_ties() {
    let heavy = |number, work| ClusterEntry { work, ..owned_by(number, 1) };
    let entries = [
        heavy(1, 100),
        heavy(2, 40),
        heavy(3, 40),
        heavy(4, 20),
        ClusterEntry { work: 100, ..owned_by(5, 2) },
    ];
    let planned = plan(&three()[..2], &entries, Goal::Bounded);
    // 200 against 100, mean 150: 35 must go, 65 may come.
    assert_eq!(planned.handover.iter().map(|one| one.cluster).collect::<Vec<_>>(), [id(3)]);
}

#[test]
fn a_pin_is_obeyed() {
    let planned = plan(
        &three(),
        &[pinned(new(1), 3), pinned(owned_by(2, 1), 2), pinned(owned_by(3, 3), 3)],
        Goal::Requested,
    );
    assert_eq!((planned.assign[0].to.0, planned.assign[0].choice), (3, Choice::Pin));
    assert_eq!(routes(&planned.handover), [(Some(1), 2, Reason::Pinned)]);
    assert!(planned.unmet.is_empty());
}

#[test]
fn pinned_clusters_do_not_move_for_balance() {
    let entries: Vec<_> = (0..6)
        .map(|number| if number < 4 { pinned(owned_by(number, 1), 1) } else { owned_by(number, 1) })
        .collect();
    let planned = plan(&three(), &entries, Goal::Even);
    assert_eq!(planned.handover.len(), 2, "the two that are free");
}

#[test]
fn a_pin_to_a_member_that_cannot_serve_is_explained() {
    let mut members = three();
    members[1].draining = true;
    members[2].drivers.clear();
    let entries =
        [pinned(owned_by(1, 1), 2), pinned(new(2), 3), pinned(owned_by(3, 1), 9), pinned(owned_by(4, 2), 2)];
    let planned = plan(&members, &entries, Goal::Requested);
    assert_eq!(planned.assign[0].to.0, 1, "somebody serves it meanwhile");
    assert_eq!(routes(&planned.handover), [(Some(2), 1, Reason::Drain)], "a drain is stronger than a pin");
    let text = planned.to_string();
    for words in [
        "member 2, which is draining",
        "member 3, which has no driver \"local\" or no master key",
        "member 9, which does not exist",
    ] {
        assert!(
            text.contains(&format!("pinned to {words}; the pin takes effect when that changes")),
            "{text}"
        );
    }
}

#[test]
fn a_cluster_goes_to_its_zone_while_that_is_within_the_bound() {
    let mut members = three();
    members[2].zone = "north".to_owned();
    let north = |number| ClusterEntry { zone: "north".to_owned(), ..new(number) };
    let planned = plan(&members, &[north(1)], Goal::Urgent);
    assert_eq!(counts(&planned), BTreeMap::from([(3, 1)]), "all else is equal");
    let planned = plan(&members, &(0..30).map(north).collect::<Vec<_>>(), Goal::Urgent);
    assert_eq!(counts(&planned)[&3], 11, "11 of 30 are 1.1 times the mean");
    assert!(planned.assign.iter().any(|one| one.choice == Choice::Zone));
}

#[test]
fn less_loaded_zone_wins_ties() {
    let mut members = three();
    members[0].zone = "a".to_owned();
    members[1].zone = "a".to_owned();
    members[2].zone = "b".to_owned();
    let planned = plan(&members, &[owned_by(1, 1), new(2)], Goal::Urgent);
    assert_eq!(counts(&planned), BTreeMap::from([(3, 1)]));
}

#[test]
fn a_large_plan_goes_in_batches() {
    let plan = plan(&three(), &(0..2500).map(new).collect::<Vec<_>>(), Goal::Urgent);
    assert_eq!(
        plan.commands(1).iter().map(|command| command.assignments.len()).collect::<Vec<_>>(),
        [1000, 1000, 500]
    );
}

#[test]
fn busy_clusters_go_in_the_first_batch() {
    let mut plan = plan(&three(), &(0..2500).map(new).collect::<Vec<_>>(), Goal::Urgent);
    assert!(plan.needs_several_entries());
    let busy = [id(7), id(2400)];
    plan.put_first(|cluster| busy.contains(&cluster));
    let first: Vec<_> = plan.commands(1)[0].assignments.iter().map(|one| one.cluster).collect();
    assert_eq!(
        (first.len(), &first[..2], first[2]),
        (BATCH, &busy[..], id(0)),
        "the others stay in their order"
    );
}

#[test]
fn a_plan_explains_itself() {
    let mut members = three();
    members[0].zone = "north".to_owned();
    members[1].draining = true;
    members[2].lease_status = LeaseStatus::Lost;
    let planned = plan(
        &members,
        &[owned_by(1, 1), owned_by(2, 2), owned_by(3, 3), owned_by(4, 3), new(5)],
        Goal::Bounded,
    );
    let uuid = |number| id(number).to_string();
    let expected = format!(
        "member  zone        weight  bays            work            share of the mean
1       north          100  1 -> 5          10 -> 50        ██████████|········· 1.00
2       -              100  1 -> 0          10 -> 0         ··········|········· 0.00 drains
3       -              100  2 -> 0          20 -> 0         ··········|········· 0.00 lost

to assign now: 3
  bay3                 {} 3 -> 1    lost      member 3 is unresponsive and its lease has expired; member 1 \
         has the lowest load for its weight
  bay4                 {} 3 -> 1    lost      member 3 is unresponsive and its lease has expired; member 1 \
         has the lowest load for its weight
  … and 1 more

to hand over: 1
  bay2                 {} 2 -> 1    drain     member 2 is draining; member 1 has the lowest load for its \
         weight
",
        uuid(3),
        uuid(4),
        uuid(2),
    );
    assert_eq!(format!("{planned:.2}"), expected);
    assert!(planned.to_string().contains("it never had an owner"), "{planned}");
    assert!(plan(&three(), &[], Goal::Even).to_string().ends_with("\nno moves\n"));
}

fn with_engines(engines: [&str; 3]) -> Vec<Candidate> {
    let mut members = three();
    for (member, engine) in members.iter_mut().zip(engines) {
        member.drivers.insert(format!("local@{engine}"));
    }
    members
}

fn on_engine(entry: ClusterEntry, engine: &str) -> ClusterEntry {
    ClusterEntry { driver: format!("local@{engine}"), ..entry }
}

#[test]
fn a_cluster_moves_only_between_members_with_its_engine() {
    let mut members = with_engines(["a", "b", "a"]);
    let entries: Vec<ClusterEntry> = (1..=9).map(|number| on_engine(owned_by(number, 1), "a")).collect();
    let targets = |moves: &[Move]| moves.iter().map(|one| one.to.0).collect::<BTreeSet<_>>();
    assert_eq!(targets(&plan(&members, &entries, Goal::Even).handover), BTreeSet::from([3]));
    members[0].lease_status = LeaseStatus::Lost;
    assert_eq!(targets(&plan(&members, &entries, Goal::Urgent).assign), BTreeSet::from([3]));
    members[2].lease_status = LeaseStatus::Lost;
    let waiting = plan(&members, &entries, Goal::Even);
    assert!(waiting.is_empty() && waiting.stuck.len() == 9, "{waiting}");
}

#[test]
fn a_pin_to_a_member_with_another_engine_is_not_obeyed() {
    let planned =
        plan(&with_engines(["a", "b", "a"]), &[on_engine(pinned(owned_by(1, 1), 2), "a")], Goal::Requested);
    assert!(planned.is_empty());
    assert_eq!(planned.unmet[0].ineligible, Ineligible::Driver("local@a".to_owned()));
}

#[test]
fn a_cluster_whose_engine_is_missing_gets_an_owner_until_the_engine_is_back() {
    let members = with_engines(["b", "b", "b"]);
    assert_eq!(plan(&members, &[on_engine(new(1), "a")], Goal::Urgent).assign.len(), 1);
    let owned = [on_engine(owned_by(1, 1), "a")];
    assert!(plan(&members, &owned, Goal::Bounded).is_empty());
    let back = plan(&with_engines(["b", "b", "a"]), &owned, Goal::Bounded).handover;
    assert_eq!(
        back.iter().map(Move::why).collect::<Vec<_>>(),
        ["member 3 has its Docker Engine or server, and member 1 does not"]
    );
}

#[test]
fn the_balance_check_of_a_balanced_group_still_finds_a_cluster_on_the_wrong_engine() {
    let members = with_engines(["a", "a", "b"]);
    let entries = (0..30).map(|number| {
        on_engine(owned_by(number.into(), number % 3 + 1), if number % 3 == 2 { "b" } else { "a" })
    });
    let mut index: ClusterIndex = entries.collect();
    assert!(index.plan(&members, Goal::Bounded).is_empty());
    index.insert(on_engine(owned_by(0, 1), "b"));
    assert_eq!(routes(&index.plan(&members, Goal::Bounded).handover), [(Some(1), 3, Reason::Balance)]);
}
