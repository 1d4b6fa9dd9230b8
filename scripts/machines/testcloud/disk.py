"""A server's root disk: an overlay on the image, and a /var of its own, because containerd cannot put an overlay on an overlay."""

import os
from pathlib import Path

from .host import IMAGES, run

# Nothing writes into these, so all servers share their files.
SHARED = [
    f"lib/containerd/{name}" for name in ("io.containerd.snapshotter.v1.overlayfs/snapshots", "io.containerd.content.v1.content/blobs")
]


def create(disk: Path, image: str) -> None:
    """Leaves an existing disk, such as a boot volume that was used before, as it is."""
    if (disk / "image").exists():
        return
    source = IMAGES / image / "var"
    if not source.is_dir():
        raise FileNotFoundError(f"the test cloud has no root file system {image!r}")
    for name in ("upper", "work", "var"):
        (disk / name).mkdir(parents=True, exist_ok=True)
    archive = disk / "var.tar"
    run("tar", "-C", source, *(f"--exclude=./{path}" for path in SHARED), "--numeric-owner", "-cf", archive, ".")
    run("tar", "-C", disk / "var", "--numeric-owner", "-xf", archive)
    archive.unlink()
    for path in SHARED:
        if (source / path).exists():
            run("cp", "-al", source / path, disk / "var" / path)
    (disk / "image").symlink_to(IMAGES / image)


def mount(disk: Path, root: Path) -> None:
    options = f"lowerdir={(disk / 'image').resolve()},upperdir={disk / 'upper'},workdir={disk / 'work'}"
    run("mount", "-t", "overlay", "-o", options, "overlay", root)
    run("mount", "--bind", disk / "var", root / "var")


def unmount(root: Path) -> None:
    if os.path.ismount(root):
        run("umount", "--recursive", "--lazy", root)
