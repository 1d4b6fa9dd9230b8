//! Queries Docker through its CLI, independently of the members.

use std::{path::Path, time::Duration};

use anyhow::Result;
use testkit::process::run;

/// The label every container and network of ours carries.
pub(crate) const LABEL: &str = "jeroboam.cluster";

/// Runs `docker …` and returns its output.
pub(crate) async fn docker(arguments: &[&str]) -> Result<String> {
    Ok(run(Path::new("docker"), arguments, Duration::from_secs(30)).await?.trim().to_owned())
}

/// Containers of one bay, running or not: one line each.
pub(crate) async fn containers(cluster: &str) -> Result<Vec<String>> {
    lines(&["ps", "-a", "--no-trunc", "--filter", &format!("label={LABEL}={cluster}"), "--format", "{{.ID}}"])
        .await
}

/// Networks of one bay.
pub(crate) async fn networks(cluster: &str) -> Result<Vec<String>> {
    lines(&["network", "ls", "--filter", &format!("label={LABEL}={cluster}"), "--format", "{{.Name}}"]).await
}

/// Returns a container's PID and start time, which change if it is restarted or recreated.
pub(crate) async fn process_info(container: &str) -> Result<String> {
    docker(&["inspect", "--format", "process {{.State.Pid}}, started {{.State.StartedAt}}", container]).await
}

async fn lines(arguments: &[&str]) -> Result<Vec<String>> {
    Ok(docker(arguments).await?.lines().map(str::to_owned).collect())
}

/// Removes the resources of a failed demo's bay. Errors are ignored, so that the original failure is
/// reported.
pub(crate) async fn sweep(cluster: &str) {
    for container in containers(cluster).await.unwrap_or_default() {
        if let Err(error) = docker(&["rm", "-f", &container]).await {
            crate::console::line(&error.to_string());
        }
    }
    for network in networks(cluster).await.unwrap_or_default() {
        if let Err(error) = docker(&["network", "rm", &network]).await {
            crate::console::line(&error.to_string());
        }
    }
}
