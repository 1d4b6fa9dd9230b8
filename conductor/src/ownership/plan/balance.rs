//! Finds few moves that relieve the most loaded member.
//!
//! That member gives the least loaded eligible member the lightest cluster that suffices; else the heaviest
//! that fits; else the lightest that still improves the balance. Ties go to the most recently assigned
//! cluster, which has the least to lose. No cluster moves twice in one plan, so the loop terminates.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use model::{MemberId, id::ClusterId, ownership::Reason};

use super::{BOUND, Choice, ClusterEntry, EVEN, Goal, Move, SETTLED, load_table::LoadTable};

/// Sort key of a member's clusters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    work: u64,
    epoch: Reverse<u64>,
    cluster: ClusterId,
}

/// The movable clusters of each member.
type Stock<'a> = BTreeMap<MemberId, BTreeMap<Rank, &'a ClusterEntry>>;

/// Returns the balancing moves, chosen from `staying`.
pub(super) fn moves(table: &mut LoadTable<'_>, staying: &[&ClusterEntry], goal: Goal) -> Vec<Move> {
    let (begin, until) = if goal == Goal::Even { (EVEN, EVEN) } else { (BOUND, SETTLED) };
    if table.most_loaded(begin, &[]).is_none() {
        return Vec::new();
    }
    let mut stock: Stock<'_> = BTreeMap::new();
    for entry in staying {
        if let Some((owner, _)) = entry.owner {
            let rank = Rank { work: entry.work, epoch: Reverse(entry.epoch), cluster: entry.cluster };
            stock.entry(owner).or_default().insert(rank, entry);
        }
    }
    let mut moves = Vec::new();
    let mut cannot = Vec::new();
    while let Some(most_loaded) = table.most_loaded(until, &cannot) {
        let Some((rank, to)) = pick(table, most_loaded, stock.get(&most_loaded), until) else {
            cannot.push(most_loaded);
            continue;
        };
        if let Some(entry) = stock.get_mut(&most_loaded).and_then(|clusters| clusters.remove(&rank)) {
            moves.push(table.move_to(entry, to, Reason::Balance, Choice::Least));
        }
    }
    moves
}

fn pick(
    table: &LoadTable<'_>,
    most_loaded: MemberId,
    clusters: Option<&BTreeMap<Rank, &ClusterEntry>>,
    until: u64,
) -> Option<(Rank, MemberId)> {
    let clusters = clusters?;
    let too_much = table.room(most_loaded, until).err()?;
    let others = table.least_loaded(most_loaded);
    let mut known = BTreeSet::new();
    for to in &others {
        let Ok(room) = table.room(*to, until) else { break };
        let fits = |entry: &&&ClusterEntry| table.ineligible(*to, &entry.driver).is_none();
        let from = floor(too_much);
        let upper = floor(room.saturating_add(1));
        if too_much <= room
            && let Some((rank, _)) = clusters.range(from..upper).find(|(_, entry)| fits(entry))
        {
            return Some((*rank, *to));
        }
        // A member with the same drivers and less room cannot do better.
        if known.insert(table.member(*to).map(|member| &member.drivers))
            && let Some((rank, _)) = clusters.range(..upper).rev().find(|(_, entry)| fits(entry))
        {
            return Some((*rank, *to));
        }
    }
    others.iter().find_map(|to| {
        let improving = clusters.iter().take_while(|(rank, _)| table.improves(most_loaded, *to, rank.work));
        let mut fitting = improving.filter(|(_, entry)| table.ineligible(*to, &entry.driver).is_none());
        fitting.next().map(|(rank, _)| (*rank, *to))
    })
}

/// Returns the lowest rank with this work.
fn floor(work: u64) -> Rank {
    Rank { work, epoch: Reverse(u64::MAX), cluster: ClusterId::new(uuid::Uuid::nil()) }
}
