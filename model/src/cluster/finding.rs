//! The findings in a cluster's health, each with a stable code, a cause and a remedy.
//!
//! Magnum's clients show only `health_status_reason`, a map of texts, so that map is the one place where
//! findings are stored. An entry's key selects its code. Where a key has several, the text ends with the code
//! in brackets.

use std::collections::BTreeMap;

/// The most names that the finding about nodes has.
const MAX_NAMED: usize = 5;

/// The place of a finding's remedy.
#[derive(Clone, Copy)]
enum Remedy {
    /// It is always this one.
    Fixed(&'static str),
    /// It follows the last semicolon of the text. This one is for a text without any.
    InText(&'static str),
}

macro_rules! codes {
    ($($name:ident = $word:literal in $part:literal, $remedy:ident($text:literal);)*) => {
        /// The kind of a finding. `docs/reference/findings.md` describes each.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[expect(missing_docs, reason = "the table has the remedy of each")]
        pub enum Code {
            $($name,)*
        }

        impl Code {
            /// Of several with one key, the first is that of a text without a code.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// Returns its name in the API.
            pub const fn word(self) -> &'static str {
                match self {
                    $(Self::$name => $word,)*
                }
            }

            /// Returns its key in `health_status_reason`.
            pub const fn part(self) -> &'static str {
                match self {
                    $(Self::$name => $part,)*
                }
            }

            const fn remedy(self) -> Remedy {
                match self {
                    $(Self::$name => Remedy::$remedy($text),)*
                }
            }
        }
    };
}

