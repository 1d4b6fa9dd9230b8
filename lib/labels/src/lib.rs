//! The labels of templates, clusters and node groups. Each is declared once, in `declared`.
//!
//! Validation, warnings, the digests of nodes, the console and the manual's table follow that declaration.
//! Labels that neither Jeroboam nor Magnum defines are the user's own. Apply reads a few labels itself,
//! because its rules change only with the cluster version.

pub mod awake_hours;
mod declared;
mod kind;
mod label;
pub mod magnum;
mod removed;

use model::{
    cluster::{Cluster, ClusterSpec},
    defaults,
    driver::{Setting, Subject},
    network::Ipv6Cidr,
};

pub use self::{
    declared::*,
    kind::{Flag, Kind, Mirror, TOKEN_WEBHOOK_FLAG, cidrs, flags, resource},
    label::{Change, Condition, Drivers, IfIgnored, Invalid, Label, Labels, get},
    removed::{Component, RemovedFlag, removed_flags},
};

/// Returns the declaration of a label that has an effect with some driver.
pub fn find(name: &str) -> Option<&'static Label> {
    ALL.iter().find(|label| label.name == name)
}

fn ignored_names() -> impl Iterator<Item = &'static str> {
    IGNORED.iter().flat_map(|(_, names)| names.split_whitespace())
}

/// Returns the names of all labels that Jeroboam or Magnum defines.
pub fn known() -> impl Iterator<Item = &'static str> {
    ALL.iter().map(|label| label.name).chain(ignored_names())
}

/// Returns the name of the existing server that a cluster asks for, if its driver uses such servers.
pub fn attached_server(cluster: &Cluster) -> Option<&str> {
    let applies = ATTACH_TO.drivers.include(&cluster.driver, &cluster.coe);
    ATTACH_TO.given(&cluster.wanted.labels).filter(|_| applies)
}

/// Returns the label of which an unknown name is probably a misspelling.
pub fn near_miss(name: &str) -> Option<&'static str> {
    if known().any(|known| known == name) {
        return None;
    }
    // Two edits turn a short name into another word.
    let limit = if name.len() < 16 { 1 } else { 2 };
    let name = name.to_ascii_lowercase().replace('-', "_");
    let similar = known().filter(|known| known.len().abs_diff(name.len()) <= limit);
    let (distance, nearest) = similar.map(|known| (strsim::osa_distance(&name, known), known)).min()?;
    (distance <= limit).then_some(nearest)
}

/// Returns the labels of a cluster or of one of its groups, without the [dormant](Label::is_dormant) ones.
pub fn active(cluster: &ClusterSpec, labels: &Labels) -> Labels {
    let mut active = labels.clone();
    active.retain(|name, _| find(name).is_none_or(|label| !label.is_dormant(cluster)));
    active
}

/// Whether the masters serve the API's address themselves.
pub fn uses_keepalived(cluster: &ClusterSpec) -> bool {
    !MASTER_LB_TYPE.is_dormant(cluster) && MASTER_LB_TYPE.given(&cluster.labels) == Some("keepalived")
}

/// Whether the cluster has IPv6.
pub fn is_dual_stack(cluster: &ClusterSpec) -> bool {
    !DUAL_STACK.is_dormant(cluster) && DUAL_STACK.is_on(&cluster.labels)
}

/// Fails if the IPv6 ranges of pods and Services overlap each other or the nodes' `subnet`.
pub fn check_ipv6_ranges(labels: &Labels, subnet: Option<Ipv6Cidr>) -> Result<(), Invalid> {
    let mut taken = Vec::from_iter(subnet.map(|range| ("the nodes' subnet", range)));
    for label in [POD_IPV6_CIDR, SERVICE_IPV6_CIDR] {
        let range = label.ipv6_cidr(labels)?;
        if let Some((name, other)) =
            taken.iter().find(|(_, other)| other.contains(&range) || range.contains(other))
        {
            return Err(label.invalid(format_args!("outside {name}, {other}, but is {range}")));
        }
        taken.push((label.name, range));
    }
    Ok(())
}

/// Whether a change of labels makes an older cluster adopt the newer ones: it sets one of those, or changes
/// the API's ranges.
pub fn adopts_newer(before: &Labels, after: &Labels) -> bool {
    let set = ALL
        .iter()
        .filter(|label| label.since > 0 && label.change != Change::Fixed && label.given(after).is_some());
    set.chain(&API_RANGES).any(|label| label.given(before) != label.given(after))
}

/// Whether `setting` is a label that has an effect with this driver.
pub fn honours(driver: &str, subject: Subject<'_>, setting: Setting<'_>) -> bool {
    let label = match setting {
        Setting::Label(name) => find(name),
        Setting::Group(name) => find(name).filter(|label| label.is_per_group),
        Setting::Field(_) => None,
    };
    label.is_some_and(|label| label.drivers.include(driver, &subject.template.coe) && label.applies(subject))
}

/// Returns the requirement in words that alone keeps a label from having an effect with this driver.
pub fn unmet_condition(driver: &str, subject: Subject<'_>, name: &str) -> Option<&'static str> {
    let label = find(name).filter(|label| label.drivers.include(driver, &subject.template.coe))?;
    label.condition.filter(|(_, is_met)| !is_met(subject)).map(|(words, _)| words)
}

/// The labels that must not be ignored silently. An empty value and a feature that is switched off ask for
/// nothing.
pub fn requested(labels: &Labels) -> impl Iterator<Item = (&str, &str)> {
    let is_magnums = |name| ignored_names().any(|known| known == name);
    labels.keys().filter_map(|name| Some((name.as_str(), get(labels, name)?))).filter(
        move |&(name, value)| {
            let is_off = name.ends_with("_enabled") && defaults::boolean(value) == Some(false);
            !is_off
                && find(name).map_or_else(|| is_magnums(name), |label| label.if_ignored != IfIgnored::Accept)
        },
    )
}

/// Whether ignoring this label would leave a cluster less protected than its user believes.
pub fn restricts_access(name: &str, value: &str) -> bool {
    find(name).is_some_and(|label| label.if_ignored == IfIgnored::Refuse)
        || (name == "selinux_mode" && value.eq_ignore_ascii_case("enforcing"))
}
