//! Key pair commands. Key pairs are also deleted with their cluster (`cluster::completion`).

use crate::{
    Change,
    cluster::{self, Cluster, Status},
    cluster_secrets::{
        self,
        apply::{ExpectedCas, validate_secrets},
    },
    command::{KeyPairCreate, KeyPairDelete},
    context::{Abort, CommandResult, Context, check_revision, done_to, refuse},
    event::EventDraft,
    keypair::{KeyPair, PER_CLUSTER, query},
    message::Message,
    outcome::Class,
    quota::{Resource, counter},
    record::{self, Index},
};

/// Creates a key pair.
pub(crate) fn create(context: &mut Context<'_>, command: &KeyPairCreate) -> CommandResult {
    let cluster = validate_create(context, command)?;
    counter::charge_actor(context, Resource::X509KeyPair)?;
    if let Some(secrets) = &command.secrets {
        cluster_secrets::apply::keep(context, cluster.id, secrets)?;
    }
    let pair = KeyPair {
        id: command.id,
        serial: context.serial(|meta| &mut meta.key_pairs),
        revision: context.index,
        project_id: context.actor.project_id.clone(),
        user_id: context.actor.user_id.clone(),
        cluster: cluster.id,
        spec: command.spec.clone(),
        created_ms: context.wall_ms,
    };
    record::replace(context.tables, None, &pair);
    context.changes.push(Change::Cluster(cluster.id));
    context.event(EventDraft::key_pair(&pair, "created"));
    done_to(pair.id.bytes(), pair.revision)
}

/// Validates the request and returns its cluster.
fn validate_create(context: &Context<'_>, command: &KeyPairCreate) -> Result<Cluster, Abort> {
    if record::exists::<KeyPair>(context.tables, command.id.bytes())? {
        return refuse(
            Class::Conflict,
            "keypair-exists",
            Message::Exists { noun: "key pair", id: command.id.uuid() },
        );
    }
    let cluster = cluster::query::by_id(context.tables, command.cluster)?;
    let Some(cluster) = cluster.filter(|cluster| context.scope().sees(&cluster.project_id)) else {
        return refuse(
            Class::Missing,
            "cluster-missing",
            format!("cluster {} could not be found", command.cluster),
        );
    };
    if cluster.status() == Status::DeleteInProgress {
        return refuse(
            Class::Invalid,
            "cluster-deleting",
            format!("cluster {} is being deleted", cluster.id),
        );
    }
    if command.spec.private_key.is_some() != command.secrets.is_some() {
        return refuse(Class::Invalid, "data-key-missing", Message::PrivateKeyWithoutDataKey);
    }
    if let Some(secrets) = &command.secrets {
        validate_secrets(context, cluster.id, secrets, ExpectedCas::None)?;
    }
    let there = record::keys_by::<KeyPair>(
        context.tables,
        Index::KeyPairByCluster,
        cluster.id.bytes(),
        16,
        PER_CLUSTER,
    )?
    .len();
    if there >= PER_CLUSTER {
        return refuse(
            Class::Conflict,
            "too-many-keypairs",
            format!("cluster {} has {PER_CLUSTER} key pairs already", cluster.id),
        );
    }
    Ok(cluster)
}

/// Removes a key pair.
pub(crate) fn delete(context: &mut Context<'_>, command: &KeyPairDelete) -> CommandResult {
    let found = query::by_id(context.tables, command.id)?;
    let Some(pair) = found.filter(|pair| context.scope().sees(&pair.project_id)) else {
        return refuse(
            Class::Missing,
            "keypair-missing",
            format!("key pair {} could not be found", command.id),
        );
    };
    check_revision(command.expected_revision, pair.revision)?;
    record::delete(context.tables, &pair);
    counter::release(context.tables, Resource::X509KeyPair, &pair.project_id)?;
    context.changes.push(Change::Cluster(pair.cluster));
    context.event(EventDraft::key_pair(&pair, "deleted"));
    done_to(pair.id.bytes(), context.index)
}
