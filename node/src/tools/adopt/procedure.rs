//! Runs one step of the adoption on several clusters, and reports on each. A failure concerns only its
//! cluster.

use std::{collections::BTreeSet, fmt::Display, time::Duration};

use futures::{StreamExt as _, stream};
use jeroboam_client::note;
use serde::Serialize;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::{CONCURRENT_CLUSTERS, backend::Backend, magnum_host::MagnumHost, members::Members};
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
        self.edit(|outcome| outcome.notes.extend(Some(note).filter(|note| !outcome.notes.contains(note))));
    }

    /// Every change goes through this, so a plan makes none.
    pub(super) async fn act<T, E: Display>(
        &self,
        action: &str,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<(), String> {
        self.edit(|outcome| outcome.actions.push(action.to_owned()));
        if self.procedure.is_plan {
            return Ok(());
        }
        note!("cluster {}: {}", self.uuid, printable(action));
        work.await.map(drop).map_err(|error| format!("failed to {action}: {error}"))
    }

    /// Polls until `pending` returns no reason to wait. A failed poll is repeated too.
    pub(super) async fn wait(
        &self,
        pending: impl AsyncFn() -> Result<Option<String>, String>,
    ) -> Result<(), String> {
        let deadline = Instant::now() + self.procedure.timeout;
        loop {
            let Some(reason) = pending().await.unwrap_or_else(Some) else { return Ok(()) };
            if Instant::now() >= deadline {
                return Err(format!("after {} s, {reason}", self.procedure.timeout.as_secs()));
            }
            sleep(POLL).await;
        }
    }
}

impl Procedure {
    /// Works on the clusters with these UUIDs or names, or else on all that Magnum has or had.
    pub(crate) async fn run(&self, wanted: &[String]) -> Result<Report, String> {
        self.members.check().await?;
        if let Some(management) = &self.backend.management {
            management.check().await?;
        }
        let clusters =
            stream::iter(self.select(wanted).await?).map(|id| Box::pin(self.run_one(id, wanted.is_empty())));
        Ok(Report { plan: self.is_plan, clusters: clusters.buffered(CONCURRENT_CLUSTERS).collect().await })
    }

    /// A UUID need not be Magnum's any more, because a step may have been interrupted at its end.
    async fn select(&self, wanted: &[String]) -> Result<BTreeSet<Uuid>, String> {
        let mut selected = BTreeSet::from_iter(wanted.iter().filter_map(|ident| Uuid::try_parse(ident).ok()));
        let names = Vec::from_iter(wanted.iter().filter(|ident| Uuid::try_parse(ident).is_err()));
        if names.is_empty() && !wanted.is_empty() {
            return Ok(selected);
        }
        let listed = self.magnum.list().await?;
        let ids = |name: Option<&String>| {
            let named = listed.iter().filter(|cluster| name.is_none() || cluster.name.as_ref() == name);
            BTreeSet::from_iter(named.filter_map(|cluster| Uuid::try_parse(&cluster.uuid).ok()))
        };
        for name in names {
            match ids(Some(name)) {
                named if named.len() == 1 => selected.extend(named),
                named if named.is_empty() => {
                    return Err(format!(
                        "Magnum has no cluster with the name {name:?}; a committed one needs its UUID"
                    ));
                }
                named => return Err(format!("{} clusters have the name {name:?}; give a UUID", named.len())),
            }
        }
        Ok(if wanted.is_empty() { ids(None) } else { selected })
    }

    async fn run_one(&self, id: Uuid, is_among_all: bool) -> Outcome {
        let uuid = id.to_string();
        let run = Run { procedure: self, id, uuid: &uuid, outcome: Default::default() };
        let error = run.perform(is_among_all).await.err();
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
            lines.extend(actions.iter().filter(|_| self.plan).map(|action| format!("  - {action}")));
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
