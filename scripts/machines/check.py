"""Checks the test cloud itself with plain servers, so that a test of Jeroboam cannot pass on a cloud that enforces nothing.

usage: cargo xtask machines in python scripts/machines/check.py
"""

import base64
import os
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import openstack

RUN = Path(os.environ["TEST_CLOUD_HOME"]) / "run"
ZONES = os.environ["TEST_CLOUD_ZONES"] == "1"
REACH_OUTSIDE = f"curl -sfo /dev/null -m 5 {os.environ['TEST_CLOUD_FILES_URL']}"
# Each server answers on port 80 with its name, also after a restart.
USER_DATA = """#cloud-config
bootcmd: [[systemd-run, --no-block, busybox, nc, -ll, -p, "80", -e, hostname]]
runcmd: [touch /booted]
"""
# As large as a node's, so that it takes many packets.
USER_DATA += "#" * 20_000


def shell(server: Any, script: str) -> str | None:
    """The output of a script on the server, or None if it fails."""
    command = ["runc", "--root", str(RUN / "runc"), "exec", server.id, "bash", "-ec", script]
    result = subprocess.run(command, capture_output=True, text=True, timeout=120)
    return None if result.returncode else result.stdout.strip()


def ask(address: str, server: Any = None, source: str = "") -> str | None:
    """Who answers at the address, asked from a server or from outside."""
    if server:
        script = f"import socket; print(socket.create_connection(('{address}', 80), 2, ('{source}', 0)).recv(99).decode())"
        return shell(server, f'python3 -c "{script}"') or None
    try:
        with socket.create_connection((address, 80), 2) as connection:
            return connection.recv(99).decode().strip() or None
    except OSError:
        return None


def expect(what: str, wanted: object, observe: Callable[[], object]) -> None:
    start = time.monotonic()
    while (seen := observe()) != wanted:
        if time.monotonic() - start > 180:
            raise AssertionError(f"{what}: wanted {wanted!r}, saw {seen!r}")
        time.sleep(1)
    print(f"ok {time.monotonic() - start:3.0f} s  {what}", flush=True)


class Tenant:
    """A network 10.0.0.0/24 with a router and an empty security group. Everything made here is removed at the end."""

    def __init__(self, name: str, cleanup: ExitStack) -> None:
        self.cloud, self.later = openstack.connect(cloud=name), cleanup.callback
        self.neutron, self.nova = self.cloud.network, self.cloud.compute
        self.public = self.neutron.find_network("public").id
        self.network = self.neutron.create_network(name="check")
        self.later(self.neutron.delete_network, self.network)
        self.subnet = self.neutron.create_subnet(network_id=self.network.id, cidr="10.0.0.0/24", ip_version=4)
        self.router = self.neutron.create_router(name="check", external_gateway_info={"network_id": self.public})
        self.later(self.neutron.delete_router, self.router)
        self.neutron.add_interface_to_router(self.router, subnet=self.subnet.id)
        self.later(self.neutron.remove_interface_from_router, self.router, subnet=self.subnet.id)
        self.group = self.neutron.create_security_group(name="check")
        self.later(self.neutron.delete_security_group, self.group)

    def allow(self, **rule: Any) -> Any:
        return self.neutron.create_security_group_rule(security_group_id=self.group.id, direction="ingress", **rule)

    def port(self, address: str) -> Any:
        port = self.neutron.create_port(network_id=self.network.id, fixed_ips=[{"ip_address": address}], security_group_ids=[self.group.id])
        self.later(self.neutron.delete_port, port)
        return port

    def floating_ip(self, port_id: str) -> str:
        floating = self.neutron.create_ip(floating_network_id=self.public, port_id=port_id)
        self.later(self.neutron.delete_ip, floating)
        return floating.floating_ip_address

    def volume(self, **options: Any) -> Any:
        volume = self.cloud.create_volume(1, wait=True, **options)
        self.later(self.cloud.delete_volume, volume.id, wait=True)
        return volume

    def boot(self, name: str, port: Any, **options: Any) -> Any:
        if "block_device_mapping" not in options:
            options["image_id"] = self.cloud.image.find_image("kubernetes").id
        user_data = base64.b64encode(USER_DATA.encode()).decode()
        flavor = self.nova.find_flavor("node").id
        server = self.nova.create_server(name=name, flavor_id=flavor, networks=[{"port": port.id}], user_data=user_data, **options)
        self.later(self.cloud.delete_server, server.id, wait=True)
        self.nova.wait_for_server(server, wait=300)
        expect(f"cloud-init runs the user data of {name}", name, lambda: shell(server, "test -e /booted; hostname"))
        return server

    def settle(self, server: Any, status: str = "ACTIVE") -> None:
        expect(f"the server is {status}", (status, None), lambda: ((now := self.nova.get_server(server.id)).status, now.task_state))


