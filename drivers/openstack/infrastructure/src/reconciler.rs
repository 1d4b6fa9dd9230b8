//! One pass: observe, plan, commit, call, commit.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt, future::join_all, stream};
use openstack_client::{Error, Session};
use tokio::time::Instant;

use crate::{
    adoption::{Strays, Survey},
    cache::Cache,
    client::{CONCURRENT, Client},
    gate::{self, Clearance, Objection, Retirement},
    inspection::Inspection,
    ledger::{Change, Entry, InvalidChange, Ledger},
    observation::Observation,
    plan::{
        Action, Call, Plan, REFUSED_FOR_GOOD_MS, plan, plan_repairs,
        room::{self, Batch},
    },
    report::{Problem, Report},
    role::{Kind, Role},
    spec::{NodeId, Spec},
};

/// No call starts later than this after the pass has begun to commit its plan. With the session's own limits,
/// that bounds a pass and the lateness of a former owner's calls.
const SEND_WINDOW: Duration = Duration::from_secs(30);
/// Octavia's status for an option that its provider lacks.
const NOT_IMPLEMENTED: u16 = 501;

/// The member that owns a cluster, and stores its ledger.
pub trait Owner: Sync {
    /// A failed commit. Its changes may have been applied or not.
    type Error;

    /// Converts the error of a plan that contradicts the ledger.
    fn invalid(error: InvalidChange) -> Self::Error;

    /// The time on the clock that [`Self::commit`] applies changes with. It never goes back, and is the same
    /// for every owner.
    fn now_ms(&self) -> u64;

    /// The user data of one attempt at a node's server. `attempt` is the serial of its entry, so a token in
    /// it can be valid exactly as long as that entry is live.
    fn user_data(&self, node: &NodeId, attempt: u64) -> String;

    /// Asked right before each call that changes the cloud. A call without permission is left to a later
    /// pass.
    fn may_write(&self) -> impl Future<Output = bool> + Send {
        async { true }
    }

    /// Applies the changes durably, and returns the new ledger. It must fail if another owner has taken over.
    fn commit(&self, changes: Vec<Change>) -> impl Future<Output = Result<Ledger, Self::Error>> + Send;
}

/// Reconciles one cluster's resources with its spec. It keeps no state itself, and a pass may be dropped at
/// any point.
#[derive(Clone, Copy, Debug)]
pub struct Reconciler<'a> {
    client: Client<'a>,
}

/// The result of one call.
#[derive(Default)]
struct Outcome {
    changes: Vec<Change>,
    problem: Option<Problem>,
    has_succeeded: bool,
    /// Whether the problem is a lasting refusal of a deletion.
    is_undeletable: bool,
}

impl<'a> Reconciler<'a> {
    /// `session` is scoped to the cluster's project, and should use an [`openstack_client::Throttle`].
    /// `cluster` is the cluster's UUID.
    pub fn new(session: &'a Session, cluster: &'a str) -> Self {
        Self { client: Client { session, cluster } }
    }

    /// Makes one pass from the committed `ledger`. Without a spec, it deletes everything that the cluster has
    /// created. `cache` is the one that the cluster's last pass has left, or an empty one.
    ///
    /// # Errors
    /// Fails only if a commit does. The cloud's failures are in the report.
    pub async fn pass<O: Owner>(
        &self,
        owner: &O,
        spec: Option<&Spec>,
        ledger: &Ledger,
        cache: &mut Cache,
    ) -> Result<Report, O::Error> {
        // From before the observation, so that a slow one cannot make a resource seem overdue.
        let now_ms = owner.now_ms();
        let known = cache.take(ledger, now_ms);
        let (observation, planned) =
            self.observe_and_plan(spec, ledger, &known, now_ms).await.map_err(O::invalid)?;
        let Plan { changes, actions, mut admitted, mut report } = planned;
        // The plan itself may have vacated a role, whose resource still counts against the quota.
        admitted.retain(|role| ledger.live(role).is_none());

        let deadline = Instant::now() + SEND_WINDOW;
        let committed = if changes.is_empty() { None } else { Some(owner.commit(changes).await?) };
        let ledger = committed.as_ref().unwrap_or(ledger);
        let changed = actions
            .values()
            .flatten()
            .filter_map(|call| ledger.entry(call.serial))
            .map(|entry| entry.role.kind())
            .collect();
        let perform = |Call { serial, action }| async move {
            let Some(entry) = ledger.entry(serial) else { return Outcome::default() };
            if owner.may_write().await && Instant::now() < deadline {
                self.perform(owner, spec, entry, &action).await
            } else if matches!(action, Action::Create(_)) {
                // The request is never sent, so no resource can appear.
                Outcome { changes: vec![Change::Forget(serial)], ..Outcome::default() }
            } else {
                Outcome::default()
            }
        };
        let services = actions.into_values().map(|actions| {
            stream::iter(actions).map(perform).buffer_unordered(CONCURRENT).collect::<Vec<_>>()
        });
        let outcomes = join_all(services).await;
        let mut changes = Vec::new();
        let mut has_failed = false;
        for outcome in outcomes.into_iter().flatten() {
            has_failed |= outcome.problem.is_some();
            changes.extend(outcome.changes);
            if outcome.is_undeletable
                && let Some(Problem { role: Some(role), message, .. }) = &outcome.problem
            {
                report.undeletable.insert(role.clone(), message.clone());
            }
            report.problems.extend(outcome.problem);
            report.progressed |= outcome.has_succeeded;
        }
        if !changes.is_empty() {
            owner.commit(changes).await?;
        }
        // A call may have failed because a cached resource is gone, or the quota has been used up meanwhile.
        if !has_failed && !report.is_settled() {
            *cache = known.after(observation, &changed, admitted);
        }
        Ok(report)
    }

