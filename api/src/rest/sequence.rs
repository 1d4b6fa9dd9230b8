//! `POST /v1/dry-runs`: [dry runs](super::dry_run) of several requests, each of which sees the accepted ones
//! before it as complete.
//!
//! Each goes to its own handler, with the caller's rights. The assumed state lasts only as long as this
//! request.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use http_body_util::BodyExt as _;
use model::Overlay;
use raft::{Reading, handle::SharedView};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use tokio::time::Instant;

use super::{
    call::Call,
    decode::{Fields, Value},
    dry_run::{self, Assumed},
    headers::RequestOptions,
    memory::estimate,
    query,
    reply::Reply,
    route::Matched,
};
use crate::{error::Error, router::TABLE};

const REQUESTS_MAX: usize = 1000;
const PATH_MAX: usize = 8192;
/// For all requests together. Each may ask the cloud, and has the usual limit too.
const TIME_LIMIT: Duration = Duration::from_secs(100);
const RATE_PAUSE: Duration = Duration::from_millis(100);

struct Step {
    method: String,
    path: String,
    body: Bytes,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct DryRuns {
    /// One for each request.
    results: Vec<DryRunResult>,
}

#[derive(Default, Serialize, JsonSchema)]
struct DryRunResult {
    /// The reason why the request would be refused.
    error: Option<String>,
    /// The number of servers to `create`, `replace` and `delete`, as far as the driver can tell. Those of
    /// earlier results are left out.
    servers: BTreeMap<String, usize>,
    /// Whether the cluster's API is known to stop for some minutes.
    api_pause: bool,
}

/// The parts of a step's response that its result is made of. Only a request on a cluster has them.
#[derive(Default, Deserialize)]
struct StepResponse {
    cluster: Option<PlannedCluster>,
    operation: Option<PlannedOperation>,
    plan: Option<Plan>,
}

#[derive(Deserialize)]
struct PlannedCluster {
    uuid: String,
}

#[derive(Deserialize)]
struct PlannedOperation {
    kind: String,
}

#[derive(Default, Deserialize)]
struct Plan {
    servers: Vec<PlannedServer>,
    api_pause: bool,
}

#[derive(Deserialize)]
struct PlannedServer {
    action: String,
    old_name: Option<String>,
    new_name: Option<String>,
}

/// Identifies the change of one server across plans.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ServerChange {
    cluster: String,
    old_name: Option<String>,
    new_name: Option<String>,
}

/// No server of the assumed state ever changes, so each plan repeats the earlier ones of its cluster.
#[derive(Default)]
struct Plans {
    counted: BTreeSet<ServerChange>,
    /// The clusters whose servers are unknown.
    upgraded: BTreeSet<String>,
}

impl Plans {
    fn summarize(&mut self, response: StepResponse) -> DryRunResult {
        let mut result = DryRunResult::default();
        let Some(PlannedCluster { uuid: cluster }) = response.cluster else { return result };
        if self.upgraded.contains(&cluster) {
            return result;
        }
        let plan = response.plan.unwrap_or_default();
        result.api_pause = plan.api_pause;
        for PlannedServer { action, old_name, new_name } in plan.servers {
            let is_new = self.counted.insert(ServerChange { cluster: cluster.clone(), old_name, new_name });
            if is_new {
                *result.servers.entry(action).or_default() += 1;
            }
        }
        let upgrade = model::operation::Kind::ClusterUpgrade.word();
        if response.operation.is_some_and(|operation| operation.kind == upgrade) {
            self.upgraded.insert(cluster);
        }
        result
    }
}

fn to_json(value: Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Bool(flag) => flag.into(),
        Value::Integer(number) => serde_json::Number::from_i128(number).into(),
        Value::Float(number) => number.into(),
        Value::Text(text) => text.into(),
        Value::List(items) => items.into_iter().map(to_json).collect(),
        Value::Map(entries) => entries.into_iter().map(|(key, value)| (key, to_json(value))).collect(),
    }
}

