"""A tenant changes the resources of clusters of the driver `openstack`. Each row of docs/guide/tenant-changes.md has a step."""

import json
import time
from collections.abc import Callable
from typing import Any

from cloud import Cluster, Tenant, eventually, is_ready, log, machines

demo = Tenant("demo")
compute, network, octavia = demo.api.compute, demo.api.network, demo.api.load_balancer
# One master with a volume; three masters behind a load balancer.
solo, trio = Cluster(demo, "solo"), Cluster(demo, "trio")
DIAGNOSIS_S = 120
ETCD_QUOTA = 48 << 20


def await_finding(cluster: Cluster, code: str, timeout_s: float = DIAGNOSIS_S) -> None:
    def finding() -> Any:
        findings = cluster.show().get("findings", [])
        assert code in [found["code"] for found in findings], findings
        return next(found for found in findings if found["code"] == code)

    began = time.monotonic()
    found = eventually(f"the finding {code}", finding, timeout_s)
    log(f"{code} after {time.monotonic() - began:.0f} s: {found['cause']}; {found['remedy']}")


def await_repair(cluster: Cluster, what: str, is_repaired: Callable[[], object]) -> None:
    began = time.monotonic()
    eventually(what, is_repaired)
    eventually("the API", cluster.nodes)
    log(f"{what}: back after {time.monotonic() - began:.0f} s")
    cluster.wait_healthy()


def owned(cluster: Cluster, kind: str) -> list[str]:
    return [found["id"] for found in cluster.ledger()["resources"] if found["type"] == kind]


def worker(cluster: Cluster) -> tuple[str, str]:
    ((name, server),) = eventually("the nodes", lambda: cluster.servers("minion")).items()
    return name, server


def master(cluster: Cluster) -> str:
    return eventually("the nodes", cluster.servers)["master-000000"]


def port_of(server: str) -> Any:
    (port,) = network.ports(device_id=server)
    return port


def api_address(cluster: Cluster) -> Any:
    (address,) = network.ips(floating_ip_address=cluster.show()["api_address"].removeprefix("https://").partition(":")[0])
    return address


def replace(cluster: Cluster, node: str) -> None:
    cluster.change("cluster", "resize", cluster.name, "1", "--nodes-to-remove", node)
    cluster.wait_healthy()


def check_now(cluster: Cluster) -> None:
    """A change that stops nothing is found by the hourly check, or by an operation such as this."""
    cluster.change("cluster", "resize", cluster.name, "1")


def create_solo() -> None:
    """Creates a cluster with a single master, which has a volume for etcd."""
    solo.create(demo.template("solo", "kubernetes", "--labels", "etcd_volume_size=1"), "--node-count", "1")
    solo.configure()
    solo.wait_healthy()


def stopped_server() -> None:
    """A stopped master is reported, and stays off until the tenant starts it."""
    server = master(solo)
    compute.stop_server(server)
    await_finding(solo, "server-stopped")
    assert compute.get_server(server).status == "SHUTOFF"
    compute.start_server(server)
    solo.wait_healthy()


def deleted_server() -> None:
    """A deleted worker is reported, and can be replaced."""
    name, server = worker(solo)
    compute.delete_server(server)
    await_finding(solo, "server-deleted")
    replace(solo, name)


def disabled_port() -> None:
    """The master's disabled port is reported, until the tenant enables it."""
    port = port_of(master(solo))
    network.update_port(port, is_admin_state_up=False)
    await_finding(solo, "port-disabled")
    network.update_port(port, is_admin_state_up=True)
    solo.wait_healthy()


def port_without_groups() -> None:
    """A worker's port gets its security groups back."""
    port = port_of(worker(solo)[1])
    groups = port.security_group_ids
    network.update_port(port.id, security_group_ids=[])
    check_now(solo)
    await_repair(solo, "the port's group", lambda: network.get_port(port.id).security_group_ids == groups)


def deleted_port() -> None:
    """A worker's deleted port is reported, and the worker can be replaced.

    Only an earlier Neutron lets members delete a server's port.
    """
    name, server = worker(solo)
    Tenant("admin").api.network.delete_port(port_of(server))
    await_finding(solo, "port-deleted")
    replace(solo, name)


def disassociated_address() -> None:
    """The API's floating IP is associated again."""
    address = api_address(solo)
    network.update_ip(address.id, port_id=None)
    await_repair(solo, "the address", lambda: network.get_ip(address.id).port_id == address.port_id)


