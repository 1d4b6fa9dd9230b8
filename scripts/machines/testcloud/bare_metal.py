"""Enrolls one fake machine in Ironic, with a flavor that selects it. Safe to run again."""

from openstack.connection import Connection

from . import api
from .host import wait

NAME = "metal"
# The scheduler takes the whole machine, and ignores the flavor's sizes.
RESOURCES = {"CUSTOM_METAL": "1", "VCPU": "0", "MEMORY_MB": "0", "DISK_GB": "0"}


def enroll() -> None:
    cloud = Connection(session=api.admin(), region_name=api.REGION)
    flavor = cloud.compute.find_flavor(NAME) or cloud.compute.create_flavor(name=NAME, ram=2048, vcpus=2, disk=10)
    cloud.compute.create_flavor_extra_specs(flavor, {f"resources:{name}": amount for name, amount in RESOURCES.items()})
    node = add_machine(cloud)

    def is_known() -> bool:
        return any(found.name == node for found in cloud.compute.hypervisors()) and any(cloud.placement.resource_providers(name=node))

    if not wait(300, is_known, pause=3):
        raise TimeoutError("Nova has not found Ironic's machine; see nova-compute-ironic.log")
    # Nova tells Placement the zones of hosts, but not those of Ironic's machines.
    zone = [aggregate.uuid for aggregate in cloud.compute.aggregates() if aggregate.name == "nova"]
    cloud.placement.put(f"/resource_providers/{node}/aggregates", json=zone, microversion="1.1", raise_exc=True)


def add_machine(cloud: Connection) -> str:
    ironic = cloud.baremetal
    node = ironic.find_node(NAME) or ironic.create_node(
        name=NAME, driver="fake-hardware", resource_class=NAME, properties={"cpu_arch": "x86_64"}
    )
    if not any(ironic.ports(node=node.id)):
        ironic.create_port(node_id=node.id, address="52:54:00:00:00:01", physical_network="provider")
    for state, action in [("enroll", "manage"), ("manageable", "provide")]:
        if node.provision_state == state:
            # Nova offers no machine whose power is unknown.
            ironic.set_node_power_state(node, "power off", wait=True, timeout=120)
            node = ironic.set_node_provision_state(node, action, wait=True, timeout=120)
    return node.id
