"""Describes an old and a new node in the same terms: a value for each trait. It shares nothing with the product's own comparison."""

import base64
import hashlib
import json
import re
import tomllib
from typing import Any

import catalog
from blueprint import OF_SERVER
from catalog import Json
from kubeadm import Kubeadm
from management import documents

type Traits = dict[str, Any]

# A repetition of these flags adds to the earlier values. Any other replaces them.
LISTS = ("authorization-mode", "enable-admission-plugins", "tls-cipher-suites")
PROXY_FILE = "/etc/systemd/system/containerd.service.d/proxy.conf"
ZONE_LABEL = "topology.kubernetes.io/zone"
DEFAULT_REGISTRY = "registry.k8s.io"


class Script:
    """The settings and files at the end of a boot script."""

    def __init__(self, text: str) -> None:
        settings, _, rest = text.partition("END\n")
        self.settings = dict(line.split("=", 1) for line in settings.splitlines())
        self.held: dict[str, str] = dict(re.findall(r"^hold (\S+) <<'END'\n(.*?)\nEND$", rest, re.MULTILINE | re.DOTALL))
        self.files: dict[str, Json] = {}
        for line in self.held.get("inherited", "").splitlines():
            mode, path, content = [*line.split(), ""][:3]
            self.files[path] = {"mode": int(mode, 8), "content": base64.b64decode(content).decode()}

    def document(self, name: str, kind: str) -> Json:
        return next((document for document in documents(self.held[name]) if document["kind"] == kind), {})


def prefixed(prefix: str, values: Json) -> Traits:
    return {f"{prefix}{name}": value for name, value in values.items()}


def effective(flags: list[tuple[str, str]]) -> dict[str, str]:
    values: dict[str, str] = {}
    for name, value in flags:
        values[name] = f"{values[name]},{value}" if name in LISTS and name in values else value
    return values


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def of_files(files: dict[str, Json]) -> Traits:
    return {f"file {path}": f"{file['mode']:o} {digest(file['content'])}" for path, file in files.items()}


def of_volume(purpose: str, size: int, kind: str, zone: str) -> Traits:
    return prefixed(f"{purpose} volume: ", {"size": size, "type": kind, "zone": zone})


def on_host(path: str, mounts: dict[str, str]) -> str:
    for inside, outside in mounts.items():
        if path == inside or path.startswith(f"{inside}/"):
            return outside + path.removeprefix(inside)
    return f"{path}, which is not mounted"


def of_pod(pod: Json, files: dict[str, Json]) -> Traits:
    (container,) = pod["spec"]["containers"]
    flags = effective([(flag, value) for flag, _, value in (argument[2:].partition("=") for argument in container["command"][1:])])
    sources = {volume["name"]: volume["hostPath"]["path"] for volume in pod["spec"]["volumes"]}
    mounts = {mount["mountPath"]: sources[mount["name"]] for mount in container["volumeMounts"]}
    # Only the log's place on the node and the policy's content matter.
    if log := flags.get("audit-log-path"):
        flags["audit-log-path"] = on_host(log, mounts)
    if policy := flags.get("audit-policy-file"):
        flags["audit-policy-file"] = digest(files[on_host(policy, mounts)]["content"].strip())
    traits = prefixed("--", flags) | {"image": container["image"]}
    traits |= {f"variable {variable['name']}": variable.get("value") for variable in container.get("env", [])}
    for mount in container["volumeMounts"]:
        traits[f"mounts {mount['mountPath']}"] = [sources[mount["name"]], "ro" if mount.get("readOnly") else "rw"]
    return traits


def of_control_plane(configuration: Json, pods: dict[str, Json], proxy: Json, files: dict[str, Json]) -> Traits:
    traits: Traits = {name: configuration.get(name) for name in ("clusterName", "controlPlaneEndpoint")}
    traits |= prefixed("networking.", {"dnsDomain": "cluster.local"} | configuration["networking"])
    traits |= {f"certificate name {name}": True for name in configuration["apiServer"].get("certSANs", [])}
    for name, pod in pods.items():
        traits |= prefixed(f"{name} ", of_pod(pod, files))
    return traits | prefixed("kube-proxy: ", proxy)


