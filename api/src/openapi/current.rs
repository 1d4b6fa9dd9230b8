//! Everything but the vocabulary of 2014 in the document.

use super::line::{Body, Line, Named, fields, patch, plain};
use crate::{
    admin,
    cluster::{actions, current as cluster},
    federation::current as federation,
    nodegroup::current as nodegroup,
    quota::current as quota,
    template,
};

pub(super) const LINES: &[Line] = &[
    plain(
        "GET /",
        "200 {name: text, description: text, versions: [Version], default_version: Version}",
        "Which versions of the API there are.",
    ),
    plain("GET /v1", "200 any", "Where everything of version 1 is."),
    plain("GET /healthcheck", "200 Health; 503 Health", "As /readyz."),
    plain("GET /livez", "200 Health", "Whether this member is alive."),
    plain("GET /readyz", "200 Health; 503 Health", "Whether clients may be sent to this member."),
    plain("GET /metrics", "200 *application/openmetrics-text; version=1.0.0; charset=utf-8", "What this member tells Prometheus."),
    plain("GET /openapi.json", "200 any", "This document."),
    plain("GET /docs", "200 *text/html; charset=utf-8", "This document, to be read."),
    plain("GET /v1/clustertemplates", "200 {clustertemplates: [ClusterTemplate], next?: text}", "The templates you see, a page at a time."),
    fields("POST /v1/clustertemplates", template::known, "201 ClusterTemplate", "Makes a template."),
    plain("GET /v1/clustertemplates/detail", "200 {clustertemplates: [ClusterTemplate], next?: text}", "The same."),
    plain("GET /v1/clustertemplates/{template}", "200 ClusterTemplate", "One template, by id or name."),
    patch("PATCH /v1/clustertemplates/{template}", "200 ClusterTemplate", "Changes a template that no cluster is made from."),
    plain("DELETE /v1/clustertemplates/{template}", "204", "Deletes a template that no cluster is made from."),
    plain("GET /v1/clusters", "200 {clusters: [ClusterRow], next?: text}", "The clusters you see, a page at a time."),
    fields("POST /v1/clusters", cluster::known, "202 Accepted", "Makes a cluster."),
    plain(
        "DELETE /v1/clusters",
        "202 {dry_run: bool, clusters: [Deleted]}; 200 {dry_run: bool, clusters: [Deleted]}",
        "Deletes what fits all that is said of status, name (a star at its end stands for any rest) and cluster_template_id, in your own \
         project; none where more than limit fit.",
    ),
    plain("GET /v1/clusters/detail", "200 {clusters: [Cluster], next?: text}", "The same, in full."),
    plain("GET /v1/clusters/{cluster}", "200 Cluster", "One cluster, by id or name."),
    plain("GET /v1/clusters/{cluster}/events", "200 {events: [Event], next?: text}", "What happened to it, also when it is gone."),
    patch("PATCH /v1/clusters/{cluster}", "202 Accepted", "Changes its size, or what is said of its health."),
    plain("DELETE /v1/clusters/{cluster}", "204", "Deletes it and everything in it; with force it is gone soon in any case."),
    plain("GET /v1/clusters/{cluster}/operations", "200 {operations: [Operation]}", "What was asked of it, the newest first."),
    fields(
        "POST /v1/clusters/{cluster}/actions/resize",
        actions::known_resize,
        "202 Accepted",
        "Gives a group of nodes another size (from 1.7 on).",
    ),
    fields(
        "POST /v1/clusters/{cluster}/actions/upgrade",
        actions::known_upgrade,
        "202 Accepted",
        "Leads it to another template (from 1.8 on).",
    ),
    plain(
        "GET /v1/clusters/{cluster}/kubeconfig",
        "200 Kubeconfig",
        "A file for kubectl, with a key and a certificate made for this answer; only of the coe kubernetes.",
    ),
    plain("PATCH /v1/credentials/{cluster}", "202 Accepted", "Gives it new credentials under the authority it has (from 1.12 on)."),
    plain(
        "GET /v1/clusters/{cluster}/nodegroups",
        "200 {nodegroups: [NodeGroupRow], next?: text}",
        "Its groups of nodes, a page at a time (from 1.9 on).",
    ),
    fields("POST /v1/clusters/{cluster}/nodegroups", nodegroup::known, "202 NodeGroup", "Makes a group of nodes (from 1.9 on)."),
    plain("GET /v1/clusters/{cluster}/nodegroups/{nodegroup}", "200 NodeGroup", "One group, by id or name (from 1.9 on)."),
    patch("PATCH /v1/clusters/{cluster}/nodegroups/{nodegroup}", "202 NodeGroup", "Changes bounds, labels and taints (from 1.9 on)."),
    plain("DELETE /v1/clusters/{cluster}/nodegroups/{nodegroup}", "204", "Removes a group with its nodes (from 1.9 on)."),
    plain("GET /v1/federations", "200 {federations: [FederationRow], next?: text}", "Your federations, a page at a time."),
    fields("POST /v1/federations", federation::known, "202 Accepted", "Keeps who belongs together; nothing is set up in the clusters."),
    plain("GET /v1/federations/detail", "200 {federations: [Federation], next?: text}", "The same, in full."),
    plain("GET /v1/federations/{federation}", "200 Federation", "One federation, by id or name."),
    patch("PATCH /v1/federations/{federation}", "202 Accepted", "Lets a cluster join or leave, or changes properties."),
    plain("DELETE /v1/federations/{federation}", "204", "Removes a federation."),
    plain("GET /v1/operations/{operation}", "200 Operation", "One operation with its steps."),
    plain("POST /v1/operations/{operation}/cancel", "200 Operation", "Calls it off."),
    plain("POST /v1/operations/{operation}/pause", "200 Operation", "Begins no further batch of it."),
    plain("POST /v1/operations/{operation}/resume", "200 Operation", "Goes on with it."),
    plain("POST /v1/operations/{operation}/retry", "202 Operation", "Asks for it again."),
    plain("GET /v1/quotas", "200 {quotas: [Quota], next?: text}", "The quotas you see."),
    fields("POST /v1/quotas", quota::known, "201 Quota", "Sets a quota."),
    plain("GET /v1/quotas/{project}", "", "Names no resource: always refused."),
    plain(
        "GET /v1/quotas/{project}/{resource}",
        "200 Quota | {hard_limit: int, project_id: text, resource: text}",
        "One quota, or what holds without one.",
    ),
    fields("PATCH /v1/quotas/{project}/{resource}", quota::known_change, "202 Quota", "Changes a quota."),
    plain("DELETE /v1/quotas/{project}/{resource}", "204", "Deletes a quota."),
    plain("GET /v1/stats", "200 {clusters: int, nodes: int}", "How many clusters and machines there are."),
    plain("GET /v1/mservices", "200 {mservices: [Service]}", "The members, in the words for services."),
    plain("GET /v1/jeroboam/status", "200 Status", "How this member is, as it sees itself."),
    plain("GET /v1/jeroboam/digest", "200 {applied: int, digest: text}", "A digest of the whole state, equal on all members."),
    plain("POST /v1/jeroboam/snapshot", "200 {snapshot: int, purged: int}", "Makes a snapshot and purges the log behind it."),
    plain("GET /v1/jeroboam/members", "200 {members: [Member]}", "The members."),
    plain("POST /v1/jeroboam/members/token", "201 {token: text, member: int, seconds: int}", "A token with which one new member may join."),
    plain("POST /v1/jeroboam/members/{member}/promote", "200 {member: int}", "Makes it a voter."),
    plain("POST /v1/jeroboam/members/{member}/demote", "200 {member: int}", "Takes its vote."),
    plain("POST /v1/jeroboam/members/{member}/remove", "200 {member: int}", "Removes it for good."),
    plain("POST /v1/jeroboam/members/{member}/drain", "200 {member: int}", "Moves its clusters away."),
    plain("POST /v1/jeroboam/members/{member}/undrain", "200 {member: int}", "Gives it clusters again."),
    Line {
        route: "POST /v1/jeroboam/transfer-leader",
        body: Body::Perhaps(admin::members::known_transfer),
        answers: "200 {leader: int?}",
        says: "Makes another member lead.",
    },
    plain(
        "GET /v1/jeroboam/ownership",
        "200 {leader: int?, members: [Carrier], ownership: [Owned], unowned: int}",
        "Who acts for which cluster.",
    ),
    fields("POST /v1/jeroboam/ownership/{cluster}/pin", admin::ownership::known, "200 Pinned", "Binds a cluster to a member."),
    plain("POST /v1/jeroboam/ownership/{cluster}/unpin", "200 Pinned", "Binds it no longer."),
    plain("GET /v1/jeroboam/plan", "200 Plan", "What would move and why; nothing does."),
    plain("POST /v1/jeroboam/rebalance", "200 Plan", "Spreads the work evenly."),
    fields("POST /v1/jeroboam/control", admin::control::known, "200 any", "Carries out a command of the binary jeroboam."),
    plain("GET /v1/jeroboam/operations", "200 {operations: [Operation]}", "What is going on."),
    plain("GET /v1/jeroboam/orphans", "200 {orphans: [Orphans], strays: [Stray], unseen: [text]}", "What is left outside."),
    fields(
        "POST /v1/jeroboam/clusters/{cluster}/reset-status",
        admin::operations::known,
        "200 {cluster: uuid, status: text}",
        "Sets a status by hand.",
    ),
    plain("GET /v1/jeroboam/events", "200 {events: [Change]}", "Who changed what."),
    plain("GET /v1/jeroboam/watch", "200 *text/event-stream", "The same, as it happens."),
    plain("GET /v1/jeroboam/audit", "200 *text/event-stream", "The same, as audit records."),
    plain("GET /v1/jeroboam/sinks", "200 {sinks: [Sink], events: int, keep: int, backlog: int}", "How far the receivers of events are."),
    plain("DELETE /v1/jeroboam/sinks/{sink}", "204", "Keeps nothing for a receiver any more."),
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
         version: text, cluster_version: int, uptime_s: int, quorum_age_ms: int?, log_ms: int, owned: int, pending_writes: int",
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

/// What follows from an answer: the route that answers with a uuid, the route that takes it, under which name of its body.
pub(super) const LEADS: &[(&str, &str, &str)] = &[
    ("POST /v1/clustertemplates", "POST /v1/clusters", "cluster_template_id"),
    ("POST /v1/clusters", "POST /v1/federations", "hostcluster_id"),
];
