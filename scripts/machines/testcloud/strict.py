"""Turns a seeded test cloud into the strict one, through its APIs. It runs once, before Keystone gets its rules for passwords."""

import os
from typing import Any

from .api import REGION, call, find
from .host import OUTSIDE

DOMAIN = "campus"
OTHER_REGION = "abroad"
TENANT_ROLES = ["Member", "load-balancer_member"]
EXEMPTIONS = [
    "ignore_change_password_upon_first_use",
    "ignore_password_expiry",
    "ignore_lockout_failure_attempts",
    "ignore_user_inactivity",
]
# A web server's module for single sign-on would set this variable. Here the client sends it, as the header X-Test-User.
ASSERTION = "HTTP_X_TEST_USER"


def create(kind: str, **fields: Any) -> str:
    return call("POST", "identity", f"/{kind}s", json={kind: fields})[kind]["id"]


def change(kind: str, identifier: str | None, **fields: Any) -> None:
    call("PATCH", "identity", f"/{kind}s/{identifier}", json={kind: fields})


def capitalize_roles() -> None:
    for name in ("admin", "member"):
        role = find("role", name)
        change("role", role, options={"immutable": False})
        change("role", role, name=name.capitalize())


def add_local_tenant(domain: str) -> None:
    project = create("project", name="student", domain_id=domain)
    user = create("user", name="student", domain_id=domain, password=os.environ["JEROBOAM_TEST_KEYSTONE_PASSWORD"])
    for role in TENANT_ROLES:
        call("PUT", "identity", f"/projects/{project}/users/{user}/roles/{find('role', role.lower())}")


def add_federated_tenant(domain: str) -> None:
    """The first login creates the user and the project."""
    provider = f"/OS-FEDERATION/identity_providers/{DOMAIN}"
    project = {"name": "research", "roles": [{"name": role} for role in TENANT_ROLES]}
    rule = {"remote": [{"type": ASSERTION}], "local": [{"user": {"name": "{0}"}}, {"projects": [project]}]}
    call("PUT", "identity", provider, json={"identity_provider": {"domain_id": domain, "enabled": True}})
    call("PUT", "identity", f"/OS-FEDERATION/mappings/{DOMAIN}", json={"mapping": {"rules": [rule]}})
    call("PUT", "identity", f"{provider}/protocols/mapped", json={"protocol": {"mapping_id": DOMAIN}})
    call("POST", "identity", f"{provider}/protocols/mapped/auth", headers={"X-Test-User": "researcher"})


def exempt_users() -> None:
    for user in call("GET", "identity", "/users")["users"]:
        change("user", user["id"], options=dict.fromkeys(EXEMPTIONS, True))


def add_region() -> None:
    """The catalog lists endpoints in the order of their creation, so the present ones move to the new region, and copies replace them.

    The regions share Keystone. The other new endpoints lead to the file server, which has no such files.
    """
    create("region", id=OTHER_REGION)
    types = {service["id"]: service["type"] for service in call("GET", "identity", "/services")["services"]}
    for endpoint in call("GET", "identity", "/endpoints")["endpoints"]:
        create("endpoint", **{field: endpoint[field] for field in ("service_id", "interface", "url")}, region_id=REGION)
        kind = types[endpoint["service_id"]]
        url = endpoint["url"] if kind == "identity" else f"http://{OUTSIDE}:8080/{OTHER_REGION}/{kind}"
        change("endpoint", endpoint["id"], region_id=OTHER_REGION, url=url)


def change_default_rules() -> None:
    """New security groups allow no egress, and admit a monitoring system."""
    path = "/v2.0/default-security-group-rules"
    for rule in call("GET", "network", f"{path}?direction=egress")["default_security_group_rules"]:
        call("DELETE", "network", f"{path}/{rule['id']}")
    rule = {"direction": "ingress", "protocol": "tcp", "port_range_min": 9100, "port_range_max": 9100, "remote_ip_prefix": "192.0.2.0/24"}
    call(
        "POST", "network", path, json={"default_security_group_rule": rule | {"used_in_default_sg": False, "used_in_non_default_sg": True}}
    )


def add_private_flavor() -> None:
    body = {"name": "private", "vcpus": 2, "ram": 4096, "disk": 20, "os-flavor-access:is_public": False}
    flavor = call("POST", "compute", "/flavors", json={"flavor": body})["flavor"]["id"]
    call("POST", "compute", f"/flavors/{flavor}/action", json={"addTenantAccess": {"tenant": find("project", "admin")}})


def main() -> None:
    change_default_rules()
    add_private_flavor()
    capitalize_roles()
    domain = create("domain", name=DOMAIN)
    add_local_tenant(domain)
    add_federated_tenant(domain)
    exempt_users()
    add_region()


if __name__ == "__main__":
    main()
