"""Replays the calls of cluster-autoscaler's Magnum provider against a live cloud.

The requests, their order and the fields that are read follow cluster-autoscaler/cloudprovider/magnum in kubernetes/autoscaler, run with
`--node-group-auto-discovery=magnum:role=worker`. Whatever would make the provider fail or misjudge a node raises `ReplayError`.
"""

import configparser
import json
import ssl
import time
import urllib.error
import urllib.request
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

Json = dict[str, Any]

REQUEST_TIMEOUT_S = 60
POLL_INTERVAL_S = 3
MAX_PAGES = 100

# The provider refuses a cloud.conf with any other section, or any other key in [Global].
SECTIONS = {"global", "loadbalancer", "blockstorage", "route", "metadata"}
GLOBAL_KEYS = {
    *("auth-url", "username", "user-id", "password", "tenant-id", "tenant-name", "trust-id", "domain-id", "domain-name"),
    *("region", "ca-file", "tls-insecure", "secret-name", "secret-namespace"),
}
MASTER_LABELS = {"node-role.kubernetes.io/master", "node-role.kubernetes.io/control-plane"}
PROVIDER_ID = "openstack:///"


class ReplayError(AssertionError):
    """The cloud or the cluster does not behave as the autoscaler expects."""


def require(condition: object, message: str) -> None:
    if not condition:
        raise ReplayError(message)


@dataclass(frozen=True)
class Instance:
    """A member of a group's `kube_minions`. Without a server, its ID is `fake:///GROUP/INDEX`."""

    id: str
    state: str


@dataclass(frozen=True)
class Result:
    """The names of the scaled group, and of the Nodes that the replay added and removed."""

    group: str
    added: str
    removed: str


def read_cloud_conf(text: str) -> dict[str, str]:
    """Returns the [Global] section of a cloud.conf."""
    parser = configparser.ConfigParser(interpolation=None)
    parser.read_string(text)
    sections = {name.lower(): parser[name] for name in parser.sections()}
    require(sections.keys() <= SECTIONS, f"the provider rejects these sections of cloud.conf: {sections.keys() - SECTIONS}")
    settings = {key: value.strip('"') for key, value in sections.get("global", {}).items()}
    require(settings.keys() <= GLOBAL_KEYS, f"the provider rejects these keys of cloud.conf: {settings.keys() - GLOBAL_KEYS}")
    missing = {"auth-url", "user-id", "password", "trust-id"} - settings.keys()
    require(not missing, f"cloud.conf lacks {missing}")
    return settings


class Cloud:
    """A Keystone session with the cluster's trust."""

    def __init__(self, settings: dict[str, str], ca_file: str | None) -> None:
        https = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=ca_file))
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), https)
        self.region = settings.get("region")
        self.token = ""
        identity = {"methods": ["password"], "password": {"user": {"id": settings["user-id"], "password": settings["password"]}}}
        auth = {"identity": identity, "scope": {"OS-TRUST:trust": {"id": settings["trust-id"]}}}
        keystone = settings["auth-url"].rstrip("/").removesuffix("/v3")
        self.token, body = self.send(f"{keystone}/v3/auth/tokens", {"auth": auth}, {})
        self.catalog: list[Json] = body["token"]["catalog"]

    def send(self, url: str, body: Json | None, headers: dict[str, str]) -> tuple[str, Json]:
        """Sends a GET, or a POST of `body`, and follows Heat's redirects. Returns a new token, if any, and the response."""
        headers = {"Accept": "application/json", **headers}
        if self.token:
            headers["X-Auth-Token"] = self.token
        if body is not None:
            headers["Content-Type"] = "application/json"
        request = urllib.request.Request(url, None if body is None else json.dumps(body).encode(), headers)
        try:
            with self.opener.open(request, timeout=REQUEST_TIMEOUT_S) as response:
                return response.headers.get("X-Subject-Token", ""), json.load(response)
        except urllib.error.HTTPError as error:
            raise ReplayError(f"{request.get_method()} {url}: {error.code} {error.read(1000).decode(errors='replace')}") from None

    def endpoint(self, service_type: str, name: str) -> str:
        """Returns the public URL of a service. The provider matches both its type and its name."""
        services = (service for service in self.catalog if service["type"] == service_type and service.get("name") == name)
        for endpoint in (endpoint for service in services for endpoint in service["endpoints"]):
            if endpoint["interface"] == "public" and (
                not self.region or self.region in (endpoint.get("region"), endpoint.get("region_id"))
            ):
                return str(endpoint["url"]).rstrip("/")
        raise ReplayError(f"the catalog has no public endpoint of type {service_type} with the name {name}")


def is_uuid(text: str) -> bool:
    try:
        uuid.UUID(text)
    except ValueError:
        return False
    return True


