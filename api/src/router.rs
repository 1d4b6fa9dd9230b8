//! The route table.
//!
//! Routes are data, so that tests can enumerate them and send bad input to each. Matching is done here, not
//! by axum, because clients rely on rules common to all routes: a trailing slash is ignored, `/v1` is
//! optional, and a wrong method gets 405 with `Allow`. Literal routes must precede those with parameters.

use std::sync::LazyLock;

use axum::{
    Router,
    body::Body,
    extract::Request,
    routing::{MethodRouter, any_service},
};
use bytes::Bytes;
use futures::{FutureExt as _, TryFutureExt as _, future::BoxFuture};
use http::{Method, header};
use rustc_hash::FxHashMap;
use tower_http::catch_panic::CatchPanic;

use crate::{
    admin,
    app::App,
    console, discovery,
    error::Error,
    health, join, openapi,
    resource::{
        caller, catalog, certificate, cluster, container, credential, federation, keypair, mservice, node,
        nodegroup, operation, quota, snapshot, stats, template,
        workload::{
            self,
            classic::{KubernetesService, Pod, ReplicationController},
        },
    },
    rest::{
        call::{Call, Params},
        guard::cors,
        query,
        reply::{Declared, Raw, Replies, Reply, UntypedReply},
        request,
        route::{Form, Matched, Route, Verb},
        sequence,
    },
    watch,
};

/// Defines a route: method, path, query parameters, form and handler.
macro_rules! line {
    ($verb:ident $path:literal, $query:expr, $form:ident, $handler:path) => {
        Route {
            verb: Verb::$verb,
            path: $path,
            query: $query,
            form: Form::$form,
            handler: |call| boxed($handler(call)),
            responses: || responses_of($handler),
        }
    };
}

fn boxed<'a, R: Replies + 'a>(
    handling: impl Future<Output = Result<R, Error>> + Send + 'a,
) -> BoxFuture<'a, Result<UntypedReply, Error>> {
    Box::pin(handling.map_ok(R::into_untyped))
}

/// Takes the handler only to infer its return type.
fn responses_of<R: Replies, F: Future<Output = Result<R, Error>>>(
    _: impl Fn(&'static Call<'static>) -> F,
) -> Vec<Declared> {
    let mut all = Vec::new();
    R::declare(&mut all);
    all
}

const NONE: &[&str] = &[];
/// Parameters of classic lists. `<resource>_uuid` is accepted and ignored, as in Magnum.
const BAYMODELS: &[&str] = &["limit", "marker", "position", "sort_dir", "sort_key", "baymodel_uuid"];
const BAYS: &[&str] = &["limit", "marker", "position", "sort_dir", "sort_key", "bay_uuid"];
const CONTAINERS: &[&str] =
    &["limit", "marker", "position", "sort_dir", "sort_key", "container_uuid", "bay_ident", "problem"];
const KEY_PAIRS: &[&str] = &["limit", "marker", "position", "sort_dir", "sort_key", "x509keypair_uuid"];
const PODS: &[&str] =
    &["limit", "marker", "position", "sort_dir", "sort_key", "pod_uuid", "bay_ident", "problem"];
const SERVICES: &[&str] =
    &["limit", "marker", "position", "sort_dir", "sort_key", "service_uuid", "bay_ident", "problem"];
const RCS: &[&str] =
    &["limit", "marker", "position", "sort_dir", "sort_key", "rc_uuid", "bay_ident", "problem"];
