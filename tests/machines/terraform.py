"""Terraform's plan stays empty, with the current provider and the driver `openstack`. No package has that provider."""

import json
import shutil

from cloud import HAND_BUILT, OPERATION_TIMEOUT_S, ROOT, WORK, Cluster, Tenant, eventually, run
from hand_built import REGISTRY
from workloads import pod, start

PROVIDER = HAND_BUILT / "terraform"
AUTOSCALER = HAND_BUILT / "programs/cluster-autoscaler"
DIRECTORY = WORK / "terraform"
demo = Tenant("demo")
own, merged = Cluster(demo, "own"), Cluster(demo, "merged")


def terraform(*arguments: str) -> str:
    variables = [f"TF_CLI_CONFIG_FILE={DIRECTORY / 'terraformrc'}", "CHECKPOINT_DISABLE=1"]
    return run("env", *variables, str(PROVIDER / "terraform"), *arguments, "-no-color", cwd=DIRECTORY, timeout_s=OPERATION_TIMEOUT_S)


def assert_empty_plan() -> None:
    terraform("plan", "-detailed-exitcode")


def apply(template: str, workers: int) -> None:
    (DIRECTORY / "terraform.tfvars.json").write_text(json.dumps({"template": template, "workers": workers, "registry": REGISTRY}))
    terraform("apply", "-auto-approve")
    assert_empty_plan()


def terraform_create() -> None:
    """The plan is empty after the creation."""
    DIRECTORY.mkdir(exist_ok=True)
    shutil.copy(ROOT / "tests/machines/terraform.tf", DIRECTORY)
    override = f'"terraform-provider-openstack/openstack" = "{PROVIDER}"'
    (DIRECTORY / "terraformrc").write_text(f"provider_installation {{\n  dev_overrides {{\n    {override}\n  }}\n}}\n")
    apply("old", 1)
    own.configure()


def terraform_resize() -> None:
    """The plan is empty after a worker is added, and after it is removed."""
    apply("old", 2)
    assert len(own.nodes("minion")) == 2
    apply("old", 1)


def terraform_autoscale() -> None:
    """The plan is empty after autoscaling.

    The autoscaler adds a node for a pod, which keeps it from removing that node.
    """
    manifest = pod("job", None)
    manifest["spec"]["nodeSelector"] = {"magnum.openstack.org/nodegroup": "scaled"}
    start(own, manifest)
    own.wait("UPDATE_COMPLETE")
    assert demo.magnum("GET", "/clusters/own/nodegroups/scaled")["node_count"] == 1
    assert_empty_plan()


def terraform_heal() -> None:
    """The plan is empty after a worker is healed."""
    before = own.servers("minion")
    demo.api.compute.stop_server(before[min(before)])
    eventually("the healing to begin", lambda: own.show()["status"] == "UPDATE_IN_PROGRESS")
    own.wait("UPDATE_COMPLETE")
    assert own.servers("minion") != before
    assert_empty_plan()


def terraform_upgrade() -> None:
    """The plan is empty after an upgrade, which replaces no cluster.

    The provider upgrades no further group, so the client does that.
    """
    before = [cluster.show()["uuid"] for cluster in (own, merged)]
    apply("new", 1)
    for cluster, group in (own, "scaled"), (merged, "merged"):
        cluster.change("cluster", "upgrade", cluster.name, "terraform-new", "--nodegroup", group)
    assert_empty_plan()
    assert [cluster.show()["uuid"] for cluster in (own, merged)] == before
    assert {node["status"]["nodeInfo"]["kubeletVersion"] for node in own.nodes().values()} == {"v1.34.3"}


def terraform_destroy() -> None:
    """Terraform deletes the clusters."""
    terraform("destroy", "-auto-approve")


STEPS = [terraform_create, terraform_resize, terraform_autoscale, terraform_heal, terraform_upgrade, terraform_destroy]
