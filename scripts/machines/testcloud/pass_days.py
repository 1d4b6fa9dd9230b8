"""Moves the dates of accounts, passwords, trusts and application credentials back in a stopped Keystone's database.

usage: python -m testcloud.pass_days DATABASE DAYS
"""

import sqlite3
import sys
from contextlib import closing

# Each of these texts starts with a date.
TEXTS = {
    "user": ["created_at", "last_active_at"],
    "local_user": ["failed_auth_at"],
    "password": ["created_at", "expires_at"],
    "trust": ["expires_at"],
    "expiring_user_group_membership": ["last_verified"],
}
MICROSECONDS = {"password": ["created_at_int", "expires_at_int"], "trust": ["expires_at_int"], "application_credential": ["expires_at"]}


def main(path: str, days: int) -> None:
    with closing(sqlite3.connect(path)) as database, database:
        for table, columns in TEXTS.items():
            for column in columns:
                database.execute(
                    f"update {table} set {column} = date(substr({column}, 1, 10), ?) || substr({column}, 11)", [f"-{days} days"]
                )
        for table, columns in MICROSECONDS.items():
            for column in columns:
                database.execute(f"update {table} set {column} = {column} - ?", [days * 86_400_000_000])


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
