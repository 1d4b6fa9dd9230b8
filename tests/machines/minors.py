"""A lived-in cluster of three masters with Calico goes through all hand-built minor versions, and is restored at each."""

import json
import time
import urllib.request

import hand_built
import lived_in
from cloud import Cluster, Json, Tenant, etcd_members, eventually, log
from maintenance import take_snapshot
from workloads import Availability, deploy_web, fetch, pod, start

demo = Tenant("demo")
cluster = Cluster(demo, "minors")
ADD_ONS = "cloud_provider_enabled=true,cinder_csi_enabled=true,availability_zone=nova"
# The minor versions of Calico and of the cloud provider's charts that the catalog has for those of Kubernetes.
CATALOG = {"v1.34": ("v3.31.", "v1.34."), "v1.35": ("v3.32.", "v1.35."), "v1.36": ("v3.32.", "v1.36.")}


def template(version: str) -> str:
    options = ["--master-lb-enabled", "--network-driver", "calico", "--labels", f"{lived_in.LABELS},{ADD_ONS}"]
    return demo.template(f"minors-{version}", f"kubernetes-{version}", *options)


def running_version() -> str:
    return str(json.loads(cluster.kubectl("get", "--raw", "/version"))["gitVersion"])


def images(namespace: str, workload: str) -> str:
    return cluster.kubectl("-n", namespace, "get", workload, "-o", "jsonpath={.spec.template.spec.containers[*].image}")


def assert_versions(version: str) -> None:
    calico, provider = CATALOG[version.rpartition(".")[0]]
    assert {node["status"]["nodeInfo"]["kubeletVersion"] for node in cluster.nodes().values()} == {version}
    assert running_version() == version and len(etcd_members(cluster)) == 3
    eventually("kube-proxy's version", lambda: images("kube-system", "daemonset/kube-proxy").endswith(version))
    eventually("Calico's version", lambda: f":{calico}" in images("calico-system", "daemonset/calico-node"), 600)
    for workload in ("openstack-cloud-controller-manager", "openstack-cinder-csi-nodeplugin"):
        eventually(f"the version of {workload}", lambda name=workload: f":{provider}" in images("kube-system", f"daemonset/{name}"), 600)
    etcd = cluster.get("-n", "kube-system", "pod", "etcd-master-000000")["spec"]["containers"][0]["image"]
    log(f"{images('kube-system', 'deployment/coredns')}, {etcd}")


def assert_balancer() -> None:
    """A new Service gets a load balancer that responds."""
    name = f"front-{time.time():.0f}"
    cluster.kubectl("expose", "deployment", "shop", "--name", name, "--type", "LoadBalancer", "--port", "80", "--target-port", "8080")
    (ingress,) = eventually("the load balancer", lambda: cluster.get("service", name)["status"]["loadBalancer"].get("ingress"), 600)

    def response() -> bytes:
        try:
            return bytes(urllib.request.urlopen(f"http://{ingress['ip']}/", timeout=5).read())
        except OSError as error:
            raise AssertionError(error) from error

    assert eventually("its response", response) == b"open\n"
    cluster.kubectl("delete", "service", name, "--wait=false")


def assert_volume() -> None:
    """A pod attaches the claim's Cinder volume, finds the first version there, and adds this one."""
    start(cluster, pod("db", None, f"echo {running_version()} >>/data/visits; sync; sleep 86400", volume_claim="data"))
    visits = cluster.kubectl("exec", "db", "--", "cat", "/data/visits").split()
    assert (visits[0], visits[-1]) == (hand_built.versions()[0], running_version()), visits
    cluster.kubectl("delete", "pod", "db")


def assert_policy() -> None:
    """A NetworkPolicy cuts a client off, and its deletion lets it through again."""

    def is_blocked() -> bool:
        try:
            return not fetch(cluster, "client", "shop")
        except AssertionError as error:
            return "exit code" in str(error)

    start(cluster, pod("client", None))
    eventually("the response", lambda: fetch(cluster, "client", "shop"))
    spec: Json = {"podSelector": {"matchLabels": {"app": "client"}}, "policyTypes": ["Egress"]}
    cluster.apply(lived_in.manifest("networking.k8s.io/v1", "NetworkPolicy", "closed", spec=spec))
    eventually("the policy", is_blocked, 60)
    cluster.kubectl("delete", "networkpolicy", "closed")
    eventually("the response", lambda: fetch(cluster, "client", "shop"))
    cluster.kubectl("delete", "pod", "client")


def create_minors() -> None:
    """Creates the cluster on the oldest hand-built version."""
    cluster.create(template(hand_built.versions()[0]), "--master-count", "3", "--node-count", "2")
    cluster.configure()
    deploy_web(cluster)
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    service = {"selector": {"app": "shop"}, "ports": [{"port": 80, "targetPort": 8080}]}
    cluster.apply(
        lived_in.manifest("v1", "PersistentVolumeClaim", "data", spec=claim), lived_in.manifest("v1", "Service", "shop", spec=service)
    )
    lived_in.deploy(cluster)
    eventually("the webhook", lambda: lived_in.is_enforced(cluster))
    assert_versions(hand_built.versions()[0])
    assert_volume()


def restore_minor() -> None:
    """The cluster is restored under a dead webhook, while a Service responds. It runs at each version.

    The snapshot has a webhook whose service is missing, for the objects that a master or the pod network writes.
    """
    resources = ["clusterroles", "clusterrolebindings", "roles", "rolebindings", "nodes", "pods"]
    cluster.apply(lived_in.webhook(cluster, "dead", resources, service="missing"))
    snapshot = take_snapshot(cluster)
    cluster.kubectl("delete", "validatingwebhookconfiguration", "dead")
    with Availability(cluster):
        demo.magnum("POST", f"/clusters/{cluster.name}/actions/restore", {"snapshot": snapshot})
        cluster.wait("UPDATE_COMPLETE", kill_owner_after_s=10)
    cluster.kubectl("delete", "validatingwebhookconfiguration", "dead")


def check_minor() -> None:
    """A NetworkPolicy, a Cinder volume and a load balancer work. It runs at each version."""
    cluster.wait_healthy(600)
    lived_in.assert_works(cluster)
    assert_policy()
    assert_volume()
    assert_balancer()
    log(f"{running_version()} works")


def next_minor() -> None:
    """The cluster is upgraded to the next version, while a Service responds."""
    versions = hand_built.versions()
    version = versions[versions.index(running_version()) + 1]
    with Availability(cluster):
        cluster.change("cluster", "upgrade", cluster.name, template(version))
        assert_versions(version)
        # The probes must also cover the replacement of the pod network's agents.
        rollout = ["-n", "calico-system", "rollout", "status", "daemonset/calico-node", "--watch=false"]
        eventually("Calico's rollout", lambda: "successfully rolled out" in cluster.kubectl(*rollout), 900)
        cluster.wait_healthy(600)


def delete_minors() -> None:
    """Deletes the claim's volume and the cluster."""
    cluster.kubectl("delete", "pvc", "data")
    eventually("the volume's deletion", lambda: not cluster.get("pv")["items"])
    cluster.delete()


AT_EACH = [restore_minor, check_minor]
STEPS = [create_minors, *AT_EACH, next_minor, *AT_EACH, next_minor, *AT_EACH, delete_minors]
