"""Real Magnum creates clusters with its two Cluster API drivers, and `jeroboam adopt inspect` judges them.

usage: cargo xtask machines in python tests/machines/magnum.py [STEP…]

`cargo xtask machines magnum` must have run. JEROBOAM_BINARY names the program; no member is needed.
With TEST_CLOUD_RECORD=DIRECTORY, each inspection's evidence is saved there.
"""

import base64
import json
import os
import subprocess
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

from keystoneauth1.exceptions import BadRequest, NotFound
from openstack.exceptions import SDKException

import registry
from cloud import OUTSIDE, WORK, Cluster, Json, Tenant, eventually, log, machines, run, run_steps

URL = "http://127.0.0.1:15522/v1"
MANAGEMENT = Path(os.environ["TEST_CLOUD_MANAGEMENT"]) / "pki" / "admin.kubeconfig"
STATE = Path(os.environ["TEST_CLOUD_HOME"]) / "run" / "magnum"
CLOUD_CONTROLLER = "openstack-cloud-controller-manager"


def management(*arguments: str) -> str:
    return run("kubectl", "--kubeconfig", str(MANAGEMENT), "--request-timeout", "30s", *arguments)


class MagnumCluster(Cluster):
    def objects(self, kind: str) -> list[Json]:
        selector = f"cluster.x-k8s.io/cluster-name={self.show()['cluster_id']}"
        return json.loads(management("get", kind, "--all-namespaces", "--selector", selector, "-o", "json"))["items"]

    def configure(self) -> None:
        """Magnum is in no catalog, so this takes Cluster API's kubeconfig."""
        secret = next((found for found in self.objects("secrets") if found["metadata"]["name"].endswith("-kubeconfig")), None)
        assert secret, "there is no kubeconfig yet"
        self.directory.mkdir(parents=True, exist_ok=True)
        (self.directory / "config").write_bytes(base64.b64decode(secret["data"]["value"]))

    def begin(self, driver: str, labels: dict[str, str]) -> None:
        """Starts the creation, unless an interrupted run has."""
        if self.exists():
            return
        # Magnum drops a creation that it accepts before its conductor has first connected.
        eventually("Magnum's conductor", lambda: Tenant("admin", URL).magnum("GET", "/mservices")["mservices"])
        fields = {"coe": "kubernetes", "image_id": "kubernetes", "flavor_id": "node", "master_flavor_id": "node", "driver": driver}
        fields |= {"external_network_id": "public", "network_driver": "calico", "dns_nameserver": OUTSIDE}
        template = self.tenant.magnum("POST", "/clustertemplates", fields | {"master_lb_enabled": True, "labels": labels})["uuid"]
        self.tenant.magnum("POST", "/clusters", {"name": self.name, "cluster_template_id": template, "node_count": 1})
        eventually("Magnum to name the cluster", self.backend_name)

    def backend_name(self) -> str | None:
        """Magnum responds with 404, and then with 400, until its conductor has stored the cluster and its groups."""
        with suppress(BadRequest, NotFound):
            return self.show()["cluster_id"]
        return None

    def remove(self) -> None:
        def is_gone() -> bool:
            # magnum-cluster-api drops a deletion for which it does not get its lock in time.
            with suppress(BadRequest, NotFound):
                if self.show()["status"] != "DELETE_IN_PROGRESS":
                    self.tenant.magnum("DELETE", f"/clusters/{self.name}")
                    time.sleep(15)
                return False
            return not self.exists()

        template = self.show()["cluster_template_id"]
        eventually(f"the deletion of {self.name}", is_gone, 1200)
        self.tenant.magnum("DELETE", f"/clustertemplates/{template}")


demo, other = Tenant("demo", URL), Tenant("other", URL)
chart, topology = MagnumCluster(demo, "chart"), MagnumCluster(other, "topology")


def inspect(cluster: MagnumCluster, recording: str | None = None) -> list[str]:
    """Returns the codes of the obstacles."""
    command = [os.environ["JEROBOAM_BINARY"], "--os-cloud", "admin", "adopt", "inspect", cluster.name, "--json"]
    command += ["--from", URL, "--kubeconfig", str(MANAGEMENT), "--evidence", str(evidence := WORK / f"evidence-{time.time_ns()}.json")]
    result = subprocess.run(command, capture_output=True, text=True, timeout=300)
    assert result.returncode in (0, 6), result.stderr
    (report,) = json.loads(result.stdout)["clusters"]
    for obstacle in report["obstacles"]:
        log(f"{cluster.name}: {obstacle['code']}: {obstacle['reason']}")
    assert (result.returncode == 0) == (not report["obstacles"]), report
    assert "PRIVATE KEY" not in evidence.read_text() and "application_credential_secret" not in evidence.read_text()
    if recording and (directory := os.environ.get("TEST_CLOUD_RECORD")):
        (Path(directory) / f"{recording}.json").write_text(json.dumps(json.loads(evidence.read_text())[0], indent=1) + "\n")
    return sorted({obstacle["code"] for obstacle in report["obstacles"]})


