"""Starts Ironic, with one change: its fake boot interface claims that it can boot a ramdisk, which the deploy interface requires."""

from ironic.command import singleprocess
from ironic.drivers.modules.fake import FakeBoot

FakeBoot.capabilities = [*FakeBoot.capabilities, "ramdisk_boot", "ramdisk_boot_configdrive"]

# Ironic's worker process imports this module again.
if __name__ == "__main__":
    singleprocess.main()
