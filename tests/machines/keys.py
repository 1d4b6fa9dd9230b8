"""The rotation of all keys, on the lived-in clusters of `lifecycle`."""

import base64
import hashlib
import itertools
import json
import re
import shutil

import lived_in
from cloud import Cluster, etcd_members, eventually, log, machines, run
from maintenance import as_planned, nodes, take_snapshot
from workloads import pod, start

ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
# BusyBox has no TLS, so the pod runs its node's curl. Like Kubernetes' client libraries, it reads its token once a minute.
CALLER = f"""
while :; do
    token=$(cat {ACCOUNT}/token)
    for attempt in $(seq 30); do
        cp {ACCOUNT}/ca.crt /host/tmp/caller.crt
        status=$(chroot /host curl -s -m 3 -o /dev/null -w '%{{http_code}}' --cacert /tmp/caller.crt -H "Authorization: Bearer $token" \\
            https://$KUBERNETES_SERVICE_HOST/api)
        echo "$(date +%s) $status"
        sleep 2
    done
done
"""
# An only master restarts its API server, with the kubelet's growing pause before each start.
LASTING_S = 120


def start_caller(cluster: Cluster) -> None:
    """It belongs to no workload, so nothing restarts it."""
    caller = pod("caller", min(cluster.servers("minion")), CALLER)
    caller["spec"]["containers"][0]["volumeMounts"] = [{"name": "host", "mountPath": "/host", "mountPropagation": "HostToContainer"}]
    caller["spec"]["volumes"] = [{"name": "host", "hostPath": {"path": "/"}}]
    start(cluster, caller)
    eventually("the caller", lambda: calls(cluster)[-1][1] == "200")


def calls(cluster: Cluster) -> list[tuple[int, str]]:
    """The time and the status of each of the caller's requests."""
    return [(int(time), status) for time, status in re.findall(r"^(\d+) (\d+)$", cluster.kubectl("logs", "caller"), re.MULTILINE)]


def assert_no_lasting_failure(cluster: Cluster) -> None:
    eventually("the caller", lambda: calls(cluster)[-1][1] == "200")
    made = calls(cluster)
    successes = [time for time, status in made if status == "200"]
    longest_s = max(later - earlier for earlier, later in itertools.pairwise(successes))
    log(f"{cluster.name}: {len(successes)} of {len(made)} calls of the pod succeeded, at most {longest_s} s apart")
    assert longest_s < LASTING_S and all(status != "401" for _, status in made), made
    assert cluster.get("pod", "caller")["status"]["containerStatuses"][0]["restartCount"] == 0
    cluster.kubectl("delete", "pod", "caller")


def legacy_token(cluster: Cluster) -> str:
    return base64.b64decode(cluster.get("secret", "legacy")["data"]["token"]).decode()


def status_with(cluster: Cluster, token: str) -> str:
    options = ["-sk", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", "-H", f"Authorization: Bearer {token}"]
    return run("curl", *options, f"{cluster.show()['api_address']}/api")


def key_names(server: str) -> set[str]:
    """The names of the keys with which any file of this master's etcd has a Secret. Each stands before its ciphertext."""
    script = "grep -rhaoE 'k8s:enc:secretbox:v1:[a-z0-9-]+' /var/lib/etcd | sort -u"
    return {line.rpartition(":")[2] for line in machines("exec", server, "bash", "-c", script).split()}


def digests(server: str) -> set[str]:
    """Those of the certificates and keys that a master has or trusts."""
    files = [f"/etc/kubernetes/pki/{name}" for name in ("ca.crt", "front-proxy-ca.key", "etcd/ca.crt", "etcd/ca.key", "sa.key", "sa.pub")]
    blocks = machines("exec", server, "cat", *files).split("-----BEGIN")[1:]
    return {hashlib.sha256(block.strip().encode()).hexdigest() for block in blocks}


def rotate(cluster: Cluster) -> str:
    """Returns a snapshot from before the rotation."""
    legacy = lived_in.manifest("v1", "Secret", "legacy", type="kubernetes.io/service-account-token")
    legacy["metadata"]["annotations"] = {"kubernetes.io/service-account.name": "default"}
    cluster.apply(legacy, lived_in.manifest("v1", "Secret", "password", stringData={"text": "earlier"}))
    cluster.kubectl("create", "secret", "generic", "deleted", "--from-literal", "text=gone")
    cluster.kubectl("delete", "secret", "deleted")
    tokens = [eventually("the token", lambda: legacy_token(cluster)), cluster.kubectl("create", "token", "default", "--duration", "24h")]
    assert [status_with(cluster, token) for token in tokens] == ["200", "200"]
    snapshot, before, masters = take_snapshot(cluster), nodes(cluster), list(cluster.servers("master").values())
    old = {server: (key_names(server), digests(server)) for server in masters}
    assert all(names for names, _ in old.values()), old
    old_config = shutil.copy(cluster.directory / "config", cluster.directory / "old-config")
    shop = {found["metadata"]["name"] for found in cluster.get("pods", "-l", "app=shop")["items"]}
    start_caller(cluster)

    with as_planned(cluster, "POST", "/actions/rotate-keys", None):
        cluster.tenant.magnum("POST", f"/clusters/{cluster.name}/actions/rotate-keys")
        shown = cluster.wait("UPDATE_COMPLETE", kill_owner_after_s=40)
    log(f"{cluster.name}: {shown['status_reason']}")
    cluster.configure()
    assert nodes(cluster) == before and len(eventually("etcd", lambda: etcd_members(cluster))) == len(masters)
    refusal = run("sh", "-c", f"kubectl --kubeconfig {old_config} --insecure-skip-tls-verify get nodes 2>&1 || true")
    assert "must be logged in" in refusal, refusal
    assert [status_with(cluster, token) for token in [*tokens, legacy_token(cluster)]] == ["401", "401", "200"]
    for server, (names, keys) in old.items():
        new_names = key_names(server)
        assert len(new_names) == 1 and not new_names & names and not digests(server) & keys, (server, new_names)
    assert not shop & {found["metadata"]["name"] for found in cluster.get("pods", "-l", "app=shop")["items"]}
    assert_password(cluster)
    assert_no_lasting_failure(cluster)
    lived_in.assert_works(cluster)
    return snapshot


def assert_password(cluster: Cluster) -> None:
    secrets = json.loads(cluster.kubectl("get", "secrets", "-A", "-o", "json"))["items"]
    (text,) = [found["data"]["text"] for found in secrets if found["metadata"]["name"] == "password"]
    assert base64.b64decode(text) == b"earlier"


def restore_earlier(cluster: Cluster, snapshot: str) -> None:
    """The new masters have the new keys, and read the snapshot's Secrets."""
    cluster.tenant.magnum("POST", f"/clusters/{cluster.name}/actions/restore", {"snapshot": snapshot})
    cluster.wait("UPDATE_COMPLETE", kill_owner_after_s=20)
    assert_password(cluster)
    lived_in.assert_works(cluster)
