"""The real cloud controller, Cinder CSI and cluster autoscaler, with their charts and the built-in catalog's values."""

import json
import os
import shutil
import time
import urllib.request
from pathlib import Path

from cloud import HAND_BUILT, Cluster, Json, Tenant, eventually, log, machines
from hand_built import REGISTRY
from workloads import deploy_web, pod, start

WITH_CHARTS = ["calico", "flannel", "cloud-controller", "cinder-csi", "metrics-server", "keystone-auth", "autoscaler"]

demo, admin = Tenant("demo"), Tenant("admin")
shop = Cluster(demo, "shop")


def publish(files: Path) -> str:
    """Copies the charts into the repository, and returns the catalog's lines that name it. Only one image comes through no mirror."""
    for chart in HAND_BUILT.glob("charts/*.tgz"):
        shutil.copy(chart, files)
    entries: dict[str, Json] = {name: {"repository": os.environ["TEST_CLOUD_FILES_URL"]} for name in WITH_CHARTS}
    delays = {"scan-interval": "5s", "scale-down-unneeded-time": "10s", "scale-down-delay-after-add": "10s"}
    entries["autoscaler"]["values"] = {
        "image": {"repository": f"{REGISTRY}/cluster-autoscaler"},
        "extraArgs": delays | {"unremovable-node-recheck-timeout": "10s"},
    }
    return "".join(f"  {name}: {json.dumps(entry)}\n" for name, entry in entries.items())


def create_shop() -> None:
    """The creator has a key pair, and is deleted afterwards. The later steps show that the cluster's credentials still work."""
    identity = admin.api.identity
    user = identity.create_user(name="leaver", password="only-for-tests", domain_id="default")
    identity.assign_project_role_to_user(demo.api.current_project_id, user, identity.find_role("member"))
    leaver = Tenant("demo", username="leaver")
    key = leaver.api.compute.create_keypair(name="own").public_key
    labels = "cloud_provider_enabled=true,cinder_csi_enabled=true,auto_scaling_enabled=true,availability_zone=nova"
    template = demo.template("shop", "kubernetes", "--insecure-registry", REGISTRY, "--labels", labels)
    leaver.magnum("POST", "/clusters", {"name": "shop", "cluster_template_id": template, "node_count": 2, "keypair": "own"})
    shop.wait("CREATE_COMPLETE", kill_owner_after_s=6)
    Cluster(leaver, "shop").configure()
    identity.delete_user(user)
    assert key.split()[1] in machines("exec", shop.servers()["minion-000000"], "cat", "/var/lib/cloud/instance/user-data.txt")
    health = shop.wait_healthy(600)
    assert [health[f"addon.{name}"] for name in ("cloud-controller", "cinder-csi", "autoscaler")] == ["ok"] * 3, health


def service_load_balancer() -> None:
    """The cloud controller gives a Service a load balancer that responds."""
    deploy_web(shop)
    shop.kubectl("expose", "deployment", "web", "--name", "front", "--type", "LoadBalancer", "--port", "80", "--target-port", "8080")
    (ingress,) = eventually("the load balancer", lambda: shop.get("service", "front")["status"]["loadBalancer"].get("ingress"))

    def responders() -> set[bytes]:
        try:
            return {urllib.request.urlopen(f"http://{ingress['ip']}/", timeout=5).read() for _ in range(30)}
        except OSError as error:
            raise AssertionError(error) from error

    assert eventually("the responses", responders) == {b"minion-000000\n", b"minion-000001\n"}


def persistent_volume() -> None:
    """Cinder CSI gives a pod a volume, which follows it to another node."""
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    shop.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": claim})
    for node, server in shop.servers("minion").items():
        manifest = pod("db", None, f"echo {node} >>/data/visits; sync; sleep 86400", volume_claim="data")
        manifest["spec"]["nodeSelector"] = {"kubernetes.io/hostname": node}
        start(shop, manifest)
        (volume,) = demo.api.block_storage.volumes(name=shop.get("pvc", "data")["spec"]["volumeName"])
        assert [attachment["server_id"] for attachment in volume.attachments] == [server], volume
    assert shop.kubectl("exec", "db", "--", "cat", "/data/visits").split() == ["minion-000000", "minion-000001"]


def burst() -> Json:
    return demo.magnum("GET", "/clusters/shop/nodegroups/burst")


def burst_pod() -> Json:
    manifest = pod("job", None)
    manifest["spec"] |= {"nodeSelector": {"tier": "burst"}, "tolerations": [{"key": "burst", "operator": "Exists"}]}
    manifest["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "1", "memory": "1Gi"}}
    return manifest


def scale_from_zero() -> None:
    """The autoscaler adds a node to an empty group. After a colleague's CA rotation, and so with a new certificate, it removes it."""
    metadata = {"node_labels": {"tier": "burst"}, "node_taints": [{"key": "burst", "value": "yes", "effect": "NoSchedule"}]}
    demo.magnum(
        "POST", "/clusters/shop/nodegroups", {"name": "burst", "node_count": 0, "min_node_count": 0, "max_node_count": 2} | metadata
    )
    shop.wait("UPDATE_COMPLETE")
    before = shop.servers()
    shop.apply(burst_pod())
    eventually("the resize", lambda: burst()["node_count"] == 1)
    shop.wait("UPDATE_COMPLETE", kill_owner_after_s=6)
    shop.kubectl("wait", "--for=condition=Ready", "pod/job", "--timeout=300s")
    assert len(shop.servers()) == len(before) + 1 and burst()["node_count"] == 1
    demo.magnum("PATCH", "/credentials/shop")
    shop.wait("UPDATE_COMPLETE")
    shop.change("ca", "rotate", "shop")
    shop.configure()
    shop.kubectl("delete", "pod", "job")
    eventually("the resize", lambda: burst()["node_count"] == 0, 600)
    shop.wait("UPDATE_COMPLETE")
    assert eventually("the nodes", shop.servers) == before


def scale_without_quota() -> None:
    """The autoscaler deletes a node that cannot be created, and then backs off."""

    def resizes() -> int:
        return sum(found["kind"] == "cluster.resize" for found in demo.magnum("GET", "/clusters/shop/operations")["operations"])

    project, before, count = demo.api.current_project_id, shop.servers(), resizes()
    limit = admin.api.compute.get_quota_set(project).instances
    admin.api.compute.update_quota_set(project, instances=len(before))
    try:
        shop.apply(burst_pod())
        eventually("the failed node's deletion", lambda: resizes() >= count + 2)
        time.sleep(45)
        assert (resizes(), burst()["node_count"], shop.servers()) == (count + 2, 0, before), (resizes(), burst())
        shop.kubectl("delete", "pod", "job")
    finally:
        admin.api.compute.update_quota_set(project, instances=limit)


def delete_shop() -> None:
    """The deletion leaves only the persistent volume, and names it."""
    uuid = shop.show()["uuid"]
    shop.delete()
    (volume,) = demo.api.block_storage.volumes()
    reason = demo.magnum("GET", f"/clusters/{uuid}/operations")["operations"][0]["reason"]
    log(reason)
    assert reason == f"kept the persistent volumes {volume.id}"
    assert demo.resources() == {f"volume {volume.id}"}
    demo.api.delete_volume(volume.id, wait=True)


STEPS = [create_shop, service_load_balancer, persistent_volume, scale_from_zero, scale_without_quota, delete_shop]
