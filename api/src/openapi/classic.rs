//! The classic API's routes and schemas.

use super::line::{Body, Line, Named, fields, patch, plain};
use crate::resource::{
    certificate::current as certificate, container::classic as container, keypair::classic as keypair, node::classic as node, template,
    workload::classic as workload,
};

pub(super) const LINES: &[Line] = &[
    plain("GET /v1/baymodels", "200 {baymodels: [BayModelRow], next?: text}", "Lists baymodels."),
    fields("POST /v1/baymodels", template::declare_fields, "201 BayModel", "Creates a baymodel."),
    plain("GET /v1/baymodels/detail", "200 {baymodels: [BayModel], next?: text}", "Lists baymodels with details."),
    plain("GET /v1/baymodels/{baymodel}", "200 BayModel", "Shows a baymodel, by id or name."),
    patch("PATCH /v1/baymodels/{baymodel}", "200 BayModel", "Updates a baymodel that no bay uses."),
    plain("DELETE /v1/baymodels/{baymodel}", "204", "Deletes a baymodel that no bay uses."),
    plain("GET /v1/bays", "200 {bays: [BayRow], next?: text}", "Lists bays."),
    fields(
        "POST /v1/bays",
        crate::resource::cluster::classic::declare_fields,
        "201 Bay; 202 Accepted",
        "Creates a bay; from version 1.2 on the response has only its id.",
    ),
    plain("GET /v1/bays/detail", "200 {bays: [Bay], next?: text}", "Lists bays with details."),
    plain("GET /v1/bays/{bay}", "200 Bay", "Shows a bay, by id or name."),
    patch("PATCH /v1/bays/{bay}", "200 Bay; 202 Accepted", "Updates the node count or health status of a bay."),
    plain("DELETE /v1/bays/{bay}", "204", "Deletes a bay and everything in it."),
    plain("GET /v1/containers", "200 {containers: [ContainerRow], next?: text}", "Lists containers."),
    fields("POST /v1/containers", container::declare_fields, "201 Container", "Creates a container in a bay."),
    plain("GET /v1/containers/detail", "200 {containers: [Container], next?: text}", "Lists containers with details."),
    plain("GET /v1/containers/{container}", "200 Container", "Shows a container, by id or name."),
    patch("PATCH /v1/containers/{container}", "200 Container", "Updates a container's record."),
    plain("DELETE /v1/containers/{container}", "204", "Deletes a container."),
    plain(
        "PUT /v1/containers/{container}/start",
        "200 null; 202 {operation: uuid?}",
        "Starts a container; 202 if it is still starting when the wait times out.",
    ),
    plain("PUT /v1/containers/{container}/stop", "200 null; 202 {operation: uuid?}", "Stops a container."),
    plain("PUT /v1/containers/{container}/reboot", "200 null; 202 {operation: uuid?}", "Restarts a container, at most once."),
    plain("PUT /v1/containers/{container}/pause", "200 null; 202 {operation: uuid?}", "Pauses a container."),
    plain("PUT /v1/containers/{container}/unpause", "200 null; 202 {operation: uuid?}", "Unpauses a container."),
    plain("GET /v1/containers/{container}/logs", "200 {output: text}", "Returns a container's logs."),
    Line {
        route: "PUT /v1/containers/{container}/execute",
        body: Body::Optional(container::declare_execute),
        answers: "200 {output: text}",
        summary: "Runs a command in a container, at most once; give the command in the query or the body.",
    },
    plain("GET /v1/pods", "200 {pods: [PodRow], next?: text}", "Lists pods; bay_ident filters by bay."),
    fields("POST /v1/pods", workload::declare_fields, "201 Pod", "Creates a pod in a bay from manifest or manifest_url."),
    plain("GET /v1/pods/detail", "200 {pods: [Pod], next?: text}", "Lists pods with details."),
    plain("GET /v1/pods/{pod}", "200 Pod", "Shows a pod, by id or name; bay_ident selects the bay."),
    patch("PATCH /v1/pods/{pod}", "200 Pod", "Replaces the manifest of a pod."),
    plain("DELETE /v1/pods/{pod}", "204", "Deletes a pod."),
    plain("GET /v1/pods/{pod}/logs", "200 {output: text}", "Returns a pod's logs; container selects one of its containers."),
    plain(
        "PUT /v1/pods/{pod}/execute",
        "200 {output: text}",
        "Runs a command in a pod, at most once; container selects one of its containers.",
    ),
    plain("GET /v1/pods/{pod}/{bay}", "200 Pod", "Shows a pod of this bay."),
    patch("PATCH /v1/pods/{pod}/{bay}", "200 Pod", "Replaces the manifest of a pod of this bay."),
    plain("DELETE /v1/pods/{pod}/{bay}", "204", "Deletes a pod of this bay."),
    plain(
        "GET /v1/services",
        "200 {services: [KubernetesServiceRow], next?: text}",
        "Lists Kubernetes services; bay_ident filters by bay.",
    ),
    fields(
        "POST /v1/services",
        workload::declare_fields,
        "201 KubernetesService",
        "Creates a service in a bay from manifest or manifest_url.",
    ),
    plain("GET /v1/services/detail", "200 {services: [KubernetesService], next?: text}", "Lists Kubernetes services with details."),
    plain("GET /v1/services/{service}", "200 KubernetesService", "Shows a service, by id or name; bay_ident selects the bay."),
    patch("PATCH /v1/services/{service}", "200 KubernetesService", "Replaces the manifest of a service."),
    plain("DELETE /v1/services/{service}", "204", "Deletes a service."),
    plain("GET /v1/services/{service}/{bay}", "200 KubernetesService", "Shows a service of this bay."),
    patch("PATCH /v1/services/{service}/{bay}", "200 KubernetesService", "Replaces the manifest of a service of this bay."),
    plain("DELETE /v1/services/{service}/{bay}", "204", "Deletes a service of this bay."),
    plain("GET /v1/rcs", "200 {rcs: [ReplicationControllerRow], next?: text}", "Lists replication controllers; bay_ident filters by bay."),
    fields(
        "POST /v1/rcs",
        workload::declare_fields,
        "201 ReplicationController",
        "Creates a replication controller in a bay from manifest or manifest_url.",
    ),
    plain("GET /v1/rcs/detail", "200 {rcs: [ReplicationController], next?: text}", "Lists replication controllers with details."),
    plain("GET /v1/rcs/{rc}", "200 ReplicationController", "Shows a replication controller, by id or name; bay_ident selects the bay."),
    patch("PATCH /v1/rcs/{rc}", "200 ReplicationController", "Replaces the manifest of a replication controller."),
    plain("DELETE /v1/rcs/{rc}", "204", "Deletes a replication controller."),
    plain("GET /v1/rcs/{rc}/{bay}", "200 ReplicationController", "Shows a replication controller of this bay."),
    patch("PATCH /v1/rcs/{rc}/{bay}", "200 ReplicationController", "Replaces the manifest of a replication controller of this bay."),
    plain("DELETE /v1/rcs/{rc}/{bay}", "204", "Deletes a replication controller of this bay."),
    plain("GET /v1/nodes", "200 {nodes: [NodeRow], next?: text}", "Lists node records."),
    fields("POST /v1/nodes", node::declare_fields, "201 Node", "Creates a node record."),
    plain("GET /v1/nodes/detail", "200 {nodes: [Node], next?: text}", "Lists node records with details."),
    plain("GET /v1/nodes/{node}", "200 Node", "Shows a node record, by id."),
    patch("PATCH /v1/nodes/{node}", "200 Node", "Updates a node record."),
    plain("DELETE /v1/nodes/{node}", "204", "Deletes a node record."),
    plain(
        "GET /v1/certificates/{cluster}",
        "200 Certificate",
        "Returns a CA certificate of a bay or cluster; ca_cert_type selects the CA.",
    ),
    fields(
        "POST /v1/certificates",
        certificate::declare_fields,
        "201 Certificate",
        "Signs a CSR with a CA of a bay or cluster that you created.",
    ),
    plain("PATCH /v1/certificates/{cluster}", "202 Accepted", "Rotates all CAs of a cluster."),
    plain("GET /v1/x509keypairs", "200 {x509keypairs: [KeyPairRow], next?: text}", "Lists key pairs without their private keys."),
    fields("POST /v1/x509keypairs", keypair::declare_fields, "201 KeyPair", "Stores a certificate and its encrypted key for a bay."),
    plain("GET /v1/x509keypairs/detail", "200 {x509keypairs: [KeyPair], next?: text}", "Lists key pairs with details."),
    plain(
        "GET /v1/x509keypairs/{keypair}",
        "200 KeyPair",
        "Shows a key pair, by id or name; only its creator and administrators see the key.",
    ),
    plain("DELETE /v1/x509keypairs/{keypair}", "204", "Deletes a key pair."),
];

