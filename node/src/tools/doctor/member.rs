//! Finds out whether the local member runs, and chooses the checks for that case.

use api::Condition;
use serde::de::DeserializeOwned;
use tokio::task::spawn_blocking;

use super::{CheckResult, Finding, bounded, clocks, health, keys, start};
use crate::{
    Error,
    base::config::Config,
    server::{
        conditions::{configuration, group},
        control::{EncryptionStatus, Report, Request, call},
    },
};

const CHECK: &str = "member";

/// Checks the member, and then its master keys, which depend on its data.
pub(super) async fn check(config: &Config) -> CheckResult {
    let mut known = keys::Known::default();
    let (mut findings, clocks) = bounded(CHECK, running_or_stopped(config, &mut known)).await;
    findings.extend(start::settings(config));
    findings
        .extend(bounded("secrets", async { (vec![keys::check(config, &known).await], Vec::new()) }).await.0);
    (findings, clocks)
}

async fn running_or_stopped(config: &Config, known: &mut keys::Known) -> CheckResult {
    let report: Report = match ask(config, Request::Status { bays: 0 }).await {
        Ok(report) => report,
        Err(Error::Refused(reason)) => {
            return (vec![Finding::fail(CHECK, reason, "read the member's log")], Vec::new());
        }
        Err(_) => {
            let (mut findings, key) = start::stopped(config).await;
            known.active = Some(key);
            // A running member reports these itself.
            let own =
                configuration::check(config).into_iter().chain(config.backup.is_none().then(no_schedule));
            findings.extend(own.map(|condition| Finding::of(health::CONDITIONS, &condition)));
            findings.push(clocks::not_compared());
            return (findings, Vec::new());
        }
    };
    known.in_memory.clone_from(&report.master_keys);
    // Only a member with a quorum answers this.
    if report.outage().is_none()
        && let Ok(status) = ask::<EncryptionStatus>(config, Request::Secrets).await
    {
        known.active =
            Some(status.keys.into_iter().find(|row| row.wraps).map(|row| row.key).unwrap_or_default());
    }
    (
        health::evaluate(&report).into_iter().chain(start::restart(config, &report)).collect(),
        clocks::members(&report),
    )
}

/// Another member may have a schedule.
fn no_schedule() -> Condition {
    Condition { problem: "this member takes no scheduled backups".to_owned(), ..group::no_backups() }
}

async fn ask<A: DeserializeOwned + Send + 'static>(config: &Config, request: Request) -> Result<A, Error> {
    let directory = config.member.data_dir.clone();
    spawn_blocking(move || call(&directory, &request))
        .await
        .map_err(|panic| Error::system("control socket")(panic.into()))?
}