/// Selects the bay of a single workload.
const BAY: &[&str] = &["bay_ident"];
const NODES: &[&str] = &["limit", "marker", "position", "sort_dir", "sort_key", "node_uuid"];
const CLUSTERS: &[&str] = &[
    "limit",
    "marker",
    "position",
    "name",
    "problem",
    "sort_dir",
    "sort_key",
    "status",
    "finding",
    "coe_version",
    "upgradable",
];
const BULK_DELETE: &[&str] = &["cluster_template_id", "limit", "name", "status"];
const EVENTS: &[&str] = &["after", "limit", "since", "type", "until"];
const QUOTAS: &[&str] = &["all_tenants", "limit", "marker", "position", "sort_dir", "sort_key"];
const GROUPS: &[&str] = &["limit", "marker", "position", "role", "sort_dir", "sort_key"];
const PAGE: &[&str] = crate::rest::page::PARAMETERS;

/// Every route of the API.
pub(crate) static ROUTES: &[Route] = &[
    line!(Get "/", NONE, Public, discovery::root),
    line!(Get "/v1", NONE, PublicVersioned, discovery::version),
    line!(Get "/healthcheck", NONE, Public, health::ready),
    line!(Get "/livez", NONE, Public, health::live),
    line!(Get "/readyz", NONE, Public, health::ready),
    line!(Get "/metrics", NONE, Public, health::metrics),
    line!(Get "/openapi.json", NONE, Public, document),
    line!(Get "/docs", NONE, Public, openapi::page),
    line!(Get "/v1/baymodels", BAYMODELS, Json, template::classic::list),
    line!(Post "/v1/baymodels", NONE, Json, template::classic::create),
    line!(Get "/v1/baymodels/detail", BAYMODELS, Json, template::classic::detail),
    line!(Get "/v1/baymodels/{baymodel}", NONE, Json, template::classic::show),
    line!(Patch "/v1/baymodels/{baymodel}", NONE, Json, template::classic::update),
    line!(Delete "/v1/baymodels/{baymodel}", NONE, Json, template::classic::delete),
    line!(Get "/v1/clustertemplates", PAGE, Json, template::current::list),
    line!(Post "/v1/clustertemplates", NONE, Json, template::current::create),
    line!(Get "/v1/clustertemplates/detail", PAGE, Json, template::current::detail),
    line!(Get "/v1/clustertemplates/{template}", NONE, Json, template::current::show),
    line!(Patch "/v1/clustertemplates/{template}", NONE, Json, template::current::update),
    line!(Delete "/v1/clustertemplates/{template}", NONE, Json, template::current::delete),
    line!(Get "/v1/caller", NONE, Json, caller::show),
    line!(Post "/v1/dry-runs", NONE, Json, sequence::run),
    line!(Get "/v1/catalog", NONE, Json, catalog::list),
    line!(Get "/v1/bays", BAYS, Json, cluster::classic::list),
    line!(Post "/v1/bays", NONE, Json, cluster::classic::create),
    line!(Get "/v1/bays/detail", BAYS, Json, cluster::classic::detail),
    line!(Get "/v1/bays/{bay}", NONE, Json, cluster::classic::show),
    line!(Patch "/v1/bays/{bay}", &["rollback"], Json, cluster::classic::update),
    line!(Delete "/v1/bays/{bay}", &["force"], Json, cluster::classic::delete),
    line!(Get "/v1/clusters", CLUSTERS, Json, cluster::current::list),
    line!(Post "/v1/clusters", NONE, Json, cluster::current::create),
    line!(Delete "/v1/clusters", BULK_DELETE, Json, cluster::bulk_delete::delete),
    line!(Get "/v1/clusters/detail", CLUSTERS, Json, cluster::current::detail),
    line!(Get "/v1/clusters/{cluster}", NONE, Json, cluster::current::show),
    line!(Get "/v1/clusters/{cluster}/events", EVENTS, Json, cluster::events::list),
    line!(Patch "/v1/clusters/{cluster}", &["max_batch_size", "rollback"], Json, cluster::current::update),
    line!(Delete "/v1/clusters/{cluster}", &["delete_volumes", "force"], Json, cluster::deletion::delete),
    line!(Get "/v1/clusters/{cluster}/operations", &["limit", "state"], Json, operation::current::list),
    line!(Post "/v1/clusters/{cluster}/actions/resize", NONE, Json, cluster::actions::resize),
    line!(Post "/v1/clusters/{cluster}/actions/upgrade", NONE, Json, cluster::actions::upgrade),
    line!(Post "/v1/clusters/{cluster}/actions/restore", NONE, Json, cluster::actions::restore),
    line!(Post "/v1/clusters/{cluster}/actions/hibernate", NONE, Json, cluster::hibernation::hibernate),
    line!(Post "/v1/clusters/{cluster}/actions/wake", NONE, Json, cluster::hibernation::wake),
    line!(Post "/v1/clusters/{cluster}/actions/rotate-keys", NONE, Json, cluster::keys::rotate),
    line!(Post "/v1/clusters/{cluster}/actions/resync", NONE, Json, cluster::resync::resync),
    line!(Post "/v1/clusters/{cluster}/actions/renew-address", NONE, Json, cluster::address::renew),
    line!(Get "/v1/clusters/{cluster}/kubeconfig", &["role"], Json, certificate::kubeconfig::show),
    line!(Post "/v1/clusters/{cluster}/credentials", NONE, Json, certificate::login::issue),
    line!(Get "/v1/clusters/{cluster}/snapshots", NONE, Json, snapshot::list),
    line!(Post "/v1/clusters/{cluster}/snapshots", NONE, Json, snapshot::create),
    line!(Get "/v1/clusters/{cluster}/snapshots/{snapshot}", NONE, Json, snapshot::show),
    line!(Delete "/v1/clusters/{cluster}/snapshots/{snapshot}", NONE, Json, snapshot::delete),
    line!(Get "/v1/clusters/{cluster}/nodes", PAGE, Json, node::current::list),
    line!(Get "/v1/clusters/{cluster}/resources", NONE, Json, cluster::resources::show),
    line!(Get "/v1/clusters/{cluster}/nodegroups", GROUPS, Json, nodegroup::current::list),
    line!(Post "/v1/clusters/{cluster}/nodegroups", NONE, Json, nodegroup::current::create),
    line!(Get "/v1/clusters/{cluster}/nodegroups/{nodegroup}", NONE, Json, nodegroup::current::show),
    line!(Patch "/v1/clusters/{cluster}/nodegroups/{nodegroup}", &["max_batch_size"], Json, nodegroup::current::update),
    line!(Delete "/v1/clusters/{cluster}/nodegroups/{nodegroup}", NONE, Json, nodegroup::current::delete),
    line!(Patch "/v1/credentials/{cluster}", NONE, Json, credential::rotate),
    line!(Get "/v1/federations", PAGE, Json, federation::current::list),
    line!(Post "/v1/federations", NONE, Json, federation::current::create),
    line!(Get "/v1/federations/detail", PAGE, Json, federation::current::detail),
    line!(Get "/v1/federations/{federation}", NONE, Json, federation::current::show),
    line!(Patch "/v1/federations/{federation}", &["rollback"], Json, federation::current::update),
    line!(Delete "/v1/federations/{federation}", NONE, Json, federation::current::delete),
    line!(Get "/v1/certificates/{cluster}", &["ca_cert_type"], Json, certificate::current::show),
    line!(Post "/v1/certificates", NONE, Json, certificate::current::sign),
    line!(Patch "/v1/certificates/{cluster}", NONE, Json, certificate::current::rotate),
    line!(Get "/v1/operations/{operation}", NONE, Json, operation::current::show),
    line!(Post "/v1/operations/{operation}/cancel", NONE, Json, operation::current::cancel),
    line!(Post "/v1/operations/{operation}/pause", NONE, Json, operation::current::pause),
    line!(Post "/v1/operations/{operation}/resume", NONE, Json, operation::current::resume),
    line!(Post "/v1/operations/{operation}/retry", NONE, Json, operation::current::retry),
    line!(Get "/v1/containers", CONTAINERS, Json, container::classic::list),
    line!(Post "/v1/containers", NONE, Json, container::classic::create),
    line!(Get "/v1/containers/detail", CONTAINERS, Json, container::classic::detail),
    line!(Get "/v1/containers/{container}", &["bay_ident"], Json, container::classic::show),
    line!(Patch "/v1/containers/{container}", &["bay_ident", "force"], Json, container::classic::update),
    line!(Post "/v1/containers/{container}/rollback", NONE, Json, container::classic::rollback),
    line!(Delete "/v1/containers/{container}", &["bay_ident"], Json, container::classic::delete),
    line!(Put "/v1/containers/{container}/start", NONE, Json, container::classic::start),
    line!(Put "/v1/containers/{container}/stop", NONE, Json, container::classic::stop),
    line!(Put "/v1/containers/{container}/reboot", NONE, Json, container::classic::reboot),
    line!(Put "/v1/containers/{container}/pause", NONE, Json, container::classic::pause),
    line!(Put "/v1/containers/{container}/unpause", NONE, Json, container::classic::unpause),
    line!(Get "/v1/containers/{container}/logs", &["after", "follow", "output", "replica", "since", "stream", "tail", "timestamps"], JsonOrEvents, container::logs::show),
    line!(Post "/v1/containers/{container}/sessions", NONE, AnyType, container::session::open),
    line!(Post "/v1/containers/{container}/sessions/{session}", NONE, Json, container::session::input),
    line!(Put "/v1/containers/{container}/execute", &["command"], Mixed, container::classic::execute),
    line!(Get "/v1/pods", PODS, Json, workload::classic::list::<Pod>),
    line!(Post "/v1/pods", NONE, Json, workload::classic::create::<Pod>),
    line!(Get "/v1/pods/detail", PODS, Json, workload::classic::detail::<Pod>),
    line!(Get "/v1/pods/{pod}", BAY, Json, workload::classic::show::<Pod>),
    line!(Patch "/v1/pods/{pod}", BAY, Json, workload::classic::update::<Pod>),
    line!(Delete "/v1/pods/{pod}", BAY, Json, workload::classic::delete::<Pod>),
    line!(Get "/v1/pods/{pod}/logs", &["bay_ident", "container"], Json, workload::classic::logs),
    line!(Put "/v1/pods/{pod}/execute", &["bay_ident", "command", "container"], Json, workload::classic::execute),
    line!(Post "/v1/pods/{pod}/sessions", BAY, AnyType, container::session::pod_open),
    line!(Post "/v1/pods/{pod}/sessions/{session}", BAY, Json, container::session::pod_input),
    line!(Get "/v1/pods/{pod}/{bay}", NONE, Json, workload::classic::show::<Pod>),
    line!(Patch "/v1/pods/{pod}/{bay}", NONE, Json, workload::classic::update::<Pod>),
    line!(Delete "/v1/pods/{pod}/{bay}", NONE, Json, workload::classic::delete::<Pod>),
    line!(Get "/v1/services", SERVICES, Json, workload::classic::list::<KubernetesService>),
    line!(Post "/v1/services", NONE, Json, workload::classic::create::<KubernetesService>),
    line!(Get "/v1/services/detail", SERVICES, Json, workload::classic::detail::<KubernetesService>),
    line!(Get "/v1/services/{service}", BAY, Json, workload::classic::show::<KubernetesService>),
    line!(Patch "/v1/services/{service}", BAY, Json, workload::classic::update::<KubernetesService>),
    line!(Delete "/v1/services/{service}", BAY, Json, workload::classic::delete::<KubernetesService>),
    line!(Get "/v1/services/{service}/{bay}", NONE, Json, workload::classic::show::<KubernetesService>),
    line!(Patch "/v1/services/{service}/{bay}", NONE, Json, workload::classic::update::<KubernetesService>),
    line!(Delete "/v1/services/{service}/{bay}", NONE, Json, workload::classic::delete::<KubernetesService>),
    line!(Get "/v1/rcs", RCS, Json, workload::classic::list::<ReplicationController>),
    line!(Post "/v1/rcs", NONE, Json, workload::classic::create::<ReplicationController>),
    line!(Get "/v1/rcs/detail", RCS, Json, workload::classic::detail::<ReplicationController>),
    line!(Get "/v1/rcs/{rc}", BAY, Json, workload::classic::show::<ReplicationController>),
    line!(Patch "/v1/rcs/{rc}", BAY, Json, workload::classic::update::<ReplicationController>),
    line!(Delete "/v1/rcs/{rc}", BAY, Json, workload::classic::delete::<ReplicationController>),
    line!(Get "/v1/rcs/{rc}/{bay}", NONE, Json, workload::classic::show::<ReplicationController>),
    line!(Patch "/v1/rcs/{rc}/{bay}", NONE, Json, workload::classic::update::<ReplicationController>),
    line!(Delete "/v1/rcs/{rc}/{bay}", NONE, Json, workload::classic::delete::<ReplicationController>),
    line!(Get "/v1/nodes", NODES, Json, node::classic::list),
    line!(Post "/v1/nodes", NONE, Json, node::classic::create),
    line!(Get "/v1/nodes/detail", NODES, Json, node::classic::detail),
    line!(Get "/v1/nodes/{node}", NONE, Json, node::classic::show),
    line!(Patch "/v1/nodes/{node}", NONE, Json, node::classic::update),
    line!(Delete "/v1/nodes/{node}", NONE, Json, node::classic::delete),
    line!(Get "/v1/x509keypairs", KEY_PAIRS, Json, keypair::classic::list),
    line!(Post "/v1/x509keypairs", NONE, Json, keypair::classic::create),
    line!(Get "/v1/x509keypairs/detail", KEY_PAIRS, Json, keypair::classic::detail),
    line!(Get "/v1/x509keypairs/{keypair}", NONE, Json, keypair::classic::show),
    line!(Delete "/v1/x509keypairs/{keypair}", NONE, Json, keypair::classic::delete),
    line!(Get "/v1/quotas", QUOTAS, Json, quota::current::list),
    line!(Post "/v1/quotas", NONE, Json, quota::current::create),
    line!(Get "/v1/quotas/{project}", NONE, Json, quota::current::incomplete),
    line!(Get "/v1/quotas/{project}/{resource}", NONE, Json, quota::current::show),
    line!(Patch "/v1/quotas/{project}/{resource}", NONE, Json, quota::current::update),
    line!(Delete "/v1/quotas/{project}/{resource}", NONE, Json, quota::current::delete),
    line!(Get "/v1/stats", &["project_id", "type"], Json, stats::show),
    line!(Get "/v1/mservices", PAGE, Json, mservice::list),
    line!(Get "/v1/jeroboam/status", NONE, Json, admin::status::show),
    line!(Get "/v1/jeroboam/digest", NONE, Json, admin::status::digest),
    line!(Post "/v1/jeroboam/snapshot", NONE, Json, admin::status::snapshot),
    line!(Get "/v1/jeroboam/members", NONE, Json, admin::members::list),
    line!(Post "/v1/jeroboam/members/token", NONE, Json, admin::members::token),
    line!(Post "/v1/jeroboam/members/{member}/promote", NONE, Json, admin::members::promote),
    line!(Post "/v1/jeroboam/members/{member}/demote", NONE, Json, admin::members::demote),
    line!(Post "/v1/jeroboam/members/{member}/remove", NONE, Json, admin::members::remove),
    line!(Post "/v1/jeroboam/members/{member}/drain", NONE, Json, admin::members::drain),
    line!(Post "/v1/jeroboam/members/{member}/undrain", NONE, Json, admin::members::undrain),
    line!(Post "/v1/jeroboam/transfer-leader", NONE, Json, admin::members::transfer_leader),
    line!(Get "/v1/jeroboam/ownership", &["member"], Json, admin::ownership::list),
    line!(Get "/v1/jeroboam/ownership/summary", NONE, Json, admin::ownership_summary::show),
    line!(Post "/v1/jeroboam/ownership/{cluster}/pin", NONE, Json, admin::ownership::pin),
    line!(Post "/v1/jeroboam/ownership/{cluster}/unpin", NONE, Json, admin::ownership::unpin),
    line!(Get "/v1/jeroboam/plan", &["goal", "without", "drain", "limit"], Json, admin::plan::show),
    line!(Post "/v1/jeroboam/rebalance", NONE, Json, admin::plan::even),
    line!(Post "/v1/jeroboam/control", NONE, Json, admin::control::command),
    line!(Get "/v1/jeroboam/backup", NONE, AnyType, admin::control::backup),
    line!(Post "/v1/jeroboam/import/clustertemplate", NONE, Json, template::import::create),
    line!(Post "/v1/jeroboam/import/quota", NONE, Json, quota::import::create),
    line!(Post "/v1/jeroboam/import/cluster", NONE, Json, cluster::import::create),
    line!(Get "/v1/jeroboam/adoptions/{cluster}", NONE, Json, cluster::adoption::show),
    line!(Post "/v1/jeroboam/adoptions/{cluster}", NONE, Json, cluster::adoption::advance),
    line!(Put "/v1/jeroboam/catalog/{template}", NONE, Json, catalog::set),
    line!(Get "/v1/jeroboam/catalog/{template}/upgrade", NONE, Json, admin::fleet::show),
    line!(Post "/v1/jeroboam/catalog/{template}/upgrade", NONE, Json, admin::fleet::start),
    line!(Delete "/v1/jeroboam/catalog/{template}/upgrade", NONE, Json, admin::fleet::stop),
    line!(Get "/v1/jeroboam/operations", &["cluster", "limit", "stuck"], Json, admin::operations::list),
    line!(Get "/v1/jeroboam/orphans", &["limit"], Json, admin::orphans::show),
    line!(Post "/v1/jeroboam/clusters/{cluster}/reset-status", NONE, Json, admin::operations::reset),
    line!(Get "/v1/jeroboam/events", &["after", "cluster", "limit"], Json, admin::events::list),
    line!(Get "/v1/jeroboam/watch", &["after"], AnyType, watch::watch),
    line!(Get "/v1/jeroboam/audit", &["after"], AnyType, watch::audit),
    line!(Get "/v1/jeroboam/sinks", NONE, Json, admin::sinks::list),
    line!(Delete "/v1/jeroboam/sinks/{sink}", NONE, Json, admin::sinks::close),
];