def of_proxies(http: str, https: str, exempt: str) -> Traits:
    # magnum-cluster-api writes Python's `None` for a missing value.
    values = {"http": http, "https": https, "exempt": exempt if http or https else ""}
    return prefixed("proxy: ", {name: value for name, value in values.items() if value not in ("", "None")})


def old_node(case: Json, group: str, zone: str | None) -> Traits:
    """Describes the node that Cluster API would boot, if it took the `zone` where it may."""
    blueprint = case["blueprints"][group]
    if zone not in blueprint["zones"]:
        zone = " or ".join(blueprint["zones"]) or None
    status = next(item["status"] for item in case["management"] if item["kind"] == "OpenStackCluster")
    traits: Traits = {name: blueprint[name] for name in ("flavor", "image", "server_group", "has_config_drive")}
    traits |= {
        "zone": zone,
        "subnets": [status["network"]["subnets"][0]["id"], *blueprint["further_networks"]],
        "security groups": [status["controlPlaneSecurityGroup" if blueprint["is_master"] else "workerSecurityGroup"]["id"]],
        "SSH keys": [catalog.PUBLIC_KEY] if blueprint["key_pair"] else [],
        "API": case["control_plane"]["configuration"]["controlPlaneEndpoint"],
    }
    for purpose, disk in blueprint["disks"].items():
        # See the permissions for a master's volumes.
        if blueprint["is_master"] and purpose == "docker":
            purpose = "master's second" if "etcd" in blueprint["disks"] else "etcd"
        if disk["is_local"] and "root" not in blueprint["disks"]:
            purpose = f"beside a local root disk, a local {purpose}"
        named = zone if disk["zone"] == OF_SERVER else disk["zone"]
        kind = "(local disk)" if disk["is_local"] else disk["type"]
        traits |= of_volume(purpose, disk["size"], kind, named or case["draw"]["volume_zones"][0])
    files = blueprint["files"]
    environment = dict(re.findall(r'Environment="(\w+)=(.*)"', files.get(PROXY_FILE, {}).get("content", "")))
    traits |= of_proxies(*(environment.get(name, "") for name in ("http_proxy", "https_proxy", "no_proxy")))
    containerd = tomllib.loads(files.get("/etc/containerd/config.toml", {}).get("content", ""))
    sandbox = containerd.get("plugins", {}).get("io.containerd.grpc.v1.cri", {}).get("sandbox_image", f"{DEFAULT_REGISTRY}/pause")
    traits["registry of pause"] = sandbox.rpartition("/")[0]
    traits |= prefixed("hint ", blueprint["hints"]) | prefixed("kubelet --", blueprint["kubelet"])
    traits |= prefixed("label ", blueprint["node_labels"]) | of_files(files)
    if blueprint["is_master"]:
        maps = {item["metadata"]["name"]: item["data"] for item in case["workload"] if item["kind"] == "ConfigMap"}
        proxy = documents(maps["kube-proxy"]["config.conf"])[0] if "kube-proxy" in maps else {}
        traits |= of_control_plane(case["control_plane"]["configuration"], case["control_plane"]["pods"], proxy, files)
        traits["label node-role.kubernetes.io/control-plane"] = ""
    return traits


