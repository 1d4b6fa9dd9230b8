//! Events that may cost acknowledged writes. Each tells the run exactly which writes those are; any other
//! loss is a violation.

use std::time::Duration;

use tokio::time::sleep;

use super::{log_time::KeyProbe, quorum_loss::MajorityFault, run::FaultRun};
use crate::{
    Error,
    check::health::{PermittedLoss, Reason},
    cluster::Joins,
    nemesis::{
        procedure::{Disaster, MajorityLoss, Survivors},
        spec::FaultSpec,
    },
};

/// The creates between a copy or a backup and the disaster.
const CREATES_AT_RISK: u64 = 15;
/// The time for which victims that must not elect a leader get the chance to.
const ISOLATION: Duration = Duration::from_millis(2500);
const CATCH_UP: Duration = Duration::from_secs(15);

/// Carries out a disaster on a healthy group without clients, and records it as a fault.
pub(super) async fn strike(run: &mut FaultRun, disaster: &Disaster) -> Result<(), Error> {
    let began = run.now();
    let (victims, evidence) = match disaster {
        Disaster::MajorityLoss(loss) => lose_majority(run, loss).await?,
        Disaster::Restore(skews) => {
            let victims = run.harness.cluster.names();
            let key = KeyProbe::create(run).await?;
            let last = restore(run, skews).await?;
            run.transfer_leadership(&last).await?;
            key.check(run, "a restore").await?;
            (victims, Some(format!("restored on hosts whose clocks are off by {skews:?} s")))
        }
    };
    run.injector.record_procedure(disaster.kind(), &victims, began, evidence);
    Ok(())
}

/// Returns the victims and the evidence. The members are started, but the operator has not acted yet.
async fn lose_majority(
    run: &mut FaultRun,
    loss: &MajorityLoss,
) -> Result<(Vec<String>, Option<String>), Error> {
    let leader = run.leader().await?;
    let mut victims = run.harness.cluster.names();
    let members = victims.len();
    run.harness.rng.shuffle(&mut victims);
    victims.sort_by_key(|name| (*name == leader) != loss.hits_leader);
    let survivors = victims.split_off(loss.faults.len());

    let mut partition = None;
    let cut = run.now();
    if loss.survivors == Survivors::Lagging {
        partition = Some(run.begin(FaultSpec::Partition, &survivors).await?);
        run.create_through(&victims, "before-copy", 1).await?;
    }
    for victim in &victims {
        run.injector.back_up(run.harness.cluster.member(victim)?).await?;
    }
    let copied = run.now();
    run.create_through(&victims, "at-risk", CREATES_AT_RISK).await?;
    if loss.survivors != Survivors::Lagging {
        // From here on the survivors hold every acknowledged write, so none of these may be lost.
        run.harness.cluster.settled(CATCH_UP).await?;
    }
    if loss.survivors == Survivors::CutOff {
        partition = Some(run.begin(FaultSpec::Partition, &survivors).await?);
    }

    let mut faults = vec![run.begin(FaultSpec::Kill, &victims).await?];
    let killed = run.now();
    for (victim, fault) in victims.iter().zip(&loss.faults) {
        faults.push(run.begin_on(*fault, victim).await?);
    }
    let installed =
        faults.iter().all(|fault| run.injector.fault(*fault).is_some_and(|fault| fault.evidence.is_some()));
    let unreplicated = if loss.survivors == Survivors::Lagging { cut..killed } else { killed..killed };
    run.majority_fault = Some(MajorityFault {
        victims: victims.clone(),
        unreplicated,
        diverges_from: loss.can_diverge().then_some(killed),
    });
    if loss.is_undetectable(members) {
        // Victims that were only rolled back still have what was written before their copies.
        let only_rollbacks =
            loss.faults.iter().all(|fault| matches!(fault, FaultSpec::Revert | FaultSpec::Rollback));
        let since = if only_rollbacks { copied } else { cut };
        run.permitted_losses.push(PermittedLoss {
            reason: Reason::Undetectable,
            acknowledged: since..killed,
            kept_index: 0,
            from: killed,
        });
    }
    if let Some(partition) = partition.take_if(|_| loss.survivors == Survivors::Lagging) {
        discard_undelivered(run, &victims, &survivors).await?;
        run.end(partition).await?;
    }
    for fault in faults {
        run.end(fault).await?;
    }
    if let Some(partition) = partition {
        if loss.can_diverge() {
            run.create_through(&victims, "diverged", 3).await?;
        } else {
            // The victims have no intact quorum, so a create that they acknowledge now would be lost.
            let _load = run.start_creates("isolated", 5);
            sleep(ISOLATION).await;
        }
        run.end(partition).await?;
    }
    Ok((victims, installed.then(|| format!("survivors {}: {:?}", survivors.join(" "), loss.survivors))))
}

/// Keeps lagging survivors lagging. Entries that reached them after the victims' restart would put them in
/// the situation of survivors that were cut off, with other permitted losses.
async fn discard_undelivered(
    run: &mut FaultRun,
    victims: &[String],
    survivors: &[String],
) -> Result<(), Error> {
    let testbed = &run.injector.testbed;
    let cluster = &mut run.harness.cluster;
    let mut bytes = 0;
    for survivor in survivors {
        let address = testbed.host_of(cluster.member(survivor)?)?.address;
        for victim in victims {
            bytes += testbed.host_of(cluster.member(victim)?)?.destroy_connections(address).await?;
        }
    }
    run.summary
        .note(format!("discarded {bytes} bytes that the killed victims had not delivered to the survivors"));
    Ok(())
}

/// Saves a backup, loses the group, and rebuilds it on new hosts whose clocks are off by `skews`. Returns the
/// last member.
pub(super) async fn restore(run: &mut FaultRun, skews: &[i64]) -> Result<String, Error> {
    let [first, joiners @ ..] = skews else { return Err(Error::Setup("a restore needs a host".to_owned())) };
    let file = run.harness.directory.join("group.backup");
    let saved = run.now();
    let leader = run.leader().await?;
    let members = run.harness.cluster.names();
    run.harness.cluster.tell(&leader, &["backup", "save", &file.display().to_string()]).await?;
    run.create_through(&members, "after-backup", CREATES_AT_RISK).await?;
    run.harness.cluster.kill_all().await?;
    let stopped = run.now();
    run.permitted_losses.push(PermittedLoss {
        reason: Reason::Accepted,
        acknowledged: saved..stopped,
        kept_index: 0,
        from: stopped,
    });

    let host = run.injector.testbed.add_host(*first).await?;
    let mut last = run.harness.cluster.restore(&file, host).await?;
    run.record_skew(&last, *first).await?;
    for skew in joiners {
        last = run.add_member(Joins::AsVoter, *skew).await?;
    }
    Ok(last)
}
