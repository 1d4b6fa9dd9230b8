//! The leader can reach its followers, but they cannot connect to it. `/readyz` must agree with what clients
//! get.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::requests::{create_once, succeeded};
use crate::{
    Error,
    chaos::faults::run::FaultRun,
    history::Recorder,
    nemesis::spec::FaultSpec,
    report::Table,
    rest::{Endpoint, Request, admin},
};

const OBSERVATION: Duration = Duration::from_secs(10);
/// A member may be ready without serving for this long: the time to notice the fault, and one attempt.
const DISAGREEMENT: Duration = Duration::from_secs(4);
const ATTEMPT: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(100);

pub(super) async fn close_at_leader(run: &mut FaultRun) -> Result<(), Error> {
    let leader = run.leader().await?;
    let members = run.harness.api_client.roster().all();
    run.create_through(&run.harness.cluster.names(), "before", 10).await?;
    let fault = run.begin_on(FaultSpec::PeerPort, &leader).await?;
    let observations = join_all(members.iter().map(|member| observe(&run.creates, member))).await;
    run.end(fault).await?;
    let mut table = Table::new(
        "with the leader's peer port closed",
        &["member", "ready without serving, ms", "serves in the end"],
    );
    for (member, (disagreement, serves)) in members.iter().zip(observations) {
        let name = &member.name;
        table.row(&[name.to_string(), disagreement.as_millis().to_string(), serves.to_string()]);
        if disagreement > DISAGREEMENT {
            run.summary.finding(format!(
                "{name} passes /readyz but serves nothing for {:.1} s",
                disagreement.as_secs_f64()
            ));
        } else if !serves && **name != *leader {
            run.summary.finding(format!(
                "liveness: {name} does not serve {} s after the leader's port was closed",
                OBSERVATION.as_secs()
            ));
        }
    }
    run.summary.table(table);
    Ok(())
}

/// Returns the longest time for which a member was ready but failed a read or a write, and whether it served
/// the last two.
async fn observe(recorder: &Recorder, member: &Endpoint) -> (Duration, bool) {
    let started = Instant::now();
    let list = Request::get("/v1/baymodels?limit=1");
    let mut agreed = started;
    let mut longest = Duration::ZERO;
    let mut serves = false;
    for number in (0..).take_while(|_| started.elapsed() < OBSERVATION) {
        let name = format!("{}-{number}", member.name);
        let (read, (write, _)) =
            tokio::join!(member.send(&list, ATTEMPT), create_once(recorder, member, &name, ATTEMPT));
        serves = succeeded(&read) && succeeded(&write);
        if serves || !admin::is_ready(member).await {
            agreed = Instant::now();
        }
        longest = longest.max(agreed.elapsed());
        sleep(POLL).await;
    }
    (longest, serves)
}
