//! Measures how much one project's large lists delay another's small reads at the same member.

use std::{path::Path, time::Duration};

use load::{Call, Report, Rest};

use crate::{
    Peer as _, Result,
    goal::Goal,
    jeroboam::{self, Cluster, NEIGHBOUR, Settings},
    measure, stall,
};

const LISTS: u32 = 64;
/// These fill a page of 8 MiB.
const TEMPLATES: u64 = 150;
/// These come first, so that a member cannot tell the size of a list from its beginning.
const SMALL_TEMPLATES: u64 = 10;
const LABEL_BYTES: usize = 60_000;
/// Large responses, large rows behind small responses, and large rows that a scan only passes.
const PATHS: [&str; 3] = ["/v1/clustertemplates", "/v1/baymodels", "/v1/baymodels?sort_key=image_id&limit=1"];

/// Prints the table and returns the goal.
pub(crate) fn run(given: Option<&Path>, seconds: u32) -> Result<Vec<Goal>> {
    let directory = tempfile::tempdir()?;
    let cluster = Cluster::start(given, directory.path(), Settings::default())?;
    cluster.wait_for_voters()?;
    let follower = vec![cluster.endpoint((cluster.leader()? + 1) % cluster.size())];
    let large = serde_json::json!({
        "name": load::NAME,
        "coe": "swarm",
        "image_id": "fedora",
        "keypair_id": "key",
        "labels": {"padding": "x".repeat(LABEL_BYTES)},
    });
    let create = Rest { body: Some(large.to_string()), ..jeroboam::create(NEIGHBOUR, load::NAME) };
    measure::send(follower.clone(), Call::Rest(jeroboam::create(NEIGHBOUR, load::NAME)), 1, SMALL_TEMPLATES)?;
    measure::send(follower.clone(), Call::Rest(create.clone()), 1, TEMPLATES)?;
    measure::send(follower.clone(), cluster.create(false), 1, 1)?;
    let read = measure::load(follower.clone(), cluster.read()?, 1, seconds);
    println!(
        "| {LISTS} clients list | Served / refused | Small read alone, mean / p99 ms | Beside them \
         |\n|---|---|---|---|"
    );
    let mut worst = 0.0_f64;
    for path in PATHS {
        let list = Call::Rest(Rest { paths: vec![path.to_owned()], body: None, ..create.clone() });
        let lists = measure::load(follower.clone(), list, LISTS, seconds + 2);
        let (alone, beside, listed) = stall::repeat(|| {
            let alone = times(&read.run()?)?;
            std::thread::scope(|scope| {
                let listing = scope.spawn(|| lists.run());
                crate::pause(Duration::from_secs(1));
                Ok((alone, times(&read.run()?)?, listing.join().map_err(|_| "the lists' thread panicked")??))
            })
        })?;
        if listed.successes() == 0 {
            return Err(format!("no list was served: {}", listed.first_error.unwrap_or_default()).into());
        }
        println!(
            "| `{path}` | {} / {} | {:.2} / {:.2} | {:.2} / {:.2} |",
            listed.successes(),
            listed.errors,
            alone.0,
            alone.1,
            beside.0,
            beside.1
        );
        worst = worst.max(beside.0 / alone.0);
    }
    println!();
    Ok(vec![Goal::at_most(format!("a small read beside {LISTS} large lists, mean"), worst, 5.0, "× alone")])
}

/// Returns one client's mean and 99th percentile in milliseconds. A median would hide stalls, during which
/// the client sends nothing.
fn times(report: &Report) -> Result<(f64, f64)> {
    match (report.percentile(99), &report.first_error) {
        (Some(p99), None) => {
            Ok((report.elapsed.as_secs_f64() * 1e3 / report.successes() as f64, p99.as_secs_f64() * 1e3))
        }
        (_, cause) => Err(format!("a small read failed: {cause:?}").into()),
    }
}
