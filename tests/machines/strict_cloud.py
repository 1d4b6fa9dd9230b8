"""The accounts of the strict test cloud, and a check that it is as strict as docs/internals/testing.md says."""

import json
import os
import secrets
import time
from pathlib import Path

import requests

from cloud import Json, Tenant

CLOUDS = Path(os.environ["OS_CLIENT_CONFIG_FILE"])
LOCKOUT_FAILURES = 6
LIFETIME_DAYS = 90
admin = Tenant("admin")
KEYSTONE = admin.api.config.get_auth_args()["auth_url"]


def keystone(method: str, path: str, body: Json | None = None, token: str | None = None) -> Json:
    """Calls Keystone with this token, or else as the administrator."""
    response = requests.request(method, KEYSTONE + path, json=body, headers={"X-Auth-Token": token or admin.api.auth_token}, timeout=120)
    assert response.ok, f"{method} {path}: {response.text}"
    return response.json() if response.content else {}


def find(kind: str, name: str) -> str:
    (found,) = keystone("GET", f"/{kind}s?name={name}")[f"{kind}s"]
    return found["id"]


def change_user(user: str, **fields: object) -> None:
    keystone("PATCH", f"/users/{user}", {"user": fields})


def new_password() -> str:
    return f"Aa1-{secrets.token_hex(12)}"


def log_in(method: str, proof: Json, project: str | None = None) -> requests.Response:
    scope = {"scope": {"project": {"id": project}}} if project else {}
    return requests.post(f"{KEYSTONE}/auth/tokens", json={"auth": {"identity": {"methods": [method], method: proof}} | scope}, timeout=120)


def password_login(user: str, password: str, project: str | None = None) -> requests.Response:
    return log_in("password", {"user": {"id": user, "password": password}}, project)


def token_of(login: requests.Response) -> str:
    assert login.ok, login.text
    return login.headers["X-Subject-Token"]


def plain_user(domain: str = "default", **options: bool) -> tuple[str, str]:
    """Returns the ID and the password of a new user, who has changed the first password as the cloud demands."""
    first, password = new_password(), new_password()
    fields = {"name": f"plain-{secrets.token_hex(4)}", "domain_id": domain, "password": first}
    user = keystone("POST", "/users", {"user": fields})["user"]["id"]
    assert "expired" in password_login(user, first).text
    keystone("POST", f"/users/{user}/password", {"user": {"original_password": first, "password": password}})
    # The change also revokes the tokens that Keystone issues in the rest of that second.
    time.sleep(1)
    token_of(password_login(user, password))
    change_user(user, options=options)
    return user, password


def federated_credential(**fields: object) -> Json:
    """The federated user logs in and creates an application credential. Returns what a login with it needs."""
    path = "/OS-FEDERATION/identity_providers/campus/protocols/mapped/auth"
    unscoped = token_of(requests.post(KEYSTONE + path, headers={"X-Test-User": "researcher"}, timeout=120))
    login = log_in("token", {"id": unscoped}, find("project", "research"))
    token, user = token_of(login), login.json()["token"]["user"]
    assert "OS-FEDERATION" in user, user
    body = {"application_credential": {"name": secrets.token_hex(4), **fields}}
    created = keystone("POST", f"/users/{user['id']}/application_credentials", body, token)["application_credential"]
    return {"id": created["id"], "secret": created["secret"]}


def credential_token(credential: Json) -> str:
    return token_of(log_in("application_credential", credential))


def strictness() -> None:
    """Each difference shows in a response of the cloud. Jeroboam takes no part."""
    weak = {"user": {"name": "weak", "domain_id": "default", "password": "NoSymbolInThisOne1"}}
    assert requests.post(f"{KEYSTONE}/users", json=weak, headers={"X-Auth-Token": admin.api.auth_token}, timeout=120).status_code == 400
    user, password = plain_user()
    assert keystone("GET", f"/users/{user}")["user"]["password_expires_at"]

    demo, student = Tenant("demo").api, Tenant("student").api
    keystone("PUT", f"/projects/{demo.current_project_id}/users/{user}/roles/{find('role', 'Member')}")
    login = password_login(user, password, demo.current_project_id)
    octavia = student.session.get_endpoint(service_type="load-balancer", region_name="here")
    assert requests.get(f"{octavia}/v2/lbaas/loadbalancers", headers={"X-Auth-Token": token_of(login)}, timeout=120).status_code == 403
    assert [provider.name for provider in student.load_balancer.providers()] == ["ovn"]
    catalog = login.json()["token"]["catalog"]
    assert {service["endpoints"][0]["region"] for service in catalog if service["type"] != "container-infra"} == {"abroad"}, catalog

    for failures in (LOCKOUT_FAILURES - 1, LOCKOUT_FAILURES):
        for _ in range(failures):
            password_login(user, "wrong")
        assert password_login(user, password).ok == (failures < LOCKOUT_FAILURES)
    keystone("DELETE", f"/users/{user}")
    roles = {role["name"] for role in keystone("GET", "/roles")["roles"]}
    assert roles >= {"Admin", "Member"} and not roles & {"admin", "member"}, roles

    group = student.network.create_security_group(name="new")
    student.network.delete_security_group(group)
    assert [(rule["direction"], rule["port_range_min"]) for rule in group.security_group_rules] == [("ingress", 9100)], group
    assert [bool(api.compute.get("/flavors").text.count('"private"')) for api in (admin.api, student)] == [True, False]

    token = credential_token(federated_credential(access_rules=[{"service": "compute", "method": "GET", "path": "/v2.1/flavors"}]))
    nova = student.session.get_endpoint(service_type="compute", region_name="here")
    statuses = [requests.get(nova + path, headers={"X-Auth-Token": token}, timeout=120).status_code for path in ("/flavors", "/servers")]
    assert statuses == [200, 401], statuses


def add_cloud(name: str, credential: Json | None, **settings: str) -> None:
    """Adds an entry to clouds.yaml: for an application credential, or else for `demo`."""
    clouds = json.loads(CLOUDS.read_text())
    entry = clouds["clouds"]["demo"] | settings
    if credential:
        auth = {"auth_url": KEYSTONE} | {f"application_credential_{key}": value for key, value in credential.items()}
        entry |= {"auth_type": "v3applicationcredential", "auth": auth}
    clouds["clouds"][name] = entry
    CLOUDS.write_text(json.dumps(clouds))


def cloud_token(name: str) -> str:
    """A new token for the application credential of an entry in clouds.yaml."""
    auth = json.loads(CLOUDS.read_text())["clouds"][name]["auth"]
    return credential_token({key: auth[f"application_credential_{key}"] for key in ("id", "secret")})
