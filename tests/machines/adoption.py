"""Jeroboam adopts the clusters that `magnum.py` has created, hands them back, and adopts them for good.

usage: cargo xtask machines in env TEST_CLOUD_DRIVER=openstack python tests/machines/adoption.py chart|topology [STEP…]

The members and `cargo xtask machines magnum` must run, and the step `create_chart` or `create_topology` of `magnum.py` must have.
"""

import base64
import http.client
import json
import shlex
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from urllib.parse import urlsplit

import usage

if __name__ == "__main__":
    usage.exit_on_help(__file__)

from keystoneauth1.exceptions import Conflict, NotFound

import hand_built
import magnum
import workloads
from cloud import MEMBERS, WORK, Cluster, Json, Tenant, configure_members, eventually, is_ready, log, machines, run, run_step
from magnum import MANAGEMENT, management

DRIVERS = ["k8s_capi_helm_v1", "k8s_cluster_api_ubuntu"]
# The webhook's policy of either driver lets the tenant read this. Kubernetes' own roles do not.
PODS = "/api/v1/namespaces/default/pods?limit=1"
CSI = "cinder.csi.openstack.org"
OPEN_PORT, CLOSED_PORT = 8081, 8082
# A pod of `web` reports the ports of `backend` that it reaches.
WEB = f"""mkdir -p /www/cgi-bin; echo hello >/www/index.html
cat >/www/cgi-bin/ports <<'END'
#!/bin/sh
printf 'Content-Type: text/plain\\r\\n\\r\\n'
timeout 25 wget -qO- http://$BACKEND_SERVICE_HOST:{OPEN_PORT}/
timeout 2 wget -qO- http://$BACKEND_SERVICE_HOST:{CLOSED_PORT}/
END
chmod +x /www/cgi-bin/ports; exec httpd -f -p 8080 -h /www"""
BACKEND = f"""mkdir /open /closed; echo open >/open/index.html; echo closed >/closed/index.html
httpd -p {OPEN_PORT} -h /open; exec httpd -f -p {CLOSED_PORT} -h /closed"""


