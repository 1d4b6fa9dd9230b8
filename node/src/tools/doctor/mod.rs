//! `jeroboam doctor`: preflight checks of a member's configuration, host and cloud.
//!
//! Each module is one check. Checks make no lasting changes and suggest a fix for each problem. They run
//! concurrently, each limited to `LIMIT`. A running member is asked whether it serves requests; for a stopped
//! one, a start is rehearsed. The [`trial`] runs after them, and only on request.

mod certificates;
mod clocks;
mod directory_copy;
mod disk;
mod docker;
mod finding;
mod health;
mod heat;
mod images;
mod keys;
mod keystone;
mod member;
mod openstack;
mod release;
mod services;
mod start;
pub(crate) mod trial;
mod trial_cluster;
mod trial_trust;
mod trustees;

use std::{future::Future, time::Duration};

use futures::future::{LocalBoxFuture, join_all};
use openstack_client::{Session, Target};
use raft::platform::{OsWallClock, WallClock as _};
use tokio::time::timeout;

pub(crate) use self::finding::{Finding, Verdict};
use self::{clocks::Clock, services::Requirement};
use crate::{base::config::Config, server::identity};

/// The timeout of one check.
const LIMIT: Duration = Duration::from_secs(30);

/// A check's findings, and the remote clocks that it observed.
type CheckResult = (Vec<Finding>, Vec<Clock>);

/// Runs all checks that apply to the configuration.
pub(crate) async fn examine(config: &Config) -> Vec<Finding> {
    let checks: [LocalBoxFuture<'_, CheckResult>; 8] = [
        Box::pin(bounded("keystone", authentication(config))),
        Box::pin(bounded("openstack", native_cloud(config))),
        Box::pin(bounded("heat", heat_cloud(config))),
        Box::pin(bounded("trustees", async {
            (join_all(config.drivers.trusts.iter().map(trustees::check)).await.concat(), Vec::new())
        })),
        Box::pin(bounded("docker", async {
            (docker::check(config).await.into_iter().collect(), Vec::new())
        })),
        Box::pin(bounded("disk", async {
            (vec![disk::check(config.member.data_dir.clone()).await], Vec::new())
        })),
        Box::pin(member::check(config)),
        Box::pin(bounded("certificate store", async {
            (keys::store(config).await.into_iter().collect(), Vec::new())
        })),
    ];
    let (findings, clocks): (Vec<_>, Vec<_>) = join_all(checks).await.into_iter().unzip();
    let mut findings = findings.concat();
    findings.extend(clocks::evaluate(&clocks.concat()));
    findings.extend(config.drivers.heat.as_ref().and_then(heat::node_authorities));
    findings.extend(certificates::check(config, OsWallClock.now_ms()));
    findings
}

async fn bounded(about: &'static str, work: impl Future<Output = CheckResult>) -> CheckResult {
    timeout(LIMIT, work).await.unwrap_or_else(|_| {
        let found = format!("the check timed out after {} s", LIMIT.as_secs());
        (
            vec![Finding::fail(about, found, "find the slow or unreachable service, and run this again")],
            Vec::new(),
        )
    })
}

/// Checks authentication, and the services that validate referenced resources.
async fn authentication(config: &Config) -> CheckResult {
    let Some(settings) = &config.keystone else { return (vec![keystone::tokens(&config.api)], Vec::new()) };
    let session = match identity::session(settings) {
        Ok(session) => session,
        Err(error) => {
            return (
                vec![Finding::fail(
                    "keystone",
                    error,
                    "set keystone.cafile to a PEM file of CA certificates",
                )],
                Vec::new(),
            );
        }
    };
    let granted = match keystone::authenticate(&session, "keystone").await {
        Ok(granted) => granted,
        Err(finding) => return (vec![finding], Vec::new()),
    };
    let mut findings = vec![keystone::roles(&granted.token)];
    findings.extend(keystone::password_rules("keystone", &session, &granted.token).await);
    let services = config.lookups.iter().flat_map(|lookups| &lookups.services).map(services::target);
    let services: Vec<Target> = services.chain([Target::KEYSTONE]).collect();
    let (responses, clocks) = services::check(
        &session,
        &services,
        Requirement::Optional { without: "references to its resources are not validated" },
    )
    .await;
    findings.extend(responses);
    findings.extend(images_of(&session, &services).await);
    (findings, clocks)
}

/// Checks the cloud of the `openstack` driver.
async fn native_cloud(config: &Config) -> CheckResult {
    let Some(settings) = &config.drivers.openstack else { return CheckResult::default() };
    let session = match heat::session(&settings.cloud) {
        Ok(session) => session,
        Err(error) => {
            return (
                vec![Finding::fail(
                    "openstack",
                    error,
                    "set drivers.openstack.ca_file to a PEM file of CA certificates",
                )],
                Vec::new(),
            );
        }
    };
    let granted = match keystone::authenticate(&session, "drivers.openstack").await {
        Ok(granted) => granted,
        Err(finding) => return (vec![finding], Vec::new()),
    };
    let (mut findings, clocks) =
        services::check(&session, &[Target::NOVA, Target::NEUTRON, Target::GLANCE], Requirement::Required)
            .await;
    for (service, without) in [
        (Target::CINDER, "nodes cannot have volumes"),
        (Target::OCTAVIA, "several masters need master_lb_type=keepalived"),
    ] {
        findings.extend(services::check(&session, &[service], Requirement::Optional { without }).await.0);
    }
    findings.extend([
        openstack::projects(&session, &granted.token, &settings.cloud.credentials).await,
        openstack::join_route(settings).await,
    ]);
    findings.extend(release::check(&session).await);
    // The check of [keystone] covers a user that both sections name.
    if !config.keystone.as_ref().is_some_and(|own| keystone::is_user(&own.credentials, &granted.token)) {
        findings.extend(keystone::password_rules("openstack", &session, &granted.token).await);
    }
    findings.extend(openstack::snapshot_store(settings).await);
    (findings, clocks)
}

/// Checks the cloud of the `heat` driver.
async fn heat_cloud(config: &Config) -> CheckResult {
    let Some(settings) = &config.drivers.heat else { return CheckResult::default() };
    let session = match heat::session(settings) {
        Ok(session) => session,
        Err(error) => {
            return (
                vec![Finding::fail(
                    "heat",
                    error,
                    "set drivers.heat.ca_file to a PEM file of CA certificates",
                )],
                Vec::new(),
            );
        }
    };
    let granted = match keystone::authenticate(&session, "drivers.heat").await {
        Ok(granted) => granted,
        Err(finding) => return (vec![finding], Vec::new()),
    };
    let services = [Target::HEAT, Target::NOVA, Target::NEUTRON, Target::GLANCE];
    let (mut findings, clocks) = services::check(&session, &services, Requirement::Required).await;
    for (service, without) in [
        (Target::CINDER, "clusters and containers cannot have volumes"),
        (Target::OCTAVIA, "clusters can have only one master"),
    ] {
        findings.extend(services::check(&session, &[service], Requirement::Optional { without }).await.0);
    }
    findings.extend(heat::check(&session, &granted.token).await);
    findings.extend(heat::stack_limit(&session, &granted.token, settings).await);
    // With lookups enabled, the authentication check has covered the images.
    if config.lookups.is_none() {
        findings.extend(images_of(&session, &services).await);
    }
    (findings, clocks)
}

async fn images_of(session: &Session, services: &[Target]) -> Option<Finding> {
    let asked = services.iter().any(|service| service.name == Target::GLANCE.name);
    if asked { images::check(session).await } else { None }
}

#[cfg(test)]
mod tests;
