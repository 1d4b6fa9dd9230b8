//! The confidential parts of containers and workloads: environments, registry passwords and manifests.
//!
//! Each write encrypts them under a new key, which the cluster's data key encrypts in turn. Replacing the
//! data key therefore rewrites only those keys, and fits into one entry although a cluster's manifests may
//! not.
//!
//! A spec has plain text instead of an envelope if it was stored before cluster version 15, or while a member
//! had no encryption key. The leader encrypts such specs later. Each member then erases the old copies from
//! its log and its files (`Meta::plaintext_until`).

use std::{collections::BTreeMap, fmt, mem};

use prost::Message;

use super::{
    DataKey, Encrypted, Secrets,
    apply::{self, ExpectedCas},
};
use crate::{
    command::SpecEncrypt,
    container::{Container, ContainerSpec},
    context::{Abort, CommandResult, Context, done, refuse, require_revision},
    id::ClusterId,
    member::Member,
    meta,
    outcome::Class,
    record::{self, Record},
    tables::{Fault, View},
    version,
    workload::{Workload, WorkloadSpec},
};

/// An encrypted [`Plaintext`].
#[derive(Clone, PartialEq, Message)]
pub struct Envelope {
    /// The field name under which the key is encrypted. It is random, so that it also tells one write from
    /// the next.
    #[prost(string, tag = "1")]
    pub field: String,
    /// The key, encrypted with the cluster's data key.
    #[prost(message, required, tag = "2")]
    pub key: Encrypted,
    /// The contents, encrypted with that key and bound to the object's ID.
    #[prost(message, required, tag = "3")]
    pub contents: Encrypted,
}

/// The contents of an [`Envelope`]. `Debug` shows nothing.
#[derive(Clone, PartialEq, Message)]
#[prost(skip_debug)]
pub struct Plaintext {
    #[prost(btree_map = "string, string", tag = "1")]
    environment: BTreeMap<String, String>,
    #[prost(string, tag = "2")]
    registry_password: String,
    #[prost(string, tag = "3")]
    manifest: String,
    #[prost(message, optional, boxed, tag = "4")]
    previous: Option<Box<Plaintext>>,
}

impl fmt::Debug for Plaintext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Plaintext(..)")
    }
}

/// A spec with confidential parts.
pub trait Confidential {
    /// Exchanges those parts with the ones in `plaintext`.
    fn swap(&mut self, plaintext: &mut Plaintext);

    /// Returns their encrypted form.
    fn envelope(&mut self) -> &mut Option<Envelope>;

    /// Returns whether any of them is there in plain text.
    fn has_plaintext(&self) -> bool;
}

impl Confidential for ContainerSpec {
    fn swap(&mut self, plaintext: &mut Plaintext) {
        mem::swap(&mut self.environment, &mut plaintext.environment);
        if let Some(login) = &mut self.registry {
            mem::swap(&mut login.password, &mut plaintext.registry_password);
        }
        if let Some(previous) = &mut self.previous {
            previous.swap(plaintext.previous.get_or_insert_default());
        }
    }

    fn envelope(&mut self) -> &mut Option<Envelope> {
        &mut self.envelope
    }

    fn has_plaintext(&self) -> bool {
        !self.environment.is_empty()
            || self.registry.as_ref().is_some_and(|login| !login.password.is_empty())
            || self.previous.as_ref().is_some_and(|previous| previous.has_plaintext())
    }
}

impl Confidential for WorkloadSpec {
    fn swap(&mut self, plaintext: &mut Plaintext) {
        mem::swap(&mut self.manifest, &mut plaintext.manifest);
    }

    fn envelope(&mut self) -> &mut Option<Envelope> {
        &mut self.envelope
    }

    fn has_plaintext(&self) -> bool {
        !self.manifest.is_empty()
    }
}

/// A record whose spec is [`Confidential`].
pub trait HasSpec: Record {
    /// The spec's type.
    type Spec: Confidential;

    /// Returns its cluster, its serial and its revision.
    fn place(&self) -> (ClusterId, u64, u64);

    /// Returns its spec.
    fn spec(&mut self) -> &mut Self::Spec;
}

impl HasSpec for Container {
    type Spec = ContainerSpec;

    fn place(&self) -> (ClusterId, u64, u64) {
        (self.cluster, self.serial, self.revision)
    }

    fn spec(&mut self) -> &mut ContainerSpec {
        &mut self.spec
    }
}

impl HasSpec for Workload {
    type Spec = WorkloadSpec;

    fn place(&self) -> (ClusterId, u64, u64) {
        (self.cluster, self.serial, self.revision)
    }

    fn spec(&mut self) -> &mut WorkloadSpec {
        &mut self.spec
    }
}

/// Returns whether specs are encrypted now. Any member may have to decrypt one, so all need an encryption
/// key.
pub fn is_enabled(view: &(impl View + ?Sized)) -> Result<bool, Fault> {
    if meta::cluster_version(view)? < version::SERVING {
        return Ok(false);
    }
    Ok(record::all::<Member>(view)?.iter().all(|member| member.opens_secrets || member.is_invitation()))
}

/// Refuses the data key of a command unless it is the cluster's, or can become its first.
pub(crate) fn validate_key(
    context: &Context<'_>,
    cluster: ClusterId,
    data_key: Option<&DataKey>,
) -> Result<(), Abort> {
    let Some(data_key) = data_key else { return Ok(()) };
    apply::validate_secrets(context, cluster, &secrets(data_key), ExpectedCas::None)
}

/// Stores a validated data key, if it is the cluster's first.
pub(crate) fn keep_key(
    context: &mut Context<'_>,
    cluster: ClusterId,
    data_key: Option<&DataKey>,
) -> Result<(), Fault> {
    let Some(data_key) = data_key else { return Ok(()) };
    apply::keep(context, cluster, &secrets(data_key))
}

fn secrets(data_key: &DataKey) -> Secrets {
    Secrets { data_key: data_key.clone(), ..Secrets::default() }
}

/// Replaces a stored spec's plain text with an envelope. Users see no change, so the revision stays.
pub(crate) fn encrypt(context: &mut Context<'_>, command: SpecEncrypt) -> CommandResult {
    if record::exists::<Container>(context.tables, &command.object)? {
        encrypt_as::<Container>(context, command)
    } else {
        encrypt_as::<Workload>(context, command)
    }
}

fn encrypt_as<R: HasSpec>(context: &mut Context<'_>, command: SpecEncrypt) -> CommandResult {
    let Some(mut holder) = record::get::<R>(context.tables, &command.object)? else {
        return refuse(Class::Missing, "object-missing", "the container or workload has been deleted");
    };
    let (cluster, _, revision) = holder.place();
    require_revision(command.expected_revision, revision)?;
    validate_key(context, cluster, Some(&command.data_key))?;
    keep_key(context, cluster, Some(&command.data_key))?;
    holder.spec().swap(&mut Plaintext::default());
    *holder.spec().envelope() = Some(command.envelope);
    record::put(context.tables, &holder)?;
    context.meta.plaintext_until = context.index;
    done(context.index)
}
