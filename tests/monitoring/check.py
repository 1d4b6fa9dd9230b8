"""Checks metrics, alerts, the dashboard and traces on a running Raft group. `make monitoring` runs it in namespaces of its own."""

import json
import os
import re
import shutil
import subprocess
import sys
import time
import urllib.error
from pathlib import Path

from collector import Collector
from group import MEMBERS, RESERVE_BYTES, Group, address, request, run, wait_for
from prometheus import INTERVAL, SHIPPED, Prometheus

CURRENT_NAME = r"\b(?:jeroboam|process)_[a-z_]+"


def passed(text: str) -> None:
    print(f"ok: {text}", flush=True)


def check_traces(group: Group, collector: Collector) -> None:
    # Member 1 receives the requests, so another one must own the clusters.
    group.command("member", "drain", "1")
    for driver, coe, call in [
        ("local", "swarm", "Docker: "),
        ("heat", "swarm-mode", "POST Heat"),
        ("attach", "kubernetes", "POST Kubernetes"),
    ]:
        trace = group.create_cluster(driver, driver, coe).removeprefix("req-").replace("-", "")
        path = wait_for(f"the trace to {call}", lambda trace=trace, call=call: collector.path_to(trace, call))
        assert (path[0].name, path[0].member, path[0].attributes["http.response.status_code"]) == ("POST /v1/clusters", "member-1", 202)
        assert path[1].member != "member-1" and path[1].attributes["jeroboam.operation.id"] == path[0].attributes["jeroboam.operation.id"]
        passed("one trace: " + " > ".join(f"{span.name} ({span.member})" for span in path))

    caller = ("4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7")
    request_id = group.create_cluster("called", "local", "swarm", {"traceparent": f"00-{caller[0]}-{caller[1]}-01"})
    root = wait_for("the operation's trace", lambda: collector.path_to(request_id.removeprefix("req-").replace("-", ""), "Docker: "))[0]
    [server] = wait_for("the request's span", lambda: [span for span in list(collector.spans) if (span.trace, span.parent) == caller])
    assert (server.links, root.links) == ([(root.trace, root.id)], [(server.trace, server.id)]), (server, root)
    passed("a request with traceparent joins its caller's trace, and is linked with its operation's")
    group.command("member", "undrain", "1")


def check_dashboard(group: Group, prometheus: Prometheus) -> None:
    dashboard = json.loads((SHIPPED / "dashboard.json").read_text())
    [jobs] = [variable["query"] for variable in dashboard["templating"]["list"] if variable["name"] == "job"]
    metric, label = re.findall(r"\w+", jobs.removeprefix("label_values"))
    [job] = prometheus.get(f"label/{label}/values", **{"match[]": metric})
    queries = [target["expr"] for panel in dashboard["panels"] for target in panel.get("targets", [])]
    assert queries
    # A rate needs a second operation of the same kind on the same owner.
    for number in range(len(MEMBERS) + 1):
        group.create_cluster(f"more-{number}", "local", "swarm")
        time.sleep(INTERVAL)
    for query in queries:
        expression = query.replace("$job", job).replace("$__rate_interval", "5m")
        # The leader first reports the CAs' expiry a minute after its start.
        wait_for(query, lambda expression=expression: any(series["value"][1] != "NaN" for series in prometheus.query(expression)))
    passed(f"all {len(queries)} queries of the dashboard return data")


def check_metrics() -> None:
    served = set()
    for member in MEMBERS:
        text = request(member, "/metrics", headers={"Accept": "text/plain; version=0.0.4"})[1].decode()
        current = "".join(line for line in text.splitlines(keepends=True) if re.match(rf"(# \w+ )?{CURRENT_NAME}", line))
        subprocess.run(["promtool", "check", "metrics"], input=current, text=True, check=True, timeout=60)
        served |= set(re.findall(r"^# TYPE (\w+)", current, re.MULTILINE))
    passed(f"promtool accepts the {len(served)} current metrics")

    documented = set(re.findall(CURRENT_NAME, Path("docs/operating/monitoring.md").read_text()))
    assert served == documented, f"served or documented, but not both: {served ^ documented}"
    passed("all of them are documented")


def check_samples(prometheus: Prometheus) -> None:
    """Runs after a fault, because a healthy group has no condition."""
    stored = set(prometheus.get("label/__name__/values"))
    used = set(re.findall(CURRENT_NAME, (SHIPPED / "alerts.yml").read_text()))
    assert used <= stored, f"the rules use metrics without samples: {used - stored}"
    passed(f"the {len(used)} metrics that the rules use have samples")


def check_healthy(prometheus: Prometheus) -> None:
    rules = [rule for group in prometheus.get("rules")["groups"] for rule in group["rules"]]
    assert rules and all(rule["health"] == "ok" for rule in rules), rules
    # Most alerts fire only after minutes, so none may be pending either, except those that measure the test machine's speed.
    speed = {"JeroboamFsyncSlow", "JeroboamLatencyHigh"}
    wait_for("no pending alert", lambda: set(dict(prometheus.alerts("pending"))) <= speed)
    assert not prometheus.ever_fired(), prometheus.ever_fired()
    passed(f"a healthy group: none of the {len(rules)} alerts has fired")


def expect_alert(prometheus: Prometheus, cause: str, alert: tuple[str, str]) -> None:
    began = time.monotonic()
    firing = wait_for(alert[0], lambda: prometheus.alerts("firing"))
    assert firing == {alert}, firing
    passed(f"{cause}: only {' on '.join(filter(None, alert))} fires, after {time.monotonic() - began:.0f} s")


def check_full_disk(group: Group, prometheus: Prometheus) -> None:
    filler = group.disk(2) / "filler"
    with filler.open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(group.disk(2)).free - RESERVE_BYTES // 2)
    expect_alert(prometheus, "a full disk", ("JeroboamDiskFull", address(2)))
    wait_for("its condition", lambda: prometheus.query('jeroboam_condition{kind="disk_space",severity="alarm"} == 1'))
    try:
        group.create_cluster("refused", "local", "swarm")
        raise AssertionError("the alert says that creates are refused")
    except urllib.error.HTTPError as error:
        assert error.code == 503, error
    filler.unlink()
    wait_for("the alert to end", lambda: not prometheus.alerts("firing"))


def check_lost_quorum(group: Group, prometheus: Prometheus) -> None:
    group.kit.request({"kill": 3})
    wait_for("the quorum to be at risk", lambda: "JeroboamQuorumAtRisk" in dict(prometheus.alerts("pending")))
    group.kit.request({"kill": 2})
    expect_alert(prometheus, "a lost quorum", ("JeroboamQuorumLost", ""))
    group.kit.request("start")
    wait_for("the alert to end", lambda: not prometheus.alerts("firing") and prometheus.query("jeroboam_raft_voters_responding == 3"))
    assert prometheus.ever_fired() == {"JeroboamDiskFull", "JeroboamQuorumLost"}, prometheus.ever_fired()
    passed("both alerts have ended with their causes, and no other has fired")


def main() -> None:
    directory = Path(sys.argv[1])
    run("ip", "link", "set", "lo", "up")
    collector = Collector()
    group = Group(directory, collector.url)
    prometheus = Prometheus(directory)
    check_traces(group, collector)
    check_dashboard(group, prometheus)
    check_metrics()
    check_healthy(prometheus)
    check_full_disk(group, prometheus)
    check_samples(prometheus)
    check_lost_quorum(group, prometheus)


if __name__ == "__main__":
    main()
