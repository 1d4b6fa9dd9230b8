//! Runs a client's commands in order and records each result.

use std::{path::PathBuf, process::Stdio, sync::atomic::Ordering, time::Duration};

use reqwest::Method;
use serde_json::Value;
use tokio::{
    process::Command,
    time::{Instant, sleep, timeout},
};

use super::{
    InFlight,
    client::Client,
    commands::{Role, Step},
};
use crate::{
    Error,
    rest::{Attempt, Endpoint, Request, cluster::text},
};

/// Time limit for a command. Container calls wait up to two minutes for their owner.
const LIMIT: Duration = Duration::from_secs(240);
/// Time limit for an object's operation to finish.
const SETTLE_LIMIT: Duration = Duration::from_secs(120);
/// Part of a controller's `problem` while its pods start. A controller has no status.
pub(super) const PODS_STARTING: &str = "pods are ready";
/// The poll interval.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Time limit for one poll.
const ATTEMPT: Duration = Duration::from_secs(30);

/// The result of a step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Ended {
    /// The exit status; `None` after a timeout.
    pub(super) code: Option<i32>,
    /// The standard output.
    pub(super) out: String,
    /// The standard error.
    pub(super) errors: String,
    /// The duration.
    pub(super) took: Duration,
}

/// One client's terminal.
#[derive(Debug)]
pub(super) struct Shell {
    /// The client.
    pub(super) client: &'static Client,
    /// The steps to run.
    pub(super) steps: Vec<Step>,
    /// The clients' installation directory.
    pub(super) installed: PathBuf,
    /// The working directory. Its path appears in output, so both runs use the same one.
    pub(super) directory: PathBuf,
    /// The environment of the project member.
    pub(super) member: Vec<(&'static str, String)>,
    /// The environment of the administrator.
    pub(super) administrator: Vec<(&'static str, String)>,
    /// The values of the `{placeholders}` in commands.
    pub(super) words: Vec<(&'static str, String)>,
    /// The balancer, as the member of the project sees it.
    pub(super) front: Endpoint,
    /// The number of commands in flight in all shells.
    pub(super) busy: InFlight,
}

impl Shell {
    /// Runs all steps, calling `told` for each.
    pub(super) async fn run(&self, told: impl Fn(&Step)) -> Result<Vec<Ended>, Error> {
        self.clear().await?;
        let mut all = Vec::new();
        for step in &self.steps {
            told(step);
            let began = Instant::now();
            let mut ended = match step {
                Step::Type(who, _, words) => self.typed(*who, words).await?,
                Step::Until(object) => self.waited(object, false).await,
                Step::Gone(object) => self.waited(object, true).await,
            };
            ended.took = began.elapsed();
            all.push(ended);
        }
        Ok(all)
    }

    async fn typed(&self, who: Role, words: &str) -> Result<Ended, Error> {
        let wrong =
            |reason: String| Error::Program { program: format!("{} {words}", self.client.name), reason };
        let (program, mut arguments) = self.client.program(&self.installed);
        let words = self
            .words
            .iter()
            .fold(words.to_owned(), |words, (name, value)| words.replace(&format!("{{{name}}}"), value));
        arguments.extend(shlex::split(&words).unwrap_or_default().into_iter().skip(1));
        let own = if who == Role::Member { &self.member } else { &self.administrator };
        let mut command = Command::new(program);
        command
            .args(arguments)
            .env_clear()
            .envs(self.environment())
            .envs(own.iter().map(|(name, value)| (name, value)));
        command.current_dir(&self.directory).stdin(Stdio::null()).kill_on_drop(true);
        self.busy.fetch_add(1, Ordering::Relaxed);
        let output = timeout(LIMIT, command.output()).await;
        self.busy.fetch_sub(1, Ordering::Relaxed);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        match output {
            Ok(Ok(output)) => Ok(Ended {
                code: output.status.code(),
                out: text(&output.stdout),
                errors: text(&output.stderr),
                ..Ended::default()
            }),
            Ok(Err(error)) => Err(wrong(error.to_string())),
            Err(_) => {
                Ok(Ended { errors: format!("timed out after {} s", LIMIT.as_secs()), ..Ended::default() })
            }
        }
    }

    /// Returns the environment that all roles share.
    fn environment(&self) -> [(&'static str, String); 9] {
        let programs = self.client.programs(&self.installed);
        [
            ("PATH", format!("{}:/usr/bin:/bin", programs.display())),
            ("HOME", self.directory.display().to_string()),
            ("SHELL", "/bin/sh".to_owned()),
            ("LANG", "C.UTF-8".to_owned()),
            // One client sends tags in the iteration order of a set.
            ("PYTHONHASHSEED", "0".to_owned()),
            // Packages that are ten years apart emit warnings about each other.
            ("PYTHONWARNINGS", "ignore".to_owned()),
            ("ANSIBLE_NOCOLOR", "1".to_owned()),
            ("ANSIBLE_LOCALHOST_WARNING", "False".to_owned()),
            ("ANSIBLE_INVENTORY_UNPARSED_WARNING", "False".to_owned()),
        ]
    }

    /// Waits until an object is idle or deleted. Its final status becomes the step's output.
    async fn waited(&self, object: &str, gone: bool) -> Ended {
        let began = Instant::now();
        let mut last = String::new();
        while began.elapsed() < SETTLE_LIMIT {
            last = match self.front.send(&Request::get(format!("/v1/{object}")).newest(), ATTEMPT).await {
                Attempt::Answered(reply) if reply.status == 404 => {
                    return Ended {
                        code: Some(i32::from(!gone)),
                        out: "gone".to_owned(),
                        ..Ended::default()
                    };
                }
                Attempt::Answered(reply) if reply.status == 200 && !gone && rests(&reply.body) => {
                    return Ended {
                        code: Some(0),
                        out: text(&reply.body, "status").to_owned(),
                        ..Ended::default()
                    };
                }
                other => other.to_string(),
            };
            sleep(POLL_INTERVAL).await;
        }
        Ended { errors: format!("timed out after {} s: {last}", SETTLE_LIMIT.as_secs()), ..Ended::default() }
    }

    /// Deletes the node records of the previous run, which the client's own commands cannot delete.
    async fn clear(&self) -> Result<(), Error> {
        let reply = self.front.ask(&Request::get("/v1/nodes"), ATTEMPT).await?;
        let rows = reply.body.get("nodes").and_then(Value::as_array).cloned().unwrap_or_default();
        for uuid in rows.iter().filter_map(|row| row.get("uuid").and_then(Value::as_str)) {
            let request = Request { method: Method::DELETE, ..Request::get(format!("/v1/nodes/{uuid}")) };
            match self.front.send(&request, ATTEMPT).await {
                // With 409 the node's cluster is left. An error here would hide the command that failed to
                // delete it.
                Attempt::Answered(reply) if matches!(reply.status, 200..300 | 409) => {}
                other => return Err(Error::Setup(format!("failed to delete the node {uuid}: {other}"))),
            }
        }
        Ok(())
    }
}

/// Returns whether the object is idle, its pods are ready, and its health, if it has one, is known.
fn rests(body: &Value) -> bool {
    let busy = text(body, "status").ends_with("_IN_PROGRESS") || text(body, "status") == "Pending";
    let starting = body.get("problem").is_some_and(|problem| text(problem, "cause").contains(PODS_STARTING));
    !busy && !starting && body.get("health_status").is_none_or(|health| !health.is_null())
}
