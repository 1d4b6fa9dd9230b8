"""Runs the real kubeadm without a node, for the static pods that a configuration gives."""

import subprocess
import tempfile
from pathlib import Path

import yaml

from catalog import Json, Refused
from management import documents

API_VERSION = "kubeadm.k8s.io/v1beta4"
PATCHES = "/etc/kubernetes/patches"
# Both stand for a master's own values, so that the pods of different masters can be compared.
NODE_NAME = "this-master"
NODE_ADDRESS = "192.0.2.99"


class Kubeadm:
    def __init__(self, program: Path) -> None:
        self.program = program

    def run(self, arguments: str, cluster: Json, files: dict[str, Json]) -> tuple[str, dict[str, Json]]:
        """Returns the output, and the manifests by name."""
        with tempfile.TemporaryDirectory() as scratch:
            patches, root = Path(scratch, "patches"), Path(scratch, "root")
            patches.mkdir()
            root.mkdir()
            for path, file in files.items():
                if path.startswith(f"{PATCHES}/"):
                    (patches / Path(path).name).write_text(file["content"])
            init = {
                "apiVersion": API_VERSION,
                "kind": "InitConfiguration",
                "localAPIEndpoint": {"advertiseAddress": NODE_ADDRESS},
                "nodeRegistration": {"name": NODE_NAME, "criSocket": f"unix://{scratch}/none.sock"},
                "patches": {"directory": str(patches)},
            }
            Path(scratch, "config.yaml").write_text(yaml.dump_all([init, cluster], Dumper=yaml.CSafeDumper))
            environment = {"KUBEADM_INIT_DRYRUN_DIR": str(root), "HOME": scratch}
            command = [str(self.program), *arguments.split(), "config.yaml"]
            result = subprocess.run(command, cwd=scratch, env=environment, capture_output=True, text=True, check=False)
            if result.returncode:
                raise Refused(f"kubeadm {arguments}: {result.stderr}")
            return result.stdout, {path.stem: documents(path.read_text())[0] for path in root.rglob("*.yaml")}

    def with_defaults(self, cluster: Json) -> Json:
        """Returns a ClusterConfiguration as kubeadm uploads it."""
        output, _ = self.run("config migrate --old-config", cluster, {})
        return next(document for document in documents(output) if document["kind"] == "ClusterConfiguration")

    def static_pods(self, cluster: Json, files: dict[str, Json]) -> dict[str, Json]:
        phases = ("control-plane all", "etcd local")
        return {
            name: pod for phase in phases for name, pod in self.run(f"init phase {phase} --dry-run --config", cluster, files)[1].items()
        }
