//! The differences between old and new nodes that are intended, each with its reason.

use super::{
    Profiles,
    nodes::{BOOT_VOLUME, CONTAINERS_VOLUME, ETCD_VOLUME, LOCAL},
};
use crate::settings;

pub(super) const ACCEPTED: &str = "the operator has accepted it";

/// The direction in which a setting may differ.
#[derive(Clone, Copy)]
enum Direction {
    Added,
    Dropped,
    /// Both sides have it.
    Changed,
    /// The next node has this value.
    To(&'static str),
}

/// Settings that differ for one reason. One `*` in a name stands for any text.
struct Explanation {
    reason: &'static str,
    settings: &'static [(&'static str, Direction)],
}

const EXPLANATIONS: &[Explanation] = {
    use Direction::{Added, Changed, Dropped, To};
    &[
        Explanation {
            reason: "a kubelet is told its address and its server",
            settings: &[("kubelet.node-ip", Added), ("kubelet.provider-id", Added)],
        },
        Explanation {
            reason: "a kubelet serves a certificate of the cluster's CA",
            settings: &[("kubelet.tls-cert-file", Added), ("kubelet.tls-private-key-file", Added)],
        },
        Explanation {
            reason: "a Node's labels name its group and its zone",
            settings: &[
                ("label:magnum.openstack.org/*", Added),
                ("label:topology.kubernetes.io/zone", Added),
            ],
        },
        Explanation {
            reason: "the API server's profiling is off",
            settings: &[("kube-apiserver.profiling", To("false"))],
        },
        Explanation {
            reason: "a master can read encrypted Secrets, and writes them only if a label asks for that",
            settings: &[("kube-apiserver.encryption-provider-config", Added)],
        },
        Explanation {
            reason: "the cloud controller does that work, and API servers from 1.33 on refuse the flag",
            settings: &[("kube-apiserver.cloud-provider", Dropped), ("kube-apiserver.cloud-config", Dropped)],
        },
        Explanation {
            reason: "the same CA signs, from a file that lets it be rotated",
            settings: &[(
                "kube-controller-manager.cluster-signing-cert-file",
                To("/etc/kubernetes/pki/signer.crt"),
            )],
        },
        Explanation {
            reason: "the audit log keeps its policy and its file on the host, under other paths in the pod",
            settings: &[
                ("kube-apiserver.audit-policy-file", Changed),
                ("kube-apiserver.audit-log-path", Changed),
                ("kube-apiserver.mount:/etc/jeroboam/audit-policy.yaml", Added),
                ("kube-apiserver.mount:/var/log/kubernetes/audit", Added),
                ("kube-apiserver.mount:/etc/kubernetes/audit-policy", Dropped),
            ],
        },
        Explanation {
            reason: "the API server also trusts the cloud's CAs when it calls the OIDC provider",
            settings: &[
                ("kube-apiserver.mount:/etc/jeroboam/cloud.crt", Added),
                ("kubeadm.apiServer.extraEnvs:*", Added),
            ],
        },
        Explanation {
            reason: "a master's own keys are elliptic, and the CAs stay",
            settings: &[("kubeadm.encryptionAlgorithm", To("ECDSA-P256"))],
        },
        Explanation {
            reason: "kubeadm's default decides which API server a master's kubelet calls",
            settings: &[("kubeadm.featureGates.ControlPlaneKubeletLocalMode", Dropped)],
        },
        Explanation {
            reason: "several masters avoid each other's hosts",
            settings: &[("server_group", To("soft-anti-affinity"))],
        },
        Explanation {
            reason: "containerd keeps the image's configuration, with the cluster's registry",
            settings: &[("file:/etc/containerd/config.toml", Dropped)],
        },
        Explanation {
            reason: "a node installs no packages",
            settings: &[("file:/etc/apt/apt.conf.d/90proxy", Dropped)],
        },
        Explanation {
            reason: "kube-proxy keeps the configuration that it runs with",
            settings: &[("file:/run/kubeadm/*", Dropped)],
        },
        Explanation {
            reason: "kubeadm itself gives the API server the Keystone webhook",
            settings: &[
                ("file:/etc/kubernetes/keystone-*/kustomization.yml", Dropped),
                ("file:/etc/kubernetes/patches/kube-apiserver0+strategic.yaml", Dropped),
            ],
        },
        Explanation {
            reason: "healing stays on only if Cluster API heals every group of workers",
            settings: &[("healing", Dropped)],
        },
        Explanation { reason: "the key pair no longer exists", settings: &[("ssh_key", Dropped)] },
        Explanation {
            reason: "the bounds include the group's present size",
            settings: &[("autoscaling", Changed)],
        },
    ]
};

/// Returns the reason for a setting in which the next node differs from the running one.
pub(super) fn find(setting: &str, profiles: &Profiles) -> Option<&'static str> {
    let running = profiles.running.get(setting);
    let next = profiles.next.get(setting);
    if profiles.created.get(setting) == next {
        return Some("the node has been changed since its creation, and Cluster API would not repeat that");
    }
    let applies = |(pattern, direction): &(&str, Direction)| {
        let fits_direction = match direction {
            Direction::Added => running.is_none(),
            Direction::Dropped => next.is_none(),
            Direction::Changed => running.is_some() && next.is_some(),
            Direction::To(value) => next.is_some_and(|next| next == value),
        };
        fits_direction && settings::fits(pattern, setting)
    };
    let listed = EXPLANATIONS.iter().find(|explanation| explanation.settings.iter().any(applies));
    listed.map(|explanation| explanation.reason).or_else(|| of_masters_volumes(setting, profiles))
}

/// Our masters have at most one data volume, and no part of the flavor's ephemeral disk.
fn of_masters_volumes(setting: &str, profiles: &Profiles) -> Option<&'static str> {
    const ONE_VOLUME: &str = "a master has one data volume, which holds etcd; images are on its root disk";
    let Profiles { running, next, is_master, .. } = profiles;
    match (setting, running.get(ETCD_VOLUME)) {
        _ if !is_master => None,
        (CONTAINERS_VOLUME, _) => Some(ONE_VOLUME),
        (ETCD_VOLUME, None) if next.get(ETCD_VOLUME) == running.get(CONTAINERS_VOLUME) => Some(ONE_VOLUME),
        // On a boot volume, etcd would lose the latency that it was given a local disk for.
        (ETCD_VOLUME, Some(old)) if old.ends_with(LOCAL) && !next.contains_key(BOOT_VOLUME) => {
            Some("etcd's data stays on the hypervisor, on the root disk")
        }
        _ => None,
    }
}
