"""Jeroboam adopts the clusters that `magnum.py` has created, hands them back, and adopts them for good.

usage: cargo xtask machines in env TEST_CLOUD_DRIVER=openstack python tests/machines/adoption.py chart|topology [STEP…]

The members and `cargo xtask machines magnum` must run, and the step `create_chart` or `create_topology` of `magnum.py` must have.
"""

import http.client
import json
import shlex
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from keystoneauth1.exceptions import Conflict, NotFound

import magnum
import workloads
from cloud import MEMBERS, WORK, Cluster, Json, Tenant, configure_members, eventually, log, run, run_step
from magnum import MANAGEMENT, management

CSI_CLUSTER = "cinder.csi.openstack.org/cluster"
CSI_VOLUME = "pvc-of-the-tenant"
DRIVERS = ["k8s_capi_helm_v1", "k8s_cluster_api_ubuntu"]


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
        containers = (status for pod in pods for status in pod["status"].get("containerStatuses", []))
        return found | {status["containerID"] for status in containers if status["ready"]}

    def workers(self) -> dict[str, str]:
        nodes = self.old.nodes()
        is_worker = {name: "node-role.kubernetes.io/control-plane" not in node["metadata"]["labels"] for name, node in nodes.items()}
        return {name: server for name, server in self.old.servers().items() if is_worker[name]}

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
        """Requests the Service twice a second through its load balancer. Each request must get a response."""
        address, results, stop = self.noted("address"), [], threading.Event()

        def probe() -> None:
            while not stop.wait(0.5):
                results.append((time.strftime("%H:%M:%S"), responds(address)))

        (thread := threading.Thread(target=probe, daemon=True)).start()
        try:
            yield
        finally:
            stop.set()
            thread.join()
            failures = [moment for moment, has_responded in results if not has_responded]
            log(f"the Service responded to {len(results) - len(failures)} of {len(results)} probes")
        assert results and not failures, failures


def responds(address: str) -> bool:
    connection = http.client.HTTPConnection(address, 80, timeout=30)
    try:
        connection.request("GET", "/")
        return connection.getresponse().status == 200
    except OSError, http.client.HTTPException:
        return False
    finally:
        connection.close()


def refusal(error: type[Exception], call: Callable[[], object]) -> str:
    try:
        call()
    except error as refused:
        return str(refused.response.text)
    raise AssertionError("the request was accepted")


def prepare(subject: Subject) -> None:
    """The tenant has a Service with a load balancer, a token, and a volume with the mark of Cinder CSI."""
    old, labels = subject.old, {"app": "web"}
    if "[drivers.openstack]" not in (MEMBERS / "jeroboam.toml").read_text():
        configure_members(True)
    mappings = [word for driver in DRIVERS for word in ("--map-driver", f"{driver}=openstack")]
    run(str(MEMBERS / "jeroboam"), "--os-cloud", "admin", "import", "magnum", "--from", magnum.URL, *mappings)
    template = workloads.pod("web", None, "mkdir /www; echo hello >/www/index.html; exec httpd -f -p 8080 -h /www")
    probe, last_requests = {"tcpSocket": {"port": 8080}, "timeoutSeconds": 10}, {"preStop": {"sleep": {"seconds": 15}}}
    template["spec"]["containers"][0] |= {"readinessProbe": probe, "lifecycle": last_requests}
    template["spec"]["terminationGracePeriodSeconds"] = 16
    specs: dict[tuple[str, str], Json] = {
        ("apps/v1", "Deployment"): {
            "replicas": 2,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": template["spec"]},
        },
        ("v1", "Service"): {"type": "LoadBalancer", "selector": labels, "ports": [{"port": 80, "targetPort": 8080}]},
        ("policy/v1", "PodDisruptionBudget"): {"minAvailable": 1, "selector": {"matchLabels": labels}},
    }
    old.apply(*({"apiVersion": api, "kind": kind, "metadata": {"name": "web"}, "spec": spec} for (api, kind), spec in specs.items()))
    workloads.wait_for_web(old)
    ingress = eventually("the load balancer", lambda: old.get("service", "web")["status"]["loadBalancer"].get("ingress"))
    eventually("the Service", lambda: responds(ingress[0]["ip"]))
    shown, volumes = old.show(), subject.tenant.api.block_storage
    mark = {CSI_CLUSTER: shown["cluster_id"] if old is magnum.chart else shown["uuid"]}
    volume = volumes.find_volume(CSI_VOLUME) or volumes.create_volume(name=CSI_VOLUME, size=1, metadata=mark)
    token = old.kubectl("create", "token", "default", "--duration", "6h").strip()
    notes = {"uuid": shown["uuid"], "name": shown["cluster_id"], "address": ingress[0]["ip"], "volume": volume.id, "token": token}
    subject.notes.write_text(json.dumps(notes))
    magnum.wait_until_adoptable(old)


