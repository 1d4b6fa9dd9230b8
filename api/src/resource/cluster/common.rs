//! Validation, patch handling and sort keys shared by the current and the classic API.

use std::{collections::BTreeMap, sync::LazyLock};

use labels::Labels;
use model::{
    cluster::{
        Cluster, Health, Observed,
        change::{Target, is_unfinished},
    },
    cluster::{own_labels, protection},
    command::HealthReport,
    nodegroup::NodeGroup,
};
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use super::{details::ClusterDetails, driver};
use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::{Fields, Given, Object, Value, scalar},
        page::{Key, Row},
        patch::{self, Rules},
        version::{self, Version},
    },
};

/// The longest name.
pub(super) const NAME_MAX: usize = 242;

/// The effect of a patch.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Change {
    /// The new size of the default worker group, if the patch sets it.
    pub(super) node_count: Option<u32>,
    pub(super) health: Option<HealthReport>,
    /// Whether a failed resize is rolled back.
    pub(super) rollback: bool,
    /// The new flavors, labels or number of masters, if the patch starts a change.
    pub(super) target: Option<Target>,
    /// Set if the label for deletion protection is the only setting that differs.
    pub(super) protection: Option<Protection>,
}

/// The new value of the label for deletion protection; `None` removes it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Protection(pub(super) Option<String>);

/// Returns the label for deletion protection, if `edited` differs in no other.
fn protection(details: &ClusterDetails, edited: &Labels) -> Option<Protection> {
    let mut before = details.cluster.wanted.shown_labels().into_owned();
    let mut after = edited.clone();
    let old = before.remove(protection::LABEL);
    let new = after.remove(protection::LABEL);
    (old != new && before == after).then_some(Protection(new))
}

/// The largest node count that the API accepts.
pub const NODES_MAX: u32 = 100_000;

/// The size limit of `health_status_reason`: a few words for each of thousands of nodes.
const REASON_BYTES: usize = 1 << 18;

/// The longest create timeout, in minutes.
pub(super) const MINUTES_MAX: u32 = 1_000_000;

/// Reads a cluster name: a letter, then letters, digits, `_`, `.` and `-`. Empty if absent.
pub(crate) fn name(fields: &mut Fields) -> String {
    let name = fields.text_within("name", 1, NAME_MAX).or(String::new());
    let valid = name.chars().enumerate().all(|(at, char)| match at {
        0 => char.is_ascii_alphabetic(),
        _ => char.is_ascii_alphanumeric() || "_.-".contains(char),
    });
    if !valid {
        fields.add_error(
            "name must begin with a letter and contain only letters, digits, underscores, dots and hyphens",
        );
    }
    name
}

/// Reads `master_count`, which must be odd.
pub(super) fn master_count(fields: &mut Fields) -> u32 {
    let count = fields.integer("master_count", 1, NODES_MAX).or(model::defaults::MASTER_COUNT);
    if count.is_multiple_of(2) {
        fields.add_error("master_count must be odd");
    }
    count
}

/// Reads `node_count`. Zero needs API version 1.10.
pub(super) fn node_count(fields: &mut Fields, version: Version) -> Given<u32> {
    let given = fields.integer("node_count", 0, NODES_MAX);
    if given == Given::Set(0) && version < version::ZERO_NODES {
        let needed = version::ZERO_NODES;
        fields.add_error(format!(
            "a node_count of 0 needs API version {needed}; send the header OpenStack-API-Version: \
             container-infra {needed}"
        ));
    }
    given
}

/// How an object's labels differ from those that it inherits.
#[derive(Serialize, JsonSchema)]
#[schemars(description = "")]
pub(crate) struct LabelDifferences {
    labels_overridden: BTreeMap<String, String>,
    labels_added: BTreeMap<String, String>,
    labels_skipped: BTreeMap<String, String>,
}

impl LabelDifferences {
    pub(crate) fn new(parent: &BTreeMap<String, String>, own: &BTreeMap<String, String>) -> Self {
        let select = |labels: &BTreeMap<String, String>, includes: &dyn Fn(&String, &String) -> bool| {
            let selected = labels.iter().filter(|(key, value)| includes(key, value));
            selected.map(|(key, value)| (key.clone(), value.clone())).collect()
        };
        Self {
            labels_overridden: select(parent, &|key, value| own.get(key).is_some_and(|own| own != value)),
            labels_added: select(own, &|key, _| !parent.contains_key(key)),
            labels_skipped: select(parent, &|key, _| !own.contains_key(key)),
        }
    }

