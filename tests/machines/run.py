"""Runs clusters on the test cloud whose servers boot, and kills the owner during each operation.

usage: cargo xtask machines in [env TEST_CLOUD_DRIVER=openstack] python tests/machines/run.py [STEP | GROUP]…

The steps run in order, and later ones use the clusters of earlier ones. After a failure, the remaining steps can be named.
The driver is `heat` by default. For `openstack`, Heat is stopped. TEST_CLOUD_KILLS=0 leaves the owners running.

Without names, the driver's steps run, and no group. A group needs the driver `openstack`, and goes between `prepare` and `leftovers`.
docs/internals/testing.md says which cloud each group needs.
"""

import json
import os
import signal
import socket
import sys
import time
from collections.abc import Callable
from pathlib import Path

import usage

if __name__ == "__main__":
    usage.exit_on_help(__file__)

import accidents
import addons
import autoscaler
import clients
import hand_built
import hardware
import lifecycle
import maintenance
import manual
import members as conductors
import minors
import node_checks
import outages
import released
import sequences
import small_addons
import tenant
import terraform
import topology
from cloud import (
    HEAT,
    KILLS,
    ROOT,
    WORK,
    Cluster,
    Tenant,
    configure_members,
    etcd_members,
    eventually,
    log,
    machines,
    run,
    run_step,
)
from services import start_s3
from workloads import Availability, deploy_web, fetch, pod, start

demo, other, admin = Tenant("demo"), Tenant("other"), Tenant("admin")
# One master with an etcd volume, and three masters without volumes behind a load balancer.
web, ha = Cluster(demo, "web"), Cluster(other, "ha")

STEPS: dict[str, Callable[[], None]] = {}
# The steps about stacks, the autoscaler's provider for them, other COEs or images without kubeadm.
HEAT_ONLY = {"stack_check", "autoscale", "swarm", "host_programs", "released_stack"}
NEED_HAND_BUILT = {function.__name__ for function in addons.STEPS + small_addons.STEPS + minors.STEPS}
# A name that stands for several steps, and those steps.
GROUPS = {
    "topology": topology.STEPS + outages.STEPS,
    "hardware": hardware.STEPS,
    "node_checks": node_checks.STEPS,
    "lifecycle": lifecycle.STEPS,
    "manual": manual.STEPS,
    "small_addons": small_addons.STEPS,
    "minors": minors.STEPS,
    "tenant": tenant.STEPS,
    "terraform": terraform.STEPS,
    "clients": clients.STEPS,
}
TOPOLOGY = [function.__name__ for function in GROUPS["topology"]]
HARDWARE = [function.__name__ for function in GROUPS["hardware"]]
# They run only when they are named, on clouds of their own.
APART = {"forgotten_rotation", *(function.__name__ for functions in GROUPS.values() for function in functions)}
OPENSTACK_ONLY = {
    "drift",
    "interrupted_rotation",
    *NEED_HAND_BUILT,
    *(function.__name__ for function in maintenance.STEPS + sequences.STEPS),
}


def step(function: Callable[[], None]) -> Callable[[], None]:
    STEPS[function.__name__] = function
    return function


def inventory() -> set[str]:
    identity = admin.api.identity
    trustees = {f"trustee {user.id}" for user in identity.users(domain_id=identity.find_domain("trustees").id)}
    return demo.resources() | other.resources() | trustees


def web_template(name: str, image: str, kube_tag: str) -> str:
    labels = {
        "kube_tag": kube_tag,
        "etcd_volume_size": "1",
        "availability_zone": "nova",
        "service_cluster_ip_range": "10.200.0.0/20",
        "flannel_network_cidr": "10.64.0.0/16",
        "kubelet_options": "--max-pods=50",
        "admission_control_list": "DenyServiceExternalIPs",
        "auto_healing_enabled": "true",
        "auto_healing_controller": "magnum-auto-healer",
        "auto_healing_after": "90",
        "hello_enabled": "true",
        "hello_greeting": "hi",
    }
    options = [word for name, value in labels.items() for word in ("--labels", f"{name}={value}")]
    return demo.template(name, image, "--insecure-registry", "registry.example.org:5000", *options)


