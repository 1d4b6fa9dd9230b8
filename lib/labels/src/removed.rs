//! The flags that Kubernetes has removed. A component exits if it is given one.
//!
//! Of the removals before 1.31, the table has only those that Magnum's templates are likely to meet.

use derive_more::Display;
use model::cluster::skew::KubeVersion;

use crate::{
    ADMISSION_CONTROL_LIST, KUBEAPI_OPTIONS, KUBECONTROLLER_OPTIONS, KUBELET_OPTIONS, KUBESCHEDULER_OPTIONS,
    Label, Labels, flags,
};

/// A program of Kubernetes whose flags a label sets.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq)]
#[expect(missing_docs, reason = "each variant has its text")]
pub enum Component {
    #[display("kubelet")]
    Kubelet,
    #[display("API server")]
    ApiServer,
    #[display("controller manager")]
    ControllerManager,
    #[display("scheduler")]
    Scheduler,
}

struct Removal {
    component: Component,
    /// The first minor version without the flags.
    minor: u16,
    /// Separated by spaces.
    flags: &'static str,
}

/// Those of klog.
const LOG_FLAGS: &str = "alsologtostderr log-dir log-file logtostderr";

/// Admission plugins, with the first minor version that lacks them.
const REMOVED_PLUGINS: [(&str, u16); 3] =
    [("PodSecurityPolicy", 25), ("SecurityContextDeny", 30), ("PersistentVolumeLabel", 31)];

const REMOVALS: &[Removal] = &[
    Removal {
        component: Component::Kubelet,
        minor: 24,
        flags: "cni-bin-dir cni-conf-dir docker-endpoint dynamic-config-dir image-pull-progress-deadline \
                network-plugin",
    },
    Removal { component: Component::ApiServer, minor: 24, flags: "insecure-bind-address insecure-port" },
    Removal { component: Component::ControllerManager, minor: 24, flags: "address port" },
    Removal { component: Component::Scheduler, minor: 24, flags: "address port" },
    Removal { component: Component::Kubelet, minor: 26, flags: LOG_FLAGS },
    Removal { component: Component::ApiServer, minor: 26, flags: LOG_FLAGS },
    Removal { component: Component::ControllerManager, minor: 26, flags: LOG_FLAGS },
    Removal { component: Component::Scheduler, minor: 26, flags: LOG_FLAGS },
    Removal { component: Component::Kubelet, minor: 27, flags: "container-runtime" },
    Removal {
        component: Component::ControllerManager,
        minor: 27,
        flags: "enable-taint-manager pod-eviction-timeout",
    },
    Removal { component: Component::ApiServer, minor: 33, flags: "cloud-config cloud-provider" },
    Removal { component: Component::Kubelet, minor: 34, flags: "cloud-config register-schedulable" },
    Removal { component: Component::Kubelet, minor: 35, flags: "pod-infra-container-image" },
    // Those of cAdvisor.
    Removal {
        component: Component::Kubelet,
        minor: 37,
        flags: "application-metrics-count-limit boot-id-file container-hints containerd containerd-namespace \
                enable-load-reader event-storage-age-limit event-storage-event-limit \
                global-housekeeping-interval log-cadvisor-usage machine-id-file \
                storage-driver-buffer-duration storage-driver-db storage-driver-host storage-driver-password \
                storage-driver-secure storage-driver-table storage-driver-user",
    },
];

/// A flag or an admission plugin in a label that would keep a component from starting.
#[derive(Debug, Display)]
#[display("{name}, which the {component} lacks from Kubernetes v1.{minor} on")]
pub struct RemovedFlag {
    /// The label's name.
    pub label: &'static str,
    name: String,
    component: Component,
    minor: u16,
}

impl Component {
    /// Those of a master.
    pub const OF_MASTERS: &[Self] =
        &[Self::Kubelet, Self::ApiServer, Self::ControllerManager, Self::Scheduler];
    /// Those of a worker.
    pub const OF_WORKERS: &[Self] = &[Self::Kubelet];

