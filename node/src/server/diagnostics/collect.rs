//! The peer RPC that fetches a member's report and metrics.

use std::{sync::Weak, time::Duration};

use anyhow::{Context as _, Result};
use bytes::Bytes;
use model::MemberId;
use raft::{Handle, Refused};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{Diagnostics, Report, upgrade};

/// The RPC's name; handled by [`respond`].
pub(crate) const METHOD: &str = "node.diagnostics";

const TIMEOUT: Duration = Duration::from_secs(5);

/// One member's part of a debug bundle.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Collected {
    pub(crate) report: Report,
    /// The body of `/metrics`.
    pub(crate) metrics: String,
}

/// Fetches the diagnostics of a member, which may be this one.
pub(crate) async fn collect(handle: &Handle, member: MemberId) -> Result<Collected> {
    let response = handle.call(member, METHOD, Bytes::new(), Instant::now() + TIMEOUT).await;
    let response = response.with_context(|| format!("no report from member {member}"))?;
    serde_json::from_slice(&response)
        .with_context(|| format!("failed to decode the report of member {member}"))
}

/// Encodes the response to [`METHOD`].
pub(crate) async fn respond(diagnostics: &Weak<Diagnostics>) -> Result<Bytes, Refused> {
    let diagnostics = upgrade(diagnostics).map_err(Refused::new)?;
    let metrics = diagnostics.member.get().map(|member| member.app.metrics()).unwrap_or_default();
    let collected = Collected { report: diagnostics.report().await, metrics };
    serde_json::to_vec(&collected).map(Bytes::from).map_err(|error| Refused::new(error.to_string()))
}
