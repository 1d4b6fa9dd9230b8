"""Neutron's port security and security groups as iptables rules on a network's bridge."""

from neutron_lib.constants import IP_PROTOCOL_MAP

from .host import tap_name
from .state import Row, State

ICMP, WITH_PORTS = 1, {6, 17, 132}


def protocol_match(rule: Row) -> str:
    if rule["protocol"] is None:
        return ""
    number = int(IP_PROTOCOL_MAP.get(rule["protocol"], rule["protocol"]))
    low, high = rule["port_range_min"], rule["port_range_max"]
    if low is not None and number == ICMP:
        return f"-p icmp --icmp-type {low}" + ("" if high is None else f"/{high}")
    if low is not None and number in WITH_PORTS:
        return f"-p {number} -m multiport --dports {low}" + (f":{high}" if high > low else "")
    return f"-p {number}"


def group_rules(state: State, port: Row, direction: str) -> list[str]:
    side = "-s" if direction == "ingress" else "-d"
    lines = ["-m conntrack --ctstate ESTABLISHED,RELATED -j RETURN"]
    for rule in (rule for group in port["groups"] for rule in state.rules[group] if rule["direction"] == direction):
        if rule["remote_address_group_id"]:
            # Address groups are not implemented; such a rule allows nothing.
            continue
        remotes = state.group_addresses(rule["remote_group_id"]) if rule["remote_group_id"] else [rule["remote_ip_prefix"] or "0.0.0.0/0"]
        lines += [f"{side} {remote} {protocol_match(rule)} -j RETURN" for remote in remotes]
    return [*lines, "-j DROP"]


def port_chains(state: State, port: Row) -> dict[str, list[str]]:
    """RETURN lets a packet pass on to the other port's rules."""
    tap = tap_name(port["id"])
    if not port["admin_state_up"] or not port["secured"]:
        verdict = ["-j RETURN" if port["admin_state_up"] else "-j DROP"]
        return {f"from-{tap}": verdict, f"to-{tap}": verdict}
    sources = [(entry["ip_address"], entry.get("mac_address", port["mac_address"])) for entry in port["addresses"] + port["pairs"]]
    return {
        f"source-{tap}": [*(f"-s {address} -m mac --mac-source {mac} -j RETURN" for address, mac in sources), "-j DROP"],
        f"from-{tap}": [f"-j source-{tap}", *group_rules(state, port, "egress")],
        f"to-{tap}": group_rules(state, port, "ingress"),
    }


def ruleset(state: State, network_id: str) -> str:
    """The input of iptables-restore."""
    ports = state.server_ports(network_id)
    taps = [tap_name(port["id"]) for port in ports]
    chains = {
        "from-servers": [*(f"-m physdev --physdev-in {tap} -g from-{tap}" for tap in taps), "-j DROP"],
        "to-servers": [*(f"-m physdev --physdev-is-bridged --physdev-out {tap} -g to-{tap}" for tap in taps), "-j DROP"],
    }
    for port in ports:
        chains |= port_chains(state, port)
    lines = [
        "*filter",
        *(f":{chain} - [0:0]" for chain in chains),
        "-A INPUT -m physdev --physdev-in tap+ -j from-servers",
        "-A FORWARD -m physdev --physdev-in tap+ -j from-servers",
        "-A FORWARD -m physdev --physdev-is-bridged --physdev-out tap+ -j to-servers",
        *(f"-A {chain} {rule}" for chain, rules in chains.items() for rule in rules),
        "COMMIT\n",
    ]
    return "\n".join(lines)
