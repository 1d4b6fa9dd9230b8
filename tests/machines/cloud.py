"""A tenant's view of the test cloud. Changes go through the unmodified `openstack` client and kubectl; polls use the REST APIs."""

import json
import os
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import openstack

Json = dict[str, Any]

ROOT = Path(__file__).resolve().parents[2]
MEMBERS = Path(os.environ["TEST_CLOUD_MEMBERS"])
WORK = Path(os.environ["TEST_CLOUD_HOME"]) / "run" / "campaign"
HAND_BUILT = Path(os.environ["TEST_CLOUD_HOME"]) / "hand-built"
OUTSIDE = os.environ["TEST_CLOUD_FILES_URL"].removeprefix("http://").partition(":")[0]
OPERATION_TIMEOUT_S = 2400
DRIVER = os.environ.get("TEST_CLOUD_DRIVER", "heat")
HEAT = {"heat": True, "openstack": False}[DRIVER]
# Times are measured without kills.
KILLS = os.environ.get("TEST_CLOUD_KILLS") != "0"


def run(*command: str, stdin: str | None = None, cwd: Path | None = None, timeout_s: float = 600) -> str:
    result = subprocess.run(command, input=stdin, cwd=cwd, capture_output=True, text=True, timeout=timeout_s)
    assert result.returncode == 0, f"{' '.join(command)}: {result.stdout}{result.stderr}"
    return result.stdout.strip()


def machines(*arguments: str, stdin: str | None = None) -> str:
    return run(os.environ["XTASK"], "machines", *arguments, stdin=stdin)


def log(message: str) -> None:
    print(f"  {time.strftime('%H:%M:%S')} {message}", flush=True)


def eventually[T](what: str, check: Callable[[], T | None], timeout_s: float = 300) -> T:
    """Polls until `check` returns a true value. A failed assertion, and so a failed command, counts as not yet."""
    deadline, last = time.monotonic() + timeout_s, ""
    while time.monotonic() < deadline:
        try:
            if result := check():
                return result
        except AssertionError as error:
            last = f": {error}"
        time.sleep(3)
    raise AssertionError(f"timed out waiting for {what}{last}")


def run_step(name: str, step: Callable[[], None]) -> None:
    print(name, flush=True)
    began = time.monotonic()
    step()
    print(f"{name}: ok, {time.monotonic() - began:.0f} s", flush=True)


def run_steps(steps: list[Callable[[], None]], names: list[str]) -> None:
    """Runs the named steps, or else all."""
    known = {step.__name__: step for step in steps}
    if unknown := [name for name in names if name not in known]:
        raise SystemExit(f"unknown steps: {' '.join(unknown)}; the steps are: {' '.join(known)}")
    for name in names or known:
        run_step(name, known[name])


def configure_members(with_openstack: bool, catalog: Path | None = None, settings: str = "") -> None:
    """Restarts the members. The driver `openstack` gets the account of `heat`, and so becomes the default for Kubernetes.

    `settings` are further lines of its section.
    """
    path = MEMBERS / "jeroboam.toml"
    config = path.read_text().partition("[drivers.openstack]\n")[0]
    if catalog and "addon_catalog" not in config:
        config = config.replace("[drivers.heat]\n", f'[drivers.heat]\naddon_catalog = "{catalog}"\n')
    if with_openstack:
        account = config.partition("[drivers.heat]\n")[2].replace("tenant_projects = true\n", "")
        certificate = MEMBERS / "api.crt"
        config += f'[drivers.openstack]\n{account}api_url = "https://{OUTSIDE}:9512"\nnode_ca_file = "{certificate}"\n{settings}'
        config += f'[autoscaler]\nadvertise = "{OUTSIDE}:9514"\ntls_certificate = "{certificate}"\ntls_key = "{certificate}.key"\n'
    path.write_text(config)
    WORK.mkdir(parents=True, exist_ok=True)
    (WORK / "jeroboam").write_bytes((MEMBERS / "jeroboam").read_bytes())
    (WORK / "jeroboam").chmod(0o755)
    machines("members", str(WORK / "jeroboam"))


