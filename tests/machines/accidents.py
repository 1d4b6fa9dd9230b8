"""Accidents that happen in every cloud. Each must leave the cluster changeable, or be refused at once with its remedy."""

import json
import os
import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from cloud import HEAT, WORK, Cluster, Tenant, etcd_members, eventually, log, machines
from workloads import pod, start

demo, admin = Tenant("demo"), Tenant("admin")
# One master and workers with volumes; three masters with volumes, one minor version behind.
fragile, aging = Cluster(demo, "fragile"), Cluster(demo, "aging")
COMPUTE_SERVICES = {"tests": "nova-compute", "second": "nova-compute-second", "host-b": "nova-compute-b", "host-c": "nova-compute-c"}


def upload_image(name: str) -> None:
    properties = {"os_distro": "ubuntu", "kube_version": "v1.34.3", "test_cloud_root": "kubernetes-next"}
    image = demo.api.image.post("/images", json={"name": name, "disk_format": "raw", "container_format": "bare"} | properties).json()
    demo.api.image.put(f"/images/{image['id']}/file", data=bytes(1024), headers={"Content-Type": "application/octet-stream"})


def assert_refused(status: int, remedy: str, *command: str) -> None:
    try:
        demo.cli("coe", *command)
    except AssertionError as error:
        assert f"(HTTP {status})" in str(error) and remedy in str(error), error
    else:
        raise AssertionError(f"accepted: {' '.join(command)}")


def await_reason(cluster: Cluster, text: str) -> None:
    log(eventually(f"{text!r} in the status reason", lambda: reason if text in (reason := cluster.show()["status_reason"] or "") else None))


def group(cluster: Cluster, name: str) -> Any:
    return demo.magnum("GET", f"/clusters/{cluster.name}/nodegroups/{name}")


@contextmanager
def dead_hypervisor(server: str) -> Iterator[Any]:
    """Kills the server and its host's nova-compute, and yields that service. The host's other servers keep running."""
    host = admin.api.compute.get_server(server).compute_host
    (service,) = admin.api.compute.services(host=host, binary="nova-compute")
    os.killpg(int((WORK.parent / f"openstack/run/log/{COMPUTE_SERVICES[host]}.pid").read_text()), signal.SIGKILL)
    machines("lose", server)
    try:
        yield service
    finally:
        machines("restart", COMPUTE_SERVICES[host])
        admin.api.compute.update_service_forced_down(service, forced=False)


def mark_down(service: Any) -> None:
    """Nova does this by itself after a minute, but the test cloud waits an hour."""
    admin.api.compute.update_service_forced_down(service, forced=True)


def create_fragile() -> None:
    """The creation shows its progress, volumes are in their servers' zone, and no node gets the trust."""
    upload_image("reused")
    labels = "availability_zone=nova,auto_healing_enabled=true,auto_healing_after=45"
    template = demo.template("fragile", "reused", "--docker-volume-size", "4", "--labels", labels)
    demo.cli("coe", "cluster", "create", "fragile", "--cluster-template", template, "--node-count", "1")
    await_reason(fragile, "waiting for Heat to create" if HEAT else "waiting for the cloud")
    fragile.wait("CREATE_COMPLETE", kill_owner_after_s=6)
    fragile.configure()
    events = demo.magnum("GET", "/clusters/fragile/events")["events"]
    assert any(("the signal to Heat from server" if HEAT else "waiting for nodes to boot") in event["detail"] for event in events), events
    assert not [event for event in events if event["type"] == "cluster.warning"], events
    for server in fragile.servers().values():
        assert not [key for key in demo.api.compute.get_server(server).metadata if "trust" in key]
        assert machines("exec", server, "grep", "^TRUST=", "/etc/jeroboam/boot") == "TRUST={}"
        (volume,) = demo.api.compute.get_server(server).attached_volumes
        assert demo.api.block_storage.get_volume(volume.id).availability_zone == "nova", "Cinder's default zone is another"


def master_in_error() -> None:
    """A worker joins although the image's name is ambiguous, the last join token is gone, and Nova shows the only master in ERROR."""
    before = fragile.servers()
    master = before["master-000000"]
    upload_image("reused")
    fragile.kubectl("-n", "kube-system", "delete", "secrets", "--field-selector", "type=bootstrap.kubernetes.io/token")
    admin.api.compute.reset_server_state(master, "error")
    if HEAT:
        assert_refused(409, f"openstack server reboot --hard {master}", "ca", "rotate", "fragile")
    fragile.change("cluster", "resize", "fragile", "2")
    admin.api.compute.reset_server_state(master, "active")
    after = fragile.servers()
    assert len(after) == 3 and before.items() < after.items(), after


