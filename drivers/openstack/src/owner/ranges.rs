//! Finds the ranges for the API and SSH that were changed after a backup of the members. A repair would put back
//! the earlier ones, and might open a port that its user has closed.

use std::collections::BTreeSet;

use drivers_core::Error;

use super::OwnedCluster;
use crate::{
    base::{errors::failed, text::summary},
    definitions::{
        access::{self, ANYWHERE, normalized},
        spec::SSH_PORT,
    },
};

type Ranges = BTreeSet<String>;

/// A port whose rules in the cloud differ from the records.
pub(crate) struct Difference {
    /// The API or SSH.
    service: &'static str,
    label: &'static str,
    in_cloud: Ranges,
    recorded: Ranges,
}

impl Difference {
    pub(crate) fn name(&self) -> String {
        format!("the allowed ranges of {}", self.service)
    }

    /// Describes it for a resync.
    pub(crate) fn note(&self) -> String {
        let list = |ranges: &Ranges| match summary(ranges.iter().cloned(), ", ") {
            none if none.is_empty() => "nothing".to_owned(),
            some => some,
        };
        format!(
            "{} admits {}, and goes back to {}; set the label {} again at once",
            self.service,
            list(&self.in_cloud),
            list(&self.recorded),
            self.label
        )
    }
}

/// Compares the cluster's own rules in the masters' security group with the records.
pub(crate) async fn differences(owned: &OwnedCluster<'_>) -> Result<Vec<Difference>, Error> {
    let state = &owned.state;
    // Until then, its rules may be incomplete.
    let Some(config) = state.config.as_ref().filter(|_| state.head.initialized) else {
        return Ok(Vec::new());
    };
    let found = owned.reconciler().admitted(&state.ledger, [config.api_port, SSH_PORT]).await;
    let Some([to_api, to_ssh]) = found.map_err(failed("the masters' security group"))? else {
        return Ok(Vec::new());
    };
    let ranges = |list: Vec<String>| Ranges::from_iter(list.iter().map(|range| normalized(range)));
    let mut differences = Vec::new();

    let in_cloud = ranges(to_api);
    let mut recorded = ranges(access::of_user(&config.api_sources));
    if recorded.is_empty() {
        recorded.insert(ANYWHERE.to_owned());
    }
    if api_has_changed(&in_cloud, &recorded) {
        let label = labels::MASTER_LB_ALLOWED_CIDRS.name;
        differences.push(Difference { service: "the API", label, in_cloud, recorded });
    }

    let in_cloud = ranges(to_ssh);
    let recorded = ranges(access::ssh_sources(owned.desired));
    if in_cloud != recorded {
        differences.push(Difference {
            service: "SSH",
            label: labels::SSH_ALLOWED_CIDRS.name,
            in_cloud,
            recorded,
        });
    }
    Ok(differences)
}

/// A restricted API has two further rules: for its nodes, and for the members, who may have moved.
fn api_has_changed(in_cloud: &Ranges, recorded: &Ranges) -> bool {
    const FURTHER_RULES: usize = 2;
    // No label removes all rules. A user has deleted them, or the cluster has those of Magnum.
    if in_cloud.is_empty() {
        return false;
    }
    let is_opened = in_cloud.contains(ANYWHERE) && !recorded.contains(ANYWHERE);
    is_opened || !recorded.is_subset(in_cloud) || in_cloud.len() > recorded.len() + FURTHER_RULES
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_change_of_the_users_ranges_counts() {
        for (in_cloud, recorded, has_changed) in [
            ("0.0.0.0/0", "0.0.0.0/0", false),
            ("", "office", false),
            ("office nodes former-members", "office", false),
            ("office nodes members", "0.0.0.0/0", true),
            ("0.0.0.0/0", "office", true),
            ("office nodes members", "office home", true),
            ("office home nodes members", "office", true),
        ] {
            let [found, kept] =
                [in_cloud, recorded].map(|list| list.split_whitespace().map(str::to_owned).collect());
            assert_eq!(super::api_has_changed(&found, &kept), has_changed, "{in_cloud} / {recorded}");
        }
    }
}