class Subject:
    """One cluster as Magnum and as Jeroboam show it. Both use the kubeconfig from before the adoption."""

    def __init__(self, old: magnum.MagnumCluster) -> None:
        self.old, self.new = old, Cluster(Tenant(old.tenant.name), old.name)
        self.tenant, self.notes = self.new.tenant, old.directory / "notes.json"

    def noted(self, key: str) -> str:
        return json.loads(self.notes.read_text())[key]

    def adopt(self, step: str, *options: str) -> list[str]:
        """Runs a step, and returns its actions."""
        command = [str(MEMBERS / "jeroboam"), "--os-cloud", "admin", "adopt", step, self.noted("uuid"), "--json", "--settle", "10s"]
        command += ["--kubeconfig", str(MANAGEMENT), *shlex.split((magnum.STATE / "host-options").read_text()), *options]
        result = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=1800)
        assert result.returncode == 0, result.stdout
        return json.loads(result.stdout)["clusters"][0]["actions"]

    def resize(self, cluster: Cluster, count: int, **fields: object) -> None:
        cluster.tenant.magnum("POST", f"/clusters/{cluster.name}/actions/resize", {"node_count": count, **fields})

    def identities(self) -> set[str]:
        """The IDs of all servers, of their boots, and of the containers that run."""
        nodes = self.old.nodes()
        found = {text for node in nodes.values() for text in (node["spec"]["providerID"], node["status"]["nodeInfo"]["bootID"])}
        # Kubernetes lists the pods of a deleted Node for another minute.
        pods = (pod for pod in self.old.get("pods", "-A")["items"] if pod["spec"].get("nodeName") in nodes)
        # Calico's Typha takes five minutes to end after an earlier step has removed a node.
        pods = (pod for pod in pods if "deletionTimestamp" not in pod["metadata"])
        containers = (status for pod in pods for status in pod["status"].get("containerStatuses", []))
        return found | {status["containerID"] for status in containers if status["ready"]}

    def workers(self) -> dict[str, str]:
        nodes = self.old.nodes()
        is_worker = {name: "node-role.kubernetes.io/control-plane" not in node["metadata"]["labels"] for name, node in nodes.items()}
        return {name: server for name, server in self.old.servers().items() if is_worker[name]}

    def masters(self) -> dict[str, str]:
        return dict(self.old.servers().items() - self.workers().items())

    def allowed_ranges(self) -> set[str]:
        (listener,) = self.tenant.api.load_balancer.listeners(protocol_port=6443)
        return set(listener.allowed_cidrs or ())

    def old_autoscalers(self) -> int:
        """The pods that the driver's autoscaler should have."""
        deployments = json.loads(management("get", "deployments", "-A", "-o", "json"))["items"]
        (own,) = (found for found in deployments if found["metadata"]["name"].startswith(f"{self.noted('name')}-autoscaler"))
        return int(own["spec"]["replicas"])

    def logs_in(self, token: str) -> bool:
        """As kubectl does, this repeats a request whose connection fails, but not one that is refused."""
        context = ssl.create_default_context(cadata=self.noted("ca"))
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        for _ in range(3):
            connection = http.client.HTTPSConnection(urlsplit(self.noted("api")).netloc, timeout=30, context=context)
            if response := request(connection, PODS, {"Authorization": f"Bearer {token}"}):
                return response[0] == 200
            time.sleep(1)
        return False

    def check_masters(self) -> None:
        """Each accepts a token that it cannot have cached, and keeps etcd on a volume."""
        token = Tenant(self.tenant.name).api.auth_token
        for name, server in self.masters().items():
            curl = ["curl", "-sSfk", "--noproxy", "*", "-H", f"Authorization: Bearer {token}", f"https://127.0.0.1:6443{PODS}"]
            assert json.loads(machines("exec", server, *curl))["kind"] == "PodList", name
            machines("exec", server, "mountpoint", "/var/lib/etcd")

    def check_old_credentials(self) -> None:
        assert self.old.nodes()
        cluster = json.loads(self.old.kubectl("config", "view", "--raw", "-o", "json"))["clusters"][0]
        config = {"clusters": [cluster], "users": [{"name": "token", "user": {"token": self.noted("token")}}], "current-context": "own"}
        config["contexts"] = [{"name": "own", "context": {"cluster": cluster["name"], "user": "token"}}]
        (path := self.old.directory / "token-config").write_text(json.dumps(config))
        assert "system:serviceaccount:default:default" in run("kubectl", "--kubeconfig", str(path), "auth", "whoami")

    def check_tenants_resources(self) -> None:
        assert self.tenant.api.block_storage.get_volume(self.noted("volume")).status == "available"
        assert responds(self.noted("address"))

    @contextmanager
    def probed(self) -> Iterator[None]:
        """Keeps checking the Service through its load balancer, the NetworkPolicy and a Keystone login. No probe may fail."""
        address, token, stop = self.noted("address"), Tenant(self.tenant.name).api.auth_token, threading.Event()
        probes = [
            Probe("the Service responded", 0.5, lambda: responds(address), stop),
            Probe("the NetworkPolicy held", 1, lambda: reached_ports(address) == ["open"], stop),
            Probe("the Keystone token logged in", 2, lambda: self.logs_in(token), stop),
        ]
        try:
            yield
            assert all(probe.is_alive() for probe in probes)
        finally:
            stop.set()
            for probe in probes:
                probe.join()
                log(f"{probe.name} in {probe.count - len(probe.failures)} of {probe.count} probes")
        assert all(probe.count and not probe.failures for probe in probes), {probe.name: probe.failures for probe in probes}
        self.check_masters()


class Probe(threading.Thread):
    """Repeats a check from its creation until `stop` is set."""

    def __init__(self, name: str, pause_s: float, check: Callable[[], bool], stop: threading.Event) -> None:
        super().__init__(name=name, daemon=True)
        self.pause_s, self.check, self.stop, self.count = pause_s, check, stop, 0
        self.failures: list[str] = []
        self.start()

    def run(self) -> None:
        while not self.stop.wait(self.pause_s):
            began = time.strftime("%H:%M:%S")
            self.count += 1
            if not self.check():
                self.failures.append(began)
                log(f"failed since {began}: {self.name}")


