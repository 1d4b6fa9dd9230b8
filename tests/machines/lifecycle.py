"""Deletion protection, an upgrade without spare quota, hibernation and new keys, on lived-in clusters of the driver `openstack`."""

import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager

from keystoneauth1.exceptions import Conflict

import keys
import lived_in
import members
from cloud import MEMBERS, Cluster, Json, Tenant, etcd_members, eventually, log, machines, run
from maintenance import as_planned, nodes
from workloads import Availability, deploy_web, pod

demo, admin = Tenant("demo"), Tenant("admin")
# Three masters with two groups of workers, and one master with a volume for etcd.
office, studio = Cluster(demo, "office"), Cluster(demo, "studio")


def jeroboam(*arguments: str) -> subprocess.CompletedProcess[str]:
    variables = os.environ | {"OS_CLOUD": demo.name}
    return subprocess.run([MEMBERS / "jeroboam", *arguments], env=variables, capture_output=True, text=True, timeout=600)


def last_operation(cluster: Cluster, kind: str) -> Json:
    operations = demo.magnum("GET", f"/clusters/{cluster.name}/operations")["operations"]
    return next(found for found in operations if found["kind"] == kind)


def seconds(cluster: Cluster, kind: str) -> float:
    """The duration of the last operation of this kind."""
    last = last_operation(cluster, kind)
    return round((last["ended_ms"] - last["accepted_ms"]) / 1000)


def log_times(cluster: Cluster) -> None:
    times = {kind: seconds(cluster, f"cluster.{kind}") for kind in ("create", "hibernate", "wake")}
    log(f"{cluster.name}: seconds with a kill of the owner in each: {times}")


def office_template(image: str) -> str:
    labels = f"{lived_in.LABELS},deletion_protection=true,max_surge=0"
    return demo.template(f"office-{image}", image, "--master-lb-enabled", "--labels", labels)


def time_creation() -> None:
    """Creates and wakes one cluster with as many nodes as `hibernate_three` has, to compare the times."""
    twin = Cluster(demo, "twin")
    template = demo.template("twin", "kubernetes", "--master-lb-enabled", "--labels", lived_in.LABELS)
    twin.create(template, "--master-count", "3", "--node-count", "2")
    for action in ("hibernate", "wake"):
        demo.magnum("POST", f"/clusters/{twin.name}/actions/{action}")
        twin.wait("UPDATE_COMPLETE", kill_owner_after_s=6)
    log_times(twin)
    twin.delete()


def create_office() -> None:
    """Creates a lived-in cluster with three masters and two groups of workers."""
    office.create(office_template("kubernetes"), "--master-count", "3", "--node-count", "1")
    office.change("nodegroup", "create", office.name, "batch", "--node-count", "1")
    office.configure()
    deploy_web(office)
    lived_in.deploy(office)
    lived_in.assert_works(office)


def failing_workloads() -> None:
    """The owner finds what kubectl has broken, and nothing else, and sums up the requests as Kubernetes does."""
    root = demo.api.session.get_endpoint(service_type="container-infra", interface="public").removesuffix("/v1")

    def inspection() -> Json:
        return dict(demo.api.session.get(f"{root}/console/clusters/{office.name}/inspection").json())

    def failing() -> set[tuple[str, str]]:
        return {(workload["kind"], workload["name"]) for workload in inspection()["failing"]}

    def findings() -> set[str]:
        return {finding["code"] for finding in office.show().get("findings", [])}

    assert failing() == set()
    crashing, once = pod("crashing", None, "exit 3")["spec"], pod("once", None, "exit 1")["spec"] | {"restartPolicy": "Never"}
    office.apply(
        lived_in.deployment("crashing", **crashing),
        lived_in.manifest("batch/v1", "Job", "once", spec={"backoffLimit": 0, "template": {"spec": once}}),
    )
    eventually("both failures", lambda: failing() == {("Deployment", "crashing"), ("Job", "once")})
    eventually("the finding", lambda: "workloads-failing" in findings())
    assert office.show()["health_status"] == "HEALTHY"
    office.kubectl("delete", "deployment/crashing", "job/once")
    eventually("the finding to end", lambda: not failing() and "workloads-failing" not in findings())
    for node in inspection()["nodes"]:
        allocated = office.kubectl("describe", "node", node["name"]).partition("Allocated resources:")[2].split()
        cpu = allocated[allocated.index("cpu") + 1]
        assert node["requested"]["millicores"] == (int(cpu[:-1]) if cpu.endswith("m") else 1000 * int(cpu)), (node, cpu)


