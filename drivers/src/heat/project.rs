//! The stacks of one project: found, made, led to what is wanted, and removed.

use std::sync::Arc;

use http::Method;
use openstack::Answer;
use serde_json::{Map, Value};

use super::{
    cloud::{Cloud, refused},
    machines::{broken, nodes},
    parameters,
    part::Part,
    settings::Settings,
    stack::{self, Stack},
};
use crate::{
    error::Error,
    mark::Mark,
    provision::Progress,
    seen::{NodeSeen, Phase, Provisioned, Tagged},
    spec::ClusterSpec,
};

/// Stacks of one page of the list of all.
const PAGE: usize = 100;
/// Pages of that list; a project with more has too many for one look.
const PAGES: usize = 50;

/// A project of the cloud, as the driver's user sees it.
#[derive(Debug)]
pub(super) struct Project {
    pub(super) cloud: Cloud,
    pub(super) settings: Arc<Settings>,
}

/// What a call finds.
pub(super) enum Found {
    /// The stack as it is to be.
    Ready(Stack),
    /// Something is being done about it.
    Working,
}

impl Project {
    pub(super) fn working<T>(&self) -> Progress<T> {
        Progress::Working { look_again: self.settings.poll }
    }

    pub(super) fn busy(&self, reason: impl Into<String>) -> Error {
        Error::Busy { reason: reason.into(), retry_after: self.settings.poll }
    }

    /// A stack by its whole path; one that was deleted is not there.
    async fn show(&self, name: &str, id: &str) -> Result<Option<Stack>, Error> {
        let answer = self.cloud.ask(Method::GET, &format!("/stacks/{name}/{id}"), None).await?;
        match answer.status.as_u16() {
            200 => {
                let stack: Stack = part(&answer, "/stack")?;
                Ok(Some(stack).filter(|stack| stack.phase().is_some()))
            }
            404 => Ok(None),
            _ => Err(refused(&answer)),
        }
    }

    /// Stacks that a list shows.
    async fn list(&self, query: &str) -> Result<Vec<Stack>, Error> {
        let answer = self.cloud.ask(Method::GET, &format!("/stacks?{query}"), None).await?;
        if answer.status.as_u16() == 200 { part(&answer, "/stacks") } else { Err(refused(&answer)) }
    }

    /// The stack of a cluster: where it was last seen, or else by its tag.
    pub(super) async fn find(&self, spec: &ClusterSpec) -> Result<Option<Stack>, Error> {
        let name = name(spec);
        if let Some(id) = spec.backend_id.as_deref().filter(|id| is_id(id))
            && let Some(stack) = self.show(&name, id).await?
        {
            return Ok(Some(stack));
        }
        let found = self.list(&format!("tags={}", encoded(&stack::tag(spec.id)))).await?;
        match found.into_iter().find(|stack| stack.name == name) {
            Some(stack) => self.show(&stack.name, &stack.id).await,
            None => Ok(None),
        }
    }

    /// All stacks of the project that carry the tag of any cluster. A server may give shorter pages than it is asked for, so only an empty one is
    /// the end.
    pub(super) async fn all(&self) -> Result<Vec<Tagged>, Error> {
        let mut all = Vec::new();
        let mut query = format!("limit={PAGE}");
        for _ in 0..PAGES {
            let stacks = self.list(&query).await?;
            let Some(last) = stacks.last() else { return Ok(all) };
            query = format!("limit={PAGE}&marker={}", last.id);
            all.extend(stacks.into_iter().filter(|stack| stack.phase().is_some()).filter_map(Stack::owned));
        }
        Err(Error::Refused(format!("the project has more than {PAGES} pages of stacks: too many to look through for those of clusters")))
    }

    pub(super) async fn there(&self, spec: &ClusterSpec) -> Result<Stack, Error> {
        self.find(spec).await?.ok_or_else(|| Error::Gone(format!("the cloud has no stack of the cluster {}", spec.id)))
    }

    pub(super) async fn make(&self, mark: &Mark, spec: &ClusterSpec) -> Result<Progress<Provisioned>, Error> {
        let Some(stack) = self.find(spec).await? else { return self.begin(mark, spec).await };
        if let (Some(Phase::Failed(reason)), true) = (stack.phase(), stack.is_of(mark)) {
            return Ok(Progress::Done(Provisioned { phase: Phase::Failed(reason), ..provisioned(&stack) }));
        }
        // What has failed for somebody else is led on from where it stands.
        Ok(match self.led(mark, stack, |_| Ok(Map::new())).await? {
            Found::Ready(stack) => Progress::Done(provisioned(&stack)),
            Found::Working => self.working(),
        })
    }

    /// Asks for a new stack. Its name is taken by another caller's, by one that is on its way out, or by somebody else's.
    async fn begin(&self, mark: &Mark, spec: &ClusterSpec) -> Result<Progress<Provisioned>, Error> {
        let name = name(spec);
        let public_key = self.cloud.public_key(spec).await?;
        let body = parameters::creation(&name, &stack::tags(mark), spec, public_key, &self.settings).await?;
        let answer = self.cloud.ask(Method::POST, "/stacks", Some(&body)).await?;
        match answer.status.as_u16() {
            200..=202 => Ok(self.working()),
            409 if self.find(spec).await?.is_some() => Ok(self.working()),
            409 => match self.list(&format!("name={name}")).await?.first() {
                Some(foreign) if foreign.phase() != Some(Phase::Deleting) => {
                    Err(Error::Refused(format!("the cloud has a stack {name} that is not marked as this cluster's; it is left alone")))
                }
                _ => Err(self.busy(answer.message())),
            },
            _ => Err(refused(&answer)),
        }
    }

