//! The builder with which commands describe an event. The context turns it into an [`super::Event`].

use crate::{
    cluster::{Cluster, Status},
    container::Container,
    event::{Event, Verdict},
    federation::Federation,
    id::{ClusterId, ContainerId, OperationId},
    keypair::KeyPair,
    node::Node,
    operation::{Operation, State, Step, StepOutcome},
    template::Template,
    workload::{Workload, WorkloadKind},
};

/// An event without the fields that come from the entry: index, time and actor.
#[derive(Debug, Default)]
pub(crate) struct EventDraft {
    /// The object type.
    pub(crate) object: &'static str,
    /// The object's ID as text.
    pub(crate) id: String,
    pub(crate) action: &'static str,
    /// The cluster it belongs to.
    pub(crate) cluster: Option<ClusterId>,
    /// The project that may see it; empty for operators only.
    pub(crate) project_id: String,
    /// A short detail, such as a status.
    pub(crate) detail: String,
    /// Epoch of the owner that reported it.
    pub(crate) epoch: u64,
    pub(crate) more: Extra,
}

/// The optional fields of an event.
#[derive(Debug, Default)]
pub(crate) struct Extra {
    name: String,
    operation: Option<OperationId>,
    kind: &'static str,
    step: String,
    attempt: u32,
    verdict: Option<Verdict>,
    reason: Option<String>,
    outlook: Option<&'static str>,
    container: Option<ContainerId>,
    /// The operation's requester, for events that an owner reports.
    requester: Option<Requester>,
}

#[derive(Debug)]
struct Requester {
    user_id: String,
    request_id: String,
    project_id: String,
}

impl Extra {
    /// Copies the fields into `event`.
    pub(crate) fn fill(self, event: &mut Event) {
        let has_actor = !event.user_id.is_empty() || !event.request_id.is_empty();
        if !has_actor && let Some(requester) = self.requester {
            event.user_id = requester.user_id;
            event.request_id = requester.request_id;
            event.user_project_id = requester.project_id;
        }
        event.container = self.container;
        if let Some(outlook) = self.outlook {
            outlook.clone_into(&mut event.detail);
        }
        event.name = self.name;
        event.operation = self.operation;
        event.kind = self.kind.to_owned();
        event.step = self.step;
        event.attempt = self.attempt;
        event.set_verdict(self.verdict.unwrap_or(Verdict::None));
        event.reason = self.reason;
    }
}

/// Returns the verdict that a cluster's status implies.
fn of_status(action: &str, status: Status) -> Verdict {
    match (action, status) {
        ("observed" | "expiring" | "warning", _) => Verdict::None,
        ("deleted", _) => Verdict::Success,
        (_, status) if status.in_progress() => Verdict::Pending,
        (_, status) if status.failed() => Verdict::Failure,
        _ => Verdict::Success,
    }
}

