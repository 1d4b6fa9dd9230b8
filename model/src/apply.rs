//! The entry point of the state machine: decodes a log entry and dispatches its command.
//!
//! For every entry, apply advances log time, returns the stored outcome of a repeated proposal or request,
//! stores the new outcome, and drops old events. A refused command changes nothing else.

use prost::Message;

use crate::{
    bundle, catalog,
    change::Change,
    cluster, cluster_secrets,
    command::{Actor, Command, IdempotencyKey, Origin, Proposal, texts},
    container,
    context::{Abort, CommandResult, Context},
    event::retention,
    federation,
    idempotency::{
        key,
        origin::{Lookup, Window},
    },
    keypair, ledger, member,
    meta::Meta,
    node, nodegroup, operation,
    outcome::Outcome,
    ownership, quota, record, sink, snapshot,
    tables::{Fault, Tables},
    template,
    version::{self, Gate},
    workload,
};

/// A committed log entry.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// The log index.
    pub index: u64,
    /// The term of the leader that appended the entry.
    pub term: u64,
    /// Log time in milliseconds: stamped by the leader, and monotonic.
    pub at_ms: u64,
    /// An encoded [`crate::command::Proposal`], or a [`bundle`] of them.
    pub payload: &'a [u8],
}

/// The result of applying a proposal.
#[derive(Clone, Debug, PartialEq)]
pub struct Applied {
    /// The origin that the proposal names.
    pub origin: Option<Origin>,
    /// The proposal's wall-clock time.
    pub wall_ms: u64,
    /// The response to the proposer.
    pub outcome: Outcome,
    /// Whether the command was skipped because an earlier copy of the proposal may have been applied. The
    /// refusal in `outcome` then says nothing about the command.
    pub indeterminate: bool,
    /// The changed objects, without duplicates and in no meaningful order.
    pub changes: Vec<Change>,
}

/// Applies one entry, and passes each of its encoded proposals to `report`, with its result. The same state
/// and entry produce the same bytes on every member.
///
/// After a fault, `tables` is partly modified: the caller must drop its transaction and the results, and
/// stop.
pub fn apply_all(
    tables: &mut dyn Tables,
    entry: &Entry<'_>,
    report: &mut dyn FnMut(&[u8], Applied),
) -> Result<(), Fault> {
    let mut context = begin(tables, entry)?;
    let mut window = Window::default();
    // A payload that is neither a bundle nor a proposal faults as the latter.
    let bundled = if context.is_open(Gate::Bundles) { bundle::unpack(entry.payload) } else { None };
    let (last, others) = bundled.as_deref().and_then(<[_]>::split_last).unwrap_or((&entry.payload, &[]));
    for payload in others {
        let applied = apply_proposal(&mut context, &mut window, payload)?;
        report(payload, applied);
    }
    let applied = apply_proposal(&mut context, &mut window, last)?;
    report(last, end(context, window, applied)?);
    Ok(())
}

/// [`apply_all`] for an entry that is no bundle.
pub fn apply(tables: &mut dyn Tables, entry: &Entry<'_>) -> Result<Applied, Fault> {
    let mut context = begin(tables, entry)?;
    let mut window = Window::default();
    let applied = apply_proposal(&mut context, &mut window, entry.payload)?;
    end(context, window, applied)
}

pub(crate) fn begin<'a>(tables: &'a mut dyn Tables, entry: &Entry<'_>) -> Result<Context<'a>, Fault> {
    let mut meta = Meta::read(tables)?;
    meta.at_ms = meta.at_ms.max(entry.at_ms);
    Ok(Context {
        tables,
        index: entry.index,
        term: entry.term,
        at_ms: meta.at_ms,
        wall_ms: 0,
        actor: Actor::default(),
        meta,
        changes: Vec::new(),
        events: 0,
        operations: 0,
        reporter: None,
        fault: None,
    })
}

