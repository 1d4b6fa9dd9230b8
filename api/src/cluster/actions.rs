//! What is done to a cluster by name: `POST /v1/clusters/{cluster}/actions/…`.
//!
//! Beside Magnum's own fields a resize knows `max_batch_size`: how many of the nodes that go may be out of service at a time.

use http::StatusCode;
use model::{
    Class, Command, Found, Ident,
    cluster::Cluster,
    command::{ClusterResize, ClusterUpgrade},
    id::{NodeGroupId, OperationId},
    nodegroup::NodeGroup,
    template,
};
use serde::Serialize;

use super::{
    admission, current,
    operations::{self, Whole},
    shape,
};
use crate::{
    call::{Call, ident, one},
    decode::{
        Fields, Given, Value,
        fields::{Kind, shortened},
    },
    error::Error,
    lookup, rehearsal,
    reply::Reply,
    version::{self, Version},
};

/// How many nodes one request may name.
const NAMED_MAX: usize = 1000;

/// The longest name of a node.
const NAME_MAX: usize = 255;

#[derive(Serialize)]
struct Accepted {
    uuid: uuid::Uuid,
}

/// The answer to what goes on after it: only the id.
pub(crate) fn accepted(changed: &operations::Changed) -> Result<Reply, Error> {
    let cluster: &Cluster = &changed.whole.cluster;
    let reply = Reply::json(StatusCode::ACCEPTED, &Accepted { uuid: cluster.id.uuid() })?;
    Ok(reply.revision(cluster.revision).replayed(changed.replayed))
}

/// The same, or what would be changed.
pub(super) async fn answer(call: &Call<'_>, changed: &operations::Changed) -> Result<Reply, Error> {
    match &changed.rehearsed {
        None => accepted(changed),
        Some(planned) => rehearsal::answer(call, current::shape(call, &changed.whole, false), planned.as_ref()).await,
    }
}

/// The names of nodes.
fn names(fields: &mut Fields, key: &str) -> Vec<String> {
    let given = fields.take(key);
    fields.note(key, || Kind::Names { max: NAMED_MAX });
    let list = match given {
        Given::Absent | Given::Null => return Vec::new(),
        Given::Set(Value::List(list)) if list.len() <= NAMED_MAX => list,
        Given::Set(_) => {
            fields.complain(format!("{key} must be a list of at most {NAMED_MAX} strings"));
            return Vec::new();
        }
    };
    let mut names = Vec::new();
    for value in list {
        match value {
            Value::Text(name) if !name.is_empty() && name.chars().count() <= NAME_MAX => names.push(name),
            // A node without a server is named by its index.
            Value::Integer(index) => names.push(index.to_string()),
            _ => fields.complain(format!("{key} must hold strings of 1 to {NAME_MAX} characters")),
        }
    }
    names
}

/// The node group that is named.
fn group(whole: &Whole, name: Option<&str>) -> Result<Option<NodeGroupId>, Error> {
    let Some(name) = name else { return Ok(None) };
    let is = |group: &&NodeGroup| match ident(name) {
        Ident::Id(uuid) => group.id.uuid() == uuid,
        Ident::Name(name) => group.name == name,
    };
    let found = whole.groups.iter().find(is).map(|group| Some(group.id));
    found.ok_or_else(|| Error::class(Class::Missing, format!("nodegroup {} could not be found", shortened(name))))
}

/// A new size.
struct Resize {
    node_count: u32,
    remove: Vec<String>,
    named: Option<String>,
    max_batch_size: u32,
}

fn read_resize(fields: &mut Fields, version: Version) -> Resize {
    let present = fields.has("node_count");
    let given = shape::node_count(fields, version);
    Resize {
        node_count: fields.mandatory("node_count", given, present),
        remove: names(fields, "nodes_to_remove"),
        named: fields.text("nodegroup").some(),
        max_batch_size: fields.integer("max_batch_size", 1, shape::NODES_MAX).or(0),
    }
}

