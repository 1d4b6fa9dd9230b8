//! `/v1/credentials`: rotates a cluster's credentials and keeps its CA. If the cluster uses a trust, the
//! caller becomes the new trustor.

use model::{Command, command::ClusterCredentials, id::OperationId};

use crate::{
    error::Error,
    resource::{
        accepted::Accepted,
        cluster::{actions, driver, operations, trust},
    },
    rest::{call::Call, version},
};

/// `PATCH /v1/credentials/{cluster}`
pub(crate) async fn rotate(call: &Call<'_>) -> Result<Accepted, Error> {
    call.allow_any("credential:rotate")?;
    call.require_version(version::CREDENTIALS)?;
    call.no_body()?;
    let mut attempt = 1;
    loop {
        let changed = operations::act(call, call.own_scope(), |view, details, expected_revision| {
            call.allow_cluster("credential:rotate", &details.cluster)?;
            let id = details.cluster.id;
            let operation = OperationId::new(call.uuid());
            let secrets = trust::another(call, view, &details.cluster)?;
            driver::check(call, &details.cluster.driver, |driver| {
                driver.check_credential_rotation(secrets.is_some())
            })?;
            Ok(Command::ClusterCredentials(ClusterCredentials { id, expected_revision, operation, secrets }))
        });
        match changed.await {
            // A concurrent request created the cluster's data key.
            Err(error) if call.should_retry(attempt, &error) => attempt += 1,
            result => return actions::accepted(&result?),
        }
    }
}