def ha_template(name: str, image: str) -> str:
    labels = "master_lb_floating_ip_enabled=true,master_lb_allowed_cidrs=192.0.2.0/24,fixed_subnet_cidr=10.7.0.0/24,node_ready_timeout=240"
    return other.template(name, image, "--master-lb-enabled", "--floating-ip-disabled", "--labels", labels)


def connects(server: str, address: str, port: int) -> bool:
    return machines("exec", server, "bash", "-c", f"timeout 5 bash -c '</dev/tcp/{address}/{port}' 2>/dev/null; echo $?") == "0"


def stop_heat() -> None:
    """Runs before each step, because restarting one service starts all that are stopped."""
    for file in (WORK.parent / "openstack/run/log").glob("heat*.pid"):
        os.killpg(int(file.read_text()), signal.SIGKILL)
        file.unlink()


@step
def prepare() -> None:
    """Publishes a Helm chart, adds it to the members' catalog, and records the cloud's resources."""
    files, chart = Path(os.environ["TEST_CLOUD_FILES"]), ROOT / "tests/machines/chart"
    WORK.mkdir(exist_ok=True)
    hand_built.start_registry()
    run("helm", "package", str(chart / "hello"), "-d", str(files))
    catalog = (chart / "catalog.yaml").read_text().replace("@REPOSITORY@", os.environ["TEST_CLOUD_FILES_URL"]) + addons.publish(files)
    run("helm", "repo", "index", str(files))
    # An add-on that calls the cloud gives the masters the trust, which the autoscaler's replay uses.
    (WORK / "catalog.yaml").write_text(catalog.replace("  hello:\n", "  hello:\n    cloud_config: true\n"))
    configure_members(with_openstack=not HEAT, catalog=WORK / "catalog.yaml", settings="" if HEAT else hand_built.MIRRORS + start_s3())
    (WORK / "inventory.json").write_text(json.dumps(sorted(inventory())))


@step
def create() -> None:
    """Creates the cluster `web` with one master and two workers."""
    web.create(web_template("v1", "kubernetes", "v1.34.0"), "--node-count", "2")


def assert_spent_tokens(cluster: Cluster) -> None:
    """User data has no key or password, its token no longer works even for its node, and the ledger names the servers."""
    servers = cluster.servers()
    assert {found["id"] for found in cluster.ledger()["resources"] if found["type"] == "server"} == set(servers.values())
    for server in servers.values():
        user_data = machines("exec", server, "cat", "/var/lib/cloud/instance/user-data.txt")
        assert "join.token" in user_data and "PRIVATE KEY" not in user_data and "password" not in user_data
        assert machines("exec", server, "bash", "-c", "source <(sed '$d' /etc/jeroboam/join); send '\"reason\": \"\"'") == "401"


@step
def services() -> None:
    """A Deployment is reached by its service name from another node, and the labels and the add-on have taken effect.

    With `openstack`, user data holds no private key, and a used token is refused.
    """
    web.configure()
    nodes = web.nodes()
    assert list(nodes) == ["master-000000", "minion-000000", "minion-000001"], list(nodes)
    assert set(web.servers().values()) <= {server.id for server in demo.api.compute.servers()}
    assert all(node["status"]["capacity"]["pods"] == "50" and node["spec"]["podCIDR"].startswith("10.64.") for node in nodes.values())
    assert web.get("service", "kubernetes")["spec"]["clusterIP"] == "10.200.0.1"
    assert "requestheader-client-ca-file" in web.get("-n", "kube-system", "configmap", "extension-apiserver-authentication")["data"]
    assert "NodeRestriction,DenyServiceExternalIPs" in json.dumps(web.get("-n", "kube-system", "pod", "kube-apiserver-master-000000"))
    tokens = web.get("-n", "kube-system", "secrets", "--field-selector", "type=bootstrap.kubernetes.io/token")["items"]
    assert (tokens or not HEAT) and all("expiration" in token["data"] for token in tokens), "join tokens expire"
    trusted = [name for name, server in web.servers().items() if "jeroboam.trust_id" in demo.api.compute.get_server(server).metadata]
    assert trusted == (["master-000000"] if HEAT else []), trusted
    if not HEAT:
        assert_spent_tokens(web)
    deploy_web(web)
    start(web, pod("client", "master-000000"))
    assert eventually("the service", lambda: fetch(web, "client", "web")).startswith("minion-")
    assert eventually("the add-on", lambda: fetch(web, "client", "hello.hello")) == f"hi from {web.show()['uuid']}"
    assert web.wait_healthy()["addon.hello"] == "ok"
    web.kubectl("delete", "pod", "client")


