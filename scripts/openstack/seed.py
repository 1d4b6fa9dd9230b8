"""Gives an empty cloud what the tests expect to find in it. What is there already stays; so it may be run as often as one likes.

usage: seed.py people SERVICE=PORT...   users, projects, roles, domains, and the catalog of these services
       seed.py things SERVICE=PORT...   an external network, an image, flavors and a key pair, as far as these services are there
Keystone's address and the one password of everybody stand in the environment (JEROBOAM_TEST_KEYSTONE, JEROBOAM_TEST_KEYSTONE_PASSWORD).
"""

import json
import os
import sys
import urllib.error
import urllib.request

KEYSTONE = os.environ["JEROBOAM_TEST_KEYSTONE"]
PASSWORD = os.environ["JEROBOAM_TEST_KEYSTONE_PASSWORD"]
REGION = "here"
HOST = os.environ.get("JEROBOAM_OPENSTACK_CATALOG_HOST", "127.0.0.1")
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ1m4sMZzAF8rBLfeFeVGIAyDnA9G3QPJmcfGgm7yPbz test"
# What a service is called in the catalog (Heat looks for Cinder under a name of old), and what its endpoint ends in.
CATALOG = {
    "neutron": (["network"], ""),
    "cinder": (["block-storage", "volumev3"], "/v3/%(project_id)s"),
    "heat": (["orchestration"], "/v1/%(project_id)s"),
    "glance": (["image"], ""),
    "nova": (["compute"], "/v2.1"),
    "placement": (["placement"], ""),
    "barbican": (["key-manager"], ""),
    "octavia": (["load-balancer"], ""),
    "magnum": ([], ""),
}


def ask(method, url, body=None, token=None, raw=None):
    """The status, the headers and the body of an answer, whatever it is."""
    data = raw if raw is not None else None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data=data, method=method)
    request.add_header("Content-Type", "application/octet-stream" if raw is not None else "application/json")
    if token:
        request.add_header("X-Auth-Token", token)
    try:
        with urllib.request.urlopen(request, timeout=120) as answer:
            return answer.status, answer.headers, json.loads(answer.read() or b"null")
    except urllib.error.HTTPError as error:
        return error.code, error.headers, error.read().decode(errors="replace")


def must(method, url, body=None, token=None, raw=None):
    status, _, answer = ask(method, url, body, token, raw)
    if status >= 300:
        sys.exit(f"{method} {url}: {status} {answer}")
    return answer


def token(user, project, domain="Default"):
    who = {"name": user, "domain": {"name": domain}, "password": PASSWORD}
    auth = {"identity": {"methods": ["password"], "password": {"user": who}}, "scope": {"project": {"name": project, "domain": {"name": domain}}}}
    status, headers, answer = ask("POST", f"{KEYSTONE}/auth/tokens", {"auth": auth})
    if status != 201:
        sys.exit(f"no token for {user}: {status} {answer}")
    return headers["X-Subject-Token"]


class Keystone:
    def __init__(self):
        self.token = token("admin", "admin")

    def have(self, kind, name, **further):
        """The id of what has this name, made if need be."""
        further = {key: value for key, value in further.items() if value is not None}
        query = f"name={name}" + (f"&domain_id={further['domain_id']}" if "domain_id" in further else "")
        found = must("GET", f"{KEYSTONE}/{kind}s?{query}", token=self.token)[f"{kind}s"]
        if not found and kind == "role":
            found = must("GET", f"{KEYSTONE}/roles?name={name.capitalize()}", token=self.token)["roles"]
        if found:
            return found[0]["id"]
        return self.make(kind, {"name": name, **further})

    def make(self, kind, wish):
        return must("POST", f"{KEYSTONE}/{kind}s", {kind: wish}, self.token)[kind]["id"]

    def user(self, name, domain="default"):
        return self.have("user", name, domain_id=domain, password=PASSWORD)

    def grant(self, user, role, project=None, domain=None):
        where = f"projects/{project}" if project else f"domains/{domain}"
        must("PUT", f"{KEYSTONE}/{where}/users/{user}/roles/{self.have('role', role)}", token=self.token)

    def serves(self, name, port):
        kinds, path = CATALOG[name]
        for kind in kinds:
            found = must("GET", f"{KEYSTONE}/services?type={kind}", token=self.token)["services"]
            service = found[0]["id"] if found else self.make("service", {"type": kind, "name": name})
            self.reaches(service, f"http://{HOST}:{port}{path}")

    def reaches(self, service, url):
        there = must("GET", f"{KEYSTONE}/endpoints?service_id={service}&region_id={REGION}", token=self.token)["endpoints"]
        there = {endpoint["interface"]: endpoint for endpoint in there}
        for interface in ("public", "internal", "admin"):
            if interface not in there:
                self.make("endpoint", {"service_id": service, "interface": interface, "region_id": REGION, "url": url})
            elif there[interface]["url"] != url:
                must("PATCH", f"{KEYSTONE}/endpoints/{there[interface]['id']}", {"endpoint": {"url": url}}, self.token)


