"""The test cloud's network agent: makes namespaces, links and packet filters match Neutron and Octavia. It can be restarted at any time."""

import logging
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager

from . import api, balancer
from .balancer import Balancer
from .host import NAMESPACES, remove_namespace, tap_name
from .metadata import Proxy
from .network import Network, namespace_of, plug
from .router import Router
from .state import State, connect

POLL = 0.5
# The task runner makes this link; its other end has the cloud's outside address.
UPLINK = "uplink"


@contextmanager
def logged(what: str) -> Iterator[None]:
    """One failure must not hold up the rest; the next round tries again."""
    try:
        yield
    except Exception:
        logging.exception("%s failed", what)


class Agent:
    state: State

    def __init__(self) -> None:
        self.applied: dict[str, Network | Router | Balancer] = {}
        self.proxies: dict[str, Proxy] = {}
        self.api = api.admin()

    def sync(self, state: State) -> None:
        self.state = state
        wanted = {item.namespace: item for kind in (Network, Router, Balancer) for item in kind.wanted(state)}
        self.remove_all_but(set(wanted))
        for name, item in wanted.items():
            if self.applied.get(name) != item:
                with logged(name):
                    self.applied.pop(name, None)
                    item.apply()
                    self.applied[name] = item
        waiting = {name for _, name in socket.if_nameindex()}
        for network in state.networks:
            if namespace_of(network["id"]) in self.applied:
                with logged(network["id"]):
                    self.connect(network["id"], network["external"], waiting)
        self.release_vip_ports()

    def remove_all_but(self, wanted: set[str]) -> None:
        for kind in ("balancer", "router", "network"):
            for name in {path.name for path in NAMESPACES.glob(f"{kind}-*")} - wanted:
                with logged(f"removing {name}"):
                    self.applied.pop(name, None)
                    if kind == "balancer":
                        balancer.stop(name)
                    if proxy := self.proxies.pop(name, None):
                        proxy.close()
                    remove_namespace(name)

    def connect(self, network_id: str, external: bool, waiting: set[str]) -> None:
        if namespace_of(network_id) not in self.proxies:
            self.proxies[namespace_of(network_id)] = Proxy(network_id, lambda: self.state)
        ours = {tap_name(port["id"]) for port in self.state.server_ports(network_id)} | ({UPLINK} if external else set())
        for link in waiting & ours:
            plug(link, network_id)

    def release_vip_ports(self) -> None:
        """Octavia's worker has a network driver that does nothing, so it leaves the port of a deleted load balancer."""
        for row in self.state.balancers:
            port = self.state.ports.get(row["port_id"])
            if row["provisioning_status"] == "DELETED" and port and port["device_id"] == f"lb-{row['id']}":
                self.api.delete(f"/v2.0/ports/{port['id']}", endpoint_filter={"service_type": "network"})


def main() -> None:
    logging.basicConfig(format="%(asctime)s %(message)s")
    agent = Agent()
    while True:
        with logged("a round"), connect() as connection:
            while True:
                agent.sync(State(connection))
                time.sleep(POLL)
        time.sleep(2)


if __name__ == "__main__":
    main()