class Tenant:
    def __init__(self, name: str, endpoint: str | None = None, username: str | None = None) -> None:
        """With `endpoint`, `magnum` calls that URL instead of the catalog's. With `username`, it acts as that user of the project."""
        self.name, self.endpoint, self.username = name, endpoint, username
        self.api = openstack.connect(cloud=name, auth={"username": username} if username else {})

    def cli(self, *arguments: str) -> str:
        user = ["--os-username", self.username] if self.username else []
        return run("openstack", "--os-cloud", self.name, *user, *arguments)

    def magnum(self, method: str, path: str, body: object = None, dry_run: bool = False) -> Any:
        """A read is repeated, because a member may just have been killed."""
        url = (self.endpoint or self.api.session.get_endpoint(service_type="container-infra", interface="public")) + path
        retries = 8 if method == "GET" else 0
        headers = {"OpenStack-API-Version": "container-infra latest"} | ({"Jeroboam-Dry-Run": "true"} if dry_run else {})
        response = self.api.session.request(
            url, method, json=body, headers=headers, connect_retries=retries, status_code_retries=retries, retriable_status_codes=[502, 503]
        )
        return response.json() if response.content else None

    def template(self, name: str, image: str, *options: str, coe: str = "kubernetes") -> str:
        """Creates a cluster template unless it exists."""
        if not any(found["name"] == name for found in self.magnum("GET", "/clustertemplates")["clustertemplates"]):
            common = ["--coe", coe, "--image", image, "--external-network", "public", "--flavor", "node", "--master-flavor", "node"]
            self.cli("coe", "cluster", "template", "create", name, *common, *options)
        return name

    def resources(self) -> set[str]:
        """Everything in the project that a cluster could leave behind."""
        api, own = self.api, {"project_id": self.api.current_project_id}
        lists = {
            "server": api.compute.servers(),
            "server group": api.compute.server_groups(),
            "volume": api.block_storage.volumes(),
            "stack": api.orchestration.stacks() if HEAT else [],
            "load balancer": api.load_balancer.load_balancers(),
            "network": api.network.networks(**own),
            "router": api.network.routers(**own),
            "port": api.network.ports(**own),
            "floating IP": api.network.ips(**own),
            "security group": (group for group in api.network.security_groups(**own) if group.name != "default"),
        }
        return {f"{kind} {item.id}" for kind, items in lists.items() for item in items}


