"""Runs the transcripts of the guides, which are their `console` blocks, as a tenant's shell.

Each command must exit with 0, or with another status if it ends in `# refused`. The last line that its page shows must be in its output,
apart from numbers and IDs. With JEROBOAM_PAGES=write, the pages get the real output instead. MANUAL_PAGES selects pages, such as
`keys.md deletion.md`.
"""

import os
import re
import shutil
import subprocess
from dataclasses import dataclass, field
from itertools import groupby
from pathlib import Path

from cloud import MEMBERS, OPERATION_TIMEOUT_S, ROOT, WORK, Cluster, Tenant, log, machines

GUIDES = ROOT / "docs/guide"
BLOCK = re.compile(r"^```console\n(.*?)^```$", re.MULTILINE | re.DOTALL)
UUID = re.compile(r"[0-9a-f]{8}-?(?:[0-9a-f]{4}-?){3}[0-9a-f]{12}")
END_MARK = "end of a command, with the status"
PROGRESS = re.compile(r"[\d-]+T[\d:]+Z  |node \S+: \w+$")
END_OF_LIFE = re.compile(r"(node group \S+: )?Kubernetes \S+ reached its end of life.*?later minor version(; )?")
EMPTY_WARNING = re.compile(r"jeroboam: warning:( cluster \S+:)?")
HOME = WORK / "manual"
CONTAINERS = GUIDES / "containers.md"
demo, admin = Tenant("demo"), Tenant("admin")


@dataclass
class Command:
    # The command line, and the lines of its here-document.
    lines: list[str]
    output: list[str] = field(default_factory=list)

    def awaits_input(self) -> bool:
        return self.lines[0].endswith("<<'END'") and self.lines[-1] != "END"


def parse(block: str) -> list[Command]:
    commands: list[Command] = []
    for line in block.splitlines():
        if commands and commands[-1].awaits_input():
            commands[-1].lines.append(line)
        elif line.startswith("$ "):
            commands.append(Command([line.removeprefix("$ ")]))
        else:
            commands[-1].output.append(line)
    return commands


def execute(page: Path, commands: list[Command]) -> list[list[str]]:
    """Runs the commands in one shell, which stops at the first unexpected status. Returns the lines of each one's output."""
    script = ["set -o pipefail"]
    for command in commands:
        test = "!= 0" if command.lines[0].endswith("# refused") else "= 0"
        script += [*command.lines, f'status=$?; echo "{END_MARK} $status"; [ "$status" {test} ] || exit 1']
    directory = HOME / page.stem
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    variables = {"OS_CLOUD": demo.name, "HOME": str(HOME), "SHELL": "/bin/bash", "PATH": f"{MEMBERS}:{os.environ['PATH']}"}
    result = subprocess.run(
        ["bash", "-c", "\n".join(script)],
        cwd=directory,
        env={name: value for name, value in os.environ.items() if name != "KUBECONFIG"} | variables,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=OPERATION_TIMEOUT_S,
    )
    outputs = re.split(f"{END_MARK} \\d+\n", result.stdout.replace(str(HOME), "~"))[:-1]
    assert result.returncode == 0, f"{page.name}: {commands[max(len(outputs), 1) - 1].lines[0]}\n{result.stdout}"
    return [without_end_of_life(output.strip("\n").splitlines()) for output in outputs]


def without_end_of_life(lines: list[str]) -> list[str]:
    """The test cloud's images are older than those that a reader uses. One line may have several warnings."""
    cut = (END_OF_LIFE.sub("", line).rstrip() for line in lines if not ("cluster.warning" in line and END_OF_LIFE.search(line)))
    return [line.removesuffix(";") for line in cut if not EMPTY_WARNING.fullmatch(line)]


def shape(line: str) -> str:
    """Masks what differs between runs."""
    return " ".join(re.sub(r"(\d+[dhms])+\b|\d+", "0", UUID.sub("ID", line)).split())


def shortened(lines: list[str]) -> list[str]:
    """Keeps the first and the last line of each run of progress."""
    kept: list[str] = []
    for is_progress, each in groupby(lines, lambda line: bool(PROGRESS.match(line))):
        run = list(each)
        kept += [run[0], "…", run[-1]] if is_progress and len(run) > 3 else run
    return kept


def follow(page: Path) -> None:
    text = page.read_text()
    blocks = [parse(block) for block in BLOCK.findall(text)]
    commands = [command for block in blocks for command in block]
    is_recording = os.environ.get("JEROBOAM_PAGES") == "write"
    for command, output in zip(commands, execute(page, commands), strict=True):
        if is_recording:
            command.output = shortened(output)
        shown = [shape(line) for line in command.output[-1:]]
        assert set(shown) <= set(map(shape, output)) and bool(shown) == bool(output), f"{page.name}: {command.lines[0]} printed {output}"
    if is_recording:
        bodies = ("".join(f"$ {'\n'.join(command.lines + command.output)}\n" for command in block) for block in blocks)
        page.write_text(BLOCK.sub(lambda _: f"```console\n{next(bodies)}```", text))
    log(f"{page.name}: {len(commands)} commands")


def pages() -> list[Path]:
    """One page creates the cluster, and one deletes it. The quickstart needs Docker, and has a test of its own."""
    first, last = GUIDES / "kubernetes.md", GUIDES / "deletion.md"
    others = [page for page in sorted(GUIDES.glob("*.md")) if page not in (first, last, CONTAINERS, GUIDES / "quickstart.md")]
    selected = os.environ.get("MANUAL_PAGES", "").split()
    return [page for page in [first, *others, last] if BLOCK.search(page.read_text()) and (not selected or page.name in selected)]


def transcripts() -> None:
    """The commands of each guide about Kubernetes work, and print what the guide shows."""
    if not admin.api.compute.find_flavor("node-large"):
        admin.api.compute.create_flavor(name="node-large", ram=3072, vcpus=3, disk=10)
    # Lists would show the templates of earlier steps.
    for template in demo.magnum("GET", "/clustertemplates")["clustertemplates"]:
        if not template["public"]:
            demo.magnum("DELETE", f"/clustertemplates/{template['uuid']}")
    for version, image in (("v1.34.0", "kubernetes"), ("v1.34.3", "kubernetes-next")):
        admin.template(f"kubernetes-{version}", image, "--public", "--labels", "etcd_volume_size=1")
    for page in pages():
        follow(page)


def container_transcripts() -> None:
    """So do those of the guide to containers, on a swarm of the driver `heat`."""
    machines("restart", "heat", "heat-engine")
    swarm = Cluster(demo, "apps")
    swarm.create(demo.template("apps", "swarm", coe="swarm-mode"), "--node-count", "3")
    # The nodes reach no registry.
    for server in demo.api.compute.servers(name=swarm.show()["uuid"]):
        for tag in ("1.36", "1.37"):
            machines("exec", server.id, "docker", "tag", "busybox:1", f"busybox:{tag}")
    follow(CONTAINERS)
    # At least two of the three replicas are on workers, whose private addresses the members cannot reach.
    execute(CONTAINERS, [Command([f"jeroboam container exec --replica {replica} site true"]) for replica in (1, 2, 3)])
    swarm.delete()


STEPS = [transcripts, container_transcripts]