    /// Uses the `known` listings, except for the verdict that nothing is left to do.
    async fn observe_and_plan(
        &self,
        spec: Option<&Spec>,
        ledger: &Ledger,
        known: &Cache,
        now_ms: u64,
    ) -> Result<(Observation, Plan), InvalidChange> {
        let is_unchecked = |role: &Role| ledger.live(role).is_none() && !known.has_admitted(role);
        let with_quota = spec.is_some_and(|spec| spec.roles().difference(&spec.paused).any(is_unchecked));
        let mut first = self.client.observe(spec, ledger, known.listings().clone(), with_quota).await;
        let planned = plan(self.client.cluster, spec, ledger, &first, now_ms)?;
        if !planned.report.is_settled() || known.listings().is_empty() {
            return Ok((first, planned));
        }
        first.listings.retain(|kind, _| !known.listings().contains_key(kind));
        let mut second = self.client.observe(spec, ledger, first.listings, false).await;
        second.quotas = first.quotas;
        let planned = plan(self.client.cluster, spec, ledger, &second, now_ms)?;
        Ok((second, planned))
    }

    /// Repairs the parts that have no entries, and inspects the rest. `is_idle` tells that no operation runs.
    pub async fn repair(
        &self,
        owner: &impl Owner,
        spec: &Spec,
        ledger: &Ledger,
        is_idle: bool,
    ) -> Inspection {
        let now_ms = owner.now_ms();
        let observation = self.client.observe(Some(spec), ledger, BTreeMap::new(), false).await;
        let (actions, problems) = plan_repairs(spec, ledger, &observation, now_ms, is_idle);
        let mut results: Vec<_> = problems.into_iter().map(Err).collect();
        for Call { serial, action } in actions {
            let Some(Entry { role, id: Some(id), .. }) = ledger.entry(serial) else { continue };
            if !owner.may_write().await {
                results.push(Err(Problem::of(role, "the cluster is frozen".to_owned())));
                break;
            }
            match self.client.change(role.kind(), id, &action).await {
                Ok(()) => results.push(Ok(role.clone())),
                Err(error) => results.push(Err(Problem::of(role, error.to_string()))),
            }
        }
        Inspection { repairs: results, ..Inspection::of(spec, ledger, &observation, now_ms) }
    }

    /// Describes each difference between the cloud and `spec` that a pass or a repair would act on or report.
    /// It changes nothing.
    pub async fn differences(&self, spec: &Spec, ledger: &Ledger, now_ms: u64) -> Vec<String> {
        let observation = self.client.observe(Some(spec), ledger, BTreeMap::new(), false).await;
        let report = match plan(self.client.cluster, Some(spec), ledger, &observation, now_ms) {
            Ok(planned) => planned.report,
            Err(error) => return vec![error.to_string()],
        };
        if !report.problems.is_empty() {
            return report.problems.iter().map(ToString::to_string).collect();
        }
        let mut differences = BTreeMap::new();
        for role in &report.pending {
            differences.insert(role, format!("the {role} is missing, busy or in need of repair"));
        }
        let (repairs, _) = plan_repairs(spec, ledger, &observation, now_ms, true);
        for Call { serial, action } in repairs {
            let Some(Entry { role, id: Some(id), .. }) = ledger.entry(serial) else { continue };
            differences.insert(role, format!("the {role} ({id}) would {}", action.effect()));
        }
        differences.into_values().collect()
    }

    /// Reads the cloud anew, and asks the gate whether masters may be given up.
    ///
    /// # Errors
    /// Fails with the reason why they must stay.
    pub async fn review(&self, retirement: Retirement<'_>, ledger: &Ledger) -> Result<Clearance, Objection> {
        let observation = self.client.observe(Some(retirement.after), ledger, BTreeMap::new(), true).await;
        let clearance = gate::review(retirement, ledger, &observation)?;
        for node in retirement.leaving.iter().filter(|node| !ledger.has_outgoing(node)) {
            let role = Role::BootVolume(node.clone());
            let Some(new) = retirement.after.volume(&role) else { continue };
            if let Some(need) = self.client.shortage_of_type(new, retirement.before.volume(&role)).await {
                let message = format!("the project's quota is too small: the new master needs {need}");
                return Err(Objection::Final(message));
            }
        }
        Ok(clearance)
    }

