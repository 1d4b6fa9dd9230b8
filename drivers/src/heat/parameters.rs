//! What a stack is told of its cluster: the parameters of our template.
//!
//! The defaults of the template stand in for what nobody said. A size is told at every change, an image only when a group of machines is made: later
//! images are the matter of upgrades, which go machine by machine.
//!
//! A stack keeps the template that it was made from until it needs another one, which is then that of today. So whatever changes in the templates must
//! leave machines that are there in service.

use std::collections::{BTreeMap, BTreeSet};

use certificates::PrivateKey;
use model::{cluster::ClusterWish, defaults, nodegroup::NodeGroup, safe::Purpose};
use serde_json::{Map, Value, json};

use crate::{
    error::Error,
    heat::{
        coe::Coe,
        marks,
        part::{self, Part},
        rotation::PHASE,
        settings::Settings,
        stack::Stack,
        trust,
    },
    spec::ClusterSpec,
};

/// Servers that go.
pub(super) const REMOVED: &str = "minions_to_remove";
/// Gigabytes of the volume of each machine that came with the cluster.
pub(super) const VOLUME: &str = "docker_volume_size";
/// The engine whose machines have labels and taints.
const MARKED: &str = "kubernetes";

/// What templates call machines without a hypervisor.
const METAL: &str = "bm";
/// From where an engine may be reached that knows its clients by their certificates.
const ANYWHERE: &str = "0.0.0.0/0";
/// The longest time that Heat waits for a sign of a machine, seconds.
const LONGEST_BOOT: u64 = 43_200;

/// The groups of machines that are to be, each with its node group. The first two are there whoever says nothing of them; what leaves is not.
fn groups(spec: &ClusterSpec) -> BTreeMap<Part, Option<&NodeGroup>> {
    let own = spec.groups.iter().filter(|group| !group.leaves()).map(|group| (Part::of(group), Some(group)));
    [(Part::Masters, None), (Part::Minions, None)].into_iter().chain(own).collect()
}

/// What a group is told at every change: its size, masters being never fewer than one, and the marks of machines to come.
fn present(spec: &ClusterSpec, part: Part, group: Option<&NodeGroup>) -> Result<Map<String, Value>, Error> {
    let wanted = group.map_or(1, |group| group.node_count);
    let mut present = Map::from_iter([(part.count(), json!(if part == Part::Masters { wanted.max(1) } else { wanted }))]);
    if let Some(group) = group.filter(|_| spec.coe == MARKED && part != Part::Masters) {
        present.insert(part.its("labels"), marks::labels(group)?.into());
        present.insert(part.its("taints"), marks::taints(group)?.into());
    }
    Ok(present)
}

/// What it is told once, when it is made. Flavor and volume of the first two are the cluster's.
fn first(spec: &ClusterSpec, part: Part, group: Option<&NodeGroup>) -> Result<Map<String, Value>, Error> {
    let image = group.and_then(|group| group.image_id.clone()).unwrap_or_else(|| spec.template.image_id.clone());
    let mut first = Map::from_iter([(part.its("image"), image.into())]);
    if let (Part::Further(_), Some(group)) = (part, group) {
        first.insert(part.its("volume_size"), volume(spec, group.docker_volume_size)?.into());
        let kind = group.labels.get("docker_volume_type").map(|kind| (part.its("volume_type"), kind.clone().into()));
        let flavor = group.flavor_id.as_ref().or(spec.wish.flavor_id.as_ref()).map(|flavor| (part.its("flavor"), flavor.clone().into()));
        first.extend(kind.into_iter().chain(flavor));
    }
    Ok(first)
}

/// Gigabytes of the volume that each machine gets; the cluster's where nothing else was said.
pub(super) fn volume(spec: &ClusterSpec, own: Option<u32>) -> Result<u32, Error> {
    let size = own.or(spec.wish.docker_volume_size).unwrap_or(0);
    if spec.template.server_type == METAL && size > 0 {
        return Err(Error::Refused("a machine without a hypervisor gets no volume: leave docker_volume_size out".to_owned()));
    }
    Ok(size)
}

