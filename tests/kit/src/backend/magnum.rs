//! A running cluster as Magnum and Cluster API leave it in the fake cloud, and the request with which the
//! members hold it.
//!
//! No resource has one of the product's marks, and the names and the CAs' subjects are not the product's. Its
//! users run the nodes.

use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_RSA_SHA256,
};
use serde_json::{Value, json};

use super::cloud::Cloud;
use crate::Error;

/// Cluster API writes this annotation of a Node whenever it reconciles the Node's Machine.
pub const OWNER_ANNOTATION: &str = "cluster.x-k8s.io/owner-kind";

const DAY: Duration = Duration::from_secs(86_400);
const SUBNET: &str = "10.0.0.0/16";

/// A CA, in PEM.
#[derive(Clone, Debug)]
pub struct Authority {
    /// The common name, which is the whole subject.
    pub name: String,
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

impl Authority {
    /// Generates a CA that is valid for five years from the Unix time `now`. Magnum's keys are RSA, which
    /// takes much longer.
    pub fn generate(name: &str, now: Duration, is_rsa: bool) -> Result<Self, Error> {
        let generate = || {
            let key = KeyPair::generate_for(if is_rsa { &PKCS_RSA_SHA256 } else { &PKCS_ECDSA_P256_SHA256 })?;
            let mut subject = CertificateParams::default();
            let now = rcgen::date_time_ymd(1970, 1, 1) + now;
            subject.distinguished_name.push(DnType::CommonName, name);
            subject.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
            subject.not_before = now - DAY;
            subject.not_after = now + 1825 * DAY;
            Ok(Self {
                name: name.to_owned(),
                certificate: subject.self_signed(&key)?.pem(),
                key: key.serialize_pem(),
            })
        };
        generate()
            .map_err(|error: rcgen::Error| Error::Setup(format!("failed to generate the CA {name}: {error}")))
    }
}

/// A node that Cluster API has booted.
#[derive(Clone, Debug)]
pub struct Machine {
    /// The name of its Node and of its server.
    pub name: String,
    /// The ID of its server.
    pub server: String,
    /// The ID of its port.
    pub port: String,
    /// Its address in the subnet.
    pub address: String,
    /// Whether it runs the control plane.
    pub is_master: bool,
}

/// The cluster `shop` of the user and the project `demo`, as magnum-capi-helm creates it.
#[derive(Clone, Debug)]
pub struct MagnumCluster {
    /// The CA of its API.
    pub ca: Authority,
    /// The CA of etcd.
    pub etcd: Authority,
    /// The CA of the front proxy.
    pub front_proxy: Authority,
    /// Its key signs the tokens of service accounts.
    pub accounts: Authority,
    /// The floating IP of its API.
    pub host: String,
    /// The address of its load balancer in the subnet.
    pub virtual_ip: String,
    /// The nodes.
    pub machines: Vec<Machine>,
    /// The resources that belong to no node, each with its purpose, its collection and its ID.
    pub shared: Vec<(&'static str, &'static str, String)>,
    /// The image and the flavor of all nodes.
    hardware: [Value; 2],
    external_network: String,
    booted: usize,
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn named(cloud: &Cloud, kind: &str, name: &str) -> Result<Value, Error> {
    let found = cloud.resources.list(kind).iter().find(|resource| resource["name"] == name);
    found.cloned().ok_or_else(|| Error::Setup(format!("the cloud's {kind} lack {name}")))
}

impl MagnumCluster {
    /// Its UUID in Magnum.
    pub const UUID: &str = "86a96b2e-d1b1-4193-bfe7-2dfc23df7eec";
    /// Its `stack_id`, with which the names of its nodes start.
    pub const RELEASE: &str = "shop-bacxp6tp5vhu";
    /// The port of its API.
    pub const PORT: u16 = 6443;
    /// The address from which its nodes reach its floating IP.
    pub const ROUTER_ADDRESS: &str = "192.0.2.254";

    /// Describes another cluster, whose resources are in the cloud already. It cannot add a machine. The keys
    /// are those of its API, etcd, the front proxy and the service accounts.
    pub fn existing(keys: [Authority; 4], host: String, machines: Vec<Machine>) -> Self {
        let [ca, etcd, front_proxy, accounts] = keys;
        let (virtual_ip, shared, hardware, external_network) = Default::default();
        let booted = machines.len();
        Self {
            ca,
            etcd,
            front_proxy,
            accounts,
            host,
            virtual_ip,
            machines,
            shared,
            hardware,
            external_network,
            booted,
        }
    }

