//! Prints a cluster's warnings, such as that a label has no effect. These are events; `Api` prints those in
//! headers.

use serde::Deserialize;

use super::confirm::LOOKUP_TIMEOUT;
use crate::api::{Api, Request, objects::ClusterEvent, printable};

#[derive(Deserialize)]
struct Page {
    events: Vec<ClusterEvent>,
    next: Option<String>,
}

/// Prints those that an accepted request has caused after a log index.
pub(super) fn of_request(api: &Api, cluster: &str, after: u64, request: &Request) {
    for event in read(api, cluster, after) {
        if event.is_caused_by(request) {
            note!("jeroboam: warning: {}", text(&event));
        }
    }
}

/// Prints each with its time, because a later change may have removed its cause.
pub(super) fn of_cluster(api: &Api, cluster: &str) {
    for event in read(api, cluster, 0) {
        note!("jeroboam: warning of {}: {}", printable(&event.time), text(&event));
    }
}

fn text(event: &ClusterEvent) -> String {
    printable(event.reason.as_ref().unwrap_or(&event.detail))
}

/// Returns those that arrive in time. The command has succeeded, so a failure here is not reported.
fn read(api: &Api, cluster: &str, after: u64) -> Vec<ClusterEvent> {
    let mut found = Vec::new();
    let mut after = after.to_string();
    let pages = async {
        loop {
            let request = Request::get(&["clusters", cluster, "events"]).ok()?.query("after", Some(&after));
            let page: Page = api.fetch_async(&request).await.ok()?;
            after.clone_from(&page.events.last()?.id);
            found.extend(page.events.into_iter().filter(|event| event.kind == "cluster.warning"));
            if page.next.is_none() {
                return Some(());
            }
        }
    };
    let _incomplete = api.block_on(async { tokio::time::timeout(LOOKUP_TIMEOUT, pages).await });
    found
}
