"""A cluster's later life with the driver `openstack`: changes with their plans, a restore, logins, and a private cluster."""

import json
import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager

import services
from cloud import MEMBERS, Cluster, Json, PrivateCluster, Tenant, etcd_members, eventually, log
from workloads import Availability, PrivateAvailability, deploy_web, wait_for_web

demo, admin = Tenant("demo"), Tenant("admin")
lasting, private, small = Cluster(demo, "lasting"), PrivateCluster(demo, "private"), Cluster(demo, "small")


def nodes(cluster: Cluster) -> dict[str, str]:
    """The server IDs by node name, as Nova lists them."""
    prefix = f"jeroboam-{cluster.show()['uuid']}-"
    found = [(server.name.removeprefix(prefix).rpartition("-"), server.id) for server in demo.api.compute.servers(name=prefix)]
    return {f"{group}-{int(index):06}": server for (group, _, index), server in found}


@contextmanager
def as_planned(cluster: Cluster, method: str, path: str, body: object) -> Iterator[Json]:
    """Makes a dry run of the request that the block sends, and compares its plan with Nova's servers afterwards."""
    before, plan = nodes(cluster), demo.magnum(method, f"/clusters/{cluster.name}{path}", body, dry_run=True)["plan"]
    log(f"plan: {[(server['action'], server['old_name'], server['new_name']) for server in plan['servers']]}, {plan['quota']}")
    yield plan
    after = nodes(cluster)
    gone = {server["old_name"]: server["old_id"] for server in plan["servers"] if server["old_name"] in before}
    assert gone == {name: server for name, server in before.items() if after.get(name) != server}, (before, after)
    new = {server["new_name"] for server in plan["servers"]} - {None}
    assert new == {name for name, server in after.items() if before.get(name) != server}, (before, after)


def snapshots(cluster: Cluster, trigger: str) -> list[Json]:
    found = demo.magnum("GET", f"/clusters/{cluster.name}/snapshots")["snapshots"]
    return [snapshot for snapshot in found if snapshot["trigger"] == trigger]


def take_snapshot(cluster: Cluster) -> str:
    uuid = demo.magnum("POST", f"/clusters/{cluster.name}/snapshots")["uuid"]
    cluster.kill_owner(cluster.show()["uuid"])
    path = f"/clusters/{cluster.name}/snapshots/{uuid}"
    shown = eventually("the snapshot", lambda: found if (found := demo.magnum("GET", path))["status"] != "CREATING" else None)
    assert shown["status"] == "READY", shown
    return str(uuid)


def create_lasting() -> None:
    """Creates a cluster with a load balancer, OIDC logins and a schedule for snapshots."""
    services.start_provider()
    if not admin.api.compute.find_flavor("node-large"):
        admin.api.compute.create_flavor(name="node-large", ram=3072, vcpus=3, disk=10)
    labels = f"oidc_issuer_url={services.ISSUER},oidc_client_id={services.CLIENT},oidc_username_claim=email,audit_log_enabled=true"
    labels += ",etcd_snapshot_interval=90,etcd_snapshot_retention=2"
    lasting.create(demo.template("lasting", "kubernetes", "--master-lb-enabled", "--labels", labels), "--node-count", "2")
    lasting.configure()
    deploy_web(lasting)


def new_flavor() -> None:
    """A new flavor replaces the workers exactly as the plan says, while a Service responds."""
    patch = [{"op": "replace", "path": "/flavor_id", "value": "node-large"}]
    with Availability(lasting), as_planned(lasting, "PATCH", "", patch) as plan:
        assert lasting.change("cluster", "update", "lasting", "replace", "flavor_id=node-large")["flavor_id"] == "node-large"
    assert (len(plan["servers"]), plan["quota"]["instances"], plan["quota"]["cores"]) == (2, 1, 4), plan
    assert {demo.api.compute.get_server(server).flavor.original_name for server in lasting.servers("minion").values()} == {"node-large"}


