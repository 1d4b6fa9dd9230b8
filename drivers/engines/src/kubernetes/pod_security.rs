//! Admission for clusters that share a Kubernetes server: the baseline Pod Security Standard, plus `nodeName`
//! and `externalIPs`.
//!
//! Manifests are sent with the operator's credentials, and servers before 1.23 have no Pod Security admission
//! by default, so the check is made here. `nodeName` bypasses the scheduler and its taints; `externalIPs`
//! intercepts other tenants' traffic (CVE-2020-8554).
//!
//! Each rule lists the allowed values, so a value of an unexpected type is a violation too.

use drivers_core::Error;
use model::workload::WorkloadKind;
use serde_json::Value;

/// The namespace label that makes a server enforce a standard, and its value.
pub const LABEL: (&str, &str) = ("pod-security.kubernetes.io/enforce", "baseline");

/// The most violations that one error names.
const REPORTED: usize = 10;
/// The longest annotation name in an error, in characters: the limit of Kubernetes.
const NAME_MAX: usize = 317;

/// The values that a field may have besides being absent or null.
#[derive(Clone, Copy)]
enum Allowed {
    Nothing,
    False,
    Zero,
    EmptyList,
    OneOf(&'static [&'static str]),
}

/// A dotted path, in which `*` stands for each element of a list, and the values allowed there.
type Rule = (&'static str, Allowed);

const EMPTY: Allowed = Allowed::OneOf(&[""]);
const CONFINED: Allowed = Allowed::OneOf(&["RuntimeDefault", "Localhost"]);

const CAPABILITIES: &[&str] = &[
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];

/// As of Kubernetes 1.34. An older kubelet rejects those that are not safe there.
const SYSCTLS: &[&str] = &[
    "kernel.shm_rmid_forced",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.ip_local_reserved_ports",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.ping_group_range",
    "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
    "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_rmem",
    "net.ipv4.tcp_syncookies",
    "net.ipv4.tcp_wmem",
];

const POD: &[Rule] = &[
    ("hostNetwork", Allowed::False),
    ("hostPID", Allowed::False),
    ("hostIPC", Allowed::False),
    ("nodeName", EMPTY),
    ("volumes.*.hostPath", Allowed::Nothing),
    ("securityContext.sysctls.*.name", Allowed::OneOf(SYSCTLS)),
];

const CONTAINER: &[Rule] = &[
    ("ports.*.hostPort", Allowed::Zero),
    ("securityContext.privileged", Allowed::False),
    ("securityContext.capabilities.add.*", Allowed::OneOf(CAPABILITIES)),
    ("securityContext.procMount", Allowed::OneOf(&["Default"])),
];

/// For the `securityContext` of pods and containers alike.
const SECURITY_CONTEXT: &[Rule] = &[
    ("appArmorProfile.type", CONFINED),
    ("seccompProfile.type", CONFINED),
    (
        "seLinuxOptions.type",
        Allowed::OneOf(&["", "container_t", "container_init_t", "container_kvm_t", "container_engine_t"]),
    ),
    ("seLinuxOptions.user", EMPTY),
    ("seLinuxOptions.role", EMPTY),
    ("windowsOptions.hostProcess", Allowed::False),
];

/// The kubelet sends the requests of these handlers from the node's network.
const HANDLERS: [&str; 5] =
    ["livenessProbe", "readinessProbe", "startupProbe", "lifecycle.postStart", "lifecycle.preStop"];
const HANDLER: &[Rule] = &[("httpGet.host", EMPTY), ("tcpSocket.host", EMPTY)];

/// Annotations that older servers honour in place of the fields: the prefix of the name, and the values
/// allowed besides `localhost/…`.
const ANNOTATIONS: [(&str, &[&str]); 3] = [
    ("container.apparmor.security.beta.kubernetes.io/", &["", "runtime/default"]),
    ("container.seccomp.security.alpha.kubernetes.io/", &["runtime/default", "docker/default"]),
    ("seccomp.security.alpha.kubernetes.io/pod", &["runtime/default", "docker/default"]),
];

/// # Errors
/// The manifest sets forbidden fields; the message names them.
pub(super) fn check(kind: WorkloadKind, manifest: &Value) -> Result<(), Error> {
    let mut violations = Violations::default();
    match kind {
        WorkloadKind::Pod => violations.pod(manifest, ""),
        WorkloadKind::ReplicationController => {
            visit(manifest, "", "spec.template", &mut |pod, at| violations.pod(pod, at))
        }
        WorkloadKind::Service => {
            violations.apply(manifest, "", "spec", &[("externalIPs", Allowed::EmptyList)])
        }
    }
    let Violations { fields, unreported } = violations;
    if fields.is_empty() {
        return Ok(());
    }
    let more = if unreported == 0 { String::new() } else { format!(" and {unreported} more") };
    Err(Error::Refused(format!(
        "pod security forbids {}{more} on a shared Kubernetes, unless the operator sets \
         drivers.attach.allow_privileged = true",
        fields.join(", ")
    )))
}

#[derive(Default)]
struct Violations {
    fields: Vec<String>,
    unreported: usize,
}

impl Violations {
    fn add(&mut self, field: &str) {
        if self.fields.len() < REPORTED {
            self.fields.push(field.trim_start_matches('.').to_owned());
        } else {
            self.unreported += 1;
        }
    }

    /// Applies rules to the objects at `path` below `value`, which is at `at` in the manifest.
    fn apply(&mut self, value: &Value, at: &str, path: &str, rules: &[Rule]) {
        for (field, allowed) in rules {
            visit(value, at, &format!("{path}.{field}"), &mut |found, at| {
                if !allowed.allows(found) {
                    self.add(at);
                }
            });
        }
    }

    /// Checks a pod or a pod template.
    fn pod(&mut self, pod: &Value, at: &str) {
        self.apply(pod, at, "spec", POD);
        self.apply(pod, at, "spec.securityContext", SECURITY_CONTEXT);
        for list in ["containers", "initContainers", "ephemeralContainers"] {
            self.apply(pod, at, &format!("spec.{list}.*"), CONTAINER);
            self.apply(pod, at, &format!("spec.{list}.*.securityContext"), SECURITY_CONTEXT);
            for handler in HANDLERS {
                self.apply(pod, at, &format!("spec.{list}.*.{handler}"), HANDLER);
            }
        }
        let annotations = pod.pointer("/metadata/annotations").and_then(Value::as_object);
        for (name, value) in annotations.into_iter().flatten() {
            let confined = |allowed: &[&str]| {
                value.as_str().is_some_and(|text| allowed.contains(&text) || text.starts_with("localhost/"))
            };
            if ANNOTATIONS.iter().any(|(prefix, allowed)| name.starts_with(prefix) && !confined(allowed)) {
                self.add(&format!("{at}.metadata.annotations[{name:.NAME_MAX$}]"));
            }
        }
    }
}

impl Allowed {
    fn allows(self, value: &Value) -> bool {
        match self {
            Self::Nothing => false,
            Self::False => value.as_bool() == Some(false),
            Self::Zero => value.as_u64() == Some(0),
            Self::EmptyList => value.as_array().is_some_and(Vec::is_empty),
            Self::OneOf(words) => value.as_str().is_some_and(|word| words.contains(&word)),
        }
    }
}

/// Calls `found` with each non-null value at `path` below `value`, and with its position in the manifest.
fn visit(value: &Value, at: &str, path: &str, found: &mut dyn FnMut(&Value, &str)) {
    match path.split_once('.').unwrap_or((path, "")) {
        _ if value.is_null() => {}
        ("", _) => found(value, at),
        ("*", rest) => {
            for (index, element) in value.as_array().into_iter().flatten().enumerate() {
                visit(element, &format!("{at}[{index}]"), rest, found);
            }
        }
        (key, rest) => {
            if let Some(field) = value.get(key) {
                visit(field, &format!("{at}.{key}"), rest, found);
            }
        }
    }
}