@step
def credentials() -> None:
    """A new trust reaches the add-on's Secret."""

    def cloud_conf() -> str:
        return web.get("-n", "hello", "secret", "hello-cloud-config")["data"]["cloud.conf"]

    before = cloud_conf()
    demo.magnum("PATCH", "/credentials/web")
    web.wait("UPDATE_COMPLETE")
    eventually("the new trust", lambda: cloud_conf() != before)


@step
def drift() -> None:
    """A deleted rule cuts the next owner off from the API, and is restored without an operation."""
    (rule,) = [found for found in demo.api.network.security_group_rules() if found.port_range_min == 6443]
    demo.api.network.delete_security_group_rule(rule)
    web.kill_owner(web.show()["uuid"])
    rules = demo.api.network.security_group_rules
    eventually("the rule", lambda: any(found.port_range_min == 6443 for found in rules(security_group_id=rule.security_group_id)))
    web.wait_healthy()


@step
def add_on_health() -> None:
    """The cluster's health follows an add-on that stops and starts again."""
    web.kubectl("-n", "hello", "scale", "deployment", "hello", "--replicas=0")
    eventually("bad health", lambda: web.show()["health_status_reason"]["addon.hello"].startswith("waiting"))
    # The owner's regular polls have slowed down to 30 s by then.
    time.sleep(35)
    web.kubectl("-n", "hello", "scale", "deployment", "hello", "--replicas=1")
    eventually("the add-on's pod", lambda: web.get("-n", "hello", "deployment", "hello")["status"].get("availableReplicas"))
    began = time.monotonic()
    assert web.wait_healthy()["addon.hello"] == "ok"
    log(f"web: healthy {time.monotonic() - began:.0f} s after the add-on's pod")


@step
def volume() -> None:
    """Data on a Cinder volume is read back after its pod has moved. There is no CSI plugin here, so the test attaches the volume."""
    disk = demo.api.create_volume(1, name="data", wait=True)
    size = {"storage": "1Gi"}
    holder = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "has-data", "operator": "Exists"}]}]}
    common = {"accessModes": ["ReadWriteOnce"], "storageClassName": "attached"}
    local = {"path": f"/dev/disk/by-id/virtio-{disk.id[:20]}", "fsType": "ext4"}
    specs = {
        "PersistentVolume": common | {"capacity": size, "local": local, "nodeAffinity": {"required": holder}},
        "PersistentVolumeClaim": common | {"resources": {"requests": size}},
    }
    web.apply(*({"apiVersion": "v1", "kind": kind, "metadata": {"name": "data"}, "spec": spec} for kind, spec in specs.items()))
    for turn, (node, server) in enumerate(web.servers("minion").items()):
        demo.cli("server", "add", "volume", server, disk.id)
        demo.api.block_storage.wait_for_status(disk, "in-use")
        web.kubectl("label", "node", node, "has-data=")
        assert start(web, pod("db", None, volume_claim="data"))["spec"]["nodeName"] == node
        if turn == 0:
            web.kubectl("exec", "db", "--", "sh", "-c", f"echo {disk.id} >/data/proof")
        assert web.kubectl("exec", "db", "--", "cat", "/data/proof") == disk.id
        web.kubectl("delete", "pod", "db")
        web.kubectl("label", "node", node, "has-data-")
        eventually("the unmount", lambda server=server: "local-volume" not in machines("exec", server, "cat", "/proc/mounts"))
        demo.cli("server", "remove", "volume", server, disk.id)
        demo.api.block_storage.wait_for_status(disk, "available")
    web.kubectl("delete", "pvc/data", "pv/data")
    demo.api.delete_volume(disk.id, wait=True)