def protected() -> None:
    """No client deletes the cluster. A file that lacks it does not either."""
    before, uuid = nodes(office), office.show()["uuid"]
    office.kill_owner(uuid)
    # The client reports a refusal, but exits with 0.
    assert "is protected" in run("sh", "-c", f"openstack --os-cloud {demo.name} coe cluster delete {office.name} 2>&1 || true")
    assert "is protected" in jeroboam("cluster", "delete", office.name).stderr
    for path in (f"/bays/{uuid}", f"/clusters?name={office.name}"):
        try:
            demo.magnum("DELETE", path)
        except Conflict as refusal:
            assert "is protected" in refusal.response.text
        else:
            raise AssertionError(f"DELETE {path} was accepted")
    (file := office.directory / "empty.yaml").write_text("clusters: []\n")
    applied = jeroboam("apply", "-f", str(file), "--prune", "--yes")
    assert applied.returncode == 0, applied
    assert office.show()["status"] == "UPDATE_COMPLETE" and nodes(office) == before


@contextmanager
def full_quota() -> Iterator[None]:
    path = f"/os-quota-sets/{demo.api.current_project_id}"
    detail = admin.api.compute.get(f"{path}/detail").json()["quota_set"]

    def set_limits(field: str) -> None:
        limits = {name: detail[name][field] for name in ("instances", "cores", "ram")}
        admin.api.compute.put(path, json={"quota_set": limits}, raise_exc=True)

    set_limits("in_use")
    try:
        yield
    finally:
        set_limits("limit")


def upgrade_at_full_quota() -> None:
    """One request upgrades the masters and both groups without spare quota, while a Service responds."""
    request = {"cluster_template": office_template("kubernetes-next"), "all_nodegroups": True}
    with full_quota(), Availability(office), as_planned(office, "POST", "/actions/upgrade", request) as plan:
        demo.magnum("POST", f"/clusters/{office.name}/actions/upgrade", request)
        office.wait("UPDATE_COMPLETE", kill_owner_after_s=6)
    assert len(plan["servers"]) == 5
    versions = {node["status"]["nodeInfo"]["kubeletVersion"] for node in eventually("the nodes", office.nodes).values()}
    assert versions == {"v1.34.3"}, versions
    lived_in.assert_works(office)


def relabel_in_place() -> None:
    """A group's labels and taints come and go, and the user's own stay."""
    before = nodes(office)
    (name,) = [node["metadata"]["name"] for node in office.get("nodes", "-l", "magnum.openstack.org/nodegroup=batch")["items"]]
    office.kubectl("taint", "--overwrite", "node", name, "own=1:PreferNoSchedule")

    def relabel(labels: Json, taints: list[Json]) -> tuple[str | None, set[str]]:
        patch = [{"op": "replace", "path": f"/node_{field}", "value": value} for field, value in (("labels", labels), ("taints", taints))]
        demo.magnum("PATCH", f"/clusters/{office.name}/nodegroups/batch", patch)
        office.wait("UPDATE_COMPLETE", kill_owner_after_s=0)
        node = office.get("node", name)
        return node["metadata"]["labels"].get("tier"), {taint["key"] for taint in node["spec"]["taints"]}

    assert relabel({"tier": "batch"}, [{"key": "batch", "effect": "NoSchedule"}]) == ("batch", {"own", "batch"})
    assert relabel({}, []) == (None, {"own"}) and nodes(office) == before


def attach(cluster: Cluster, volume: str) -> None:
    """There is no CSI plugin here, so the test gives a worker the volume."""
    node, server = min(cluster.servers("minion").items())
    demo.cli("server", "add", "volume", server, volume)
    demo.api.block_storage.wait_for_status(demo.api.block_storage.get_volume(volume), "in-use")
    cluster.kubectl("label", "node", node, "has-data=")