def request(connection: http.client.HTTPConnection, path: str, headers: dict[str, str] | None = None) -> tuple[int, str] | None:
    """Returns the status and the body, if there is a response."""
    try:
        connection.request("GET", path, headers=headers or {})
        response = connection.getresponse()
        return response.status, response.read().decode()
    except (OSError, http.client.HTTPException) as error:
        log(f"{connection.host}{path}: {error!r}")
        return None
    finally:
        connection.close()


def responds(address: str) -> bool:
    return request(http.client.HTTPConnection(address, 80, timeout=30), "/") == (200, "hello\n")


def reached_ports(address: str) -> list[str]:
    response = request(http.client.HTTPConnection(address, 80, timeout=30), "/cgi-bin/ports")
    return response[1].split() if response else []


def refusal(error: type[Exception], call: Callable[[], object]) -> str:
    try:
        call()
    except error as refused:
        return str(refused.response.text)
    raise AssertionError("the request was accepted")


def deploy(cluster: Cluster, name: str, script: str, probed_port: int, service: Json) -> None:
    """Two replicas with a Service, which stays available during a drain."""
    labels, pod = {"app": name}, workloads.pod(name, None, script)["spec"]
    probe, last_requests = {"tcpSocket": {"port": probed_port}, "timeoutSeconds": 10}, {"preStop": {"sleep": {"seconds": 15}}}
    pod["containers"][0] |= {"readinessProbe": probe, "lifecycle": last_requests}
    pod["terminationGracePeriodSeconds"] = 16
    template = {"metadata": {"labels": labels}, "spec": pod}
    specs: dict[tuple[str, str], Json] = {
        ("apps/v1", "Deployment"): {"replicas": 2, "selector": {"matchLabels": labels}, "template": template},
        ("v1", "Service"): service | {"selector": labels},
        ("policy/v1", "PodDisruptionBudget"): {"minAvailable": 1, "selector": {"matchLabels": labels}},
    }
    cluster.apply(*({"apiVersion": api, "kind": kind, "metadata": {"name": name}, "spec": spec} for (api, kind), spec in specs.items()))
    eventually(f"the replicas of {name}", lambda: cluster.get("deployment", name)["status"].get("readyReplicas") == 2)


def close_port(cluster: Cluster, address: str) -> None:
    """A NetworkPolicy leaves `web` only one of the two ports of `backend`."""
    cluster.kubectl("delete", "networkpolicy", "backend", "--ignore-not-found")
    eventually("both ports", lambda: reached_ports(address) == ["open", "closed"])
    rule = {"from": [{"podSelector": {"matchLabels": {"app": "web"}}}], "ports": [{"port": OPEN_PORT}]}
    spec = {"podSelector": {"matchLabels": {"app": "backend"}}, "ingress": [rule]}
    cluster.apply({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "backend"}, "spec": spec})
    eventually("the policy", lambda: reached_ports(address) == ["open"])


def visit_volume(subject: Subject, word: str) -> list[str]:
    """A pod adds a word to the claim's volume, and returns all of them. The volume is then detached again."""
    cluster = subject.old
    workloads.start(cluster, workloads.pod("db", None, f"echo {word} >>/data/visits; sync; sleep 86400", volume_claim="data"))
    words = cluster.kubectl("exec", "db", "--", "cat", "/data/visits").split()
    cluster.kubectl("delete", "pod", "db")
    eventually("the volume to be detached", lambda: not cluster.get("volumeattachments")["items"])
    return words


def grant_viewer(tenant: Tenant) -> None:
    """The chart's webhook lets only roles of its own do anything."""
    identity = Tenant("admin").api.identity
    role = identity.find_role("k8s_viewer") or identity.create_role(name="k8s_viewer")
    identity.assign_project_role_to_user(tenant.api.current_project_id, tenant.api.current_user_id, role)


