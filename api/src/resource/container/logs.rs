//! `GET /v1/containers/{container}/logs`: the newest output so far, or with `follow` or `stream` all of it as
//! server-sent events.
//!
//! Each event's ID is a position in the engine's log, so a client resumes at any member without losing or
//! repeating a line.

use model::{
    container::serving::MAX_REPLICAS,
    id::ClusterId,
    peer::{LogsRequest, method},
};
use prost::Message as _;
use serde_json::json;

use super::{
    classic::Output,
    collected::Collected,
    fault, operations, owner,
    relay::{self, Relay},
};
use crate::{
    error::Error,
    finalized,
    rest::{
        call::Call,
        reply::{Either, Raw, Reply},
    },
    watch::{EventStream, sse_event},
};

const RULE: &str = "container:logs";
/// Few logs have shorter lines on average.
const SHORT_LINE_BYTES: u32 = 32;
const NANOSECONDS: u64 = 1_000_000_000;

/// A position in a log. Timestamps may repeat, and those of standard output and standard error may be out of
/// order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, derive_more::Display)]
#[display("{}:{}", self.time, self.lines)]
struct Cursor {
    /// The latest timestamp so far, in Unix nanoseconds.
    time: u64,
    /// The number of lines from the first with that timestamp on.
    lines: u64,
}

impl Cursor {
    fn parse(text: &str) -> Result<Self, Error> {
        let parts = text.split_once(':').and_then(|(time, lines)| time.parse().ok().zip(lines.parse().ok()));
        parts
            .map(|(time, lines)| Self { time, lines })
            .ok_or_else(|| Error::invalid("after must be the id of an event of these logs"))
    }
}

/// Numbers the lines of a log, and drops those that the client has.
#[derive(Debug, Default)]
struct Lines {
    resumed: Cursor,
    position: Cursor,
}

impl Lines {
    /// Takes a line with the engine's timestamp, and returns it without, unless it is to be dropped.
    fn accept<'a>(&mut self, line: &'a str) -> Option<&'a str> {
        let time = |stamp: &str| u64::try_from(stamp.parse::<jiff::Timestamp>().ok()?.as_nanosecond()).ok();
        let (time, text) =
            line.split_once(' ').and_then(|(stamp, text)| Some((time(stamp)?, text))).unwrap_or((0, line));
        self.position = if time > self.position.time {
            Cursor { time, lines: 1 }
        } else {
            Cursor { lines: self.position.lines + 1, ..self.position }
        };
        ((self.position.time, self.position.lines) > (self.resumed.time, self.resumed.lines)).then_some(text)
    }
}

/// Returns Unix seconds, within the range that engines take.
fn parse_since(text: &str) -> Result<u32, Error> {
    let seconds =
        text.parse::<i64>().ok().or_else(|| Some(text.parse::<jiff::Timestamp>().ok()?.as_second()));
    let seconds = seconds.and_then(|seconds| i32::try_from(seconds.max(0)).ok()).map(i32::unsigned_abs);
    seconds.ok_or_else(|| {
        Error::invalid("since must be a time before 2038, in Unix seconds or as in 2027-01-31T12:00:00Z")
    })
}

/// Collects as much of the end of a log as a response holds, without reading a long log from its beginning.
async fn collect_end(call: &Call<'_>, cluster: ClusterId, request: LogsRequest) -> Result<Collected, Error> {
    let read = async |lines: u32| {
        let tail = Some(request.tail.map_or(lines, |wanted| wanted.min(lines)));
        let request = LogsRequest { tail, ..request.clone() }.encode_to_vec();
        owner::collect(call, owner::stream(call, cluster, method::LOGS, &request).await?).await
    };
    // A line has at least one byte, so this many always fill the response.
    let enough = u32::try_from(call.app.settings.max_output_bytes).unwrap_or(u32::MAX).saturating_add(1);
    let usual = enough / SHORT_LINE_BYTES;
    // An engine counts the lines of both outputs before it drops those of one.
    let is_filtered = request.no_stdout || request.no_stderr;
    if is_filtered || request.tail.is_some_and(|wanted| wanted <= usual) {
        return read(enough).await;
    }
    let newest = read(usual).await?;
    // An engine also counts the parts of a long line, so only far fewer lines prove that the log was whole.
    if newest.is_truncated() || newest.line_count() < usual as usize / 2 {
        return Ok(newest);
    }
    // So many more lines may take the engine longer than the request has.
    Ok(read(enough).await.unwrap_or_else(|_| newest.truncated()))
}

