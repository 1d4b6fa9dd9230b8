"""Draws an operator's cloud and configuration, and a user's requests for a template, a cluster and node groups."""

import random
from dataclasses import dataclass

import catalog
import frequencies
from catalog import Json, Release, id_of


@dataclass
class Draw:
    """The requests have the fields of Magnum's API."""

    compute_zones: list[str]
    volume_zones: list[str]
    # Options of magnum.conf, by section.
    configuration: dict[str, Json]
    template: Json
    cluster: Json
    groups: list[Json]
    # The version of Cluster API that the management cluster serves.
    api_version: str
    # No release of the chart passes the label for allowed ranges on, so operators edit the OpenStackCluster.
    edits_ranges: bool


class Dice(random.Random):
    zones: list[str]

    def chance(self, probability: float) -> bool:
        return self.random() < probability

    def maybe[T](self, probability: float, *values: T) -> T | None:
        return self.choice(values) if self.chance(probability) else None

    def named(self, name: str, by_id: float) -> str:
        return id_of(name) if self.chance(by_id) else name

    def label_sets(self, entries: list[frequencies.Entry]) -> list[dict[str, str]]:
        drawn = [self.choice(alternatives) for probability, alternatives in entries if self.chance(probability)]
        return [{name: self.with_zones(value) for name, value in labels.items()} for labels in drawn]

    def with_zones(self, value: str) -> str:
        return {"ZONE": self.choice(self.zones), "ZONES": ",".join(self.zones)}.get(value, value)

    def flavor(self, release: Release, *names: str) -> str:
        # magnum-capi-helm passes an ID on as a name, which no flavor has.
        return self.named(self.choice(names), 0.15 if release.driver == catalog.CLUSTER_API else 0)


def draw(release: Release, seed: int, attempt: int) -> Draw:
    dice = Dice(f"{seed}/{attempt}")
    dice.zones = ["nova"] if dice.chance(0.5) else ["az1", "az2", "az3"]
    template, cluster = template_request(dice, release), cluster_request(dice, release)
    place_labels(dice, release, template, cluster)
    is_private = "false" in (request["labels"].get("master_lb_floating_ip_enabled") for request in (template, cluster))
    # magnum-capi-helm has no proxy, so Cluster API reaches such an API only on a routed network.
    if dice.chance(0.2) or (is_private and (release.driver == catalog.HELM or dice.chance(0.5))):
        request = dice.choice([template, cluster])
        request["fixed_network"] = dice.named("office", 0.5)
        request["fixed_subnet"] = dice.maybe(0.8, dice.named("office-v4", 0.5))
    names = dice.sample(["gpu", "infra", "batch-jobs", "High_Memory"], dice.choices([0, 1, 2], [6, 3, 1])[0])
    return Draw(
        compute_zones=dice.zones,
        volume_zones=dice.zones if dice.chance(0.7) else ["nova"],
        configuration=configuration(dice, release),
        template=template,
        cluster=cluster,
        groups=[group_request(dice, release, name) for name in names],
        api_version="v1beta2" if release.chart == "0.30.1" or dice.chance(0.4) else "v1beta1",
        edits_ranges=dice.chance(0.5),
    )


def configuration(dice: Dice, release: Release) -> dict[str, Json]:
    volumes = {"default_boot_volume_size": dice.maybe(0.35, 20, 40) or 0, "default_boot_volume_type": dice.maybe(0.25, "ssd") or ""}
    if release.driver != catalog.HELM or release.version != "1.4.0":
        return {"cinder": volumes}
    defaults = {
        "auto_healing_enabled": not dice.chance(0.1),
        "keystone_auth_enabled": dice.chance(0.1),
        "etcd_blockdevice_size": dice.maybe(0.08, 10) or 0,
        "octavia_provider": dice.maybe(0.15, "ovn") or "amphora",
    }
    return {"cinder": volumes, "capi_helm_cluster_labels": defaults}


