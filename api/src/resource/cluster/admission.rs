//! Rejects requests that are known to fail, and lists the settings that the cluster's driver would ignore.
//!
//! Every label and field of Magnum is honoured, refused here, or named in a warning that becomes an event of
//! the cluster.

use std::net::Ipv4Addr;

use labels::{Kind, Labels};
use model::{
    Class, View,
    cluster::{Cluster, ClusterSpec},
    defaults,
    driver::{Setting, Subject},
    network::{self, ClusterRanges},
    nodegroup::{self, NodeGroup},
    snapshot,
    template::{self, TemplateSpec},
    version::Gate,
};

use super::{change::MAX_MASTERS, container_network, driver, hibernation, nominal};
use crate::{
    error::Error,
    lookup::Candidate,
    rest::{
        call::Call,
        decode::{ValidationErrors, fields::shortened},
    },
};

/// The text of a warning event.
pub(crate) type Warning = Option<String>;

/// The most labels of one request that are compared with all known names.
const SPELLCHECKED: usize = 200;

/// Joins the warnings of one request.
pub(crate) fn joined(warnings: impl IntoIterator<Item = String>) -> Warning {
    warnings.into_iter().reduce(|all, next| format!("{all}; {next}"))
}

/// A near miss may still be the user's own label, so it is not refused.
fn near_misses(labels: &Labels) -> impl Iterator<Item = String> {
    let describe = |name: &String| {
        labels::near_miss(name).map(|known| format!("label {name:?} is unknown (did you mean {known}?)"))
    };
    labels.keys().take(SPELLCHECKED).filter_map(describe).take(10)
}

/// Warns of misspelt and invalid labels that a template gains. Its clusters may replace them, or get a driver
/// that ignores them.
pub(crate) fn advise_on_template(call: &Call<'_>, template: &TemplateSpec, old: &Labels) {
    let changed = changed(old, &template.labels);
    let invalid = changed.keys().filter_map(|name| labels::find(name)?.text(&changed).err());
    for warning in near_misses(&changed).chain(invalid.map(|invalid| invalid.to_string())) {
        call.warn(&format!("template {}: {warning}", shortened(&template.name)));
    }
}

/// Checks the labels that must be valid with every driver.
///
/// # Errors
/// 400 with every invalid label.
pub(crate) fn validate_labels(labels: &Labels) -> Result<(), Error> {
    let mut errors = ValidationErrors::default();
    for label in labels::ALL.iter().filter(|label| label.is_always_checked) {
        let Some(trimmed) = label.given(labels) else { continue };
        // Apply reads some numbers without trimming them.
        let value = if label.kind == Kind::Count { labels[label.name].as_str() } else { trimmed };
        if !label.kind.accepts(value) {
            errors.add(format!("{}, not {:?}", label.invalid(label.kind), shortened(value)));
        }
    }
    errors.finish()
}

/// Checks a new cluster.
///
/// # Errors
/// 400 if it cannot be created.
pub(super) fn create(
    call: &Call<'_>,
    driver: &str,
    subject: Subject<'_>,
    masters: u32,
    workers: u32,
) -> Result<Warning, Error> {
    let Subject { cluster, template } = subject;
    if masters > 1 && !cluster.master_lb_enabled {
        return Err(Error::invalid("more than one master needs master_lb_enabled"));
    }
    volume_size(template, cluster.docker_volume_size)?;
    group_size(call, driver, &template.coe, masters.max(workers))?;
    let mut ignored = ignored_labels(call, driver, subject, &cluster.labels, Setting::Label)?;
    if let Ok(min) = labels::MIN_NODE_COUNT.number(&cluster.labels)
        && min > workers
    {
        return Err(Error::invalid(format!(
            "node_count is {workers}, but the label min_node_count requires at least {min}"
        )));
    }
    driver::check(call, driver, |driver| driver.check_create(subject, masters))?;
    container_network::check(call, driver, subject, None)?;
    snapshot_schedule(call, driver, &cluster.labels)?;
    hibernation::check_schedule(call, driver, subject, masters)?;
    hibernation::announce_first_sleep(call, driver, subject);
    if let Some(ranges) = ranges(call, driver, subject) {
        ranges.check_capacity(masters.saturating_add(workers)).map_err(Error::invalid)?;
        driver::check(call, driver, |driver| match driver.own_subnet(subject) {
            Some(subnet) => ranges.check_subnet(subnet),
            None => Ok(()),
        })?;
    }
    ignored.extend(idle_labels(call, driver, subject));
    for field in cluster_fields(subject) {
        if ignores(call, driver, subject, Setting::Field(field)) {
            ignored.push(format!("field {field}"));
        }
    }
    let has_bound = max_node_count(call, driver, subject, workers)?.is_some();
    let warnings = [
        warning(driver, &ignored, &cluster.labels),
        not_upgradable(call, driver, subject, masters),
        too_many_masters(masters),
        idle_autoscaler(call, driver, subject, has_bound),
    ];
    Ok(joined(warnings.into_iter().flatten()))
}

