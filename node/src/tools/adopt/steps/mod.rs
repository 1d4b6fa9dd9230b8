//! The steps of an adoption. Each reads where the cluster stands and does the rest, so a repetition resumes
//! an interrupted one.
//!
//! # Invariants
//! * The members may write only while Magnum lacks the cluster's rows and the controllers are paused. So the
//!   stage rises after the pause, and falls before it ends.
//! * The members decide between a commit and a return, before either changes anything else.
//! * Magnum's saved rows are the last thing to go, so a cluster is listed as long as a step has work left on
//!   it.

mod commit;
mod go_back;
mod take;

use adoption::foreign::{self, cluster_api::Machine, openstack::Port};
use anyhow::{Context as _, Result, bail};
use model::cluster::adoption::{HEAT, Stage};
use openstack_client::{Collection, nova};

use super::{
    backend,
    controllers::Controllers,
    magnum_host::Rows,
    members::Record,
    procedure::{Run, Step},
};

/// A cluster as Magnum and the members have it.
struct Position {
    rows: Option<Rows>,
    record: Option<Record>,
    /// The name of its Cluster object, or the ID of its stack.
    backend_name: String,
}

impl Position {
    fn stage(&self) -> Option<Stage> {
        self.record.as_ref().map(Record::stage)
    }

    fn is_stack(&self) -> bool {
        match &self.record {
            Some(record) => record.source == HEAT,
            None => backend::is_stack(&self.backend_name),
        }
    }

    fn is_withdrawn(&self) -> bool {
        self.rows.as_ref().is_some_and(|rows| rows.is_withdrawn)
    }
}

impl Run<'_> {
    /// With `is_among_all`, a cluster that the step does not apply to is no error.
    pub(super) async fn perform(&self, is_among_all: bool) -> Result<()> {
        let rows = self.procedure.magnum.read(self.uuid).await?;
        let record = self.procedure.members.get(self.uuid).await?;
        let (name, backend_name) = match (&rows, &record) {
            (Some(rows), _) => (rows.fields.name.as_str(), rows.fields.stack_id.as_str()),
            (None, Some(record)) => (record.name.as_str(), record.stack_id.as_str()),
            (None, None) => bail!(
                "neither Magnum nor Jeroboam has this cluster; if the members were restored from before its \
                 adoption, restore the backup that its commit has saved"
            ),
        };
        self.name(name);
        let backend_name = backend_name.to_owned();
        let position = Position { rows, record, backend_name };
        let unfit = match self.procedure.step {
            Step::Hold | Step::Manage => Box::pin(self.take(&position)).await?,
            Step::GoBack => Box::pin(self.go_back(&position)).await?,
            Step::Commit => Box::pin(self.commit(&position)).await?,
        };
        match unfit {
            Some(reason) if !is_among_all => bail!(reason),
            Some(reason) => self.note(reason.to_owned()),
            None => {}
        }
        Ok(())
    }

    async fn controllers<'a>(&'a self, position: &'a Position) -> Result<Option<Controllers<'a>>> {
        let name = &position.backend_name;
        let backend = &self.procedure.backend;
        Controllers::read(backend.management(name)?, self.uuid, name).await.context("the management cluster")
    }

    async fn require_controllers<'a>(&'a self, position: &'a Position) -> Result<Controllers<'a>> {
        self.controllers(position)
            .await?
            .with_context(|| format!("the management cluster has no Cluster {}", position.backend_name))
    }

    /// Returns the Machines of the workers whose servers are gone. If the OpenStack provider has resumed
    /// since, it has created their ports again without recording them. Those are deleted, because they would
    /// block the deletion of the network.
    async fn clear_removed_workers<'c>(&self, controllers: &'c Controllers<'_>) -> Result<Vec<&'c Machine>> {
        let session = &self.procedure.backend.cloud;
        let mut removed = Vec::new();
        for machine in controllers.objects.machines.iter().filter(|machine| !machine.is_master()) {
            let Some(server) = machine.server() else { continue };
            if nova::server(session, server).await?.is_some() {
                continue;
            }
            let name = format!("{}-0", machine.server_name());
            for port in Collection::PORTS.with(session, "name", &name).await? {
                let port: Port = foreign::parse(&format!("the port {name}"), &port)?;
                let is_unused = port.device_id.as_deref() == Some("");
                if is_unused && controllers.network() == Some(&port.network_id) {
                    let delete = Collection::PORTS.delete(session, &port.id);
                    self.act(&format!("delete the unused port {name}"), delete).await?;
                }
            }
            removed.push(machine);
        }
        Ok(removed)
    }

    async fn advance(&self, action: &str, stage: Stage) -> Result<()> {
        self.act(action, self.procedure.members.advance(self.uuid, stage)).await
    }
}

/// The result of a step: the reason why it does not apply to the cluster, if it does not.
type Applied = Result<Option<&'static str>>;
