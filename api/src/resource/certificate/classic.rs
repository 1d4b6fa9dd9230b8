//! The classic API's field for a certificate's cluster. Requests and responses carry it next to the current
//! one.

use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

pub(super) const CLUSTER: &str = "bay_uuid";

#[derive(Serialize, JsonSchema)]
pub(super) struct ClusterField {
    #[serde(rename = "bay_uuid")]
    pub(super) cluster: Uuid,
}
