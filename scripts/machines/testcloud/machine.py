"""A server as a runc container with systemd. What it has is kept in files, so nova-compute can restart."""

import json
import os
import shutil
import stat
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from . import config_drive, disk, switch
from .host import (
    METADATA_ADDRESS,
    NAMESPACES,
    RUN,
    VOLUMES,
    CommandError,
    add_namespace,
    ip,
    remove_namespace,
    run,
    tap_name,
    wait,
)

SERVERS = RUN / "servers"
FREEZER = Path("/sys/fs/cgroup/freezer")
RUNC = ["runc", "--root", str(RUN / "runc")]
# None that loads modules, sets the clock or reaches hardware.
CAPABILITIES = """CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE NET_BIND_SERVICE NET_BROADCAST
NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_CHROOT SYS_PTRACE SYS_ADMIN SYS_BOOT SYS_NICE SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE SETFCAP"""
MOUNTS = [
    ("/proc", "proc", ""),
    ("/dev", "tmpfs", "mode=755"),
    ("/dev/pts", "devpts", "newinstance ptmxmode=0666"),
    ("/dev/shm", "tmpfs", ""),
    ("/sys", "sysfs", "ro"),
    ("/sys/fs/cgroup", "cgroup", "rw"),
    ("/run", "tmpfs", "mode=755"),
]
# SIGRTMIN+4 tells systemd to power off.
POWER_OFF = "38"


