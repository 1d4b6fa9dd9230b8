"""Real Magnum creates clusters with its two Cluster API drivers, and `jeroboam adopt inspect` judges them.

usage: cargo xtask machines in python tests/machines/magnum.py [STEP…]

`cargo xtask machines magnum` must have run, on a cloud with zones. JEROBOAM_BINARY names the program; no member is needed.
With TEST_CLOUD_RECORD=DIRECTORY, each inspection's evidence is saved there. The older drivers' steps need TEST_CLOUD_OLDER_MAGNUM=1
at the start of Magnum.
"""

import base64
import json
import os
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import usage

if __name__ == "__main__":
    usage.exit_on_help(__file__)

from keystoneauth1.exceptions import BadRequest, NotFound
from openstack.exceptions import SDKException

import hand_built
from cloud import OUTSIDE, WORK, Cluster, Json, Tenant, eventually, log, machines, run, run_steps

URL, OLDER_URL = "http://127.0.0.1:15522/v1", "http://127.0.0.1:15523/v1"
MANAGEMENT = Path(os.environ["TEST_CLOUD_MANAGEMENT"]) / "pki" / "admin.kubeconfig"
STATE = Path(os.environ["TEST_CLOUD_HOME"]) / "run" / "magnum"
CLOUD_CONTROLLER = "openstack-cloud-controller-manager"
CHARTS = f"{os.environ['TEST_CLOUD_FILES_URL']}/cluster-api"
REGISTRIES = ("registry.k8s.io", "quay.io", "docker.io")
# These add-ons of the chart have no program here.
MISSING = "etcdDefrag kubernetesDashboard mellanoxNetworkOperator metricsServer nodeFeatureDiscovery nodeProblemDetector nvidiaGPUOperator"
ZONES = ["nova", "zone-b", "zone-c"]
ALLOWED_RANGES = [f"{OUTSIDE}/32", "192.0.2.0/24"]
COMMON_LABELS = {"auto_scaling_enabled": "true", "min_node_count": "1", "max_node_count": "3", "etcd_volume_size": "1"}


def management(*arguments: str) -> str:
    return run("kubectl", "--kubeconfig", str(MANAGEMENT), "--request-timeout", "30s", *arguments)


def served_chart(name: str) -> Json:
    """The repository and the version of a hand-built chart."""
    (path,) = Path(os.environ["TEST_CLOUD_FILES"], "cluster-api").glob(f"{name}-*.tgz")
    return {"repo": CHARTS, "version": path.stem.removeprefix(f"{name}-")}


class MagnumCluster(Cluster):
    def set_chart_values(self, is_plain: bool = False, **further: Json) -> None:
        """Points magnum-capi-helm's chart at the add-ons that exist here. A plain cluster has our pod network and no CSI."""
        off = {"enabled": False}
        openstack: Json = {"csiCinder": off, "ccm": {"chart": served_chart(CLOUD_CONTROLLER)}}
        addons: Json = dict.fromkeys(MISSING.split(), off) | {"openstack": openstack}
        if not is_plain:
            # A pod that starts before Felix has measured the MTU would get 1500, and lose large responses.
            values = {"goldmane": off, "whisker": off, "installation": {"flexVolumePath": "None", "calicoNetwork": {"mtu": 1392}}}
            addons["cni"] = {"calico": {"chart": served_chart("tigera-operator"), "release": {"values": values}}}
            openstack["csiCinder"] = {"chart": served_chart("openstack-cinder-csi")}
            # Magnum's own address of Keystone is on loopback.
            keystone = {"openstackAuthUrl": self.tenant.api.session.auth.auth_url}
            openstack["k8sKeystoneAuth"] = {"chart": served_chart("k8s-keystone-auth"), "values": keystone}
        else:
            spec = {"namespace": "kube-system", "manifests": {"all.yaml": (STATE / "pod-network.yaml").read_text()}}
            addons |= {"cni": off, "custom": {"pod-network": {"kind": "Manifests", "spec": spec}}}
        mirrors = dict.fromkeys(REGISTRIES, [{"url": f"http://{hand_built.REGISTRY}", "overridePath": False}])
        (STATE / f"{self.name}-values.json").write_text(json.dumps({"addons": addons, "registryMirrors": mirrors} | further))

    def scale(self, count: int) -> None:
        """Sets the number of workers as the driver's autoscaler would. Its pod has no node to run on."""
        (metadata,) = (found["metadata"] for found in self.objects("machinedeployments"))
        management("-n", metadata["namespace"], "scale", "machinedeployment", metadata["name"], "--replicas", str(count))

    def objects(self, kind: str) -> list[Json]:
        selector = f"cluster.x-k8s.io/cluster-name={self.backend_name()}"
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
        eventually("Magnum's conductor", lambda: Tenant("admin", self.tenant.endpoint).magnum("GET", "/mservices")["mservices"])
        fields = {"coe": "kubernetes", "image_id": "kubernetes-previous", "flavor_id": "node", "master_flavor_id": "node", "driver": driver}
        fields |= {"external_network_id": "public", "network_driver": "calico", "dns_nameserver": OUTSIDE}
        template = self.tenant.magnum("POST", "/clustertemplates", fields | {"master_lb_enabled": True, "labels": labels})["uuid"]
        if self.tenant.endpoint == OLDER_URL:
            # It takes a new template's driver only from the image.
            self.tenant.magnum("PATCH", f"/clustertemplates/{template}", [{"op": "add", "path": "/driver", "value": driver}])
        self.tenant.magnum("POST", "/clusters", {"name": self.name, "cluster_template_id": template, "node_count": 1})
        eventually("Magnum to name the cluster", self.backend_name)

    def backend_name(self) -> str | None:
        """Magnum responds with 404, and then with 400, until its conductor has stored the cluster and its groups."""
        with suppress(BadRequest, NotFound):
            shown = self.show()
            return shown.get("cluster_id") or shown.get("stack_id")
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
older_chart = MagnumCluster(Tenant("demo", OLDER_URL), "older-chart")
older_topology = MagnumCluster(Tenant("other", OLDER_URL), "older-topology")


