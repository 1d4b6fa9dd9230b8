"""A config drive as a read-only directory at a place that cloud-init knows, because the host's kernel may lack ISO 9660 and VFAT."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

MOUNTS = {"config-drive": "/config-drive", "config-drive.cfg": "/etc/cloud/cloud.cfg.d/91-config-drive.cfg"}


def write(directory: Path, files: Mapping[str, str | bytes]) -> None:
    for name, content in files.items():
        path = directory / "config-drive" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content.encode() if isinstance(content, str) else content)
    # The images name only the metadata service.
    (directory / "config-drive.cfg").write_text("datasource_list: [ConfigDrive, None]\n")


def mounts(directory: Path) -> list[dict[str, Any]]:
    """For the runtime specification of the server in this directory."""
    return [
        {"destination": path, "type": "bind", "source": str(directory / name), "options": ["bind", "ro"]}
        for name, path in MOUNTS.items()
        if (directory / name).exists()
    ]
