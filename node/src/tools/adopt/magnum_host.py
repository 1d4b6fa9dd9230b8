"""Moves clusters out of Magnum's database and back. `jeroboam adopt` pipes this program, followed by one call, into Magnum's Python.

Magnum's policy cannot protect a single cluster, and a deletion through Magnum ignores Cluster API's pause. So a cluster's rows wait in
the table `jeroboam_handover` while Jeroboam manages it. Each action is one transaction, and can be repeated.
"""

from __future__ import annotations

import base64
import datetime
import json
import re
from typing import TYPE_CHECKING, Any

import magnum.conf
import sqlalchemy as sql
from oslo_db import options

# Magnum may run on Python 3.8.
if TYPE_CHECKING:
    from collections.abc import Callable

    Row = dict[str, Any]

HANDOVER = sql.Table(
    "jeroboam_handover",
    sql.MetaData(),
    sql.Column("uuid", sql.String(36), primary_key=True),
    sql.Column("saved", sql.Text(2**24), nullable=False),
)
JSON_COLUMNS = ("labels", "node_addresses", "node_labels", "node_taints")
BOOLEAN_COLUMNS = ("floating_ip_enabled", "master_lb_enabled")
TIME_COLUMNS = ("created_at", "updated_at")
# Older releases keep the password of a cluster's trustee in its row.
SECRET_COLUMNS = ("trustee_password",)
CERTIFICATE_COLUMNS = ("ca_cert_ref", "magnum_cert_ref", "etcd_ca_cert_ref", "front_proxy_ca_cert_ref")

# A stack keeps running after these. `lib/adoption/src/activity.rs` has the same list.
FAILED_CHANGES = ("UPDATE_FAILED", "ROLLBACK_FAILED", "CHECK_FAILED")


class Refusal(Exception):
    """A message for the operator."""


class Database:
    """One transaction."""

    def __init__(self, connection: sql.Connection) -> None:
        self.connection = connection
        if not sql.inspect(connection).has_table("cluster"):
            raise Refusal("the configured database is not Magnum's; give --magnum-config")
        self.clusters, self.groups, self.templates = (
            sql.Table(name, sql.MetaData(), autoload_with=connection) for name in ("cluster", "nodegroup", "cluster_template")
        )
        self.has_handover = sql.inspect(connection).has_table(HANDOVER.name)

    def select(self, table: sql.Table, column: str, value: object) -> list[Row]:
        rows = self.connection.execute(table.select().where(table.c[column] == value).with_for_update()).mappings()
        return [{name: cell.isoformat() if isinstance(cell, datetime.datetime) else cell for name, cell in row.items()} for row in rows]

    def insert(self, table: sql.Table, row: Row) -> None:
        """Magnum may have been upgraded since the row was saved, and its number may have been reused."""
        values = {name: cell for name, cell in row.items() if name in table.c}
        values.update({name: datetime.datetime.fromisoformat(values[name]) for name in TIME_COLUMNS if values.get(name)})
        if self.select(table, "id", row["id"]):
            del values["id"]
        self.connection.execute(table.insert().values(values))

    def live(self, uuid: str) -> Row | None:
        for cluster in self.select(self.clusters, "uuid", uuid):
            groups = sorted(self.select(self.groups, "cluster_id", uuid), key=lambda group: group["id"])
            return {"cluster": cluster, "groups": groups, "templates": self.select(self.templates, "uuid", cluster["cluster_template_id"])}
        return None

    def saved(self, uuid: str) -> Row | None:
        rows = self.select(HANDOVER, "uuid", uuid) if self.has_handover else []
        return json.loads(rows[0]["saved"]) if rows else None

    def drop_saved(self, uuid: str) -> None:
        self.connection.execute(HANDOVER.delete().where(HANDOVER.c.uuid == uuid))


def shown(row: Row) -> Row:
    """Returns a row as Magnum's API would."""
    row = {name: cell for name, cell in row.items() if name not in SECRET_COLUMNS}
    row.update({name: json.loads(row[name]) for name in JSON_COLUMNS if row.get(name)})
    row.update({name: bool(row[name]) for name in BOOLEAN_COLUMNS if row.get(name) is not None})
    row.update({name: row[name] + "+00:00" for name in TIME_COLUMNS if row.get(name)})
    return row


def certificate_store() -> tuple[Any, Any]:
    """Returns the configured store, and an administrator's context. Loading them takes seconds, so only their users do."""
    from magnum.common import cert_manager, context

    return cert_manager.get_backend().CertManager, context.make_admin_context(all_tenants=True)


def list_clusters(database: Database, _request: Row) -> list[Row]:
    rows = [dict(row) for row in database.connection.execute(database.clusters.select()).mappings()]
    if database.has_handover:
        rows += [json.loads(row.saved)["cluster"] for row in database.connection.execute(HANDOVER.select())]
    return [{"uuid": row["uuid"], "name": row["name"]} for row in rows]


