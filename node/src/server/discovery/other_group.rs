//! Notices peers that belong to another Raft group, as after a `recover` on one volume while the others were
//! kept.
//!
//! Such a peer always raises an alarm. A member serves no request while a majority of the peers is in one
//! other group. A minority only alarms, because an old volume that returns must not stop the group that has
//! replaced it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::time::sleep;
use uuid::Uuid;

use super::{LocalPeer, decision::Answer};

const INTERVAL: Duration = Duration::from_secs(3);

#[derive(Debug)]
struct OtherGroups {
    alarm: String,
    has_majority: bool,
}

fn find(own: Uuid, answers: &[Answer<'_>]) -> Option<OtherGroups> {
    let mut names = Vec::new();
    let mut processes = BTreeMap::<Uuid, BTreeSet<Uuid>>::new();
    for Answer { peer, response } in answers {
        let Some(other) = response.as_ref().ok().filter(|other| other.shares_a_peer(answers)) else {
            continue;
        };
        let Some(group) = other.group.filter(|group| *group != own) else { continue };
        names.push(format!("{peer} belongs to {group}"));
        // Stale DNS may lead several names to one process.
        processes.entry(group).or_default().insert(other.process);
    }
    let has_majority = processes.values().map(BTreeSet::len).max()? * 2 > answers.len();
    let names = names.join(", ");
    Some(OtherGroups { alarm: format!("not all peers are in Raft group {own}: {names}"), has_majority })
}

impl LocalPeer {
    /// Describes the peers that were in another group when they were last asked.
    pub(crate) fn alarm(&self) -> Option<String> {
        self.alarm.borrow().clone()
    }

    /// Returns once this member may serve requests.
    pub(super) async fn wait_while_outnumbered(&self) {
        while self.compare_groups().await.is_some() {
            sleep(INTERVAL).await;
        }
    }

    /// Returns the reason once it may no longer.
    pub(super) async fn outnumbered(&self) -> String {
        loop {
            sleep(INTERVAL).await;
            if let Some(reason) = self.compare_groups().await {
                return reason;
            }
        }
    }

    /// Updates the alarm, and returns it if another group has the majority.
    async fn compare_groups(&self) -> Option<String> {
        let found = find(*self.group.get()?, &self.ask_all().await);
        let earlier = self.alarm.send_replace(found.as_ref().map(|found| found.alarm.clone()));
        let OtherGroups { alarm, has_majority } = found?;
        if earlier.as_ref() != Some(&alarm) {
            tracing::error!(
                "{alarm}{}",
                if has_majority { "; until then, this member serves no request" } else { "" }
            );
        }
        has_majority.then_some(alarm)
    }
}

#[cfg(test)]
mod tests {
    use super::{super::wire::Description, *};

    /// Each of the two other peers is its process, its group and the name that it lists. This member is in
    /// group 1.
    fn has_majority(others: [(u128, Option<u128>, &str); 2]) -> Option<bool> {
        let answer = |(process, group, listed): (u128, Option<u128>, &str)| {
            let process = Uuid::from_u128(process);
            let group = group.map(Uuid::from_u128);
            let peers = vec![listed.to_owned()];
            Answer {
                peer: "a",
                response: Ok(Description {
                    process,
                    address: String::new(),
                    peers,
                    group,
                    former: Vec::new(),
                }),
            }
        };
        find(Uuid::from_u128(1), &[(0, Some(1), "a"), others[0], others[1]].map(answer))
            .map(|found| found.has_majority)
    }

    #[test]
    fn only_distinct_peers_in_one_group_outnumber_a_member() {
        assert_eq!(has_majority([(1, Some(2), "a"), (2, Some(2), "a")]), Some(true));
        for third in
            [(2, None, "a"), (2, Some(1), "a"), (2, Some(3), "a"), (1, Some(2), "a"), (2, Some(2), "foreign")]
        {
            assert_eq!(has_majority([(1, Some(2), "a"), third]), Some(false), "{third:?}");
        }
        assert_eq!(has_majority([(1, None, "a"), (2, Some(2), "foreign")]), None);
    }
}
