"""Clusters of the driver `openstack` that lose a zone, or share their load balancer. They need three zones."""

import base64
import http.client
import json
import os
import signal
import ssl
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from urllib.parse import urlsplit

from cloud import WORK, Cluster, Json, Tenant, etcd_members, eventually, log, machines
from maintenance import nodes, take_snapshot
from topology import zones

demo = Tenant("demo")
admin = Tenant("admin")
five = Cluster(demo, "five")
lone = Cluster(demo, "lone")
# The first zone gets two of five masters, and the first of any number.
ZONES = ["zone-b", "zone-c", "nova"]
# A client connects again when a master goes away under its request.
TRIES = 3


class Writer:
    """Writes to a cluster's API twice a second. Fails if a write does not get through."""

    def __init__(self, cluster: Cluster) -> None:
        config = json.loads(cluster.kubectl("config", "view", "--raw", "-o", "json"))
        server = config["clusters"][0]["cluster"]
        user = config["users"][0]["user"]
        identity = cluster.directory / "writer.pem"
        identity.write_bytes(b"\n".join(base64.b64decode(user[f"client-{part}-data"]) for part in ("certificate", "key")))
        self.tls = ssl.create_default_context(cadata=base64.b64decode(server["certificate-authority-data"]).decode())
        self.tls.load_cert_chain(identity)
        self.address = urlsplit(server["server"]).netloc
        self.writes = 0
        self.repeated = 0
        self.failures: list[str] = []
        self.stop = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)

    def __enter__(self) -> None:
        self.thread.start()

    def __exit__(self, error: object, *_: object) -> None:
        was_running = self.thread.is_alive()
        self.stop.set()
        self.thread.join()
        log(f"{self.writes - len(self.failures)} of {self.writes} writes succeeded; {self.repeated} tries had to be repeated")
        assert error or (was_running and self.writes and not self.failures), f"writes failed at {self.failures}"

    def run(self) -> None:
        while not self.stop.wait(0.5):
            self.writes += 1
            for _ in range(TRIES):
                if self.write():
                    break
                self.repeated += 1
            else:
                self.failures.append(time.strftime("%H:%M:%S"))

    def write(self) -> bool:
        connection = http.client.HTTPSConnection(self.address, context=self.tls, timeout=15)
        patch = json.dumps({"metadata": {"annotations": {"written": str(time.time())}}})
        try:
            connection.request("PATCH", "/api/v1/namespaces/default", patch, {"Content-Type": "application/merge-patch+json"})
            return connection.getresponse().status == 200
        except OSError, http.client.HTTPException:
            return False
        finally:
            connection.close()


@contextmanager
def dead_zone_b() -> Iterator[None]:
    """Kills the zone's only host with all its servers. Nova marks it as down, as it would after a minute."""
    (service,) = admin.api.compute.services(host="host-b", binary="nova-compute")
    servers = [server.id for server in demo.api.compute.servers() if server.availability_zone == "zone-b"]
    os.killpg(int((WORK.parent / "openstack/run/log/nova-compute-b.pid").read_text()), signal.SIGKILL)
    with ExitStack() as cleanup:
        cleanup.callback(admin.api.compute.update_service_forced_down, service, forced=False)
        cleanup.callback(machines, "restart", "nova-compute-b")
        for server in servers:
            machines("lose", server)
        admin.api.compute.update_service_forced_down(service, forced=True)
        yield


def five_template(image: str) -> str:
    return demo.template(f"five-{image}", image, "--master-lb-enabled")


def create_five() -> None:
    """Creates five masters in three zones."""
    options = ["--master-count", "5", "--node-count", "0", "--merge-labels", "--labels", f"availability_zones={' '.join(ZONES)}"]
    five.create(five_template("kubernetes"), *options)
    five.configure()
    assert zones(five, "master") == [*ZONES, *ZONES[:2]]


def two_masters_die() -> None:
    """The zone with two of five masters dies. The API keeps taking writes, and the cluster returns to five without a restore."""
    before = five.servers()
    members = etcd_members(five)
    dead = ["master-000000", "master-000003"]
    writer = Writer(five)
    with dead_zone_b():
        died = time.monotonic()
        eventually("twenty writes in a row", lambda: all(writer.write() for _ in range(20)), 120)
        log(f"five: twenty writes within {time.monotonic() - died:.0f} s of the zone's death")
        with writer:
            eventually("bad health", lambda: all(five.show()["health_status_reason"].get(f"{name}.Ready") == "False" for name in dead))
            five.change("cluster", "update", "five", "replace", f"labels/availability_zones={' '.join(ZONES[1:])}")
            five.wait_healthy()
        log(f"five: healthy {time.monotonic() - died:.0f} s after the zone's death")
    after = five.servers()
    new_members = etcd_members(five)
    assert [name for name in before if after[name] != before[name]] == dead, after
    assert sorted(name for name in new_members if new_members[name] != members[name]) == dead and len(new_members) == 5, new_members
    assert sorted(zones(five, "master")) == ["nova"] * 2 + ["zone-c"] * 3
    kinds = {operation["kind"] for operation in demo.magnum("GET", "/clusters/five/operations")["operations"]}
    assert "cluster.restore" not in kinds, kinds


