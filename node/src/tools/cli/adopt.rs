//! `jeroboam adopt`

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use adoption::Verdict;
use clap::{Args, Subcommand};
use jeroboam_client::{output::Output, parse_duration};

use super::{
    Common,
    import::{Administrator, INCOMPLETE, parse_url},
};
use crate::{
    Error,
    base::{config, private_file},
    tools::adopt::{
        backend::Backend,
        backup::Backup,
        inspection::Sources,
        magnum_host::MagnumHost,
        management::Management,
        members::Members,
        procedure::{Procedure, Step},
        summary::Summary,
    },
};

/// The lifetime of the certificate for a cluster's API, beside the time that a step may wait.
const LIFETIME: Duration = Duration::from_secs(600);
const MAX_WAIT: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, Subcommand)]
pub(super) enum Adopt {
    /// Report for each of Magnum's clusters whether it meets the conditions for an adoption, and why not
    ///
    /// Renders the next master and workers, and shows how they would differ from the running ones. Changes
    /// nothing, and needs no running member. Needs an administrator's credentials in clouds.yaml or
    /// the OS_* variables. Exits with 6 if a cluster is refused.
    Inspect(Inspect),
    /// Show Magnum's clusters in Jeroboam, with their health and kubeconfigs
    ///
    /// A cluster of Cluster API stays with Magnum and is not changed; run this again to renew its records. A
    /// Heat cluster leaves Magnum's tables, and can then be deleted through Jeroboam. Exits with 6 if a
    /// cluster has failed.
    Hold(Handover),
    /// Hold clusters, pause their old controllers, and let Jeroboam resize and heal their workers
    ///
    /// No node restarts, and go-back undoes it. Exits with 6 if a cluster has failed.
    Manage(Handover),
    /// Hand held or managed clusters back to Magnum
    ///
    /// Cluster API replaces the workers that Jeroboam has added before those are drained. Exits with 6 if a
    /// cluster has failed.
    GoBack(Handover),
    /// Take managed clusters from their old controllers for good, and allow all operations
    ///
    /// Saves a backup of the members first. Then deletes the clusters' objects in the management cluster, and
    /// Magnum's rows and keys. Exits with 6 if a cluster has failed.
    Commit(Commit),
}

#[derive(Debug, Args)]
pub(super) struct Commit {
    #[command(flatten)]
    handover: Handover,
    /// Confirm that there is no way back
    #[arg(long, required_unless_present = "plan")]
    yes: bool,
    /// The directory for the backup of the members
    #[arg(long, value_name = "DIR", default_value = ".")]
    backup_dir: PathBuf,
    /// Save no backup, because one from after the last hold or manage exists
    #[arg(long, conflicts_with = "backup_dir")]
    no_backup: bool,
}

#[derive(Debug, Args)]
pub(super) struct Handover {
    /// UUIDs, or names that only one cluster has
    #[arg(value_name = "CLUSTER", required_unless_present = "all", conflicts_with = "all")]
    clusters: Vec<String>,
    /// Work on all of Magnum's clusters
    #[arg(long)]
    all: bool,
    /// Check the clusters and list the actions, but change nothing
    #[arg(long)]
    plan: bool,
    /// A command that starts the Python of Magnum's conductor, such as "ssh ctl1 docker exec -i
    /// magnum_conductor python3"
    #[arg(long, value_name = "COMMAND")]
    magnum_python: String,
    /// A configuration file for that Python, on its host; may be repeated [default: Magnum's usual files]
    #[arg(long, value_name = "FILE")]
    magnum_config: Vec<String>,
    /// The kubeconfig of Magnum's management cluster; Heat clusters need none
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Jeroboam's URL [default: the container-infra endpoint of the catalog]
    #[arg(long, value_name = "URL", value_parser = parse_url)]
    to: Option<String>,
    /// The time for which the old controllers must stay quiet after their pause
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = parse_duration)]
    settle: Duration,
    #[command(flatten)]
    acceptance: Acceptance,
    /// The limit of each wait: for a pause, for new workers, for a drain
    #[arg(long, value_name = "DURATION", default_value = "30m", value_parser = parse_duration)]
    timeout: Duration,
}

#[derive(Debug, Args)]
pub(super) struct Inspect {
    /// UUIDs or names; a name selects that cluster of every project [default: all clusters]
    #[arg(value_name = "CLUSTER")]
    clusters: Vec<String>,
    /// Magnum's URL [default: the container-infra endpoint of the catalog]
    #[arg(long, value_name = "URL", value_parser = parse_url)]
    from: Option<String>,
    /// The kubeconfig of Magnum's management cluster; Heat clusters need none
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Also write the objects that were read, without their secrets, to a new file
    #[arg(long, value_name = "FILE")]
    evidence: Option<PathBuf>,
    #[command(flatten)]
    acceptance: Acceptance,
}

