"""A Neutron router: a namespace with SNAT and floating IPs."""

from dataclasses import dataclass

from .host import NAMESPACES, run
from .network import Interface, set_interfaces
from .state import Row, State


@dataclass(frozen=True)
class Router:
    namespace: str
    interfaces: tuple[Interface, ...]
    gateway: str | None
    rules: str

    @classmethod
    def wanted(cls, state: State) -> list["Router"]:
        return [cls.of(state, router) for router in state.routers]

    @classmethod
    def of(cls, state: State, router: Row) -> "Router":
        ports = [port for port in state.ports.values() if port["device_id"] == router["id"]]
        interfaces = [Interface.of(port) for port in ports if port["device_owner"] == "network:router_interface"]
        outside = state.ports.get(router["gw_port_id"])
        gateway, rules, filters = None, [], []
        if outside and outside["addresses"]:
            floating = [(entry["floating_ip_address"], entry["fixed_ip_address"]) for entry in state.floating_ips[router["id"]]]
            uplink = Interface.of(outside, tuple(f"{address}/32" for address, _ in floating))
            interfaces.append(uplink)
            gateway, own = outside["addresses"][0]["gateway_ip"], outside["addresses"][0]["ip_address"]
            # Nothing lies beyond the external network. Saying so at once spares servers the timeouts of DNS and downloads.
            filters.append(f"FORWARD -o {uplink.name} ! -d {outside['addresses'][0]['cidr']} -j REJECT")
            # Traffic between inner addresses keeps its source, unless it was sent to a floating IP: then the answer must come back here.
            rules.append(f"POSTROUTING ! -o {uplink.name} -m conntrack ! --ctstate DNAT -j ACCEPT")
            for address, fixed in floating:
                rules += [f"PREROUTING -d {address} -j DNAT --to {fixed}", f"POSTROUTING -s {fixed} -j SNAT --to {address}"]
            if router["enable_snat"]:
                inner = [entry["cidr"] for port in ports if port is not outside for entry in port["addresses"]]
                rules += [f"POSTROUTING -s {cidr} -j SNAT --to {own}" for cidr in inner]
                rules.append(f"POSTROUTING -o {uplink.name} -j SNAT --to {own}")
        lines = ["*nat", *(f"-A {rule}" for rule in rules), "COMMIT", "*filter", *(f"-A {rule}" for rule in filters), "COMMIT\n"]
        return cls(f"router-{router['id']}", tuple(interfaces), gateway, "\n".join(lines))

    def apply(self) -> None:
        set_interfaces(self.namespace, self.interfaces, self.gateway)
        run("sysctl", "-q", "net.ipv4.ip_forward=1", "net.ipv4.icmp_ratelimit=0", namespace=self.namespace)
        run("iptables-restore", namespace=self.namespace, text=self.rules)
        # A floating IP may have been another router's.
        for namespace in [None, *(path.name for path in NAMESPACES.glob("router-*"))]:
            run("ip", "neighbour", "flush", "all", namespace=namespace)
