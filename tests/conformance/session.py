"""Keystone sessions for the users of the test OpenStack, and polling of the API under test."""

import os
import time
from pathlib import Path
from typing import Any

from keystoneauth1.adapter import Adapter
from keystoneauth1.identity.v3 import Password
from keystoneauth1.session import Session

KEYSTONE = os.environ["JEROBOAM_TEST_KEYSTONE"]
PASSWORD = os.environ["JEROBOAM_TEST_KEYSTONE_PASSWORD"]
REGION = "here"
# On the test cloud, servers boot. Elsewhere the images are empty, and the test kit serves the clusters' APIs.
BOOTS = "TEST_CLOUD_HOME" in os.environ
IMAGE, NEXT_IMAGE = ("kubernetes", "kubernetes-next") if BOOTS else ("atomic", "atomic-next")
VERSION, NEXT_VERSION = ("v1.34.0", "v1.34.3") if BOOTS else ("v1.20.2", "v1.21.0")
API_ADDRESS = r"^https://203\.0\.113\.\d+:6443$" if BOOTS else r"^https://127\.0\.0\.1:"
# The forms choose Calico, which the test cloud has only among its hand-built programs.
LACKS_CALICO = BOOTS and not Path(os.environ["TEST_CLOUD_HOME"], "hand-built/images/typha").exists()
NETWORK_DRIVER = "flannel" if LACKS_CALICO else "calico"
TIMEOUT_S, POLL_S = (1200, 2.0) if BOOTS else (90, 0.3)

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
        time.sleep(POLL_S)


def expect(actual: Json, **expected: object) -> None:
    found = {key: actual.get(key) for key in expected}
    if found != expected:
        raise AssertionError(f"expected {expected}, found {found}")
