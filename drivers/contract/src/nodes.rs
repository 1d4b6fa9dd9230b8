//! Checks for provisioners with default node groups, with additional groups, and without groups.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use drivers_core::{
    Class, DesiredCluster, Error, Mark, NodeEdit, ObservedNode, Progress, Provisioner, Registry,
};
use model::{
    cluster::Status,
    id::OperationId,
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup, ROLE_MASTER, ROLE_WORKER},
    template::TemplateSpec,
};
use uuid::Uuid;

use super::{CheckResult, ensure, fails, provision::PATIENCE, succeeds};

/// The name of the additional node group.
const POOL: &str = "pool";

/// A provisioner and the cluster under test.
struct TestCluster {
    provisioner: Arc<dyn Provisioner>,
    desired: DesiredCluster,
    operation: OperationId,
}

impl TestCluster {
    fn mark(&self, epoch: u64) -> Mark {
        Mark { cluster: self.desired.id, epoch, operation: self.operation }
    }

    /// Returns a node group that is being updated.
    fn group(&self, serial: u64, name: &str, role: &str, node_count: u32) -> NodeGroup {
        NodeGroup {
            id: Uuid::from_u128(self.desired.id.uuid().as_u128().wrapping_add(serial.into())).into(),
            serial,
            cluster: self.desired.id,
            name: name.to_owned(),
            role: role.to_owned(),
            node_count,
            is_default: name != POOL,
            image_id: Some(self.desired.template.image_id.clone()),
            status: Status::UpdateInProgress.into(),
            ..NodeGroup::default()
        }
    }

    /// Sets the desired sizes of the default groups.
    fn sized(&mut self, masters: u32, workers: u32) {
        self.desired.groups = vec![
            self.group(1, DEFAULT_MASTER, ROLE_MASTER, masters),
            self.group(2, DEFAULT_WORKER, ROLE_WORKER, workers),
        ];
    }

    /// Sets the desired additional group.
    fn pooled(&mut self, pool: NodeGroup) {
        self.desired.groups.retain(|group| group.is_default);
        self.desired.groups.push(pool);
    }

    /// Returns the node IDs of the additional group.
    async fn pool(&self) -> Result<BTreeSet<String>, String> {
        let mut nodes = self.nodes().await?;
        nodes.retain(|node| node.group.as_deref() == Some(POOL));
        Ok(ids(&nodes))
    }

    async fn nodes(&self) -> Result<Vec<ObservedNode>, String> {
        succeeds("nodes", self.provisioner.list_nodes(&self.desired).await)?
            .ok_or_else(|| "does not hold: it keeps machines in groups".to_owned())
    }

    async fn workers(&self) -> Result<Vec<ObservedNode>, String> {
        let mut nodes = self.nodes().await?;
        nodes.retain(|node| !node.master);
        Ok(nodes)
    }

    async fn resized(&self, epoch: u64) -> CheckResult {
        let mark = self.mark(epoch);
        until_done("update", || self.provisioner.update(&mark, &self.desired)).await
    }

    async fn removed(&self, epoch: u64, nodes: &[String]) -> CheckResult {
        let mark = self.mark(epoch);
        until_done("remove nodes", || {
            self.provisioner.edit_nodes(&mark, &self.desired, NodeEdit::Remove(nodes))
        })
        .await
    }

    async fn replaced(&self, epoch: u64, node: &str) -> CheckResult {
        let mark = self.mark(epoch);
        until_done("replace a node", || {
            self.provisioner.edit_nodes(&mark, &self.desired, NodeEdit::Replace(node))
        })
        .await
    }

    async fn upgraded(&self, epoch: u64, to: &TemplateSpec, nodes: &[String]) -> CheckResult {
        let mark = self.mark(epoch);
        until_done("upgrade", || {
            self.provisioner.edit_nodes(&mark, &self.desired, NodeEdit::Upgrade(to, nodes))
        })
        .await
    }
}

