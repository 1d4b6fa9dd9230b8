"""The least that a cluster can take: a script requests its resources at once, and the nodes run plain kubeadm.

Nothing is recorded, checked or retried. The CA and the join token are in user data, and each node has a fixed pod range with static routes.
"""

import base64
import json
from concurrent.futures import ThreadPoolExecutor

from cloud import Cluster, Json, Tenant, run

TOKEN = "abcdef.0123456789abcdef"
SUBNET, PODS = "10.0.0.0/24", "10.100.0.0/16"
# The master is node 0.
NODES_MAX = 3

PREPARE = """#!/bin/bash
set -e
hostnamectl set-hostname {name}
modprobe -a overlay br_netfilter || true
sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
{routes}
iptables -t nat -A POSTROUTING -s {pods} ! -d {pods} -j MASQUERADE
mkdir -p /etc/cni/net.d /etc/kubernetes/pki
echo '{network}' >/etc/cni/net.d/10-plain.conflist
"""
INIT = """
echo '{ca}' >/etc/kubernetes/pki/ca.crt
echo '{key}' >/etc/kubernetes/pki/ca.key
if containerd config dump | grep -q 'SystemdCgroup = true'; then driver=systemd; else driver=cgroupfs; fi
cat >/etc/kubeadm.yaml <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
bootstrapTokens: [{{token: {token}}}]
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(kubeadm version -o short)
encryptionAlgorithm: ECDSA-P256
apiServer: {{certSANs: [{outside}]}}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: $driver
failSwapOn: false
END
kubeadm init --config /etc/kubeadm.yaml --ignore-preflight-errors NumCPU,Mem
"""
# kubeadm itself would try only every five seconds.
JOIN = """
until curl -skm 2 https://{master}:6443/api/v1/namespaces/kube-public/configmaps/cluster-info | grep -q jws-kubeconfig; do sleep 0.4; done
kubeadm join {master}:6443 --token {token} --discovery-token-unsafe-skip-ca-verification
"""


def address(number: int) -> str:
    return f"10.0.0.{10 + number}"


def pod_range(number: int) -> str:
    return f"10.100.{number}.0/24"


def node_name(number: int) -> str:
    """The names that Jeroboam gives its nodes."""
    return f"minion-{number - 1:06}" if number else "master-000000"