def prepare(subject: Subject) -> None:
    """The tenant has a Service with a load balancer, a NetworkPolicy, a token, and a volume of Cinder CSI."""
    old = subject.old
    if "[drivers.openstack]" not in (MEMBERS / "jeroboam.toml").read_text():
        (catalog := WORK / "catalog.yaml").write_text(json.dumps({"addons": {"autoscaler": {"repository": magnum.CHARTS}}}))
        configure_members(True, catalog)
    mappings = [word for driver in DRIVERS for word in ("--map-driver", f"{driver}=openstack")]
    run(str(MEMBERS / "jeroboam"), "--os-cloud", "admin", "import", "magnum", "--from", magnum.URL, *mappings)
    if old is magnum.chart:
        grant_viewer(subject.tenant)
    deploy(old, "backend", BACKEND, CLOSED_PORT, {"ports": [{"name": f"port-{port}", "port": port} for port in (OPEN_PORT, CLOSED_PORT)]})
    deploy(old, "web", WEB, 8080, {"type": "LoadBalancer", "ports": [{"port": 80, "targetPort": 8080}]})
    ingress = eventually("the load balancer", lambda: old.get("service", "web")["status"]["loadBalancer"].get("ingress"))
    eventually("the Service", lambda: responds(ingress[0]["ip"]))
    close_port(old, ingress[0]["ip"])
    if old is magnum.topology:
        # The driver makes no class for Cinder's built-in volume type, which is the only one here.
        metadata = {"name": "own", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
        # Otherwise the provisioner may ask for a master's zone, which Cinder lacks.
        own = {"metadata": metadata, "provisioner": CSI, "volumeBindingMode": "WaitForFirstConsumer"}
        old.apply({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass"} | own)
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "2Gi"}}}
    old.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": claim})
    assert visit_volume(subject, "before")[-1] == "before"
    shown, (volume,) = old.show(), (found["spec"]["csi"]["volumeHandle"] for found in old.get("pv")["items"])
    token = old.kubectl("create", "token", "default", "--duration", "6h").strip()
    notes = {"uuid": shown["uuid"], "name": shown["cluster_id"], "address": ingress[0]["ip"], "volume": volume, "token": token}
    api = json.loads(old.kubectl("config", "view", "--raw", "-o", "json"))["clusters"][0]["cluster"]
    notes |= {"api": api["server"], "ca": base64.b64decode(api["certificate-authority-data"]).decode()}
    subject.notes.write_text(json.dumps(notes))
    subject.check_masters()
    magnum.wait_until_adoptable(old)


def manage(subject: Subject) -> None:
    """The cluster keeps its identity and its logins, and nothing restarts. Neither Magnum nor Jeroboam accepts a deletion."""
    old, new, tenant = subject.old, subject.new, subject.tenant
    shown, before, resources = old.show(), subject.identities(), tenant.resources()
    ranges = subject.allowed_ranges()
    assert ranges >= set(magnum.ALLOWED_RANGES) if old is magnum.chart else not ranges, ranges
    with subject.probed():
        assert len(subject.adopt("manage", "--plan")) > 1 and not new.exists()
        subject.adopt("hold")
        new.wait_healthy()
        assert "held" in refusal(Conflict, lambda: subject.resize(new, 2))
        subject.adopt("manage")
        assert not subject.adopt("manage")
    same = ("uuid", "project_id", "user_id", "api_address", "cluster_id", "cluster_template_id", "labels", "node_count", "master_count")
    adopted = new.show()
    assert {field: adopted[field] for field in same} == {field: shown[field] for field in same}, adopted
    assert not (lost := before - subject.identities()), lost
    assert not (changed := resources ^ tenant.resources()), changed
    assert subject.allowed_ranges() == ranges and subject.old_autoscalers() == 0
    subject.check_old_credentials()
    issued = tenant.magnum("GET", f"/clusters/{new.name}/kubeconfig")
    (path := old.directory / "issued-config").write_text(json.dumps(issued))
    run("kubectl", "--kubeconfig", str(path), "get", "nodes")
    refusal(NotFound, lambda: old.tenant.magnum("DELETE", f"/clusters/{shown['uuid']}"))
    assert "managed" in refusal(Conflict, lambda: tenant.magnum("DELETE", f"/clusters/{new.name}"))
    new.wait_healthy()


