"""Draws clusters, lets Magnum's drivers create them, and writes one case for each seed. See docs/internals/adoption-tests.md."""

import argparse
import contextlib
import dataclasses
import json
import logging
import multiprocessing
import os
import random
import sys
import tempfile
import warnings
from pathlib import Path
from typing import Any

import blueprint
import catalog
import expansion
import management
import workload
from catalog import Json, Refused, Release
from controllers import Controllers
from draw import Draw, draw
from kubeadm import Kubeadm
from provider import API_PORT, Provider, api_settings

ATTEMPTS = 30


def edit_ranges(objects: list[Json], rows: Json) -> None:
    labels = rows["template"]["labels"] | rows["cluster"]["labels"]
    balancer, _ = api_settings(blueprint.of_kind(objects, "OpenStackCluster")[0]["spec"])
    if ranges := labels.get("api_master_lb_allowed_cidrs"):
        balancer["allowedCIDRs"] = ranges.split(",")


class Renderer:
    """Renders the cases of one release."""

    def __init__(self, release: Release, options: argparse.Namespace, api: management.Api, conductor: Any) -> None:
        self.release, self.options, self.api, self.conductor = release, options, api, conductor

    def case(self, seed: int) -> Json:
        refusals: list[str] = []
        for attempt in range(ATTEMPTS):
            try:
                case = self.render(draw(self.release, seed, attempt), random.Random(seed))
            except Refused as refusal:
                refusals.append(str(refusal))
            else:
                return {"seed": seed, "release": str(self.release), "refused_draws": refusals, **case}
            finally:
                expansion.forget(self.api, "magnum-demo" if self.release.chart else "magnum-system")
        raise RuntimeError(f"all draws of seed {seed} were refused: {refusals}")

    def expand(self, drawn: Draw, rows: Json) -> list[Json]:
        helm = self.options.programs / "helm"
        if self.release.driver == catalog.CLUSTER_API:
            return expansion.of_topology(self.api, helm, rows)
        chart = self.options.provided / f"openstack-cluster-{self.release.chart}"
        objects = expansion.of_chart(self.api, helm, chart, rows["cluster"]["stack_id"])
        if drawn.edits_ranges:
            edit_ranges(objects, rows)
        return objects

    def render(self, drawn: Draw, dice: random.Random) -> Json:
        version = self.release.kubernetes
        rows = self.conductor.create(drawn)
        rows["cluster"] |= {"api_address": f"https://{catalog.API_HOST}:{API_PORT}", "coe_version": f"v{version}"}
        stored = self.expand(drawn, rows)
        latest = expansion.in_version(self.api, stored, "v1beta2")
        groups = blueprint.blueprints(latest, rows["groups"], drawn.compute_zones)
        objects = json.loads(json.dumps(expansion.in_version(self.api, stored, drawn.api_version)))
        (cluster,), (infrastructure,) = blueprint.of_kind(objects, "Cluster"), blueprint.of_kind(objects, "OpenStackCluster")

        provider = Provider(drawn, version, cluster, infrastructure, dice)
        provider.resources["server_groups"] = [group | {"members": []} for group in self.conductor.server_groups]
        controllers = Controllers(objects, provider, dice)
        servers = {name: controllers.add_group(group) for name, group in groups.items()}
        controllers.settle()

        masters = groups["default-master"]
        kubeadm = self.options.programs / f"kubeadm-{version}"
        plane = workload.control_plane(Kubeadm(kubeadm), self.options.programs / "kubectl", cluster, masters, version)
        nodes = [workload.node(server, groups[name], version) for name in groups for server in servers[name]]
        return {
            "kubernetes": version,
            "draw": dataclasses.asdict(drawn),
            "magnum": rows,
            "management": objects,
            "cloud": provider.resources,
            # The members' host reaches a private address only on a user's network, which is taken to be routed.
            "is_reachable": provider.has_floating_ip or bool(rows["cluster"]["fixed_network"]),
            "workload": workload.system_objects(plane, masters, servers["default-master"]) + nodes,
            "blueprints": {name: dataclasses.asdict(group) for name, group in groups.items()},
            "control_plane": plane,
        }


def render_release(release: Release, seeds: list[int], options: argparse.Namespace, directory: Path) -> None:
    """Needs a process of its own, because all releases of a driver have the same modules."""
    api = management.Api(directory)
    # Python's requests would prefer these to the kubeconfig's CA, and eventlet's threads hang.
    for name in ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"):
        os.environ.pop(name, None)
    os.environ.update(KUBECONFIG=str(api.kubeconfig), EVENTLET_THREADPOOL_SIZE="0")
    warnings.simplefilter("ignore")
    logging.disable(logging.WARNING)
    sys.path.insert(0, str(options.drivers / f"{release.driver}-{release.version}"))
    with tempfile.TemporaryDirectory() as scratch, contextlib.chdir(scratch):
        tempfile.tempdir = scratch
        import conductor

        renderer = Renderer(release, options, api, conductor.Conductor(release))
        for seed in seeds:
            case = renderer.case(seed)
            (options.cases / f"{seed:04}.json").write_text(json.dumps(case))
            print(f"seed {seed}: {release}, after {len(case['refused_draws'])} refused draws", flush=True)


def render_all(options: argparse.Namespace, directory: Path) -> None:
    seeds: dict[Release, list[int]] = {}
    for seed in range(options.first, options.first + options.count):
        seeds.setdefault(catalog.release_of(seed), []).append(seed)
    options.cases.mkdir(parents=True, exist_ok=True)
    for release, own in seeds.items():
        process = multiprocessing.get_context("fork").Process(target=render_release, args=(release, own, options, directory))
        process.start()
        process.join()
        if process.exitcode:
            sys.exit(f"failed to render the cases of {release}")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    for name, content in (
        ("cases", "receives the cases"),
        ("provided", "has Cluster API's managers and manifests, and openstack-cluster-VERSION"),
        ("programs", "has etcd, kube-apiserver, kubectl, helm and kubeadm-VERSION"),
        ("drivers", "has the Python packages of each release in DRIVER-VERSION"),
    ):
        parser.add_argument(f"--{name}", type=lambda path: Path(path).resolve(), required=True, help=f"the directory that {content}")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--count", type=int, default=200)
    return parser.parse_args()


def main() -> None:
    options = parse_options()
    # After a failure, the directory stays for its logs.
    directory = tempfile.TemporaryDirectory(prefix="management-", delete=False)
    with management.running(Path(directory.name), options.programs, options.provided):
        render_all(options, Path(directory.name))
    directory.cleanup()


if __name__ == "__main__":
    main()
