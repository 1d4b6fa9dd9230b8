"""Follows the tutorial on the strict or the older test cloud, and then tests credentials, passwords and the trial of a whole cluster.

usage: cargo xtask test-other-cloud strict|older [STEP…]

The hosts and the operator's machine are those of first_cluster.py.
"""

import json
import os
import secrets
import shutil
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from pathlib import Path

import usage

if __name__ == "__main__":
    usage.exit_on_help(__file__)

import urllib3

import addons
import first_cluster
import hand_built
from cloud import HAND_BUILT, OPERATION_TIMEOUT_S, Cluster, Json, Tenant, eventually, is_ready, log, machines, run, run_steps
from first_cluster import HOME, IMAGE, changes, on_host, play, shell
from strict_cloud import (
    LIFETIME_DAYS,
    add_cloud,
    change_user,
    cloud_token,
    credential_token,
    federated_credential,
    find,
    keystone,
    new_password,
    password_login,
    plain_user,
    strictness,
    token_of,
)
from workloads import pod, start

STRICT, OLDER = (os.environ[f"TEST_CLOUD_{name}"] == "1" for name in ("STRICT", "OLDER"))
HOSTS = first_cluster.HOSTS[:3]
SITE = HOME / "site"
AUTHORITY = str(SITE / "api-ca.pem")
WITHOUT_ADD_ONS = {"labels": {"cloud_provider_enabled": "false", "cinder_csi_enabled": "false"}, "merge_labels": True}


def web() -> Cluster:
    """The tutorial's cluster."""
    return Cluster(Tenant("tenant"), "web")


def request(token: str, method: str, path: str, body: Json | None = None, host: str = HOSTS[0]) -> urllib3.BaseHTTPResponse:
    """One request to one member, on a new connection and without retries."""
    headers = {"X-Auth-Token": token, "OpenStack-API-Version": "container-infra latest"}
    with urllib3.HTTPSConnectionPool(host, 9511, ca_certs=AUTHORITY, assert_hostname=HOSTS[0], retries=False, timeout=60) as member:
        return member.request(method, f"/v1{path}", json=body, headers=headers)


def expect(response: urllib3.BaseHTTPResponse, *statuses: int) -> str:
    assert response.status in statuses, f"{response.status}, not {statuses}: {response.data.decode()}"
    return response.data.decode()


def trustees() -> set[str]:
    users = keystone("GET", f"/users?domain_id={find('domain', 'jeroboam')}")["users"]
    return {user["name"] for user in users} - {"trustee_admin"}


def restart_members() -> None:
    for address in HOSTS:
        on_host(address, "systemctl restart jeroboam")
        eventually("a healthy group", lambda: len(first_cluster.voters()) == 3)


def hosts() -> None:
    """Leaves the cloud without a trace of Jeroboam, and with three hosts and mirrors of the add-ons' charts and images."""
    assert (HAND_BUILT / "programs/cinder-csi-plugin").exists(), "start the cloud with TEST_CLOUD_PROGRAMS"
    first_cluster.remove_traces()
    first_cluster.hosts(HOSTS)
    hand_built.start_registry()
    files = Path(os.environ["TEST_CLOUD_FILES"])
    (HOME / "catalog.yaml").write_text("addons:\n" + addons.publish(files))
    run("helm", "repo", "index", str(files))


def add_mirrors() -> None:
    config = SITE / "etc/jeroboam.toml"
    if config.exists() and not (SITE / "etc/catalog.yaml").exists():
        shutil.copy(HOME / "catalog.yaml", SITE / "etc")
        section = "[drivers.openstack]\n"
        settings = f'addon_catalog = "/etc/jeroboam/catalog.yaml"\n{hand_built.MIRRORS}'
        config.write_text(config.read_text().replace(section, section + settings))