/// Warns that a new cluster's deletion protection has no effect yet.
pub(super) fn idle_protection(view: &dyn View, cluster: &ClusterSpec) -> Result<Warning, Error> {
    let is_idle = model::cluster::protection::is_requested(cluster)
        && !Gate::DeletionProtection.is_open(model::meta::cluster_version(view)?);
    let warning = "deletion_protection has no effect until the operator has run `jeroboam upgrade finalize`";
    Ok(is_idle.then(|| warning.to_owned()))
}

/// Released programs create such clusters, so they are not refused.
fn too_many_masters(masters: u32) -> Warning {
    if masters <= MAX_MASTERS {
        return None;
    }
    Some(format!(
        "more than {MAX_MASTERS} masters only slow etcd down, and their number can later change only to \
         {MAX_MASTERS} or fewer"
    ))
}

/// # Errors
/// 409 unless the operator has configured a store.
pub(crate) fn require_snapshot_store(call: &Call<'_>) -> Result<(), Error> {
    let reason =
        "this cloud has no store for snapshots; an operator must set drivers.openstack.snapshot_store";
    if call.app.settings.snapshots { Ok(()) } else { Err(Error::class(Class::Conflict, reason)) }
}

/// A schedule that takes no snapshots would be worse than none.
fn snapshot_schedule(call: &Call<'_>, driver: &str, labels: &Labels) -> Result<(), Error> {
    let is_requested = labels::requested(labels).any(|(name, _)| name == snapshot::INTERVAL);
    if is_requested && driver::maintains_clusters(call, driver) {
        require_snapshot_store(call)
    } else {
        Ok(())
    }
}

/// Checks the new labels of a cluster, or of its node group `group`.
///
/// # Errors
/// 400 if one is invalid.
pub(super) fn relabel(
    call: &Call<'_>,
    driver: &str,
    subject: Subject<'_>,
    group: Option<&str>,
    old: &Labels,
    new: &Labels,
) -> Result<Warning, Error> {
    let changed = changed(old, new);
    snapshot_schedule(call, driver, &changed)?;
    let setting = if group.is_some() { Setting::Group } else { Setting::Label };
    let ignored = ignored_labels(call, driver, subject, &changed, setting)?;
    let warning = warning(driver, &ignored, &changed);
    match group {
        Some(name) => Ok(warning.map(|warning| format!("node group {name}: {warning}"))),
        None => Ok(warning),
    }
}

/// Warns of a cluster that looks durable, because it has a load balancer or boot volumes, but whose state no
/// upgrade could keep.
fn not_upgradable(call: &Call<'_>, driver: &str, subject: Subject<'_>, masters: u32) -> Warning {
    let boot_volume = labels::BOOT_VOLUME_SIZE.given(&subject.cluster.labels).is_some_and(|size| size != "0");
    let looks_durable = boot_volume || subject.cluster.master_lb_enabled;
    let driver = driver::capabilities(call, driver)?;
    if !driver.creates_servers() || !looks_durable || driver.check_upgrade(subject, masters).is_ok() {
        return None;
    }
    let warning = "this cluster cannot be upgraded later: that needs docker_volume_size or, for Kubernetes, \
                   three masters or the label etcd_volume_size";
    Some(warning.to_owned())
}

