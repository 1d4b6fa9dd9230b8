//! Pulls missing images.
//!
//! No registry is contacted for an image that the engine has, so locally built images work offline.

use bollard::query_parameters::CreateImageOptionsBuilder;
use futures::TryStreamExt;

use crate::{
    docker::client::{CallError, with_timeout},
    error::Error,
    limit,
};

/// Pulls the image after a create failed with 404. If the image exists, the 404 had another cause, and its `message` is the error.
pub(crate) async fn pull_if_missing(docker: &bollard::Docker, image: &str, message: String) -> Result<(), Error> {
    match docker.inspect_image(image).await.map_err(CallError::from) {
        Ok(_) => return Err(Error::Refused(message)),
        Err(CallError::Response(404, _)) => {}
        Err(failure) => return Err(failure.into()),
    }
    tracing::info!(image, "image is missing, pulling it");
    let options = CreateImageOptionsBuilder::new().from_image(image).build();
    let pull = async {
        let answers = docker.create_image(Some(options), None, None);
        answers.try_for_each(|_| std::future::ready(Ok(()))).await.map_err(|failure| pull_error(image, failure.into()))
    };
    with_timeout(limit::PULL, "pull the image", pull).await
}

fn pull_error(image: &str, failure: CallError) -> Error {
    let say = |message: String| format!("failed to pull the image {image}: {message}");
    match failure {
        CallError::Response(400..=499, message) => Error::Refused(say(message)),
        CallError::Response(_, message) | CallError::Error(Error::Broken(message)) => Error::Broken(say(message)),
        CallError::Error(error) => error,
    }
}
