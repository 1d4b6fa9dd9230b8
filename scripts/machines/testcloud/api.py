"""Calls the cloud's APIs as its administrator."""

import os

from keystoneauth1 import identity, session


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