    /// Creates it without nodes, but with a Service's load balancer. The cloud needs the network `public`,
    /// the image and the flavor.
    pub fn create(cloud: &mut Cloud, [image, flavor]: [&str; 2], now: Duration) -> Result<Self, Error> {
        let authority = |name| Authority::generate(name, now, false);
        let mut new = Self {
            ca: authority("shop")?,
            etcd: authority("etcd of shop")?,
            front_proxy: authority("front proxy of shop")?,
            accounts: authority("accounts of shop")?,
            host: String::new(),
            virtual_ip: String::new(),
            machines: Vec::new(),
            shared: Vec::new(),
            hardware: [named(cloud, "images", image)?, named(cloud, "flavors", flavor)?],
            external_network: text(&named(cloud, "networks", "public")?["id"]),
            booted: 0,
        };
        new.add_network(cloud);
        let description = "Created by cluster-api-provider-openstack";
        (new.virtual_ip, new.host) = new.add_balancer(cloud, ["balancer", "address"], [description; 2]);
        let of_service = ["Kubernetes external service", "Floating IP for Kubernetes external service"]
            .map(|kind| format!("{kind} default/shop from cluster {}", Self::RELEASE));
        new.add_balancer(cloud, ["service", "service address"], [&of_service[0], &of_service[1]]);
        Ok(new)
    }

    fn add(
        &mut self,
        cloud: &mut Cloud,
        purpose: &'static str,
        kind: &'static str,
        resource: Value,
    ) -> Value {
        let added =
            if kind == "ports" { cloud.add_port(resource) } else { cloud.resources.add(kind, resource) };
        self.shared.push((purpose, kind, text(&added["id"])));
        added
    }

    /// Returns the ID of a shared resource, or an empty text.
    pub fn id(&self, purpose: &str) -> &str {
        self.shared.iter().find(|(own, ..)| *own == purpose).map_or("", |(.., id)| id)
    }

    fn add_network(&mut self, cloud: &mut Cloud) {
        let name = format!("k8s-clusterapi-cluster-{}", Self::RELEASE);
        let network = self.add(cloud, "network", "networks", json!({"name": name}));
        let subnet = self.add(
            cloud,
            "subnet",
            "subnets",
            json!({"name": name, "network_id": network["id"], "cidr": SUBNET}),
        );
        let external = json!([{"ip_address": Self::ROUTER_ADDRESS}]);
        let gateway = json!({"network_id": self.external_network, "external_fixed_ips": external});
        let router = json!({"name": name, "external_gateway_info": gateway});
        let router = self.add(cloud, "router", "routers", router);
        let addresses = json!([{"subnet_id": subnet["id"]}]);
        let interface = json!({
            "device_id": router["id"],
            "device_owner": "network:router_interface",
            "fixed_ips": addresses,
        });
        self.add(cloud, "interface", "ports", interface);
        for (tier, first, last) in [("controlplane", Self::PORT, Self::PORT), ("worker", 30_000, 32_767)] {
            let ingress = json!({
                "id": tier,
                "direction": "ingress",
                "protocol": "tcp",
                "port_range_min": first,
                "port_range_max": last,
            });
            let rules = json!([{"id": "egress", "direction": "egress"}, ingress]);
            let group = json!({
                "name": format!("k8s-cluster-{}-secgroup-{tier}", Self::RELEASE),
                "security_group_rules": rules,
            });
            self.add(cloud, tier, "security_groups", group);
        }
    }

