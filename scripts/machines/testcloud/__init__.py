"""The hypervisor, volume backend and network agent of the test cloud (cargo xtask machines)."""
