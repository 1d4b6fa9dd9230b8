//! The member's Prometheus metrics beside those of `api`, which has the requests and Raft.

mod disk;
mod operations;
mod process;

use std::sync::Arc;

use api::{
    App,
    exposition::{self, Name::New},
};
use raft::Handle;

use crate::server::conditions::Conditions;

/// Adds the metrics of the process, the disk, the conditions and the conductor to every scrape.
pub(crate) fn register(
    app: &App,
    handle: &Handle,
    conductor: Arc<conductor::Metrics>,
    conditions: Conditions,
) {
    let member = handle.member().0;
    let group = handle.cluster();
    let handle = handle.clone();
    let started_ms = handle.platform().wall.now_ms();
    app.add_metrics(move || operations::encode(member, conductor.counts()));
    app.add_metrics(move || conditions.encode_metrics());
    app.add_metrics(move || {
        let status = handle.disk();
        exposition::encode(move |out| {
            let build = [("version", env!("CARGO_PKG_VERSION")), ("revision", env!("JEROBOAM_BUILD_COMMIT"))];
            out.gauges(New("build_info"), "The program's version and commit; always 1.", [(build, 1)])?;
            let identity = [("member", member.to_string()), ("group", group.to_string())];
            out.gauges(
                New("member_info"),
                "The IDs of this member and its Raft group; always 1.",
                [(identity, 1)],
            )?;
            process::write(out, started_ms)?;
            disk::write(out, &status)
        })
    });
}