def second_writer(subject: Subject) -> None:
    """The members freeze the cluster when Cluster API is resumed by hand."""
    clusters = json.loads(management("get", "clusters.cluster.x-k8s.io", "-A", "-o", "json"))["items"]
    metadata = next(found["metadata"] for found in clusters if found["metadata"]["name"] == subject.noted("name"))
    patch, (master,) = '{"spec": {"paused": false}}', subject.masters()
    began = time.monotonic()
    management("-n", metadata["namespace"], "patch", "clusters.cluster.x-k8s.io", metadata["name"], "--type", "merge", "-p", patch)
    owner = r"--for=jsonpath={.metadata.annotations.cluster\.x-k8s\.io/owner-kind}=KubeadmControlPlane"
    subject.old.kubectl("wait", f"node/{master}", owner, "--timeout=300s")
    log(f"Cluster API marked the master {time.monotonic() - began:.1f} s after the request to resume")
    eventually("the hold", lambda: "adoption" in subject.new.show()["health_status_reason"])
    assert "Cluster API" in refusal(Conflict, lambda: subject.resize(subject.new, 2))
    assert subject.adopt("manage")
    subject.new.wait_healthy()


def resize(subject: Subject) -> None:
    """The members' autoscaler adds a worker of ours, which gets the old labels. Then one of Cluster API leaves."""
    ((inherited, server),) = subject.workers().items()
    labels = subject.old.nodes()[inherited]["metadata"]["labels"]
    job = workloads.pod("job", None)
    apart = {"labelSelector": {"matchLabels": {"app": "web"}}, "topologyKey": "kubernetes.io/hostname"}
    job["spec"]["affinity"] = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]}}
    with subject.probed():
        subject.old.apply(job)
        eventually("the autoscaler", lambda: subject.new.show()["node_count"] == 2)
        subject.new.wait("UPDATE_COMPLETE", kill_owner_after_s=6)
        eventually("the job", lambda: is_ready(subject.old.get("pod", "job")))
        subject.old.kubectl("delete", "pod", "job")
        (added,) = subject.workers().keys() - {inherited}
        eventually("the labels", lambda: labels.keys() <= subject.old.nodes()[added]["metadata"]["labels"].keys())
        subject.resize(subject.new, 1, nodes_to_remove=[server])
        subject.new.wait("UPDATE_COMPLETE")
    assert list(subject.workers()) == [added]


def go_back(subject: Subject) -> None:
    """Cluster API replaces our worker, and Magnum then resizes the cluster without a rollout."""
    old, masters = subject.old, subject.masters().items()
    with subject.probed():
        subject.adopt("go-back")
        assert not subject.new.exists() and not subject.adopt("go-back")
        returned = eventually("Cluster API's nodes", lambda: len(found := old.servers()) == 2 and found)
        assert masters < returned.items() and not any(name.startswith("minion-") for name in returned)
        assert {server.id for server in subject.tenant.api.compute.servers()} == set(returned.values())
        assert not [
            port.name for port in subject.tenant.api.network.ports() if port.name.startswith(subject.noted("name")) and not port.device_id
        ]
        assert subject.old_autoscalers() == 1
        magnum.add_worker(old)
        grown = old.servers()
    assert len(grown) == 3 and returned.items() < grown.items()
    subject.check_tenants_resources()


def commit(subject: Subject) -> None:
    """The old controllers keep running, and delete neither the Service's load balancer nor the claim's volume."""
    before, resources = subject.identities(), subject.tenant.resources()
    if subject.old is magnum.chart:
        clusters = json.loads(management("get", "openstackclusters", "-A", "-o", "json"))["items"]
        (metadata,) = (found["metadata"] for found in clusters if found["metadata"]["name"] == subject.noted("name"))
        assert "janitor.capi.stackhpc.com" in metadata["finalizers"], "the janitor does not watch the cluster"
    with subject.probed():
        subject.adopt("manage")
        subject.adopt("commit", "--yes", "--backup-dir", str(WORK))
        assert not subject.adopt("commit", "--yes", "--backup-dir", str(WORK))
        time.sleep(20)
    assert not (lost := before - subject.identities()), lost
    assert not (changed := resources ^ subject.tenant.resources()), changed
    subject.check_tenants_resources()
    kinds = management("api-resources", "--namespaced", "--verbs", "list", "-o", "name").split()
    left = management("get", ",".join(kind for kind in kinds if not kind.startswith("events")), "-A", "-o", "name").split()
    assert not [name for name in left if subject.noted("name") in name or subject.noted("uuid") in name], left