def serve_from_volume(name: str) -> None:
    """A pod writes to a new claim, and a new Service of type LoadBalancer responds with that file."""
    cluster = web()
    api = cluster.tenant.api
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    service = {"type": "LoadBalancer", "selector": {"app": name}, "ports": [{"port": 80, "targetPort": 8080}]}
    kinds = {"PersistentVolumeClaim": claim, "Service": service}
    cluster.apply(*({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec} for kind, spec in kinds.items()))
    start(cluster, pod(name, None, f"echo {name} >/data/index.html; sync; exec httpd -f -p 8080 -h /data", volume_claim=name))
    (volume,) = api.block_storage.volumes(name=cluster.get("pvc", name)["spec"]["volumeName"])
    assert volume.status == "in-use", volume
    (ingress,) = eventually("the load balancer", lambda: cluster.get("service", name)["status"]["loadBalancer"].get("ingress"))
    page = eventually("a response", lambda: run("curl", "-sSf", "--max-time", "5", f"http://{ingress['ip']}/"))
    assert page == name, page


def tutorial() -> None:
    """The operator's five commands. The administrator of the trustees has the least role that the release allows."""
    first_cluster.follow_operator(add_mirrors)
    assignments = keystone("GET", f"/role_assignments?include_names&user.id={find('user', 'trustee_admin')}")["role_assignments"]
    roles = {found["role"]["name"] for found in assignments}
    assert "admin" in roles if OLDER else roles == {"manager"}, roles


def tenant() -> None:
    """The tenant's three commands. On the strict cloud, that is the federated user with an unrestricted application credential."""
    add_cloud("tenant", federated_credential(unrestricted=True) if STRICT else None, cacert=AUTHORITY)
    first_cluster.follow_tenant("tenant")
    web().configure()


def add_ons() -> None:
    """A pod writes to a volume claim, and a Service's load balancer responds with that file."""
    serve_from_volume(f"first-{secrets.token_hex(2)}")


def restricted_credentials() -> None:
    """A restricted credential gets no trust, and one with access rules makes only their requests."""
    owner, before = web().tenant, trustees()
    token = credential_token(federated_credential())
    body = {"name": "plain", "cluster_template_id": IMAGE}
    log(expect(request(token, "POST", "/clusters", body), 403))
    expect(request(token, "POST", "/clusters", body | WITHOUT_ADD_ONS), 202)
    plain = Cluster(owner, "plain")
    plain.wait("CREATE_COMPLETE")
    assert trustees() == before
    expect(request(token, "DELETE", "/clusters/plain"), 204)
    eventually("the deletion", lambda: not plain.exists(), OPERATION_TIMEOUT_S)

    allowed = [("GET", "/v1/clusters"), ("POST", "/v1/clustertemplates")]
    rules = [{"service": "container-infra", "method": method, "path": path} for method, path in allowed]
    token = credential_token(federated_credential(access_rules=rules))
    assert '"web"' in expect(request(token, "GET", "/clusters"), 200)
    template = {"name": "own", "coe": "kubernetes", "image_id": IMAGE, "external_network_id": "public", "flavor_id": "node"}
    expect(request(token, "POST", "/clustertemplates", template), 201)
    for method, path in [("GET", "/clustertemplates"), ("GET", "/clusters/web"), ("DELETE", "/clustertemplates/own")]:
        expect(request(token, method, path), 401, 403)
    expect(request(token, "POST", "/clusters", body | WITHOUT_ADD_ONS), 401, 403)
    owner.magnum("DELETE", "/clustertemplates/own")