def master_dies_meanwhile() -> None:
    """A dead master is replaced although a second one dies so late that Kubernetes still shows it as ready."""
    servers = nodes(five)
    machines("lose", servers["master-000001"])
    eventually("bad health", lambda: five.show()["health_status_reason"].get("master-000001.Ready") == "False")
    machines("lose", servers["master-000002"])
    five.change("cluster", "resize", "five", "5", "--nodegroup", "default-master", "--nodes-to-remove", "master-000001")
    assert sorted(etcd_members(five)) == [f"master-00000{index}" for index in (0, 1, 3, 4)]


def shrink_five() -> None:
    """The cluster shrinks to three masters, and the dead one is among those that go."""
    five.change("cluster", "resize", "five", "3", "--nodegroup", "default-master")
    five.wait_healthy()
    assert len(etcd_members(five)) == 3


def pool_members(pool: str) -> list[Json]:
    members = demo.api.load_balancer.members(pool)
    return sorted(({"id": member.id, "address": member.address, "port": member.protocol_port} for member in members), key=str)


def second_pool() -> None:
    """A tenant's pool on the API's load balancer is untouched by an upgrade of three masters, and the API answers throughout."""
    octavia = demo.api.load_balancer
    (balancer,) = octavia.load_balancers(tags=f"jeroboam.cluster={five.show()['uuid']}")
    (own,) = (pool["id"] for pool in balancer.pools)

    def settle() -> None:
        octavia.wait_for_load_balancer(balancer.id, interval=1, wait=120)

    # Octavia lists pools in no order, and the tenant's must come first. Each new one does with a chance of one in two or less.
    for _ in range(40):
        pool = octavia.create_pool(loadbalancer_id=balancer.id, protocol="TCP", lb_algorithm="ROUND_ROBIN").id
        settle()
        if octavia.get_load_balancer(balancer.id).pools[0]["id"] == pool:
            break
        octavia.delete_pool(pool)
        settle()
    else:
        log("second_pool: Octavia lists the API's pool first, whatever is added")
        pool = octavia.create_pool(loadbalancer_id=balancer.id, protocol="TCP", lb_algorithm="ROUND_ROBIN").id
        settle()
    octavia.create_listener(load_balancer_id=balancer.id, protocol="TCP", protocol_port=443, default_pool_id=pool)
    settle()
    octavia.create_member(pool, address="10.0.0.250", protocol_port=30443)
    settle()
    members = pool_members(pool)
    before = five.servers()
    with Writer(five):
        five.change("cluster", "upgrade", "five", five_template("kubernetes-next"))
    assert not set(before.values()) & set(five.servers().values())
    assert pool_members(pool) == members
    reported = [found for node in five.nodes().values() for found in node["status"]["addresses"]]
    addresses = [found["address"] for found in reported if found["type"] == "InternalIP"]
    assert sorted(member["address"] for member in pool_members(own)) == sorted(addresses)


def delete_five() -> None:
    """Deletes that cluster."""
    five.delete()


def restore_elsewhere(label: str, request: Json, zone: str) -> None:
    template = demo.template("lone", "kubernetes", "--docker-volume-size", "4")
    lone.create(template, "--node-count", "0", "--merge-labels", "--labels", label)
    lone.configure()
    lone.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "proof"}, "data": {"value": "kept"}})
    snapshot = take_snapshot(lone)
    address = lone.show()["api_address"]
    assert demo.api.compute.get_server(nodes(lone)["master-000000"]).availability_zone == "zone-b"
    with dead_zone_b():
        demo.magnum("POST", "/clusters/lone/actions/restore", {"snapshot": snapshot, **request})
        assert lone.wait("UPDATE_COMPLETE", kill_owner_after_s=10)["api_address"] == address
        lone.wait_healthy()
        assert zones(lone, "master") == [zone] and lone.get("configmap", "proof")["data"] == {"value": "kept"}
    lone.delete()


def restore_by_list() -> None:
    """A single master whose zone is dead is restored in another zone of its list."""
    restore_elsewhere(f"availability_zones={' '.join(ZONES)}", {}, "zone-c")


def restore_in_named_zone() -> None:
    """One whose label names only the dead zone is restored in the zone that the request names."""
    restore_elsewhere("availability_zone=zone-b", {"availability_zone": "nova"}, "nova")


STEPS = [create_five, two_masters_die, master_dies_meanwhile, shrink_five, second_pool, delete_five, restore_by_list, restore_in_named_zone]
