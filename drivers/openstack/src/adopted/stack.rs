//! A cluster of one of Magnum's Heat drivers, which is only shown and deleted.

use adoption::description::Stack;
use drivers_cloud::services;
use drivers_core::{Error, Mark, Progress};
use http::Method;
use input::percent::encoded;
use openstack_client::{Session, Target};
use serde::Deserialize;

use crate::{resolve::failed, step::Step};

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

impl Step<'_> {
    /// Makes one pass of the deletion. The load balancers of Services go first, because they keep Heat from
    /// deleting the subnet.
    pub(crate) async fn delete_stack(mut self, mark: &Mark, stack: &Stack) -> Result<Progress<()>, Error> {
        let working = Progress::Working { poll_after: self.settings.cloud.poll };
        let operation = mark.operation.to_string();
        let failure = |action: &'static str| move |error| Error::from_openstack(action, &error);
        let balancers = services::delete_load_balancers(&self.session, &self.cluster).await;
        if !balancers.map_err(failure("failed to delete the load balancers of services"))? {
            return Ok(working);
        }
        let is_new = std::mem::replace(&mut self.state.head.operation, operation.clone()) != operation;
        for id in &stack.ids {
            let Some(Listed { stack_name, stack_status, stack_status_reason, .. }) =
                find(&self.session, id).await?
            else {
                continue;
            };
            let deleting = &mut self.state.head.origin.get_or_insert_default().deleting;
            deleting.retain(|_| !is_new);
            if stack_status == "DELETE_FAILED" && deleting.contains(id) {
                return Err(Error::Refused(format!(
                    "Heat could not delete the stack {id}: {:.500}",
                    stack_status_reason.unwrap_or_default()
                )));
            }
            if stack_status != "DELETE_IN_PROGRESS" {
                let path = format!("/stacks/{}/{}", encoded(&stack_name), encoded(id));
                self.session
                    .call(Target::HEAT, Method::DELETE, &path, None)
                    .await
                    .map_err(failure("failed to delete a stack"))?;
            }
            if !deleting.contains(id) {
                deleting.push(id.clone());
            }
            return self.save().await.map(|()| working);
        }
        Ok(Progress::Done(()))
    }
}
