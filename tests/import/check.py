"""Migrates from a real Magnum as docs/operating/from-magnum.md describes it. `make import-magnum` runs this.

usage: check.py JEROBOAM OPENSTACK DIRECTORY KEYSTONE_PORT
"""

import json
import os
import shutil
import signal
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import cloud
import seed
from cloud import KEYSTONE, PASSWORD, login, openrc
from testkit import Kit

BINARY, OPENSTACK, RUN = Path(sys.argv[1]).resolve(), sys.argv[2], Path(sys.argv[3])
GLANCE_PORT, MAGNUM_PORT, JEROBOAM_PORT = (int(sys.argv[4]) + offset for offset in (1, 2, 3))
MAGNUM, JEROBOAM = (f"http://127.0.0.1:{port}/v1" for port in (MAGNUM_PORT, JEROBOAM_PORT))
OPENTOFU = Path(os.environ["JEROBOAM_CACHE"]) / "conformance/opentofu"


def expect(what: str, actual: Any, expected: Any) -> None:
    if actual != expected:
        sys.exit(f"FAILED: {what}\n  expected {expected}\n  got      {actual}")
    print(f"ok: {what}", flush=True)


def run(user: str, *command: Any, status: int = 0) -> subprocess.CompletedProcess[str]:
    done = subprocess.run(command, env=openrc(user), cwd=RUN, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300)
    if done.returncode != status:
        sys.exit(f"FAILED: {command} exited with {done.returncode}, not {status}\n{done.stdout}{done.stderr}")
    return done


def imported(*flags: str, status: int = 0) -> dict[str, Any]:
    return json.loads(run("admin", BINARY, "import", "magnum", "--json", *flags, status=status).stdout)


def results(report: dict[str, Any]) -> dict[str, str]:
    return {template["name"]: template["result"] for template in report["templates"]}


def coe(user: str, *words: str) -> Any:
    return json.loads(run(user, OPENSTACK, "coe", *words, "-f", "json").stdout)


def client_view() -> dict[str, Any]:
    """Returns what `openstack coe` shows of the service in the catalog."""
    view = {f"template list as {user}": coe(user, "cluster", "template", "list", "--limit", "100") for user in ("admin", "alice", "bob")}
    for template in view["template list as admin"]:
        view[f"template show {template['name']}"] = coe("admin", "cluster", "template", "show", template["uuid"])
    quota = ["coe", "quotas", "show", "--project-id", login("bob").get_project_id(), "--resource", "Cluster"]
    view["quotas show"] = run("admin", OPENSTACK, *quota).stdout
    return view


def api_view(url: str, uuids: list[str]) -> dict[str, Any]:
    """Returns every field but the links, also those that the client does not print."""
    view = {uuid: login("admin").get(f"{url}/clustertemplates/{uuid}").json() | {"links": None} for uuid in uuids}
    return view | {
        user: login("admin").get(f"{url}/quotas/{login(user).get_project_id()}/Cluster").json() for user in ("admin", "alice", "bob")
    }


def tofu(*words: str) -> None:
    run("alice", "env", "TF_CLI_CONFIG_FILE=/dev/null", OPENTOFU / "bin/tofu", *words, "-no-color")


def start_jeroboam(stack: ExitStack, conf: Path) -> None:
    printed = run("admin", BINARY, "import", "magnum-conf", conf)
    expect("the printed configuration has no password", PASSWORD in printed.stdout + printed.stderr, False)
    expect("an option without an equivalent is named", "[database] connection: not needed" in printed.stderr, True)
    overrides = [
        "peer.insecure=true",
        "peer.listen=127.0.0.1:0",
        "drivers.docker.endpoint=",
        "lookups.timeout=60s",
        "api.request_timeout=60s",
    ]
    toml = RUN / "jeroboam.toml"
    run("admin", BINARY, "import", "magnum-conf", conf, "--output", toml, *(f"--set={pair}" for pair in overrides))
    expect("the written configuration is private", toml.stat().st_mode & 0o777, 0o600)
    run("admin", BINARY, "import", "magnum-conf", conf, "--output", toml, status=1)
    kit = Kit(openrc("admin"))
    stack.callback(kit.close)
    member = {"api.listen": f"127.0.0.1:{JEROBOAM_PORT}", "peer.insecure": "true"}
    kit.request({"group": {"binary": BINARY, "directory": RUN / "group", "config": toml, "members": [member]}})
    kit.request("start")


def check_refusals() -> None:
    for what, user, flags, words in [
        ("a tenant cannot import", "alice", ["--to", JEROBOAM], "403"),
        ("Magnum is refused as the destination", "admin", ["--from", MAGNUM], "the destination is not Jeroboam"),
        ("Jeroboam is refused as the source", "admin", ["--from", JEROBOAM, "--to", JEROBOAM], "the source is Jeroboam"),
    ]:
        expect(what, words in run(user, BINARY, "import", "magnum", *flags, status=1).stderr, True)


