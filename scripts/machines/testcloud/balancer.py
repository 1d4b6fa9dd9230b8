"""The stand-in for an amphora: HAProxy in a namespace that holds the VIP port. It serves TCP, but not UDP or SCTP."""

import os
import signal
from contextlib import suppress
from dataclasses import dataclass

from . import switch
from .host import RUN, add_namespace, ip, links, remove_namespace, run, tap_name
from .state import Row, State

ALGORITHMS = {"ROUND_ROBIN": "roundrobin", "LEAST_CONNECTIONS": "leastconn"}
DIRECTORY = RUN / "balancers"
# Followed by the ID of the VIP port.
PREFIX = "balancer-"


def listener_section(state: State, listener: Row) -> list[str]:
    lines = [
        f"listen {listener['id']}",
        f"bind :{listener['protocol_port']}",
        "retries 3",
        "option redispatch 1",
        f"timeout client {listener['timeout_client_data'] or 50000}",
        f"timeout connect {listener['timeout_member_connect'] or 5000}",
        f"timeout server {listener['timeout_member_data'] or 50000}",
    ]
    pool = state.pools.get(listener["default_pool_id"])
    if not pool:
        return lines
    lines.append(f"balance {ALGORITHMS.get(pool['lb_algorithm'], 'source')}")
    check = ""
    if monitor := state.monitors.get(pool["id"]):
        # As in Octavia, rise_threshold is the API's max_retries and fall_threshold its max_retries_down.
        check = f"check inter {monitor['delay']}s fall {monitor['fall_threshold']} rise {monitor['rise_threshold']}"
        lines.append(f"timeout check {monitor['timeout']}s")
        if monitor["type"] in ("HTTP", "HTTPS"):
            lines.append(f"option httpchk {monitor['http_method']} {monitor['url_path']}")
            lines.append(f"http-check expect status {monitor['expected_codes'].replace(' ', '')}")
        if monitor["type"] in ("HTTPS", "TLS-HELLO"):
            check += " check-ssl verify none"
    for member in state.members[pool["id"]]:
        port = f"port {member['monitor_port']}" if check and member["monitor_port"] else ""
        lines.append(f"server {member['id']} {member['ip_address']}:{member['protocol_port']} weight {member['weight']} {check} {port}")
    return lines


@dataclass(frozen=True)
class Balancer:
    namespace: str
    port: Row
    config: str
    rules: str

    @classmethod
    def wanted(cls, state: State) -> list["Balancer"]:
        live = [row for row in state.balancers if row["enabled"] and row["provisioning_status"] != "DELETED"]
        return [cls.of(state, row) for row in live if row["port_id"] in state.ports]

    @classmethod
    def of(cls, state: State, balancer: Row) -> "Balancer":
        config, rules = [], ["*filter"]
        for listener in state.listeners[balancer["id"]]:
            if listener["protocol"] in ("UDP", "SCTP"):
                continue
            config += listener_section(state, listener)
            if allowed := state.allowed_cidrs[listener["id"]]:
                match = f"-A INPUT -p tcp --dport {listener['protocol_port']}"
                rules += [*(f"{match} -s {entry['cidr']} -j ACCEPT" for entry in allowed), f"{match} -j DROP"]
        port = state.ports[balancer["port_id"]]
        return cls(PREFIX + port["id"], port, "\n".join(config), "\n".join([*rules, "COMMIT\n"]))

    def plug(self) -> None:
        port, namespace = self.port, self.namespace
        add_namespace(namespace)
        if "eth0" not in links(namespace):
            peer = f"name eth0 address {port['mac_address']} mtu {port['mtu']} netns {namespace}"
            ip(None, f"link add {tap_name(port['id'])} type veth peer {peer}")
        switch.plug(port["id"], namespace, "eth0")
        ip(namespace, f"address replace {port['ip_address']}/{port['cidr'].partition('/')[2]} dev eth0", "link set eth0 up")
        if port["gateway_ip"]:
            ip(namespace, f"route replace default via {port['gateway_ip']}")

    def apply(self) -> None:
        run("iptables-restore", namespace=self.namespace, text=self.rules)
        if not self.config:
            stop(self.namespace)
            return
        DIRECTORY.mkdir(exist_ok=True)
        file = DIRECTORY / f"{self.namespace}.cfg"
        file.write_text(f"global\nmaxconn 2000\nnbthread 1\n{self.config}\n")
        # The old processes finish their connections. Those that they have not accepted yet move to the new one.
        run("sysctl", "-q", "net.ipv4.tcp_migrate_req=1", namespace=self.namespace)
        run("haproxy", "-D", "-f", file, "-sf", *processes(self.namespace), namespace=self.namespace)


def processes(namespace: str) -> list[int]:
    return [int(pid) for pid in run("ip", "netns", "pids", namespace).split()]


def stop(namespace: str) -> None:
    for pid in processes(namespace):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    (DIRECTORY / f"{namespace}.cfg").unlink(missing_ok=True)


def remove(namespace: str) -> None:
    stop(namespace)
    switch.unplug(namespace.removeprefix(PREFIX))
    remove_namespace(namespace)