/// Checks that groups get their sizes, and that exactly the named nodes are removed, replaced or upgraded,
/// even if calls are interrupted.
///
/// `desired` must be a cluster that does not exist yet, with a template. The suite sets its groups.
pub async fn nodes(registry: &Registry, desired: &DesiredCluster, seed: u128) -> CheckResult {
    let provisioner = succeeds("finding the driver", registry.provisioner(desired))?;
    let mut cluster = TestCluster {
        provisioner,
        desired: desired.clone(),
        operation: OperationId::new(Uuid::from_u128(seed)),
    };
    cluster.sized(1, 3);
    let mark = cluster.mark(1);
    until_done("create", || cluster.provisioner.create(&mark, &cluster.desired)).await?;
    let first = cluster.nodes().await?;
    ensure(
        first.len() == 4 && first.iter().filter(|node| node.master).count() == 1,
        "there are as many machines as were asked for",
    )?;
    ensure(
        first.iter().all(|node| node.group.is_some() && !node.external_id.is_empty() && node.ready),
        "each has a group and an id, and is ready",
    )?;
    ensure(first.is_sorted_by(|a, b| a.name <= b.name), "machines come in the order of their names")?;
    ensure(ids(&first).len() == first.len(), "no machine is shown twice")?;
    sizes(&mut cluster).await?;
    batches(&mut cluster).await?;
    upgrades(&mut cluster).await?;
    interrupted(&mut cluster).await?;
    credentials(&cluster).await?;
    let mark = cluster.mark(31);
    until_done("delete", || cluster.provisioner.delete(&mark, &cluster.desired)).await?;
    let error = fails(
        "removing a machine of what is gone",
        cluster
            .provisioner
            .edit_nodes(&cluster.mark(32), &cluster.desired, NodeEdit::Remove(&["x".to_owned()]))
            .await,
    )?;
    ensure(error.class() == Class::Gone, "a machine of what is gone is gone")
}

async fn sizes(cluster: &mut TestCluster) -> CheckResult {
    let before = cluster.workers().await?;
    cluster.sized(1, 5);
    cluster.resized(2).await?;
    let more = cluster.workers().await?;
    ensure(more.len() == 5 && ids(&before).is_subset(&ids(&more)), "a group grows and keeps what it has")?;
    cluster.resized(2).await?;
    ensure(cluster.workers().await? == more, "the same size again changes nothing")?;
    cluster.sized(1, 4);
    cluster.resized(3).await?;
    let fewer = cluster.workers().await?;
    ensure(fewer.len() == 4 && ids(&fewer).is_subset(&ids(&more)), "a group shrinks")
}

async fn batches(cluster: &mut TestCluster) -> CheckResult {
    let before = cluster.workers().await?;
    // Neither the first nor the last, which a backend might choose by itself.
    let named: Vec<String> = before.iter().skip(1).take(2).map(|node| node.external_id.clone()).collect();
    cluster.sized(1, 2);
    cluster.removed(4, &named).await?;
    let stay: BTreeSet<String> = ids(&before).into_iter().filter(|id| !named.contains(id)).collect();
    ensure(ids(&cluster.workers().await?) == stay, "exactly those that were named are gone")?;
    cluster.removed(5, &named).await?;
    ensure(ids(&cluster.workers().await?) == stay, "what is gone already takes nothing else along")?;
    cluster.resized(5).await?;
    ensure(ids(&cluster.workers().await?) == stay, "and the size is what was asked for")?;
    let old = stay.first().cloned().unwrap_or_default();
    cluster.replaced(6, &old).await?;
    let after = ids(&cluster.workers().await?);
    ensure(
        after.len() == 2 && !after.contains(&old) && after.intersection(&stay).count() == 1,
        "one machine stands in the place of another",
    )?;
    cluster.replaced(7, &old).await?;
    ensure(ids(&cluster.workers().await?) == after, "the same machine is replaced once")
}