def check_identity(demo: Tenant, server: Any) -> None:
    expect("product_uuid is the server's id", server.id, lambda: shell(server, "cat /sys/class/dmi/id/product_uuid"))
    expect("so is the machine id", server.id.replace("-", ""), lambda: shell(server, "cat /etc/machine-id"))
    demo.nova.set_server_metadata(server, colour="green")
    script = "curl -sf http://169.254.169.254/openstack/latest/meta_data.json | grep -o green"
    expect("changed metadata is served", "green", lambda: shell(server, script))
    expect("SNAT reaches the outside address", "", lambda: shell(server, REACH_OUTSIDE))
    expect("other addresses are refused at once", "7", lambda: shell(server, "curl -s -m 3 http://192.0.2.1 || echo $?"))
    expect("the cloud has no default route", b"", lambda: subprocess.check_output(["ip", "route", "show", "default"]))


def check_security_groups(demo: Tenant, one: Any, ports: list[Any]) -> str:
    floating = demo.floating_ip(ports[1].id)
    expect("an empty group lets nothing in", None, lambda: ask("10.0.0.12", one))
    demo.allow(protocol="6", remote_group_id=demo.group.id)
    expect("a remote group lets its members in", "two", lambda: ask("10.0.0.12", one))
    expect("and nobody else", None, lambda: ask(floating))
    rule = demo.allow(protocol="tcp", port_range_min=80, port_range_max=80, remote_ip_prefix="0.0.0.0/0")
    expect("a floating IP works", "two", lambda: ask(floating))
    expect("also from its own network", "two", lambda: ask(floating, one))
    shell(one, "ip address add 10.0.0.99/32 dev eth0")
    expect("a foreign source address is dropped", None, lambda: ask("10.0.0.12", one, "10.0.0.99"))
    demo.neutron.update_port(ports[0], allowed_address_pairs=[{"ip_address": "10.0.0.96/28"}])
    expect("unless it is an allowed address pair", "two", lambda: ask("10.0.0.12", one, "10.0.0.99"))
    demo.neutron.delete_security_group_rule(rule)
    expect("a deleted rule stops working", None, lambda: ask(floating))
    demo.neutron.update_port(ports[1], security_group_ids=[], is_port_security_enabled=False)
    expect("without port security everything passes", "two", lambda: ask(floating))
    demo.allow(protocol="tcp", remote_ip_prefix="10.0.0.0/24")
    return floating


