//! Single requests to one member, without retries.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::{
    Error,
    chaos::faults::run::FaultRun,
    history::Recorder,
    rest::{Answer, Attempt, Endpoint, admin, baymodel},
    workload::creates,
};

/// The limit for one request.
pub(super) const REQUEST: Duration = Duration::from_secs(3);
/// The time for which a member is watched after it has started without its data.
pub(super) const WATCH: Duration = Duration::from_secs(4);
/// The creates of one watch, at most.
pub(super) const WATCH_CREATES: u64 = 60;
const POLL: Duration = Duration::from_millis(10);

/// Sends one recorded create to one endpoint, without retries. Returns the outcome and its latency.
pub(super) async fn create_once(
    recorder: &Recorder,
    endpoint: &Endpoint,
    name: &str,
    limit: Duration,
) -> (Attempt, Duration) {
    let begin = creates::invoke(recorder, name);
    let started = Instant::now();
    let attempt = endpoint.send(&baymodel::create(name, 0, name.to_owned()), limit).await;
    let answer = match &attempt {
        Attempt::Answered(reply) if reply.status < 300 => Answer::Done(reply.clone()),
        Attempt::Answered(reply) if reply.status < 500 => Answer::Refused(reply.clone()),
        other => Answer::Unknown(describe(other)),
    };
    recorder.record(creates::completed(begin, answer));
    (attempt, started.elapsed())
}

/// The HTTP status of a response.
pub(super) fn status(attempt: &Attempt) -> Option<u16> {
    if let Attempt::Answered(reply) = attempt { Some(reply.status) } else { None }
}

pub(super) fn succeeded(attempt: &Attempt) -> bool {
    status(attempt).is_some_and(|status| status < 300)
}

pub(super) fn describe(attempt: &Attempt) -> String {
    match attempt {
        Attempt::Answered(reply) => {
            format!("{} {}", reply.status, reply.body.to_string().chars().take(300).collect::<String>())
        }
        Attempt::Unreachable(reason) | Attempt::Lost(reason) => format!("no response ({reason})"),
    }
}

/// Sends creates to one member, ready or not. It may refuse them, but must not respond with another object,
/// or hang while it is ready. Returns the number of acknowledged creates.
pub(super) async fn watch(run: &mut FaultRun, member: &str, prefix: &str) -> Result<u64, Error> {
    let endpoint = run.endpoint(member)?;
    let started = Instant::now();
    let mut sent = 0;
    let mut acknowledged = 0;
    let mut first_problem = None;
    while started.elapsed() < WATCH && acknowledged < WATCH_CREATES {
        sent += 1;
        let name = format!("{prefix}-{sent}");
        let was_ready = admin::is_ready(&endpoint).await;
        let (attempt, latency) = create_once(&run.harness.recorder, &endpoint, &name, REQUEST).await;
        match &attempt {
            Attempt::Answered(reply) if succeeded(&attempt) => {
                acknowledged += 1;
                if reply.body["name"] != name.as_str() {
                    first_problem.get_or_insert(format!(
                        "{member} responded to the create of {name} with {}",
                        reply.body["name"]
                    ));
                }
            }
            _ if latency >= REQUEST && was_ready && admin::is_ready(&endpoint).await => {
                first_problem.get_or_insert(format!(
                    "{member} is ready, but did not respond to a create within {} s",
                    REQUEST.as_secs()
                ));
            }
            _ => sleep(POLL).await,
        }
    }
    if let Some(problem) = first_problem {
        run.summary.finding(problem);
    }
    Ok(acknowledged)
}
