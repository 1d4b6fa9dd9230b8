"""What Neutron and Octavia want, read from their databases: polling their APIs would take most of a core. IPv4 only."""

import os
from collections import defaultdict
from typing import Any

import pymysql

Row = dict[str, Any]


def grouped(rows: list[Row], key: str) -> dict[str, list[Row]]:
    groups = defaultdict(list)
    for row in rows:
        groups[row[key]].append(row)
    return groups


def connect() -> pymysql.Connection:
    return pymysql.connect(
        host="127.0.0.1",
        port=int(os.environ["TEST_CLOUD_DATABASE_PORT"]),
        user="cloud",
        password=os.environ["JEROBOAM_TEST_KEYSTONE_PASSWORD"],
        database="neutron",
        cursorclass=pymysql.cursors.DictCursor,
    )


class State:
    """One consistent snapshot."""

    def __init__(self, connection: pymysql.Connection) -> None:
        def rows(query: str) -> list[Row]:
            with connection.cursor() as cursor:
                cursor.execute(query)
                return list(cursor.fetchall())

        connection.begin()
        self.networks = rows("select id, id in (select network_id from externalnetworks) as external from networks order by id")
        self.routers = rows("select id, gw_port_id, enable_snat from routers where admin_state_up order by id")
        self.floating_ips = grouped(
            rows("select router_id, floating_ip_address, fixed_ip_address from floatingips where fixed_port_id is not null order by id"),
            "router_id",
        )
        self.rules = grouped(rows("select * from securitygrouprules where ethertype = 'IPv4' order by id"), "security_group_id")
        addresses = grouped(
            rows("""select port_id, ip_address, cidr, gateway_ip from ipallocations join subnets on subnets.id = subnet_id
                    where ip_version = 4 order by ip_address"""),
            "port_id",
        )
        pairs = grouped(rows("select * from allowedaddresspairs where ip_address not like '%:%' order by ip_address"), "port_id")
        groups = grouped(rows("select * from securitygroupportbindings order by security_group_id"), "port_id")
        self.ports = {
            port["id"]: {
                **port,
                "addresses": addresses[port["id"]],
                "pairs": pairs[port["id"]],
                "groups": [binding["security_group_id"] for binding in groups[port["id"]]],
            }
            for port in rows("""select id, network_id, project_id, mac_address, device_id, device_owner, admin_state_up,
                                coalesce(port_security_enabled, 1) as secured
                                from ports left join portsecuritybindings on port_id = id order by id""")
        }
        self.balancers = rows("""select id, port_id, enabled, provisioning_status from octavia.load_balancer
                                 join octavia.vip on load_balancer_id = id order by id""")
        live = "where enabled and provisioning_status != 'DELETED' order by id"
        self.listeners = grouped(rows(f"select * from octavia.listener {live}"), "load_balancer_id")
        self.allowed_cidrs = grouped(rows("select * from octavia.listener_cidr order by cidr"), "listener_id")
        self.pools = {pool["id"]: pool for pool in rows(f"select * from octavia.pool {live}")}
        self.members = grouped(rows(f"select * from octavia.member {live}"), "pool_id")
        self.monitors = {monitor["pool_id"]: monitor for monitor in rows(f"select * from octavia.health_monitor {live}")}
        connection.commit()

    def server_ports(self, network_id: str) -> list[Row]:
        return [port for port in self.ports.values() if port["network_id"] == network_id and port["device_owner"].startswith("compute:")]

    def group_addresses(self, group_id: str) -> list[str]:
        """What a rule with this remote group matches. As in Neutron, allowed address pairs count."""
        members = [port for port in self.ports.values() if group_id in port["groups"]]
        return sorted({entry["ip_address"] for port in members for entry in port["addresses"] + port["pairs"]})
