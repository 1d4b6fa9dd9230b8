"""Performs each action of magnum-ui through its Django views, with the payloads of its JavaScript forms.

The tests of a class depend on each other and run in the order of their numbers.
"""

import json
import os
import ssl
import sys
import tempfile
import unittest
import urllib.request
from pathlib import Path
from typing import Any

import django
import yaml
from cryptography import x509
from django.test import RequestFactory
from django.urls import URLResolver
from django.urls.resolvers import RegexPattern
from magnumclient.common.utils import generate_csr_and_key

from session import (
    API_ADDRESS,
    IMAGE,
    KEYSTONE,
    NETWORK_DRIVER,
    NEXT_IMAGE,
    NEXT_VERSION,
    REGION,
    VERSION,
    Json,
    container_infra,
    expect,
    login,
    wait_for,
)

os.environ["DJANGO_SETTINGS_MODULE"] = "horizon_settings"
django.setup()

# These modules need configured settings. Importing magnum-ui's views registers their URLs.
import magnum_ui.api.rest.magnum  # noqa: E402, F401
from openstack_auth import user as auth_user  # noqa: E402
from openstack_dashboard.api.rest import urls  # noqa: E402

# The template form drops fields that are empty, and starts with these values.
TEMPLATE_DEFAULTS: Json = {
    "coe": "kubernetes",
    "docker_storage_driver": "overlay2",
    "network_driver": NETWORK_DRIVER,
    "volume_driver": "cinder",
    "floating_ip_enabled": True,
}
# The update form sends these even when they are false, and the other fields when they are set.
TEMPLATE_FLAGS = ["public", "hidden", "registry_enabled", "tls_disabled", "master_lb_enabled", "floating_ip_enabled"]
TEMPLATE_FIELDS = """
    name coe server_type image_id flavor_id master_flavor_id docker_volume_size docker_storage_driver keypair_id network_driver
    volume_driver insecure_registry http_proxy https_proxy no_proxy external_network_id fixed_network fixed_subnet dns_nameserver
""".split()


class Dashboard:
    """Horizon's REST API for one logged-in user."""

    def __init__(self, name: str) -> None:
        self.session = login(name)
        self.api = container_infra(self.session, "latest")
        self.project_id: str = self.session.get_project_id()
        token = auth_user.Token(self.session.auth.get_access(self.session))
        request = RequestFactory().get("/")
        request.session = {}
        self.user = auth_user.create_user_from_token(request, token, KEYSTONE, services_region=REGION)

    def call(self, method: str, path: str, body: object = None, status: int = 200) -> Any:
        data = "" if body is None else json.dumps(body)
        request = RequestFactory().generic(
            method, f"/container_infra/{path}", data, "application/json", HTTP_X_REQUESTED_WITH="XMLHttpRequest"
        )
        request.user, request.session = self.user, {}
        view = URLResolver(RegexPattern("^/"), urls).resolve(request.path)
        response = view.func(request, **view.kwargs)
        if response.status_code != status:
            raise AssertionError(f"{method} {path} {data}: {response.status_code} {response.content.decode()}")
        return yaml.safe_load(response.content) if "yaml" in response.get("Content-Type", "") else json.loads(response.content or "null")

    def ids(self, path: str) -> list[str]:
        return [item["id"] for item in self.call("GET", path)["items"]]

    def create_template(self, **fields: object) -> str:
        external = next(network["id"] for network in self.call("GET", "networks/")["items"] if network["name"] == "public")
        form = TEMPLATE_DEFAULTS | {"image_id": IMAGE, "external_network_id": external} | fields
        return str(self.call("POST", "cluster_templates/", form, 201)["uuid"])

    def update_template(self, template_id: str, **changes: object) -> Json:
        """Opens the update form, changes fields ("" clears one), submits it and returns the stored template."""
        path = f"cluster_templates/{template_id}"
        template = self.call("GET", path)
        form = {key: bool(template.get(key)) for key in TEMPLATE_FLAGS} | {key: template.get(key) or "" for key in TEMPLATE_FIELDS}
        form |= {"labels": ",".join(f"{key}={value}" for key, value in template["labels"].items())} | changes
        self.call("PATCH", path, {key: value for key, value in form.items() if value != ""}, 201)
        return dict(self.call("GET", path))

    def create_cluster(self, name: str, template_id: str, labels: Json, **fields: object) -> str:
        template = self.call("GET", f"cluster_templates/{template_id}")
        form_labels = {
            "availability_zone": "nova",
            "auto_scaling_enabled": False,
            "auto_healing_enabled": True,
            "master_lb_floating_ip_enabled": False,
        }
        form = {
            "name": name,
            "cluster_template_id": template_id,
            "keypair": "testkey",
            # The view turns null into "", and all other values except the labels into strings.
            "discovery_url": None,
            "create_timeout": 60,
            "rollback": False,
            "master_lb_enabled": False,
            "master_count": 1,
            "master_flavor_id": "m1.small",
            "node_count": 1,
            "flavor_id": "m1.small",
            "labels": template["labels"] | form_labels | labels,
        }
        return str(self.call("POST", "clusters/", form | fields, 201)["uuid"])

    def wait(self, cluster_id: str, status: str) -> Json:
        wait_for(self.api, f"/clusters/{cluster_id}", status)
        return {} if status == "DELETE_COMPLETE" else dict(self.call("GET", f"clusters/{cluster_id}"))

    def delete_cluster(self, cluster_id: str) -> None:
        self.call("DELETE", "clusters/", [cluster_id], 204)
        self.wait(cluster_id, "DELETE_COMPLETE")
        assert cluster_id not in self.ids("clusters/")


