"""The API of the older Magnum. It reads its conductor's topic before its configuration, and would call the current Magnum's conductor."""

from typing import Any

from magnum.conf import CONF


def application() -> Any:
    CONF.set_default("topic", "older-magnum-conductor", group="conductor")
    from magnum.api.app import build_wsgi_app

    return build_wsgi_app()
