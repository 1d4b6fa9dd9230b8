"""What a cluster in use has: a webhook that fails closed, a disruption budget, a pod that tolerates everything, and an add-on."""

import base64
import json
import time

from cloud import Cluster, Json, eventually, run
from workloads import fetch, pod

# The label that installs the add-on, which runs in the namespace `hello`.
LABELS = "hello_enabled=true,hello_greeting=hi"
POLICY_RESOURCES = ["clusterroles", "clusterrolebindings", "configmaps", "secrets", "deployments", "pods", "nodes"]
# BusyBox has no TLS, so the pod runs its node's Python. It refuses only objects named `forbidden`.
WEBHOOK = """
import http.server, json, os, ssl
class Review(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        body = json.dumps(review | {"response": {"uid": request["uid"], "allowed": request.get("name") != "forbidden"}}).encode()
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\nContent-Type: application/json\\r\\nContent-Length: %d\\r\\n\\r\\n%s" % (len(body), body))
with open("/tmp/policy.pem", "w") as file:
    file.write(os.environ["PEM"])
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("/tmp/policy.pem")
http.server.socket.getfqdn = str
server = http.server.ThreadingHTTPServer(("", 8443), Review)
server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()
"""


def manifest(version: str, kind: str, name: str, namespace: str = "default", **fields: object) -> Json:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": namespace}, **fields}


def deployment(name: str, script: str = "sleep 86400", namespace: str = "default", replicas: int = 1, **pod_spec: object) -> Json:
    template = {"metadata": {"labels": {"app": name}}, "spec": pod(name, None, script)["spec"] | pod_spec}
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    return manifest("apps/v1", "Deployment", name, namespace, spec=spec)


def budget(max_unavailable: int) -> Json:
    spec = {"maxUnavailable": max_unavailable, "selector": {"matchLabels": {"app": "shop"}}}
    return manifest("policy/v1", "PodDisruptionBudget", "shop", spec=spec)


def webhook(cluster: Cluster, name: str, resources: list[str], service: str = "policy") -> Json:
    """Like a policy engine's, it leaves out `kube-system` and its own namespace."""
    authority = base64.b64encode((cluster.directory / "policy.crt").read_bytes()).decode()
    exempt = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["kube-system", "policy"]}
    hook = {
        "name": f"{name}.example.org",
        "failurePolicy": "Fail",
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        "clientConfig": {"service": {"namespace": "policy", "name": service}, "caBundle": authority},
        "namespaceSelector": {"matchExpressions": [exempt]},
        "rules": [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE", "UPDATE", "DELETE"], "resources": resources}],
    }
    return manifest("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", name, webhooks=[hook])


def deploy(cluster: Cluster) -> None:
    certificate, key = cluster.directory / "policy.crt", cluster.directory / "policy.key"
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=policy -addext subjectAltName=DNS:policy.policy.svc"
    run("openssl", *request.split(), "-out", str(certificate), "-keyout", str(key))
    policy = deployment("policy", 'exec chroot /host python3 -c "$CODE"', "policy", volumes=[{"name": "host", "hostPath": {"path": "/"}}])
    policy["spec"]["template"]["spec"]["containers"][0] |= {
        "env": [{"name": "CODE", "value": WEBHOOK}, {"name": "PEM", "value": certificate.read_text() + key.read_text()}],
        "volumeMounts": [{"name": "host", "mountPath": "/host", "mountPropagation": "HostToContainer"}],
    }
    cluster.apply(
        manifest("v1", "Namespace", "policy"),
        policy,
        manifest("v1", "Service", "policy", "policy", spec={"selector": {"app": "policy"}, "ports": [{"port": 443, "targetPort": 8443}]}),
        deployment("shop", "mkdir /www; echo open >/www/index.html; exec httpd -f -p 8080 -h /www", replicas=2),
        budget(1),
        deployment("tolerant", tolerations=[{"operator": "Exists"}]),
        webhook(cluster, "policy", POLICY_RESOURCES),
    )


def is_enforced(cluster: Cluster) -> bool:
    try:
        cluster.kubectl("create", "configmap", "forbidden", "--dry-run=server")
    except AssertionError as error:
        assert "denied the request" in str(error), error
        return True
    return False


def webhooks(cluster: Cluster) -> list[Json]:
    return [hook for found in cluster.get("validatingwebhookconfigurations")["items"] for hook in found["webhooks"]]


def assert_works(cluster: Cluster) -> None:
    """The webhook decides, and each node reaches a new service by its name, which needs its kube-proxy and CoreDNS to follow the API."""
    eventually("the webhook", lambda: is_enforced(cluster))
    service = f"shop-{time.time():.0f}"
    cluster.kubectl("expose", "deployment", "shop", "--name", service, "--port", "80", "--target-port", "8080")
    clients = {f"{service}-{node}": node for node in eventually("the nodes", cluster.nodes)}
    eventually("the clients to be accepted", lambda: cluster.apply(*(pod(name, node) for name, node in clients.items())) or True)
    for name in clients:
        assert eventually(f"the new service in {name}", lambda name=name: fetch(cluster, name, service)) == "open"
    created = [f"service/{service}", *(f"pod/{name}" for name in clients)]
    eventually("the clients' deletion", lambda: cluster.kubectl("delete", "--ignore-not-found", *created) or True)
    assert cluster.wait_healthy()["addon.hello"] == "ok"
    shown, nodes = cluster.show(), cluster.nodes()
    assert (shown["master_count"], shown["master_count"] + shown["node_count"]) == (len(cluster.nodes("master")), len(nodes)), shown
    version = json.loads(cluster.kubectl("get", "--raw", "/version"))["gitVersion"]
    eventually("the webhooks to be the user's", lambda: not any(hook.get("matchConditions") for hook in webhooks(cluster)))
    eventually("the true version", lambda: cluster.show()["coe_version"] == version)


def system_pods(cluster: Cluster) -> set[str]:
    """The names of the pods of kube-proxy, CoreDNS and the add-on that are not being deleted."""
    pods = [found["metadata"] for found in cluster.get("pods", "-A")["items"] if "deletionTimestamp" not in found["metadata"]]
    names = {found["name"] for found in pods if found["name"].startswith(("kube-proxy-", "coredns-", "hello-"))}
    assert len({name.partition("-")[0] for name in names}) == 3, names
    return names
