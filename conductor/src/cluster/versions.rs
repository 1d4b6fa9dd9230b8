//! Finds the node groups that an upgrade has left behind.

use std::collections::BTreeMap;

use drivers_core::{ObservedEngine, ObservedNode};
use model::cluster::{finding::Code, skew::KubeVersion};

/// The most groups that the finding names.
const MAX_NAMED: usize = 5;

/// Returns the text of the finding `group-behind`, if there is one. `machines` are the provisioner's nodes.
pub(super) fn finding(engine: &ObservedEngine, machines: &[ObservedNode]) -> Option<String> {
    let masters = KubeVersion::parse(engine.coe_version.as_deref()?)?;
    let mut oldest: BTreeMap<&str, KubeVersion> = BTreeMap::new();
    for node in &engine.nodes {
        let Some(version) = node.kube_version.filter(|version| *version < masters) else { continue };
        let machine = machines.iter().find(|machine| super::observe::same(machine, node));
        let worker = machine.filter(|machine| !machine.master);
        let Some(group) = worker.and_then(|worker| worker.group.as_deref()) else { continue };
        oldest.entry(group).and_modify(|known| *known = version.min(*known)).or_insert(version);
    }
    if oldest.is_empty() {
        return None;
    }
    let named = oldest.iter().take(MAX_NAMED).map(|(group, version)| format!("{group} runs {version}"));
    let named = Vec::from_iter(named).join(", ");
    let more = match oldest.len().saturating_sub(MAX_NAMED) {
        0 => String::new(),
        rest => format!(", and {rest} more groups are behind"),
    };
    Some(Code::GroupBehind.text(&format!("the masters run {masters}, but the node group {named}{more}")))
}

#[test]
fn a_group_is_as_old_as_its_oldest_node() {
    let found = |nodes: &[(&str, &str)]| {
        let node = |(index, (group, version)): (usize, &(&str, &str))| ObservedNode {
            name: index.to_string(),
            group: Some((*group).to_owned()),
            master: *group == "masters",
            kube_version: KubeVersion::parse(version),
            ..ObservedNode::default()
        };
        let nodes = Vec::from_iter(nodes.iter().enumerate().map(node));
        let engine =
            ObservedEngine { coe_version: Some("v1.34.3".to_owned()), nodes, ..ObservedEngine::default() };
        finding(&engine, &engine.nodes)
    };
    assert_eq!(
        found(&[("masters", "v1.33.0"), ("pool", "v1.34.3+k3s1"), ("new", "v1.35.0"), ("odd", "")]),
        None
    );
    let text = found(&[("pool", "v1.34.3"), ("pool", "v1.33.4"), ("pool", "v1.34.1")]).unwrap();
    assert!(
        text.starts_with("the masters run v1.34.3, but the node group pool runs v1.33.4; upgrade"),
        "{text}"
    );
}