// Causes come before their symptoms.
codes! {
    RecordsOutdated = "records-outdated" in "records", InText("wait for the owner's check");
    AdoptionConflict = "adoption-conflict" in "adoption", InText("ask the cloud's operator");
    EtcdLost = "etcd-lost" in "cloud.etcd", Fixed("restore a snapshot");
    ServerStopped = "server-stopped" in "cloud.stopped",
        Fixed("start, resume, unpause, unshelve or unrescue that server");
    ServerFailed = "server-failed" in "cloud.failed",
        Fixed("reboot that server with --hard, or restore it if it is soft-deleted, or replace its node");
    ServerDeleted = "server-deleted" in "cloud.deleted", Fixed("replace that node");
    VolumeDetached = "volume-detached" in "cloud.volume_detached",
        Fixed("attach the volume to that server again, and reboot it");
    VolumeDeleted = "volume-deleted" in "cloud.volume_deleted", Fixed("replace that node");
    PortDisabled = "port-disabled" in "cloud.port_disabled", Fixed("enable that port");
    PortDetached = "port-detached" in "cloud.port_detached",
        Fixed("add the port to that server again, and reboot it");
    PortDeleted = "port-deleted" in "cloud.port_deleted", Fixed("replace that node");
    PortReaddressed = "port-readdressed" in "cloud.port_address", Fixed("give the port that address again");
    PortRegrouped = "port-regrouped" in "cloud.port_groups", Fixed("add that group to the port");
    NetworkDisabled = "network-disabled" in "cloud.network", Fixed("enable it");
    EgressBlocked = "egress-blocked" in "cloud.egress", Fixed("add one");
    AddressReleased = "address-released" in "api_address", InText("run `jeroboam cluster renew-address`");
    AddressMoved = "address-moved" in "api_address", InText("run `jeroboam cluster renew-address`");
    AddressRenewing = "address-renewing" in "api_address", InText("wait");
    BalancerBroken = "balancer-broken" in "load_balancer", InText("wait for the owner's repair");
    BalancerDisabled = "balancer-disabled" in "load_balancer", Fixed("enable it");
    EtcdFull = "etcd-full" in "etcd.space", InText("delete objects that you do not need");
    EtcdMemberFull = "etcd-member-full" in "etcd.space", Fixed("reboot or replace that master");
    EtcdCorrupt = "etcd-corrupt" in "etcd.data", Fixed("replace that master, or restore a snapshot");
    MasterNotMember = "master-not-member" in "etcd.members", InText("replace that master");
    MasterUnrecorded = "master-unrecorded" in "etcd.members", InText("run `jeroboam cluster resync`");
    MemberStale = "member-stale" in "etcd.members", Fixed("replace or remove a master to drop it");
    CaExpiring = "ca-expiring" in "certificates", InText("rotate it");
    RotationUnfinished = "rotation-unfinished" in "certificates", Fixed("rotate the CA again");
    CertificateExpiring = "certificate-expiring" in "certificates", Fixed("replace that master");
    CaUnknown = "ca-unknown" in "cloud.ca",
        Fixed("if the members were restored to before a rotation, rotate the CA, and do as its status says");
    CloudUnreadable = "cloud-unreadable" in "cloud.unreadable", Fixed("ask the cloud's operator");
    MastersSilent = "masters-silent" in "cloud.intact",
        Fixed("reboot or replace the masters that hang, and check that Jeroboam can reach the API's address");
    ApiUnavailable = "api-unavailable" in "api",
        Fixed("check that the masters run, and that Jeroboam can reach the API's address");
    NodesDeleted = "nodes-deleted" in "nodes", InText("reboot the servers");
    NodeNotReady = "node-not-ready" in "*.Ready", Fixed("reboot or replace a node that stays down");
    AgentsMissing = "agents-missing" in "agents", InText("start or replace them");
    EtcdMemberDown = "etcd-member-down" in "etcd", InText("replace that master");
    ControlPlaneDown = "control-plane-down" in "control_plane", InText("replace that master");
    ObjectsMissing = "objects-missing" in "warning.objects", InText("wait for the owner's repair");
    DnsRemoved = "dns-removed" in "dns.objects", InText("install a DNS server");
    DnsDown = "dns-down" in "dns", Fixed("look at the pods of the Deployment coredns in kube-system");
    ProxyDown = "kube-proxy-down" in "kube-proxy", Fixed("look at the pods of that DaemonSet in kube-system");
    AddonNotReady = "addon-not-ready" in "addon.*", Fixed("look at its pods, and at the labels that set it up");
    ServerLingers = "server-lingers" in "servers",
        Fixed("unlock it, or have the cloud's operator look at its host");
    HealingPaused = "healing-paused" in "auto_healing", InText("repair or replace those nodes");
    EtcdFilling = "etcd-filling" in "warning.etcd_space", Fixed("delete objects that you do not need");
    WritesStalled = "writes-stalled" in "warning.writes", Fixed("look at the findings about etcd");
    ProxyRemoved = "kube-proxy-removed" in "warning.kube-proxy",
        Fixed("install it again, unless your pod network stands in for it");
    NodeAddressReleased = "node-address-released" in "warning.addresses",
        Fixed("resize any group, also to its present size, to get a new one");
    NodesDiffer = "nodes-differ" in "warning.nodes", InText("repeat or undo the last change");
    MasterUnlabelled = "master-unlabelled" in "warning.masters", InText("add the label");
    MastersCrowded = "masters-crowded" in "warning.placement", InText("replace all but one");
    VersionUnsupported = "version-unsupported" in "warning.version", InText("upgrade the cluster");
    GroupBehind = "group-behind" in "warning.groups", Fixed("upgrade each such group to the cluster's template");
    WorkloadsFailing = "workloads-failing" in "warning.workloads", Fixed("look at their pods' events and logs");
    WorkloadsUnchecked = "workloads-unchecked" in "warning.workloads", Fixed("check them with kubectl");
    PoliciesUnenforced = "policies-unenforced" in "warning.network_policies", InText("create a new cluster");
    Ipv6SubnetDeleted = "ipv6-subnet-deleted" in "warning.ipv6", Fixed("create the subnet again");
    Hibernated = "hibernated" in "warning.hibernation", Fixed("to use it, run `jeroboam cluster wake`");
    RestoreStopped = "restore-stopped" in "warning.restore", InText("restore a snapshot again");
    AdoptionOpen = "adoption-open" in "warning.adoption", Fixed("ask the cloud's operator");
    MastersUnrenewed = "masters-unrenewed" in "warning.certificates", InText("replace that master");
    AutoscalerDown = "autoscaler-down" in "warning.autoscaler", InText("look at its pod");
    CloudUnchecked = "cloud-unchecked" in "warning.cloud", Fixed("remove that cause, or ask the cloud's operator");
    EtcdUnchecked = "etcd-unchecked" in "warning.etcd", Fixed("check the masters' kubelets and etcd");
    UpdateRetried = "update-retried" in "warning.upkeep", Fixed("remove the cause, such as a webhook");
    Other = "other" in "*", Fixed("repair that part");
}

impl Code {
    /// Returns the entry of the health for this cause. For a code without a fixed remedy, `cause` ends with
    /// a semicolon and the remedy.
    pub fn text(self, cause: &str) -> String {
        match self.remedy() {
            Remedy::Fixed(remedy) => format!("{cause}; {remedy} [{}]", self.word()),
            Remedy::InText(_) => format!("{cause} [{}]", self.word()),
        }
    }

    /// Returns the code of an entry, and its text without that.
    pub fn of_entry<'a>(part: &str, text: &'a str) -> (Self, &'a str) {
        let candidates = || Self::ALL.iter().copied().filter(|code| code.part() == part);
        if let Some((rest, word)) = text.strip_suffix(']').and_then(|text| text.rsplit_once(" ["))
            && let Some(code) = candidates().find(|code| code.word() == word)
        {
            return (code, rest);
        }
        let by_pattern = if part.starts_with("addon.") { Self::AddonNotReady } else { Self::Other };
        (candidates().next().unwrap_or(by_pattern), text)
    }

    /// Returns whether it leaves the cluster healthy.
    pub fn is_warning(self) -> bool {
        self.part().starts_with("warning.")
    }
}

