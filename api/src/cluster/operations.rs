//! What can be done with clusters, in no vocabulary.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
};

use model::{
    Class, Command, Fault, Ident, NamePage, Page, Scope, View,
    cluster::{Cluster, ClusterWish, query},
    command::{ClusterCreate, ClusterDelete, ClusterUpdate, HealthReport},
    defaults,
    driver::Subject,
    id::{ClusterId, NodeGroupId, OperationId, TemplateId},
    nodegroup::{self, DEFAULT_WORKER, NodeGroup, query::Counts},
    operation::{self, Operation},
    template::{self, Template},
};
use raft::Reading;
use uuid::Uuid;

use super::{admission, driver, privileged, trust};
use crate::{
    call::{Applied, Call, ident, one},
    decode::Given,
    error::Error,
    lookup,
    operation::held,
    page::{Key, Row, Wanted},
    rehearsal, seal,
};

/// What people call it in messages.
const NOUN: &str = "cluster";

/// A cluster with what stands in other rows.
#[derive(Clone, Debug, Default)]
pub(crate) struct Whole {
    pub(crate) cluster: Cluster,
    /// Machines of masters and of all others.
    pub(super) counts: Counts,
    /// Its node groups; lists read none.
    pub(super) groups: Vec<NodeGroup>,
    /// Labels of its template; lists that do not show them have none.
    pub(super) inherited: Arc<BTreeMap<String, String>>,
}

impl Whole {
    fn of(view: &(impl View + ?Sized), cluster: Cluster) -> Result<Self, Fault> {
        let cluster = reasoned(view, cluster)?;
        let groups = nodegroup::query::of_cluster(view, cluster.id)?;
        let inherited = Arc::new(labels(view, cluster.template_id)?);
        Ok(Self { cluster, counts: nodegroup::query::counts(&groups), groups, inherited })
    }

    /// The rows of a page, together: no row is looked up for each cluster, and a template once for all that were made from it. Only of a
    /// cluster that is being changed the operation is looked up, and only where the reason of its status is shown.
    fn page(view: &(impl View + ?Sized), mut clusters: Vec<Cluster>, detail: bool) -> Result<Vec<Self>, Fault> {
        let counts = nodegroup::query::counts_of(view, clusters.iter().map(|cluster| cluster.id))?;
        let mut templates: BTreeMap<TemplateId, Arc<BTreeMap<String, String>>> = BTreeMap::new();
        if detail {
            clusters = clusters.into_iter().map(|cluster| reasoned(view, cluster)).collect::<Result<_, _>>()?;
            for cluster in &clusters {
                if let Entry::Vacant(entry) = templates.entry(cluster.template_id) {
                    entry.insert(Arc::new(labels(view, cluster.template_id)?));
                }
            }
        }
        let whole = |(cluster, counts): (Cluster, Counts)| {
            let inherited = templates.get(&cluster.template_id).map(Arc::clone).unwrap_or_default();
            Self { cluster, counts, groups: Vec::new(), inherited }
        };
        Ok(clusters.into_iter().zip(counts).map(whole).collect())
    }

    /// Machines of the group a size is about.
    pub(super) fn workers(&self) -> u32 {
        self.groups.iter().find(|group| group.name == DEFAULT_WORKER).map_or(0, |group| group.node_count)
    }
}

/// The cluster with the reason of its status as it is shown.
fn reasoned(view: &(impl View + ?Sized), cluster: Cluster) -> Result<Cluster, Fault> {
    let status_reason = held::of_cluster(view, &cluster)?;
    Ok(Cluster { status_reason, ..cluster })
}

fn labels(view: &(impl View + ?Sized), template: TemplateId) -> Result<BTreeMap<String, String>, Fault> {
    Ok(template::query::by_id(view, template)?.map(|template| template.wish.labels).unwrap_or_default())
}

impl Row for Whole {
    fn serial(&self) -> u64 {
        self.cluster.serial()
    }
    fn uuid(&self) -> Uuid {
        self.cluster.uuid()
    }
    fn column(&self, name: &str) -> Option<Key> {
        self.cluster.column(name)
    }
}

/// What a client asks for when it makes a cluster.
#[derive(Clone, Debug)]
pub(super) struct Asked {
    /// Empty where none was given.
    pub(super) name: String,
    /// Id or name.
    pub(super) template: String,
    pub(super) keypair: Option<String>,
    pub(super) node_count: u32,
    pub(super) master_count: u32,
    pub(super) docker_volume_size: Option<u32>,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) merge_labels: bool,
    pub(super) flavor_id: Option<String>,
    pub(super) master_flavor_id: Option<String>,
    pub(super) create_timeout: Option<u32>,
    pub(super) discovery_url: Option<String>,
    pub(super) fixed_network: Option<String>,
    pub(super) fixed_subnet: Option<String>,
    pub(super) floating_ip_enabled: Given<bool>,
    pub(super) master_lb_enabled: Given<bool>,
}