/// The routes of the web console and of booting nodes. Their only clients ship with the member, so they are
/// not in the OpenAPI document.
static INTERNAL_ROUTES: &[Route] = &[
    line!(Post "/v1/join", NONE, Public, join::join),
    line!(Get "/console", NONE, Public, console::files::page),
    line!(Get "/console/assets/{file}", NONE, Public, console::files::asset),
    line!(Post "/console/login", NONE, Public, console::session::login),
    line!(Post "/console/logout", NONE, Json, console::session::logout),
    line!(Get "/console/session", NONE, Json, console::session::show),
    line!(Get "/console/labels", NONE, Json, console::labels::list),
    line!(Get "/console/choices/{kind}", NONE, Json, console::choices::list),
    line!(Get "/console/fleet", NONE, Json, console::fleet::show),
    line!(Get "/console/clusters", &["ids"], Json, console::outlines::list),
    line!(Get "/console/clusters/{cluster}", NONE, Json, console::features::show),
    line!(Get "/console/clusters/{cluster}/inspection", NONE, Json, console::inspection::show),
];

/// The routes, indexed by their first path segment after `/v1`.
#[derive(Debug)]
pub(crate) struct Table {
    by_word: FxHashMap<&'static str, Vec<Pattern>>,
}

/// The index of all routes, built on first use.
pub(crate) static TABLE: LazyLock<Table> = LazyLock::new(Table::default);