def deploy_database(cluster: Cluster) -> str:
    """A pod that notes its start and its orderly end on a Cinder volume. Returns the volume's ID."""
    volume = demo.api.create_volume(1, name=f"{cluster.name}-data", wait=True).id
    common = {"accessModes": ["ReadWriteOnce"], "storageClassName": "attached"}
    holder = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "has-data", "operator": "Exists"}]}]}
    local = {"path": f"/dev/disk/by-id/virtio-{volume[:20]}", "fsType": "ext4"}
    source = common | {"capacity": {"storage": "1Gi"}, "local": local, "nodeAffinity": {"required": holder}}
    claim = common | {"resources": {"requests": {"storage": "1Gi"}}}
    script = "trap 'echo stopped >>/data/log; exit' TERM; echo started >>/data/log; sleep 86400 & wait"
    spec = pod("db", None, script, volume_claim="data")["spec"] | {"terminationGracePeriodSeconds": 30}
    cluster.apply(
        lived_in.manifest("v1", "PersistentVolume", "data", spec=source),
        lived_in.manifest("v1", "PersistentVolumeClaim", "data", spec=claim),
    )
    attach(cluster, volume)
    # A scheduler that misses the claim's binding looks at the pod again only after five minutes.
    eventually("the claim", lambda: cluster.get("pvc", "data")["status"]["phase"] == "Bound")
    cluster.apply(lived_in.deployment("db", **spec))
    eventually("the database", lambda: database_log(cluster))
    return str(volume)


def database_log(cluster: Cluster) -> list[str]:
    return cluster.kubectl("exec", "deployment/db", "--", "cat", "/data/log").split()


def act(cluster: Cluster, action: str) -> Json:
    with as_planned(cluster, "POST", f"/actions/{action}", None):
        demo.magnum("POST", f"/clusters/{cluster.name}/actions/{action}")
        return cluster.wait("UPDATE_COMPLETE", kill_owner_after_s=6)


def sleep_and_wake(cluster: Cluster) -> None:
    """The kubeconfig is that from the cluster's creation."""
    volume, before = deploy_database(cluster), cluster.show()
    cluster.apply(lived_in.budget(0))
    identity = cluster.get("deployment", "shop")["metadata"]["uid"]
    assert act(cluster, "hibernate")["hibernation"] == "hibernated" and not nodes(cluster)
    assert demo.api.block_storage.get_volume(volume).status == "available"
    after = act(cluster, "wake")
    assert "hibernation" not in after and all(after[field] == before[field] for field in ("api_address", "master_count", "node_count"))
    assert cluster.get("deployment", "shop")["metadata"]["uid"] == identity
    assert len(etcd_members(cluster)) == before["master_count"]
    cluster.apply(lived_in.budget(1))
    lived_in.assert_works(cluster)
    attach(cluster, volume)
    assert eventually("the database", lambda: database_log(cluster)) == ["started", "stopped", "started"]
    log_times(cluster)


def rotate_three() -> None:
    """All keys rotate: old kubeconfigs and tokens get 401, and no file of etcd names the old key. A new master then joins."""
    with Availability(office):
        keys.rotate(office)
    office.change("cluster", "resize", office.name, "3", "--nodegroup", "default-master", "--nodes-to-remove", "master-000001")
    assert len(eventually("etcd", lambda: etcd_members(office))) == 3


def hibernate_three() -> None:
    """Three masters hibernate without a server, and wake with the cluster's objects and a volume's data."""
    sleep_and_wake(office)


def wake_despite_a_loss() -> None:
    """Two masters wake the cluster, although the third is deleted once it has its script. A retry restores etcd's three members."""
    identity = office.get("deployment", "shop")["metadata"]["uid"]
    act(office, "hibernate")
    demo.magnum("POST", f"/clusters/{office.name}/actions/wake")
    prefix = f"jeroboam-{office.show()['uuid']}-master-0"
    server = eventually("the first master", lambda: next(demo.api.compute.servers(name=prefix), None))
    eventually("its script", lambda: machines("exec", server.id, "grep", "^FOUNDERS=.", "/etc/jeroboam/setup"))
    demo.api.compute.delete_server(server)
    assert "hibernation" not in office.wait("UPDATE_FAILED")
    assert eventually("the API", lambda: office.get("deployment", "shop"))["metadata"]["uid"] == identity
    retried = jeroboam("cluster", "operation", "retry", last_operation(office, "cluster.wake")["operation"], "--wait")
    assert retried.returncode == 0, retried
    assert len(eventually("etcd", lambda: etcd_members(office))) == 3
    office.wait_healthy()