def new_node_label() -> None:
    """A node label reaches the workers, and no server is replaced."""
    patch = [{"op": "add", "path": "/node_labels/tier", "value": "web"}]
    with Availability(lasting), as_planned(lasting, "PATCH", "/nodegroups/default-worker", patch) as plan:
        lasting.change("nodegroup", "update", "lasting", "default-worker", "add", "node_labels/tier=web")
    assert not plan["servers"]
    assert [node["metadata"]["labels"].get("tier") for node in lasting.nodes().values()] == [None, "web", "web"]


def change_add_ons() -> None:
    """An add-on comes, changes and goes, and no node is replaced."""

    def response() -> str:
        return str(lasting.get("-n", "hello", "deployment", "hello")["spec"]["template"]["spec"]["containers"][0]["env"][0]["value"])

    before = nodes(lasting)
    lasting.change("cluster", "update", "lasting", "add", "labels/hello_enabled=true", "labels/hello_greeting=hi")
    eventually("the add-on", lambda: lasting.wait_healthy().get("addon.hello") == "ok" and response().startswith("hi "))
    lasting.change("cluster", "update", "lasting", "replace", "labels/hello_greeting=bye")
    eventually("the add-on's new value", lambda: response().startswith("bye "))
    lasting.change("cluster", "update", "lasting", "remove", "labels/hello_enabled")
    eventually("the add-on to go", lambda: "addon.hello" not in lasting.show()["health_status_reason"])
    assert not lasting.get("-n", "hello", "deployments")["items"] and nodes(lasting) == before


def resize_masters(count: int) -> None:
    earlier = {snapshot["uuid"] for snapshot in snapshots(lasting, "master_change")}
    with Availability(lasting), as_planned(lasting, "POST", "/actions/resize", {"nodegroup": "default-master", "node_count": count}):
        assert lasting.change("cluster", "resize", "lasting", str(count), "--nodegroup", "default-master")["master_count"] == count
    assert len(eventually("the nodes", lambda: lasting.nodes("master"))) == len(eventually("etcd", lambda: etcd_members(lasting))) == count
    assert [snapshot["status"] for snapshot in snapshots(lasting, "master_change") if snapshot["uuid"] not in earlier] == ["READY"]


def three_masters() -> None:
    """One master becomes three after a snapshot, as the plan says and while a Service responds."""
    resize_masters(3)


def broken_change() -> None:
    """An option that stops the API server costs one master, and undoing the change replaces only that one."""
    before, labels = nodes(lasting), lasting.show()["labels"]
    with Availability(lasting):
        update = ["cluster", "update", "lasting", "add", "labels/kubeapi_options=--no-such-flag=1"]
        assert lasting.change(*update, status="UPDATE_FAILED")["labels"] == labels
        assert len(before.items() - nodes(lasting).items()) == 1
        with as_planned(lasting, "PATCH", "", undo := [{"op": "replace", "path": "/labels", "value": labels}]) as plan:
            demo.magnum("PATCH", "/clusters/lasting", undo)
            lasting.wait("UPDATE_COMPLETE", kill_owner_after_s=6)
    assert len(plan["servers"]) == 1 and len(eventually("etcd", lambda: etcd_members(lasting))) == 3
    lasting.wait_healthy()


def restore() -> None:
    """All masters are deleted, and restored from a snapshot that does not know the newest worker."""
    deployment, address = lasting.get("deployment", "web")["metadata"]["uid"], lasting.show()["api_address"]
    snapshot = take_snapshot(lasting)
    assert any(snapshot in name for name in services.stored_objects(lasting.show()["uuid"]))
    lasting.kubectl("create", "configmap", "later")
    lasting.change("cluster", "resize", "lasting", "3")
    with Availability(lasting), as_planned(lasting, "POST", "/actions/restore", {"snapshot": snapshot}) as plan:
        for server in lasting.servers("master").values():
            demo.api.compute.delete_server(server)
        eventually("the masters to be gone", lambda: not any(name.startswith("master") for name in nodes(lasting)))
        demo.magnum("POST", "/clusters/lasting/actions/restore", {"snapshot": snapshot})
        assert lasting.wait("UPDATE_COMPLETE", kill_owner_after_s=20)["api_address"] == address
    assert len(plan["servers"]) == 4 and eventually("the nodes", lasting.servers) == nodes(lasting) and len(etcd_members(lasting)) == 3
    assert lasting.get("deployment", "web")["metadata"]["uid"] == deployment
    assert not lasting.kubectl("get", "configmap", "later", "--ignore-not-found")
    wait_for_web(lasting)
    lasting.change("cluster", "resize", "lasting", "2")
    lasting.wait_healthy()