/// The change that leads a stack to the node groups as they are to be: those that it does not have are made, those that leave go.
pub(super) fn led(spec: &ClusterSpec, stack: &Stack) -> Result<Map<String, Value>, Error> {
    let (there, groups) = (Part::all(stack), groups(spec));
    let mut wanted = Map::new();
    for (part, group) in &groups {
        wanted.extend(present(spec, *part, *group)?);
        if !there.contains(part) {
            wanted.extend(first(spec, *part, *group)?);
        }
    }
    change(&spec.coe, stack, &groups.into_keys().collect(), missing(stack, wanted))
}

/// What a request says that changes a stack into one with these groups and these parameters; nothing, if it is one. The template goes with it where it
/// is another one, or where that of the stack is of a time when it had fewer parameters: Heat would pass over those that it does not know.
pub(super) fn change(
    coe: &str,
    stack: &Stack,
    parts: &BTreeSet<Part>,
    mut parameters: Map<String, Value>,
) -> Result<Map<String, Value>, Error> {
    let mut change = Map::new();
    // A rotation is over: machines to come need not say that they have followed it.
    if stack.parameter(PHASE).is_some_and(|phase| !phase.is_empty()) {
        parameters.insert(PHASE.to_owned(), "".into());
    }
    if *parts != Part::all(stack) || parameters.keys().any(|name| stack.parameter(name).is_none()) {
        change.insert("template".to_owned(), part::template(parts).into());
        change.insert("files".to_owned(), json!(Coe::of(coe)?.files()));
    }
    if !(change.is_empty() && parameters.is_empty()) {
        change.insert("parameters".to_owned(), parameters.into());
    }
    Ok(change)
}

/// All of them, for a stack that is made; `secured`: what is said of its engine.
fn all(spec: &ClusterSpec, secured: Map<String, Value>) -> Result<Map<String, Value>, Error> {
    let mut all = secured;
    for (part, group) in groups(spec) {
        all.extend(present(spec, part, group)?);
        all.extend(first(spec, part, group)?);
    }
    let (wish, template) = (&spec.wish, &spec.template);
    // A machine that does not come up is told of before the whole stack is given up.
    let boot_timeout = (minutes(spec) * 60).saturating_sub(30).min(LONGEST_BOOT);
    all.extend([
        ("floating_ip_enabled".to_owned(), wish.floating_ip_enabled.into()),
        ("master_lb_enabled".to_owned(), wish.master_lb_enabled.into()),
        (VOLUME.to_owned(), volume(spec, None)?.into()),
        ("boot_timeout".to_owned(), boot_timeout.into()),
    ]);
    let label = |name: &str| label(wish, name).map(str::to_owned);
    let network_driver = || defaults::network_driver(&spec.coe).to_owned();
    let texts = [
        ("cluster_uuid", Some(spec.id.to_string())),
        ("coe", Some(spec.coe.clone())),
        ("server_type", Some(template.server_type.clone()).filter(|kind| !kind.is_empty())),
        ("master_flavor", wish.master_flavor_id.clone()),
        ("minion_flavor", wish.flavor_id.clone()),
        ("ssh_key_name", wish.keypair.clone()),
        ("external_network", Some(template.external_network_id.clone().unwrap_or_else(|| "public".to_owned()))),
        ("fixed_network", wish.fixed_network.clone()),
        ("fixed_subnet", wish.fixed_subnet.clone()),
        ("dns_nameserver", template.dns_nameserver.clone()),
        ("docker_volume_type", label("docker_volume_type")),
        ("network_driver", Some(template.network_driver.clone().unwrap_or_else(network_driver))),
        ("flannel_network_cidr", label("flannel_network_cidr")),
        ("fixed_network_cidr", label("fixed_subnet_cidr")),
        (
            "master_lb_floating_ip",
            label("master_lb_floating_ip_enabled").and_then(|text| defaults::boolean(&text)).map(|on| on.to_string()),
        ),
        ("discovery_url", wish.discovery_url.clone()),
        ("http_proxy", template.http_proxy.clone()),
        ("https_proxy", template.https_proxy.clone()),
        ("no_proxy", template.no_proxy.clone()),
    ];
    all.extend(texts.into_iter().filter_map(|(name, text)| Some((name.to_owned(), text?.into()))));
    all.extend(trust::parameters(spec.trust.as_ref()));
    Ok(all)
}

