//! Reads the objects of the caller's project. An administrator's lists, and lookups by name, span all
//! projects.

use http::Method;
use serde_json::json;

use crate::{
    Error,
    api::{
        Api, Request,
        objects::{Cluster, Container, Document, Identity, NodeGroup, Template},
    },
    commands::template::TEMPLATES,
};

const DELETING: &str = "DELETE_IN_PROGRESS";

pub(super) struct Project {
    pub(super) templates: Vec<Document<Template>>,
    /// Those of other projects.
    public_templates: Vec<Document<Template>>,
    pub(super) clusters: Vec<Document<Cluster>>,
}

/// An object of the API that a file refers to by its name.
pub(super) trait Live {
    fn uuid(&self) -> &str;

    fn name(&self) -> &str;

    /// Whether it is about to free its name.
    fn is_being_deleted(&self) -> bool {
        false
    }

    /// Says why it needs its user's attention.
    fn problem(&self) -> Option<String> {
        None
    }
}

impl Live for Template {
    fn uuid(&self) -> &str {
        &self.uuid
    }

    fn name(&self) -> &str {
        &self.name
    }
}

impl Live for Cluster {
    fn uuid(&self) -> &str {
        &self.uuid
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn is_being_deleted(&self) -> bool {
        self.status == DELETING
    }

    fn problem(&self) -> Option<String> {
        if is_failure(&self.status) {
            return Some(status_problem(&self.status, self.status_reason.as_deref()));
        }
        let is_unhealthy = self.health_status.as_deref() == Some("UNHEALTHY");
        let finding = self.findings.iter().find(|finding| !finding.warning);
        let cause =
            finding.map(|finding| format!(": {}; {}", finding.cause, finding.remedy)).unwrap_or_default();
        is_unhealthy.then(|| format!("it is unhealthy{}", crate::api::printable(&cause)))
    }
}

impl Live for NodeGroup {
    fn uuid(&self) -> &str {
        &self.uuid
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn is_being_deleted(&self) -> bool {
        self.status == DELETING
    }

    fn problem(&self) -> Option<String> {
        is_failure(&self.status).then(|| status_problem(&self.status, self.status_reason.as_deref()))
    }
}

impl Live for Container {
    fn uuid(&self) -> &str {
        &self.uuid
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn problem(&self) -> Option<String> {
        if let Some(cause) = self.cause() {
            return Some(cause.to_owned());
        }
        if self.state == "created" {
            return Some("it has never been started".to_owned());
        }
        if matches!(self.status.as_str(), "Error" | "Unknown") {
            return Some(status_problem(&self.status, self.status_reason.as_deref()));
        }
        let is_unhealthy = self.health.as_deref() == Some("unhealthy");
        is_unhealthy.then(|| "it is unhealthy".to_owned())
    }
}

/// Whether the last change of a cluster or a node group has failed.
fn is_failure(status: &str) -> bool {
    status.ends_with("_FAILED") || status.starts_with("ROLLBACK")
}

fn status_problem(status: &str, reason: Option<&str>) -> String {
    match reason {
        Some(reason) => format!("its status is {status}: {reason}"),
        None => format!("its status is {status}"),
    }
}

/// Returns the only object of a name, if there is one.
pub(super) fn named<'a, T: Live>(
    objects: &'a [Document<T>],
    name: &str,
) -> Result<Option<&'a Document<T>>, Error> {
    let mut found = Vec::from_iter(objects.iter().filter(|object| object.name() == name));
    if found.len() > 1 {
        found.retain(|object| !object.is_being_deleted());
    }
    if found.len() > 1 {
        let uuids = Vec::from_iter(found.iter().map(|object| object.uuid())).join(" and ");
        return Err(Error::Refused(format!("the name {name:?} is ambiguous: {uuids} have it")));
    }
    Ok(found.pop())
}

impl Project {
    pub(super) fn read(api: &Api) -> Result<Self, Error> {
        let project_id = api.own_project()?;
        if project_id.is_none() {
            return Err(Error::Usage("the login has no project; log in to one".to_owned()));
        }
        let mut templates = Vec::new();
        let mut public_templates = Vec::new();
        for template in api.list::<Document<Template>>(&Request::get(&[TEMPLATES])?, TEMPLATES)? {
            if template.project_id == project_id {
                templates.push(template);
            } else if template.public {
                public_templates.push(template);
            }
        }
        let request = Request::raw(Method::GET, "/clusters/detail".to_owned());
        let mut clusters: Vec<Document<Cluster>> = api.list(&request, "clusters")?;
        clusters.retain(|cluster| cluster.project_id == project_id);
        Ok(Self { templates, public_templates, clusters })
    }

    /// Returns the template of a name or UUID. The project's own comes before a public one.
    pub(super) fn template(&self, api: &Api, reference: &str) -> Result<Option<Document<Template>>, Error> {
        for templates in [&self.templates, &self.public_templates] {
            if let Some(found) = templates.iter().find(|template| template.uuid == reference) {
                return Ok(Some(found.clone()));
            }
            if let Some(found) = named(templates, reference)? {
                return Ok(Some(found.clone()));
            }
        }
        // A hidden one is in no list.
        let hidden: Option<Document<Template>> = api.find(&Request::get(&[TEMPLATES, reference])?)?;
        Ok(hidden.filter(|template| template.public))
    }
}

/// Reads each group, because the list lacks labels and taints.
pub(super) fn groups(api: &Api, cluster: &str) -> Result<Vec<Document<NodeGroup>>, Error> {
    let rows: Vec<Identity> = api.list(&Request::get(&["clusters", cluster, "nodegroups"])?, "nodegroups")?;
    let mut groups = Vec::new();
    for row in rows {
        groups.push(api.fetch(&Request::get(&["clusters", cluster, "nodegroups", &row.uuid])?)?);
    }
    Ok(groups)
}

/// Reads a cluster's containers, with `registry` in the form that a file has.
pub(super) fn containers(api: &Api, cluster: &str) -> Result<Vec<Document<Container>>, Error> {
    let request = Request::get(&["containers"])?.query("bay_ident", Some(cluster));
    let mut containers: Vec<Document<Container>> = api.list(&request, "containers")?;
    for container in &mut containers {
        if let Some(username) = container.registry_username.clone() {
            container.json["registry"] = json!({"username": username});
        }
    }
    Ok(containers)
}
