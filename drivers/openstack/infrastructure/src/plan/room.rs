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
    /// The most workers that get their successors before they go.
    pub surge: usize,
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

/// Describes the first batch that would not fit. The very first successors are left out: they fail by
/// themselves, before anything has changed.
pub(crate) fn shortage(quotas: &Quotas, batches: &[Batch]) -> Option<String> {
    let mut unused = quotas.unused.clone();
    for (position, batch) in batches.iter().enumerate() {
        let before = unused.clone();
        let lack = |unused: &BTreeMap<Quota, i64>| {
            let is_short = |(quota, left): &(&Quota, &i64)| **left < 0 && Some(*left) < before.get(*quota);
            let (quota, left) = unused.iter().find(is_short)?;
            let (group, amount) = (&batch.group, left.unsigned_abs());
            Some(format!("replacing the nodes of {group} would need {amount} more {}", unit(*quota)))
        };
        // A master can go first, if the quota is tight.
        let is_of_masters = batch.new.tier == Tier::Masters;
        let surge = if is_of_masters { 0 } else { batch.surge.min(batch.old.len()) };
        for _ in 0..surge {
            add(&mut unused, &batch.new, -1);
        }
        if let Some(lack) = lack(&unused) {
            return (position > 0).then_some(lack);
        }
        for old in &batch.old {
            add(&mut unused, old, 1);
        }
        for _ in surge..batch.old.len() {
            add(&mut unused, &batch.new, -1);
        }
        if let Some(lack) = lack(&unused) {
            return (position > 0 || !is_of_masters).then_some(lack);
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
        Batch {
            group: format!("{tier:?}"),
            old: vec![node(old_cores); nodes],
            new: node(new_cores),
            surge: nodes,
        }
    }

    #[test]
    fn workers_that_go_first_need_no_spare_quota_but_must_be_replaceable() {
        let quotas = Quotas { unused: [(Quota::Cores, 0)].into(), ..Quotas::default() };
        let without_surge = |new_cores| [Batch { surge: 0, ..batch(Tier::Workers, 2, 2, new_cores) }];
        assert_eq!(shortage(&quotas, &without_surge(2)), None);
        let expected = "replacing the nodes of Workers would need 4 more cores";
        assert_eq!(shortage(&quotas, &without_surge(4)).as_deref(), Some(expected));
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