def no_host() -> None:
    """A group that finds no host shrinks to nothing. Another group then loses a worker that is in ERROR and has a volume."""
    flavor = admin.api.compute.create_flavor(name="gpu", ram=2048, vcpus=2, disk=10)
    admin.api.compute.create_flavor_extra_specs(flavor, {"resources:VGPU": "1"})
    shown = fragile.change("nodegroup", "create", "fragile", "gpu", "--node-count", "1", "--flavor", "gpu", status="UPDATE_FAILED")
    assert "No valid host" in shown["status_reason"] and shown["node_count"] == 2, shown
    before = fragile.servers()
    admin.api.compute.reset_server_state(before["minion-000000"], "error")
    assert fragile.change("cluster", "resize", "fragile", "1", "--nodes-to-remove", "minion-000000")["node_count"] == 1
    assert fragile.servers() == {name: server for name, server in before.items() if name != "minion-000000"}
    assert {server.id for server in demo.api.compute.servers(name=shown["uuid"])} == set(fragile.servers().values())
    assert (group(fragile, "gpu")["status"], group(fragile, "gpu")["node_count"]) == ("CREATE_FAILED", 0)


def retired_flavor() -> None:
    """A group's flavor is deleted. `heat` refuses a resize with a command that works, and `openstack` carries it out.

    One stack cannot be updated without the flavor. Without Heat, only new nodes of that group need it.
    """
    admin.api.compute.delete_flavor(admin.api.compute.find_flavor("gpu"))
    uuid = fragile.show()["uuid"]
    if HEAT:
        assert_refused(409, f"openstack coe nodegroup delete {uuid} gpu", "cluster", "resize", "fragile", "2")
    else:
        fragile.change("cluster", "resize", "fragile", "2")
        fragile.change("cluster", "resize", "fragile", "1")
    fragile.change("nodegroup", "delete", uuid, "gpu")


def dead_worker() -> None:
    """A worker with a volume dies with its hypervisor, and its Node is deleted as by the cloud controller. Healing replaces it."""
    ((name, server),) = fragile.servers("minion").items()
    with dead_hypervisor(server) as service:
        mark_down(service)
        fragile.kubectl("delete", "node", name)
        eventually("bad health", lambda: fragile.show()["health_status_reason"].get(f"{name}.Ready") == "False")
        eventually("the healing to begin", lambda: fragile.show()["status"] == "UPDATE_IN_PROGRESS")
        fragile.wait("UPDATE_COMPLETE", kill_owner_after_s=6)
    (successor,) = fragile.servers("minion")
    assert successor != name and fragile.wait_healthy()


def take_over() -> None:
    """A colleague who rotates the credentials becomes the cluster's user."""
    identity = admin.api.identity
    user = identity.create_user(name="colleague", password="only-for-tests", domain_id="default")
    identity.assign_project_role_to_user(demo.api.current_project_id, user, identity.find_role("member"))
    colleague = Tenant("demo", username="colleague")
    colleague.magnum("PATCH", "/credentials/fragile")
    assert fragile.wait("UPDATE_COMPLETE")["user_id"] == user.id
    assert "BEGIN CERTIFICATE" in colleague.magnum("GET", "/certificates/fragile")["pem"]


def blocked_deletion() -> None:
    """The deletion gets past an ingress's load balancer and a worker in ERROR with a volume, and names the tenant's port that blocks it."""
    uuid = fragile.show()["uuid"]
    (network,) = demo.api.network.networks(**({"tags": f"jeroboam.cluster={uuid}"} if HEAT else {"name": f"jeroboam-{uuid}-network"}))
    description = f"Kubernetes Ingress shop in namespace default from cluster {uuid}, version: 7"
    ingress = demo.api.load_balancer.create_load_balancer(vip_subnet_id=network.subnet_ids[0], description=description)
    demo.api.load_balancer.wait_for_load_balancer(ingress.id)
    port = demo.api.network.create_port(network_id=network.id)
    admin.api.compute.reset_server_state(*fragile.servers("minion").values(), "error")
    demo.cli("coe", "cluster", "delete", "fragile")
    await_reason(fragile, f"openstack port delete {port.id}" if HEAT else port.id)
    demo.cli("port", "delete", port.id)
    eventually("the deletion", lambda: not fragile.exists(), 600)
    assert demo.api.load_balancer.find_load_balancer(ingress.id) is None
    admin.api.identity.delete_user(admin.api.identity.find_user("colleague", ignore_missing=False))


