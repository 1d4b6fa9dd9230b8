//! Translates the labels `oidc_*` and `audit_log_*` of magnum-cluster-api into settings of the API server.
//!
//! An API server with an invalid flag never starts, and its log stays on the master. So its checks are repeated here, on the request.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    cloud::{
        kubeadm::Flag,
        labels::{Labels, boolean, get, invalid},
    },
    error::Error,
};

const ISSUER: &str = "oidc_issuer_url";
const CLIENT: &str = "oidc_client_id";
/// Each label is the flag of the same name, and has this default.
const OIDC: [(&str, Option<&str>); 6] = [
    (ISSUER, None),
    (CLIENT, None),
    ("oidc_username_claim", Some("sub")),
    ("oidc_username_prefix", Some("-")),
    ("oidc_groups_claim", None),
    ("oidc_groups_prefix", None),
];
const AUDIT: &str = "audit_log_enabled";
/// The documented name, which is also the flag's; the name that magnum-cluster-api reads; and the default.
const AUDIT_LIMITS: [(&str, &str, u16); 3] = [
    ("audit_log_maxage", "audit_log_max_age", 30),
    ("audit_log_maxbackup", "audit_log_max_backup", 10),
    ("audit_log_maxsize", "audit_log_max_size", 100),
];
const MAX_VALUE_BYTES: usize = 500;

const AUDIT_DIRECTORY: &str = "/var/log/kubernetes/audit";
/// The name of the policy among a master's files.
pub(super) const AUDIT_POLICY: &str = "audit-policy.yaml";
/// The cloud's own CAs, from the user data.
const CLOUD_CAS: &str = "/etc/jeroboam/cloud.crt";

/// The API server's settings beside those of `kubeapi_options`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ApiServer {
    pub flags: Vec<Flag>,
}

/// Whether `label` is one of these labels, and its feature is on.
pub(super) fn honours(labels: &Labels, label: &str) -> bool {
    let is_limit = AUDIT_LIMITS.iter().any(|(documented, read, _)| [*documented, *read].contains(&label));
    label == AUDIT
        || (is_limit && matches!(boolean(labels, AUDIT), Ok(Some(true))))
        || (OIDC.iter().any(|(name, _)| *name == label) && get(labels, ISSUER).is_some())
}

fn flag(label: &str, value: impl ToString) -> Flag {
    (label.replace('_', "-"), value.to_string())
}

fn oidc_flags(labels: &Labels) -> Result<Vec<Flag>, Error> {
    let Some(issuer) = get(labels, ISSUER) else { return Ok(Vec::new()) };
    let has_host = issuer.parse::<http::Uri>().is_ok_and(|uri| uri.host().is_some_and(|host| !host.is_empty()));
    if !has_host || !issuer.starts_with("https://") || issuer.contains(['?', '#', '@']) {
        return Err(invalid(ISSUER, "an https URL without a query, a fragment or a user"));
    }
    get(labels, CLIENT).ok_or_else(|| invalid(CLIENT, format_args!("set together with {ISSUER}")))?;
    let read = |(name, default): (&str, Option<&str>)| {
        // The kubelet would expand `$(NAME)` in the API server's command.
        let is_valid = |value: &str| value.len() <= MAX_VALUE_BYTES && !value.contains(|char: char| char.is_control() || char == '$');
        let expected = || invalid(name, format_args!("one line of at most {MAX_VALUE_BYTES} bytes, without $"));
        get(labels, name).or(default).map(|value| if is_valid(value) { Ok(flag(name, value)) } else { Err(expected()) })
    };
    OIDC.into_iter().filter_map(read).collect()
}

fn audit_flags(labels: &Labels) -> Result<Vec<Flag>, Error> {
    if boolean(labels, AUDIT)? != Some(true) {
        return Ok(Vec::new());
    }
    let number =
        |name| get(labels, name).map(|text| text.parse::<u16>().map_err(|_| invalid(name, "an integer from 0 to 65535"))).transpose();
    let mut flags = vec![
        flag("audit_policy_file", format_args!("/etc/jeroboam/{AUDIT_POLICY}")),
        flag("audit_log_path", format_args!("{AUDIT_DIRECTORY}/kube-apiserver-audit.log")),
    ];
    for (documented, read, default) in AUDIT_LIMITS {
        match (number(documented)?, number(read)?) {
            (Some(first), Some(second)) if first != second => return Err(invalid(read, format_args!("equal to {documented}"))),
            (first, second) => flags.push(flag(documented, first.or(second).unwrap_or(default))),
        }
    }
    Ok(flags)
}

