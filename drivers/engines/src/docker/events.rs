//! Turns Docker's `GET /events` into hints.
//!
//! One stream serves all clusters on the engine. It is filtered to actions that can change a container's
//! status; each health check, for example, would add three useless events.

use std::sync::Arc;

use bollard::{models::EventMessage, query_parameters::EventsOptionsBuilder};
use drivers_core::{About, Error, Hint, mark};
use futures::{
    StreamExt, TryStreamExt, future,
    stream::{self, BoxStream},
};

use crate::docker::{
    client::{CallError, Client},
    meter::StreamLimit,
    name,
};

/// The actions that can change an observed container.
const ACTIONS: [&str; 8] =
    ["create", "start", "die", "pause", "unpause", "rename", "destroy", "health_status"];

/// Returns a stream of hints, which connects when it is first polled.
pub(crate) fn hints(client: &Arc<Client>) -> BoxStream<'static, Result<Hint, Error>> {
    let client = Arc::clone(client);
    let opened = stream::once(async move {
        let docker = client.docker()?;
        let options = EventsOptionsBuilder::new().filters(&name::of_events(&ACTIONS)).build();
        // bollard may buffer more than the event that it returns. The reader opens a stream again when it has
        // reached its limit.
        Ok::<_, Error>(
            StreamLimit::default()
                .in_total(docker.events(Some(options)))
                .map_err(|failure| Error::from(CallError::from(failure))),
        )
    });
    opened.try_flatten().try_filter_map(|event| future::ready(Ok(hint(&event)))).boxed()
}

/// Returns `None` for an event about a container that is not ours.
fn hint(event: &EventMessage) -> Option<Hint> {
    let labels = event.actor.as_ref()?.attributes.as_ref()?;
    let cluster = labels.get(mark::CLUSTER)?.parse().ok()?;
    Some(Hint { cluster, about: About::Container(labels.get(mark::CONTAINER)?.parse().ok()?) })
}
