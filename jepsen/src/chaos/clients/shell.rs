//! Somebody's terminal: types one command after the other and keeps how each ended.

use std::{path::PathBuf, process::Stdio, sync::atomic::Ordering, time::Duration};

use reqwest::Method;
use serde_json::Value;
use tokio::{
    process::Command,
    time::{Instant, sleep, timeout},
};

use super::{
    Busy,
    client::Client,
    commands::{Step, Who},
};
use crate::{
    Error,
    rest::{Attempt, Endpoint, Request},
};

/// How long a command may take: calls of containers wait up to two minutes for their owner.
const LIMIT: Duration = Duration::from_secs(240);
/// How long something may go on at an object.
const REST: Duration = Duration::from_secs(120);
/// How often that is looked at.
const LOOK: Duration = Duration::from_millis(200);
/// How long one look may take.
const ATTEMPT: Duration = Duration::from_secs(30);

/// How a step ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Ended {
    /// The exit status; none when it did not end by itself in time.
    pub(super) code: Option<i32>,
    /// What it printed.
    pub(super) out: String,
    /// What it complained of.
    pub(super) errors: String,
    /// How long it took.
    pub(super) took: Duration,
}

/// One client's terminal.
#[derive(Debug)]
pub(super) struct Shell {
    /// The client.
    pub(super) client: &'static Client,
    /// What is typed.
    pub(super) steps: Vec<Step>,
    /// Where clients are installed.
    pub(super) installed: PathBuf,
    /// Where it stands; the same each time, because its path is printed.
    pub(super) folder: PathBuf,
    /// What a member of the project has in the environment.
    pub(super) member: Vec<(&'static str, String)>,
    /// The same of an administrator.
    pub(super) administrator: Vec<(&'static str, String)>,
    /// What stands for a word in braces.
    pub(super) words: Vec<(&'static str, String)>,
    /// The balancer, as the member of the project sees it.
    pub(super) front: Endpoint,
    /// Commands under way, of all terminals.
    pub(super) busy: Busy,
}

impl Shell {
    /// Types everything; `told` hears of each step.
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

    async fn typed(&self, who: Who, words: &str) -> Result<Ended, Error> {
        let wrong = |reason: String| Error::Program { program: format!("{} {words}", self.client.name), reason };
        let (program, mut arguments) = self.client.program(&self.installed);
        let words = self.words.iter().fold(words.to_owned(), |words, (name, value)| words.replace(&format!("{{{name}}}"), value));
        arguments.extend(shlex::split(&words).unwrap_or_default().into_iter().skip(1));
        let own = if who == Who::Member { &self.member } else { &self.administrator };
        let mut command = Command::new(program);
        command.args(arguments).env_clear().envs(self.environment()).envs(own.iter().map(|(name, value)| (name, value)));
        command.current_dir(&self.folder).stdin(Stdio::null()).kill_on_drop(true);
        self.busy.fetch_add(1, Ordering::Relaxed);
        let output = timeout(LIMIT, command.output()).await;
        self.busy.fetch_sub(1, Ordering::Relaxed);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        match output {
            Ok(Ok(output)) => {
                Ok(Ended { code: output.status.code(), out: text(&output.stdout), errors: text(&output.stderr), ..Ended::default() })
            }
            Ok(Err(error)) => Err(wrong(error.to_string())),
            Err(_) => Ok(Ended { errors: format!("did not end within {} s", LIMIT.as_secs()), ..Ended::default() }),
        }
    }

    /// What every program finds, whoever types.
    fn environment(&self) -> [(&'static str, String); 9] {
        let programs = self.client.programs(&self.installed);
        [
            ("PATH", format!("{}:/usr/bin:/bin", programs.display())),
            ("HOME", self.folder.display().to_string()),
            ("SHELL", "/bin/sh".to_owned()),
            ("LANG", "C.UTF-8".to_owned()),
            // One client puts tags into a set, and sends them in the order in which they come out.
            ("PYTHONHASHSEED", "0".to_owned()),
            // Packages of ten years complain of each other.
            ("PYTHONWARNINGS", "ignore".to_owned()),
            ("ANSIBLE_NOCOLOR", "1".to_owned()),
            ("ANSIBLE_LOCALHOST_WARNING", "False".to_owned()),
            ("ANSIBLE_INVENTORY_UNPARSED_WARNING", "False".to_owned()),
        ]
    }

    /// Waits until nothing goes on at an object, or until it is gone. Its status at the end is what the step "prints".
    async fn waited(&self, object: &str, gone: bool) -> Ended {
        let began = Instant::now();
        let mut last = String::new();
        while began.elapsed() < REST {
            last = match self.front.send(&Request::get(format!("/v1/{object}")).newest(), ATTEMPT).await {
                Attempt::Answered(reply) if reply.status == 404 => {
                    return Ended { code: Some(i32::from(!gone)), out: "gone".to_owned(), ..Ended::default() };
                }
                Attempt::Answered(reply) if reply.status == 200 && !gone && rests(&reply.body) => {
                    return Ended { code: Some(0), out: status(&reply.body).to_owned(), ..Ended::default() };
                }
                Attempt::Answered(reply) => format!("{} {}", reply.status, reply.body),
                Attempt::Unreachable(reason) | Attempt::Lost(reason) => reason,
            };
            sleep(LOOK).await;
        }
        Ended { errors: format!("not within {} s: {last}", REST.as_secs()), ..Ended::default() }
    }

    /// Takes away what is left of the time before and what its own commands cannot remove: rows of nodes.
    async fn clear(&self) -> Result<(), Error> {
        let reply = self.front.ask(&Request::get("/v1/nodes"), ATTEMPT).await?;
        let rows = reply.body.get("nodes").and_then(Value::as_array).cloned().unwrap_or_default();
        for uuid in rows.iter().filter_map(|row| row.get("uuid").and_then(Value::as_str)) {
            let request = Request { method: Method::DELETE, ..Request::get(format!("/v1/nodes/{uuid}")) };
            self.front.ask(&request, ATTEMPT).await?;
        }
        Ok(())
    }
}

fn status(body: &Value) -> &str {
    body.get("status").and_then(Value::as_str).unwrap_or_default()
}

/// Nothing goes on, and where health is shown, it is known.
fn rests(body: &Value) -> bool {
    let busy = status(body).ends_with("_IN_PROGRESS") || status(body) == "Pending";
    !busy && body.get("health_status").is_none_or(|health| !health.is_null())
}
