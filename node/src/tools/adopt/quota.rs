//! Tells whether a project can have a second server for each of some servers.

use input::percent::encoded;
use openstack_client::{Collection, Error, Session, Target};
use serde_json::Value;

/// Describes the first of Nova's limits that is too low. With unified limits, Nova shows 0 for one that is
/// not set.
pub(super) async fn shortage(
    session: &Session,
    project: &str,
    servers: &[&String],
) -> Result<Option<String>, Error> {
    let mut cores = 0;
    let mut memory = 0;
    for id in servers {
        let server = Collection::SERVERS.show(session, id, "").await?.unwrap_or_default();
        cores += server["flavor"]["vcpus"].as_i64().unwrap_or(0);
        memory += server["flavor"]["ram"].as_i64().unwrap_or(0);
    }
    let limits: Value = session.get(Target::NOVA, &format!("/limits?tenant_id={}", encoded(project))).await?;
    let number = |field: &str| limits["limits"]["absolute"][field].as_i64();
    let needs = [
        (
            "instances",
            i64::try_from(servers.len()).unwrap_or(i64::MAX),
            "maxTotalInstances",
            "totalInstancesUsed",
        ),
        ("cores", cores, "maxTotalCores", "totalCoresUsed"),
        ("MiB of RAM", memory, "maxTotalRAMSize", "totalRAMUsed"),
    ];
    Ok(needs.into_iter().find_map(|(unit, needed, limit, used)| {
        let unused = number(limit).filter(|limit| *limit > 0)?.saturating_sub(number(used)?).max(0);
        (unused < needed).then(|| format!("{needed} {unit} ({unused} available)"))
    }))
}
