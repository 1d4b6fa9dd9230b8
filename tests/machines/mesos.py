"""Runs real Mesos and Marathon: as a cluster of the driver `heat`, and as the server of the driver `marathon`.

usage: cargo xtask machines in python tests/machines/mesos.py [STEP…]

It needs Mesos among the hand-built programs, which docs/internals/testing.md describes.
"""

import json
import os
import re
import subprocess
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import usage

if __name__ == "__main__":
    usage.exit_on_help(__file__)

import hand_built
from cloud import HAND_BUILT, MEMBERS, ROOT, WORK, Cluster, Json, Tenant, eventually, log, machines, run, run_steps

IMAGE = "busybox:1"
SERVER = "mkdir /www; echo {} >/www/index.html; trap 'exit 0' TERM; httpd -p 80 -h /www; while true; do sleep 1; done"
INVENTORY = WORK / "mesos-inventory.json"

demo = Tenant("demo")
cluster = Cluster(demo, "mesos")


def fetch(url: str) -> str:
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=10) as response:
            return response.read().decode().strip()
    except OSError as error:
        raise AssertionError(f"{url}: {error}") from error


def marathon(path: str) -> Json:
    return json.loads(fetch(cluster.show()["api_address"] + path))


def master(path: str) -> Json:
    return json.loads(fetch(f"http://{cluster.show()['master_addresses'][0]}:5050{path}"))


def servers(role: str) -> dict[str, Json]:
    """The cluster's servers by the names of their nodes."""
    prefix = f"jeroboam-{cluster.show()['uuid']}-"
    found = demo.api.compute.servers(name=prefix + role)
    return {f"{role}-{int(server.name.rpartition('-')[2]):06}": server for server in found}


def agents() -> dict[str, Json]:
    """The active agents by the names of their nodes."""
    return {agent["attributes"]["jeroboam.node"]: agent for agent in master("/slaves")["slaves"] if agent["active"]}


def container(name: str) -> Json:
    return demo.magnum("GET", f"/containers/{name}")


def operations(owner: Cluster, name: str) -> list[Json]:
    uuid = container(name)["uuid"]
    return [found for found in demo.magnum("GET", f"/clusters/{owner.name}/operations")["operations"] if uuid in found.values()]


def run_container(owner: Cluster, name: str, script: str, **fields: object) -> None:
    """The owner is killed while it starts the container."""
    command = f'sh -c "{script}"'
    demo.magnum("POST", "/containers", {"name": name, "bay_uuid": owner.name, "image": IMAGE, "command": command, **fields})
    with ThreadPoolExecutor() as pool:
        # The response is lost if the killed member is the one that has the request.
        pool.submit(demo.magnum, "PUT", f"/containers/{name}/start")
        eventually("the start", lambda: any(operation["kind"] == "container.start" for operation in operations(owner, name)))
        owner.kill_owner(owner.show()["uuid"])


def task_count(name: str) -> int:
    """How often a container's process has run. A relaunch that Docker refuses never gets that far."""
    uuid = container(name)["uuid"]
    tasks = [task for task in master("/tasks?limit=10000")["tasks"] if uuid in task["id"]]
    return sum(any(status["state"] == "TASK_RUNNING" for status in task["statuses"]) for task in tasks)


def assert_container_answers(name: str) -> None:
    def answer() -> str:
        addresses = container(name)["ports"][0]["addresses"]
        assert len(addresses) == 1, container(name)
        return fetch(f"http://{addresses[0]}/")

    assert eventually(f"{name} to answer", answer) == name


def controller_tasks() -> list[Json]:
    tasks = marathon(f"/v2/apps/jeroboam/{cluster.show()['uuid']}/run/rc/default/web")["app"]["tasks"]
    return [task for task in tasks if task["state"] == "TASK_RUNNING"]


