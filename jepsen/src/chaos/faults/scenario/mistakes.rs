//! Scenarios in which a host has credentials that are not, or no longer, its own.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::{
    Error,
    chaos::faults::{maintenance::REFUSED_WITHIN, run::FaultRun},
    nemesis::{
        damage::{Damage, FileKind, Method},
        spec::FaultSpec,
    },
};

/// Several polls of the certificate's files.
const RELOAD: Duration = Duration::from_secs(1);

/// The follower must reject the certificate by name, and keep its own: the next leader needs its vote.
pub(super) async fn wrong_certificate(run: &mut FaultRun) -> Result<(), Error> {
    let [leader, follower, third] = run.roles().await?;
    run.create_through(&[&follower], "before", 10).await?;
    let old = run.harness.cluster.member(&follower)?.program.read_log().lines().count();
    run.begin_on(FaultSpec::WrongCertificate, &follower).await?;
    let refusal =
        run.harness.cluster.tell(&follower, &["config", "reload"]).await.err().map(|error| error.to_string());
    sleep(RELOAD).await;
    let logged = run.harness.cluster.member(&follower)?.program.read_log();
    let mut complaints =
        logged.lines().skip(old).filter(|line| line.contains("failed to reload")).chain(refusal.as_deref());
    match complaints.find(|line| line.contains("member.pem") || line.contains("certificate")) {
        Some(line) => run.summary.note(format!("{follower} rejected the certificate: {line}")),
        None => run.summary.finding(format!(
            "{follower} reloaded another member's certificate without an error that names it"
        )),
    }
    // The restart breaks the follower's connections, and the new ones show which certificate it uses.
    let kill = run.begin_on(FaultSpec::Kill, &leader).await?;
    run.end(kill).await?;
    run.harness.cluster.serving(&leader, REFUSED_WITHIN).await?;
    run.begin_on(FaultSpec::Kill, &third).await?;
    run.create_through(&[&follower], "after", 10).await
}

/// Member 2's token names only member 1. It must learn from the other members that the token is used, and
/// exit.
pub(super) async fn token_of_lost_member(run: &mut FaultRun) -> Result<(), Error> {
    run.create_through(&["n2"], "before", 10).await?;
    run.begin_on(
        FaultSpec::Damage(Damage { file: FileKind::Identity, method: Method::FlipBit, position: 80 }),
        "n1",
    )
    .await?;
    let wipe = run.begin_on(FaultSpec::Wipe, "n2").await?;
    run.end(wipe).await?;
    let started = Instant::now();
    if !run.harness.cluster.exits("n2", REFUSED_WITHIN).await? {
        run.summary
            .finding(format!("the wiped n2 still tries its used token after {} s", REFUSED_WITHIN.as_secs()));
        return Ok(());
    }
    run.summary.note(format!("the wiped n2 exited after {:.1} s", started.elapsed().as_secs_f64()));
    Ok(())
}