class PlainCluster(Cluster):
    """It has the resources that Jeroboam creates for a template with the defaults. Only kubectl works on it."""

    def __init__(self, tenant: Tenant, name: str) -> None:
        super().__init__(tenant, name)
        self.api = tenant.api
        self.external = self.api.network.find_network("public").id
        self.image, self.flavor = self.api.image.find_image("kubernetes").id, self.api.compute.find_flavor("node").id
        self.network = self.subnet = self.router = self.outside = ""
        self.security_groups: dict[str, str] = {}
        self.floating_ips: list[str] = []
        self.ports: list[str] = []
        self.server_ids: dict[str, str] = {}

    def begin(self, workers: int) -> None:
        """Returns once all has been requested."""
        with ThreadPoolExecutor(16) as pool:
            addresses = [pool.submit(self.allocate_address) for _ in range(1 + workers)]
            router = pool.submit(self.api.network.create_router, name=self.name, external_gateway_info={"network_id": self.external})
            parts = [pool.submit(self.create_security_group, role) for role in ("master", "worker")] + [pool.submit(self.write_credentials)]
            self.network = self.api.network.create_network(name=self.name).id
            self.subnet = self.api.network.create_subnet(network_id=self.network, cidr=SUBNET, ip_version=4).id
            self.router = router.result().id
            attached = pool.submit(self.api.network.add_interface_to_router, self.router, subnet=self.subnet)
            for part in parts:
                part.result()
            self.outside = addresses[0].result()["floating_ip_address"]
            ports = list(pool.map(self.create_node, range(1 + workers)))
            attached.result()
            list(pool.map(lambda ip, port: self.api.network.update_ip(ip.result()["id"], port_id=port), addresses, ports))
        self.write_kubeconfig()

    def add_worker(self) -> None:
        port = self.create_node(len(self.server_ids))
        self.floating_ips.append(self.api.network.create_ip(floating_network_id=self.external, port_id=port).id)

    def allocate_address(self) -> Json:
        created = self.api.network.create_ip(floating_network_id=self.external)
        self.floating_ips.append(created.id)
        return dict(created)

    def create_security_group(self, role: str) -> None:
        self.security_groups[role] = group = self.api.network.create_security_group(name=f"{self.name}-{role}").id
        api_port = {"protocol": "tcp", "port_range_min": 6443, "port_range_max": 6443}
        rules = [{"remote_ip_prefix": SUBNET}, {"remote_ip_prefix": PODS}, api_port]
        list(self.api.network.create_security_group_rules([rule | {"security_group_id": group, "direction": "ingress"} for rule in rules]))

    def create_node(self, number: int) -> str:
        """Returns the ID of its port."""
        role = "worker" if number else "master"
        port = self.api.network.create_port(
            network_id=self.network,
            fixed_ips=[{"subnet_id": self.subnet, "ip_address": address(number)}],
            security_group_ids=[self.security_groups[role]],
            allowed_address_pairs=[{"ip_address": PODS}],
        )
        self.ports.append(port.id)
        server = self.api.compute.create_server(
            name=f"{self.name}-{node_name(number)}",
            image_id=self.image,
            flavor_id=self.flavor,
            networks=[{"port": port.id}],
            user_data=base64.b64encode(self.script(number).encode()).decode(),
        )
        self.server_ids[node_name(number)] = server.id
        return str(port.id)

    def script(self, number: int) -> str:
        routes = [f"ip route add {pod_range(other)} via {address(other)}" for other in range(NODES_MAX) if other != number]
        ipam = {"type": "host-local", "subnet": pod_range(number)}
        bridge = {"type": "bridge", "bridge": "cni0", "isDefaultGateway": True, "mtu": 1400, "ipam": ipam}
        network = json.dumps({"cniVersion": "0.4.0", "name": "pods", "plugins": [bridge]})
        prepare = PREPARE.format(name=node_name(number), routes="\n".join(routes), pods=PODS, network=network)
        if number:
            return prepare + JOIN.format(master=address(0), token=TOKEN)
        ca, key = ((self.directory / name).read_text() for name in ("ca.crt", "ca.key"))
        return prepare + INIT.format(ca=ca, key=key, token=TOKEN, outside=self.outside)

    def write_credentials(self) -> None:
        self.directory.mkdir(parents=True, exist_ok=True)
        new = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        run(*new, "-subj", "/CN=kubernetes", "-keyout", "ca.key", "-out", "ca.crt", cwd=self.directory)
        signed = ["-CA", "ca.crt", "-CAkey", "ca.key", "-keyout", "admin.key", "-out", "admin.crt"]
        run(*new, "-subj", "/O=system:masters/CN=admin", *signed, cwd=self.directory)

    def write_kubeconfig(self) -> None:
        config = {
            "current-context": "plain",
            "contexts": [{"name": "plain", "context": {"cluster": "plain", "user": "plain"}}],
            "clusters": [{"name": "plain", "cluster": {"server": f"https://{self.outside}:6443", "certificate-authority": "ca.crt"}}],
            "users": [{"name": "plain", "user": {"client-certificate": "admin.crt", "client-key": "admin.key"}}],
        }
        (self.directory / "config").write_text(json.dumps({"apiVersion": "v1", "kind": "Config"} | config))

    def servers(self, prefix: str = "") -> dict[str, str]:
        return {name: server for name, server in self.server_ids.items() if name.startswith(prefix)}

    def delete(self) -> None:
        for server in self.server_ids.values():
            self.api.delete_server(server, wait=True)
        for floating_ip in self.floating_ips:
            self.api.network.delete_ip(floating_ip)
        for port in self.ports:
            self.api.network.delete_port(port)
        self.api.network.remove_interface_from_router(self.router, subnet=self.subnet)
        self.api.network.delete_router(self.router)
        self.api.network.delete_network(self.network)
        for group in self.security_groups.values():
            self.api.network.delete_security_group(group)
