//! The default policy: one rule per action, under Magnum's names.

use std::sync::LazyLock;

use rustc_hash::FxHashMap;

use super::super::Caller;

/// A default rule, which a policy file may override.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Its name.
    pub name: &'static str,
    /// Its check, in the language of oslo.policy.
    pub check: &'static str,
    /// Whether a project-scoped token is required. Other request rules also accept system-scoped tokens.
    pub project: bool,
    /// A description for operators.
    pub what: &'static str,
    /// The requests that check it; empty for a rule that is only referenced by other rules.
    pub asked: &'static str,
}

impl Rule {
    /// Whether the rule accepts the scope of the caller's token. A rule that is only referenced accepts any.
    pub(super) fn accepts_scope(&self, caller: &Caller) -> bool {
        let deployment = !self.project && !caller.system_scope.is_empty();
        self.asked.is_empty() || !caller.project_id.is_empty() || deployment
    }
}

/// Returns the default rule with this name.
pub(super) fn of(name: &str) -> Option<&'static Rule> {
    static BY_NAME: LazyLock<FxHashMap<&str, &Rule>> =
        LazyLock::new(|| DEFAULTS.iter().map(|rule| (rule.name, rule)).collect());
    BY_NAME.get(name).copied()
}

const fn who(name: &'static str, check: &'static str, what: &'static str) -> Rule {
    Rule { name, check, project: false, what, asked: "" }
}

const fn tenant(name: &'static str, check: &'static str, what: &'static str, asked: &'static str) -> Rule {
    Rule { name, check, project: true, what, asked }
}

const fn cloud(name: &'static str, check: &'static str, what: &'static str, asked: &'static str) -> Rule {
    Rule { name, check, project: false, what, asked }
}

