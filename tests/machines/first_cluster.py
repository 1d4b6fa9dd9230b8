"""Follows the tutorial on a cloud that knows nothing of Jeroboam, and then tests doctor's trial and the Ansible role.

usage: cargo xtask test-setup [STEP…]

The hosts are servers of the test cloud. They have no sshd, so `ssh` is a stand-in that enters them. The operator's machine is this one
under an overlay, which takes the package.
"""

import base64
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import usage

if __name__ == "__main__":
    usage.exit_on_help(__file__)

import requests

from cloud import OUTSIDE, ROOT, WORK, Json, Tenant, eventually, log, machines, run, run_steps

HOME = WORK / "operator"
CACHE = Path(os.environ["TEST_CLOUD_HOME"]).parent
HOSTS = [f"198.51.100.{number}" for number in (11, 12, 13, 14)]
IMAGE = "kubernetes-v1.34.3"
PLAYBOOK = "ansible-playbook /usr/share/jeroboam/ansible/site.yml"
# Those of `sudo` and `ssh` that the tutorial and Ansible use.
SUDO = '#!/bin/sh\nexec "$@"\n'
SSH = f"""#!/bin/bash
while [[ $1 == -* ]]; do [[ $1 == -o ]] && shift; shift; done
server=$(cat {HOME}/hosts/"$1") || exit 255
shift
exec {os.environ["XTASK"]} machines exec "$server" sh -c "$*"
"""
OVERLAY = """for top in usr etc var; do
    mkdir -p "$0/$top/upper" "$0/$top/work"
    mount -t overlay overlay -o "lowerdir=/$top,upperdir=$0/$top/upper,workdir=$0/$top/work" "/$top"
done
exec bash -euo pipefail -c "$1"
"""
admin = Tenant("admin")