@step
def group() -> None:
    """A further group, whose flavor has no disk, boots from a volume."""
    labels = "boot_volume_size=5,server_group_policies=soft-anti-affinity"
    with Availability(web):
        web.change(
            "nodegroup", "create", "web", "pool", "--node-count", "1", "--flavor", "node-diskless", "--labels", labels, "--merge-labels"
        )
    (node,) = web.get("nodes", "-l", "magnum.openstack.org/nodegroup=pool")["items"]
    server = demo.api.compute.get_server(web.servers()[node["metadata"]["name"]])
    assert len(server.attached_volumes) == 1 and not server.image.get("id"), server
    assert any(server.id in found.member_ids for found in demo.api.compute.server_groups())


@step
def resize() -> None:
    """Removes the node that a plain resize would keep, then grows again and deletes the further group."""
    before = web.servers()
    with Availability(web):
        web.change("cluster", "resize", "web", "1", "--nodes-to-remove", "minion-000000")
        assert web.servers() == {name: server for name, server in before.items() if name != "minion-000000"}
        web.change("cluster", "resize", "web", "2")
        web.change("nodegroup", "delete", "web", "pool")
    assert list(web.nodes()) == ["master-000000", "minion-000001", "minion-000002"]


@step
def autoscale() -> None:
    """Replays the calls of the autoscaler's provider for Magnum, while a Service responds."""
    demo.cli("coe", "nodegroup", "update", "web", "default-worker", "replace", "/max_node_count=4")
    cloud_conf = machines("exec", web.servers()["master-000000"], "cat", "/etc/openstack/cloud.conf")
    with Availability(web):
        log(str(autoscaler.replay(cloud_conf, web.show()["uuid"], lambda: web.get("nodes"))))
    web.wait("UPDATE_COMPLETE")


@step
def outage() -> None:
    """No worker is replaced while all are down for longer than the healing delay, or as they return."""
    before = web.servers("minion")
    demo.cli("server", "stop", *before.values())
    log(eventually("the healing to pause", lambda: web.show()["health_status_reason"].get("auto_healing")))
    time.sleep(120)
    assert web.show()["status"].endswith("_COMPLETE")
    demo.cli("server", "start", *before.values())
    assert "auto_healing" not in web.wait_healthy()
    assert web.servers("minion") == before


@step
def heal() -> None:
    """A stopped worker is replaced, while a Service responds."""
    before = web.servers("minion")
    broken = min(before)
    with Availability(web):
        demo.cli("server", "stop", before[broken])
        eventually("the healing to begin", lambda: web.show()["status"] == "UPDATE_IN_PROGRESS", 600)
        web.wait("UPDATE_COMPLETE", kill_owner_after_s=6)
    after = web.servers("minion")
    assert len(after) == 2 and before.keys() - after.keys() == {broken}, after


@step
def rotate() -> None:
    """After a CA rotation the old kubeconfig stops working, and no node is replaced."""
    before = web.servers()
    with Availability(web):
        web.change("ca", "rotate", "web")
    try:
        web.kubectl("get", "nodes", "--insecure-skip-tls-verify")
    except AssertionError as error:
        assert "must be logged in" in str(error), error
    else:
        raise AssertionError("the old client certificate is still accepted")
    web.configure()
    assert eventually("the nodes", web.servers) == before
    start(web, pod("client", "master-000000"))
    # A new service shows that CoreDNS and kube-proxy still follow the API.
    web.kubectl("expose", "deployment", "web", "--name", "rotated", "--port", "80", "--target-port", "8080")
    assert eventually("the new service", lambda: fetch(web, "client", "rotated")).startswith("minion-")
    web.kubectl("delete", "pod/client", "service/rotated")