/// The body of the request that makes a stack. `public_key`: that of its user's key pair, where it can be had.
pub(super) async fn creation(
    name: &str,
    tags: &str,
    spec: &ClusterSpec,
    public_key: Option<String>,
    settings: &Settings,
) -> Result<Value, Error> {
    let coe = Coe::of(&spec.coe)?;
    sound(spec, coe)?;
    let mut parameters = all(spec, secured(spec, coe, settings).await?)?;
    parameters.extend(public_key.map(|key| ("ssh_public_key".to_owned(), key.into())));
    Ok(json!({
        "stack_name": name,
        "template": part::template(&groups(spec).into_keys().collect()),
        "files": coe.files(),
        "parameters": parameters,
        "tags": tags,
        // What failed stays as it is, to be looked at and to be led on from.
        "disable_rollback": true,
        "timeout_mins": minutes(spec),
    }))
}

/// Where the engine answers, who gets there, and with what machines make their certificates.
async fn secured(spec: &ClusterSpec, coe: &Coe, settings: &Settings) -> Result<Map<String, Value>, Error> {
    let api = coe.api(&spec.template)?;
    let mut all = Map::from_iter([
        ("api_scheme".to_owned(), json!(api.scheme)),
        ("api_port".to_owned(), json!(api.port)),
        ("api_cidr".to_owned(), json!(if api.secured { ANYWHERE } else { settings.api_cidr.as_str() })),
    ]);
    if api.secured {
        let authority = spec.authorities.open(Purpose::Cluster).await?;
        all.insert("ca_certificate".to_owned(), json!(authority.certificate_pem()));
        all.insert("ca_key".to_owned(), json!(authority.key().pem()));
    }
    if spec.coe == "kubernetes" {
        let key = PrivateKey::generate().map_err(|error| Error::Broken(error.to_string()))?;
        all.insert("accounts_key".to_owned(), json!(key.pem()));
    }
    if let Some(authorities) = &settings.authorities {
        all.insert("openstack_ca".to_owned(), json!(String::from_utf8_lossy(authorities)));
    }
    Ok(all)
}

/// A label's value; an empty one counts as not set, because forms send those.
pub(super) fn label<'a>(wish: &'a ClusterWish, name: &str) -> Option<&'a str> {
    wish.labels.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
}

/// Runs the checks of [`creation`] that need no cloud.
pub(super) fn check(spec: &ClusterSpec) -> Result<(), Error> {
    let coe = Coe::of(&spec.coe)?;
    coe.api(&spec.template)?;
    volume(spec, None)?;
    sound(spec, coe)
}

/// Refuses what no stack can be.
fn sound(spec: &ClusterSpec, coe: &Coe) -> Result<(), Error> {
    let wish = &spec.wish;
    let refused = |words: String| Err(Error::Refused(words));
    if wish.master_lb_enabled && !coe.together {
        return refused(format!(
            "a cluster of the coe {} has one master and no load balancer before it: leave master_lb_enabled out",
            spec.coe
        ));
    }
    if wish.master_lb_enabled && wish.fixed_network.is_some() && wish.fixed_subnet.is_none() {
        return refused("a load balancer in a network of yours needs one of its subnets: name the fixed_subnet".to_owned());
    }
    Ok(())
}

/// How long Heat may be at it: as long as the operation.
fn minutes(spec: &ClusterSpec) -> u64 {
    const LONGEST: u64 = model::operation::LONGEST_MS / 60_000;
    match u64::from(spec.wish.create_timeout.unwrap_or(defaults::CREATE_TIMEOUT_MIN)) {
        0 => LONGEST,
        minutes => minutes.min(LONGEST),
    }
}

/// Those of `wanted` that a stack does not have yet.
pub(super) fn missing(stack: &Stack, wanted: Map<String, Value>) -> Map<String, Value> {
    let differs = |(name, value): &(String, Value)| {
        let present = stack.parameter(name);
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        present.as_deref() != Some(text.as_str())
    };
    wanted.into_iter().filter(differs).collect()
}
