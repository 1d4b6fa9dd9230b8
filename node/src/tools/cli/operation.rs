//! `jeroboam operation`

use api::orphans::Outside;
use clap::Subcommand;
use jeroboam_client::{
    output::Output,
    table::{coloured, table, text},
};
use serde_json::json;

use super::Common;
use crate::{
    Error,
    server::control::{Empty, OperationRow, Orphans, Request, StepRow, Successor},
};

#[derive(Debug, Subcommand)]
pub(super) enum Operation {
    /// List the open operations of all clusters, or all retained operations of one cluster
    #[command(visible_alias = "ls")]
    List {
        /// The cluster's name or ID [default: all clusters]
        #[arg(value_name = "CLUSTER")]
        bay: Option<String>,
        /// List only stuck operations: no owner, no response, repeated failures, or past the deadline
        #[arg(long)]
        stuck: bool,
        /// The maximum number of operations
        #[arg(long, default_value_t = 100, value_name = "NUMBER")]
        limit: u32,
    },
    /// Show an operation with its steps and failed attempts
    Show {
        /// The operation's ID
        operation: String,
    },
    /// Retry an operation that failed, was cancelled, or has an unknown outcome
    Retry {
        /// The operation's ID
        operation: String,
    },
    /// Cancel an operation; a deletion cannot be cancelled
    Cancel {
        /// The operation's ID
        operation: String,
    },
    /// Replace an open operation: a resize with another resize, or any operation with a deletion
    Supersede {
        /// The operation's ID
        operation: String,
        /// Resize the node group to this count instead
        #[arg(long, value_name = "NUMBER", required_unless_present = "delete")]
        node_count: Option<u32>,
        /// Delete the cluster instead
        #[arg(long, conflicts_with = "node_count")]
        delete: bool,
    },
    /// Pause an upgrade or a resize after the current batch of nodes
    Pause {
        /// The operation's ID
        operation: String,
    },
    /// Resume a paused operation
    Resume {
        /// The operation's ID
        operation: String,
    },
    /// Delete a cluster within two minutes, leaving behind and listing the resources that cannot be removed
    ForceDelete {
        /// The cluster's name or ID
        #[arg(value_name = "CLUSTER")]
        bay: String,
    },
    /// Set a stuck cluster's status after a manual repair; the user and the reason are recorded in its events
    ResetStatus {
        /// The cluster's name or ID
        #[arg(value_name = "CLUSTER")]
        bay: String,
        /// The new status, such as UPDATE_COMPLETE
        status: String,
        /// The reason to record
        #[arg(long)]
        reason: String,
    },
    /// List orphaned resources: leftovers of forced deletions, resources of unknown clusters, and those that
    /// a restored backup lacks
    Orphans {
        /// The maximum number of forced deletions
        #[arg(long, default_value_t = 100, value_name = "NUMBER")]
        limit: u32,
    },
}

