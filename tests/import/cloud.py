"""The services of the import test: a real Magnum on SQLite, a client for the real Keystone, and a stand-in for Glance."""

import json
import os
import subprocess
import sys
import threading
import time
from contextlib import ExitStack
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import requests
from keystoneauth1.identity import v3
from keystoneauth1.session import Session

KEYSTONE = os.environ["JEROBOAM_TEST_KEYSTONE"]
PASSWORD = os.environ["JEROBOAM_TEST_KEYSTONE_PASSWORD"]
HELPERS = Path(__file__).resolve().parents[2] / "scripts/openstack"
IMAGE = {"id": "5b1f6f0e-3c0a-4d0c-8a54-1d2f6f9e7a10", "name": "atomic", "os_distro": "fedora-atomic", "status": "active"}


@cache
def login(name: str) -> Session:
    """Every user has a project of the same name."""
    domains = {"user_domain_id": "default", "project_domain_id": "default"}
    return Session(v3.Password(KEYSTONE, username=name, password=PASSWORD, project_name=name, **domains), timeout=120)


def openrc(name: str) -> dict[str, str]:
    """Returns this process's environment with a user's credentials, and with no other cloud or member."""
    kept = {key: value for key, value in os.environ.items() if not key.startswith(("OS_", "TF_", "JEROBOAM_"))}
    options = {"AUTH_URL": KEYSTONE, "USERNAME": name, "PROJECT_NAME": name, "PASSWORD": PASSWORD, "REGION_NAME": "here"}
    options |= {"USER_DOMAIN_NAME": "Default", "PROJECT_DOMAIN_NAME": "Default"}
    return kept | {f"OS_{key}": value for key, value in options.items()}


def create(kind: str, **fields: Any) -> str:
    return login("admin").post(f"{KEYSTONE}/{kind}s", json={kind: fields}).json()[kind]["id"]


def add_member(name: str) -> None:
    project, user = create("project", name=name, domain_id="default"), create("user", name=name, password=PASSWORD, domain_id="default")
    role = login("admin").get(f"{KEYSTONE}/roles?name=member").json()["roles"][0]["id"]
    login("admin").put(f"{KEYSTONE}/projects/{project}/users/{user}/roles/{role}")


def register(kind: str, url: str) -> str:
    """Adds a service to the catalog, and returns the ID of its endpoint."""
    return create("endpoint", service_id=create("service", type=kind, name=kind), interface="public", region_id="here", url=url)


class Glance(BaseHTTPRequestHandler):
    """Has one image."""

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        version = {"id": "v2.0", "status": "CURRENT", "links": [{"rel": "self", "href": f"http://{self.headers['Host']}/v2/"}]}
        found = [IMAGE] if parse_qs(url.query).get("name") == [IMAGE["name"]] else []
        body = {"/": {"versions": [version]}, "/v2/images": {"images": found}, f"/v2/images/{IMAGE['id']}": IMAGE}.get(url.path)
        data = json.dumps(body or {}).encode()
        self.send_response(200 if body else 404)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def log_message(self, *_: Any) -> None:
        pass


def start_glance(port: int) -> None:
    threading.Thread(target=ThreadingHTTPServer(("127.0.0.1", port), Glance).serve_forever, daemon=True).start()
    register("image", f"http://127.0.0.1:{port}")


def serve(stack: ExitStack, log: Path, command: list[Any], url: str, env: dict[str, str]) -> None:
    """Starts a server that ends with `stack`, and waits until `url` responds."""
    process = subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=stack.enter_context(log.open("w")), stderr=subprocess.STDOUT, env=env
    )
    stack.callback(process.wait)
    stack.callback(process.kill)
    deadline = time.monotonic() + 180
    while process.poll() is None and time.monotonic() < deadline:
        try:
            if requests.get(url, timeout=30).ok:
                return
        except requests.RequestException:
            pass
        time.sleep(0.2)
    sys.exit(f"{log.read_text()[-3000:]}\n{log.stem} did not start")


def configure_magnum(run: Path, port: int) -> Path:
    """Pages are small, so that every list has several."""
    conf = run / "magnum.conf"
    conf.write_text(f"""\
[DEFAULT]
transport_url = fake://
[api]
port = {port}
max_limit = 2
api_paste_config = {sys.prefix}/etc/magnum/api-paste.ini
[database]
connection = sqlite:///{run}/magnum.db
[drivers]
default_driver = k8s_fedora_atomic_v1
[keystone_authtoken]
www_authenticate_uri = {KEYSTONE}
auth_url = {KEYSTONE}
auth_type = password
username = admin
password = {PASSWORD}
project_name = admin
user_domain_id = default
project_domain_id = default
http_connect_timeout = 60
""")
    return conf


def start_magnum(stack: ExitStack, conf: Path, port: int) -> None:
    """Magnum has no driver of its own. One that does nothing is installed under the names of a Heat driver and a Cluster API driver."""
    package = conf.parent / "drivers-1.0.dist-info"
    package.mkdir()
    (package / "METADATA").write_text("Metadata-Version: 2.1\nName: drivers\nVersion: 1.0\n")
    (package / "entry_points.txt").write_text("[magnum.drivers]\nk8s_fedora_atomic_v1 = idle:Idle\nk8s_capi_helm_v1 = idle:Idle\n")
    command = [sys.executable, HELPERS / "wsgi.py", "magnum.wsgi.api:application", str(port), "--config-file", conf]
    env = openrc("admin") | {"PYTHONPATH": f"{conf.parent}:{HELPERS / 'idle'}", "XDG_CACHE_HOME": str(conf.parent)}
    serve(stack, conf.parent / "magnum.log", command, f"http://127.0.0.1:{port}/", env)
