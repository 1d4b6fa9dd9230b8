//! The last part of a restore, which needs no cloud.

use drivers_core::{DesiredCluster, Error, Mark, Progress};

use crate::{
    base::settings::Settings,
    kubernetes::{api::Api, members, restarts},
    owner::commits::Owner,
};
/// Makes one call. It restarts the system pods, which may have started with the CA of the snapshot's time.
pub(crate) async fn finish(
    settings: &Settings,
    mark: &Mark,
    desired: &DesiredCluster,
) -> Result<Progress<()>, Error> {
    let cluster = desired.id;
    let owner = Owner::load(desired, mark.epoch, settings).await?;
    let mut state = owner.state();
    let api = Api::new(settings, desired, &state).await?;
    let restarted = restarts::advance_after_restore(&mut state, &api, &mark.operation.to_string()).await?;
    let has_rotated = state.head.rotation.is_some();
    owner.save(state, None).await?;
    match restarted {
        Ok(false) => return Ok(Progress::Working { poll_after: restarts::POLL }),
        Ok(true) => {}
        Err(error) if has_rotated => {
            return Err(Error::Refused(format!(
                "the snapshot is restored, but {error}; restart them with kubectl rollout restart"
            )));
        }
        Err(error) => {
            tracing::warn!(%cluster, %error, "restored pods keep running; the CA has never changed")
        }
    }
    if let Err(error) = members::publish(settings, &api).await {
        tracing::warn!(%cluster, %error, "failed to publish api_url in a restored cluster; will retry");
    }
    Ok(Progress::Done(()))
}