impl ApiServer {
    /// Reads a cluster's labels. `options` are the flags of `kubeapi_options`.
    pub(super) fn of(labels: &Labels, options: &[Flag]) -> Result<Self, Error> {
        let settings = Self { flags: [oidc_flags(labels)?, audit_flags(labels)?].concat() };
        let conflicts = |name: &str| settings.has(name) || (name == "authentication-config" && settings.has("oidc-issuer-url"));
        match options.iter().find(|(name, _)| conflicts(name)) {
            Some((name, _)) => {
                Err(invalid("kubeapi_options", format_args!("without --{name}, which the labels oidc_* or audit_log_* decide")))
            }
            None => Ok(settings),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.flags.is_empty()
    }

    fn has(&self, flag: &str) -> bool {
        self.flags.iter().any(|(name, _)| name == flag)
    }

    /// Returns the audit policy, if the log is on. Only changes of access rules are logged with their bodies, so the log holds no secret.
    pub(super) fn audit_policy(&self) -> Option<String> {
        let rules = json!([
            {"level": "None", "nonResourceURLs": ["/healthz*", "/livez*", "/readyz*", "/version"]},
            {"level": "None", "verbs": ["get", "update"], "resources": [{"group": "coordination.k8s.io", "resources": ["leases"]}]},
            {"level": "Request", "verbs": ["create", "update", "patch"], "resources": [{"group": "rbac.authorization.k8s.io"}]},
            {"level": "Metadata"},
        ]);
        let policy = json!({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"], "rules": rules});
        self.has("audit-policy-file").then(|| policy.to_string())
    }

    /// Adds the files that the flags need to `component`, which is kubeadm's `apiServer`.
    pub(super) fn mount(&self, component: &mut Value) {
        let volume = |name: &str, path: &str, kind: &str| {
            let is_read_only = kind == "File";
            json!({"name": name, "hostPath": path, "mountPath": path, "pathType": kind, "readOnly": is_read_only})
        };
        let mut volumes = Vec::new();
        if self.has("oidc-issuer-url") {
            volumes.push(volume("cloud-cas", CLOUD_CAS, "File"));
            // Go still reads the system's directories of CAs beside this file.
            component["extraEnvs"] = json!([{"name": "SSL_CERT_FILE", "value": CLOUD_CAS}]);
        }
        if self.has("audit-policy-file") {
            volumes.push(volume("audit-policy", &format!("/etc/jeroboam/{AUDIT_POLICY}"), "File"));
            volumes.push(volume("audit-log", AUDIT_DIRECTORY, "DirectoryOrCreate"));
        }
        if !volumes.is_empty() {
            component["extraVolumes"] = volumes.into();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cloud::labels::tests::labels;

    const BOTH: [(&str, &str); 3] = [(ISSUER, "https://id.example/realms/a"), (CLIENT, "kubectl"), (AUDIT, "True")];

    fn read(more: &[(&str, &str)], option: &str) -> Result<String, String> {
        let settings = ApiServer::of(&labels(&[&BOTH, more].concat()), &[flag(option, "x")]).map_err(|error| error.to_string())?;
        Ok(String::from_iter(settings.flags.iter().map(|(name, value)| format!("--{name}={value} "))))
    }

    #[test]
    fn both_spellings_and_the_defaults_of_magnum_cluster_api_apply() {
        let given = [("audit_log_max_age", "7"), ("audit_log_maxsize", "5"), ("oidc_groups_claim", "groups"), ("oidc_groups_prefix", "")];
        assert_eq!(
            read(&given, "oidc-signing-algs").unwrap(),
            "--oidc-issuer-url=https://id.example/realms/a --oidc-client-id=kubectl --oidc-username-claim=sub --oidc-username-prefix=- \
             --oidc-groups-claim=groups --audit-policy-file=/etc/jeroboam/audit-policy.yaml \
             --audit-log-path=/var/log/kubernetes/audit/kube-apiserver-audit.log --audit-log-maxage=7 --audit-log-maxbackup=10 \
             --audit-log-maxsize=5 "
        );
    }

    #[test]
    fn the_labels_of_a_feature_that_is_off_have_no_effect() {
        let off = [(ISSUER, ""), (AUDIT, "false"), ("audit_log_maxage", "7")];
        assert_eq!(read(&off, "audit-log-path").unwrap(), "");
        for label in [CLIENT, "audit_log_maxage", "audit_log_max_size"] {
            assert_eq!([honours(&labels(&BOTH), label), honours(&labels(&off), label)], [true, false], "{label}");
        }
    }

    #[test]
    fn values_with_which_the_api_server_would_not_start_are_refused() {
        let issuers = ["http://id.example", "id.example", "https://", "https://a b", "https://u@a", "https://a?b", "https://a#b"];
        let others = [(CLIENT, " "), (CLIENT, "a\nEND"), ("oidc_groups_prefix", "$(HOME)"), (AUDIT, "maybe"), ("audit_log_max_age", "-1")];
        for (name, value) in issuers.map(|url| (ISSUER, url)).into_iter().chain(others) {
            assert!(read(&[(name, value)], "v").unwrap_err().starts_with(&format!("label {name} must be")), "{value}");
        }
        assert!(read(&[("audit_log_maxage", "1"), ("audit_log_max_age", "2")], "v").unwrap_err().contains("equal to"));
        for option in ["oidc-username-claim", "authentication-config", "audit-log-path"] {
            assert!(read(&[], option).unwrap_err().contains(option), "{option}");
        }
    }
}
