//! The images of Kubernetes nodes: their layout, and pulling them.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bollard::query_parameters::InspectImageOptions;
use drivers_core::Error;
use drivers_engines::docker::{CallError, Client, images, spec, with_timeout};
use futures::FutureExt as _;
use tokio_util::task::AbortOnDropHandle;

/// The entrypoint of kind's node images.
pub(super) const KIND_ENTRYPOINT: [&str; 2] = ["/usr/local/bin/entrypoint", "/sbin/init"];
const PULL_TIMEOUT: Duration = Duration::from_secs(1800);
const MAX_PULLS: usize = 8;

/// How the programs of a Kubernetes node are started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    /// By systemd and kubeadm, as in kind's images.
    Kind,
    /// By the boot script itself.
    HostPrograms,
}

/// The running pulls, by image. One outlasts many calls, and Docker abandons it if its client disconnects.
#[derive(Debug, Default)]
pub(super) struct Pulls(Mutex<BTreeMap<String, AbortOnDropHandle<Result<(), Error>>>>);

impl Pulls {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, AbortOnDropHandle<Result<(), Error>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_running(&self, image: &str) -> bool {
        self.lock().get(image).is_some_and(|pull| !pull.is_finished())
    }

    /// Returns an image's layout, or `None` while it is being pulled.
    pub(super) async fn layout(&self, client: &Client, image: &str) -> Result<Option<Layout>, Error> {
        let docker = client.docker()?;
        let reference = spec::image(image)?;
        match docker.inspect_image(&reference, None::<InspectImageOptions>).await.map_err(CallError::from) {
            Ok(reported) => {
                self.lock().remove(image);
                let is_kind = reported
                    .config
                    .and_then(|config| config.entrypoint)
                    .is_some_and(|entrypoint| entrypoint == KIND_ENTRYPOINT);
                return Ok(Some(if is_kind { Layout::Kind } else { Layout::HostPrograms }));
            }
            Err(CallError::Response(404, _)) => {}
            Err(failure) => return Err(failure.into()),
        }
        let mut pulls = self.lock();
        if pulls.get(image).is_some_and(AbortOnDropHandle::is_finished) {
            // Tokio's budget could make even a finished task seem pending.
            let outcome =
                pulls.remove(image).and_then(|pull| tokio::task::unconstrained(pull).now_or_never());
            return match outcome {
                Some(Ok(Err(error))) => {
                    Err(Error::Refused(format!("cannot create a node from the template's image: {error}")))
                }
                _ => Ok(None),
            };
        }
        if pulls.len() >= MAX_PULLS {
            // Those of clusters that were deleted meanwhile are never collected.
            pulls.retain(|_, pull| !pull.is_finished());
        }
        if pulls.len() < MAX_PULLS {
            let pull = async move {
                with_timeout(PULL_TIMEOUT, "pull the image", images::pull(&docker, &reference, None)).await
            };
            pulls.entry(image.to_owned()).or_insert_with(|| AbortOnDropHandle::new(tokio::spawn(pull)));
        }
        Ok(None)
    }
}
