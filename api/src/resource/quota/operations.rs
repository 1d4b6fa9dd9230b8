//! Quota operations.

use model::{
    Class, Command, Page,
    command::{QuotaDelete, QuotaSet},
    quota::{CLUSTER, Quota, query},
    version::Gate,
};
use uuid::Uuid;

use crate::{
    error::Error,
    rest::{
        call::{Applied, Call},
        decode::{fields::shortened, scalar},
        page::{Key, Pager, Row},
    },
};

/// The quota after a write, and whether the request was a replay.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) quota: Quota,
    pub(super) replayed: bool,
}

fn missing(project: &str) -> Error {
    Error::missing(format!("project {} has no quota of its own for this resource", shortened(project)))
}

/// Returns one page of the caller's quotas, or of all projects' if an administrator sets `all`.
pub(super) async fn list(call: &Call<'_>, all: bool) -> Result<(Vec<Quota>, Pager), Error> {
    call.allow("quota:get_all")?;
    let mut pager = Pager::of::<Quota>(call)?;
    let scope = if all { call.visible_scope() } else { call.own_scope() };
    let reading = call.read().await?;
    let view = &*reading.view;
    let marker = match pager.marker {
        Some(uuid) => {
            let found = match u64::try_from(uuid.as_u128()) {
                Ok(serial) => query::by_serial(view, serial)?,
                Err(_) => None,
            };
            let seen = found.filter(|quota| scope.sees(&quota.project_id));
            Some(seen.ok_or_else(|| Error::missing("the marker could not be found"))?)
        }
        None => None,
    };
    let rows = pager.select(marker.as_ref(), |page: &Page| query::list(view, scope, page)).await?;
    Ok((rows, pager))
}

/// Returns a project's own quota, if it has one.
pub(super) async fn show(call: &Call<'_>, project: &str, resource: &str) -> Result<Option<Quota>, Error> {
    call.allow("quota:get")?;
    if !call.admin && project != call.caller.project_id {
        return Err(Error::forbidden("only administrators may read the quotas of other projects"));
    }
    let reading = call.read().await?;
    Ok(query::of(&*reading.view, project, resource)?)
}

/// Checks that the project exists, and that all members know quotas for the resource.
pub(super) async fn validate_new(call: &Call<'_>, project_id: &str, resource: &str) -> Result<(), Error> {
    let known =
        call.app.identity.has_project(project_id).await.map_err(|error| Error::busy(error.to_string()))?;
    if !known {
        return Err(Error::missing(format!("project {} could not be found", shortened(project_id))));
    }
    if resource == CLUSTER {
        return Ok(());
    }
    let view = call.read_newest().await?.view;
    if !Gate::QuotasForAllResources.is_open(model::meta::cluster_version(&*view)?) {
        return Err(Error::class(
            Class::Conflict,
            format!("a quota for {resource} needs cluster version 6; run `jeroboam upgrade finalize`"),
        ));
    }
    Ok(())
}

/// Creates a quota. The handler has already authorized the caller.
pub(super) async fn create(
    call: &Call<'_>,
    project_id: String,
    resource: String,
    hard_limit: u32,
) -> Result<Found, Error> {
    validate_new(call, &project_id, &resource).await?;
    set(call, QuotaSet { project_id, resource, hard_limit, create: Some(true) }).await
}

/// Updates a quota. The handler has already authorized the caller.
pub(super) async fn update(
    call: &Call<'_>,
    project: &str,
    resource: &str,
    hard_limit: u32,
) -> Result<Found, Error> {
    let project_id = project.to_owned();
    let resource = resource.to_owned();
    set(call, QuotaSet { project_id, resource, hard_limit, create: Some(false) }).await
}

async fn set(call: &Call<'_>, command: QuotaSet) -> Result<Found, Error> {
    let project = command.project_id.clone();
    let resource = command.resource.clone();
    let Applied { index, replayed, .. } = call.write(Command::QuotaSet(command)).await?;
    let reading = call.read_after(index).await?;
    let quota = query::of(&*reading.view, &project, &resource)?
        .ok_or_else(|| missing(&project).replayed(replayed))?;
    Ok(Found { quota, replayed })
}

/// Deletes a quota. Returns whether the request was a replay.
pub(super) async fn delete(call: &Call<'_>, project: &str, resource: &str) -> Result<bool, Error> {
    call.allow("quota:delete")?;
    let command = QuotaDelete { project_id: project.to_owned(), resource: resource.to_owned() };
    Ok(call.write(Command::QuotaDelete(command)).await?.replayed)
}

impl Row for Quota {
    fn serial(&self) -> u64 {
        self.serial
    }
    fn uuid(&self) -> Uuid {
        Uuid::from_u128(self.serial.into())
    }
    fn marker(&self) -> String {
        self.serial.to_string()
    }
    fn named(marker: &str) -> Result<Uuid, &'static str> {
        scalar::digits(marker)
            .and_then(|serial| u128::try_from(serial).ok())
            .map(Uuid::from_u128)
            .ok_or("an integer")
    }
    fn column(&self, name: &str) -> Option<Key> {
        Some(match name {
            "project_id" => Key::from(self.project_id.as_str()),
            "resource" => Key::from(self.resource.as_str()),
            "hard_limit" => Key::Number(self.hard_limit.into()),
            "created_at" => Key::Number(self.created_ms),
            "updated_at" => Key::from(self.updated_ms),
            _ => return None,
        })
    }
}
