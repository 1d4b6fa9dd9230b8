"""What an operator does to the test cloud's members."""

import os
import re
import shutil
import signal
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from cloud import MEMBERS, OUTSIDE, WORK, machines, run


def command(*arguments: str) -> str:
    return run(str(MEMBERS / "jeroboam"), "--config", str(MEMBERS / "jeroboam.toml"), "--data-dir", str(MEMBERS / "member-1"), *arguments)


def pids() -> list[int]:
    return [int(file.read_text()) for file in MEMBERS.glob("member-?.pid")]


def peak_memory_mib() -> list[int]:
    return [int(Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0]) // 1024 for pid in pids()]


def restart() -> None:
    machines("members", str(MEMBERS / "jeroboam"))


@contextmanager
def clock_behind(seconds: int) -> Iterator[None]:
    (library,) = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
    program, wrapper = shutil.copy(MEMBERS / "jeroboam", WORK / "unshifted"), WORK / "shifted"
    # The members' own certificates would not be valid yet, so the clock changes only after they have connected.
    (offset := WORK / "clock").write_text("+0")
    variables = f"LD_PRELOAD={library} FAKETIME_TIMESTAMP_FILE={offset} FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1"
    wrapper.write_text(f'#!/bin/sh\n{variables} FAKETIME_FORCE_MONOTONIC_FIX=0 exec {program} "$@"\n')
    wrapper.chmod(0o755)
    try:
        machines("members", str(wrapper))
        time.sleep(5)
        offset.write_text(f"-{seconds}")
        time.sleep(3)
        yield
    finally:
        machines("members", str(program))


def erase() -> None:
    """Kills the members, and deletes their data and certificates. The CA and the master key stay."""
    for pid in pids():
        os.kill(pid, signal.SIGKILL)
    time.sleep(1)
    for path in [*MEMBERS.glob("*member-?*"), *MEMBERS.glob("pki/member-*")]:
        if path.is_dir():
            shutil.rmtree(path)
        elif path.suffix != ".log":
            path.unlink()


def back_up() -> Path:
    file = WORK / f"{uuid.uuid4()}.backup"
    command("backup", "save", str(file))
    return file


def restore(backup: Path) -> None:
    """The new members have the numbers 1001 to 1003, in the directories of the first three."""
    erase()
    group, pki = str(uuid.uuid4()), MEMBERS / "pki"
    for number in (1, 2, 3):
        Path(command("pki", "member", str(1000 + number), "--dir", str(pki), "--cluster", group)).rename(pki / f"member-{number}")
    command("backup", "restore", str(backup), "--cluster", group, "--member", "1001", "--peer", "127.0.0.1:9522")
    machines("members")


def configure(**settings: str) -> None:
    """Changes keys of the driver `openstack`, and restarts the members."""
    path = MEMBERS / "jeroboam.toml"
    before, header, section = path.read_text().partition("[drivers.openstack]\n")
    for key, value in settings.items():
        section = re.sub(f"(?m)^{key} = .*", f'{key} = "{value}"', section)
    path.write_text(before + header + section)
    restart()


def new_certificate() -> Path:
    file = WORK / "next.crt"
    request = f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={uuid.uuid4()} -addext subjectAltName=IP:{OUTSIDE}"
    run("openssl", *request.split(), "-addext", "basicConstraints=CA:FALSE", "-out", str(file), "-keyout", f"{file}.key")
    return file


def serve(certificate: Path) -> None:
    """Restarts the load balancer with another certificate."""
    for suffix in ("", ".key"):
        shutil.copy(f"{certificate}{suffix}", MEMBERS / f"api.crt{suffix}")
    os.kill(int((MEMBERS / "haproxy.pid").read_text()), signal.SIGKILL)
    time.sleep(1)
    machines("members")
