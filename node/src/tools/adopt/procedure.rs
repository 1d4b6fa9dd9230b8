//! Runs one step of the adoption on several clusters, and reports on each. A failure concerns only its
//! cluster.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context as _, Result, bail};
use futures::{StreamExt as _, stream};
use jeroboam_client::note;
use serde::Serialize;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::{
    CONCURRENT_CLUSTERS,
    backend::Backend,
    backup::Backup,
    magnum_host::{Listed, MagnumHost},
    members::Members,
};
use crate::tools::import::printable;

const POLL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Hold,
    Manage,
    GoBack,
    Commit,
}

/// The services and the options of a step.
#[derive(Debug)]
pub(crate) struct Procedure {
    pub(crate) step: Step,
    pub(crate) magnum: MagnumHost,
    pub(crate) members: Members,
    pub(crate) backend: Backend,
    /// Set for a commit, unless the operator has a backup already.
    pub(crate) backup: Option<Backup>,
    /// Whether the actions are only listed.
    pub(crate) is_plan: bool,
    /// The time for which the old controllers must stay quiet after their pause.
    pub(crate) settle: Duration,
    /// The limit of each wait.
    pub(crate) timeout: Duration,
}

#[derive(Debug, Serialize)]
pub(crate) struct Report {
    plan: bool,
    clusters: Vec<Outcome>,
}

#[derive(Debug, Default, Serialize)]
struct Outcome {
    uuid: String,
    name: String,
    /// Those that were begun, or that are planned.
    actions: Vec<String>,
    notes: Vec<String>,
    error: Option<String>,
}

/// The work on one cluster.
pub(super) struct Run<'a> {
    pub(super) procedure: &'a Procedure,
    pub(super) id: Uuid,
    pub(super) uuid: &'a str,
    outcome: std::sync::Mutex<Outcome>,
}

impl Run<'_> {
    fn edit(&self, edit: impl FnOnce(&mut Outcome)) {
        edit(&mut self.outcome.lock().unwrap_or_else(std::sync::PoisonError::into_inner));
    }

    pub(super) fn name(&self, name: &str) {
        self.edit(|outcome| name.clone_into(&mut outcome.name));
    }

    pub(super) fn note(&self, note: String) {
        self.edit(|outcome| {
            if !outcome.notes.contains(&note) {
                outcome.notes.push(note);
            }
        });
    }

    /// Every change goes through this, so a plan makes none.
    pub(super) async fn act<T, E: Into<anyhow::Error>>(
        &self,
        action: &str,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<()> {
        self.edit(|outcome| outcome.actions.push(action.to_owned()));
        if self.procedure.is_plan {
            return Ok(());
        }
        note!("cluster {}: {}", self.uuid, printable(action));
        work.await.map_err(Into::into).with_context(|| format!("failed to {action}"))?;
        Ok(())
    }

    /// Polls until `pending` returns no reason to wait. A failed poll is repeated too.
    pub(super) async fn wait(&self, pending: impl AsyncFn() -> Result<Option<String>>) -> Result<()> {
        let deadline = Instant::now() + self.procedure.timeout;
        loop {
            let reason = match pending().await {
                Ok(None) => return Ok(()),
                Ok(Some(reason)) => reason,
                Err(error) => format!("{error:#}"),
            };
            if Instant::now() >= deadline {
                bail!("after {} s, {reason}", self.procedure.timeout.as_secs());
            }
            sleep(POLL).await;
        }
    }
}

impl Procedure {
    /// Works on the clusters with these UUIDs or names, or else on all that Magnum has or had.
    pub(crate) async fn run(&self, wanted: &[String]) -> Result<Report> {
        self.members.check().await?;
        if let Some(management) = &self.backend.management {
            management.check().await?;
        }
        let selected = self.select(wanted).await?;
        let runs = stream::iter(selected).map(|id| Box::pin(self.run_one(id, wanted.is_empty())));
        let clusters = runs.buffered(CONCURRENT_CLUSTERS).collect().await;
        Ok(Report { plan: self.is_plan, clusters })
    }

    /// A UUID need not be Magnum's any more, because a step may have been interrupted at its end.
    async fn select(&self, wanted: &[String]) -> Result<BTreeSet<Uuid>> {
        let mut selected = BTreeSet::from_iter(wanted.iter().filter_map(|ident| Uuid::try_parse(ident).ok()));
        let names = Vec::from_iter(wanted.iter().filter(|ident| Uuid::try_parse(ident).is_err()));
        if names.is_empty() && !wanted.is_empty() {
            return Ok(selected);
        }
        let listed = self.magnum.list().await?;
        let id_of = |cluster: &Listed| Uuid::try_parse(&cluster.uuid).ok();
        if wanted.is_empty() {
            return Ok(listed.iter().filter_map(id_of).collect());
        }
        for name in names {
            let named = listed.iter().filter(|cluster| cluster.name.as_ref() == Some(name));
            let ids = BTreeSet::from_iter(named.filter_map(id_of));
            match ids.len() {
                0 => bail!("Magnum has no cluster with the name {name:?}; a committed one needs its UUID"),
                1 => selected.extend(ids),
                count => bail!("{count} clusters have the name {name:?}; give a UUID"),
            }
        }
        Ok(selected)
    }

    async fn run_one(&self, id: Uuid, is_among_all: bool) -> Outcome {
        let uuid = id.to_string();
        let run = Run { procedure: self, id, uuid: &uuid, outcome: Default::default() };
        let error = run.perform(is_among_all).await.err().map(|error| format!("{error:#}"));
        Outcome { error, uuid: uuid.clone(), ..run.outcome.into_inner().unwrap_or_default() }
    }
}

impl Report {
    pub(crate) fn failures(&self) -> usize {
        self.clusters.iter().filter(|outcome| outcome.error.is_some()).count()
    }

    pub(crate) fn text(&self) -> String {
        let changed = self
            .clusters
            .iter()
            .filter(|outcome| outcome.error.is_none() && !outcome.actions.is_empty())
            .count();
        let done = if self.plan { "planned" } else { "done" };
        let unchanged = self.clusters.len() - changed - self.failures();
        let mut lines = Vec::new();
        for Outcome { uuid, name, actions, notes, error } in &self.clusters {
            let result = if error.is_some() {
                "failed"
            } else if actions.is_empty() {
                "unchanged"
            } else {
                done
            };
            lines.push(if name.is_empty() {
                format!("cluster {uuid}: {result}")
            } else {
                format!("cluster {uuid} ({name}): {result}")
            });
            if self.plan {
                lines.extend(actions.iter().map(|action| format!("  - {action}")));
            }
            lines.extend(notes.iter().map(|note| format!("  note: {note}")));
            lines.extend(error.iter().map(|error| format!("  error: {error}")));
        }
        let ending = if self.plan { " Nothing was changed." } else { "" };
        lines.push(format!(
            "Clusters: {changed} {done}, {unchanged} unchanged, {} failed.{ending}",
            self.failures()
        ));
        lines.iter().map(|line| printable(line) + "\n").collect()
    }
}
