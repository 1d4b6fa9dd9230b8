//! Translates the labels `oidc_*` and `audit_log_*` of magnum-cluster-api into settings of the API server.
//!
//! An API server with an invalid flag never starts, and its log stays on the master. So its checks are
//! repeated here, on the request.

use drivers_core::Error;
use labels::{Flag, Invalid, Label, Labels, OIDC_CLIENT_ID, OIDC_ISSUER_URL};
use serde_json::{Value, json};

use crate::records::config::ApiServer;

/// A limit of the audit log, which has two labels.
struct AuditLimit {
    /// Its name is also the flag's.
    documented: Label,
    /// The one that magnum-cluster-api reads.
    alias: Label,
}

const AUDIT_LIMITS: [AuditLimit; 3] = [
    AuditLimit { documented: labels::AUDIT_LOG_MAXAGE, alias: labels::AUDIT_LOG_MAX_AGE },
    AuditLimit { documented: labels::AUDIT_LOG_MAXBACKUP, alias: labels::AUDIT_LOG_MAX_BACKUP },
    AuditLimit { documented: labels::AUDIT_LOG_MAXSIZE, alias: labels::AUDIT_LOG_MAX_SIZE },
];
const AUDIT_DIRECTORY: &str = "/var/log/kubernetes/audit";
/// The name of the policy among a master's files.
pub(crate) const AUDIT_POLICY: &str = "audit-policy.yaml";
/// The cloud's own CAs, from the user data.
const CLOUD_CAS: &str = "/etc/jeroboam/cloud.crt";

fn flag(label: &str, value: impl ToString) -> Flag {
    (label.replace('_', "-"), value.to_string())
}

fn oidc_flags(labels: &Labels) -> Result<Vec<Flag>, Invalid> {
    let Some(issuer) = OIDC_ISSUER_URL.given(labels) else { return Ok(Vec::new()) };
    let has_host =
        issuer.parse::<http::Uri>().is_ok_and(|uri| uri.host().is_some_and(|host| !host.is_empty()));
    if !has_host || !issuer.starts_with("https://") || issuer.contains(['?', '#', '@']) {
        return Err(OIDC_ISSUER_URL.invalid("an https URL without a query, a fragment or a user"));
    }
    if OIDC_CLIENT_ID.given(labels).is_none() {
        return Err(OIDC_CLIENT_ID.invalid("set together with oidc_issuer_url"));
    }
    let mut flags = Vec::new();
    for label in labels::ALL.iter().filter(|label| label.name.starts_with("oidc_")) {
        if let Some(value) = label.text(labels)? {
            flags.push(flag(label.name, value));
        }
    }
    Ok(flags)
}

fn audit_flags(labels: &Labels) -> Result<Vec<Flag>, Invalid> {
    if labels::AUDIT_LOG_ENABLED.boolean(labels)? != Some(true) {
        return Ok(Vec::new());
    }
    let mut flags = vec![
        flag("audit_policy_file", format_args!("/etc/jeroboam/{AUDIT_POLICY}")),
        flag("audit_log_path", format_args!("{AUDIT_DIRECTORY}/kube-apiserver-audit.log")),
    ];
    for AuditLimit { documented, alias } in AUDIT_LIMITS {
        let chosen = if alias.given(labels).is_some() { alias } else { documented };
        let value = chosen.number(labels)?;
        if documented.given(labels).is_some() && documented.number(labels)? != value {
            return Err(alias.invalid(format_args!("equal to {}", documented.name)));
        }
        flags.push(flag(documented.name, value));
    }
    Ok(flags)
}

/// Reads a cluster's labels. `options` are the flags of `kubeapi_options`.
pub(crate) fn of(labels: &Labels, options: &[Flag]) -> Result<ApiServer, Error> {
    let mut flags = oidc_flags(labels)?;
    flags.extend(audit_flags(labels)?);
    let settings = ApiServer { flags };
    for (name, _) in options {
        let replaces_oidc = name == "authentication-config" && settings.has("oidc-issuer-url");
        if settings.has(name) || replaces_oidc {
            let expected = format!("without --{name}, which the labels oidc_* or audit_log_* decide");
            return Err(labels::KUBEAPI_OPTIONS.invalid(expected).into());
        }
    }
    Ok(settings)
}

/// Returns the audit policy, if the log is on. Only changes of access rules are logged with their bodies,
/// so the log holds no secret.
pub(crate) fn audit_policy(settings: &ApiServer) -> Option<String> {
    if !settings.has("audit-policy-file") {
        return None;
    }
    let rules = json!([
        {"level": "None", "nonResourceURLs": ["/healthz*", "/livez*", "/readyz*", "/version"]},
        {
            "level": "None",
            "verbs": ["get", "update"],
            "resources": [{"group": "coordination.k8s.io", "resources": ["leases"]}],
        },
        {
            "level": "Request",
            "verbs": ["create", "update", "patch"],
            "resources": [{"group": "rbac.authorization.k8s.io"}],
        },
        {"level": "Metadata"},
    ]);
    let policy = json!({
        "apiVersion": "audit.k8s.io/v1",
        "kind": "Policy",
        "omitStages": ["RequestReceived"],
        "rules": rules,
    });
    Some(policy.to_string())
}

