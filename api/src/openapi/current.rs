//! The routes and schemas of everything except the classic API.

use super::line::{Body, Line, Named, fields, patch, plain};
use crate::{
    admin,
    resource::{
        cluster::{actions, current as cluster},
        federation::current as federation,
        nodegroup::current as nodegroup,
        quota::current as quota,
        template,
    },
};

pub(super) const LINES: &[Line] = &[
    plain("GET /", "200 {name: text, description: text, versions: [Version], default_version: Version}", "Lists the API versions."),
    plain("GET /v1", "200 any", "Lists the resources of API version 1."),
    plain("GET /healthcheck", "200 Health; 503 Health", "Alias of /readyz."),
    plain("GET /livez", "200 Health", "Liveness probe."),
    plain("GET /readyz", "200 Health; 503 Health", "Readiness probe: whether this member can serve requests."),
    plain(
        "GET /metrics",
        "200 *application/openmetrics-text; version=1.0.0; charset=utf-8",
        "Prometheus metrics. `Accept: text/plain; version=0.0.4` selects the older text format.",
    ),
    plain("GET /openapi.json", "200 any", "This document."),
    plain("GET /docs", "200 *text/html; charset=utf-8", "This document as HTML."),
    plain("GET /v1/clustertemplates", "200 {clustertemplates: [ClusterTemplate], next?: text}", "Lists cluster templates."),
    fields("POST /v1/clustertemplates", template::declare_fields, "201 ClusterTemplate", "Creates a template."),
    plain(
        "GET /v1/clustertemplates/detail",
        "200 {clustertemplates: [ClusterTemplate], next?: text}",
        "Lists cluster templates with details.",
    ),
    plain("GET /v1/clustertemplates/{template}", "200 ClusterTemplate", "Shows a template, by id or name."),
    patch("PATCH /v1/clustertemplates/{template}", "200 ClusterTemplate", "Updates a template that no cluster uses."),
    plain("DELETE /v1/clustertemplates/{template}", "204", "Deletes a template that no cluster uses."),
    plain(
        "GET /v1/clusters",
        "200 {clusters: [ClusterRow], next?: text}",
        "Lists clusters, optionally by name (ci-*) and status (*_FAILED).",
    ),
    fields("POST /v1/clusters", cluster::declare_fields, "202 Accepted", "Creates a cluster."),
    plain(
        "DELETE /v1/clusters",
        "202 {dry_run: bool, clusters: [Deleted]}; 200 {dry_run: bool, clusters: [Deleted]}",
        "Deletes the clusters that match status, name (a trailing * matches any suffix) and cluster_template_id in your own \
         project; deletes none if more than limit match.",
    ),
    plain("GET /v1/clusters/detail", "200 {clusters: [Cluster], next?: text}", "Lists clusters with details."),
    plain("GET /v1/clusters/{cluster}", "200 Cluster", "Shows a cluster, by id or name."),
    plain("GET /v1/clusters/{cluster}/events", "200 {events: [Event], next?: text}", "Lists a cluster's events, also after its deletion."),
    patch("PATCH /v1/clusters/{cluster}", "202 Accepted", "Updates a cluster's node count or health status."),
    plain("DELETE /v1/clusters/{cluster}", "204", "Deletes a cluster and its contents; with force, even if resources remain."),
    plain("GET /v1/clusters/{cluster}/operations", "200 {operations: [Operation]}", "Lists a cluster's operations, newest first."),
    fields("POST /v1/clusters/{cluster}/actions/resize", actions::declare_resize, "202 Accepted", "Resizes a node group (from 1.7 on)."),
    fields(
        "POST /v1/clusters/{cluster}/actions/upgrade",
        actions::declare_upgrade,
        "202 Accepted",
        "Upgrades a cluster to another template (from 1.8 on).",
    ),
    plain(
        "GET /v1/clusters/{cluster}/kubeconfig",
        "200 Kubeconfig",
        "Returns a kubeconfig with a newly issued client key and certificate; Kubernetes clusters only.",
    ),
    plain("GET /v1/clusters/{cluster}/nodes", "200 {nodes: [ClusterNode], next?: text}", "Lists a cluster's nodes as last observed."),
    plain("PATCH /v1/credentials/{cluster}", "202 Accepted", "Rotates a cluster's credentials and keeps its CA (from 1.12 on)."),
    plain(
        "GET /v1/clusters/{cluster}/nodegroups",
        "200 {nodegroups: [NodeGroupRow], next?: text}",
        "Lists a cluster's node groups (from 1.9 on).",
    ),
    fields("POST /v1/clusters/{cluster}/nodegroups", nodegroup::declare_fields, "202 NodeGroup", "Creates a node group (from 1.9 on)."),
    plain("GET /v1/clusters/{cluster}/nodegroups/{nodegroup}", "200 NodeGroup", "Shows a node group, by id or name (from 1.9 on)."),
    patch("PATCH /v1/clusters/{cluster}/nodegroups/{nodegroup}", "202 NodeGroup", "Updates size limits, labels and taints (from 1.9 on)."),
    plain("DELETE /v1/clusters/{cluster}/nodegroups/{nodegroup}", "204", "Deletes a node group and its nodes (from 1.9 on)."),
    plain("GET /v1/federations", "200 {federations: [FederationRow], next?: text}", "Lists federations."),
    fields(
        "POST /v1/federations",
        federation::declare_fields,
        "202 Accepted",
        "Creates a federation record; the clusters are not configured.",
    ),
    plain("GET /v1/federations/detail", "200 {federations: [Federation], next?: text}", "Lists federations with details."),
    plain("GET /v1/federations/{federation}", "200 Federation", "Shows a federation, by id or name."),
    patch("PATCH /v1/federations/{federation}", "202 Accepted", "Adds or removes a cluster, or updates properties."),
    plain("DELETE /v1/federations/{federation}", "204", "Deletes a federation."),
    plain("GET /v1/operations/{operation}", "200 Operation", "Shows an operation with its steps."),
    plain("POST /v1/operations/{operation}/cancel", "200 Operation", "Cancels an operation."),
    plain("POST /v1/operations/{operation}/pause", "200 Operation", "Pauses a rolling operation after its current batch."),
    plain("POST /v1/operations/{operation}/resume", "200 Operation", "Resumes a paused operation."),
    plain("POST /v1/operations/{operation}/retry", "202 Operation", "Retries an operation."),
    plain("GET /v1/quotas", "200 {quotas: [Quota], next?: text}", "Lists quotas."),
    fields("POST /v1/quotas", quota::declare_fields, "201 Quota", "Sets a quota."),
    plain("GET /v1/quotas/{project}", "", "Always fails: the path must include the resource."),
    plain(
        "GET /v1/quotas/{project}/{resource}",
        "200 Quota | {hard_limit: int, project_id: text, resource: text}",
        "Shows a quota, or the default limit if none is set.",
    ),
    fields("PATCH /v1/quotas/{project}/{resource}", quota::declare_change, "202 Quota", "Updates a quota."),
    plain("DELETE /v1/quotas/{project}/{resource}", "204", "Deletes a quota."),
    plain("GET /v1/stats", "200 {clusters: int, nodes: int}", "Counts clusters and nodes."),
    plain("GET /v1/mservices", "200 {mservices: [Service]}", "Lists the members as Magnum services."),
    plain("GET /v1/jeroboam/status", "200 Status", "Shows this member's local status."),
    plain("GET /v1/jeroboam/digest", "200 {applied: int, digest: text}", "Returns the state digest, equal on all members."),
    plain("POST /v1/jeroboam/snapshot", "200 {snapshot: int, purged: int}", "Creates a snapshot and purges the log behind it."),
    plain("GET /v1/jeroboam/members", "200 {members: [Member]}", "Lists the members of the Raft group."),
    plain("POST /v1/jeroboam/members/token", "201 {token: text, member: int, seconds: int}", "Creates a join token for one new member."),
    plain("POST /v1/jeroboam/members/{member}/promote", "200 {member: int}", "Promotes a learner to voter."),
    plain("POST /v1/jeroboam/members/{member}/demote", "200 {member: int}", "Demotes a voter to learner."),
    plain("POST /v1/jeroboam/members/{member}/remove", "200 {member: int}", "Removes a member permanently."),
    plain("POST /v1/jeroboam/members/{member}/drain", "200 {member: int}", "Moves a member's clusters to other members."),
    plain("POST /v1/jeroboam/members/{member}/undrain", "200 {member: int}", "Lets a drained member own clusters again."),
    Line {
        route: "POST /v1/jeroboam/transfer-leader",
        body: Body::Optional(admin::members::declare_transfer),
        answers: "200 {leader: int?}",
        summary: "Transfers Raft leadership to another member.",
    },
    plain(
        "GET /v1/jeroboam/ownership",
        "200 {leader: int?, members: [Carrier], ownership: [Owned], unowned: int}",
        "Shows which member owns each cluster.",
    ),
    plain(
        "GET /v1/jeroboam/ownership/summary",
        "200 {total: int, counts: [ConditionCount], clusters: [ClusterCondition]?}",
        "Counts the clusters by owner and condition, and lists them if there are at most 500.",
    ),
    fields("POST /v1/jeroboam/ownership/{cluster}/pin", admin::ownership::declare_fields, "200 Pinned", "Pins a cluster to a member."),
    plain("POST /v1/jeroboam/ownership/{cluster}/unpin", "200 Pinned", "Unpins a cluster."),
    plain("GET /v1/jeroboam/plan", "200 Plan", "Shows which clusters would move and why, without moving them."),
    plain("POST /v1/jeroboam/rebalance", "200 Plan", "Rebalances clusters across the members."),
    fields("POST /v1/jeroboam/control", admin::control::declare_fields, "200 any", "Runs a command of the jeroboam CLI."),
    fields(
        "POST /v1/jeroboam/import/clustertemplate",
        template::import::declare_fields,
        "200 {result: text, fields?: [text]}",
        "Imports a template from Magnum. The result is created, unchanged or different.",
    ),
    fields(
        "POST /v1/jeroboam/import/quota",
        crate::resource::quota::import::declare_fields,
        "200 {result: text, fields?: [text]}",
        "Imports a quota from Magnum. The result is created, unchanged or different.",
    ),
    plain("GET /v1/jeroboam/operations", "200 {operations: [Operation]}", "Lists open operations, or those of one cluster."),
    plain("GET /v1/jeroboam/orphans", "200 {orphans: [Orphans], strays: [Stray], unseen: [text]}", "Lists orphaned backend resources."),
    fields(
        "POST /v1/jeroboam/clusters/{cluster}/reset-status",
        admin::operations::declare_fields,
        "200 {cluster: uuid, status: text}",
        "Resets a cluster's status.",
    ),
    plain("GET /v1/jeroboam/events", "200 {events: [Change]}", "Lists events."),
    plain("GET /v1/jeroboam/watch", "200 *text/event-stream", "Streams events."),
    plain("GET /v1/jeroboam/audit", "200 *text/event-stream", "Streams CADF audit records."),
    plain("GET /v1/jeroboam/sinks", "200 {sinks: [Sink], events: int, keep: int, backlog: int}", "Lists event sinks and their progress."),
    plain("DELETE /v1/jeroboam/sinks/{sink}", "204", "Removes an event sink and its backlog."),
];

