//! Deletes everything and stops the members.

use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};

use super::{Demo, until};
use crate::{
    console::{chapter, line, took},
    docker,
    rest::RestRequest,
};

pub(super) async fn clean_up(demo: &mut Demo) -> Result<()> {
    chapter("7. Cleaning up");
    let rest = demo.rest.clone();
    let address = demo.any()?;
    let bay = demo.bay()?;
    let started = Instant::now();
    rest.call(&address, "DELETE", &format!("/v1/containers/{}", demo.container)).await?;
    took("container deleted", started.elapsed());
    let bays: Vec<String> = demo.others.iter().cloned().chain([bay]).collect();
    for bay in &bays {
        rest.call(&address, "DELETE", &format!("/v1/bays/{bay}")).await?;
    }
    for bay in &bays {
        let path = format!("/v1/bays/{bay}");
        let ask = RestRequest { method: "GET", path: &path, ..RestRequest::default() };
        until(Duration::from_secs(60), "the bays to be deleted", async || {
            let answer = rest.ask(&address, &ask, Duration::from_secs(5)).await.ok()?;
            (answer.status == 404).then_some(())
        })
        .await?;
        let containers = docker::containers(bay).await?.len();
        let networks = docker::networks(bay).await?.len();
        ensure!(
            containers + networks == 0,
            "Docker still lists {containers} containers and {networks} networks of bay {bay}"
        );
    }
    took("all bays deleted", started.elapsed());
    demo.bay = None;
    demo.others.clear();
    line("Docker lists no container or network of the bays");
    let started = Instant::now();
    demo.members.stop().await?;
    took("all members stopped", started.elapsed());
    std::fs::remove_dir_all(&demo.directory).map_err(|error| anyhow!("{}: {error}", demo.directory.display()))
}