def inspect(cluster: MagnumCluster, recording: str | None = None) -> list[str]:
    """Returns the codes of the obstacles."""
    command = [os.environ["JEROBOAM_BINARY"], "--os-cloud", "admin", "adopt", "inspect", cluster.name, "--json"]
    evidence = WORK / f"evidence-{time.time_ns()}.json"
    command += ["--from", str(cluster.tenant.endpoint), "--kubeconfig", str(MANAGEMENT), "--evidence", str(evidence)]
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
    """magnum-capi-helm creates a cluster. It ignores the label for the zone."""
    labels = {"keystone_auth_enabled": "true", "api_master_lb_allowed_cidrs": ",".join(ALLOWED_RANGES), "availability_zone": "zone-b"}
    # The driver passes the ranges under a name that this chart does not read.
    chart.set_chart_values(apiServer={"allowedCIDRs": ALLOWED_RANGES})
    chart.begin("k8s_capi_helm_v1", COMMON_LABELS | labels)
    chart.wait("CREATE_COMPLETE")
    chart.configure()
    assert len(eventually("the nodes", chart.nodes)) == 2


def add_worker(cluster: MagnumCluster) -> None:
    """A cluster is refused while Cluster API adds its second worker. Magnum's own resize then replaces no node."""
    wait_until_adoptable(cluster)
    cluster.scale(2)
    eventually("the new Machine", lambda: len(cluster.objects("machines")) == 3)
    assert {"busy", "machine"} <= set(inspect(cluster, "chart-resizing" if cluster is chart else None))
    servers = eventually("the new Node", lambda: len(found := cluster.servers()) == 3 and found, 900)
    # magnum-cluster-api's update fails if the objects change meanwhile.
    wait_until_adoptable(cluster)
    cluster.tenant.magnum("POST", f"/clusters/{cluster.name}/actions/resize", {"node_count": 2})
    eventually("the resize to begin", lambda: cluster.show()["status"] == "UPDATE_IN_PROGRESS")
    cluster.wait("UPDATE_COMPLETE")
    wait_until_adoptable(cluster, "chart" if cluster is chart else None)
    assert cluster.servers() == servers


def resize_chart() -> None:
    """The cluster is adoptable, except while Cluster API adds a worker. Magnum's own resize then replaces no node."""
    add_worker(chart)


def stopped_server() -> None:
    """A stopped worker is an obstacle at once, although Cluster API takes minutes to notice."""
    server = next(server for name, server in chart.servers().items() if "control-plane" not in name)
    demo.api.compute.stop_server(server)
    eventually("the server to stop", lambda: demo.api.compute.get_server(server).status == "SHUTOFF")
    assert "resource" in inspect(chart, "chart-stopped")
    demo.api.compute.start_server(server)
    wait_until_adoptable(chart)


def delete_chart() -> None:
    """Magnum's deletion of that cluster leaves nothing."""
    chart.remove()
    assert not demo.resources(), demo.resources()


def adapt_containerd(server: str) -> None:
    """Adds the mirrors for the add-ons. magnum-cluster-api also overwrites the image's pause image and limits."""
    config = "/etc/containerd/config.toml"
    original = Path(os.environ["TEST_CLOUD_HOME"], "images/kubernetes", config[1:]).read_text()
    hosts = f'[host."http://{hand_built.REGISTRY}"]'
    mirrors = [f"/etc/containerd/certs.d/{name}" for name in REGISTRIES]
    machines("exec", server, "sh", "-c", f"for mirror; do mkdir -p $mirror; echo '{hosts}' >$mirror/hosts.toml; done", "sh", *mirrors)
    if machines("exec", server, "cat", config) != original.strip():
        machines("exec", server, "sh", "-c", f"cat >{config}; systemctl restart containerd", stdin=original)


def drop_cloud_provider(server: str) -> None:
    """The older drivers give the API server a flag that Kubernetes 1.33 has removed."""
    script = '! grep -qse --cloud-provider= "$0" || sed -i /--cloud-provider=/d "$0"'
    machines("exec", server, "sh", "-c", script, "/etc/kubernetes/manifests/kube-apiserver.yaml")


