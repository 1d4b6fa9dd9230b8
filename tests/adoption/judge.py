"""Judges the runner's record of each case, and prints the counts. Exits with 1 on a fault. See docs/internals/adoption-tests.md."""

import argparse
import collections
import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path

import permitted
import traits
from catalog import API_HOST, Json
from kubeadm import Kubeadm

MASTERS = "default-master"
# The steps in which the cloud must get no changing request.
QUIET_STEPS = ("inspect", "manage", "commit")
GOAL = 0.9


def node_faults(case: Json, record: Json, kubeadm: Kubeadm) -> Iterator[str]:
    for node in record["nodes"]:
        if not node["group"] or node["is_master"] != (node["group"] == MASTERS):
            yield f"a node was booted unasked | {node['name']}"
            continue
        new = traits.new_node(case, record, node, kubeadm)
        old = traits.old_node(case, node["group"], new["zone"])
        role = "master" if node["group"] == MASTERS else "worker"
        for trait in sorted(old.keys() | new.keys()):
            before, after = old.get(trait), new.get(trait)
            if before != after and not permitted.find(trait, before, after):
                yield f"a new {role} differs in {trait} | {node['group']}: {before!r} -> {after!r}"


def coverage_faults(case: Json, record: Json) -> Iterator[str]:
    booted = {node["group"] for node in record["nodes"]}
    for group in case["blueprints"].keys() - booted:
        # Without a load balancer, the API's address is that of the only master.
        if group != MASTERS or case["cloud"].get("loadbalancers"):
            yield f"a group got no node | {group}"
    present = {server["id"] for server in record["cloud"]["servers"]}
    for server in case["cloud"]["servers"] + [node["server"] for node in record["nodes"] if node["group"]]:
        if (server["id"] in present) == (server["id"] == record.get("replaced")):
            yield f"the wrong servers were deleted | {server['name']}"
    if warning := record["cluster"]["health_status_reason"].get("warning.nodes"):
        yield f"the next change would replace nodes | {warning}"
    zones = case["blueprints"][MASTERS]["zones"]
    masters = {item["spec"]["providerID"].rpartition("/")[2] for item in record["registered"] if is_master(item)}
    used = [server["OS-EXT-AZ:availability_zone"] for server in record["cloud"]["servers"] if server["id"] in masters]
    if zones and len(set(used)) != min(len(zones), len(used)):
        yield f"the masters are not spread | {used} of {zones}"


def is_master(node: Json) -> bool:
    return "node-role.kubernetes.io/control-plane" in node["metadata"]["labels"]


def listener_ranges(balancer: Json) -> set[str]:
    return set(balancer["listeners"][0]["allowed_cidrs"] or [])


def balancer_faults(case: Json, record: Json) -> Iterator[str]:
    for old, new in zip(case["cloud"].get("loadbalancers", []), record["cloud"]["loadbalancers"], strict=True):
        before, after = listener_ranges(old), listener_ranges(new)
        # The second is the members' own range.
        if after not in (before, before and before | {"127.0.0.0/8"}):
            yield f"the allowed ranges differ | {sorted(before)} -> {sorted(after)}"


def scaling_faults(case: Json, record: Json) -> Iterator[str]:
    workers = {name: blueprint for name, blueprint in case["blueprints"].items() if name != MASTERS}
    was_scaled = any(blueprint["bounds"] for blueprint in workers.values())
    is_scaled = any("autoscaler" in item["metadata"]["name"] for item in record["managed_deployments"])
    if is_scaled != was_scaled:
        yield f"autoscaling differs | {was_scaled} -> {is_scaled}"
    for group in record["managed"]["groups"]:
        if group["name"] == MASTERS or not is_scaled:
            continue
        before = workers[group["name"]]["bounds"]
        after = [group["min_node_count"], group["max_node_count"]]
        # The autoscaler leaves a group without an upper bound alone, and cannot change one whose bounds are equal.
        if before != after and not (before is None and after[1] in (None, after[0])):
            yield f"the autoscaler's bounds differ | {group['name']}: {before} -> {after}"
    was_healed = workers[record["nodes"][0]["group"]]["is_healed"]
    if record["is_healed"] != was_healed:
        yield f"healing differs | {was_healed} -> {record['is_healed']}"


