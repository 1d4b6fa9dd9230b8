"""The end of a timed operation: a pod on a given node has been reached by its Service's name, from another node."""

import time
from collections.abc import Callable
from datetime import datetime

from cloud import OPERATION_TIMEOUT_S, Cluster, Json, eventually
from lived_in import deployment, manifest

# The client runs on a master, which exists in every cluster.
ON_MASTER: Json = {"nodeSelector": {"node-role.kubernetes.io/control-plane": ""}, "tolerations": [{"operator": "Exists"}]}


def moment(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def promptly(subject: str, check: Callable[[], object]) -> float:
    """Like `eventually`, but for a wait whose pauses would count. Returns the time at which `check` first held."""
    deadline, failure = time.monotonic() + OPERATION_TIMEOUT_S, ""
    while time.monotonic() < deadline:
        try:
            if check():
                return time.time()
        except (AssertionError, OSError) as error:
            failure = f": {error}"
        time.sleep(0.25)
    raise AssertionError(f"timed out waiting for {subject}{failure}")


def deploy(cluster: Cluster, node: str) -> None:
    """Deploys the server for a node that need not exist yet, its Service and its client."""
    server = deployment(node, "exec httpd -f -p 8080 -h /etc", nodeSelector={"kubernetes.io/hostname": node})
    service = manifest("v1", "Service", node, spec={"selector": {"app": node}, "ports": [{"port": 8080}]})
    script = f"until timeout 1 wget -qO /dev/null http://{node}:8080/hostname 2>/dev/null; do sleep 0.2; done; echo reached; sleep 86400"
    client = deployment(f"client-of-{node}", script, **ON_MASTER)
    promptly("the API to take the workloads", lambda: cluster.apply(service, server, client) or True)


def reached_at(cluster: Cluster, node: str) -> float:
    """Returns the time in the client's log, so that the pauses between the polls do not count."""

    def logged() -> float | None:
        lines = cluster.kubectl("logs", "--timestamps", "-l", f"app=client-of-{node}").splitlines()
        return next((moment(line.split()[0]) for line in lines if line.endswith(" reached")), None)

    return eventually(f"a pod on {node} to be reached", logged, OPERATION_TIMEOUT_S)