/// Something that is wrong with a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Its kind.
    pub code: Code,
    /// What is wrong.
    pub cause: String,
    /// What a user can do.
    pub remedy: String,
    /// The words of a library or of another program.
    pub detail: Option<String>,
}

impl Finding {
    fn new(code: Code, cause: String, detail: Option<&str>) -> Self {
        let (Remedy::Fixed(remedy) | Remedy::InText(remedy)) = code.remedy();
        Self { code, cause, remedy: remedy.to_owned(), detail: detail.map(str::to_owned) }
    }

    fn of_entry(part: &str, text: &str) -> Self {
        let (code, text) = Code::of_entry(part, text);
        match (code, code.remedy()) {
            (Code::ApiUnavailable, _) => {
                Self::new(code, "the cluster's API does not work".to_owned(), Some(text))
            }
            (Code::AddonNotReady, _) => {
                let name = part.trim_start_matches("addon.");
                Self::new(code, format!("the add-on {name} is not ready"), Some(text))
            }
            (Code::Other, _) => Self::new(code, format!("the check {part} fails"), Some(text)),
            (_, Remedy::Fixed(remedy)) => {
                let cause = text.strip_suffix(remedy).and_then(|rest| rest.strip_suffix("; "));
                Self::new(code, cause.unwrap_or(text).to_owned(), None)
            }
            (_, Remedy::InText(fallback)) => {
                let (cause, remedy) = text.rsplit_once("; ").unwrap_or((text, fallback));
                Self { code, cause: cause.to_owned(), remedy: remedy.to_owned(), detail: None }
            }
        }
    }
}

/// Returns whether this is the text of a part that works.
pub fn is_well(text: &str) -> bool {
    matches!(text, "ok" | "True")
}

/// Returns whether a cluster's `health_status_reason` has this finding.
pub fn has(health: &BTreeMap<String, String>, code: Code) -> bool {
    if code.part().contains('*') {
        return all(health).iter().any(|finding| finding.code == code);
    }
    let text = health.get(code.part()).filter(|text| !is_well(text));
    text.is_some_and(|text| Code::of_entry(code.part(), text).0 == code)
}

/// Reads the findings in a cluster's `health_status_reason`, causes first.
pub fn all(health: &BTreeMap<String, String>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut nodes = Vec::new();
    for (part, text) in health.iter().filter(|(_, text)| !is_well(text)) {
        match part.strip_suffix(".Ready") {
            Some(node) => nodes.push(node),
            None => findings.push(Finding::of_entry(part, text)),
        }
    }
    if !nodes.is_empty() {
        let (named, rest) = nodes.split_at(nodes.len().min(MAX_NAMED));
        let more = if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
        let noun = if nodes.len() == 1 { "node" } else { "nodes" };
        let cause = format!("{} {noun} not ready: {}{more}", nodes.len(), named.join(", "));
        findings.push(Finding::new(Code::NodeNotReady, cause, None));
    }
    findings.sort_by_key(|finding| finding.code);
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(entries: &[(&str, &str)]) -> Vec<Finding> {
        all(&entries.iter().map(|(part, text)| ((*part).to_owned(), (*text).to_owned())).collect())
    }

    #[test]
    fn every_text_reads_back_with_its_code_and_cause() {
        let has_own_text = |code: &&Code| !code.part().contains('*') && **code != Code::ApiUnavailable;
        for code in Code::ALL.iter().filter(has_own_text) {
            let given = match code.remedy() {
                Remedy::Fixed(_) => "a; b [c]",
                Remedy::InText(_) => "a; b [c]; do this",
            };
            let found = read(&[(code.part(), &code.text(given))]).remove(0);
            assert_eq!((found.code, found.cause.as_str()), (*code, "a; b [c]"));
            assert!(code.text(given).contains(&found.remedy), "{found:?}");
        }
    }

    #[test]
    fn a_foreign_text_is_only_a_detail_and_cannot_choose_its_code() {
        let forged = Code::EtcdLost.text("x");
        let found = read(&[("addon.x", &forged), ("api", "timed out"), ("a.Ready", "False"), ("b", "ok")]);
        let codes = Vec::from_iter(found.iter().map(|finding| (finding.code, finding.detail.as_deref())));
        let expected = [
            (Code::ApiUnavailable, Some("timed out")),
            (Code::NodeNotReady, None),
            (Code::AddonNotReady, Some(forged.as_str())),
        ];
        assert_eq!(codes, expected);
    }

    #[test]
    fn the_manual_has_every_code() {
        let page = include_str!("../../../docs/reference/findings.md");
        for code in Code::ALL {
            assert!(page.contains(&format!("| `{}` | `{}` |", code.word(), code.part())), "{code:?}");
        }
    }
}