#[derive(Debug, Args)]
struct Acceptance {
    /// Let new nodes differ from the running ones in this setting, as inspect names it; may be repeated
    #[arg(long, value_name = "SETTING")]
    accept: Vec<String>,
}

impl Adopt {
    pub(super) fn run(&self, common: &Common, output: Output) -> Result<u8, Error> {
        if common.data_dir.is_some() || !common.set.is_empty() {
            return Err(config::Error(
                "an adoption uses no member's files; remove --data-dir and --set".to_owned(),
            )
            .into());
        }
        match self {
            Self::Inspect(inspect) => inspect.run(common, output),
            Self::Hold(handover) => handover.run(Step::Hold, None, common, output),
            Self::Manage(handover) => handover.run(Step::Manage, None, common, output),
            Self::GoBack(handover) => handover.run(Step::GoBack, None, common, output),
            Self::Commit(commit) => {
                let backup = (!commit.no_backup).then(|| Backup::in_directory(&commit.backup_dir));
                commit.handover.run(Step::Commit, backup, common, output)
            }
        }
    }
}

fn backend(
    administrator: &Administrator,
    kubeconfig: Option<&Path>,
    lifetime: Duration,
    acceptance: &Acceptance,
) -> Result<Backend, config::Error> {
    let management = match kubeconfig {
        Some(path) => Some(Management::open(path).map_err(|error| config::Error(format!("{error:#}")))?),
        None => None,
    };
    Ok(Backend {
        cloud: administrator.session(&[])?,
        management,
        lifetime,
        accepted: acceptance.accept.clone(),
    })
}

fn refused(error: anyhow::Error) -> Error {
    Error::Refused(format!("{error:#}"))
}

impl Inspect {
    fn run(&self, common: &Common, output: Output) -> Result<u8, Error> {
        if let Some(path) = self.evidence.as_ref().filter(|path| path.exists()) {
            return Err(config::Error(format!(
                "--evidence: {} exists already; name a new file",
                path.display()
            ))
            .into());
        }
        let administrator = Administrator::find(common, "the inspection")?;
        let backend = backend(&administrator, self.kubeconfig.as_deref(), LIFETIME, &self.acceptance)?;
        let sources = Sources { magnum: administrator.service("Magnum", self.from.as_deref())?, backend };
        let examined = administrator.runtime()?.block_on(sources.read(&self.clusters)).map_err(refused)?;
        let (evidence, reports): (Vec<_>, _) =
            examined.into_iter().map(|one| (one.evidence, one.report)).unzip();
        let summary = Summary::of(reports);
        output.print(&summary, &summary.text())?;
        if let Some(path) = &self.evidence {
            let text = serde_json::to_string_pretty(&evidence).map_err(std::io::Error::from);
            text.and_then(|text| private_file::create(path, &text))
                .map_err(Error::system(path.display().to_string()))?;
        }
        Ok(if summary.count(Verdict::Refused) == 0 { 0 } else { INCOMPLETE })
    }
}

impl Handover {
    fn run(&self, step: Step, backup: Option<Backup>, common: &Common, output: Output) -> Result<u8, Error> {
        let usage = |message: &str| config::Error(message.to_owned());
        if matches!(step, Step::GoBack | Step::Commit) && !self.acceptance.accept.is_empty() {
            return Err(usage("--accept has an effect only with inspect, hold and manage").into());
        }
        let command = shlex::split(&self.magnum_python).filter(|words| !words.is_empty());
        let command = command.ok_or_else(|| usage("--magnum-python is empty, or has an unclosed quote"))?;
        if self.timeout.max(self.settle) > MAX_WAIT {
            return Err(usage("--timeout and --settle must be at most 24h").into());
        }
        let administrator = Administrator::find(common, "an adoption")?;
        let lifetime = LIFETIME + self.settle + 2 * self.timeout;
        let procedure = Procedure {
            step,
            magnum: MagnumHost { command, config_files: self.magnum_config.clone() },
            members: Members(administrator.service("Jeroboam", self.to.as_deref())?),
            backend: backend(&administrator, self.kubeconfig.as_deref(), lifetime, &self.acceptance)?,
            backup,
            is_plan: self.plan,
            settle: self.settle,
            timeout: self.timeout,
        };
        let report = administrator.runtime()?.block_on(procedure.run(&self.clusters)).map_err(refused)?;
        output.print(&report, &report.text())?;
        Ok(if report.failures() == 0 { 0 } else { INCOMPLETE })
    }
}
