"""A model of the controllers that do not run. It adds Machines and their parts, and gives all objects the status of a settled cluster.

The specs are copies of the real templates, so they keep the version of these.
"""

import base64
import copy
import random

from blueprint import Blueprint, of_kind, referenced
from catalog import API_HOST, Json
from expansion import CLUSTER_LABEL
from provider import API_PORT, Provider, Server

FINALIZERS = {
    "Cluster": "cluster.cluster.x-k8s.io",
    "KubeadmControlPlane": "kubeadm.controlplane.cluster.x-k8s.io",
    "MachineDeployment": "cluster.x-k8s.io/machinedeployment",
    "Machine": "machine.cluster.x-k8s.io",
    "OpenStackCluster": "openstackcluster.infrastructure.cluster.x-k8s.io",
    "OpenStackMachine": "openstackmachine.infrastructure.cluster.x-k8s.io",
    "HelmRelease": "addons.stackhpc.com/finalizer",
    "Manifests": "addons.stackhpc.com/finalizer",
}
JANITOR = "janitor.capi.stackhpc.com"


def is_v1beta2(item: Json) -> bool:
    return bool(item["apiVersion"].endswith("/v1beta2"))


def conditions(*kinds: str) -> list[Json]:
    return [{"type": kind, "status": "True", "reason": kind, "lastTransitionTime": "2025-03-04T05:06:07Z"} for kind in kinds]


def status(item: Json) -> Json:
    kind, is_new = item["kind"], is_v1beta2(item)
    common = {"observedGeneration": item["metadata"]["generation"], "conditions": conditions("Available" if is_new else "Ready")}
    counters = ("replicas", "readyReplicas", "availableReplicas", "upToDateReplicas" if is_new else "updatedReplicas")
    counts = dict.fromkeys(counters, item.get("spec", {}).get("replicas"))
    match kind:
        case "Cluster" if is_new:
            initialization = {"infrastructureProvisioned": True, "controlPlaneInitialized": True}
            return common | {"phase": "Provisioned", "initialization": initialization}
        case "Cluster":
            return common | {"phase": "Provisioned", "infrastructureReady": True, "controlPlaneReady": True}
        case "KubeadmControlPlane":
            ready = {"initialization": {"controlPlaneInitialized": True}} if is_new else {"ready": True, "initialized": True}
            return common | counts | ready | {"version": item["spec"]["version"]}
        case "MachineDeployment":
            return common | counts | {"phase": "Running"}
        case "Machine":
            ready = {"initialization": {"bootstrapDataSecretCreated": True, "infrastructureProvisioned": True}}
            node = {"name": item["metadata"]["name"]} | ({} if is_new else {"apiVersion": "v1", "kind": "Node"})
            return common | {"phase": "Running", "nodeRef": node} | (ready if is_new else {"bootstrapReady": True})
        case "KubeadmConfig":
            return common | ({"initialization": {"dataSecretCreated": True}} if is_new else {"ready": True})
        case "OpenStackCluster" | "OpenStackMachine":
            return {"initialization": {"provisioned": True}, "conditions": conditions("Ready")} | ({} if is_new else {"ready": True})
        case "HelmRelease" | "Manifests":
            return {"phase": "Deployed"}
    return {}


def addon_definition(kind: str, plural: str) -> Json:
    schema = {"openAPIV3Schema": {"properties": {"spec": {"properties": {"paused": {"type": "boolean"}}}}}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.addons.stackhpc.com"},
        "spec": {"names": {"kind": kind, "plural": plural}, "versions": [{"name": "v1alpha1", "schema": schema}]},
    }