    /// Leads a stack to what `wanted` says is to change of it, as a request to Heat says that.
    pub(super) async fn led(
        &self,
        mark: &Mark,
        stack: Stack,
        wanted: impl FnOnce(&Stack) -> Result<Map<String, Value>, Error>,
    ) -> Result<Found, Error> {
        let failed = match stack.phase() {
            Some(Phase::Working) => return Ok(Found::Working),
            Some(Phase::Failed(reason)) if stack.is_of(mark) => return Err(Error::Refused(reason)),
            Some(Phase::Failed(_)) => true,
            Some(Phase::Ready) => false,
            Some(Phase::Deleting) | None => return Err(Error::Gone(format!("the stack {} is being deleted", stack.name))),
        };
        let mut change = wanted(&stack)?;
        if change.is_empty() && !failed {
            return Ok(Found::Ready(stack));
        }
        change.extend([("tags".to_owned(), stack::tags(mark).into()), ("disable_rollback".to_owned(), true.into())]);
        let answer = self.cloud.ask(Method::PATCH, &format!("/stacks/{}/{}", stack.name, stack.id), Some(&change.into())).await?;
        match answer.status.as_u16() {
            200..=202 => Ok(Found::Working),
            409 => Err(self.busy(answer.message())),
            _ => Err(refused(&answer)),
        }
    }

    /// The same for a call that gives nothing back, wants other parameters, and has as many groups as there are.
    pub(super) async fn lead(
        &self,
        mark: &Mark,
        spec: &ClusterSpec,
        wanted: impl FnOnce(&Stack) -> Result<Map<String, Value>, Error>,
    ) -> Result<Progress<()>, Error> {
        let change = |stack: &Stack| parameters::change(&spec.coe, stack, &Part::all(stack), wanted(stack)?);
        Ok(match self.led(mark, self.there(spec).await?, change).await? {
            Found::Ready(_) => Progress::Done(()),
            Found::Working => self.working(),
        })
    }

    pub(super) async fn clear(&self, spec: &ClusterSpec) -> Result<Progress<()>, Error> {
        let Some(stack) = self.find(spec).await? else {
            // What a machine has cannot go before it.
            return Ok(if self.swept(spec).await? { Progress::Done(()) } else { self.working() });
        };
        if stack.phase() == Some(Phase::Deleting) || (spec.coe == "kubernetes" && !self.cloud.unburden(spec.id).await?) {
            return Ok(self.working());
        }
        let answer = self.cloud.ask(Method::DELETE, &format!("/stacks/{}/{}", stack.name, stack.id), None).await?;
        match answer.status.as_u16() {
            // It was not the first time, and why it did not work before is what people want to read.
            200..=204 if stack.status == "DELETE_FAILED" => Err(Error::Broken(stack.reason())),
            200..=204 | 404 => Ok(self.working()),
            409 => Err(self.busy(answer.message())),
            _ => Err(refused(&answer)),
        }
    }

    pub(super) async fn machines(&self, spec: &ClusterSpec) -> Result<Vec<NodeSeen>, Error> {
        let stack = self.there(spec).await?;
        // An update that failed leaves machines, and those of them that are broken are to be replaced all the same.
        if stack.phase() != Some(Phase::Ready) && stack.status != "UPDATE_FAILED" {
            return Err(self.busy(stack.reason()));
        }
        let path = format!("/stacks/{}/{}/resources?nested_depth=2", stack.name, stack.id);
        let answer = self.cloud.ask(Method::GET, &path, None).await?;
        if answer.status.as_u16() != 200 {
            return Err(refused(&answer));
        }
        let resources: Vec<Value> = part(&answer, "/resources")?;
        let broken = broken(&resources);
        let mut nodes: Vec<NodeSeen> = Part::all(&stack).into_iter().flat_map(|part| nodes(spec, &stack, part, &broken)).collect();
        nodes.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(nodes)
    }
}

/// The stack's name; Heat wants a letter first and no more than 255 of a few characters.
fn name(spec: &ClusterSpec) -> String {
    format!("jeroboam-{}", spec.id)
}

/// Whether it may stand in a path.
fn is_id(id: &str) -> bool {
    !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

/// A tag as it stands in a query.
fn encoded(tag: &str) -> String {
    tag.replace('=', "%3D")
}

/// Reads a part of an answer.
fn part<T: serde::de::DeserializeOwned>(answer: &Answer, pointer: &str) -> Result<T, Error> {
    let body: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    let value = body.pointer(pointer).cloned().unwrap_or_default();
    serde_json::from_value(value).map_err(|error| Error::Broken(format!("Heat's answer cannot be read at {pointer}: {error}")))
}

/// What there is of a cluster, by its stack.
pub(super) fn provisioned(stack: &Stack) -> Provisioned {
    let addresses = |masters: bool| {
        let parts = Part::all(stack).into_iter().filter(|part| (*part == Part::Masters) == masters);
        parts.flat_map(|part| stack.by_number(&part.its("addresses")).into_values()).collect::<Vec<_>>()
    };
    Provisioned {
        backend_id: stack.id.clone(),
        phase: stack.phase().unwrap_or(Phase::Deleting),
        api_address: stack.output("api_address").and_then(Value::as_str).map(str::to_owned),
        network: None,
        master_addresses: addresses(true),
        node_addresses: addresses(false),
        epoch: stack.epoch(),
    }
}
