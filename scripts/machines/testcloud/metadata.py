"""Neutron's metadata proxy: listens on one network, and tells Nova's metadata API which server is asking."""

import ctypes
import hashlib
import hmac
import http.client
import os
import socket
import socketserver
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler

from .host import METADATA_ADDRESS, NAMESPACES
from .network import namespace_of
from .state import State

CLONE_NEWNET = 0x40000000


def listen_in(namespace: str) -> socket.socket:
    def enter_and_listen() -> socket.socket:
        with (NAMESPACES / namespace).open() as file:
            if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), f"cannot enter {namespace}")
        return socket.create_server((METADATA_ADDRESS, 80))

    # Only this short-lived thread changes its namespace; the socket stays in it.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(enter_and_listen).result()


class Handler(BaseHTTPRequestHandler):
    server: "Proxy"
    timeout = 60

    def do_GET(self) -> None:
        address = self.client_address[0]
        ports = self.server.state().server_ports(self.server.network_id)
        port = next((port for port in ports if any(entry["ip_address"] == address for entry in port["addresses"])), None)
        if not port:
            self.send_error(404)
            return
        secret = os.environ["JEROBOAM_TEST_KEYSTONE_PASSWORD"].encode()
        headers = {
            "X-Forwarded-For": address,
            "X-Instance-ID": port["device_id"],
            "X-Tenant-ID": port["project_id"],
            "X-Instance-ID-Signature": hmac.new(secret, port["device_id"].encode(), hashlib.sha256).hexdigest(),
        }
        nova = http.client.HTTPConnection("127.0.0.1", int(os.environ["TEST_CLOUD_METADATA_PORT"]), timeout=120)
        try:
            nova.request("GET", self.path, headers=headers)
            answer = nova.getresponse()
            body = answer.read()
        except OSError:
            self.send_error(502)
            return
        finally:
            nova.close()
        self.send_response(answer.status)
        self.send_header("Content-Type", answer.getheader("Content-Type", "text/plain"))
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_request(self, *args: object) -> None:
        """Nova logs every request."""


class Proxy(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, network_id: str, state: Callable[[], State]) -> None:
        super().__init__((METADATA_ADDRESS, 80), Handler, bind_and_activate=False)
        self.network_id, self.state = network_id, state
        self.socket.close()
        self.socket = listen_in(namespace_of(network_id))
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()
