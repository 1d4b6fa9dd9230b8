"""Runs magnum-tempest-plugin against the container-infra endpoint in the catalog.

usage: run_tempest.py check LIST    run the tests in LIST; each must exist and pass
       run_tempest.py record LIST   run the plugin's tests, and write those that pass to LIST

On the test cloud, `check` also requires the test that needs a running Kubernetes.
Tempest's configuration and log are written to the working directory.
"""

import math
import os
import sys
import unittest
from collections.abc import Iterator
from importlib.resources import files
from pathlib import Path

from session import BOOTS, IMAGE, KEYSTONE, PASSWORD, REGION, TIMEOUT_S

CONFIGURATION = f"""
[DEFAULT]
log_file = tempest-requests.log
debug = true
[oslo_concurrency]
lock_path = .
[auth]
admin_username = admin
admin_password = {PASSWORD}
admin_project_name = admin
admin_domain_name = Default
create_isolated_networks = false
[identity]
uri_v3 = {KEYSTONE}
region = {REGION}
[service_available]
neutron = false
[enforce_scope]
magnum = true
[magnum]
image_id = {IMAGE}
flavor_id = m1.small
master_flavor_id = m1.small
network_driver = flannel
dns_nameserver = 192.0.2.53
cluster_creation_timeout = {math.ceil(TIMEOUT_S / 60)}
cluster_delete_timeout = {math.ceil(TIMEOUT_S / 60)}
copy_logs = false
copy_logs_success = false
"""
# It lists the pods of a running Kubernetes. Its RBAC variant contradicts Magnum's default policy; see README.md.
NEEDS_KUBERNETES = "test_cluster.ClusterTest.test_create_list_sign_delete_clusters"


class Result(unittest.TextTestResult):
    passed: set[str] = set()

    def addSuccess(self, test: unittest.TestCase) -> None:
        super().addSuccess(test)
        self.passed.add(name(test))


def name(test: unittest.TestCase) -> str:
    """The test's id without its attributes and without the package that all share."""
    return test.id().partition("[")[0].removeprefix("magnum_tempest_plugin.tests.api.v1.")


def flatten(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for test in suite:
        if isinstance(test, unittest.TestSuite):
            yield from flatten(test)
        else:
            yield test


def discover() -> list[unittest.TestCase]:
    Path("tempest.conf").write_text(CONFIGURATION)
    os.environ |= {"TEMPEST_CONFIG_DIR": os.getcwd(), "TEMPEST_CONFIG": "tempest.conf"}
    package = Path(str(files("magnum_tempest_plugin")))
    return list(flatten(unittest.defaultTestLoader.discover(str(package / "tests"), top_level_dir=str(package.parent))))


def run(tests: list[unittest.TestCase]) -> set[str]:
    # This class deletes its Keystone user after the first test, so each of its tests gets its own class setup.
    isolated = [test for test in tests if name(test).startswith("test_cluster.ClusterTest.")]
    for batch in [[test for test in tests if test not in isolated], *([test] for test in isolated)]:
        unittest.TextTestRunner(verbosity=2, resultclass=Result).run(unittest.TestSuite(batch))
    return Result.passed


def record(listing: Path) -> None:
    tests = discover()
    passed = run([test for test in tests if not name(test).endswith(NEEDS_KUBERNETES)])
    lines = ["# Tests that Magnum 23 passes. Written by `cargo xtask conformance --record-magnum`.", *sorted(passed)]
    lines += [f"# not passed: {test}" for test in sorted(set(map(name, tests)) - passed)]
    listing.write_text("\n".join(lines) + "\n")
    print(f"{len(passed)} of {len(tests)} tests passed")


def check(listing: Path) -> None:
    required = {line for line in listing.read_text().splitlines() if not line.startswith("#")}
    if BOOTS:
        required.add(NEEDS_KUBERNETES)
    passed = run([test for test in discover() if name(test) in required])
    for test in sorted(required - passed):
        print(f"failed, skipped or missing: {test}")
    print(f"{len(passed)} of {len(required)} tests passed")
    sys.exit(not required or passed != required)


if __name__ == "__main__":
    {"check": check, "record": record}[sys.argv[1]](Path(sys.argv[2]))
