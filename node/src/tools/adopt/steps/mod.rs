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

use model::cluster::adoption::{HEAT, Stage};
use openstack_client::{Collection, nova};
use serde_json::Value;

use super::{
    backend,
    controllers::{self, Controllers},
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
        self.record
            .as_ref()
            .map_or_else(|| backend::is_stack(&self.backend_name), |record| record.source == HEAT)
    }

    fn is_withdrawn(&self) -> bool {
        self.rows.as_ref().is_some_and(|rows| rows.is_withdrawn)
    }
}

impl Run<'_> {
    /// With `is_among_all`, a cluster that the step does not apply to is no error.
    pub(super) async fn perform(&self, is_among_all: bool) -> Result<(), String> {
        let rows = self.procedure.magnum.read(self.uuid).await?;
        let record = self.procedure.members.get(self.uuid).await?;
        let [name, backend_name] = match (&rows, &record) {
            (Some(rows), _) => {
                ["name", "stack_id"].map(|field| rows.cluster[field].as_str().unwrap_or_default().to_owned())
            }
            (None, Some(record)) => [record.name.clone(), record.stack_id.clone()],
            (None, None) => return Err("neither Magnum nor Jeroboam has this cluster".to_owned()),
        };
        self.name(&name);
        let position = Position { rows, record, backend_name };
        let unfit = match self.procedure.step {
            Step::Hold | Step::Manage => Box::pin(self.take(&position)).await?,
            Step::GoBack => Box::pin(self.go_back(&position)).await?,
            Step::Commit => Box::pin(self.commit(&position)).await?,
        };
        match unfit {
            Some(reason) if !is_among_all => return Err(reason.to_owned()),
            Some(reason) => self.note(reason.to_owned()),
            None => {}
        }
        Ok(())
    }

    async fn controllers<'a>(&'a self, position: &'a Position) -> Result<Option<Controllers<'a>>, String> {
        let name = &position.backend_name;
        let backend = &self.procedure.backend;
        Controllers::read(backend.management(name)?, self.uuid, name)
            .await
            .map_err(|error| format!("the management cluster: {error}"))
    }

    async fn require_controllers<'a>(&'a self, position: &'a Position) -> Result<Controllers<'a>, String> {
        self.controllers(position)
            .await?
            .ok_or_else(|| format!("the management cluster has no Cluster {}", position.backend_name))
    }

    /// Returns the Machines of the workers whose servers are gone. If the OpenStack provider has resumed
    /// since, it has created their ports again without recording them. Those are deleted, because they would
    /// block the deletion of the network.
    async fn clear_removed_workers<'c>(
        &self,
        controllers: &'c Controllers<'_>,
    ) -> Result<Vec<&'c Value>, String> {
        let session = &self.procedure.backend.cloud;
        let mut removed = Vec::new();
        for machine in controllers.machines().filter(|machine| !controllers::is_master(machine)) {
            let Some(server) = adoption::server_of(machine) else { continue };
            if nova::server(session, server).await.map_err(|error| error.to_string())?.is_some() {
                continue;
            }
            let name = format!("{}-0", controllers::server_name(machine));
            let ports =
                Collection::PORTS.with(session, "name", &name).await.map_err(|error| error.to_string())?;
            let is_unused = |port: &&Value| {
                port["device_id"] == "" && controllers.network().is_some_and(|id| port["network_id"] == id)
            };
            for id in ports.iter().filter(is_unused).filter_map(|port| port["id"].as_str()) {
                self.act(&format!("delete the unused port {name}"), Collection::PORTS.delete(session, id))
                    .await?;
            }
            removed.push(machine);
        }
        Ok(removed)
    }

    async fn advance(&self, action: &str, stage: Stage) -> Result<(), String> {
        self.act(action, self.procedure.members.advance(self.uuid, stage)).await
    }
}

/// The result of a step: the reason why it does not apply to the cluster, if it does not.
type Applied = Result<Option<&'static str>, String>;
