//! The autoscaler's image and flags, for a cluster whose masters cannot install its chart.

use std::collections::BTreeMap;

use drivers_core::Error;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Plan, rollout::Release};

/// The chart's default.
const REPOSITORY: &str = "registry.k8s.io/autoscaling/cluster-autoscaler";

/// The autoscaler as its chart would run it.
#[derive(Debug, Serialize)]
pub struct Program {
    /// The image, with its tag.
    pub image: String,
    /// The catalog's `extraArgs`.
    pub flags: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Values {
    image: Image,
    #[serde(default)]
    extra_args: BTreeMap<String, Value>,
}

#[derive(Deserialize)]
struct Image {
    repository: Option<String>,
    tag: String,
}

impl Program {
    /// Reads the plan of an adopted cluster, which has no other add-on, for this version of Kubernetes.
    ///
    /// # Errors
    /// Fails if the catalog leaves the image's tag to the chart.
    pub fn of(plan: &Plan, kubernetes: &str) -> Result<Self, Error> {
        let manifest = plan.manifest_for(kubernetes);
        let release = manifest.lines().find_map(Release::parse);
        let Some(Values { image, extra_args }) =
            release.and_then(|found| serde_json::from_str(found.values).ok())
        else {
            let message = "the autoscaler of drivers.openstack.addon_catalog needs the value image.tag";
            return Err(Error::Refused(message.to_owned()));
        };
        let mut flags = BTreeMap::new();
        for (name, value) in extra_args {
            flags.insert(name, value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        }
        let repository = image.repository.as_deref().unwrap_or(REPOSITORY);
        Ok(Self { image: format!("{repository}:{}", image.tag), flags })
    }
}
