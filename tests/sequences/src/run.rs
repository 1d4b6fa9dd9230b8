//! Runs one sequence: creates the cluster, takes the steps, ends the faults, applies the remedies, and
//! deletes the cluster.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use serde_json::Value;
use tokio::{
    runtime::{Builder, RngSeed},
    time::Instant,
};

use crate::{
    declared::Declared,
    member::{Installation, Member, POLL},
    requests::{self, CLUSTER, Request},
    sequence::{Action, Sequence, Shape, Step},
    site::{SharedSite, nodes, text},
};

/// The clock runs for a moment and then jumps, so that the member's short timers fire only once per tick.
pub(crate) const TICK: Duration = Duration::from_secs(4);
const MOMENT: Duration = Duration::from_millis(110);
/// No chain of operations lasts longer.
const MAX_OPERATION: Duration = Duration::from_secs(3600);

pub(crate) struct Failure {
    pub message: String,
    /// The steps that had begun.
    pub steps: usize,
}

impl Failure {
    pub(crate) fn rule(&self) -> Option<&str> {
        self.message.split(':').next()
    }
}

/// The members' last backup, with the state of the run at its time.
#[derive(Default)]
struct Backup {
    file: Vec<u8>,
    permissions: (bool, bool),
    cas: String,
    milestones: String,
    has_seen_objects: bool,
}

pub(crate) struct Run {
    pub shape: Shape,
    pub site: SharedSite,
    pub member: Member,
    /// The cluster, as the API has last shown it.
    pub cluster: Value,
    /// Whether a fault or a restore of the members has followed the last accepted operation.
    pub is_disturbed: bool,
    /// Whether an operation has been left unfinished, so that nodes may differ from the settings.
    pub has_failed: bool,
    /// Whether a restore has taken the members back to before a CA rotation. Until the next one, no
    /// operation need succeed.
    pub has_lost_ca: bool,
    /// Whether a resync may have found masters, which then cannot follow a CA rotation.
    pub has_resynced: bool,
    /// The start of an outage, while only repairs have been needed to end it.
    pub repairable_since: Option<Instant>,
    /// The result of `possible_stall` when the cluster was last seen in an operation.
    pub stall_in_operation: Option<usize>,
    /// Whether the API worked at the last tick.
    pub api_has_worked: bool,
    declared: Declared,
    installation: Installation,
    /// The site's `may_pause` and `may_discard` for the last accepted operation.
    permissions: (bool, bool),
    backup: Backup,
    accepted: usize,
}

/// Returns the number of operations that the steps have started.
pub(crate) fn execute(sequence: &Sequence, is_verbose: bool) -> Result<usize, Failure> {
    let mut steps = 0;
    let whole = async {
        let mut run = Run::start(sequence.shape, is_verbose).await?;
        for step in &sequence.steps {
            steps += 1;
            run.take(step).await?;
        }
        let accepted = run.accepted;
        if run.end_adoption().await? {
            if run.recover().await? {
                run.replace_inherited_nodes().await?;
            }
            run.delete().await?;
        }
        run.member.kill().await;
        Ok(accepted)
    };
    let runtime = Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(RngSeed::from_bytes(b"sequences"))
        .build();
    let result: Result<usize> =
        runtime.map_err(Into::into).and_then(|runtime| runtime.block_on(Box::pin(whole)));
    result.map_err(|error| Failure { message: format!("{error:#}"), steps })
}

impl Run {
    async fn start(shape: Shape, is_verbose: bool) -> Result<Self> {
        let site = SharedSite::new(if shape == Shape::Three { 3 } else { 8 }, is_verbose);
        if shape == Shape::Provider {
            site.lock().add_user_network();
        }
        let (installation, member) = Installation::bootstrap(site.clone(), shape.has_store()).await?;
        requests::create(&member, shape).await?;
        let (permissions, backup) = Default::default();
        let mut run = Self {
            shape,
            site,
            member,
            cluster: Value::Null,
            is_disturbed: false,
            has_failed: false,
            has_lost_ca: false,
            has_resynced: false,
            repairable_since: None,
            stall_in_operation: None,
            api_has_worked: false,
            declared: Declared::default(),
            installation,
            permissions,
            backup,
            accepted: 0,
        };
        if shape.is_adopted() {
            run.site.lock().run_magnum(if shape == Shape::Adopted { 3 } else { 1 })?;
            let response = run.act(Action::Hold, 0).await?;
            ensure!(response.starts_with("200"), "the cluster is not held: {response}");
        }
        run.await_idle().await?;
        ensure!(run.cluster["status"] == "CREATE_COMPLETE", "the cluster was not created: {}", run.summary());
        run.declared = Declared::new(&run.cluster);
        run.act(Action::Snapshot, 0).await?;
        run.wait(2 * TICK).await?;
        run.act(Action::BackUpMembers, 0).await?;
        Ok(run)
    }

