//! The tenants' data and writes during a case.

use std::time::Duration;

use futures::future::join_all;
use reqwest::Method;
use serde_json::json;

use super::{LIMIT, run::require, step::Traffic};
use crate::{
    Error,
    chaos::Harness,
    rest::{Attempt, Endpoint, Request, baymodel},
    workload::{Load, creates::Creates},
};

/// Between two creates.
const PAUSE: Duration = Duration::from_millis(100);
/// One for each member.
const CLUSTERS: usize = 3;
/// The backlog is this many rounds of 50 writes. A leader sends up to 1,024 entries at once.
const BACKLOG_ROUNDS: u64 = 64;

#[derive(Debug, Default)]
pub(super) struct Clients {
    load: Load,
    /// The log index before the backlog.
    pub(super) backlog_begins: u64,
    /// The uuid of each key pair, and its private key.
    secrets: Vec<(String, String)>,
}

impl Clients {
    pub(super) async fn perform(&mut self, harness: &mut Harness, traffic: Traffic) -> Result<(), Error> {
        match traffic {
            Traffic::Populate => {
                let template = harness.create_template("clusters").await?;
                for number in 0..CLUSTERS {
                    let bay = harness.create_bay(&format!("cluster-{number}"), &template).await?;
                    let private = harness.rng.key();
                    let body = json!({
                        "name": "pair",
                        "bay_uuid": bay,
                        "certificate": "public",
                        "private_key": private,
                    });
                    let request =
                        Request::change(Method::POST, "/v1/x509keypairs", Some(body), harness.rng.key());
                    self.secrets.push((harness.api_client.create(&request).await?, private));
                }
            }
            Traffic::Write => {
                // A second stream needs other names and idempotency keys.
                let prefix = harness.rng.key();
                let creates = Creates::new(harness.api_client.clone(), harness.recorder.clone());
                creates.run_serially(&mut self.load, prefix.clone(), PAUSE, harness.rng.fork(&prefix));
            }
            Traffic::Pause => {
                if !std::mem::take(&mut self.load).stop().await {
                    return Err(Error::Setup("a client panicked".to_owned()));
                }
                harness.cluster.settled(LIMIT).await?;
            }
            Traffic::Backlog => {
                self.backlog_begins = harness.cluster.applied().await;
                // Updates, so that the final lists stay short and no quota is reached.
                let mut registers = Vec::new();
                for _ in 0..50 {
                    registers.push(harness.create_template(&baymodel::register_name(0)).await?);
                }
                for _ in 0..BACKLOG_ROUNDS {
                    let writes: Vec<_> = registers
                        .iter()
                        .map(|register| baymodel::write(register, 0, None, harness.rng.key()))
                        .collect();
                    let replies = join_all(writes.iter().map(|write| harness.api_client.create(write))).await;
                    replies.into_iter().try_for_each(|reply| reply.map(drop))?;
                }
            }
        }
        Ok(())
    }

    /// Reads every secret through one member.
    pub(super) async fn read_secrets(&self, member: &Endpoint) -> Result<(), Error> {
        require(self.secrets.len() == CLUSTERS, "no secrets were stored")?;
        for (uuid, private) in &self.secrets {
            let read = member.send(&Request::get(format!("/v1/x509keypairs/{uuid}")), LIMIT).await;
            require(
                matches!(&read, Attempt::Answered(reply) if reply.body["private_key"] == **private),
                format!("{}: {read}", member.name),
            )?;
        }
        Ok(())
    }
}
