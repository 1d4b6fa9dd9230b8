//! Verifies, against every member and against Docker, that no acknowledged create was lost or duplicated.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use serde_json::Value;

use super::{Demo, until};
use crate::{
    console::{chapter, line},
    docker,
    rest::{Rest, text},
};

/// Objects per page.
const PAGE: usize = 500;

pub(super) async fn prove(demo: &mut Demo) -> Result<()> {
    chapter("6. Verification");
    let rest = demo.rest.clone();
    let addresses = demo.addresses();
    for (position, address) in addresses.iter().enumerate() {
        let listed = list(&rest, address).await?;
        check(demo, &listed).map_err(|why| anyhow!("according to member {}: {why}", position + 1))?;
        line(&format!(
            "member {} lists each of the {} acknowledged creates once, under the acknowledged id, and \
             nothing else",
            position + 1,
            demo.made.len()
        ));
    }
    let digest = until(Duration::from_secs(20), "equal digests on all members", async || {
        digests(&rest, &addresses).await
    })
    .await?;
    line(&format!("the state has the same digest on all three members: {digest}"));
    let bay = demo.bay()?;
    let containers = docker::containers(&bay).await?;
    ensure!(containers.len() == 1, "Docker lists {} containers of the bay, expected 1", containers.len());
    line("Docker lists exactly one container of the bay");
    Ok(())
}

/// Returns the ids of the stream's baymodels by name, from one member.
async fn list(rest: &Rest, address: &str) -> Result<BTreeMap<String, Vec<String>>> {
    let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut marker = String::new();
    loop {
        let page = rest.get(address, &format!("/v1/baymodels?limit={PAGE}{marker}")).await?;
        let rows =
            page.get("baymodels").and_then(Value::as_array).context("the list response has no baymodels")?;
        for row in rows {
            let name = text(row, "name")?;
            if name.starts_with("stream-") {
                found.entry(name.to_owned()).or_default().push(text(row, "uuid")?.to_owned());
            }
        }
        let Some(last) = rows.last().filter(|_| rows.len() == PAGE) else { return Ok(found) };
        marker = format!("&marker={}", text(last, "uuid")?);
    }
}

fn check(demo: &Demo, listed: &BTreeMap<String, Vec<String>>) -> Result<()> {
    for made in &demo.made {
        match listed.get(&made.name).map(Vec::as_slice) {
            None => bail!("{} was acknowledged but is missing", made.name),
            Some([uuid]) if *uuid == made.uuid => {}
            Some([uuid]) => bail!("{} has the id {uuid}, but {} was acknowledged", made.name, made.uuid),
            Some(many) => bail!("{} was created {} times", made.name, many.len()),
        }
    }
    let acknowledged: BTreeSet<&str> = demo.made.iter().map(|made| made.name.as_str()).collect();
    match listed.keys().find(|name| !acknowledged.contains(name.as_str())) {
        Some(name) => bail!("{name} exists but was never acknowledged"),
        None => Ok(()),
    }
}

/// Returns the digest if all members have the same one at the same log index.
async fn digests(rest: &Rest, addresses: &[String]) -> Option<String> {
    let mut all = BTreeSet::new();
    for address in addresses {
        let view = rest.get(address, "/v1/jeroboam/digest").await.ok()?;
        all.insert((view.get("applied")?.as_u64()?, text(&view, "digest").ok()?.to_owned()));
    }
    let mut all = all.into_iter();
    let (index, digest) = all.next().filter(|(_, digest)| !digest.is_empty())?;
    all.next()
        .is_none()
        .then(|| format!("{} at log index {index}", digest.chars().take(16).collect::<String>()))
}
