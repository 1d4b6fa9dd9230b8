"""The images that Kubernetes' conformance tests pull, and a node image that pulls from their registry."""

import io
import os
import shutil
import tarfile
from functools import cache
from pathlib import Path

import registry
from cloud import OUTSIDE, WORK, Json, run

DIRECTORY = Path(os.environ.get("TEST_CLOUD_E2E") or "/nonexistent").resolve()
NODE = Path(os.environ["TEST_CLOUD_HOME"]) / "images/kubernetes"
PORT = registry.PORT + 1
SEARCH_PATH = "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

HTTPD = """
LoadModule mpm_event_module /usr/lib/apache2/modules/mod_mpm_event.so
LoadModule authz_core_module /usr/lib/apache2/modules/mod_authz_core.so
LoadModule dir_module /usr/lib/apache2/modules/mod_dir.so
ServerName localhost
Listen 80
User nobody
Group nogroup
StartServers 1
MinSpareThreads 1
PidFile /run/httpd.pid
ErrorLog /dev/stderr
DocumentRoot /usr/local/apache2/htdocs
"""
NGINX = "daemon off; error_log stderr; events {} http { access_log off; server { listen 80; root /usr/share/nginx/html; } }"
REMOVE_STAND_INS = """
containerd >/run/containerd.log 2>&1 &
for _ in $(seq 300); do [ -S /run/containerd/containerd.sock ] || sleep 0.2; done
ctr -n k8s.io images list -q | grep -E '/(etcd|coredns|pause):' | xargs ctr -n k8s.io images remove
kill $!; wait
"""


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
        case "coredns" | "sample-apiserver":
            return [program(name)], {"Entrypoint": [f"/{name}"]}
        case "etcd":
            return [program("usr/local/bin/etcd")], {}
        case "agnhost":
            return agnhost(), {"Entrypoint": ["/agnhost"], "Cmd": ["pause"]}
        case "nautilus":
            return [*agnhost(), entries({"data.json": '{"image": "nautilus.jpg"}'})], {"Entrypoint": ["/agnhost", "test-webserver"]}
        case "jessie-dnsutils":
            return agnhost(), {"Cmd": ["bash"]}
        case "busybox":
            # The shell of Debian's BusyBox drops variables with names such as `data-1`, which four tests expect it to pass on.
            return [*debian(), entries({"bin/sh": "bash"}, tarfile.SYMTYPE)], {"Cmd": ["sh"], "Env": ["PATH=/bin"]}
        case "httpd":
            files = {"etc/httpd.conf": HTTPD, "usr/local/apache2/htdocs/index.html": "<html><body><h1>It works!</h1></body></html>\n"}
            return [*debian(), entries(files)], {"Cmd": ["apache2", "-d", "/", "-f", "/etc/httpd.conf", "-DFOREGROUND"]}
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


@cache
def serve() -> None:
    registry.listen(OUTSIDE, PORT, manifest)


def node_image() -> Path:
    """The image `kubernetes` without its etcd, CoreDNS and pause, and with our registry in the place of registry.k8s.io."""
    root = WORK / "kubernetes-e2e"
    shutil.rmtree(root, ignore_errors=True)
    run("cp", "-al", str(NODE), str(root))
    # containerd writes into these, so they must not be links to the original's.
    for database in NODE.glob("var/lib/containerd/*/*.db"):
        run("cp", "--remove-destination", str(database), str(root / database.relative_to(NODE)))
    enter = 'mount --bind "$0" "$0"; mount -t proc proc "$0/proc"; mount -t tmpfs tmpfs "$0/run"; exec chroot "$0" bash -ec "$1"'
    run("unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "bash", "-ec", enter, str(root), REMOVE_STAND_INS)
    hosts = root / "etc/containerd/certs.d/registry.k8s.io"
    hosts.mkdir(parents=True)
    (hosts / "hosts.toml").write_text(f'server = "http://{OUTSIDE}:{PORT}"\n[host."http://{OUTSIDE}:{PORT}"]\n')
    return root