def new_server(case: Json, record: Json, node: Json) -> Traits:
    server = node["server"]
    hints = dict(server["scheduler_hints"] or {})
    user_data = json.loads(base64.b64decode(server["user_data"]).removeprefix(b"#cloud-config"))
    ports = [port["id"] for port in node["ports"]]
    traits: Traits = {
        "flavor": server["flavorRef"],
        "image": server["imageRef"],
        "server_group": hints.pop("group", None),
        "has_config_drive": bool(server.get("config_drive")),
        "zone": server.get("availability_zone"),
        "subnets": [address["subnet_id"] for port in node["ports"] for address in port["fixed_ips"]],
        "security groups": [group for port in node["ports"] for group in port["security_groups"]],
        "SSH keys": user_data.get("ssh_authorized_keys", []),
        "floating IP": any(address["port_id"] in ports for address in record["cloud"]["floatingips"]) or None,
    }
    old_groups = [group["id"] for group in case["cloud"]["server_groups"]]
    for group in record["cloud"]["server_groups"]:
        if group["id"] == traits["server_group"] and group["id"] not in old_groups:
            traits["server_group"] = f"a new one of {node['group']}, with {group.get('policy') or group['policies'][0]}"
    for device in server.get("block_device_mapping_v2") or []:
        if device["source_type"] != "volume":
            continue
        volume = next(volume for volume in node["volumes"] if volume["id"] == device["uuid"])
        # The boot script keeps etcd's data on a master's volume, and containerd's on a worker's.
        purpose = "etcd" if node["group"] == "default-master" else "docker"
        if device["boot_index"] == 0:
            purpose, traits["image"] = "root", volume["volume_image_metadata"]["image_id"]
        traits |= of_volume(purpose, volume["size"], volume["volume_type"], volume["availability_zone"] or case["draw"]["volume_zones"][0])
    return traits | prefixed("hint ", hints)


def new_node(case: Json, record: Json, node: Json, kubeadm: Kubeadm) -> Traits:
    script = Script(node["script"])
    settings = script.settings
    registration = script.document("join.yaml", "JoinConfiguration")["nodeRegistration"]
    kubelet = effective([(flag["name"], flag["value"]) for flag in registration["kubeletExtraArgs"]])
    labels = dict(label.split("=", 1) for label in kubelet.pop("node-labels", "").split(",") if label)
    # The owner adds those that a kubelet may not set.
    for item in record["registered"]:
        if item["metadata"]["name"] == node["name"]:
            labels |= item["metadata"]["labels"]
    # The cloud controller gives every Node this label.
    if labels.get(ZONE_LABEL) == node["server"]["OS-EXT-AZ:availability_zone"]:
        del labels[ZONE_LABEL]
    traits = new_server(case, record, node) | prefixed("kubelet --", kubelet) | prefixed("label ", labels) | of_files(script.files)
    traits |= of_proxies(settings["PROXY"], settings["PROXY_TLS"], settings["PROXY_NOT"])
    traits |= {"API": f"{settings['BALANCER']}:{settings['API_PORT']}", "registry of pause": settings["REGISTRY"] or DEFAULT_REGISTRY}
    # With any of these, the script would change the node further.
    traits |= {f"setting {name}": settings[name] or None for name in ("MIRRORS", "INSECURE_REGISTRY", "KEYSTONE_AUTH", "IPV6_PODS")}
    traits["setting POD_NETWORK"] = "built-in" if settings["POD_NETWORK"] == "built-in" else None
    traits["keepalived"] = "keepalived.template" in script.held or None
    if "encryption.yaml" in script.held:
        # The first provider writes.
        providers = script.document("encryption.yaml", "EncryptionConfiguration")["resources"][0]["providers"]
        traits["encryption of Secrets"] = None if "identity" in providers[0] else next(iter(providers[0]))
    if node["group"] == "default-master":
        pods = kubeadm.static_pods(script.document("shared.yaml", "ClusterConfiguration"), script.files)
        own = script.document("init.yaml", "ClusterConfiguration")
        files = script.files | {f"/etc/jeroboam/{name}": {"content": text} for name, text in script.held.items()}
        traits |= of_control_plane(own, pods, script.document("init.yaml", "KubeProxyConfiguration"), files)
    return traits