impl Default for Table {
    fn default() -> Self {
        let mut by_word: FxHashMap<&'static str, Vec<Pattern>> = FxHashMap::default();
        for route in ROUTES.iter().chain(INTERNAL_ROUTES) {
            by_word.entry(word(route.path)).or_default().push(Pattern::new(route));
        }
        Self { by_word }
    }
}

/// Returns the first path segment after `/v1`.
fn word(path: &str) -> &str {
    let path = path.strip_prefix('/').unwrap_or(path);
    first_segment(path.strip_prefix("v1/").unwrap_or(path)).0
}

/// Splits a path before its first slash.
fn first_segment(path: &str) -> (&str, &str) {
    path.split_at(path.bytes().position(|byte| byte == b'/').unwrap_or(path.len()))
}

impl Table {
    /// Finds the route of a request.
    ///
    /// # Errors
    /// 404 if no route has this path, 405 if none of them has this method.
    pub(crate) fn find(&self, method: &Method, path: &str) -> Result<Matched, Error> {
        let path = if path.len() > 1 { path.strip_suffix('/').unwrap_or(path) } else { path };
        let routes = self.by_word.get(word(path)).ok_or_else(Error::path)?;
        let verb = Verb::of(method);
        let mut allowed = Vec::new();
        let mut literal = None;
        for pattern in routes {
            let route = pattern.route;
            let Some(params) = pattern.params(path) else { continue };
            // A literal route shadows those with parameters, even for methods it lacks.
            let is_literal = params.is_empty();
            let first_is_literal = *literal.get_or_insert(is_literal);
            if is_literal != first_is_literal {
                continue;
            }
            // As in Magnum, HEAD is unsupported, except on the public routes that load balancers probe.
            let asked = *method != Method::HEAD || route.is_public();
            if asked && Some(route.verb) == verb {
                let decoded: Option<Params> =
                    params.into_iter().map(|param| query::decoded(param, false)).collect();
                return decoded.map(|params| Matched { route, params }).ok_or_else(Error::path);
            }
            // Several routes may match: `/v1/pods/{pod}/logs` also matches `/v1/pods/{pod}/{bay}`.
            if !allowed.contains(&route.verb.word()) {
                allowed.push(route.verb.word());
            }
        }
        if allowed.is_empty() { Err(Error::path()) } else { Err(Error::method(allowed.join(", "))) }
    }
}