def password_lifetime() -> None:
    """The members and the add-ons log in after the days that end a plain user's password and account."""
    expiring, idle = plain_user(ignore_user_inactivity=True), plain_user(ignore_password_expiry=True)
    machines("pass-days", str(LIFETIME_DAYS + 1))
    assert "expired" in password_login(*expiring).text
    assert password_login(*idle).status_code == 401 and not keystone("GET", f"/users/{idle[0]}")["user"]["enabled"]

    restart_members()
    for address in HOSTS:
        expect(request(cloud_token("tenant"), "GET", "/clusters/web", host=address), 200)
    cluster = web()

    def pods() -> dict[str, Json]:
        found = {item["metadata"]["name"]: item for item in cluster.get("pods", "-n", "kube-system")["items"]}
        return {name: item for name, item in found.items() if "cloud-controller" in name or "cinder-csi" in name}

    # The cloud controller, the CSI controller, and a CSI plugin on each of two nodes.
    old = pods()
    assert len(old) == 4, list(old)
    cluster.kubectl("delete", "pod", "-n", "kube-system", *old)
    eventually("the add-ons", lambda: sum(is_ready(item) for name, item in pods().items() if name not in old) == len(old))
    serve_from_volume(f"later-{secrets.token_hex(2)}")
    cluster.wait_healthy()


@contextmanager
def load(*tolerated: int) -> Iterator[None]:
    """A client for each member reads the cluster, each time with a new token, which the member must show to Keystone."""
    stop, outcomes = threading.Event(), []

    def client(address: str) -> None:
        while not stop.wait(0.5):
            try:
                response = request(cloud_token("tenant"), "GET", "/clusters/web", host=address)
                outcomes.append((response.status, f"{time.strftime('%H:%M:%S')} {address} {response.data[:300]}"))
            except Exception as error:
                outcomes.append((0, f"{time.strftime('%H:%M:%S')} {address} {error}"))

    with ThreadPoolExecutor(len(HOSTS)) as pool:
        pool.map(client, HOSTS)
        try:
            yield
        finally:
            stop.set()
    statuses = Counter(status for status, _ in outcomes)
    log(f"responses: {dict(statuses)}")
    failures = [outcome for outcome in outcomes if outcome[0] not in (200, *tolerated)]
    assert statuses[200] >= 30 and not failures, failures[:10]


def password_change() -> None:
    """The service user's password changes under load and during a resize: by the manual's procedure, and then in the wrong order."""
    user, cluster = find("user", "jeroboam"), web()
    (package,) = HOME.glob("jeroboam_*.deb")

    def processes() -> list[str]:
        return [on_host(address, "systemctl show jeroboam -p InvocationID -p ActiveState") for address in HOSTS]

    def keep_resizing() -> None:
        shown = cluster.show()
        if shown["status"] != "UPDATE_IN_PROGRESS":
            assert shown["status"].endswith("_COMPLETE"), shown
            cluster.tenant.magnum("POST", "/clusters/web/actions/resize", {"node_count": shown["node_count"] % 2 + 1})

    def distribute(password: str) -> None:
        (SITE / "etc/service.password").write_text(password)
        assert changes(play("site", package.name)) > 0

    def all_serve() -> bool:
        return all(expect(request(cloud_token("tenant"), "GET", "/clusters/web", host=address), 200) for address in HOSTS)

    def assert_unharmed(password: str) -> None:
        cluster.wait("UPDATE_COMPLETE")
        # A lock lasts longer than this step.
        token_of(password_login(user, password))
        assert processes() == before

    before = processes()
    change_user(user, options={"ignore_lockout_failure_attempts": False})
    try:
        password = new_password()
        with load():
            keep_resizing()
            distribute(password)
            keep_resizing()
            change_user(user, password=password)
            assert cluster.show()["status"] == "UPDATE_IN_PROGRESS"
            time.sleep(20)
            assert_unharmed(password)

        password = new_password()
        with load(503):
            keep_resizing()
            change_user(user, password=password)
            time.sleep(10)
            distribute(password)
            began = time.monotonic()
            eventually("the members' recovery", all_serve)
            log(f"all members serve {time.monotonic() - began:.0f} s after the role's end")
            time.sleep(20)
            assert_unharmed(password)
    finally:
        change_user(user, options={"ignore_lockout_failure_attempts": True})


