//! The result of an import, as JSON and as text.

use serde::{Deserialize, Serialize};

use super::printable;

/// What happened to each of Magnum's objects.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Report {
    pub(super) dry_run: bool,
    pub(super) templates: Vec<Template>,
    pub(super) quotas: Vec<Quota>,
    /// The clusters that stay with Magnum.
    pub(super) clusters: Vec<Cluster>,
    /// The names given with `--map-driver` that no template uses.
    pub(super) unused_driver_mappings: Vec<String>,
    /// Why the import stopped early. The lists are then incomplete.
    pub(crate) error: Option<String>,
}

#[derive(Debug, Serialize)]
pub(super) struct Template {
    pub(super) uuid: String,
    pub(super) name: String,
    pub(super) project_id: String,
    /// How the copy differs from Magnum's, apart from its driver.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) edits: Vec<String>,
    #[serde(flatten)]
    pub(super) outcome: Outcome,
}

#[derive(Debug, Serialize)]
pub(super) struct Quota {
    pub(super) project_id: String,
    pub(super) resource: String,
    pub(super) hard_limit: Option<i64>,
    #[serde(flatten)]
    pub(super) outcome: Outcome,
}

#[derive(Debug, Serialize)]
pub(super) struct Cluster {
    pub(super) uuid: String,
    pub(super) name: String,
    pub(super) project_id: String,
    pub(super) status: String,
    pub(super) cluster_template_id: String,
    pub(super) reason: String,
}

/// The member's answer for one object.
#[derive(Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(tag = "result", rename_all = "snake_case")]
pub(super) enum Outcome {
    Created,
    Unchanged,
    Different { fields: Vec<String> },
    Refused { reason: String },
}

impl Report {
    fn outcomes(&self) -> impl Iterator<Item = &Outcome> {
        self.templates
            .iter()
            .map(|template| &template.outcome)
            .chain(self.quotas.iter().map(|quota| &quota.outcome))
    }

    /// Whether every template and quota is the same on both sides, or would be without the dry run.
    pub(crate) fn is_complete(&self) -> bool {
        self.outcomes().all(|outcome| matches!(outcome, Outcome::Created | Outcome::Unchanged))
    }

    /// Formats a line for each object that is not unchanged, then the totals.
    pub(crate) fn text(&self) -> String {
        let created = if self.dry_run { "would be created" } else { "created" };
        let line = |what: String, outcome: &Outcome| match outcome {
            Outcome::Unchanged => None,
            Outcome::Created => Some(format!("{what}: {created}")),
            Outcome::Different { fields } => {
                Some(format!("{what}: not overwritten; it differs in {}", fields.join(", ")))
            }
            Outcome::Refused { reason } => Some(format!("{what}: refused: {reason}")),
        };
        let mut lines = Vec::new();
        for Template { uuid, name, project_id, edits, outcome } in &self.templates {
            let what = format!("template {uuid} ({name}) of project {project_id}");
            lines.extend(line(what.clone(), outcome));
            if *outcome != Outcome::Unchanged {
                lines.extend(edits.iter().map(|edit| format!("{what}: here {edit}")));
            }
        }
        for Quota { project_id, resource, outcome, .. } in &self.quotas {
            lines.extend(line(format!("quota {resource} of project {project_id}"), outcome));
        }
        for Cluster { uuid, name, project_id, status, reason, .. } in &self.clusters {
            lines.push(format!(
                "cluster {uuid} ({name}, {status}) of project {project_id} stays with Magnum: {reason}"
            ));
        }
        lines.extend(
            self.unused_driver_mappings
                .iter()
                .map(|name| format!("--map-driver: no template names the driver {name}")),
        );
        lines.push(format!(
            "Templates: {}.",
            totals(self.templates.iter().map(|template| &template.outcome), created)
        ));
        lines.push(format!("Quotas: {}.", totals(self.quotas.iter().map(|quota| &quota.outcome), created)));
        if self.error.is_none() {
            lines.push(format!("Clusters that stay with Magnum: {}.", self.clusters.len()));
        }
        if self.templates.iter().any(|template| matches!(template.outcome, Outcome::Refused { .. })) {
            lines.push(
                "Use --map-driver for an unknown driver, and --skip-lookups for a missing or ambiguous \
                 cloud resource."
                    .to_owned(),
            );
        }
        if self.dry_run {
            lines.push("Dry run: nothing was changed.".to_owned());
        }
        lines.iter().map(|line| printable(line) + "\n").collect()
    }
}

fn totals<'a>(outcomes: impl Iterator<Item = &'a Outcome>, created_word: &str) -> String {
    let mut created = 0_usize;
    let mut unchanged = 0_usize;
    let mut different = 0_usize;
    let mut refused = 0_usize;
    for outcome in outcomes {
        match outcome {
            Outcome::Created => created += 1,
            Outcome::Unchanged => unchanged += 1,
            Outcome::Different { .. } => different += 1,
            Outcome::Refused { .. } => refused += 1,
        }
    }
    format!("{created} {created_word}, {unchanged} unchanged, {different} different, {refused} refused")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_control_the_terminal() {
        let outcome = Outcome::Different { fields: vec!["labels".to_owned()] };
        let template = Template {
            uuid: "u".to_owned(),
            name: "a\u{1b}[2J\nb".to_owned(),
            project_id: "p".to_owned(),
            edits: Vec::new(),
            outcome,
        };
        let report = Report { templates: vec![template], ..Report::default() };
        let text = report.text();
        assert!(
            text.starts_with(
                "template u (a\\u{1b}[2J\\nb) of project p: not overwritten; it differs in labels\n"
            ),
            "{text}"
        );
        assert!(!report.is_complete());
    }
}
