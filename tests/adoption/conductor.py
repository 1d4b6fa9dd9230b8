"""Runs Magnum's objects and one release of a driver, on a database in memory. Import it only when that release is first on the path.

It repeats the rules by which Magnum's API fills in a request, because those are bound to its web framework.
"""

import importlib
import os
import uuid
from pathlib import Path
from typing import Any

import magnum.conf
from magnum.common import clients, context, exception
from magnum.conductor import utils
from magnum.conductor.handlers.common import cert_manager
from magnum.db.sqlalchemy import models
from oslo_db import options
from oslo_db.sqlalchemy import enginefacade

import catalog
import stubs
from catalog import Json, Refused, Release
from draw import Draw
from magnum import objects

CONF = magnum.conf.CONF
CERTIFICATES = ("ca_cert_ref", "magnum_cert_ref", "etcd_ca_cert_ref", "front_proxy_ca_cert_ref")
# An upgrade is saved for `helm template`. magnum-cluster-api's own calls of that only make add-ons, which are left out.
HELM = """#!/bin/sh
cat >stdin
[ "$1" = upgrade ] || exit 0
mv stdin values
echo '{}'
"""


def given(request: Json, model: Any) -> Json:
    return {name: value for name, value in request.items() if name in model.fields and value is not None}


def merged(inherited: dict[str, str], request: Json) -> dict[str, str]:
    if request["labels"] and not request["merge_labels"]:
        return dict(request["labels"])
    return inherited | dict(request["labels"])


def is_refusal(error: Exception) -> bool:
    """Older releases of magnum-cluster-api also fail to read some of their own labels, and write some invalid Clusters."""
    signs = ("failed to extract field Cluster.labels", '" is invalid: ')
    return isinstance(error, exception.MagnumException) or any(sign in str(error) for sign in signs)


def row(record: Any) -> Json:
    fields = {name: getattr(record, name) for name in record.fields if name not in ("id", "cluster_template")}
    return fields | {"created_at": "2025-03-04T05:06:07+00:00", "updated_at": None}


class Conductor:
    """Works in the current directory."""

    def __init__(self, release: Release) -> None:
        Path("helm").write_text(HELM)
        Path("helm").chmod(0o755)
        os.environ["PATH"] = f"{Path.cwd()}:{os.environ['PATH']}"
        self.release = release
        self.server_groups = stubs.install(clients.OpenStackClients, release.kubernetes)
        self.package = release.driver.replace("-", "_")
        module = self.module("driver")
        options.set_defaults(CONF, connection="sqlite://")
        CONF([], project="magnum", default_config_files=[], default_config_dirs=[])
        CONF.set_override("cert_manager_type", "x509keypair", "certificates")
        models.Base.metadata.create_all(enginefacade.writer.get_engine())
        if release.driver == catalog.HELM:
            self.driver = module.Driver()
        else:
            # Parsing Calico's manifest would take seconds.
            self.module("image_utils").update_manifest_images = lambda *_arguments, **_options: ""
            self.driver = module.UbuntuDriver()
        self.context = context.make_context(user_id=catalog.OWNER, project_id=catalog.OWNER, auth_url="https://keystone.invalid/v3")
        self.certificates: Json = {}

    def module(self, name: str) -> Any:
        return importlib.import_module(f"{self.package}.{name}")

    def create(self, draw: Draw) -> Json:
        """Lets the driver create the cluster and then its further node groups. Returns Magnum's rows."""
        for section, values in draw.configuration.items():
            for name, value in values.items():
                CONF.set_override(name, value, section)
        self.server_groups.clear()
        Path("values").unlink(missing_ok=True)
        cluster = self.add_cluster(draw)
        try:
            self.driver.create_cluster(self.context, cluster, 60)
            for request in draw.groups:
                self.driver.create_nodegroup(self.context, cluster, self.add_group(cluster, request))
        except Exception as error:
            if is_refusal(error):
                raise Refused(str(error)) from error
            raise
        if self.release.driver == catalog.CLUSTER_API and self.module("utils").get_auto_scaling_enabled(cluster):
            # The driver does this when it finds the cluster ready.
            self.module("resources").ClusterAutoscalerHelmRelease(None, cluster).apply()
        done = {"status": "CREATE_COMPLETE", "stack_id": cluster.stack_id}
        return {
            "template": row(cluster.cluster_template),
            "cluster": row(cluster) | done,
            "groups": [row(group) | done for group in cluster.nodegroups],
        }

    def add_cluster(self, draw: Draw) -> Any:
        owner = {"project_id": catalog.OWNER, "user_id": catalog.OWNER}
        template = objects.ClusterTemplate(self.context, **given(draw.template, objects.ClusterTemplate), **owner)
        template.create()
        if draw.cluster["master_count"] > 1 and not template.master_lb_enabled:
            raise Refused("several masters need a load balancer")
        inherited = ("docker_volume_size", "master_flavor_id", "flavor_id", "fixed_network", "fixed_subnet")
        fields = {name: getattr(template, name) for name in (*inherited, "floating_ip_enabled", "master_lb_enabled")}
        fields |= {"keypair": template.keypair_id, "cluster_template_id": template.uuid, "create_timeout": 60}
        fields |= given(draw.cluster, objects.Cluster) | {"labels": merged(template.labels, draw.cluster)}
        cluster = objects.Cluster(self.context, **fields, **owner, **self.certificates, status="CREATE_IN_PROGRESS")
        cluster.create()
        utils._get_nodegroup_object(self.context, cluster, draw.cluster["master_count"], is_master=True).create()
        utils._get_nodegroup_object(self.context, cluster, draw.cluster["node_count"], is_master=False).create()
        # RSA keys take long, so all clusters share them.
        if not self.certificates:
            cert_manager.generate_certificates_to_cluster(cluster, context=self.context)
            self.certificates = {name: getattr(cluster, name) for name in CERTIFICATES}
        return cluster

    def add_group(self, cluster: Any, request: Json) -> Any:
        fields = {"image_id": cluster.cluster_template.image_id, "flavor_id": cluster.flavor_id}
        fields |= given(request, objects.NodeGroup) | {"labels": merged(cluster.labels, request)}
        fields |= {"uuid": str(uuid.uuid4()), "cluster_id": cluster.uuid, "project_id": catalog.OWNER}
        group = objects.NodeGroup(self.context, **fields, is_default=False, status="CREATE_IN_PROGRESS")
        group.create()
        return group