def aging_template(name: str, image: str, *labels: str) -> str:
    all_labels = ",".join(("master_lb_floating_ip_enabled=true", "etcd_volume_size=1", *labels))
    return demo.template(name, image, "--master-lb-enabled", "--floating-ip-disabled", "--labels", all_labels)


def create_aging() -> None:
    """Creates a cluster of three masters on Kubernetes 1.33."""
    options = ("--master-count", "3", "--node-count", "1", "--labels", "kube_tag=v1.33.4", "--merge-labels")
    aging.create(aging_template("aging-v1", "kubernetes-previous"), *options)
    aging.configure()


def dead_master() -> None:
    """A master with a volume dies with its hypervisor. The replacement is requested before Nova notices, and survives its return."""
    before, members = aging.servers(), etcd_members(aging)
    with dead_hypervisor(before["master-000001"]) as service:
        eventually("bad health", lambda: aging.show()["health_status_reason"].get("master-000001.Ready") == "False")
        demo.cli("coe", "cluster", "resize", "aging", "3", "--nodegroup", "default-master", "--nodes-to-remove", "master-000001")
        # Heat reuses the master's port, which a deletion that waits in the host's queue would unbind later.
        if HEAT:
            await_reason(aging, "Nova must mark that as down first")
            assert demo.api.compute.get_server(before["master-000001"]).task_state is None, "a deletion would wait in the host's queue"
        mark_down(service)
        aging.wait("UPDATE_COMPLETE", kill_owner_after_s=6)
    after, new_members = eventually("the nodes", aging.servers), eventually("etcd", lambda: etcd_members(aging))
    assert [name for name in before if after[name] != before[name]] == ["master-000001"], after
    assert [name for name in members if new_members[name] != members[name]] == ["master-000001"], new_members
    assert len(demo.api.compute.get_server(after["master-000001"]).attached_volumes) == 1
    # The host needs this long to start and to handle its queue.
    time.sleep(45)
    assert len(list(demo.api.network.ports(device_id=after["master-000001"]))) == 1, "the returning host has unbound the port"


def broken_master() -> None:
    """A master in ERROR is replaced. It stops a stack from replacing another one."""
    before = aging.servers()
    admin.api.compute.reset_server_state(before["master-000002"], "error")
    replace = ("cluster", "resize", "aging", "3", "--nodegroup", "default-master", "--nodes-to-remove")
    if HEAT:
        assert_refused(409, f"--nodes-to-remove {before['master-000002']}", *replace, "master-000001")
    aging.change(*replace, before["master-000002"])
    after = eventually("the nodes", aging.servers)
    assert [name for name in before if after[name] != before[name]] == ["master-000002"], after
    assert len(eventually("etcd", lambda: etcd_members(aging))) == 3


def minor_upgrade() -> None:
    """Three masters go from 1.33 to 1.34, after which logs and exec work, and the way back is refused."""
    mixed = aging_template("aging-mixed", "kubernetes-next", "kube_tag=v1.33.4")
    assert_refused(400, "the image has Kubernetes v1.34.3", "cluster", "upgrade", "aging", mixed)
    shown = aging.change("cluster", "upgrade", "aging", aging_template("aging-v2", "kubernetes-next"))
    assert shown["coe_version"] == "v1.34.3" and shown["labels"]["kube_tag"] == "v1.33.4", shown
    nodes = aging.nodes()
    assert len(nodes) == 4 and {node["status"]["nodeInfo"]["kubeletVersion"] for node in nodes.values()} == {"v1.34.3"}
    assert len(etcd_members(aging)) == 3
    start(aging, pod("talker", None, "echo started; sleep 86400"))
    assert (aging.kubectl("logs", "talker"), aging.kubectl("exec", "talker", "--", "echo", "called")) == ("started", "called")
    # No packaged release depends on the binding yet, so its effect is checked directly.
    review = aging.kubectl("auth", "can-i", "create", "nodes", "--subresource=proxy", "--as=kube-apiserver-kubelet-client")
    assert review == "yes", json.dumps(aging.get("clusterrolebindings"))
    assert_refused(400, "earlier minor version", "cluster", "upgrade", "aging", "aging-v1")


def delete_aging() -> None:
    """Deletes that cluster."""
    aging.delete()


STEPS = [
    create_fragile,
    master_in_error,
    no_host,
    retired_flavor,
    dead_worker,
    take_over,
    blocked_deletion,
    create_aging,
    dead_master,
    broken_master,
    minor_upgrade,
    delete_aging,
]
