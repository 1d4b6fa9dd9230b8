//! Hibernation: `POST /v1/clusters/{cluster}/actions/hibernate` and `…/wake`. Not part of Magnum's API.

use labels::awake_hours::{self, Action, AwakeHours};
use model::{
    Class, Command, cluster::Cluster, command::ClusterHibernation, driver::Subject, id::OperationId, template,
};

use super::{
    actions::{AcceptedOrPlanned, answer},
    driver, operations,
};
use crate::{error::Error, rest::call::Call};

/// `POST /v1/clusters/{cluster}/actions/hibernate`
pub(crate) async fn hibernate(call: &Call<'_>) -> Result<AcceptedOrPlanned, Error> {
    request(call, false).await
}

/// `POST /v1/clusters/{cluster}/actions/wake`
pub(crate) async fn wake(call: &Call<'_>) -> Result<AcceptedOrPlanned, Error> {
    request(call, true).await
}

async fn request(call: &Call<'_>, wakes: bool) -> Result<AcceptedOrPlanned, Error> {
    call.allow_any("cluster:resize")?;
    if !call.body.is_empty() {
        call.fields()?.finish()?;
    }
    let changed = operations::act(call, call.own_scope(), |view, details, expected_revision| {
        let cluster = &details.cluster;
        call.allow_cluster("cluster:resize", cluster)?;
        driver::require_maintenance(call, &cluster.driver, "hibernate a cluster")?;
        if let Some(refusal) =
            model::cluster::hibernation::refusal(cluster).filter(|_| cluster.operation.is_some())
        {
            return Err(Error::class(Class::Conflict, refusal).coded("cluster-hibernated"));
        }
        if cluster.hibernation.is_none() && !wakes {
            let template = template::query::by_id(view, cluster.template_id)?.unwrap_or_default().spec;
            require_storage(
                call,
                &cluster.driver,
                cluster.in_effect(&template).subject(),
                details.counts.masters,
            )?;
        }
        let operation = OperationId::new(call.uuid());
        Ok(Command::ClusterHibernation(ClusterHibernation {
            id: cluster.id,
            expected_revision,
            operation,
            wakes,
        }))
    });
    answer(call, &changed.await?).await
}

/// Whether etcd's data of such a cluster can outlive all its servers.
pub(crate) fn has_storage(call: &Call<'_>, driver: &str, subject: Subject<'_>, masters: u32) -> bool {
    // An only master can be upgraded if it has a volume for etcd.
    let is_upgradable = || driver::check(call, driver, |driver| driver.check_upgrade(subject, 1)).is_ok();
    call.app.settings.snapshots || (masters == 1 && is_upgradable())
}

fn require_storage(call: &Call<'_>, driver: &str, subject: Subject<'_>, masters: u32) -> Result<(), Error> {
    if has_storage(call, driver, subject, masters) {
        return Ok(());
    }
    let reason = "cannot hibernate, because etcd's data could not be kept: that needs a single master with \
                  etcd_volume_size, or the operator's setting drivers.openstack.snapshot_store";
    Err(Error::class(Class::Conflict, reason).coded("state-not-kept"))
}

/// Checks a cluster that is to have the label `awake_hours`.
///
/// # Errors
/// 409 if it could never hibernate.
pub(super) fn check_schedule(
    call: &Call<'_>,
    driver: &str,
    subject: Subject<'_>,
    masters: u32,
) -> Result<(), Error> {
    let label = labels::AWAKE_HOURS;
    let hours = label.given(&subject.cluster.labels).filter(|_| label.applies(subject));
    let sleeps = hours.is_some_and(|hours| !hours.eq_ignore_ascii_case("always"));
    if sleeps && driver::maintains_clusters(call, driver) {
        require_storage(call, driver, subject, masters)?;
    }
    Ok(())
}

/// Returns the request that the cluster's owner is about to make for its schedule.
pub(super) fn due(call: &Call<'_>, cluster: &Cluster) -> Option<Action> {
    awake_hours::due(cluster, call.app.handle.platform().wall.now_ms())
}

/// Warns if a change lets the schedule act, because the plan of the change itself has no server.
pub(super) fn announce_schedule(call: &Call<'_>, changed: &Cluster) {
    match due(call, changed) {
        Some(Action::Hibernate) => {
            call.warn(
                "by its awake_hours, the cluster hibernates next: all pods stop, and all servers are deleted",
            );
        }
        Some(Action::Wake) => call.warn("by its awake_hours, the cluster wakes next, with new servers"),
        None => {}
    }
}

/// Warns of a new cluster whose schedule excludes the present time.
pub(super) fn announce_first_sleep(call: &Call<'_>, driver: &str, subject: Subject<'_>) {
    let label = labels::AWAKE_HOURS;
    let text = label.given(&subject.cluster.labels).filter(|_| label.applies(subject));
    let hours = text.and_then(|text| AwakeHours::read(text).ok());
    let now_ms = call.app.handle.platform().wall.now_ms();
    if hours.is_some_and(|hours| !hours.includes(now_ms)) && driver::maintains_clusters(call, driver) {
        call.warn(
            "its awake_hours exclude the present time, so the cluster hibernates soon after its creation",
        );
    }
}
