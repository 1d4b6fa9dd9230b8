//! Checks the Docker Engine of the `local` driver.

use drivers_engines::docker::Client;

use super::Finding;
use crate::base::config::Config;

const CHECK: &str = "docker";

/// Returns `None` if no engine is configured.
pub(super) async fn check(config: &Config) -> Option<Finding> {
    let endpoint = config.drivers.local.as_ref()?;
    let version = async { Client::new(endpoint)?.version().await };
    Some(match version.await {
        Ok(version) => Finding::good(CHECK, format!("Docker {version} responds at {endpoint}")),
        Err(error) => {
            let cure = "start Docker and add the member's user to the docker group, or leave \
                        drivers.docker.endpoint empty";
            Finding::fail(CHECK, format!("{endpoint}: {error}"), cure)
        }
    })
}
