//! Pod logs and exec output, limited in size and time.

use std::collections::BTreeMap;

use drivers_core::{Bytes, Error, Execution, LogOptions, WorkloadName, engine::Session};
use futures::{FutureExt, StreamExt, TryStreamExt, stream::BoxStream};
use input::percent::encoded;
use model::workload::WorkloadKind;
use serde::{Deserialize, de::IgnoredAny};

use crate::{
    bounded_output,
    kubernetes::{client::Client, error::CallError, lenient, object, transport::Sharing},
};

/// The fields of a pod that tell which of its containers run.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Pod {
    spec: PodSpec,
    status: PodStatus,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct PodSpec {
    containers: Vec<Container>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodStatus {
    container_statuses: Vec<Container>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Container {
    name: String,
    /// Only in the status. Its one key is the name of the state.
    state: BTreeMap<String, IgnoredAny>,
}

/// Streams the logs of a pod's container.
pub(crate) async fn logs(
    client: &Client,
    name: &WorkloadName,
    container: Option<&str>,
    options: &LogOptions,
) -> Result<BoxStream<'static, Result<Bytes, Error>>, CallError> {
    if !(options.stdout && options.stderr) {
        return Err(Error::Refused(
            "Kubernetes cannot separate stdout from stderr in logs; request both".to_owned(),
        )
        .into());
    }
    let (container, _) = container_of(client, name, container).await?;
    let mut path = format!("{}/log?container={}", object::path(name), encoded(&container));
    if options.timestamps {
        path += "&timestamps=true";
    }
    if options.follow {
        path += "&follow=true";
    }
    if let Some(lines) = options.tail {
        path += &format!("&tailLines={lines}");
    }
    if let Some(since) = options.since {
        let moment = jiff::Timestamp::from_second(i64::from(since))
            .map(|moment| moment.to_string())
            .unwrap_or_default();
        path += &format!("&sinceTime={}", encoded(&moment));
    }
    let inner = client.stream(Sharing::Exclusive, &path).await?;
    Ok(bounded_output::of_log(options, inner))
}

/// Returns the name of the selected container, by default the first, and whether it is running.
pub(super) async fn container_of(
    client: &Client,
    name: &WorkloadName,
    container: Option<&str>,
) -> Result<(String, bool), CallError> {
    if name.kind != WorkloadKind::Pod {
        return Err(Error::Refused(format!("a {} has no containers of its own", name.kind.noun())).into());
    }
    let pod = client.get(&object::path(name)).await?;
    let pod = pod.ok_or_else(|| Error::Gone(format!("the {name} does not exist")))?;
    let Pod { spec, status } = lenient::read(&pod);
    let mut names =
        spec.containers.iter().map(|container| container.name.as_str()).filter(|name| !name.is_empty());
    let selected = match container {
        None => names.next(),
        Some(container) => names.find(|name| *name == container),
    };
    let selected = selected.ok_or_else(|| Error::Gone(format!("the {name} has no such container")))?;
    let reported = status.container_statuses.iter().find(|reported| reported.name == selected);
    let runs = reported.is_some_and(|reported| reported.state.contains_key("running"));
    Ok((selected.to_owned(), runs))
}

/// Merges and limits the outputs of a session.
pub(super) fn into_execution(Session { output, exit, .. }: Session) -> Execution {
    let output = bounded_output::of_command(output.map_ok(|chunk| chunk.data).boxed());
    // The action reports a program that could not start by a null exit code.
    Execution { output, exit: exit.map(|code| Ok(code.ok().flatten())).boxed() }
}
