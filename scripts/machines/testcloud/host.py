"""Commands, directories and network namespaces of the test cloud's host."""

import os
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

HOME = Path(os.environ["TEST_CLOUD_HOME"])
IMAGES = HOME / "images"
RUN = HOME / "run"
VOLUMES = RUN / "volumes"
NAMESPACES = Path("/run/netns")
METADATA_ADDRESS = "169.254.169.254"
OUTSIDE = os.environ["JEROBOAM_OPENSTACK_CATALOG_HOST"]


class CommandError(Exception):
    pass


def run(*command: object, namespace: str | None = None, text: str = "", check: bool = True) -> str:
    """Runs a command, optionally in a network namespace, with `text` as its input, and returns its output."""
    words = [str(word) for word in command]
    if namespace:
        # Unlike `ip netns exec`, this makes no mount namespace that would keep the servers' disks mounted.
        words = ["nsenter", f"--net={NAMESPACES / namespace}", *words]
    result = subprocess.run(words, input=text, capture_output=True, text=True, timeout=300)
    if check and result.returncode:
        raise CommandError(f"{' '.join(words)}: {result.stderr.strip()}")
    return result.stdout


def wait(seconds: float, done: Callable[[], bool], pause: float = 0.2) -> bool:
    end = time.monotonic() + seconds
    while not done():
        if time.monotonic() > end:
            return False
        time.sleep(pause)
    return True


def ip(namespace: str | None, *lines: str) -> None:
    run("ip", "-batch", "-", namespace=namespace, text="".join(f"{line}\n" for line in lines))


def links(namespace: str | None) -> set[str]:
    return {line.split()[0].partition("@")[0] for line in run("ip", "-brief", "link", namespace=namespace).splitlines()}


def add_namespace(name: str) -> None:
    if not (NAMESPACES / name).exists():
        run("ip", "netns", "add", name)
        ip(name, "link set lo up")


def remove_namespace(name: str) -> None:
    if (NAMESPACES / name).exists():
        # The kernel frees a namespace some time later, and until then the other ends of its links keep their names.
        for line in run("ip", "-brief", "link", "show", "type", "veth", namespace=name).splitlines():
            run("ip", "link", "delete", line.partition("@")[0], namespace=name, check=False)
        run("ip", "netns", "delete", name)


def tap_name(port_id: str) -> str:
    """The end of a server's link that is plugged into OVN's bridge."""
    return f"tap{port_id[:11]}"
