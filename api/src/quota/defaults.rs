//! The limits of projects that have no quota of their own.

use std::collections::BTreeMap;

use model::quota::Resource;

use crate::call::Call;

/// Default limits by resource. A resource without an entry is unlimited. Clusters have [`crate::Settings::default_quota`] instead.
pub type DefaultQuotas = BTreeMap<Resource, u32>;

/// The default limit that a command of this caller must respect. Administrators have none: they could raise it anyway.
pub(crate) fn for_command(call: &Call<'_>, command: &model::Command) -> Option<u32> {
    let resource = Resource::created_by(command).filter(|_| !call.admin)?;
    call.app.settings.default_quotas.get(&resource).copied()
}

/// The default limit as `GET /v1/quotas/{project}/{resource}` reports it: -1 means unlimited, as in other OpenStack services.
pub(super) fn shown(call: &Call<'_>, resource: Resource) -> i64 {
    match resource {
        Resource::Cluster => call.app.settings.default_quota.into(),
        other => call.app.settings.default_quotas.get(&other).map_or(-1, |limit| (*limit).into()),
    }
}