def keep_adapting(tenant: Tenant, change: Callable[[str], None]) -> None:
    """Until the process ends, changes each new server of the tenant again and again while it boots."""

    def adapt() -> None:
        compute, adapted = Tenant(tenant.name).api.compute, set()
        while True:
            # A server may be booting or going away.
            with suppress(AssertionError, SDKException):
                for server in compute.servers(details=False, status="ACTIVE"):
                    if server.id not in adapted:
                        booted = machines("exec", server.id, "find", "/var/lib/cloud", "-name", "boot-finished")
                        change(server.id)
                        adapted |= {server.id} if booted else set()
            time.sleep(3)

    threading.Thread(target=adapt, daemon=True).start()


def allow_empty_values() -> None:
    """Cluster API 1.13 refuses the empty files of magnum-cluster-api 0.28, and the empty `diskSetup` of 0.38 with an etcd volume."""

    def relax(schema: Json) -> Json:
        return {key: value for key, value in schema.items() if key not in ("minLength", "minItems", "minProperties")}

    for kind in ("kubeadmconfigs.bootstrap", "kubeadmconfigtemplates.bootstrap", "kubeadmcontrolplanes.controlplane"):
        definition = json.loads(management("get", "crd", f"{kind}.cluster.x-k8s.io", "-o", "json"), object_hook=relax)
        run("kubectl", "--kubeconfig", str(MANAGEMENT), "replace", "-f", "-", stdin=json.dumps(definition))


def create_with_topology(cluster: MagnumCluster, labels: dict[str, str]) -> None:
    def has_nodes() -> bool:
        cluster.configure()
        # A request to a load balancer without members would take a minute.
        assert cluster.objects("kubeadmcontrolplanes")[0]["status"].get("initialization", {}).get("controlPlaneInitialized")
        if cluster is older_topology:
            # Its manifest of Calico does not work with the hand-built version.
            cluster.kubectl("apply", "-f", str(STATE / "pod-network.yaml"))
        return len(cluster.nodes()) == 2

    allow_empty_values()
    keep_adapting(other, adapt_containerd)
    # The driver's default, amphorav2, is a provider that the test cloud lacks.
    cluster.begin("k8s_cluster_api_ubuntu", labels | {"kube_tag": "v1.33.4", "octavia_provider": "amphora"})
    eventually("the nodes", has_nodes, 1200)
    cluster.wait("CREATE_COMPLETE")


def create_topology() -> None:
    """magnum-cluster-api creates a cluster. It ignores the label for the allowed ranges, which would lock the nodes out."""
    labels = {"control_plane_availability_zones": ",".join(ZONES), "availability_zone": "nova", "boot_volume_size": "10"}
    labels["master_lb_allowed_cidrs"] = "192.0.2.0/24"
    # One build of Calico serves both drivers, and only the manifest of its own version grants it all that it reads.
    labels["calico_tag"] = served_chart("tigera-operator")["version"]
    create_with_topology(topology, COMMON_LABELS | labels)


def inspect_topology() -> None:
    """That cluster is adoptable."""
    wait_until_adoptable(topology, "topology")


def delete_topology() -> None:
    """Magnum's deletion of that cluster leaves nothing."""
    topology.remove()
    assert not other.resources(), other.resources()


def create_older_chart() -> None:
    """The older magnum-capi-helm creates an adoptable cluster, with no CSI and with our pod network."""
    keep_adapting(demo, drop_cloud_provider)
    older_chart.set_chart_values(is_plain=True)
    older_chart.begin("k8s_capi_helm_v1", {})
    older_chart.wait("CREATE_COMPLETE")
    older_chart.configure()
    wait_until_adoptable(older_chart, older_chart.name)


def delete_older_chart() -> None:
    """Magnum's deletion of that cluster leaves nothing."""
    older_chart.remove()
    assert not demo.resources(), demo.resources()


def create_older_topology() -> None:
    """The older magnum-cluster-api creates an adoptable cluster, with no CSI and with our pod network."""
    keep_adapting(other, drop_cloud_provider)
    # This release knows the add-ons' versions only up to Kubernetes 1.31, and Cluster API 1.13 refuses its empty zone.
    labels = {"cloud_provider_tag": "v1.31.1", "availability_zone": "nova", "control_plane_availability_zones": "nova"}
    create_with_topology(older_topology, labels | {"cinder_csi_enabled": "false"})
    wait_until_adoptable(older_topology, older_topology.name)


def delete_older_topology() -> None:
    """Magnum's deletion of that cluster leaves nothing."""
    older_topology.remove()
    assert not other.resources(), other.resources()


STEPS = [create_chart, resize_chart, stopped_server, delete_chart, create_topology, inspect_topology, delete_topology]
OLDER_STEPS = [create_older_chart, delete_older_chart, create_older_topology, delete_older_topology]


if __name__ == "__main__":
    WORK.mkdir(parents=True, exist_ok=True)
    hand_built.start_registry()
    run_steps(STEPS + OLDER_STEPS if (STATE / "older.conf").exists() else STEPS, sys.argv[1:])