/// What a client may say of a new size.
pub(crate) fn known_resize(fields: &mut Fields) {
    read_resize(fields, version::MAX);
}

/// `POST /v1/clusters/{cluster}/actions/resize`
pub(crate) async fn resize(call: &Call<'_>) -> Result<Reply, Error> {
    call.allow_some("cluster:resize")?;
    call.since(version::RESIZE)?;
    let mut fields = call.fields()?;
    let Resize { node_count, remove, named, max_batch_size } = read_resize(&mut fields, call.version);
    fields.finish()?;
    let changed = operations::act(call, call.own(), |_, whole, expected_revision| {
        operations::allow(call, "cluster:resize", &whole.cluster)?;
        admission::group_size(call, &whole.cluster.driver, &whole.cluster.coe, node_count)?;
        Ok(Command::ClusterResize(ClusterResize {
            id: whole.cluster.id,
            expected_revision,
            group: group(whole, named.as_deref())?,
            node_count,
            remove: remove.clone(),
            max_batch_size,
            operation: OperationId::new(call.uuid()),
        }))
    });
    answer(call, &changed.await?).await
}

/// Another template.
struct Upgrade {
    wanted: String,
    max_batch_size: u32,
    named: Option<String>,
}

fn read_upgrade(fields: &mut Fields) -> Upgrade {
    Upgrade {
        wanted: fields.required("cluster_template"),
        max_batch_size: fields.integer("max_batch_size", 1, shape::NODES_MAX).or(1),
        named: fields.text("nodegroup").some(),
    }
}

/// What a client may say of another template.
pub(crate) fn known_upgrade(fields: &mut Fields) {
    read_upgrade(fields);
}

/// `POST /v1/clusters/{cluster}/actions/upgrade`
pub(crate) async fn upgrade(call: &Call<'_>) -> Result<Reply, Error> {
    call.allow_some("cluster:upgrade")?;
    let scope = call.widely("cluster:upgrade_all_projects")?;
    call.since(version::RESIZE)?;
    if call.version < version::UPGRADE {
        return Err(Error::invalid(format!("upgrades need version {} of the API", version::UPGRADE)));
    }
    let mut fields = call.fields()?;
    let Upgrade { wanted, max_batch_size, named } = read_upgrade(&mut fields);
    fields.finish()?;
    check_image(call, &wanted).await?;
    let changed = operations::act(call, scope, |view, whole, expected_revision| {
        operations::allow(call, "cluster:upgrade", &whole.cluster)?;
        let template = one(template::query::find(view, ident(&wanted), call.wide())?, "template", &wanted)?;
        let current = template::query::by_id(view, whole.cluster.template_id)?.unwrap_or_default();
        let group = group(whole, named.as_deref())?;
        let masters = !whole.groups.iter().any(|other| Some(other.id) == group && !other.is_default);
        let warning = admission::upgrade(call, &whole.cluster, (&current.wish, &template.wish), masters)?;
        Ok(Command::ClusterUpgrade(ClusterUpgrade {
            id: whole.cluster.id,
            expected_revision,
            template: template.id,
            group,
            max_batch_size,
            warning,
            operation: OperationId::new(call.uuid()),
        }))
    });
    answer(call, &changed.await?).await
}

/// Checks that the image of an upgrade's template still exists. A missing template is reported later.
async fn check_image(call: &Call<'_>, template: &str) -> Result<(), Error> {
    if call.app.settings.lookups.is_none() {
        return Ok(());
    }
    let reading = call.read_newest().await?;
    let found = template::query::find(&*reading.view, ident(template), call.wide())?;
    let (None, Found::One(template)) = (call.remembered(&reading)?, found) else { return Ok(()) };
    drop(reading);
    lookup::machines(call, None, Some(&template.wish.image_id), &template.wish.labels).await
}
