"""Images that differ or do not work, and boots that fail or are interrupted. These steps need no hand-built programs."""

import json
from concurrent.futures import ThreadPoolExecutor

from accidents import upload_image
from cloud import OUTSIDE, Cluster, Tenant, etcd_members, eventually, is_ready, log, machines
from maintenance import nodes
from sequences import flavor
from workloads import Availability, deploy_web, pod, start

demo = Tenant("demo")
varied, guarded, stumbling = Cluster(demo, "varied"), Cluster(demo, "guarded"), Cluster(demo, "stumbling")
RESOLVED = "/run/systemd/resolve/resolv.conf"


def varied_template(image: str) -> str:
    return demo.template(f"varied-{image}", image, "--labels", "etcd_volume_size=1")


def assert_resolvers(expected: str) -> None:
    """Each kubelet has the file of its own image, and a pod on each node finds a Service by its name."""
    for name in varied.nodes():
        config = json.loads(varied.kubectl("get", "--raw", f"/api/v1/nodes/{name}/proxy/configz"))["kubeletconfig"]
        assert config["resolvConf"] == expected, config
        start(varied, pod("client", name))
        eventually("the Service's name", lambda: varied.kubectl("exec", "client", "--", "nslookup", "kubernetes.default.svc.cluster.local"))
    varied.kubectl("delete", "pod", "client")
    varied.wait_healthy()


def from_resolved() -> None:
    """A cluster that began with systemd-resolved goes to the recipe's image."""
    varied.create(varied_template("kubernetes-resolved"), "--node-count", "1")
    varied.configure()
    assert RESOLVED in varied.get("-n", "kube-system", "configmap", "kubelet-config")["data"]["kubelet"]
    assert_resolvers(RESOLVED)
    varied.change("cluster", "upgrade", varied.name, varied_template("kubernetes-next"))
    assert_resolvers("/etc/resolv.conf")
    varied.delete()


def to_resolved() -> None:
    """The other way round. With the stub's address, CoreDNS would forward to itself, and exit."""
    varied.create(varied_template("kubernetes"), "--node-count", "1")
    varied.configure()
    varied.change("cluster", "upgrade", varied.name, varied_template("kubernetes-resolved-next"))
    assert_resolvers(RESOLVED)
    varied.delete()


def guarded_template(image: str) -> str:
    labels = "auto_healing_enabled=true,auto_healing_after=20,auto_healing_max_unhealthy=100%"
    return demo.template(f"guarded-{image}", image, "--master-lb-enabled", "--labels", labels)


