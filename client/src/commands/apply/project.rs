//! Reads the objects of the caller's project. An administrator's lists, and lookups by name, span all
//! projects.

use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::{
    Error,
    api::{Api, Request},
    commands::template::TEMPLATES,
};

pub(super) struct Project {
    pub(super) templates: Vec<Value>,
    /// Those of other projects.
    public_templates: Vec<Value>,
    pub(super) clusters: Vec<Value>,
}

pub(super) fn uuid(object: &Value) -> &str {
    object["uuid"].as_str().unwrap_or_default()
}

/// Whether the plan has yet to create this cluster. Its name then stands for its UUID.
pub(super) fn is_planned(cluster: &Value) -> bool {
    cluster["status"].is_null()
}

/// Returns the only object of a name, or null if there is none.
pub(super) fn named(objects: &[Value], name: &str) -> Result<Value, Error> {
    let mut found = Vec::from_iter(objects.iter().filter(|object| object["name"] == name));
    if found.len() > 1 {
        found.retain(|object| object["status"] != "DELETE_IN_PROGRESS");
    }
    if found.len() > 1 {
        let uuids = Vec::from_iter(found.into_iter().map(uuid)).join(" and ");
        return Err(Error::Refused(format!("the name {name:?} is ambiguous: {uuids} have it")));
    }
    Ok(found.first().copied().cloned().unwrap_or_default())
}

impl Project {
    pub(super) fn read(api: &Api) -> Result<Self, Error> {
        let id = api.send(&Request::get(&["caller"])?)?.body["project_id"].clone();
        if id.is_null() {
            return Err(Error::Usage("the login has no project; log in to one".to_owned()));
        }
        let is_own = |object: &Value| object["project_id"] == id;
        let (templates, mut public_templates): (Vec<_>, _) =
            api.list(&Request::get(&[TEMPLATES])?, TEMPLATES)?.into_iter().partition(is_own);
        public_templates.retain(|template| template["public"] == true);
        let clusters = api.list(&Request::raw(Method::GET, "/clusters/detail".to_owned()), "clusters")?;
        Ok(Self { templates, public_templates, clusters: clusters.into_iter().filter(is_own).collect() })
    }

    /// Returns the template of a name or UUID, or null. The project's own comes before a public one.
    pub(super) fn template(&self, api: &Api, reference: &str) -> Result<Value, Error> {
        for templates in [&self.templates, &self.public_templates] {
            let by_uuid = templates.iter().find(|template| template["uuid"] == reference);
            let found = by_uuid.cloned().map_or_else(|| named(templates, reference), Ok)?;
            if !found.is_null() {
                return Ok(found);
            }
        }
        // A hidden one is in no list.
        let response = api.send_unless(&Request::get(&[TEMPLATES, reference])?, &[StatusCode::NOT_FOUND])?;
        Ok(response
            .map(|response| response.body)
            .filter(|template| template["public"] == true)
            .unwrap_or_default())
    }
}

/// Reads each group, because the list lacks labels and taints.
pub(super) fn groups(api: &Api, cluster: &Value) -> Result<Vec<Value>, Error> {
    let rows = api.list(&Request::get(&["clusters", uuid(cluster), "nodegroups"])?, "nodegroups")?;
    rows.iter()
        .map(|row| Ok(api.send(&Request::get(&["clusters", uuid(cluster), "nodegroups", uuid(row)])?)?.body))
        .collect()
}

pub(super) fn containers(api: &Api, cluster: &Value) -> Result<Vec<Value>, Error> {
    let mut rows =
        api.list(&Request::get(&["containers"])?.query("bay_ident", Some(uuid(cluster))), "containers")?;
    for row in rows.iter_mut().filter(|row| row["registry_username"].is_string()) {
        row["registry"] = json!({"username": row["registry_username"]});
    }
    Ok(rows)
}

/// Returns the problem of a cluster, a node group or a container.
pub(super) fn problem(object: &Value) -> Option<String> {
    let status = object["status"].as_str()?;
    if let Some(cause) = object["problem"]["cause"].as_str() {
        return Some(cause.to_owned());
    }
    if object["state"] == "created" {
        return Some("it has never been started; run `jeroboam container start`".to_owned());
    }
    if status.ends_with("_FAILED") || status.starts_with("ROLLBACK") || matches!(status, "Error" | "Unknown")
    {
        let reason = object["status_reason"].as_str().map(|reason| format!(": {reason}")).unwrap_or_default();
        return Some(format!("its status is {status}{reason}"));
    }
    (object["health_status"] == "UNHEALTHY" || object["health"] == "unhealthy")
        .then(|| "it is unhealthy".to_owned())
}