/// Checks the address range of a new cluster's `fixed_subnet`.
///
/// # Errors
/// 400 if its nodes could not use it.
pub(super) fn fixed_subnet(
    call: &Call<'_>,
    driver: &str,
    subject: Subject<'_>,
    range: &str,
) -> Result<(), Error> {
    let Some(declared) = driver::capabilities(call, driver) else { return Ok(()) };
    if !declared.honours(subject, Setting::Field("fixed_subnet")) {
        return Ok(());
    }
    let subnet = network::parse(range)
        .ok_or_else(|| Error::invalid(format!("fixed_subnet must be an IPv4 subnet, not {range}")))?;
    container_network::check(call, driver, subject, Some(subnet))?;
    let label = labels::API_SERVER_FIXED_IP;
    if let Some(text) = label.given(&subject.cluster.labels)
        && declared.honours(subject, Setting::Label(label.name))
        && let Ok(chosen) = text.parse::<Ipv4Addr>()
        && (chosen <= subnet.network() || chosen >= subnet.broadcast())
    {
        let reason = label.invalid(format_args!("a host's address in fixed_subnet, {subnet}")).to_string();
        return Err(Error::invalid(reason));
    }
    if let Some(ranges) = declared.ranges(subject) {
        ranges.check_subnet(subnet).map_err(Error::invalid)?;
    }
    Ok(())
}

/// Describes a cluster with the settings of `subject` for the lookups.
pub(crate) fn candidate<'a>(call: &Call<'_>, cluster: &'a Cluster, subject: Subject<'a>) -> Candidate<'a> {
    let Cluster { driver, project_id, resolved, .. } = cluster;
    Candidate {
        driver,
        project: project_id,
        subject,
        ids: resolved.as_deref(),
        ranges: ranges(call, driver, subject),
    }
}

fn ranges(call: &Call<'_>, driver: &str, subject: Subject<'_>) -> Option<ClusterRanges> {
    driver::capabilities(call, driver)?.ranges(subject)
}

/// Checks that the pod range of a cluster has room when a group of `from` nodes gets `to`, on every route
/// that adds nodes.
///
/// # Errors
/// 400 if a new node would get no addresses for its pods.
pub(crate) fn growth(
    call: &Call<'_>,
    view: &dyn View,
    cluster: &Cluster,
    from: u32,
    to: u32,
) -> Result<(), Error> {
    if to <= from {
        return Ok(());
    }
    let template = template::query::by_id(view, cluster.template_id)?.unwrap_or_default();
    let Some(ranges) = ranges(call, &cluster.driver, cluster.in_effect(&template.spec).subject()) else {
        return Ok(());
    };
    let groups = nodegroup::query::of_cluster(view, cluster.id)?;
    let nodes = groups.iter().fold(to - from, |sum, group| sum.saturating_add(group.node_count));
    ranges.check_capacity(nodes).map_err(Error::invalid)
}

fn autoscales(call: &Call<'_>, driver: &str, subject: Subject<'_>) -> bool {
    let label = labels::AUTO_SCALING_ENABLED;
    label.is_on(&subject.cluster.labels) && !ignores(call, driver, subject, Setting::Label(label.name))
}

/// Warns of an autoscaler without a group to scale. That is no error, because such a group can be added
/// later.
pub(super) fn idle_autoscaler(
    call: &Call<'_>,
    driver: &str,
    subject: Subject<'_>,
    has_bound: bool,
) -> Warning {
    if has_bound || !autoscales(call, driver, subject) {
        return None;
    }
    let warning =
        "auto_scaling_enabled scales nothing until a node group with the role worker has a max_node_count";
    Some(warning.to_owned())
}