class Provider:
    """The provider's calls to Magnum and Heat for one cluster."""

    def __init__(self, cloud: Cloud, cluster: str) -> None:
        self.cloud = cloud
        self.cluster_url = f"{cloud.endpoint('container-infra', 'magnum')}/clusters/{cluster}"
        require(self.magnum("")["uuid"] == cluster, f"{cluster} is not the cluster's UUID")
        self.heat_url = cloud.endpoint("orchestration", "heat")
        # Nova only supplies flavors for scaling from zero, but the provider does not start without its endpoint.
        cloud.endpoint("compute", "nova")
        self.minion_stacks: dict[str, str] = {}

    def magnum(self, path: str, body: Json | None = None) -> Json:
        url = path if "://" in path else self.cluster_url + path
        return self.cloud.send(url, body, {"OpenStack-API-Version": "container-infra latest"})[1]

    def heat(self, path: str) -> Json:
        return self.cloud.send(f"{self.heat_url}/stacks/{path}", None, {})[1]

    def worker_groups(self) -> list[Json]:
        groups: list[Json] = []
        path = "/nodegroups"
        for _ in range(MAX_PAGES):
            page = self.magnum(path)
            groups += page["nodegroups"]
            if not (path := page.get("next")):
                return [group for group in groups if group["role"] != "master"]
        raise ReplayError(f"the list of node groups has more than {MAX_PAGES} pages")

    def group(self, group: str) -> Json:
        return self.magnum(f"/nodegroups/{group}")

    def discover(self) -> list[Json]:
        """Returns the groups that are autoscaled (`autoDiscoverNodeGroups`)."""
        groups = [self.group(group["uuid"]) for group in self.worker_groups()]
        return [group for group in groups if group["max_node_count"] is not None and group["role"] == "worker"]

    def minion_stack(self, group: str) -> str:
        """Returns `NAME/ID` of a group's `kube_minions`. The provider looks it up only once (`fetchNodeGroupStackIDs`)."""
        if group not in self.minion_stacks:
            stack_id = self.group(group)["stack_id"]
            require(stack_id, f"node group {group} has no stack_id")
            name = self.heat(stack_id)["stack"]["stack_name"]
            minions = self.heat(f"{name}/{stack_id}/resources/kube_minions")["resource"]["physical_resource_id"]
            self.minion_stacks[group] = f"{self.heat(minions)['stack']['stack_name']}/{minions}"
        return self.minion_stacks[group]

    def refs_map(self, group: str) -> dict[str, str]:
        """Returns the server ID of each index. The provider panics on any other type."""
        for output in self.heat(self.minion_stack(group))["stack"].get("outputs") or []:
            if output["output_key"] == "refs_map":
                refs = output["output_value"]
                require(isinstance(refs, dict) and all(isinstance(ref, str) for ref in refs.values()), f"refs_map is {refs!r}")
                return dict(refs)
        return {}

    def instances(self, group: str) -> list[Instance]:
        """Returns the members of a group (`getNodes`)."""
        minions = self.heat(f"{self.minion_stack(group)}/resources")["resources"]
        refs = self.refs_map(group)
        instances = []
        for minion in minions:
            index, status = minion["resource_name"], minion["resource_status"]
            fake = f"fake:///{group}/{index}"
            real = PROVIDER_ID + refs[index] if refs.get(index, "kube-minion") != "kube-minion" else None
            if status in ("CREATE_COMPLETE", "UPDATE_COMPLETE"):
                instances.append(Instance(real or fake, "running"))
            elif status in ("CREATE_FAILED", "UPDATE_FAILED"):
                instances.append(Instance(fake, "failed"))
            elif status == "DELETE_IN_PROGRESS" and real:
                instances.append(Instance(real, "deleting"))
            elif status == "UPDATE_IN_PROGRESS" and real:
                resources = self.heat(f"{minion['physical_resource_id']}/resources")["resources"]
                complete = {resource["resource_name"] for resource in resources if resource["resource_status"] == "CREATE_COMPLETE"}
                instances.append(Instance(real, "running" if {"kube-minion", "node_config_deployment"} <= complete else "creating"))
            elif status in ("INIT_COMPLETE", "CREATE_IN_PROGRESS", "UPDATE_IN_PROGRESS"):
                instances.append(Instance(fake, "creating"))
        return instances

    def group_of(self, node: Json) -> str | None:
        """Returns the UUID of a Node's group, or `None` for a master (`NodeGroupForNode`)."""
        if MASTER_LABELS & node["metadata"].get("labels", {}).keys():
            return None
        for group in sorted(self.worker_groups(), key=lambda group: -group["node_count"]):
            if any(is_uuid(ref) and PROVIDER_ID + ref == provider_id(node) for ref in self.refs_map(group["uuid"]).values()):
                return str(group["uuid"])
        raise ReplayError(f"no node group has the Node {node['metadata']['name']} with the provider ID {provider_id(node)!r}")

    def resize(self, group: str, node_count: int, remove: list[str]) -> None:
        """Resizes a group (`updateNodeCount` and `deleteNodes`)."""
        self.magnum("/actions/resize", {"node_count": node_count, "nodegroup": group, **({"nodes_to_remove": remove} if remove else {})})


