//! Predicts whether the project's quota lasts through all batches of a rolling replacement.

use std::collections::BTreeMap;

use super::quota::unit;
use crate::{
    observation::{Quota, Quotas},
    role::Kind,
    spec::{Node, Tier},
};

/// Nodes of one group that are replaced together.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The group's name.
    pub group: String,
    /// The nodes that go.
    pub old: Vec<Node>,
    /// The definition of each successor.
    pub new: Node,
}

fn cost(node: &Node) -> [(Quota, u64); 7] {
    let volumes = || node.boot_volume.iter().chain(&node.data_volume);
    [
        (Quota::Count(Kind::Server), 1),
        (Quota::Cores, node.flavor.cores),
        (Quota::RamMb, node.flavor.ram_mb),
        (Quota::Count(Kind::Port), 1 + node.extra_ports.len() as u64),
        (Quota::Count(Kind::FloatingIp), node.floating_ip.into()),
        (Quota::Count(Kind::Volume), volumes().count() as u64),
        (Quota::VolumeGb, volumes().map(|volume| volume.size_gb).sum()),
    ]
}

fn add(unused: &mut BTreeMap<Quota, i64>, node: &Node, sign: i64) {
    for (quota, amount) in cost(node) {
        if let Some(left) = unused.get_mut(&quota) {
            *left = left.saturating_add(i64::try_from(amount).unwrap_or(i64::MAX) * sign);
        }
    }
}

/// Describes the first batch that would not fit, unless that is the very first: it fails by itself, before
/// anything has changed.
pub(crate) fn shortage(quotas: &Quotas, batches: &[Batch]) -> Option<String> {
    let mut unused = quotas.unused.clone();
    for (position, batch) in batches.iter().enumerate() {
        let before = unused.clone();
        // Workers get their successors first. A master can go first, if the quota is tight.
        let (early, late) =
            if batch.new.tier == Tier::Masters { (&*batch.old, &[][..]) } else { (&[][..], &*batch.old) };
        for old in early {
            add(&mut unused, old, 1);
        }
        for _ in &batch.old {
            add(&mut unused, &batch.new, -1);
        }
        let is_short = |(quota, left): &(&Quota, &i64)| **left < 0 && Some(*left) < before.get(*quota);
        if let Some((quota, left)) = unused.iter().find(is_short) {
            let group = &batch.group;
            let lacking = format!("{} more {}", left.unsigned_abs(), unit(*quota));
            return (position > 0).then(|| format!("replacing the nodes of {group} would need {lacking}"));
        }
        for old in late {
            add(&mut unused, old, 1);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Flavor;

    fn batch(tier: Tier, nodes: usize, old_cores: u64, new_cores: u64) -> Batch {
        let node = |cores| Node { tier, flavor: Flavor { cores, ..Flavor::default() }, ..Node::default() };
        Batch { group: format!("{tier:?}"), old: vec![node(old_cores); nodes], new: node(new_cores) }
    }

    #[test]
    fn a_later_batch_that_does_not_fit_is_found_before_the_first() {
        use Tier::{Masters, Workers};
        for (free_cores, batches, expected) in [
            (0, [batch(Masters, 1, 2, 2), batch(Workers, 1, 2, 2)], Some("Workers would need 2 more cores")),
            (2, [batch(Masters, 1, 2, 2), batch(Workers, 1, 2, 2)], None),
            (2, [batch(Masters, 1, 2, 2), batch(Workers, 2, 2, 2)], Some("Workers would need 2 more cores")),
            (2, [batch(Masters, 1, 2, 4), batch(Masters, 1, 2, 4)], Some("Masters would need 2 more cores")),
            (5, [batch(Workers, 1, 2, 4), batch(Workers, 1, 2, 4)], Some("Workers would need 1 more cores")),
            (0, [batch(Workers, 1, 2, 2), batch(Workers, 1, 2, 2)], None),
        ] {
            let quotas = Quotas { unused: [(Quota::Cores, free_cores)].into(), ..Quotas::default() };
            let expected = expected.map(|end| format!("replacing the nodes of {end}"));
            assert_eq!(shortage(&quotas, &batches), expected, "{free_cores} {batches:?}");
        }
    }
}
