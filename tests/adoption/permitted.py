"""The only ways in which a new node may differ from the old ones. `None` stands for a trait that a node lacks."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Permission:
    # Matches the whole name of a trait.
    pattern: str
    fits: Callable[[Any, Any], bool]
    reason: str


def is_added(old: Any, _new: Any) -> bool:
    return old is None


def is_dropped(_old: Any, new: Any) -> bool:
    return new is None


PERMISSIONS = (
    Permission(r"kubelet --(node-ip|provider-id)", is_added, "The cloud controller would find the same values."),
    Permission(
        r"kubelet --tls-(cert|private-key)-file", is_added, "The cluster's CA signs the certificate, instead of the kubelet itself."
    ),
    Permission(r"label magnum\.openstack\.org/(nodegroup|role)", is_added, "Further labels keep no pod from a node."),
    Permission(r"hint different_failure_domain", lambda old, new: old is False and new is None, "The filter treats both alike."),
    Permission(
        r"server_group",
        lambda old, new: old is None and new == "a new one of default-master, with soft-anti-affinity",
        "Masters avoid each other's hosts, which never keeps one from being scheduled.",
    ),
    Permission(r"kube-apiserver --profiling", lambda old, new: old is None and new == "false", "Only a debugging route goes."),
    Permission(
        r"kube-apiserver mounts (/etc/jeroboam/audit-policy\.yaml|/etc/kubernetes/audit-policy|/var/log/kubernetes/audit)",
        lambda old, new: None in (old, new),
        "The audit policy's content and the log's place on the node are compared.",
    ),
    Permission(
        r"kube-apiserver (mounts /etc/jeroboam/cloud\.crt|variable SSL_CERT_FILE)",
        is_added,
        "An OIDC issuer may also have a certificate of the cloud's own CAs.",
    ),
    Permission(
        r"master's second volume: .*",
        is_dropped,
        "A master has one data volume, for etcd, and keeps its few images on its root disk. Without an old volume for etcd, "
        "the new one must match that for containers.",
    ),
    Permission(r"beside a local root disk, a local etcd volume: .*", is_dropped, "etcd stays on the hypervisor's disk."),
    Permission(r"certificate name (127\.0\.0\.1|localhost|192\.0\.2\.10)", is_added, "The API's own addresses."),
    Permission(
        r"kube-controller-manager --cluster-signing-cert-file",
        lambda _old, new: new == "/etc/kubernetes/pki/signer.crt",
        "It has the same CA, but never the second one of a rotation.",
    ),
    Permission(r"file /etc/kubernetes/pki/(etcd/ca|front-proxy-ca)\.crt", is_added, "Cluster API adds these to each master's files."),
    Permission(r"file .*/\.(keepdir|placeholder)", is_dropped, "Nothing reads them."),
    Permission(
        r"file (/run/kubeadm/.*|/etc/kubernetes/(keystone-[a-z]+/kustomization\.yml|patches/kube-apiserver0\+strategic\.yaml))",
        is_dropped,
        "They edit kube-proxy's settings or the API server's pod, which are compared.",
    ),
    Permission(
        r"file /etc/(containerd/config\.toml|systemd/system/containerd\.service\.d/proxy\.conf)",
        is_dropped,
        "The image's configuration stays. The proxies and the registry in these files are compared.",
    ),
    Permission(r"file /etc/apt/apt\.conf\.d/90proxy", is_dropped, "A node installs no package."),
    Permission(
        r"kube-apiserver --cloud-(provider|config)",
        is_dropped,
        "The cloud controller does that work, and an API server from 1.33 on would not start.",
    ),
)


def find(trait: str, old: Any, new: Any) -> Permission | None:
    return next((each for each in PERMISSIONS if re.fullmatch(each.pattern, trait) and each.fits(old, new)), None)
