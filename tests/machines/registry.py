"""A read-only image registry, which packs each image in memory when it is first pulled."""

import hashlib
import io
import json
import platform
import re
import shutil
import tarfile
import threading
from collections.abc import Callable
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from cloud import Json, run

PORT = 5000
MEDIA_TYPE = "application/vnd.oci.image.manifest.v1+json"
# Cinder CSI formats and mounts volumes with these, which come from this machine.
TOOLS = ["sh", "sleep", "mount", "umount", "findmnt", "blkid", "blockdev", "fsck", "fsck.ext4", "mkfs.ext4", "dumpe2fs", "resize2fs"]
BLOBS: dict[str, bytes] = {}


def blob(kind: str, data: bytes) -> Json:
    digest = f"sha256:{hashlib.sha256(data).hexdigest()}"
    BLOBS[digest] = data
    return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": digest, "size": len(data)}


def layer(files: dict[str, Path]) -> Json:
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w", dereference=True) as archive:
        for name, path in files.items():
            archive.add(path, name)
    return blob("layer.v1.tar", data.getvalue())


def image(layers: list[Json], settings: Json) -> bytes:
    """Returns the manifest."""
    config = {
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()],
        "os": "linux",
        "config": settings,
        "rootfs": {"type": "layers", "diff_ids": [found["digest"] for found in layers]},
    }
    described = blob("config.v1+json", json.dumps(config).encode())
    data = json.dumps({"schemaVersion": 2, "mediaType": MEDIA_TYPE, "config": described, "layers": layers}).encode()
    blob("manifest.v1+json", data)
    return data


@cache
def tools() -> Json:
    programs = {f"bin/{name}": Path(shutil.which(name) or name) for name in TOOLS}
    libraries = sorted(set(re.findall(r"(/\S+) \(0x", run("ldd", *map(str, programs.values())))))
    return layer(programs | {name[1:]: Path(name) for name in libraries})


@cache
def manifest(program: Path) -> bytes:
    """An image without a program only waits, so that a chart's unused sidecar does not keep its pod from being ready."""
    layers = [tools(), *([layer({f"bin/{program.name}": program})] if program.exists() else [])]
    entrypoint = [f"/bin/{program.name}"] if program.exists() else ["sh", "-c", "exec sleep 86400", "sh"]
    # The charts of the cloud provider name the program in their arguments.
    has_entrypoint = program.name not in ("openstack-cloud-controller-manager", "cinder-csi-plugin")
    return image(layers, {"Env": ["PATH=/bin"], "WorkingDir": "/bin", "Entrypoint": entrypoint if has_entrypoint else []})


def serve(host: str, find: Callable[[str, str], bytes | None]) -> None:
    """Serves until the process ends. `find` returns the manifest for the last part of an image's name and its tag."""
    packing = threading.Lock()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            name, _, reference = self.path.partition("?")[0].split("/")[-3:]
            with packing:
                data = BLOBS.get(reference) if reference.startswith("sha256:") else find(name, reference)
            if data is None:
                self.send_error(404)
                return
            self.send_response(200)
            self.send_header("Content-Type", MEDIA_TYPE)
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data if self.command == "GET" else b"")

        do_HEAD = do_GET  # noqa: N815

        def log_message(self, *_: object) -> None:
            pass

    ThreadingHTTPServer((host, PORT), Handler).serve_forever()