    /// A group that inherits keeps the labels that its cluster had at its creation. Later changes of the
    /// cluster's are no differences that the group's user has asked for, though Terraform would take them so.
    pub(crate) fn of_group(parent: &BTreeMap<String, String>, group: &NodeGroup) -> Self {
        match &group.own_labels {
            Some(own) if own.inherits => Self::new(parent, &own.over(parent)),
            _ => Self::new(parent, &group.shown_labels()),
        }
    }
}

/// Returns the last observation of a cluster, or an empty one.
pub(super) fn observed(cluster: &Cluster) -> &Observed {
    static EMPTY: LazyLock<Observed> = LazyLock::new(Observed::default);
    cluster.observed.as_ref().unwrap_or_else(|| &EMPTY)
}

/// Returns the API's name for a health status.
pub(super) fn health_word(health: i32) -> &'static str {
    Health::try_from(health).unwrap_or(Health::Unknown).word()
}

/// Reads `health_status`.
pub(super) fn health(fields: &mut Fields) -> Option<Health> {
    match fields.choice("health_status", &["HEALTHY", "UNHEALTHY", "UNKNOWN"]).some()?.as_str() {
        "HEALTHY" => Some(Health::Healthy),
        "UNHEALTHY" => Some(Health::Unhealthy),
        _ => Some(Health::Unknown),
    }
}

/// Returns the mutable fields as a patch document.
pub(super) fn changeable(details: &ClusterDetails) -> Object {
    let observed = details.cluster.observed.as_ref();
    let health = observed.and_then(|observed| observed.health).map(health_word);
    let reasons = observed.iter().flat_map(|observed| &observed.health_reason);
    let reasons = reasons.map(|(key, value)| (key.clone(), Value::Text(value.clone()))).collect();
    vec![
        ("node_count".to_owned(), Value::Integer(details.workers().into())),
        ("health_status".to_owned(), Value::text(health)),
        ("health_status_reason".to_owned(), Value::Map(reasons)),
    ]
}

/// Reads a cluster patch. `fixed` holds the immutable fields under their API names.
pub(super) fn read_patch(
    call: &Call<'_>,
    details: &ClusterDetails,
    fixed: Object,
    rules: &Rules,
    read_count: impl Fn(&mut Fields) -> Given<u32>,
) -> Result<Change, Error> {
    if call.query.get("rollback").is_some() && call.version < version::ROLLBACK {
        return Err(Error::invalid("the query parameter rollback needs API version 1.3"));
    }
    let rollback = call.query.flag("rollback")?.unwrap_or(false);
    let mut named = Vec::new();
    let mut document = changeable(details);
    document.extend(fixed.iter().cloned());
    let in_place = rules.dictionaries.contains(&"labels")
        && IN_PLACE.iter().all(|name| fixed.iter().any(|(field, _)| field == name));
    let can_change = in_place && driver::maintains_clusters(call, &details.cluster.driver);
    // Nodes may have a label that a failed change has not stored.
    if can_change && is_unfinished(&details.cluster) {
        patch::allow_removals(&mut document, "labels", &call.body, rules);
    }
    let mut fields = patch::apply_noting(document, &call.body, rules, &mut named)?;
    let named = |name: &str| named.iter().any(|root| root == name);
    // The current count may be one that this microversion cannot request.
    let node_count = if named("node_count") {
        read_count(&mut fields)
    } else {
        fields.integer("node_count", 0, NODES_MAX)
    };
    let node_count = node_count.or(model::defaults::NODE_COUNT);
    let health = health(&mut fields);
    let reason = fields.dictionary_within("health_status_reason", REASON_BYTES).some();
    let labels = in_place.then(|| fields.dictionary("labels").or(Labels::new()));
    let mut protection = labels.as_ref().and_then(|labels| protection(details, labels));
    let mut target = match &labels {
        Some(labels) if can_change => read_target(&mut fields, details, labels, &named),
        _ => None,
    };
    // A change of other fields brings the label with it.
    if target.as_ref().is_some_and(|target| has_other_fields(target, details)) {
        protection = None;
    } else if protection.is_some() {
        target = None;
    }
    for (name, before) in fixed {
        let is_of_change = in_place && IN_PLACE.contains(&name.as_str());
        if can_change && is_of_change {
            continue;
        }
        let is_permitted = match &labels {
            Some(labels) if name == "labels" => {
                protection.is_some() || *labels == *details.cluster.wanted.shown_labels()
            }
            _ => same(&before, &fields.take(&name)),
        };
        if is_permitted {
            continue;
        }
        let message = if can_change {
            format!("{name} cannot be changed; only {}, node_count and the health can", IN_PLACE.join(", "))
        } else if is_of_change {
            let driver = &details.cluster.driver;
            format!(
                "{name} cannot be changed with driver {driver}; only node_count, the health and the label \
                 deletion_protection can"
            )
        } else {
            format!("{name} cannot be changed; only node_count, health_status and health_status_reason can")
        };
        fields.add_error(message);
    }
    fields.finish()?;
    let has_reason = named("health_status_reason");
    let report = HealthReport {
        health: if named("health_status") { health.map(i32::from) } else { None },
        has_reason,
        reason: if has_reason { reason.unwrap_or_default() } else { BTreeMap::new() },
    };
    Ok(Change {
        node_count: named("node_count").then_some(node_count),
        health: (report.health.is_some() || report.has_reason).then_some(report),
        rollback,
        target,
        protection,
    })
}

