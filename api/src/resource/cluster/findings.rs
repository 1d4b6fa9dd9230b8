//! The field `findings` of a cluster. Not part of Magnum's API.

use model::cluster::{Observed, finding};
use schemars::JsonSchema;
use serde::Serialize;

/// Something that is wrong with a cluster.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ClusterFinding")]
pub(super) struct FindingResponse {
    /// Stable, unlike the sentences.
    code: &'static str,
    /// Whether the cluster is healthy despite it.
    warning: bool,
    cause: String,
    remedy: String,
    /// The words of a library or of another program.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    detail: Option<String>,
}

pub(super) fn of(observed: &Observed) -> Vec<FindingResponse> {
    let response = |finding::Finding { code, cause, remedy, detail }| FindingResponse {
        code: code.word(),
        warning: code.is_warning(),
        cause,
        remedy,
        detail,
    };
    finding::all(&observed.health_reason).into_iter().map(response).collect()
}