    pub(crate) async fn take(&mut self, step: &Step) -> Result<()> {
        self.site.lock().log(format_args!("STEP {step}"));
        let has_broken_settings = self.correction_of_stored_settings().await?.is_some();
        let must_succeed = self.must_succeed(step.action) && !has_broken_settings;
        let must_keep_nodes = self.must_keep_nodes(step.action);
        let accepted = self.accepted;
        let stall = self.possible_stall();
        let old_keys = (step.action == Action::RotateKeys).then(|| self.site.lock().valid_keys());
        let response = self.act(step.action, step.choice).await?;
        let protected = self.protected_nodes();
        if let Some(seconds) = step.interrupt_s {
            self.wait(Duration::from_secs(seconds)).await?;
        } else {
            self.await_idle().await?;
            if must_succeed && self.accepted > accepted + 1 {
                self.check_both_succeeded().await?;
            }
            if self.accepted > accepted {
                self.check_stall(stall)?;
            }
            self.check_operation(must_succeed && self.accepted > accepted).await?;
            if let Some(old_keys) = old_keys.filter(|_| self.accepted > accepted) {
                self.check_keys_ended(&old_keys).await?;
            }
            if must_keep_nodes {
                self.check_nodes_kept(&protected)?;
            }
            self.check_pause().await?;
            self.check_status(step.action).await?;
            self.check_diagnosis().await?;
            if self.has_failed && self.is_well() {
                // The health may not show yet what the failure has left.
                self.wait(2 * POLL).await?;
                self.has_failed = !self.is_well();
            }
        }
        self.site.lock().needed_workers = 0;
        self.declared.check(&self.cluster)?;
        let result = format!("{response}; {}", self.summary());
        self.site.lock().log(&result);
        ensure!(
            step.expected.as_ref().is_none_or(|text| result.contains(text)),
            "unexpected result: {step} gave {result}"
        );
        Ok(())
    }

    pub(crate) fn summary(&self) -> String {
        let [status, reason, health] =
            ["status", "status_reason", "health_status"].map(|field| text(&self.cluster[field]));
        let parts = self.cluster["health_status_reason"].as_object().into_iter().flatten();
        let parts = parts
            .filter(|(_, state)| !["ok", "True"].contains(&text(state)))
            .map(|(part, state)| format!(" [{part}: {}]", text(state)));
        format!("{status} ({reason}), {health}{}", String::from_iter(parts))
    }

    /// Performs an action, and returns the response.
    pub(crate) async fn act(&mut self, action: Action, choice: usize) -> Result<String> {
        match action {
            Action::BackUpMembers => self.back_up().await?,
            Action::RestoreMembers => self.restore_members(choice).await?,
            Action::RollAndGrow => return self.roll_and_grow().await,
            Action::RestartMember => self.restart_member().await?,
            Action::RecoverMember => self.installation.recover(&mut self.member).await?,
            Action::FleetUpgrade => self.upgrade_fleet(choice).await?,
            // The nodes of Cluster API cannot ask for new certificates.
            Action::CaExpires if self.site.lock().has_inherited_nodes() => return Ok("no target".to_owned()),
            Action::CaExpires => {
                self.await_idle().await?;
                self.is_disturbed = true;
                let site = self.site.lock();
                site.clock.skip_days(site.ca_days_left().map_or(0, |days| days + 2));
            }
            Action::HourPasses => self.skip(Duration::from_secs(3700)).await?,
            Action::YearsPass => {
                self.await_idle().await?;
                let site = self.site.lock();
                site.clock
                    .skip_days(site.ca_days_left().unwrap_or_default().saturating_sub([20, 400][choice % 2]));
            }
            _ if action.is_of_adoption() => return Box::pin(self.adopt(action, choice)).await,
            Action::DeleteObject | Action::EditObject => {
                if !self.site.lock().has_shown_objects {
                    self.wait(3 * POLL).await?;
                }
                self.is_disturbed |= self.site.lock().inject(action, choice).is_some();
            }
            Action::EndFaults => self.site.lock().end_faults(),
            _ if action > Action::EndFaults => {
                self.is_disturbed |= self.site.lock().inject(action, choice).is_some()
            }
            _ => {
                let Some(request) = requests::of(&self.member, &self.cluster, action, choice).await? else {
                    return Ok("no target".to_owned());
                };
                return self.send(action, &request).await;
            }
        }
        Ok("done".to_owned())
    }