/// `GET /v1/containers/{container}/logs?tail=&follow=&stream=&output=&replica=&after=&since=&timestamps=`
pub(crate) async fn show(call: &Call<'_>) -> Result<Either<Reply<Output>, Reply<Raw<EventStream>>>, Error> {
    call.allow_any(RULE)?;
    let tail = call.query.number("tail", 0..=u32::MAX)?;
    let follow = call.query.flag("follow")?.unwrap_or(false);
    let replica = call.query.number("replica", 1..=MAX_REPLICAS)?.map_or(0, |number| number - 1);
    let since = call.query.get("since").map(parse_since).transpose()?;
    let timestamps = call.query.flag("timestamps")?.unwrap_or(false);
    let is_relayed = call.query.flag("stream")?.unwrap_or(false);
    let only = call.query.get("output");
    if only.is_some_and(|only| !["stdout", "stderr"].contains(&only)) {
        return Err(Error::invalid("output must be stdout or stderr"));
    }
    if !follow && !is_relayed && call.query.get("after").is_some() {
        return Err(Error::invalid("after needs follow=true or stream=true"));
    }
    let reading = call.read().await?;
    let container = operations::find(call, &*reading.view, call.param(0), RULE)?;
    if follow || replica > 0 || since.is_some() {
        relay::require_upgrade(&*reading.view)?;
    }
    if is_relayed {
        finalized::require(&*reading.view, model::version::CONTAINER_OPTIONS)?;
    }
    drop(reading);
    let request = LogsRequest {
        container: container.id,
        tail,
        follow,
        replica,
        since,
        timestamps,
        is_relayed,
        no_stdout: only == Some("stderr"),
        no_stderr: only == Some("stdout"),
    };
    if !follow && !is_relayed {
        let collected = collect_end(call, container.cluster, request).await?;
        return match &collected.ended {
            Some(ended) if ended.reason.is_some() => Err(fault::of_stream(ended)),
            _ => Reply::json(&collected.logs()).map(Either::Left),
        };
    }

    let after = call.last_event().map(Cursor::parse).transpose()?;
    let mut request = LogsRequest { timestamps: true, ..request };
    if let Some(after) = after {
        let second_before = (after.time / NANOSECONDS).saturating_sub(1);
        request.since = since.max(Some(u32::try_from(second_before).unwrap_or(u32::MAX)));
        request.tail = None;
    }
    let relay = Relay::reserve(call, RULE, &container)?;
    // Without earlier lines there is no timestamp of the engine to resume from.
    let now = (tail == Some(0)).then(|| Cursor {
        time: call.app.handle.platform().wall.now_ms().saturating_mul(1_000_000),
        lines: 0,
    });
    let opening = sse_event("open", after.or(now).map(|cursor| cursor.to_string()), &json!({}));
    let mut lines = Lines { resumed: after.unwrap_or_default(), ..Lines::default() };
    let format = move |output: model::peer::Output| {
        let line = String::from_utf8_lossy(&output.data);
        let text = lines.accept(&line)?;
        let data = json!({"output": if timestamps { &*line } else { text }});
        Some(sse_event("output", Some(lines.position.to_string()), &data))
    };
    let output = owner::stream(call, container.cluster, method::LOGS, &request.encode_to_vec()).await?;
    relay.respond(output, opening, format).await.map(Either::Right)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resuming_after_any_line_gives_exactly_the_rest() {
        let stamped =
            |(number, time): (usize, u32)| format!("2026-01-01T00:00:00.00000000{time}Z line {number}\n");
        let log = Vec::from_iter([1, 3, 3, 2, 3, 5, 4, 5, 6].into_iter().enumerate().map(stamped));
        let read = |resumed| {
            let mut lines = Lines { resumed, ..Lines::default() };
            Vec::from_iter(
                log.iter().filter_map(|line| Some((lines.accept(line)?, lines.position.to_string()))),
            )
        };
        let whole = read(Cursor::default());
        assert_eq!((whole.len(), whole[3].0), (9, "line 3\n"));
        for (index, (_, id)) in whole.iter().enumerate() {
            assert_eq!(read(Cursor::parse(id).unwrap()), whole[index + 1..], "{id}");
        }
        assert_eq!(Lines::default().accept("no timestamp"), Some("no timestamp"));
        assert!(["", "1", "1:", "-1:1", "1:2:3"].iter().all(|text| Cursor::parse(text).is_err()));
    }
}
