//! Shows the progress of event sinks, and removes abandoned ones.

use model::{Command, command::SinkClose, event, meta::Meta, sink::query};
use schemars::JsonSchema;
use serde::Serialize;

use super::RULE;
use crate::{
    error::Error,
    rest::{
        call::Call,
        reply::{NoContent, Reply},
        time::Timestamp,
    },
};

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Sink")]
struct SinkResponse<'a> {
    name: &'a str,
    /// The log index up to which events were delivered.
    cursor: u64,
    /// Events not yet delivered.
    lag: u64,
    /// Records delivered.
    records: u64,
    /// Events that expired before delivery.
    lost: u64,
    opened_at: Timestamp,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Sinks<'a> {
    sinks: Vec<SinkResponse<'a>>,
    /// Events currently stored.
    events: u64,
    /// The retention limit, in events.
    keep: u64,
    /// Additional events retained for lagging sinks.
    backlog: u64,
}

/// `GET /v1/jeroboam/sinks`
pub(crate) async fn list(call: &Call<'_>) -> Result<Reply<Sinks<'static>>, Error> {
    call.allow(RULE)?;
    let reading = call.read().await?;
    let meta = Meta::read(&*reading.view)?;
    let sinks = query::all(&*reading.view)?;
    let (keep, backlog) = event::bounds(&meta);
    let rows = sinks.iter().map(|sink| SinkResponse {
        name: &sink.name,
        cursor: sink.cursor,
        lag: query::lag(&meta, sink),
        records: sink.records,
        lost: sink.lost,
        opened_at: Timestamp(sink.opened_ms),
    });
    Reply::json(&Sinks { sinks: rows.collect(), events: meta.events, keep, backlog })
}

/// `DELETE /v1/jeroboam/sinks/{sink}`: stops retaining events for a sink. One that is still configured
/// reopens as a new sink.
pub(crate) async fn close(call: &Call<'_>) -> Result<NoContent, Error> {
    call.allow(RULE)?;
    call.write(Command::SinkClose(SinkClose { name: call.param(0).to_owned() })).await?;
    Ok(Reply::nothing())
}