/// Checks rolling upgrades, or that the driver rejects them with an explanation.
async fn upgrades(cluster: &mut TestCluster) -> CheckResult {
    if let Err(error) = cluster
        .provisioner
        .edit_nodes(&cluster.mark(8), &cluster.desired, NodeEdit::Upgrade(&cluster.desired.template, &[]))
        .await
        && error.class() == Class::Refused
    {
        cluster.sized(1, 3);
        cluster.resized(11).await?;
        return ensure(error.to_string().len() > 20, "what cannot be done is refused in plain words");
    }
    let to = TemplateSpec {
        image_id: format!("{}-next", cluster.desired.template.image_id),
        ..cluster.desired.template.clone()
    };
    let new = |node: &ObservedNode| node.image.as_deref() == Some(to.image_id.as_str());
    let before = cluster.nodes().await?;
    ensure(!before.iter().any(new), "nothing is upgraded by itself")?;
    let mut done = BTreeSet::new();
    for node in &before {
        for epoch in [8, 9] {
            cluster.upgraded(epoch, &to, std::slice::from_ref(&node.external_id)).await?;
        }
        done.insert(node.name.clone());
        let now = cluster.nodes().await?;
        let existing: BTreeSet<String> =
            now.iter().filter(|node| new(node)).map(|node| node.name.clone()).collect();
        ensure(
            existing == done && now.len() == before.len(),
            "exactly those machines are upgraded whose turn it was",
        )?;
    }
    cluster.upgraded(10, &to, &[]).await?;
    cluster.sized(1, 3);
    cluster.resized(11).await?;
    ensure(cluster.nodes().await?.iter().all(new), "machines to come are of the new template")
}

/// Checks that a rotation is idempotent and keeps the nodes, or is rejected with an explanation. The traits
/// do not expose credentials, so this cannot check that they changed.
async fn credentials(cluster: &TestCluster) -> CheckResult {
    let before = ids(&cluster.nodes().await?);
    let Some(credentials) = cluster.provisioner.credentials() else { return Ok(()) };
    match credentials.rotate(&cluster.mark(30), &cluster.desired, 1).await {
        Err(error) if error.class() == Class::Refused => {
            ensure(error.to_string().len() > 20, "what cannot be done is refused in plain words")?;
        }
        _ => {
            let again = cluster.mark(31);
            until_done("rotate once more", || credentials.rotate(&again, &cluster.desired, 1)).await?;
        }
    }
    ensure(ids(&cluster.nodes().await?) == before, "no machine is made or lost by it")
}

/// Checks that a replacement which is cancelled, and repeated by a new owner, replaces one node.
async fn interrupted(cluster: &mut TestCluster) -> CheckResult {
    for moment in 0..6 {
        let before = cluster.workers().await?;
        let Some(old) = before.first().map(|node| node.external_id.clone()) else {
            return ensure(false, "there are machines");
        };
        let cancel_after = Duration::from_millis(4 * moment);
        drop(
            tokio::time::timeout(
                cancel_after,
                cluster.provisioner.edit_nodes(
                    &cluster.mark(12 + moment),
                    &cluster.desired,
                    NodeEdit::Replace(&old),
                ),
            )
            .await,
        );
        cluster.replaced(13 + moment, &old).await?;
        let after = cluster.workers().await?;
        ensure(
            after.len() == before.len()
                && ids(&after).intersection(&ids(&before)).count() == before.len() - 1,
            "a replacement that was cut short replaces one machine",
        )?;
    }
    Ok(())
}