impl Operation {
    pub(super) fn run(&self, common: &Common, output: Output) -> Result<(), Error> {
        match self {
            Self::List { bay, stuck, limit } => {
                let request = Request::Operations { cluster: bay.clone(), stuck: *stuck, limit: *limit };
                let rows: Vec<OperationRow> = common.call(&request)?;
                Ok(output.print(&rows, &list(&rows, *limit))?)
            }
            Self::Show { operation } => {
                let row: OperationRow = common.call(&Request::Operation { id: operation.clone() })?;
                Ok(output.print(&row, &show(&row))?)
            }
            Self::Retry { operation } => {
                let row: OperationRow = common.call(&Request::Retry { id: operation.clone() })?;
                Ok(output.print(
                    &row,
                    &format!("retrying as operation {}; see: jeroboam operation show {}\n", row.id, row.id),
                )?)
            }
            Self::Cancel { operation } => {
                let row: OperationRow = common.call(&Request::Cancel { id: operation.clone() })?;
                Ok(output.print(&row, &format!("{} of cluster {} is cancelled\n", row.kind, bay(&row)))?)
            }
            Self::Supersede { operation, node_count, delete: _ } => {
                let by = node_count.map_or(Successor::Delete, Successor::Resize);
                let row: OperationRow = common.call(&Request::Supersede { id: operation.clone(), by })?;
                Ok(output.print(
                    &row,
                    &format!("superseded by a {}; see: jeroboam operation show {}\n", row.kind, row.id),
                )?)
            }
            Self::Pause { operation } => {
                let row: OperationRow =
                    common.call(&Request::Pause { id: operation.clone(), paused: true })?;
                Ok(output.print(
                    &row,
                    &format!("{} of cluster {} is paused: {}\n", row.kind, bay(&row), rollout_progress(&row)),
                )?)
            }
            Self::Resume { operation } => {
                let row: OperationRow =
                    common.call(&Request::Pause { id: operation.clone(), paused: false })?;
                Ok(output.print(
                    &row,
                    &format!(
                        "{} of cluster {} is resumed: {}\n",
                        row.kind,
                        bay(&row),
                        rollout_progress(&row)
                    ),
                )?)
            }
            Self::ForceDelete { bay: name } => {
                let row: OperationRow = common.call(&Request::ForceDelete { cluster: name.clone() })?;
                let within = format_duration(row.left_ms);
                Ok(output.print(
                    &row,
                    &format!(
                        "cluster {name} will be deleted within {within}; for leftovers see: jeroboam \
                         operation show {}\n",
                        row.id
                    ),
                )?)
            }
            Self::ResetStatus { bay, status, reason } => {
                let request = Request::ResetStatus {
                    cluster: bay.clone(),
                    status: status.clone(),
                    reason: reason.clone(),
                };
                let Empty {} = common.call(&request)?;
                let status = status.to_uppercase();
                Ok(output.print(
                    &json!({"cluster": bay, "status": status}),
                    &format!("cluster {bay} is now {status}\n"),
                )?)
            }
            Self::Orphans { limit } => {
                let found: Orphans = common.call(&Request::Orphans { limit: *limit })?;
                Ok(output.print(&found, &orphans(&found))?)
            }
        }
    }
}

/// Returns the cluster's name, or its ID if it has been deleted.
fn bay(row: &OperationRow) -> &str {
    if row.name.is_empty() { &row.cluster } else { &row.name }
}

/// Formats a duration with at most two units.
fn format_duration(ms: u64) -> String {
    match ms / 1000 {
        0 => format!("{ms} ms"),
        seconds @ 1..=119 => format!("{seconds} s"),
        seconds @ 120..=7199 => format!("{} min", seconds / 60),
        seconds @ 7200..=172_799 => format!("{} h {} min", seconds / 3600, seconds / 60 % 60),
        seconds => format!("{} days", seconds / 86_400),
    }
}

/// Describes the progress of a rollout.
fn rollout_progress(row: &OperationRow) -> String {
    let Some(roll) = &row.roll else { return "no nodes to work on".to_owned() };
    let now = match (roll.batch.as_slice(), roll.paused) {
        ([], true) => "paused".to_owned(),
        ([], false) => "none in progress".to_owned(),
        (batch, paused) => {
            format!("{} in progress{}", batch.join(", "), if paused { ", then paused" } else { "" })
        }
    };
    let most = if roll.max_batch_size == 0 {
        "all at once".to_owned()
    } else {
        format!("{} at a time", roll.max_batch_size)
    };
    format!("{} nodes done, {} waiting, {most}; {now}", roll.done, roll.waiting)
}

/// Returns the operation's state, and `false` if it needs attention.
fn state(row: &OperationRow) -> (String, bool) {
    match &row.stuck {
        Some(stuck) => (format!("{}: {stuck}", row.state), false),
        None => (row.state.clone(), !matches!(row.state.as_str(), "FAILED" | "UNKNOWN")),
    }
}

