//! The members' routes for adoptions.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, anyhow, bail};
use input::percent::encoded;
use model::cluster::adoption::Stage;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::tools::import::service::{Object, STATUS, Service};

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
    fn of(object: Object) -> Result<Self> {
        let record: Self =
            serde_json::from_value(object.into()).context("the members' response is invalid")?;
        if Stage::ALL.iter().all(|stage| stage.word() != record.stage) {
            bail!("the stage {} is from a later release; use that release's command", record.stage);
        }
        Ok(record)
    }

    pub(super) fn stage(&self) -> Stage {
        Stage::ALL.into_iter().find(|stage| stage.word() == self.stage).unwrap_or(Stage::Held)
    }
}

#[derive(Debug)]
pub(crate) struct Members(pub(crate) Service);

impl Members {
    /// Makes sure that a 404 will mean a missing cluster, and not a missing route.
    pub(super) async fn check(&self) -> Result<()> {
        let status = match self.0.get(STATUS).await {
            Err(error) if error.status() == Some(404) => {
                bail!("the target is not Jeroboam; give the members' URL with --to")
            }
            result => result?,
        };
        let needed = model::version::ADOPTION;
        match status.get("cluster_version").and_then(Value::as_u64) {
            Some(version) if version >= needed.into() => Ok(()),
            _ => bail!(
                "an adoption needs cluster version {needed}; upgrade the members, and run `jeroboam upgrade \
                 finalize`"
            ),
        }
    }

    pub(super) async fn get(&self, uuid: &str) -> Result<Option<Record>> {
        match self.0.get(&format!("/jeroboam/adoptions/{uuid}")).await {
            Err(error) if error.status() == Some(404) => Ok(None),
            result => Record::of(result?).map(Some),
        }
    }

    /// Returns a template, or why it cannot be used.
    pub(super) async fn template(&self, uuid: &str) -> Result<Value, String> {
        match self.0.get(&format!("/clustertemplates/{}", encoded(uuid))).await {
            Ok(template) => Ok(template.into()),
            Err(error) if error.status() == Some(404) => {
                Err(format!("the template {uuid} does not exist; run `jeroboam import magnum` first"))
            }
            Err(error) => Err(format!("{:#}", anyhow!(error))),
        }
    }

    pub(super) async fn import(&self, request: &Value, is_dry_run: bool) -> Result<()> {
        self.0.post("/jeroboam/import/cluster", request, is_dry_run).await?;
        Ok(())
    }

    pub(super) async fn advance(&self, uuid: &str, stage: Stage) -> Result<Record> {
        let request = json!({"stage": stage.word()});
        let response = self.0.post(&format!("/jeroboam/adoptions/{uuid}"), &request, false).await?;
        Record::of(response)
    }
}