/// All default rules, sorted by name.
#[rustfmt::skip]
pub const DEFAULTS: &[Rule] = &[
    who("admin_api", "rule:context_is_admin", "Legacy alias of context_is_admin"),
    who("admin_or_owner", "is_admin:True or project_id:%(project_id)s", "Administrators and all users of the project"),
    who("admin_or_project_member", "rule:context_is_admin or rule:project_member", "Administrators and members of the project"),
    who("admin_or_project_member_deny_cluster_user", "rule:context_is_admin or rule:project_member", "Alias of admin_or_project_member, for Magnum policy files"),
    who("admin_or_project_member_user", "rule:context_is_admin or (rule:project_member and rule:is_user)", "Administrators and the member that created the resource"),
    who("admin_or_project_member_user_or_cluster_user", "rule:context_is_admin or (rule:project_member and rule:is_user)", "Alias of admin_or_project_member_user, for Magnum policy files"),
    who("admin_or_project_reader", "rule:context_is_admin or rule:project_reader", "Administrators and readers of the project"),
    who("admin_or_project_reader_deny_cluster_user", "rule:context_is_admin or rule:project_reader", "Alias of admin_or_project_reader, for Magnum policy files"),
    who("admin_or_project_reader_user", "rule:context_is_admin or (rule:project_reader and rule:is_user)", "Administrators and the reader that created the resource"),
    who("admin_or_user", "is_admin:True or user_id:%(user_id)s", "Administrators and the user that created the resource"),
    tenant("bay:create", "rule:cluster:create", "Alias of cluster:create, for /v1/bays", "/v1/bays"),
    tenant("bay:delete", "rule:cluster:delete", "Alias of cluster:delete, for /v1/bays", "/v1/bays"),
    tenant("bay:detail", "rule:cluster:detail", "Alias of cluster:detail, for /v1/bays", "/v1/bays"),
    tenant("bay:get", "rule:cluster:get", "Alias of cluster:get, for /v1/bays", "/v1/bays"),
    tenant("bay:get_all", "rule:cluster:get_all", "Alias of cluster:get_all, for /v1/bays", "/v1/bays"),
    tenant("bay:update", "rule:cluster:update", "Alias of cluster:update, for /v1/bays", "/v1/bays"),
    tenant("baymodel:create", "rule:clustertemplate:create", "Alias of clustertemplate:create, for /v1/baymodels", "/v1/baymodels"),
    tenant("baymodel:delete", "rule:clustertemplate:delete", "Alias of clustertemplate:delete, for /v1/baymodels", "/v1/baymodels"),
    tenant("baymodel:detail", "rule:clustertemplate:detail", "Alias of clustertemplate:detail, for /v1/baymodels", "/v1/baymodels"),
    tenant("baymodel:get", "rule:clustertemplate:get", "Alias of clustertemplate:get, for /v1/baymodels", "/v1/baymodels"),
    tenant("baymodel:get_all", "rule:clustertemplate:get_all", "Alias of clustertemplate:get_all, for /v1/baymodels", "/v1/baymodels"),
    cloud("baymodel:publish", "rule:clustertemplate:publish", "Alias of clustertemplate:publish, for /v1/baymodels", "/v1/baymodels"),
    tenant("baymodel:update", "rule:clustertemplate:update", "Alias of clustertemplate:update, for /v1/baymodels", "/v1/baymodels"),
    tenant("certificate:create", "rule:admin_or_project_member_user", "Sign a certificate or issue a kubeconfig", "POST /v1/certificates, GET /v1/clusters/{cluster}/kubeconfig"),
    tenant("certificate:get", "rule:admin_or_project_reader_user", "Read a cluster's CA certificate", "GET /v1/certificates/{cluster}"),
    tenant("certificate:rotate_ca", "rule:admin_or_project_member", "Rotate a cluster's CA", "PATCH /v1/certificates/{cluster}"),
    tenant("cluster:create", "rule:admin_or_project_member", "Create a cluster", "POST /v1/clusters"),
    tenant("cluster:delete", "rule:admin_or_project_member", "Delete a cluster", "DELETE /v1/clusters/{cluster}, DELETE /v1/clusters"),
    cloud("cluster:delete_all_projects", "rule:context_is_admin", "Delete a cluster of any project", "DELETE /v1/clusters/{cluster}"),
    tenant("cluster:detail", "rule:admin_or_project_reader", "List clusters with details", "GET /v1/clusters/detail"),
    cloud("cluster:detail_all_projects", "rule:context_is_admin", "List the clusters of all projects with details", "GET /v1/clusters/detail"),
    tenant("cluster:events", "rule:admin_or_project_reader", "List a cluster's events", "GET /v1/clusters/{cluster}/events"),
    cloud("cluster:force_delete", "rule:context_is_admin", "Force-delete a cluster, orphaning resources that cannot be removed", "DELETE /v1/clusters/{cluster}?force=true"),
    tenant("cluster:get", "rule:admin_or_project_reader", "Show a cluster", "GET /v1/clusters/{cluster}"),
    tenant("cluster:get_all", "rule:admin_or_project_reader", "List clusters", "GET /v1/clusters"),
    cloud("cluster:get_all_all_projects", "rule:context_is_admin", "List the clusters of all projects", "GET /v1/clusters"),
    cloud("cluster:get_one_all_projects", "rule:context_is_admin", "Show a cluster of any project", "GET /v1/clusters/{cluster}"),
    tenant("cluster:resize", "rule:admin_or_project_member", "Resize a cluster", "POST /v1/clusters/{cluster}/actions/resize"),
    tenant("cluster:restore", "rule:admin_or_project_member", "Restore a cluster from a snapshot", "POST /v1/clusters/{cluster}/actions/restore"),
    tenant("cluster:update", "rule:admin_or_project_member", "Update a cluster", "PATCH /v1/clusters/{cluster}"),
    cloud("cluster:update_all_projects", "rule:context_is_admin", "Update a cluster of any project", "PATCH /v1/clusters/{cluster}"),
    tenant("cluster:update_health_status", "rule:admin_or_project_member_user", "Update a cluster's health status", "PATCH /v1/clusters/{cluster}"),
    tenant("cluster:upgrade", "rule:admin_or_project_member", "Upgrade a cluster to another template", "POST /v1/clusters/{cluster}/actions/upgrade"),
    cloud("cluster:upgrade_all_projects", "rule:context_is_admin", "Upgrade a cluster of any project to another template", "POST /v1/clusters/{cluster}/actions/upgrade"),
    who("cluster_user", "user_id:%(trustee_user_id)s", "The trustee user of a cluster"),
    tenant("clustertemplate:create", "rule:admin_or_project_member", "Create a template", "POST /v1/clustertemplates"),
    tenant("clustertemplate:delete", "rule:admin_or_project_member", "Delete a template", "DELETE /v1/clustertemplates/{template}"),
    cloud("clustertemplate:delete_all_projects", "rule:context_is_admin", "Delete a template of any project", "DELETE /v1/clustertemplates/{template}"),
    tenant("clustertemplate:detail", "rule:admin_or_project_reader", "List templates with details", "GET /v1/clustertemplates/detail"),
    cloud("clustertemplate:detail_all_projects", "rule:context_is_admin", "List the templates of all projects with details", "GET /v1/clustertemplates/detail"),
    tenant("clustertemplate:get", "rule:admin_or_project_reader", "Show a template", "GET /v1/clustertemplates/{template}"),
    tenant("clustertemplate:get_all", "rule:admin_or_project_reader", "List templates", "GET /v1/clustertemplates"),
    cloud("clustertemplate:get_all_all_projects", "rule:context_is_admin", "List the templates of all projects", "GET /v1/clustertemplates"),
    cloud("clustertemplate:get_one_all_projects", "rule:context_is_admin", "Show a template of any project", "GET /v1/clustertemplates/{template}"),
    cloud("clustertemplate:publish", "rule:context_is_admin", "Publish or hide a template", "POST or PATCH with public or hidden"),
    tenant("clustertemplate:update", "rule:admin_or_project_member", "Update a template", "PATCH /v1/clustertemplates/{template}"),
    cloud("clustertemplate:update_all_projects", "rule:context_is_admin", "Update a template of any project", "PATCH /v1/clustertemplates/{template}"),
    tenant("container:create", "rule:admin_or_project_member", "Create a container", "POST /v1/containers"),
    tenant("container:delete", "rule:admin_or_project_member", "Delete a container", "DELETE /v1/containers/{id}"),
    tenant("container:detail", "rule:admin_or_project_reader", "List containers with details", "GET /v1/containers/detail"),
    tenant("container:execute", "rule:admin_or_project_member", "Run a command in a container", "PUT /v1/containers/{id}/execute"),
    tenant("container:get", "rule:admin_or_project_reader", "Show a container", "GET /v1/containers/{id}"),
    tenant("container:get_all", "rule:admin_or_project_reader", "List containers", "GET /v1/containers"),
    tenant("container:logs", "rule:admin_or_project_reader", "Read a container's output", "GET /v1/containers/{id}/logs"),
    tenant("container:pause", "rule:admin_or_project_member", "Pause a container", "PUT /v1/containers/{id}/pause"),
    tenant("container:reboot", "rule:admin_or_project_member", "Restart a container", "PUT /v1/containers/{id}/reboot"),
    tenant("container:start", "rule:admin_or_project_member", "Start a container", "PUT /v1/containers/{id}/start"),
    tenant("container:stop", "rule:admin_or_project_member", "Stop a container", "PUT /v1/containers/{id}/stop"),
    tenant("container:unpause", "rule:admin_or_project_member", "Unpause a container", "PUT /v1/containers/{id}/unpause"),
    tenant("container:update", "rule:admin_or_project_member", "Update a container", "PATCH /v1/containers/{id}"),
    who("context_is_admin", "role:admin", "Cloud administrators"),
    tenant("credential:admin", "rule:admin_or_project_member", "Get a short-lived credential of a cluster's administrator", "POST /v1/clusters/{cluster}/credentials"),
    tenant("credential:rotate", "rule:project_member", "Rotate a cluster's credentials", "PATCH /v1/credentials/{cluster}"),
    tenant("credential:viewer", "rule:admin_or_project_reader", "Get a short-lived credential that only reads", "POST /v1/clusters/{cluster}/credentials"),
    who("deny_cluster_user", "not domain_id:%(trustee_domain_id)s", "All users except the trustees of clusters"),
    tenant("federation:create", "rule:admin_or_project_member", "Create a federation", "POST /v1/federations"),
    tenant("federation:delete", "rule:admin_or_project_member", "Delete a federation", "DELETE /v1/federations/{federation}"),
    tenant("federation:detail", "rule:admin_or_project_reader", "List federations with details", "GET /v1/federations/detail"),
    tenant("federation:get", "rule:admin_or_project_reader", "Show a federation", "GET /v1/federations/{federation}"),
    tenant("federation:get_all", "rule:admin_or_project_reader", "List federations", "GET /v1/federations"),
    tenant("federation:update", "rule:admin_or_project_member", "Update a federation", "PATCH /v1/federations/{federation}"),
    who("is_user", "user_id:%(user_id)s", "The user that created the resource"),
    cloud("jeroboam:admin", "rule:context_is_admin", "Use the operator API", "/v1/jeroboam"),
    tenant("jeroboam:watch", "rule:admin_or_project_reader", "Watch changes", "GET /v1/jeroboam/watch"),
    cloud("magnum-service:get_all", "rule:context_is_admin", "List the members", "GET /v1/mservices"),
    tenant("node:create", "rule:admin_or_project_member", "Create a node", "POST /v1/nodes"),
    tenant("node:delete", "rule:admin_or_project_member", "Delete a node", "DELETE /v1/nodes/{id}"),
    tenant("node:detail", "rule:admin_or_project_reader", "List nodes with details", "GET /v1/nodes/detail"),
    tenant("node:get", "rule:admin_or_project_reader", "Show a node", "GET /v1/nodes/{id}"),
    tenant("node:get_all", "rule:admin_or_project_reader", "List nodes", "GET /v1/nodes"),
    tenant("node:update", "rule:admin_or_project_member", "Update a node", "PATCH /v1/nodes/{id}"),
    tenant("nodegroup:create", "rule:admin_or_project_member", "Create a node group", "POST /v1/clusters/{cluster}/nodegroups"),
    tenant("nodegroup:delete", "rule:admin_or_project_member", "Delete a node group", "DELETE /v1/clusters/{cluster}/nodegroups/{nodegroup}"),
    tenant("nodegroup:get", "rule:admin_or_project_reader", "Show a node group", "GET /v1/clusters/{cluster}/nodegroups/{nodegroup}"),
    tenant("nodegroup:get_all", "rule:admin_or_project_reader", "List node groups", "GET /v1/clusters/{cluster}/nodegroups"),
    cloud("nodegroup:get_all_all_projects", "rule:context_is_admin", "List the node groups of a cluster of any project", "GET /v1/clusters/{cluster}/nodegroups"),
    cloud("nodegroup:get_one_all_projects", "rule:context_is_admin", "Show a node group of any project", "GET /v1/clusters/{cluster}/nodegroups/{nodegroup}"),
    tenant("nodegroup:update", "rule:admin_or_project_member", "Update a node group", "PATCH /v1/clusters/{cluster}/nodegroups/{nodegroup}"),
    tenant("operation:cancel", "rule:admin_or_project_member", "Cancel an operation", "POST /v1/operations/{operation}/cancel"),
    tenant("operation:get", "rule:admin_or_project_reader", "Show an operation with its steps", "GET /v1/operations/{operation}"),
    tenant("operation:get_all", "rule:admin_or_project_reader", "List a cluster's operations", "GET /v1/clusters/{cluster}/operations"),
    tenant("operation:pause", "rule:admin_or_project_member", "Pause or resume a rolling operation", "POST /v1/operations/{operation}/pause"),
    tenant("operation:retry", "rule:admin_or_project_member", "Retry a failed operation", "POST /v1/operations/{operation}/retry"),
    who("owner", "project_id:%(project_id)s", "All users of the project"),
    tenant("pod:create", "rule:admin_or_project_member", "Create a pod", "POST /v1/pods"),
    tenant("pod:delete", "rule:admin_or_project_member", "Delete a pod", "DELETE /v1/pods/{id}"),
    tenant("pod:detail", "rule:admin_or_project_reader", "List pods with details", "GET /v1/pods/detail"),
    tenant("pod:execute", "rule:admin_or_project_member", "Run a command in a pod", "PUT /v1/pods/{id}/execute"),
    tenant("pod:get", "rule:admin_or_project_reader", "Show a pod", "GET /v1/pods/{id}"),
    tenant("pod:get_all", "rule:admin_or_project_reader", "List pods", "GET /v1/pods"),
    tenant("pod:logs", "rule:admin_or_project_reader", "Read the output of a pod", "GET /v1/pods/{id}/logs"),
    tenant("pod:update", "rule:admin_or_project_member", "Update a pod", "PATCH /v1/pods/{id}"),
    who("project_member", "role:member and project_id:%(project_id)s", "Members of the project"),
    who("project_member_deny_cluster_user", "rule:project_member", "Alias of project_member, for Magnum policy files"),
    who("project_reader", "role:reader and project_id:%(project_id)s", "Readers of the project"),
    who("project_reader_deny_cluster_user", "rule:project_reader", "Alias of project_reader, for Magnum policy files"),
    cloud("quota:create", "rule:context_is_admin", "Create a quota", "POST /v1/quotas"),
    cloud("quota:delete", "rule:context_is_admin", "Delete a quota", "DELETE /v1/quotas/{project}/{resource}"),
    tenant("quota:get", "rule:admin_or_project_reader", "Show a quota", "GET /v1/quotas/{project}/{resource}"),
    cloud("quota:get_all", "rule:context_is_admin", "List quotas", "GET /v1/quotas"),
    cloud("quota:update", "rule:context_is_admin", "Update a quota", "PATCH /v1/quotas/{project}/{resource}"),
    tenant("rc:create", "rule:admin_or_project_member", "Create a replication controller", "POST /v1/rcs"),
    tenant("rc:delete", "rule:admin_or_project_member", "Delete a replication controller", "DELETE /v1/rcs/{id}"),
    tenant("rc:detail", "rule:admin_or_project_reader", "List replication controllers with details", "GET /v1/rcs/detail"),
    tenant("rc:get", "rule:admin_or_project_reader", "Show a replication controller", "GET /v1/rcs/{id}"),
    tenant("rc:get_all", "rule:admin_or_project_reader", "List replication controllers", "GET /v1/rcs"),
    tenant("rc:update", "rule:admin_or_project_member", "Update a replication controller", "PATCH /v1/rcs/{id}"),
    tenant("service:create", "rule:admin_or_project_member", "Create a Kubernetes service", "POST /v1/services"),
    tenant("service:delete", "rule:admin_or_project_member", "Delete a Kubernetes service", "DELETE /v1/services/{id}"),
    tenant("service:detail", "rule:admin_or_project_reader", "List Kubernetes services with details", "GET /v1/services/detail"),
    tenant("service:get", "rule:admin_or_project_reader", "Show a Kubernetes service", "GET /v1/services/{id}"),
    tenant("service:get_all", "rule:admin_or_project_reader", "List Kubernetes services", "GET /v1/services"),
    tenant("service:update", "rule:admin_or_project_member", "Update a Kubernetes service", "PATCH /v1/services/{id}"),
    tenant("snapshot:create", "rule:admin_or_project_member", "Take a snapshot of a cluster's etcd", "POST /v1/clusters/{cluster}/snapshots"),
    tenant("snapshot:delete", "rule:admin_or_project_member", "Delete a snapshot", "DELETE /v1/clusters/{cluster}/snapshots/{snapshot}"),
    tenant("snapshot:get", "rule:admin_or_project_reader", "List and show snapshots", "GET /v1/clusters/{cluster}/snapshots"),
    tenant("stats:get_all", "rule:admin_or_project_reader", "Count clusters and nodes", "GET /v1/stats"),
    tenant("x509keypair:create", "rule:admin_or_project_member", "Create a key pair", "POST /v1/x509keypairs"),
    tenant("x509keypair:delete", "rule:admin_or_project_member", "Delete a key pair", "DELETE /v1/x509keypairs/{id}"),
    tenant("x509keypair:detail", "rule:admin_or_project_reader", "List key pairs with details", "GET /v1/x509keypairs/detail"),
    tenant("x509keypair:get", "rule:admin_or_project_reader", "Show a key pair, without its private key", "GET /v1/x509keypairs/{id}"),
    tenant("x509keypair:get_all", "rule:admin_or_project_reader", "List key pairs", "GET /v1/x509keypairs"),
];
