"""Two ordinary events in a row, on lived-in clusters of the driver `openstack`."""

import json
import os
import shutil
import signal
import time
from pathlib import Path

from keystoneauth1.exceptions import BadRequest, Conflict, Forbidden

import drawn
import lived_in
import members
import topology
from cloud import MEMBERS, OUTSIDE, WORK, Cluster, PrivateCluster, Tenant, etcd_members, eventually, machines, run
from maintenance import nodes, restore_from, take_snapshot

demo, admin = Tenant("demo"), Tenant("admin")
# One master with a volume, and three without floating IPs. Both start one minor version behind.
single, triple = Cluster(demo, "single"), PrivateCluster(demo, "triple")
MASTER = "master-000000"


def template(cluster: Cluster, image: str) -> str:
    options = ["--master-lb-enabled", "--floating-ip-disabled"] if cluster is triple else []
    label = "master_lb_floating_ip_enabled=false" if cluster is triple else "etcd_volume_size=1"
    return demo.template(f"{cluster.name}-{image}", image, *options, "--labels", f"{label},{lived_in.LABELS},node_drain_timeout=120")


def create(cluster: Cluster, masters: int) -> None:
    cluster.create(template(cluster, "kubernetes-previous"), "--master-count", str(masters), "--node-count", "1")
    cluster.configure()
    cluster.wait_healthy()
    lived_in.deploy(cluster)
    lived_in.assert_works(cluster)


def on_master(cluster: Cluster, script: str) -> str:
    return machines("exec", nodes(cluster)[MASTER], "bash", "-ec", script)


def flavor(name: str, vcpus: int = 2, **extra_specs: str) -> str:
    if not admin.api.compute.find_flavor(name):
        created = admin.api.compute.create_flavor(name=name, ram=2048, vcpus=vcpus, disk=10)
        admin.api.compute.create_flavor_extra_specs(created, extra_specs)
    return name


def create_single() -> None:
    """Creates a lived-in cluster with a single master.

    With JEROBOAM_RELEASED, that program creates the cluster and a snapshot in a new Raft group, which is then upgraded.
    """
    if not (released := os.environ.get("JEROBOAM_RELEASED")):
        create(single, 1)
        return
    assert not admin.magnum("GET", "/stats")["clusters"], "a new Raft group would forget the other clusters"
    current = shutil.copy(MEMBERS / "jeroboam", WORK / "current")
    members.erase()
    machines("members", released)
    create(single, 1)
    (single.directory / "snapshot").write_text(take_snapshot(single))
    before = nodes(single)
    machines("members", str(current))
    eventually("the finalization", lambda: members.command("upgrade", "finalize"))
    single.change("cluster", "update", "single", "replace", "labels/hello_greeting=hello")
    assert nodes(single) == before


def rotate_and_restore() -> None:
    """The cluster works after a CA rotation, and after the restore of an earlier snapshot.

    Snapshot, rotation, restore. Each of the last two restarts all system pods, and the rotation replaces the front proxy's key.
    """
    released = single.directory / "snapshot"
    snapshot = released.read_text() if released.exists() else take_snapshot(single)
    released.unlink(missing_ok=True)
    read_key = (
        "cd /etc/kubernetes/pki; openssl verify -CAfile front-proxy-{ca,client}.crt; openssl x509 -in front-proxy-ca.crt -pubkey -noout"
    )
    pods, old_key = lived_in.system_pods(single), on_master(single, read_key)
    single.change("ca", "rotate", "single")
    single.configure()
    new_key = on_master(single, read_key)
    assert new_key != old_key and not pods & lived_in.system_pods(single)
    lived_in.assert_works(single)
    restore_from(single, snapshot)
    assert on_master(single, read_key) == new_key and not pods & lived_in.system_pods(single)
    assert "x509" not in single.kubectl("-n", "kube-system", "logs", "-l", "k8s-app in (kube-proxy, kube-dns)")
    lived_in.assert_works(single)


def upgrade_with_webhook() -> None:
    """The only master is replaced while the webhook decides on Nodes too."""
    single.change("cluster", "upgrade", "single", template(single, "kubernetes"))
    lived_in.assert_works(single)
    for name in ("daemonset/kube-proxy", "configmap/kubeadm-config"):
        assert "v1.34.0" in json.dumps(single.get("-n", "kube-system", name)), name
    assert [taint["key"] for taint in single.nodes()[MASTER]["spec"]["taints"]] == ["node-role.kubernetes.io/control-plane"]


