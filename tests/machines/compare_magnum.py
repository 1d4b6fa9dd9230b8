"""A benchmark: Jeroboam beside Magnum with magnum-capi-helm, Cluster API and its OpenStack provider.

usage: cargo xtask machines in env TEST_CLOUD_DRIVER=openstack python tests/machines/compare_magnum.py operations [ROUNDS] | rest [SECONDS]

The members and `cargo xtask machines magnum` must run, without other clusters. docs/reference/benchmarks.md describes the method.
"""

import json
import os
import re
import signal
import socket
import statistics
import subprocess
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from urllib.parse import urlsplit

from keystoneauth1.exceptions import BadRequest, NotFound

import hand_built
import magnum
import members
from cloud import MEMBERS, OPERATION_TIMEOUT_S, OUTSIDE, WORK, Cluster, Json, Tenant, configure_members, eventually, log, machines

HEALING_DELAY_S = 60
GOALS = {"create": 0.7, "add a worker": 0.7, "heal": 0.7, "resume": 0.5, "delete": 0.7, "requests": 0.2, "memory MiB": 0.2}
LOGS = Path(os.environ["TEST_CLOUD_MANAGEMENT"]) / "log"
REQUEST = re.compile(rb"(GET|HEAD|POST|PUT|PATCH|DELETE) (\S+) HTTP/1\.1\r\n")
AGENT = re.compile(rb"\r\nuser-agent: ([^\r]*)", re.IGNORECASE)