class Controllers:
    def __init__(self, objects: list[Json], provider: Provider, dice: random.Random) -> None:
        self.objects, self.provider, self.dice = objects, provider, dice
        (self.cluster,) = of_kind(objects, "Cluster")
        self.name = self.cluster["metadata"]["name"]

    def add_group(self, blueprint: Blueprint) -> list[Server]:
        kind = "KubeadmControlPlane" if blueprint.is_master else "MachineDeployment"
        group = referenced(self.objects, {"kind": kind, "name": blueprint.owner})
        if blueprint.bounds and self.dice.random() < 0.5:
            # The autoscaler has been at work.
            group["spec"]["replicas"] = min(group["spec"]["replicas"] + 1, blueprint.bounds[1])
        servers = []
        for number in range(group["spec"]["replicas"]):
            zone = blueprint.zones[number % len(blueprint.zones)] if blueprint.zones else ""
            servers.append(self.provider.add_server(f"{blueprint.owner}-x7k2{number}", blueprint, zone))
            self.add_machine(group, servers[-1], is_first=number == 0)
        return servers

    def machine_of_masters(self, group: Json, is_first: bool) -> tuple[Json, Json, Json]:
        """Returns a master's labels, and the specs of its Machine and its KubeadmConfig."""
        template = copy.deepcopy(group["spec"]["machineTemplate"])
        labels = template.pop("metadata")["labels"] | {"cluster.x-k8s.io/control-plane": ""}
        labels["cluster.x-k8s.io/control-plane-name"] = group["metadata"]["name"]
        machine = template.get("spec", template) | {"clusterName": self.name, "version": group["spec"]["version"]}
        api_group = "bootstrap.cluster.x-k8s.io"
        machine["bootstrap"] = {"configRef": {"apiGroup": api_group} if is_v1beta2(group) else {"apiVersion": f"{api_group}/v1beta2"}}
        machine["readinessGates"] = [{"conditionType": name} for name in ("APIServerPodHealthy", "EtcdMemberHealthy")]
        kubeadm = copy.deepcopy(group["spec"]["kubeadmConfigSpec"])
        del kubeadm["joinConfiguration" if is_first else "initConfiguration"]
        kubeadm["clusterConfiguration"]["featureGates"] = {"ControlPlaneKubeletLocalMode": True}
        if is_first:
            kubeadm["clusterConfiguration"]["controlPlaneEndpoint"] = f"{API_HOST}:{API_PORT}"
        return labels, machine, kubeadm

    def machine_of_workers(self, group: Json) -> tuple[Json, Json, Json]:
        template = copy.deepcopy(group["spec"]["template"])
        name = group["metadata"]["name"]
        labels = template["metadata"]["labels"] | {"cluster.x-k8s.io/deployment-name": name, "cluster.x-k8s.io/set-name": f"{name}-x7k2"}
        kubeadm = referenced(self.objects, template["spec"]["bootstrap"]["configRef"])["spec"]["template"]["spec"]
        return labels, template["spec"], copy.deepcopy(kubeadm)

    def add_machine(self, group: Json, server: Server, is_first: bool) -> None:
        is_master = group["kind"] == "KubeadmControlPlane"
        labels, machine, kubeadm = self.machine_of_masters(group, is_first) if is_master else self.machine_of_workers(group)
        if "joinConfiguration" in kubeadm:
            token = {"apiServerEndpoint": f"{API_HOST}:{API_PORT}", "caCertHashes": ["sha256:" + "0" * 64], "token": "abcdef." + "0" * 16}
            kubeadm["joinConfiguration"]["discovery"] = {"bootstrapToken": token}
        template = referenced(self.objects, machine["infrastructureRef"])
        provider_id = {"providerID": f"openstack:///{server.id}"}
        machine |= provider_id | ({"failureDomain": server.requested_zone} if server.requested_zone else {})
        machine["infrastructureRef"] |= {"kind": "OpenStackMachine", "name": server.name}
        machine["bootstrap"]["configRef"] |= {"kind": "KubeadmConfig", "name": server.name}
        machine["bootstrap"]["dataSecretName"] = server.name
        version = self.cluster["apiVersion"]
        for api_version, kind, spec in (
            (version, "Machine", machine),
            (f"bootstrap.{version}", "KubeadmConfig", kubeadm),
            (template["apiVersion"], "OpenStackMachine", template["spec"]["template"]["spec"] | provider_id),
        ):
            metadata = {"name": server.name, "namespace": group["metadata"]["namespace"], "labels": labels | {CLUSTER_LABEL: self.name}}
            self.objects.append({"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec})

    def settle(self) -> None:
        self.cluster["spec"]["controlPlaneEndpoint"] = {"host": API_HOST, "port": API_PORT}
        is_chart = "topology" not in self.cluster["spec"]
        for item in self.objects:
            self.settle_object(item, is_chart)
        if is_chart:
            self.objects += [addon_definition("HelmRelease", "helmreleases"), addon_definition("Manifests", "manifests")]

    def settle_object(self, item: Json, is_chart: bool) -> None:
        metadata, kind = item["metadata"], item["kind"]
        metadata.pop("managedFields", None)
        metadata.setdefault("generation", 1)
        labels = metadata.setdefault("labels", {})
        finalizers = [FINALIZERS[kind]] if kind in FINALIZERS else []
        if kind in ("HelmRelease", "Manifests"):
            labels["addons.stackhpc.com/cluster"] = self.name
        elif finalizers or kind == "MachineHealthCheck":
            labels[CLUSTER_LABEL] = self.name
        if is_chart and (kind == "OpenStackCluster" or metadata["name"].endswith("-cloud-credentials")):
            finalizers.append(JANITOR)
        if finalizers:
            metadata["finalizers"] = finalizers
        if settled := status(item):
            item["status"] = (item["status"] if kind == "OpenStackCluster" else {}) | settled
        if kind == "Secret" and "cacert" in item.get("data", {}):
            # All public CAs would make up most of a case.
            item["data"]["cacert"] = base64.b64encode(b"(left out)").decode()
