"""Magnum comes without a driver, and takes no template without one. This one makes nothing."""


class Idle:
    beta = False
    provides = [{"server_type": "vm", "os": "fedora-atomic", "coe": "kubernetes"}]

    def validate_master_size(self, node_count: int) -> None:
        """Magnum's API calls this for every new cluster."""