def moment(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def failure_time(node: Json) -> float | None:
    ready = next(found for found in node["status"]["conditions"] if found["type"] == "Ready")
    return None if ready["status"] == "True" else moment(ready["lastTransitionTime"])


def wait_until(subject: str, check: Callable[[], object]) -> float:
    """Returns the time at which `check` first held."""
    deadline = time.monotonic() + OPERATION_TIMEOUT_S
    while not check():
        assert time.monotonic() < deadline, f"timed out waiting for {subject}"
        time.sleep(1)
    return time.time()


def kill_and_restart(pid_file: Path) -> None:
    """Starts the process again at once, with its arguments, environment and mounts, as a kubelet or systemd would."""
    process = Path("/proc", pid_file.read_text().strip())
    command, variables = ((process / name).read_text().rstrip("\0").split("\0") for name in ("cmdline", "environ"))
    directory = (process / "cwd").resolve()
    with (process / "ns/mnt").open() as mounts, pid_file.with_suffix(".log").open("a") as output:
        os.kill(int(process.name), signal.SIGKILL)
        # Its ports and locks are free once its last thread has ended.
        while len(list(process.glob("task/*"))) > 1:
            time.sleep(0.01)
        enter = ["nsenter", f"--mount=/proc/{os.getpid()}/fd/{mounts.fileno()}", f"--wd={directory}", *command]
        environment = dict(variable.split("=", 1) for variable in variables)
        restarted = subprocess.Popen(enter, env=environment, stdout=output, stderr=output, start_new_session=True)
        while (Path("/proc") / str(restarted.pid) / "comm").read_text() == "nsenter\n":
            assert restarted.poll() is None, f"failed to restart {command[0]}"
            time.sleep(0.01)
    pid_file.write_text(str(restarted.pid))
    pid_file.with_suffix(".started").write_text(Path(f"/proc/{restarted.pid}/stat").read_text().rpartition(")")[2].split()[19])


def memory_mib(pids: list[int]) -> float:
    """The proportional set sizes of these processes and of their descendants."""
    total = 0.0
    for pid in pids:
        total += int(Path(f"/proc/{pid}/smaps_rollup").read_text().partition("\nPss:")[2].split()[0]) / 1024
        total += memory_mib(
            [int(child) for task in Path(f"/proc/{pid}/task").iterdir() for child in (task / "children").read_text().split()]
        )
    return total


class Contender:
    """One product with one cluster. Each operation returns the seconds from its request until its result can be used."""

    name: str
    fields: Json
    # The start of the User-Agent of each of its clients.
    agents: tuple[str, ...]

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.tenant, self.template = cluster, cluster.tenant, ""

    def prepare_healing(self) -> None:
        raise NotImplementedError

    def controller(self) -> Path:
        """The pid file of the process that would create the cluster's next server."""
        raise NotImplementedError

    def pids(self) -> list[int]:
        raise NotImplementedError

    def is_complete(self) -> bool:
        # Magnum fails a read until its conductor has stored the cluster and its groups.
        with suppress(BadRequest, NotFound):
            shown = self.cluster.show()
            assert not shown["status"].endswith("_FAILED"), shown["status_reason"]
            return shown["status"].endswith("_COMPLETE")
        return False

    def wait_for_nodes(self, count: int, lost: str | None = None) -> float:
        """Returns the time at which the last Node became ready, so that the pauses between the polls do not count."""

        def ready_at() -> float:
            nodes = self.cluster.get("nodes")["items"]
            conditions = [found for node in nodes if node["metadata"]["name"] != lost for found in node["status"].get("conditions", [])]
            times = [moment(found["lastTransitionTime"]) for found in conditions if (found["type"], found["status"]) == ("Ready", "True")]
            assert len(times) == count, f"{len(times)} of {count} are ready"
            return max(times)

        return eventually("the nodes", ready_at, OPERATION_TIMEOUT_S)

    def settle(self, count: int) -> None:
        eventually("the old Node to go", lambda: len(self.cluster.nodes()) == count, OPERATION_TIMEOUT_S)
        eventually("the old server to go", lambda: len(list(self.tenant.api.compute.servers())) == count, OPERATION_TIMEOUT_S)
        wait_until("the operation's end", self.is_complete)
        time.sleep(10)

    def begin(self) -> float:
        fields = {"coe": "kubernetes", "image_id": "kubernetes", "flavor_id": "node", "master_flavor_id": "node"}
        fields |= {"external_network_id": "public", "dns_nameserver": OUTSIDE}
        self.template = self.tenant.magnum("POST", "/clustertemplates", fields | {"master_lb_enabled": True} | self.fields)["uuid"]
        began = time.time()
        self.tenant.magnum("POST", "/clusters", {"name": self.cluster.name, "cluster_template_id": self.template, "node_count": 1})
        return began

    def create(self) -> float:
        began = self.begin()
        complete = wait_until("the creation", self.is_complete)
        self.cluster.configure()
        ready = self.wait_for_nodes(2)
        # A node takes no workload until the cloud controller has initialized it, which leaves no time in the Node.
        taints = [taint["key"] for node in self.cluster.nodes().values() for taint in node["spec"].get("taints", [])]
        if any("uninitialized" in key for key in taints):
            ready = wait_until("the cloud controller", lambda: "uninitialized" not in self.cluster.kubectl("get", "nodes", "-o", "json"))
        log(f"{self.name}: CREATE_COMPLETE after {complete - began:.0f} s, nodes ready after {ready - began:.0f} s")
        self.settle(2)
        return max(complete, ready) - began

    def resize(self, workers: int) -> None:
        self.tenant.magnum("POST", f"/clusters/{self.cluster.name}/actions/resize", {"node_count": workers})

    def add_worker(self) -> float:
        began = time.time()
        self.resize(2)
        ready = self.wait_for_nodes(3)
        self.settle(3)
        return ready - began

    def heal(self) -> float:
        self.prepare_healing()
        workers = json.loads(self.cluster.kubectl("get", "nodes", "-l", "!node-role.kubernetes.io/control-plane", "-o", "json"))["items"]
        newest = max(workers, key=lambda node: node["metadata"]["creationTimestamp"])["metadata"]["name"]
        machines("lose", self.cluster.servers()[newest])
        began, old = time.time(), {node["metadata"]["uid"] for node in self.cluster.get("nodes")["items"]}
        failed = eventually("the Node to fail", lambda: failure_time(self.cluster.get("node", newest)))
        eventually("the new Node", lambda: {node["metadata"]["uid"] for node in self.cluster.get("nodes")["items"]} - old, 1200)
        has_stayed = any(
            node["metadata"]["name"] == newest and node["metadata"]["uid"] in old for node in self.cluster.get("nodes")["items"]
        )
        ready = self.wait_for_nodes(3, newest if has_stayed else None)
        replacement = ready - failed - HEALING_DELAY_S
        log(f"{self.name}: the Node failed after {failed - began:.0f} s, and its successor was ready {replacement:.0f} s after the delay")
        self.settle(3)
        return ready - began

    def resume(self) -> float:
        """Kills the controller, asks for a worker, and returns the seconds until Nova has its server."""
        before, controller = {server.id for server in self.tenant.api.compute.servers(details=False)}, self.controller()
        began = time.time()
        kill_and_restart(controller)
        self.resize(3)
        resumed = wait_until("the server", lambda: {server.id for server in self.tenant.api.compute.servers(details=False)} - before)
        self.wait_for_nodes(4)
        self.settle(4)
        return resumed - began

    def is_gone(self) -> bool:
        with suppress(BadRequest):
            return not self.cluster.exists()
        return False

    def delete(self) -> float:
        began = time.time()
        self.tenant.magnum("DELETE", f"/clusters/{self.cluster.name}")
        ended = wait_until("the deletion", self.is_gone)
        assert not self.tenant.resources(), self.tenant.resources()
        self.tenant.magnum("DELETE", f"/clustertemplates/{self.template}")
        return ended - began


class Magnum(Contender):
    name = "Magnum"
    agents = ("cluster-api-provider-openstack", "magnum", "python-httpx")

    def __init__(self) -> None:
        """Its cluster gets our pod network, as Jeroboam's does."""
        super().__init__(cluster := magnum.MagnumCluster(magnum.demo, "peer"))
        cluster.set_chart_values(is_plain=True)
        self.fields = {"driver": "k8s_capi_helm_v1", "network_driver": "calico"}

    def prepare_healing(self) -> None:
        """The driver has no label for the delay, and each resize restores the chart's."""
        conditions = [{"type": "Ready", "status": status, "timeout": f"{HEALING_DELAY_S}s"} for status in ("Unknown", "False")]
        kind = "machinehealthchecks.v1beta1.cluster.x-k8s.io"
        for check in json.loads(magnum.management("get", kind, "-A", "-o", "json"))["items"]:
            name, namespace = check["metadata"]["name"], check["metadata"]["namespace"]
            patch = json.dumps({"spec": {"unhealthyConditions": conditions}})
            magnum.management("-n", namespace, "patch", kind, name, "--type", "merge", "-p", patch, "--field-manager", "helm")

    def controller(self) -> Path:
        return LOGS / "infrastructure-manager.pid"

    def pids(self) -> list[int]:
        services = Path(os.environ["TEST_CLOUD_HOME"], "run/openstack/run/log")
        return [int(file.read_text()) for file in [*LOGS.glob("*.pid"), *services.glob("magnum*.pid")]]


class Jeroboam(Contender):
    name = "Jeroboam"
    agents = ("jeroboam/",)

    def __init__(self) -> None:
        """Its cluster gets the chart and the image of the cloud controller that Magnum's has."""
        super().__init__(Cluster(Tenant("other"), "own"))
        mirror, chart = hand_built.REGISTRY, magnum.served_chart(magnum.CLOUD_CONTROLLER)
        entry = {"repository": chart["repo"], "version": chart["version"]}
        values = {"image": {"repository": f"{mirror}/{magnum.CLOUD_CONTROLLER}"}}
        (catalog := WORK / "catalog.yaml").write_text(json.dumps({"addons": {"cloud-controller": entry | {"values": values}}}))
        configure_members(with_openstack=True, catalog=catalog)
        # A read is repeated until the load balancer has found the restarted members.
        self.cluster.exists()
        time.sleep(5)
        labels = {"cloud_provider_enabled": "true", "auto_healing_enabled": "true", "auto_healing_after": str(HEALING_DELAY_S)}
        # As with Magnum's driver, only the load balancer gets a floating IP.
        labels["master_lb_floating_ip_enabled"] = "true"
        self.fields = {"driver": "openstack", "insecure_registry": mirror, "floating_ip_enabled": False, "labels": labels}

    def prepare_healing(self) -> None:
        self.cluster.wait_healthy()

    def controller(self) -> Path:
        rows, uuid = Tenant("admin").magnum("GET", "/jeroboam/ownership")["ownership"], self.cluster.show()["uuid"]
        return MEMBERS / f"member-{next(row['member'] for row in rows if row['cluster'] == uuid)}.pid"

    def pids(self) -> list[int]:
        return members.pids()


Results = dict[str, dict[str, list[float]]]


def operations(contenders: list[Contender], results: Results, rounds: int = 3) -> None:
    for contender in contenders * rounds:
        steps = {"create": contender.create, "add a worker": contender.add_worker, "heal": contender.heal}
        for name, step in (steps | {"resume": contender.resume, "delete": contender.delete}).items():
            results[name][contender.name].append(step())
            log(f"{contender.name}: {name}: {results[name][contender.name][-1]:.1f} s")


def count_requests(seconds: int) -> Counter[str]:
    """Counts the requests on the test cloud's loopback to its public endpoints, by User-Agent. Those of the nodes arrive elsewhere."""
    session = Tenant("admin").api.session
    catalog = [service for service in session.auth.get_access(session).service_catalog.catalog if service["type"] != "container-infra"]
    urls = [urlsplit(endpoint["url"]) for service in catalog for endpoint in service["endpoints"] if endpoint["interface"] == "public"]
    ports, counts, deadline = {url.port for url in urls}, Counter[str](), time.monotonic() + seconds
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(0x0800)) as capture:
        capture.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 26)
        capture.bind(("lo", 0x0800))
        capture.settimeout(1)
        while time.monotonic() < deadline:
            with suppress(TimeoutError):
                packet = capture.recv(4096)
                segment = packet[(packet[0] & 15) * 4 :]
                is_to_service = packet[9] == socket.IPPROTO_TCP and int.from_bytes(segment[2:4]) in ports
                if is_to_service and REQUEST.match(payload := segment[(segment[12] >> 4) * 4 :]):
                    counts[found[1].decode() if (found := AGENT.search(payload)) else "none"] += 1
        # SOL_PACKET and PACKET_STATISTICS: the packets that were received and dropped.
        assert not int.from_bytes(capture.getsockopt(263, 6, 8)[4:], sys.byteorder), "the capture has lost packets"
    return counts


