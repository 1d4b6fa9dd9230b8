"""Fills Magnum with templates, quotas and clusters."""

import sqlite3
from contextlib import closing
from datetime import datetime
from pathlib import Path
from typing import Any

from magnum.common import service
from magnum.db import api
from magnum.db.sqlalchemy import models
from sqlalchemy import create_engine

from cloud import login

BASE = {"coe": "kubernetes", "image_id": "atomic"}


def owner(name: str) -> dict[str, str]:
    return {"project_id": login(name).get_project_id(), "user_id": login(name).get_user_id()}


def fill_database(conf: Path) -> None:
    """Writes, through Magnum's database layer, what its API would accept only with Nova, Neutron and a conductor, or in the past."""
    service.prepare_service(["seed", "--config-file", str(conf)])
    models.Base.metadata.create_all(create_engine(f"sqlite:///{conf.parent}/magnum.db"))
    database = api.get_instance()
    defaults = BASE | {"cluster_distro": "fedora-atomic", "network_driver": "flannel", "server_type": "vm", "labels": {}}
    every_field: dict[str, Any] = {
        "name": "every-field",
        "flavor_id": "m1.small",
        "master_flavor_id": "m1.large",
        "keypair_id": "key",
        "external_network_id": "public",
        "fixed_network": "private",
        "fixed_subnet": "private-v4",
        "network_driver": "calico",
        "volume_driver": "cinder",
        "dns_nameserver": "192.0.2.1,192.0.2.2",
        "apiserver_port": 6443,
        "docker_volume_size": 20,
        "docker_storage_driver": "overlay2",
        "http_proxy": "http://proxy.example:3128",
        "https_proxy": "http://proxy.example:3129",
        "no_proxy": "localhost,.example",
        "insecure_registry": "registry.example:5000",
        "registry_enabled": True,
        "tls_disabled": True,
        "master_lb_enabled": True,
        "floating_ip_enabled": False,
        "server_type": "bm",
        "tags": "a,b",
        "labels": {"kube_tag": "v1.28.9", "note": 'é "quoted", <b>'},
        "created_at": datetime(2019, 3, 4, 5, 6, 7),
        "updated_at": datetime(2021, 8, 9, 10, 11, 12),
    }
    template = database.create_cluster_template(defaults | owner("bob") | every_field)
    database.create_cluster_template(defaults | owner("bob") | {"name": "image-gone", "image_id": "deleted"})
    for name, status, stack in [
        ("old", "CREATE_COMPLETE", "s-1"),
        ("busy", "UPDATE_IN_PROGRESS", "s-2"),
        ("failed", "CREATE_FAILED", None),
    ]:
        fields = {"name": name, "status": status, "stack_id": stack, "cluster_template_id": template.uuid, "labels": {}}
        cluster = database.create_cluster(owner("bob") | fields)
        for role in ("master", "worker"):
            group = {"name": f"default-{role}", "role": role, "node_count": 1, "is_default": True, "node_addresses": []}
            database.create_nodegroup(group | {"cluster_id": cluster.uuid, "project_id": cluster.project_id})


def fill_api(magnum: str) -> None:
    for user, fields in [
        ("admin", {"name": "public", "public": True}),
        ("admin", {"name": "hidden", "public": True, "hidden": True}),
        ("alice", {"name": "private", "labels": {"count": 3, "flag": True}}),
        ("alice", {"name": "cluster-api", "driver": "k8s_capi_helm_v1"}),
    ]:
        login(user).post(f"{magnum}/clustertemplates", json=BASE | fields)
    for limit, user in enumerate(["admin", "alice", "bob"]):
        login("admin").post(f"{magnum}/quotas", json={"project_id": owner(user)["project_id"], "resource": "Cluster", "hard_limit": limit})
    login("admin").patch(f"{magnum}/quotas/{owner('bob')['project_id']}/Cluster", json={"hard_limit": 7})


def round_timestamps(conf: Path) -> None:
    """Stores whole seconds, as MySQL does. SQLite keeps microseconds, and Jeroboam only milliseconds."""
    with closing(sqlite3.connect(conf.parent / "magnum.db")) as database, database:
        for table in ("cluster_template", "quotas"):
            database.execute(f"UPDATE {table} SET created_at = substr(created_at, 1, 19), updated_at = substr(updated_at, 1, 19)")