/// Returns the upper bound of a new cluster's `default-worker`. The autoscaler discovers only groups that
/// have one.
///
/// # Errors
/// 400 if the cluster starts with more workers.
pub(super) fn max_node_count(
    call: &Call<'_>,
    driver: &str,
    subject: Subject<'_>,
    workers: u32,
) -> Result<Option<u32>, Error> {
    let Ok(max) = labels::MAX_NODE_COUNT.number(&subject.cluster.labels) else { return Ok(None) };
    if max == 0 || !autoscales(call, driver, subject) {
        return Ok(None);
    }
    if max < workers {
        return Err(Error::invalid(format!(
            "node_count is {workers}, but the label max_node_count allows at most {max}"
        )));
    }
    Ok(Some(max))
}

/// Checks the replacement of a master. Apply checks the quorum.
///
/// # Errors
/// 400 if the driver cannot do it, and 409 below the cluster version that can.
pub(super) fn replace_master(
    call: &Call<'_>,
    cluster: &Cluster,
    template: &TemplateSpec,
    cluster_version: u32,
) -> Result<(), Error> {
    let in_effect = cluster.in_effect(template);
    driver::check(call, &cluster.driver, |driver| driver.check_master_replacement(in_effect.subject()))?;
    if !Gate::MasterReplacement.is_open(cluster_version) {
        return Err(Error::class(
            Class::Conflict,
            "masters cannot be replaced until the operator has run `jeroboam upgrade finalize`",
        ));
    }
    Ok(())
}

/// Checks the size of a node group, on every route that sets one.
///
/// # Errors
/// 400 above the driver's limit.
pub(crate) fn group_size(call: &Call<'_>, driver: &str, coe: &str, size: u32) -> Result<(), Error> {
    match driver::capabilities(call, driver).and_then(|driver| driver.max_group_size(coe)) {
        Some(max) if size > max => Err(Error::invalid(format!(
            "driver {driver} supports at most {max} nodes in a node group, not {size}"
        ))),
        _ => Ok(()),
    }
}

/// Checks a new node group.
///
/// # Errors
/// 400 if it cannot be created.
pub(crate) fn create_group(
    call: &Call<'_>,
    cluster: &Cluster,
    template: &TemplateSpec,
    group: &NodeGroup,
) -> Result<Warning, Error> {
    let driver = cluster.driver.as_str();
    let in_effect = cluster.in_effect(template);
    let subject = in_effect.subject();
    let effective_group = NodeGroup { labels: cluster.labels_in_effect(&group.labels), ..group.clone() };
    driver::check(call, driver, |driver| driver.check_new_group(subject, &effective_group))?;
    driver::check(call, driver, |driver| driver.check_node_labels(subject, group))?;
    volume_size(template, group.docker_volume_size)?;
    group_size(call, driver, &cluster.coe, group.node_count)?;
    if group.node_count > 0 {
        nominal::warn(call, cluster);
    }
    let own = changed(&cluster.wanted.labels, &group.labels);
    let mut ignored = ignored_labels(call, driver, subject, &own, Setting::Group)?;
    let fields = [
        ("flavor_id", group.flavor_id != cluster.wanted.flavor_id),
        ("image_id", group.image_id.as_ref() != Some(&template.image_id)),
        ("docker_volume_size", group.docker_volume_size.is_some()),
        ("node_labels", !group.node_labels.is_empty()),
        ("node_taints", !group.node_taints.is_empty()),
    ];
    for field in set(fields) {
        if ignores(call, driver, subject, Setting::Group(field)) {
            ignored.push(format!("field {field}"));
        }
    }
    Ok(warning(driver, &ignored, &own).map(|warning| format!("node group {}: {warning}", group.name)))
}

/// Checks a node group whose node labels or taints have changed.
///
/// # Errors
/// 400 if its nodes would reject them.
pub(crate) fn relabel_group(
    call: &Call<'_>,
    cluster: &Cluster,
    template: &TemplateSpec,
    group: &NodeGroup,
) -> Result<Warning, Error> {
    let driver = cluster.driver.as_str();
    let in_effect = cluster.in_effect(template);
    let subject = in_effect.subject();
    driver::check(call, driver, |driver| driver.check_node_labels(subject, group))?;
    let effect = if ignores(call, driver, subject, Setting::Group("node_labels")) {
        format!("have no effect with driver {driver}")
    } else {
        "apply to new nodes only".to_owned()
    };
    Ok(Some(format!("node group {}: node_labels and node_taints {effect}", group.name)))
}

