"""The parts of the cloud that exist before a cluster, and the drivers' releases that may have created it."""

import uuid
from dataclasses import dataclass
from typing import Any

type Json = dict[str, Any]

HELM = "magnum-capi-helm"
CLUSTER_API = "magnum-cluster-api"
# The user and the project, as in the test kit's cloud.
OWNER = "demo"
# The runner replaces it with the loopback address at which it serves the cluster's API.
API_HOST = "192.0.2.10"
KEY_PAIR = "laptop"
PUBLIC_KEY = "ssh-ed25519 AAAA laptop"
# The first is Cinder's default.
VOLUME_TYPES = ("standard", "ssd")
FLAVORS = {"m1.medium": 2, "m1.large": 4, "m1.xlarge": 8, "g1.gpu": 16}
USER_SUBNET = "10.20.0.0/24"


class Refused(Exception):
    """The driver, Cluster API, kubeadm or the cloud would not have created this cluster."""


@dataclass(frozen=True)
class Release:
    """A driver with the programs of its time."""

    driver: str
    version: str
    kubernetes: str
    chart: str = ""

    def __str__(self) -> str:
        return f"{self.driver} {self.version}" + (f", chart {self.chart}" if self.chart else "")


# Even seeds take those of magnum-capi-helm in turn, and odd ones those of magnum-cluster-api. A repeated release is more common.
RELEASES = (
    (
        Release(HELM, "1.4.0", "1.34.0", "0.27.0"),
        Release(HELM, "1.2.0", "1.31.4", "0.16.1"),
        Release(HELM, "1.4.0", "1.34.0", "0.27.0"),
        Release(HELM, "1.4.0", "1.34.0", "0.30.1"),
    ),
    (
        Release(CLUSTER_API, "0.38.2", "1.34.0"),
        Release(CLUSTER_API, "0.34.2", "1.34.0"),
        Release(CLUSTER_API, "0.38.2", "1.34.0"),
        Release(CLUSTER_API, "0.28.0", "1.31.4"),
    ),
)


def release_of(seed: int) -> Release:
    releases = RELEASES[seed % 2]
    return releases[seed // 2 % len(releases)]


def id_of(name: str) -> str:
    """Returns the ID of the resource with this name."""
    return str(uuid.uuid5(uuid.NAMESPACE_OID, name))


def flavors() -> list[Json]:
    return [{"id": id_of(name), "name": name, "vcpus": cores, "ram": 2048 * cores, "disk": 40} for name, cores in FLAVORS.items()]


def images(kubernetes: str) -> list[Json]:
    variants: dict[str, Json] = {
        "ubuntu": {"os_distro": "ubuntu"},
        "ubuntu-scsi": {"os_distro": "ubuntu", "hw_disk_bus": "scsi"},
        "ubuntu-gpu": {"os_distro": "ubuntu"},
        "flatcar": {"os_distro": "flatcar"},
    }
    common = {"status": "active", "kube_version": f"v{kubernetes}"}
    return [{"id": id_of(name), "name": name, **common, **properties} for name, properties in variants.items()]


def networks() -> list[Json]:
    return [
        {"id": id_of(name), "name": name, "status": "ACTIVE", "router:external": name == "public"}
        for name in ("public", "office", "storage")
    ]


def subnets() -> list[Json]:
    ranges = {"office": USER_SUBNET, "storage": "10.30.0.0/24"}
    return [
        {"id": id_of(f"{name}-v4"), "name": f"{name}-v4", "network_id": id_of(name), "cidr": cidr, "ip_version": 4}
        for name, cidr in ranges.items()
    ]


def find(resources: list[Json], ident: str) -> Json:
    """Returns the resource with this name or ID."""
    return next(resource for resource in resources if ident in (resource["id"], resource["name"]))
