//! The differences between COEs: API port, support for multiple masters, and boot scripts. All share the
//! templates in `template/`.

use std::collections::BTreeMap;

use drivers_boot as boot;
use drivers_core::Error;
use model::template::TemplateSpec;

/// The supported COEs.
pub(super) const NAMES: [&str; 4] = ["kubernetes", "mesos", "swarm", "swarm-mode"];

/// The nested template of each node.
const NODE: &str = include_str!("template/node.yaml");
/// The nested template of each master's port.
const PLACE: &str = include_str!("template/place.yaml");
/// The nested template of each group of Kubernetes workers.
const WORKERS: &str = include_str!("template/workers.yaml");

/// The stack properties of one COE.
#[derive(Debug)]
pub(super) struct Coe {
    name: &'static str,
    /// The scheme and port without TLS, if supported.
    plain: Option<Api>,
    /// The TLS port, if supported.
    secured: Option<u32>,
    /// Whether there may be several masters behind a load balancer.
    pub(super) multi_master: bool,
    /// Whether masters store the cluster's state.
    pub(super) stateful: bool,
    scripts: boot::Scripts,
}

/// In the order of [`NAMES`].
static ALL: [Coe; 4] = [
    Coe {
        name: "kubernetes",
        plain: None,
        secured: Some(6443),
        multi_master: true,
        stateful: true,
        scripts: boot::KUBERNETES,
    },
    Coe {
        name: "mesos",
        plain: Some(Api { scheme: "http", port: 8080, secured: false }),
        secured: None,
        multi_master: false,
        stateful: true,
        scripts: boot::MESOS,
    },
    Coe {
        name: "swarm",
        plain: Some(Api { scheme: "tcp", port: 2375, secured: false }),
        secured: Some(2376),
        multi_master: false,
        stateful: false,
        scripts: boot::SWARM,
    },
    Coe {
        name: "swarm-mode",
        // A node fetches the join token from a master, which must authenticate it.
        plain: None,
        secured: Some(2376),
        multi_master: true,
        stateful: true,
        scripts: boot::SWARM_MODE,
    },
];

/// The scheme and port of a cluster's API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Api {
    pub(super) scheme: &'static str,
    pub(super) port: u32,
    /// Whether it uses TLS.
    pub(super) secured: bool,
}

impl Coe {
    /// Looks up a COE by name.
    pub(super) fn of(name: &str) -> Result<&'static Self, Error> {
        ALL.iter()
            .find(|coe| coe.name == name)
            .ok_or_else(|| Error::Refused(format!("driver heat does not support the COE {name:?}")))
    }

    /// Returns the API scheme and port for clusters of this template.
    pub(super) fn api(&self, template: &TemplateSpec) -> Result<Api, Error> {
        let default = if let Some(port) = self.secured
            && !template.tls_disabled
        {
            Api { scheme: "https", port, secured: true }
        } else if let Some(plain) = self.plain {
            plain
        } else {
            return Err(Error::Refused(format!(
                "the COE {} requires TLS; use a template without tls_disabled",
                self.name
            )));
        };
        Ok(Api { port: template.apiserver_port.unwrap_or(default.port), ..default })
    }

    /// Returns the files that the Heat template refers to. Only the nodes of a `nested` stack can boot with
    /// kubeadm.
    pub(super) fn files(&self, nested: bool) -> Result<BTreeMap<&'static str, String>, Error> {
        let [master, minion] = if nested {
            boot::kubeadm_or_host_programs()
        } else {
            [self.scripts.master, self.scripts.minion].map(<[_]>::concat)
        };
        Ok(BTreeMap::from([
            ("node.yaml", NODE.to_owned()),
            ("place.yaml", PLACE.to_owned()),
            ("workers.yaml", WORKERS.to_owned()),
            ("master.sh", boot::compressed(&master)?),
            ("minion.sh", boot::compressed(&minion)?),
        ]))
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
    fn engine_uses_tls_unless_unsupported_or_disabled() {
        let api = |name: &str, tls_disabled: bool, apiserver_port: Option<u32>| {
            let api = Coe::of(name).unwrap().api(&TemplateSpec {
                tls_disabled,
                apiserver_port,
                ..TemplateSpec::default()
            });
            api.map(|api| format!("{}:{}", api.scheme, api.port)).ok()
        };
        let secured = NAMES.map(|name| api(name, false, None).unwrap());
        assert_eq!(secured, ["https:6443", "http:8080", "https:2376", "https:2376"]);
        assert_eq!(
            NAMES.map(|name| api(name, true, None)),
            [None, Some("http:8080".to_owned()), Some("tcp:2375".to_owned()), None]
        );
        assert_eq!(api("kubernetes", false, Some(8443)).as_deref(), Some("https:8443"));
    }
}