def check_import(names: list[str]) -> list[str]:
    """Imports in the steps of an operator who meets both kinds of refusal. Returns the UUIDs."""
    refused = {"cluster-api": "refused", "image-gone": "refused"}
    planned = imported("--to", JEROBOAM, "--dry-run", status=6)
    expect("the dry run covers all projects and pages", results(planned), dict.fromkeys(names, "created") | refused)
    expect("the dry run writes nothing", login("admin").get(f"{JEROBOAM}/clustertemplates").json()["clustertemplates"], [])
    first = imported("--to", JEROBOAM, status=6)
    expect("the import does what the dry run said", first | {"dry_run": True}, planned)
    reasons = " ".join(template.get("reason", "") for template in first["templates"])
    expect("refusals give their reason", ["k8s_capi_helm_v1" in reasons, "image deleted" in reasons], [True, True])
    expect("quotas are created", [(quota["hard_limit"], quota["result"]) for quota in first["quotas"]], [(n, "created") for n in (0, 1, 7)])
    causes = {"old": "its stack s-1", "busy": "still working", "failed": "no stack"}
    listed = {cluster["name"]: causes[cluster["name"]] in cluster["reason"] for cluster in first["clusters"]}
    expect("clusters are listed with the reason", listed, dict.fromkeys(causes, True))
    second = imported("--to", JEROBOAM, "--skip-lookups", "--map-driver", "k8s_capi_helm_v1=heat")
    expect("a repetition adds only the rest", results(second), dict.fromkeys(names, "unchanged") | dict.fromkeys(refused, "created"))
    return [template["uuid"] for template in second["templates"]]


def compare(before: dict[str, Any], after: dict[str, Any]) -> None:
    expect("the same objects are shown", sorted(after), sorted(before))
    before["template show cluster-api"] |= {"driver": "heat", "network_driver": "calico"}
    for name, shown in before.items():
        # Templates that were imported later are listed later.
        order = (lambda rows: sorted(rows, key=lambda row: row["uuid"])) if isinstance(shown, list) else (lambda same: same)
        expect(f"openstack coe: {name} is the same", order(after[name]), order(shown))


def check_difference() -> None:
    login("alice").patch(f"{JEROBOAM}/clustertemplates/private", json=[{"op": "replace", "path": "/tags", "value": "newer"}])
    text = run("admin", BINARY, "import", "magnum", "--from", MAGNUM, "--map-driver", "k8s_capi_helm_v1=heat", status=6).stdout
    expect("a changed template is reported", "not overwritten; it differs in tags" in text, True)
    expect("and not overwritten", login("alice").get(f"{JEROBOAM}/clustertemplates/private").json()["tags"], "newer")
    print(text, end="")


def main(stack: ExitStack) -> None:
    for user in ("alice", "bob"):
        cloud.add_member(user)
    cloud.start_glance(GLANCE_PORT)
    endpoint = cloud.register("container-infra", MAGNUM)
    login.cache_clear()
    conf = cloud.configure_magnum(RUN, MAGNUM_PORT)
    seed.fill_database(conf)
    cloud.start_magnum(stack, conf, MAGNUM_PORT)
    seed.fill_api(MAGNUM)
    names = ["every-field", "image-gone", "public", "hidden", "private", "cluster-api"]
    with_tofu = (OPENTOFU / "complete").exists()
    if with_tofu:
        shutil.copy(Path(__file__).with_name("main.tf"), RUN)
        tofu("init", f"-plugin-dir={OPENTOFU / 'plugins'}")
        tofu("apply", "-auto-approve")
        names.append("managed")
    seed.round_timestamps(conf)
    before = client_view()
    expect("Magnum lists every template", sorted(row["name"] for row in before["template list as admin"]), sorted(names))

    start_jeroboam(stack, conf)
    check_refusals()
    uuids = check_import(names)
    theirs = api_view(MAGNUM, uuids)
    next(row for row in theirs.values() if row.get("name") == "cluster-api")["driver"] = "heat"
    expect("the APIs show the same fields", api_view(JEROBOAM, uuids), theirs)

    login("admin").patch(f"{KEYSTONE}/endpoints/{endpoint}", json={"endpoint": {"url": JEROBOAM}})
    compare(before, client_view())
    if with_tofu:
        tofu("plan", "-detailed-exitcode")
        print("ok: OpenTofu's state from Magnum needs no change")
    else:
        print("SKIPPED: the check of OpenTofu's state; `cargo xtask conformance opentofu` installs OpenTofu")
    check_difference()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with ExitStack() as servers:
        main(servers)