def one_master() -> None:
    """Three masters become one after a snapshot, as the plan says and while a Service responds."""
    resize_masters(1)


def kubectl_as(kubeconfig: Json, variables: dict[str, str], *arguments: str) -> subprocess.CompletedProcess[str]:
    file = lasting.directory / "login.json"
    file.write_text(json.dumps(kubeconfig))
    variables |= {"HOME": str(lasting.directory), "PATH": f"{MEMBERS}:{os.environ['PATH']}"}
    command = ["kubectl", "--kubeconfig", str(file), "--request-timeout", "30s", *arguments]
    return subprocess.run(command, env=variables, capture_output=True, text=True, timeout=120)


@Availability(lasting)
def oidc_login() -> None:
    """A user logs in through the OIDC provider Glewlwyd, and has only the rights of a role binding."""
    kubeconfig = demo.magnum("GET", "/clusters/lasting/kubeconfig?role=viewer")
    kubeconfig["users"][0]["user"] = {"token": services.id_token()}
    assert f"{services.USER}@example.org" in kubectl_as(kubeconfig, {}, "auth", "whoami").stdout
    assert "Forbidden" in kubectl_as(kubeconfig, {}, "get", "pods").stderr
    lasting.kubectl("create", "rolebinding", "engineer", "--clusterrole=view", f"--user={services.USER}@example.org")
    eventually("the user's rights", lambda: "web-" in kubectl_as(kubeconfig, {}, "get", "pods").stdout)


