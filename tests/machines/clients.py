"""Magnum's tempest plugin, Horizon and Rally with the driver `openstack`: tests/conformance/README.md."""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import members
from cloud import MEMBERS, OUTSIDE, ROOT, WORK, Json, Tenant, log
from workloads import pod

SCRIPTS = ROOT / "tests/conformance"
PROGRAMS = Path(os.environ["TEST_CLOUD_HOME"]).parent / "conformance"
KEYSTONE, PASSWORD = f"http://{OUTSIDE}:15035/v3", "only-for-tests"
other, admin = Tenant("other"), Tenant("admin")

WITH_TEMPLATE: Json = {
    "users": {"tenants": 1, "users_per_tenant": 1},
    "cluster_templates": {
        "coe": "kubernetes",
        "image_id": "kubernetes",
        "flavor_id": "node",
        "master_flavor_id": "node",
        "external_network_id": "public",
    },
}
WITH_CLUSTER = WITH_TEMPLATE | {"clusters": {"node_count": 1}}
WITH_KEY = WITH_CLUSTER | {"text_ca_certs": {}}
# Each has a scenario, its arguments, its contexts, its iterations, and the start of the error that a bug of Rally causes.
WORKLOADS: list[tuple[str, Json, Json, int, str | None]] = [
    ("MagnumClusterTemplates.list_cluster_templates", {}, WITH_TEMPLATE, 3, None),
    ("MagnumClusters.create_and_list_clusters", {"node_count": 1}, WITH_TEMPLATE, 1, None),
    ("MagnumClusters.list_clusters", {}, WITH_TEMPLATE, 3, None),
    ("K8sPods.create_pods", {"manifests": ["pod.json"]}, WITH_KEY, 2, None),
    ("K8sPods.create_rcs", {"manifests": ["controller.json"]}, WITH_KEY, 2, None),
    ("K8sPods.list_pods", {}, WITH_KEY, 1, "ValidationError: 1 validation error for CoreV1Api.list_node namespace Unexpected keyword"),
    ("K8sPods.list_pods", {}, WITH_CLUSTER | {"ca_certs": {}}, 0, "TypeError: write() argument must be str, not bytes"),
]


def empty_directory(name: str) -> Path:
    assert (PROGRAMS / "rally/complete").exists(), "the clients are missing; to install them: cargo xtask conformance --install"
    shutil.rmtree(WORK / name, ignore_errors=True)
    (WORK / name).mkdir()
    return WORK / name


def client(directory: Path, *command: str | Path, statuses: tuple[int, ...] = (0,)) -> str:
    """Appends the output to a log, which can be followed meanwhile, and returns its last line."""
    variables = {"JEROBOAM_TEST_KEYSTONE": KEYSTONE, "JEROBOAM_TEST_KEYSTONE_PASSWORD": PASSWORD, "PYTHONWARNINGS": "ignore"}
    path = directory / "output.log"
    with path.open("a") as output:
        result = subprocess.run(command, cwd=directory, env=os.environ | variables, stdout=output, stderr=output, timeout=2 * 3600)
    lines = path.read_text().splitlines() or [""]
    assert result.returncode in statuses, "\n".join([f"the end of {path}:", *lines[-40:]])
    return lines[-1]


@contextmanager
def own_projects() -> Iterator[None]:
    """For clients that make and delete projects. The driver's user needs its role there, and the step `leftovers` does not look there."""
    admin.cli("role", "add", "--domain", "default", "--inherited", "--user", "jeroboam", "member")

    def orphans() -> set[str]:
        projects, neutron = {project.id for project in admin.api.identity.projects()}, admin.api.network
        items = [*admin.api.compute.servers(all_projects=True), *neutron.networks(), *neutron.routers(), *neutron.ips()]
        return {f"{type(item).__name__} {item.id}" for item in items if item.project_id not in projects}

    before = orphans()
    yield
    assert not (left := orphans() - before), sorted(left)


