"""Runs Kubernetes' `e2e.test` and kube-bench against a cluster from the template that `jeroboam setup` publishes.

usage: cargo xtask machines in env TEST_CLOUD_DRIVER=openstack python tests/machines/e2e.py [STEP…]

It needs the step `prepare` of run.py, and the hand-built programs. docs/internals/kubernetes-e2e.md describes it.
"""

import json
import os
import re
import subprocess
import sys
import time
from functools import cache
from pathlib import Path

import usage

if __name__ == "__main__":
    usage.exit_on_help(__file__)

import yaml

import benchmark
import hand_built
import services
from cloud import MEMBERS, OUTSIDE, WORK, Cluster, Json, Tenant, log, machines, run, run_steps
from e2e_images import DIRECTORY

# Ginkgo's label filters, and the number of tests that each selects. The test cloud's kernel has no SCTP.
CONFORMANCE = "Conformance"
POLICIES = "Feature: containsAny NetworkPolicy && !(Feature: containsAny SCTPConnectivity)"
TOTALS = {CONFORMANCE: 446, POLICIES: 45}
# A test that has failed this often is not run again.
ATTEMPTS = 2
PROCESSES = int(os.environ.get("TEST_CLOUD_E2E_PROCESSES", "8"))
FOCUS = os.environ.get("TEST_CLOUD_E2E_FOCUS", "")
# The tests that cannot pass on the test cloud, by a part of their name. They run once, and must fail with this text.
CANNOT_PASS: dict[str, str] = {
    # The write is refused, but the test expects BusyBox's words for that. Four others need Bash as that image's shell.
    "read only busybox container should not write to root filesystem": "/bin/sh: line 1: /file: Read-only file system",
}

demo = Tenant("demo")
cluster = Cluster(demo, "e2e")


def forwarded_url() -> str:
    """Serves the members' API under another port. The setup refuses 9512, which its own members would use for their peers."""
    port, config = 9443, WORK / "forwarder.cfg"
    config.write_text(f"listen api\n  bind {OUTSIDE}:{port}\n  server members {OUTSIDE}:9512\n")
    services.start("forwarder", ["haproxy", "-db", "-f", str(config)], dict(os.environ), (OUTSIDE, port))
    return f"https://{OUTSIDE}:{port}/v1"


def create() -> None:
    """Runs `jeroboam setup` with the newest hand-built version, and creates the cluster from its template.

    The setup finds the members running, and so publishes its template at once.
    """
    image, certificate = f"kubernetes-{hand_built.versions()[-1]}", str(MEMBERS / "api.crt")
    options = ["--dir", str(WORK / "site"), "--members", OUTSIDE, "--api-url", forwarded_url(), "--user", "e2e", "--yes"]
    options += ["--tls-certificate", certificate, "--tls-key", f"{certificate}.key", "--tls-ca", certificate]
    options += ["--image", image, "--flavor", "node", "--dns-nameserver", OUTSIDE]
    log(run("env", "OS_CLOUD=admin", str(MEMBERS / "jeroboam"), "setup", *options))
    demo.cli("coe", "cluster", "create", cluster.name, "--cluster-template", image, "--node-count", "2")
    cluster.wait("CREATE_COMPLETE")
    cluster.configure()
    assert cluster.wait_healthy(600)["addon.calico"] == "ok"


def versions() -> None:
    """The running programs report their versions, and CoreDNS has kubeadm's Corefile."""

    def version(name: str, metrics: str, pattern: str) -> tuple[int, ...]:
        (found,) = re.findall(pattern + r'="v?([\d.]+)', metrics)
        log(f"{name} {found}")
        return tuple(map(int, found.split(".")))

    servers = cluster.servers()
    assert list(servers) == ["master-000000", "minion-000000", "minion-000001"], servers
    assert version("Kubernetes", cluster.kubectl("get", "--raw", "/metrics"), "kubernetes_build_info.*git_version")[:2] == (1, 36)
    metrics = machines("exec", servers["master-000000"], "curl", "-sf", "http://127.0.0.1:2381/metrics")
    assert version("etcd", metrics, "etcd_server_version.server_version")[:2] == (3, 6)
    metrics = cluster.kubectl("get", "--raw", "/api/v1/namespaces/kube-system/services/kube-dns:metrics/proxy/metrics")
    assert version("CoreDNS", metrics, "coredns_build_info.*,version") >= (1, 14)
    printed = machines("exec", servers["master-000000"], "kubeadm", "init", "phase", "addon", "coredns", "--print-manifest")
    corefile = cluster.get("-n", "kube-system", "configmap", "coredns")["data"]
    assert [item["data"] for item in yaml.safe_load_all(printed) if item and item["kind"] == "ConfigMap"] == [corefile], corefile


def specs(report: Path) -> dict[str, Json]:
    """The tests that a run has selected, by name."""
    chosen = [spec for spec in json.loads(report.read_text())[0]["SpecReports"] or [] if spec["LeafNodeType"] == "It"]
    chosen = [spec for spec in chosen if spec["NumAttempts"] or spec["State"] == "passed"]
    return {" ".join([*spec["ContainerHierarchyTexts"], spec["LeafNodeText"]]): spec for spec in chosen}


