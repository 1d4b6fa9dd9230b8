"""Reads from a cluster's objects the node that Cluster API would boot next in each group. It is the measure for Jeroboam's nodes."""

import base64
import re
from dataclasses import dataclass

import catalog
from catalog import Json

# Cluster API copies a Machine's labels in these domains to its Node.
SYNCED = re.compile(r"(node-role\.kubernetes\.io|(.+\.)?node-restriction\.kubernetes\.io|(.+\.)?node\.cluster\.x-k8s\.io)/")
BOUND = "cluster.x-k8s.io/cluster-api-autoscaler-node-group-{}-size"
# As a volume's zone: that which was requested for its server.
OF_SERVER = "(that of its server)"


@dataclass
class Disk:
    size: int
    is_local: bool
    type: str
    # Empty for Cinder's default.
    zone: str


@dataclass
class Blueprint:
    # The name of its KubeadmControlPlane or MachineDeployment.
    owner: str
    is_master: bool
    flavor: str
    image: str
    # One of these is requested from Nova, unless there is none.
    zones: list[str]
    # By name; the boot volume is `root`.
    disks: dict[str, Disk]
    server_group: str | None
    hints: Json
    has_config_drive: bool
    key_pair: str
    further_networks: list[str]
    # The spec of its KubeadmConfig in v1beta2.
    kubeadm: Json
    # The mode and the content, by path.
    files: dict[str, Json]
    kubelet: dict[str, str]
    node_labels: dict[str, str]
    is_healed: bool
    # Those of the autoscaler.
    bounds: list[int] | None


def of_kind(objects: list[Json], kind: str) -> list[Json]:
    return [item for item in objects if item["kind"] == kind]


def referenced(objects: list[Json], reference: Json) -> Json:
    return next(item for item in of_kind(objects, reference["kind"]) if item["metadata"]["name"] == reference["name"])


def disk(size: int, storage: str, volume: Json) -> Disk:
    zone = volume.get("availabilityZone", {})
    name = OF_SERVER if zone.get("from") == "Machine" else zone.get("name", "")
    return Disk(size, storage == "Local", volume.get("type") or catalog.VOLUME_TYPES[0], name)


def disks(server: Json) -> dict[str, Disk]:
    found = {}
    if root := server.get("rootVolume"):
        found["root"] = disk(root["sizeGiB"], "Volume", root)
    for device in server.get("additionalBlockDevices", []):
        found[device["name"]] = disk(device["sizeGiB"], device["storage"]["type"], device["storage"].get("volume", {}))
    return found


def files(objects: list[Json], kubeadm: Json) -> dict[str, Json]:
    found = {}
    for file in kubeadm.get("files", []):
        content = file.get("content", "")
        if source := file.get("contentFrom", {}).get("secret"):
            content = base64.b64decode(referenced(objects, {"kind": "Secret", **source})["data"][source["key"]]).decode()
        if file.get("encoding") == "base64":
            content = base64.b64decode(content).decode()
        found[file["path"]] = {"mode": int(file.get("permissions", "644"), 8), "content": content}
    return found


def master_zones(infrastructure: Json, compute_zones: list[str]) -> list[str]:
    if infrastructure.get("controlPlaneOmitAvailabilityZone"):
        return []
    return list(infrastructure.get("controlPlaneAvailabilityZones") or compute_zones)


def blueprint(objects: list[Json], group: Json, compute_zones: list[str]) -> Blueprint:
    """The objects of Cluster API itself must be in v1beta2."""
    is_master = group["kind"] == "KubeadmControlPlane"
    template = group["spec"]["machineTemplate" if is_master else "template"]
    server = referenced(objects, template["spec"]["infrastructureRef"])["spec"]["template"]["spec"]
    labels = template["metadata"]["labels"]
    if is_master:
        kubeadm = group["spec"]["kubeadmConfigSpec"]
        zones = master_zones(of_kind(objects, "OpenStackCluster")[0]["spec"], compute_zones)
    else:
        kubeadm = referenced(objects, template["spec"]["bootstrap"]["configRef"])["spec"]["template"]["spec"]
        zones = [zone] if (zone := template["spec"].get("failureDomain")) else []
    kubelet = {flag["name"]: flag["value"] for flag in kubeadm["joinConfiguration"]["nodeRegistration"]["kubeletExtraArgs"]}
    node_labels = dict(label.split("=", 1) for label in kubelet.pop("node-labels", "").split(",") if label)
    selectors = [check["spec"]["selector"]["matchLabels"] for check in of_kind(objects, "MachineHealthCheck")]
    matched = labels | ({"cluster.x-k8s.io/control-plane": ""} if is_master else {})
    annotations = group["metadata"].get("annotations", {})
    flavor = server["flavor"] if isinstance(server["flavor"], str) else server["flavor"]["filter"]["name"]
    hints = server.get("schedulerHintAdditionalProperties", [])
    return Blueprint(
        owner=group["metadata"]["name"],
        is_master=is_master,
        flavor=catalog.find(catalog.flavors(), flavor)["id"],
        image=server["image"]["id"],
        zones=zones,
        disks=disks(server),
        server_group=server.get("serverGroup", {}).get("id"),
        hints={hint["name"]: hint["value"][hint["value"]["type"].lower()] for hint in hints},
        has_config_drive=server.get("configDrive", False),
        key_pair=server.get("sshKeyName", ""),
        further_networks=[port["network"]["filter"]["name"] for port in server.get("ports", []) if "network" in port],
        kubeadm=kubeadm,
        files=files(objects, kubeadm),
        kubelet=kubelet,
        node_labels=node_labels | {name: value for name, value in labels.items() if SYNCED.match(name)},
        is_healed=any(selector.items() <= matched.items() for selector in selectors),
        bounds=[int(annotations[BOUND.format(end)]) for end in ("min", "max")] if BOUND.format("max") in annotations else None,
    )


def blueprints(objects: list[Json], groups: list[Json], compute_zones: list[str]) -> dict[str, Blueprint]:
    """Returns one for each of Magnum's node groups, by name."""
    owners = {}
    for deployment in of_kind(objects, "MachineDeployment"):
        labels = deployment["metadata"]["labels"]
        owners[labels.get("topology.cluster.x-k8s.io/deployment-name") or labels["capi.stackhpc.com/node-group"]] = deployment
    (owners["default-master"],) = of_kind(objects, "KubeadmControlPlane")
    return {group["name"]: blueprint(objects, owners[group["name"].lower().replace("_", "-")], compute_zones) for group in groups}