def shell(script: str, cloud: str = "admin", status: int = 0, **variables: str) -> str:
    """Runs commands on the operator's machine, agrees to a question, and returns both outputs."""
    environment = os.environ | {"OS_CLOUD": cloud, "HOME": str(HOME), "PATH": f"{HOME}/bin:{os.environ['PATH']}", "LC_ALL": "C.UTF-8"}
    environment |= {"ANSIBLE_REMOTE_USER": "root", "ANSIBLE_SSH_TRANSFER_METHOD": "piped", "ANSIBLE_PIPELINING": "1"}
    environment |= {"ANSIBLE_PYTHON_INTERPRETER": "/usr/bin/python3", "JEROBOAM_CACHE": str(CACHE)} | variables
    command = ["unshare", "--mount", "sh", "-ec", OVERLAY, str(WORK / "overlay"), script]
    streams = {"input": "y\n", "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    result = subprocess.run(command, cwd=HOME, env=environment, text=True, timeout=1800, **streams)
    with (WORK / "operator.log").open("a") as file:
        file.write(f"$ {script}\n{result.stdout}")
    assert result.returncode == status, f"{script}: status {result.returncode}\n{result.stdout[-4000:]}"
    return result.stdout


def on_host(address: str, script: str) -> str:
    return machines("exec", (HOME / "hosts" / address).read_text(), "sh", "-ec", script)


def play(site: str, package: str, status: int = 0, **variables: object) -> str:
    extra = shlex.quote(json.dumps({"jeroboam_package": package, **variables}))
    return shell(f"{PLAYBOOK} -i {site}/inventory.yml -e {extra}", status=status)


def changes(output: str) -> int:
    counts = re.findall(r" changed=(\d+)", output)
    assert counts, output
    return sum(map(int, counts))


def group(address: str = HOSTS[0]) -> Json:
    return json.loads(on_host(address, "jeroboam status --json"))


def voters(address: str = HOSTS[0]) -> dict[int, str]:
    status = group(address)
    assert status["health"] == "healthy", status
    return {member["number"]: member["peer_address"].partition(":")[0] for member in status["members"] if member["voter"]}


def offer(is_enabled: bool, *types: str) -> None:
    for service in admin.api.identity.services():
        if service.type in types:
            admin.api.identity.update_service(service, enabled=is_enabled)


def wipe(address: str) -> None:
    on_host(address, "dpkg --purge jeroboam; rm -rf /etc/jeroboam /var/lib/jeroboam*")


def remove_traces() -> None:
    identity = admin.api.identity
    for user in identity.users(name="jeroboam"):
        identity.delete_user(user)
    for service in identity.services(type="container-infra"):
        identity.delete_service(service)


def forget() -> None:
    """Leaves a cloud like Kolla's default one: no trace of Jeroboam, and neither TLS, Cinder nor Octavia."""
    remove_traces()
    offer(False, "block-storage", "volumev3", "load-balancer")


def hosts(addresses: list[str] = HOSTS) -> None:
    """Boots hosts with systemd on the provider network, and fills the operator's directory."""
    for name in ("hosts", "bin"):
        (HOME / name).mkdir(parents=True, exist_ok=True)
    for name, text in (("sudo", SUDO), ("ssh", SSH)):
        (HOME / "bin" / name).write_text(text)
        (HOME / "bin" / name).chmod(0o755)
    run("qemu-img", "create", "-f", "qcow2", str(HOME / f"{IMAGE}.qcow2"), "64M")
    api, sudo = admin.api, {"path": "/usr/local/bin/sudo", "permissions": "0755", "content": SUDO}
    user_data = "#cloud-config\n" + json.dumps({"write_files": [sudo], "runcmd": ["systemctl disable --now kubelet containerd"]})
    fields = {"image_id": api.image.find_image("kubernetes").id, "flavor_id": api.compute.find_flavor("node").id, "has_config_drive": True}
    fields["user_data"] = base64.b64encode(user_data.encode()).decode()
    for address in addresses:
        network = api.network.find_network("provider").id
        port = api.network.create_port(network_id=network, fixed_ips=[{"ip_address": address}], port_security_enabled=False)
        server = api.compute.create_server(name=f"host-{address[-2:]}", networks=[{"port": port.id}], **fields)
        (HOME / "hosts" / address).write_text(server.id)
    for address in addresses:
        eventually(f"the host {address}", lambda address=address: on_host(address, "ls /var/lib/cloud/instance/boot-finished"))
        # A development build may use conda-forge's RocksDB.
        for library in re.findall(rf"=> ({re.escape(str(CACHE))}\S+)", run("ldd", os.environ["JEROBOAM_BINARY"])):
            copy = f"cat >/usr/local/lib/{Path(library).name}; ldconfig"
            with open(library, "rb") as file:
                subprocess.run([HOME / "bin/ssh", address, copy], stdin=file, check=True, timeout=120)


def package() -> str:
    """Returns the name of the current package in the operator's directory."""
    for old in HOME.glob("jeroboam_*.deb"):
        old.unlink()
    return Path(shutil.copy(os.environ["JEROBOAM_PACKAGE"], HOME)).name


def tutorial_commands(heading: str) -> list[str]:
    """The page's own text. Only its addresses are replaced, and the programs that no package has."""
    page = (ROOT / "docs/operating/tutorial.md").read_text().replace("containers.example.org", HOSTS[0]).replace("192.0.2.", "198.51.100.")
    page = page.replace("kubernetes-v1.36.3", IMAGE).replace("--image ", "--network-driver flannel --image ")
    section = page.partition(f"## {heading}\n")[2].partition("\n## ")[0]
    found = [line for block in re.findall(r"```sh\n(.*?)```", section, re.S) for line in block.replace("\\\n", "").splitlines()]
    assert not [line for line in found if re.search("[;&|]", line)], found
    return found


def follow_operator(after_each: Callable[[], None] = lambda: None) -> None:
    package()
    commands = tutorial_commands("The operator")
    assert 0 < len(commands) <= 5, commands
    for command in commands:
        log(command)
        output = shell(command)
        # A container's root directory takes the place of the image's disk.
        if image := admin.api.image.find_image(IMAGE):
            admin.api.image.update_image(image, test_cloud_root="kubernetes-next")
        after_each()
    assert "the server reaches api_url" in output and "the server reaches Keystone" in output, output


def follow_tenant(cloud: str) -> None:
    commands = tutorial_commands("The tenant")
    assert 0 < len(commands) <= 3, commands
    for command in commands:
        log(command)
        output = shell(command, cloud, OS_CACERT="site/api-ca.pem")
    assert output.count(" Ready ") == 2, output


def tutorial() -> None:
    """The tutorial's text leads to a cluster with two ready nodes, which `openstack coe` lists too."""
    follow_operator()
    follow_tenant("demo")
    listed = shell("openstack coe cluster list", "demo", OS_CACERT="site/api-ca.pem")
    assert "CREATE_COMPLETE" in listed, listed
    shell("jeroboam cluster delete web --wait", "demo", OS_CACERT="site/api-ca.pem")


def second_run() -> None:
    """Neither the setup nor the role changes anything, and no file has the administrator's password."""
    files = {path: path.read_bytes() for path in (HOME / "site").rglob("*") if path.is_file()}
    assert json.loads(shell(f"jeroboam setup --image {IMAGE}.qcow2 --json"))["actions"] == []
    starts = [member["incarnation"] for member in group()["members"]]
    assert changes(play("site", package())) == 0
    assert [member["incarnation"] for member in group()["members"]] == starts
    assert files == {path: path.read_bytes() for path in (HOME / "site").rglob("*") if path.is_file()}
    password = admin.api.config.get_auth_args()["password"].encode()
    assert not [path for path, content in files.items() if password in content]
    assert b"PRIVATE KEY" not in files[HOME / "site/api-ca.pem"] + files[HOME / "site/etc/node-ca.pem"]


def whole_cloud() -> None:
    """With Cinder and Octavia, the template for another image has volumes and a load balancer."""
    offer(True, "block-storage", "volumev3", "load-balancer")
    actions = json.loads(shell("jeroboam setup --image kubernetes --json 2>/dev/null"))["actions"]
    assert any("load-balancer_member" in action for action in actions), actions
    assert any("volumes of 20 GB and a load balancer" in action for action in actions), actions
    shell("jeroboam cluster create large --template kubernetes --masters 3 --plan", "demo", OS_CACERT="site/api-ca.pem")


def faults() -> None:
    """The trial names a missing role, an unreachable `api_url` and a wrong CA within two minutes each, and leaves nothing."""
    identity, service = admin.api.identity, admin.api.identity.find_project("service").id

    def resources() -> set[str]:
        servers = admin.api.compute.servers(all_projects=True, project_id=service)
        return {item.id for items in (servers, admin.api.network.networks(), admin.api.network.routers()) for item in items}

    def fails(options: str, found: str, fix: str) -> None:
        began = time.monotonic()
        findings = json.loads(shell(f"ssh {HOSTS[0]} jeroboam doctor --trial --json {options} 2>/dev/null", status=1))
        failures = [finding for finding in findings if finding["verdict"] == "mend"]
        log(f"after {time.monotonic() - began:.0f} s: {failures}")
        assert any(found in failure["found"] and fix in failure["cure"] for failure in failures) and time.monotonic() - began < 120

    before, user, role = resources(), identity.find_user("jeroboam"), identity.find_role("member")
    identity.unassign_domain_role_from_user("default", user, role, inherited=True)
    fails("", "lacks the role member", "openstack role add --user jeroboam")
    assert "give jeroboam the role member in all projects" in shell("jeroboam setup")
    # Only the member's own host reaches this address.
    fails("--set drivers.openstack.api_url=https://127.0.0.1:9511/v1", "does not reach api_url", "an address that the external network")
    fails(f"--set drivers.openstack.api_url=https://{HOSTS[3]}:9511/v1", "does not reach api_url", "open its port")
    fails("--set drivers.openstack.node_ca_file=/etc/jeroboam/tls/ca.pem", "certificate", "node_ca_file")
    on_host(HOSTS[0], "jeroboam doctor --trial & until grep -qs '\"Server\"' /var/lib/jeroboam/trial.jsonl; do sleep 1; done; kill -9 $!")
    assert resources() > before
    on_host(HOSTS[0], "jeroboam doctor --trial")
    assert resources() == before


def membership() -> None:
    """The role adds a member at the second attempt, replaces one whose disk is lost, and replaces a dead host."""
    inventory, name = HOME / "site/inventory.yml", package()
    three = inventory.read_text()
    inventory.write_text(f'{three}    "{HOSTS[3]}":\n')
    rule = "OUTPUT -p tcp --dport 9512 -j REJECT"
    on_host(HOSTS[3], f"iptables -I {rule}")
    assert "cannot be reached" in play("site", name, status=2, jeroboam_wait_seconds=60)
    # The process has the token until it ends. The file is as an interrupted run leaves it.
    on_host(HOSTS[3], f"systemctl stop jeroboam; iptables -D {rule}; touch /run/jeroboam-first-start")
    play("site", name)
    on_host(HOSTS[3], "! test -e /run/jeroboam-first-start")
    assert voters() == {1: HOSTS[0], 2: HOSTS[1], 3: HOSTS[2], 5: HOSTS[3]} and len(group()["members"]) == 4

    wipe(HOSTS[0])
    assert '"jeroboam_remove\\": [1]' in play("site", name, status=2)
    play("site", name, jeroboam_remove=[1])
    assert voters() == {2: HOSTS[1], 3: HOSTS[2], 5: HOSTS[3], 6: HOSTS[0]}
    assert "is on a host of the inventory" in play("site", name, status=2, jeroboam_remove=[5])

    wipe(HOSTS[3])
    inventory.write_text(three)
    play("site", name, jeroboam_remove=[5])
    assert voters() == {2: HOSTS[1], 3: HOSTS[2], 6: HOSTS[0]}


def broken_change() -> None:
    """A configuration that does not start stops the role at the first host, and the next run repairs that."""
    config, name = HOME / "site/etc/jeroboam.toml", package()
    good = config.read_text()
    config.write_text(good.replace("[api]\n", "[api]\nlisen = 1\n"))
    assert "api.lisen" in play("site", name, status=2) and len(voters()) == 3
    config.write_text(good.replace("[api]\n", '[api]\npolicy = "/nonexistent"\n'))
    starts = {member["number"]: member["incarnation"] for member in group(HOSTS[1])["members"]}
    assert "api.policy" in play("site", name, status=2)
    assert {member["number"]: member["incarnation"] for member in group(HOSTS[1])["members"]} == starts
    config.write_text(good)
    play("site", name)
    assert len(voters()) == 3

    shell(f"jeroboam setup --dir other --user other-site --members {HOSTS[0]} --api-url https://{HOSTS[0]}:9511/v1")
    assert "a group with another CA" in play("other", name, status=2)
    on_host(HOSTS[2], "systemctl stop jeroboam")
    config.write_text(good + "# A change\n")
    assert "--limit for its host" in play("site", name, status=2, jeroboam_wait_seconds=4)

    for address in HOSTS[:3]:
        wipe(address)
    assert "a group may exist" in play("site", name, status=2)
    (HOME / "site/group-created").unlink()
    inventory = HOME / "site/inventory.yml"
    inventory.write_text(inventory.read_text() + '    "no-such-host":\n')
    assert "All hosts of the inventory must respond" in play("site", name, status=2)


@contextmanager
def kolla_balancer(site: str) -> Iterator[None]:
    """Renders the fragment as Kolla does, with Ansible's module `template`, and runs it under defaults like Kolla's."""
    arguments = f"-e kolla_external_vip_address={OUTSIDE} -a 'src={site}/kolla/jeroboam.cfg dest=fragment.cfg'"
    shell(f"ansible localhost -m template {arguments}")
    (HOME / "main.cfg").write_text("defaults\n  retries 3\n  timeout check 10s\n  balance roundrobin\n")
    with subprocess.Popen(["haproxy", "-db", "-q", "-f", "main.cfg", "-f", "fragment.cfg"], cwd=HOME) as haproxy:
        try:
            yield
        finally:
            haproxy.terminate()


@contextmanager
def load(url: str, authority: Path) -> Iterator[None]:
    """Two clients create, read and delete templates, on a new connection for each request and without retries. All must succeed."""
    stop, failures, count = threading.Event(), [], [0]
    headers = {"X-Auth-Token": Tenant("demo").api.session.get_token()}

    def send(method: str, path: str, body: Json | None = None) -> Json:
        response = requests.request(method, f"{url}/clustertemplates{path}", json=body, headers=headers, verify=authority, timeout=30)
        assert response.ok, response.text
        count[0] += 1
        return response.json() if response.content else {}

    def client() -> None:
        while not stop.wait(0.05):
            try:
                uuid = send("POST", "", {"coe": "kubernetes", "image_id": "kubernetes"})["uuid"]
                assert send("GET", f"/{uuid}")["uuid"] == uuid
                send("DELETE", f"/{uuid}")
            except (AssertionError, requests.RequestException) as error:
                failures.append(f"{time.strftime('%H:%M:%S')} {error}")

    threads = [threading.Thread(target=client, daemon=True) for _ in range(2)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join()
    log(f"{count[0]} requests succeeded, {len(failures)} failed")
    assert count[0] > 100 and not failures, failures[:10]


def announced_expiries() -> set[str]:
    """Returns the certificates of the first host that `status`, `doctor`, the metrics and the log all report."""
    status = group()
    own = [found for found in status["conditions"] if found["kind"] == "certificate" and found["member"] == status["asked"]]
    doctor = on_host(HOSTS[0], "jeroboam doctor --json || true")
    metrics = on_host(HOSTS[0], f"curl -sSk --noproxy '*' https://{HOSTS[0]}:9622/metrics")
    journal = on_host(HOSTS[0], "journalctl -u jeroboam -o cat")
    return {
        found["subject"]
        for found in own
        if found["problem"] in doctor
        and f'kind="certificate",subject="{found["subject"]}"' in metrics
        and f'"condition":"certificate","subject":"{found["subject"]}"' in journal
    }


def renewal() -> None:
    """The role keeps a group with short-lived certificates serving, and repairs it after they have expired."""
    url, name, ca_lifetime_s = f"https://{OUTSIDE}:9622/v1", package(), 330
    lifetimes = {"jeroboam_certificate_lifetime": "300s", "jeroboam_ca_lifetime": f"{ca_lifetime_s}s"}

    def ends() -> list[str]:
        rows = [row for address in HOSTS[:3] for row in json.loads(on_host(address, "jeroboam pki show /etc/jeroboam/tls --json"))]
        return [row["expires"] for row in rows] + [shell("openssl x509 -noout -enddate -in short/etc/api.pem")]

    for address in HOSTS[:3]:
        wipe(address)
    shell(f"jeroboam setup --dir short --user short-lived --members {','.join(HOSTS[:3])} --api-url {url}")
    shell(f"jeroboam pki renew --dir short/pki --force --valid 300s --ca-valid {ca_lifetime_s}s")
    play("short", name, **lifetimes)
    assert eventually("a backup", lambda: group()["newest_backup_s"] is not None)
    with kolla_balancer("short"):
        eventually("the load balancer", lambda: shell(f"curl -sSf --noproxy '*' --cacert short/api-ca.pem {url}/"))
        began, seen = time.monotonic(), [ends()]
        with load(url, HOME / "short/api-ca.pem"):
            while time.monotonic() - began < 2 * ca_lifetime_s:
                play("short", name, **lifetimes)
                seen.append(ends())
    assert all(len(set(of_one)) > 2 for of_one in zip(*seen, strict=True)), seen
    assert all(member["incarnation"] > 2 for member in group()["members"])

    expected = {"peer.tls_dir/member.pem", "peer.tls_dir/ca.pem", "api.tls_certificate", "drivers.openstack.node_ca_file"}
    eventually("the announcements", lambda: announced_expiries() >= expected)
    eventually("the expiry", lambda: sum("has expired" in alarm for alarm in group()["alarms"]) == 3 * len(expected), 400)
    play("short", name)
    assert len(voters()) == 3 and not announced_expiries()


def upgrade() -> None:
    """The role upgrades a group of 728cfd8 behind Kolla's fragment, rolls it back and upgrades it again. No request fails."""
    url, released = f"https://{OUTSIDE}:9621/v1", os.environ["JEROBOAM_RELEASED_PACKAGE"]
    for address in HOSTS[:3]:
        wipe(address)
    shell(f"jeroboam setup --dir old --user released --members {','.join(HOSTS[:3])} --api-url {url}")
    play("old", released)
    assert group()["upgrade"]["cluster_version"] == 15
    with kolla_balancer("old"):
        notes = eventually("the load balancer", lambda: json.loads(shell("jeroboam setup --dir old --json 2>/dev/null"))["notes"])
        assert any("the catalog is left as it is" in note for note in notes), notes
        assert changes(shell(f"{PLAYBOOK} -i old/inventory.yml -e jeroboam_package={package()} --check")) == 3
        assert {member["program"] for member in group()["members"]} == {"0.2.0"}
        # As for a group that was set up by hand.
        (HOME / "bare").mkdir(exist_ok=True)
        shutil.copy(HOME / "old/inventory.yml", HOME / "bare")
        with load(url, HOME / "old/api-ca.pem"):
            play("bare", package())
            assert "--allow-downgrades" in play("bare", released, status=2)
            play("bare", released, jeroboam_allow_downgrade=True)
            assert {member["program"] for member in group()["members"]} == {"0.2.0"}
            play("old", package(), jeroboam_finalize=True)
        assert changes(play("old", package(), jeroboam_finalize=True)) == 0
        shell("jeroboam setup --dir old --replace-endpoint")
        shell("openstack coe cluster template list", "demo", OS_CACERT="old/api-ca.pem")
    status = group()["upgrade"]
    assert status["cluster_version"] == status["supported_version"] > 15 and len(voters()) == 3


STEPS = [forget, hosts, tutorial, second_run, whole_cloud, faults, membership, broken_change, renewal, upgrade]


if __name__ == "__main__":
    run_steps(STEPS, sys.argv[1:])
