//! Deletes a cluster's group. Marathon creates groups from the IDs of apps, and keeps them when they are
//! empty.

use drivers_core::Error;
use http::Method;
use model::id::ClusterId;
use serde::{Deserialize, de::IgnoredAny};

use super::{
    client::{Client, refused},
    name,
};

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Group {
    apps: Vec<IgnoredAny>,
    pods: Vec<IgnoredAny>,
    groups: Vec<Group>,
}

impl Group {
    fn is_empty(&self) -> bool {
        self.apps.is_empty() && self.pods.is_empty() && self.groups.iter().all(Self::is_empty)
    }
}

/// Deletes the group unless it holds anything, which after the cluster's own apps is someone else's.
pub(super) async fn remove_if_empty(client: &Client, cluster: ClusterId) -> Result<(), Error> {
    let path = format!("/v2/groups{}", name::group(cluster));
    let embed = "embed=group.groups&embed=group.apps&embed=group.pods";
    let group: Option<Group> = client.show(&format!("{path}?{embed}")).await?;
    if !group.is_some_and(|group| group.is_empty()) {
        return Ok(());
    }
    let response = client.request(Method::DELETE, &format!("{path}?force=false"), None).await?;
    match response.status.as_u16() {
        200..=299 | 404 => Ok(()),
        _ => Err(refused(&response)),
    }
}