    fn label(self) -> Label {
        match self {
            Self::Kubelet => KUBELET_OPTIONS,
            Self::ApiServer => KUBEAPI_OPTIONS,
            Self::ControllerManager => KUBECONTROLLER_OPTIONS,
            Self::Scheduler => KUBESCHEDULER_OPTIONS,
        }
    }

    fn removal(self, flag: &str, version: KubeVersion) -> Option<&'static Removal> {
        // Kubernetes treats both spellings alike.
        let flag = flag.replace('_', "-");
        let mut past = REMOVALS.iter().filter(|removal| version.is_at_least(1, removal.minor));
        past.find(|removal| removal.component == self && removal.flags.split(' ').any(|name| name == flag))
    }

    /// Whether this component is known to lack `flag` in `version`.
    pub fn lacks(self, flag: &str, version: KubeVersion) -> bool {
        self.removal(flag, version).is_some()
    }
}

/// Returns the flags in `labels` that one of `components` lacks in `version`.
pub fn removed_flags(labels: &Labels, components: &[Component], version: KubeVersion) -> Vec<RemovedFlag> {
    let mut found = Vec::new();
    for &component in components {
        let label = component.label();
        // The driver reports a label that cannot be parsed.
        for (flag, _) in label.given(labels).and_then(flags).unwrap_or_default() {
            if let Some(removal) = component.removal(&flag, version) {
                let name = format!("--{flag}");
                found.push(RemovedFlag { label: label.name, name, component, minor: removal.minor });
            }
        }
    }
    if components.contains(&Component::ApiServer) {
        found.extend(removed_plugins(labels, version));
    }
    found
}

fn removed_plugins(labels: &Labels, version: KubeVersion) -> Vec<RemovedFlag> {
    let listed = ADMISSION_CONTROL_LIST.given(labels).unwrap_or_default();
    let mut found = Vec::new();
    for (plugin, minor) in REMOVED_PLUGINS {
        if version.is_at_least(1, minor) && listed.split([',', ' ']).any(|name| name == plugin) {
            let label = ADMISSION_CONTROL_LIST.name;
            found.push(RemovedFlag {
                label,
                name: plugin.to_owned(),
                component: Component::ApiServer,
                minor,
            });
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(label: &str, options: &str, components: &[Component], version: &str) -> Option<String> {
        let labels = Labels::from([(label.to_owned(), options.to_owned())]);
        let found = removed_flags(&labels, components, KubeVersion::parse(version).unwrap());
        found.first().map(ToString::to_string)
    }

    #[test]
    fn a_flag_is_missing_from_its_minor_on_in_either_spelling() {
        let kubelet = |options, version| refusal("kubelet_options", options, Component::OF_WORKERS, version);
        assert_eq!(kubelet("--v=2 --pod-infra-container-image=a", "v1.34.9"), None);
        assert_eq!(
            kubelet("--v=2 --pod-infra-container-image=a", "v1.35.0").unwrap(),
            "--pod-infra-container-image, which the kubelet lacks from Kubernetes v1.35 on"
        );
        assert_eq!(kubelet("--boot_id_file /a", "v1.36.3"), None);
        assert!(kubelet("--boot_id_file /a", "v1.38.0").is_some());
        assert_eq!(kubelet("--housekeeping-interval=5s --cloud-provider=external", "v1.38.0"), None);
    }

    #[test]
    fn the_options_of_old_templates_are_known() {
        for (label, options) in [
            ("kubelet_options", "--network-plugin=cni"),
            ("kubeapi_options", "--insecure-port=0"),
            ("kubescheduler_options", "--logtostderr=true"),
            ("admission_control_list", "NodeRestriction,PodSecurityPolicy"),
        ] {
            assert!(refusal(label, options, Component::OF_MASTERS, "v1.35.6").is_some(), "{options}");
            assert_eq!(refusal(label, options, Component::OF_MASTERS, "v1.20.5"), None);
        }
    }

    #[test]
    fn only_the_components_of_a_node_count() {
        let api = |components| refusal("kubeapi_options", "--cloud-provider=external", components, "v1.33.0");
        assert!(api(Component::OF_MASTERS).is_some());
        assert_eq!(api(Component::OF_WORKERS), None);
    }
}