def assert_controller_answers() -> None:
    """Each replica answers at the public address of its node."""

    def answers() -> bool:
        ports = [[found["addr"] for found in next(iter(server.addresses.values()))] for server in servers("minion").values()]
        public = {addresses[0]: addresses[-1] for addresses in ports}
        tasks = controller_tasks()
        assert len(tasks) == 2 and all(task["host"] in public for task in tasks), tasks
        return all(fetch(f"http://{public[task['host']]}:{task['ports'][0]}/") == "replica" for task in tasks)

    eventually("the replicas to answer", answers)


def create() -> None:
    """A cluster of the driver `heat` gets two agents, and is healthy."""
    WORK.mkdir(parents=True, exist_ok=True)
    INVENTORY.write_text(json.dumps(sorted(demo.resources())))
    labels = "auto_healing_enabled=true,auto_healing_after=60"
    shown = cluster.create(demo.template("mesos", "mesos", "--labels", labels, coe="mesos"), "--node-count", "2")
    log(f"Marathon {shown['coe_version']}, Mesos {shown['container_version']}")
    assert cluster.wait_healthy().keys() == {"api", "master-000000.Ready", "minion-000000.Ready", "minion-000001.Ready"}


def contract() -> None:
    """The tests of drivers/tests/it/mesos/*_contract.rs pass on its Marathon as on the mock. They need Marathon to themselves."""
    tests = ["mesos::api_contract::real", "mesos::engine_contract::real", "mesos::engine_contract::a_pod_whose_probe_fails"]
    cargo = [os.environ["XTASK"], "cargo", "test", "--offline", "--workspace", "--test", "drivers-it", "--", "--test-threads=1"]
    output = run("env", f"JEROBOAM_TEST_MARATHON={cluster.show()['api_address']}", *cargo, *tests, cwd=ROOT, timeout_s=3600)
    (passed,) = re.findall(r"(\d+) passed", output)
    assert int(passed) > 0, output
    log(f"{passed} tests passed")


def workloads() -> None:
    """A container and a replication controller respond from outside the cluster."""
    run_container(cluster, "site", SERVER.format("site"), ports=[{"container_port": 80}])
    assert_container_answers("site")
    web = {"name": "web", "image": IMAGE, "command": ["sh", "-c", SERVER.format("replica")], "ports": [{"containerPort": 80}]}
    spec = {"replicas": 2, "template": {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [web]}}}
    manifest = {"apiVersion": "v1", "kind": "ReplicationController", "metadata": {"name": "web"}, "spec": spec}
    demo.magnum("POST", "/rcs", {"bay_uuid": cluster.name, "manifest": json.dumps(manifest)})
    cluster.kill_owner(cluster.show()["uuid"])
    assert_controller_answers()


def attached() -> None:
    """With the driver `marathon`, jobs run once while owners are killed and Marathon restarts."""
    config = MEMBERS / "jeroboam.toml"
    section = f'[drivers.marathon]\nservers = ["lab={cluster.show()["api_address"]}"]\n'
    config.write_text(section + re.sub(r"\[drivers\.marathon\]\n.*\n", "", config.read_text()))
    (WORK / "jeroboam").write_bytes((MEMBERS / "jeroboam").read_bytes())
    (WORK / "jeroboam").chmod(0o755)
    machines("members", str(WORK / "jeroboam"))
    # A read is repeated until the load balancer has found the restarted members.
    demo.magnum("GET", "/clustertemplates")
    demo.magnum("POST", "/clustertemplates", {"name": "apps", "coe": "mesos", "driver": "marathon", "image_id": "mesos"})
    apps = Cluster(demo, "apps")
    group = f"/jeroboam/{apps.create('apps')['uuid']}"
    jobs = {"short": ("exit 3", 3), "long": ("sleep 20; exit 4", 4), "good": ("sleep 5", 0)}
    for name, (script, _) in jobs.items():
        run_container(apps, name, script)

    def have_ended() -> bool:
        assert all(task_count(name) for name in jobs)
        assert not any(marathon(f"/v2/apps{group}/container/{container(name)['uuid']}")["app"]["instances"] for name in jobs)
        return all((container(name)["status"], container(name).get("exit_code")) == ("Stopped", code) for name, (_, code) in jobs.items())

    eventually("the jobs to end", have_ended)
    machines("exec", servers("master")["master-000000"].id, "systemctl", "restart", "jeroboam-marathon")
    eventually("Marathon to be back", lambda: marathon("/v2/apps"))
    run_container(apps, "later", SERVER.format("later"))
    eventually("another container to run", lambda: container("later")["status"] == "Running")
    time.sleep(30)
    assert have_ended() and [task_count(name) for name in [*jobs, "later"]] == [1] * 4
    client = [str(MEMBERS / "jeroboam"), "--os-cloud", demo.name, "container", "run", "--cluster", apps.name, "--rm", IMAGE]
    exit_codes = [subprocess.run([*client, "sh", "-c", f"sleep 5; exit {code}"], check=False, timeout=300).returncode for code in (0, 7)]
    assert exit_codes == [0, 7]
    apps.delete()
    assert group not in fetch(cluster.show()["api_address"] + "/v2/groups")
    demo.magnum("DELETE", "/clustertemplates/apps")