@step
def interrupted_rotation() -> None:
    """A rotation is cancelled after the master has switched and a worker has not. The next one reaches both without Kubernetes."""
    before = web.servers()
    master, worker = before["master-000000"], max(before.items())[1]
    demo.cli("coe", "ca", "rotate", "web")
    operation = demo.magnum("GET", "/clusters/web/operations")["operations"][0]["operation"]
    script = f"until grep -qs {operation}-both /etc/jeroboam/followed; do sleep 0.1; done; sleep 1; systemctl stop jeroboam-rotation"
    machines("exec", worker, "timeout", "300", "bash", "-c", script)
    eventually("the master's switch", lambda: machines("exec", master, "cat", "/etc/jeroboam/followed") == f"{operation}-new")
    demo.magnum("POST", f"/operations/{operation}/cancel")
    web.wait("UPDATE_FAILED")
    machines("exec", worker, "systemctl", "start", "jeroboam-rotation")
    web.change("ca", "rotate", "web")
    web.configure()
    assert eventually("the nodes", web.servers) == before
    web.wait_healthy()


@step
def forgotten_rotation() -> None:
    """Only when named, after `services` and with `openstack`: the remedy for a backup from before a CA rotation works.

    The members are restored to before a rotation. They name the cause, and its remedy replaces no node.
    """
    before, backup = web.servers(), conductors.back_up()
    web.change("ca", "rotate", "web")
    web.configure()
    conductors.restore(backup)
    eventually("the finding", lambda: "[ca-unknown]" in str(web.show()["health_status_reason"]))
    demo.cli("coe", "ca", "rotate", "web")
    command = eventually("the instruction", lambda: (web.show()["status_reason"] or "").partition("`kubectl ")[2].rstrip("`"))
    web.kubectl(*command.split())
    web.wait("UPDATE_COMPLETE")
    web.configure()
    assert eventually("the nodes", web.servers) == before
    web.wait_healthy()
    start(web, pod("client", "master-000000"))
    web.kubectl("expose", "deployment", "web", "--name", "restored", "--port", "80", "--target-port", "8080")
    assert eventually("the new service", lambda: fetch(web, "client", "restored")).startswith("minion-")
    web.kubectl("delete", "pod/client", "service/restored")


@step
def upgrade() -> None:
    """An upgrade to 1.34.3 replaces the workers, while a Service responds."""
    before = web.servers()
    with Availability(web):
        web.change("cluster", "upgrade", "web", web_template("v2", "kubernetes-next", "v1.34.3"))
    nodes, after = web.nodes(), web.servers()
    assert len(nodes) == 3 and {node["status"]["nodeInfo"]["kubeletVersion"] for node in nodes.values()} == {"v1.34.3"}
    assert after.keys() & before.keys() == {"master-000000"}, "workers are replaced"
    assert json.loads(web.kubectl("get", "--raw", "/version"))["gitVersion"] == "v1.34.3"
    assert web.get("-n", "kube-system", "daemonset", "kube-proxy")["spec"]["template"]["spec"]["containers"][0]["image"].endswith("v1.34.3")
    web.wait_healthy()


@step
def stack_check() -> None:
    """A check while the only master is stopped must not make the next resize replace it."""
    master, deployment = web.servers()["master-000000"], web.get("deployment", "web")["metadata"]["uid"]
    stack = demo.api.orchestration.find_stack(f"jeroboam-{web.show()['uuid']}").id
    demo.cli("server", "stop", master)
    eventually("the master to stop", lambda: demo.api.compute.get_server(master).status == "SHUTOFF")
    demo.cli("stack", "check", stack)
    eventually("the check to fail", lambda: demo.api.orchestration.get_stack(stack, resolve_outputs=False).status == "CHECK_FAILED")
    demo.cli("server", "start", master)
    web.change("cluster", "resize", "web", "3")
    servers = eventually("the nodes", web.servers)
    assert servers["master-000000"] == master and len(servers) == 4, servers
    assert web.get("deployment", "web")["metadata"]["uid"] == deployment


