//! Prints a cluster's warnings, such as that a label has no effect. These are events; `Api` prints those in
//! headers.

use serde_json::Value;

use super::{confirm::LOOKUP_TIMEOUT, render::inline};
use crate::api::{Api, Request};

/// Prints those that an accepted request has caused after a log index.
pub(super) fn of_request(api: &Api, cluster: &str, after: u64, request: &Request) {
    for event in
        read(api, cluster, after).iter().filter(|event| event["global_request_id"] == request.global_id())
    {
        note!("jeroboam: warning: {}", text(event));
    }
}

/// Prints each with its time, because a later change may have removed its cause.
pub(super) fn of_cluster(api: &Api, cluster: &str) {
    for event in read(api, cluster, 0) {
        note!("jeroboam: warning of {}: {}", inline(&event["time"]), text(&event));
    }
}

fn text(event: &Value) -> String {
    inline(&event[if event["reason"].is_null() { "detail" } else { "reason" }])
}

/// Returns those that arrive in time. The command has succeeded, so a failure here is not reported.
fn read(api: &Api, cluster: &str, after: u64) -> Vec<Value> {
    let mut found = Vec::new();
    let mut after = after.to_string();
    let pages = async {
        loop {
            let request = Request::get(&["clusters", cluster, "events"]).ok()?.query("after", Some(&after));
            let page = api.send_async(&request).await.ok()?.body;
            let events = page["events"].as_array()?;
            found.extend(events.iter().filter(|event| event["type"] == "cluster.warning").cloned());
            if page["next"].is_null() {
                return Some(());
            }
            events.last()?["id"].as_str()?.clone_into(&mut after);
        }
    };
    let _incomplete = api.block_on(async { tokio::time::timeout(LOOKUP_TIMEOUT, pages).await });
    found
}