impl EventDraft {
    /// Starts an event that only operators see.
    pub(crate) fn operators(object: &'static str, id: String, action: &'static str) -> Self {
        Self { object, id, action, ..Self::default() }
    }
    pub(crate) fn template(template: &Template, action: &'static str) -> Self {
        let draft = Self {
            object: "template",
            id: template.id.to_string(),
            action,
            project_id: template.project_id.clone(),
            ..Self::default()
        };
        draft.named(&template.spec.name)
    }
    /// Starts a cluster event, with the status as its detail.
    pub(crate) fn cluster(cluster: &Cluster, action: &'static str) -> Self {
        Self {
            object: "cluster",
            id: cluster.id.to_string(),
            action,
            cluster: Some(cluster.id),
            project_id: cluster.project_id.clone(),
            detail: cluster.status().word().to_owned(),
            ..Self::default()
        }
        .named(&cluster.wanted.name)
        .verdict(of_status(action, cluster.status()))
    }
    /// Starts a container event, with the status as its detail.
    pub(crate) fn container(container: &Container, action: &'static str) -> Self {
        Self {
            object: "container",
            id: container.id.to_string(),
            action,
            cluster: Some(container.cluster),
            project_id: container.project_id.clone(),
            detail: container.status().word().to_owned(),
            ..Self::default()
        }
        .named(&container.spec.name)
    }
    /// Starts a federation event, with the status as its detail.
    pub(crate) fn federation(federation: &Federation, action: &'static str) -> Self {
        let id = federation.id.to_string();
        let project_id = federation.project_id.clone();
        let detail = federation.status().word().to_owned();
        Self { object: "federation", id, action, project_id, detail, ..Self::default() }
            .named(&federation.name)
    }
    /// Starts a workload event, with the status as its detail.
    pub(crate) fn workload(workload: &Workload, action: &'static str) -> Self {
        let object = match workload.spec.kind() {
            WorkloadKind::Pod => "pod",
            WorkloadKind::Service => "service",
            WorkloadKind::ReplicationController => "rc",
        };
        Self {
            object,
            id: workload.id.to_string(),
            action,
            cluster: Some(workload.cluster),
            project_id: workload.project_id.clone(),
            detail: workload.status().word().to_owned(),
            ..Self::default()
        }
        .named(&workload.spec.name)
    }
    pub(crate) fn node(node: &Node, action: &'static str) -> Self {
        Self {
            object: "node",
            id: node.id.to_string(),
            action,
            cluster: node.cluster,
            project_id: node.project_id.clone(),
            ..Self::default()
        }
        .named(node.name.as_deref().unwrap_or_default())
    }
    pub(crate) fn key_pair(pair: &KeyPair, action: &'static str) -> Self {
        Self {
            object: "keypair",
            id: pair.id.to_string(),
            action,
            cluster: Some(pair.cluster),
            project_id: pair.project_id.clone(),
            ..Self::default()
        }
        .named(pair.spec.name.as_deref().unwrap_or_default())
    }
    /// Starts an operation event for the cluster's project, with the kind as its detail.
    pub(crate) fn operation(operation: &Operation, action: &'static str) -> Self {
        Self {
            object: "operation",
            id: operation.id.to_string(),
            action,
            cluster: Some(operation.cluster),
            project_id: operation.owner_id.clone(),
            detail: operation.kind().word().to_owned(),
            ..Self::default()
        }
        .of(operation)
    }
    pub(crate) fn detail(mut self, detail: impl Into<String>) -> Self {
        self.detail = detail.into();
        self
    }
    /// Sets the reporting owner's epoch.
    pub(crate) fn epoch(mut self, epoch: u64) -> Self {
        self.epoch = epoch;
        self
    }
    fn named(mut self, name: &str) -> Self {
        name.clone_into(&mut self.more.name);
        self
    }
    /// Links the event to an operation.
    pub(crate) fn of(mut self, operation: &Operation) -> Self {
        self.more.operation = Some(operation.id);
        self.more.kind = operation.kind().word();
        self.more.requester = Some(Requester {
            user_id: operation.user_id.clone(),
            request_id: operation.request_id.clone(),
            project_id: operation.project_id.clone(),
        });
        self.more.container = operation.container;
        self
    }
    /// Sets the step, with its attempt, verdict and reason.
    pub(crate) fn step(mut self, step: &Step) -> Self {
        self.more.step.clone_from(&step.name);
        self.more.attempt = step.attempts;
        let verdict = match step.outcome() {
            StepOutcome::Begun => Verdict::Pending,
            StepOutcome::Done => Verdict::Success,
            StepOutcome::Failed => Verdict::Failure,
            StepOutcome::Unknown => Verdict::Unknown,
        };
        self.verdict(verdict).because(step.reason.as_deref())
    }
    /// Sets the verdict from an operation's state.
    pub(crate) fn end(self, state: State) -> Self {
        self.verdict(match state {
            State::Open => Verdict::Pending,
            State::Succeeded => Verdict::Success,
            State::Failed | State::Superseded | State::Cancelled => Verdict::Failure,
            State::Unknown => Verdict::Unknown,
        })
    }
    /// Replaces the detail with the cluster's health, if it is known.
    pub(crate) fn outlook(mut self, word: Option<&'static str>) -> Self {
        self.more.outlook = word;
        self
    }
    pub(crate) fn verdict(mut self, verdict: Verdict) -> Self {
        self.more.verdict = Some(verdict);
        self
    }
    /// Sets the reason.
    pub(crate) fn because(mut self, reason: Option<&str>) -> Self {
        self.more.reason = reason.map(str::to_owned);
        self
    }
}