    async fn restore_members(&mut self, choice: usize) -> Result<()> {
        let (cas, milestones) = self.site.lock().milestones();
        let forgets_rotation = self.backup.cas != cas;
        // The owner restores only the objects that it has seen.
        let forgets_object = !self.backup.has_seen_objects && self.site.lock().lacks_object("");
        // The manual asks for a backup after each CA rotation and each step of an adoption, because nothing
        // else holds their results. The same goes for a resource that has lost its mark.
        if self.backup.milestones != milestones || forgets_object || (forgets_rotation && choice != 5) {
            self.back_up().await?;
        } else {
            self.has_lost_ca |= forgets_rotation;
        }
        self.site.lock().has_shown_objects = self.backup.has_seen_objects;
        self.installation.restart(&mut self.member, Some(&self.backup.file)).await?;
        self.permit(self.backup.permissions);
        self.declared.protection = None;
        self.is_disturbed = true;
        self.has_failed = true;
        Ok(())
    }

    async fn roll_and_grow(&mut self) -> Result<String> {
        let roll = requests::of(&self.member, &self.cluster, Action::WorkerFlavor, 0).await?;
        let response = self.send(Action::RollAndGrow, &roll.unwrap_or_default()).await?;
        if !response.starts_with('2') {
            return Ok(response);
        }
        {
            let mut site = self.site.lock();
            // The autoscaler's node, and the first successor.
            let added = if self.removes_first() { 1 } else { 2 };
            site.needed_workers = site.nodes().filter(|node| !node.is_master).count() + added;
        }
        let has_extra = self.member.get(&format!("{CLUSTER}/nodegroups/extra")).await?["name"] == "extra";
        let group = if has_extra { "extra" } else { "default-worker" };
        let growth = requests::resize(&self.member, group, |count| count + 1, None).await?;
        let response = self.send(Action::Grow, &growth).await?;
        if !response.starts_with('2') {
            self.site.lock().needed_workers = 0;
        }
        Ok(response)
    }

    /// Whether the user has let workers go before their successors run.
    pub(crate) fn removes_first(&self) -> bool {
        let labels = &self.cluster["labels"];
        labels["max_surge"] == "0" || labels["max_unavailable"].is_string()
    }

    pub(crate) fn is_awake(&self) -> bool {
        self.cluster["hibernation"].is_null()
    }

    pub(crate) async fn restart_member(&mut self) -> Result<()> {
        self.installation.restart(&mut self.member, None).await
    }

    /// The cluster's maintenance window is its consent to the pause of an only master.
    async fn upgrade_fleet(&mut self, choice: usize) -> Result<()> {
        self.await_idle().await?;
        let stop = requests::start_fleet(&self.member, &self.cluster, choice).await?;
        if self.site.lock().masters().count() <= 1 {
            self.permit((true, self.permissions.1));
        }
        self.wait(4 * TICK).await?;
        self.member.send(&stop, &Value::Null, false).await.map(drop)
    }

    async fn back_up(&mut self) -> Result<()> {
        let file = self.member.back_up().await?;
        let (cas, milestones) = self.site.lock().milestones();
        let has_seen_objects = self.site.lock().has_shown_objects;
        self.backup = Backup { file, permissions: self.permissions, cas, milestones, has_seen_objects };
        Ok(())
    }

