//! `POST /v1/join`: a booting node redeems its one-time token for its boot script, or reports the result of
//! its boot.
//!
//! Anyone may call this route, so a token is first looked up in the local state. One that is not there costs
//! no write, no quorum and no call to another member. The cluster's owner handles the others. A node repeats
//! its request after any failure.

use axum::body::Body;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::header;
use model::{
    cluster,
    id::ClusterId,
    ledger::{self, TOKEN_PREFIX},
    ownership,
    peer::{
        join::{JoinOutcome, JoinRequest, JoinResponse},
        method,
    },
};
use prost::Message as _;

use crate::{
    error::Error,
    rest::{
        call::Call,
        memory::{Account, Charge, estimate},
        reply::{Either, MediaType, NoContent, Raw, Reply},
    },
};

pub(crate) const PATH: &str = "/v1/join";

/// The most characters of a node's reason for a failure.
const MAX_REASON: usize = 500;
/// The most bytes of the logs of a failed boot, before they are encoded in Base64.
const MAX_LOG_BYTES: usize = 16 << 10;
/// The largest part of a snapshot.
const PART_BYTES: usize = 3 << 20;

pub(crate) enum Shell {}

impl MediaType for Shell {
    const NAME: &'static str = "text/x-shellscript";
}

/// One message for all causes reveals no cluster.
fn denied() -> Error {
    Error::unauthenticated("The join token is not valid.")
}

/// Returns text that is safe to store and to show: a log may have any bytes, and be cut within a character.
fn decode_log(encoded: &str) -> Result<String, Error> {
    let bytes = STANDARD.decode(encoded).map_err(|_| Error::invalid("log must be in Base64"))?;
    let printable = |byte: &u8| match byte {
        b' '..=b'~' | b'\n' => char::from(*byte),
        b'\t' => ' ',
        _ => '?',
    };
    Ok(bytes.iter().map(printable).collect())
}

fn read(call: &Call<'_>) -> Result<JoinRequest, Error> {
    let mut fields = call.fields()?;
    let token = fields.required("token");
    let claim = fields.required("claim");
    let log = fields.text_within("log", 0, MAX_LOG_BYTES.div_ceil(3) * 4).or(String::new());
    let request = JoinRequest {
        claim: ledger::digest(&claim),
        kubeadm_version: fields.text_within("kubeadm_version", 0, 64).or(String::new()),
        systemd_cgroups: fields.boolean("systemd_cgroups").or(false),
        succeeded: fields.boolean("succeeded").some(),
        reason: fields.text_within("reason", 0, MAX_REASON).or(String::new()).replace(char::is_control, " "),
        part: fields.integer("part", 0, u32::MAX).some(),
        ..JoinRequest::default()
    };
    fields.finish()?;
    let (cluster, secret) = token.split_once('.').ok_or_else(denied)?;
    Ok(JoinRequest {
        cluster: ClusterId::new(cluster.parse().map_err(|_| denied())?),
        token: ledger::digest(secret),
        log: decode_log(&log)?,
        ..request
    })
}

/// Returns the script or a part of a snapshot, or 204 if the report is recorded or the script is not ready.
pub(crate) async fn join(call: &Call<'_>) -> Result<Either<Reply<Raw<Shell>>, NoContent>, Error> {
    let request = read(call)?;
    let (owner, memory) = {
        let view = call.read_local().await?.view;
        ledger::row(&*view, request.cluster, &format!("{TOKEN_PREFIX}{}", request.token))?
            .ok_or_else(denied)?;
        let project = cluster::query::by_id(&*view, request.cluster)?.ok_or_else(denied)?.project_id;
        let memory = Charge::new(&call.app.memory, Account::of_project(project));
        if request.part.is_some() {
            memory.grow_to(estimate::request(PART_BYTES))?;
        }
        let owner = ownership::query::of(&*view, request.cluster)?
            .and_then(|row| row.owner())
            .ok_or_else(|| Error::busy("the cluster has no owner now"))?;
        (owner, memory)
    };
    let response =
        call.app.handle.call(owner, method::JOIN, request.encode_to_vec().into(), call.deadline).await;
    let response = response.map_err(|error| Error::busy(error.to_string()))?;
    let response = JoinResponse::decode(response).map_err(Error::internal)?;
    match response.outcome() {
        JoinOutcome::Denied => Err(denied()),
        JoinOutcome::Unfit => Err(Error::invalid(response.text)),
        JoinOutcome::Noted => Ok(Either::Right(NoContent::nothing())),
        JoinOutcome::Part => {
            memory.set(response.data.len())?;
            let body = Body::from(memory.attach(response.data.into()));
            Ok(Either::Left(Reply::raw(body).with(header::CONTENT_TYPE, "application/gzip")))
        }
        JoinOutcome::Script => {
            Ok(Either::Left(Reply::raw(Body::from(response.text)).with(header::CACHE_CONTROL, "no-store")))
        }
    }
}
