"""A fake Heat for Jeroboam's `heat` driver. Stacks hold parameters and server ids; every action takes two seconds.

Each stack has a fake Kubernetes API on a loopback port, with a certificate from the cluster's CA. It reports all servers as ready.
The fake issues its own token, so that it needs no entry in Keystone's catalog.

usage: fake_heat.py PORT
"""

import datetime
import ipaddress
import itertools
import json
import re
import ssl
import sys
import tempfile
import threading
import time
import uuid
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

Json = dict[str, Any]
Response = tuple[int, object]

ACTION_S = 2
LOOPBACK = "127.0.0.1"
NOT_FOUND: Response = (404, {"kind": "Status", "code": 404, "error": {"type": "EntityNotFound", "message": "not found"}})

lock = threading.Lock()
addresses = (f"127.78.{number // 250}.{number % 250 + 1}" for number in itertools.count())


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def respond(self, path: str, query: dict[str, str], body: Json) -> Response:
        raise NotImplementedError

    def dispatch(self) -> None:
        url = urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        if "watch" in query:
            time.sleep(int(query.get("timeoutSeconds", 60)))
            status, result = 200, None
        else:
            with lock:
                status, result = self.respond(url.path, query, body)
        data = b"" if result is None else (result if isinstance(result, str) else json.dumps(result)).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        self.send_header("X-Subject-Token", "fake")
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = dispatch


@dataclass
class Server:
    id: str
    address: str


class Stack:
    def __init__(self, body: Json) -> None:
        self.id = str(uuid.uuid4())
        self.name: str = body["stack_name"]
        self.tags: list[str] = []
        self.declared: Json = {}
        self.given: Json = {}
        # By role ("master" or "minion") and suffix of the group, then by index. As in Heat, a removed index is not used again.
        self.groups: dict[tuple[str, str], dict[int, Server]] = {}
        self.next_index: dict[tuple[str, str], int] = {}
        self.api = KubernetesServer(self)
        self.begin("CREATE", body)

    def begin(self, action: str, body: Json) -> None:
        self.status = f"{action}_IN_PROGRESS"
        if "template" in body:
            self.declared = yaml.safe_load(body["template"])["parameters"]
        if "tags" in body:
            self.tags = body["tags"].split(",")
        self.given |= body.get("parameters", {})
        threading.Timer(ACTION_S, self.finish, [action]).start()

    def finish(self, action: str) -> None:
        with lock:
            if self.status != f"{action}_IN_PROGRESS":
                return
            self.status = f"{action}_COMPLETE"
            if action != "DELETE":
                self.converge()
                self.api.tls = server_context(self.given["ca_certificate"], self.given["ca_key"])

    def converge(self) -> None:
        removed = self.parameter("minions_to_remove").split(",")
        groups = {}
        for match in filter(None, (re.fullmatch(r"number_of_(master|minion)s(.*)", name) for name in self.declared)):
            group, count = (match[1], match[2]), int(self.parameter(match[0]))
            kept = [(index, server) for index, server in self.groups.get(group, {}).items() if server.id not in removed]
            groups[group] = servers = dict(kept[:count])
            while len(servers) < count:
                index = self.next_index.get(group, 0)
                servers[index] = Server(str(uuid.uuid4()), next(addresses))
                self.next_index[group] = index + 1
        self.groups = groups

    def parameter(self, name: str) -> str:
        """Heat shows every parameter as a string."""
        value = self.given.get(name, self.declared[name].get("default"))
        if isinstance(value, list):
            return ",".join(value)
        return json.dumps(value) if isinstance(value, dict) else str(value)

    def summary(self) -> Json:
        return {"id": self.id, "stack_name": self.name, "stack_status": self.status, "stack_status_reason": "", "tags": self.tags}

    def detail(self) -> Json:
        outputs: Json = {"api_address": f"https://{LOOPBACK}:{self.api.server_port}" if self.groups else None}
        for (role, suffix), servers in self.groups.items():
            outputs[f"{role}_ids{suffix}"] = {index: server.id for index, server in servers.items()}
            outputs[f"{role}_addresses{suffix}"] = {index: server.address for index, server in servers.items()}
        return self.summary() | {
            "parameters": {name: "******" if spec.get("hidden") else self.parameter(name) for name, spec in self.declared.items()},
            "outputs": [{"output_key": key, "output_value": value} for key, value in outputs.items()],
        }

    def nodes(self) -> list[Json]:
        return [
            {
                "metadata": {"name": f"{role}{suffix.replace('_', '-')}-{index:06}", "uid": server.id},
                "status": {
                    "conditions": [{"type": "Ready", "status": "True"}],
                    "addresses": [{"type": "InternalIP", "address": server.address}],
                },
            }
            for (role, suffix), servers in self.groups.items()
            for index, server in servers.items()
        ]