def run_trial(project: str, status: int) -> list[Json]:
    return json.loads(shell(f"ssh {HOSTS[0]} sudo jeroboam doctor --trial --trial-project {project} --json 2>/dev/null", status=status))


def trial() -> None:
    """The trial creates a cluster with a trustee in the tenant's project, and leaves nothing."""
    owner = web().tenant

    def inventory() -> set[str]:
        clusters = {f"cluster {found['uuid']}" for found in owner.magnum("GET", "/clusters")["clusters"]}
        trusts = {f"trust {found['id']}" for found in keystone("GET", "/OS-TRUST/trusts")["trusts"]}
        return clusters | trusts | {f"trustee {name}" for name in trustees()} | owner.resources()

    before, seen = inventory(), set()
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(run_trial, owner.api.current_project_id, 0)
        while wait([running], timeout=15).not_done:
            seen |= inventory() - before
    findings = running.result()
    log(str([finding["found"] for finding in findings if finding["about"] == "trial"]))
    assert not [finding for finding in findings if "password of" in finding["found"]], findings
    assert {item.rpartition(" ")[0] for item in seen} >= {"server", "trust", "trustee"}, seen
    assert inventory() == before, inventory() ^ before


def late_domain() -> None:
    """The trial, the API and the setup each name the role that the service user lacks in a new domain."""
    name = f"late-{secrets.token_hex(2)}"
    domain = keystone("POST", "/domains", {"domain": {"name": name}})["domain"]["id"]
    try:
        project = keystone("POST", "/projects", {"project": {"name": name, "domain_id": domain}})["project"]["id"]
        user, password = plain_user(domain)
        for role in ("Member", "load-balancer_member"):
            keystone("PUT", f"/projects/{project}/users/{user}/roles/{find('role', role)}")
        failures = [finding for finding in run_trial(project, 1) if finding["verdict"] == "mend"]
        assert any("lacks the role member" in found["found"].lower() and "openstack role add" in found["cure"] for found in failures), (
            failures
        )
        token = token_of(password_login(user, password, project))
        refusal = expect(request(token, "POST", "/clusters", {"name": "late", "cluster_template_id": IMAGE}), 403)
        assert "openstack role add" in refusal, refusal
        notes = json.loads(shell("jeroboam setup --json 2>/dev/null"))["notes"]
        assert any(name in note and "--domain" in note for note in notes), notes
    finally:
        keystone("PATCH", f"/domains/{domain}", {"domain": {"enabled": False}})
        keystone("DELETE", f"/domains/{domain}")


def new_binary() -> None:
    """Only when named: the members restart with another build.

    Gives the hosts and the operator's machine another build without a new package, and restarts the members.
    """
    run("strip", "--strip-debug", "-o", str(HOME / "new-binary"), os.environ["JEROBOAM_BINARY"])
    shell("install new-binary /usr/bin/jeroboam")
    for address in HOSTS:
        with (HOME / "new-binary").open("rb") as file:
            copy = "cd /usr/bin && cat >jeroboam.new && chmod 755 jeroboam.new && mv jeroboam.new jeroboam"
            subprocess.run([HOME / "bin/ssh", address, copy], stdin=file, check=True, timeout=300)
    restart_members()


STEPS = [
    strictness,
    hosts,
    tutorial,
    tenant,
    add_ons,
    restricted_credentials,
    password_lifetime,
    password_change,
    trial,
    late_domain,
    new_binary,
]
STRICT_ONLY = {strictness, restricted_credentials, password_lifetime, password_change, late_domain}


if __name__ == "__main__":
    kind, *names = sys.argv[1:]
    if not {"strict": STRICT, "older": OLDER}[kind]:
        raise SystemExit(f"the running test cloud was started without TEST_CLOUD_{kind.upper()}=1")
    steps = [step for step in STEPS if STRICT or step not in STRICT_ONLY]
    run_steps(steps if names else [step for step in steps if step is not new_binary], names)