class Machine:
    def __init__(self, uuid: str) -> None:
        self.uuid = uuid
        self.directory = SERVERS / uuid
        self.root = self.directory / "root"
        self.namespace = f"server-{uuid}"
        self.file = self.directory / "server.json"
        self.state: dict[str, Any] = json.loads(self.file.read_text()) if self.file.exists() else {}

    @classmethod
    def all(cls) -> list["Machine"]:
        return [cls(path.parent.name) for path in SERVERS.glob("*/server.json")]

    def save(self) -> None:
        new = self.file.with_suffix(".new")
        new.write_text(json.dumps(self.state))
        new.replace(self.file)

    def create(self, name: str, image: str, boot_volume: str | None, drive: Mapping[str, str | bytes]) -> None:
        self.root.mkdir(parents=True, exist_ok=True)
        root_disk = VOLUMES / f"{boot_volume}.root" if boot_volume else self.directory / "disk"
        self.state = {"name": name, "disk": str(root_disk), "ports": {}, "volumes": {}}
        self.save()
        disk.create(root_disk, image)
        if drive:
            config_drive.write(self.directory, drive)
        (self.directory / "config.json").write_text(json.dumps(self.runtime_spec()))

    def runtime_spec(self) -> dict[str, Any]:
        capabilities = [f"CAP_{name}" for name in CAPABILITIES.split()]
        namespaces = [{"type": kind} for kind in ("pid", "mount", "ipc", "uts", "cgroup")]
        mounts = [{"destination": path, "type": kind, "source": kind, "options": options.split()} for path, kind, options in MOUNTS]
        return {
            "ociVersion": "1.0.2",
            "root": {"path": "root"},
            "hostname": "localhost",
            "process": {
                "user": {"uid": 0, "gid": 0},
                "cwd": "/",
                "args": ["/usr/local/sbin/container-init"],
                # systemd makes the machine id from container_uuid; product_name tells cloud-init that this is OpenStack.
                "env": [
                    "container=other",
                    f"container_uuid={self.uuid}",
                    "product_name=OpenStack Nova",
                    "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin",
                ],
                "capabilities": dict.fromkeys(["bounding", "effective", "permitted"], capabilities),
            },
            "mounts": mounts + config_drive.mounts(self.directory),
            "linux": {
                "cgroupsPath": f"test-cloud-{self.uuid}",
                "resources": {"devices": [{"allow": True, "access": "rwm"}]},
                "namespaces": [*namespaces, {"type": "network", "path": f"/run/netns/{self.namespace}"}],
            },
        }

    def pid(self) -> int:
        """The first process, or 0 if the server is off."""
        answer = run(*RUNC, "state", self.uuid, check=False)
        return json.loads(answer)["pid"] if answer else 0

    def start(self) -> None:
        self.stop()
        disk.mount(Path(self.state["disk"]), self.root)
        add_namespace(self.namespace)
        for port_id in self.state["ports"]:
            self.plug(port_id)
        with (self.directory / "console").open("ab") as console:
            command = [*RUNC, "create", "--bundle", str(self.directory), self.uuid]
            if subprocess.run(command, stdin=subprocess.DEVNULL, stdout=console, stderr=console, timeout=300).returncode:
                raise CommandError(f"runc create failed; see {console.name}")
        for volume_id in self.state["volumes"]:
            self.show_volume(volume_id)
        run(*RUNC, "start", self.uuid)

    def stop(self, grace: float = 0) -> None:
        if grace and self.pid():
            run(*RUNC, "kill", self.uuid, POWER_OFF, check=False)
            wait(grace, lambda: not self.pid())
        run(*RUNC, "kill", self.uuid, "KILL", check=False)
        self.thaw()
        wait(60, lambda: not self.pid())
        run(*RUNC, "delete", "--force", self.uuid)
        for volume_id in self.state.get("volumes", ()):
            release_loop_devices(volume_id)
        # The ports of a server that was already off may be another's by now.
        if (NAMESPACES / self.namespace).exists():
            for port_id in self.state.get("ports", ()):
                switch.unplug(port_id)
        remove_namespace(self.namespace)
        disk.unmount(self.root)

    def thaw(self) -> None:
        """The server's own runc freezes a container while it changes its limits. With cgroups version 1, a frozen process cannot die."""
        for path in FREEZER.glob(f"test-cloud-{self.uuid}/**/freezer.state"):
            # The cgroup may be gone by now.
            with suppress(OSError):
                path.write_text("THAWED")

    def remove(self) -> None:
        self.stop()
        if self.directory.exists():
            shutil.rmtree(self.directory)

    def add_port(self, port_id: str, settings: dict[str, Any]) -> None:
        taken = {port["device"] for port in self.state["ports"].values()}
        device = next(name for number in range(len(taken) + 1) if (name := f"eth{number}") not in taken)
        self.state["ports"][port_id] = {**settings, "device": device}
        self.save()
        if self.pid():
            self.plug(port_id)

    def remove_port(self, port_id: str) -> None:
        port = self.state.get("ports", {}).pop(port_id, None)
        if port:
            self.save()
            if self.pid():
                switch.unplug(port_id)
                ip(self.namespace, f"link delete {port['device']}")

    def plug(self, port_id: str) -> None:
        """Makes the port's link, and does what a DHCP client would."""
        port, tap = self.state["ports"][port_id], tap_name(port_id)
        device = port["device"]
        ip(None, f"link add {tap} type veth peer name {device} address {port['mac']} mtu {port['mtu']} netns {self.namespace}")
        switch.plug(port_id, self.namespace, device)
        # An address may have been another server's a moment ago.
        run("sysctl", "-q", f"net.ipv4.conf.{device}.arp_notify=1", namespace=self.namespace)
        ip(self.namespace, *(f"address add {address} dev {device}" for address in port["addresses"]), f"link set {device} up")
        if addresses := port["ipv6"]["addresses"]:
            run("sysctl", "-q", *(f"net.ipv6.conf.{name}.disable_ipv6=0" for name in ("all", "default")), namespace=self.namespace)
            # A router advertisement may have brought the same address and a route already.
            ip(self.namespace, *(f"address replace {address} dev {device} nodad" for address in addresses))
            if device == "eth0" and port["ipv6"]["gateway"]:
                ip(self.namespace, f"route replace ::/0 via {port['ipv6']['gateway']} dev eth0")
        if device == "eth0" and port["addresses"]:
            default = [f"route replace default via {port['gateway']} dev eth0"] if port["gateway"] else []
            metadata = [f"route replace {METADATA_ADDRESS} dev eth0"] if port["dhcp"] else []
            ip(self.namespace, *metadata, *default)
            self.set_name_servers([address for address in port["dns"] or [port["gateway"]] if address])

    def set_name_servers(self, addresses: list[str]) -> None:
        if (self.root / "lib/systemd/systemd-resolved").exists():
            # Its /etc/resolv.conf is a link to the stub.
            settings = self.root / "etc/systemd/resolved.conf.d/test-cloud.conf"
            settings.parent.mkdir(exist_ok=True)
            settings.write_text(f"[Resolve]\nDNS={' '.join(addresses)}\n")
            return
        resolver = self.root / "etc/resolv.conf"
        resolver.unlink(missing_ok=True)
        resolver.write_text("".join(f"nameserver {address}\n" for address in addresses))

    def attach(self, volume_id: str, device: str, tag: str | None = None) -> None:
        self.state["volumes"][volume_id] = device
        self.state.setdefault("tags", {})[volume_id] = tag
        self.save()
        if self.pid():
            self.show_volume(volume_id)
            run(*RUNC, "exec", self.uuid, "disk-added", device)

    def detach(self, volume_id: str) -> None:
        if volume_id not in self.state.get("volumes", ()):
            return
        if self.pid():
            for path in self.volume_paths(volume_id):
                path.unlink(missing_ok=True)
        release_loop_devices(volume_id)
        del self.state["volumes"][volume_id]
        self.save()

    def volume_paths(self, volume_id: str) -> list[Path]:
        """The device node, the link that udev would make for a virtio disk, and the one that Cluster API's images make for a tag."""
        devices, tag = Path(f"/proc/{self.pid()}/root/dev"), self.state.get("tags", {}).get(volume_id)
        links = [f"disk/by-id/virtio-{volume_id[:20]}", *([f"disk/openstack/by-tag/{tag}"] if tag else [])]
        return [devices / name for name in (self.state["volumes"][volume_id], *links)]

    def show_volume(self, volume_id: str) -> None:
        loop = run("losetup", "--find", "--show", VOLUMES / volume_id).strip()
        node, *links = self.volume_paths(volume_id)
        os.mknod(node, stat.S_IFBLK | 0o660, os.stat(loop).st_rdev)
        for link in links:
            link.parent.mkdir(parents=True, exist_ok=True)
            link.symlink_to(os.path.relpath(node, link.parent))

    def console_log(self) -> str:
        files = [self.directory / "console", Path(self.state["disk"]) / "var/log/cloud-init-output.log"]
        return "".join(file.read_text(errors="replace") for file in files if file.exists())


def release_loop_devices(volume_id: str) -> None:
    for loop in run("losetup", "--noheadings", "--output", "NAME", "--associated", VOLUMES / volume_id).split():
        run("losetup", "--detach", loop, check=False)


if __name__ == "__main__":
    # Removes the named servers behind Nova's back, or all when the cloud stops: control groups and loop devices would outlive it.
    for machine in [Machine(uuid) for uuid in sys.argv[1:]] or Machine.all():
        machine.remove()
