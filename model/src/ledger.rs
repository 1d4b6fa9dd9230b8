//! A cluster's ledger: the rows in which its provisioner records nodes and cloud resources.
//!
//! The values belong to the driver, so a new field needs no cluster version. Apply guarantees the rest: only
//! the current owner writes, a write is atomic and fails if a row has changed since it was read, and the rows
//! are deleted with the cluster.

use prost::Message;
use sha2::{Digest as _, Sha256};

use crate::{
    cluster_secrets,
    command::LedgerWrite,
    context::{CommandResult, Context, done, refuse, require_revision},
    id::ClusterId,
    outcome::Class,
    ownership,
    record::{self, Record},
    tables::{Fault, KeyRange, View, Visit, table},
};

/// Starts the name of each row that a node's join token opens.
pub const TOKEN_PREFIX: &str = "token/";

/// The row of a cluster that members reach only through tunnels. Its value is the [`digest`] of the secret
/// that opens one.
pub const TUNNEL: &str = "tunnel";
/// The longest name of a row, in bytes.
const MAX_NAME: usize = 512;

/// One row as stored.
#[derive(Clone, PartialEq, Message)]
pub struct LedgerRow {
    /// The cluster.
    #[prost(message, required, tag = "1")]
    pub cluster: ClusterId,
    /// The row's name, unique in its cluster.
    #[prost(string, tag = "2")]
    pub name: String,
    /// Log index of the last change.
    #[prost(uint64, tag = "3")]
    pub revision: u64,
    /// The driver's data. It holds no secret.
    #[prost(bytes = "vec", tag = "4")]
    pub value: Vec<u8>,
}

impl Record for LedgerRow {
    const TABLE: u8 = table::LEDGER;
    fn key(&self) -> Vec<u8> {
        key(self.cluster, &self.name)
    }
}

fn key(cluster: ClusterId, name: &str) -> Vec<u8> {
    [cluster.bytes().as_slice(), name.as_bytes()].concat()
}

/// Returns the SHA-256 that stands for a node's secret, in hexadecimal.
pub fn digest(secret: &str) -> String {
    data_encoding::HEXLOWER.encode(&Sha256::digest(secret))
}

/// Returns the row with this name.
pub fn row(view: &(impl View + ?Sized), cluster: ClusterId, name: &str) -> Result<Option<LedgerRow>, Fault> {
    record::get(view, &key(cluster, name))
}

/// Returns the rows whose names start with `prefix`, ordered by name.
pub fn rows(view: &(impl View + ?Sized), cluster: ClusterId, prefix: &str) -> Result<Vec<LedgerRow>, Fault> {
    let mut rows = Vec::new();
    let range = KeyRange::prefix(&record::full_key(table::LEDGER, &key(cluster, prefix)));
    view.scan(range, &mut |key, value| {
        rows.push(record::decode(key, value));
        Visit::Continue
    })?;
    rows.into_iter().collect()
}

/// Makes all changes of a command, or none.
pub(crate) fn write(context: &mut Context<'_>, command: LedgerWrite) -> CommandResult {
    let LedgerWrite { cluster, epoch, changes, secret } = command;
    ownership::apply::ensure_current(context.tables, cluster, epoch)?;
    for change in &changes {
        if !(1..=MAX_NAME).contains(&change.name.len()) {
            return refuse(
                Class::Invalid,
                "row-name-invalid",
                format!("the name of a ledger's row must have 1 to {MAX_NAME} bytes"),
            );
        }
        if let Some(expected) = change.expected_revision {
            let present = row(context.tables, cluster, &change.name)?.map_or(0, |row| row.revision);
            require_revision(expected, present)?;
        }
    }
    if let Some(secret) = secret {
        cluster_secrets::apply::store_provisioner_secret(context, cluster, secret)?;
    }
    for change in changes {
        let row = LedgerRow { cluster, name: change.name, revision: context.index, value: Vec::new() };
        match change.value {
            Some(value) => record::replace(context.tables, None, &LedgerRow { value, ..row }),
            None => record::delete(context.tables, &row),
        }
    }
    done(context.index)
}

/// Deletes the rows of a deleted cluster.
pub(crate) fn remove(context: &mut Context<'_>, cluster: ClusterId) -> Result<(), Fault> {
    for row in rows(context.tables, cluster, "")? {
        record::delete(context.tables, &row);
    }
    Ok(())
}

/// A ledger as users see it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// The cloud resources, oldest first.
    pub resources: Vec<Resource>,
    /// The intended nodes.
    pub nodes: Vec<NodeProgress>,
    /// The failures that the last change has met.
    pub problems: Vec<String>,
    /// The first boot that has failed since the last operation began.
    pub failed_boot: Option<FailedBoot>,
}

/// The report of a node whose boot has failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailedBoot {
    /// The node's name.
    pub node: String,
    /// The cause.
    pub reason: String,
    /// The ends of its logs.
    pub log: String,
}

/// A cloud resource that exists, or may.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Resource {
    /// Its type, such as `port`.
    pub kind: &'static str,
    /// Its job, such as `port of minion-0`.
    pub role: String,
    /// The cloud's ID, once it is known.
    pub id: Option<String>,
    /// Its state, such as `ready`.
    pub state: &'static str,
    /// Whether it is the user's, and outlives the cluster.
    pub is_borrowed: bool,
}

/// The progress of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeProgress {
    /// The node's name.
    pub name: String,
    /// The name of its node group.
    pub group: String,
    /// Its stage, such as `booting`.
    pub stage: &'static str,
    /// The cause of a failure, or the step that a booting node is waiting for.
    pub reason: Option<String>,
}
