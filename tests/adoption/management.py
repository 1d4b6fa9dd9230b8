"""A management cluster without nodes, on loopback.

Cluster API's webhooks default, validate and convert all objects. Its controllers act only on those with `WATCHED`, so that only the
topology controller has work. The OpenStack provider does not run.
"""

import base64
import contextlib
import json
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import requests
import yaml

from catalog import Json, Refused

WATCHED = "cluster.x-k8s.io/watch-filter"
MANAGERS = ("core", "bootstrap", "control-plane")
# Only these kinds are installed from a provider's manifests.
INSTALLED = ("CustomResourceDefinition", "MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")


def documents(text: str) -> list[Json]:
    return [document for document in yaml.load_all(text, yaml.CSafeLoader) if document]


def until[T](subject: str, probe: Callable[[], T | None], seconds: int = 300) -> T:
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        if found := probe():
            return found
        time.sleep(0.3)
    raise TimeoutError(f"waited {seconds} s for {subject}")


def collection(api_version: str, kind: str, namespace: str | None) -> str:
    root = "/api/v1" if api_version == "v1" else f"/apis/{api_version}"
    plural = kind.lower() + ("es" if kind.endswith("s") else "s")
    return f"{root}/namespaces/{namespace}/{plural}" if namespace else f"{root}/{plural}"


class Missing(Exception):
    """The API has no such object."""


class Api:
    """A client with the rights of an administrator."""

    def __init__(self, directory: Path) -> None:
        self.kubeconfig = directory / "kubeconfig"
        self.url = json.loads(self.kubeconfig.read_text())["clusters"][0]["cluster"]["server"]
        self.session = requests.Session()
        self.session.trust_env = False
        self.session.verify = str(directory / "ca.crt")
        self.session.cert = (str(directory / "tls.crt"), str(directory / "tls.key"))

    def send(self, method: str, path: str, body: Json | None = None) -> Json:
        headers = {"content-type": "application/merge-patch+json"} if method == "PATCH" else {}
        response = self.session.request(method, self.url + path, json=body, headers=headers, timeout=120)
        if response.status_code == requests.codes.unprocessable:
            raise Refused(response.json()["message"])
        if response.status_code == requests.codes.not_found:
            raise Missing(path)
        if not response.ok:
            raise RuntimeError(f"{method} {path}: {response.text}")
        return dict(response.json())

    def responds(self, url: str) -> bool:
        try:
            return self.session.get(url, timeout=10).status_code < requests.codes.server_error
        except requests.RequestException:
            return False

    def create(self, new: Json) -> Json:
        return self.send("POST", collection(new["apiVersion"], new["kind"], new["metadata"].get("namespace")), new)

    def path(self, old: Json, api_version: str | None = None) -> str:
        metadata = old["metadata"]
        return f"{collection(api_version or old['apiVersion'], old['kind'], metadata.get('namespace'))}/{metadata['name']}"

    def select(self, api_version: str, kind: str, namespace: str, selector: str) -> list[Json]:
        items = self.send("GET", f"{collection(api_version, kind, namespace)}?labelSelector={selector}")["items"]
        return [{"apiVersion": api_version, "kind": kind, **item} for item in items]


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


def write_credentials(directory: Path, port: int) -> None:
    """One certificate serves the API server, the webhooks and their clients."""
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
    leaf = "-addext basicConstraints=critical,CA:FALSE -addext subjectAltName=IP:127.0.0.1"
    for command in (
        f"{request} -subj /CN=ca -addext keyUsage=critical,keyCertSign -keyout ca.key -out ca.crt",
        f"{request} -subj /O=system:masters/CN=admin {leaf} -CA ca.crt -CAkey ca.key -keyout tls.key -out tls.crt",
        "openssl genrsa -out accounts.key 2048",
    ):
        subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)
    cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority": str(directory / "ca.crt")}
    user = {"client-certificate": str(directory / "tls.crt"), "client-key": str(directory / "tls.key")}
    kubeconfig = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "only",
        "clusters": [{"name": "only", "cluster": cluster}],
        "users": [{"name": "only", "user": user}],
        "contexts": [{"name": "only", "context": {"cluster": "only", "user": "only"}}],
    }
    (directory / "kubeconfig").write_text(json.dumps(kubeconfig))