@own_projects()
def tempest() -> None:
    """Runs Magnum's tempest plugin.

    The plugin expects exactly one conductor, and DevStack's kubectl. Without that program, it silently skips its check of the pods.
    """
    directory, config, setting = empty_directory("tempest"), MEMBERS / "jeroboam.toml", "api.one_service = true\n"
    if setting not in config.read_text():
        config.write_text(setting + config.read_text())
        members.restart()
    (directory / "opt/stack/bin").mkdir(parents=True)
    (directory / "opt/stack/bin/kubectl").symlink_to(shutil.which("kubectl"))
    with_kubectl = ["unshare", "--mount", "sh", "-ec", 'mount -t overlay -o lowerdir=opt:/opt overlay /opt; exec "$@"', "sh"]
    command = [PROGRAMS / "python/bin/python", SCRIPTS / "run_tempest.py", "check", SCRIPTS / "magnum-passes.txt"]
    log(client(directory, *with_kubectl, *command))
    gathered = Path(shutil.move("/tmp/magnum-nodes", directory))
    assert "kube-apiserver" in (gathered / "kubernetes/kubectl_get_all").read_text()


def horizon() -> None:
    """Runs the checks of Horizon's Magnum panels.

    The script takes the project's subnet `horizon` as a fixed one. Servers that boot there need a router.
    """
    directory, neutron = empty_directory("horizon"), other.api.network
    network = neutron.create_network(name="horizon")
    subnet = neutron.create_subnet(name="horizon", network_id=network.id, ip_version=4, cidr="10.9.0.0/24")
    router = neutron.create_router(name="horizon", external_gateway_info={"network_id": neutron.find_network("public").id})
    neutron.add_interface_to_router(router, subnet=subnet.id)
    log(client(directory, PROGRAMS / "python/bin/python", SCRIPTS / "run_horizon.py"))
    neutron.remove_interface_from_router(router, subnet=subnet.id)
    neutron.delete_router(router)
    neutron.delete_network(network)


def rally_files() -> Json:
    login = {"username": "admin", "password": PASSWORD, "project_name": "admin"}
    login |= {"user_domain_name": "Default", "project_domain_name": "Default"}
    sleeper = pod("sleeper", None)
    template = {"metadata": {"labels": {"app": "replica"}}, "spec": sleeper["spec"]}
    subtasks = [
        {"title": name, "scenario": {name: arguments}, "contexts": contexts, "runner": {"serial": {"times": max(times, 1)}}}
        for name, arguments, contexts, times, _ in WORKLOADS
    ]
    return {
        "cloud.json": {"existing@openstack": {"auth_url": KEYSTONE, "region_name": "here", "admin": login}},
        "pod.json": sleeper,
        "controller.json": sleeper | {"kind": "ReplicationController", "spec": {"replicas": 2, "template": template}},
        "task.json": {"version": 2, "title": "Magnum", "subtasks": subtasks},
    }


@own_projects()
def rally() -> None:
    """Runs Rally's workloads for Magnum.

    Rally's own bugs fail two workloads, for which it exits with 2. So its report is checked.
    """
    directory = empty_directory("rally")
    for name, content in rally_files().items():
        (directory / name).write_text(json.dumps(content))
    (directory / "rally.conf").write_text(f"[database]\nconnection = sqlite:///{directory}/rally.sqlite\n")
    program = ["env", f"HOME={directory}", PROGRAMS / "rally/bin/rally", "--config-file", "rally.conf"]
    program += ["--plugin-paths", SCRIPTS / "rally_context.py"]
    client(directory, *program, "db", "create")
    client(directory, *program, "env", "create", "--name", "test-cloud", "--spec", "cloud.json")
    client(directory, *program, "task", "start", "task.json", statuses=(0, 2))
    client(directory, *program, "task", "report", "--json", "--out", "report.json")
    (task,) = json.loads((directory / "report.json").read_text())["tasks"]
    for (name, _, _, times, bug), subtask in zip(WORKLOADS, task["subtasks"], strict=True):
        (result,) = subtask["workloads"]
        phases = [context[phase] for context in result["contexts_results"] for phase in ("setup", "cleanup")]
        errors = [" ".join(": ".join(found["error"][:2]).split()) for found in [*result["data"], *phases] if found["error"]]
        log(f"{name}: {len(result['data'])} iterations, {result['full_duration']:.0f} s, errors: {errors}")
        assert len(result["data"]) == times, name
        # A context that has failed also fails to clean up.
        assert errors[0].startswith(bug) if bug else not errors, name


STEPS = [tempest, horizon, rally]
