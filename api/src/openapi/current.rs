//! The routes of everything except the classic API.

use super::line::{Body, Line, fields, patch, plain};
use crate::{
    admin,
    resource::{
        catalog,
        certificate::login,
        cluster::{actions, current as cluster},
        federation::current as federation,
        nodegroup::current as nodegroup,
        quota::current as quota,
        template,
    },
};

pub(super) const LINES: &[Line] = &[
    plain("GET /", "Lists the API versions."),
    plain("GET /v1", "Lists the resources of API version 1."),
    plain("GET /healthcheck", "Alias of /readyz."),
    plain("GET /livez", "Liveness probe."),
    plain("GET /readyz", "Readiness probe: whether this member can serve requests."),
    plain(
        "GET /metrics",
        "Prometheus metrics. `Accept: text/plain; version=0.0.4` selects the older text format.",
    ),
    plain("GET /openapi.json", "This document."),
    plain("GET /docs", "This document as HTML."),
    plain("GET /v1/clustertemplates", "Lists cluster templates."),
    fields("POST /v1/clustertemplates", template::declare_fields, "Creates a template."),
    plain("GET /v1/clustertemplates/detail", "Lists cluster templates with details."),
    plain("GET /v1/clustertemplates/{template}", "Shows a template, by id or name."),
    patch("PATCH /v1/clustertemplates/{template}", "Updates a template that no cluster uses."),
    plain("DELETE /v1/clustertemplates/{template}", "Deletes a template that no cluster uses."),
    plain(
        "GET /v1/clusters",
        "Lists clusters, optionally by name (ci-*), status (*_FAILED), problem, finding, coe_version and upgradable.",
    ),
    fields("POST /v1/clusters", cluster::declare_fields, "Creates a cluster."),
    plain(
        "DELETE /v1/clusters",
        "Deletes the clusters that match status, name (a trailing * matches any suffix) and \
         cluster_template_id in your own project; deletes none if more than limit match.",
    ),
    plain("GET /v1/clusters/detail", "Lists clusters with details."),
    plain("GET /v1/clusters/{cluster}", "Shows a cluster, by id or name."),
    plain("GET /v1/clusters/{cluster}/events", "Lists a cluster's events, also after its deletion."),
    patch(
        "PATCH /v1/clusters/{cluster}",
        "Updates a cluster's node count, health status, flavors, labels or master count.",
    ),
    plain(
        "DELETE /v1/clusters/{cluster}",
        "Deletes a cluster and its contents, unless it is protected; with force, even if resources remain; \
         with delete_volumes, also its persistent volumes.",
    ),
    plain("GET /v1/clusters/{cluster}/operations", "Lists a cluster's operations, newest first."),
    fields(
        "POST /v1/clusters/{cluster}/actions/resize",
        actions::declare_resize,
        "Resizes a node group (from 1.7 on).",
    ),
    fields(
        "POST /v1/clusters/{cluster}/actions/upgrade",
        actions::declare_upgrade,
        "Upgrades a cluster to another template (from 1.8 on).",
    ),
    plain(
        "GET /v1/clusters/{cluster}/kubeconfig",
        "Returns a kubeconfig with a newly issued client key and certificate or, for a role, with an exec \
         plugin; Kubernetes clusters only.",
    ),
    fields(
        "POST /v1/clusters/{cluster}/actions/restore",
        actions::declare_restore,
        "Replaces the masters with ones that start from a snapshot, in `availability_zone` if \
         that is given.",
    ),
    plain(
        "POST /v1/clusters/{cluster}/actions/hibernate",
        "Deletes all servers of a cluster, and keeps its address, objects and volumes.",
    ),
    plain("POST /v1/clusters/{cluster}/actions/wake", "Gives a hibernated cluster new servers."),
    plain(
        "POST /v1/clusters/{cluster}/actions/rotate-keys",
        "Replaces a cluster's CAs, the key of its service accounts and that of its Secrets.",
    ),
    plain(
        "POST /v1/clusters/{cluster}/actions/resync",
        "Brings the cluster's records in line with the cloud, without touching a node.",
    ),
    plain(
        "POST /v1/clusters/{cluster}/actions/renew-address",
        "Gives a cluster whose API has lost its floating IP a new one.",
    ),
    fields(
        "POST /v1/clusters/{cluster}/credentials",
        login::declare_fields,
        "Issues a short-lived credential for the caller.",
    ),
    plain("GET /v1/clusters/{cluster}/snapshots", "Lists the snapshots of a cluster's etcd."),
    plain("POST /v1/clusters/{cluster}/snapshots", "Takes a snapshot of a cluster's etcd."),
    plain("GET /v1/clusters/{cluster}/snapshots/{snapshot}", "Shows a snapshot."),
    plain("DELETE /v1/clusters/{cluster}/snapshots/{snapshot}", "Deletes a snapshot."),
    plain("GET /v1/caller", "Shows the user and the project of the token."),
    fields(
        "POST /v1/dry-runs",
        crate::rest::sequence::declare_fields,
        "Checks a sequence of requests without changing anything.",
    ),
    plain("GET /v1/catalog", "Lists the states and successors of templates."),
    fields(
        "PUT /v1/jeroboam/catalog/{template}",
        catalog::declare_fields,
        "Sets the state and the successor of a template.",
    ),
    plain("GET /v1/jeroboam/catalog/{template}/upgrade", "Shows the fleet upgrade of a template."),
    fields(
        "POST /v1/jeroboam/catalog/{template}/upgrade",
        admin::fleet::declare_fields,
        "Upgrades a template's clusters in waves.",
    ),
    plain("DELETE /v1/jeroboam/catalog/{template}/upgrade", "Stops a fleet upgrade after its current wave."),
    plain("GET /v1/clusters/{cluster}/nodes", "Lists a cluster's nodes as last observed."),
    plain(
        "GET /v1/clusters/{cluster}/resources",
        "Lists a cluster's cloud resources and the progress of its nodes; driver openstack only.",
    ),
    plain(
        "PATCH /v1/credentials/{cluster}",
        "Rotates a cluster's credentials and keeps its CA (from 1.12 on).",
    ),
    plain("GET /v1/clusters/{cluster}/nodegroups", "Lists a cluster's node groups (from 1.9 on)."),
    fields(
        "POST /v1/clusters/{cluster}/nodegroups",
        nodegroup::declare_fields,
        "Creates a node group (from 1.9 on).",
    ),
    plain(
        "GET /v1/clusters/{cluster}/nodegroups/{nodegroup}",
        "Shows a node group, by id or name (from 1.9 on).",
    ),
    patch(
        "PATCH /v1/clusters/{cluster}/nodegroups/{nodegroup}",
        "Updates size limits, flavor, image, labels and taints (from 1.9 on).",
    ),
    plain(
        "DELETE /v1/clusters/{cluster}/nodegroups/{nodegroup}",
        "Deletes a node group and its nodes (from 1.9 on).",
    ),
    plain("GET /v1/federations", "Lists federations."),
    fields(
        "POST /v1/federations",
        federation::declare_fields,
        "Creates a federation record; the clusters are not configured.",
    ),
    plain("GET /v1/federations/detail", "Lists federations with details."),
    plain("GET /v1/federations/{federation}", "Shows a federation, by id or name."),
    patch("PATCH /v1/federations/{federation}", "Adds or removes a cluster, or updates properties."),
    plain("DELETE /v1/federations/{federation}", "Deletes a federation."),
    plain("GET /v1/operations/{operation}", "Shows an operation with its steps."),
    plain("POST /v1/operations/{operation}/cancel", "Cancels an operation."),
    plain("POST /v1/operations/{operation}/pause", "Pauses a rolling operation after its current batch."),
    plain("POST /v1/operations/{operation}/resume", "Resumes a paused operation."),
    plain("POST /v1/operations/{operation}/retry", "Retries an operation."),
    plain("GET /v1/quotas", "Lists quotas."),
    fields("POST /v1/quotas", quota::declare_fields, "Sets a quota."),
    plain("GET /v1/quotas/{project}", "Always fails: the path must include the resource."),
    plain("GET /v1/quotas/{project}/{resource}", "Shows a quota, or the default limit if none is set."),
    fields("PATCH /v1/quotas/{project}/{resource}", quota::declare_change, "Updates a quota."),
    plain("DELETE /v1/quotas/{project}/{resource}", "Deletes a quota."),
    plain("GET /v1/stats", "Counts clusters and nodes."),
    plain("GET /v1/mservices", "Lists the members as Magnum services."),
    plain("GET /v1/jeroboam/status", "Shows this member's local status."),
    plain("GET /v1/jeroboam/digest", "Returns the state digest, equal on all members."),
    plain("POST /v1/jeroboam/snapshot", "Creates a snapshot and purges the log behind it."),
    plain("GET /v1/jeroboam/members", "Lists the members of the Raft group."),
    plain("POST /v1/jeroboam/members/token", "Creates a join token for one new member."),
    plain("POST /v1/jeroboam/members/{member}/promote", "Promotes a learner to voter."),
    plain("POST /v1/jeroboam/members/{member}/demote", "Demotes a voter to learner."),
    plain("POST /v1/jeroboam/members/{member}/remove", "Removes a member permanently."),
    plain("POST /v1/jeroboam/members/{member}/drain", "Moves a member's clusters to other members."),
    plain("POST /v1/jeroboam/members/{member}/undrain", "Lets a drained member own clusters again."),
    Line {
        route: "POST /v1/jeroboam/transfer-leader",
        body: Body::Optional(admin::members::declare_transfer),
        summary: "Transfers Raft leadership to another member.",
    },
    plain("GET /v1/jeroboam/ownership", "Shows which member owns each cluster."),
    plain(
        "GET /v1/jeroboam/ownership/summary",
        "Counts the clusters by owner and condition, and lists them if there are at most 500.",
    ),
    fields(
        "POST /v1/jeroboam/ownership/{cluster}/pin",
        admin::ownership::declare_fields,
        "Pins a cluster to a member.",
    ),
    plain("POST /v1/jeroboam/ownership/{cluster}/unpin", "Unpins a cluster."),
    plain("GET /v1/jeroboam/plan", "Shows which clusters would move and why, without moving them."),
    plain("POST /v1/jeroboam/rebalance", "Rebalances clusters across the members."),
    fields(
        "POST /v1/jeroboam/control",
        admin::control::declare_fields,
        "Runs a command of the jeroboam CLI.",
    ),
    fields(
        "POST /v1/jeroboam/import/clustertemplate",
        template::import::declare_fields,
        "Imports a template from Magnum. The result is created, unchanged or different.",
    ),
    fields(
        "POST /v1/jeroboam/import/cluster",
        crate::resource::cluster::import::declare_fields,
        "Holds a running cluster of Magnum, or renews the records of a held one.",
    ),
    plain("GET /v1/jeroboam/adoptions/{cluster}", "Shows the stage of a cluster that Magnum has created."),
    fields(
        "POST /v1/jeroboam/adoptions/{cluster}",
        crate::resource::cluster::adoption::declare_fields,
        "Moves an adopted cluster to another stage. Use `jeroboam adopt`, which stops and starts the old \
         controllers.",
    ),
    fields(
        "POST /v1/jeroboam/import/quota",
        crate::resource::quota::import::declare_fields,
        "Imports a quota from Magnum. The result is created, unchanged or different.",
    ),
    plain("GET /v1/jeroboam/operations", "Lists open operations, or those of one cluster."),
    plain("GET /v1/jeroboam/orphans", "Lists orphaned backend resources."),
    fields(
        "POST /v1/jeroboam/clusters/{cluster}/reset-status",
        admin::operations::declare_fields,
        "Resets a cluster's status.",
    ),
    plain("GET /v1/jeroboam/events", "Lists events."),
    plain("GET /v1/jeroboam/backup", "Streams a backup of the whole state."),
    plain("GET /v1/jeroboam/watch", "Streams events."),
    plain("GET /v1/jeroboam/audit", "Streams CADF audit records."),
    plain("GET /v1/jeroboam/sinks", "Lists event sinks and their progress."),
    plain("DELETE /v1/jeroboam/sinks/{sink}", "Removes an event sink and its backlog."),
];

/// OpenAPI links: the route that returns a uuid, the route that takes it, and the body field that it goes
/// into.
pub(super) const BODY_LINKS: &[(&str, &str, &str)] = &[
    ("POST /v1/clustertemplates", "POST /v1/clusters", "cluster_template_id"),
    ("POST /v1/clusters", "POST /v1/federations", "hostcluster_id"),
];
