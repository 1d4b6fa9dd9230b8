//! Installs and heals faults on a testbed, and records the effect of each.
//!
//! A fault counts as installed only on evidence: packets dropped, fsyncs delayed, a process killed, a file
//! changed.

use std::{collections::BTreeMap, fs, path::Path, sync::Arc, time::Duration};

use tokio::time::sleep;

use super::{
    flood::Flood,
    spec::{FaultKind, FaultSpec},
};
use crate::{
    Error,
    cluster::{Cluster, Member},
    history::{Recorder, Verb},
    process::run_tool,
    testbed::{ShimField, Testbed},
};

/// A disk counts as filled if its free space is within this many bytes of the goal; the member may be
/// deleting files meanwhile.
const FILL_TOLERANCE: u64 = 4 << 20;
/// The time for the threads of a suspended member to finish their system calls.
const SUSPEND: Duration = Duration::from_millis(30);

/// Identifies a fault of one injector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultId(u16);

/// A fault that was begun.
#[derive(Clone, Debug)]
pub struct FaultRecord {
    /// The fault.
    pub spec: FaultSpec,
    /// The names of its victims.
    pub victims: Vec<String>,
    /// Its start on the history's clock.
    pub began: u64,
    /// Its end, once it is healed.
    pub ended: Option<u64>,
    /// The evidence that it was installed. For network, fsync and clock faults it is collected at the end.
    pub evidence: Option<String>,
    /// Whether its firewall rules are in force.
    rules_enabled: bool,
}

impl FaultRecord {
    /// A fault that has just begun.
    pub fn new(spec: FaultSpec, victims: &[String], began: u64) -> Self {
        Self {
            spec,
            victims: victims.to_vec(),
            began,
            ended: None,
            evidence: None,
            rules_enabled: spec.impairment().is_some(),
        }
    }

    /// The fault and its victims.
    pub fn label(&self) -> String {
        format!("{} on {}", self.spec, self.victims.join(" "))
    }

    fn hits(&self, member: &str) -> bool {
        self.victims.iter().any(|victim| victim == member)
    }
}

/// A member's exit that the harness did not cause.
#[derive(Clone, Debug)]
pub struct MemberExit {
    /// The member's name.
    pub member: String,
    /// The time at which the harness noticed it.
    pub noticed: u64,
    /// The exit status; `None` if a signal ended the member.
    pub code: Option<i32>,
    /// The last line of the member's log.
    pub message: String,
    /// Whether the member had lost data or run out of disk space before.
    pub after_storage_fault: bool,
    /// Whether it had been given another member's certificate before.
    pub after_wrong_certificate: bool,
}

/// The faults of one run.
#[derive(Debug)]
pub struct Injector {
    /// The hosts and their network.
    pub testbed: Testbed,
    recorder: Arc<Recorder>,
    faults: Vec<FaultRecord>,
    exits: Vec<MemberExit>,
    floods: BTreeMap<u16, Flood>,
}

impl Injector {
    /// An injector that has done nothing yet.
    pub fn new(testbed: Testbed, recorder: Arc<Recorder>) -> Self {
        Self { testbed, recorder, faults: Vec::new(), exits: Vec::new(), floods: BTreeMap::new() }
    }

    /// All faults so far.
    pub fn faults(&self) -> &[FaultRecord] {
        &self.faults
    }

    /// The record of one fault.
    pub fn fault(&self, FaultId(id): FaultId) -> Option<&FaultRecord> {
        self.faults.get(usize::from(id))
    }

    /// The requests of a memory flood that is in force.
    pub fn flood(&self, FaultId(id): FaultId) -> Option<&Flood> {
        self.floods.get(&id)
    }

    /// Records a procedure that ends now.
    pub fn record_procedure(
        &mut self,
        kind: FaultKind,
        victims: &[String],
        began: u64,
        evidence: Option<String>,
    ) {
        let ended = Some(self.recorder.clock().now());
        self.faults.push(FaultRecord {
            ended,
            evidence,
            ..FaultRecord::new(FaultSpec::Procedure(kind), victims, began)
        });
    }

    /// All exits that [`Self::collect_exits`] has noticed.
    pub fn exits(&self) -> &[MemberExit] {
        &self.exits
    }

    /// Whether a member was damaged, rolled back or wiped.
    pub fn has_lost_data(&self, member: &str) -> bool {
        self.faults
            .iter()
            .any(|fault| fault.spec.kind().loses_data() && fault.evidence.is_some() && fault.hits(member))
    }

    /// Whether a member can be the victim of a fault now.
    pub fn is_eligible(&self, member: &mut Member, kind: FaultKind) -> bool {
        let name = &*member.endpoint.name;
        let conflict = self
            .faults
            .iter()
            .any(|fault| fault.ended.is_none() && fault.hits(name) && fault.spec.kind().conflicts_with(kind));
        let second_loss = kind.loses_data() && self.has_lost_data(name);
        !conflict && !second_loss && member.program.is_running()
    }

