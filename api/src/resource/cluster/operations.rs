//! Cluster operations shared by the current and the classic API.

use std::{collections::BTreeMap, sync::Arc};

use model::{
    Class, Command, Ident, NamePage, Page, Scope, View,
    cluster::own_labels::OwnLabels,
    cluster::{Cluster, ClusterSpec, change::Target, protection, query, resolved::ResolvedIds},
    command::{ClusterCreate, ClusterProtect, ClusterUpdate},
    defaults,
    driver::Subject,
    id::{ClusterId, NodeGroupId, OperationId},
    nodegroup, operation,
    template::{self, Template},
    version::OWN_LABELS,
};
use raft::{Reading, handle::SharedView};

use super::{
    admission, change,
    common::{Change, Protection},
    details::ClusterDetails,
    driver,
    filter::ListFilter,
    keys, nominal, obstacles,
    plan::Preview,
    privileged, trust, versions,
};
use crate::{
    encrypt,
    error::Error,
    lookup,
    rest::{
        call::{Applied, Call, ident, require_one},
        decode::Given,
        dry_run,
        page::Pager,
    },
};

/// The name of the resource in messages.
const NOUN: &str = "cluster";
/// More events than one command writes.
const PREVIEWED_EVENTS: usize = 1000;

/// The fields of a create request.
#[derive(Clone, Debug)]
pub(super) struct CreateRequest {
    /// Empty if none was given.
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

/// The cluster after a write, and whether the request was a replay.
#[derive(Debug)]
pub(crate) struct WriteResult {
    pub(super) details: ClusterDetails,
    pub(super) replayed: bool,
    /// Set for a dry run.
    pub(super) previewed: Option<Preview>,
}

/// Returns one page of the clusters visible to the caller.
pub(super) async fn list(
    call: &Call<'_>,
    rule: &str,
    detail: bool,
) -> Result<(Vec<ClusterDetails>, Pager), Error> {
    let admin_rule = if detail { "cluster:detail_all_projects" } else { "cluster:get_all_all_projects" };
    let scope = call.allow_scoped(rule, admin_rule)?;
    let mut pager = Pager::of::<Cluster>(call)?;
    let reading = call.read().await?;
    let view = &*reading.view;
    let filter = ListFilter::of(call, view)?;
    let marker = match pager.marker {
        Some(uuid) => Some(require_one(query::find(view, Ident::Id(uuid), scope)?, NOUN, &uuid.to_string())?),
        None => None,
    };
    let rows = pager
        .select_named_where(
            marker.as_ref(),
            |cluster| filter.matches(cluster),
            |page: &Page| query::list(view, scope, page),
            |page: &NamePage<'_>| query::list_by_name(view, scope, page),
        )
        .await?;
    let page = pager.process(|| ClusterDetails::page(view, rows, detail)).await??;
    warn_of_counts(call, &page);
    Ok((page, pager))
}

/// The default counts of one claim no node that is missing.
fn warn_of_counts(call: &Call<'_>, shown: &[ClusterDetails]) {
    let larger = shown.iter().filter(|details| details.counts.nodes.max(details.counts.masters) > 1);
    nominal::warn_of_any(call, larger.map(|details| &details.cluster));
}

/// Returns a cluster that the caller may see, by id or name, and the view that it is from.
pub(crate) async fn readable(call: &Call<'_>, name: &str) -> Result<(Cluster, SharedView), Error> {
    call.allow_any("cluster:get")?;
    let scope = call.admin_scope("cluster:get_one_all_projects")?;
    let view = call.read().await?.view;
    let cluster = require_one(query::find(&*view, ident(name), scope)?, NOUN, name)?;
    call.allow_cluster("cluster:get", &cluster)?;
    Ok((cluster, view))
}

/// Returns a cluster by id or name.
pub(super) async fn show(call: &Call<'_>, name: &str) -> Result<ClusterDetails, Error> {
    let (cluster, view) = readable(call, name).await?;
    let details = ClusterDetails::of(&*view, cluster)?;
    warn_of_counts(call, std::slice::from_ref(&details));
    Ok(details)
}

/// Creates a cluster. `missing` is the error class for an unknown template; a cluster deleted since the first
/// attempt is always 404.
///
/// If the template is given by id, the first attempt uses the local state and saves a quorum round trip. This
/// is safe because apply rejects the command if the template or the encryption key has changed. On such a
/// failure it is recomputed from a linearizable read.
pub(super) async fn create(
    call: &Call<'_>,
    request: CreateRequest,
    missing: Class,
) -> Result<WriteResult, Error> {
    call.allow("cluster:create")?;
    let plain = !call.options.dry_run && call.options.revisions.is_none();
    if plain && matches!(ident(&request.template), Ident::Id(_)) {
        let own = call.read_local().await?;
        if matches!(call.prior_outcome(&own), Ok(None))
            && let Ok(mut spec) = prepare_create(call, own, request.clone(), missing).await
        {
            spec.command.template_revision = spec.template_revision;
            match submit_create(call, spec, missing).await {
                Err(error) if error.is(Class::Precondition) => {}
                created => return created,
            }
        }
    }
    let mut attempt = 1;
    loop {
        let reading = call.read_newest().await?;
        let prior =
            call.prior_outcome(&reading).map_err(|error| error.reclassify(Class::Missing, missing))?;
        if let Some(applied) = prior {
            return read_back(call, &applied, ClusterDetails::default()).await;
        }
        let spec = prepare_create(call, reading, request.clone(), missing).await?;
        if call.options.dry_run {
            let reading = call.read_newest().await?;
            let previewed = previewed(call, &reading, spec.command.id, Command::ClusterCreate(spec.command));
            return previewed.map_err(|error| error.reclassify(Class::Missing, missing));
        }
        match submit_create(call, spec, missing).await {
            Err(error) if call.should_retry(attempt, &error) => attempt += 1,
            created => return created,
        }
    }
}

/// A create command that is ready to propose.
struct PreparedCreate {
    command: ClusterCreate,
    /// The cluster, as far as it is known before apply.
    details: ClusterDetails,
    /// The revision at which the template was read.
    template_revision: u64,
}

/// Builds the create command and validates the OpenStack resources it refers to.
async fn prepare_create(
    call: &Call<'_>,
    reading: Reading,
    request: CreateRequest,
    missing: Class,
) -> Result<PreparedCreate, Error> {
    let (mut command, details, template) = compose_create(call, &*reading.view, request)
        .map_err(|error| error.reclassify(Class::Missing, missing))?;
    let has_trustor = command.secrets.as_ref().is_some_and(|secrets| secrets.trustor.is_some());
    let subject = Subject { cluster: &command.spec, template: &template.spec };
    let creates_trust =
        has_trustor && trust::is_created_at_once(call, &*reading.view, &command.driver, subject)?;
    // Lookups can be slow; do not keep the snapshot meanwhile.
    drop(reading);
    if let Some(development) = &call.app.settings.development {
        // Clients would retry a 503.
        development
            .check_backend(&command.driver)
            .await
            .map_err(|reason| Error::class(Class::Conflict, reason))?;
    }
    if command.node_count.max(command.master_count) > 1 {
        nominal::warn(call, &details.cluster);
    }
    let facts = lookup::cluster(call, &command.spec, &template.spec).await?;
    let subject = Subject { cluster: &command.spec, template: &template.spec };
    if versions::apply_to(call, &command.driver, subject) {
        let of_version = versions::create(call, &command.driver, &command.spec, facts.kube_version)?;
        command.warning = admission::joined(command.warning.take().into_iter().chain(of_version));
    }
    lookup::cloud_init::check_first(call, &command.driver, &template.spec.image_id, &facts)?;
    if let Some(range) = &facts.subnet {
        admission::fixed_subnet(call, &command.driver, subject, range)?;
    }
    facts.check_master_image(&command.spec)?;
    let candidate =
        lookup::Candidate { ids: Some(&facts.ids), ..admission::candidate(call, &details.cluster, subject) };
    let nodes = command.node_count.saturating_add(command.master_count);
    Box::pin(lookup::in_new_cluster(call, candidate, nodes)).await?;
    Box::pin(trust::check_creation(call, &command.driver, creates_trust)).await?;
    if driver::creates_servers(call, &command.driver) && facts.ids != ResolvedIds::default() {
        command.resolved = Some(Box::new(facts.ids));
    }
    Ok(PreparedCreate { command, details, template_revision: template.revision })
}

async fn submit_create(call: &Call<'_>, spec: PreparedCreate, missing: Class) -> Result<WriteResult, Error> {
    let PreparedCreate { command, details, .. } = spec;
    let written = call.write(Command::ClusterCreate(command)).await;
    let applied = written.map_err(|error| error.reclassify(Class::Missing, missing))?;
    let cluster = Cluster { revision: applied.done.revision, ..details.cluster };
    read_back(call, &applied, ClusterDetails { cluster, ..details }).await
}

/// Builds the create command. Also returns the expected cluster and its template.
fn compose_create(
    call: &Call<'_>,
    view: &dyn View,
    request: CreateRequest,
) -> Result<(ClusterCreate, ClusterDetails, Template), Error> {
    let found = template::query::find(view, ident(&request.template), call.own_scope())?;
    let template = require_one(found, "template", &request.template)?;
    let driver = driver::choose(view, &template.spec, &call.app.settings)?;
    privileged::allow(call, &driver, &template.spec.coe)?;
    let node_count = request.node_count;
    let master_count = request.master_count;
    let spec_version = driver::spec_version(call, view, &driver)?;
    let mut spec = inherit(call, request, &template, spec_version);
    if model::meta::cluster_version(view)? < OWN_LABELS {
        spec.own_labels = None;
    } else {
        spec.enabled_by_default =
            enabled_by_default(call, &driver, Subject { cluster: &spec, template: &template.spec });
    }
    if matches!(template.spec.coe.as_str(), "swarm" | "swarm-mode") {
        let version = model::meta::cluster_version(view)?;
        if version >= model::version::CONTAINER_NETWORKS {
            spec.created_version = version;
        }
    }
    let subject = Subject { cluster: &spec, template: &template.spec };
    let warning = admission::create(call, &driver, subject, master_count, node_count)?;
    let warning = admission::joined(warning.into_iter().chain(admission::idle_protection(view, &spec)?));
    let max_node_count = admission::max_node_count(call, &driver, subject, node_count)?;
    let id = ClusterId::new(call.uuid());
    let worker_group = NodeGroupId::new(call.uuid());
    let master_group = NodeGroupId::new(call.uuid());
    let operation = OperationId::new(call.uuid());
    let cas = encrypt::initial_cas(call, view, id, &template.spec.coe)?;
    let secrets = trust::first(call, id, &driver, subject, cas)?;
    let command = ClusterCreate {
        id,
        template_id: template.id,
        spec: spec.clone(),
        node_count,
        master_count,
        worker_group,
        master_group,
        operation,
        driver: driver.clone(),
        default_quota: call.app.settings.default_quota,
        secrets,
        // Apply copies the COE from the template, which must therefore still be the one that was checked
        // above.
        template_revision: if privileged::restricted(call, &driver) { template.revision } else { 0 },
        warning,
        max_node_count,
        resolved: None,
    };
    let cluster = Cluster {
        id,
        project_id: call.caller.project_id.clone(),
        user_id: call.caller.user_id.clone(),
        template_id: template.id,
        coe: template.spec.coe.clone(),
        driver,
        wanted: spec,
        created_ms: call.app.handle.platform().wall.now_ms(),
        ..Cluster::default()
    };
    let inherited = Arc::new(template.spec.labels.clone());
    Ok((command, ClusterDetails { cluster, inherited, ..ClusterDetails::default() }, template))
}

/// Returns those of the operator's default switches that have an effect on this cluster.
fn enabled_by_default(call: &Call<'_>, driver: &str, subject: Subject<'_>) -> Vec<String> {
    let Some(driver) = driver::capabilities(call, driver) else { return Vec::new() };
    let defaults = call.app.settings.enabled_by_default.iter();
    defaults.filter(|name| driver.honours(subject, model::driver::Setting::Label(name))).cloned().collect()
}

/// Overlays the request on the template's defaults.
fn inherit(call: &Call<'_>, request: CreateRequest, template: &Template, version: u32) -> ClusterSpec {
    let parent = &template.spec;
    let rng = &call.app.handle.platform().rng;
    let name =
        if request.name.is_empty() { defaults::name(rng.number(), rng.number(), NOUN) } else { request.name };
    let own_labels = OwnLabels::new(request.labels, request.merge_labels);
    ClusterSpec {
        name,
        keypair: request.keypair.or_else(|| parent.keypair_id.clone()),
        docker_volume_size: request.docker_volume_size.or(parent.docker_volume_size),
        labels: own_labels.over(&parent.labels),
        own_labels: Some(Box::new(own_labels)),
        flavor_id: request.flavor_id.or_else(|| parent.flavor_id.clone()),
        master_flavor_id: request.master_flavor_id.or_else(|| parent.master_flavor_id.clone()),
        create_timeout: request.create_timeout,
        discovery_url: request.discovery_url,
        fixed_network: request.fixed_network.or_else(|| parent.fixed_network.clone()),
        fixed_subnet: request.fixed_subnet.or_else(|| parent.fixed_subnet.clone()),
        floating_ip_enabled: request.floating_ip_enabled.or(parent.floating_ip_enabled),
        master_lb_enabled: request.master_lb_enabled.or(parent.master_lb_enabled),
        merge_labels: request.merge_labels,
        created_version: version,
        label_version: version,
        enabled_by_default: Vec::new(),
    }
}

/// Updates a cluster. `change` applies the patch to the current state, and runs again after a concurrent
/// write.
pub(super) async fn update(
    call: &Call<'_>,
    name: &str,
    change: impl Fn(&ClusterDetails) -> Result<Change, Error>,
) -> Result<WriteResult, Error> {
    call.allow_any("cluster:update")?;
    let scope = call.admin_scope("cluster:update_all_projects")?;
    call.allow("cluster:update_health_status")?;
    let mut attempt = 1;
    loop {
        let reading = call.read_newest().await?;
        if let Some(applied) = call.prior_outcome(&reading)? {
            return read_back(call, &applied, ClusterDetails::default()).await;
        }
        let cluster = require_one(query::find(&*reading.view, ident(name), scope)?, NOUN, name)?;
        call.allow_cluster("cluster:update", &cluster)?;
        let details = ClusterDetails::of(&*reading.view, cluster)?;
        call.check_revision(details.cluster.revision)?;
        let patch = change(&details)?;
        let command = update_command(call, &*reading.view, &details, patch).await?;
        Box::pin(trust::check_request(call, &*reading.view, &details.cluster, None, Some(&command))).await?;
        obstacles::check(call, &reading, &details.cluster, &command).await?;
        if call.options.dry_run {
            return previewed(call, &reading, details.cluster.id, command);
        }
        drop(reading);
        match call.write(command).await {
            Ok(applied) => return read_back(call, &applied, details).await,
            Err(error) if call.should_retry(attempt, &error) => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

async fn update_command(
    call: &Call<'_>,
    view: &(dyn View + Sync),
    details: &ClusterDetails,
    patch: Change,
) -> Result<Command, Error> {
    let Change { node_count, health, rollback, target, protection } = patch;
    let cluster = &details.cluster;
    let resizes = node_count.is_some_and(|count| count != details.workers());
    let changes_settings = target.is_some() || protection.is_some();
    if changes_settings && (resizes || health.is_some() || rollback) {
        return Err(Error::invalid(
            "a change of flavors, labels or masters needs a request without node_count, health or rollback",
        ));
    }
    if let Some(target) = target {
        if let Some(rotation) = keys::of_label(call, view, details, &target)? {
            return Ok(rotation);
        }
        if target.master_count != details.counts.masters {
            call.allow_cluster("cluster:resize", cluster)?;
        }
        let batch = change::max_batch_size(call)?;
        return change::command(call, view, cluster, target, batch).await;
    }
    change::refuse_batch_size(call)?;
    if let Some(Protection(value)) = protection {
        let label = value.iter().map(|value| (protection::LABEL.to_owned(), value.clone()));
        admission::validate_labels(&label.collect())?;
        let expected_revision = cluster.revision;
        return Ok(Command::ClusterProtect(ClusterProtect { id: cluster.id, expected_revision, value }));
    }
    admission::group_size(call, &cluster.driver, &cluster.coe, node_count.unwrap_or(0))?;
    admission::growth(call, view, cluster, details.workers(), node_count.unwrap_or(0))?;
    if resizes {
        nominal::warn(call, cluster);
    }
    Ok(Command::ClusterUpdate(ClusterUpdate {
        id: cluster.id,
        expected_revision: cluster.revision,
        node_count,
        health,
        operation: OperationId::new(call.uuid()),
        rollback: rollback.then(|| OperationId::new(call.uuid())),
    }))
}

/// The input of [`act`].
pub(crate) enum Request {
    Command(Box<Command>),
    /// Becomes a command after further checks.
    Change(Box<Target>),
}

impl From<Command> for Request {
    fn from(command: Command) -> Self {
        Self::Command(Box::new(command))
    }
}

/// Starts an asynchronous operation. `command` authorizes it and builds it from the current state and the
/// expected revision.
pub(crate) async fn act<R: Into<Request>>(
    call: &Call<'_>,
    scope: Scope<'_>,
    command: impl FnOnce(&dyn View, &ClusterDetails, u64) -> Result<R, Error>,
) -> Result<WriteResult, Error> {
    let reading = call.read_newest().await?;
    if let Some(applied) = call.prior_outcome(&reading)? {
        return read_back(call, &applied, ClusterDetails::default()).await;
    }
    let name = call.param(0);
    let cluster = require_one(query::find(&*reading.view, ident(name), scope)?, NOUN, name)?;
    let details = ClusterDetails::of(&*reading.view, cluster)?;
    let expected_revision = call.bound_revision(details.cluster.revision)?;
    let request: Request = command(&*reading.view, &details, expected_revision)?.into();
    let command = match request {
        Request::Command(command) => *command,
        Request::Change(target) => {
            change::command(call, &*reading.view, &details.cluster, *target, None).await?
        }
    };
    let secrets = match &command {
        Command::ClusterCredentials(rotation) => rotation.secrets.as_ref(),
        _ => None,
    };
    Box::pin(trust::check_request(call, &*reading.view, &details.cluster, secrets, Some(&command))).await?;
    obstacles::check(call, &reading, &details.cluster, &command).await?;
    if call.options.dry_run {
        return previewed(call, &reading, details.cluster.id, command);
    }
    drop(reading);
    let applied = call.write(command).await?;
    read_back(call, &applied, details).await
}

/// Reads the cluster after a write. Falls back to `before` if it has already been deleted.
async fn read_back(call: &Call<'_>, applied: &Applied, before: ClusterDetails) -> Result<WriteResult, Error> {
    let reading = call.read_after(applied.index).await?;
    let details = match query::by_id(&*reading.view, ClusterId::new(applied.object()))? {
        Some(cluster) => ClusterDetails::of(&*reading.view, cluster)?,
        None if applied.replayed => {
            let message = format!(
                "the first attempt succeeded, and the cluster {} has since been deleted",
                applied.object()
            );
            return Err(Error::missing(message).replayed(true));
        }
        None => before,
    };
    Ok(WriteResult { details, replayed: applied.replayed, previewed: None })
}

/// Returns the cluster as `command` would leave it.
pub(crate) fn previewed(
    call: &Call<'_>,
    reading: &Reading,
    id: ClusterId,
    command: Command,
) -> Result<WriteResult, Error> {
    let (done, state) = dry_run::preview(call, &*reading.view, reading, command)?;
    let applied = Applied { done, index: reading.index, replayed: false, wall_ms: None };
    let cluster = query::by_id(&state, id)?;
    let cluster = cluster.ok_or_else(|| Error::internal("a dry run produced no cluster"))?;
    // Apply adds warnings of its own to the command's, so the events have them all.
    let events = model::event::query::of_cluster(&state, id, reading.index, PREVIEWED_EVENTS)?;
    for event in &events {
        if event.action == "warning"
            && let Some(reason) = &event.reason
        {
            call.warn(&format!("cluster {}: {reason}", cluster.wanted.name));
        }
    }
    let operation = match applied.operation() {
        Some(operation) => operation::query::by_id(&state, OperationId::new(operation))?,
        None => None,
    };
    let mut details = ClusterDetails::of(&state, cluster)?;
    let preview = Preview::of(call, &state, &mut details.cluster, &mut details.groups, operation)?;
    details.counts = nodegroup::query::counts(&details.groups);
    Ok(WriteResult { details, replayed: false, previewed: Some(preview) })
}
