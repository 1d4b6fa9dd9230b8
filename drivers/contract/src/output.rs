//! Checks for logs and exec.

use bytes::Bytes;
use drivers_core::{Class, Error, LogOptions, limit};
use futures::{StreamExt, stream::BoxStream};

use crate::{CheckResult, Fixture, LONG_RUNNING, ensure, fails, succeeds, until};

/// Checks demultiplexing, filtering, following and truncation of logs.
pub async fn logs(fixture: &Fixture) -> CheckResult {
    let nothing = fixture.engine.logs(fixture.id(52), &LogOptions::default()).await.map(|_| "a stream");
    ensure(
        fails("logs of what is not there", nothing)?.class() == Class::Gone,
        "logs of what is not there are gone",
    )?;
    let line = "sh -c 'echo \"to out $WORD\"; echo to err >&2; trap \"exit 0\" TERM; while true; do sleep \
                0.1; done'";
    let mut desired = fixture.desired(51, line);
    desired.spec.environment.insert("WORD".to_owned(), "a  b".to_owned());
    succeeds("create", fixture.engine.create(&fixture.mark(1), &desired).await)?;
    succeeds("start", fixture.engine.start(&fixture.mark(1), desired.id).await)?;
    let all = LogOptions::default();
    until(10, "logs show both streams, with the environment in them", || async {
        let text = text(fixture, &all).await?;
        Ok(text.contains("to out a  b\n")
            && text.contains("to err\n")
            && text.len() == "to out a  b\nto err\n".len())
    })
    .await?;
    let out = text(fixture, &LogOptions { stderr: false, ..all.clone() }).await?;
    ensure(out == "to out a  b\n", "standard output can be had alone")?;
    let err = text(fixture, &LogOptions { stdout: false, ..all.clone() }).await?;
    ensure(err == "to err\n", "standard error can be had alone")?;
    let tail = text(fixture, &LogOptions { tail: Some(1), ..all.clone() }).await?;
    ensure(tail.lines().count() == 1, "the last line can be had alone")?;
    let timed = text(fixture, &LogOptions { timestamps: true, ..all.clone() }).await?;
    ensure(
        timed.lines().count() == 2 && timed.lines().all(|line| line.starts_with("20")),
        "lines can be had with their times",
    )?;

    let options = LogOptions { follow: true, ..all };
    let followed = succeeds("following logs", fixture.engine.logs(desired.id, &options).await)?;
    let reader = tokio::time::timeout(limit::STOP + limit::SILENCE, read(followed));
    let stopper = async { succeeds("stop", fixture.engine.stop(&fixture.mark(1), desired.id).await) };
    let (read, stopped) = futures::join!(reader, stopper);
    stopped?;
    let read = read.map_err(|_| "followed logs do not end when the container does")?;
    ensure(read?.0.contains("to err\n"), "followed logs show what was said")?;
    fixture.end(51).await
}

/// Checks exec output, exit codes, truncation and invalid requests.
pub async fn executions(fixture: &Fixture) -> CheckResult {
    let nothing = fixture.engine.execute(&fixture.mark(1), fixture.id(62), "true").await;
    ensure(
        fails("an execution in what is not there", nothing)?.class() == Class::Gone,
        "an execution in what is not there is gone",
    )?;
    fixture.run(61, LONG_RUNNING).await?;
    let (output, exit) = run(fixture, "sh -c 'echo \"one  two\"; echo three >&2; exit 3'").await?;
    ensure(output.contains("one  two\n") && output.contains("three\n"), "an execution shows both streams")?;
    ensure(exit == Some(3), "an execution tells its exit status")?;
    ensure(run(fixture, "true").await? == (String::new(), Some(0)), "a silent one too")?;
    let (_, exit) = run(fixture, "/no/such/program").await?;
    ensure(exit.is_some_and(|code| code != 0), "a program that is not there does not succeed")?;

    let (output, exit) = run(fixture, "sh -c 'head -c 3000000 /dev/zero | tr \"\\0\" x; exit 4'").await?;
    let bound = usize::try_from(limit::EXECUTE_BYTES).unwrap_or(usize::MAX);
    ensure(
        output.contains("was cut") && output.len() >= bound && output.len() < bound + 64,
        "output beyond its bound is cut, with a note",
    )?;
    ensure(exit == Some(4), "what was cut tells its exit status all the same")?;

    for invalid in ["", "  ", "echo 'open"] {
        let response = fixture.engine.execute(&fixture.mark(1), fixture.id(61), invalid).await;
        ensure(
            fails("a senseless command", response)?.class() == Class::Refused,
            "a senseless command is refused",
        )?;
    }
    succeeds("stop", fixture.engine.stop(&fixture.mark(1), fixture.id(61)).await)?;
    let response = fixture.engine.execute(&fixture.mark(1), fixture.id(61), "true").await;
    ensure(
        fails("an execution in what is stopped", response)?.class() == Class::State,
        "an execution in what is stopped is refused for its state",
    )?;
    fixture.end(61).await
}

async fn run(fixture: &Fixture, command: &str) -> Result<(String, Option<i64>), String> {
    let execution =
        succeeds("execute", fixture.engine.execute(&fixture.mark(1), fixture.id(61), command).await)?;
    let (output, _) = read(execution.output).await?;
    Ok((output, succeeds("exit status", execution.exit.await)?))
}

async fn text(fixture: &Fixture, options: &LogOptions) -> Result<String, String> {
    let stream = succeeds("logs", fixture.engine.logs(fixture.id(51), options).await)?;
    Ok(read(stream).await?.0)
}

/// Collects a stream as text, and counts its chunks.
async fn read(mut stream: BoxStream<'static, Result<Bytes, Error>>) -> Result<(String, usize), String> {
    let mut bytes = Vec::new();
    let mut chunks = 0;
    while let Some(chunk) = stream.next().await {
        bytes.extend_from_slice(&succeeds("reading on", chunk)?);
        chunks += 1;
    }
    String::from_utf8(bytes)
        .map(|text| (text, chunks))
        .map_err(|error| format!("output must be free of framing: {error}"))
}
