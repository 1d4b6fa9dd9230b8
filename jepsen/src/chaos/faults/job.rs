//! One run as a process of its own: the supervisor's side and the sandbox's side.
//!
//! The job travels as JSON on the command line, and its result as `result.json` in the run directory.

use std::{
    fs::{self, File},
    path::PathBuf,
    process::Stdio,
    time::Duration,
};

use clap::ValueEnum;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout};

use super::{
    run::{FaultRun, RunSettings},
    scenario::Scenario,
    seeded,
};
use crate::{
    Error, Verdict,
    chaos::Options,
    cli_name,
    files::write,
    nemesis::spec::FaultKind,
    report::{
        Summary,
        html::{self, Losses, RunResult, Timeline},
    },
    testbed::sandbox,
};

/// The limit for one run, enforced by killing its sandbox. Every wait inside a run has a shorter limit.
const RUN_LIMIT: Duration = Duration::from_secs(600);

/// A run in which too little happened is tried this often in all. Any other outcome is final.
const ATTEMPTS: u32 = 3;

/// The content of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Task {
    Seeded(seeded::Setup),
    Scenario(Scenario),
}

/// One run on a testbed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Job {
    pub(super) options: Options,
    pub(super) task: Task,
}

impl Job {
    /// The hidden subcommand of `chaos` that calls [`Job::execute`].
    pub const SUBCOMMAND: &str = "sandboxed-run";

    fn name(&self) -> String {
        match &self.task {
            Task::Seeded(_) => format!("seed-{}", self.options.seed),
            Task::Scenario(scenario) => cli_name(scenario),
        }
    }

    fn directory(&self) -> PathBuf {
        self.options.directory.join(self.name())
    }

    /// The arguments of `chaos` that repeat this run.
    fn command(&self) -> String {
        let mut command = match &self.task {
            Task::Seeded(setup) => {
                format!("faults --members {} --workload {}", setup.members, cli_name(&setup.workload))
            }
            Task::Scenario(scenario) => format!("scenarios --only {}", cli_name(scenario)),
        };
        if let Task::Seeded(setup) = &self.task
            && setup.kinds != FaultKind::value_variants()
        {
            command +=
                &format!(" --faults {}", setup.kinds.iter().map(cli_name).collect::<Vec<_>>().join(","));
        }
        let tuning: String =
            self.options.tuning.iter().map(|(key, value)| format!(" --set {key}={value}")).collect();
        format!("{command} --seed {}{tuning}", self.options.seed)
    }

    /// Runs the job, and repeats it while its verdict is unknown for lack of coverage. Returns the last
    /// result and the number of attempts.
    pub(super) async fn run(&self) -> Result<(RunResult, u32), Error> {
        for attempt in 1..ATTEMPTS {
            let result = self.run_in_sandbox().await?;
            if !result.lacks_only_coverage {
                return Ok((result, attempt));
            }
            fs::remove_dir_all(self.directory()).map_err(Error::file("remove", self.directory()))?;
        }
        Ok((self.run_in_sandbox().await?, ATTEMPTS))
    }

    /// Runs the job in a new sandbox. A sandbox that ends without a result gives the verdict unknown.
    async fn run_in_sandbox(&self) -> Result<RunResult, Error> {
        let directory = self.directory();
        let started = Instant::now();
        // Fails if the directory exists: members must not start on the data of an earlier campaign.
        fs::create_dir(&directory).map_err(Error::file("create", &directory))?;
        let result = match self.await_sandbox().await {
            Ok(result) => result,
            Err(error) => {
                let mut summary = Summary::default();
                summary.error("sandbox", &error);
                self.report(&summary, &Timeline::default(), 0, Losses::default(), started)?
            }
        };
        if result.verdict == Verdict::True && !self.options.keep {
            fs::remove_dir_all(&directory).map_err(Error::file("remove", &directory))?;
        }
        Ok(result)
    }

    async fn await_sandbox(&self) -> Result<RunResult, Error> {
        let failed =
            |reason: String| Error::Program { program: format!("chaos {}", Self::SUBCOMMAND), reason };
        let errors = self.directory().join("stderr.txt");
        let result = self.directory().join("result.json");
        let mut command =
            sandbox::command(&std::env::current_exe().map_err(|error| failed(error.to_string()))?);
        command
            .arg(Self::SUBCOMMAND)
            .arg(serde_json::to_string(self).map_err(|error| failed(error.to_string()))?);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(File::create(&errors).map_err(Error::file("create", &errors))?);
        let status = timeout(RUN_LIMIT, command.status())
            .await
            .map_err(|_| failed(format!("killed after {} s", RUN_LIMIT.as_secs())))?;
        let status = status.map_err(|error| failed(error.to_string()))?;
        let result = fs::read(&result).ok().and_then(|json| serde_json::from_slice(&json).ok());
        result.ok_or_else(|| {
            failed(format!("no result, {status}: {}", fs::read_to_string(&errors).unwrap_or_default()))
        })
    }

    /// Runs the job in this process, which must be in a sandbox, and writes its report and its result.
    pub async fn execute(&self) -> Result<Verdict, Error> {
        let started = Instant::now();
        let mut summary = Summary::default();
        let mut timeline = Timeline::default();
        let mut owner_changes = 0;
        let mut losses = Losses::default();
        match FaultRun::start(&self.options, &self.name(), self.settings()).await {
            Ok(mut run) => {
                let outcome = match &self.task {
                    Task::Seeded(setup) => Box::pin(setup.run(&mut run, self.options.seed)).await,
                    Task::Scenario(scenario) => Box::pin(scenario.run(&mut run)).await,
                };
                timeline = run.timeline();
                owner_changes = run.backend.look(|_, journal| journal.changes_of_owner());
                summary = run.summary;
                losses = run.losses;
                if let Err(error) = outcome {
                    summary.error("run", &error);
                }
            }
            Err(error) => summary.error("start", &error),
        }
        let result = self.report(&summary, &timeline, owner_changes, losses, started)?;
        let json = serde_json::to_string(&result)
            .map_err(|error| Error::Setup(format!("cannot encode the result: {error}")))?;
        write(&self.directory().join("result.json"), &json)?;
        Ok(result.verdict)
    }

    fn settings(&self) -> RunSettings {
        match &self.task {
            Task::Seeded(setup) => setup.settings(self.options.seed),
            Task::Scenario(scenario) => scenario.settings(),
        }
    }

    /// Writes the run's page beside its directory, where it outlives the directory of a run that passed.
    fn report(
        &self,
        summary: &Summary,
        timeline: &Timeline,
        owner_changes: u64,
        losses: Losses,
        started: Instant,
    ) -> Result<RunResult, Error> {
        let installed = timeline
            .faults
            .iter()
            .filter(|fault| fault.evidence.is_some())
            .counts_by(|fault| fault.spec.kind());
        let result = RunResult {
            name: self.name(),
            command: self.command(),
            verdict: summary.verdict(),
            seconds: started.elapsed().as_secs_f64(),
            installed: installed.into_iter().collect(),
            owner_changes,
            lacks_only_coverage: summary.lacks_only_coverage(),
            losses,
            problems: summary.problems(),
            details: summary.to_string(),
        };
        write(&self.directory().with_extension("html"), &html::run_page(&result, timeline))?;
        Ok(result)
    }
}