def check_balancer(demo: Tenant, provider: str, one: Any, two: Any) -> None:
    octavia, is_ovn = demo.cloud.load_balancer, provider == "ovn"
    balancer = octavia.create_load_balancer(vip_subnet_id=demo.subnet.id, provider=provider)
    demo.later(expect, "the VIP port is removed", None, lambda: demo.neutron.find_port(balancer.vip_port_id))
    demo.later(octavia.delete_load_balancer, balancer, cascade=True)

    def change(call: Callable[..., Any], *args: Any, **options: Any) -> Any:
        octavia.wait_for_load_balancer(balancer.id, interval=1)
        result = call(*args, **options)
        octavia.wait_for_load_balancer(balancer.id, interval=1)
        return result

    listener = change(octavia.create_listener, load_balancer_id=balancer.id, protocol="TCP", protocol_port=80)
    pool = change(octavia.create_pool, listener_id=listener.id, protocol="TCP", lb_algorithm="SOURCE_IP_PORT" if is_ovn else "ROUND_ROBIN")
    change(octavia.create_health_monitor, pool_id=pool.id, type="TCP", delay=1, timeout=1, max_retries=1)
    for address in ("10.0.0.11", "10.0.0.12"):
        change(octavia.create_member, pool, address=address, protocol_port=80, subnet_id=demo.subnet.id if is_ovn else None)
    floating = demo.floating_ip(balancer.vip_port_id)
    if is_ovn:
        expect("a member's group applies to the client's own address", {None, "two"}, lambda: {ask(floating) for _ in range(6)})
        demo.allow(protocol="tcp", remote_ip_prefix="203.0.113.0/24")
    expect("the balancer uses both members", {"one", "two"}, lambda: {ask(floating) for _ in range(4)})
    expect("a member reaches its own VIP", {"one", "two"}, lambda: {ask(balancer.vip_address, one) for _ in range(4)})
    expect("and its floating IP", {"one", "two"}, lambda: {ask(floating, one) for _ in range(4)})
    boot_id = shell(two, "cat /proc/sys/kernel/random/boot_id")
    demo.nova.stop_server(two)
    demo.settle(two, "SHUTOFF")
    expect("a stopped member gets no traffic", {"one"}, lambda: {ask(floating) for _ in range(16)})
    if is_ovn:
        expect("the monitor reports it", {"ONLINE", "ERROR"}, lambda: {member.operating_status for member in octavia.members(pool)})
    demo.nova.start_server(two)
    expect("a started one does", {"one", "two"}, lambda: {ask(floating) for _ in range(4)})
    expect("and has a new boot id", True, lambda: shell(two, "cat /proc/sys/kernel/random/boot_id") not in (boot_id, None))
    if is_ovn:
        # Its provider has no allowed_cidrs.
        return
    change(octavia.update_listener, listener, allowed_cidrs=["10.0.0.0/24"])
    expect("allowed_cidrs keeps others out", None, lambda: ask(floating))
    expect("and lets its range in", True, lambda: ask(balancer.vip_address, one) is not None)


def check_volume(demo: Tenant, one: Any, two: Any) -> None:
    volume = demo.volume()
    demo.later(demo.cloud.delete_server, one.id, wait=True)
    device = f"/dev/disk/by-id/virtio-{volume.id[:20]}"
    demo.cloud.attach_volume(two, volume, wait=True)
    script = f"mkfs.ext4 -q {device}; echo {device} /mnt ext4 defaults 0 2 >>/etc/fstab; mount /mnt; echo kept >/mnt/file"
    expect("a volume takes a file system", "", lambda: shell(two, script))
    demo.nova.reboot_server(two, "HARD")
    demo.settle(two)
    expect("fstab mounts it after a reboot", "kept", lambda: shell(two, "cat /mnt/file"))
    shell(two, "umount /mnt")
    demo.cloud.detach_volume(two, volume, wait=True)
    expect("a detached volume is gone", None, lambda: shell(two, f"ls {device}"))
    demo.cloud.attach_volume(one, demo.cloud.get_volume(volume.id), wait=True)
    shell(one, "touch /old")
    demo.nova.rebuild_server(one, image=demo.cloud.image.find_image("kubernetes-next").id)
    demo.settle(one)
    script = f"test -e /booted -a ! -e /old; mount {device} /mnt; cat /mnt/file"
    expect("a rebuild wipes the root disk and keeps the volume", "kept", lambda: shell(one, script))


def check_config_drive(tenant: Tenant) -> None:
    server = tenant.boot("with-drive", tenant.port("10.0.0.14"), config_drive=True)
    expect("cloud-init reads the config drive", "configdrive", lambda: shell(server, "cloud-id"))
    expect("and not the metadata service", "0", lambda: shell(server, "grep -c http://169.254 /var/log/cloud-init.log || true"))


