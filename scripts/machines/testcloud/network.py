"""A Neutron network: a bridge in a namespace of its own, so that networks with the same addresses stay apart."""

from dataclasses import dataclass

from . import firewall
from .host import METADATA_ADDRESS, add_namespace, ip, links, run
from .state import Row, State


def namespace_of(network_id: str) -> str:
    return f"network-{network_id}"


@dataclass(frozen=True)
class Network:
    namespace: str
    rules: str

    @classmethod
    def wanted(cls, state: State) -> list["Network"]:
        return [cls(namespace_of(network["id"]), firewall.ruleset(state, network["id"])) for network in state.networks]

    def apply(self) -> None:
        add_namespace(self.namespace)
        if "switch" not in links(self.namespace):
            settings = ["bridge.bridge-nf-call-iptables", "bridge.bridge-nf-call-ip6tables", "netfilter.nf_conntrack_tcp_be_liberal"]
            run("sysctl", "-q", *(f"net.{name}=1" for name in settings), namespace=self.namespace)
            run("ip6tables", "-P", "FORWARD", "DROP", namespace=self.namespace)
            # Without an address of its own the bridge would change it as ports come and go.
            ip(
                self.namespace,
                "link add switch address 02:00:a9:fe:a9:fe up type bridge",
                f"address add {METADATA_ADDRESS}/32 dev switch",
                "route add default dev switch",
            )
        run("iptables-restore", namespace=self.namespace, text=self.rules)


def plug(link: str, network_id: str) -> None:
    """Moves a link from the cloud's own namespace to the network's bridge."""
    ip(None, f"link set {link} netns {namespace_of(network_id)}")
    ip(namespace_of(network_id), f"link set {link} master switch up")


@dataclass(frozen=True)
class Interface:
    """A port of a router or load balancer. Security groups do not apply to it."""

    name: str
    network_id: str
    mac: str
    addresses: tuple[str, ...]

    @classmethod
    def of(cls, port: Row, extra: tuple[str, ...] = ()) -> "Interface":
        addresses = tuple(f"{entry['ip_address']}/{entry['cidr'].partition('/')[2]}" for entry in port["addresses"])
        return cls(f"port{port['id'][:11]}", port["network_id"], port["mac_address"], addresses + extra)


def set_interfaces(namespace: str, interfaces: tuple[Interface, ...], gateway: str | None) -> None:
    add_namespace(namespace)
    present = {name for name in links(namespace) if name.startswith("port")}
    ip(namespace, *(f"link delete {name}" for name in present - {interface.name for interface in interfaces}))
    for interface in interfaces:
        name = interface.name
        if name not in present:
            peer = namespace_of(interface.network_id)
            ip(namespace, f"link add {name} address {interface.mac} type veth peer name {name} netns {peer}")
            ip(peer, f"link set {name} master switch up")
            run("sysctl", "-q", f"net.ipv4.conf.{name}.arp_notify=1", namespace=namespace)
        assigned = run("ip", "-4", "-brief", "address", "show", name, namespace=namespace).split()[2:]
        ip(
            namespace,
            *(f"address delete {address} dev {name}" for address in assigned if address not in interface.addresses),
            *(f"address replace {address} dev {name}" for address in interface.addresses),
            f"link set {name} up",
        )
    if gateway:
        ip(namespace, f"route replace default via {gateway}")
