"""The Django settings that magnum-ui's views need: Horizon's defaults, without its pages."""

from openstack_dashboard.defaults import *  # noqa: F403

from session import KEYSTONE

SECRET_KEY = "only-for-tests"
INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth", "openstack_auth"]
OPENSTACK_KEYSTONE_URL = KEYSTONE
HORIZON_CONFIG: dict[str, object] = {}
USE_TZ = True
