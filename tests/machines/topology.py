"""Clusters of the driver `openstack` across zones, with IPv6, and on a provider network. They need three zones."""

import base64
import time

from cloud import Cluster, Tenant, eventually, log, machines, run
from maintenance import nodes, restore_from, take_snapshot
from workloads import fetch, pod, start

demo = Tenant("demo")
zoned, dual, campus = Cluster(demo, "zoned"), Cluster(demo, "dual"), Cluster(demo, "campus")
ZONES = ["nova", "zone-b", "zone-c"]
NAME = "api.zoned.test"
SECRET = "not-in-plain-text"


def is_available() -> bool:
    return set(ZONES) <= {zone.name for zone in demo.api.compute.availability_zones()}


def zones(cluster: Cluster, prefix: str) -> list[str]:
    """The zones of these nodes by name, on which Nova and Kubernetes must agree."""
    labelled = [node["metadata"]["labels"]["topology.kubernetes.io/zone"] for node in cluster.nodes(prefix).values()]
    assert labelled == [demo.api.compute.get_server(server).availability_zone for server in cluster.servers(prefix).values()]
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
    """Creates three masters in three zones, with the user's floating IP for the API."""
    address = demo.api.network.create_ip(floating_network_id=demo.api.network.find_network("public").id).floating_ip_address
    options = ["--master-count", "3", "--node-count", "1", "--merge-labels", "--labels", f"api_server_floating_ip={address}"]
    assert zoned.create(zoned_template("kubernetes"), *options)["api_address"] == f"https://{address}:6443"


def safe_defaults() -> None:
    """Secrets are encrypted, SSH is closed until a label opens it, profiling is off, and a NetworkPolicy causes a warning."""
    zoned.configure()
    assert zones(zoned, "master") == ZONES and zoned.kubectl("--tls-server-name", NAME, "get", "--raw", "/readyz") == "ok"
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
    """A second worker goes to the second zone."""
    zoned.change("cluster", "resize", "zoned", "2")
    assert zones(zoned, "minion") == ZONES[:2]
    zoned.change("cluster", "resize", "zoned", "1")


def kubelets_respond(cluster: Cluster) -> bool:
    return all(cluster.kubectl("get", "--raw", f"/api/v1/nodes/{name}/proxy/healthz") == "ok" for name in cluster.nodes())


def outlast(cluster: Cluster, zone: str) -> None:
    """The API takes writes while all servers of a zone are off."""
    servers = [server for server in map(demo.api.compute.get_server, nodes(cluster).values()) if server.availability_zone == zone]
    for server in servers:
        demo.api.compute.stop_server(server)
    for server in servers:
        demo.api.compute.wait_for_server(server, "SHUTOFF", wait=300)
    write, stopped = ["annotate", "--overwrite", "namespace", "default"], time.monotonic()
    eventually("twenty writes in a row", lambda: [cluster.kubectl(*write, f"round={number}") for number in range(20)], 120)
    log(f"{cluster.name}: twenty writes within {time.monotonic() - stopped:.0f} s of the stop of {zone}")
    for server in servers:
        demo.api.compute.start_server(server)
    # A short stop leaves a Node ready, so only an answer of its kubelet shows that it is back.
    eventually("the kubelets", lambda: kubelets_respond(cluster))
    cluster.wait_healthy()


def zone_stops() -> None:
    """The API takes writes while all servers of one zone are off."""
    outlast(zoned, ZONES[0])


def upgrade_zoned() -> None:
    """An upgrade keeps the nodes' zones, and the Secrets encrypted."""
    zoned.change("cluster", "upgrade", "zoned", zoned_template("kubernetes-next"))
    assert zones(zoned, "") == [*ZONES, ZONES[0]]
    assert_encrypted(zoned)


def delete_zoned() -> None:
    """The user's floating IP outlasts the cluster."""
    address = zoned.show()["labels"]["api_server_floating_ip"]
    zoned.delete()
    (kept,) = demo.api.network.ips(floating_ip_address=address)
    demo.api.network.delete_ip(kept)


def dual_template(image: str) -> str:
    labels = f"master_lb_type=keepalived,dual_stack=true,availability_zones={' '.join(ZONES)}"
    return demo.template(f"dual-{image}", image, "--master-lb-enabled", "--labels", labels)


def create_dual() -> None:
    """Creates three masters in three zones, with IPv6 and with keepalived in place of Octavia."""
    dual.create(dual_template("kubernetes"), "--master-count", "3", "--node-count", "0")
    dual.configure()
    assert zones(dual, "master") == ZONES
    assert not list(demo.api.load_balancer.load_balancers(tags=f"jeroboam.cluster={dual.show()['uuid']}"))


def resize_dual() -> None:
    """That cluster gets a worker."""
    dual.change("cluster", "resize", "dual", "1")


def both_families() -> None:
    """A pod on a master, and that master, reach a worker's pod over IPv4 and IPv6: directly, through a Service, and by a node port."""
    ((name, worker),) = dual.nodes("minion").items()
    server = start(dual, pod("server", name, "mkdir /www; echo here >/www/index.html; exec httpd -f -p 8080 -h /www"))
    start(dual, pod("client", "master-000001"))
    spec = {"type": "NodePort", "ipFamilyPolicy": "RequireDualStack", "selector": {"app": "server"}, "ports": [{"port": 8080}]}
    dual.apply({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "server"}, "spec": spec})
    service, master = dual.get("service", "server")["spec"], dual.servers()["master-000001"]
    of_node = [found["address"] for found in worker["status"]["addresses"] if found["type"] == "InternalIP"]
    of_pod = [found["ip"] for found in server["status"]["podIPs"]]

    def reach(host: str) -> None:
        eventually(host, lambda: fetch(dual, "client", host) == "here", 90)
        assert machines("exec", master, "curl", "-sSgm", "10", f"http://{host}/") == "here"

    for (ipv4, ipv6), port in [(of_pod, 8080), (service["clusterIPs"], 8080), (of_node, service["ports"][0]["nodePort"])]:
        reach(f"{ipv4}:{port}")
        reach(f"[{ipv6}]:{port}")
    lookup = ["exec", "client", "--", "nslookup", "-type=AAAA", "server.default.svc.cluster.local"]
    eventually("the AAAA record", lambda: service["clusterIPs"][1] in dual.kubectl(*lookup), 90)
    dual.kubectl("delete", "pod", "client", "server")


