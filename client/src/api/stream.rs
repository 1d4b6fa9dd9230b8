//! Reads the server-sent events of a member.

use std::time::Duration;

use bytes::BytesMut;
use futures::StreamExt as _;
use openstack_client::BodyStream;
use serde_json::Value;
use tokio::time::timeout;

/// Three of a member's keep-alive comments.
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);
const MAX_EVENT_BYTES: usize = 8 << 20;

/// An event. A comment has no name.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Event {
    pub(crate) name: String,
    pub(crate) id: Option<String>,
    pub(crate) data: Value,
}

pub(crate) struct Events {
    body: BodyStream,
    buffer: BytesMut,
}

impl Events {
    pub(crate) fn new(body: BodyStream) -> Self {
        Self { body, buffer: BytesMut::new() }
    }

    /// Returns `None` if the stream has ended, broken off or stalled. An incomplete event is dropped.
    pub(crate) async fn next(&mut self) -> Option<Event> {
        let mut searched = 0;
        let end = loop {
            if let Some(position) = self.buffer[searched..].windows(2).position(|pair| pair == b"\n\n") {
                break searched + position + 2;
            }
            // The separator may be split between two chunks.
            searched = self.buffer.len().saturating_sub(1);
            if searched >= MAX_EVENT_BYTES {
                return None;
            }
            let Ok(Some(Ok(chunk))) = timeout(IDLE_TIMEOUT, self.body.next()).await else { return None };
            self.buffer.extend_from_slice(&chunk);
        };
        let bytes = self.buffer.split_to(end);
        let text = std::str::from_utf8(&bytes).ok()?;
        let mut event = Event::default();
        for (field, value) in text.lines().filter_map(|line| line.split_once(": ")) {
            match field {
                "event" => value.clone_into(&mut event.name),
                "id" => event.id = Some(value.to_owned()),
                "data" => event.data = serde_json::from_str(value).ok()?,
                _ => {}
            }
        }
        Some(event)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn events_may_be_split_anywhere_and_an_incomplete_one_is_dropped() {
        let text = ": alive\n\nid: 1:2\nevent: output\ndata: {\"output\":\"é: b\\n\\n\"}\n\nid: 1:3\nevent: \
                    output\n"
            .as_bytes();
        for size in 1..text.len() {
            let mut events =
                Events::new(futures::stream::iter(text.chunks(size).map(|chunk| Ok(chunk.into()))).boxed());
            assert_eq!(events.next().await, Some(Event::default()));
            let output = Event {
                name: "output".to_owned(),
                id: Some("1:2".to_owned()),
                data: serde_json::json!({"output": "é: b\n\n"}),
            };
            assert_eq!([events.next().await, events.next().await], [Some(output), None]);
        }
    }
}