    /// Describes the first of the later batches for which the project's quota would not suffice.
    pub async fn shortage(&self, batches: &[Batch]) -> Option<String> {
        if batches.len() < 2 {
            return None;
        }
        room::shortage(&self.client.quotas().await, batches)
    }

    /// Searches for resources that the ledger lacks, and whose marks have a serial from `first_serial` on.
    ///
    /// # Errors
    /// Fails if a request to Nova or Neutron does.
    pub async fn strays(&self, ledger: &Ledger, first_serial: u64) -> Result<Strays, Error> {
        self.client.strays(ledger, first_serial).await
    }

    /// Returns the ranges that the cluster's own rules admit to each of these TCP ports of the masters; `None`
    /// if they have no security group.
    ///
    /// # Errors
    /// Fails if the request to Neutron does.
    pub async fn admitted<const N: usize>(
        &self,
        ledger: &Ledger,
        ports: [u16; N],
    ) -> Result<Option<[Vec<String>; N]>, Error> {
        let rules = self.client.rules_of_masters(ledger).await?;
        Ok(rules
            .map(|rules| ports.map(|port| rules.iter().filter_map(|rule| rule.own_range(port)).collect())))
    }

    /// Reads the ledger's resources and the [strays](Self::strays).
    ///
    /// # Errors
    /// Fails if any service could not be searched.
    pub async fn survey(&self, ledger: &Ledger, first_serial: u64) -> Result<Survey, Error> {
        let (strays, observation) = tokio::join!(
            self.strays(ledger, first_serial),
            self.client.observe(None, ledger, BTreeMap::new(), false)
        );
        let strays = strays?;
        if let Some(error) = strays.unsearched {
            return Err(error);
        }
        Ok(Survey { cluster: self.client.cluster.to_owned(), observation, strays })
    }

    async fn perform(
        &self,
        owner: &impl Owner,
        spec: Option<&Spec>,
        entry: &Entry,
        action: &Action,
    ) -> Outcome {
        let role = &entry.role;
        let serial = entry.serial;
        let failed = |error: &Error, changes| Outcome {
            changes,
            problem: Some(Problem::of(role, error.to_string())),
            ..Outcome::default()
        };
        let Action::Create(inputs) = action else {
            let id = entry.id.as_deref().unwrap_or_default();
            return match self.client.change(role.kind(), id, action).await {
                // Nova accepts the deletion of a stuck server again and again, which is no reason to hurry.
                Ok(()) => Outcome { has_succeeded: role.kind() != Kind::Server, ..Outcome::default() },
                Err(error) => {
                    let has_lasted = owner.now_ms().saturating_sub(entry.changed_ms) >= REFUSED_FOR_GOOD_MS;
                    let is_refusal = matches!(error.status(), Some(400 | 403 | 409));
                    Outcome {
                        is_undeletable: entry.is_leaving() && is_refusal && has_lasted,
                        ..failed(&error, Vec::new())
                    }
                }
            };
        };
        let user_data =
            if let Role::Server(node) = role { owner.user_data(node, serial) } else { String::new() };
        match self.client.create(spec, entry, inputs, &user_data).await {
            Ok(id) => Outcome {
                changes: vec![Change::Record(serial, id)],
                has_succeeded: true,
                ..Outcome::default()
            },
            // The intent stays open, and the next passes search for its mark.
            Err(error) if may_have_effect(&error) => {
                failed(&error, vec![Change::Doubt(serial, error.to_string())])
            }
            Err(error) => {
                let is_unsupported = error.status() == Some(NOT_IMPLEMENTED);
                let remedy = match role {
                    Role::Balancer if is_unsupported => {
                        "; set the label octavia_provider or octavia_lb_algorithm"
                    }
                    Role::Port(_) if error.to_string().contains("create_port:port_security_enabled") => {
                        "; set the label port_security to the network's port_security_enabled"
                    }
                    _ => "",
                };
                let failure = Change::Fail {
                    role: role.clone(),
                    reason: format!("{error}{remedy}"),
                    definite: is_unsupported || !error.is_transient(),
                };
                failed(&error, vec![Change::Forget(serial), failure])
            }
        }
    }
}

/// A 5xx may come from a proxy that has given up on a service which is still working.
fn may_have_effect(error: &Error) -> bool {
    match error {
        Error::Lost { .. } | Error::TimedOut { .. } | Error::InvalidResponse { .. } => true,
        Error::Refused { status, .. } => *status >= 500 && *status != NOT_IMPLEMENTED,
        Error::Unreachable { .. }
        | Error::Credentials(_)
        | Error::Rejected(_)
        | Error::NoEndpoint { .. }
        | Error::Settings(_) => false,
    }
}
