"""Clusters of the driver `openstack` across zones and on a provider network. They need a test cloud with OVN and three zones."""

import base64

from cloud import Cluster, Tenant, eventually, machines, run
from maintenance import nodes, restore_from, take_snapshot
from workloads import pod, start

demo = Tenant("demo")
zoned, campus = Cluster(demo, "zoned"), Cluster(demo, "campus")
ZONES = ["nova", "zone-b", "zone-c"]
NAME = "api.zoned.test"
SECRET = "not-in-plain-text"


def is_available() -> bool:
    return bool(demo.api.network.find_network("provider")) and set(ZONES) <= {zone.name for zone in demo.api.compute.availability_zones()}


def zones(prefix: str) -> list[str]:
    """The zones of these nodes by name, on which Nova and Kubernetes must agree."""
    labelled = [node["metadata"]["labels"]["topology.kubernetes.io/zone"] for node in zoned.nodes(prefix).values()]
    assert labelled == [demo.api.compute.get_server(server).availability_zone for server in zoned.servers(prefix).values()]
    return labelled


def assert_encrypted(cluster: Cluster) -> None:
    assert base64.b64decode(cluster.get("secret", "proof")["data"]["value"]).decode() == SECRET
    for server in cluster.servers("master").values():
        search = f"grep -raoh -e {SECRET} -e k8s:enc:secretbox:v1:jeroboam-1 /var/lib/etcd/ | sort -u"
        assert machines("exec", server, "bash", "-c", search) == "k8s:enc:secretbox:v1:jeroboam-1"


def is_filtered(address: str, port: int) -> bool:
    """A security group drops a connection; a node without a listener refuses it."""
    return run("bash", "-c", f"timeout 3 bash -c '</dev/tcp/{address}/{port}' 2>/dev/null; echo $?") == "124"


def zoned_template(image: str) -> str:
    labels = f"octavia_provider=ovn,availability_zones={' '.join(ZONES)},api_server_cert_sans={NAME}"
    return demo.template(f"zoned-{image}", image, "--master-lb-enabled", "--labels", labels)


def create_zoned() -> None:
    address = demo.api.network.create_ip(floating_network_id=demo.api.network.find_network("public").id).floating_ip_address
    options = ["--master-count", "3", "--node-count", "1", "--merge-labels", "--labels", f"api_server_floating_ip={address}"]
    assert zoned.create(zoned_template("kubernetes"), *options)["api_address"] == f"https://{address}:6443"


def safe_defaults() -> None:
    zoned.configure()
    assert zones("master") == ZONES and zoned.kubectl("--tls-server-name", NAME, "get", "--raw", "/readyz") == "ok"
    zoned.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "proof"}, "stringData": {"value": SECRET}})
    assert_encrypted(zoned)
    for program in zoned.get("-n", "kube-system", "pods", "-l", "tier=control-plane,component!=etcd")["items"]:
        assert "--profiling=false" in program["spec"]["containers"][0]["command"], program["metadata"]["name"]
    zoned.apply({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "deny"}, "spec": {"podSelector": {}}})
    before, worker = nodes(zoned), zoned.show()["node_addresses"][0]
    assert is_filtered(worker, 22)
    ranges = ["labels/ssh_allowed_cidrs=203.0.113.0/24", "labels/master_lb_allowed_cidrs=192.0.2.0/24"]
    zoned.change("cluster", "update", "zoned", "add", *ranges)
    eventually("SSH to open", lambda: not is_filtered(worker, 22), 30)
    assert "default/deny" in eventually("the warning", lambda: zoned.wait_healthy().get("warning.network_policies"))
    assert nodes(zoned) == before


def resize_zoned() -> None:
    zoned.change("cluster", "resize", "zoned", "2")
    assert zones("minion") == ZONES[:2]
    zoned.change("cluster", "resize", "zoned", "1")


def zone_stops() -> None:
    """The API takes writes while all servers of a zone are off."""
    servers = [server for server in map(demo.api.compute.get_server, nodes(zoned).values()) if server.availability_zone == ZONES[0]]
    for server in servers:
        demo.api.compute.stop_server(server)
    for server in servers:
        demo.api.compute.wait_for_server(server, "SHUTOFF", wait=300)
    write = ["annotate", "--overwrite", "namespace", "default"]
    eventually("twenty writes in a row", lambda: [zoned.kubectl(*write, f"round={number}") for number in range(20)], 120)
    for server in servers:
        demo.api.compute.start_server(server)
    eventually("the nodes", zoned.nodes)
    zoned.wait_healthy()


def upgrade_zoned() -> None:
    zoned.change("cluster", "upgrade", "zoned", zoned_template("kubernetes-next"))
    assert zones("") == [*ZONES, ZONES[0]]
    assert_encrypted(zoned)


def delete_zoned() -> None:
    address = zoned.show()["labels"]["api_server_floating_ip"]
    zoned.delete()
    (kept,) = demo.api.network.ips(floating_ip_address=address)
    demo.api.network.delete_ip(kept)


def campus_template(image: str) -> str:
    options = ["--fixed-network", "provider", "--floating-ip-disabled", "--labels", "etcd_volume_size=1"]
    return demo.template(f"campus-{image}", image, *options)


def create_campus() -> None:
    """The network has no router and no DHCP."""
    campus.create(campus_template("kubernetes"), "--node-count", "0")
    campus.configure()
    campus.kubectl("create", "secret", "generic", "proof", f"--from-literal=value={SECRET}")
    campus.change("cluster", "resize", "campus", "1")
    start(campus, pod("client", "minion-000000"))
    assert all(demo.api.compute.get_server(server).has_config_drive for server in campus.servers().values())


def restore_campus() -> None:
    snapshot = take_snapshot(campus)
    campus.kubectl("delete", "secret", "proof")
    restore_from(campus, snapshot)
    assert_encrypted(campus)


def upgrade_campus() -> None:
    campus.kubectl("delete", "pod", "client", "--ignore-not-found")
    campus.change("cluster", "upgrade", "campus", campus_template("kubernetes-next"))
    assert_encrypted(campus)


def delete_campus() -> None:
    campus.delete()


STEPS = [create_zoned, safe_defaults, resize_zoned, zone_stops, upgrade_zoned, delete_zoned]
STEPS += [create_campus, restore_campus, upgrade_campus, delete_campus]