def restore_with_dead_webhook() -> None:
    """A restore works under a dead webhook.

    The snapshot has a webhook whose service is missing. After the upgrade, etcd's own image has no program that restores.
    """
    resources = ["clusterroles", "clusterrolebindings", "roles", "rolebindings", "nodes"]
    single.apply(lived_in.webhook(single, "dead", resources, service="missing"))
    snapshot = take_snapshot(single)
    single.kubectl("delete", "validatingwebhookconfiguration", "dead")
    restore_from(single, snapshot)
    lived_in.assert_works(single)
    single.kubectl("delete", "validatingwebhookconfiguration", "dead")


def new_api_certificate() -> None:
    """The members get another certificate without notice. The nodes must reach them to follow a rotation.

    Nodes that 0.2.0 has booted need an overlap of both certificates, so with JEROBOAM_RELEASED this step must follow an upgrade.
    """
    before = nodes(single)
    members.serve(members.new_certificate())
    members.restart()
    single.change("ca", "rotate", "single")
    single.configure()
    assert nodes(single) == before and on_master(single, "cat /etc/jeroboam/cloud.crt") == (MEMBERS / "api.crt").read_text().strip()
    lived_in.assert_works(single)


def adopt_safe_defaults() -> None:
    """The manual's two changes give a released cluster encrypted Secrets and verified kubelets."""
    single.kubectl("create", "secret", "generic", "earlier", "--from-literal=value=plain")
    first = ["labels/secrets_encryption=true", "labels/control_plane_profiling=false", "labels/kubelet_certificates=signed"]
    single.change("cluster", "update", "single", "add", *first)
    single.change("cluster", "update", "single", "replace", "labels/kubelet_certificates=verified")
    single.kubectl("create", "secret", "generic", "proof", f"--from-literal=value={topology.SECRET}")
    topology.assert_encrypted(single)
    manifest = on_master(single, "cat /etc/kubernetes/manifests/kube-apiserver.yaml")
    assert "--kubelet-certificate-authority" in manifest and "--profiling=false" in manifest, manifest
    assert single.get("secret", "earlier")["data"] == {"value": "cGxhaW4="} and topology.kubelets_respond(single)
    lived_in.assert_works(single)


def flavor_beyond_quota() -> None:
    """A master's flavor beyond the quota is refused, and the single master is untouched."""
    before, path = nodes(single), f"/os-quota-sets/{demo.api.current_project_id}"
    cores = admin.api.compute.get(f"{path}/detail").json()["quota_set"]["cores"]
    admin.api.compute.put(path, json={"quota_set": {"cores": cores["in_use"] + 1}}, raise_exc=True)
    try:
        demo.magnum("PATCH", "/clusters/single", [{"op": "replace", "path": "/master_flavor_id", "value": flavor("node-wide", 4)}])
        reason = single.wait("UPDATE_FAILED")["status_reason"]
    except (BadRequest, Conflict, Forbidden) as error:
        reason = error.response.text
    finally:
        admin.api.compute.put(path, json={"quota_set": {"cores": cores["limit"]}}, raise_exc=True)
    assert "quota" in reason and nodes(single) == single.servers() == before, reason


def flavor_without_host() -> None:
    """A master's flavor finds no host, so the single master returns with its earlier flavor and its data."""
    earlier, nowhere = single.show()["master_flavor_id"], flavor("node-nowhere", **{"resources:VGPU": "1"})
    shown = single.change("cluster", "update", "single", "replace", f"master_flavor_id={nowhere}", status="UPDATE_FAILED")
    assert "No valid host" in shown["status_reason"] and shown["master_flavor_id"] == earlier, shown
    assert demo.api.compute.get_server(nodes(single)[MASTER]).flavor.original_name == earlier
    assert single.get("deployment", "shop")
    lived_in.assert_works(single)


def invalid_option() -> None:
    """The new server's API server does not start, so the only master goes back to its earlier options."""
    shown = single.change("cluster", "update", "single", "add", "labels/kubeapi_options=--no-such-flag=1", status="UPDATE_FAILED")
    assert "back with its earlier settings" in shown["status_reason"], shown["status_reason"]
    lived_in.assert_works(single)


def tolerant_pod() -> None:
    """A drain ends although a pod that tolerates everything returns to its node."""
    worker, count = min(single.nodes("minion")), single.show()["node_count"]
    single.change("cluster", "resize", "single", str(count + 1))
    single.apply(lived_in.deployment("pinned", tolerations=[{"operator": "Exists"}], nodeSelector={"kubernetes.io/hostname": worker}))
    eventually("the pod", lambda: single.get("deployment", "pinned")["status"].get("readyReplicas"))
    single.change("cluster", "resize", "single", str(count), "--nodes-to-remove", worker)
    assert worker not in nodes(single)
    lived_in.assert_works(single)
    single.kubectl("delete", "deployment", "pinned")


