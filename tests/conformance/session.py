"""Keystone sessions for the users of the test OpenStack, and polling of the API under test."""

import os
import time
from typing import Any

from keystoneauth1.adapter import Adapter
from keystoneauth1.identity.v3 import Password
from keystoneauth1.session import Session

KEYSTONE = os.environ["JEROBOAM_TEST_KEYSTONE"]
PASSWORD = os.environ["JEROBOAM_TEST_KEYSTONE_PASSWORD"]
REGION = "here"
TIMEOUT_S = 90

Json = dict[str, Any]


def login(user: str) -> Session:
    """A session scoped to the project that has the user's name."""
    auth = Password(KEYSTONE, username=user, password=PASSWORD, project_name=user, user_domain_id="default", project_domain_id="default")
    return Session(auth, timeout=TIMEOUT_S)


def container_infra(session: Session, version: str) -> Adapter:
    return Adapter(session, service_type="container-infra", additional_headers={"OpenStack-API-Version": f"container-infra {version}"})


def wait_for(api: Adapter, path: str, status: str) -> Json:
    """Polls an object until it has `status`. Only the matching IN_PROGRESS status may come first; 404 is DELETE_COMPLETE."""
    pending = status.replace("COMPLETE", "IN_PROGRESS")
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        response = api.get(path, raise_exc=False)
        body: Json = {"status": "DELETE_COMPLETE"} if response.status_code == 404 else response.json()
        if body.get("status") == status:
            return body
        if body.get("status") != pending or time.monotonic() > deadline:
            raise AssertionError(f"{path} did not reach {status}: {body.get('status')}, {body.get('status_reason', body)}")
        time.sleep(0.3)


def expect(actual: Json, **expected: object) -> None:
    found = {key: actual.get(key) for key in expected}
    if found != expected:
        raise AssertionError(f"expected {expected}, found {found}")