@step
def renew() -> None:
    """A master renews certificates that expire soon."""
    master, certificate = web.servers()["master-000000"], "/etc/kubernetes/pki/apiserver.crt"
    signer = "-signkey /etc/kubernetes/pki/apiserver.key"
    machines(
        "exec", master, "bash", "-ec", f"openssl x509 -in {certificate} {signer} -days 10 -out /tmp/short; mv /tmp/short {certificate}"
    )
    machines("exec", master, "systemctl", "restart", "jeroboam-renewal")
    eventually("the renewal", lambda: machines("exec", master, "openssl", "x509", "-in", certificate, "-checkend", str(300 * 86400)))
    time.sleep(5)
    eventually("the nodes", web.servers)


@step
def create_ha() -> None:
    """Creates the cluster `ha` of another tenant, with three masters behind a restricted load balancer.

    With this timeout, the nodes log in to Keystone to signal Heat.
    """
    ha.create(ha_template("ha-v1", "kubernetes"), "--master-count", "3", "--node-count", "1", "--timeout", "90")


@step
def isolation() -> None:
    """Two tenants' clusters cannot reach each other, and only allowed networks reach a restricted API."""
    ha.configure()
    assert len(etcd_members(ha)) == 3 and len(ha.nodes()) == 4
    (group,) = other.api.compute.server_groups()
    assert set(group.member_ids) == set(ha.servers("master").values())
    sources, addresses = {}, {}
    for cluster in (web, ha):
        name, node = min(cluster.nodes("minion").items())
        sources[cluster] = cluster.servers()[name]
        listener = start(cluster, pod("listener", name, "exec httpd -f -p 8080"))["status"]["podIP"]
        master = cluster.nodes()["master-000000"]
        addresses[cluster] = [(listener, 8080), *((found["status"]["addresses"][0]["address"], 10250) for found in (node, master))]
    for cluster, foreign in ((web, ha), (ha, web)):
        assert all(connects(sources[cluster], *address) for address in addresses[cluster]), "a cluster reaches itself"
        assert not any(connects(sources[cluster], *address) for address in addresses[foreign])
    public = web.show()["master_addresses"][0]
    assert connects(sources[ha], public, 6443) and not any(connects(sources[ha], public, port) for port in (2379, 10250))
    restricted = ha.show()["api_address"].removeprefix("https://").removesuffix(":6443")
    socket.create_connection((restricted, 6443), 5).close()
    assert not connects(sources[web], restricted, 6443)
    web.kubectl("delete", "pod", "listener")


@step
def delete_web() -> None:
    """Deletes the cluster `web`."""
    web.delete()


@step
def replace_master() -> None:
    """Replaces the master that initialized the cluster."""
    before, members = ha.servers(), etcd_members(ha)
    namespace = ha.get("namespace", "default")["metadata"]["uid"]
    ha.change("cluster", "resize", "ha", "3", "--nodegroup", "default-master", "--nodes-to-remove", before["master-000000"])
    after, new_members = eventually("the nodes", ha.servers), eventually("etcd", lambda: etcd_members(ha))
    assert after.keys() == before.keys() and [name for name in after if after[name] != before[name]] == ["master-000000"], after
    assert new_members.keys() == members.keys() and [name for name in members if members[name] != new_members[name]] == ["master-000000"]
    assert ha.get("namespace", "default")["metadata"]["uid"] == namespace


@step
def broken_upgrade() -> None:
    """An upgrade to a broken image stops at its first batch, and an upgrade to the previous template repairs that master."""
    before = ha.servers()
    shown = ha.change("cluster", "upgrade", "ha", ha_template("ha-broken", "kubernetes-broken"), status="UPDATE_FAILED")
    log(shown["status_reason"])
    broken = other.api.image.find_image("kubernetes-broken").id
    changed = [server.id for server in other.api.compute.servers() if server.image.get("id") == broken]
    (name,) = [node["name"] for node in other.magnum("GET", "/clusters/ha/nodes")["nodes"] if node["external_id"] in changed]
    assert len(changed) == 1 and name.startswith("master") and name in shown["status_reason"], changed
    ha.change("cluster", "upgrade", "ha", "ha-v1")
    after = eventually("the nodes", ha.servers)
    assert [node for node in before if after[node] != before[node]] == ([] if HEAT else [name]) and len(etcd_members(ha)) == 3