/// The fields that a [change](model::cluster::change) sets.
const IN_PLACE: [&str; 4] = ["flavor_id", "master_flavor_id", "labels", "master_count"];

/// Returns the target of a patch, if it differs. After a failure, naming a field with its stored value undoes
/// the failed change.
fn read_target(
    fields: &mut Fields,
    details: &ClusterDetails,
    labels: &Labels,
    named: &impl Fn(&str) -> bool,
) -> Option<Target> {
    let current = Target::of(&details.cluster, &details.groups);
    let mut target = current.clone();
    target.spec.flavor_id = fields.optional_text("flavor_id");
    target.spec.master_flavor_id = fields.optional_text("master_flavor_id");
    own_labels::edit(&mut target.spec.labels, &mut target.spec.own_labels, labels);
    target.master_count = master_count(fields);
    let undoes = is_unfinished(&details.cluster) && IN_PLACE.into_iter().any(named);
    (target != current || undoes).then_some(target)
}

/// Whether a target differs from its cluster in more than the labels.
pub(super) fn has_other_fields(target: &Target, details: &ClusterDetails) -> bool {
    let wanted = &details.cluster.wanted;
    target.spec.flavor_id != wanted.flavor_id
        || target.spec.master_flavor_id != wanted.master_flavor_id
        || target.master_count != details.counts.masters
}

/// Whether a patched value equals the old one after type coercion.
fn same(before: &Value, after: &Given<Value>) -> bool {
    match (before, after) {
        (Value::Null, Given::Absent | Given::Null) => true,
        (Value::Integer(before), Given::Set(after)) => scalar::integer(after) == Some(*before),
        (Value::Bool(before), Given::Set(after)) => scalar::boolean(after) == Some(*before),
        (before, Given::Set(after)) => before == after,
        (Value::Map(entries), Given::Absent | Given::Null) => entries.is_empty(),
        _ => false,
    }
}

impl Row for Cluster {
    fn serial(&self) -> u64 {
        self.serial
    }
    fn uuid(&self) -> Uuid {
        self.id.uuid()
    }
    fn column(&self, name: &str) -> Option<Key> {
        let wanted = &self.wanted;
        let text = |text: &Option<String>| Key::from(text.as_deref());
        let seen = |part: fn(&Observed) -> Option<&str>| Key::from(self.observed.as_ref().and_then(part));
        Some(match name {
            "uuid" => Key::Text(self.id.to_string()),
            "name" => Key::from(wanted.name.as_str()),
            "status" => Key::from(self.status().word()),
            "status_reason" => text(&self.status_reason),
            "cluster_template_id" => Key::Text(self.template_id.to_string()),
            "keypair" => text(&wanted.keypair),
            "flavor_id" => text(&wanted.flavor_id),
            "master_flavor_id" => text(&wanted.master_flavor_id),
            "docker_volume_size" => Key::from(wanted.docker_volume_size.map(u64::from)),
            "create_timeout" => Key::from(wanted.create_timeout.map(u64::from)),
            "discovery_url" => text(&wanted.discovery_url),
            "fixed_network" => text(&wanted.fixed_network),
            "fixed_subnet" => text(&wanted.fixed_subnet),
            "floating_ip_enabled" => Key::from(wanted.floating_ip_enabled),
            "master_lb_enabled" => Key::from(wanted.master_lb_enabled),
            "labels" => {
                Key::Text(wanted.labels.iter().map(|(key, value)| format!("{key}={value},")).collect())
            }
            "stack_id" => seen(driver::backend_id),
            "api_address" => seen(|seen| seen.api_address.as_deref()),
            "coe_version" => seen(|seen| seen.coe_version.as_deref()),
            "container_version" => seen(|seen| seen.container_version.as_deref()),
            "health_status" => {
                Key::from(self.observed.as_ref().and_then(|seen| seen.health).map(health_word))
            }
            "project_id" => Key::from(self.project_id.as_str()),
            "user_id" => Key::from(self.user_id.as_str()),
            "created_at" => Key::Number(self.created_ms),
            "updated_at" => Key::from(self.updated_ms),
            _ => return None,
        })
    }
}
