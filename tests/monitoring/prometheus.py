"""A real Prometheus with the shipped configuration and rules. Only the addresses and the intervals differ."""

import json
import subprocess
import urllib.parse
from pathlib import Path
from typing import Any

from group import HTTP, MEMBERS, address, wait_for

SHIPPED = Path("deploy/monitoring").resolve()
LISTEN = "127.0.0.1:9090"
# In seconds; also the timeout of a scrape.
INTERVAL = 3


class Prometheus:
    def __init__(self, directory: Path) -> None:
        config = (SHIPPED / "prometheus.yml").read_text().replace("15s", f"{INTERVAL}s").replace("alerts.yml", str(SHIPPED / "alerts.yml"))
        for member in MEMBERS:
            config = config.replace(f"192.0.2.{member}:9511", address(member))
        (directory / "prometheus.yml").write_text(config)
        flags = [f"--config.file={directory}/prometheus.yml", f"--storage.tsdb.path={directory}/tsdb", f"--web.listen-address={LISTEN}"]
        with (directory / "prometheus.log").open("w") as log:
            self.process = subprocess.Popen(["prometheus", *flags], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait_for("Prometheus to scrape all members", lambda: len(self.query("up == 1")) == len(MEMBERS))

    def get(self, path: str, **query: str) -> Any:
        with HTTP.open(f"http://{LISTEN}/api/v1/{path}?{urllib.parse.urlencode(query)}", timeout=30) as response:
            return json.load(response)["data"]

    def query(self, expression: str) -> list[Any]:
        return self.get("query", query=expression)["result"]

    def alerts(self, *states: str) -> set[tuple[str, str]]:
        """Returns the name and the instance, if any, of each alert in one of the states."""
        labels = (alert["labels"] for alert in self.get("alerts")["alerts"] if alert["state"] in states)
        return {(alert["alertname"], alert.get("instance", "")) for alert in labels}

    def ever_fired(self) -> set[str]:
        return {series["metric"]["alertname"] for series in self.query('max_over_time(ALERTS{alertstate="firing"}[1h])')}