class Cluster:
    def __init__(self, tenant: Tenant, name: str) -> None:
        self.tenant, self.name = tenant, name
        self.directory = WORK / name

    def show(self) -> Json:
        return self.tenant.magnum("GET", f"/clusters/{self.name}")

    def ledger(self) -> Json:
        return self.tenant.magnum("GET", f"/clusters/{self.name}/resources")

    def exists(self) -> bool:
        return any(found["name"] == self.name for found in self.tenant.magnum("GET", "/clusters")["clusters"])

    def wait(self, status: str, kill_owner_after_s: float | None = None) -> Json:
        """Waits for the end of the current operation, which must be `status`."""
        start = time.monotonic()
        while (shown := self.show())["status"].endswith("_IN_PROGRESS"):
            waited = time.monotonic() - start
            assert waited < OPERATION_TIMEOUT_S, f"{self.name} is still {shown['status']}"
            if kill_owner_after_s is not None and waited >= kill_owner_after_s and self.kill_owner(shown["uuid"]):
                kill_owner_after_s = None
            time.sleep(2)
        assert shown["status"] == status, f"{self.name} is {shown['status']}, not {status}: {shown['status_reason']}"
        log(f"{self.name}: {status} after {time.monotonic() - start:.0f} s")
        return shown

    def change(self, *command: str, status: str = "UPDATE_COMPLETE") -> Json:
        """Runs `openstack coe COMMAND…`, and kills the cluster's owner during the operation."""
        self.tenant.cli("coe", *command)
        return self.wait(status, kill_owner_after_s=6)

    def create(self, template: str, *options: str) -> Json:
        return self.change("cluster", "create", self.name, "--cluster-template", template, *options, status="CREATE_COMPLETE")

    def delete(self) -> None:
        uuid = self.show()["uuid"]
        self.tenant.cli("coe", "cluster", "delete", self.name)
        self.kill_owner(uuid)
        eventually(f"the deletion of {self.name}", lambda: not self.exists(), OPERATION_TIMEOUT_S)

    def kill_owner(self, uuid: str) -> bool:
        """Kills the owner with SIGKILL, and restarts it once its lease has expired."""
        if not KILLS:
            return True
        rows = Tenant("admin").magnum("GET", "/jeroboam/ownership")["ownership"]
        owner = next((row["member"] for row in rows if row["cluster"] == uuid), None)
        if owner:
            # Restored members count from 1001.
            os.kill(int((MEMBERS / f"member-{owner % 1000}.pid").read_text()), signal.SIGKILL)
            log(f"{self.name}: killed its owner, member {owner}")
            time.sleep(8)
            machines("members")
        return bool(owner)

    def configure(self) -> None:
        self.directory.mkdir(parents=True, exist_ok=True)
        self.tenant.cli("coe", "cluster", "config", self.name, "--dir", str(self.directory), "--force")

    def kubectl(self, *arguments: str, stdin: str | None = None) -> str:
        return run("kubectl", "--kubeconfig", str(self.directory / "config"), "--request-timeout", "30s", *arguments, stdin=stdin)

    def get(self, *arguments: str) -> Json:
        return json.loads(self.kubectl("get", *arguments, "-o", "json"))

    def apply(self, *objects: Json) -> None:
        self.kubectl("apply", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    def nodes(self, prefix: str = "") -> dict[str, Json]:
        """The Nodes by name, all of which must be ready and schedulable."""
        nodes = {node["metadata"]["name"]: node for node in self.get("nodes")["items"]}
        for name, node in nodes.items():
            assert is_ready(node) and not node["spec"].get("unschedulable"), f"{name} is not ready, or is cordoned"
        return {name: node for name, node in nodes.items() if name.startswith(prefix)}

    def servers(self, prefix: str = "") -> dict[str, str]:
        """The server IDs by node name, from the Nodes' provider IDs."""
        return {name: node["spec"]["providerID"].removeprefix("openstack:///") for name, node in self.nodes(prefix).items()}

    def wait_healthy(self, timeout_s: float = 300) -> Json:
        def healthy() -> Json:
            shown = self.show()
            assert shown["health_status"] == "HEALTHY", shown["health_status_reason"]
            return shown["health_status_reason"]

        return eventually(f"{self.name} to be healthy", healthy, timeout_s)


class PrivateCluster(Cluster):
    """Only its own servers have a route to it, so kubectl runs on a master."""

    # The server that runs kubectl. It is looked up again after an operation or a failure.
    master: str | None = None

    def wait(self, status: str, kill_owner_after_s: float | None = None) -> Json:
        try:
            return super().wait(status, kill_owner_after_s)
        finally:
            self.master = None

    def kubectl(self, *arguments: str, stdin: str | None = None) -> str:
        options = ["--kubeconfig", "/etc/kubernetes/admin.conf", "--request-timeout", "30s"]
        master, self.master = self.master, None
        master = master or next(self.tenant.api.compute.servers(details=False, name=f"jeroboam-{self.show()['uuid']}-master-")).id
        output = machines("exec", master, "kubectl", *options, *arguments, stdin=stdin)
        self.master = master
        return output


def etcd_members(cluster: Cluster) -> dict[str, int]:
    pki = "/etc/kubernetes/pki/etcd"
    command = ["etcdctl", f"--cacert={pki}/ca.crt", f"--cert={pki}/peer.crt", f"--key={pki}/peer.key", "member", "list", "-w", "json"]
    members = json.loads(cluster.kubectl("-n", "kube-system", "exec", "etcd-master-000000", "--", *command))["members"]
    assert not any(member.get("isLearner") for member in members), members
    return {member["name"]: member["ID"] for member in members}


def is_ready(item: Json) -> bool:
    return any(found["type"] == "Ready" and found["status"] == "True" for found in item["status"].get("conditions", []))