def server_context(ca_pem: str, ca_key_pem: str) -> ssl.SSLContext:
    """TLS as on a master: a certificate from the cluster's CA, and only clients of that CA."""
    ca = x509.load_pem_x509_certificate(ca_pem.encode())
    ca_key = serialization.load_pem_private_key(ca_key_pem.encode(), None)
    assert isinstance(ca_key, rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey)
    key = ec.generate_private_key(ec.SECP256R1())
    now, day = datetime.datetime.now(datetime.UTC), datetime.timedelta(days=1)
    subject = x509.Name.from_rfc4514_string("CN=kubernetes")
    certificate = (
        x509.CertificateBuilder(ca.subject, subject, key.public_key(), x509.random_serial_number(), now - day, now + day)
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(LOOPBACK))]), critical=False)
        .sign(ca_key, hashes.SHA256())
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_verify_locations(cadata=ca_pem)
    pem = serialization.Encoding.PEM
    with tempfile.NamedTemporaryFile() as file:
        file.write(certificate.public_bytes(pem) + key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))
        file.flush()
        context.load_cert_chain(file.name)
    return context


class KubernetesServer(ThreadingHTTPServer):
    def __init__(self, stack: Stack) -> None:
        super().__init__((LOOPBACK, 0), Kubernetes)
        self.stack = stack
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request: Any, client_address: Any) -> None:
        with self.tls.wrap_socket(request, server_side=True) as connection:
            super().finish_request(connection, client_address)


class Kubernetes(Handler):
    server: KubernetesServer

    def respond(self, path: str, query: dict[str, str], body: Json) -> Response:
        if self.command != "GET":
            return 200, body
        if path == "/version":
            return 200, {"gitVersion": "v1.20.2"}
        if path == "/readyz":
            return 200, "ok"
        if re.search(r"/(nodes|pods|services|replicationcontrollers)$", path):
            items = self.server.stack.nodes() if path.endswith("/nodes") else []
            return 200, {"kind": "List", "metadata": {"resourceVersion": "1"}, "items": items}
        return NOT_FOUND


stacks: dict[str, Stack] = {}


class Heat(Handler):
    def respond(self, path: str, query: dict[str, str], body: Json) -> Response:
        existing = [stack for stack in stacks.values() if stack.status != "DELETE_COMPLETE"]
        match self.command, path.strip("/").split("/"):
            case "POST", ["v3", "auth", "tokens"]:
                return 201, {"token": self.token()}
            case "GET", ["v1", _, "stacks"]:
                tags = set(filter(None, query.get("tags", "").split(",")))
                found = [stack for stack in existing if tags <= set(stack.tags) and query.get("name", stack.name) == stack.name]
                return 200, {"stacks": [] if "marker" in query else [stack.summary() for stack in found]}
            case "POST", ["v1", _, "stacks"]:
                if any(stack.name == body["stack_name"] for stack in existing):
                    return 409, {"error": {"type": "StackExists", "message": "the stack exists"}}
                stack = Stack(body)
                stacks[stack.id] = stack
                return 201, {"stack": {"id": stack.id}}
            case "GET", ["v1", _, "stacks", _, stack_id] if stack_id in stacks:
                return 200, {"stack": stacks[stack_id].detail()}
            case "GET", ["v1", _, "stacks", _, _, "resources"]:
                return 200, {"resources": []}
            case "PATCH", ["v1", _, "stacks", _, stack_id] if stack_id in stacks:
                if stacks[stack_id].status.endswith("IN_PROGRESS"):
                    return 409, {"error": {"type": "ActionInProgress", "message": "the stack is busy"}}
                stacks[stack_id].begin("UPDATE", body)
                return 202, {}
            case "DELETE", ["v1", _, "stacks", _, stack_id] if stack_id in stacks:
                stacks[stack_id].begin("DELETE", {})
                return 204, None
        return NOT_FOUND

    def token(self) -> Json:
        endpoint = {"interface": "public", "region": "here", "region_id": "here", "url": f"http://{self.headers['Host']}/v1/stacks-project"}
        return {
            "issued_at": "2026-01-01T00:00:00.000000Z",
            "expires_at": "2026-01-01T01:00:00.000000Z",
            "project": {"id": "stacks-project"},
            "user": {"id": "stacks-user"},
            "catalog": [{"type": "orchestration", "endpoints": [endpoint]}],
        }


if __name__ == "__main__":
    ThreadingHTTPServer((LOOPBACK, int(sys.argv[1])), Heat).serve_forever()