def check_zones(subject: Subject) -> None:
    """Servers and volumes are where the old driver would have put them."""
    api, is_chart = subject.tenant.api, subject.old is magnum.chart
    zones = {server.id: server.availability_zone for server in api.compute.servers()}
    assert sorted(zones[server] for server in subject.masters().values()) == (["nova"] * 3 if is_chart else magnum.ZONES), zones
    assert {zones[server] for server in subject.workers().values()} == {"nova"}, zones
    of_nodes = (volume for volume in api.block_storage.volumes() if volume.id != subject.noted("volume"))
    volumes = sorted((volume.size, volume.availability_zone) for volume in of_nodes)
    assert volumes == ([(1, "storage")] * 3 if is_chart else [(1, "nova")] * 3 + [(10, "nova")] * len(zones)), volumes


def upgrade(subject: Subject) -> None:
    """The cluster grows to three masters, and an upgrade by one minor version replaces all nodes of Cluster API."""
    new, tenant, before = subject.new, subject.tenant, subject.old.servers()
    ranges = subject.allowed_ranges()
    fields = tenant.magnum("GET", f"/clustertemplates/{new.show()['cluster_template_id']}")
    same = {name: fields[name] for name in ("coe", "flavor_id", "master_flavor_id", "external_network_id", "network_driver", "driver")}
    labels = {name: value for name, value in fields["labels"].items() if name != "kube_tag"}
    template = tenant.magnum(
        "POST", "/clustertemplates", same | {"image_id": "kubernetes-next", "labels": labels, "master_lb_enabled": True}
    )
    with subject.probed():
        for group, count in (("default-worker", 1), ("default-master", 3)):
            if tenant.magnum("GET", f"/clusters/{new.name}/nodegroups/{group}")["node_count"] != count:
                subject.resize(new, count, nodegroup=group)
                new.wait("UPDATE_COMPLETE")
        tenant.magnum("POST", f"/clusters/{new.name}/actions/upgrade", {"cluster_template": template["uuid"]})
        new.wait("UPDATE_COMPLETE", kill_owner_after_s=30)
    assert not set(before.values()) & set(subject.old.servers().values())
    assert {node["status"]["nodeInfo"]["kubeletVersion"] for node in subject.old.nodes().values()} == {"v1.34.3"}
    assert subject.allowed_ranges() == ranges, subject.allowed_ranges()
    check_zones(subject)
    assert {"before", "after"} == set(visit_volume(subject, "after"))
    subject.check_old_credentials()
    subject.check_tenants_resources()
    new.wait_healthy()


def delete(subject: Subject) -> None:
    """Only the tenant's volume is left."""
    api, volume = subject.tenant.api, subject.noted("volume")
    subject.new.delete()
    assert subject.tenant.resources() == {f"volume {volume}"}, subject.tenant.resources()
    assert not [found.name for found in api.identity.application_credentials(api.current_user_id) if subject.noted("uuid") in found.name]
    api.block_storage.delete_volume(volume)


STEPS = [prepare, manage, second_writer, resize, go_back, commit, upgrade, delete]


def main(name: str = "", *steps: str) -> None:
    clusters = {"chart": magnum.chart, "topology": magnum.topology}
    known = {step.__name__: step for step in STEPS}
    if name not in clusters or not known.keys() >= set(steps):
        sys.exit(f"usage: adoption.py chart|topology [{'] ['.join(known)}]")
    hand_built.start_registry()
    if name == "topology":
        magnum.keep_adapting(magnum.other, magnum.adapt_containerd)
    subject = Subject(clusters[name])
    for step in steps or known:
        run_step(step, partial(known[step], subject))


if __name__ == "__main__":
    main(*sys.argv[1:])