# The OpenTofu suite runs at the same time as `demo`, and would change the statistics.
member, admin = Dashboard("other"), Dashboard("admin")


class Templates(unittest.TestCase):
    def test_defaults(self) -> None:
        template_id = member.create_template(name="defaults")
        self.assertIn(template_id, member.ids("cluster_templates/"))
        before = member.call("GET", f"cluster_templates/{template_id}")
        expect(before, name="defaults", **TEMPLATE_DEFAULTS)
        expect(member.update_template(template_id, name="renamed"), name="renamed", **TEMPLATE_DEFAULTS)
        member.call("DELETE", "cluster_templates/", [template_id], 204)
        self.assertNotIn(template_id, member.ids("cluster_templates/"))

    def test_every_field(self) -> None:
        fields: Json = {
            "name": "every-field",
            "flavor_id": "m1.small",
            "master_flavor_id": "m1.medium",
            "keypair_id": "testkey",
            "docker_volume_size": 5,
            "network_driver": "flannel",
            "insecure_registry": "192.0.2.1:5000",
            "http_proxy": "http://192.0.2.1:3128",
            "https_proxy": "http://192.0.2.1:3128",
            "no_proxy": "localhost,192.0.2.2",
            "dns_nameserver": "192.0.2.53",
            "master_lb_enabled": True,
        }
        # A checkbox that was ticked and cleared again is sent as false.
        flags = {"public": False, "hidden": False, "registry_enabled": False, "tls_disabled": False}
        fields |= flags | private_network()
        template_id = member.create_template(**fields, labels=f"team=a,kube_tag={VERSION}")
        expect(member.call("GET", f"cluster_templates/{template_id}"), **fields, labels={"team": "a", "kube_tag": VERSION})
        changes: Json = {"docker_volume_size": 7, "master_lb_enabled": False, "flavor_id": "m1.medium"}
        updated = member.update_template(template_id, **changes, http_proxy="", labels="team=b")
        expect(updated, **fields | changes | {"http_proxy": None}, labels={"team": "b"})
        member.call("DELETE", "cluster_templates/", [template_id], 204)

    def test_public_and_hidden(self) -> None:
        template_id = admin.create_template(name="published", public=True)
        self.assertIn(template_id, member.ids("cluster_templates/"))
        expect(admin.update_template(template_id, hidden=True), public=True, hidden=True)
        self.assertNotIn(template_id, member.ids("cluster_templates/"))
        admin.call("DELETE", "cluster_templates/", [template_id], 204)


