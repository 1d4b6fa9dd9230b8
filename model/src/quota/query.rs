//! Queries for quotas.

use crate::{
    lookup::Page,
    quota::Quota,
    record::{self, Index, Record as _, text_key},
    scope::Scope,
    tables::{Fault, KeyRange, View, Visit},
};

/// Returns a project's quota for a resource.
pub fn of(view: &(impl View + ?Sized), project: &str, resource: &str) -> Result<Option<Quota>, Fault> {
    record::get(view, &[text_key(project), text_key(resource)].concat())
}

/// Returns the limit of a project's own quota for a resource, if it has one.
pub fn limit(view: &(impl View + ?Sized), project: &str, resource: &str) -> Result<Option<u32>, Fault> {
    Ok(of(view, project, resource)?.map(|quota| quota.hard_limit))
}

/// Returns the quota with this serial.
pub fn by_serial(view: &(impl View + ?Sized), serial: u64) -> Result<Option<Quota>, Fault> {
    let page = Page { after: serial.checked_sub(1), ..Page::first(1) };
    let found: Vec<Quota> = record::page(view, Index::QuotaBySerial, &[], &page)?;
    Ok(found.into_iter().find(|quota| quota.serial == serial))
}

/// Returns one page of the quotas in the scope.
pub fn list(view: &(impl View + ?Sized), scope: Scope<'_>, page: &Page) -> Result<Vec<Quota>, Fault> {
    match scope {
        Scope::All => record::page(view, Index::QuotaBySerial, &[], page),
        Scope::Project(project) => of_project(view, project, page),
    }
}

/// Returns one page of a project's quotas. There is at most one per resource, so all are read.
fn of_project(view: &(impl View + ?Sized), project: &str, page: &Page) -> Result<Vec<Quota>, Fault> {
    let mut quotas: Vec<Quota> = Vec::new();
    let range = KeyRange::prefix(&record::full_key(Quota::TABLE, &text_key(project)));
    record::each_in(view, range, &mut |quota| {
        quotas.push(quota);
        Visit::Continue
    })?;
    quotas.sort_by_key(|quota| quota.serial);
    if page.descending {
        quotas.reverse();
    }
    if let Some(after) = page.after {
        quotas.retain(|quota| if page.descending { quota.serial < after } else { quota.serial > after });
    }
    quotas.truncate(page.limit);
    Ok(quotas)
}