pub(super) const SCHEMAS: &[Named] = &[
    ("BayModelRow", "uuid: uuid, name: text, image_id: text, apiserver_port: int?, coe: text, links: [Link]"),
    (
        "BayModel",
        "uuid: uuid, name: text, coe: text, image_id: text, flavor_id: text?, master_flavor_id: text?, dns_nameserver: text?, keypair_id: text?, \
         external_network_id: text?, fixed_network: text?, fixed_subnet: text?, network_driver: text?, apiserver_port: int?, \
         docker_volume_size: int?, cluster_distro: text?, links: [Link], http_proxy: text?, https_proxy: text?, no_proxy: text?, \
         volume_driver: text?, registry_enabled: bool, labels: map, tls_disabled: bool, public: bool, server_type: text, \
         insecure_registry: text?, docker_storage_driver: text?, master_lb_enabled: bool, floating_ip_enabled: bool, \
         ssh_authorized_key?: text, created_at: time, updated_at: time?",
    ),
    (
        "BayRow",
        "uuid: uuid, name: text, baymodel_id: uuid, node_count: int, master_count: int, bay_create_timeout: int?, links: [Link], \
         stack_id: text?, status: text",
    ),
    (
        "Bay",
        "uuid: uuid, name: text, baymodel_id: uuid, node_count: int, master_count: int, bay_create_timeout: int?, links: [Link], \
         stack_id: text?, status: text, status_reason: text?, discovery_url: text?, api_address: text?, node_addresses: [text], \
         master_addresses: [text], coe_version: text?, container_version: text?, labels: map, docker_volume_size: int?, flavor_id: text?, \
         master_flavor_id: text?, fixed_network: text?, fixed_subnet: text?, floating_ip_enabled: bool, master_lb_enabled: bool, \
         created_at: time, updated_at: time?, bay_faults?: map",
    ),
    (
        "ContainerRow",
        "uuid: uuid, name: text, bay_uuid: uuid, image: text, command: text?, status: text, memory: text?, environment: map?, \
         volumes?: [ContainerVolume], links: [Link]",
    ),
    (
        "Container",
        "uuid: uuid, name: text, bay_uuid: uuid, image: text, command: text?, status: text, memory: text?, environment: map?, \
         volumes?: [ContainerVolume], links: [Link], created_at: time, updated_at: time?",
    ),
    ("ContainerVolume", "mount_path: text, read_only: bool, name: text?, size: int?, id: text?, type: text?"),
    (
        "PodRow",
        "uuid: uuid, name: text, bay_uuid: uuid, labels: map, desc: text?, images: [text], status: text, host: text?, links: [Link]",
    ),
    (
        "Pod",
        "uuid: uuid, name: text, bay_uuid: uuid, labels: map, desc: text?, images: [text], status: text, host: text?, links: [Link], \
         manifest: text, manifest_url: text?, created_at: time, updated_at: time?",
    ),
    ("KubernetesServiceRow", "uuid: uuid, name: text, bay_uuid: uuid, labels: map, selector: map, ip: text?, ports: [any], links: [Link]"),
    (
        "KubernetesService",
        "uuid: uuid, name: text, bay_uuid: uuid, labels: map, selector: map, ip: text?, ports: [any], links: [Link], manifest: text, \
         manifest_url: text?, created_at: time, updated_at: time?",
    ),
    ("ReplicationControllerRow", "uuid: uuid, name: text, bay_uuid: uuid, labels: map, images: [text], replicas: int, links: [Link]"),
    (
        "ReplicationController",
        "uuid: uuid, name: text, bay_uuid: uuid, labels: map, images: [text], replicas: int, links: [Link], manifest: text, \
         manifest_url: text?, created_at: time, updated_at: time?",
    ),
    ("Certificate", "cluster_uuid: uuid, bay_uuid: uuid, links: [Link], csr?: text, pem: text, ca_cert_type?: text"),
    ("KeyPairRow", "uuid: uuid, name: text?, bay_uuid: uuid, ca_cert: text?, certificate: text?, private_key: text?, links: [Link]"),
    (
        "KeyPair",
        "uuid: uuid, name: text?, bay_uuid: uuid, ca_cert: text?, certificate: text?, private_key: text?, links: [Link], created_at: time, \
         updated_at: time?",
    ),
    ("NodeRow", "uuid: uuid, type: text?, image_id: text?, ironic_node_id: text?, links: [Link]"),
    ("Node", "uuid: uuid, type: text?, image_id: text?, ironic_node_id: text?, links: [Link], created_at: time, updated_at: time?"),
];

/// OpenAPI links: the route that returns a uuid, the route that takes it, and the body field that it goes into.
pub(super) const BODY_LINKS: &[(&str, &str, &str)] = &[
    ("POST /v1/baymodels", "POST /v1/bays", "baymodel_id"),
    ("POST /v1/bays", "POST /v1/containers", "bay_uuid"),
    ("POST /v1/bays", "POST /v1/pods", "bay_uuid"),
    ("POST /v1/bays", "POST /v1/services", "bay_uuid"),
    ("POST /v1/bays", "POST /v1/rcs", "bay_uuid"),
    ("POST /v1/bays", "POST /v1/x509keypairs", "bay_uuid"),
    ("POST /v1/clusters", "POST /v1/certificates", "cluster_uuid"),
];
