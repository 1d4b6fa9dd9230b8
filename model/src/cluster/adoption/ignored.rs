//! The settings of an adopted cluster that had no effect with its old driver.
//!
//! Users still see them, because Terraform would replace a cluster whose labels differ. Each stays without
//! effect for as long as it has the value that it had at the adoption.

use std::collections::BTreeMap;

use prost::Message;

use crate::{cluster::ClusterSpec, nodegroup::NodeGroup, template::TemplateSpec};

const DOCKER_VOLUME_SIZE: &str = "docker_volume_size";

/// A label or a field, with its value.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct Setting {
    /// Its name in the API.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its value as text.
    #[prost(string, tag = "2")]
    pub value: String,
}

/// The ignored settings of one cluster. A name occurs several times if node groups have different values.
#[derive(Clone, PartialEq, Message)]
pub struct Ignored {
    /// Of the cluster and its node groups.
    #[prost(message, repeated, tag = "1")]
    pub labels: Vec<Setting>,
    /// Of the cluster, its node groups and its template.
    #[prost(message, repeated, tag = "2")]
    pub fields: Vec<Setting>,
}

fn has(settings: &[Setting], name: &str, value: &str) -> bool {
    settings.iter().any(|setting| setting.name == name && setting.value == value)
}

fn text_fields(template: &mut TemplateSpec) -> [(&'static str, &mut Option<String>); 4] {
    [
        ("http_proxy", &mut template.http_proxy),
        ("https_proxy", &mut template.https_proxy),
        ("insecure_registry", &mut template.insecure_registry),
        ("no_proxy", &mut template.no_proxy),
    ]
}

fn all_labels<'a>(
    spec: &'a ClusterSpec,
    groups: &'a [NodeGroup],
) -> impl Iterator<Item = (&'a String, &'a String)> {
    spec.labels.iter().chain(groups.iter().flat_map(|group| &group.labels))
}

impl Ignored {
    /// Collects the labels for which `is_ignored(name, value)` holds, and those of the `fields` that are set.
    pub fn collect(
        spec: &ClusterSpec,
        template: &TemplateSpec,
        groups: &[NodeGroup],
        is_ignored: impl Fn(&str, &str) -> bool,
        fields: &[&str],
    ) -> Self {
        let mut ignored = Self::default();
        for (name, value) in all_labels(spec, groups).filter(|(name, value)| is_ignored(name, value)) {
            ignored.labels.push(Setting { name: name.clone(), value: value.clone() });
        }
        for (name, value) in text_fields(&mut template.clone()) {
            ignored.fields.extend(value.take().map(|value| Setting { name: name.to_owned(), value }));
        }
        let sizes = groups.iter().map(|group| group.docker_volume_size).chain([spec.docker_volume_size]);
        for size in sizes.flatten() {
            ignored.fields.push(Setting { name: DOCKER_VOLUME_SIZE.to_owned(), value: size.to_string() });
        }
        ignored.fields.retain(|field| fields.contains(&field.name.as_str()));
        for settings in [&mut ignored.labels, &mut ignored.fields] {
            settings.sort();
            settings.dedup();
        }
        ignored
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.labels.is_empty() && self.fields.is_empty()
    }

    /// Whether a label with this value has no effect.
    pub fn has_label(&self, name: &str, value: &str) -> bool {
        has(&self.labels, name, value)
    }

    /// Removes the settings from a copy of a cluster's records.
    pub(super) fn remove_from(
        &self,
        spec: &mut ClusterSpec,
        template: &mut TemplateSpec,
        groups: &mut [NodeGroup],
    ) {
        let remove_labels = |labels: &mut BTreeMap<String, String>| {
            labels.retain(|name, value| !self.has_label(name, value));
        };
        let is_ignored_size = |size: &mut u32| has(&self.fields, DOCKER_VOLUME_SIZE, &size.to_string());
        remove_labels(&mut spec.labels);
        spec.docker_volume_size.take_if(is_ignored_size);
        for group in groups {
            remove_labels(&mut group.labels);
            // The size of a group that was created here is the tenant's wish.
            if group.is_default || group.former_serial.is_some() {
                group.docker_volume_size.take_if(is_ignored_size);
            }
        }
        for (name, value) in text_fields(template) {
            value.take_if(|value| has(&self.fields, name, value));
        }
    }

    /// Forgets the labels that the tenant has changed or removed, and returns them.
    pub(super) fn forget_changed(&mut self, spec: &ClusterSpec, groups: &[NodeGroup]) -> Vec<Setting> {
        let is_gone =
            |label: &mut Setting| all_labels(spec, groups).all(|pair| pair != (&label.name, &label.value));
        self.labels.extract_if(.., is_gone).collect()
    }
}
