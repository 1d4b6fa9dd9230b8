//! Finds the templates that a newly reserved label name affects.

use anyhow::Result;
use model::{Visit, record, template::Template};
use raft::Handle;

use super::{AffectedTemplate, handler::read};

/// The most that are listed.
const LIMIT: usize = 1000;

/// Lists the labels that take effect when the upgrade is finalized, and the newer ones with an invalid value.
pub(super) async fn affected_templates(handle: &Handle) -> Result<Vec<AffectedTemplate>> {
    let reading = read(handle).await?;
    let cluster_version = model::meta::cluster_version(&*reading.view)?;
    let mut affected = Vec::new();
    raft::platform::blocking(|| {
        record::each::<Template>(&*reading.view, &mut |template| {
            affected.extend(labels_of(&template, cluster_version));
            if affected.len() < LIMIT { Visit::Continue } else { Visit::Stop }
        })
    })?;
    Ok(affected)
}

fn labels_of(template: &Template, cluster_version: u32) -> impl Iterator<Item = AffectedTemplate> {
    let newer = labels::ALL.iter().filter(|label| label.reserved_at() > 0);
    newer.filter_map(move |label| {
        let is_invalid = !label.kind.accepts(label.given(&template.spec.labels)?);
        (is_invalid || label.reserved_at() > cluster_version).then(|| AffectedTemplate {
            id: template.id.to_string(),
            name: template.spec.name.clone(),
            project: template.project_id.clone(),
            label: label.name.to_owned(),
            is_invalid,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_name_counts_until_the_upgrade_is_finalized_and_an_invalid_value_always() {
        let mut template = Template::default();
        let labels =
            [("config_drive", "force"), ("node_checks", "false"), ("dual_stack", "true"), ("own", "x")];
        template.spec.labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let at = |version| {
            Vec::from_iter(labels_of(&template, version).map(|found| (found.label, found.is_invalid)))
        };
        assert_eq!(at(22), [("config_drive".to_owned(), true), ("node_checks".to_owned(), false)]);
        assert_eq!(at(23), [("config_drive".to_owned(), true)]);
    }

    #[test]
    fn the_release_notes_and_the_client_know_every_reserved_name() {
        let notes = include_str!("../../../../docs/reference/release-notes.md");
        for label in labels::ALL.iter().filter(|label| label.reserved_at() > 0) {
            assert!(
                notes.contains(&format!("`{}`", label.name)),
                "{} is not in the release notes",
                label.name
            );
        }
        let listed = include_str!("../../../../client/src/commands/known-labels.txt").lines();
        assert_eq!(std::collections::BTreeSet::from_iter(listed), labels::known().collect());
    }
}
