//! Deletes everything and stops the members.

use std::time::{Duration, Instant};

use super::{Demo, death::call, until};
use crate::{
    Failure,
    console::{chapter, line, took},
    docker,
    rest::RestRequest,
};

pub(super) async fn clean_up(demo: &mut Demo) -> Result<(), Failure> {
    chapter("7. Cleaning up");
    let (rest, address, bay) = (demo.rest.clone(), demo.any()?, demo.bay()?);
    let started = Instant::now();
    call(&rest, &address, "DELETE", &format!("/v1/containers/{}", demo.container)).await?;
    took("container deleted", started.elapsed());
    let bays: Vec<String> = demo.others.iter().cloned().chain([bay]).collect();
    for bay in &bays {
        call(&rest, &address, "DELETE", &format!("/v1/bays/{bay}")).await?;
    }
    for bay in &bays {
        let path = format!("/v1/bays/{bay}");
        let ask = RestRequest { method: "GET", path: &path, ..RestRequest::default() };
        until(Duration::from_secs(60), "the bays to be deleted", async || {
            let answer = rest.ask(&address, &ask, Duration::from_secs(5)).await.ok()?;
            (answer.status == 404).then_some(())
        })
        .await?;
        let (containers, networks) = (docker::containers(bay).await?, docker::networks(bay).await?);
        if !containers.is_empty() || !networks.is_empty() {
            return Err(format!("Docker still lists {} containers and {} networks of bay {bay}", containers.len(), networks.len()));
        }
    }
    took("all bays deleted", started.elapsed());
    demo.bay = None;
    demo.others.clear();
    line("Docker lists no container or network of the bays");
    let stopped = demo.members.stop().await?;
    took("all members stopped", stopped);
    demo.members.remove_directory()
}