/// What a client changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Change {
    /// New size of the default workers, if it was named at all.
    pub(super) node_count: Option<u32>,
    pub(super) health: Option<HealthReport>,
    /// Whether a change of size that fails is taken back.
    pub(super) rollback: bool,
}

/// A cluster as this request left it.
#[derive(Debug)]
pub(crate) struct Changed {
    pub(super) whole: Whole,
    pub(super) replayed: bool,
    /// A dry run: nothing was changed; whether there would be work, and which.
    pub(super) rehearsed: Option<Option<Operation>>,
}

/// One page of the clusters the caller sees, as lists or as detailed lists show them.
pub(super) async fn list(call: &Call<'_>, rule: &str, detail: bool) -> Result<(Vec<Whole>, Wanted), Error> {
    let scope = call.allow_widely(rule, if detail { "cluster:detail_all_projects" } else { "cluster:get_all_all_projects" })?;
    let mut wanted = Wanted::of::<Cluster>(call)?;
    let reading = call.read().await?;
    let view = &*reading.view;
    let marker = match wanted.marker {
        Some(uuid) => Some(one(query::find(view, Ident::Id(uuid), scope)?, NOUN, &uuid.to_string())?),
        None => None,
    };
    let rows = wanted.select_named(
        marker.as_ref(),
        |page: &Page| query::list(view, scope, page),
        |page: &NamePage<'_>| query::list_by_name(view, scope, page),
    )?;
    Ok((Whole::page(view, rows, detail)?, wanted))
}

/// Whether the caller may do this to a cluster that was found.
pub(crate) fn allow(call: &Call<'_>, rule: &str, cluster: &Cluster) -> Result<(), Error> {
    call.allow_to(rule, (&cluster.project_id, &cluster.user_id), cluster.id.uuid(), &cluster.wanted.name)
}

/// One cluster by id or name.
pub(super) async fn show(call: &Call<'_>, name: &str) -> Result<Whole, Error> {
    call.allow_some("cluster:get")?;
    let scope = call.widely("cluster:get_one_all_projects")?;
    let reading = call.read().await?;
    let cluster = one(query::find(&*reading.view, ident(name), scope)?, NOUN, name)?;
    allow(call, "cluster:get", &cluster)?;
    Ok(Whole::of(&*reading.view, cluster)?)
}

/// Makes a cluster. `missing` is the class of a template that is not there; a cluster that is gone since is missing in any case.
///
/// The first attempt does without a round over the voters where this member's own state will do: its template is named by its id, and the log
/// refuses the command if that has changed since, or the members' key. Whatever goes wrong in it is computed afresh from the newest state.
pub(super) async fn create(call: &Call<'_>, asked: Asked, missing: Class) -> Result<Changed, Error> {
    call.allow("cluster:create")?;
    let plain = !call.wishes.dry_run && call.wishes.revisions.is_none();
    if plain && matches!(ident(&asked.template), Ident::Id(_)) {
        let own = call.read_own().await?;
        if matches!(call.remembered(&own), Ok(None))
            && let Ok(mut wish) = wished(call, own, asked.clone(), missing).await
        {
            wish.command.template_revision = wish.template_revision;
            match make(call, wish, missing).await {
                Err(error) if error.is(Class::Precondition) => {}
                made => return made,
            }
        }
    }
    let mut attempt = 1;
    loop {
        let reading = call.read_newest().await?;
        if let Some(applied) = call.remembered(&reading).map_err(|error| error.instead(Class::Missing, missing))? {
            return settled(call, &applied, Whole::default()).await;
        }
        let wish = wished(call, reading, asked.clone(), missing).await?;
        if call.wishes.dry_run {
            let rehearsed = rehearsed(call, &call.read_newest().await?, Command::ClusterCreate(wish.command));
            return rehearsed.map_err(|error| error.instead(Class::Missing, missing));
        }
        match make(call, wish, missing).await {
            Err(error) if call.again(attempt, &error) => attempt += 1,
            made => return made,
        }
    }
}

/// A cluster that is to be made.
struct Wished {
    command: ClusterCreate,
    /// It as far as it is known before that.
    whole: Whole,
    /// At which revision its template was read.
    template_revision: u64,
}

/// What makes the cluster that was asked for, if the cloud has all that it names.
async fn wished(call: &Call<'_>, reading: Reading, asked: Asked, missing: Class) -> Result<Wished, Error> {
    let (command, whole, template) = composed(call, &*reading.view, asked).map_err(|error| error.instead(Class::Missing, missing))?;
    // A cloud may take its time.
    drop(reading);
    lookup::cluster(call, &command.wish, &template.wish).await?;
    Ok(Wished { command, whole, template_revision: template.revision })
}

