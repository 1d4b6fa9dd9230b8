//! `jeroboam upgrade`

use clap::Subcommand;
use jeroboam_client::{
    output::Output,
    table::{coloured, table, text},
};

use super::Common;
use crate::{
    Error,
    server::control::{AffectedTemplate, Finalized, Report, Request, UpgradeStatus},
    tools::import::printable,
};

#[derive(Debug, Subcommand)]
pub(super) enum Upgrade {
    /// Show the cluster version, each member's program, whether an upgrade can be finalized, and the
    /// templates with a newly reserved label
    Status,
    /// Raise the cluster version once all members run the new program; a rollback is impossible afterwards
    Finalize,
}

impl Upgrade {
    pub(super) fn run(&self, common: &Common, output: Output) -> Result<(), Error> {
        match *self {
            Self::Status => status(common, output),
            Self::Finalize => finalize(common, output),
        }
    }
}

fn status(common: &Common, output: Output) -> Result<(), Error> {
    let report: Report = common.call(&Request::Status { bays: 0 })?;
    let Some(upgrade) = &report.upgrade else {
        let member = report.asked;
        let program = &report.program;
        return Err(Error::Refused(format!(
            "member {member} runs version {program}, which cannot report on upgrades; ask an upgraded member"
        )));
    };
    let mut rows = table(&["MEMBER", "NAME", "PROGRAM", "STATE"]);
    for member in report.members.iter().filter(|member| member.role != "invited") {
        let current = !upgrade.outdated_members.contains(&member.number);
        let state = if current { "up to date" } else { "needs upgrade" };
        let silence = if member.reachable { "" } else { ", does not respond" };
        let state = coloured(&format!("{state}{silence}"), current && member.reachable);
        rows.add_row(vec![
            member.number.to_string().into(),
            member.name.clone().into(),
            member.program.clone().into(),
            state,
        ]);
    }
    let headline = pending(upgrade)
        .unwrap_or_else(|| format!("cluster version {}; no upgrade is pending\n", upgrade.cluster_version));
    // An older member does not know the request, and one without a quorum cannot answer it.
    let affected: Option<Vec<AffectedTemplate>> = common.call(&Request::AffectedTemplates).ok();
    let mut document = serde_json::json!(upgrade);
    document["affected_templates"] = serde_json::json!(affected);
    Ok(output.print(&document, &format!("{headline}\n{}{}", text(&rows), templates(affected.as_deref())))?)
}

fn templates(affected: Option<&[AffectedTemplate]>) -> String {
    let Some(affected) = affected else {
        return "\nthis member could not check the templates for newly reserved labels\n".to_owned();
    };
    if affected.is_empty() {
        return String::new();
    }
    let mut rows = table(&["TEMPLATE", "ID", "PROJECT", "LABEL", "NEW CLUSTERS"]);
    for AffectedTemplate { id, name, project, label, is_invalid } in affected {
        let effect = if *is_invalid { "may be refused for its value" } else { "will honour it" };
        rows.add_row([&printable(name), id, &printable(project), label, effect]);
    }
    format!("\nthese templates have a label whose name is now reserved:\n{}", text(&rows))
}

fn finalize(common: &Common, output: Output) -> Result<(), Error> {
    let finalized: Finalized = common.call(&Request::FinalizeUpgrade)?;
    let Finalized { previous_version, cluster_version } = finalized;
    let text = if previous_version == cluster_version {
        format!("the cluster version is already {cluster_version}\n")
    } else {
        format!("raised the cluster version from {previous_version} to {cluster_version}\n")
    };
    Ok(output.print(&finalized, &text)?)
}

/// Describes the next step of an unfinished upgrade, if any.
pub(super) fn pending(upgrade: &UpgradeStatus) -> Option<String> {
    let UpgradeStatus { cluster_version, supported_version, outdated_members } = upgrade;
    let next = if outdated_members.is_empty() {
        "all members are upgraded, run `jeroboam upgrade finalize`".to_owned()
    } else {
        format!(
            "members still to upgrade: {}",
            outdated_members.iter().map(u64::to_string).collect::<Vec<_>>().join(", ")
        )
    };
    (cluster_version < supported_version).then(|| {
        format!(
            "upgrade from cluster version {cluster_version} to {supported_version} is not finalized; {next}\n"
        )
    })
}
