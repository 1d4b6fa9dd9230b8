//! Relays the output of a container or a pod from its cluster's owner to a client, as server-sent events.
//!
//! The last event is `end` or `error`. A stream that ends without either was interrupted: the owner or this
//! member has stopped, or the token is no longer accepted. Like a watch, it takes one of the member's
//! permits, and sends comments to keep proxies from closing it.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use model::{
    View,
    container::Container,
    peer::{Ended, Output},
    workload::Workload,
};
use openstack_client::Secret;
use prost::Message as _;
use raft::ByteStream;
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use super::fault;
use crate::{
    app::Shared,
    auth::Target,
    error::Error,
    finalized,
    rest::{
        call::Call,
        guard::limiter::Permit,
        memory::Charge,
        reply::{Raw, Reply},
    },
    watch::{self, EventStream, sse_event},
};

/// One chunk of output, and the event that is made of it.
const BUFFER_BYTES: usize = 128 << 10;

/// Fails with 409 while an older member, which would ignore a part of the request, may be the owner.
pub(super) fn require_upgrade(view: &(impl View + ?Sized)) -> Result<(), Error> {
    finalized::require(view, model::version::SERVING)
}

/// The object whose output is relayed, as the policy sees it.
pub(super) struct Source {
    project_id: String,
    user_id: String,
    id: String,
    name: String,
}

impl From<&Container> for Source {
    fn from(container: &Container) -> Self {
        Self {
            project_id: container.project_id.clone(),
            user_id: container.user_id.clone(),
            id: container.id.to_string(),
            name: container.spec.name.clone(),
        }
    }
}

impl From<&Workload> for Source {
    fn from(pod: &Workload) -> Self {
        Self {
            project_id: pod.project_id.clone(),
            user_id: pod.user_id.clone(),
            id: pod.id.to_string(),
            name: pod.spec.name.clone(),
        }
    }
}

/// The right to relay one stream.
pub(super) struct Relay {
    app: Arc<Shared>,
    token: Secret,
    rule: &'static str,
    source: Source,
    next_check: Instant,
    _memory: Arc<Charge>,
    _permit: Permit,
}

impl Relay {
    /// Fails with 429 or 503 if the member has no room for it.
    pub(super) fn reserve(
        call: &Call<'_>,
        rule: &'static str,
        source: impl Into<Source>,
    ) -> Result<Self, Error> {
        call.memory.grow_to(BUFFER_BYTES)?;
        Ok(Self {
            app: Arc::clone(&call.app),
            token: call.token.clone(),
            rule,
            source: source.into(),
            next_check: Instant::now() + call.app.settings.keep_alive,
            _memory: Arc::clone(&call.memory),
            _permit: watch::permit(call)?,
        })
    }

    /// Sends `opening`, and then the events that `format` makes of the output.
    ///
    /// # Errors
    /// The engine's error, if the stream begins with one.
    pub(super) async fn respond(
        self,
        mut output: ByteStream<raft::Error>,
        opening: String,
        mut format: impl FnMut(Output) -> Option<String> + Send + 'static,
    ) -> Result<Reply<Raw<EventStream>>, Error> {
        let first = output
            .next()
            .await
            .ok_or_else(|| Error::bad_gateway("the cluster's owner has closed the stream"))?;
        let first = first.map_err(super::owner::words)?;
        let first = Output::decode(first).map_err(Error::internal)?;
        if let Some(ended) = &first.ended {
            return Err(fault::of_stream(ended));
        }
        let items = stream::unfold((self, output), |(mut relay, mut output)| async move {
            let item = relay.next(&mut output).await?;
            Some((item, (relay, output)))
        });
        let events = items.filter_map(move |item| {
            std::future::ready(match item {
                None => Some(": alive\n\n".to_owned()),
                Some(Output { ended: Some(Ended { reason: Some(reason), .. }), .. }) => {
                    Some(sse_event("error", None, &json!({"message": reason})))
                }
                Some(Output { ended: Some(ended), .. }) => {
                    Some(sse_event("end", None, &json!({"exit_code": ended.exit_code})))
                }
                Some(output) => format(output),
            })
        });
        let body = stream::iter([opening]).chain(events).map(|text| Ok::<_, !>(Bytes::from(text)));
        Ok(watch::event_stream(Body::from_stream(body)))
    }

    /// Returns the next message, `Some(None)` after a check of the token, or `None` to end the stream.
    async fn next(&mut self, output: &mut ByteStream<raft::Error>) -> Option<Option<Output>> {
        tokio::select! {
            biased;
            () = self.app.stopping.cancelled() => return None,
            () = sleep_until(self.next_check) => {}
            item = output.next() => return Output::decode(item?.ok()?).ok().map(Some),
        }
        self.app = self.app.reloaded().unwrap_or_else(|| Arc::clone(&self.app));
        self.next_check = Instant::now() + self.app.settings.keep_alive;
        let caller = self.app.identity.caller(self.token.expose()).await.ok()??;
        let Source { project_id, user_id, id, name } = &self.source;
        let target = Target { project_id, user_id, id, name, ..Target::default() };
        let is_allowed = self.app.policy.allows(&caller, self.rule, &target);
        is_allowed.then_some(None)
    }
}
