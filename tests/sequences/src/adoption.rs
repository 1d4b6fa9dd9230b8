//! The operator's steps of an adoption, as the members see them. The tests of `node` cover the command's
//! other side.
//!
//! A step is a list of parts. The choices 1 and 2 leave out so many parts at its end, as if the command had
//! been killed. The choices 3 to 5 do the same as 0 to 2, and then kill the member. With an odd choice, the
//! controllers resume in the middle of the next pass.

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};
use testkit::backend::magnum::MagnumCluster;

use crate::{
    member::POLL,
    requests,
    run::{Run, TICK},
    sequence::{Action, Step},
    site::{adoption::Stage, text},
};

const MAX_ATTEMPTS: usize = 8;

#[derive(Clone, Copy, Debug)]
enum Part {
    Import,
    Pause,
    Advance(Stage),
    /// Cluster API resumes, and takes the workers back.
    Return,
    /// The controllers lose their credentials.
    Revoke,
}

fn route() -> String {
    format!("/v1/jeroboam/adoptions/{}", MagnumCluster::UUID)
}

impl Run {
    /// Returns the stage, unless the members lack the cluster.
    async fn stage(&self) -> Result<Option<Stage>> {
        let response = self.member.send(&format!("GET {}", route()), &Value::Null, false).await?;
        let site = self.site.lock();
        let shown = response.json();
        if response.status == 404 {
            let is_new = site.adoption.as_ref().is_some_and(|adoption| adoption.moves == 0);
            ensure!(
                is_new || site.stage() == Some(Stage::Returned),
                "invariant 6, the members have lost the cluster"
            );
            return site
                .left_by_return()
                .map_or(Ok(None), |left| bail!("invariant 6, the return left {left}"));
        }
        ensure!(
            site.stage().is_some_and(|stage| shown["stage"] == word(stage)),
            "invariant 6, the stage has changed unasked: {shown}"
        );
        Ok(site.stage())
    }

    /// Performs one of the adoption's actions, and returns the last response.
    pub(crate) async fn adopt(&mut self, action: Action, choice: usize) -> Result<String> {
        use Part::{Advance, Import, Pause, Return, Revoke};
        let Some(can_resume) = self.site.lock().adoption.as_ref().map(|found| found.has_credentials) else {
            return Ok("no target".to_owned());
        };
        let stage = self.stage().await?;
        let is_paused = self.site.lock().is_controlled();
        let parts: &[Part] = match (action, stage) {
            (Action::ControllersResume, _) if can_resume => {
                match choice % 2 {
                    0 => self.site.lock().set_paused(false),
                    _ => self.site.lock().edit_adoption(|adoption| adoption.resumes_in_pass = true),
                }
                return Ok("done".to_owned());
            }
            (Action::Hold, None | Some(Stage::Held)) => &[Import],
            (Action::Manage, None | Some(Stage::Held)) => &[Import, Pause, Import, Advance(Stage::Managed)],
            (Action::Manage, Some(Stage::Managed)) => &[Pause],
            (Action::GoBack, Some(Stage::Held | Stage::Managed | Stage::Returning)) => {
                &[Advance(Stage::Returning), Return, Advance(Stage::Returned)]
            }
            (Action::GoBack, Some(Stage::Returned)) => &[Advance(Stage::Returned)],
            (Action::Commit, Some(Stage::Managed)) if is_paused && self.site.lock().api_works() => {
                &[Advance(Stage::Committing), Revoke, Advance(Stage::Committed)]
            }
            (Action::Commit, Some(Stage::Committing)) => &[Revoke, Advance(Stage::Committed)],
            _ => return Ok("no target".to_owned()),
        };
        let mut response = String::new();
        for &part in &parts[..parts.len().saturating_sub(choice % 3).max(1)] {
            response = self.perform(part).await?;
            self.site.lock().log(format_args!("{part:?}: {response}"));
            if !response.starts_with("200") {
                break;
            }
        }
        if choice >= 3 {
            self.restart_member().await?;
        }
        Ok(response)
    }

    async fn perform(&mut self, part: Part) -> Result<String> {
        match part {
            Part::Import if !self.site.lock().is_adoptable() => {
                return Ok("the inspection refuses it".to_owned());
            }
            Part::Import => return self.import().await,
            Part::Pause if !self.site.lock().api_works() => return Ok("its API is down".to_owned()),
            Part::Pause => {
                self.site.lock().set_paused(true);
                self.wait(TICK).await?;
            }
            Part::Advance(stage) => {
                return self
                    .request_stage(stage, &format!("POST {}", route()), &json!({"stage": word(stage)}))
                    .await;
            }
            Part::Return => {
                let size = self.member.get(&route()).await?["node_counts"]["default-worker"]
                    .as_u64()
                    .unwrap_or_default()
                    .try_into()?;
                let mut site = self.site.lock();
                site.set_paused(false);
                site.return_workers(size);
            }
            Part::Revoke => self.site.lock().edit_adoption(|adoption| adoption.has_credentials = false),
        }
        Ok("200".to_owned())
    }