async fn make(call: &Call<'_>, wish: Wished, missing: Class) -> Result<Changed, Error> {
    let Wished { command, whole, .. } = wish;
    let written = call.write(Command::ClusterCreate(command)).await;
    let applied = written.map_err(|error| error.instead(Class::Missing, missing))?;
    let cluster = Cluster { revision: applied.done.revision, ..whole.cluster };
    settled(call, &applied, Whole { cluster, ..whole }).await
}

/// The command that makes what was asked for, the cluster as far as it is known before that, and what it is made from.
fn composed(call: &Call<'_>, view: &dyn View, asked: Asked) -> Result<(ClusterCreate, Whole, Template), Error> {
    let found = template::query::find(view, ident(&asked.template), call.own())?;
    let template = one(found, "template", &asked.template)?;
    let driver = driver::choose(view, &template.wish, &call.app.settings)?;
    privileged::allow(call, &driver, &template.wish.coe)?;
    if model::planted!("m16") {
        let bound = u64::from(call.app.settings.default_quota);
        if query::count_of_project(view, &call.caller.project_id)? >= bound {
            return Err(Error::class(Class::OverQuota, "the project has all the clusters it may have"));
        }
    }
    let (node_count, master_count) = (asked.node_count, asked.master_count);
    let wish = inherit(call, asked, &template);
    let warning = admission::create(call, &driver, Subject { cluster: &wish, template: &template.wish }, (master_count, node_count))?;
    let id = ClusterId::new(call.uuid());
    let command = ClusterCreate {
        id,
        template_id: template.id,
        wish: wish.clone(),
        node_count,
        master_count,
        worker_group: NodeGroupId::new(call.uuid()),
        master_group: NodeGroupId::new(call.uuid()),
        operation: OperationId::new(call.uuid()),
        driver: driver.clone(),
        default_quota: call.app.settings.default_quota,
        secrets: trust::first(call, (id, &driver), seal::first_authorities(call, view, id, &template.wish.coe)?)?,
        // Apply copies the COE from the template, which must therefore still be the one that was checked above.
        template_revision: if privileged::restricted(call, &driver) { template.revision } else { 0 },
        warning,
    };
    let cluster = Cluster {
        id,
        project_id: call.caller.project_id.clone(),
        user_id: call.caller.user_id.clone(),
        template_id: template.id,
        coe: template.wish.coe.clone(),
        driver,
        wanted: wish,
        created_ms: call.app.handle.seams().wall.now_ms(),
        ..Cluster::default()
    };
    let inherited = Arc::new(template.wish.labels.clone());
    Ok((command, Whole { cluster, inherited, ..Whole::default() }, template))
}

/// Lays what was asked for over what the template says.
fn inherit(call: &Call<'_>, asked: Asked, template: &Template) -> ClusterWish {
    let parent = &template.wish;
    let chance = &call.app.handle.seams().chance;
    let name = if asked.name.is_empty() { defaults::name(chance.number(), chance.number(), NOUN) } else { asked.name };
    let labels = match (asked.labels.is_empty(), asked.merge_labels) {
        (true, _) => parent.labels.clone(),
        (false, false) => asked.labels,
        (false, true) => {
            let mut labels = parent.labels.clone();
            labels.extend(asked.labels);
            labels
        }
    };
    ClusterWish {
        name,
        keypair: asked.keypair.or_else(|| parent.keypair_id.clone()),
        docker_volume_size: asked.docker_volume_size.or(parent.docker_volume_size),
        labels,
        flavor_id: asked.flavor_id.or_else(|| parent.flavor_id.clone()),
        master_flavor_id: asked.master_flavor_id.or_else(|| parent.master_flavor_id.clone()),
        create_timeout: asked.create_timeout,
        discovery_url: asked.discovery_url,
        fixed_network: asked.fixed_network.or_else(|| parent.fixed_network.clone()),
        fixed_subnet: asked.fixed_subnet.or_else(|| parent.fixed_subnet.clone()),
        floating_ip_enabled: asked.floating_ip_enabled.or(parent.floating_ip_enabled),
        master_lb_enabled: asked.master_lb_enabled.or(parent.master_lb_enabled),
        merge_labels: asked.merge_labels,
    }
}

