"""The programs that no package has, and the registry that serves them as images. docs/internals/testing.md describes their directory."""

import json
import os
import sys
from functools import cache
from pathlib import Path

import e2e_images
import registry
import services
from cloud import HAND_BUILT, OUTSIDE

SKIP = "SKIPPED: TEST_CLOUD_PROGRAMS named no directory"
REGISTRY = f"{OUTSIDE}:{registry.PORT}"
# A line of the section [drivers.openstack].
MIRRORS = f"registry_mirrors = {json.dumps([f'{name}=http://{REGISTRY}' for name in ('registry.k8s.io', 'quay.io', 'ghcr.io')])}\n"
# No step resizes or snapshots a volume.
IDLE_SIDECARS = ("csi-resizer", "csi-snapshotter")


def versions() -> list[str]:
    """Those of Kubernetes, oldest first."""
    return sorted((path.name for path in HAND_BUILT.glob("kubernetes/v*")), key=lambda name: [*map(int, name[1:].split("."))])


@cache
def layered_image(directory: Path) -> bytes:
    layers = [registry.blob("layer.v1.tar", path.read_bytes()) for path in sorted(directory.glob("*.tar"))]
    return registry.image(layers, json.loads((directory / "config.json").read_text()))


def find(name: str, tag: str) -> bytes | None:
    for directory in (HAND_BUILT / "images" / name / tag, HAND_BUILT / "images" / name / "any"):
        if directory.is_dir():
            return layered_image(directory)
    program = HAND_BUILT / "programs" / name
    if program.exists() or name in IDLE_SIDECARS:
        return registry.manifest(program)
    return e2e_images.manifest(name, tag)


def start_registry() -> None:
    """It keeps running between steps, because nodes also pull when no step waits for them."""
    if not services.listens(OUTSIDE, registry.PORT):
        services.start("registry", [sys.executable, __file__], dict(os.environ), (OUTSIDE, registry.PORT))


if __name__ == "__main__":
    registry.serve(OUTSIDE, find)
