//! [`Call`], the argument of every handler: an authenticated request, with methods to authorize, read and
//! write for its caller.

use std::sync::{
    Arc, Mutex, OnceLock, PoisonError,
    atomic::{AtomicU64, Ordering},
};

use bytes::Bytes;
use http::HeaderMap;
use input::percent::encoded;
use model::{
    Actor, Class, Command, Done, IdempotencyKey, Outcome,
    cluster::Cluster,
    idempotency::IdempotencyRecord,
    lookup::{Found, Ident},
    record::{self, Record},
    scope::Scope,
};
use openstack_client::Secret;
use raft::{Consistency, Reading, Write};
use tokio::time::Instant;
use traces::{Kind, Span};
use uuid::Uuid;

use crate::{
    app::Shared,
    auth::{Caller, Target, policy},
    error::Error,
    lookup::Requester,
    rest::{
        headers::{RequestOptions, Revisions},
        memory::{Charge, estimate},
        query::Query,
        scan::Scanner,
        version::Version,
    },
};

/// Percent-decoded path parameters, in path order.
pub(crate) type Params = Vec<String>;

/// Attempts at a read-modify-write that conflicts with other writers. One writer wins each round, so this is
/// the number of competitors a request can lose to. The request's deadline may end it earlier.
const ATTEMPTS: usize = 200;

/// The text of all warnings in a response. Proxies allow as little as 4 kB for its headers.
const WARNING_BYTES: usize = 2000;

/// The log index and age of the state that a response reflects and its warnings, for its headers, and the
/// operation that it started.
#[derive(Debug, Default)]
pub(crate) struct ReadStamp {
    index: AtomicU64,
    /// Milliseconds plus one; 0 if not set.
    age: AtomicU64,
    operation: OnceLock<Uuid>,
    warnings: Mutex<Vec<String>>,
}

impl ReadStamp {
    pub(crate) fn index(&self) -> u64 {
        self.index.load(Ordering::Relaxed)
    }
    pub(crate) fn age_ms(&self) -> Option<u64> {
        self.age.load(Ordering::Relaxed).checked_sub(1)
    }
    pub(crate) fn operation(&self) -> Option<Uuid> {
        self.operation.get().copied()
    }
    pub(crate) fn take_warnings(&self) -> Vec<String> {
        std::mem::take(&mut self.warnings.lock().unwrap_or_else(PoisonError::into_inner))
    }
    fn note(&self, index: u64) {
        self.index.store(index, Ordering::Relaxed);
    }
}

/// The context of one request.
pub(crate) struct Call<'a> {
    pub(crate) app: Arc<Shared>,
    pub(crate) caller: Arc<Caller>,
    /// The caller's token; empty on public routes.
    pub(crate) token: Secret,
    /// Whether the caller is a cloud administrator.
    pub(crate) admin: bool,
    /// The route's path pattern, which tells the classic API from the current one.
    pub(crate) path: &'static str,
    pub(crate) id: String,
    /// The client's global request id; empty if it sent none.
    pub(crate) global_id: String,
    pub(crate) base: String,
    pub(crate) version: Version,
    pub(crate) params: Params,
    pub(crate) query: Query,
    pub(crate) options: RequestOptions,
    pub(crate) headers: &'a HeaderMap,
    pub(crate) body: Bytes,
    /// The request's part of the memory budget. A handler raises it before it holds more than its body across
    /// a wait.
    pub(crate) memory: Arc<Charge>,
    pub(crate) deadline: Instant,
    pub(crate) seen: &'a ReadStamp,
}

/// The object on which a rule of the policy is checked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PolicyObject<'a> {
    pub(crate) project_id: &'a str,
    /// The creator; empty if unknown.
    pub(crate) user_id: &'a str,
    pub(crate) id: Uuid,
    /// Empty if it has none.
    pub(crate) name: &'a str,
}

/// A command that was applied successfully.
#[derive(Debug)]
pub(crate) struct Applied {
    pub(crate) done: Done,
    pub(crate) index: u64,
    /// Whether this is the outcome of an earlier request with the same idempotency key.
    pub(crate) replayed: bool,
    /// The time that apply has stored for the change, if this request has made it.
    pub(crate) wall_ms: Option<u64>,
}