def faults(case: Json, record: Json, kubeadm: Kubeadm) -> Iterator[str]:
    """Each has its kind, a bar, and the details."""
    for step in QUIET_STEPS:
        changes = record["changes"].get(step, [])
        # From the commit on, a restricted API also admits the members. `balancer_faults` checks the result.
        if step == "commit" and any(listener_ranges(balancer) for balancer in case["cloud"].get("loadbalancers", [])):
            changes = [change for change in changes if not change.startswith("PUT /load-balancer/v2/lbaas/listeners/")]
        if changes:
            yield f"{step} has changed the cloud | {changes}"
    if failure := record.get("failure"):
        refusals = [line for line in record["import"].splitlines() if ": refused: " in line]
        yield f"the step {failure['step']} has failed | {' '.join([*refusals, *failure['reason'].split()])}"
    elif record["report"]["verdict"] == "refused":
        obstacles = record["report"]["obstacles"]
        if not obstacles or not all(obstacle["reason"] for obstacle in obstacles):
            yield f"a refusal lacks its reason | {obstacles}"
    else:
        yield from coverage_faults(case, record)
        yield from balancer_faults(case, record)
        yield from scaling_faults(case, record)
    if "registered" in record:
        yield from node_faults(case, record, kubeadm)


def cause(case: Json, report: Json) -> str:
    """Names the first obstacle, without the names that vary."""
    if is_flatcar(case):
        return "Flatcar"
    obstacle = report["obstacles"][0]
    own = "|".join([re.escape(case["magnum"]["cluster"]["stack_id"]) + r"[\w-]*", r"[0-9a-f-]{36}"])
    return f"{obstacle['code']}: {re.sub(own, '…', obstacle['reason']):.200}"


def is_flatcar(case: Json) -> bool:
    return bool(case["magnum"]["template"]["cluster_distro"] == "flatcar")


def print_groups(title: str, groups: dict[str, list[str]]) -> None:
    print(f"{title}:" if groups else f"{title}: none")
    for name, items in sorted(groups.items(), key=lambda group: -len(group[1])):
        print(f"  {len(items):4}  {name}")
        for item in items[:3]:
            print(f"          {item:.600}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cases", type=Path, required=True, help="the directory with the cases and their records")
    parser.add_argument("--programs", type=Path, required=True, help="the directory with kubeadm-VERSION")
    options = parser.parse_args()
    counts: collections.Counter[str] = collections.Counter()
    refusals, found = collections.defaultdict(list), collections.defaultdict(list)
    releases: dict[str, list[bool]] = collections.defaultdict(list)
    for path in sorted(options.cases.glob("*.json")):
        case, text = json.loads(path.read_text()), path.with_suffix(".record").read_text()
        record = json.loads(re.sub(re.escape(json.loads(text)["host"]) + r"\b", API_HOST, text))
        kinds = {}
        for fault in faults(case, record, Kubeadm(options.programs.resolve() / f"kubeadm-{case['kubernetes']}")):
            kind, _, details = fault.partition(" | ")
            kinds[kind] = f"seed {case['seed']}, {case['release']}: {details}"
        for kind, details in kinds.items():
            found[kind].append(details)
        is_refused = record.get("report", {}).get("verdict") == "refused"
        if is_refused and not kinds:
            refusals[cause(case, record["report"])].append(f"seed {case['seed']}, {case['release']}")
        outcome = "faulty" if kinds else "refused" if is_refused else "adoptable"
        counts[outcome] += 1
        if not is_flatcar(case):
            releases[case["release"]].append(outcome == "adoptable")
    print_groups("Refusals", refusals)
    print_groups("Faults", found)
    print(f"Cases: {counts['adoptable']} adoptable, {counts['refused']} refused, {counts['faulty']} faulty")
    for release, outcomes in sorted(releases.items()):
        print(f"  {release}: {sum(outcomes)} of {len(outcomes)} without Flatcar")
    outcomes = [outcome for own in releases.values() for outcome in own]
    share = sum(outcomes) / len(outcomes)
    print(f"Adoptable without Flatcar: {sum(outcomes)} of {len(outcomes)} ({share:.1%}); the goal is {GOAL:.0%}")
    sys.exit(1 if found else 0)


if __name__ == "__main__":
    main()