@cache
def tests(labels: str) -> list[str]:
    report = WORK / "e2e-list.json"
    run(str(DIRECTORY / "e2e.test"), "--ginkgo.dry-run", f"--ginkgo.label-filter={labels}", f"--ginkgo.json-report={report}")
    names = list(specs(report))
    assert len(names) == TOTALS[labels], f"e2e.test has {len(names)} tests with {labels}, not {TOTALS[labels]}"
    return names


def reports() -> Path:
    """Results count only for the cluster that gave them."""
    return WORK / "e2e-reports" / cluster.get("namespace", "kube-system")["metadata"]["uid"]


def attempts(labels: str) -> dict[str, list[Json]]:
    """Each test's results, oldest first. A test that was interrupted, or was not selected, has none from that run."""
    results: dict[str, list[Json]] = {name: [] for name in tests(labels)}
    for path in sorted(reports().glob("*.json")):
        for name, spec in specs(path).items():
            if name in results and spec["State"] != "interrupted":
                results[name].append(spec)
    return results


def has_passed(results: list[Json]) -> bool:
    return any(spec["State"] == "passed" for spec in results)


def is_excused(name: str, results: list[Json]) -> bool:
    return any(part in name and text in json.dumps(results) for part, text in CANNOT_PASS.items())


def run_pending(labels: str, is_serial: bool) -> None:
    """Runs the tests that have no passing result, first those that have no result at all."""
    for earlier in range(ATTEMPTS):
        results = attempts(labels)
        pending = [name for name, own in results.items() if len(own) == earlier and not has_passed(own) and not is_excused(name, own)]
        names = [name for name in pending if ("[Serial]" in name) == is_serial and re.search(FOCUS, name)]
        if not names:
            continue
        output = reports() / time.strftime("%Y%m%d-%H%M%S.log", time.gmtime())
        output.parent.mkdir(parents=True, exist_ok=True)
        log(f"attempt {earlier + 1} of {len(names)} tests; see {output}")
        options = [f"--procs={1 if is_serial else min(PROCESSES, len(names))}", "--timeout=6h", "-v", "--no-color", "--silence-skips"]
        options += [f"--output-dir={output.parent}", f"--json-report={output.stem}.json", f"--label-filter={labels}"]
        options += [f"--focus={re.escape(name)}" for name in names]
        suite = [str(DIRECTORY / "e2e.test"), "--", "--provider=skeleton", f"--kubeconfig={cluster.directory / 'config'}"]
        with output.open("w") as file:
            subprocess.run([str(DIRECTORY / "ginkgo"), *options, *suite], stdout=file, stderr=file, check=False)
        after = attempts(labels)
        assert all(len(after[name]) > earlier for name in names), f"the suite ended early; see {output}"


def parallel() -> None:
    """Runs the conformance tests without `[Serial]` in 8 processes, or in TEST_CLOUD_E2E_PROCESSES."""
    run_pending(CONFORMANCE, is_serial=False)


def serial() -> None:
    """Runs the conformance tests with `[Serial]`, one at a time."""
    run_pending(CONFORMANCE, is_serial=True)


def policies() -> None:
    """Runs the NetworkPolicy tests, except those of SCTP, which the test cloud's kernel lacks."""
    run_pending(POLICIES, is_serial=False)


def counts() -> None:
    """Prints each failed attempt and the counts. Exactly the tests in CANNOT_PASS must have failed, each with its known error."""
    for labels in TOTALS:
        assert_count(labels)


def assert_count(labels: str) -> None:
    """Exactly the tests of CANNOT_PASS have not passed."""
    results, total = attempts(labels), TOTALS[labels]
    for name, own in results.items():
        for number, spec in enumerate(own, 1):
            if spec["State"] != "passed":
                log(f"attempt {number} {spec['State']}: {name}: {' '.join(spec['Failure']['Message'].split()):.300}")
    passed = [name for name, own in results.items() if has_passed(own)]
    others = [name for name, own in results.items() if name not in passed and not is_excused(name, own)]
    repeated, missing = sum(len(results[name]) > 1 for name in passed), sum(not own for own in results.values())
    log(f"{len(passed)} of {total} pass, {repeated} of them at the second attempt; {total - len(passed) - len(others)} cannot pass here")
    assert not others, f"{len(others) - missing} other tests failed, and {missing} have not run"
    outdated = [name for name in passed if any(part in name for part in CANNOT_PASS)]
    assert not outdated, f"these pass, so remove them from CANNOT_PASS: {outdated}"


def kube_bench() -> None:
    """Runs kube-bench on a master and a worker. docs/operating/cis-benchmark.md must list exactly the failed checks."""
    benchmark.check(cluster)


def delete() -> None:
    """Deletes the cluster."""
    cluster.delete()


STEPS = [create, versions, kube_bench, parallel, serial, policies, counts, delete]


def main(names: list[str]) -> None:
    if not DIRECTORY.is_dir():
        print(f"e2e: {hand_built.SKIP}", flush=True)
        return
    run_steps(STEPS, names)


if __name__ == "__main__":
    main(sys.argv[1:])
