//! One request per rule. [`super::props`] supplies the fixtures for `<names>`.

/// A request that a rule decides.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub(super) rule: &'static str,
    pub(super) verb: &'static str,
    pub(super) path: &'static str,
    pub(super) body: &'static str,
}

impl Request {
    /// Whether the API has such a route.
    pub(super) fn is_served(&self) -> bool {
        let path = self.path.split('?').next().unwrap_or_default();
        let fits = |pattern: &str| {
            let mut parts = path.split('/');
            let all = pattern.split('/').all(|part| {
                parts
                    .next()
                    .is_some_and(|mine| if part.starts_with('{') { mine != "detail" } else { part == mine })
            });
            all && parts.next().is_none()
        };
        api::routes().into_iter().any(|(verb, pattern)| verb == self.verb && fits(pattern))
    }
}

const fn ask(rule: &'static str, verb: &'static str, path: &'static str, body: &'static str) -> Request {
    Request { rule, verb, path, body }
}

/// In the order of their rules.
#[rustfmt::skip]
pub(super) const REQUESTS: &[Request] = &[
    ask("bay:create", "POST", "/v1/bays", r#"{"name":"<fresh>","baymodel_id":"shared"}"#),
    ask("bay:delete", "DELETE", "/v1/bays/<cluster>", ""),
    ask("bay:detail", "GET", "/v1/bays/detail", ""),
    ask("bay:get", "GET", "/v1/bays/<home>", ""),
    ask("bay:get_all", "GET", "/v1/bays", ""),
    ask("bay:update", "PATCH", "/v1/bays/<cluster>", r#"[{"op":"replace","path":"/node_count","value":2}]"#),
    ask("baymodel:create", "POST", "/v1/baymodels", r#"{"coe":"swarm","image_id":"i"}"#),
    ask("baymodel:delete", "DELETE", "/v1/baymodels/<template>", ""),
    ask("baymodel:detail", "GET", "/v1/baymodels/detail", ""),
    ask("baymodel:get", "GET", "/v1/baymodels/<template>", ""),
    ask("baymodel:get_all", "GET", "/v1/baymodels", ""),
    ask("baymodel:publish", "POST", "/v1/baymodels", r#"{"coe":"swarm","image_id":"i","public":true}"#),
    ask("baymodel:update", "PATCH", "/v1/baymodels/<template>", r#"[{"op":"replace","path":"/name","value":"<fresh>"}]"#),
    ask("certificate:create", "POST", "/v1/certificates", r#"{"cluster_uuid":"<home>","csr":"nonsense"}"#),
    ask("certificate:get", "GET", "/v1/certificates/<home>", ""),
    ask("certificate:rotate_ca", "PATCH", "/v1/certificates/<cluster>", ""),
    ask("cluster:create", "POST", "/v1/clusters", r#"{"name":"<fresh>","cluster_template_id":"shared"}"#),
    ask("cluster:delete", "DELETE", "/v1/clusters/<cluster>", ""),
    ask("cluster:delete_all_projects", "DELETE", "/v1/clusters/<theirs>", ""),
    ask("cluster:detail", "GET", "/v1/clusters/detail", ""),
    ask("cluster:detail_all_projects", "GET", "/v1/clusters/detail", ""),
    ask("cluster:events", "GET", "/v1/clusters/<home>/events", ""),
    ask("cluster:force_delete", "DELETE", "/v1/clusters/<cluster>?force=true", ""),
    ask("cluster:get", "GET", "/v1/clusters/<home>", ""),
    ask("cluster:get_all", "GET", "/v1/clusters", ""),
    ask("cluster:get_all_all_projects", "GET", "/v1/clusters", ""),
    ask("cluster:get_one_all_projects", "GET", "/v1/clusters/<theirs>", ""),
    ask("cluster:resize", "POST", "/v1/clusters/<cluster>/actions/resize", r#"{"node_count":2}"#),
    ask("cluster:restore", "POST", "/v1/clusters/<cluster>/actions/restore", r#"{"snapshot":"s"}"#),
    ask("cluster:update", "PATCH", "/v1/clusters/<cluster>", r#"[{"op":"replace","path":"/node_count","value":2}]"#),
    ask("cluster:update_all_projects", "PATCH", "/v1/clusters/<theirs>", r#"[{"op":"replace","path":"/node_count","value":2}]"#),
    ask("cluster:update_health_status", "PATCH", "/v1/clusters/<cluster>", r#"[{"op":"replace","path":"/health_status","value":"HEALTHY"}]"#),
    ask("cluster:upgrade", "POST", "/v1/clusters/<cluster>/actions/upgrade", r#"{"cluster_template":"shared"}"#),
    ask("cluster:upgrade_all_projects", "POST", "/v1/clusters/<theirs>/actions/upgrade", r#"{"cluster_template":"shared"}"#),
    ask("clustertemplate:create", "POST", "/v1/clustertemplates", r#"{"coe":"swarm","image_id":"i"}"#),
    ask("clustertemplate:delete", "DELETE", "/v1/clustertemplates/<template>", ""),
    ask("clustertemplate:delete_all_projects", "DELETE", "/v1/clustertemplates/<pattern>", ""),
    ask("clustertemplate:detail", "GET", "/v1/clustertemplates/detail", ""),
    ask("clustertemplate:detail_all_projects", "GET", "/v1/clustertemplates/detail", ""),
    ask("clustertemplate:get", "GET", "/v1/clustertemplates/<template>", ""),
    ask("clustertemplate:get_all", "GET", "/v1/clustertemplates", ""),
    ask("clustertemplate:get_all_all_projects", "GET", "/v1/clustertemplates", ""),
    ask("clustertemplate:get_one_all_projects", "GET", "/v1/clustertemplates/<pattern>", ""),
    ask("clustertemplate:publish", "POST", "/v1/clustertemplates", r#"{"coe":"swarm","image_id":"i","public":true}"#),
    ask("clustertemplate:update", "PATCH", "/v1/clustertemplates/<template>", r#"[{"op":"replace","path":"/name","value":"<fresh>"}]"#),
    ask("clustertemplate:update_all_projects", "PATCH", "/v1/clustertemplates/<pattern>", r#"[{"op":"replace","path":"/name","value":"<fresh>"}]"#),
    ask("container:create", "POST", "/v1/containers", r#"{"image":"i","bay_uuid":"<home>"}"#),
    ask("container:delete", "DELETE", "/v1/containers/<container>", ""),
    ask("container:detail", "GET", "/v1/containers/detail", ""),
    ask("container:execute", "PUT", "/v1/containers/<kept>/execute?command=id", ""),
    ask("container:get", "GET", "/v1/containers/<kept>", ""),
    ask("container:get_all", "GET", "/v1/containers", ""),
    ask("container:logs", "GET", "/v1/containers/<kept>/logs", ""),
    ask("container:pause", "PUT", "/v1/containers/<container>/pause", ""),
    ask("container:reboot", "PUT", "/v1/containers/<container>/reboot", ""),
    ask("container:start", "PUT", "/v1/containers/<container>/start", ""),
    ask("container:stop", "PUT", "/v1/containers/<container>/stop", ""),
    ask("container:unpause", "PUT", "/v1/containers/<container>/unpause", ""),
    ask("container:update", "PATCH", "/v1/containers/<container>", r#"[{"op":"replace","path":"/name","value":"<fresh>"}]"#),
    ask("credential:admin", "POST", "/v1/clusters/<cluster>/credentials", r#"{"role":"admin"}"#),
    ask("credential:rotate", "PATCH", "/v1/credentials/<cluster>", ""),
    ask("credential:viewer", "POST", "/v1/clusters/<cluster>/credentials", "{}"),
    ask("federation:create", "POST", "/v1/federations", r#"{"name":"<fresh>","hostcluster_id":"<home>","properties":{"dns-zone":"z"}}"#),
    ask("federation:delete", "DELETE", "/v1/federations/<federation>", ""),
    ask("federation:detail", "GET", "/v1/federations/detail", ""),
    ask("federation:get", "GET", "/v1/federations/<federation>", ""),
    ask("federation:get_all", "GET", "/v1/federations", ""),
    ask("federation:update", "PATCH", "/v1/federations/<federation>", r#"[{"op":"add","path":"/member_ids","value":"<home>"}]"#),
    ask("jeroboam:admin", "GET", "/v1/jeroboam/members", ""),
    ask("jeroboam:watch", "GET", "/v1/jeroboam/watch", ""),
    ask("magnum-service:get_all", "GET", "/v1/mservices", ""),
    ask("node:create", "POST", "/v1/nodes", r#"{"type":"virt"}"#),
    ask("node:delete", "DELETE", "/v1/nodes/<node>", ""),
    ask("node:detail", "GET", "/v1/nodes/detail", ""),
    ask("node:get", "GET", "/v1/nodes/<node>", ""),
    ask("node:get_all", "GET", "/v1/nodes", ""),
    ask("node:update", "PATCH", "/v1/nodes/<node>", r#"[{"op":"replace","path":"/type","value":"bare"}]"#),
    ask("nodegroup:create", "POST", "/v1/clusters/<home>/nodegroups", r#"{"name":"<fresh>","node_count":1}"#),
    ask("nodegroup:delete", "DELETE", "/v1/clusters/<home>/nodegroups/default-worker", ""),
    ask("nodegroup:get", "GET", "/v1/clusters/<home>/nodegroups/default-worker", ""),
    ask("nodegroup:get_all", "GET", "/v1/clusters/<home>/nodegroups", ""),
    ask("nodegroup:get_all_all_projects", "GET", "/v1/clusters/<theirs>/nodegroups", ""),
    ask("nodegroup:get_one_all_projects", "GET", "/v1/clusters/<theirs>/nodegroups/default-worker", ""),
    ask("nodegroup:update", "PATCH", "/v1/clusters/<cluster>/nodegroups/default-worker", r#"[{"op":"replace","path":"/max_node_count","value":9}]"#),
    ask("operation:cancel", "POST", "/v1/operations/<operation>/cancel", ""),
    ask("operation:get", "GET", "/v1/operations/<operation>", ""),
    ask("operation:get_all", "GET", "/v1/clusters/<home>/operations", ""),
    ask("operation:pause", "POST", "/v1/operations/<operation>/pause", ""),
    ask("operation:retry", "POST", "/v1/operations/<operation>/retry", ""),
    ask("pod:create", "POST", "/v1/pods", r#"{"bay_uuid":"<home>","manifest":"{}"}"#),
    ask("pod:delete", "DELETE", "/v1/pods/<pod>", ""),
    ask("pod:detail", "GET", "/v1/pods/detail", ""),
    ask("pod:execute", "PUT", "/v1/pods/<pod>/execute?command=id", ""),
    ask("pod:get", "GET", "/v1/pods/<pod>", ""),
    ask("pod:get_all", "GET", "/v1/pods", ""),
    ask("pod:logs", "GET", "/v1/pods/<pod>/logs", ""),
    ask("pod:update", "PATCH", "/v1/pods/<pod>", r#"[{"op":"replace","path":"/manifest","value":"{}"}]"#),
    ask("quota:create", "POST", "/v1/quotas", r#"{"project_id":"<project>","hard_limit":100000}"#),
    ask("quota:delete", "DELETE", "/v1/quotas/<project>/Cluster", ""),
    ask("quota:get", "GET", "/v1/quotas/<project>/Cluster", ""),
    ask("quota:get_all", "GET", "/v1/quotas", ""),
    ask("quota:update", "PATCH", "/v1/quotas/<project>/Cluster", r#"{"hard_limit":100000}"#),
    ask("rc:create", "POST", "/v1/rcs", r#"{"bay_uuid":"<home>","manifest":"{}"}"#),
    ask("rc:delete", "DELETE", "/v1/rcs/<rc>", ""),
    ask("rc:detail", "GET", "/v1/rcs/detail", ""),
    ask("rc:get", "GET", "/v1/rcs/<rc>", ""),
    ask("rc:get_all", "GET", "/v1/rcs", ""),
    ask("rc:update", "PATCH", "/v1/rcs/<rc>", r#"[{"op":"replace","path":"/manifest","value":"{}"}]"#),
    ask("service:create", "POST", "/v1/services", r#"{"bay_uuid":"<home>","manifest":"{}"}"#),
    ask("service:delete", "DELETE", "/v1/services/<service>", ""),
    ask("service:detail", "GET", "/v1/services/detail", ""),
    ask("service:get", "GET", "/v1/services/<service>", ""),
    ask("service:get_all", "GET", "/v1/services", ""),
    ask("service:update", "PATCH", "/v1/services/<service>", r#"[{"op":"replace","path":"/manifest","value":"{}"}]"#),
    ask("snapshot:create", "POST", "/v1/clusters/<cluster>/snapshots", ""),
    ask("snapshot:delete", "DELETE", "/v1/clusters/<home>/snapshots/<snapshot>", ""),
    ask("snapshot:get", "GET", "/v1/clusters/<cluster>/snapshots", ""),
    ask("stats:get_all", "GET", "/v1/stats", ""),
    ask("x509keypair:create", "POST", "/v1/x509keypairs", r#"{"bay_uuid":"<home>","certificate":"b","private_key":"c"}"#),
    ask("x509keypair:delete", "DELETE", "/v1/x509keypairs/<keypair>", ""),
    ask("x509keypair:detail", "GET", "/v1/x509keypairs/detail", ""),
    ask("x509keypair:get", "GET", "/v1/x509keypairs/<keypair>", ""),
    ask("x509keypair:get_all", "GET", "/v1/x509keypairs", ""),
];
