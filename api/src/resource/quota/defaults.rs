//! The limits of projects that have no quota of their own.

use model::quota::Resource;

use crate::rest::call::Call;

/// The default limit as `GET /v1/quotas/{project}/{resource}` reports it: -1 means unlimited, as in other
/// OpenStack services.
pub(super) fn shown(call: &Call<'_>, resource: Resource) -> i64 {
    match resource {
        Resource::Cluster => call.app.settings.default_quota.into(),
        other => call.app.settings.default_quotas.get(&other).map_or(-1, |limit| (*limit).into()),
    }
}
