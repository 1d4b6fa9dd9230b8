//! Interactive commands in containers and pods.
//!
//! The output is the response to the request that starts the command, and the input is sent in further
//! requests, to any member. Unlike a WebSocket, that works through every proxy, and a browser can
//! authenticate it with a header.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use model::{
    Class, Command, MemberId, View,
    command::{ContainerSession, WorkloadSession},
    container::serving::MAX_REPLICAS,
    id::ClusterId,
    peer::{
        Output, method,
        session::{SessionInput, SessionKey, SessionOpen, TerminalSize},
    },
};
use prost::Message as _;
use serde_json::json;

use super::{
    execution, operations, owner,
    relay::{Relay, Source},
    spec::COMMAND_MAX,
};
use crate::{
    error::Error,
    finalized,
    resource::workload,
    rest::{
        call::Call,
        decode::Fields,
        reply::{NoContent, Raw, Reply},
    },
    watch::{EventStream, sse_event},
};

/// The longest `data` of one request: 192 KiB in Base64.
const DATA_MAX: usize = 256 << 10;
const SIZE_MAX: u32 = 1000;

/// The kind of object that a route names.
#[derive(Clone, Copy)]
enum Kind {
    Container,
    Pod,
}

/// The object in which a command runs.
struct Place {
    cluster: ClusterId,
    key: SessionKey,
    source: Source,
    /// Writes the session's event.
    audit: Command,
}

impl Kind {
    const fn rule(self) -> &'static str {
        match self {
            Self::Container => "container:execute",
            Self::Pod => "pod:execute",
        }
    }

    /// Finds the object in the request's path, for the session with this ID.
    fn find(self, call: &Call<'_>, view: &(impl View + ?Sized), id: String) -> Result<Place, Error> {
        let key = SessionKey { id, user_id: call.caller.user_id.clone(), ..SessionKey::default() };
        Ok(match self {
            Self::Container => {
                let found = operations::find(call, view, call.param(0), self.rule())?;
                let audit = Command::ContainerSession(ContainerSession { id: found.id });
                Place {
                    cluster: found.cluster,
                    key: SessionKey { container: found.id, ..key },
                    source: Source::from(&found),
                    audit,
                }
            }
            Self::Pod => {
                let found = workload::classic::find_pod(call, view, self.rule())?;
                let audit = Command::WorkloadSession(WorkloadSession { id: found.id });
                Place {
                    cluster: found.cluster,
                    key: SessionKey { pod: Some(found.id), ..key },
                    source: Source::from(&found),
                    audit,
                }
            }
        })
    }
}

fn read_size(fields: &mut Fields) -> TerminalSize {
    TerminalSize {
        rows: fields.exact_integer("rows", 1, SIZE_MAX).or(24),
        columns: fields.exact_integer("columns", 1, SIZE_MAX).or(80),
    }
}

fn read_open(fields: &mut Fields, kind: Kind) -> SessionOpen {
    let mut open =
        SessionOpen { command: fields.required_within("command", COMMAND_MAX), ..SessionOpen::default() };
    match kind {
        Kind::Container => {
            let read_terminal =
                |fields: &mut Fields| (read_size(fields), fields.text("type").or("xterm".to_owned()));
            if let Some((size, term)) = fields.object("terminal", read_terminal) {
                open.terminal = Some(size);
                open.term = term;
            }
            open.replica = fields.exact_integer("replica", 1, MAX_REPLICAS).or(1) - 1;
        }
        // Kubernetes cannot set TERM.
        Kind::Pod => {
            open.terminal = fields.object("terminal", read_size);
            open.pod_container = fields.text("container").some();
            open.no_input = !fields.boolean("input").or(true);
        }
    }
    open
}

fn read_input(fields: &mut Fields) -> SessionInput {
    let encoded = fields.text_within("data", 0, DATA_MAX).or(String::new());
    let data = STANDARD.decode(encoded).unwrap_or_else(|_| {
        fields.add_error("data must be Base64");
        Vec::new()
    });
    let close = fields.boolean("close").or(false);
    let offset = fields.exact_integer("offset", 0, u32::MAX).some();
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
    read_open(fields, Kind::Container);
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_pod_open(fields: &mut Fields) {
    read_open(fields, Kind::Pod);
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_input(fields: &mut Fields) {
    read_input(fields);
}

/// `POST /v1/containers/{container}/sessions`
pub(crate) async fn open(call: &Call<'_>) -> Result<Reply<Raw<EventStream>>, Error> {
    start(call, Kind::Container).await
}

/// `POST /v1/pods/{pod}/sessions`
pub(crate) async fn pod_open(call: &Call<'_>) -> Result<Reply<Raw<EventStream>>, Error> {
    start(call, Kind::Pod).await
}

/// `POST /v1/containers/{container}/sessions/{session}`
pub(crate) async fn input(call: &Call<'_>) -> Result<NoContent, Error> {
    forward(call, Kind::Container).await
}

/// `POST /v1/pods/{pod}/sessions/{session}`
pub(crate) async fn pod_input(call: &Call<'_>) -> Result<NoContent, Error> {
    forward(call, Kind::Pod).await
}

async fn start(call: &Call<'_>, kind: Kind) -> Result<Reply<Raw<EventStream>>, Error> {
    call.allow_any(kind.rule())?;
    let mut fields = call.fields()?;
    let request = read_open(&mut fields, kind);
    fields.finish()?;
    let reading = call.read_newest().await?;
    let Place { cluster, key, source, audit } = kind.find(call, &*reading.view, call.uuid().to_string())?;
    finalized::require(&*reading.view, model::version::needed(&audit))?;
    // Otherwise a full member would tell a retry that nothing has run.
    if call.prior_outcome(&reading)?.is_some() {
        return Err(execution::requested_before());
    }
    drop(reading);
    let relay = Relay::reserve(call, kind.rule(), source)?;
    // Before the idempotency key is spent, so that the client can retry through a failover.
    owner::await_reachable(call, cluster).await?;
    if call.write(audit).await?.replayed {
        return Err(execution::requested_before());
    }
    let request = SessionOpen { key, ..request };
    let (member, output) = owner::open(call, cluster, method::SESSION_OPEN, &request.encode_to_vec()).await?;
    let opening = sse_event("open", None, &json!({"session": format!("{}.{}", member.0, request.key.id)}));
    let format = |output: Output| {
        let name = if output.stderr { "stderr" } else { "stdout" };
        Some(sse_event(name, None, &json!({"data": STANDARD.encode(output.data)})))
    };
    relay.respond(output, opening, format).await
}

async fn forward(call: &Call<'_>, kind: Kind) -> Result<NoContent, Error> {
    call.allow_any(kind.rule())?;
    let mut fields = call.fields()?;
    let input = read_input(&mut fields);
    fields.finish()?;
    let missing = || Error::missing("the session could not be found");
    let (member, id) = call.param(1).split_once('.').ok_or_else(missing)?;
    let member = MemberId(member.parse().map_err(|_| missing())?);
    let reading = call.read().await?;
    let key = kind.find(call, &*reading.view, id.to_owned())?.key;
    let is_known = model::member::query::all(&*reading.view)?.iter().any(|known| known.id() == member);
    if !is_known {
        return Err(missing());
    }
    drop(reading);
    let body = SessionInput { key, ..input }.encode_to_vec();
    match call.app.handle.call(member, method::SESSION_INPUT, body.into(), call.deadline).await {
        Ok(_) => Ok(Reply::nothing()),
        Err(raft::Error::Refused(reason)) => Err(Error::class(Class::Conflict, reason)),
        Err(error) => Err(Error::busy(error.to_string())),
    }
}
