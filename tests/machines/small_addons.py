"""flannel, metrics-server and the Keystone webhook, on the newest hand-built version of Kubernetes."""

import json

import hand_built
from cloud import Cluster, Tenant, eventually, machines, run
from workloads import fetch, pod, start

demo = Tenant("demo")
cluster = Cluster(demo, "extras")


def create_extras() -> None:
    """Creates a cluster in which all three add-ons are healthy."""
    labels = "flannel_chart_enabled=true,metrics_server_enabled=true,keystone_auth_enabled=true"
    cluster.create(demo.template("extras", f"kubernetes-{hand_built.versions()[-1]}", "--labels", labels), "--node-count", "1")
    cluster.configure()
    health = cluster.wait_healthy(600)
    assert [health[f"addon.{name}"] for name in ("flannel", "metrics-server", "keystone-auth")] == ["ok"] * 3, health


def flannel_routes() -> None:
    """A pod on the master reaches one on the worker, by the name of its Service."""
    start(cluster, pod("server", "minion-000000", "mkdir /www; echo here >/www/index.html; exec httpd -f -p 80 -h /www"))
    cluster.kubectl("expose", "pod", "server", "--port", "80")
    start(cluster, pod("client", "master-000000"))
    assert eventually("the response", lambda: fetch(cluster, "client", "server")) == "here"
    assert "flannel.1" in machines("exec", cluster.servers()["minion-000000"], "ip", "route")


def node_metrics() -> None:
    """`kubectl top` shows every node."""

    def measured() -> bool:
        return {line.split()[0] for line in cluster.kubectl("top", "nodes", "--no-headers").splitlines()} == cluster.nodes().keys()

    eventually("the metrics of all nodes", measured)


def keystone_login() -> None:
    """A Keystone token names its user and project, and the webhook's pod sees none of the master's keys."""
    server = cluster.show()["api_address"]
    options = ["--kubeconfig", "/dev/null", "--server", server, "--insecure-skip-tls-verify", "--token", demo.api.auth_token]
    user = json.loads(eventually("the login", lambda: run("kubectl", *options, "auth", "whoami", "-o", "json")))["status"]["userInfo"]
    assert user["username"] == "demo" and demo.api.current_project_id in user["groups"], user
    (webhook,) = cluster.get("-n", "kube-system", "pods", "-l", "k8s-app=k8s-keystone-auth")["items"]
    paths = [volume["hostPath"]["path"] for volume in webhook["spec"]["volumes"] if "hostPath" in volume]
    assert paths == ["/etc/kubernetes/keystone-webhook"], paths


def delete_extras() -> None:
    """Deletes that cluster."""
    cluster.delete()


STEPS = [create_extras, flannel_routes, node_metrics, keystone_login, delete_extras]