/// Checks that an additional group is created once despite interruptions, changes independently, and is
/// deleted with its cluster.
///
/// `desired` is as for [`nodes`].
pub async fn groups(registry: &Registry, desired: &DesiredCluster, seed: u128) -> CheckResult {
    let provisioner = succeeds("finding the driver", registry.provisioner(desired))?;
    let mut cluster = TestCluster {
        provisioner,
        desired: desired.clone(),
        operation: OperationId::new(Uuid::from_u128(seed)),
    };
    cluster.sized(1, 2);
    let mark = cluster.mark(1);
    until_done("create", || cluster.provisioner.create(&mark, &cluster.desired)).await?;
    let first = ids(&cluster.nodes().await?);
    for (moment, serial) in (1..=5).zip(3..) {
        cluster.pooled(cluster.group(serial, POOL, ROLE_WORKER, 2));
        let cancel_after = Duration::from_millis(3 * moment);
        let former = cluster.mark(10 * moment);
        drop(tokio::time::timeout(cancel_after, cluster.provisioner.update(&former, &cluster.desired)).await);
        cluster.resized(10 * moment + 1).await?;
        let pool = cluster.pool().await?;
        let all = ids(&cluster.nodes().await?);
        ensure(
            pool.len() == 2 && all.len() == first.len() + 2 && first.is_subset(&all),
            "a further group is made beside the others, and once",
        )?;

        let named: Vec<String> = pool.iter().take(1).cloned().collect();
        cluster.pooled(cluster.group(serial, POOL, ROLE_WORKER, 1));
        cluster.removed(10 * moment + 2, &named).await?;
        cluster.resized(10 * moment + 3).await?;
        let left: BTreeSet<String> = pool.into_iter().filter(|id| !named.contains(id)).collect();
        ensure(cluster.pool().await? == left, "exactly that machine of it is gone that was named")?;

        cluster.pooled(NodeGroup {
            status: Status::DeleteInProgress.into(),
            ..cluster.group(serial, POOL, ROLE_WORKER, 0)
        });
        cluster.removed(10 * moment + 4, &left.into_iter().collect::<Vec<_>>()).await?;
        cluster.resized(10 * moment + 5).await?;
        ensure(ids(&cluster.nodes().await?) == first, "a group that is to go goes, and nothing else does")?;
    }
    cluster.pooled(cluster.group(20, POOL, ROLE_WORKER, 1));
    cluster.resized(100).await?;
    let mark = cluster.mark(101);
    until_done("delete", || cluster.provisioner.delete(&mark, &cluster.desired)).await?;
    ensure(
        succeeds("look", cluster.provisioner.look(&cluster.desired).await)?.is_none(),
        "all groups go with their cluster",
    )
}

/// Checks that a provisioner without groups reports that, and rejects node operations with an explanation.
/// The cluster need not exist.
pub async fn without_nodes(registry: &Registry, desired: &DesiredCluster, seed: u128) -> CheckResult {
    let provisioner = succeeds("finding the driver", registry.provisioner(desired))?;
    let mark = Mark { cluster: desired.id, epoch: 1, operation: OperationId::new(Uuid::from_u128(seed)) };
    ensure(
        succeeds("nodes", provisioner.list_nodes(desired).await)?.is_none(),
        "it says that it keeps no machines in groups",
    )?;
    let names = ["x".to_owned()];
    let answers = [
        fails("remove nodes", provisioner.edit_nodes(&mark, desired, NodeEdit::Remove(&names)).await)?,
        fails("replace a node", provisioner.edit_nodes(&mark, desired, NodeEdit::Replace("x")).await)?,
        fails(
            "upgrade",
            provisioner.edit_nodes(&mark, desired, NodeEdit::Upgrade(&desired.template, &[])).await,
        )?,
    ];
    ensure(
        answers.iter().all(|error| error.class() == Class::Refused && error.to_string().len() > 20),
        "it refuses in plain words",
    )
}

fn ids(nodes: &[ObservedNode]) -> BTreeSet<String> {
    nodes.iter().map(|node| node.external_id.clone()).collect()
}

/// Repeats a call until it is done.
async fn until_done<T, F: Future<Output = Result<Progress<T>, Error>>>(
    what: &str,
    mut call: impl FnMut() -> F,
) -> CheckResult {
    for _ in 0..PATIENCE {
        match call().await {
            Ok(Progress::Done(_)) => return Ok(()),
            Ok(Progress::Working { poll_after: wait }) | Err(Error::Busy { retry_after: wait, .. }) => {
                tokio::time::sleep(wait).await
            }
            Err(error) => return Err(format!("{what} must succeed, but: {error:?}")),
        }
    }
    Err(format!("{what} must end, but goes on and on"))
}
