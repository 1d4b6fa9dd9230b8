//! A cluster of one of Magnum's Heat drivers, which is only shown and deleted.

use adoption::description::Stack;
use drivers_cloud::services;
use drivers_core::{Error, Mark, Progress};
use http::Method;
use input::percent::encoded;
use openstack_client::{Session, Target};
use serde::Deserialize;

use crate::{base::errors::failed, owner::OwnedCluster};
#[derive(Deserialize)]
struct Listed {
    id: String,
    stack_name: String,
    stack_status: String,
    #[serde(default)]
    stack_status_reason: Option<String>,
}

/// The route of one stack would redirect.
async fn find(session: &Session, id: &str) -> Result<Option<Listed>, Error> {
    #[derive(Deserialize)]
    struct List {
        stacks: Vec<Listed>,
    }
    let List { stacks } =
        session.get(Target::HEAT, &format!("/stacks?id={}", encoded(id))).await.map_err(failed("a stack"))?;
    Ok(stacks.into_iter().find(|stack| stack.id == id && stack.stack_status != "DELETE_COMPLETE"))
}

/// Names the stacks that the driver's user does not see, and whose deletion would therefore seem complete.
pub(super) async fn missing(session: &Session, stack: &Stack) -> Result<Vec<String>, Error> {
    let mut missing = Vec::new();
    for id in &stack.ids {
        missing.extend(
            find(session, id)
                .await?
                .is_none()
                .then(|| format!("Heat does not show the stack {id} in the cluster's project")),
        );
    }
    Ok(missing)
}

/// Makes one pass of the deletion. The load balancers of Services go first, because they keep Heat from
/// deleting the subnet.
pub(crate) async fn delete(
    mut owned: OwnedCluster<'_>,
    mark: &Mark,
    stack: &Stack,
) -> Result<Progress<()>, Error> {
    let working = Progress::Working { poll_after: owned.settings.cloud.poll };
    let failure = |action: &'static str| move |error| Error::from_openstack(action, &error);
    let balancers = services::delete_load_balancers(&owned.session, &owned.uuid).await;
    let are_gone = balancers.map_err(failure("failed to delete the load balancers of services"))?;
    if !are_gone {
        return Ok(working);
    }
    let head = &mut owned.state.head;
    let deleting = &mut head.origin.get_or_insert_default().deleting;
    let operation = mark.operation.to_string();
    if head.operation != operation {
        // A new operation tries again what Heat could not delete in the last.
        head.operation = operation;
        deleting.clear();
    }
    for id in &stack.ids {
        let Some(found) = find(&owned.session, id).await? else { continue };
        if found.stack_status == "DELETE_FAILED" && deleting.contains(id) {
            let reason = found.stack_status_reason.unwrap_or_default();
            return Err(Error::Refused(format!("Heat could not delete the stack {id}: {reason:.500}")));
        }
        if found.stack_status != "DELETE_IN_PROGRESS" {
            let path = format!("/stacks/{}/{}", encoded(&found.stack_name), encoded(id));
            let deleted = owned.session.call(Target::HEAT, Method::DELETE, &path, None).await;
            deleted.map_err(failure("failed to delete a stack"))?;
        }
        if !deleting.contains(id) {
            deleting.push(id.clone());
        }
        owned.save().await?;
        return Ok(working);
    }
    Ok(Progress::Done(()))
}
