"""Plugs servers into OVN's integration bridge, as os-vif does on a hypervisor."""

from .host import ip, run, tap_name

VSCTL = ["ovs-vsctl", "--timeout=120"]


def plug(port_id: str, namespace: str, device: str) -> None:
    """Returns once the port's flows, and so its security groups, are in force."""
    tap = tap_name(port_id)
    # The userspace datapath neither completes checksums nor splits large segments.
    run("ethtool", "--offload", device, "tx", "off", namespace=namespace)
    ip(None, f"link set {tap} addrgenmode none", f"link set {tap} up")
    unplug(port_id)
    run(*VSCTL, "add-port", "br-int", tap, "--", "set", "Interface", tap, f"external_ids:iface-id={port_id}")
    run(*VSCTL, "wait-until", "Interface", tap, "external_ids:ovn-installed=true")


def unplug(port_id: str) -> None:
    # A server must be removable even if the switch has died.
    run(*VSCTL, "--if-exists", "del-port", tap_name(port_id), check=False)
