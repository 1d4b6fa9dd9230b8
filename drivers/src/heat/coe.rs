//! What stacks of different engines do not share: where the engine answers, whether several masters work together, and what machines do when they
//! boot.
//!
//! The templates are the same for all (`template/`).

use std::collections::BTreeMap;

use model::template::TemplateWish;

use crate::{boot, error::Error};

/// Names of all of them.
pub(super) const NAMES: [&str; 4] = ["kubernetes", "mesos", "swarm", "swarm-mode"];

/// One of each machine.
const NODE: &str = include_str!("template/node.yaml");
/// One of each master's place in the network.
const PLACE: &str = include_str!("template/place.yaml");

/// An engine, as far as its stacks differ from those of others.
#[derive(Debug)]
pub(super) struct Coe {
    name: &'static str,
    /// How it is spoken to without TLS: scheme and port; `None`: never.
    plain: Option<(&'static str, u32)>,
    /// Its port where it speaks TLS; `None`: never.
    secured: Option<u32>,
    /// Whether masters work together, so that there may be several, behind a load balancer.
    pub(super) together: bool,
    /// Whether masters keep what the cluster knows.
    pub(super) remembers: bool,
    scripts: boot::Scripts,
}

/// In the order of [`NAMES`].
static ALL: [Coe; 4] = [
    Coe { name: "kubernetes", plain: None, secured: Some(6443), together: true, remembers: true, scripts: boot::KUBERNETES },
    Coe { name: "mesos", plain: Some(("http", 8080)), secured: None, together: false, remembers: true, scripts: boot::MESOS },
    Coe { name: "swarm", plain: Some(("tcp", 2375)), secured: Some(2376), together: false, remembers: false, scripts: boot::SWARM },
    Coe {
        name: "swarm-mode",
        // A machine asks a master for the way into the swarm, and the master has to know who asks.
        plain: None,
        secured: Some(2376),
        together: true,
        remembers: true,
        scripts: boot::SWARM_MODE,
    },
];

/// Where an engine answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Api {
    pub(super) scheme: &'static str,
    pub(super) port: u32,
    /// Whether it speaks TLS.
    pub(super) secured: bool,
}

impl Coe {
    /// The one of this name.
    pub(super) fn of(name: &str) -> Result<&'static Self, Error> {
        ALL.iter().find(|coe| coe.name == name).ok_or_else(|| Error::Refused(format!("there are no stacks of the coe {name:?}")))
    }

    /// Where the engine of a cluster of this template answers.
    pub(super) fn api(&self, template: &TemplateWish) -> Result<Api, Error> {
        let (scheme, port, secured) = match (self.secured.filter(|_| !template.tls_disabled), self.plain) {
            (Some(port), _) => ("https", port, true),
            (None, Some((scheme, port))) => (scheme, port, false),
            (None, None) => {
                return Err(Error::Refused(format!("the machines of the coe {} speak TLS only: leave tls_disabled out", self.name)));
            }
        };
        Ok(Api { scheme, port: template.apiserver_port.unwrap_or(port), secured })
    }

    /// The files that the template names.
    pub(super) fn files(&self) -> BTreeMap<&'static str, String> {
        let templates = [("node.yaml", NODE.to_owned()), ("place.yaml", PLACE.to_owned())];
        templates.into_iter().chain([("master.sh", self.scripts.master.concat()), ("minion.sh", self.scripts.minion.concat())]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_coe_is_known_by_its_name() {
        assert_eq!(ALL.iter().map(|coe| coe.name).collect::<Vec<_>>(), NAMES);
        assert!(Coe::of("nonsense").is_err());
    }

    #[test]
    fn an_engine_speaks_tls_unless_it_cannot_or_need_not() {
        let api = |name: &str, tls_disabled: bool, apiserver_port: Option<u32>| {
            let api = Coe::of(name).unwrap().api(&TemplateWish { tls_disabled, apiserver_port, ..TemplateWish::default() });
            api.map(|api| format!("{}:{}", api.scheme, api.port)).ok()
        };
        let secured = NAMES.map(|name| api(name, false, None).unwrap());
        assert_eq!(secured, ["https:6443", "http:8080", "https:2376", "https:2376"]);
        assert_eq!(NAMES.map(|name| api(name, true, None)), [None, Some("http:8080".to_owned()), Some("tcp:2375".to_owned()), None]);
        assert_eq!(api("kubernetes", false, Some(8443)).as_deref(), Some("https:8443"));
    }
}