    async fn import(&mut self) -> Result<String> {
        let template = self.member.get("/v1/clustertemplates/old").await?;
        let is_new = self.stage().await?.is_none();
        let request = self
            .site
            .lock()
            .adoption
            .as_ref()
            .map(|adoption| adoption.cluster.import_request(text(&template["uuid"])));
        let mut request = request.unwrap_or_default();
        request["labels"] = requests::labels();
        request["create_timeout"] = 5.into();
        request["labels"]["auto_healing_after"] = "60".into();
        let response = self.request_stage(Stage::Held, "POST /v1/jeroboam/import/cluster", &request).await?;
        ensure!(response.starts_with("200"), "invariant 6, a sound cluster cannot be held: {response}");
        if is_new {
            // The first snapshot is the last remedy, and a return has deleted the earlier ones.
            self.has_failed = false;
            self.wait(2 * TICK).await?;
            self.act(Action::Snapshot, 0).await?;
            self.wait(2 * TICK).await?;
            self.site.lock().edit_adoption(|adoption| adoption.moves += 1);
        }
        Ok(response)
    }

    /// The owner may use a new right before the response arrives, and an old one until then.
    async fn request_stage(&mut self, stage: Stage, line: &str, body: &Value) -> Result<String> {
        let before = self.site.lock().stage().unwrap_or(stage);
        if stage != Stage::Returning {
            self.site.lock().edit_adoption(|adoption| adoption.stage = stage);
        }
        let response = self.member.send(line, body, false).await?;
        ensure!(
            response.status < 500 || response.status == 503,
            "a request failed: {line} gave {}",
            response.json()
        );
        self.site.lock().edit_adoption(|adoption| match response.status {
            200 => (adoption.stage, adoption.moves) = (stage, adoption.moves + 1),
            _ => adoption.stage = before,
        });
        Ok(format!("{} {}", response.status, text(&response.json()["errors"][0]["detail"])))
    }

    /// Ends the faults, and repeats the operator's steps until the adoption is committed or, if the cluster
    /// is unfit, undone. Returns whether the members have the cluster.
    pub(crate) async fn end_adoption(&mut self) -> Result<bool> {
        if self.site.lock().adoption.is_none() {
            return Ok(true);
        }
        self.site.lock().end_faults();
        let mut response = String::new();
        for _ in 0..MAX_ATTEMPTS {
            self.await_idle().await?;
            let stage = self.stage().await?;
            let site = self.site.clone();
            let action = match stage {
                None => return Ok(false),
                Some(Stage::Committed) => return Ok(true),
                Some(Stage::Held) if site.lock().is_adoptable() => Action::Manage,
                Some(Stage::Managed) if site.lock().api_works() && !site.lock().is_controlled() => {
                    Action::Manage
                }
                Some(Stage::Managed) if site.lock().api_works() => Action::Commit,
                Some(Stage::Committing) => Action::Commit,
                Some(_) => Action::GoBack,
            };
            response = self.adopt(action, 0).await?;
            if !response.starts_with("200") {
                self.wait(POLL).await?;
            }
        }
        bail!("invariant 6, the adoption does not end: {response}; {}", self.summary())
    }

    /// Upgrades a healthy cluster with several masters, which must leave no node of Cluster API.
    pub(crate) async fn replace_inherited_nodes(&mut self) -> Result<()> {
        if !self.site.lock().has_inherited_nodes() || self.site.lock().masters().count() == 1 {
            return Ok(());
        }
        self.take(&Step {
            action: Action::Upgrade,
            choice: 1,
            interrupt_s: None,
            expected: Some("202".to_owned()),
        })
        .await?;
        ensure!(
            !self.site.lock().has_inherited_nodes(),
            "invariant 6, an upgrade left a node of Cluster API: {}",
            self.summary()
        );
        ensure!(
            !self.site.lock().has_stale_member(),
            "invariant 6, an upgrade left a master of Cluster API in the pool"
        );
        Ok(())
    }
}

fn word(stage: Stage) -> String {
    format!("{stage:?}").to_lowercase()
}
