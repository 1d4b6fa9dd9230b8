//! Kills the leader, which also owns the bay, during a stream of creates.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use testkit::group::Settings;
use tokio::time::{sleep, timeout};

use super::{Demo, bay, leader, owner, until};
use crate::{
    console::{chapter, line, moment, span},
    docker,
    rest::Rest,
    stream::Stream,
};

/// The stream runs for this long before the kill, and after the recovery.
const BEFORE: Duration = Duration::from_secs(2);
const AFTER: Duration = Duration::from_secs(1);

/// Time limit for the takeover: lease (5 s) and margin (1 s), plus an election, a plan and a poll.
const MOVE: Duration = Duration::from_secs(20);

/// Returns how long it took from the kill to the first acknowledged write that was asked for after it.
pub(super) async fn kill_the_leader(demo: &mut Demo) -> Result<Duration> {
    chapter("4. The leader is killed in the middle of a stream of creates");
    let victim = line_up(demo).await?;
    let rest = demo.rest.clone();
    let bay = demo.bay()?;
    let container =
        docker::containers(&bay).await?.first().cloned().context("Docker lists no container of the bay")?;
    let before = docker::process_info(&container).await?;
    let mut survivors = demo.addresses();
    survivors.remove(victim - 1);
    let survivor = (1..=3).find(|number| *number != victim).unwrap_or(1);
    super::show_map(demo, survivor).await?;
    let stream = Stream::start(&rest, demo.addresses());
    sleep(BEFORE).await;
    line(&format!(
        "{} creates acknowledged so far, 200 per second through all members; kill -9 of member {victim} now",
        stream.made().len()
    ));
    let killed = Instant::now();
    demo.members.program(victim)?.kill().await?;
    moment(Duration::ZERO, &format!("member {victim} is dead"));
    let after = Failover { rest: &rest, survivors: &survivors, victim, killed };
    let path = format!("/v1/containers/{}", demo.container);
    let (leads, first, owned, answers) =
        tokio::join!(after.leader(), after.write(&stream), after.owner(&bay), after.execute(&path));
    leads?;
    owned?;
    answers?;
    let first = first?;
    sleep(AFTER).await;
    let made = stream.stop().await?;
    let repeated = made.iter().filter(|one| one.attempts > 1).count();
    line(&format!(
        "{} creates acknowledged in total, 0 failed; {repeated} were retried, because a third of the \
         requests go to the dead member first",
        made.len()
    ));
    let process_info = docker::process_info(&container).await?;
    ensure!(
        before == process_info,
        "the container was disturbed: before the kill {before}, now {process_info}"
    );
    line(&format!("the container kept running: {process_info}"));
    demo.made = made;
    line(&format!("ownership now, according to member {survivor}:"));
    super::show_map(demo, survivor).await?;
    bring_back(demo, victim).await?;
    Ok(first)
}

async fn bring_back(demo: &mut Demo, victim: usize) -> Result<()> {
    let rest = demo.rest.clone();
    let started = Instant::now();
    demo.members.spawn(victim, &Settings::new())?;
    demo.members.ready(victim).await?;
    line(&format!(
        "member {victim} restarted on its data directory and was ready after {}",
        span(started.elapsed())
    ));
    let back = Instant::now();
    let addresses = demo.addresses();
    let own = demo.members.member(victim)?.address.clone();
    let goal = super::furthest(&rest, &addresses).await;
    let caught_up = async || (super::applied(&rest, &own).await? >= goal).then_some(());
    until(Duration::from_secs(30), "the restarted member to catch up", caught_up).await?;
    line(&format!("it caught up to log index {goal} after {}", span(back.elapsed())));
    super::show_status(demo).await
}

/// Transfers leadership to the bay's owner, so that one kill hits both roles.
async fn line_up(demo: &mut Demo) -> Result<usize> {
    let rest = demo.rest.clone();
    let bay = demo.bay()?;
    let any = demo.any()?;
    let (victim, _) = owner(&rest, &any, &bay).await.context("the bay has no owner")?;
    let addresses = demo.addresses();
    let leading =
        until(Duration::from_secs(10), "a leader", async || leader(&rest, &addresses).await).await?;
    if leading != victim {
        demo.members.command(leading, &["member", "transfer-leader", &victim.to_string()]).await?;
        until(Duration::from_secs(10), "the leadership transfer", async || {
            (leader(&rest, &addresses).await == Some(victim)).then_some(())
        })
        .await?;
        line(&format!(
            "member {leading} transfers leadership to member {victim}, the bay's owner, so that one kill \
             hits both roles"
        ));
    } else {
        line(&format!("member {victim} is the leader and the bay's owner, so one kill hits both roles"));
    }
    Ok(victim)
}

/// Watches the recovery after the kill and prints each milestone.
struct Failover<'a> {
    rest: &'a Rest,
    survivors: &'a [String],
    victim: usize,
    killed: Instant,
}

impl Failover<'_> {
    async fn leader(&self) -> Result<()> {
        let look = async || leader(self.rest, self.survivors).await.filter(|leader| *leader != self.victim);
        let leader = until(MOVE, "a new leader", look).await?;
        moment(self.killed.elapsed(), &format!("member {leader} is the leader"));
        Ok(())
    }

    async fn write(&self, stream: &Stream) -> Result<Duration> {
        let look = async || {
            let made = stream.made();
            made.iter().filter(|one| one.asked >= self.killed).map(|one| one.acknowledged).min()
        };
        let first =
            until(MOVE, "a create after the kill", look).await?.saturating_duration_since(self.killed);
        moment(first, "the first create sent after the kill is acknowledged");
        Ok(first)
    }

    async fn owner(&self, bay: &str) -> Result<()> {
        let look = async || {
            for address in self.survivors {
                if let Some(found) =
                    owner(self.rest, address, bay).await.filter(|(member, _)| *member != self.victim)
                {
                    return Some(found);
                }
            }
            None
        };
        let (member, epoch) = until(MOVE, "a new owner of the bay", look).await?;
        let text = format!(
            "member {member} now owns the bay in epoch {epoch} (after the 5 s lease and a 1 s margin)"
        );
        moment(self.killed.elapsed(), &text);
        Ok(())
    }

    async fn execute(&self, path: &str) -> Result<()> {
        let answered = async {
            loop {
                for address in self.survivors {
                    if bay::execute(self.rest, address, path, "echo+alive")
                        .await
                        .is_ok_and(|output| output.contains("alive"))
                    {
                        return;
                    }
                }
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(MOVE, answered)
            .await
            .context("execute in the container failed through all surviving members")?;
        moment(self.killed.elapsed(), "execute in the container succeeds through its new owner");
        Ok(())
    }
}
