"""The workloads of the campaign, and a client that keeps requesting one of them."""

import http.client
import threading
import time
from contextlib import ContextDecorator

from cloud import Cluster, Json, eventually, is_ready, log, machines

IMAGE = "registry.k8s.io/busybox:1"
NODE_PORT = 30080


def pod(name: str, node: str | None, script: str = "sleep 86400", volume_claim: str | None = None) -> Json:
    container: Json = {"name": name, "image": IMAGE, "command": ["sh", "-c", script]}
    spec: Json = {"containers": [container], "terminationGracePeriodSeconds": 1}
    if node:
        spec["nodeName"] = node
    if volume_claim:
        container["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
        spec["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": volume_claim}}]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}}, "spec": spec}


def start(cluster: Cluster, manifest: Json) -> Json:
    name = manifest["metadata"]["name"]
    cluster.kubectl("delete", "pod", name, "--ignore-not-found")
    eventually(f"pod {name} to be accepted", lambda: cluster.apply(manifest) or True)
    return eventually(f"pod {name}", lambda: found if is_ready(found := cluster.get("pod", name)) else None)


def deploy_web(cluster: Cluster) -> None:
    """Two replicas that respond with their node's name. A node's port leads only to its own pods, so a response proves one of them."""
    labels = {"app": "web"}
    template = pod("web", None, "mkdir /www; echo $NODE >/www/index.html; exec httpd -f -p 8080 -h /www")
    template["spec"]["containers"][0] |= {
        "env": [{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
        "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 2, "timeoutSeconds": 5},
    }
    apart = {"labelSelector": {"matchLabels": labels}, "topologyKey": "kubernetes.io/hostname"}
    template["spec"]["affinity"] = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]}}
    deployment = {
        "replicas": 2,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": template["spec"]},
    }
    port = {"port": 80, "targetPort": 8080, "nodePort": NODE_PORT}
    service = {"type": "NodePort", "externalTrafficPolicy": "Local", "selector": labels, "ports": [port]}
    budget = {"minAvailable": 1, "selector": {"matchLabels": labels}}
    kinds = [("apps/v1", "Deployment", deployment), ("v1", "Service", service), ("policy/v1", "PodDisruptionBudget", budget)]
    cluster.apply(*({"apiVersion": version, "kind": kind, "metadata": {"name": "web"}, "spec": spec} for version, kind, spec in kinds))
    wait_for_web(cluster)


def wait_for_web(cluster: Cluster) -> None:
    eventually("two replicas", lambda: cluster.get("deployment", "web")["status"].get("readyReplicas") == 2)


def fetch(cluster: Cluster, client: str, host: str) -> str:
    return cluster.kubectl("exec", client, "--", "timeout", "5", "wget", "-qO-", f"http://{host}/")


class Availability(ContextDecorator):
    """Requests `web` twice a second from outside, trying each node as a load balancer would. Fails if a round gets no response."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.rounds = cluster, 0
        self.failures: list[str] = []
        self.addresses: list[str] = []
        self.stop = threading.Event()
        self.thread = threading.Thread(target=self.probe, daemon=True)

    def __enter__(self) -> None:
        wait_for_web(self.cluster)
        self.thread.start()

    def __exit__(self, error: object, *_: object) -> None:
        alive = self.thread.is_alive()
        self.stop.set()
        self.thread.join()
        log(f"web responded in {self.rounds - len(self.failures)} of {self.rounds} rounds")
        assert error or (alive and self.rounds and not self.failures), f"web did not respond at {self.failures}"

    def probe(self) -> None:
        while not self.stop.wait(0.5):
            self.rounds += 1
            if not self.any_responds():
                self.addresses = self.find_addresses()
                if not self.any_responds():
                    self.failures.append(time.strftime("%H:%M:%S"))

    def find_addresses(self) -> list[str]:
        return [ip.floating_ip_address for ip in self.cluster.tenant.api.network.ips()]

    def any_responds(self) -> bool:
        for address in self.addresses:
            if self.request(address).startswith("minion-"):
                self.addresses = [address, *(other for other in self.addresses if other != address)]
                return True
        return False

    def request(self, address: str) -> str:
        connection = http.client.HTTPConnection(address, NODE_PORT, timeout=2)
        try:
            connection.request("GET", "/")
            return connection.getresponse().read().decode(errors="replace")
        except OSError, http.client.HTTPException:
            return ""
        finally:
            connection.close()


class PrivateAvailability(Availability):
    """Requests `web` of a cluster without floating IPs from its own servers. An address is a client's server ID and a worker's IP.

    No worker requests its own port, because kube-proxy would send that request to any replica, also to one on a lost node.
    """

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.prefix = f"jeroboam-{cluster.show()['uuid']}-"

    def find_addresses(self) -> list[str]:
        servers = list(self.cluster.tenant.api.compute.servers(name=self.prefix))
        ports = [(server, port["addr"]) for server in servers for network in server.addresses.values() for port in network]
        return [f"{client.id} {ip}" for target, ip in ports if "-minion-" in target.name for client in servers if client.id != target.id]

    def request(self, address: str) -> str:
        client, ip = address.split()
        try:
            return machines("exec", client, "curl", "-sf", "--noproxy", "*", "--max-time", "2", f"http://{ip}:{NODE_PORT}/")
        except AssertionError:
            return ""