pub(super) const SCHEMAS: &[Named] = &[
    ("Link", "href: text, rel: text"),
    ("Version", "id: text, links: [Link], status: text, max_version: text, min_version: text"),
    ("Health", "name: text, healthy: bool, reason: text"),
    ("Accepted", "uuid: uuid"),
    ("Planned", "dry_run: bool, cluster: any, operation: Operation?"),
    ("Deleted", "uuid: uuid, name: text, operation: uuid?"),
    (
        "ClusterTemplate",
        "uuid: uuid, name: text, coe: text, image_id: text, flavor_id: text?, master_flavor_id: text?, dns_nameserver: text?, keypair_id: text?, \
         external_network_id: text?, fixed_network: text?, fixed_subnet: text?, network_driver: text?, apiserver_port: int?, \
         docker_volume_size: int?, cluster_distro: text?, links: [Link], http_proxy: text?, https_proxy: text?, no_proxy: text?, \
         volume_driver: text?, registry_enabled: bool, labels: map, tls_disabled: bool, public: bool, server_type: text, \
         insecure_registry: text?, docker_storage_driver: text?, master_lb_enabled: bool, floating_ip_enabled: bool, project_id: text, \
         user_id: text, hidden: bool, tags: text?, driver: text?, created_at: time, updated_at: time?",
    ),
    (
        "ClusterRow",
        "uuid: uuid, name: text, cluster_template_id: uuid, keypair: text?, node_count: int, master_count: int, docker_volume_size: int?, \
         labels: map, master_flavor_id: text?, flavor_id: text?, create_timeout: int?, links: [Link], stack_id?: text?, cluster_id?: text?, \
         status: text, health_status: text?, merge_labels: bool",
    ),
    (
        "Cluster",
        "uuid: uuid, name: text, cluster_template_id: uuid, keypair: text?, node_count: int, master_count: int, docker_volume_size: int?, \
         labels: map, master_flavor_id: text?, flavor_id: text?, create_timeout: int?, links: [Link], stack_id?: text?, cluster_id?: text?, \
         status: text, health_status: text?, merge_labels: bool, status_reason: text?, health_status_reason: map, discovery_url: text?, \
         api_address: text?, coe_version: text?, container_version: text?, project_id: text, user_id: text, node_addresses: [text], \
         master_addresses: [text], fixed_network: text?, fixed_subnet: text?, floating_ip_enabled: bool, master_lb_enabled: bool, \
         labels_overridden: map, labels_added: map, labels_skipped: map, created_at: time, updated_at: time?, faults?: map",
    ),
    (
        "NodeGroupRow",
        "uuid: uuid, name: text, flavor_id: text?, image_id: text?, node_count: int, role: text, min_node_count: int, max_node_count: int?, \
         is_default: bool, stack_id: text?, status: text, merge_labels: bool",
    ),
    (
        "NodeGroup",
        "id: int, uuid: uuid, name: text, cluster_id: uuid, project_id: text, docker_volume_size: int?, labels: map, links: [Link], \
         flavor_id: text?, image_id: text?, node_addresses: [text], node_count: int, role: text, min_node_count: int, max_node_count: int?, \
         is_default: bool, stack_id: text?, status: text, status_reason: text?, version: text?, merge_labels: bool, labels_overridden: map, \
         labels_added: map, labels_skipped: map, node_labels: map, node_taints: [Taint], created_at: time, updated_at: time?",
    ),
    (
        "ClusterNode",
        "uuid: uuid, name: text?, address: text?, external_id: text?, nodegroup: text?, role: text, ready: bool, created_at: time",
    ),
    ("Taint", "key: text, value?: text, effect: text"),
    ("FederationRow", "uuid: uuid, name: text, hostcluster_id: uuid, member_ids: [uuid], status: text, properties: map, links: [Link]"),
    (
        "Federation",
        "uuid: uuid, name: text, hostcluster_id: uuid, member_ids: [uuid], status: text, properties: map, links: [Link], \
         status_reason: text, created_at: time, updated_at: time?",
    ),
    (
        "Kubeconfig",
        "apiVersion: text, kind: text, clusters: [{name: text, cluster: {server: text, certificate-authority-data?: text}}], \
         users: [{name: text, user: {client-certificate-data?: text, client-key-data?: text}}], \
         contexts: [{name: text, context: {cluster: text, user: text}}], current-context: text, preferences: any",
    ),
    (
        "Event",
        "id: text, serial: int, time: time, type: text, object: text, object_id: text, name: text, detail: text, outcome: text?, reason: text?, \
         operation: uuid?, kind: text?, step: text?, attempt: int?, user_id: text?, request_id: text?, global_request_id: text?, member: int?, \
         epoch: int?",
    ),
    (
        "Change",
        "index: int, part: int, object: text, id: text, action: text, cluster: uuid?, project_id: text, user_id: text, request_id: text, \
         detail: text, epoch: int, at: time",
    ),
    (
        "Operation",
        "operation: uuid, cluster: uuid, container: uuid?, workload: uuid?, kind: text, state: text, stuck: text?, reason: text?, failure: text?, \
         outlook: text?, attempts: int, retry_of: uuid?, rollback_of: uuid?, \
         node_count: int?, nodegroup: uuid?, roll: Roll?, force: bool, left: [Left], \
         accepted: int, accepted_at: time, accepted_ms: int, ended_ms: int?, deadline_at: time, deadline_ms: int, request_id: text, user_id: text, project_id: text, steps: [Step]",
    ),
    ("Roll", "max_batch_size: int?, paused: bool, done: int, batches: int, batch: [text], waiting: [text]"),
    ("Left", "what: text, name: text, id: text"),
    (
        "Step",
        "name: text, target: text, epoch: int, attempts: int, outcome: text, external_id: text?, reason: text?, failure: text?, begun_ms: int, \
         ended_ms: int?, effect_until_ms: int, retry_ms: int?, troubles: [Trouble]",
    ),
    ("Trouble", "at_ms: int, attempt: int, epoch: int, failure: text, reason: text"),
    ("Quota", "id: int, project_id: text, resource: text, hard_limit: int, created_at: time, updated_at: time?"),
    (
        "Service",
        "host: text, binary: text, state: text, id: int, report_count: int, disabled: bool, disabled_reason: text?, created_at: time, \
         updated_at: time",
    ),
    (
        "Status",
        "member: int, name: text, cluster: uuid, incarnation: int, role: text, leader: int?, term: int, applied: int, committed: int, \
         last_log: int, flushed: int, snapshot: int, purged: int, voters: [int], learners: [int], changing: bool, draining: bool, ready: bool, \
         unready: text?, alarms: [text], version: text, cluster_version: int, uptime_s: int, quorum_age_ms: int?, log_ms: int, owned: int, \
         pending_writes: int",
    ),
    (
        "Member",
        "member: int, name: text, role: text, leader: bool, up: bool, peer_address: text, api_address: text, zone: text, weight: int, \
         drivers: [text], draining: bool, incarnation: int, program: text, version_max: int, joined_at: time, started_at: time, lag: int?, \
         silence_ms: int?",
    ),
    (
        "Carrier",
        "member: int, name: text, zone: text, weight: int, drivers: [text], draining: bool, lease_age_ms: int?, suspect: bool?, clusters: int, \
         pinned: int",
    ),
    ("Owned", "cluster: uuid, name: text, member: int?, incarnation: int, epoch: int, reason: text, since_ms: int, pin: int?"),
    ("ConditionCount", "member: int?, condition: text, clusters: int"),
    ("ClusterCondition", "cluster: uuid, name: text, member: int?, condition: text"),
    ("Pinned", "cluster: uuid, pin: int?, remark: text?"),
    ("Plan", "text: text, total: int, moves: [Move], members: [Seat], stuck: [Remark], unmet: [Remark]"),
    ("Move", "cluster: uuid, name: text, from: int?, to: int, reason: text, why: text, handover: bool"),
    (
        "Seat",
        "member: int, zone: text, weight: int, state: text, clusters_before: int, clusters_after: int, work_before: int, work_after: int",
    ),
    ("Remark", "cluster: uuid, name: text, why: text"),
    ("Orphans", "operation: uuid, cluster: uuid, project_id: text, user_id: text, reason: text?, deleted_at: time, left: [Left]"),
    ("Stray", "cluster: uuid, driver: text, what: text, name: text, id: text, member: int"),
    ("Sink", "name: text, cursor: int, lag: int, records: int, lost: int, opened_at: time"),
    ("Fault", "request_id: text, code: text, status: int, title: text, detail: text, links: [any]"),
    ("VersionFault", "code: text, title: text, description: text, max_version: text, min_version: text, links: [{rel: text, href: text}]"),
    ("Error", "errors?: [Fault | VersionFault], error_message?: text, error?: {code: int, title: text, message: text}"),
];

/// OpenAPI links: the route that returns a uuid, the route that takes it, and the body field that it goes into.
pub(super) const BODY_LINKS: &[(&str, &str, &str)] = &[
    ("POST /v1/clustertemplates", "POST /v1/clusters", "cluster_template_id"),
    ("POST /v1/clusters", "POST /v1/federations", "hostcluster_id"),
];