impl Applied {
    /// The id of the created or updated object.
    pub(crate) fn object(&self) -> Uuid {
        Uuid::from_slice(&self.done.object).unwrap_or_default()
    }
    /// The id of the operation that was accepted.
    pub(crate) fn operation(&self) -> Option<Uuid> {
        Uuid::from_slice(&self.done.operation).ok()
    }
}

impl Call<'_> {
    /// Checks `rule` on a cluster.
    pub(crate) fn allow_cluster(&self, rule: &str, cluster: &Cluster) -> Result<(), Error> {
        let object = PolicyObject {
            project_id: &cluster.project_id,
            user_id: &cluster.user_id,
            id: cluster.id.uuid(),
            name: &cluster.wanted.name,
        };
        self.allow_to(rule, object)
    }

    /// Adds a header `Jeroboam-Warning` to the response, if that is a success.
    pub(crate) fn warn(&self, text: &str) {
        let mut ascii = String::new();
        for char in text.chars().take(WARNING_BYTES + 1) {
            if matches!(char, ' '..='~') { ascii.push(char) } else { ascii.extend(char.escape_default()) }
        }
        let mut warnings = self.seen.warnings.lock().unwrap_or_else(PoisonError::into_inner);
        let room = WARNING_BYTES.saturating_sub(warnings.iter().map(String::len).sum());
        // A write that is computed again warns again.
        if room < 3 || warnings.contains(&ascii) {
            return;
        }
        if ascii.len() > room {
            ascii.replace_range(room - 3.., "...");
        }
        warnings.push(ascii);
    }

    pub(crate) fn requester(&self) -> Requester<'_> {
        Requester { token: &self.token, request_id: &self.id, deadline: self.deadline }
    }

    /// Fails with 403 unless `rule` allows the caller to act in its own project.
    pub(crate) fn allow(&self, rule: &str) -> Result<(), Error> {
        self.allow_on(rule, &Target::own(&self.caller))
    }

    /// Fails with 403 unless `rule` allows the caller to act on `target`.
    pub(crate) fn allow_on(&self, rule: &str, target: &Target<'_>) -> Result<(), Error> {
        let rule = policy::classic::rule(self.path, rule);
        if self.app.policy.allows(&self.caller, rule, target) {
            return Ok(());
        }
        Err(refused(rule))
    }

    /// Checks `rule` like [`allow`](Self::allow), then returns the [`admin_scope`](Self::admin_scope) for
    /// `all`.
    pub(crate) fn allow_scoped(&self, rule: &str, all: &str) -> Result<Scope<'_>, Error> {
        self.allow(rule)?;
        self.admin_scope(all)
    }

    /// Returns all projects for an administrator, and the caller's own project otherwise.
    ///
    /// # Errors
    /// 403 if the rule `all` denies an administrator.
    pub(crate) fn admin_scope(&self, all: &str) -> Result<Scope<'_>, Error> {
        if self.admin {
            self.allow(all)?;
        }
        Ok(self.visible_scope())
    }

    /// Fails with 406 if the request's microversion is older than `first`.
    pub(crate) fn require_version(&self, first: Version) -> Result<(), Error> {
        if self.version >= first {
            return Ok(());
        }
        Err(Error::not_acceptable(format!(
            "this request needs API version {first}; set it in the header OpenStack-API-Version"
        )))
    }

    /// Returns the position after which a stream of events resumes: `Last-Event-ID`, or else the parameter
    /// `after`.
    pub(crate) fn last_event(&self) -> Option<&str> {
        self.headers.get("last-event-id").and_then(|id| id.to_str().ok()).or_else(|| self.query.get("after"))
    }

    /// Returns the path parameter at `position`.
    pub(crate) fn param(&self, position: usize) -> &str {
        self.params.get(position).map_or("", String::as_str)
    }

    /// Returns the cluster to which the query restricts the request.
    pub(crate) fn named_cluster(&self) -> Option<&str> {
        self.query.get(super::route::CLUSTER_PARAMETER)
    }

    /// Returns the route's path with this request's parameters filled in.
    pub(crate) fn address(&self) -> String {
        let mut params = self.params.iter();
        let part = |part: &str| {
            if part.starts_with('{') {
                params.next().map(|name| encoded(name)).unwrap_or_default()
            } else {
                part.to_owned()
            }
        };
        self.path.split('/').map(part).collect::<Vec<_>>().join("/")
    }

    /// Generates an id for a new object.
    pub(crate) fn uuid(&self) -> Uuid {
        self.app.handle.platform().id()
    }

    /// The caller's own project, or every one for an administrator.
    pub(crate) fn visible_scope(&self) -> Scope<'_> {
        if self.admin { Scope::All } else { self.own_scope() }
    }

    /// The caller's own project.
    pub(crate) fn own_scope(&self) -> Scope<'_> {
        Scope::Project(&self.caller.project_id)
    }

    /// Reads the state at the consistency that the client requested. Fails with 503 on timeout.
    pub(crate) async fn read(&self) -> Result<Reading, Error> {
        let consistency = match (self.options.stale, self.options.min_index) {
            (false, _) => Consistency::Linearizable,
            (true, 0) => Consistency::Stale,
            (true, index) => Consistency::AtLeast(index),
        };
        let reading = self.read_as(consistency).await?;
        if self.options.stale {
            let age = u64::try_from(reading.age.as_millis()).unwrap_or(u64::MAX);
            self.seen.age.store(age.saturating_add(1), Ordering::Relaxed);
        }
        if reading.index < self.options.min_index {
            return self.read_as(Consistency::AtLeast(self.options.min_index)).await;
        }
        Ok(reading)
    }

    /// Reads linearizably, whatever the client requested, to compute a write from. Fails with 503 on timeout.
    pub(crate) async fn read_newest(&self) -> Result<Reading, Error> {
        self.read_as(Consistency::Linearizable).await
    }

    /// Reads the local, possibly stale state, for a first attempt at a write that apply rejects if its inputs
    /// have changed.
    ///
    /// # Errors
    /// 503 if the member stops.
    pub(crate) async fn read_local(&self) -> Result<Reading, Error> {
        self.read_as(Consistency::Stale).await
    }

    /// Reads a state that includes this request's write at `index`. Fails with 503 on timeout.
    pub(crate) async fn read_after(&self, index: u64) -> Result<Reading, Error> {
        Ok(self.app.handle.read(Consistency::AtLeast(index), self.deadline).await?)
    }

    async fn read_as(&self, consistency: Consistency) -> Result<Reading, Error> {
        if let Some(assumed) = &self.options.assumed {
            return Ok(assumed.reading.clone());
        }
        let span = Span::child(Kind::Internal, || "raft.read".to_owned());
        let reading = self.app.handle.read(consistency, self.deadline).await;
        span.end_with(&reading);
        let reading = reading?;
        self.seen.note(reading.index);
        Ok(reading)
    }

    /// The actor that is recorded in the log.
    pub(crate) fn actor(&self) -> Actor {
        Actor {
            project_id: self.caller.project_id.clone(),
            user_id: self.caller.user_id.clone(),
            request_id: self.id.clone(),
            all_projects: self.admin,
            global_request_id: self.global_id.clone(),
            default_quota: None,
        }
    }

    /// Returns the runner of this request's long reads.
    pub(crate) fn scanner(&self) -> Scanner {
        Scanner::new(Arc::clone(&self.app.scans), &self.caller.project_id, self.deadline)
    }

    /// [`Self::actor`] with the default quota that applies to `command`. Administrators have none: they could
    /// raise it anyway.
    pub(crate) fn actor_of(&self, command: &Command) -> Actor {
        let default_quota = match model::quota::Resource::created_by(command) {
            Some(resource) if !self.admin => self.app.settings.default_quotas.get(&resource).copied(),
            _ => None,
        };
        Actor { default_quota, ..self.actor() }
    }

    /// Proposes a command for the caller and waits until this member has applied it.
    ///
    /// # Errors
    /// The refusal, 429 or 503.
    pub(crate) fn write(&self, command: Command) -> impl Future<Output = Result<Applied, Error>> {
        self.write_as(self.actor_of(&command), command)
    }

    /// [`Self::write`] with an actor that the handler has adjusted.
    ///
    /// # Errors
    /// The refusal, 429 or 503.
    pub(crate) fn write_as(
        &self,
        actor: Actor,
        command: Command,
    ) -> impl Future<Output = Result<Applied, Error>> {
        self.submit(actor, Box::new(command), self.options.key.clone())
    }

    /// [`Self::write`] for a command that each repetition of a request must write again, whatever its
    /// idempotency key.
    pub(crate) fn write_each_time(&self, command: Command) -> impl Future<Output = Result<Applied, Error>> {
        self.submit(self.actor_of(&command), Box::new(command), None)
    }

    /// A command takes a kilobyte, which each level of a future would hold again without the box.
    async fn submit(
        &self,
        actor: Actor,
        command: Box<Command>,
        key: Option<IdempotencyKey>,
    ) -> Result<Applied, Error> {
        if self.options.dry_run {
            return Err(Error::internal("a dry run attempted a write"));
        }
        // A short patch can produce a long command and a long response. This is the last moment at which they
        // can be refused.
        self.memory.grow_to(estimate::request(command.encoded_len()))?;
        model::fault_point!("api::admission::before");
        let span = Span::child(Kind::Internal, || "raft.write".to_owned());
        let write =
            self.app.handle.write(Write { actor: Some(actor), command: *command, key }, self.deadline);
        let written = write.await;
        span.end_with(&written);
        let written = written?;
        model::fault_point!("api::admission::after", Err(raft::Error::Timeout.into()));
        self.seen.note(written.index);
        let replayed = written.outcome.index != written.index;
        let applied = into_applied(written.outcome, written.index, replayed)?;
        self.memory.commit();
        if replayed {
            return Ok(applied);
        }
        if let Some(operation) = applied.operation() {
            self.seen.operation.get_or_init(|| operation);
        }
        Ok(Applied { wall_ms: Some(written.wall_ms), ..applied })
    }

    /// Returns the outcome of an earlier request with the same idempotency key, if any. Call it before
    /// computing a command, because the earlier request may have changed the inputs.
    ///
    /// # Errors
    /// The earlier refusal, 422 if the key was used for a different request, or 429 or 503 for lack of
    /// memory.
    pub(crate) fn prior_outcome(&self, reading: &Reading) -> Result<Option<Applied>, Error> {
        let Some(key) = &self.options.key else { return Ok(None) };
        let wanted = IdempotencyRecord {
            project_id: self.caller.project_id.clone(),
            user_id: self.caller.user_id.clone(),
            key: key.key.clone(),
            ..IdempotencyRecord::default()
        };
        let stored: Option<IdempotencyRecord> = record::get(&*reading.view, &wanted.key())?;
        let Some(stored) = stored.filter(|stored| stored.expires_ms > self.app.handle.now_ms()) else {
            return Ok(None);
        };
        if stored.digest != key.digest {
            return Err(Error::class(
                Class::KeyReused,
                "this idempotency key was used with another request; use a new key for a new request",
            ));
        }
        // The response shows the object, which may be much larger than the request, and cannot be refused
        // once it is built.
        self.memory.grow_to(model::workload::MANIFEST_MAX)?;
        match stored.outcome {
            Some(outcome) => into_applied(outcome, reading.index, true).map(Some),
            None => Ok(None),
        }
    }

    /// Runs a write's checks against the cloud. A replay gets its first outcome instead, even if the
    /// referenced resources are gone.
    ///
    /// Apply finds an outcome that this member has not seen yet, so only a request that is about to be
    /// refused needs a linearizable read.
    pub(crate) async fn check_unless_replay(
        &self,
        checks: impl Future<Output = Result<(), Error>>,
    ) -> Result<Option<Applied>, Error> {
        if self.app.settings.lookups.is_none() || self.options.key.is_none() {
            checks.await?;
            return Ok(None);
        }
        if let Some(applied) = self.prior_outcome(&self.read_local().await?)? {
            // The response shows the current record.
            return Ok(Some(Applied { index: self.read_newest().await?.index, ..applied }));
        }
        let Err(error) = checks.await else { return Ok(None) };
        match self.read_newest().await {
            // The cloud may have used up the request's time, and its failure says more.
            Err(_) if error.status().is_server_error() => Err(error),
            Err(unread) => Err(unread),
            Ok(reading) => match self.prior_outcome(&reading)? {
                Some(applied) => Ok(Some(applied)),
                None => Err(error),
            },
        }
    }

    /// Whether a write that lost to a concurrent one should be recomputed.
    pub(crate) fn should_retry(&self, attempt: usize, error: &Error) -> bool {
        error.is(Class::Precondition) && self.options.revisions.is_none() && attempt < ATTEMPTS
    }

    /// Fails with 412 if `If-Match` excludes the current revision.
    pub(crate) fn check_revision(&self, present: u64) -> Result<(), Error> {
        match &self.options.revisions {
            Some(revisions) => revisions.check(present),
            None => Ok(()),
        }
    }

    /// Returns the revision that a command must expect: the current one if `If-Match` lists revisions,
    /// otherwise 0 (any).
    ///
    /// # Errors
    /// 412 if `If-Match` excludes the current revision.
    pub(crate) fn bound_revision(&self, present: u64) -> Result<u64, Error> {
        self.check_revision(present)?;
        Ok(if matches!(self.options.revisions, Some(Revisions::These(_))) { present } else { 0 })
    }

    /// Fails with 403 if `rule` denies the caller for every possible target. This runs before the lookup, so
    /// the 403 does not reveal whether the object exists. Check the object afterwards with
    /// [`allow_to`](Self::allow_to).
    pub(crate) fn allow_any(&self, rule: &str) -> Result<(), Error> {
        let rule = policy::classic::rule(self.path, rule);
        if self.app.policy.could_allow(&self.caller, rule) { Ok(()) } else { Err(refused(rule)) }
    }

    /// Fails with 403 unless `rule` allows the caller to act on `object`.
    pub(crate) fn allow_to(&self, rule: &str, object: PolicyObject<'_>) -> Result<(), Error> {
        let PolicyObject { project_id, user_id, id, name } = object;
        let mut buffer = Uuid::encode_buffer();
        let id = id.hyphenated().encode_lower(&mut buffer);
        self.allow_on(rule, &Target { project_id, user_id, id, name, ..Target::default() })
    }

    /// Fails with 400 unless the body is empty, `{}` or `null`.
    pub(crate) fn no_body(&self) -> Result<(), Error> {
        match self.body.trim_ascii() {
            b"" | b"{}" | b"null" => Ok(()),
            _ => Err(Error::invalid("this request does not accept a body")),
        }
    }

    /// Parses the body as a JSON object, or fails with 400.
    pub(crate) fn fields(&self) -> Result<crate::rest::decode::Fields, Error> {
        crate::rest::decode::object(&self.body)
    }
}

fn refused(rule: &str) -> Error {
    Error::forbidden(format!("the policy does not allow {rule} for this token"))
}

fn into_applied(outcome: Outcome, index: u64, replayed: bool) -> Result<Applied, Error> {
    match outcome.into_result() {
        Ok(done) => Ok(Applied { done, index, replayed, wall_ms: None }),
        Err(refusal) => Err(Error::from(refusal).replayed(replayed)),
    }
}

/// Parses an id or name. A name matches exactly; a UUID may be in any format.
pub(crate) fn ident(text: &str) -> Ident<'_> {
    Ident::parse(text)
}

/// Returns the single match. Fails with 404 for none and 409 for several.
pub(crate) fn require_one<T>(found: Found<T>, noun: &str, ident: &str) -> Result<T, Error> {
    Ok(found.required(noun, crate::rest::decode::fields::shortened(ident))?)
}