def no_dns() -> None:
    """A cluster without DNS is UNHEALTHY and names the cause, and no node is replaced."""
    before = nodes(single)
    single.kubectl("-n", "kube-system", "scale", "deployment", "coredns", "--replicas=0")
    try:
        shown = eventually("bad health", lambda: found if (found := single.show())["health_status"] == "UNHEALTHY" else None, 120)
    finally:
        single.kubectl("-n", "kube-system", "scale", "deployment", "coredns", "--replicas=2")
    assert "dns" in json.dumps(shown["health_status_reason"]).lower() and single.wait_healthy() and nodes(single) == before


def credential_through_balancer() -> None:
    """A short-lived credential is issued, although the load balancer adds an Idempotency-Key to the request."""
    assert "BEGIN CERTIFICATE" in json.dumps(demo.magnum("POST", "/clusters/single/credentials", {"role": "viewer"}))


def large_objects() -> None:
    """The members' memory stays small with large objects in a cluster.

    Four objects of 0.9 MB with Jeroboam's labels would take 100 MiB if they were parsed whole.
    """
    for pid in members.pids():
        Path(f"/proc/{pid}/clear_refs").write_text("5")
    before, pod_template = members.peak_memory_mib(), lived_in.deployment("large")["spec"]["template"]
    pod_template["spec"]["containers"][0]["args"] = [""] * 300_000
    for number in range(4):
        large = lived_in.manifest("v1", "ReplicationController", f"large-{number}", spec={"replicas": 0, "template": pod_template})
        large["metadata"]["labels"] = {"jeroboam.cluster": single.show()["uuid"], "jeroboam.workload": "x"}
        single.kubectl("create", "--validate=false", "-f", "-", stdin=json.dumps(large))
    time.sleep(70)
    growth = [after - earlier for earlier, after in zip(before, members.peak_memory_mib(), strict=True)]
    single.kubectl("delete", "replicationcontrollers", "-l", "jeroboam.workload=x")
    assert max(growth) < 40 and single.wait_healthy(), growth


def draw(cluster: Cluster) -> None:
    drawn.run(cluster, [template(cluster, image) for image in ("kubernetes", "kubernetes-next")], ["node", flavor("node-twin")])


def drawn_single() -> None:
    """The single master's cluster works and has its data after each of TEST_CLOUD_DRAWS (20) actions, drawn from TEST_CLOUD_SEED."""
    draw(single)


def delete_single() -> None:
    """Deletes that cluster."""
    single.delete()


def create_triple() -> None:
    """Creates a private, lived-in cluster with three masters."""
    create(triple, 3)


def spread_masters() -> None:
    """Two hypervisors cannot keep three masters apart, and the cluster says so."""
    hosts = [admin.api.compute.get_server(server).compute_host for server in triple.servers("master").values()]
    assert len(set(hosts)) == 2, hosts

    def warnings() -> str:
        events = demo.magnum("GET", "/clusters/triple/events?limit=1000")["events"]
        return json.dumps([triple.show()["health_status_reason"], [event["detail"] for event in events if "warning" in event["type"]]])

    eventually("the warning", lambda: "host" in warnings())


def without_octavia() -> None:
    """The workers grow while Octavia is down."""
    count, pid_file = triple.show()["node_count"], WORK.parent / "openstack/run/log/octavia.pid"
    os.killpg(int(pid_file.read_text()), signal.SIGKILL)
    try:
        demo.cli("coe", "cluster", "resize", "triple", str(count + 1))
        eventually("the resize", lambda: triple.show()["status"] == "UPDATE_COMPLETE", 600)
    finally:
        machines("restart", pid_file.stem)
    assert len(triple.nodes("minion")) == count + 1
    triple.change("cluster", "resize", "triple", str(count))


def replace_master(name: str) -> None:
    triple.change("cluster", "resize", "triple", "3", "--nodegroup", "default-master", "--nodes-to-remove", name)


def master_after_failed_upgrade() -> None:
    """A master that is replaced after a half-finished upgrade is not downgraded."""
    triple.apply(lived_in.budget(0))
    shown = triple.change("cluster", "upgrade", "triple", template(triple, "kubernetes"), status="UPDATE_FAILED")
    assert "disruption budget" in shown["status_reason"], shown["status_reason"]
    triple.apply(lived_in.budget(1))
    replace_master("master-000001")
    masters = triple.get("nodes", "-l", "node-role.kubernetes.io/control-plane")["items"]
    assert [node["status"]["nodeInfo"]["kubeletVersion"] for node in masters] == ["v1.34.0"] * 3 and len(etcd_members(triple)) == 3
    triple.change("cluster", "upgrade", "triple", template(triple, "kubernetes"))
    lived_in.assert_works(triple)


