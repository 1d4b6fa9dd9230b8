//! Shares a member's work on snapshots among projects. A tenant's etcd can occupy a slot for half an hour.

/// The snapshots at a time that operations wait for, and the same number of others.
const SLOTS: usize = 4;
/// The most of either kind for one project.
const PER_PROJECT: usize = 2;

/// A snapshot's need for a slot.
pub(super) struct Claim {
    pub(super) project: String,
    /// Whether an operation waits for it.
    pub(super) is_awaited: bool,
}

/// Returns the position of the claim to start: the first of the projects that use the fewest slots.
pub(super) fn next<'a>(
    running: impl Iterator<Item = &'a Claim> + Clone,
    waiting: impl Iterator<Item = &'a Claim>,
) -> Option<usize> {
    let rank = |(index, claim): (usize, &Claim)| {
        let alike = running.clone().filter(|other| other.is_awaited == claim.is_awaited);
        let used = alike.clone().filter(|other| other.project == claim.project).count();
        (alike.count() < SLOTS && used < PER_PROJECT).then_some((!claim.is_awaited, used, index))
    };
    waiting.enumerate().filter_map(rank).min().map(|(.., index)| index)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a project's snapshot, in upper case if it is awaited.
    fn started(running: &str, waiting: &str) -> Option<usize> {
        let claim = |letter: char| Claim {
            project: letter.to_lowercase().to_string(),
            is_awaited: letter.is_uppercase(),
        };
        let [running, waiting] = [running, waiting].map(|letters| Vec::from_iter(letters.chars().map(claim)));
        next(running.iter(), waiting.iter())
    }

    #[test]
    fn no_project_takes_all_slots_and_masters_have_their_own() {
        assert_eq!([started("aaAA", "aA"), started("aabb", "c"), started("AABB", "C")], [None; 3]);
        assert_eq!([started("aaAA", "aAb"), started("aab", "bbc"), started("aabbAA", "cAC")], [Some(2); 3]);
    }
}