/// Checks an upgrade from the template `from` to `to`; `masters` is the number of masters that it includes.
///
/// # Errors
/// 400 if it cannot succeed.
pub(super) fn upgrade(
    call: &Call<'_>,
    cluster: &Cluster,
    from: &TemplateSpec,
    to: &TemplateSpec,
    masters: u32,
) -> Result<Warning, Error> {
    let driver = cluster.driver.as_str();
    let in_effect = cluster.in_effect(from);
    let subject = in_effect.subject();
    driver::check(call, driver, |driver| driver.check_upgrade(subject, masters))?;
    let follows_labels = driver::maintains_clusters(call, driver) && from.coe == to.coe;
    let fixed = [
        ("driver", driver::named(to).is_some_and(|named| named != driver)),
        ("server_type", from.server_type != to.server_type),
        ("tls_disabled", from.tls_disabled != to.tls_disabled),
    ];
    if from.coe == to.coe
        && let Some(field) = set(fixed).next()
    {
        return Err(Error::invalid(format!(
            "cannot upgrade: the new template has a different {field}; create a new cluster instead"
        )));
    }
    let after = cluster.in_effect_after(from, to);
    if follows_labels {
        driver::check(call, driver, |driver| driver.check_template(subject, after.subject()))?;
    }
    // With other drivers, an upgrade changes only the image, the Kubernetes version and the healing policy.
    let changed = changed(&from.labels, &to.labels);
    validate_labels(&changed)?;
    snapshot_schedule(call, driver, &changed)?;
    // A template may bring a label together with the one that it needs.
    let subject = Subject { template: from, ..after.subject() };
    let mut ignored = Vec::new();
    for (name, value) in labels::requested(&changed) {
        let is_followed = follows_labels || name == "kube_tag";
        let applies = name == "auto_healing_enabled"
            || (is_followed && !ignores(call, driver, subject, Setting::Label(name)));
        if !applies {
            let entry = ignored_label(name, value, "in an upgrade")?;
            ignored.push(if is_followed { with_condition(entry, driver, subject, name) } else { entry });
        }
    }
    let fields = set(template_fields(from, to)).chain(set(inherited_fields(from, to)));
    let (proxies, fields): (Vec<_>, Vec<_>) =
        fields.partition(|field| follows_labels && field.ends_with("_proxy"));
    ignored.extend(fields.iter().map(|field| format!("field {field}")));

    let mut warnings = Vec::new();
    if !ignored.is_empty() {
        warnings.push(format!("no effect in an upgrade: {}", ignored.join(", ")));
    }
    let changes_settings = labels::requested(&changed).next().is_some() || !proxies.is_empty();
    if follows_labels && changes_settings && from.image_id == to.image_id {
        let warning = "both templates have the same image, so running nodes keep the settings that they \
                       have booted with";
        warnings.push(warning.to_owned());
    }
    warnings.extend(near_misses(&changed));
    Ok(joined(warnings))
}

fn volume_size(template: &TemplateSpec, size: Option<u32>) -> Result<(), Error> {
    if template.docker_storage_driver.as_deref() == Some("devicemapper") && size.is_some_and(|size| size < 3)
    {
        return Err(Error::invalid(
            "docker_volume_size must be at least 3 with the storage driver devicemapper",
        ));
    }
    Ok(())
}

/// Nothing is known about a driver without a declaration, so nothing is reported for it.
fn ignores(call: &Call<'_>, driver: &str, subject: Subject<'_>, setting: Setting<'_>) -> bool {
    driver::capabilities(call, driver).is_some_and(|driver| !driver.honours(subject, setting))
}