    /// Records the members that have exited since the last call, and leaves them stopped.
    pub async fn collect_exits(&mut self, cluster: &mut Cluster) -> Result<(), Error> {
        for member in cluster.members() {
            let Some(status) = member.program.unexpected_exit() else { continue };
            let name = member.endpoint.name.to_string();
            let was_hit_by =
                |kind| self.faults.iter().any(|fault| fault.spec.kind() == kind && fault.hits(&name));
            self.exits.push(MemberExit {
                after_storage_fault: was_hit_by(FaultKind::FullDisk) || self.has_lost_data(&name),
                after_wrong_certificate: was_hit_by(FaultKind::WrongCertificate),
                member: name,
                noticed: self.recorder.clock().now(),
                code: status.code(),
                message: member.program.last_line(),
            });
            // Releases the process handle, so that the exit is recorded once.
            member.program.kill().await?;
        }
        Ok(())
    }

    /// Copies a member's data directory for a later rollback. A running member is suspended meanwhile, as for
    /// a volume snapshot.
    pub async fn back_up(&self, member: &mut Member) -> Result<(), Error> {
        if member.program.is_running() {
            member.program.pause()?;
            sleep(SUSPEND).await;
        }
        let backup = self.testbed.host_of(member)?.backup();
        if backup.exists() {
            fs::remove_dir_all(&backup).map_err(Error::file("remove", &backup))?;
        }
        copy(&member.data, &backup).await?;
        member.program.resume_if_running()
    }

    /// Installs a fault.
    pub async fn begin(
        &mut self,
        cluster: &mut Cluster,
        spec: FaultSpec,
        victims: &[String],
    ) -> Result<FaultId, Error> {
        self.collect_exits(cluster).await?;
        let id = u16::try_from(self.faults.len())
            .map_err(|_| Error::Setup("too many faults in one run".to_owned()))?;
        let mut fault = FaultRecord::new(spec, victims, 0);
        fault.began = self.recorder.nemesis(Verb::Break, &fault.label());
        if let Some(impairment) = spec.impairment() {
            let mut inside = Vec::new();
            let mut outside = Vec::new();
            for member in cluster.members() {
                let side = if fault.hits(&member.endpoint.name) { &mut inside } else { &mut outside };
                side.push(self.testbed.host_of(member)?.address);
            }
            self.testbed.network.impair(id, &spec.links(&inside, &outside), impairment).await?;
        } else {
            let mut evidence = Vec::new();
            for victim in victims {
                evidence.extend(
                    self.install(id, spec, cluster, victim)
                        .await?
                        .map(|effect| format!("{victim}: {effect}")),
                );
            }
            fault.evidence = (!evidence.is_empty()).then(|| evidence.join("; "));
        }
        self.faults.push(fault);
        Ok(FaultId(id))
    }

    /// Installs a fault on one host. Returns the evidence, if it is known at once.
    async fn install(
        &mut self,
        id: u16,
        spec: FaultSpec,
        cluster: &mut Cluster,
        victim: &str,
    ) -> Result<Option<String>, Error> {
        if spec == FaultSpec::StrayBootstrap {
            cluster.set_bootstrap(victim)?;
        }
        let other = cluster.members().iter().rfind(|member| &*member.endpoint.name != victim);
        let other = other.map(|other| (other.endpoint.name.clone(), other.certificate.clone()));
        let member = cluster.member(victim)?;
        let host = self.testbed.host_of(member)?;
        let was_running = member.program.is_running();
        if spec == FaultSpec::Kill || spec.kind().loses_data() {
            member.program.kill().await?;
        }
        let data = host.data();
        match spec {
            FaultSpec::SlowDisk(delay) => {
                host.shim.set(ShimField::SyncDelay, delay.as_millis().try_into().unwrap_or(i64::MAX))?
            }
            FaultSpec::HungDisk => host.shim.set(ShimField::SyncBlocked, 1)?,
            FaultSpec::ClockJump(seconds) => host.shim.set(ShimField::ClockOffset, seconds)?,
            FaultSpec::FullDisk { leave } => {
                let free = host.fill_disk(id, leave)?;
                return Ok((free <= leave + FILL_TOLERANCE).then(|| format!("{} KiB free", free >> 10)));
            }
            FaultSpec::Kill if was_running => return Ok(Some("killed".to_owned())),
            FaultSpec::Pause if was_running => {
                return member.program.pause().map(|()| Some("suspended".to_owned()));
            }
            FaultSpec::Damage(damage) => return damage.apply(&data),
            FaultSpec::Rollback => {
                fs::remove_dir_all(&data).map_err(Error::file("remove", &data))?;
                return copy(&host.backup(), &data).await.map(|()| Some("older copy restored".to_owned()));
            }
            FaultSpec::Revert => {
                return revert(&host.backup(), &data)
                    .await
                    .map(|()| Some("older copy restored in place".to_owned()));
            }
            FaultSpec::WrongCertificate => {
                let Some((owner, certificate)) = other else { return Ok(None) };
                return member
                    .install_certificate(&certificate)
                    .map(|()| Some(format!("has the certificate of {owner}")));
            }
            FaultSpec::MemoryFlood(requests) => {
                drop(self.floods.insert(id, Flood::start(&member.address, requests)?))
            }
            FaultSpec::Wipe | FaultSpec::StrayBootstrap => {
                fs::remove_dir_all(&data).map_err(Error::file("remove", &data))?;
                return Ok(Some("data directory removed".to_owned()));
            }
            _ => {}
        }
        Ok(None)
    }