/// Adds the files that the flags need to `component`, which is kubeadm's `apiServer`.
pub(crate) fn mount(settings: &ApiServer, component: &mut Value) {
    let volume = |name: &str, path: &str, kind: &str| {
        let is_read_only = kind == "File";
        json!({
            "name": name,
            "hostPath": path,
            "mountPath": path,
            "pathType": kind,
            "readOnly": is_read_only,
        })
    };
    let mut volumes = Vec::new();
    if settings.has("oidc-issuer-url") {
        volumes.push(volume("cloud-cas", CLOUD_CAS, "File"));
        // Go still reads the system's directories of CAs beside this file.
        component["extraEnvs"] = json!([{"name": "SSL_CERT_FILE", "value": CLOUD_CAS}]);
    }
    if settings.has("audit-policy-file") {
        volumes.push(volume("audit-policy", &format!("/etc/jeroboam/{AUDIT_POLICY}"), "File"));
        volumes.push(volume("audit-log", AUDIT_DIRECTORY, "DirectoryOrCreate"));
    }
    if !volumes.is_empty() {
        component["extraVolumes"] = volumes.into();
    }
}

#[cfg(test)]
mod tests {
    use drivers_contract::labels;

    use super::*;

    const ISSUER: &str = "oidc_issuer_url";
    const CLIENT: &str = "oidc_client_id";
    const AUDIT: &str = "audit_log_enabled";
    const BOTH: [(&str, &str); 3] =
        [(ISSUER, "https://id.example/realms/a"), (CLIENT, "kubectl"), (AUDIT, "True")];

    fn read(more: &[(&str, &str)], option: &str) -> Result<String, String> {
        let settings =
            of(&labels(&[&BOTH, more].concat()), &[flag(option, "x")]).map_err(|error| error.to_string())?;
        Ok(String::from_iter(settings.flags.iter().map(|(name, value)| format!("--{name}={value} "))))
    }

    #[test]
    fn both_spellings_and_the_defaults_of_magnum_cluster_api_apply() {
        let given = [
            ("audit_log_max_age", "7"),
            ("audit_log_maxsize", "5"),
            ("oidc_groups_claim", "groups"),
            ("oidc_groups_prefix", ""),
        ];
        assert_eq!(
            read(&given, "oidc-signing-algs").unwrap(),
            "--oidc-issuer-url=https://id.example/realms/a --oidc-client-id=kubectl \
             --oidc-username-claim=sub --oidc-username-prefix=- --oidc-groups-claim=groups \
             --audit-policy-file=/etc/jeroboam/audit-policy.yaml \
             --audit-log-path=/var/log/kubernetes/audit/kube-apiserver-audit.log --audit-log-maxage=7 \
             --audit-log-maxbackup=10 --audit-log-maxsize=5 "
        );
    }

    #[test]
    fn the_labels_of_a_feature_that_is_off_have_no_effect() {
        let off = [(ISSUER, ""), (AUDIT, "false"), ("audit_log_maxage", "7")];
        assert_eq!(read(&off, "audit-log-path").unwrap(), "");
        let honours = |labels: &Labels, name| {
            let mut cluster = drivers_core::DesiredCluster::default();
            cluster.spec.labels = labels.clone();
            labels::find(name).unwrap().applies(cluster.subject())
        };
        for label in [CLIENT, "audit_log_maxage", "audit_log_max_size"] {
            assert_eq!(
                [honours(&labels(&BOTH), label), honours(&labels(&off), label)],
                [true, false],
                "{label}"
            );
        }
    }

    #[test]
    fn values_with_which_the_api_server_would_not_start_are_refused() {
        let issuers = [
            "http://id.example",
            "id.example",
            "https://",
            "https://a b",
            "https://u@a",
            "https://a?b",
            "https://a#b",
        ];
        let others = [
            (CLIENT, " "),
            (CLIENT, "a\nEND"),
            ("oidc_groups_prefix", "$(HOME)"),
            (AUDIT, "maybe"),
            ("audit_log_max_age", "-1"),
        ];
        for (name, value) in issuers.map(|url| (ISSUER, url)).into_iter().chain(others) {
            assert!(
                read(&[(name, value)], "v").unwrap_err().starts_with(&format!("label {name} must be")),
                "{value}"
            );
        }
        assert!(
            read(&[("audit_log_maxage", "1"), ("audit_log_max_age", "2")], "v")
                .unwrap_err()
                .contains("equal to")
        );
        for option in ["oidc-username-claim", "authentication-config", "audit-log-path"] {
            assert!(read(&[], option).unwrap_err().contains(option), "{option}");
        }
    }
}
