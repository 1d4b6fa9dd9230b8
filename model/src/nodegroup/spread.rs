//! Keeps a shrinking group spread over its zones.

use std::collections::BTreeMap;

/// Reorders nodes that are sorted by their claim to stay, so that every prefix is spread as evenly as it can
/// be. `key` returns a node's class and zone. Lower classes come first, whatever their zones.
pub fn interleave<'a, T, C: Ord>(nodes: &mut Vec<T>, key: impl Fn(&T) -> (C, Option<&'a str>)) {
    let mut counts: BTreeMap<Option<&str>, usize> = BTreeMap::new();
    let mut ranked = Vec::with_capacity(nodes.len());
    for node in nodes.drain(..) {
        let (class, zone) = key(&node);
        let earlier_in_zone = counts.entry(zone).or_default();
        let rank = (class, *earlier_in_zone);
        *earlier_in_zone += 1;
        ranked.push((rank, node));
    }
    ranked.sort_by(|(left, _), (right, _)| left.cmp(right));
    nodes.extend(ranked.into_iter().map(|(_, node)| node));
}