/// Validates `labels` and lists those that the driver ignores.
fn ignored_labels<'l>(
    call: &Call<'_>,
    driver: &str,
    subject: Subject<'_>,
    labels: &'l Labels,
    setting: fn(&'l str) -> Setting<'l>,
) -> Result<Vec<String>, Error> {
    validate_labels(labels)?;
    let is_declared = driver::capabilities(call, driver).is_some();
    let mut ignored = Vec::new();
    let protection = labels::DELETION_PROTECTION;
    if matches!(setting(protection.name), Setting::Group(_)) && protection.is_on(labels) {
        ignored.push(format!("label {} (only a whole cluster can be protected)", protection.name));
    }
    for (name, value) in labels::requested(labels) {
        // A driver without a declaration is not trusted with a security label.
        let is_doubtful = !is_declared && labels::restricts_access(name, value);
        if !is_doubtful && !ignores(call, driver, subject, setting(name)) {
            continue;
        }
        let is_dormant = labels::find(name).is_some_and(|label| label.is_dormant(subject.cluster));
        if is_dormant && driver::maintains_clusters(call, driver) {
            ignored
                .push(format!("label {name} (it is newer than this cluster; see docs/reference/labels.md)"));
        } else {
            let entry = ignored_label(name, value, &format!("with driver {driver}"))?;
            ignored.push(with_condition(entry, driver, subject, name));
        }
    }
    Ok(ignored)
}

/// Adds what a label lacks, if this driver would honour it otherwise.
fn with_condition(entry: String, driver: &str, subject: Subject<'_>, name: &str) -> String {
    match labels::unmet_condition(driver, subject, name) {
        Some(condition) => format!("{entry} (it applies only {})", condition.replace('`', "")),
        None => entry,
    }
}

/// Names the labels that lack the setting which they refine. They have no [condition](labels::Condition),
/// because node groups can add that setting, and because the digests of existing nodes include them.
fn idle_labels(call: &Call<'_>, driver: &str, subject: Subject<'_>) -> Vec<String> {
    let cluster = subject.cluster;
    let is_positive = |label: labels::Label| label.number(&cluster.labels).is_ok_and(|number| number > 0);
    let has_docker_volume = cluster.docker_volume_size.is_some_and(|size| size > 0);
    // Horizon always sends false, which is harmless unless the masters have floating IPs themselves.
    let is_misleading =
        labels::MASTER_LB_FLOATING_IP_ENABLED.is_on(&cluster.labels) != cluster.floating_ip_enabled;
    let refinements = [
        (labels::BOOT_VOLUME_TYPE, "boot_volume_size", is_positive(labels::BOOT_VOLUME_SIZE)),
        (labels::ETCD_VOLUME_TYPE, "etcd_volume_size", is_positive(labels::ETCD_VOLUME_SIZE)),
        (labels::DOCKER_VOLUME_TYPE, "docker_volume_size", has_docker_volume),
        (
            labels::ETCD_SNAPSHOT_RETENTION,
            "etcd_snapshot_interval",
            is_positive(labels::ETCD_SNAPSHOT_INTERVAL),
        ),
        (
            labels::MASTER_LB_FLOATING_IP_ENABLED,
            "master_lb_enabled; floating_ip_enabled decides whether the API is public",
            cluster.master_lb_enabled || !is_misleading,
        ),
    ];
    let mut idle = Vec::new();
    for (label, refined, is_there) in refinements {
        let is_given = label.given(&cluster.labels).is_some();
        if is_given && !is_there && !ignores(call, driver, subject, Setting::Label(label.name)) {
            idle.push(format!("label {} (it applies only with {refined})", label.name));
        }
    }
    idle
}

fn ignored_label(name: &str, value: &str, context: &str) -> Result<String, Error> {
    if labels::restricts_access(name, value) {
        return Err(Error::invalid(format!(
            "the security label {name} is not supported {context}; remove it from the request or the \
             template, and restrict access by other means"
        )));
    }
    Ok(match (name, value) {
        ("auto_healing_controller", "magnum-auto-healer") => {
            format!("label {name} (no agent is installed; auto_healing_enabled alone decides)")
        }
        ("api_server_lb_flavor", _) => format!("label {name} (use master_lb_flavor)"),
        ("availability_zone", _) => format!("label {name} (it selects only the owning member's zone)"),
        _ => format!("label {name}"),
    })
}

