"""Three members with mock backends. Each member has a small file system of its own, so that one can be filled."""

import json
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from email.message import Message
from pathlib import Path
from typing import Any

from testkit import Kit

MEMBERS = (1, 2, 3)
RESERVE_BYTES = 64 << 20
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def wait_for[T](what: str, condition: Callable[[], T], seconds: float = 120) -> T:
    """Polls until the condition returns a true value, and returns it."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            if result := condition():
                return result
        except (urllib.error.URLError, ConnectionError, TimeoutError) as error:
            result = error
        assert time.monotonic() < deadline, f"timed out waiting for {what}; last result: {result}"
        time.sleep(0.5)


def run(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=60).stdout


def address(member: int) -> str:
    return f"127.0.0.{member}:9511"


def request(member: int, path: str, body: Any = None, headers: dict[str, str] | None = None) -> tuple[Message, bytes]:
    """Sends an administrator's GET, or a POST if there is a body."""
    headers = {"X-Auth-Token": "secret", "Content-Type": "application/json", **(headers or {})}
    data = None if body is None else json.dumps(body).encode()
    with HTTP.open(urllib.request.Request(f"http://{address(member)}{path}", data, headers), timeout=30) as response:
        return response.headers, response.read()


class Group:
    def __init__(self, directory: Path, collector: str) -> None:
        self.directory = directory
        self.kit = Kit()
        settings = self.kit.request({"mock": directory})["settings"] | {
            "member.space_reserve_bytes": str(RESERVE_BYTES),
            # On a busy test machine, the defaults cause real elections and lease expirations, and so real alerts.
            "raft.election_min": "1s",
            "raft.election_max": "2s",
            "conductor.lease": "30s",
            "backup.directory": directory / "backups",
            "tracing.otlp_endpoint": collector,
        }
        members = []
        for member in MEMBERS:
            self.disk(member).mkdir()
            run("mount", "-t", "tmpfs", "-o", "size=512m", "tmpfs", self.disk(member))
            files = {"member.data_dir": self.disk(member) / "data", "audit.file": directory / f"audit-{member}.jsonl"}
            members.append(files | {"api.listen": address(member), "peer.listen": f"127.0.0.{member}:9512"})
        tokens = [{"token": "secret", "project": "p", "user": "u", "role": "admin"}]
        group = {"binary": "jeroboam", "directory": directory, "tokens": tokens, "settings": settings, "members": members}
        self.kit.request({"group": group})
        self.kit.request("start")

    def disk(self, member: int) -> Path:
        return self.directory / f"disk-{member}"

    def command(self, *arguments: str) -> str:
        return self.kit.request({"command": arguments})

    def create_cluster(self, name: str, driver: str, coe: str, headers: dict[str, str] | None = None) -> str:
        """Creates a cluster through member 1, waits until it is complete, and returns the request ID."""
        template = {"name": name, "driver": driver, "coe": coe, "image_id": "image", "keypair_id": "key", "external_network_id": "public"}
        request(1, "/v1/clustertemplates", template)
        response, _ = request(1, "/v1/clusters", {"name": name, "cluster_template_id": name}, headers)
        try:
            wait_for(f"cluster {name}", lambda: json.loads(request(1, f"/v1/clusters/{name}")[1])["status"] == "CREATE_COMPLETE")
        except AssertionError as error:
            error.add_note(self.command("events", name))
            raise
        return response["X-OpenStack-Request-Id"]
