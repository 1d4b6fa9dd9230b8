//! Pulls images.
//!
//! No registry is contacted for an image that the engine has, so locally built images work offline. A
//! registry login is always checked.

use bollard::{
    auth::DockerCredentials,
    query_parameters::{CreateImageOptionsBuilder, InspectImageOptions},
};
use drivers_core::{Error, limit};
use futures::TryStreamExt;
use model::container::RegistryLogin;

use crate::docker::client::{CallError, with_timeout};

/// Parts of the messages with which Docker passes on a registry's refusal. It often sends them with the
/// status 500, or inside a 200.
const REFUSALS: [&str; 7] = [
    "unauthorized",
    "authentication required",
    "no basic auth credentials",
    "denied",
    "forbidden",
    "manifest unknown",
    "no matching manifest",
];

/// Converts a login for the header `X-Registry-Auth`.
pub(crate) fn credentials(login: &RegistryLogin) -> DockerCredentials {
    DockerCredentials {
        username: Some(login.username.clone()),
        password: Some(login.password.clone()),
        ..DockerCredentials::default()
    }
}

/// Pulls the image after a create failed with 404. If the image exists, the 404 had another cause, and its
/// `message` is the error.
pub(crate) async fn pull_if_missing(
    docker: &bollard::Docker,
    image: &str,
    message: String,
) -> Result<(), Error> {
    if exists(docker, image).await? {
        return Err(Error::Refused(message));
    }
    with_timeout(limit::PULL, "pull the image", pull(docker, image, None)).await
}

/// Pulls an image. The caller sets the timeout.
pub async fn pull(docker: &bollard::Docker, image: &str, login: Option<&RegistryLogin>) -> Result<(), Error> {
    tracing::info!(image, "pulling an image");
    let responses = docker.create_image(
        Some(CreateImageOptionsBuilder::new().from_image(image).build()),
        None,
        login.map(credentials),
    );
    responses
        .try_for_each(|_| std::future::ready(Ok(())))
        .await
        .map_err(|failure| pull_error(image, failure.into()))
}

pub(crate) async fn exists(docker: &bollard::Docker, image: &str) -> Result<bool, Error> {
    Ok(volume_paths(docker, image).await?.is_some())
}

/// Returns the paths of an image's `VOLUME`s, or `None` if the engine lacks the image.
pub(super) async fn volume_paths(
    docker: &bollard::Docker,
    image: &str,
) -> Result<Option<Vec<String>>, Error> {
    match docker.inspect_image(image, None::<InspectImageOptions>).await.map_err(CallError::from) {
        Ok(reported) => Ok(Some(reported.config.and_then(|config| config.volumes).unwrap_or_default())),
        Err(CallError::Response(404, _)) => Ok(None),
        Err(failure) => Err(failure.into()),
    }
}

/// Asks the registry whether the image can be pulled with this login.
pub(crate) async fn check_access(
    docker: &bollard::Docker,
    image: &str,
    login: Option<&RegistryLogin>,
) -> Result<(), Error> {
    docker
        .inspect_registry_image(image, login.map(credentials))
        .await
        .map(drop)
        .map_err(|failure| pull_error(image, failure.into()))
}

fn pull_error(image: &str, failure: CallError) -> Error {
    let say = |message: String| format!("failed to pull the image {image}: {message}");
    match failure {
        CallError::Response(400..=499, message) => Error::Refused(say(message)),
        CallError::Response(_, message) | CallError::Error(Error::Broken(message)) => {
            // The image's name may contain any of these words.
            let words: Vec<&str> = message.split(' ').filter(|word| !word.contains('/')).collect();
            let words = words.join(" ").to_lowercase();
            let is_refusal = REFUSALS.iter().any(|refusal| words.contains(refusal));
            if is_refusal { Error::Refused(say(message)) } else { Error::Broken(say(message)) }
        }
        CallError::Error(error) => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_registry_that_may_recover_is_asked_again() {
        let is_final = |message: &str| {
            pull_error("r:5000/denied:1", CallError::Response(500, message.to_owned())).is_final()
        };
        assert!(is_final(r#"Head "http://r:5000/v2/denied/manifests/1": no basic auth credentials"#));
        assert!(is_final("unauthorized: authentication required"));
        assert!(!is_final(r#"Head "http://r:5000/v2/denied/manifests/1": dial tcp: connection refused"#));
    }
}
