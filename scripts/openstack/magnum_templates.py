"""Writes 1,000 public templates into Magnum's database; its API would take minutes. Takes Magnum's own arguments."""

import sys

from magnum.common import service
from magnum.db import api

OWNER = {"project_id": "0" * 32, "user_id": "0" * 32, "public": True}
NODES = {"coe": "kubernetes", "flavor_id": "m1.small", "image_id": "fedora-21-atomic", "keypair_id": "testkey", "docker_volume_size": 1}
OTHER = {"external_network_id": "ext-1", "dns_nameserver": "8.8.8.8", "labels": {"tier": "bench", "zone": "az-1"}}

service.prepare_service(sys.argv)
for number in range(1000):
    api.get_instance().create_cluster_template({"name": f"t-{number}"} | OWNER | NODES | OTHER)