def old_ledger() -> None:
    """The members are restored from before the replacement of all masters. The cluster is frozen until a resync."""

    def pool() -> set[str]:
        (balancer,) = [found for found in demo.api.load_balancer.load_balancers() if triple.show()["uuid"] in found.name]
        return {member.address for member in demo.api.load_balancer.members(balancer.pools[0]["id"])}

    def is_held(dry_run: bool) -> bool:
        try:
            demo.magnum("POST", "/clusters/triple/actions/resize", {"node_count": count + 1}, dry_run=dry_run)
        except Conflict as error:
            assert "/actions/resync" in error.response.text, error.response.text
            return True
        return False

    backup, count = members.back_up(), triple.show()["node_count"]
    for name in triple.nodes("master"):
        replace_master(name)
    before = nodes(triple), pool()
    members.restore(backup)
    eventually("the cluster to be held", lambda: is_held(dry_run=True))
    assert is_held(dry_run=False) and (nodes(triple), pool()) == before
    resync = [str(MEMBERS / "jeroboam"), "cluster", "resync", "triple"]
    plan = run("env", "OS_CLOUD=demo", *resync, "--plan")
    assert all(server in plan for server in triple.servers("master").values()) and is_held(dry_run=True), plan
    assert run("env", "OS_CLOUD=demo", *resync).endswith("The records match the cloud.")
    eventually("the resync", lambda: triple.show()["status"].endswith("_COMPLETE") and not is_held(dry_run=True))
    assert (nodes(triple), pool()) == before
    triple.change("cluster", "resize", "triple", str(count + 1))
    assert before[0].items() < nodes(triple).items() and pool() == before[1] and len(before[1]) == 3
    # The restored members lack the adopted masters' secrets, as the plan has said.
    assert "replace it before the next CA rotation" in plan
    assert "would not follow" in triple.change("ca", "rotate", "triple", status="UPDATE_FAILED")["status_reason"]
    lived_in.assert_works(triple)


def drawn_triple() -> None:
    """The cluster of three masters works and has its data after each drawn action."""
    draw(triple)


def delete_triple() -> None:
    """Deletes that cluster."""
    triple.delete()


def new_api_cidr() -> None:
    """A restricted API admits the members' new range. Bad health brings the hourly repair forward."""
    cluster, ranges = Cluster(demo, "restricted"), {"192.0.2.0/24", f"{OUTSIDE.rpartition('.')[0]}.0/30"}
    labels = "master_lb_allowed_cidrs=192.0.2.0/24"
    cluster.create(demo.template("restricted", "kubernetes", "--master-lb-enabled", "--labels", labels), "--node-count", "0")
    demo.cli("server", "stop", nodes(cluster)[MASTER])
    members.configure(api_cidr=max(ranges))

    def admits() -> bool:
        (listener,) = [found for found in demo.api.load_balancer.listeners() if cluster.show()["uuid"] in found.name]
        rules = {rule.remote_ip_prefix for rule in demo.api.network.security_group_rules()}
        return ranges <= rules & set(listener.allowed_cidrs) and f"{OUTSIDE}/32" not in listener.allowed_cidrs

    eventually("the new range", admits)
    members.configure(api_cidr=f"{OUTSIDE}/32")
    cluster.delete()


def expired_ca() -> None:
    """An expired CA is rotated, and no node is replaced.

    The members create the CA with a clock that is almost five years behind, so it expires a few minutes after the nodes have booted.
    """
    cluster, lifetime_s = Cluster(demo, "expired"), 300
    name = demo.template("expired", "kubernetes")
    with members.clock_behind(5 * 365 * 86400 - lifetime_s):
        demo.magnum("POST", "/clusters", {"name": "expired", "cluster_template_id": name, "node_count": 1})
    cluster.wait("CREATE_COMPLETE")
    before = nodes(cluster)
    eventually("the expiry", lambda: on_master(cluster, "! openssl x509 -checkend 0 -noout -in /etc/jeroboam/ca.crt"), 2 * lifetime_s)
    cluster.change("ca", "rotate", "expired")
    cluster.configure()
    assert eventually("the nodes", cluster.servers) == before and cluster.wait_healthy()
    cluster.delete()


STEPS = [
    create_single,
    rotate_and_restore,
    upgrade_with_webhook,
    restore_with_dead_webhook,
    new_api_certificate,
    flavor_beyond_quota,
    flavor_without_host,
    invalid_option,
    tolerant_pod,
    no_dns,
    credential_through_balancer,
    large_objects,
    drawn_single,
    adopt_safe_defaults,
    delete_single,
    new_api_cidr,
    expired_ca,
    create_triple,
    spread_masters,
    without_octavia,
    master_after_failed_upgrade,
    drawn_triple,
    old_ledger,
    delete_triple,
]
