"""A benchmark: both cloud drivers take turns to create three nodes, add a worker, remove it and delete the cluster.

usage: cargo xtask machines in python tests/machines/compare.py [ROUNDS]

Heat must run. Each time is from the request until the operation has ended. The `boot` of a creation or an addition is from the start of
systemd on the first new server until the end of cloud-init on the last.
"""

import statistics
import sys
import time
from collections import defaultdict

from cloud import OPERATION_TIMEOUT_S, Cluster, Json, Tenant, configure_members, machines

DRIVERS = ["heat", "openstack"]
demo = Tenant("demo")
times: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))


def timed(cluster: Cluster, method: str, path: str, body: Json | None = None) -> float:
    began = time.monotonic()
    demo.magnum(method, path, body)
    while found := demo.magnum("GET", f"/clusters?name={cluster.name}")["clusters"]:
        if found[0]["status"].endswith("_COMPLETE"):
            break
        assert found[0]["status"].endswith("_IN_PROGRESS") and time.monotonic() - began < OPERATION_TIMEOUT_S, cluster.show()
        time.sleep(0.25)
    return time.monotonic() - began


def servers(cluster: Cluster) -> set[str]:
    return {node["external_id"] for node in demo.magnum("GET", f"/clusters/{cluster.name}/nodes")["nodes"]}


def boot_seconds(new: set[str]) -> float:
    def created(path: str) -> list[float]:
        command = f"cloud-init status --wait >/dev/null; stat -c %.3W {path}"
        return [float(machines("exec", server, "sh", "-c", command)) for server in new]

    return max(created("/var/lib/cloud/instance/boot-finished")) - min(created("/run/systemd"))


def life_cycle(driver: str) -> dict[str, float]:
    fields = {"coe": "kubernetes", "image_id": "kubernetes", "flavor_id": "node", "master_flavor_id": "node"}
    cluster, template = Cluster(demo, driver), demo.magnum("POST", "/clustertemplates", fields | {"driver": driver})["uuid"]
    resize = f"/clusters/{driver}/actions/resize"
    result = {"create": timed(cluster, "POST", "/clusters", {"name": driver, "cluster_template_id": template, "node_count": 2})}
    first = servers(cluster)
    result["create: boot"] = boot_seconds(first)
    result["add"] = timed(cluster, "POST", resize, {"node_count": 3})
    result["add: boot"] = boot_seconds(servers(cluster) - first)
    result["remove"] = timed(cluster, "POST", resize, {"node_count": 2})
    result["delete"] = timed(cluster, "DELETE", f"/clusters/{driver}")
    demo.magnum("DELETE", f"/clustertemplates/{template}")
    return result


def main(rounds: int) -> None:
    configure_members(with_openstack=True)
    for driver in DRIVERS * rounds:
        for name, seconds in life_cycle(driver).items():
            times[name][driver].append(seconds)
            print(f"{driver} {name}: {seconds:.1f} s", flush=True)
    for name, by_driver in times.items():
        heat, native = (statistics.median(by_driver[driver]) for driver in DRIVERS)
        print(f"median {name}: heat {heat:.1f} s, openstack {native:.1f} s, ratio {native / heat:.2f}")


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 3)
