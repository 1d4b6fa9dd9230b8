//! Is this member, and the cloud behind it, fit for use? What `jeroboam doctor` looks at before anybody else does.
//!
//! Each file looks at one kind of thing: it changes nothing that lasts, and says of each finding how it is mended. No member needs to run; one that
//! does is asked for the clocks of the others. The checks run at once, and none may take longer than `LIMIT`.
//!
//! Read `finding`, then any check.

mod certificates;
mod clocks;
mod disk;
mod docker;
mod finding;
mod heat;
mod images;
mod keys;
mod keystone;
mod services;
mod trustees;

use std::{future::Future, time::Duration};

use futures::future::{LocalBoxFuture, join_all};
use openstack::{Session, Target};
use raft::seam::{OsWall, Wall as _};
use tokio::time::timeout;

pub(crate) use self::finding::{Finding, Verdict};
use self::{clocks::Clock, services::Need};
use crate::{config::Config, identity};

/// How long one check may take.
const LIMIT: Duration = Duration::from_secs(30);

/// What a check has found, and whose clocks it came by.
type Seen = (Vec<Finding>, Vec<Clock>);

/// Looks at everything that the configuration names.
pub(crate) async fn examine(config: &Config) -> Vec<Finding> {
    let checks: [LocalBoxFuture<'_, Seen>; 8] = [
        Box::pin(bounded("keystone", callers(config))),
        Box::pin(bounded("heat", bays(config))),
        Box::pin(bounded("trustees", async { (join_all(config.trusts.iter().map(trustees::look)).await, Vec::new()) })),
        Box::pin(bounded("docker", async { (docker::look(config).await.into_iter().collect(), Vec::new()) })),
        Box::pin(bounded("disk", async { (vec![disk::look(config.member.data_dir.clone()).await], Vec::new()) })),
        Box::pin(bounded("secrets", async { (vec![keys::look(config).await], Vec::new()) })),
        Box::pin(bounded("certificate store", async { (keys::store(config).await.into_iter().collect(), Vec::new()) })),
        Box::pin(bounded("clocks", clocks::members(config.member.data_dir.clone()))),
    ];
    let (findings, clocks): (Vec<_>, Vec<_>) = join_all(checks).await.into_iter().unzip();
    let mut findings = findings.concat();
    findings.extend(clocks::judge(&clocks.concat()));
    findings.extend(certificates::look(config, OsWall.now_ms()));
    findings
}

async fn bounded(about: &'static str, check: impl Future<Output = Seen>) -> Seen {
    timeout(LIMIT, check).await.unwrap_or_else(|_| {
        let found = format!("there was no end to it within {} s", LIMIT.as_secs());
        (vec![Finding::mend(about, found, "see what is slow or silent there, and ask again")], Vec::new())
    })
}

/// The cloud whose tokens are taken, and in which is looked up what people name.
async fn callers(config: &Config) -> Seen {
    let Some(settings) = &config.keystone else { return (vec![keystone::tokens(&config.api)], Vec::new()) };
    let session = match identity::session(settings) {
        Ok(session) => session,
        Err(error) => return (vec![Finding::mend("keystone", error, "name a file of certificates in PEM")], Vec::new()),
    };
    let granted = match keystone::enter(&session, "keystone").await {
        Ok(granted) => granted,
        Err(finding) => return (vec![finding], Vec::new()),
    };
    let mut findings = vec![keystone::roles(&granted.token)];
    let services = config.lookups.iter().flat_map(|lookups| &lookups.services).map(services::target);
    let services: Vec<Target> = services.chain([Target::KEYSTONE]).collect();
    let (answers, clocks) = services::look(&session, &services, Need::Wished { without: "nothing of it is looked up" }).await;
    findings.extend(answers);
    findings.extend(images_of(&session, &services).await);
    (findings, clocks)
}

/// The cloud on which bays are made.
async fn bays(config: &Config) -> Seen {
    let Some(settings) = &config.heat else { return Seen::default() };
    let session = match heat::session(settings) {
        Ok(session) => session,
        Err(error) => {
            return (vec![Finding::mend("heat", error, "name a file of certificates in PEM in drivers.heat.ca_file")], Vec::new());
        }
    };
    let granted = match keystone::enter(&session, "drivers.heat").await {
        Ok(granted) => granted,
        Err(finding) => return (vec![finding], Vec::new()),
    };
    let services = [Target::HEAT, Target::NOVA, Target::NEUTRON, Target::GLANCE];
    let (mut findings, clocks) = services::look(&session, &services, Need::Must).await;
    for (service, without) in [(Target::CINDER, "bays and containers get no volumes"), (Target::OCTAVIA, "bays have one master only")] {
        findings.extend(services::look(&session, &[service], Need::Wished { without }).await.0);
    }
    findings.extend(heat::look(&session, &granted.token).await);
    // Callers' images were looked at already where they are looked up.
    if config.lookups.is_none() {
        findings.extend(images_of(&session, &services).await);
    }
    (findings, clocks)
}

async fn images_of(session: &Session, services: &[Target]) -> Option<Finding> {
    let asked = services.iter().any(|service| service.name == Target::GLANCE.name);
    if asked { images::look(session).await } else { None }
}

#[cfg(test)]
mod tests;