def template_request(dice: Dice, release: Release) -> Json:
    image = dice.choices(["ubuntu", "ubuntu-scsi", "flatcar"], [75, 19, 6])[0]
    request: Json = {
        "name": "kubernetes",
        "coe": "kubernetes",
        "server_type": "vm",
        "image_id": dice.named(image, 0.6),
        "cluster_distro": image.partition("-")[0],
        "flavor_id": dice.flavor(release, "m1.medium", "m1.large"),
        "master_flavor_id": dice.flavor(release, "m1.medium", "m1.large"),
        "external_network_id": dice.named("public", 0.5),
        "network_driver": "cilium" if dice.chance(0.3) else "calico",
        "dns_nameserver": dice.choice(["192.0.2.53", "192.0.2.53,192.0.2.54"]),
        "master_lb_enabled": dice.chance(0.9),
        "floating_ip_enabled": dice.chance(0.5),
        "keypair_id": dice.maybe(0.1, catalog.KEY_PAIR),
        "docker_volume_size": dice.maybe(0.2, 20, 50),
        "docker_storage_driver": "overlay2",
        "volume_driver": dice.maybe(0.4, "cinder"),
        "insecure_registry": dice.maybe(0.04, "registry.example:5000"),
        "public": dice.chance(0.7),
        "labels": {"kube_tag": f"v{release.kubernetes}"} if release.driver == catalog.CLUSTER_API else {},
    }
    # Magnum otherwise selects it by the image.
    if dice.chance(0.6):
        request["driver"] = "k8s_capi_helm_v1" if release.chart else f"k8s_cluster_api_{request['cluster_distro']}"
    if release.chart and dice.chance(0.6):
        request["labels"]["capi_helm_chart_version"] = release.chart
    if dice.chance(0.08):
        proxy = "http://proxy.example:3128"
        request |= {"http_proxy": proxy, "https_proxy": proxy, "no_proxy": dice.maybe(0.8, "localhost,127.0.0.1,10.0.0.0/8,.example")}
    return request


def cluster_request(dice: Dice, release: Release) -> Json:
    return {
        "name": dice.choice(["shop", "prod-eu", "CI_Runners", "data.science"]),
        "master_count": dice.choice([1, 3]),
        "node_count": dice.choice([1, 2, 2, 3]),
        "keypair": dice.maybe(0.5, catalog.KEY_PAIR),
        "flavor_id": dice.maybe(0.3, dice.flavor(release, "m1.large", "m1.xlarge")),
        "master_flavor_id": dice.maybe(0.15, dice.flavor(release, "m1.large")),
        "docker_volume_size": dice.maybe(0.05, 30),
        "merge_labels": dice.chance(0.75),
        "labels": {},
    }


def place_labels(dice: Dice, release: Release, template: Json, cluster: Json) -> None:
    own = frequencies.OF_HELM if release.driver == catalog.HELM else frequencies.OF_CLUSTER_API
    has_own_labels = dice.chance(0.6)
    for labels in dice.label_sets(frequencies.COMMON + own):
        request = cluster if has_own_labels and dice.chance(0.5) else template
        request["labels"] |= labels
    if dice.chance(0.3):
        for labels in dice.label_sets(frequencies.OF_HEAT):
            template["labels"] = labels | template["labels"]
    # Without the image's version, such a cluster never boots.
    if release.driver == catalog.CLUSTER_API and cluster["labels"] and not cluster["merge_labels"]:
        cluster["labels"]["kube_tag"] = template["labels"]["kube_tag"]


def group_request(dice: Dice, release: Release, name: str) -> Json:
    count = dice.choice([1, 1, 2])
    has_bounds = dice.chance(0.5)
    return {
        "name": name,
        "role": dice.choice(["worker", "worker", name.lower().replace("_", "-")]),
        "node_count": count,
        "min_node_count": dice.choice([0, 1, 1, count]) if has_bounds else 0,
        "max_node_count": count + 3 if has_bounds else None,
        "flavor_id": dice.maybe(0.7, dice.flavor(release, "m1.xlarge", "g1.gpu")),
        "image_id": dice.maybe(0.15, dice.named("ubuntu-gpu", 0.6)),
        "docker_volume_size": dice.maybe(0.08, 100),
        "labels": {key: value for labels in dice.label_sets(frequencies.OF_GROUP) for key, value in labels.items()},
        "merge_labels": dice.chance(0.7),
        # Magnum 23 stores these, and neither driver reads them.
        "node_labels": dice.maybe(0.08, {"example.com/pool": "special"}),
        "node_taints": dice.maybe(0.05, [{"key": "dedicated", "value": "special", "effect": "NoSchedule"}]),
    }