/// Changes a cluster: `change` reads the patch against the present state, again when somebody else was faster.
pub(super) async fn update(call: &Call<'_>, name: &str, change: impl Fn(&Whole) -> Result<Change, Error>) -> Result<Changed, Error> {
    call.allow_some("cluster:update")?;
    let scope = call.widely("cluster:update_all_projects")?;
    call.allow("cluster:update_health_status")?;
    let mut attempt = 1;
    loop {
        let reading = call.read_newest().await?;
        if let Some(applied) = call.remembered(&reading)? {
            return settled(call, &applied, Whole::default()).await;
        }
        let cluster = one(query::find(&*reading.view, ident(name), scope)?, NOUN, name)?;
        allow(call, "cluster:update", &cluster)?;
        let whole = Whole::of(&*reading.view, cluster)?;
        call.check_revision(whole.cluster.revision)?;
        let Change { node_count, health, rollback } = change(&whole)?;
        admission::group_size(call, &whole.cluster.driver, &whole.cluster.coe, node_count.unwrap_or(0))?;
        let command = ClusterUpdate {
            id: whole.cluster.id,
            expected_revision: whole.cluster.revision,
            node_count,
            health,
            operation: OperationId::new(call.uuid()),
            rollback: rollback.then(|| OperationId::new(call.uuid())),
        };
        if call.wishes.dry_run {
            return rehearsed(call, &reading, Command::ClusterUpdate(command));
        }
        drop(reading);
        match call.write(Command::ClusterUpdate(command)).await {
            Ok(applied) => return settled(call, &applied, whole).await,
            Err(error) if call.again(attempt, &error) => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

/// Begins what goes on after the answer: `command` makes it of the present state and the revision it is bound to, if the caller may.
pub(crate) async fn act(
    call: &Call<'_>,
    scope: Scope<'_>,
    command: impl FnOnce(&dyn View, &Whole, u64) -> Result<Command, Error>,
) -> Result<Changed, Error> {
    let reading = call.read_newest().await?;
    if let Some(applied) = call.remembered(&reading)? {
        return settled(call, &applied, Whole::default()).await;
    }
    let name = call.param(0);
    let cluster = one(query::find(&*reading.view, ident(name), scope)?, NOUN, name)?;
    let whole = Whole::of(&*reading.view, cluster)?;
    let expected_revision = call.bound_revision(whole.cluster.revision)?;
    let command = command(&*reading.view, &whole, expected_revision)?;
    if call.wishes.dry_run {
        return rehearsed(call, &reading, command);
    }
    drop(reading);
    let applied = call.write(command).await?;
    settled(call, &applied, whole).await
}

/// Deletes a cluster; by force it is gone soon in any case. Whether it was asked for before, by the same request.
pub(super) async fn delete(call: &Call<'_>, name: &str) -> Result<bool, Error> {
    call.allow_some("cluster:delete")?;
    let scope = call.widely("cluster:delete_all_projects")?;
    let force = call.query.flag("force")?.unwrap_or(false);
    if force {
        call.allow_some("cluster:force_delete")?;
    }
    let reading = call.read_newest().await?;
    if let Some(applied) = call.remembered(&reading)? {
        return Ok(applied.replayed);
    }
    let cluster = one(query::find(&*reading.view, ident(name), scope)?, NOUN, name)?;
    drop(reading);
    allow(call, "cluster:delete", &cluster)?;
    if force {
        allow(call, "cluster:force_delete", &cluster)?;
    }
    let expected_revision = call.bound_revision(cluster.revision)?;
    let command = ClusterDelete { id: cluster.id, expected_revision, operation: OperationId::new(call.uuid()), force };
    Ok(call.write(Command::ClusterDelete(command)).await?.replayed)
}

/// The cluster as the state has it after this request; `before` stands in where it is gone already.
async fn settled(call: &Call<'_>, applied: &Applied, before: Whole) -> Result<Changed, Error> {
    let reading = call.read_after(applied.index).await?;
    let whole = match query::by_id(&*reading.view, ClusterId::new(applied.object()))? {
        Some(cluster) => Whole::of(&*reading.view, cluster)?,
        None if applied.replayed => {
            let message = format!("the first attempt succeeded, and the cluster {} is gone since", applied.object());
            return Err(Error::missing(message).replayed(true));
        }
        None => before,
    };
    Ok(Changed { whole, replayed: applied.replayed, rehearsed: None })
}

/// The cluster as this command would leave it.
fn rehearsed(call: &Call<'_>, reading: &Reading, command: Command) -> Result<Changed, Error> {
    let (done, state) = rehearsal::rehearse(call, &*reading.view, reading, command)?;
    let applied = Applied { done, index: reading.index, replayed: false };
    let cluster = query::by_id(&state, ClusterId::new(applied.object()))?;
    let cluster = cluster.ok_or_else(|| Error::broken("a rehearsed change left no cluster"))?;
    let operation = match applied.operation() {
        Some(operation) => operation::query::by_id(&state, OperationId::new(operation))?,
        None => None,
    };
    Ok(Changed { whole: Whole::of(&state, cluster)?, replayed: false, rehearsed: Some(operation) })
}
