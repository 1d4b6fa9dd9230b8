"""Turns a driver's output into a cluster's objects: with Helm for the chart, and with the topology controller for a ClusterClass."""

import base64
import contextlib
import importlib.resources
import subprocess
from pathlib import Path

from catalog import Json, Refused
from management import WATCHED, Api, Missing, collection, documents, until

CLUSTER_LABEL = "cluster.x-k8s.io/cluster-name"
ADDONS = "addons.cluster.x-k8s.io/v1beta2"
CORE = "cluster.x-k8s.io/v1beta2"
CONTROL_PLANE = "controlplane.cluster.x-k8s.io/v1beta2"
INFRASTRUCTURE = "infrastructure.cluster.x-k8s.io/v1beta1"
# The kinds that the topology controller creates.
TOPOLOGY = (
    (CORE, "MachineDeployment"),
    (CORE, "MachineHealthCheck"),
    (CONTROL_PLANE, "KubeadmControlPlane"),
    ("bootstrap.cluster.x-k8s.io/v1beta2", "KubeadmConfigTemplate"),
    (INFRASTRUCTURE, "OpenStackCluster"),
    (INFRASTRUCTURE, "OpenStackMachineTemplate"),
)


def is_converted(item: Json) -> bool:
    """Whether it is of a kind whose webhooks run."""
    group = item["apiVersion"].partition("/")[0]
    return bool(group.endswith("cluster.x-k8s.io") and not group.startswith("infrastructure."))


def in_version(api: Api, items: list[Json], version: str) -> list[Json]:
    """Returns the objects as the management cluster serves them at this version of Cluster API."""
    served = []
    for item in items:
        wanted = f"{item['apiVersion'].partition('/')[0]}/{version}"
        served.append(api.send("GET", api.path(item, wanted)) if is_converted(item) and item["apiVersion"] != wanted else item)
    return served


def release(helm: Path, chart: Path, name: str, namespace: str) -> list[Json]:
    """Returns the objects of the release whose values the driver has saved."""
    command = [str(helm), "template", name, str(chart), "--namespace", namespace, "--values", "values"]
    result = subprocess.run(command, capture_output=True, text=True, check=False, env={"HOME": str(Path.cwd())})
    if result.returncode:
        raise Refused(result.stderr)
    items = documents(result.stdout)
    for item in items:
        metadata = item["metadata"]
        metadata["namespace"] = namespace
        metadata["labels"] = (metadata.get("labels") or {}) | {"app.kubernetes.io/managed-by": "Helm"}
        annotations = {"meta.helm.sh/release-name": name, "meta.helm.sh/release-namespace": namespace}
        metadata["annotations"] = (metadata.get("annotations") or {}) | annotations
        if texts := item.pop("stringData", None):
            item["data"] = {key: base64.b64encode(text.encode()).decode() for key, text in texts.items()}
    return items


def of_chart(api: Api, helm: Path, chart: Path, name: str) -> list[Json]:
    items = []
    for item in release(helm, chart, name, "magnum-demo"):
        # The installed OpenStack provider has no later version.
        is_served = is_converted(item) or item["apiVersion"] == INFRASTRUCTURE
        items.append(api.create(item) if is_served else item)
    return items + api.select("v1", "Secret", "magnum-demo", f"{CLUSTER_LABEL}={name}")


def forget(api: Api, namespace: str) -> None:
    """Deletes a case's objects. Their controllers would keep retrying, and each list would read them."""
    api.send("DELETE", collection("v1", "Secret", namespace))
    if namespace != "magnum-system":
        return
    selections = [(CORE, "Cluster", ""), (ADDONS, "ClusterResourceSet", ""), (ADDONS, "ClusterResourceSetBinding", "")]
    for api_version, kind, selector in selections + [(*kind, CLUSTER_LABEL) for kind in TOPOLOGY]:
        for item in api.select(api_version, kind, namespace, selector):
            with contextlib.suppress(Missing):
                if api.send("DELETE", api.path(item))["metadata"].get("finalizers"):
                    api.send("PATCH", api.path(item), {"metadata": {"finalizers": None}})


def restore_disk_setup(api: Api, path: str) -> None:
    """magnum-cluster-api 0.28 patches an empty `diskSetup` of its templates, which Cluster API drops from 1.11 on."""
    patches = api.send("GET", path)["spec"]["patches"]
    definitions = [definition for patch in patches if patch["name"] == "addEmptyLists" for definition in patch["definitions"]]
    for operations in (definition["jsonPatches"] for definition in definitions):
        parents = [operation["path"].rpartition("/")[0] for operation in operations if "/diskSetup/" in operation["path"]]
        operations[:0] = [{"op": "add", "path": parent, "value": {}} for parent in parents[:1]]
    if definitions:
        api.send("PATCH", path, {"spec": {"patches": patches}})


def of_topology(api: Api, helm: Path, rows: Json) -> list[Json]:
    name, uuid = rows["cluster"]["stack_id"], rows["cluster"]["uuid"]
    path = f"{collection(CORE, 'Cluster', 'magnum-system')}/{name}"

    def owned(api_version: str, kind: str) -> list[Json]:
        return api.select(api_version, kind, "magnum-system", f"{CLUSTER_LABEL}={name}")

    def watch(target: str, value: str | None) -> Json:
        return api.send("PATCH", target, {"metadata": {"labels": {WATCHED: value}}})

    def is_expanded() -> bool:
        conditions = api.send("GET", path).get("status", {}).get("conditions", [])
        return any(condition["type"] == "TopologyReconciled" and condition["status"] == "True" for condition in conditions)

    topology = api.send("GET", path)["spec"]["topology"]
    cluster_class = f"{collection(CORE, 'ClusterClass', 'magnum-system')}/{topology['classRef']['name']}"
    restore_disk_setup(api, cluster_class)
    watch(cluster_class, "drawn")
    watch(path, "drawn")
    (control_plane,) = until(f"the control plane of {name}", lambda: owned(CONTROL_PLANE, "KubeadmControlPlane"), 120)
    # Workers wait for the control plane.
    api.send("PATCH", f"{api.path(control_plane)}/status", {"status": {"version": topology["version"]}})
    api.send("PATCH", path, {"metadata": {"annotations": {"wake": "up"}}})
    groups = len(topology["workers"]["machineDeployments"])
    until(f"the topology of {name}", lambda: len(owned(CORE, "MachineDeployment")) == groups and is_expanded(), 120)
    items = [api.send("PATCH", path, {"metadata": {"labels": {WATCHED: None}, "annotations": {"wake": None}}})]
    for api_version, kind in TOPOLOGY:
        items += owned(api_version, kind)
    items += owned("v1", "Secret")
    items += api.select("v1", "Secret", "magnum-system", f"cluster-uuid={uuid}")
    for suffix in (uuid, f"{name}-cloud-provider"):
        for api_version, kind in (("v1", "Secret"), (ADDONS, "ClusterResourceSet")):
            selected = api.send("GET", f"{collection(api_version, kind, 'magnum-system')}?fieldSelector=metadata.name={suffix}")
            items += [{"apiVersion": api_version, "kind": kind, **item} for item in selected["items"]]
    if Path("values").exists():
        chart = importlib.resources.files("magnum_cluster_api") / "charts/cluster-autoscaler"
        items += release(helm, Path(str(chart)), name, "magnum-system")
    return items