def manage(subject: Subject) -> None:
    """The cluster keeps its identity, and nothing restarts."""
    old, new, tenant = subject.old, subject.new, subject.tenant
    shown, before, resources = old.show(), subject.identities(), tenant.resources()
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
    subject.check_old_credentials()
    issued = tenant.magnum("GET", f"/clusters/{new.name}/kubeconfig")
    (path := old.directory / "issued-config").write_text(json.dumps(issued))
    run("kubectl", "--kubeconfig", str(path), "get", "nodes")
    refusal(NotFound, lambda: old.tenant.magnum("DELETE", f"/clusters/{shown['uuid']}"))
    assert "managed" in refusal(Conflict, lambda: tenant.magnum("DELETE", f"/clusters/{new.name}"))
    new.wait_healthy()


def second_writer(subject: Subject) -> None:
    """The members hold the cluster again when Cluster API resumes."""
    clusters = json.loads(management("get", "clusters.cluster.x-k8s.io", "-A", "-o", "json"))["items"]
    metadata = next(found["metadata"] for found in clusters if found["metadata"]["name"] == subject.noted("name"))
    patch = '{"spec": {"paused": false}}'
    management("-n", metadata["namespace"], "patch", "clusters.cluster.x-k8s.io", metadata["name"], "--type", "merge", "-p", patch)
    eventually("the hold", lambda: "adoption" in subject.new.show()["health_status_reason"])
    assert "Cluster API" in refusal(Conflict, lambda: subject.resize(subject.new, 2))
    assert subject.adopt("manage")
    subject.new.wait_healthy()


def resize(subject: Subject) -> None:
    """A worker of ours joins with the old labels, and one of Cluster API leaves."""
    ((inherited, server),) = subject.workers().items()
    labels = subject.old.nodes()[inherited]["metadata"]["labels"]
    with subject.probed():
        subject.resize(subject.new, 2)
        subject.new.wait("UPDATE_COMPLETE", kill_owner_after_s=6)
        (added,) = subject.workers().keys() - {inherited}
        eventually("the labels", lambda: labels.keys() <= subject.old.nodes()[added]["metadata"]["labels"].keys())
        subject.resize(subject.new, 1, nodes_to_remove=[server])
        subject.new.wait("UPDATE_COMPLETE")
    assert list(subject.workers()) == [added]


def go_back(subject: Subject) -> None:
    """Cluster API replaces our worker, and Magnum then resizes the cluster without a rollout."""
    old, masters = subject.old, subject.old.servers().items() - subject.workers().items()
    with subject.probed():
        subject.adopt("go-back")
        assert not subject.new.exists() and not subject.adopt("go-back")
        returned = eventually("Cluster API's nodes", lambda: len(found := old.servers()) == 2 and found)
        assert masters < returned.items() and not any(name.startswith("minion-") for name in returned)
        assert {server.id for server in subject.tenant.api.compute.servers()} == set(returned.values())
        assert not [
            port.name for port in subject.tenant.api.network.ports() if port.name.startswith(subject.noted("name")) and not port.device_id
        ]
        magnum.wait_until_adoptable(old)
        subject.resize(old, 2)
        grown = eventually("the new worker", lambda: len(found := old.servers()) == 3 and found, 900)
        magnum.wait_until_adoptable(old, "chart" if old is magnum.chart else None)
    assert returned.items() < old.servers().items() and old.servers() == grown
    subject.check_tenants_resources()


def commit(subject: Subject) -> None:
    """The old controllers keep running, and delete nothing."""
    before, resources = subject.identities(), subject.tenant.resources()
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


def upgrade(subject: Subject) -> None:
    """The cluster grows to three masters, and an upgrade replaces all nodes of Cluster API."""
    new, tenant, before = subject.new, subject.tenant, subject.old.servers()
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


STEPS: dict[str, Callable[[Subject], None]] = {
    step.__name__: step for step in (prepare, manage, second_writer, resize, go_back, commit, upgrade, delete)
}


def main(name: str = "", *steps: str) -> None:
    clusters = {"chart": magnum.chart, "topology": magnum.topology}
    if name not in clusters or not STEPS.keys() >= set(steps):
        sys.exit(f"usage: adoption.py chart|topology [{'] ['.join(STEPS)}]")
    magnum.serve_images()
    if name == "topology":
        magnum.keep_adapting_containerd()
    subject = Subject(clusters[name])
    for step in steps or STEPS:
        run_step(step, partial(STEPS[step], subject))


if __name__ == "__main__":
    main(*sys.argv[1:])
