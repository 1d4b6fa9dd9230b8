"""Seeded actions on a lived-in cluster. After each, the cluster must work, and hold the data that the actions so far imply.

TEST_CLOUD_SEED selects the sequence, and TEST_CLOUD_DRAWS its length.
"""

import os
import random

import lived_in
import members
from cloud import Cluster, etcd_members, eventually, log
from maintenance import nodes, restore_from, take_snapshot


class Actions:
    def __init__(self, cluster: Cluster, templates: list[str], flavors: list[str], rng: random.Random) -> None:
        self.cluster, self.templates, self.flavors, self.rng = cluster, templates, flavors, rng
        # The value in the cluster's etcd, and the snapshots of its minor version, each with the value in it.
        self.value = ""
        self.snapshots: list[tuple[str, str]] = []

    def change(self, verb: str, *arguments: str) -> None:
        self.cluster.change("cluster", verb, self.cluster.name, *arguments)

    def other_size(self) -> str:
        return "2" if self.cluster.show()["node_count"] == 1 else "1"

    def other_flavor(self, field: str) -> None:
        self.change("update", "replace", f"{field}={next(name for name in self.flavors if name != self.cluster.show()[field])}")

    def resize(self) -> None:
        self.change("resize", self.other_size())

    def cancel_and_undo(self) -> None:
        tenant, path, count = self.cluster.tenant, f"/clusters/{self.cluster.name}", self.cluster.show()["node_count"]
        before = nodes(self.cluster)
        tenant.magnum("POST", f"{path}/actions/resize", {"node_count": count + 1})
        eventually("the new server", lambda: nodes(self.cluster) != before)
        tenant.magnum("POST", f"/operations/{tenant.magnum('GET', f'{path}/operations')['operations'][0]['operation']}/cancel")
        self.cluster.wait("UPDATE_FAILED")
        self.change("resize", str(count))

    def replace_workers(self) -> None:
        self.other_flavor("flavor_id")

    def replace_master(self) -> None:
        masters = list(self.cluster.nodes("master"))
        if len(masters) == 1:
            self.other_flavor("master_flavor_id")
        else:
            self.change("resize", str(len(masters)), "--nodegroup", "default-master", "--nodes-to-remove", self.rng.choice(masters))

    def upgrade(self) -> None:
        version = self.cluster.show()["coe_version"]
        self.change("upgrade", self.templates[version == "v1.34.0"])
        if not version.startswith("v1.34."):
            self.snapshots.clear()

    def change_add_on(self) -> None:
        self.change("update", "replace", f"labels/hello_greeting=hi{self.rng.randrange(10**6)}")

    def rotate_ca(self) -> None:
        self.cluster.change("ca", "rotate", self.cluster.name)
        self.cluster.configure()

    def rotate_credentials(self) -> None:
        self.cluster.tenant.magnum("PATCH", f"/credentials/{self.cluster.name}")
        self.cluster.wait("UPDATE_COMPLETE")

    def snapshot(self) -> None:
        self.snapshots.append((take_snapshot(self.cluster), self.value))

    def restore(self) -> None:
        if not self.snapshots:
            self.snapshot()
        snapshot, self.value = self.rng.choice(self.snapshots)
        restore_from(self.cluster, snapshot)

    def reboot(self) -> None:
        name, node = self.rng.choice(list(self.cluster.nodes().items()))
        self.cluster.tenant.cli("server", "reboot", "--hard", "--wait", nodes(self.cluster)[name])
        boot = node["status"]["nodeInfo"]["bootID"]
        eventually(f"{name} to return", lambda: self.cluster.nodes()[name]["status"]["nodeInfo"]["bootID"] != boot)

    def restart_members(self) -> None:
        members.restart()


ACTIONS = [
    Actions.resize,
    Actions.cancel_and_undo,
    Actions.replace_workers,
    Actions.replace_master,
    Actions.upgrade,
    Actions.change_add_on,
    Actions.rotate_ca,
    Actions.rotate_credentials,
    Actions.snapshot,
    Actions.restore,
    Actions.reboot,
    Actions.restart_members,
]


def run(cluster: Cluster, templates: list[str], flavors: list[str]) -> None:
    """`templates` are those of 1.34.0 and of a later patch release."""
    seed, count = os.environ.get("TEST_CLOUD_SEED", "1"), int(os.environ.get("TEST_CLOUD_DRAWS", "20"))
    rng = random.Random(f"{seed} {cluster.name}")
    actions, masters = Actions(cluster, templates, flavors, rng), cluster.show()["master_count"]
    # Every action comes once before any comes twice.
    drawn = [action for _ in range(0, count, len(ACTIONS)) for action in rng.sample(ACTIONS, len(ACTIONS))]
    for number, action in enumerate(drawn[:count], 1):
        log(f"seed {seed}, action {number} of {count}: {action.__name__}")
        actions.value = str(number)
        cluster.apply(lived_in.manifest("v1", "ConfigMap", "drawn", data={"value": actions.value}))
        action(actions)
        lived_in.assert_works(cluster)
        assert cluster.get("configmap", "drawn")["data"]["value"] == actions.value
        assert cluster.servers() == nodes(cluster) and len(etcd_members(cluster)) == masters
