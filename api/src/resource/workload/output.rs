//! Pod logs and command output, streamed from the cluster's owner as for containers.

use model::{
    Command,
    command::WorkloadExecute,
    defaults,
    id::OperationId,
    peer::{PodLogsRequest, method},
};
use prost::Message;

use super::{
    Collection,
    operations::{WorkloadRef, named},
};
use crate::{
    error::Error,
    resource::container::{collected::Executed, execution, fault, owner},
    rest::call::Call,
};

/// Returns a pod's logs.
pub(super) async fn logs(
    call: &Call<'_>,
    collection: &Collection,
    reference: &WorkloadRef<'_>,
    container: Option<&str>,
) -> Result<crate::resource::container::classic::Output, Error> {
    call.allow_any("pod:logs")?;
    let reading = call.read().await?;
    let pod = named(call, collection, reference, &*reading.view, "pod:logs")?;
    drop(reading);
    let request =
        PodLogsRequest { workload: pod.id, container: container.map(str::to_owned) }.encode_to_vec();
    let stream = owner::stream(call, pod.cluster, method::POD_LOGS, &request).await?;
    let collected = owner::collect(call, stream).await?;
    match &collected.ended {
        Some(ended) if ended.reason.is_some() => Err(fault::of_stream(ended)),
        _ => Ok(collected.logs()),
    }
}

/// Runs a command in a pod, at most once, and collects its output.
pub(super) async fn execute(
    call: &Call<'_>,
    collection: &Collection,
    reference: &WorkloadRef<'_>,
    container: Option<&str>,
    command: String,
) -> Result<Executed, Error> {
    call.allow_any("pod:execute")?;
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        drop(reading);
        return execution::collect(call, &applied).await;
    }
    let pod = named(call, collection, reference, &*reading.view, "pod:execute")?;
    drop(reading);
    let accepted = WorkloadExecute {
        id: pod.id,
        container: container.map(str::to_owned),
        command,
        operation: OperationId::new(call.uuid()),
        timeout_ms: defaults::CONTAINER_ACT_TIMEOUT_MS,
    };
    let applied = call.write(Command::WorkloadExecute(accepted)).await?;
    execution::collect(call, &applied).await
}