/// A route, with the texts of its path before, between and after its parameters.
#[derive(Debug)]
struct Pattern {
    route: &'static Route,
    is_versioned: bool,
    /// Without `/v1`.
    texts: Vec<&'static str>,
}

impl Pattern {
    fn new(route: &'static Route) -> Self {
        let texts = unversioned(route.path).split(['{', '}']).step_by(2).collect();
        Self { route, is_versioned: unversioned(route.path) != route.path, texts }
    }

    /// Returns the path parameters if `path` matches. The prefix `/v1` is optional.
    fn params<'p>(&self, path: &'p str) -> Option<Vec<&'p str>> {
        let (first, others) = self.texts.split_first()?;
        let mut params = Vec::new();
        let path = if self.is_versioned { unversioned(path) } else { path };
        let mut rest = path.strip_prefix(first)?;
        for text in others {
            let (param, after) = first_segment(rest);
            if param.is_empty() {
                return None;
            }
            rest = after.strip_prefix(text)?;
            params.push(param);
        }
        rest.is_empty().then_some(params)
    }
}

fn unversioned(path: &str) -> &str {
    path.strip_prefix("/v1").filter(|rest| rest.starts_with('/')).unwrap_or(path)
}

/// `GET /openapi.json`
async fn document(_: &Call<'_>) -> Result<Reply<Raw<openapi::AnyJson>>, Error> {
    static DOCUMENT: LazyLock<Bytes> = LazyLock::new(|| Bytes::from(openapi::document(ROUTES).to_string()));
    Ok(Reply::raw(Body::from(DOCUMENT.clone())).with(header::CACHE_CONTROL, "no-cache"))
}

