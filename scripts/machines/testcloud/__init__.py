"""The hypervisor, volume backend and amphorae of the test cloud (cargo xtask machines)."""
