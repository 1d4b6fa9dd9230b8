//! The labels that a user has written, as opposed to those that a cluster or a node group has inherited.
//!
//! Terraform destroys a resource whose labels do not read as they were written. So an upgrade changes none of
//! these, and adds none to a cluster that does not inherit. The one exception is hidden: the nodes always
//! follow the `kube_tag` of the new template, while a written one is still shown.

use std::{borrow::Cow, collections::BTreeMap};

use prost::Message;

use crate::{
    cluster::{ClusterSpec, skew::KUBE_TAG},
    template::TemplateSpec,
};

type Labels = BTreeMap<String, String>;

/// The origin of an object's labels.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct OwnLabels {
    /// As they were written.
    #[prost(btree_map = "string, string", tag = "1")]
    pub written: BTreeMap<String, String>,
    /// Whether the object also has those of its template or its cluster.
    #[prost(bool, tag = "2")]
    pub inherits: bool,
}

impl OwnLabels {
    /// Describes the labels of a create request.
    pub fn new(written: Labels, merge_labels: bool) -> Self {
        Self { inherits: merge_labels || written.is_empty(), written }
    }

    /// Infers the origin in a cluster from before it was recorded.
    pub fn infer(spec: &ClusterSpec, template: &TemplateSpec) -> Self {
        let has_all = template.labels.keys().all(|key| spec.labels.contains_key(key));
        let inherits =
            spec.merge_labels || spec.labels.is_empty() || (has_all && !template.labels.is_empty());
        let mut written = spec.labels.clone();
        if inherits {
            written.retain(|key, value| template.labels.get(key) != Some(value));
        }
        Self { written, inherits }
    }

    /// Returns the labels in effect for an object that is created under `parent`.
    pub fn over(&self, parent: &Labels) -> Labels {
        let mut labels = if self.inherits { parent.clone() } else { Labels::new() };
        labels.extend(self.written.clone());
        labels
    }
}

/// Returns the labels that users see, from those in effect.
pub fn shown<'a>(labels: &'a Labels, own: Option<&'a OwnLabels>) -> Cow<'a, Labels> {
    let Some(own) = own else { return Cow::Borrowed(labels) };
    let written = own.written.get(KUBE_TAG);
    if written == labels.get(KUBE_TAG) || (written.is_none() && own.inherits) {
        return Cow::Borrowed(labels);
    }
    let mut shown = labels.clone();
    shown.remove(KUBE_TAG);
    shown.extend(written.map(|tag| (KUBE_TAG.to_owned(), tag.clone())));
    Cow::Owned(shown)
}

/// Applies a user's edit of the [`shown`] labels.
pub fn edit(labels: &mut Labels, own: &mut Option<Box<OwnLabels>>, edited: &Labels) {
    let before = shown(labels, own.as_deref()).into_owned();
    for key in before.keys().filter(|key| !edited.contains_key(*key)) {
        let written = own.as_mut().and_then(|own| own.written.remove(key));
        // A `kube_tag` that an upgrade has superseded leaves the present one in effect.
        if written.is_none() || written.as_ref() == labels.get(key) {
            labels.remove(key);
        }
    }
    for (key, value) in edited.iter().filter(|(key, value)| before.get(*key) != Some(value)) {
        labels.insert(key.clone(), value.clone());
        if let Some(own) = own {
            own.written.insert(key.clone(), value.clone());
        }
    }
}

/// Gives `labels` the version of Kubernetes of a template. A replaced node would refuse to boot with the
/// earlier one.
pub fn follow_version(labels: &mut Labels, new: &TemplateSpec) {
    labels.remove(KUBE_TAG);
    labels.extend(new.labels.get(KUBE_TAG).map(|tag| (KUBE_TAG.to_owned(), tag.clone())));
}

/// Replaces the labels that a cluster has inherited from the old template with the new template's.
pub fn follow_template(labels: &mut Labels, own: Option<&OwnLabels>, old: &TemplateSpec, new: &TemplateSpec) {
    if own.is_some_and(|own| !own.inherits) {
        return;
    }
    let before = labels.clone();
    let is_own = |key: &String| match (own, before.get(key)) {
        (Some(own), _) if own.written.contains_key(key) => true,
        (_, Some(value)) => old.labels.get(key) != Some(value),
        // The user has removed it.
        (Some(_), None) => old.labels.contains_key(key),
        (None, None) => false,
    };
    labels.retain(|key, _| is_own(key));
    labels.extend(new.labels.clone().into_iter().filter(|(key, _)| !is_own(key)));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::upgrade::relabel;

    fn labels(text: &str) -> Labels {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    fn template(text: &str) -> TemplateSpec {
        TemplateSpec { labels: labels(text), ..TemplateSpec::default() }
    }

    #[test]
    fn an_upgrade_changes_only_inherited_labels() {
        let old = template("a=1 b=1 kube_tag=1");
        let new = template("a=2 c=2 kube_tag=2");
        for (written, merges, expected) in [
            ("", false, "a=2 c=2 kube_tag=2"),
            ("x=0", false, "x=0"),
            ("a=1 b=1 kube_tag=1", false, "a=1 b=1 kube_tag=1"),
            ("a=1 x=0", true, "a=1 c=2 x=0 kube_tag=2"),
            ("b=1 kube_tag=0", true, "a=2 b=1 c=2 kube_tag=0"),
        ] {
            let own = OwnLabels::new(labels(written), merges);
            let mut spec = ClusterSpec { labels: own.over(&old.labels), ..ClusterSpec::default() };
            spec.own_labels = Some(Box::new(own));
            relabel(&mut spec, &old, &new, true);
            assert_eq!(*spec.shown_labels(), labels(expected), "{written}");
            assert_eq!(spec.labels[KUBE_TAG], "2");
        }
    }

    #[test]
    fn an_edit_of_the_shown_labels_does_not_revive_a_superseded_version() {
        let mut own = Some(Box::new(OwnLabels::new(labels("kube_tag=1"), false)));
        let mut in_effect = labels("kube_tag=2");
        for edited in ["kube_tag=1 x=0", "x=0"] {
            edit(&mut in_effect, &mut own, &labels(edited));
            assert_eq!(in_effect, labels("kube_tag=2 x=0"));
            assert_eq!(*shown(&in_effect, own.as_deref()), labels(edited));
        }
    }

    #[test]
    fn an_older_cluster_inherits_if_it_has_all_of_its_templates_labels() {
        for (of_cluster, of_template, inherits) in
            [("a=1 x=0", "a=1", true), ("x=0", "a=1", false), ("x=0", "", false), ("", "", true)]
        {
            let spec = ClusterSpec { labels: labels(of_cluster), ..ClusterSpec::default() };
            assert_eq!(OwnLabels::infer(&spec, &template(of_template)).inherits, inherits, "{of_cluster}");
        }
    }
}
