"""A Nova driver whose servers are containers. The fake driver supplies the host's inventory."""

from typing import Any

from nova import exception
from nova.api.metadata.base import InstanceMetadata
from nova.compute import power_state
from nova.virt import configdrive, driver, fake, hardware

from .host import OUTSIDE
from .machine import Machine

# The longest wait for a server to shut down cleanly, in seconds.
GRACE = 20


def addressing(subnets: list[Any]) -> dict[str, Any]:
    return {
        "addresses": [f"{ip['address']}/{subnet['cidr'].partition('/')[2]}" for subnet in subnets for ip in subnet["ips"]],
        "gateway": next((subnet["gateway"]["address"] for subnet in subnets if subnet["gateway"]), None),
    }


def port_settings(vif: Any, on_drive: bool = False) -> dict[str, Any]:
    subnets = [subnet for subnet in vif["network"]["subnets"] if subnet["version"] == 4]
    ipv6 = [subnet for subnet in vif["network"]["subnets"] if subnet["version"] == 6]
    dhcp = any(subnet.get_meta("enable_dhcp") for subnet in subnets)
    if not dhcp and not on_drive:
        # Nothing would tell a real server its address.
        subnets = []
    return {
        "dhcp": dhcp,
        "mac": vif["address"],
        "mtu": vif["network"].get_meta("mtu") or 1500,
        **addressing(subnets),
        "ipv6": addressing([subnet for subnet in ipv6 if on_drive or subnet.get_meta("enable_dhcp")]),
        # The outside address refuses queries at once, which spares servers the timeouts.
        "dns": [server["address"] for subnet in subnets for server in subnet["dns"]] or [OUTSIDE],
    }


def drive_files(instance: Any, injected_files: Any, admin_password: str | None, network_info: Any) -> dict[str, str | bytes]:
    """What Nova puts on the server's config drive, if it gets one."""
    if not configdrive.required_by(instance):
        return {}
    extra = {"admin_pass": admin_password} if admin_password else {}
    return dict(InstanceMetadata(instance, content=injected_files, extra_md=extra, network_info=network_info).metadata_for_config_drive())


def existing(instance: Any) -> Machine:
    machine = Machine(instance.uuid)
    if not machine.state:
        raise exception.InstanceNotFound(instance_id=instance.uuid)
    return machine


class Driver(fake.FakeDriverWithoutFakeNodes):
    vcpus, memory_mb, local_gb = 100, 200_000, 2000

    def list_instances(self) -> list[str]:
        return [machine.state["name"] for machine in Machine.all()]

    def list_instance_uuids(self) -> list[str]:
        return [machine.uuid for machine in Machine.all()]

    def get_info(self, instance: Any, use_cache: bool = True) -> hardware.InstanceInfo:
        return hardware.InstanceInfo(state=power_state.RUNNING if existing(instance).pid() else power_state.SHUTDOWN)

    def get_console_output(self, context: Any, instance: Any) -> str:
        return existing(instance).console_log()

    def default_root_device_name(self, instance: Any, image_meta: Any, root_bdm: Any) -> str:
        """Nova names the further disks alike, and magnum-cluster-api relies on those of virtio."""
        return "/dev/vda"

    def spawn(
        self,
        context: Any,
        instance: Any,
        image_meta: Any,
        injected_files: Any,
        admin_password: Any,
        allocations: Any,
        network_info: Any = None,
        block_device_info: Any = None,
        power_on: bool = True,
        accel_info: Any = None,
    ) -> None:
        # Glance holds no bytes; a property names the root file system. Cinder copies it to a boot volume.
        image = instance.system_metadata.get("image_test_cloud_root")
        if not image:
            raise exception.ImageUnacceptable(image_id=instance.image_ref, reason="it lacks the property test_cloud_root")
        disks = driver.block_device_info_get_mapping(block_device_info)
        volumes = {disk["connection_info"]["serial"]: disk for disk in disks}
        boot_volume = next((volume for volume, disk in volumes.items() if disk["boot_index"] == 0), None)
        machine = Machine(instance.uuid)
        drive = drive_files(instance, injected_files, admin_password, network_info)
        machine.create(instance.name, image, boot_volume, drive)
        for vif in network_info or ():
            machine.add_port(vif["id"], port_settings(vif, on_drive=bool(drive)))
        for volume, disk in volumes.items():
            if volume != boot_volume:
                machine.attach(volume, disk["mount_device"].removeprefix("/dev/"), disk._bdm_obj.tag if drive else None)
        if power_on:
            existing(instance).start()

    def destroy(self, context: Any, instance: Any, *args: Any, **kwargs: Any) -> None:
        Machine(instance.uuid).remove()

    def power_off(self, instance: Any, timeout: int = 0, retry_interval: int = 0) -> None:
        existing(instance).stop(min(timeout, GRACE))

    def power_on(self, context: Any, instance: Any, *args: Any, **kwargs: Any) -> None:
        existing(instance).start()

    def reboot(self, context: Any, instance: Any, network_info: Any, reboot_type: str, *args: Any, **kwargs: Any) -> None:
        machine = existing(instance)
        machine.stop(GRACE if reboot_type == "SOFT" else 0)
        machine.start()

    def attach_volume(self, context: Any, connection_info: Any, instance: Any, mountpoint: str, *args: Any, **kwargs: Any) -> None:
        existing(instance).attach(connection_info["serial"], mountpoint.removeprefix("/dev/"))

    def detach_volume(self, context: Any, connection_info: Any, instance: Any, *args: Any, **kwargs: Any) -> None:
        Machine(instance.uuid).detach(connection_info["serial"])

    def attach_interface(self, context: Any, instance: Any, image_meta: Any, vif: Any) -> None:
        existing(instance).add_port(vif["id"], port_settings(vif))

    def detach_interface(self, context: Any, instance: Any, vif: Any) -> None:
        Machine(instance.uuid).remove_port(vif["id"])