def people(ports):
    keystone = Keystone()
    service = keystone.have("project", "service", domain_id="default")
    for name in ports:
        user = keystone.user(name)
        for role in ("admin", "service"):
            keystone.grant(user, role, project=service)
    # Two tenants, each with a user of the same name.
    for name in ("demo", "other"):
        project, user = keystone.have("project", name, domain_id="default"), keystone.user(name)
        for role in ("member", "heat_stack_owner", "creator", "load-balancer_member"):
            keystone.grant(user, role, project=project)
    keystone.have("role", "heat_stack_user")
    # Domains whose users are made and removed by an administrator of their own: of stacks, and of trusts.
    for domain, admin in (("stacks", "stack-admin"), ("trustees", "trustee-admin")):
        found = keystone.have("domain", domain)
        keystone.grant(keystone.user(admin, found), "admin", domain=found)
    for name, port in ports.items():
        keystone.serves(name, port)


def external_network(neutron):
    admin = token("admin", "admin")
    if must("GET", f"{neutron}/v2.0/networks?name=public", token=admin)["networks"]:
        return
    network = {"name": "public", "router:external": True, "provider:network_type": "flat", "provider:physical_network": "outside"}
    network = must("POST", f"{neutron}/v2.0/networks", {"network": network}, admin)["network"]["id"]
    subnet = {"network_id": network, "ip_version": 4, "cidr": "203.0.113.0/24", "enable_dhcp": False}
    must("POST", f"{neutron}/v2.0/subnets", {"subnet": subnet}, admin)


def image(glance):
    admin = token("admin", "admin")
    for name, distro in (("atomic", {"os_distro": "fedora-atomic"}), ("no-distro", {})):
        if must("GET", f"{glance}/v2/images?name={name}", token=admin)["images"]:
            continue
        wish = {"name": name, "disk_format": "raw", "container_format": "bare", "visibility": "public", **distro}
        made = must("POST", f"{glance}/v2/images", wish, admin)["id"]
        must("PUT", f"{glance}/v2/images/{made}/file", token=admin, raw=bytes(1024))


def machines(nova):
    admin, demo = token("admin", "admin"), token("demo", "demo")
    there = {flavor["name"] for flavor in must("GET", f"{nova}/v2.1/flavors", token=admin)["flavors"]}
    for number, name in enumerate(("m1.small", "m1.medium"), 1):
        if name not in there:
            flavor = {"id": str(number), "name": name, "ram": 512 * number, "vcpus": 1, "disk": 5}
            must("POST", f"{nova}/v2.1/flavors", {"flavor": flavor}, admin)
    if ask("GET", f"{nova}/v2.1/os-keypairs/testkey", token=demo)[0] == 404:
        must("POST", f"{nova}/v2.1/os-keypairs", {"keypair": {"name": "testkey", "public_key": KEY}}, demo)


def things(ports):
    for name, fill in (("neutron", external_network), ("glance", image), ("nova", machines)):
        if name in ports:
            fill(f"http://127.0.0.1:{ports[name]}")


if __name__ == "__main__":
    given = dict(pair.split("=") for pair in sys.argv[2:])
    {"people": people, "things": things}[sys.argv[1]](given)