fn read(fields: &mut Fields) -> Vec<Step> {
    let is_given = fields.has("requests");
    let steps = fields.objects("requests", REQUESTS_MAX, |fields| Step {
        method: fields.required("method"),
        path: fields.required_within("path", PATH_MAX),
        body: fields.take("body").some().map(|body| to_json(body).to_string().into()).unwrap_or_default(),
    });
    fields.mandatory("requests", steps, is_given)
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read(fields);
}

/// Handles the request.
pub(crate) async fn run(call: &Call<'_>) -> Result<Reply<DryRuns>, Error> {
    let mut fields = call.fields()?;
    let steps = read(&mut fields);
    fields.finish()?;
    let Reading { view, mut index, age } = call.read_newest().await?;
    let limit = Instant::now() + TIME_LIMIT;
    let mut state = Arc::new(Overlay::new(view));
    let mut plans = Plans::default();
    let mut results = Vec::new();
    for step in steps {
        await_turn(call, limit).await?;
        let assumed = Arc::new(Assumed::new(Reading { view: Arc::clone(&state) as SharedView, index, age }));
        let response = match handle(call, step, Arc::clone(&assumed)).await {
            Ok(response) => response,
            // These say nothing about the request.
            Err(error) if matches!(error.status().as_u16(), 401 | 429 | 500..) => return Err(error),
            Err(error) => {
                results.push(DryRunResult { error: Some(error.to_string()), ..DryRunResult::default() });
                continue;
            }
        };
        let proposal = assumed
            .proposal
            .get()
            .cloned()
            .ok_or_else(|| Error::internal("a dry run previewed no command"))?;
        // Otherwise the state would be copied.
        drop(assumed);
        call.memory.grow_to(call.memory.bytes() + estimate::request(proposal.len() + response.len()))?;
        Arc::make_mut(&mut state).assume(&dry_run::entry(call, index, &proposal))?;
        // One entry for the command, and one for the end of its operation.
        index += 2;
        // The response to a deletion may be empty.
        let response = serde_json::from_slice(&response).unwrap_or_default();
        results.push(plans.summarize(response));
    }
    dry_run::reply(&DryRuns { results })
}

/// Counts a step against the project's rate. It waits, because a sequence that is longer than the burst would
/// fail at each retry.
async fn await_turn(call: &Call<'_>, limit: Instant) -> Result<(), Error> {
    call.scanner().give_way().await;
    while Instant::now() < limit {
        if call.admin || call.app.guard.project(&call.caller).is_ok() {
            return Ok(());
        }
        tokio::time::sleep(RATE_PAUSE).await;
    }
    Err(Error::busy(format!("the dry runs took longer than {} s; send fewer at once", TIME_LIMIT.as_secs())))
}

/// Returns the body of a step's response.
async fn handle(outer: &Call<'_>, step: Step, assumed: Arc<Assumed>) -> Result<Bytes, Error> {
    let (path, query) = match step.path.split_once('?') {
        Some((path, query)) => (path, Some(query)),
        None => (step.path.as_str(), None),
    };
    let method = step.method.parse().map_err(|_| Error::invalid("method must be POST, PATCH or DELETE"))?;
    let Matched { route, params } = TABLE.find(&method, path)?;
    if !route.supports_sequence() {
        return Err(Error::invalid("this request cannot be part of a sequence of dry runs"));
    }
    let call = Call {
        app: Arc::clone(&outer.app),
        caller: Arc::clone(&outer.caller),
        token: outer.token.clone(),
        path: route.path,
        id: outer.id.clone(),
        global_id: outer.global_id.clone(),
        base: outer.base.clone(),
        params,
        query: query::parse(query, route.query)?,
        options: RequestOptions { dry_run: true, assumed: Some(assumed), ..RequestOptions::default() },
        body: step.body,
        memory: Arc::new(outer.memory.sibling()),
        deadline: Instant::now() + outer.app.settings.request_timeout,
        ..*outer
    };
    let body = (route.handler)(&call).await?.respond().into_body();
    Ok(body.collect().await.map_err(Error::internal)?.to_bytes())
}