def wait_until_adoptable(cluster: MagnumCluster, recording: str | None = None) -> None:
    eventually(f"{cluster.name} to be adoptable", lambda: not inspect(cluster, recording))


def create_chart() -> None:
    """magnum-capi-helm creates a cluster."""
    chart.begin("k8s_capi_helm_v1", {})
    chart.wait("CREATE_COMPLETE")
    chart.configure()
    assert len(eventually("the nodes", chart.nodes)) == 2


def resize_chart() -> None:
    """A cluster is refused while Cluster API adds a worker, and accepted afterwards."""
    wait_until_adoptable(chart)
    demo.magnum("POST", "/clusters/chart/actions/resize", {"node_count": 2})
    eventually("the new Machine", lambda: len(chart.objects("machines")) == 3)
    assert {"busy", "machine"} <= set(inspect(chart, "chart-resizing"))
    # Magnum may report this before the worker exists.
    chart.wait("UPDATE_COMPLETE")
    wait_until_adoptable(chart, "chart")


def stopped_server() -> None:
    """A stopped worker is an obstacle at once, although Cluster API takes minutes to notice."""
    server = next(server for name, server in chart.servers().items() if "control-plane" not in name)
    demo.api.compute.stop_server(server)
    eventually("the server to stop", lambda: demo.api.compute.get_server(server).status == "SHUTOFF")
    assert "resource" in inspect(chart, "chart-stopped")
    demo.api.compute.start_server(server)
    wait_until_adoptable(chart)


def delete_chart() -> None:
    chart.remove()
    assert not demo.resources(), demo.resources()


def adapt_containerd(server: str) -> None:
    """Adds the mirror for the cloud controller. magnum-cluster-api also overwrites the image's pause image and limits."""
    config, mirror = "/etc/containerd/config.toml", "/etc/containerd/certs.d/registry.k8s.io"
    original = Path(os.environ["TEST_CLOUD_HOME"], "images/kubernetes", config[1:]).read_text()
    hosts = f'[host."http://{OUTSIDE}:{registry.PORT}"]'
    machines("exec", server, "sh", "-c", f"mkdir -p {mirror}; echo '{hosts}' >{mirror}/hosts.toml")
    if machines("exec", server, "cat", config) != original.strip():
        machines("exec", server, "sh", "-c", f"cat >{config}; systemctl restart containerd", stdin=original)


def keep_adapting_containerd() -> None:
    """Until the process ends, for each new server of the cluster `topology`."""

    def adapt() -> None:
        compute, adapted = Tenant(other.name).api.compute, set()
        while True:
            # A server may be booting or going away.
            with suppress(AssertionError, SDKException):
                for server in compute.servers(status="ACTIVE"):
                    if server.id not in adapted:
                        booted = machines("exec", server.id, "find", "/var/lib/cloud", "-name", "boot-finished")
                        adapt_containerd(server.id)
                        adapted |= {server.id} if booted else set()
            time.sleep(3)

    threading.Thread(target=adapt, daemon=True).start()


def create_topology() -> None:
    """magnum-cluster-api creates a cluster. It demands Calico, which has no image here, so our pod network runs beside that."""

    def has_nodes() -> bool:
        topology.configure()
        # A request to a load balancer without members would take a minute.
        assert topology.objects("kubeadmcontrolplanes")[0]["status"].get("initialization", {}).get("controlPlaneInitialized")
        topology.kubectl("apply", "-f", str(STATE / "pod-network.yaml"))
        return len(topology.nodes()) == 2

    labels = {"kube_tag": "v1.34.0", "keystone_auth_enabled": "false", "cinder_csi_enabled": "false", "manila_csi_enabled": "false"}
    # The driver's default, amphorav2, is a provider that the test cloud lacks.
    labels["octavia_provider"] = "amphora"
    keep_adapting_containerd()
    topology.begin("k8s_cluster_api_ubuntu", labels)
    eventually("the nodes", has_nodes, 1200)
    topology.wait("CREATE_COMPLETE")


def inspect_topology() -> None:
    wait_until_adoptable(topology, "topology")


def delete_topology() -> None:
    topology.remove()
    assert not other.resources(), other.resources()


ALL = [create_chart, resize_chart, stopped_server, delete_chart, create_topology, inspect_topology, delete_topology]


def serve_images() -> None:
    registry.listen(OUTSIDE, registry.PORT, lambda name, _: registry.manifest(STATE / name) if name == CLOUD_CONTROLLER else None)


if __name__ == "__main__":
    WORK.mkdir(parents=True, exist_ok=True)
    serve_images()
    run_steps(ALL, sys.argv[1:])
