"""Calls the cloud's APIs as its administrator."""

import os
from functools import cache
from typing import Any

from keystoneauth1 import identity, session

REGION = "here"


@cache
def admin() -> session.Session:
    credentials = identity.V3Password(
        auth_url=os.environ["JEROBOAM_TEST_KEYSTONE"],
        username="admin",
        password=os.environ["JEROBOAM_TEST_KEYSTONE_PASSWORD"],
        project_name="admin",
        user_domain_id="default",
        project_domain_id="default",
    )
    return session.Session(credentials, timeout=120)


def call(method: str, service: str, path: str, **options: Any) -> Any:
    where = {"service_type": service, "interface": "internal", "region_name": REGION}
    answer = admin().request(path, method, endpoint_filter=where, **options)
    return answer.json() if answer.content else None


def find(kind: str, name: str) -> str | None:
    """The ID of a Keystone object. The case of its name does not matter."""
    return next((entry["id"] for entry in call("GET", "identity", f"/{kind}s")[f"{kind}s"] if entry["name"].lower() == name), None)
