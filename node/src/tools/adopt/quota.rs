//! Tells whether a project can have a second server for each of some servers.

use adoption::foreign;
use anyhow::Result;
use input::percent::encoded;
use openstack_client::{Collection, Session, Target};
use serde::Deserialize;
use serde_json::Value;

#[derive(Deserialize)]
struct Server {
    #[serde(default)]
    flavor: Flavor,
}

/// Older versions of Nova's API show only a flavor's ID.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Flavor {
    vcpus: i64,
    ram: i64,
}

#[derive(Deserialize)]
struct LimitsResponse {
    limits: Limits,
}

#[derive(Deserialize)]
struct Limits {
    absolute: Absolute,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Absolute {
    max_total_instances: Option<i64>,
    total_instances_used: Option<i64>,
    max_total_cores: Option<i64>,
    total_cores_used: Option<i64>,
    #[serde(rename = "maxTotalRAMSize")]
    max_total_ram_size: Option<i64>,
    #[serde(rename = "totalRAMUsed")]
    total_ram_used: Option<i64>,
}

/// Describes the first of Nova's limits that is too low.
pub(super) async fn shortage(session: &Session, project: &str, servers: &[&str]) -> Result<Option<String>> {
    let instances = i64::try_from(servers.len()).unwrap_or(i64::MAX);
    let mut cores = 0;
    let mut memory = 0;
    for id in servers {
        let Some(server) = Collection::SERVERS.show(session, id, "").await? else { continue };
        let Server { flavor } = foreign::parse(&format!("the server {id}"), &server)?;
        cores += flavor.vcpus;
        memory += flavor.ram;
    }
    let response: Value =
        session.get(Target::NOVA, &format!("/limits?tenant_id={}", encoded(project))).await?;
    let LimitsResponse { limits } = foreign::parse("Nova's response with the project's limits", &response)?;
    let limits = limits.absolute;
    Ok(lack("instances", instances, limits.max_total_instances, limits.total_instances_used)
        .or_else(|| lack("cores", cores, limits.max_total_cores, limits.total_cores_used))
        .or_else(|| lack("MiB of RAM", memory, limits.max_total_ram_size, limits.total_ram_used)))
}

fn lack(unit: &str, needed: i64, limit: Option<i64>, used: Option<i64>) -> Option<String> {
    // With unified limits, Nova shows 0 for one that is not set.
    let limit = limit.filter(|limit| *limit > 0)?;
    let unused = limit.saturating_sub(used?).max(0);
    (unused < needed).then(|| format!("{needed} {unit} ({unused} available)"))
}
