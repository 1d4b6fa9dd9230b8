"""Runs kube-bench's CIS benchmark on a master and a worker. The manual must give the reason for each check that fails."""

import json
import os
import re
from collections import Counter
from pathlib import Path

from cloud import HAND_BUILT, ROOT, Cluster, log, machines, run

# kube-bench knows no Kubernetes after 1.34, and this is its benchmark for that one.
BENCHMARK = "cis-1.12"
TARGETS = {"master-000000": "master,etcd,controlplane,node", "minion-000000": "node"}
MANUAL = ROOT / "docs/operating/cis-benchmark.md"


def statuses(server: str, targets: str) -> dict[str, str]:
    """Each check's result, by its number."""
    unpack = f"mkdir -p /opt/bench; cd /opt/bench; curl -sSf {os.environ['TEST_CLOUD_FILES_URL']}/kube-bench.tar | tar -x"
    bench = f"./kube-bench run --config-dir cfg --benchmark {BENCHMARK} --targets {targets} --json"
    report = json.loads(machines("exec", server, "bash", "-ec", f"{unpack}; {bench}"))
    results = [result for control in report["Controls"] for section in control["tests"] for result in section["results"]]
    for result in results:
        if result["status"] == "FAIL":
            log(f"{result['test_number']} {result['test_desc']}")
    return {result["test_number"]: result["status"] for result in results}


def check(cluster: Cluster) -> None:
    run("tar", "-chf", str(Path(os.environ["TEST_CLOUD_FILES"]) / "kube-bench.tar"), "-C", str(HAND_BUILT / "kube-bench"), ".")
    failed = set()
    for node, targets in TARGETS.items():
        results = statuses(cluster.servers()[node], targets)
        log(f"{node}: {dict(Counter(results.values()))}")
        failed |= {number for number, status in results.items() if status == "FAIL"}
    first_cells = re.findall(r"^\| ([\d., ]+) \|", MANUAL.read_text(), re.MULTILINE)
    explained = {number for cell in first_cells for number in cell.split(", ")}
    assert failed == explained, f"{MANUAL.name} lacks {sorted(failed - explained)}, and need not have {sorted(explained - failed)}"
