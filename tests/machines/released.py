"""A stack that release 0.1.0 created takes the current Heat template without a change to its servers."""

import os
import shutil
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from keystoneauth1.exceptions import Conflict

from cloud import MEMBERS, OPERATION_TIMEOUT_S, WORK, Cluster, Tenant, eventually
from testkit import Kit

HOME = WORK / "released"
ADDRESS = "127.0.0.1:9561"


@contextmanager
def member(binary: Path) -> Iterator[None]:
    """Runs a group of one member, because the test cloud's group has a cluster version that the release does not know."""
    addresses = {"api.listen": ADDRESS, "peer.listen": "127.0.0.1:9562"}
    with closing(Kit({name: value for name, value in os.environ.items() if not name.startswith("JEROBOAM")})) as kit:
        kit.request({"group": {"binary": binary, "directory": HOME, "config": HOME / "jeroboam.toml", "members": [addresses]}})
        kit.request("start")
        yield
        kit.request("stop")


def assert_ambiguous_image_is_refused(tenant: Tenant) -> None:
    """The release's stack knows its image only by name."""
    twin = tenant.api.image.post("/images", json={"name": "kubernetes-classic"}).json()["id"]
    try:
        tenant.magnum("POST", "/clusters/released/actions/resize", {"node_count": 0})
    except Conflict as error:
        assert f"openstack image set --name NAME {twin}" in error.response.text, error.response.text
    else:
        raise AssertionError("the resize was accepted")
    finally:
        tenant.api.image.delete_image(twin)


def take_over(released: Path) -> None:
    shutil.rmtree(HOME, ignore_errors=True)
    HOME.mkdir()
    config = (MEMBERS / "jeroboam.toml").read_text().splitlines(keepends=True)
    (HOME / "jeroboam.toml").write_text("".join(line for line in config if "addon_catalog" not in line))
    tenant = Tenant("other", f"http://{ADDRESS}/v1")
    cluster = Cluster(tenant, "released")

    def servers() -> set[tuple[str, str]]:
        """A rebuild keeps a server's ID, but changes its launch time."""
        return {(server.id, server.launched_at) for server in tenant.api.compute.servers()}

    with member(released):
        template = {"name": "released", "coe": "kubernetes", "driver": "heat", "image_id": "kubernetes-classic"}
        tenant.magnum("POST", "/clustertemplates", template | {"flavor_id": "node", "master_flavor_id": "node"})
        tenant.magnum("POST", "/clusters", {"name": "released", "cluster_template_id": "released", "node_count": 1})
        cluster.wait("CREATE_COMPLETE")
    before = servers()
    with member(MEMBERS / "jeroboam"):
        tenant.magnum("POST", "/clusters/released/nodegroups", {"name": "pool", "node_count": 1})
        cluster.wait("UPDATE_COMPLETE")
        assert "signal_auth_url" in tenant.api.orchestration.find_stack(f"jeroboam-{cluster.show()['uuid']}").parameters, "the old template"
        assert len(before) == 2 and before < servers(), servers()
        cluster.wait_healthy()
        assert_ambiguous_image_is_refused(tenant)
        tenant.magnum("DELETE", "/clusters/released")
        eventually("the deletion", lambda: not cluster.exists(), OPERATION_TIMEOUT_S)
