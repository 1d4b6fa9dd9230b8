//! Checks that the member would start, by running the server's own decisions on a copy of its data directory.

use std::sync::Arc;

use model::MemberId;
use raft::platform::{Executor, OsRandom, OsWallClock, Platform, Tcp};
use storage::{RocksDisk, Store};
use tokio::task::spawn_blocking;

use super::{
    Finding,
    directory_copy::{DirectoryCopy, is_locked},
};
use crate::{
    Error,
    base::{config::Config, error::address_error},
    server::{
        components::{self, Components},
        control::Report,
        encryption, identity,
        membership::{
            self,
            plan::{self, Plan, StartMode},
        },
    },
};

const CHECK: &str = "start";

const REFUSED: &str =
    "the server refuses to start with this; correct it, and give doctor the same flags as the server";

/// Checks the settings that a start reads before it opens the data directory.
pub(super) fn settings(config: &Config) -> Vec<Finding> {
    let errors =
        [identity::rules(config.api.policy.as_deref()).err(), Components::load(config, &platform()).err()];
    let failures = errors.into_iter().flatten().map(|error| Finding::fail(CHECK, error, REFUSED));
    let cure = "set cluster.record_dir to a writable directory on another disk, or remove cluster.bootstrap \
                after the first start";
    let mut findings: Vec<Finding> = failures.collect();
    if membership::is_unprotected(config) {
        findings.push(Finding::note(CHECK, membership::UNPROTECTED, cure));
    }
    findings
}

/// Checks that the running member of `report` could restart.
pub(super) fn restart(config: &Config, report: &Report) -> Option<Finding> {
    let error =
        components::check_peer_certificate(config, report.cluster.parse().ok()?, MemberId(report.asked))
            .err()?;
    Some(Finding::fail(
        CHECK,
        error,
        "the member runs with what it loaded earlier; correct the files before its next start",
    ))
}

/// Checks a member that does not answer. Also returns the name of the master key that its data needs, if any.
pub(super) async fn stopped(config: &Config) -> (Vec<Finding>, String) {
    if is_locked(&config.member.data_dir) {
        let found = format!("a process uses {}, but serves no requests", config.member.data_dir.display());
        let cure = "if it is a member that is still starting or joining, its log says what it waits for";
        return (vec![Finding::fail(CHECK, found, cure)], String::new());
    }
    let platform = platform();
    let mut findings = Vec::new();
    let mut addresses = vec![(&config.api.listen, "api.listen"), (&config.peer.listen, "peer.listen")];
    if let Some(settings) = &config.discovery {
        addresses.push((&settings.listen, "discovery.listen"));
    }
    if let Some(settings) = &config.autoscaler {
        addresses.push((&settings.listen, "autoscaler.listen"));
    }
    // All stay open, so that two keys with the same address are found too.
    let mut listeners = Vec::new();
    for (address, key) in addresses {
        match platform.network.listen(address).await.map_err(address_error(address, key)) {
            Ok(listener) => listeners.push(listener),
            Err(error) => findings.push(Finding::fail(
                CHECK,
                error,
                format!("correct {key}, or stop the process that has the address"),
            )),
        }
    }
    drop(listeners);
    let config = config.clone();
    let inspected = spawn_blocking(move || inspect(&config, &platform)).await;
    let (finding, key) =
        inspected.unwrap_or_else(|error| (Finding::fail(CHECK, error, "run this again"), String::new()));
    findings.push(finding);
    (findings, key)
}

fn inspect(config: &Config, platform: &Platform) -> (Finding, String) {
    let original = &config.member.data_dir;
    let copy = match DirectoryCopy::new() {
        Ok(copy) => copy,
        Err(error) => {
            return (
                Finding::fail(CHECK, error, "set TMPDIR to a writable directory for a copy of the log"),
                String::new(),
            );
        }
    };
    if let Err(error) = copy.fill(original) {
        let cure = "run this as the member's user, who must own the data directory; TMPDIR needs room for a \
                    copy of the log";
        return (
            Finding::fail(CHECK, format!("failed to inspect the data directory: {error}"), cure),
            String::new(),
        );
    }
    rehearse(config, &copy, platform).unwrap_or_else(|error| {
        let found =
            error.to_string().replace(&copy.path().display().to_string(), &original.display().to_string());
        (Finding::fail(CHECK, found, REFUSED), String::new())
    })
}

fn rehearse(config: &Config, copy: &DirectoryCopy, platform: &Platform) -> Result<(Finding, String), Error> {
    let disk = RocksDisk::open(copy.path()).map_err(membership::directory_error)?;
    let found = match &config.discovery {
        Some(settings) => match plan::open_for_discovery(config, settings, disk)? {
            (Some(store), true) => return restarts(config, &store),
            _ => "the member will ask discovery.peers, and then create or join a Raft group".to_owned(),
        },
        None => match plan::plan(config, plan::certificate(config)?, disk, platform)? {
            Plan { mode: StartMode::Restart, store: Some(store), .. } => return restarts(config, &store),
            Plan { mode: StartMode::Join(_), group, member, .. } => {
                format!("the member will join Raft group {group} as member {member}")
            }
            Plan { .. } => "the member will create a new Raft group".to_owned(),
        },
    };
    Ok((Finding::good(CHECK, found), String::new()))
}

/// Adds the checks that a start makes once Raft runs.
fn restarts(config: &Config, store: &Store) -> Result<(Finding, String), Error> {
    let group = store.identity().cluster;
    let member = MemberId(store.identity().member);
    plan::require_recorded_membership(config, store)?;
    let view = store.state.view().map_err(membership::directory_error)?;
    // After a crash the state lacks the end of the log, which only Raft can apply.
    if store.state.applied().is_some_and(|applied| applied.index >= store.log.last_index()) {
        plan::require_recorded_peers(config, group, member, &*view)?;
    }
    let conflict = store.directory.conflict().map_err(membership::directory_error)?;
    let repair = store.directory.repair().map_err(membership::directory_error)?;
    let finding = match (conflict, repair.filter(|repair| repair.certain)) {
        (Some(reason), _) => Finding::fail(
            CHECK,
            raft::Loss::Conflict(member),
            format!("see docs/operating/troubleshooting.md; the evidence: {reason}"),
        ),
        (None, Some(repair)) => {
            let cure = "start it while the other voters run, so that they repair it; without them, run \
                        `jeroboam recover`";
            Finding::fail(CHECK, format!("member {member} has lost data: {}", repair.reason), cure)
        }
        (None, None) => {
            Finding::good(CHECK, format!("the member will restart as member {member} of Raft group {group}"))
        }
    };
    // The state of an unfinished join may name a retired key.
    let active_key =
        if membership::Join::is_marked(store)? { String::new() } else { encryption::active_key(&*view)? };
    Ok((finding, active_key))
}

fn platform() -> Platform {
    let own = Executor::new(tokio::runtime::Handle::current());
    Platform {
        rng: Arc::new(OsRandom),
        wall: Arc::new(OsWallClock),
        network: Arc::new(Tcp),
        raft: own.clone(),
        rest: own,
    }
}