    fn permit(&mut self, permissions: (bool, bool)) {
        let mut site = self.site.lock();
        site.may_pause = site.may_pause || permissions.0;
        site.may_discard = site.may_discard || permissions.1;
        self.permissions = permissions;
    }

    pub(crate) async fn send(&mut self, action: Action, (line, body): &Request) -> Result<String> {
        let restores = action == Action::RestoreSnapshot;
        let may_pause = action.starts_operation() && (restores || self.site.lock().masters().count() <= 1);
        let plan = if may_pause {
            self.member.send(line, body, true).await?.json()["plan"].take()
        } else {
            Value::Null
        };
        let mut pauses = plan["api_pause"] != false && plan["servers"].to_string().contains("default-master");
        if restores && plan.is_null() {
            // The operation that refuses the dry run may end before the request arrives.
            self.site.lock().log(format_args!("the restore has no plan"));
            pauses = true;
        }
        if action == Action::Hibernate && self.is_idle() && self.is_awake() {
            self.site.lock().write_data();
        }
        self.declared.note_request(body);
        let response = self.member.send(line, body, false).await?;
        if response.status < 300 {
            match action {
                Action::Hibernate => self.site.lock().may_sleep = true,
                Action::Protect => self.declared.protection = Some(body[0]["value"].clone()),
                _ => {}
            }
        }
        ensure!(
            response.status < 500 || response.status == 503,
            "a request failed: {line} gave {}",
            response.json()
        );
        if response.status < 300 && action.starts_operation() {
            self.has_failed |= !text(&self.cluster["status"]).ends_with("COMPLETE");
            self.permit(if action == Action::Retry { self.permissions } else { (pauses, restores) });
            self.accepted += 1;
            let site = self.site.lock();
            // No request can tell beforehand that a zone will refuse the successor of a single master.
            self.is_disturbed = (self.is_disturbed && site.is_paused) || site.has_only_master_in_full_zone();
        }
        if action == Action::Pause {
            self.wait(POLL).await?;
            let (line, body) = requests::on_operation(&self.member, "resume").await?;
            self.member.send(&line, &body, false).await?;
        }
        let json = response.json();
        if action == Action::Resync {
            self.has_resynced |= response.status == 200;
            self.site.lock().keep_named_addresses(&json["differences"]);
        }
        let detail = if action == Action::Resync {
            json.to_string()
        } else {
            text(&json["errors"][0]["detail"]).to_owned()
        };
        Ok(format!("{} {detail} {}", response.status, response.code).trim_end().to_owned())
    }

    async fn tick(&mut self, jump: Duration) -> Result<()> {
        tokio::time::sleep(MOMENT).await;
        self.site.lock().pass();
        nodes::advance(&self.site, &self.member).await?;
        tokio::time::advance(jump.saturating_sub(MOMENT)).await;
        self.site.lock().pass();
        self.check_repair()?;
        self.site.lock().violation.take().map_or(Ok(()), |violation| bail!(violation))
    }

    pub(crate) async fn wait(&mut self, time: Duration) -> Result<()> {
        self.pass_time(time, TICK).await
    }

    /// Waits in longer ticks.
    pub(crate) async fn skip(&mut self, time: Duration) -> Result<()> {
        self.await_idle().await?;
        self.pass_time(time, 2 * TICK).await
    }

    async fn pass_time(&mut self, time: Duration, jump: Duration) -> Result<()> {
        let end = Instant::now() + time;
        while Instant::now() < end {
            self.tick(jump).await?;
        }
        self.cluster = self.member.get(CLUSTER).await?;
        self.has_failed |= text(&self.cluster["status"]).ends_with("FAILED");
        if !self.is_idle() {
            self.site.lock().annotate_as_told(text(&self.cluster["status_reason"]));
            self.stall_in_operation = self.possible_stall();
        }
        Ok(())
    }

    pub(crate) fn is_idle(&self) -> bool {
        !text(&self.cluster["status"]).ends_with("IN_PROGRESS")
    }

    pub(crate) async fn await_idle(&mut self) -> Result<()> {
        let end = Instant::now() + MAX_OPERATION;
        self.wait(TICK).await?;
        while !self.is_idle() {
            ensure!(Instant::now() < end, "invariant 3, an operation does not end: {}", self.summary());
            self.wait(2 * TICK).await?;
        }
        Ok(())
    }
}