def virtual_ip_holder() -> str:
    (port,) = [found["id"] for found in dual.ledger()["resources"] if found["role"] == "virtual IP"]
    address = next(fixed["ip_address"] for fixed in demo.api.network.get_port(port).fixed_ips if "." in fixed["ip_address"])
    (holder,) = [server for server in dual.servers("master").values() if machines("exec", server, "ip", "address", "show", "to", address)]
    return holder


def virtual_ip_moves() -> None:
    """The API takes writes while the zone that held its address is off."""
    holder = virtual_ip_holder()
    outlast(dual, demo.api.compute.get_server(holder).availability_zone)
    assert virtual_ip_holder() != holder
    both_families()


def verified_kubelets() -> None:
    """The API server rejects a kubelet with a self-signed certificate, and accepts all after a rotation of the CA."""
    assert kubelets_respond(dual)
    ((name, server),) = dual.servers("minion").items()
    names = f"subjectAltName=IP:{dual.nodes()[name]['status']['addresses'][0]['address']}"
    forge = f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN={name} -addext {names} -keyout - >/etc/jeroboam/serving.pem"
    machines("exec", server, "bash", "-ec", f"{forge}; systemctl restart kubelet")
    probe = f"kubectl --kubeconfig {dual.directory}/config get --raw /api/v1/nodes/{name}/proxy/healthz 2>&1 || true"
    eventually("the rejection", lambda: "signed by unknown authority" in run("bash", "-c", probe), 60)
    dual.change("ca", "rotate", "dual")
    dual.configure()
    eventually("the kubelets", lambda: kubelets_respond(dual), 60)


def upgrade_dual() -> None:
    """An upgrade keeps the masters' zones, the virtual IP and both address families."""
    dual.change("cluster", "upgrade", "dual", dual_template("kubernetes-next"))
    assert zones(dual, "master") == ZONES and virtual_ip_holder()
    both_families()


def delete_dual() -> None:
    """Deletes that cluster."""
    dual.delete()


def campus_template(image: str) -> str:
    options = ["--fixed-network", "provider", "--floating-ip-disabled", "--labels", "etcd_volume_size=1"]
    return demo.template(f"campus-{image}", image, *options)


def create_campus() -> None:
    """A cluster works on the provider network, which has no router and no DHCP."""
    campus.create(campus_template("kubernetes"), "--node-count", "0")
    campus.configure()
    campus.kubectl("create", "secret", "generic", "proof", f"--from-literal=value={SECRET}")
    campus.change("cluster", "resize", "campus", "1")
    start(campus, pod("client", "minion-000000"))
    assert all(demo.api.compute.get_server(server).has_config_drive for server in campus.servers().values())


def restore_campus() -> None:
    """A deleted Secret is readable again after a restore."""
    snapshot = take_snapshot(campus)
    campus.kubectl("delete", "secret", "proof")
    restore_from(campus, snapshot)
    assert_encrypted(campus)


def upgrade_campus() -> None:
    """The Secret is readable after an upgrade."""
    campus.kubectl("delete", "pod", "client", "--ignore-not-found")
    campus.change("cluster", "upgrade", "campus", campus_template("kubernetes-next"))
    assert_encrypted(campus)


def delete_campus() -> None:
    """Deletes that cluster."""
    campus.delete()


def unfiltered_network() -> None:
    """A floating IP leads to a chosen virtual IP on the user's network without port security. The worker has a port on a second network."""
    neutron, cluster = demo.api.network, Cluster(demo, "unfiltered")
    network, storage = neutron.create_network(name="unfiltered", is_port_security_enabled=False), neutron.create_network(name="storage")
    subnet = neutron.create_subnet(network_id=network.id, ip_version=4, cidr="10.9.0.0/24")
    neutron.create_subnet(network_id=storage.id, ip_version=4, cidr="10.8.0.0/24", gateway_ip=None)
    router = neutron.create_router(external_gateway_info={"network_id": neutron.find_network("public").id})
    neutron.add_interface_to_router(router, subnet.id)
    labels = "port_security=false,master_lb_type=keepalived,api_server_fixed_ip=10.9.0.9,extra_network_names=storage"
    template = demo.template("unfiltered", "kubernetes", "--master-lb-enabled", "--labels", labels)
    cluster.create(template, "--fixed-network", network.id, "--fixed-subnet", subnet.id, "--node-count", "1")
    cluster.configure()
    for server, address in zip(cluster.servers().values(), ["10.9.0.9", "10.8.0.0/24"], strict=True):
        assert machines("exec", server, "ip", "address", "show", "to", address)
    cluster.delete()
    neutron.remove_interface_from_router(router, subnet.id)
    neutron.delete_router(router)
    neutron.delete_network(network)
    neutron.delete_network(storage)


STEPS = [create_zoned, safe_defaults, resize_zoned, zone_stops, upgrade_zoned, delete_zoned]
STEPS += [create_dual, resize_dual, both_families, virtual_ip_moves, verified_kubelets, upgrade_dual, delete_dual]
STEPS += [create_campus, restore_campus, upgrade_campus, delete_campus, unfiltered_network]
