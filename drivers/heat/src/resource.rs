//! A row of a stack's list of resources, with the fields that the driver uses.

use serde::Deserialize;

/// A resource of a stack, or of one nested in it. Every field may be missing or null.
#[derive(Debug, Deserialize)]
pub(super) struct Resource {
    /// The ID in the service that has created it. It is empty or null before that.
    #[serde(rename = "physical_resource_id")]
    pub(super) id: Option<String>,
    resource_type: Option<String>,
    resource_status: Option<String>,
    links: Option<Vec<Link>>,
}

#[derive(Debug, Deserialize)]
struct Link {
    rel: Option<String>,
    href: Option<String>,
}

impl Resource {
    /// Returns its type, such as `OS::Nova::Server`.
    pub(super) fn kind(&self) -> &str {
        self.resource_type.as_deref().unwrap_or_default()
    }

    /// Returns its last action and that action's state, such as `CREATE_IN_PROGRESS`.
    pub(super) fn status(&self) -> &str {
        self.resource_status.as_deref().unwrap_or_default()
    }

    pub(super) fn has_failed(&self) -> bool {
        self.status().ends_with("_FAILED")
    }

    /// Returns whether a stack check has failed it.
    pub(super) fn has_failed_check(&self) -> bool {
        self.status() == "CHECK_FAILED"
    }

    /// Returns the nested stack that contains it; each node has one.
    pub(super) fn nested_stack(&self) -> Option<&str> {
        self.link("stack")
    }

    /// Returns its path, relative to the project.
    pub(super) fn path(&self) -> Option<String> {
        let (_, rest) = self.link("self")?.split_once("/stacks/")?;
        Some(format!("/stacks/{rest}"))
    }

    fn link(&self, rel: &str) -> Option<&str> {
        let link = self.links.iter().flatten().find(|link| link.rel.as_deref() == Some(rel))?;
        link.href.as_deref()
    }
}