    /// Returns its address in the subnet and its floating IP.
    fn add_balancer(
        &mut self,
        cloud: &mut Cloud,
        purposes: [&'static str; 2],
        descriptions: [&str; 2],
    ) -> (String, String) {
        let port = json!({"device_owner": "Octavia", "fixed_ips": [{"subnet_id": self.id("subnet")}]});
        let port = self.add(cloud, "virtual IP", "ports", port);
        let floating = cloud.next_floating_ip;
        let fixed = text(&port["fixed_ips"][0]["ip_address"]);
        let balancer = json!({
            "name": format!("{}-{}", Self::RELEASE, purposes[0]),
            "description": descriptions[0],
            "provisioning_status": "ACTIVE",
            "provider": "amphora",
            "vip_subnet_id": self.id("subnet"),
            "vip_port_id": port["id"],
            "vip_address": fixed,
            "listeners": [{"protocol_port": Self::PORT}],
            "members": [],
        });
        self.add(cloud, purposes[0], "loadbalancers", balancer);
        cloud
            .resources
            .all("loadbalancers")
            .last_mut()
            .into_iter()
            .for_each(|added| added["pools"] = json!([{"id": added["id"]}]));
        let address = json!({
            "floating_ip_address": floating,
            "port_id": port["id"],
            "description": descriptions[1],
            "project_id": "demo",
        });
        self.add(cloud, purposes[1], "floatingips", address);
        cloud.next_floating_ip = (floating.to_bits() + 1).into();
        (fixed, floating.to_string())
    }

    /// Adds a running server with its port and, for a master, its member of the pool.
    pub fn add_machine(&mut self, cloud: &mut Cloud, is_master: bool) -> Machine {
        let (group, tier) =
            if is_master { ("control-plane", "controlplane") } else { ("default-worker", "worker") };
        let name = format!("{}-{group}-x{}", Self::RELEASE, self.booted);
        let [image, flavor] = &self.hardware;
        let port = json!({
            "name": name,
            "security_groups": [self.id(tier)],
            "fixed_ips": [{"subnet_id": self.id("subnet")}],
        });
        let port = cloud.add_port(port);
        let server = json!({
            "name": name,
            "status": "ACTIVE",
            "tenant_id": "demo",
            "networks": [{"port": port["id"]}],
            "imageRef": image["id"],
            "image": {"id": image["id"]},
            "flavorRef": flavor["id"],
            "hostId": format!("host-{}", self.booted % cloud.hosts),
            "flavor": {"original_name": flavor["name"], "vcpus": flavor["vcpus"], "ram": flavor["ram"]},
            "OS-EXT-AZ:availability_zone": "nova",
        });
        let server = text(&cloud.resources.add("servers", server)["id"]);
        let address = text(&port["fixed_ips"][0]["ip_address"]);
        let machine = Machine { name, server, port: text(&port["id"]), address, is_master };
        cloud
            .resources
            .find_mut("ports", &machine.port)
            .into_iter()
            .for_each(|port| port["device_id"] = json!(machine.server));
        let balancer = cloud.resources.find_mut("loadbalancers", self.id("balancer")).filter(|_| is_master);
        if let Some(members) = balancer.and_then(|balancer| balancer["members"].as_array_mut()) {
            members
                .push(json!({"name": machine.name, "address": machine.address, "protocol_port": Self::PORT}));
        }
        self.booted += 1;
        self.machines.push(machine.clone());
        machine
    }

    fn nodes(&self, of_masters: bool) -> Vec<Value> {
        let node = |Machine { name, server, port, address, .. }: &Machine| {
            json!({
                "name": name,
                "server": server,
                "port": port,
                "address": address,
                "zone": "nova",
            })
        };
        self.machines.iter().filter(|machine| machine.is_master == of_masters).map(node).collect()
    }

    /// Returns the description of its resources and keys.
    pub fn description(&self) -> Value {
        let [image, flavor] = &self.hardware;
        let group = |of_masters, labels: Value| {
            json!({
                "flavor": flavor["name"],
                "image": image["id"],
                "node_labels": labels,
                "nodes": self.nodes(of_masters),
            })
        };
        let pair =
            |authority: &Authority| json!({"certificate": authority.certificate, "key": authority.key});
        let files = json!([
            {"path": "/etc/containerd/certs.d/docker.io/hosts.toml", "mode": 0o644, "base64": "bWlycm9y"},
        ]);
        let flags = json!([{"name": "v", "value": "2"}]);
        json!({"servers": {
            "host": self.host, "port": Self::PORT, "cloud_name": Self::RELEASE, "external_network": self.external_network,
            "network": self.id("network"), "subnet": self.id("subnet"),
            "own_network": {"router": self.id("router"), "cidr": SUBNET, "nameservers": []},
            "master_security_group": self.id("controlplane"), "worker_security_group": self.id("worker"),
            "balancer": {"id": self.id("balancer"), "address": self.virtual_ip, "provider": "amphora"},
            "floating_ip": {
                "id": self.id("address"),
                "is_borrowed": false,
            }, "pods": "172.16.0.0/13", "services": "172.24.0.0/13",
            "groups": {
                "default-master": group(true, json!({})),
                "default-worker": group(false, json!({"capi.stackhpc.com/node-group": "default-worker"})),
            },
            "kubeadm": {
                "cluster": {"clusterName": Self::RELEASE, "apiServer": {"extraArgs": flags}}, "proxy": null,
                "kubelet": [["cloud-provider", "external"]],
            },
            "secrets": {
                "etcd": pair(&self.etcd),
                "front_proxy": pair(&self.front_proxy),
                "accounts_key": self.accounts.key,
                "master_files": files,
                "worker_files": files,
            },
        }})
    }

    /// Returns the body of `POST /v1/jeroboam/import/cluster`, given the UUID of its template.
    pub fn import_request(&self, template: &str) -> Value {
        let [image, flavor] = &self.hardware;
        let created = "2025-03-04T05:06:07+00:00";
        let group = |role: &str, uuid: &str| {
            json!({
                "uuid": uuid,
                "name": format!("default-{role}"),
                "role": role,
                "node_count": self.nodes(role == "master").len(),
                "flavor_id": flavor["name"],
                "image_id": image["name"],
                "resolved_flavor": flavor["name"],
                "resolved_image": image["id"],
                "created_at": created,
            })
        };
        let groups = [
            group("master", "42511b66-ac25-4f88-9359-a237ae2d71d6"),
            group("worker", "75afedac-7b3b-454a-9cd9-6d18f85d0dfc"),
        ];
        json!({
            "uuid": Self::UUID,
            "name": "shop",
            "project_id": "demo",
            "user_id": "demo",
            "cluster_template_id": template,
            "status": "CREATE_COMPLETE",
            "stack_id": Self::RELEASE,
            "created_at": created,
            "source": "magnum-capi-helm",
            "flavor_id": flavor["name"],
            "master_flavor_id": flavor["name"],
            "master_lb_enabled": true,
            "has_balancer": true,
            "implied_labels": {"auto_healing_enabled": "true"},
            "nodegroups": groups,
            "ca_certificate": self.ca.certificate,
            "ca_key": self.ca.key,
            "description": self.description().to_string(),
        })
    }
}
