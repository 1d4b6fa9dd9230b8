"""Starts nova-compute with the test cloud's driver."""

import importlib
import sys

from nova.cmd import compute

# Nova looks for drivers only in its own package.
sys.modules["nova.virt.testcloud"] = importlib.import_module("testcloud.nova_driver")
sys.exit(compute.main())
