"""Adds what the test cloud has beyond the loopback one: reachable catalog entries, images, flavors, zones, networks. Safe to run again."""

import os

from . import bare_metal
from .api import REGION, call, find
from .host import HOME, OUTSIDE, wait

# Oldest first.
HAND_BUILT = sorted((path.name for path in HOME.glob("hand-built/kubernetes/v*")), key=lambda name: [*map(int, name[1:].split("."))])
# The images, with their Glance property kube_version.
IMAGES = {
    "kubernetes": "v1.34.0",
    "kubernetes-previous": "v1.33.4",
    "kubernetes-next": "v1.34.3",
    "kubernetes-broken": "v1.34.3",
    "kubernetes-podless": "v1.34.3",
    "kubernetes-resolved": "v1.34.0",
    "kubernetes-resolved-next": "v1.34.3",
    "kubernetes-classic": None,
    "swarm": None,
} | {f"kubernetes-{version}": version for version in HAND_BUILT}
if (HOME / "hand-built/mesos").is_dir():
    IMAGES["mesos"] = None
WITH_KEEPALIVED = {"kubernetes", "kubernetes-next", *(f"kubernetes-{version}" for version in HAND_BUILT)}
# Servers are not limited to their flavor. One without a disk boots only from a volume.
FLAVORS = {"node": 10, "node-diskless": 0}
# Without an aggregate of its own, `nova` would not keep its servers from the other hosts.
ZONES = {"nova": {"tests", "second"}}
LIBVIRT = os.environ.get("TEST_CLOUD_LIBVIRT") == "1"
if os.environ.get("TEST_CLOUD_ZONES") == "1":
    ZONES |= {"zone-b": {"host-b"}, "zone-c": {"host-c"}}
if LIBVIRT:
    ZONES["virtual"] = {"libvirt"}


def set_endpoint(kind: str, name: str, url: str) -> None:
    found = call("GET", "identity", f"/services?type={kind}")["services"]
    service = found[0] if found else call("POST", "identity", "/services", json={"service": {"type": kind, "name": name}})["service"]
    endpoints = call("GET", "identity", f"/endpoints?service_id={service['id']}&region_id={REGION}")["endpoints"]
    present = {entry["interface"]: entry["id"] for entry in endpoints}
    for interface in ("public", "internal"):
        endpoint = {"endpoint": {"service_id": service["id"], "interface": interface, "region_id": REGION, "url": url}}
        if interface in present:
            call("PATCH", "identity", f"/endpoints/{present[interface]}", json=endpoint)
        else:
            call("POST", "identity", "/endpoints", json=endpoint)


def add_images() -> None:
    for name, version in IMAGES.items():
        if not call("GET", "image", f"/v2/images?name={name}")["images"]:
            image = {"name": name, "disk_format": "raw", "container_format": "bare", "visibility": "public"}
            if version:
                image["kube_version"] = version
            if name in WITH_KEEPALIVED:
                image["keepalived"] = "true"
            made = call("POST", "image", "/v2/images", json={**image, "os_distro": "ubuntu", "test_cloud_root": name})
            call("PUT", "image", f"/v2/images/{made['id']}/file", data=bytes(1024), headers={"Content-Type": "application/octet-stream"})


def add_disk_image() -> None:
    name = "kubernetes-disk"
    body = {"name": name, "disk_format": "qcow2", "container_format": "bare", "visibility": "public"}
    version = HAND_BUILT[-1] if HAND_BUILT else IMAGES["kubernetes"]
    # A virtio adapter leaves checksums to the host, and the userspace datapath does not complete them.
    body |= {"os_distro": "debian", "kube_version": version, "keepalived": "true", "hw_vif_model": "e1000"}
    (image,) = call("GET", "image", f"/v2/images?name={name}")["images"] or [call("POST", "image", "/v2/images", json=body)]
    if image["status"] == "queued":
        with (HOME / "images" / name / "disk.qcow2").open("rb") as disk:
            call("PUT", "image", image["file"], data=disk, headers={"Content-Type": "application/octet-stream"}, timeout=900)


