//! The URLs that a trial's server tries, and their results in its console log.

use std::collections::BTreeMap;

use openstack_client::{Catalog, Interface, Target};

use crate::{definitions::resolve::DEFAULT_REGISTRY, records::config::Config};

const MARK: &str = "jeroboam-trial ";
/// The services that add-ons call.
const SERVICES: [Target; 5] =
    [Target::KEYSTONE, Target::NOVA, Target::NEUTRON, Target::CINDER, Target::OCTAVIA];

/// The reason for which a node needs a URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The join route.
    Members,
    /// The public endpoint of the service with this name.
    Cloud(&'static str),
    /// The registry of Kubernetes' images.
    Registry,
}

/// The cause of a failed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The name was not resolved.
    Dns,
    /// The server's certificate is not trusted, or is for another name.
    Certificate,
    /// The response is not the expected service's.
    Response,
    /// There was no connection, or no response in time.
    Connection,
}

/// The result of one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The purpose.
    pub purpose: Purpose,
    /// The URL.
    pub url: String,
    /// Whether a cluster of the template fails without it.
    pub is_required: bool,
    /// The cause and the message of a failure.
    pub failure: Option<(Cause, String)>,
}

impl Probe {
    pub(super) fn new(purpose: Purpose, url: &str, is_required: bool) -> Self {
        Self { purpose, url: url.to_owned(), is_required, failure: None }
    }

    fn name(&self) -> &'static str {
        match self.purpose {
            Purpose::Members => "members",
            Purpose::Cloud(name) => name,
            Purpose::Registry => "registry",
        }
    }
}

pub(super) fn of_cloud(catalog: &Catalog, region: Option<&str>, is_required: bool) -> Vec<Probe> {
    let mut probes = Vec::new();
    for service in SERVICES {
        if let Some(url) = catalog.endpoint(service.kinds, Interface::Public, region) {
            probes.push(Probe::new(Purpose::Cloud(service.name), url, is_required));
        }
    }
    probes
}

pub(super) fn of_registry(config: &Config) -> Probe {
    let mirror = config.options.registry.split('/').next().unwrap_or_default();
    let host = if mirror.is_empty() { DEFAULT_REGISTRY } else { mirror };
    // A registry with TLS responds to plain HTTP too, with an error.
    let scheme = if host == config.options.insecure_registry { "http" } else { "https" };
    Probe::new(Purpose::Registry, &format!("{scheme}://{host}/v2/"), true)
}

/// Returns the file `trial.urls`. The join client has its URL already.
pub(super) fn list(probes: &[Probe]) -> String {
    probes
        .iter()
        .filter(|probe| probe.purpose != Purpose::Members)
        .map(|probe| format!("{} {}\n", probe.name(), probe.url))
        .collect()
}

/// Returns the probes with their results, once the log has all.
pub(super) fn read(probes: &[Probe], console: &str) -> Option<Vec<Probe>> {
    let mut results = BTreeMap::new();
    for line in console.lines() {
        if let Some((_, report)) = line.split_once(MARK)
            && let Some((name, result)) = report.trim_end().split_once(' ')
        {
            results.insert(name, result);
        }
    }
    // kubeadm pulls nothing if the image has the control plane.
    let is_preloaded = results.get("images")?.parse::<u32>().is_ok_and(|count| count > 0);
    let mut probes = probes.to_vec();
    for probe in &mut probes {
        let result = results.get(probe.name())?;
        probe.failure = failure(result);
        if probe.purpose == Purpose::Registry && is_preloaded {
            probe.is_required = false;
        }
    }
    Some(probes)
}

/// The numbers are curl's exit codes.
fn failure(result: &str) -> Option<(Cause, String)> {
    let message = result.chars().filter(|char| !char.is_control()).collect::<String>();
    // curl prints the status 000 if there was no response.
    if let Some(status) = message.strip_prefix("status ")
        && status != "000"
    {
        if !status.starts_with('5') {
            return None;
        }
        return Some((Cause::Response, format!("the response has the status {status}")));
    }
    if let Some(status) = message.strip_prefix("foreign ") {
        let message = format!("the response has the status {status}, and is not that of a member");
        return Some((Cause::Response, message));
    }
    let cause = match message.strip_prefix("curl: (").and_then(|rest| rest.split_once(')')) {
        Some(("5" | "6", _)) => Cause::Dns,
        Some(("28", text)) if text.contains("Resolving") => Cause::Dns,
        Some(("51" | "60" | "77", _)) => Cause::Certificate,
        Some(("35", _)) => Cause::Response,
        _ => Cause::Connection,
    };
    Some((cause, message))
}
