//! The context in which a command is applied: the state, the entry's index and times, the actor, and the
//! changes so far.
//!
//! There is no undo, so a command validates first and writes afterwards: after its first write it may fail
//! only with a [`Fault`]. The property tests check this for every refusal.

use crate::{
    change::Change,
    cluster::Cluster,
    command::Actor,
    event::{Event, EventDraft},
    id::ClusterId,
    message::Message,
    meta::{self, Meta},
    outcome::{Class, Done, Refusal},
    ownership, record,
    scope::Scope,
    tables::{Fault, Tables},
    version::{self, Gate},
};

/// The working state of one entry.
pub(crate) struct Context<'a> {
    /// The state.
    pub(crate) tables: &'a mut dyn Tables,
    /// The entry's log index, which becomes the revision of changed objects and the epoch of new assignments.
    pub(crate) index: u64,
    /// The term of the leader that appended the entry.
    pub(crate) term: u64,
    /// Monotonic log time, in milliseconds.
    pub(crate) at_ms: u64,
    /// The proposer's wall clock in milliseconds; for display only.
    pub(crate) wall_ms: u64,
    pub(crate) actor: Actor,
    /// Written back at the end of the entry.
    pub(crate) meta: Meta,
    pub(crate) changes: Vec<Change>,
    /// Events written so far by this entry.
    pub(crate) events: u32,
    /// Operations accepted so far by this entry.
    pub(crate) operations: u32,
    /// Caches the last owner lookup, because consecutive events nearly always have the same owner.
    pub(crate) reporter: Option<Reporter>,
    /// A fault from a method that cannot return one. It fails the entry.
    pub(crate) fault: Option<Fault>,
}

/// The member that owns a cluster in an epoch, or 0.
#[derive(Clone, Copy)]
pub(crate) struct Reporter {
    cluster: ClusterId,
    epoch: u64,
    member: u64,
}

/// The reason why a command ends early.
#[derive(Debug)]
pub(crate) enum Abort {
    /// The command is not allowed.
    Refused(Rejection),
    /// The member cannot continue.
    Fault(Fault),
}

impl From<Fault> for Abort {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl From<Rejection> for Abort {
    fn from(rejection: Rejection) -> Self {
        Self::Refused(rejection)
    }
}

/// A [`Refusal`] whose message is not rendered yet, so that a check can refuse without knowing the cluster
/// version.
#[derive(Debug)]
pub(crate) struct Rejection {
    class: Class,
    pub(crate) code: &'static str,
    message: Box<Message>,
    revision: u64,
}

impl Rejection {
    pub(crate) fn new(class: Class, code: &'static str, message: impl Into<Message>) -> Self {
        Self { class, code, message: Box::new(message.into()), revision: 0 }
    }

    /// Returns the refusal in the wording of the cluster version in `meta`.
    pub(crate) fn render(&self, meta: &Meta) -> Refusal {
        Refusal { revision: self.revision, ..Refusal::new(self.class, self.code, self.message.render(meta)) }
    }
}

pub(crate) type CommandResult = Result<Done, Abort>;

/// Returns success without an object ID.
pub(crate) fn done(revision: u64) -> CommandResult {
    Ok(Done { revision, ..Done::default() })
}

/// Returns success for `object`.
pub(crate) fn done_to(object: &[u8; 16], revision: u64) -> CommandResult {
    Ok(Done { object: object.to_vec(), revision, ..Done::default() })
}

/// Returns a refusal.
pub(crate) fn refuse<T>(class: Class, code: &'static str, message: impl Into<Message>) -> Result<T, Abort> {
    Err(Abort::Refused(Rejection::new(class, code, message)))
}

impl<'a> Context<'a> {
    /// Returns the actor's scope.
    pub(crate) fn scope(&self) -> Scope<'_> {
        Scope::of(&self.actor)
    }

    /// Returns whether the cluster version has reached `gate`.
    pub(crate) fn is_open(&self, gate: Gate) -> bool {
        gate.is_open(version::of(&self.meta))
    }

    /// Returns the wall-clock time to store beside [`Self::at_ms`], once the cluster version has fields for
    /// it.
    pub(crate) fn shown_ms(&self) -> Option<u64> {
        self.is_open(Gate::WallClockTimes).then_some(self.wall_ms)
    }

    /// Returns `message` in the wording of the current cluster version.
    pub(crate) fn render(&self, message: &Message) -> String {
        message.render(&self.meta)
    }

    /// Writes a command's warning, if it has one, to the cluster's events.
    pub(crate) fn warn(&mut self, cluster: &Cluster, warning: Option<&str>) {
        if warning.is_some() && self.is_open(Gate::Warnings) {
            self.event(EventDraft::cluster(cluster, "warning").because(warning));
        }
    }

    /// Writes an event.
    pub(crate) fn event(&mut self, draft: EventDraft) {
        let mut event = Event {
            index: self.index,
            part: self.events,
            object: draft.object.to_owned(),
            id: draft.id,
            action: draft.action.to_owned(),
            cluster: draft.cluster,
            project_id: draft.project_id,
            user_id: self.actor.user_id.clone(),
            request_id: self.actor.request_id.clone(),
            global_request_id: self.actor.global_request_id.clone(),
            detail: draft.detail,
            at_ms: self.wall_ms,
            epoch: draft.epoch,
            ..Event::default()
        };
        event.user_project_id.clone_from(&self.actor.project_id);
        event.member = self.reporter(event.cluster, event.epoch);
        self.meta.event_serial = self.meta.event_serial.saturating_add(1);
        event.serial = self.meta.event_serial;
        draft.more.fill(&mut event);
        record::replace(self.tables, None, &event);
        self.events = self.events.saturating_add(1);
        self.meta.events = self.meta.events.saturating_add(1);
    }

    /// Returns the member that owns `cluster` in `epoch`, or 0 if no owner reported the event.
    fn reporter(&mut self, cluster: Option<ClusterId>, epoch: u64) -> u64 {
        let Some(cluster) = cluster else { return 0 };
        if epoch == 0 {
            return 0;
        }
        if let Some(last) = self.reporter
            && last.cluster == cluster
            && last.epoch == epoch
        {
            return last.member;
        }
        let member = match ownership::query::of(self.tables, cluster) {
            Ok(Some(row)) if row.epoch == epoch => row.member,
            Ok(_) => 0,
            Err(fault) => {
                self.fault = Some(fault);
                0
            }
        };
        self.reporter = Some(Reporter { cluster, epoch, member });
        member
    }

    /// Returns the position of the next operation among those that this entry accepts.
    pub(crate) fn next_operation_part(&mut self) -> u32 {
        let part = self.operations;
        self.operations = part.saturating_add(1);
        part
    }

    /// Increments a counter in [`Meta`] and returns the new value.
    pub(crate) fn serial(&mut self, counter: fn(&mut Meta) -> &mut u64) -> u64 {
        meta::next(counter(&mut self.meta))
    }
}

/// Refuses an update that is not based on the current revision.
pub(crate) fn require_revision(expected: u64, present: u64) -> Result<(), Rejection> {
    if expected == present {
        return Ok(());
    }
    let message = Message::RevisionChanged { current: present, expected };
    Err(Rejection { revision: present, ..Rejection::new(Class::Precondition, "revision-changed", message) })
}

/// Like [`require_revision`], but an `expected` of 0 matches any revision.
pub(crate) fn check_revision(expected: u64, present: u64) -> Result<(), Rejection> {
    if expected == 0 { Ok(()) } else { require_revision(expected, present) }
}
