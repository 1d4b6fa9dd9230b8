//! Pod logs and exec output, limited in size and time.

use drivers_core::{Bytes, Error, Execution, LogOptions, WorkloadName, limit};
use futures::{
    FutureExt, StreamExt,
    stream::{self, BoxStream},
};
use input::percent::encoded;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api,
    api::{AttachParams, AttachedProcess},
};
use model::workload::WorkloadKind;
use serde_json::Value;
use tokio::{io::AsyncRead, time::Instant};
use tokio_util::io::ReaderStream;

use crate::{
    bounded_output::BoundedOutput,
    kubernetes::{
        client::Client,
        error::CallError,
        object::{self, list, text},
        transport::Sharing,
    },
};

/// Bytes of exec output that are discarded after truncation, so that the exit code still arrives.
const DRAIN_BYTES: u64 = 16 * limit::EXECUTE_BYTES;
/// kube's buffer size per stream, in bytes.
const STREAM_BUFFER: usize = 64 << 10;

/// Streams the logs of a pod's container.
pub(crate) async fn logs(
    client: &Client,
    name: &WorkloadName,
    container: Option<&str>,
    options: &LogOptions,
) -> Result<BoxStream<'static, Result<Bytes, Error>>, CallError> {
    if !(options.stdout && options.stderr) {
        return Err(Error::Refused("Kubernetes cannot separate stdout from stderr in logs; request both".to_owned()).into());
    }
    let (container, _) = container_of(client, name, container).await?;
    let mut path = format!("{}/log?container={}", object::path(name), encoded(&container));
    let mut append = |word: &str| path.push_str(word);
    if options.timestamps {
        append("&timestamps=true");
    }
    if options.follow {
        append("&follow=true");
    }
    if let Some(lines) = options.tail {
        append(&format!("&tailLines={lines}"));
    }
    if let Some(since) = options.since {
        let moment = jiff::Timestamp::from_second(i64::from(since)).map(|moment| moment.to_string()).unwrap_or_default();
        append(&format!("&sinceTime={}", encoded(&moment)));
    }
    let inner = client.stream(Sharing::Exclusive, &path).await?;
    let idle_timeout = (!options.follow).then_some(limit::SILENCE);
    Ok(BoundedOutput { remaining: options.bytes_max, drain: 0, idle_timeout, deadline: None, truncated: false, inner: Some(inner) }
        .stream())
}

/// Returns the name of the selected container, by default the first, and whether it is running.
async fn container_of(client: &Client, name: &WorkloadName, container: Option<&str>) -> Result<(String, bool), CallError> {
    if name.kind != WorkloadKind::Pod {
        return Err(Error::Refused(format!("a {} has no containers of its own", name.kind.noun())).into());
    }
    let pod = client.get(&object::path(name)).await?;
    let pod: Value = pod.ok_or_else(|| Error::Gone(format!("the {name} does not exist")))?;
    let mut names = list(&pod, "/spec/containers").iter().filter_map(|container| text(container, "/name"));
    let selected = match container {
        None => names.next(),
        Some(container) => names.find(|name| *name == container),
    };
    let selected = selected.ok_or_else(|| Error::Gone(format!("the {name} has no such container")))?;
    let mut states = list(&pod, "/status/containerStatuses").iter();
    let state = states.find(|state| text(state, "/name") == Some(selected));
    let runs = state.is_some_and(|state| state.pointer("/state/running").is_some());
    Ok((selected.to_owned(), runs))
}

/// Runs a command in a pod's container. There is no stdin, because old servers cannot be told that it is closed.
pub(crate) async fn execute(
    client: &Client,
    name: &WorkloadName,
    container: Option<&str>,
    words: Vec<String>,
) -> Result<Execution, CallError> {
    if words.is_empty() {
        return Err(Error::Refused("there is no command to execute".to_owned()).into());
    }
    let (container, runs) = container_of(client, name, container).await?;
    if !runs {
        return Err(Error::State(format!("the container {container} of the {name} is not running")).into());
    }
    let pods: Api<Pod> = Api::namespaced(client.with_current_caller()?, &name.namespace);
    let options = AttachParams {
        container: Some(container),
        stdin: false,
        stdout: true,
        stderr: true,
        tty: false,
        max_stdout_buf_size: Some(STREAM_BUFFER),
        max_stderr_buf_size: Some(STREAM_BUFFER),
        ..AttachParams::default()
    };
    let process = pods.exec(&name.name, words, &options).await?;
    Ok(into_execution(process))
}

fn into_execution(mut process: AttachedProcess) -> Execution {
    let status = process.take_status();
    let streams = [process.stdout().map(chunks), process.stderr().map(chunks)];
    // Dropping the process aborts it, so the output stream owns it.
    let output = stream::select_all(streams.into_iter().flatten()).map(move |chunk| {
        let _kept = &process;
        chunk
    });
    let deadline = Some(Instant::now() + limit::EXECUTE);
    let bounded = BoundedOutput {
        remaining: limit::EXECUTE_BYTES,
        drain: DRAIN_BYTES,
        idle_timeout: None,
        deadline,
        truncated: false,
        inner: Some(output.boxed()),
    };
    let exit = async move {
        let Some(status) = status else { return Ok(None) };
        let reported = tokio::time::timeout(limit::LOOK, status).await;
        Ok(reported.ok().flatten().and_then(|status| code(&serde_json::to_value(status).unwrap_or_default())))
    };
    Execution { output: bounded.stream(), exit: exit.boxed() }
}

fn chunks(reader: impl AsyncRead + Send + 'static) -> BoxStream<'static, Result<Bytes, Error>> {
    let broke = |error: std::io::Error| Error::Timeout(format!("failed to read the output: {error}"));
    ReaderStream::new(reader).map(move |chunk| chunk.map_err(broke)).boxed()
}

/// Extracts the exit code from a `Status` object.
fn code(status: &Value) -> Option<i64> {
    if text(status, "/status") == Some("Success") {
        return Some(0);
    }
    let exit = list(status, "/details/causes").iter().find(|cause| text(cause, "/reason") == Some("ExitCode"))?;
    text(exit, "/message")?.parse().ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn exit_status_is_read_from_the_causes() {
        assert_eq!(code(&json!({"status": "Success"})), Some(0));
        let causes = json!([{"reason": "ExitCode", "message": "3"}]);
        assert_eq!(code(&json!({"status": "Failure", "reason": "NonZeroExitCode", "details": {"causes": causes}})), Some(3));
        assert_eq!(code(&json!({"status": "Failure", "message": "no such program"})), None);
    }
}