@Availability(lasting)
def short_lived_logins() -> None:
    """A colleague logs in through the exec plugin, first as a reader and then as a member, and leaves the project."""
    identity, project, lifetime_s = admin.api.identity, demo.api.current_project_id, 30
    user = identity.create_user(name=f"colleague-{time.time():.0f}", password="colleague", domain_id="default")
    login = {"OS_AUTH_URL": demo.api.session.auth.auth_url, "OS_USER_ID": user.id, "OS_PASSWORD": "colleague", "OS_PROJECT_ID": project}

    def kubectl(role: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        kubeconfig = demo.magnum("GET", f"/clusters/lasting/kubeconfig?role={role}")
        kubeconfig["users"][0]["user"]["exec"]["args"] += ["--lifetime", str(lifetime_s)]
        return kubectl_as(kubeconfig, login, *arguments)

    reader, member = identity.find_role("reader"), identity.find_role("member")
    identity.assign_project_role_to_user(project, user, reader)
    shown = kubectl("viewer", "get", "nodes,pods")
    assert "master-000000" in shown.stdout and "web-" in shown.stdout, shown
    for arguments in (["delete", "deployment", "web"], ["get", "secrets", "-A"]):
        assert f'User "keystone:{user.id}" cannot' in kubectl("viewer", *arguments).stderr
    assert "credential:admin" in kubectl("admin", "get", "pods").stderr
    identity.assign_project_role_to_user(project, user, member)
    assert kubectl("admin", "create", "configmap", user.name).returncode == 0
    events = demo.magnum("GET", "/clusters/lasting/events?limit=1000")["events"]
    assert any(user.id in (text := json.dumps(event)) and f"admin for {lifetime_s} s" in text for event in events)

    held = [json.loads(file.read_text())["status"] for file in (lasting.directory / ".kube/cache/jeroboam").iterdir()]
    for role in (reader, member):
        identity.unassign_project_role_from_user(project, user, role)
    time.sleep(lifetime_s)
    assert all(kubectl(role, "get", "pods").returncode != 0 for role in ("viewer", "admin"))
    # The API server refuses a copy of an expired certificate too.
    for status in held:
        (lasting.directory / "held.pem").write_text(status["clientCertificateData"] + status["clientKeyData"])
        kubeconfig = demo.magnum("GET", "/clusters/lasting/kubeconfig?role=admin")
        kubeconfig["users"][0]["user"] = {"client-certificate": "held.pem", "client-key": "held.pem"}
        assert "logged in" in kubectl_as(kubeconfig, {}, "get", "pods").stderr
    identity.delete_user(user)


def delete_lasting() -> None:
    """The schedule has kept its two newest snapshots, and none outlives the cluster."""
    uuid = lasting.show()["uuid"]
    eventually("the retention", lambda: [snapshot["status"] for snapshot in snapshots(lasting, "schedule")].count("READY") == 2)
    assert services.stored_objects(uuid)
    lasting.delete()
    assert not services.stored_objects(uuid)


def restore_from(cluster: Cluster, snapshot: str) -> None:
    demo.magnum("POST", f"/clusters/{cluster.name}/actions/restore", {"snapshot": snapshot})
    cluster.wait("UPDATE_COMPLETE", kill_owner_after_s=10)
    cluster.wait_healthy()


def restore_only_master() -> None:
    """A single master is restored. Without a load balancer and a volume, the new master has the address of the lost one."""
    small.create(demo.template("small", "kubernetes"), "--node-count", "1")
    small.configure()
    small.kubectl("create", "configmap", "earlier")
    snapshot = take_snapshot(small)
    demo.api.compute.delete_server(nodes(small)["master-000000"])
    restore_from(small, snapshot)
    assert small.get("configmap", "earlier") and small.servers() == nodes(small)
    small.delete()


def private_template(name: str, image: str) -> str:
    labels = "master_lb_floating_ip_enabled=false,etcd_volume_size=1,auto_healing_enabled=true,auto_healing_after=20"
    return demo.template(name, image, "--master-lb-enabled", "--floating-ip-disabled", "--labels", labels)


def create_private() -> None:
    """A cluster to which the members have no route is created, and restored from a snapshot."""
    before = {ip.id for ip in demo.api.network.ips()}
    host = private.create(private_template("private-v1", "kubernetes"), "--node-count", "2")["api_address"].split("/")[-1].split(":")[0]
    assert {ip.id for ip in demo.api.network.ips()} <= before and not services.listens(host, 6443), "the members have no route"
    private.wait_healthy()
    deploy_web(private)
    with PrivateAvailability(private):
        restore_from(private, take_snapshot(private))


def change_private() -> None:
    """It is resized, upgraded and healed. Each kill of its owner may also end its tunnel."""
    with PrivateAvailability(private):
        private.change("cluster", "resize", "private", "3")
        private.change("cluster", "resize", "private", "2")
        shown = private.change("cluster", "upgrade", "private", private_template("private-v2", "kubernetes-next"))
        assert shown["coe_version"] == "v1.34.3", shown["coe_version"]
        wait_for_web(private)
        name, server = max(nodes(private).items())
        demo.api.compute.delete_server(server)
        eventually("the healing", lambda: private.show()["status"] == "UPDATE_IN_PROGRESS", 400)
        private.wait("UPDATE_COMPLETE", kill_owner_after_s=0)
    ready = [key for key, value in private.wait_healthy().items() if key.endswith(".Ready") and value == "True"]
    assert len(ready) == 3 and f"{name}.Ready" not in ready, ready
    private.delete()


STEPS = [
    create_lasting,
    new_flavor,
    new_node_label,
    change_add_ons,
    three_masters,
    broken_change,
    restore,
    one_master,
    oidc_login,
    short_lived_logins,
    delete_lasting,
    restore_only_master,
    create_private,
    change_private,
]