def rest(contenders: list[Contender], results: Results, seconds: int = 3600) -> None:
    """An hour includes each product's slowest timer. A cluster that exists is used, and stays."""
    lacking = [contender for contender in contenders if not contender.cluster.exists()]
    for contender in lacking:
        contender.create()
    time.sleep(90)
    counts = count_requests(seconds)
    for agent, count in counts.most_common():
        log(f"{count} requests of {agent}")
    for contender in contenders:
        results["requests"][contender.name].append(sum(count for agent, count in counts.items() if agent.startswith(contender.agents)))
        results["memory MiB"][contender.name].append(memory_mib(contender.pids()))
    for contender in lacking:
        contender.delete()


def main(part: str = "", *numbers: str) -> None:
    parts = {"operations": operations, "rest": rest}
    if part not in parts or len(numbers) > 1 or not all(number.isdigit() and int(number) for number in numbers):
        sys.exit("usage: compare_magnum.py operations [ROUNDS] | rest [SECONDS]")
    WORK.mkdir(parents=True, exist_ok=True)
    hand_built.start_registry()
    results: Results = defaultdict(lambda: defaultdict(list))
    parts[part]([Jeroboam(), Magnum()], results, *map(int, numbers))
    for name, values in results.items():
        peer, own = (statistics.median(values[contender.name]) for contender in (Magnum, Jeroboam))
        verdict = "met" if own <= GOALS[name] * peer else "missed"
        print(f"{name}: Magnum {peer:.1f}, Jeroboam {own:.1f}, ratio {own / peer:.2f}, goal {GOALS[name]}: {verdict}")


if __name__ == "__main__":
    main(*sys.argv[1:])
