//! The rotation of all keys: `POST /v1/clusters/{cluster}/actions/rotate-keys`, or a change of the label
//! `key_rotation`. Not part of Magnum's API.

use model::{
    Command, View,
    cluster::{
        Cluster,
        change::Target,
        rotate::{AllKeys, LABEL},
    },
    command::ClusterRotate,
    id::OperationId,
    version::KEY_ROTATION,
};

use super::{
    actions::{AcceptedOrPlanned, answer},
    admission,
    details::ClusterDetails,
    driver, operations,
};
use crate::{encrypt, error::Error, rest::call::Call};

const RULE: &str = "certificate:rotate_ca";
const EFFECTS: &str = "all kubeconfigs and all tokens of service accounts end; pods get new tokens, and the \
                       Deployments, StatefulSets and DaemonSets of all namespaces are restarted";
const OWN_PROVIDER: &str =
    "the keys in the file of --encryption-provider-config are yours, and stay as they are";

/// `POST /v1/clusters/{cluster}/actions/rotate-keys`
pub(crate) async fn rotate(call: &Call<'_>) -> Result<AcceptedOrPlanned, Error> {
    call.allow_any(RULE)?;
    if !call.body.is_empty() {
        call.fields()?.finish()?;
    }
    let mut attempt = 1;
    loop {
        let changed = operations::act(call, call.own_scope(), |view, details, expected_revision| {
            command(call, view, &details.cluster, expected_revision, None)
        });
        match changed.await {
            Err(error) if call.should_retry(attempt, &error) => attempt += 1,
            result => return answer(call, &result?).await,
        }
    }
}

/// Returns the rotation that a change asks for, if it gives the label another value.
///
/// # Errors
/// 400 if it also changes something else.
pub(super) fn of_label(
    call: &Call<'_>,
    view: &dyn View,
    details: &ClusterDetails,
    target: &Target,
) -> Result<Option<Command>, Error> {
    let cluster = &details.cluster;
    let mut old = cluster.wanted.labels.clone();
    let mut new = target.spec.labels.clone();
    let former = old.remove(LABEL);
    let value = new.remove(LABEL).filter(|value| !value.trim().is_empty() && Some(value) != former.as_ref());
    let Some(value) = value else { return Ok(None) };
    if model::meta::cluster_version(view)? < KEY_ROTATION {
        call.warn("the label key_rotation starts no rotation until the operator has run `jeroboam upgrade finalize`");
        return Ok(None);
    }
    if old != new || super::common::has_other_fields(target, details) {
        return Err(Error::invalid(format!(
            "a new value of the label {LABEL} rotates all keys, and needs a request that changes nothing else"
        )));
    }
    super::change::refuse_batch_size(call)?;
    admission::validate_labels(&[(LABEL.to_owned(), value.clone())].into())?;
    command(call, view, cluster, cluster.revision, Some(value)).map(Some)
}

fn command(
    call: &Call<'_>,
    view: &dyn View,
    cluster: &Cluster,
    expected_revision: u64,
    label: Option<String>,
) -> Result<Command, Error> {
    call.allow_cluster(RULE, cluster)?;
    driver::require_maintenance(call, &cluster.driver, "rotate all keys")?;
    driver::check(call, &cluster.driver, |driver| driver.check_ca_rotation())?;
    call.warn(EFFECTS);
    let options = labels::KUBEAPI_OPTIONS.given(&cluster.wanted.labels).unwrap_or_default();
    if options.replace('_', "-").contains("--encryption-provider-config=") {
        call.warn(OWN_PROVIDER);
    }
    Ok(Command::ClusterRotate(ClusterRotate {
        id: cluster.id,
        expected_revision,
        operation: OperationId::new(call.uuid()),
        secrets: Some(encrypt::authorities(call, view, cluster.id, &cluster.coe)?),
        all_keys: Some(AllKeys { label }),
    }))
}
