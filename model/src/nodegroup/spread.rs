//! Keeps a shrinking group spread over its zones.

use std::collections::BTreeMap;

/// Reorders nodes that are sorted by their claim to stay, so that every prefix is spread as evenly as it can
/// be. `key` returns a node's class and zone. Lower classes come first, whatever their zones.
pub fn interleave<'a, T, C: Ord>(nodes: &mut Vec<T>, key: impl Fn(&T) -> (C, Option<&'a str>)) {
    let mut counts = BTreeMap::new();
    let mut ranked = Vec::from_iter(nodes.drain(..).map(|node| {
        let (class, zone) = key(&node);
        ((class, *counts.entry(zone).and_modify(|count| *count += 1).or_insert(0_usize)), node)
    }));
    ranked.sort_by(|left, right| left.0.cmp(&right.0));
    nodes.extend(ranked.into_iter().map(|(_, node)| node));
}
