"""A model of Cluster API's OpenStack provider. It makes a cluster's resources, in the form of the test kit's cloud."""

import collections
import ipaddress
import random
from dataclasses import dataclass

import catalog
from blueprint import OF_SERVER, Blueprint, Disk, master_zones
from catalog import API_HOST, OWNER, Json, Refused, id_of
from draw import Draw

API_PORT = 6443
ROUTER_ADDRESS = "192.0.2.254"
HOSTS = 8


@dataclass
class Server:
    name: str
    id: str
    address: str
    zone: str
    # Empty if Nova has chosen the zone.
    requested_zone: str


def api_settings(spec: Json) -> tuple[Json, bool]:
    """Returns the load balancer of an OpenStackCluster's spec in either version, and whether the API has a floating IP."""
    if api := spec.get("apiServer"):
        return api.get("managedLoadBalancer", {}), api.get("enableFloatingIP", True)
    return spec.get("apiServerLoadBalancer", {}), not spec.get("disableAPIServerFloatingIP")


def named(resource: Json, *further: str) -> Json:
    return {field: resource[field] for field in ("id", "name", *further)}


class Provider:
    """Reconciles an OpenStackCluster, and then servers."""

    def __init__(self, draw: Draw, kubernetes: str, cluster: Json, infrastructure: Json, dice: random.Random) -> None:
        self.draw, self.dice = draw, dice
        self.name = f"{cluster['metadata']['namespace']}-{cluster['metadata']['name']}"
        self.resources: dict[str, list[Json]] = collections.defaultdict(list)
        self.resources.update(
            flavors=catalog.flavors(), images=catalog.images(kubernetes), networks=catalog.networks(), subnets=catalog.subnets()
        )
        self.resources["keypairs"].append({"name": catalog.KEY_PAIR, "user_id": OWNER, "public_key": catalog.PUBLIC_KEY})
        self.resources["volume_types"] += [{"id": id_of(name), "name": name} for name in catalog.VOLUME_TYPES]
        spec = infrastructure["spec"]
        self.is_v1beta2 = infrastructure["apiVersion"].endswith("/v1beta2")
        self.status: Json = {"externalNetwork": {"id": id_of("public"), "name": "public"}}
        self.subnet = self.add_network(spec)
        self.groups = {is_master: self.add_security_group(is_master) for is_master in (True, False)}
        settings, self.has_floating_ip = api_settings(spec)
        self.balancer = self.add_balancer(settings) if settings.get("enabled") else None
        if not self.balancer and not self.has_floating_ip:
            raise Refused("the API has neither a load balancer nor a floating IP")
        zones = master_zones(spec, draw.compute_zones)
        domains = {zone: {"controlPlane": zone in zones} for zone in draw.compute_zones}
        self.status["failureDomains"] = [{"name": zone, **domain} for zone, domain in domains.items()] if self.is_v1beta2 else domains
        spec["controlPlaneEndpoint"] = {"host": API_HOST, "port": API_PORT}
        infrastructure["status"] = self.status

    def add(self, kind: str, name: str, **fields: object) -> Json:
        resource = {"id": id_of(f"{kind} {name}"), "name": name, "project_id": OWNER, "tenant_id": OWNER, "status": "ACTIVE", **fields}
        self.resources[kind].append(resource)
        return resource

    def add_port(self, name: str, subnet: Json, address: str = "", **fields: object) -> Json:
        # The test kit gives new ports the lowest addresses.
        address = address or str(ipaddress.ip_network(subnet["cidr"])[100 + len(self.resources["ports"])])
        fixed = [{"subnet_id": subnet["id"], "ip_address": address}]
        return self.add("ports", name, network_id=subnet["network_id"], fixed_ips=fixed, **fields)

    def add_network(self, spec: Json) -> Json:
        name = f"k8s-clusterapi-cluster-{self.name}"
        is_own = "network" not in spec and "subnets" not in spec
        if is_own:
            (managed,) = spec["managedSubnets"]
            network = self.add("networks", name)
            fields = {"cidr": managed["cidr"], "dns_nameservers": managed.get("dnsNameservers", []), "ip_version": 4}
            subnet = self.add("subnets", name, network_id=network["id"], **fields)
        else:
            network, subnet = catalog.find(catalog.networks(), "office"), catalog.find(catalog.subnets(), "office-v4")
        gateway = {"network_id": id_of("public"), "external_fixed_ips": [{"ip_address": ROUTER_ADDRESS}]}
        router = self.add("routers", name if is_own else "office", external_gateway_info=gateway)
        self.add_port("interface", subnet, device_id=router["id"], device_owner="network:router_interface")
        self.status["network"] = named(network) | {"subnets": [named(subnet, "cidr")]}
        if is_own:
            self.status["router"] = named(router) | {"ips": [ROUTER_ADDRESS]}
        return subnet

    def add_security_group(self, is_master: bool) -> Json:
        tier, first, last = ("controlplane", API_PORT, API_PORT) if is_master else ("worker", 30000, 32767)
        ingress = {"id": tier, "direction": "ingress", "protocol": "tcp", "port_range_min": first, "port_range_max": last}
        rules = [{"id": "egress", "direction": "egress"}, ingress]
        group = self.add("security_groups", f"k8s-cluster-{self.name}-secgroup-{tier}", security_group_rules=rules)
        self.status["controlPlaneSecurityGroup" if is_master else "workerSecurityGroup"] = named(group)
        return group

    def add_floating_ip(self, port: Json) -> None:
        description = f"Created by cluster-api-provider-openstack cluster {self.name}"
        fields = {"floating_ip_address": API_HOST, "floating_network_id": id_of("public"), "description": description}
        self.add("floatingips", "api", port_id=port["id"], **fields)

    def add_balancer(self, settings: Json) -> Json:
        port = self.add_port("octavia", self.subnet, "" if self.has_floating_ip else API_HOST, device_owner="Octavia")
        address = port["fixed_ips"][0]["ip_address"]
        provider = settings.get("provider", "amphora")
        # Only an amphora filters. The nodes must reach the floating IP too.
        ranges = provider == "amphora" and settings.get("allowedCIDRs")
        allowed = sorted([*ranges, self.subnet["cidr"], f"{ROUTER_ADDRESS}/32"]) if ranges else None
        balancer = self.add(
            "loadbalancers",
            f"k8s-clusterapi-cluster-{self.name}-kubeapi",
            description=f"Created by cluster-api-provider-openstack cluster {self.name}",
            provisioning_status="ACTIVE",
            provider=provider,
            vip_subnet_id=self.subnet["id"],
            vip_port_id=port["id"],
            vip_address=address,
            listeners=[{"protocol_port": API_PORT, "allowed_cidrs": allowed}],
            members=[],
        )
        balancer["pools"] = [{"id": balancer["id"]}]
        status = named(balancer) | {"internalIP": address, "ip": "", "loadBalancerNetwork": self.status["network"]}
        if self.has_floating_ip:
            self.add_floating_ip(port)
            status["ip"] = API_HOST
        if allowed:
            status["allowedCIDRs"] = allowed
        self.status["apiServerManagedLoadBalancer" if self.is_v1beta2 else "apiServerLoadBalancer"] = status
        return balancer

    def add_volume(self, server: Server, name: str, disk: Disk, image: str, device: str) -> Json:
        zone = (server.requested_zone if disk.zone == OF_SERVER else disk.zone) or self.draw.volume_zones[0]
        if zone not in self.draw.volume_zones:
            raise Refused(f"Cinder has no zone {zone}")
        fields: Json = {"os-vol-tenant-attr:tenant_id": OWNER, "status": "in-use", "metadata": {}, "bootable": str(name == "root").lower()}
        if name == "root":
            fields["volume_image_metadata"] = {"image_id": image}
        volume = self.add("volumes", f"{server.name}-{name}", size=disk.size, volume_type=disk.type, availability_zone=zone, **fields)
        volume["attachments"] = [{"server_id": server.id, "volume_id": volume["id"], "device": device}]
        return volume

    def add_server(self, name: str, blueprint: Blueprint, requested_zone: str) -> Server:
        server_id = id_of(f"servers {name}")
        group = self.groups[blueprint.is_master]
        port = self.add_port(f"{name}-0", self.subnet, device_id=server_id, device_owner="compute:nova", security_groups=[group["id"]])
        ports = [port]
        for number, network in enumerate(blueprint.further_networks, 1):
            subnet = catalog.find(catalog.subnets(), f"{network}-v4")
            ports.append(self.add_port(f"{name}-{number}", subnet, device_id=server_id, device_owner="compute:nova", security_groups=[]))
        zone = requested_zone or self.dice.choice(self.draw.compute_zones)
        server = Server(name, server_id, port["fixed_ips"][0]["ip_address"], zone, requested_zone)
        devices = iter("abcd" if "root" in blueprint.disks else "bcd")
        volumes = [
            self.add_volume(server, purpose, disk, blueprint.image, f"/dev/vd{next(devices)}")
            for purpose, disk in blueprint.disks.items()
            if not disk.is_local
        ]
        flavor = catalog.find(catalog.flavors(), blueprint.flavor)
        extensions = {
            "OS-EXT-AZ:availability_zone": zone,
            "os-extended-volumes:volumes_attached": [{"id": volume["id"], "delete_on_termination": True} for volume in volumes],
        }
        self.add(
            "servers",
            name,
            networks=[{"port": each["id"]} for each in ports],
            image="" if "root" in blueprint.disks else {"id": blueprint.image},
            flavor={"original_name": flavor["name"], "vcpus": flavor["vcpus"], "ram": flavor["ram"], "disk": flavor["disk"]},
            hostId=f"host-{len(self.resources['servers']) % HOSTS}",
            key_name=blueprint.key_pair or None,
            config_drive="True" if blueprint.has_config_drive else "",
            group=blueprint.server_group,
            **extensions,
        )
        if blueprint.server_group:
            catalog.find(self.resources["server_groups"], blueprint.server_group)["members"].append(server_id)
        if blueprint.is_master and self.balancer:
            member = f"{self.balancer['name']}-{API_PORT}-{name}"
            self.balancer["members"].append({"name": member, "address": server.address, "protocol_port": API_PORT})
        elif blueprint.is_master:
            self.add_floating_ip(port)
        return server
