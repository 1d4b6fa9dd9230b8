//! The chaos campaigns, on optimized builds because they compare figures with targets.

use std::time::Instant;

use anyhow::{Result, ensure};

use crate::{
    cargo,
    checkpoint::Checkpoint,
    command::{self, Failed, SKIPPED, Variables},
    files::{self, cache, target},
    node_image,
    python::Python,
    services::{clients, keystone::Keystone, kubernetes::Kubernetes},
    steps::in_parallel,
    wait::Cleanup,
};

/// These compare times with targets, or write at a fixed rate, which piles up retries on a busy machine. Each
/// has it to itself. `clients` needs both cores for Python, and takes several times as long beside the lanes'
/// many processes. `procedures` fills both cores with several groups.
const ALONE: &[&str] = &[
    "scale",
    "clients",
    "hang",
    "storm",
    "scenarios",
    "churn",
    "rolling",
    "failover",
    "durability",
    "membership",
    "procedures",
];

/// The others mostly wait for leases and timeouts, so they run side by side. Only one lane may use the Docker
/// Engine.
const LANES: [(&str, &[&str]); 3] = [
    ("docker", &["matrix", "containers", "volumes"]),
    (
        "faults",
        &[
            "faults --seeds 0..100",
            "faults --seeds 100..150 --workload ownership",
            "faults --seeds 150..175 --members 5",
            "faults --seeds 175..200 --members 5 --workload ownership",
        ],
    ),
    ("mocks", &["calls", "race", "stacks", "authorities", "secrets", "linearizable", "balancer", "pairs"]),
];

/// Runs one campaign with these arguments, or else all.
pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    // Before the builds, so that it describes their sources.
    let checkpoint = arguments.is_empty().then(|| Checkpoint::of_suite("chaos")).transpose()?;
    let named = |campaign| arguments.contains(&campaign);
    // Apart, so that the member has the features of the packaged one. The campaigns run copies, which a later
    // build cannot replace.
    for (package, program) in [("jeroboam", "jeroboam"), ("jepsen", "chaos")] {
        cargo::release(&["build", "--release", "--locked", "--package", package])?.run()?;
        files::copy(&target(&format!("release/{program}")), &cache("chaos/"))?;
    }
    if arguments.is_empty() || named("matrix") || named("authorities") {
        cargo::build_faulty()?;
        files::copy(&cargo::program("jeroboam-faulty"), &cache("chaos/"))?;
    }
    if named("swarm") {
        node_image::swarm(false)?;
    }
    if named("local") {
        node_image::kubernetes(None)?;
    }
    checkpoint.map_or_else(|| campaign(arguments), |checkpoint| all(&checkpoint))
}

/// Keystone and Kubernetes run only during the campaigns that use them.
fn campaign(arguments: &[&str]) -> Result<()> {
    let mut variables = Variables::new();
    let mut services = Vec::<Cleanup<'_>>::new();
    let kubernetes = Kubernetes::shared()?;
    if arguments.contains(&"clients") {
        let words: Vec<_> = arguments.iter().flat_map(|word| word.split('=')).collect();
        clients::install(
            &words.windows(2).filter(|pair| pair[0] == "--only").map(|pair| pair[1]).collect::<Vec<_>>(),
        )?;
        services.push(Keystone::shared()?.up()?);
        variables.extend([Keystone::shared()?.variables(), clients::variables()].concat());
    }
    if arguments.contains(&"clients") || arguments.contains(&"kubernetes") {
        services.push(kubernetes.up(false)?);
    }
    let previous =
        arguments.contains(&"procedures") && !arguments.iter().any(|word| word.starts_with("--previous"));
    let previous = previous.then(previous_for_procedures).transpose()?;
    let programs = cache("chaos");
    cmd!("{programs}/chaos --jeroboam {programs}/jeroboam {arguments...}")
        .args(previous)
        .envs(&variables)
        .envs(&kubernetes.variables())
        .limit(6 * 3600)
        .run()
}

/// Returns the option that names a release with a lower cluster version, so that `upgrade finalize` has
/// something to do.
pub(super) fn previous_for_procedures() -> Result<String> {
    Ok(format!("--previous={}", cargo::previous("e9df1ce")?))
}

fn all(checkpoint: &Checkpoint) -> Result<()> {
    let results = std::sync::Mutex::new(Vec::new());
    let lane = |campaigns: &[&'static str]| {
        campaigns.iter().try_for_each(|line| {
            if checkpoint.passed(line).is_some() {
                say!("{line}: passed in an earlier run");
                return Ok(());
            }
            say!("{line}");
            let began = Instant::now();
            let result = campaign(&line.split(' ').collect::<Vec<_>>());
            result.as_ref().err().inspect(|error| say!("{error:#}"));
            // Only the harness itself can find a violation. Anything else that fails leaves the verdict
            // unknown.
            let status = result
                .as_ref()
                .err()
                .filter(|error| !error.is::<Failed>() && !error.is::<command::Skipped>())
                .map_or(command::status(&result), |_| 2);
            results.lock().unwrap_or_else(std::sync::PoisonError::into_inner).push((
                status,
                began.elapsed().as_secs(),
                *line,
            ));
            crate::wait::check_interrupt()?;
            if status == 0 { checkpoint.record(line, "") } else { Ok(()) }
        })
    };
    lane(ALONE)?;
    let log = |(name, _): &(&str, _)| cache(&format!("logs/chaos-lane-{name}.log"));
    say!("the other campaigns; follow them in {}", cache("logs/chaos-lane-*.log"));
    let lanes = in_parallel(&LANES, LANES.len(), log, |(_, campaigns)| lane(campaigns));
    LANES.iter().try_for_each(|lane| files::read(&log(lane)).map(|text| say!("{text}")))?;
    let results = results.into_inner()?;
    say!("status seconds  campaign");
    results.iter().for_each(|(status, seconds, line)| say!("{status:6} {seconds:7}  {line}"));
    lanes.into_iter().collect::<Result<()>>()?;
    let status = verdict(results.iter().map(|result| result.0));
    ensure!(status == 0, Failed { status, message: "not every campaign passed".to_owned() });
    checkpoint.clear()
}

/// A violation (1) outranks an unknown verdict (2) or a crash of the harness, and those outrank a skipped
/// campaign.
fn verdict(statuses: impl Iterator<Item = u8>) -> u8 {
    statuses
        .filter(|status| *status != 0)
        .map(|status| if [1, SKIPPED].contains(&status) { status } else { 2 })
        .min()
        .unwrap_or(0)
}

pub(crate) fn fuzz(arguments: &[&str]) -> Result<()> {
    let (requests, further) = arguments.split_first().unwrap_or((&"100000", &[]));
    let venv = Python::Current.venv("schemathesis/venv-4.32.5", &["schemathesis==4.32.5"])?;
    cargo::build(&["jeroboam", "chaos"])?;
    let chaos = cargo::program("chaos");
    let member = cargo::program("jeroboam");
    cmd!(
        "{chaos} --jeroboam {member} fuzz --requests {requests} --schemathesis {venv}/bin/schemathesis
         {further...}"
    )
    .limit(6 * 3600)
    .run()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_campaigns_that_all_pass_exit_with_0() {
        for (statuses, expected) in [(&[0, 0][..], 0), (&[0, 77], 77), (&[77, 101], 2), (&[2, 1, 77], 1)] {
            assert_eq!(verdict(statuses.iter().copied()), expected, "{statuses:?}");
        }
    }
}