def read(database: Database, request: Row) -> Row | None:
    live = database.live(request["uuid"])
    if (rows := live or database.saved(request["uuid"])) is None:
        return None
    return {"cluster": shown(rows["cluster"]), "groups": [shown(group) for group in rows["groups"]], "is_withdrawn": live is None}


def read_ca(_database: Database, request: Row) -> Row:
    from cryptography.hazmat.primitives import serialization

    def as_bytes(text: str | bytes | None) -> bytes | None:
        return text.encode() if isinstance(text, str) else text

    (store, context), cluster = certificate_store(), request["cluster"]
    ca = store.get_cert(cluster["ca_cert_ref"], resource_ref=cluster["uuid"], context=context)
    key = serialization.load_pem_private_key(as_bytes(ca.get_private_key()), as_bytes(ca.get_private_key_passphrase()) or None)
    pem = key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return {"certificate": (as_bytes(ca.get_certificate()) or b"").decode(), "key": pem.decode()}


def withdraw(database: Database, request: Row) -> None:
    uuid = request["uuid"]
    if (rows := database.live(uuid)) is None:
        if database.saved(uuid) is None:
            raise Refusal("Magnum no longer has the cluster")
        return
    for row in (rows["cluster"], *rows["groups"]):
        is_stable = row["status"].endswith("_COMPLETE") and not row["status"].startswith("DELETE_")
        if not is_stable and not (request["is_stack"] and row["status"] in FAILED_CHANGES):
            raise Refusal(f"Magnum has begun to change {row['name']}, whose status is {row['status']}")
    # A restored backup of the database may have both.
    database.drop_saved(uuid)
    database.connection.execute(HANDOVER.insert().values(uuid=uuid, saved=json.dumps(rows)))
    database.connection.execute(database.groups.delete().where(database.groups.c.cluster_id == uuid))
    database.connection.execute(database.clusters.delete().where(database.clusters.c.uuid == uuid))


def restore(database: Database, request: Row) -> None:
    uuid = request["uuid"]
    if (rows := database.saved(uuid)) is None:
        return
    if database.live(uuid) is None:
        for template in rows["templates"]:
            if not database.select(database.templates, "uuid", template["uuid"]):
                database.insert(database.templates, template)
        database.insert(database.clusters, rows["cluster"])
        for group in rows["groups"]:
            count = request["node_counts"].get(group["name"], group["node_count"])
            bounds = {"min_node_count": min(group["min_node_count"] or 0, count)}
            bounds["max_node_count"] = group["max_node_count"] and max(group["max_node_count"], count)
            database.insert(database.groups, {**group, **bounds, "node_count": count})
    database.drop_saved(uuid)


def discard(database: Database, request: Row) -> None:
    """Also deletes Magnum's copies of the cluster's keys."""
    if (rows := database.saved(request["uuid"])) is None:
        return
    store, context = certificate_store()
    for reference in filter(None, map(rows["cluster"].get, CERTIFICATE_COLUMNS)):
        try:
            store.delete_cert(reference, resource_ref=request["uuid"], context=context)
        except Exception as error:
            # An interrupted call may have deleted it. Each store has its own exception for that.
            if not re.search(r"not ?found|no such file|\b404\b", f"{type(error).__name__} {error}", re.IGNORECASE):
                raise
    database.drop_saved(request["uuid"])


ACTIONS: dict[str, Callable[[Database, Row], object]] = {
    action.__name__: action for action in (list_clusters, read, read_ca, withdraw, restore, discard)
}


def respond(request: Row) -> object:
    configuration = magnum.conf.CONF
    options.set_defaults(configuration)
    configuration([], project="magnum", prog="magnum-conductor", default_config_files=request["config_files"] or None)
    if not configuration.database.connection:
        raise Refusal("Magnum's configuration names no database; give --magnum-config")
    engine = sql.create_engine(configuration.database.connection)
    if request["action"] == "withdraw":
        # MySQL would commit an open transaction here.
        with engine.begin() as connection:
            connection.execute(sql.schema.CreateTable(HANDOVER, if_not_exists=True))
    with engine.begin() as connection:
        return ACTIONS[request["action"]](Database(connection), request)


def main(encoded: str) -> None:
    """Prints the response on a line of its own, because Magnum and the remote shell may print too."""
    try:
        response = {"Ok": respond(json.loads(base64.b64decode(encoded)))}
    except Refusal as refusal:
        response = {"Err": str(refusal)}
    except Exception as error:
        # SQLAlchemy's further lines quote the rows.
        response = {"Err": f"{type(error).__name__}: {str(error).partition(chr(10))[0]}"}
    print("\njeroboam-response", json.dumps(response))