class ClusterActions(unittest.TestCase):
    template_id: str
    next_template_id: str
    cluster_id: str

    @classmethod
    def setUpClass(cls) -> None:
        # The upgrade form offers only templates with a higher kube_tag. Masters need a volume to keep their data through an upgrade.
        cls.template_id = member.create_template(name="current", docker_volume_size=5, labels=f"kube_tag={VERSION}")
        cls.next_template_id = member.create_template(
            name="next", image_id=NEXT_IMAGE, docker_volume_size=5, labels=f"kube_tag={NEXT_VERSION}"
        )
        cls.cluster_id = member.create_cluster("from-horizon", cls.template_id, {})
        member.wait(cls.cluster_id, "CREATE_COMPLETE")

    def ca(self) -> str:
        return str(member.call("GET", f"certificates/{self.cluster_id}")["pem"])

    def test_01_list_and_show(self) -> None:
        self.assertEqual(member.ids("clusters/"), [self.cluster_id])
        cluster = member.call("GET", f"clusters/{self.cluster_id}")
        expect(cluster, name="from-horizon", node_count=1, master_count=1, keypair="testkey", create_timeout=60, master_lb_enabled=False)
        expect(cluster["labels"], kube_tag=VERSION, availability_zone="nova")

    def test_02_stats(self) -> None:
        expect(member.call("GET", "stats/")["stats"], clusters=1, nodes=2)

    def test_03_show_and_sign_certificate(self) -> None:
        signed = member.call("POST", "certificates/", {"cluster_uuid": self.cluster_id, "csr": generate_csr_and_key()["csr"]}, 201)
        x509.load_pem_x509_certificate(signed["pem"].encode()).verify_directly_issued_by(x509.load_pem_x509_certificate(self.ca().encode()))

    def test_04_config(self) -> None:
        config = member.call("GET", f"clusters/{self.cluster_id}/config")
        server = yaml.safe_load(config["cluster_config"])["clusters"][0]["cluster"]["server"]
        download = member.call("GET", f"clusters/{self.cluster_id}/config/download")
        self.assertEqual(download["clusters"][0]["cluster"]["server"], server)
        self.assertIn("client-key-data", download["users"][0]["user"])
        self.assertRegex(server, API_ADDRESS)
        context = ssl.create_default_context(cadata=config["ca"])
        with tempfile.TemporaryDirectory() as directory:
            client = Path(directory, "client.pem")
            client.write_text(f"{config['cert']}\n{config['key']}")
            context.load_cert_chain(client)
        with urllib.request.urlopen(f"{server}/readyz", context=context, timeout=30) as response:
            self.assertEqual(response.read(), b"ok")

    def test_05_resize(self) -> None:
        path = f"clusters/{self.cluster_id}/resize"
        for node_count in (3, 0, 2):
            member.call("POST", path, {"node_count": node_count, "nodegroup": "default-worker"})
            self.assertEqual(len(member.wait(self.cluster_id, "UPDATE_COMPLETE")["node_addresses"]), node_count)
            groups = {group["name"]: group["node_count"] for group in member.call("GET", path)["nodegroups"]}
            self.assertEqual(groups, {"default-master": 1, "default-worker": node_count})

    def test_06_update(self) -> None:
        """No form calls this view any more."""
        member.call("PATCH", f"clusters/{self.cluster_id}", {"node_count": 1, "rollback": False}, 201)
        expect(member.wait(self.cluster_id, "UPDATE_COMPLETE"), node_count=1)

    def test_07_upgrade(self) -> None:
        self.assertIn(self.next_template_id, member.ids(f"cluster_templates/?related_to={self.template_id}"))
        form = {"cluster_template": self.next_template_id, "max_batch_size": 1, "nodegroup": "default-worker"}
        member.call("POST", f"clusters/{self.cluster_id}/upgrade", form)
        member.wait(self.cluster_id, "UPDATE_COMPLETE")
        expect(member.api.get(f"/clusters/{self.cluster_id}/nodegroups/default-worker").json(), image_id=NEXT_IMAGE)

    def test_08_rotate_certificate(self) -> None:
        before = self.ca()
        # python-magnumclient 4.11 fails on every successful response to this request, whatever its body. An HTTP error has another message.
        error = member.call("DELETE", f"certificates/{self.cluster_id}", [self.cluster_id], 500)
        self.assertEqual(error, "'_io.StringIO' object has no attribute 'items'")
        member.wait(self.cluster_id, "UPDATE_COMPLETE")
        self.assertNotEqual(self.ca(), before)

    def test_09_rotate_credential(self) -> None:
        expect(member.call("PATCH", f"credentials/{self.cluster_id}"), uuid=self.cluster_id)
        member.wait(self.cluster_id, "UPDATE_COMPLETE")

    def test_10_delete(self) -> None:
        member.delete_cluster(self.cluster_id)
        for template_id in (self.template_id, self.next_template_id):
            member.call("DELETE", "cluster_templates/", [template_id], 204)


