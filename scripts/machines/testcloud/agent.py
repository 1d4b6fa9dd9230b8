"""Runs an HAProxy for each of Octavia's load balancers that would have an amphora. It can be restarted at any time."""

import logging
import time
from collections.abc import Iterator
from contextlib import contextmanager

from . import api, balancer
from .balancer import Balancer
from .host import NAMESPACES
from .state import State, connect

POLL = 0.5
NEUTRON = {"service_type": "network", "region_name": api.REGION}
# A real amphora answers for the VIP from a port of its own, whose security group follows the listeners. Here the VIP's port is plugged.
PLUGGED = {"admin_state_up": True, "port_security_enabled": False, "security_groups": [], "binding:host_id": "chassis"}


@contextmanager
def logged(subject: str) -> Iterator[None]:
    """One failure must not hold up the rest; the next round tries again."""
    try:
        yield
    except Exception:
        logging.exception("%s failed", subject)


class Agent:
    def __init__(self) -> None:
        self.applied: dict[str, Balancer] = {}
        self.api = api.admin()

    def sync(self, state: State) -> None:
        wanted = {item.namespace: item for item in Balancer.wanted(state)}
        for name in {path.name for path in NAMESPACES.glob(f"{balancer.PREFIX}*")} - set(wanted):
            with logged(f"removing {name}"):
                self.applied.pop(name, None)
                balancer.remove(name)
        for name, item in wanted.items():
            if self.applied.get(name) != item:
                with logged(name):
                    if not self.applied.pop(name, None):
                        self.api.put(f"/v2.0/ports/{item.port['id']}", json={"port": PLUGGED}, endpoint_filter=NEUTRON)
                        item.plug()
                    item.apply()
                    self.applied[name] = item
        # Octavia's worker has a network driver that does nothing, so it leaves the port of a deleted load balancer.
        for row in state.balancers:
            port = state.ports.get(row["port_id"])
            if row["provisioning_status"] == "DELETED" and port and port["device_id"] == f"lb-{row['id']}":
                self.api.delete(f"/v2.0/ports/{port['id']}", endpoint_filter=NEUTRON)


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
