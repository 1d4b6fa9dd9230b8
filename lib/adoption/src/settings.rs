//! Compares each setting of Cluster API's objects with `known-settings.txt`, which lists those that the two
//! drivers write.
//!
//! A new node must work beside the old ones, so a setting that is not listed is an obstacle.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::{
    Code, Report,
    foreign::{Objects, kubernetes::Object},
};

const KNOWN: &str = include_str!("known-settings.txt");
/// The most characters of a value that a reason quotes.
const MAX_EXCERPT: usize = 100;

/// Settings that a driver writes on request, and that cannot be adopted: a part of the path, and the reason.
const UNSUPPORTED: [(&str, &str); 5] = [
    ("ignition", "its nodes boot with Ignition, as Flatcar does"),
    ("encryption-provider-config", "its Secrets are encrypted in etcd"),
    ("ports[]", "its nodes have ports of their own choice, as for extra networks"),
    ("bastion", "it has a bastion host"),
    ("etcd.external", "its etcd is external"),
];

pub(crate) fn check(objects: &Objects, report: &mut Report) {
    // Most settings repeat on each node. The first object stands for all.
    let mut unknown = BTreeMap::new();
    for object in &objects.all {
        for (section, spec) in sections(object) {
            let patterns = words(KNOWN, section);
            visit(spec, "", &mut |path, value| {
                let is_nested = section == "control-plane" && path.starts_with("kubeadmConfigSpec.");
                if !is_nested && !patterns.iter().any(|pattern| matches(pattern, path, value)) {
                    unknown.entry(describe(path, value, &patterns)).or_insert_with(|| object.title());
                }
            });
        }
    }
    for (reason, object) in unknown {
        report.refuse(Code::Setting, format!("{reason} ({object})"));
    }
}

/// Returns the parts of an object's spec, each with its section of the list.
fn sections(object: &Object) -> Vec<(&'static str, &Value)> {
    let spec = &object.settings;
    match object.kind.get() {
        Some("Cluster") => vec![("cluster", spec)],
        Some("OpenStackCluster") => vec![("infrastructure", spec)],
        Some("KubeadmControlPlane") => vec![("control-plane", spec), ("kubeadm", &spec["kubeadmConfigSpec"])],
        Some("KubeadmConfig") => vec![("kubeadm", spec)],
        Some("KubeadmConfigTemplate") => vec![("kubeadm", &spec["template"]["spec"])],
        Some("MachineDeployment") => vec![("machine", &spec["template"]["spec"])],
        Some("Machine") => vec![("machine", spec)],
        Some("OpenStackMachine") => vec![("server", spec)],
        Some("OpenStackMachineTemplate") => vec![("server", &spec["template"]["spec"])],
        _ => Vec::new(),
    }
}

/// Returns the words of one section of a list, without its comments.
pub(crate) fn words(list: &'static str, section: &str) -> Vec<&'static str> {
    let header = format!("[{section}]");
    let lines =
        list.lines().skip_while(|line| *line != header).skip(1).take_while(|line| !line.starts_with('['));
    lines.filter_map(|line| line.split('#').next()).flat_map(str::split_whitespace).collect()
}

/// Calls `leaf` with the path and the text of each value. An empty mapping or list sets nothing.
pub(crate) fn visit(value: &Value, path: &str, leaf: &mut impl FnMut(&str, &str)) {
    match value {
        Value::Null => {}
        Value::Array(items) => {
            for item in items {
                visit(item, &format!("{path}[]"), leaf);
            }
        }
        Value::Object(fields) => {
            let dot = if path.is_empty() { "" } else { "." };
            for (name, field) in fields {
                visit(field, &format!("{path}{dot}{name}"), leaf);
            }
        }
        Value::String(text) => leaf(path, text),
        _ => leaf(path, &value.to_string()),
    }
}

/// Whether a text fits a pattern, in which one `*` stands for any text that leaves no directory.
pub(crate) fn fits(pattern: &str, text: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => {
            text.strip_prefix(start).is_some_and(|rest| rest.ends_with(end) && !rest.contains(".."))
        }
        None => pattern == text,
    }
}

fn matches(pattern: &str, path: &str, value: &str) -> bool {
    match pattern.split_once('=') {
        Some((paths, values)) => fits(paths, path) && fits(values, value),
        None => fits(pattern, path),
    }
}

/// Quotes a value only if the list restricts it. That of an unknown setting may be a secret.
fn describe(path: &str, value: &str, patterns: &[&str]) -> String {
    let setting = format!("{path}={value}");
    for (part, reason) in UNSUPPORTED {
        if path.contains(part) || setting == format!("format={part}") {
            return reason.to_owned();
        }
    }
    let mut restricted = patterns.iter().filter_map(|pattern| pattern.split_once('='));
    if restricted.any(|(paths, _)| matches(paths, path, value)) {
        return format!("{path} has the unknown value {value:.MAX_EXCERPT$}");
    }
    format!("the setting {path} is unknown")
}