fn warning(driver: &str, ignored: &[String], labels: &Labels) -> Warning {
    let mut warnings = Vec::new();
    if !ignored.is_empty() {
        warnings.push(format!("no effect with driver {driver}: {}", ignored.join(", ")));
    }
    warnings.extend(near_misses(labels));
    joined(warnings)
}

/// The entries of `new` that `old` lacks or has with another value.
pub(super) fn changed(old: &Labels, new: &Labels) -> Labels {
    new.iter()
        .filter(|(name, value)| old.get(*name) != Some(value))
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect()
}

fn set<const N: usize>(fields: [(&'static str, bool); N]) -> impl Iterator<Item = &'static str> {
    fields.into_iter().filter(|(_, set)| *set).map(|(field, _)| field)
}

/// The optional fields of a cluster and its template that differ from their defaults.
fn cluster_fields(Subject { cluster, template }: Subject<'_>) -> Vec<&'static str> {
    let ClusterSpec {
        keypair, flavor_id, master_flavor_id, discovery_url, fixed_network, fixed_subnet, ..
    } = cluster;
    let fields = [
        ("keypair", keypair.is_some()),
        ("flavor_id", flavor_id.is_some()),
        ("master_flavor_id", master_flavor_id.is_some()),
        ("discovery_url", discovery_url.is_some()),
        ("fixed_network", fixed_network.is_some()),
        ("fixed_subnet", fixed_subnet.is_some()),
        ("docker_volume_size", cluster.docker_volume_size.is_some()),
        ("master_lb_enabled", cluster.master_lb_enabled),
    ];
    let default = TemplateSpec {
        server_type: defaults::SERVER_TYPE.to_owned(),
        network_driver: Some(defaults::network_driver(&template.coe).to_owned()),
        // The client sends this by default, and container runtimes use it by default.
        docker_storage_driver: template.docker_storage_driver.clone().filter(|name| name == "overlay2"),
        ..TemplateSpec::default()
    };
    set(fields).chain(set(template_fields(&default, template))).collect()
}

/// For each field that only templates have, whether it differs.
fn template_fields(old: &TemplateSpec, new: &TemplateSpec) -> [(&'static str, bool); 13] {
    [
        ("server_type", old.server_type != new.server_type),
        ("network_driver", old.network_driver != new.network_driver),
        ("volume_driver", old.volume_driver != new.volume_driver),
        ("external_network_id", old.external_network_id != new.external_network_id),
        ("dns_nameserver", old.dns_nameserver != new.dns_nameserver),
        ("apiserver_port", old.apiserver_port != new.apiserver_port),
        ("http_proxy", old.http_proxy != new.http_proxy),
        ("https_proxy", old.https_proxy != new.https_proxy),
        ("no_proxy", old.no_proxy != new.no_proxy),
        ("registry_enabled", old.registry_enabled != new.registry_enabled),
        ("insecure_registry", old.insecure_registry != new.insecure_registry),
        ("docker_storage_driver", old.docker_storage_driver != new.docker_storage_driver),
        ("ssh_authorized_key", old.ssh_authorized_key != new.ssh_authorized_key),
    ]
}

/// For each field that a cluster inherits from its template, whether it differs.
fn inherited_fields(old: &TemplateSpec, new: &TemplateSpec) -> [(&'static str, bool); 8] {
    [
        ("keypair_id", old.keypair_id != new.keypair_id),
        ("flavor_id", old.flavor_id != new.flavor_id),
        ("master_flavor_id", old.master_flavor_id != new.master_flavor_id),
        ("fixed_network", old.fixed_network != new.fixed_network),
        ("fixed_subnet", old.fixed_subnet != new.fixed_subnet),
        ("docker_volume_size", old.docker_volume_size != new.docker_volume_size),
        ("master_lb_enabled", old.master_lb_enabled != new.master_lb_enabled),
        ("floating_ip_enabled", old.floating_ip_enabled != new.floating_ip_enabled),
    ]
}
