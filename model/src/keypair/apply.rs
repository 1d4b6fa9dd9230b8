//! Key pairs are made and removed by clients; they go with their cluster, too (`cluster::ending`).

use crate::{
    Change,
    cluster::{self, Cluster, Status},
    command::{KeyPairCreate, KeyPairDelete},
    context::{Answer, Context, Stop, done_to, refuse, still_at},
    event::Note,
    keypair::{KeyPair, PER_CLUSTER, query},
    outcome::Class,
    quota::{Resource, counter},
    record::{self, Index},
    safe::{
        self,
        apply::{Brings, acceptable},
    },
};

/// Makes a key pair.
pub(crate) fn create(context: &mut Context<'_>, command: &KeyPairCreate) -> Answer {
    let cluster = hosting(context, command)?;
    counter::charge_actor(context, Resource::X509KeyPair)?;
    if let Some(secrets) = &command.secrets {
        safe::apply::keep(context, cluster.id, secrets)?;
    }
    let pair = KeyPair {
        id: command.id,
        serial: context.serial(|meta| &mut meta.key_pairs),
        revision: context.index,
        project_id: context.actor.project_id.clone(),
        user_id: context.actor.user_id.clone(),
        cluster: cluster.id,
        wish: command.wish.clone(),
        created_ms: context.wall_ms,
    };
    record::replace(context.tables, None, &pair);
    context.changes.push(Change::Cluster(cluster.id));
    context.event(Note::key_pair(&pair, "created"));
    done_to(pair.id.bytes(), pair.revision)
}

/// The cluster, if it can take this key pair.
fn hosting(context: &Context<'_>, command: &KeyPairCreate) -> Result<Cluster, Stop> {
    if record::exists::<KeyPair>(context.tables, command.id.bytes())? {
        return refuse(Class::Conflict, "keypair-exists", format!("there is a key pair {} already", command.id));
    }
    let cluster = cluster::query::by_id(context.tables, command.cluster)?;
    let Some(cluster) = cluster.filter(|cluster| context.scope().sees(&cluster.project_id)) else {
        return refuse(Class::Missing, "cluster-missing", format!("cluster {} could not be found", command.cluster));
    };
    if cluster.status() == Status::DeleteInProgress {
        return refuse(Class::Invalid, "cluster-deleting", format!("cluster {} is being deleted", cluster.id));
    }
    if command.wish.private_key.is_some() != command.secrets.is_some() {
        return refuse(Class::Invalid, "data-key-missing", "a private key comes sealed, with the data key under which it is");
    }
    if let Some(secrets) = &command.secrets {
        acceptable(context, cluster.id, secrets, Brings::Nothing)?;
    }
    let there = record::keys_by::<KeyPair>(context.tables, Index::KeyPairByCluster, cluster.id.bytes(), 16, PER_CLUSTER)?.len();
    if there >= PER_CLUSTER {
        return refuse(Class::Conflict, "too-many-keypairs", format!("cluster {} has {PER_CLUSTER} key pairs already", cluster.id));
    }
    Ok(cluster)
}

/// Removes a key pair.
pub(crate) fn delete(context: &mut Context<'_>, command: &KeyPairDelete) -> Answer {
    let found = query::by_id(context.tables, command.id)?;
    let Some(pair) = found.filter(|pair| context.scope().sees(&pair.project_id)) else {
        return refuse(Class::Missing, "keypair-missing", format!("key pair {} could not be found", command.id));
    };
    still_at(command.expected_revision, pair.revision)?;
    record::delete(context.tables, &pair);
    counter::release(context.tables, Resource::X509KeyPair, &pair.project_id)?;
    context.changes.push(Change::Cluster(pair.cluster));
    context.event(Note::key_pair(&pair, "deleted"));
    done_to(pair.id.bytes(), context.index)
}
