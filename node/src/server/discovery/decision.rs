//! Decides from the peers' answers what a member with an empty data directory does.
//!
//! DNS may be stale, and a pod's address may have passed to another pod. So an answer counts only for what it
//! says about its sender, never for the name under which it was obtained.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::wire::Description;

/// The response of one entry of `discovery.peers`, or the reason why there is none.
pub(super) struct Answer<'a> {
    pub(super) peer: &'a str,
    pub(super) response: Result<Description, String>,
}

impl Description {
    /// Whether its sender belongs to this installation. The lists of peers differ while the group is resized,
    /// but they overlap.
    pub(super) fn shares_a_peer(&self, answers: &[Answer<'_>]) -> bool {
        answers.iter().any(|answer| self.peers.iter().any(|name| name == answer.peer))
    }
}

#[derive(Debug)]
pub(super) enum Decision<'a> {
    Create,
    /// Ask these members for a join token.
    Join {
        group: Uuid,
        members: Vec<(&'a str, &'a Description)>,
    },
}

/// `answers` has one entry per configured peer, in order. The error is the reason to wait.
pub(super) fn decide<'a>(process: Uuid, answers: &'a [Answer<'a>]) -> Result<Decision<'a>, String> {
    let expected: Vec<&str> = answers.iter().map(|answer| answer.peer).collect();
    let mut heard = Vec::new();
    let mut silent = Vec::new();
    for Answer { peer, response } in answers {
        match response {
            Ok(other) if other.shares_a_peer(answers) => heard.push((*peer, other)),
            Ok(_) => silent.push(format!("{peer}: it belongs to another installation")),
            Err(reason) => silent.push(format!("{peer}: {reason}")),
        }
    }
    let silence = if silent.is_empty() { String::new() } else { format!(" ({})", silent.join("; ")) };
    let Some(&(own_name, _)) = heard.iter().find(|(_, other)| other.process == process) else {
        return Err(format!("no entry of discovery.peers leads to this process{silence}"));
    };
    let groups: BTreeSet<Uuid> = heard.iter().filter_map(|(_, other)| other.group).collect();
    if groups.len() > 1 {
        let members: Vec<String> =
            heard.iter().filter_map(|(peer, other)| Some(format!("{peer}: {}", other.group?))).collect();
        return Err(format!(
            "the peers belong to different Raft groups ({}); empty the outdated data directories",
            members.join("; ")
        ));
    }
    if let Some(&group) = groups.first() {
        heard.retain(|(_, other)| other.group.is_some());
        return Ok(Decision::Join { group, members: heard });
    }
    if !silent.is_empty() {
        return Err(format!("a peer that does not answer may have data{silence}"));
    }
    require_agreement(&expected, &heard)?;
    match expected.first() {
        Some(first) if *first != own_name => Err(format!("no peer has data; {first} creates the group")),
        _ => Ok(Decision::Create),
    }
}

/// Checks that the answers come from as many members as there are names, and that all would choose the same
/// first peer.
fn require_agreement(expected: &[&str], heard: &[(&str, &Description)]) -> Result<(), String> {
    let mut names = BTreeMap::new();
    for (peer, other) in heard {
        if other.peers != expected {
            return Err(format!("{peer} has a different discovery.peers"));
        }
        if let Some(earlier) = names.insert(&other.address, peer) {
            return Err(format!(
                "{earlier} and {peer} both answer with the peer.advertise {}",
                other.address
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEERS: [&str; 3] = ["a:1", "b:1", "c:1"];

    fn peer(number: u128, group: Option<u128>) -> Result<Description, String> {
        let process = Uuid::from_u128(number);
        let peers = PEERS.map(String::from).to_vec();
        Ok(Description {
            process,
            address: format!("{number}:2"),
            peers,
            group: group.map(Uuid::from_u128),
            former: Vec::new(),
        })
    }

    fn listing(peers: &[&str], response: Result<Description, String>) -> Result<Description, String> {
        response.map(|other| Description { peers: peers.iter().map(ToString::to_string).collect(), ..other })
    }

    fn outcome(own: u128, responses: [Result<Description, String>; 3]) -> String {
        let answers: Vec<_> =
            PEERS.into_iter().zip(responses).map(|(peer, response)| Answer { peer, response }).collect();
        match decide(Uuid::from_u128(own), &answers) {
            Ok(Decision::Create) => "create".to_owned(),
            Ok(Decision::Join { group, members }) => {
                format!("join {} through {}", group.as_u128(), members[0].0)
            }
            Err(reason) => reason,
        }
    }

    #[test]
    fn only_the_first_peer_creates_and_only_if_all_are_empty() {
        let states = |number| [peer(number, None), peer(number, Some(7)), Err("down".to_owned())];
        let mut creators = Vec::new();
        for own in 0..3 {
            for case in 0..27 {
                let responses = [
                    states(0)[case % 3].clone(),
                    states(1)[case / 3 % 3].clone(),
                    states(2)[case / 9].clone(),
                ];
                if outcome(own, responses) == "create" {
                    creators.push((own, case));
                }
            }
        }
        assert_eq!(creators, [(0, 0)]);
    }

    #[test]
    fn one_member_is_enough_to_ask_for_a_token() {
        assert_eq!(outcome(0, [peer(0, None), Err("down".into()), peer(2, Some(7))]), "join 7 through c:1");
        assert_eq!(
            outcome(2, [listing(&["a:1"], peer(0, Some(7))), peer(1, None), peer(2, None)]),
            "join 7 through a:1"
        );
    }

    #[test]
    fn stale_dns_is_not_taken_for_an_empty_peer() {
        assert_eq!(
            outcome(0, [peer(0, None), peer(2, None), peer(2, None)]),
            "b:1 and c:1 both answer with the peer.advertise 2:2"
        );
        assert!(
            outcome(0, [peer(9, None), peer(1, None), peer(2, None)])
                .starts_with("no entry of discovery.peers leads to")
        );
        for group in [None, Some(7)] {
            let foreign = outcome(0, [peer(0, None), peer(1, None), listing(&["x:1"], peer(2, group))]);
            assert!(foreign.ends_with("(c:1: it belongs to another installation)"), "{foreign}");
        }
    }

    #[test]
    fn disagreement_means_waiting() {
        let reordered = listing(&["b:1", "a:1", "c:1"], peer(1, None));
        assert_eq!(
            outcome(0, [peer(0, None), reordered, peer(2, None)]),
            "b:1 has a different discovery.peers"
        );
        assert!(
            outcome(0, [peer(0, None), peer(1, Some(7)), peer(2, Some(8))])
                .starts_with("the peers belong to different Raft groups")
        );
    }
}