/// Lists every route as (method, path pattern).
pub fn routes() -> Vec<(&'static str, &'static str)> {
    ROUTES.iter().map(|route| (route.verb.word(), route.path)).collect()
}

/// Builds the service that dispatches every request through the table of [`routes`].
pub fn service(app: App) -> MethodRouter {
    let browsers = cors::layer(&app.shared().settings.cors_origins);
    let answer = move |request: Request| {
        let matched = TABLE.find(request.method(), request.uri().path());
        // Each layer would move an unboxed future again.
        Box::pin(request::answer(app.shared(), matched, request)).map(Ok::<_, !>)
    };
    let service = any_service(CatchPanic::new(tower::service_fn(answer)));
    match browsers {
        Some(layer) => service.layer(layer),
        None => service,
    }
}

/// Wraps [`service`] for a server that needs a router, whose own matching of paths is then wasted.
pub fn router(app: App) -> Router {
    Router::new().fallback_service(service(app))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(method: Method, path: &str) -> Result<(String, Params), Error> {
        Table::default().find(&method, path).map(|matched| (format!("{:?}", matched.route), matched.params))
    }

    #[test]
    fn paths_match_with_and_without_slash_and_version() {
        for path in ["/v1/bays/b1", "/v1/bays/b1/", "/bays/b1", "/bays/b1/"] {
            assert_eq!(
                find(Method::GET, path).unwrap(),
                ("GET /v1/bays/{bay}".to_owned(), vec!["b1".to_owned()]),
                "{path}"
            );
        }
        assert_eq!(find(Method::GET, "/v1/").unwrap().0, "GET /v1");
        assert_eq!(find(Method::GET, "/").unwrap().0, "GET /");
        assert_eq!(find(Method::GET, "/v1/bays/a%20b").unwrap().1, ["a b"]);
        assert_eq!(find(Method::GET, "/v1/bays/detail").unwrap().0, "GET /v1/bays/detail");
    }

    #[test]
    fn unknown_paths_are_404_and_other_verbs_405() {
        for path in [
            "/v2/clusters",
            "/v1/nonsense",
            "/v1/bays//",
            "//v1/bays",
            "/v1/bays/a/b",
            "/v1/bays/%ff",
            "/v1/bays/%00",
            "/v1/healthcheck",
            "",
            "/v1/v1/bays",
        ] {
            assert_eq!(find(Method::GET, path).unwrap_err().status(), 404, "{path}");
        }
        for (method, path) in [
            (Method::PUT, "/v1/clusters"),
            (Method::GET, "/v1/containers/c/start"),
            (Method::OPTIONS, "/v1/bays"),
            (Method::DELETE, "/v1/bays/detail"),
        ] {
            assert_eq!(find(method, path).unwrap_err().status(), 405, "{path}");
        }
        assert!(find(Method::PUT, "/v1/clusters").unwrap_err().to_string().contains("GET, POST"));
        assert!(
            find(Method::PUT, "/v1/pods/p/logs")
                .unwrap_err()
                .to_string()
                .contains("use one of GET, PATCH, DELETE")
        );
    }

    #[test]
    fn no_route_shadows_another() {
        for route in ROUTES.iter().chain(INTERNAL_ROUTES) {
            let path = route.path.replace(['{', '}'], "");
            let found = find(route.verb.word().parse().unwrap(), &path).unwrap().0;
            assert_eq!(found, format!("{route:?}"));
        }
    }
}
