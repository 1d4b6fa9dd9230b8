"""Workers of the driver `openstack` on a QEMU virtual machine and on Ironic's fake hardware. Their masters are containers."""

import json
import os
from collections.abc import Iterator
from contextlib import contextmanager

import hand_built
import members
from cloud import MEMBERS, Cluster, Json, Tenant, eventually, is_ready, log
from workloads import fetch, pod, start

demo, admin = Tenant("demo"), Tenant("admin")
mixed, racked = Cluster(demo, "mixed"), Cluster(demo, "racked")
EMULATED_TIMEOUT_S = 1800


def is_available(step: str) -> bool:
    needs_libvirt = any(function.__name__ == step for function in VIRTUAL)
    return os.environ.get("TEST_CLOUD_LIBVIRT" if needs_libvirt else "TEST_CLOUD_IRONIC") == "1"


@contextmanager
def boot_timeout(seconds: int) -> Iterator[None]:
    path, section = MEMBERS / "jeroboam.toml", "[drivers.openstack]\n"
    before = path.read_text()
    try:
        path.write_text(before.replace(section, f'{section}boot_timeout = "{seconds}s"\n'))
        members.restart()
        yield
    finally:
        path.write_text(before)
        members.restart()


def virtual_node() -> Json:
    (node,) = mixed.get("nodes", "-l", "magnum.openstack.org/nodegroup=virtual")["items"]
    return node


def virtual_server() -> str:
    return virtual_node()["spec"]["providerID"].removeprefix("openstack:///")


def assert_serves() -> None:
    """A pod on the master reads this boot's ID from one on the virtual machine, and that one reaches a Service by its name."""
    boot = virtual_node()["status"]["nodeInfo"]["bootID"]
    for client in ("client", "server"):
        eventually(f"a response in the pod {client}", lambda name=client: fetch(mixed, name, "server") == boot, 600)
    # Large enough to show a wrong MTU.
    assert mixed.kubectl("exec", "client", "--", "sh", "-c", "timeout 25 wget -qO- http://server/large | wc -c") == "100000"


def assert_ipv6() -> None:
    """A kernel that forwards ignores router advertisements by default, and they bring the address and the route."""
    (port,) = demo.api.network.ports(device_id=virtual_server())
    (address,) = [entry["ip_address"] for entry in port.fixed_ips if ":" in entry["ip_address"]]
    host = pod("host", virtual_node()["metadata"]["name"])
    host["spec"]["hostNetwork"] = True
    start(mixed, host)
    shown = mixed.kubectl("exec", "host", "--", "sh", "-c", "ip -6 address; ip -6 route")
    assert f"inet6 {address}/" in shown and "default via fe80:" in shown, shown
    (server,) = [entry["ip"] for entry in mixed.get("pod", "server")["status"]["podIPs"] if ":" in entry["ip"]]
    eventually("a response over IPv6", lambda: fetch(mixed, "client", f"[{server}]"), 60)


def create_mixed() -> None:
    """Creates a cluster whose master has the version of the virtual machine's image."""
    image = f"kubernetes-{hand_built.versions()[-1]}" if hand_built.versions() else "kubernetes"
    mixed.create(demo.template("mixed", image, "--labels", "dual_stack=true"), "--node-count", "0")
    mixed.configure()


def virtual_joins() -> None:
    """A worker on a virtual machine joins through a config drive, with cgroups version 2."""
    options = ["--image", "kubernetes-disk", "--flavor", "virtual", "--labels", "availability_zone=virtual,config_drive=true"]
    with boot_timeout(EMULATED_TIMEOUT_S):
        mixed.change("nodegroup", "create", "mixed", "virtual", "--node-count", "1", "--merge-labels", *options)
    node, server = virtual_node(), admin.api.compute.get_server(virtual_server())
    system = node["status"]["nodeInfo"]
    log(f"Linux {system['kernelVersion']}, {system['containerRuntimeVersion']}, kubelet {system['kubeletVersion']}")
    assert "kubelet_cgroup_version 2" in mixed.kubectl("get", "--raw", f"/api/v1/nodes/{node['metadata']['name']}/proxy/metrics")
    assert is_ready(node) and server.compute_host == "libvirt" and system["systemUUID"] == server.id, node
    assert system["containerRuntimeVersion"].startswith("containerd://2."), system


