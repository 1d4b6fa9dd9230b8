//! The members' routes for adoptions.

use std::collections::BTreeMap;

use model::cluster::adoption::Stage;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::tools::import::service::{Object, Service};

/// An adopted cluster as the members have it.
#[derive(Deserialize)]
pub(super) struct Record {
    stage: String,
    pub(super) name: String,
    pub(super) stack_id: String,
    pub(super) source: String,
    pub(super) status: String,
    pub(super) status_reason: Option<String>,
    pub(super) node_counts: BTreeMap<String, u32>,
    pub(super) servers: Vec<String>,
}

impl Record {
    fn of(object: Object) -> Result<Self, String> {
        let record: Self = serde_json::from_value(object.into())
            .map_err(|error| format!("the members' response is invalid: {error}"))?;
        let is_known = Stage::ALL.iter().any(|stage| stage.word() == record.stage);
        if is_known {
            Ok(record)
        } else {
            Err(format!("the stage {} is from a later release; use that release's command", record.stage))
        }
    }

    pub(super) fn stage(&self) -> Stage {
        Stage::ALL.into_iter().find(|stage| stage.word() == self.stage).unwrap_or(Stage::Held)
    }
}

#[derive(Debug)]
pub(crate) struct Members(pub(crate) Service);

impl Members {
    /// Makes sure that a 404 will mean a missing cluster, and not a missing route.
    pub(super) async fn check(&self) -> Result<(), String> {
        let status = self.0.get(crate::tools::import::service::STATUS).await.map_err(|error| match error
            .status()
        {
            Some(404) => "the target is not Jeroboam; give the members' URL with --to".to_owned(),
            _ => error.to_string(),
        })?;
        match status.get("cluster_version").and_then(Value::as_u64) {
            Some(version) if version >= model::version::ADOPTION.into() => Ok(()),
            _ => Err(format!(
                "an adoption needs cluster version {}; upgrade the members, and run `jeroboam upgrade \
                 finalize`",
                model::version::ADOPTION
            )),
        }
    }

    pub(super) async fn get(&self, uuid: &str) -> Result<Option<Record>, String> {
        match self.0.get(&format!("/jeroboam/adoptions/{uuid}")).await {
            Err(error) if error.status() == Some(404) => Ok(None),
            result => Record::of(result.map_err(|error| error.to_string())?).map(Some),
        }
    }

    pub(super) async fn import(&self, request: &Value, is_dry_run: bool) -> Result<(), String> {
        self.0
            .post("/jeroboam/import/cluster", request, is_dry_run)
            .await
            .map(drop)
            .map_err(|error| error.to_string())
    }

    pub(super) async fn advance(&self, uuid: &str, stage: Stage) -> Result<Record, String> {
        let response =
            self.0.post(&format!("/jeroboam/adoptions/{uuid}"), &json!({"stage": stage.word()}), false).await;
        Record::of(response.map_err(|error| error.to_string())?)
    }
}
