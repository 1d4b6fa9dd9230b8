//! The commands for tenants. They use only the public REST API, with the caller's own rights.

mod access;
mod apply;
mod change;
mod cluster;
mod confirm;
mod connection;
mod container;
mod deletion;
mod events;
mod fields;
mod kubeconfig;
mod labels;
mod logs;
mod names;
mod nodegroup;
mod operation;
mod progress;
mod raw;
mod render;
mod serving;
mod session;
mod snapshot;
mod template;
mod warnings;
mod workload;

use std::path::Path;

use clap::{Args, Subcommand};
use http::{Method, StatusCode};
use serde_json::Value;

use self::connection::Connection;
pub use self::{
    confirm::Consent,
    connection::{connect, parse_url},
};
use crate::{
    Error, Selection,
    api::{
        Api, Request, Response, decode, invalid_response,
        objects::{Document, Identity},
        printable,
    },
    output::Output,
};
pub(super) use names::complete;

#[expect(missing_docs, reason = "clap would show a doc comment as the help of a command")]
#[expect(private_interfaces, reason = "only clap constructs the variants")]
#[derive(Debug, Subcommand)]
pub enum Command {
    /// List, show, create, update or delete cluster templates
    Template(Group<template::Template>),
    /// Create, change, watch, access or delete clusters
    Cluster(Group<cluster::Cluster>),
    /// List, show, create, resize, update or delete a cluster's node groups
    Nodegroup(Group<nodegroup::NodeGroup>),
    /// Run and manage containers in a cluster of Docker, Swarm or Mesos
    Container(Group<container::Container>),
    /// Manage pods in a cluster of Kubernetes or Mesos
    Pod(Group<workload::Pod>),
    /// Manage Kubernetes services
    Service(Group<workload::Workload>),
    /// Manage replication controllers
    Rc(Group<workload::Workload>),
    /// Create and change templates, clusters, node groups and containers to match a file
    Apply(apply::Apply),
    /// Print the project's objects as a file for `apply`, with the containers' environment in plain text
    Export(apply::Export),
    /// Send any request to the REST API, with the login and the retries of the other commands
    Api(raw::Raw),
}

// Subcommands that all call the API. A doc comment here could become the help text of a command.
#[derive(Debug, Args)]
pub(super) struct Group<C: Subcommand> {
    #[command(subcommand)]
    command: C,
    #[command(flatten)]
    connection: Connection,
}

impl Command {
    /// Returns the exit status.
    pub fn run(&self, selection: &dyn Selection) -> Result<u8, Error> {
        match self {
            Self::Container(Group { command, connection }) => {
                return command.run(&connection.open(selection)?);
            }
            Self::Pod(Group { command, connection }) => return command.run(&connection.open(selection)?),
            Self::Template(Group { command, connection }) => command.run(&connection.open(selection)?)?,
            Self::Cluster(Group { command, connection }) => command.run(&connection.open(selection)?)?,
            Self::Nodegroup(Group { command, connection }) => command.run(&connection.open(selection)?)?,
            Self::Service(Group { command, connection }) => {
                command.run(&connection.open(selection)?, &workload::SERVICES)?
            }
            Self::Rc(Group { command, connection }) => {
                command.run(&connection.open(selection)?, &workload::CONTROLLERS)?
            }
            Self::Apply(apply) => apply.run(selection)?,
            Self::Export(export) => export.run(selection)?,
            Self::Api(raw) => raw.run(selection)?,
        }
        Ok(0)
    }
}

/// The API, and the format in which its responses are printed.
#[derive(Debug)]
struct Client {
    api: Api,
    output: Output,
}

/// An object whose name has been looked up. Later requests use its UUID, because the name may pass to another
/// object meanwhile.
#[derive(Debug)]
struct Resolved {
    uuid: String,
    /// Safe to print.
    name: String,
    /// The log index of the lookup, or 0 for the start of the log.
    index: u64,
}

impl Resolved {
    fn new(uuid: &str, name: &str) -> Self {
        let name = if name.is_empty() { uuid } else { name };
        Self { uuid: printable(uuid), name: printable(name), index: 0 }
    }