def moved_address() -> None:
    """A floating IP that the tenant has moved to another port is reported, and returns only once it is free."""
    address = api_address(solo)
    own = network.create_port(network_id=network.get_port(address.port_id).network_id)
    network.update_ip(address.id, port_id=own.id)
    await_finding(solo, "address-moved")
    assert network.get_ip(address.id).port_id == own.id
    network.delete_port(own)
    await_repair(solo, "the address", lambda: network.get_ip(address.id).port_id == address.port_id)


def renew_address(cluster: Cluster) -> None:
    """One request gives the API a new address, and no node is replaced."""
    before = cluster.servers()
    old = api_address(cluster)
    network.delete_ip(old)
    await_finding(cluster, "address-released")
    # Otherwise Neutron could hand out the same address again.
    public = Tenant("admin").api.network
    blocker = public.create_ip(floating_network_id=old.floating_network_id, floating_ip_address=old.floating_ip_address)
    began = time.monotonic()
    demo.magnum("POST", f"/clusters/{cluster.name}/actions/renew-address")
    cluster.wait_healthy()
    log(f"healthy {time.monotonic() - began:.0f} s after the request")
    public.delete_ip(blocker)
    assert api_address(cluster).floating_ip_address != old.floating_ip_address
    cluster.configure()
    for _ in range(6):
        assert cluster.servers() == before


def released_address() -> None:
    """The API's floating IP is released. One request gives it a new address, and no node is replaced."""
    renew_address(solo)


def disabled_router() -> None:
    """A disabled router is reported, until the tenant enables it."""
    (router,) = owned(solo, "router")
    network.update_router(router, is_admin_state_up=False)
    await_finding(solo, "network-disabled")
    network.update_router(router, is_admin_state_up=True)
    solo.wait_healthy()


def removed_gateway() -> None:
    """The router gets its gateway back.

    Neutron demands that the floating IPs go first.
    """
    (router,) = owned(solo, "router")
    for address in network.ips(router_id=router):
        network.update_ip(address.id, port_id=None)
    network.update_router(router, external_gateway_info={})
    await_repair(solo, "the gateway", lambda: network.get_router(router).external_gateway_info)


def deleted_rule() -> None:
    """The API's deleted security group rules are restored, and the tenant's own rule stays."""
    (group,) = port_of(master(solo)).security_group_ids

    def api_rules() -> list[Any]:
        return [rule for rule in network.security_group_rules(security_group_id=group) if rule.port_range_min == 6443]

    own = network.create_security_group_rule(security_group_id=group, direction="ingress", protocol="udp")
    for rule in api_rules():
        network.delete_security_group_rule(rule)
    check_now(solo)
    await_repair(solo, "the rule", api_rules)
    network.delete_security_group_rule(own, ignore_missing=False)


def detached_volume() -> None:
    """etcd's detached volume is reported, until the tenant attaches it."""
    server = master(solo)
    (volume,) = owned(solo, "volume")
    compute.stop_server(server)
    compute.wait_for_server(compute.get_server(server), "SHUTOFF")
    demo.cli("server", "remove", "volume", server, volume)
    await_finding(solo, "volume-detached")
    demo.cli("server", "add", "volume", server, volume)
    compute.start_server(server)
    solo.wait_healthy()


def deleted_objects() -> None:
    """CoreDNS' Deployment and the ConfigMaps of kube-proxy and the kubelet are restored."""
    objects = ["-n", "kube-system", "deployment/coredns", "configmap/kube-proxy", "configmap/kubelet-config"]
    solo.kubectl("delete", *objects)
    await_repair(solo, "the objects", lambda: solo.get(*objects))


