"""Sends the requests of the resource openstack_containerinfra_nodegroup_v1 in version 3.4.0 of the OpenStack provider.

conda-forge's provider predates that resource, so main.tf calls this script in its place.

usage: node_group.py apply CLUSTER NODE_COUNT MAX_NODE_COUNT
       node_group.py destroy CLUSTER
"""

import sys

from session import container_infra, expect, login, wait_for

NAME = "extra"
api = container_infra(login("demo"), "1.9")


def apply(cluster: str, node_count: int, max_node_count: int) -> None:
    groups = f"/clusters/{cluster}/nodegroups"
    existing = [group for group in api.get(groups).json()["nodegroups"] if group["name"] == NAME]
    if existing:
        group_id = existing[0]["uuid"]
        # The provider does not wait between these two requests.
        api.patch(f"{groups}/{group_id}", json=[{"op": "replace", "path": "/max_node_count", "value": max_node_count}])
        api.post(f"/clusters/{cluster}/actions/resize", json={"node_count": node_count, "nodegroup": group_id})
    else:
        group_id = api.post(groups, json={"name": NAME, "node_count": node_count, "max_node_count": max_node_count}).json()["uuid"]
    group = wait_for(api, f"{groups}/{group_id}", "UPDATE_COMPLETE" if existing else "CREATE_COMPLETE")
    expect(group, name=NAME, role="worker", node_count=node_count, max_node_count=max_node_count)
    expect({"addresses": len(group["node_addresses"])}, addresses=node_count)


def destroy(cluster: str) -> None:
    groups = f"/clusters/{cluster}/nodegroups"
    path = f"{groups}/{api.get(f'{groups}/{NAME}').json()['uuid']}"
    api.delete(path)
    wait_for(api, path, "DELETE_COMPLETE")


if __name__ == "__main__":
    if sys.argv[1] == "apply":
        apply(sys.argv[2], int(sys.argv[3]), int(sys.argv[4]))
    else:
        destroy(sys.argv[2])
