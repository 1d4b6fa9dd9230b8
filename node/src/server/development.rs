//! Tells the API of a development server whether Docker is there to create a cluster on.

use std::time::Duration;

const DOCKER_TIMEOUT: Duration = Duration::from_secs(2);

/// The endpoint of a development server's Docker Engine, if it has one.
#[derive(Debug)]
pub(crate) struct Docker(pub(crate) Option<String>);

#[async_trait::async_trait]
impl api::Development for Docker {
    async fn check_backend(&self, driver: &str) -> Result<(), String> {
        let Some(endpoint) = &self.0 else { return Ok(()) };
        if driver != drivers_engines::docker::LOCAL_DRIVER {
            return Ok(());
        }
        // A slow engine may still create the cluster.
        probe(endpoint).await.unwrap_or(Ok(()))
    }
}

/// Returns `None` if Docker does not respond in time.
pub(crate) async fn probe(endpoint: &str) -> Option<Result<(), String>> {
    let version = async { drivers_engines::docker::Client::new(endpoint)?.version().await };
    let responded = tokio::time::timeout(DOCKER_TIMEOUT, version).await.ok()?;
    Some(responded.map(drop).map_err(|error| no_docker(endpoint, &error.to_string())))
}

pub(crate) fn no_docker(endpoint: &str, cause: &str) -> String {
    format!(
        "no cluster can be created without Docker at {endpoint}: {cause}; start Docker, and join the group \
         docker"
    )
}
