"""Three members with mock backends. Each member has a small file system of its own, so that one can be filled."""

import json
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from email.message import Message
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")
MEMBERS = (1, 2, 3)
RESERVE_BYTES = 64 << 20
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def wait_for(what: str, condition: Callable[[], T], seconds: float = 120) -> T:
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
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.backend = subprocess.Popen(["chaos", "backend"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.backend.stdout
        mock = json.loads(self.backend.stdout.readline())
        cluster = {"name": "k", "cluster": {"server": mock["kubernetes"]}}
        kubeconfig = {"current-context": "c", "clusters": [cluster], "contexts": [{"name": "c", "context": {"cluster": "k"}}]}
        (directory / "kubeconfig").write_text(json.dumps(kubeconfig))
        (directory / "credential").write_text(mock["application_credential_secret"])
        (directory / "tokens.toml").write_text('[[token]]\ntoken = "secret"\nproject_id = "p"\nuser_id = "u"\nroles = ["admin"]\n')
        self.settings = {
            "api.tokens": directory / "tokens.toml",
            "member.space_reserve_bytes": RESERVE_BYTES,
            # On a busy test machine, the defaults cause real elections and lease expirations, and so real alerts.
            "raft.election_min": "1s",
            "raft.election_max": "2s",
            "conductor.lease": "30s",
            "backup.directory": directory / "backups",
            "tracing.otlp_endpoint": collector,
            "drivers.docker.endpoint": mock["docker"],
            "drivers.attach.kubeconfigs": f"lab={directory / 'kubeconfig'}",
            "drivers.heat.auth_url": mock["identity"],
            "drivers.heat.region": "RegionOne",
            "drivers.heat.application_credential": "conductor-credential",
            "drivers.heat.application_credential_secret_file": directory / "credential",
            "drivers.heat.api_cidr": "127.0.0.0/8",
            "drivers.heat.poll": "200ms",
        }
        run("jeroboam", "pki", "init", "--dir", directory / "pki")
        run("jeroboam", "pki", "member", *map(str, MEMBERS), "--dir", directory / "pki")
        for member in MEMBERS:
            self.disk(member).mkdir()
            run("mount", "-t", "tmpfs", "-o", "size=512m", "tmpfs", self.disk(member))
            self.start(member, *(["--bootstrap"] if member == 1 else ["--token", self.command("member", "add", "--quiet").strip()]))
            wait_for(f"member {member}", lambda member=member: request(member, "/readyz"))
        wait_for("three voters", lambda: len(json.loads(request(1, "/v1/jeroboam/status")[1])["voters"]) == len(MEMBERS))

    def disk(self, member: int) -> Path:
        return self.directory / f"disk-{member}"

    def command(self, *arguments: str) -> str:
        return run("jeroboam", *arguments, "--data-dir", self.disk(1) / "data")

    def start(self, member: int, *flags: str) -> None:
        settings = {
            **self.settings,
            "member.name": f"member-{member}",
            "member.data_dir": self.disk(member) / "data",
            "api.listen": address(member),
            "peer.listen": f"127.0.0.{member}:9512",
            "peer.tls_dir": self.directory / "pki" / f"member-{member}",
            "audit.file": self.directory / f"audit-{member}.jsonl",
        }
        command = ["jeroboam", "server", *flags, *(f"--set={key}={value}" for key, value in settings.items())]
        with (self.directory / f"member-{member}.log").open("a") as log:
            self.processes[member] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill(self, member: int) -> None:
        process = self.processes.pop(member)
        process.kill()
        process.wait()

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
