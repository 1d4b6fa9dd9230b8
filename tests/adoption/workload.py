"""The objects in a cluster's own API: kubeadm's configuration, the static pods and the Nodes."""

import copy
import json
import subprocess
import tempfile
from pathlib import Path

import yaml

from blueprint import Blueprint
from catalog import API_HOST, Json
from kubeadm import API_VERSION, NODE_ADDRESS, NODE_NAME, Kubeadm
from management import documents
from provider import API_PORT, Server


def cluster_configuration(cluster: Json, masters: Blueprint, version: str) -> Json:
    """Fills it in as the bootstrap provider does."""
    network = cluster["spec"]["clusterNetwork"]
    configuration = copy.deepcopy(masters.kubeadm["clusterConfiguration"])
    networking = {
        "podSubnet": ",".join(network["pods"]["cidrBlocks"]),
        "serviceSubnet": ",".join(network["services"]["cidrBlocks"]),
        "dnsDomain": network["serviceDomain"],
    }
    return dict(configuration) | {
        "apiVersion": API_VERSION,
        "kind": "ClusterConfiguration",
        "clusterName": cluster["metadata"]["name"],
        "kubernetesVersion": f"v{version}",
        "controlPlaneEndpoint": f"{API_HOST}:{API_PORT}",
        "featureGates": {"ControlPlaneKubeletLocalMode": True},
        "networking": networking,
    }


def with_webhook(kubectl: Path, pod: Json, masters: Blueprint) -> Json:
    """Repeats the `kubectl kustomize` among a master's last commands."""
    for command in masters.kubeadm.get("postKubeadmCommands", []):
        if command.startswith("kubectl kustomize "):
            with tempfile.TemporaryDirectory() as scratch:
                Path(scratch, "kustomization.yml").write_text(masters.files[f"{command.split()[2]}/kustomization.yml"]["content"])
                Path(scratch, "kube-apiserver.yaml").write_text(json.dumps(pod))
                output = subprocess.run([kubectl, "kustomize", scratch], env={"HOME": scratch}, capture_output=True, text=True, check=True)
            (pod,) = documents(output.stdout)
    return pod


def of_system(api_version: str, kind: str, name: str, **fields: object) -> Json:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "namespace": "kube-system"}, **fields}


def config_map(name: str, key: str, document: Json) -> Json:
    return of_system("v1", "ConfigMap", name, data={key: yaml.dump(document, Dumper=yaml.CSafeDumper)})


def proxy_objects(configuration: Json, masters: Blueprint) -> list[Json]:
    if "addon/kube-proxy" in masters.kubeadm["initConfiguration"].get("skipPhases", []):
        return []
    # Both drivers set this address.
    proxy = {
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "kind": "KubeProxyConfiguration",
        "clusterCIDR": configuration["networking"]["podSubnet"],
        "metricsBindAddress": "0.0.0.0:10249",
    }
    image = f"{configuration['imageRepository']}/kube-proxy:{configuration['kubernetesVersion']}"
    spec = {"template": {"spec": {"containers": [{"name": "kube-proxy", "image": image}]}}}
    return [config_map("kube-proxy", "config.conf", proxy), of_system("apps/v1", "DaemonSet", "kube-proxy", spec=spec)]


def mirror_pod(pod: Json, server: Server) -> Json:
    mirror: Json = json.loads(json.dumps(pod).replace(NODE_NAME, server.name).replace(NODE_ADDRESS, server.address))
    mirror["metadata"]["name"] += f"-{server.name}"
    mirror["metadata"].setdefault("annotations", {})["kubernetes.io/config.mirror"] = "0" * 32
    mirror["spec"]["nodeName"] = server.name
    mirror["status"] = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    return mirror


def node(server: Server, blueprint: Blueprint, version: str) -> Json:
    labels = {"kubernetes.io/hostname": server.name, "kubernetes.io/os": "linux", "topology.kubernetes.io/zone": server.zone}
    if blueprint.is_master:
        labels |= {"node-role.kubernetes.io/control-plane": "", "node.kubernetes.io/exclude-from-external-load-balancers": ""}
    annotations = {"cluster.x-k8s.io/owner-kind": "KubeadmControlPlane" if blueprint.is_master else "MachineSet"}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": server.name, "labels": labels | blueprint.node_labels, "annotations": annotations},
        "spec": {"providerID": f"openstack:///{server.id}"},
        "status": {
            "addresses": [{"type": "InternalIP", "address": server.address}],
            "conditions": [{"type": "Ready", "status": "True"}],
            "nodeInfo": {"kubeletVersion": f"v{version}", "bootID": server.id},
        },
    }


def control_plane(kubeadm: Kubeadm, kubectl: Path, cluster: Json, masters: Blueprint, version: str) -> Json:
    """Returns the uploaded `configuration`, and the static `pods` of any master."""
    configuration = kubeadm.with_defaults(cluster_configuration(cluster, masters, version))
    pods = kubeadm.static_pods(configuration, masters.files)
    pods["kube-apiserver"] = with_webhook(kubectl, pods["kube-apiserver"], masters)
    return {"configuration": configuration, "pods": pods}


def system_objects(plane: Json, masters: Blueprint, servers: list[Server]) -> list[Json]:
    kubelet = {"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "cgroupDriver": "systemd"}
    return [
        config_map("kubeadm-config", "ClusterConfiguration", plane["configuration"]),
        config_map("kubelet-config", "kubelet", kubelet),
        *proxy_objects(plane["configuration"], masters),
        *(mirror_pod(pod, server) for server in servers for pod in plane["pods"].values()),
    ]