def provider_id(node: Json) -> str:
    return str(node["spec"].get("providerID", ""))


def is_ready(node: Json) -> bool:
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in node["status"].get("conditions", []))


def wait_for[T](what: str, timeout_s: float, check: Callable[[], T | None]) -> T:
    deadline = time.monotonic() + timeout_s
    while (found := check()) is None:
        require(time.monotonic() < deadline, f"timed out after {timeout_s} s waiting for {what}")
        time.sleep(POLL_INTERVAL_S)
    return found


def replay(
    cloud_conf: str,
    cluster: str,
    list_nodes: Callable[[], Json],
    *,
    group_name: str = "default-worker",
    remove: str | None = None,
    ca_file: str | None = None,
    timeout_s: float = 900,
) -> Result:
    """Adds one node to a group, then deletes another one, and checks that no other Node of the cluster comes or goes.

    `cloud_conf` is the text of a node's /etc/openstack/cloud.conf. Its `ca-file` is a path on that node, so `ca_file` takes its place.
    `list_nodes` returns the parsed output of `kubectl get nodes -o json`. The group needs at least one node, and a `max_node_count` above
    its size. `remove` names the Node to delete; the default is the group's oldest, which a plain resize would keep.
    """
    provider = Provider(Cloud(read_cloud_conf(cloud_conf), ca_file), cluster)

    def nodes() -> dict[str, Json]:
        return {node["metadata"]["name"]: node for node in list_nodes()["items"]}

    discovered = {group["name"]: group for group in provider.discover()}
    require(group_name in discovered, f"discovered {sorted(discovered)}, but not {group_name}; it needs a max_node_count")
    for found in discovered.values():
        provider.minion_stack(found["uuid"])
    group, size = discovered[group_name]["uuid"], discovered[group_name]["node_count"]
    require(0 < size < discovered[group_name]["max_node_count"], f"{group_name} must have a node, and room for one more")

    def members(current: dict[str, Json], count: int) -> set[str]:
        """Maps every Node to its group, and checks that Heat and Kubernetes agree on the scaled group's nodes."""
        names = {name for name, node in current.items() if provider.group_of(node) == group}
        instances, expected = provider.instances(group), {Instance(provider_id(current[name]), "running") for name in names}
        require(len(names) == len(instances) == count and set(instances) == expected, f"expected {count} of {expected}, not {instances}")
        return names

    def resized(count: int, untouched: set[str]) -> dict[str, Json] | None:
        """Does what each loop of the autoscaler does during a resize. Returns the Nodes once it is complete."""
        shown, current = provider.group(group), nodes()
        require(not shown["status"].endswith("_FAILED"), f"the resize failed: {shown['status_reason']}")
        require(untouched <= current.keys(), f"these Nodes were removed without being named: {untouched - current.keys()}")
        failed = [instance for instance in provider.instances(group) if instance.state == "failed"]
        require(not failed, f"the autoscaler would delete {failed}")
        complete = shown["status"] == "UPDATE_COMPLETE" and shown["node_count"] == count
        return current if complete and len(current) == len(before) + count - size and all(map(is_ready, current.values())) else None

    before = nodes()
    old = members(before, size)
    removed = remove or min(old, key=lambda name: (before[name]["metadata"]["creationTimestamp"], name))
    require(removed in old, f"{removed} is not a Node of {group_name}")

    provider.resize(group, size + 1, [])
    grown = wait_for("the new node", timeout_s, lambda: resized(size + 1, set(before)))
    (added,) = members(grown, size + 1) - old

    system_uuid = grown[removed]["status"]["nodeInfo"]["systemUUID"]
    require(PROVIDER_ID + system_uuid.lower() == provider_id(grown[removed]), f"the system UUID of {removed} is not its server's ID")
    provider.resize(group, size, [system_uuid])
    after = wait_for(f"the removal of {removed}", timeout_s, lambda: resized(size, grown.keys() - {removed}))
    expected = {name: provider_id(node) for name, node in grown.items() if name != removed}
    require({name: provider_id(node) for name, node in after.items()} == expected, f"expected the Nodes {expected}, not {sorted(after)}")
    members(after, size)
    return Result(group_name, added, removed)
