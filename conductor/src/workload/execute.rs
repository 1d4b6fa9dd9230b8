//! The call of an execute, in a container or a pod.
//!
//! An execute keeps its place in its object's queue only until the engine has started the command. Its
//! operation stays open until the command ends.

use std::{sync::Arc, time::Duration};

use drivers_core::{Engine, Error, Execution, Mark, WorkloadName};
use futures::TryStreamExt as _;
use model::{id::ContainerId, operation::Operation, peer::Output};
use tokio::{sync::mpsc, time::timeout};

use crate::reconcile::{effect::Effect, worker_handle::WorkerHandle};

/// Time a reader of output may stall before it is dropped. The command keeps running.
const PATIENCE: Duration = Duration::from_secs(30);

/// The object in which a command runs.
pub(crate) enum Place {
    Container(ContainerId),
    Pod(WorkloadName),
}

/// A command that is ready to start.
pub(crate) struct Execute {
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) place: Place,
    pub(crate) caller: Option<mpsc::Sender<Output>>,
    pub(crate) worker: Arc<WorkerHandle>,
}

impl Execute {
    /// Streams the output to the caller and waits for the command to exit. A caller that disconnects does not
    /// end the command.
    pub(crate) async fn call(&self, mark: &Mark, operation: &Operation) -> Result<Effect, Error> {
        let command = operation.command.as_deref().unwrap_or_default();
        let Execution { mut output, exit } = match &self.place {
            Place::Container(id) => self.engine.execute(mark, *id, command).await?,
            Place::Pod(name) => {
                self.engine.pod_execute(mark, name, operation.pod_container.as_deref(), command).await?
            }
        };
        self.worker.note_started(operation.id);
        let mut reader = self.caller.as_ref();
        while let Some(data) = output.try_next().await? {
            if let Some(sender) = reader
                && sender.send_timeout(Output { data, ..Output::default() }, PATIENCE).await.is_err()
            {
                reader = None;
            }
        }
        let exit_code = exit.await?;
        if let Some(sender) = reader {
            // The step's last message does not wait for room.
            drop(timeout(PATIENCE, sender.reserve()).await);
        }
        let reason =
            exit_code.map_or_else(|| "exit status unknown".to_owned(), |code| format!("exit status {code}"));
        // A reader that has missed output must not see a success.
        Ok(Effect { reason: Some(reason), exit_code: reader.and(exit_code), ..Effect::default() })
    }
}