fn apply_proposal(context: &mut Context<'_>, window: &mut Window, payload: &[u8]) -> Result<Applied, Fault> {
    let index = context.index;
    let mut proposal = Proposal::default();
    proposal.merge(payload).map_err(|error| Fault::Entry { index, reason: error.to_string() })?;
    version::supported(index, &context.meta, &proposal)?;
    let Proposal { origin, actor, key, wall_ms, min_version, command } = proposal;
    let Some(command) = command else {
        return Err(Fault::Entry { index, reason: "there is no command in it".to_owned() });
    };
    context.wall_ms = wall_ms;
    context.actor = actor.unwrap_or_default();
    context.reporter = None;
    let known = match &origin {
        Some(origin) => window.look_up(context, origin)?,
        None => Lookup::Fresh,
    };
    let indeterminate = matches!(known, Lookup::Refused(_));
    let outcome = match known {
        Lookup::Applied(outcome) => outcome,
        Lookup::Refused(refusal) => Outcome::refused(index, refusal),
        Lookup::Fresh => {
            let kept = origin.as_ref().filter(|origin| !removes_member(&command, origin.member));
            let outcome = run_idempotent(context, key, min_version, command)?;
            if let Some(origin) = kept {
                window.store(context, origin, outcome.clone())?;
            }
            outcome
        }
    };
    Ok(Applied {
        origin,
        wall_ms,
        outcome,
        indeterminate,
        changes: distinct(std::mem::take(&mut context.changes)),
    })
}

/// Ends an entry. The changes that belong to no proposal are added to those of the `last`.
fn end(mut context: Context<'_>, mut window: Window, last: Applied) -> Result<Applied, Fault> {
    window.flush(context.tables);
    context.changes = last.changes;
    retention::enforce(&mut context)?;
    record::overwrite(context.tables, &context.meta);
    match context.fault {
        Some(fault) => Err(fault),
        None => Ok(Applied { changes: distinct(context.changes), ..last }),
    }
}

fn distinct(mut changes: Vec<Change>) -> Vec<Change> {
    changes.sort_unstable();
    changes.dedup();
    changes
}

/// Runs the command, unless its idempotency key already has a stored outcome.
fn run_idempotent(
    context: &mut Context<'_>,
    key: Option<IdempotencyKey>,
    min_version: u32,
    command: Command,
) -> Result<Outcome, Fault> {
    if let Err(rejection) = texts::validate(&context.actor, &command) {
        return Ok(Outcome::refused(context.index, rejection.render(&context.meta)));
    }
    let stored = match &key {
        Some(key) => key::read(context, key)?,
        None => None,
    };
    if let Some(key) = &key
        && let Some(stored) = &stored
        && let Some(outcome) = stored.replay(context, key)
    {
        return Ok(outcome);
    }
    let answer = match version::ensure_raised(&context.meta, min_version) {
        Ok(()) => run(context, command),
        Err(rejection) => Err(Abort::from(rejection)),
    };
    let outcome = match answer {
        Ok(done) => Outcome::done(context.index, done),
        Err(Abort::Refused(rejection)) => Outcome::refused(context.index, rejection.render(&context.meta)),
        Err(Abort::Fault(fault)) => return Err(fault),
    };
    if let Some(key) = key {
        // The command may have deleted the expired record.
        let expired = if stored.is_some() { key::read(context, &key)? } else { None };
        key::store(context, key, expired.as_ref(), &outcome)?;
    }
    Ok(outcome)
}

/// Returns whether the command removes `member`, which drops its stored outcomes. The command's own outcome
/// is then not stored either.
fn removes_member(command: &Command, member: u64) -> bool {
    matches!(command, Command::MemberRemove(remove) if remove.member == member)
}

