//! The record of a small job that running masters do for the owner.

use serde::{Deserialize, Serialize};

use super::{state::State, token::Follower};

/// A job for some masters.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Errand {
    /// The calls of functions in `drivers/boot/src/errand.sh`.
    pub steps: Vec<String>,
    /// The [claims](super::slot::Slot::claim) of the masters that are to do it.
    pub masters: Vec<String>,
    /// It also identifies the errand.
    pub begun_ms: u64,
}

impl Errand {
    /// Returns the word with which a master reports that it has done this.
    pub(crate) fn name(&self) -> String {
        format!("errand-{}", self.begun_ms)
    }
}

impl State {
    /// Starts an errand in place of any other, and opens the masters' tokens.
    pub(crate) fn begin_errand(&mut self, errand: Errand) {
        self.end_errand();
        for slot in self.slots.values() {
            let Some(claim) = slot.claim.as_ref().filter(|claim| errand.masters.contains(claim)) else {
                continue;
            };
            let follower =
                Follower { is_only_for_errand: true, ..Follower::new(slot.id.clone(), String::new()) };
            self.followers.entry(claim.clone()).or_insert(follower);
        }
        self.head.errand = Some(errand);
    }

    pub(crate) fn end_errand(&mut self) {
        self.head.errand = None;
        self.followers.retain(|_, follower| !follower.is_only_for_errand);
    }

    /// Returns the masters that have yet to do the errand. One that has got another server since need not.
    pub(crate) fn owing_errand(&self) -> Vec<&Follower> {
        let Some(errand) = &self.head.errand else { return Vec::new() };
        let followers = errand.masters.iter().filter_map(|claim| self.followers.get(claim));
        followers.filter(|follower| follower.errand_done != Some(errand.begun_ms)).collect()
    }
}
