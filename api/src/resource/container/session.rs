//! Interactive commands in containers.
//!
//! The output is the response to the request that starts the command, and the input is sent in further requests, to any member. Unlike a
//! WebSocket, that works through every proxy, and a browser can authenticate it with a header.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use model::{
    Class, Command, MemberId,
    command::ContainerSession,
    container::{Container, serving::MAX_REPLICAS},
    peer::{
        Output, method,
        session::{SessionInput, SessionKey, SessionOpen, TerminalSize},
    },
};
use prost::Message as _;
use serde_json::json;

use super::{
    execution, operations, owner,
    relay::{self, Relay},
    spec::COMMAND_MAX,
};
use crate::{
    error::Error,
    rest::{
        call::Call,
        decode::Fields,
        reply::{NoContent, Raw, Reply},
    },
    watch::{EventStream, sse_event},
};

const RULE: &str = "container:execute";
/// The longest `data` of one request: 192 KiB in Base64.
const DATA_MAX: usize = 256 << 10;
const SIZE_MAX: u32 = 1000;

fn read_size(fields: &mut Fields) -> TerminalSize {
    TerminalSize { rows: fields.exact_integer("rows", 1, SIZE_MAX).or(24), columns: fields.exact_integer("columns", 1, SIZE_MAX).or(80) }
}

fn read_open(fields: &mut Fields) -> SessionOpen {
    let terminal = fields.object("terminal", |fields| (read_size(fields), fields.text("type").or("xterm".to_owned())));
    SessionOpen {
        key: SessionKey::default(),
        command: fields.required_within("command", COMMAND_MAX),
        replica: fields.exact_integer("replica", 1, MAX_REPLICAS).or(1) - 1,
        terminal: terminal.as_ref().map(|(size, _)| *size),
        term: terminal.map(|(_, term)| term).unwrap_or_default(),
    }
}

fn read_input(fields: &mut Fields) -> SessionInput {
    let data = STANDARD.decode(fields.text_within("data", 0, DATA_MAX).or(String::new())).unwrap_or_else(|_| {
        fields.add_error("data must be Base64");
        Vec::new()
    });
    let (close, offset) = (fields.boolean("close").or(false), fields.exact_integer("offset", 0, u32::MAX).some());
    // Otherwise all input after the first would be taken for a repetition.
    if offset.is_none() && !data.is_empty() {
        fields.add_error("data needs offset, the number of bytes that were sent before");
    }
    SessionInput {
        key: SessionKey::default(),
        offset: offset.unwrap_or(0).into(),
        data,
        close,
        terminal: fields.object("terminal", read_size),
    }
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_open(fields: &mut Fields) {
    read_open(fields);
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_input(fields: &mut Fields) {
    read_input(fields);
}

fn key(call: &Call<'_>, container: &Container, id: String) -> SessionKey {
    SessionKey { id, container: container.id, user_id: call.caller.user_id.clone() }
}

/// `POST /v1/containers/{container}/sessions`
pub(crate) async fn open(call: &Call<'_>) -> Result<Reply<Raw<EventStream>>, Error> {
    call.allow_any(RULE)?;
    let mut fields = call.fields()?;
    let request = read_open(&mut fields);
    fields.finish()?;
    let reading = call.read_newest().await?;
    let container = operations::find(call, &*reading.view, call.param(0), RULE)?;
    relay::require_upgrade(&*reading.view)?;
    drop(reading);
    let relay = Relay::reserve(call, RULE, &container)?;
    // Before the idempotency key is spent, so that the client can retry through a failover.
    owner::await_reachable(call, &container).await?;
    if call.write(Command::ContainerSession(ContainerSession { id: container.id })).await?.replayed {
        return Err(execution::requested_before());
    }
    let request = SessionOpen { key: key(call, &container, call.uuid().to_string()), ..request };
    let (member, output) = owner::open(call, container.cluster, method::SESSION_OPEN, &request.encode_to_vec()).await?;
    let opening = sse_event("open", None, &json!({"session": format!("{}.{}", member.0, request.key.id)}));
    let format = |output: Output| {
        Some(sse_event(if output.stderr { "stderr" } else { "stdout" }, None, &json!({"data": STANDARD.encode(output.data)})))
    };
    relay.respond(output, opening, format).await
}

/// `POST /v1/containers/{container}/sessions/{session}`
pub(crate) async fn input(call: &Call<'_>) -> Result<NoContent, Error> {
    call.allow_any(RULE)?;
    let mut fields = call.fields()?;
    let input = read_input(&mut fields);
    fields.finish()?;
    let missing = || Error::missing("the session could not be found");
    let (member, id) =
        call.param(1).split_once('.').and_then(|(member, id)| Some((MemberId(member.parse().ok()?), id))).ok_or_else(missing)?;
    let reading = call.read().await?;
    let container = operations::find(call, &*reading.view, call.param(0), RULE)?;
    model::member::query::all(&*reading.view)?.iter().find(|known| known.id() == member).ok_or_else(missing)?;
    drop(reading);
    let input = SessionInput { key: key(call, &container, id.to_owned()), ..input };
    match call.app.handle.call(member, method::SESSION_INPUT, input.encode_to_vec().into(), call.deadline).await {
        Ok(_) => Ok(Reply::nothing()),
        Err(raft::Error::Refused(reason)) => Err(Error::class(Class::Conflict, reason)),
        Err(error) => Err(Error::busy(error.to_string())),
    }
}
