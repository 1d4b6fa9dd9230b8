//! The output of `jeroboam setup`. Field names are part of the `--json` format.

use std::path::Path;

use serde::Serialize;

use crate::tools::import::printable;

/// Where the package installs it.
const PLAYBOOK: &str = "/usr/share/jeroboam/ansible/site.yml";

/// A plan, or the result of a run.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    plan: bool,
    /// A sentence about the cloud.
    cloud: String,
    pub(crate) actions: Vec<String>,
    /// Set while the members do not respond.
    pub(crate) waiting: Option<Waiting>,
    pub(super) notes: Vec<String>,
    /// The planned actions that have failed, and without which the run could go on.
    pub(super) warnings: Vec<String>,
}

/// The part of the setup that needs the members.
#[derive(Debug, Serialize)]
pub(crate) struct Waiting {
    pub(super) reason: String,
    pub(super) actions: Vec<String>,
    /// Their own port, if the Ansible role has installed them.
    #[serde(skip)]
    pub(super) installed_at: Option<u16>,
}

/// Returns a word of a shell command.
pub(super) fn quoted(text: &str) -> String {
    let is_plain = text.chars().all(|char| char.is_ascii_alphanumeric() || "=/._-".contains(char));
    if is_plain { text.to_owned() } else { shlex::try_quote(text).unwrap_or_default().into_owned() }
}

fn list(heading: &str, items: &[String]) -> String {
    let lines: String = items.iter().map(|item| format!("  - {}\n", printable(item))).collect();
    if items.is_empty() { lines } else { format!("{heading}:\n{lines}") }
}

impl Report {
    pub(super) const fn new(plan: bool, cloud: String) -> Self {
        Self { plan, cloud, actions: Vec::new(), waiting: None, notes: Vec::new(), warnings: Vec::new() }
    }

    pub(crate) fn plan_text(&self) -> String {
        let later = self
            .waiting
            .as_ref()
            .map(|waiting| list("Once the members run", &waiting.actions))
            .unwrap_or_default();
        format!(
            "{}\n{}{later}{}",
            printable(&self.cloud),
            list("Plan", &self.actions),
            list("Notes", &self.notes)
        )
    }

    pub(crate) fn result_text(&self, directory: &Path) -> String {
        let directory = quoted(&directory.to_string_lossy());
        let count = self.actions.len();
        // A run that has changed something has shown its notes with the plan.
        let done = if count == 0 {
            list("Notes", &self.notes) + "Nothing was changed."
        } else if self.warnings.is_empty() {
            format!("Done: {count} of {count}.")
        } else {
            // A failure adds notes that the plan lacked.
            let planned = count + self.warnings.len();
            let remarks = list("Warnings", &self.warnings) + &list("Notes", &self.notes);
            format!("{remarks}Done: {count} of {planned}.")
        };
        match &self.waiting {
            Some(Waiting { reason, installed_at: Some(port), .. }) => format!(
                "{done} The members do not respond at their URL: {}\nCheck that they run, and that a DNS \
                 name or a load balancer leads from that URL to their port {port}. Then run `jeroboam setup \
                 --dir {directory}` again.\n",
                printable(reason)
            ),
            Some(Waiting { reason, .. }) => format!(
                "{done} No member of this directory responds yet: {}\nInstall them, and then run `jeroboam \
                 setup --dir {directory}` again:\n\n    ansible-playbook -i {directory}/inventory.yml \
                 {PLAYBOOK} -e jeroboam_package=FILE\n",
                printable(reason)
            ),
            None => format!(
                "{done} To try a whole cluster, run `jeroboam doctor --trial --trial-project PROJECT` on a \
                 member's host.\n"
            ),
        }
    }
}
