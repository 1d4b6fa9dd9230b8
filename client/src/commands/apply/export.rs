//! `jeroboam export`

use clap::Args;
use serde_json::{Value, json};

use super::{
    diff::declared,
    format::{CLUSTER, CONTAINER, DEFAULT_GROUP_FIELDS, DEFAULT_WORKER, Field, GROUP, TEMPLATE, TEMPLATE_ID},
    project::{self, Project, named},
    write,
};
use crate::{Error, Selection, api::Api, commands::Connection, table::print};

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
            clusters.retain(|cluster| cluster["name"] == *name || cluster["uuid"] == *name);
            let cluster = clusters
                .first()
                .ok_or_else(|| Error::Refused(format!("the project has no cluster {name:?}")))?;
            templates.retain(|template| template["uuid"] == cluster[TEMPLATE_ID]);
        }
        let file = json!({
            "templates": each(&templates, |template| Ok(declared(TEMPLATE, template)))?,
            "clusters": each(&clusters, |live| cluster(&client.api, &project, live))?,
        });
        print(&if client.output.json {
            write::json(&file) + "\n"
        } else {
            write::yaml(&file).join("\n") + "\n"
        })
    }
}

/// Fails if two objects share a name, because a file cannot tell them apart.
fn each(objects: &[Value], convert: impl Fn(&Value) -> Result<Value, Error>) -> Result<Vec<Value>, Error> {
    objects
        .iter()
        .map(|object| convert(&named(objects, object["name"].as_str().unwrap_or_default())?))
        .collect()
}

fn retain(object: &mut Value, keep: impl Fn(&str, &Value) -> bool) {
    object.as_object_mut().into_iter().for_each(|fields| fields.retain(|key, value| keep(key, value)));
}

/// Leaves out inherited values, so that the file does not undo an upgrade.
fn own(fields: &[Field], live: &Value, parent: &Value) -> Value {
    let mut object = declared(fields, live);
    if live["labels_skipped"] == json!({}) {
        object["merge_labels"] = Value::Null;
        retain(&mut object["labels"], |key, value| parent["labels"][key] != *value);
    }
    retain(&mut object, |key, value| {
        !(key == "image_id" || key.ends_with("flavor_id")) || parent[key] != *value
    });
    object
}

fn cluster(api: &Api, project: &Project, live: &Value) -> Result<Value, Error> {
    let template = project.template(api, live[TEMPLATE_ID].as_str().unwrap_or_default())?;
    let mut cluster = own(CLUSTER, live, &template);
    let groups = project::groups(api, live)?;
    if template["name"]
        .as_str()
        .is_some_and(|name| project.template(api, name).is_ok_and(|found| found["uuid"] == template["uuid"]))
    {
        cluster[TEMPLATE_ID] = template["name"].clone();
    }
    // The API shows the sum of all groups, but takes the size of the default one.
    cluster["node_count"] = named(&groups, DEFAULT_WORKER)?["node_count"].clone();
    let parent =
        json!({"labels": live["labels"], "flavor_id": live["flavor_id"], "image_id": template["image_id"]});
    let groups = groups.iter().filter(|group| group["role"] != "master").map(|live| {
        let mut group = own(GROUP, live, &parent);
        retain(&mut group, |key, _| live["is_default"] == false || DEFAULT_GROUP_FIELDS.contains(&key));
        group
    });
    cluster["nodegroups"] = groups.collect();
    cluster["containers"] =
        each(&project::containers(api, live)?, |container| Ok(declared(CONTAINER, container)))?.into();
    Ok(declared(CLUSTER, &cluster))
}