class ClusterOptions(unittest.TestCase):
    def test_defaults(self) -> None:
        template_id = member.create_template(name="plain", labels=f"kube_tag={VERSION}")
        next_template_id = member.create_template(name="plain-next", image_id=NEXT_IMAGE, labels=f"kube_tag={NEXT_VERSION}")
        cluster_id = member.create_cluster("defaults", template_id, {})
        member.wait(cluster_id, "CREATE_COMPLETE")
        # Without volumes an upgrade may be refused, but it must not be accepted and then fail.
        form = {"cluster_template": next_template_id, "max_batch_size": 1, "nodegroup": "default-worker"}
        try:
            member.call("POST", f"clusters/{cluster_id}/upgrade", form)
        except AssertionError as refusal:
            self.assertRegex(str(refusal), r"docker_volume_size.*\(HTTP 400\)")
        else:
            member.wait(cluster_id, "UPDATE_COMPLETE")
        member.delete_cluster(cluster_id)
        member.call("DELETE", "cluster_templates/", [template_id, next_template_id], 204)

    def test_every_option(self) -> None:
        template_id = member.create_template(name="balanced", master_lb_enabled=True)
        labels = {
            "auto_scaling_enabled": True,
            "min_node_count": 1,
            "max_node_count": 3,
            "auto_healing_enabled": False,
            "master_lb_floating_ip_enabled": True,
            "api_master_lb_allowed_cidrs": "127.0.0.0/8,192.0.2.0/24",
            "team": "a",
        }
        fields = {"master_lb_enabled": True, "master_count": 3, "node_count": 2, "flavor_id": "m1.medium"} | private_network()
        cluster_id = member.create_cluster("every-option", template_id, labels, **fields)
        cluster = member.wait(cluster_id, "CREATE_COMPLETE")
        expect(cluster, **fields)
        self.assertLessEqual(labels.keys(), cluster["labels"].keys())
        member.delete_cluster(cluster_id)
        member.call("DELETE", "cluster_templates/", [template_id], 204)


class Protection(unittest.TestCase):
    def test_a_protected_cluster_is_not_deleted(self) -> None:
        template_id = member.create_template(name="protected")
        cluster_id = member.create_cluster("protected", template_id, {"deletion_protection": True}, node_count=1)
        self.assertIn("is protected", member.call("DELETE", "clusters/", [cluster_id], 500))
        self.assertIn(cluster_id, member.ids("clusters/"))
        member.api.patch(f"/clusters/{cluster_id}", json=[{"op": "remove", "path": "/labels/deletion_protection"}])
        member.delete_cluster(cluster_id)
        member.call("DELETE", "cluster_templates/", [template_id], 204)


class Quotas(unittest.TestCase):
    def test_create_update_delete(self) -> None:
        key = {"project_id": member.project_id, "resource": "Cluster"}
        path = f"quotas/{member.project_id}/Cluster"
        default = member.call("GET", path)["hard_limit"]
        admin.call("POST", "quotas/", key | {"hard_limit": 5}, 201)
        quota = admin.call("GET", path)
        expect(quota, **key, hard_limit=5)
        self.assertIn(quota["id"], admin.ids("quotas/"))
        admin.call("PATCH", path, key | {"id": quota["id"], "hard_limit": 7}, 201)
        expect(member.call("GET", path), hard_limit=7)
        admin.call("DELETE", path, key, 204)
        expect(member.call("GET", path), hard_limit=default)


def private_network() -> Json:
    """A network of the project, as the forms name it: by ids."""
    neutron = {"service_type": "network"}
    subnets = member.session.get("/v2.0/subnets?name=horizon", endpoint_filter=neutron).json()["subnets"]
    if not subnets:
        network = member.session.post("/v2.0/networks", json={"network": {"name": "horizon"}}, endpoint_filter=neutron).json()["network"]
        subnet = {"name": "horizon", "network_id": network["id"], "ip_version": 4, "cidr": "10.9.0.0/24"}
        subnets = [member.session.post("/v2.0/subnets", json={"subnet": subnet}, endpoint_filter=neutron).json()["subnet"]]
    return {"fixed_network": subnets[0]["network_id"], "fixed_subnet": subnets[0]["id"]}


def setUpModule() -> None:
    nova = {"service_type": "compute"}
    if member.session.get("/os-keypairs/testkey", endpoint_filter=nova, raise_exc=False).status_code == 404:
        member.session.post("/os-keypairs", json={"keypair": {"name": "testkey"}}, endpoint_filter=nova)


if __name__ == "__main__":
    result = unittest.main(verbosity=2, exit=False).result
    if not result.wasSuccessful():
        sys.exit(1)
    print(f"{result.testsRun} of {result.testsRun} tests passed")