    /// Switches a partition off if it is on, and on if it is off.
    pub async fn toggle(&mut self, FaultId(id): FaultId) -> Result<(), Error> {
        let Some(fault) = self.faults.get_mut(usize::from(id)) else { return Ok(()) };
        fault.rules_enabled = !fault.rules_enabled;
        self.testbed.network.set_enabled(id, fault.rules_enabled).await
    }

    /// Heals a fault. Members that it had ended are started, but not waited for.
    pub async fn end(&mut self, cluster: &mut Cluster, FaultId(id): FaultId) -> Result<(), Error> {
        self.collect_exits(cluster).await?;
        let Some(mut fault) = self.faults.get(usize::from(id)).filter(|fault| fault.ended.is_none()).cloned()
        else {
            return Ok(());
        };
        let mut count = 0;
        let mut counted = "";
        if fault.spec.impairment().is_some() {
            if fault.rules_enabled {
                self.testbed.network.set_enabled(id, false).await?;
            }
            count = self.testbed.network.affected_packets(id).await?;
            counted = "packets";
        } else if let Some(flood) = self.floods.remove(&id) {
            count = flood.connected();
            counted = "requests";
        } else {
            // A victim may have been removed from the group meanwhile.
            for member in cluster.members().iter_mut().filter(|member| fault.hits(&member.endpoint.name)) {
                if let Some((calls, name)) = self.heal(id, fault.spec, member)? {
                    count += calls;
                    counted = name;
                }
            }
        }
        if count > 0 {
            fault.evidence = Some(format!("{counted} affected: {count}"));
        }
        fault.ended = Some(self.recorder.nemesis(Verb::Heal, &fault.label()));
        self.faults[usize::from(id)] = fault;
        Ok(())
    }

    /// Heals a fault on one host. For a fault of the shim, returns the number and the name of the calls that
    /// it affected.
    fn heal(
        &self,
        id: u16,
        spec: FaultSpec,
        member: &mut Member,
    ) -> Result<Option<(u64, &'static str)>, Error> {
        let host = self.testbed.host_of(member)?;
        let (setting, counter, name) = match spec {
            FaultSpec::SlowDisk(_) => (ShimField::SyncDelay, ShimField::AffectedSyncs, "fsyncs"),
            FaultSpec::HungDisk => (ShimField::SyncBlocked, ShimField::AffectedSyncs, "fsyncs"),
            FaultSpec::ClockJump(_) => (ShimField::ClockOffset, ShimField::ShiftedClockReads, "clock reads"),
            FaultSpec::FullDisk { .. } => return host.release_disk(id).map(|()| None),
            FaultSpec::Pause => return member.program.resume_if_running().map(|()| None),
            FaultSpec::WrongCertificate => {
                return member.install_certificate(&member.certificate).map(|()| None);
            }
            _ => return member.program.start().map(|()| None),
        };
        host.shim.set(setting, 0)?;
        Ok(Some((host.shim.take(counter)?, name)))
    }

    /// Heals all faults that are still in force.
    pub async fn end_all(&mut self, cluster: &mut Cluster) -> Result<(), Error> {
        for id in (0..=u16::MAX).take(self.faults.len()) {
            self.end(cluster, FaultId(id)).await?;
        }
        Ok(())
    }
}

/// Restores a copy but keeps the inode of `WATERMARK`, by which the product recognizes a copied directory.
async fn revert(backup: &Path, data: &Path) -> Result<(), Error> {
    let directory = data.display().to_string();
    run_tool("find", &[&directory, "-mindepth", "1", "!", "-name", "WATERMARK", "-delete"]).await?;
    copy(backup, data).await
}

async fn copy(from: &Path, to: &Path) -> Result<(), Error> {
    run_tool("cp", &["-aT", &from.display().to_string(), &to.display().to_string()]).await.map(drop)
}