def check_provider_network(tenant: Tenant) -> None:
    # Only a network's owner may choose an address.
    port = tenant.neutron.create_port(network_id=tenant.neutron.find_network("provider").id, security_group_ids=[tenant.group.id])
    tenant.later(tenant.neutron.delete_port, port)
    address = port.fixed_ips[0]["ip_address"]
    server = tenant.boot("on-provider", port, config_drive=True)
    script = f"grep -o {address} /config-drive/openstack/latest/network_data.json"
    expect("without DHCP the drive has the address", address, lambda: shell(server, script))
    expect("and there is no metadata service", None, lambda: shell(server, "curl -s -m 5 http://169.254.169.254"))
    expect("the provider network reaches the outside address", "", lambda: shell(server, REACH_OUTSIDE))
    expect("and the APIs", "", lambda: shell(server, f"curl -sfo /dev/null -m 5 {tenant.cloud.auth['auth_url']}"))
    expect("its security groups apply", None, lambda: ask(address))
    tenant.allow(protocol="tcp", remote_ip_prefix="203.0.113.1/32")
    expect("the members' address reaches it", "on-provider", lambda: ask(address))


def check_zones(tenant: Tenant, unzoned: list[Any]) -> None:
    nova = openstack.connect(cloud="admin").compute

    def hosts(servers: list[Any]) -> list[str]:
        return [nova.get_server(server.id).compute_host for server in servers]

    expect("servers that name no zone stay in nova", set(), lambda: set(hosts(unzoned)) - {"tests", "second"})
    addresses = {"zone-b": "10.0.0.21", "zone-c": "10.0.0.22"}
    zoned = [tenant.boot(zone, tenant.port(address), availability_zone=zone) for zone, address in addresses.items()]
    expect("the other zones have their own hosts", ["host-b", "host-c"], lambda: hosts(zoned))
    expect("a network spans zones", "zone-c", lambda: ask(addresses["zone-c"], zoned[0]))


def main() -> None:
    before = {*Path("/run/netns").iterdir(), *(RUN / "volumes").iterdir()}
    with ExitStack() as cleanup:
        demo = Tenant("demo", cleanup)
        ports = [demo.port("10.0.0.11"), demo.port("10.0.0.12")]
        apart = demo.nova.create_server_group(name="check", policy="soft-anti-affinity")
        cleanup.callback(demo.nova.delete_server_group, apart)
        one = demo.boot("one", ports[0], scheduler_hints={"group": apart.id})
        two = demo.boot("two", ports[1], scheduler_hints={"group": apart.id})
        check_identity(demo, one)
        floating = check_security_groups(demo, one, ports)

        with ExitStack() as other_cleanup:
            other = Tenant("other", other_cleanup)
            other.allow()
            root = {"boot_index": 0, "uuid": other.volume(image="kubernetes").id, "source_type": "volume", "destination_type": "volume"}
            stranger = other.boot("from-volume", other.port("10.0.0.13"), block_device_mapping=[root])
            expect("another tenant with the same addresses is apart", None, lambda: ask("10.0.0.12", stranger))
            expect("but reaches an open floating IP", "two", lambda: ask(floating, stranger))
            check_config_drive(other)
            if ZONES:
                check_zones(other, [one, two, stranger])
        with ExitStack() as other_cleanup:
            check_provider_network(Tenant("other", other_cleanup))

        check_balancer(demo, "amphora", one, two)
        check_balancer(demo, "ovn", one, two)
        check_volume(demo, one, two)
        demo.nova.delete_server_interface(ports[1].id, server=two)
        expect("a port leaves its server", None, lambda: shell(two, "ip link show eth0"))
        expect("and is free", "", lambda: demo.neutron.get_port(ports[1].id).device_id)
        demo.nova.create_server_interface(one, port_id=ports[1].id)
        expect("and joins another", "10.0.0.12/24", lambda: shell(one, "ip -4 -o address show eth1 | grep -o '10.0.0.12/24'"))
    expect("no namespace or volume file is left", set(), lambda: {*Path("/run/netns").iterdir(), *(RUN / "volumes").iterdir()} - before)


if __name__ == "__main__":
    main()
