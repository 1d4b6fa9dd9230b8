//! `/v1/credentials`: new credentials of a cluster, under the authority it has; a trust of whoever asks among them, where trusts are lent.

use model::{Command, command::ClusterCredentials, id::OperationId};

use crate::{
    call::Call,
    cluster::{actions, driver, operations, trust},
    error::Error,
    reply::Reply,
    version,
};

/// `PATCH /v1/credentials/{cluster}`
pub(crate) async fn rotate(call: &Call<'_>) -> Result<Reply, Error> {
    call.allow_some("credential:rotate")?;
    call.since(version::CREDENTIALS)?;
    call.no_body()?;
    let mut attempt = 1;
    loop {
        let changed = operations::act(call, call.own(), |view, whole, expected_revision| {
            operations::allow(call, "credential:rotate", &whole.cluster)?;
            let (id, operation) = (whole.cluster.id, OperationId::new(call.uuid()));
            let secrets = trust::another(call, view, &whole.cluster)?;
            driver::check(call, &whole.cluster.driver, |driver| driver.check_credential_rotation(secrets.is_some()))?;
            Ok(Command::ClusterCredentials(ClusterCredentials { id, expected_revision, operation, secrets }))
        });
        match changed.await {
            // Somebody else gave the cluster its data key meanwhile.
            Err(error) if call.again(attempt, &error) => attempt += 1,
            settled => return actions::accepted(&settled?),
        }
    }
}