def reboot() -> None:
    """The apps survive the master's reboot, and none of their tasks is replaced."""
    before = {task["id"] for task in controller_tasks()}
    server = servers("master")["master-000000"].id
    started = master("/state")["start_time"]
    demo.cli("server", "reboot", "--hard", "--wait", server)
    eventually("the master to be back", lambda: master("/state")["start_time"] > started and len(agents()) == 2, 600)
    assert_controller_answers()
    assert_container_answers("site")
    assert {task["id"] for task in controller_tasks()} == before and task_count("site") == 1
    cluster.wait_healthy()


def resize() -> None:
    """The cluster grows by an agent, and shrinks again."""
    cluster.change("cluster", "resize", cluster.name, "3")
    assert len(agents()) == 3
    cluster.change("cluster", "resize", cluster.name, "2", "--nodes-to-remove", servers("minion")["minion-000002"].id)
    eventually("Mesos to give up the agent", lambda: master("/state")["unreachable_slaves"] > 0)
    assert agents().keys() == servers("minion").keys() == {"minion-000000", "minion-000001"}
    assert "minion-000002.Ready" not in cluster.wait_healthy()


def heal() -> None:
    """An agent dies while its server stays active, and is replaced. Its container runs elsewhere only on request."""
    (task,) = marathon(f"/v2/apps?id={container('site')['uuid']}&embed=apps.tasks")["apps"][0]["tasks"]
    (broken,) = [name for name, agent in agents().items() if agent["hostname"] == task["host"]]
    machines("exec", servers("minion")[broken].id, "systemctl", "stop", "jeroboam-mesos")

    def is_reported() -> bool:
        shown = cluster.show()
        return shown["health_status"] == "UNHEALTHY" and shown["health_status_reason"].get(f"{broken}.Ready") == "False"

    eventually("the cluster to be unhealthy", is_reported)
    eventually("the healing to begin", lambda: cluster.show()["status"] == "UPDATE_IN_PROGRESS", 600)
    cluster.wait("UPDATE_COMPLETE", kill_owner_after_s=6)
    cluster.wait_healthy()
    assert len(agents()) == 2 and broken not in servers("minion")
    assert_controller_answers()
    eventually("the container's state to be unknown", lambda: container("site")["status"] == "Unknown")
    demo.magnum("PUT", "/containers/site/reboot")
    assert_container_answers("site")


def delete() -> None:
    """The deletion leaves nothing."""
    cluster.delete()
    left = demo.resources() - set(json.loads(INVENTORY.read_text()))
    assert not left, sorted(left)


STEPS = [create, contract, workloads, attached, reboot, resize, heal, delete]


def main(names: list[str]) -> None:
    if not (HAND_BUILT / "mesos").is_dir():
        print(f"mesos: {hand_built.SKIP} with Mesos", flush=True)
        return
    run_steps(STEPS, names)


if __name__ == "__main__":
    main(sys.argv[1:])