def create_guarded() -> None:
    """DNS answers as soon as the creation is complete, and the nodes keep a part of their flavor from pods."""
    upload_image("guarded")
    guarded.create(guarded_template("guarded"), "--master-count", "3", "--node-count", "2")
    guarded.configure()
    assert guarded.get("-n", "kube-system", "deployment", "coredns")["status"].get("readyReplicas")
    for node in guarded.nodes().values():
        capacity, allocatable = (int(node["status"][field]["memory"].removesuffix("Ki")) // 1024 for field in ("capacity", "allocatable"))
        assert capacity - allocatable == 512 + 100 and node["status"]["allocatable"]["cpu"].endswith("930m"), node["status"]
    eventually("the check pods to be gone", lambda: "jeroboam-check" not in guarded.kubectl("-n", "kube-system", "get", "pods"))
    deploy_web(guarded)


def assert_kept(servers: dict[str, str], reason: str) -> None:
    log(reason)
    assert "runs no pod" in reason and "bridge" in reason, reason
    for name, server in servers.items():
        node = guarded.get("node", name)
        assert is_ready(node) and not node["spec"].get("unschedulable") and node["spec"]["providerID"].endswith(server), node


def podless_upgrade() -> None:
    """An upgrade to an image whose nodes become ready but run no pod fails, and costs no working node.

    The first master's successor fails beside it.
    """
    before = guarded.servers()
    with Availability(guarded):
        shown = guarded.change("cluster", "upgrade", guarded.name, guarded_template("kubernetes-podless"), status="UPDATE_FAILED")
    assert_kept(before, shown["status_reason"])
    assert "== journalctl -u kubelet" in guarded.ledger()["failed_boot"]["log"]


def set_contents(root: str) -> None:
    """The cluster's own image stops working, as it would after the loss of a registry."""
    demo.api.image.update_image(demo.api.image.find_image("guarded"), test_cloud_root=root)


def podless_change() -> None:
    """A change of the workers' flavor fails with such an image, and costs no working node.

    The first worker's successor joins and becomes ready, but no worker is drained.
    """
    before = guarded.servers()
    flavor("node-other")
    set_contents("kubernetes-podless")
    with Availability(guarded):
        command = ["nodegroup", "update", guarded.name, "default-worker", "replace", "flavor_id=node-other"]
        shown = guarded.change(*command, status="UPDATE_FAILED")
    assert_kept(before, shown["status_reason"])


def podless_healing() -> None:
    """A worker dies. Its successor does not count as healthy, and the other nodes stay."""
    kept = {name: server for name, server in nodes(guarded).items() if name.startswith("master") or name == "minion-000001"}
    demo.api.compute.stop_server(nodes(guarded)["minion-000000"])

    def failed_healing() -> str | None:
        last = demo.magnum("GET", f"/clusters/{guarded.name}/operations")["operations"][0]
        return str(last["reason"]) if last["kind"] == "cluster.heal" and last["state"] == "FAILED" else None

    assert_kept(kept, eventually("the healing", failed_healing, 900))
    eventually("the health", lambda: guarded.show()["health_status"] == "UNHEALTHY")


def delete_guarded() -> None:
    """Deletes that cluster and its image."""
    guarded.delete()
    demo.api.image.delete_image(demo.api.image.find_image("guarded"))


def cut_power(name: str, path: str) -> None:
    """Resets a node's server as soon as it has this file, before its boot has ended."""
    server = eventually(f"the server of {name}", lambda: nodes(stumbling).get(name))
    # Without the boot's processes, it cannot end while Nova works.
    script = f"until [ -e {path} ]; do sleep 0.1; done; pkill -STOP -f '/etc/jeroboam/[s]etup'; [ ! -e /etc/jeroboam/booted ]"
    eventually(f"{path} on {name}", lambda: machines("exec", server, "timeout", "500", "bash", "-ec", script) or True, 600)
    demo.api.compute.reboot_server(server, "HARD")
    log(f"reset {name}")


def interrupted_boots() -> None:
    """Boots resume after a reset.

    The first master is reset within `kubeadm init`, the second after it has joined etcd, and a worker after it has registered.
    """
    template = demo.template("stumbling", "kubernetes-next", "--master-lb-enabled")
    demo.cli("coe", "cluster", "create", stumbling.name, "--cluster-template", template, "--master-count", "3", "--node-count", "1")
    resets = {
        "master-000000": "/etc/kubernetes/manifests/kube-apiserver.yaml",
        "master-000001": "/var/lib/etcd/member/snap/db",
        "minion-000000": "/var/lib/kubelet/pki/kubelet-client-current.pem",
    }
    with ThreadPoolExecutor() as pool:
        list(pool.map(cut_power, resets, resets.values()))
    stumbling.wait("CREATE_COMPLETE")
    stumbling.configure()
    assert stumbling.servers() == nodes(stumbling) and len(etcd_members(stumbling)) == 3
    stumbling.wait_healthy()
    stumbling.delete()


def assert_explained(label: str, *texts: str) -> str:
    """Returns the logs of a cluster whose creation fails with all these texts."""
    options = ["--cluster-template", demo.template("plain", "kubernetes-next"), "--node-count", "0", "--labels", label]
    reason = stumbling.change("cluster", "create", stumbling.name, *options, status="CREATE_FAILED")["status_reason"]
    log(reason)
    assert all(text in reason for text in texts), reason
    logs = str(stumbling.ledger()["failed_boot"]["log"])
    stumbling.delete()
    return logs


def explained_failures() -> None:
    """A failed boot shows its cause in the status, and its logs need no SSH."""
    assert "[ERROR ImagePull]" in assert_explained(f"container_infra_prefix={OUTSIDE}:1/none", "ImagePull", "connection refused")
    assert "kube-apiserver/" in assert_explained("kubeapi_options=--no-such-flag=1", "kube-apiserver exits", "unknown flag: --no-such-flag")


STEPS = [
    from_resolved,
    to_resolved,
    create_guarded,
    podless_upgrade,
    podless_change,
    podless_healing,
    delete_guarded,
    interrupted_boots,
    explained_failures,
]
