//! The flags that both a creation and an update take.

use clap::Args;
use serde_json::{Value, json};

use super::environment::Environment;
use crate::{
    Error,
    commands::{fields, serving::Serving},
};

#[derive(Debug, Args)]
pub(super) struct Settings {
    #[command(flatten)]
    environment: Environment,
    /// The memory limit, such as 64m
    #[arg(long, short, value_name = "SIZE")]
    memory: Option<String>,
    /// The CPU limit, such as 1.5
    #[arg(long, value_name = "NUMBER")]
    cpus: Option<String>,
    /// The program that replaces the image's entrypoint
    #[arg(long, value_name = "PROGRAM")]
    entrypoint: Option<String>,
    /// The user of the container's processes, by name or number
    #[arg(long, short, value_name = "USER[:GROUP]")]
    user: Option<String>,
    #[command(flatten)]
    serving: Serving,
}

impl Settings {
    /// Adds the fields to `body`. Those without a flag are null.
    pub(super) fn add_to(&self, body: &mut Value) -> Result<(), Error> {
        body["environment"] = json!(self.environment.read()?);
        body["entrypoint"] = json!(fields::command_line(self.entrypoint.as_slice())?);
        body["memory"] = json!(self.memory);
        body["cpus"] = json!(self.cpus);
        body["user"] = json!(self.user);
        self.serving.add_to(body)
    }
}