@step
def delete_ha() -> None:
    """Deletes the cluster `ha`."""
    ha.delete()


@step
def swarm() -> None:
    """A container of a swarm writes to a Cinder volume."""
    cluster = Cluster(demo, "swarm")
    cluster.create(demo.template("swarm", "swarm", "--volume-driver", "cinder", coe="swarm-mode"), "--node-count", "1")
    command, volumes = "sh -c 'echo written >/data/proof; sync; sleep 86400'", [{"mount_path": "/data", "size": 1}]
    demo.magnum("POST", "/containers", {"name": "db", "bay_uuid": "swarm", "image": "busybox:1", "command": command, "volumes": volumes})
    demo.magnum("PUT", "/containers/db/start")
    (disk,) = [found for found in demo.api.block_storage.volumes() if "jeroboam.container" in found.metadata]
    device = f"/dev/disk/by-id/virtio-{disk.id[:20]}"
    read = f'cat "$(findmnt -fno TARGET {device})"/proof'
    assert eventually("the data", lambda: machines("exec", disk.attachments[0]["server_id"], "bash", "-c", read)) == "written"
    cluster.delete()


@step
def host_programs() -> None:
    """An image with the control plane as host programs still boots."""
    cluster = Cluster(demo, "classic")
    cluster.create(demo.template("classic", "kubernetes-classic"), "--node-count", "1")
    cluster.configure()
    assert len(cluster.nodes()) == 2 and not cluster.get("-n", "kube-system", "pods")["items"]
    cluster.delete()


@step
def released_stack() -> None:
    """A stack that JEROBOAM_PREVIOUS has created takes the current Heat template without a change to its servers."""
    released.take_over(Path(os.environ["JEROBOAM_PREVIOUS"]))


FURTHER_STEPS = accidents.STEPS + maintenance.STEPS + addons.STEPS + sequences.STEPS
for functions in [FURTHER_STEPS, *GROUPS.values()]:
    for further in functions:
        step(further)


@step
def leftovers() -> None:
    """The cloud has no resource or trustee that it lacked at `prepare`."""
    before = set(json.loads((WORK / "inventory.json").read_text()))

    def nothing_left() -> bool:
        left = inventory() - before
        assert not left, sorted(left)
        return True

    eventually("the cloud to be as before", nothing_left, 60)


def main(names: list[str]) -> None:
    members = {group: [function.__name__ for function in functions] for group, functions in GROUPS.items()}
    names = [step for name in names for step in members.get(name, [name])]
    if set(names) & set(TOPOLOGY) and not topology.is_available():
        sys.exit("these steps need a test cloud with three zones")
    if not all(hardware.is_available(name) for name in names if name in HARDWARE):
        sys.exit("these steps need a test cloud with TEST_CLOUD_LIBVIRT=1 for virtual machines, and TEST_CLOUD_IRONIC=1 for bare metal")
    if unknown := [name for name in names if name not in STEPS]:
        sys.exit(f"unknown steps: {' '.join(unknown)}; the steps are: {' '.join(STEPS)}")
    for name in names or [name for name in STEPS if name not in (OPENSTACK_ONLY if HEAT else HEAT_ONLY) | APART]:
        if name in NEED_HAND_BUILT and not hand_built.versions():
            print(f"{name}: {hand_built.SKIP}", flush=True)
            continue
        if STEPS[name] in terraform.STEPS and not (terraform.PROVIDER.exists() and terraform.AUTOSCALER.exists()):
            print(f"{name}: SKIPPED: the hand-built programs lack terraform or cluster-autoscaler", flush=True)
            continue
        if name == "drift" and not KILLS:
            print(f"{name}: SKIPPED: the owner's open connection would outlast the rule", flush=True)
            continue
        if not HEAT:
            stop_heat()
        run_step(name, STEPS[name])


if __name__ == "__main__":
    main(sys.argv[1:])
