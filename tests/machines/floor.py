"""A benchmark: Jeroboam beside the floor, which is a script with plain kubeadm. They take turns to create two nodes and add a worker.

usage: cargo xtask machines in env TEST_CLOUD_DRIVER=openstack python tests/machines/floor.py [ROUNDS [TIMELINE.svg]]

The members must run with the driver `openstack`, without other clusters. docs/reference/benchmarks.md describes the method.
"""

import json
import socket
import statistics
import sys
import time
from collections import defaultdict
from pathlib import Path

import reachable
import timeline
from cloud import Cluster, Json, Tenant, log, machines
from plain_cluster import PlainCluster
from reachable import moment, promptly

GOAL = 1.15
MASTER, FIRST_WORKER, ADDED_WORKER = "master-000000", "minion-000000", "minion-000001"
# Lets the pods of the last step finish their start.
SETTLE_S = 10
demo = Tenant("demo")


class Floor:
    name = "Floor"

    def __init__(self) -> None:
        self.cluster = PlainCluster(demo, "floor")

    def create(self) -> None:
        """Returns as soon as a user could deploy."""
        self.cluster.begin(workers=1)
        promptly("the API", lambda: socket.create_connection((self.cluster.outside, 6443), timeout=1).close() or True)

    def add_worker(self) -> None:
        self.cluster.add_worker()

    def delete(self) -> None:
        self.cluster.delete()


class Jeroboam:
    name = "Jeroboam"

    def __init__(self) -> None:
        self.cluster = Cluster(demo, "own")
        self.cluster.directory.mkdir(parents=True, exist_ok=True)
        self.template = demo.template("defaults", "kubernetes")

    def is_complete(self) -> bool:
        shown = self.cluster.show()
        if shown["status"].endswith("_FAILED"):
            sys.exit(shown["status_reason"])
        return bool(shown["status"].endswith("_COMPLETE"))

    def create(self) -> None:
        """Returns as soon as a user could deploy: the creation is complete, and the user has a kubeconfig."""
        demo.magnum("POST", "/clusters", {"name": self.cluster.name, "cluster_template_id": self.template, "node_count": 1})
        promptly("the creation", self.is_complete)
        (self.cluster.directory / "config").write_text(json.dumps(demo.magnum("GET", f"/clusters/{self.cluster.name}/kubeconfig")))

    def add_worker(self) -> None:
        demo.magnum("POST", f"/clusters/{self.cluster.name}/actions/resize", {"node_count": 2})

    def delete(self) -> None:
        promptly("the resize", self.is_complete)
        demo.magnum("DELETE", f"/clusters/{self.cluster.name}")
        promptly("the deletion", lambda: not self.cluster.exists())


def created_at(server: str, path: str) -> float:
    return float(machines("exec", server, "stat", "-c", "%.3W", path))


def ready_at(item: Json) -> float:
    return next(moment(found["lastTransitionTime"]) for found in item["status"]["conditions"] if found["type"] == "Ready")


def boot_moments(cluster: Cluster, node: str, role: str) -> dict[str, float]:
    """Reads the moments afterwards from the node's files, which costs the timed part nothing."""
    server = cluster.servers()[node]
    return {
        f"{role} runs": created_at(server, "/run/systemd"),
        f"{role}'s script starts": created_at(server, "/var/lib/cloud/instance/sem/config_scripts_user"),
        f"{role}'s kubelet starts": created_at(server, "/var/lib/kubelet/config.yaml"),
    }


def time_creation(contender: Floor | Jeroboam) -> dict[str, float]:
    """Returns the seconds from the request to each moment."""
    cluster, began = contender.cluster, time.time()
    contender.create()
    reachable.deploy(cluster, FIRST_WORKER)
    deployed = time.time()
    reached = reachable.reached_at(cluster, FIRST_WORKER)
    worker = cluster.get("node", FIRST_WORKER)
    moments = boot_moments(cluster, MASTER, "the master") | {
        "kubeadm init ends": moment(cluster.get("-n", "kube-system", "daemonset", "kube-proxy")["metadata"]["creationTimestamp"]),
        "the worker's kubelet starts": boot_moments(cluster, FIRST_WORKER, "the worker")["the worker's kubelet starts"],
        "the worker has registered": moment(worker["metadata"]["creationTimestamp"]),
        "the worker is ready": ready_at(worker),
        "the user has deployed": deployed,
        "the pod is reached": reached,
    }
    return {name: at - began for name, at in moments.items()}


def time_addition(contender: Floor | Jeroboam) -> dict[str, float]:
    cluster = contender.cluster
    reachable.deploy(cluster, ADDED_WORKER)
    time.sleep(SETTLE_S)
    began = time.time()
    contender.add_worker()
    reached = reachable.reached_at(cluster, ADDED_WORKER)
    moments = boot_moments(cluster, ADDED_WORKER, "the worker") | {
        "the worker is ready": ready_at(cluster.get("node", ADDED_WORKER)),
        "the pod is reached": reached,
    }
    return {name: at - began for name, at in moments.items()}


def report(operation: str, rounds: dict[str, list[dict[str, float]]]) -> None:
    totals = {name: [moments["the pod is reached"] for moments in each] for name, each in rounds.items()}
    described = [f"{name} {statistics.median(each):.1f} s ({min(each):.1f} to {max(each):.1f})" for name, each in totals.items()]
    ratio = statistics.median(totals[Jeroboam.name]) / statistics.median(totals[Floor.name])
    print(f"{operation}: {', '.join(described)}, ratio {ratio:.2f}, goal {GOAL}: {'met' if ratio <= GOAL else 'missed'}")


def medians(rounds: list[dict[str, float]]) -> dict[str, float]:
    return {name: statistics.median(moments[name] for moments in rounds) for name in rounds[0]}


def main(rounds: str = "5", chart: str | None = None) -> None:
    results: dict[str, dict[str, list[dict[str, float]]]] = defaultdict(lambda: defaultdict(list))
    for kind in [Floor, Jeroboam] * int(rounds):
        contender = kind()
        for operation, measure in (("create", time_creation), ("add a worker", time_addition)):
            results[operation][contender.name].append(moments := measure(contender))
            log(f"{contender.name}, {operation}: " + ", ".join(f"{name} {seconds:.1f}" for name, seconds in moments.items()))
        contender.delete()
    for operation, by_contender in results.items():
        report(operation, by_contender)
    if chart:
        Path(chart).write_text(timeline.draw({name: medians(each) for name, each in results["create"].items()}))


if __name__ == "__main__":
    if len(sys.argv) > 3 or not all(word.isdigit() and int(word) for word in sys.argv[1:2]):
        sys.exit("usage: floor.py [ROUNDS [TIMELINE.svg]]")
    main(*sys.argv[1:])
