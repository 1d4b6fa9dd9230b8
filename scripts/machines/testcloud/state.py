"""Octavia's load balancers and their ports, read from the databases: polling the APIs would take most of a core. IPv4 only."""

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
        ports = rows("""select ports.id, mac_address, device_id, mtu, ip_address, cidr, gateway_ip from ports
                        join networks on networks.id = ports.network_id join ipallocations on port_id = ports.id
                        join subnets on subnets.id = subnet_id where ip_version = 4 order by ip_address""")
        self.ports = {port["id"]: port for port in ports}
        self.balancers = rows("""select id, port_id, enabled, provisioning_status from octavia.load_balancer
                                 join octavia.vip on load_balancer_id = id where provider != 'ovn' order by id""")
        live = "where enabled and provisioning_status != 'DELETED' order by id"
        self.listeners = grouped(rows(f"select * from octavia.listener {live}"), "load_balancer_id")
        self.allowed_cidrs = grouped(rows("select * from octavia.listener_cidr order by cidr"), "listener_id")
        self.pools = {pool["id"]: pool for pool in rows(f"select * from octavia.pool {live}")}
        self.members = grouped(rows(f"select * from octavia.member {live}"), "pool_id")
        self.monitors = {monitor["pool_id"]: monitor for monitor in rows(f"select * from octavia.health_monitor {live}")}
        connection.commit()
