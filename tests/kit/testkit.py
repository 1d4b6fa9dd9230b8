"""A client of the program `testkit`, which starts members and mock backends. tests/kit/src/main.rs lists its requests."""

import json
import os
import subprocess
from typing import Any


class Kit:
    def __init__(self, environment: dict[str, str] | None = None) -> None:
        """The members inherit `environment`."""
        self.process = subprocess.Popen([os.environ["TESTKIT"]], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment)

    def request(self, request: Any) -> Any:
        """The kit bounds every request's duration. Paths and other objects are sent as strings."""
        assert self.process.stdin and self.process.stdout
        print(json.dumps(request, default=str), file=self.process.stdin, flush=True)
        response = json.loads(self.process.stdout.readline())
        if isinstance(response, dict) and "error" in response:
            raise AssertionError(response["error"])
        return response

    def close(self) -> None:
        """Kills the members that still run."""
        self.process.communicate(timeout=60)