    fn from_response(response: Response) -> Result<Self, Error> {
        let Identity { uuid, name } = decode(response.body)?;
        Ok(Self { index: response.index, ..Self::new(&uuid, &name) })
    }
}

impl Client {
    fn resolve(&self, request: &Request) -> Result<Resolved, Error> {
        Resolved::from_response(self.api.send(request)?)
    }

    fn cluster(&self, name: &str) -> Result<Resolved, Error> {
        self.resolve(&Request::get(&["clusters", name])?)
    }

    /// A container's user needs no right to show its cluster, and for an administrator other projects can
    /// make the name ambiguous. The result then has only the given text.
    fn cluster_of_container(&self, name: &str) -> Result<Resolved, Error> {
        self.cluster_unless(name, &[StatusCode::FORBIDDEN, StatusCode::CONFLICT])
    }

    /// A deleted cluster is known only by its UUID, and only from its events.
    fn cluster_or_deleted(&self, name: &str) -> Result<Resolved, Error> {
        if uuid::Uuid::try_parse(name).is_ok() {
            self.cluster_unless(name, &[StatusCode::NOT_FOUND])
        } else {
            self.cluster(name)
        }
    }

    fn cluster_unless(&self, name: &str, allowed: &[StatusCode]) -> Result<Resolved, Error> {
        match self.api.send_unless(&Request::get(&["clusters", name])?, allowed)? {
            Some(response) => Resolved::from_response(response),
            None => Ok(Resolved::new(name, "")),
        }
    }

    /// Prints the list under `key`, as a table of these fields.
    fn list(&self, request: &Request, key: &str, columns: &[&str]) -> Result<(), Error> {
        let rows: Vec<Value> = self.api.list(&request.shown(), key)?;
        self.output.print(&rows, &render::list(&rows, columns))
    }

    /// Prints all fields of the response.
    fn show(&self, request: &Request) -> Result<(), Error> {
        let object = self.api.send(&request.shown())?.body;
        self.output.print(&object, &render::object(&object))
    }

    /// Prints one field of the response unchanged, such as a program's output.
    fn print_field(&self, request: &Request, field: &str) -> Result<(), Error> {
        let object = self.api.send(request)?.body;
        let Some(text) = object.get(field).and_then(Value::as_str) else {
            return Err(invalid_response(&format!("{field} is missing")));
        };
        if object["truncated"] == true {
            note!("jeroboam: warning: this is only the newest part of the output");
        }
        self.output.print(&object, text)
    }

    /// Sends a request whose response is the object, and says that it is now `state`.
    fn write(&self, request: &Request, noun: &str, state: &str) -> Result<(), Error> {
        let object: Document<Identity> = self.api.fetch(request)?;
        let name = Resolved::new(&object.uuid, &object.name).name;
        self.output.print(&object, &format!("{noun} {name} is {state}\n"))
    }

    /// Deletes the object that `lookup` finds in a collection.
    fn delete(&self, noun: &str, collection: &str, lookup: &Request) -> Result<(), Error> {
        let object = self.resolve(lookup)?;
        self.api.send(&Request::new(Method::DELETE, &[collection, &object.uuid])?.waits_for_engine())?;
        // The response is the same if the member has stopped waiting for the engine.
        let request = Request::get(&[collection, &object.uuid])?;
        let is_gone = self.api.send_unless(&request, &[StatusCode::NOT_FOUND])?.is_none();
        self.confirm(noun, &object, if is_gone { "deleted" } else { "being deleted" })
    }

    fn confirm(&self, noun: &str, object: &Resolved, state: &str) -> Result<(), Error> {
        self.output
            .print(&serde_json::json!({"uuid": object.uuid}), &format!("{noun} {} is {state}\n", object.name))
    }
}

/// Converts a command's exit code to an exit status of this process.
fn exit_status(code: Option<i64>) -> Result<u8, Error> {
    let Some(code) = code else {
        return Err(Error::Refused("the command has run, but its exit status is unknown".to_owned()));
    };
    Ok(u8::try_from(code).unwrap_or(u8::MAX))
}

/// Returns the file that an argument names, where `-` is standard input.
fn file_or_stdin(argument: &Path) -> &Path {
    if argument.as_os_str() == "-" { Path::new("/dev/stdin") } else { argument }
}