def delete_office() -> None:
    """Deletes that cluster with its persistent volume.

    The plan names every resource of the ledger. The volume is marked as Cinder CSI would mark it.
    """
    volume = demo.api.block_storage.find_volume("office-data")
    demo.api.block_storage.set_volume_metadata(volume, **{"cinder.csi.openstack.org/cluster": office.show()["uuid"]})
    office.change("cluster", "update", office.name, "replace", "labels/deletion_protection=false")
    plan = demo.magnum("DELETE", f"/clusters/{office.name}", dry_run=True)
    assert {resource["id"] for resource in office.ledger()["resources"]} <= {part["id"] for part in plan["deletes"]}
    assert [part["id"] for part in plan["keeps"]] == [volume.id], plan
    shown = jeroboam("cluster", "delete", office.name, "--delete-volumes", "--plan").stdout
    assert volume.id in shown and "would stay" not in shown, shown
    assert jeroboam("cluster", "delete", office.name, "--delete-volumes").returncode == 0
    office.kill_owner(office.show()["uuid"])
    eventually("the deletion", lambda: not office.exists(), 900)
    assert not demo.api.block_storage.find_volume("office-data")


def create_studio() -> None:
    """Creates a lived-in cluster with a single master, which has a volume for etcd."""
    studio.create(demo.template("studio", "kubernetes", "--labels", f"{lived_in.LABELS},etcd_volume_size=1"), "--node-count", "1")
    studio.configure()
    lived_in.deploy(studio)
    lived_in.assert_works(studio)


def rotate_one() -> None:
    """All keys of that cluster rotate, and a snapshot from before then restores with its Secrets."""
    keys.restore_earlier(studio, keys.rotate(studio))


def hibernate_one() -> None:
    """The single master hibernates, and wakes with the cluster's objects and a volume's data."""
    sleep_and_wake(studio)


def follow_schedule() -> None:
    """A label hibernates and wakes the cluster, and `--wait` waits for that. It is then deleted without waking."""
    hours = time.strftime("%H:00-", time.gmtime(time.time() + 7200)) + time.strftime("%H:00 UTC", time.gmtime(time.time() + 10800))
    demo.cli("coe", "cluster", "update", studio.name, "add", f"labels/awake_hours={hours}")
    eventually("the hibernation", lambda: studio.show().get("hibernation") == "hibernated", 600)
    for hours, state in (("always", None), ("never", "hibernated")):
        updated = jeroboam("cluster", "update", studio.name, f"labels/awake_hours={hours}", "--wait")
        shown = studio.show()
        assert (updated.returncode, shown["status"], shown.get("hibernation")) == (0, "UPDATE_COMPLETE", state), updated
    studio.delete()
    demo.api.delete_volume("studio-data", wait=True)


def expire_asleep() -> None:
    """A cluster wakes with its data although its CA has expired meanwhile, and a rotation then makes it healthy.

    The members create the CA with a clock that is almost five years behind. It expires in the sleep, with all that it has signed.
    """
    cluster, lifetime_s = Cluster(demo, "expired"), 240
    template = demo.template("expired", "kubernetes")
    with members.clock_behind(5 * 365 * 86400 - lifetime_s):
        demo.magnum("POST", "/clusters", {"name": cluster.name, "cluster_template_id": template, "node_count": 1})
        expiry = time.monotonic() + lifetime_s
    cluster.wait("CREATE_COMPLETE")
    cluster.configure()
    cluster.kubectl("create", "configmap", "earlier")
    demo.magnum("POST", f"/clusters/{cluster.name}/actions/hibernate")
    cluster.wait("UPDATE_COMPLETE")
    assert time.monotonic() < expiry, "the CA has expired too early"
    time.sleep(expiry - time.monotonic() + 5)
    act(cluster, "wake")
    cluster.change("ca", "rotate", cluster.name)
    cluster.configure()
    assert cluster.get("configmap", "earlier") and eventually("the nodes", cluster.servers) == nodes(cluster) and cluster.wait_healthy()
    cluster.delete()


STEPS = [
    time_creation,
    create_office,
    failing_workloads,
    protected,
    relabel_in_place,
    upgrade_at_full_quota,
    rotate_three,
    hibernate_three,
    wake_despite_a_loss,
    delete_office,
    create_studio,
    rotate_one,
    hibernate_one,
    follow_schedule,
    expire_asleep,
]
