"""The images that Kubernetes' end-to-end tests pull."""

import io
import os
import shutil
import tarfile
from functools import cache
from pathlib import Path

import registry
from cloud import HAND_BUILT, WORK, Json, run

DIRECTORY = HAND_BUILT / "e2e"
NODE = Path(os.environ["TEST_CLOUD_HOME"]) / "images/kubernetes"
SEARCH_PATH = "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

NGINX = "daemon off; error_log stderr; events {} http { access_log off; server { listen 80; root /usr/share/nginx/html; } }"


def entries(contents: dict[str, str], kind: bytes = tarfile.REGTYPE, mode: int = 0o644) -> Json:
    """A layer of files with these texts, of links with these targets, or of directories."""
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as archive:
        for name, text in contents.items():
            entry = tarfile.TarInfo(name)
            entry.type, entry.mode = kind, mode
            entry.linkname, body = (text, b"") if entry.issym() else ("", text.encode())
            entry.size = len(body)
            archive.addfile(entry, io.BytesIO(body))
    return registry.blob("layer.v1.tar", data.getvalue())


@cache
def program(path: str) -> Json:
    return registry.layer({path: DIRECTORY / Path(path).name})


@cache
def debian() -> list[Json]:
    """Debian's packages, with BusyBox as the shell and the basic tools, as in the upstream images from Alpine."""
    applets = {f"bin/{name}": "busybox" for name in run("chroot", str(NODE), "busybox", "--list").split() if name not in ("busybox", "ip")}
    accounts = {
        "etc/passwd": "root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n",
        "etc/group": "root:x:0:\nnogroup:x:65534:\n",
    }
    return [
        registry.blob("layer.v1.tar", (DIRECTORY / "debian.tar").read_bytes()),
        entries(applets | {"usr/bin/nc": "/bin/nc.openbsd"}, tarfile.SYMTYPE),
        entries(dict.fromkeys(["tmp", "run", "uploads", "var/lib/nginx"], ""), tarfile.DIRTYPE, 0o1777),
        entries(accounts),
    ]


@cache
def agnhost() -> list[Json]:
    pem = run(*"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout -".split())
    extras = [entries({"localhost.crt": pem, "localhost.key": pem}), entries({"agnhost-2": "agnhost"}, tarfile.SYMTYPE)]
    return [*debian(), program("agnhost"), program("coredns"), *extras]


def contents(name: str) -> tuple[list[Json], Json] | None:
    """An image's layers and settings."""
    match name:
        case "pause":
            return [program(name)], {"Entrypoint": ["/pause"], "User": "65535:65535"}
        case "sample-apiserver":
            return [program(name)], {"Entrypoint": [f"/{name}"]}
        case "etcd":
            return [program("usr/local/bin/etcd")], {}
        case "agnhost":
            return agnhost(), {"Entrypoint": ["/agnhost"], "Cmd": ["pause"]}
        case "nautilus" | "kitten":
            # The test of image volumes mounts one of these, and looks for the texts of the upstream image in both files.
            files = {"data.json": f'{{"image": "{name}.jpg"}}', "etc/os-release": 'NAME="A stand-in for Alpine Linux"\n'}
            return [*agnhost(), entries(files)], {"Entrypoint": ["/agnhost", "test-webserver"]}
        case "glibc-dns-testing":
            return agnhost(), {"Cmd": ["bash"]}
        case "busybox":
            # The shell of Debian's BusyBox drops variables with names such as `data-1`, which four tests expect it to pass on.
            return [*debian(), entries({"bin/sh": "bash"}, tarfile.SYMTYPE)], {"Cmd": ["sh"], "Env": ["PATH=/bin"]}
        case "nginx":
            return [*debian(), entries({"etc/nginx/nginx.conf": NGINX})], {"Cmd": ["nginx"]}
        case "nonewprivs":
            # Without the set-user-ID bit, its test could not fail.
            copy = Path(shutil.copy(DIRECTORY / "nnp", WORK))
            copy.chmod(0o4755)
            layer = registry.layer({"usr/local/bin/nnp": copy})
            copy.unlink()
            return [layer], {"Cmd": ["nnp"]}
    return None


@cache
def manifest(name: str, tag: str) -> bytes | None:
    if not (found := contents(name)):
        return None
    layers, settings = found
    # Tests of updates need different images under different tags.
    return registry.image(layers, {"Env": [SEARCH_PATH], "Labels": {"tag": tag}} | settings)