def redirect_webhooks(value: Any, port: int, ca: str) -> None:
    if isinstance(value, dict):
        if service := value.get("clientConfig", {}).get("service"):
            value["clientConfig"] = {"url": f"https://127.0.0.1:{port}{service['path']}", "caBundle": ca}
        value = list(value.values())
    if isinstance(value, list):
        for part in value:
            redirect_webhooks(part, port, ca)


def allow_empty_texts(value: Any) -> None:
    """Cluster API did before 1.10, and magnum-cluster-api of that time writes empty zones and files."""
    if isinstance(value, dict):
        if value.get("type") == "string":
            value.pop("minLength", None)
        value = list(value.values())
    if isinstance(value, list):
        for part in value:
            allow_empty_texts(part)


def install(api: Api, components: Path, webhooks: int | None) -> None:
    ca = base64.b64encode((api.kubeconfig.parent / "ca.crt").read_bytes()).decode()
    for item in documents(components.read_text()):
        if webhooks and item["kind"] in INSTALLED:
            allow_empty_texts(item)
            redirect_webhooks(item.get("webhooks", item.get("spec", {}).get("conversion")), webhooks, ca)
            api.create(item)
        elif item["kind"] == INSTALLED[0]:
            item["spec"].pop("conversion", None)
            api.create(item)


@contextlib.contextmanager
def running(directory: Path, programs: Path, provided: Path) -> Iterator[None]:
    """Runs the cluster with its files and logs in `directory`."""
    port, store, peers = free_port(), f"http://127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}"
    write_credentials(directory, port)
    api = Api(directory)
    processes: list[subprocess.Popen[bytes]] = []

    def responds(*urls: str) -> bool:
        if any(process.poll() is not None for process in processes):
            raise RuntimeError(f"a part of the management cluster has exited; the logs are in {directory}")
        return all(map(api.responds, urls))

    with contextlib.ExitStack() as stack:

        def start(program: Path, arguments: str) -> None:
            log = stack.enter_context((directory / f"{program.name}.log").open("w"))
            environment = {"KUBECONFIG": str(api.kubeconfig), "GOGC": "200"}
            process = subprocess.Popen([program, *arguments.split()], cwd=directory, env=environment, stdout=log, stderr=log)
            processes.append(stack.enter_context(process))
            stack.callback(process.kill)

        start(
            programs / "etcd",
            f"""--name store --data-dir store --unsafe-no-fsync --initial-cluster store={peers} --listen-client-urls {store}
            --advertise-client-urls {store} --listen-peer-urls {peers} --initial-advertise-peer-urls {peers}""",
        )
        # A watch cache would keep each revision of the ClusterClasses, and convert it to both versions.
        start(
            programs / "kube-apiserver",
            f"""--etcd-servers={store} --bind-address=127.0.0.1 --secure-port={port} --advertise-address=192.0.2.1
            --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/24 --enable-priority-and-fairness=false
            --watch-cache=false
            --tls-cert-file=tls.crt --tls-private-key-file=tls.key --client-ca-file=ca.crt --service-account-issuer=https://issuer.invalid
            --service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key""",
        )
        until("the API server", lambda: responds(f"{api.url}/readyz"))
        ports = {manager: free_port() for manager in MANAGERS}
        for provider in (*MANAGERS, "infrastructure"):
            install(api, provided / f"{provider}-components.yaml", ports.get(provider))
        for namespace in ("magnum-system", "magnum-demo"):
            api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
        for manager, webhooks in ports.items():
            scope = "magnum-system" if manager == "core" else "default"
            gates = "ClusterTopology=true,ReconcilerRateLimiting=false,KubeadmBootstrapFormatIgnition=true"
            start(
                provided / f"{manager}-manager",
                f"""--namespace={scope} --watch-filter=drawn --feature-gates={gates} --webhook-port={webhooks}
                --webhook-cert-dir=. --health-addr=0 --diagnostics-address=0""",
            )
        until("Cluster API's webhooks", lambda: responds(*(f"https://127.0.0.1:{port}/" for port in ports.values())))
        yield
