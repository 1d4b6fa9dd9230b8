//! Cinder's quotas for single volume types, which its limits do not show.

use openstack_client::Target;
use serde_json::Value;

use super::Client;
use crate::spec::Volume;

impl Client<'_> {
    /// Describes the quota of its type that `new` would exceed once `old` is gone. A quota that cannot be read
    /// stops nothing, and neither does that of a type that is given by its ID.
    pub(crate) async fn shortage_of_type(&self, new: &Volume, old: Option<&Volume>) -> Option<String> {
        let name = new.volume_type.as_ref()?;
        let project = self.session.granted().await.ok()?.token.project.as_ref()?.id.clone();
        let path = format!("/os-quota-sets/{project}?usage=true");
        let quotas: Value = self.session.get(Target::CINDER, &path).await.ok()?;
        let old = old.filter(|old| old.volume_type == new.volume_type);
        let amounts = [
            ("volumes", 1, u64::from(old.is_some())),
            ("gigabytes", new.size_gb, old.map_or(0, |old| old.size_gb)),
        ];
        amounts.into_iter().find_map(|(unit, needed, freed)| {
            let quota = &quotas["quota_set"][format!("{unit}_{name}")];
            // A negative limit means that there is none.
            let limit = quota["limit"].as_u64()?;
            let used = quota["in_use"].as_u64()?.saturating_sub(freed);
            let available = limit.saturating_sub(used);
            (available < needed)
                .then(|| format!("{needed} {unit} of the type {name} ({available} available)"))
        })
    }
}
