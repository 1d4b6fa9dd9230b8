//! `jeroboam export`

use clap::Args;
use serde_json::{Value, json};

use super::{
    diff::declared,
    format::{
        CLUSTER, CONTAINER, DEFAULT_GROUP_FIELDS, DEFAULT_WORKER, Field, GROUP, TEMPLATE, TEMPLATE_ID, WHOLE,
    },
    nodegroup::is_autoscaled,
    project::{self, Live, Project, named},
    variables, write,
};
use crate::{
    Error, Selection,
    api::{
        Api,
        objects::{Cluster, Document, NodeGroup},
    },
    commands::Connection,
    table::print,
};

#[derive(Debug, Args)]
pub(crate) struct Export {
    /// Only this cluster and its template [default: the whole project]
    cluster: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

impl Export {
    pub(crate) fn run(&self, selection: &dyn Selection) -> Result<(), Error> {
        let client = self.connection.open(selection)?;
        let project = Project::read(&client.api)?;
        let mut templates = project.templates.clone();
        let mut clusters = project.clusters.clone();
        if let Some(name) = &self.cluster {
            clusters.retain(|cluster| cluster.name == *name || cluster.uuid == *name);
            let cluster = clusters
                .first()
                .ok_or_else(|| Error::Refused(format!("the project has no cluster {name:?}")))?;
            templates.retain(|template| template.uuid == cluster.cluster_template_id);
        }
        let file = json!({
            "version": WHOLE,
            "templates": each(&templates, |template| Ok(declared(TEMPLATE, &template.json)))?,
            "clusters": each(&clusters, |live| cluster(&client.api, &project, live))?,
        });
        let text = if client.output.json { write::json(&file) } else { write::yaml(&file).join("\n") };
        print(&(text + "\n"))
    }
}

/// Fails if two objects share a name, because a file cannot tell them apart.
fn each<T: Live>(
    objects: &[Document<T>],
    convert: impl Fn(&Document<T>) -> Result<Value, Error>,
) -> Result<Vec<Value>, Error> {
    let mut converted = Vec::new();
    for object in objects {
        // Of several with one name, those that are being deleted do not count.
        if let Some(only) = named(objects, object.name())?
            && only.uuid() == object.uuid()
        {
            converted.push(convert(object)?);
        }
    }
    Ok(converted)
}

fn retain(object: &mut Value, keep: impl Fn(&str, &Value) -> bool) {
    if let Value::Object(fields) = object {
        fields.retain(|key, value| keep(key, value));
    }
}

/// Leaves out inherited values, so that the file does not undo an upgrade.
fn own(fields: &[Field], live: &Value, parent: &Value) -> Value {
    let mut object = declared(fields, live);
    if live["labels_skipped"] == json!({}) {
        object["merge_labels"] = Value::Null;
        retain(&mut object["labels"], |key, value| parent["labels"][key] != *value);
    }
    retain(&mut object, |key, value| {
        let is_inheritable = key == "image_id" || key.ends_with("flavor_id");
        !is_inheritable || parent[key] != *value
    });
    object
}

fn cluster(api: &Api, project: &Project, live: &Document<Cluster>) -> Result<Value, Error> {
    let template = project.template(api, &live.cluster_template_id)?;
    let inherited = template.as_ref().map_or(&Value::Null, |template| &template.json);
    let mut cluster = own(CLUSTER, &live.json, inherited);
    let groups = project::groups(api, &live.uuid)?;
    // The template's name replaces its UUID only if `apply` would find the same template by it.
    if let Some(template) = &template
        && let Ok(Some(found)) = project.template(api, &template.name)
        && found.uuid == template.uuid
    {
        cluster[TEMPLATE_ID] = json!(template.name);
    }
    // The API shows the sum of all groups, but takes the size of the default one.
    let default_workers = named(&groups, DEFAULT_WORKER)?;
    let size = |group: &NodeGroup| json!(group.node_count.filter(|_| !is_autoscaled(&live.json, group)));
    cluster["node_count"] = default_workers.map(|group| size(group)).unwrap_or_default();
    let image = template.as_ref().and_then(|template| template.image_id.as_ref());
    let parent =
        json!({"labels": live.json["labels"], "flavor_id": live.json["flavor_id"], "image_id": image});
    let mut nodegroups = Vec::new();
    for group in &groups {
        let mut fields = own(GROUP, &group.json, &parent);
        fields["node_count"] = size(group);
        if group.role == "master" {
            retain(&mut fields, |key, _| ["name", "node_labels", "node_taints"].contains(&key));
            if fields.as_object().is_some_and(|fields| fields.len() == 1) {
                continue;
            }
        }
        if group.is_default {
            retain(&mut fields, |key, _| DEFAULT_GROUP_FIELDS.contains(&key));
        }
        nodegroups.push(fields);
    }
    cluster["nodegroups"] = nodegroups.into();
    let containers = project::containers(api, &live.uuid)?;
    let mut containers = each(&containers, |container| Ok(declared(CONTAINER, &container.json)))?;
    containers.iter_mut().for_each(variables::escape);
    cluster["containers"] = containers.into();
    Ok(declared(CLUSTER, &cluster))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_exported_once_while_its_namesake_is_deleted() {
        let cluster = |uuid, status| {
            json!({
                "uuid": uuid,
                "name": "web",
                "cluster_template_id": "t",
                "status": status,
            })
        };
        let both = json!([cluster("old", "DELETE_IN_PROGRESS"), cluster("new", "CREATE_COMPLETE")]);
        let both: Vec<Document<Cluster>> = crate::api::decode(both).unwrap();
        assert_eq!(each(&both, |cluster| Ok(json!(cluster.uuid))).unwrap(), ["new"]);
    }
}
