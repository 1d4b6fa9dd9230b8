"""Neutron's ML2 plug-in, with one change: all of Nova's hosts share one OVN chassis, where Neutron expects one of each host's name."""

from typing import Any

from neutron.common.ovn import utils
from neutron.plugins.ml2.plugin import Ml2Plugin as Plugin

__all__ = ["Plugin"]

CHASSIS = "chassis"
host_of = utils.determine_bind_host


def chassis_of(*args: Any, **kwargs: Any) -> str:
    return CHASSIS if host_of(*args, **kwargs) else ""


utils.determine_bind_host = chassis_of
