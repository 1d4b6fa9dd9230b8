"""A Cinder driver whose volumes are sparse files. A boot volume's contents are a directory that the hypervisor fills."""

import os
import shutil
from typing import Any

from cinder.tests import fake_driver

from .host import VOLUMES


class Driver(fake_driver.FakeLoggingVolumeDriver):
    def create_volume(self, volume: Any) -> None:
        (VOLUMES / volume.id).touch()
        self.extend_volume(volume, volume.size)

    def extend_volume(self, volume: Any, new_size: int) -> None:
        os.truncate(VOLUMES / volume.id, new_size << 30)

    def clone_image(self, context: Any, volume: Any, *args: Any, **kwargs: Any) -> tuple[None, bool]:
        self.create_volume(volume)
        return None, True

    def delete_volume(self, volume: Any) -> None:
        (VOLUMES / volume.id).unlink(missing_ok=True)
        if (root := VOLUMES / f"{volume.id}.root").exists():
            shutil.rmtree(root)

    def _update_volume_stats(self) -> None:
        pool = {"pool_name": "files", "total_capacity_gb": 10000, "free_capacity_gb": 10000, "reserved_percentage": 0}
        self._stats = {
            "volume_backend_name": "fake",
            "vendor_name": "tests",
            "driver_version": "1",
            "storage_protocol": "file",
            "pools": [pool],
        }