fn list(rows: &[OperationRow], limit: u32) -> String {
    if rows.is_empty() {
        return "no operations\n".to_owned();
    }
    let mut table =
        table(&["OPERATION", "CLUSTER", "KIND", "STATE", "AGE", "TIME", "ATTEMPTS", "STEP", "REASON"]);
    for row in rows {
        let (state, good) = state(row);
        let time = row.took_ms.map_or_else(
            || format!("{} to go", format_duration(row.left_ms)),
            |took| format!("took {}", format_duration(took)),
        );
        let step =
            row.steps.last().map_or_else(|| "-".to_owned(), |step| format!("{} {}", step.name, step.outcome));
        table.add_row(vec![
            row.id.clone().into(),
            bay(row).into(),
            row.kind.clone().into(),
            coloured(&state, good),
            format_duration(row.age_ms).into(),
            time.into(),
            row.attempts.to_string().into(),
            step.into(),
            row.reason.clone().unwrap_or_default().into(),
        ]);
    }
    let more = if rows.len() >= limit as usize { "… there may be more (--limit)\n" } else { "" };
    text(&table) + more
}

fn show(row: &OperationRow) -> String {
    let (state, _) = state(row);
    let mut lines = vec![
        format!("operation {}: {} {state}", row.id, row.kind),
        format!("cluster {} ({}), project {}", bay(row), row.cluster, row.project),
    ];
    if let Some(container) = &row.container {
        lines.push(format!("container {container}"));
    }
    lines.push(format!("requested {} ago by {} ({})", format_duration(row.age_ms), row.user, row.request));
    if let Some(old) = &row.retry_of {
        lines.push(format!("retry of operation {old}"));
    }
    lines.push(match row.took_ms {
        Some(took) => format!("took {}, {} attempts", format_duration(took), row.attempts),
        None => format!("{} to its deadline, {} attempts so far", format_duration(row.left_ms), row.attempts),
    });
    if row.roll.is_some() {
        lines.push(rollout_progress(row));
    }
    if let Some(next) = row.retry_in_ms {
        lines.push(format!("next attempt in {}", format_duration(next)));
    }
    if let Some(reason) = &row.reason {
        let failure = row.failure.as_ref().map_or_else(String::new, |failure| format!(" ({failure})"));
        lines.push(format!("reason: {reason}{failure}"));
    }
    let mut output = lines.join("\n") + "\n";
    if !row.steps.is_empty() {
        output += &format!("\n{}", steps(&row.steps));
    }
    if !row.left.is_empty() {
        output += &format!("\nleftover resources:\n{}", left(std::slice::from_ref(row)));
    }
    output
}

fn steps(steps: &[StepRow]) -> String {
    let mut table = table(&["STEP", "OUTCOME", "ATTEMPT", "AGO", "EPOCH", "TARGET", "REASON"]);
    for step in steps {
        for trouble in &step.troubles {
            table.add_row(vec![
                step.name.clone().into(),
                coloured(&trouble.failure, false),
                trouble.attempt.to_string().into(),
                format_duration(trouble.age_ms).into(),
                "".into(),
                "".into(),
                trouble.reason.clone().into(),
            ]);
        }
        table.add_row(vec![
            step.name.clone().into(),
            coloured(&step.outcome, matches!(step.outcome.as_str(), "done" | "begun")),
            step.attempts.to_string().into(),
            format_duration(step.age_ms).into(),
            step.epoch.to_string().into(),
            step.external_id
                .as_ref()
                .map_or_else(|| step.target.clone(), |id| format!("{} ({id})", step.target))
                .into(),
            "".into(),
        ]);
    }
    text(&table)
}

fn orphans(found: &Orphans) -> String {
    let mut output = if found.left.is_empty() {
        "no leftovers from forced deletions\n".to_owned()
    } else {
        left(&found.left)
    };
    let Outside { strays, unseen } = &found.outside;
    if strays.is_empty() {
        output += "no resources are tagged with an unknown cluster\n";
    } else {
        output += "\nresources tagged with an unknown cluster (they may belong to another installation), or \
                   missing from a restored backup:\n";
        let mut table = table(&["CLUSTER", "DRIVER", "TYPE", "NAME", "ID", "SEEN BY"]);
        for row in strays {
            let bay = row.cluster.to_string();
            let member = format!("member {}", row.member);
            table.add_row(vec![
                bay,
                row.driver.clone(),
                row.what.clone(),
                row.name.clone(),
                row.id.clone(),
                member,
            ]);
        }
        output += &text(&table);
    }
    for reason in unseen {
        output += &format!("could not check: {reason}\n");
    }
    output
}