def virtual_serves() -> None:
    """Its pod responds to one on the master over IPv4 and IPv6."""
    files = "mkdir /www; cat /proc/sys/kernel/random/boot_id >/www/index.html; head -c 100000 /dev/zero >/www/large"
    server = pod("server", virtual_node()["metadata"]["name"], f"{files}; exec httpd -f -p 80 -h /www")
    server["spec"]["volumes"] = [{"name": "cloud", "hostPath": {"path": "/var/lib/cloud"}}]
    server["spec"]["containers"][0]["volumeMounts"] = [{"name": "cloud", "mountPath": "/cloud", "readOnly": True}]
    # The reboot may take longer than a pod stays on a node that is not ready.
    server["spec"]["tolerations"] = [{"operator": "Exists"}]
    spec = {"selector": {"app": "server"}, "ports": [{"port": 80}]}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "server"}, "spec": spec}
    eventually("the Service to be accepted", lambda: mixed.apply(service) or True)
    start(mixed, pod("client", "master-000000"))
    start(mixed, server)
    assert_serves()
    result = json.loads(eventually("cloud-init", lambda: mixed.kubectl("exec", "server", "--", "cat", "/cloud/data/result.json")))["v1"]
    assert result["datasource"].startswith("DataSourceConfigDrive") and not result["errors"], result
    assert_ipv6()


def virtual_reboots() -> None:
    """After a reboot it is the same Node, and its pod responds again."""
    before = virtual_node()

    def is_back() -> bool:
        node = virtual_node()
        return node["status"]["nodeInfo"]["bootID"] != before["status"]["nodeInfo"]["bootID"] and is_ready(node)

    demo.api.compute.reboot_server(virtual_server(), "SOFT")
    eventually("the node after its reboot", is_back, EMULATED_TIMEOUT_S)
    assert virtual_node()["metadata"]["uid"] == before["metadata"]["uid"]
    assert_serves()
    assert_ipv6()
    mixed.wait_healthy()


def delete_mixed() -> None:
    """Deletes that cluster."""
    mixed.delete()


def create_racked() -> None:
    """Creates a cluster without workers on the provider network."""
    template = demo.template("racked", "kubernetes", "--fixed-network", "provider", "--floating-ip-disabled")
    racked.create(template, "--node-count", "0")


def metal_deploys() -> None:
    """Ironic deploys a worker. Fake hardware does not boot, so the group must fail because its node is silent."""
    options = ["--node-count", "1", "--flavor", "metal", "--merge-labels", "--labels", "worker_server_type=bm"]
    with boot_timeout(60):
        reason = racked.change("nodegroup", "create", "racked", "metal", *options, status="UPDATE_FAILED")["status_reason"]
    assert "has not reached" in reason, reason
    machine = admin.api.baremetal.get_node("metal")
    assert (machine.provision_state, machine.power_state) == ("active", "power on") and "configdrive" in machine.instance_info, machine
    assert machine.instance_id in {found["id"] for found in racked.ledger()["resources"]}
    assert demo.api.compute.get_server(machine.instance_id).status == "ACTIVE"
    (port,), (adapter,) = admin.api.network.ports(device_id=machine.instance_id), admin.api.baremetal.ports(node=machine.id)
    assert (port.binding_vnic_type, port.binding_host_id, port.mac_address) == ("baremetal", machine.id, adapter.address), port


def metal_is_released() -> None:
    """Deleting the group frees the machine and its port."""
    ironic = admin.api.baremetal
    (port,) = ironic.list_node_vifs("metal")
    racked.change("nodegroup", "delete", "racked", "metal")
    machine = eventually("the machine", lambda: found if (found := ironic.get_node("metal")).provision_state == "available" else None)
    assert machine.power_state == "power off" and not machine.instance_id and not machine.instance_info, machine
    assert not ironic.list_node_vifs(machine) and not admin.api.network.find_port(port)
    assert not admin.api.placement.get(f"/resource_providers/{machine.id}/allocations").json()["allocations"]


def delete_racked() -> None:
    """Deletes that cluster."""
    racked.delete()


VIRTUAL = [create_mixed, virtual_joins, virtual_serves, virtual_reboots, delete_mixed]
STEPS = [*VIRTUAL, create_racked, metal_deploys, metal_is_released, delete_racked]