def add_flavors() -> None:
    present = {flavor["name"] for flavor in call("GET", "compute", "/flavors")["flavors"]}
    for name, disk in FLAVORS.items():
        if name not in present:
            call("POST", "compute", "/flavors", json={"flavor": {"name": name, "ram": 2048, "vcpus": 2, "disk": disk}})
    if LIBVIRT and "virtual" not in present:
        # QEMU emulates a single processor at the least cost.
        call("POST", "compute", "/flavors", json={"flavor": {"name": "virtual", "ram": 2048, "vcpus": 1, "disk": 10}})


def wait_for_hosts() -> None:
    """A server ends in ERROR if the scheduler picks a host that is not mapped to its cell yet."""

    def unmapped() -> set[str]:
        known = {entry["service"]["host"] for entry in call("GET", "compute", "/os-hypervisors/detail")["hypervisors"]}
        return {host for hosts in ZONES.values() for host in hosts} - known

    if not wait(300, lambda: not unmapped(), pause=2):
        raise TimeoutError(f"Nova lacks the hosts {unmapped()}")


def add_zones() -> None:
    present = {entry["name"]: entry for entry in call("GET", "compute", "/os-aggregates")["aggregates"]}
    for zone, hosts in ZONES.items():
        body = {"aggregate": {"name": zone, "availability_zone": zone}}
        aggregate = present.get(zone) or call("POST", "compute", "/os-aggregates", json=body)["aggregate"]
        for host in hosts.difference(aggregate.get("hosts", ())):
            call("POST", "compute", f"/os-aggregates/{aggregate['id']}/action", json={"add_host": {"host": host}})


def add_provider_network() -> None:
    """Its gateway is the cloud's own namespace; see xtask/src/machines/ovn/gateway.rs."""
    found = call("GET", "network", "/v2.0/networks?provider:physical_network=provider")["networks"]
    body = {"name": "provider", "shared": True, "provider:network_type": "flat", "provider:physical_network": "provider"}
    network = found[0] if found else call("POST", "network", "/v2.0/networks", json={"network": body})["network"]
    if not network["subnets"]:
        subnet = {"name": "provider", "network_id": network["id"], "ip_version": 4, "cidr": "198.51.100.0/24", "enable_dhcp": False}
        call("POST", "network", "/v2.0/subnets", json={"subnet": subnet})


def let_members_into_tenants() -> None:
    """The Heat driver's user, which `tenant_projects` needs in every tenant's project."""
    user = {"name": "jeroboam", "domain_id": "default", "password": os.environ["JEROBOAM_TEST_KEYSTONE_PASSWORD"]}
    user_id = find("user", "jeroboam") or call("POST", "identity", "/users", json={"user": user})["user"]["id"]
    grants = [(project, role) for project in ("demo", "other") for role in ("member", "load-balancer_member")]
    for project, role in [*grants, ("service", "member"), ("service", "service")]:
        call("PUT", "identity", f"/projects/{find('project', project)}/users/{user_id}/roles/{find('role', role)}")


set_endpoint("identity", "keystone", os.environ["JEROBOAM_TEST_KEYSTONE"].replace("127.0.0.1", OUTSIDE))
set_endpoint("container-infra", "magnum", f"http://{OUTSIDE}:9511/v1")
add_images()
add_flavors()
let_members_into_tenants()
# Octavia starts even if it cannot load the provider.
if "ovn" not in [provider["name"] for provider in call("GET", "load-balancer", "/v2/lbaas/providers")["providers"]]:
    raise RuntimeError("Octavia lacks the OVN provider; see octavia.log")
add_provider_network()
if LIBVIRT:
    add_disk_image()
wait_for_hosts()
if len(ZONES) > 1:
    add_zones()
if os.environ.get("TEST_CLOUD_IRONIC") == "1":
    set_endpoint("baremetal", "ironic", f"http://127.0.0.1:{os.environ['TEST_CLOUD_IRONIC_PORT']}")
    bare_metal.enroll()
