"""The hypervisor, volume backend and network agent of the test cloud (scripts/machines.sh)."""