def fill_etcd(cluster: Cluster) -> None:
    """Rewrites one object until its history has filled a small quota. No request is needed afterwards."""
    option = f"/quota-backend-bytes/d; s/^    - etcd$/&\\n    - --quota-backend-bytes={ETCD_QUOTA}/"
    for name, server in cluster.servers("master").items():
        machines("exec", server, "sed", "-i", option, "/etc/kubernetes/manifests/etcd.yaml")

        def has_restarted(name: str = name) -> bool:
            pod = cluster.get("-n", "kube-system", "pod", f"etcd-{name}")
            return "quota-backend-bytes" in json.dumps(pod) and is_ready(pod)

        eventually(f"etcd on {name}", has_restarted)
    cluster.wait_healthy()
    before = cluster.servers()
    cluster.kubectl("create", "configmap", "proof", "--from-literal=kept=yes")
    cluster.kubectl("create", "configmap", "large")
    for turn in range(500):
        large = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "large"}, "data": {"text": f"{turn:04}" * 250_000}}
        try:
            cluster.kubectl("replace", "--validate=false", "-f", "-", stdin=json.dumps(large))
        except AssertionError as error:
            assert "database space exceeded" in str(error), str(error)[-500:]
            break
    else:
        raise AssertionError("etcd did not fill")
    began = time.monotonic()
    eventually("a write", lambda: cluster.kubectl("create", "configmap", "after"), 600)
    log(f"etcd takes writes again after {time.monotonic() - began:.0f} s")
    assert cluster.get("configmap", "proof")["data"] == {"kept": "yes"}
    cluster.wait_healthy()
    assert eventually("the nodes", cluster.servers) == before


def full_etcd_of_one() -> None:
    """A full etcd takes writes again without a request, and keeps its data."""
    fill_etcd(solo)


def delete_solo() -> None:
    """A floating IP of the user on the cluster's network holds up the deletion, which names it."""
    port = network.create_port(network_id=port_of(master(solo)).network_id)
    address = network.create_ip(floating_network_id=network.find_network("public").id, port_id=port.id)
    demo.cli("coe", "cluster", "delete", solo.name)
    eventually("the floating IP to be named", lambda: address.floating_ip_address in (solo.show()["status_reason"] or ""), 240)
    log(solo.show()["status_reason"])
    network.delete_ip(address)
    network.delete_port(port)
    eventually("the deletion", lambda: not solo.exists())


def create_trio() -> None:
    """Creates a cluster with three masters behind a load balancer."""
    template = demo.template("trio", "kubernetes", "--master-lb-enabled")
    trio.create(template, "--master-count", "3", "--node-count", "1")
    trio.configure()
    trio.wait_healthy()


def balancer() -> Any:
    (found,) = owned(trio, "loadbalancer")
    return octavia.wait_for_load_balancer(found)


def has_whole_pool() -> bool:
    for listener in octavia.listeners(load_balancer_id=balancer().id):
        if listener.default_pool_id:
            pool = octavia.get_pool(listener.default_pool_id)
            return len(pool.members) == 3 and bool(pool.health_monitor_id)
    return False


def disabled_balancer() -> None:
    """A disabled load balancer is reported, until the tenant enables it."""
    octavia.update_load_balancer(balancer().id, is_admin_state_up=False)
    await_finding(trio, "balancer-disabled")
    octavia.update_load_balancer(balancer().id, is_admin_state_up=True)
    trio.wait_healthy()


def deleted_listener() -> None:
    """The load balancer's listener and pool are restored."""
    (listener,) = octavia.listeners(load_balancer_id=balancer().id)
    octavia.delete_pool(listener.default_pool_id)
    balancer()
    octavia.delete_listener(listener)
    await_repair(trio, "the listener and the pool", has_whole_pool)


def deleted_balancer() -> None:
    """A deleted load balancer is created again.

    A resize that begins meanwhile does not keep out the repair.
    """
    old = balancer().id
    octavia.delete_load_balancer(old, cascade=True)
    time.sleep(6)
    check_now(trio)
    await_repair(trio, "the load balancer", lambda: old not in owned(trio, "loadbalancer") and has_whole_pool())


def released_balancer_address() -> None:
    """The load balancer's floating IP is released. One request gives it a new address, and no node is replaced."""
    renew_address(trio)


def full_etcd_of_three() -> None:
    """A full etcd of three masters takes writes again without a request, and keeps its data."""
    fill_etcd(trio)


def delete_trio() -> None:
    """Deletes that cluster."""
    trio.delete()


STEPS = [
    create_solo,
    stopped_server,
    deleted_server,
    disassociated_address,
    moved_address,
    released_address,
    deleted_objects,
    full_etcd_of_one,
    port_without_groups,
    deleted_rule,
    removed_gateway,
    deleted_port,
    disabled_port,
    disabled_router,
    detached_volume,
    delete_solo,
    create_trio,
    deleted_listener,
    deleted_balancer,
    disabled_balancer,
    released_balancer_address,
    full_etcd_of_three,
    delete_trio,
]