fn left(rows: &[OperationRow]) -> String {
    let mut table = table(&["CLUSTER", "PROJECT", "DELETED", "TYPE", "NAME", "ID"]);
    for row in rows {
        for left in &row.left {
            table.add_row(vec![
                row.cluster.clone(),
                row.project.clone(),
                format!(
                    "{} ago",
                    format_duration(row.age_ms.saturating_sub(row.took_ms.unwrap_or_default()))
                ),
                left.what.clone(),
                left.name.clone(),
                left.id.clone(),
            ]);
        }
    }
    text(&table)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::control::{FailedAttemptRow, LeftoverRow, RolloutRow};

    fn row() -> OperationRow {
        OperationRow {
            id: "op".into(),
            kind: "cluster.create".into(),
            state: "OPEN".into(),
            cluster: "c1".into(),
            name: "web".into(),
            age_ms: 90_500,
            left_ms: 3_500_000,
            attempts: 3,
            retry_in_ms: Some(4000),
            reason: Some("connection refused".into()),
            failure: Some("broken".into()),
            steps: vec![StepRow {
                name: "provision.create".into(),
                target: "jeroboam-c1".into(),
                outcome: "failed".into(),
                attempts: 3,
                troubles: vec![FailedAttemptRow {
                    attempt: 3,
                    age_ms: 1000,
                    failure: "broken".into(),
                    reason: "connection refused".into(),
                }],
                ..StepRow::default()
            }],
            ..OperationRow::default()
        }
    }

    #[test]
    fn list_shows_duration_kind_and_reason() {
        let output = list(&[row()], 100);
        for words in ["web", "90 s", "58 min to go", "provision.create failed", "connection refused"] {
            assert!(output.contains(words), "{words}: {output}");
        }
        assert!(output.lines().all(|line| line == line.trim_end()) && !output.contains("more"), "{output}");
        assert!(list(&[row()], 1).contains("there may be more"));
        assert_eq!(list(&[], 1), "no operations\n");
        let stuck = OperationRow { stuck: Some("no owner".into()), ..row() };
        assert!(list(&[stuck], 9).contains("OPEN: no owner"));
    }

    #[test]
    fn operation_is_shown_with_all_failed_attempts() {
        let output = show(&row());
        for words in [
            "58 min to its deadline, 3 attempts so far",
            "next attempt in 4 s",
            "reason: connection refused (broken)",
            "jeroboam-c1",
        ] {
            assert!(output.contains(words), "{words}: {output}");
        }
        let roll =
            RolloutRow { max_batch_size: 2, done: 3, batch: vec!["node-4".into()], waiting: 1, paused: true };
        let rolling = show(&OperationRow { roll: Some(roll), ..row() });
        assert!(
            rolling.contains("3 nodes done, 1 waiting, 2 at a time; node-4 in progress, then paused"),
            "{rolling}"
        );
        let left = vec![LeftoverRow { what: "network".into(), name: "jeroboam-c1".into(), id: "n1".into() }];
        let ended = OperationRow { state: "SUCCEEDED".into(), took_ms: Some(500), left, ..row() };
        assert!(
            show(&ended).contains("leftover resources:") && show(&ended).contains("n1"),
            "{}",
            show(&ended)
        );
        let stray =
            api::orphans::Row { what: "container".into(), id: "e9".into(), member: 2, ..Default::default() };
        let outside = Outside { strays: vec![stray], unseen: vec!["member 3: no answer".into()] };
        let output = orphans(&Orphans { left: vec![ended], outside });
        for words in ["network", "container", "e9", "member 2", "could not check: member 3: no answer"] {
            assert!(output.contains(words), "{words}: {output}");
        }
        assert_eq!(orphans(&Orphans::default()).lines().count(), 2);
    }
}