fn run(context: &mut Context<'_>, command: Command) -> CommandResult {
    cluster::adoption::guard::admit(context, &command)?;
    cluster::hibernation::guard::admit(context, &command)?;
    match command {
        Command::MemberJoin(command) => member::apply::join(context, &command),
        Command::MemberStarted(command) => member::apply::started(context, &command),
        Command::MemberDrain(command) => member::apply::drain(context, &command),
        Command::MemberRemove(command) => member::apply::remove(context, &command),
        Command::RaiseVersion(command) => version::raise(context, &command),
        Command::Assign(command) => ownership::apply::assign(context, &command),
        Command::Release(command) => ownership::apply::release(context, &command),
        Command::Pin(command) => ownership::apply::pin(context, &command),
        Command::Balance(command) => ownership::apply::balance(context, &command),
        Command::TemplateCreate(command) => template::apply::create(context, command),
        Command::TemplateImport(command) => template::apply::import(context, command),
        Command::TemplateUpdate(command) => template::apply::update(context, &command),
        Command::TemplateDelete(command) => template::apply::delete(context, &command),
        Command::ClusterCreate(command) => cluster::create::create(context, &command),
        Command::ClusterUpdate(command) => cluster::update::update(context, &command),
        Command::ClusterDelete(command) => cluster::delete::delete(context, &command),
        Command::ClustersDelete(command) => cluster::delete::delete_many(context, &command),
        Command::OperationCancel(command) => operation::cancel::cancel(context, &command),
        Command::OperationRetry(command) => operation::retry::retry(context, &command),
        Command::OperationPause(command) => operation::pause::pause(context, &command),
        Command::ClusterResize(command) => cluster::resize::resize(context, &command),
        Command::ClusterUpgrade(command) => cluster::upgrade::upgrade(context, &command),
        Command::ClusterRotate(command) => cluster::rotate::rotate(context, &command),
        Command::ClusterCredentials(command) => cluster::credentials::rotate(context, &command),
        Command::NodeGroupCreate(command) => nodegroup::apply::create(context, &command),
        Command::NodeGroupUpdate(command) => nodegroup::apply::update(context, &command),
        Command::NodeGroupDelete(command) => nodegroup::apply::delete(context, &command),
        Command::FederationSet(command) => federation::apply::set(context, &command),
        Command::ClusterHeal(command) => cluster::heal::heal(context, &command),
        Command::ClusterReset(command) => cluster::reset::reset(context, &command),
        Command::NodeCreate(command) => node::apply::create(context, &command),
        Command::NodeUpdate(command) => node::apply::update(context, &command),
        Command::NodeDelete(command) => node::apply::delete(context, &command),
        Command::ContainerCreate(command) => container::apply::create(context, &command),
        Command::ContainerUpdate(command) => container::apply::update(context, &command),
        Command::ContainerRollout(command) => container::rollout::update(context, &command),
        Command::ContainerHeal(command) => container::rollout::heal(context, &command),
        Command::ContainerAct(command) => container::apply::act(context, &command),
        Command::WorkloadCreate(command) => workload::apply::create(context, &command),
        Command::WorkloadUpdate(command) => workload::apply::update(context, &command),
        Command::WorkloadDelete(command) => workload::apply::delete(context, &command),
        Command::WorkloadExecute(command) => workload::apply::execute(context, &command),
        Command::SinkOpen(command) => sink::apply::open(context, &command),
        Command::SinkAdvance(command) => sink::apply::advance(context, &command),
        Command::SinkClose(command) => sink::apply::close(context, &command),
        Command::EventsKeep(command) => retention::configure(context, &command),
        Command::StepBegin(command) => operation::apply::step_begin(context, &command),
        Command::StepEnd(command) => operation::apply::step_end(context, &command),
        Command::OperationEnd(command) => operation::apply::end(context, &command),
        Command::Observe(command) => operation::apply::observe(context, &command),
        Command::HealthLapse(command) => cluster::observation::lapse(context, &command),
        Command::Expire(command) => operation::apply::expire(context, &command),
        Command::QuotaSet(command) => quota::apply::set(context, &command),
        Command::QuotaImport(command) => quota::apply::import(context, command),
        Command::QuotaDelete(command) => quota::apply::delete(context, &command),
        Command::KeyPairCreate(command) => keypair::apply::create(context, &command),
        Command::KeyPairDelete(command) => keypair::apply::delete(context, &command),
        Command::CaExpiryWarning(command) => cluster_secrets::warning::warn(context, &command),
        Command::SecretsReseal(command) => cluster_secrets::contents::reencrypt(context, command),
        Command::LedgerWrite(command) => ledger::write(context, command),
        Command::ClusterChange(command) => cluster::change::change(context, command),
        Command::ClusterResync(command) => cluster::resync::resync(context, command),
        Command::ClusterAdopt(command) => cluster::adoption::apply::adopt(context, *command),
        Command::AdoptionMove(command) => cluster::adoption::apply::advance(context, &command),
        Command::ClusterProtect(command) => cluster::protection::protect(context, &command),
        Command::ClusterHibernation(command) => cluster::hibernation::apply::request(context, &command),
        Command::ClusterRestore(command) => cluster::restore::restore(context, &command),
        Command::ClusterAccess(command) => cluster::access::record(context, &command),
        Command::SnapshotCreate(command) => snapshot::apply::create(context, &command),
        Command::SnapshotDelete(command) => snapshot::apply::delete(context, &command),
        Command::SnapshotReport(command) => snapshot::apply::report(context, command),
        Command::CatalogSet(command) => catalog::apply::set(context, &command),
        Command::FleetSet(command) => catalog::fleet::set(context, command),
        Command::FleetAdvance(command) => catalog::fleet::advance(context, &command),
        Command::SpecEncrypt(command) => cluster_secrets::envelope::encrypt(context, command),
        Command::WorkloadSession(command) => workload::apply::session(context, &command),
        Command::ContainerSession(command) => container::apply::session(context, &command),
        Command::SecretsRotate(command) => cluster_secrets::apply::rotate(context, &command),
    }
}
