//! `jeroboam cluster`

use std::time::Duration;

use clap::{Args, Subcommand};
use http::Method;
use serde_json::{Value, json};

use super::{
    Client,
    access::Access,
    change::{Change, DEFAULT_TIMEOUT},
    confirm::{self, Consent},
    deletion::Delete,
    events::Events,
    fields::{self, Pair, Patch, parse_pair},
    operation::Operation,
    progress::Progress,
    render::{self, Width},
    snapshot::Snapshot,
    warnings,
};
use crate::{
    Error,
    api::{
        Request,
        objects::{self, Document, Ledger, Resync},
    },
    parse_duration,
};

pub(super) const CLUSTERS: &str = "clusters";
pub(super) const COLUMNS: [&str; 7] =
    ["name", "status", "health_status", "master_count", "node_count", "project_id", "uuid"];

#[derive(Debug, Subcommand)]
pub(crate) enum Cluster {
    /// List the project's clusters, or as an administrator those of all projects
    #[command(visible_alias = "ls")]
    List {
        /// Only those with this name; a trailing * matches any text
        #[arg(long)]
        name: Option<String>,
        /// Only those with this status; a leading * matches any text, as in '*_FAILED'
        #[arg(long)]
        status: Option<String>,
        #[command(flatten)]
        width: Width,
    },
    /// Show a cluster
    Show(Named),
    /// Create a cluster
    Create(Create),
    /// Change a cluster's flavors, labels, add-ons or number of masters
    Update {
        #[command(flatten)]
        target: Named,
        #[command(flatten)]
        patch: Patch,
        #[command(flatten)]
        rollout: Rollout,
    },
    /// Set the number of nodes
    Resize {
        #[command(flatten)]
        target: Named,
        #[command(flatten)]
        resize: NewSize,
        /// The node group [default: default-worker]
        #[arg(long)]
        nodegroup: Option<String>,
    },
    /// Move a cluster to another template, with its image and its version of Kubernetes
    Upgrade {
        #[command(flatten)]
        target: Named,
        /// The new template's name or UUID
        template: String,
        /// Upgrade only this node group. The two default groups, of masters and of workers, are upgraded
        /// together
        #[arg(long)]
        nodegroup: Option<String>,
        /// Also upgrade the additional node groups, except those whose label upgrade_with_cluster is false
        #[arg(long, conflicts_with = "nodegroup")]
        all_nodegroups: bool,
        #[command(flatten)]
        rollout: Rollout,
    },
    /// Stop all pods and delete all servers. The cluster keeps its address, objects and persistent volumes
    Hibernate(Action),
    /// Give a hibernated cluster new servers, at its former size
    Wake(Action),
    /// Replace the CAs, the key of service accounts and that of Secrets. All kubeconfigs and tokens end, and
    /// workloads are restarted
    RotateKeys(Action),
    /// Delete a cluster, with its containers and snapshots
    #[command(visible_alias = "rm")]
    Delete(Delete),
    /// Show the progress until a cluster is idle or deleted, and fail if its last change has failed
    Wait {
        #[command(flatten)]
        target: Named,
        /// Stop waiting after this long [default: 24h]
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        timeout: Option<Duration>,
    },
    /// Show a cluster's events
    Events(Events),
    /// List a cluster's nodes
    Nodes(Named),
    /// List a cluster's cloud resources, and the stage of each node
    Resources(Named),
    /// Give a cluster whose API has lost its floating IP a new one
    RenewAddress(Named),
    /// Bring a cluster's records in line with the cloud after a restore of the members, without touching a
    /// node
    Resync {
        #[command(flatten)]
        target: Named,
        /// Change nothing; list the differences
        #[arg(long)]
        plan: bool,
    },
    #[command(flatten)]
    Access(Access),
    /// List, show, cancel, pause, resume or retry a cluster's operations
    #[command(subcommand)]
    Operation(Operation),
    /// List, take, restore or delete snapshots of a cluster's etcd
    #[command(subcommand)]
    Snapshot(Snapshot),
}

#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The cluster's name or UUID
    pub(super) cluster: String,
}

/// A change that has no options of its own.
#[derive(Debug, Args)]
pub(crate) struct Action {
    #[command(flatten)]
    target: Named,
    #[command(flatten)]
    change: Change,
}

impl Action {
    fn run(&self, client: &Client, action: &str) -> Result<(), Error> {
        let cluster = client.cluster(&self.target.cluster)?;
        let request = Request::new(Method::POST, &[CLUSTERS, &cluster.uuid, "actions", action])?;
        self.change.submit(client, &cluster, request)
    }
}

#[derive(Debug, Args)]
pub(crate) struct Rollout {
    /// The most nodes that are replaced or removed at a time
    #[arg(long, value_name = "NODES")]
    pub(super) max_batch_size: Option<u32>,
    #[command(flatten)]
    pub(super) change: Change,
}

#[derive(Debug, Args)]
pub(crate) struct NewSize {
    /// The new number of nodes
    count: u32,
    /// Remove this node, by its name or its server's ID
    #[arg(long, value_name = "NODE")]
    remove: Vec<String>,
    #[command(flatten)]
    rollout: Rollout,
}

impl NewSize {
    pub(super) fn run(&self, client: &Client, cluster: &str, nodegroup: Option<&str>) -> Result<(), Error> {
        let nodes = fields::unless_empty(&self.remove);
        let body = json!({"node_count": self.count, "nodegroup": nodegroup, "nodes_to_remove": nodes});
        self.rollout.act(client, cluster, "resize", body)
    }
}

impl Rollout {
    fn act(&self, client: &Client, cluster: &str, action: &str, mut body: Value) -> Result<(), Error> {
        let cluster = client.cluster(cluster)?;
        body["max_batch_size"] = self.max_batch_size.into();
        let request = Request::new(Method::POST, &[CLUSTERS, &cluster.uuid, "actions", action])?;
        self.change.submit(client, &cluster, request.json(body))
    }

    /// Patches the cluster, or the object at the path `below` it.
    pub(super) fn patch(
        &self,
        client: &Client,
        cluster: &str,
        below: &[&str],
        patch: &Patch,
    ) -> Result<(), Error> {
        let body = patch.body()?;
        let cluster = client.cluster(cluster)?;
        let request = Request::new(Method::PATCH, &[&[CLUSTERS, &cluster.uuid], below].concat())?;
        self.change.submit(client, &cluster, request.query("max_batch_size", self.max_batch_size).json(body))
    }
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// The new cluster's name
    name: String,
    /// The template's name or UUID
    #[arg(long, short)]
    template: String,
    /// The number of workers [default: 1]
    #[arg(long, value_name = "COUNT")]
    nodes: Option<u32>,
    /// The number of masters [default: 1]
    #[arg(long, value_name = "COUNT")]
    masters: Option<u32>,
    /// The workers' flavor [default: the template's]
    #[arg(long)]
    flavor: Option<String>,
    /// The masters' flavor [default: the template's]
    #[arg(long, value_name = "FLAVOR")]
    master_flavor: Option<String>,
    /// The SSH key pair [default: the template's]
    #[arg(long)]
    keypair: Option<String>,
    /// Set labels, in addition to the template's
    #[arg(long, alias = "labels", value_name = "KEY=VALUE[,…]", value_parser = parse_pair)]
    label: Vec<Pair>,
    /// Set any other field of the API, as in fixed_network=private
    #[arg(long, value_name = "FIELD=VALUE", value_parser = parse_pair)]
    field: Vec<Pair>,
    #[command(flatten)]
    change: Change,
    #[command(flatten)]
    consent: Consent,
}

impl Create {
    fn run(&self, client: &Client) -> Result<(), Error> {
        let body = json!({
            "name": self.name,
            "cluster_template_id": self.template,
            "node_count": self.nodes,
            "master_count": self.masters,
            "flavor_id": self.flavor,
            "master_flavor_id": self.master_flavor,
            "keypair": self.keypair,
        });
        let body = fields::extend(body, &self.field)?;
        let body = fields::with_merged_labels(body, &self.label)?;
        if confirm::warn_if_used(&client.api, CLUSTERS, &self.name) && !self.change.plan {
            self.consent.ask("Create another?")?;
        }
        self.change.create(client, &self.name, Request::new(Method::POST, &[CLUSTERS])?.json(body))
    }
}

/// An administrator's list has the clusters of all projects, and a narrow one does not show whose they are.
fn warn_of_other_projects(client: &Client, clusters: &[Document<objects::Cluster>]) {
    let Some(first) = clusters.first().and_then(|cluster| cluster.project_id.as_ref()) else { return };
    if clusters.iter().any(|cluster| cluster.project_id.as_ref() != Some(first)) {
        note!("jeroboam: warning: these clusters belong to several projects; --wide shows them");
    } else if client.api.own_project().is_ok_and(|own| own.is_some_and(|own| own != *first)) {
        note!(
            "jeroboam: warning: these clusters belong to another project, {}",
            crate::api::printable(first)
        );
    }
}

fn list(client: &Client, name: Option<&str>, status: Option<&str>, width: &Width) -> Result<(), Error> {
    let read = |path: &str| {
        let request = Request::raw(Method::GET, path.to_owned()).query("name", name).query("status", status);
        client.api.list::<Document<objects::Cluster>>(&request.shown(), CLUSTERS)
    };
    let clusters = if client.output.json {
        read("/clusters")?
    } else {
        // Only the details have the project, and a policy may forbid them.
        match read("/clusters/detail") {
            Err(Error::Refused(_)) => read("/clusters")?,
            details => details?,
        }
    };
    if !width.is_wide() {
        warn_of_other_projects(client, &clusters);
    }
    let rows = clusters.iter().map(|cluster| &cluster.json);
    let mut columns = COLUMNS.to_vec();
    // Last, because scripts may read the other columns by their position.
    columns.extend(clusters.iter().any(|cluster| cluster.hibernation.is_some()).then_some("hibernation"));
    client.output.print(&clusters, &width.list(rows, &columns, "project_id"))
}

impl Cluster {
    pub(super) fn run(&self, client: &Client) -> Result<(), Error> {
        match self {
            Self::List { name, status, width } => list(client, name.as_deref(), status.as_deref(), width),
            Self::Show(Named { cluster }) => {
                let request = Request::get(&[CLUSTERS, cluster])?.shown();
                let cluster: Document<objects::Cluster> = client.api.fetch(&request)?;
                client.output.print(&cluster, &render::cluster(&cluster))?;
                // Scripts poll with --json, and should not read all events each time.
                if !client.output.json {
                    warnings::of_cluster(&client.api, &cluster.uuid);
                }
                Ok(())
            }
            Self::Create(create) => create.run(client),
            Self::Update { target, patch, rollout } => rollout.patch(client, &target.cluster, &[], patch),
            Self::Resize { target, resize, nodegroup } => {
                resize.run(client, &target.cluster, nodegroup.as_deref())
            }
            Self::Upgrade { target, template, nodegroup, all_nodegroups, rollout } => {
                let mut body = json!({"cluster_template": template, "nodegroup": nodegroup});
                // Older members refuse the field.
                if *all_nodegroups {
                    body["all_nodegroups"] = true.into();
                }
                rollout.act(client, &target.cluster, "upgrade", body)
            }
            Self::Hibernate(action) => action.run(client, "hibernate"),
            Self::Wake(action) => action.run(client, "wake"),
            Self::RotateKeys(action) => action.run(client, "rotate-keys"),
            Self::Delete(delete) => delete.run(client),
            Self::Wait { target, timeout } => {
                let cluster = client.cluster_or_deleted(&target.cluster)?;
                Progress::new(&client.api, &cluster, timeout.unwrap_or(DEFAULT_TIMEOUT)).of_cluster()?;
                client.output.print(
                    &json!({"cluster": cluster.uuid}),
                    &format!("cluster {}: no change is in progress\n", cluster.name),
                )
            }
            Self::Events(events) => events.run(client),
            Self::Nodes(Named { cluster }) => {
                let columns = ["name", "nodegroup", "role", "ready", "address", "external_id"];
                client.list(&Request::get(&[CLUSTERS, cluster, "nodes"])?, "nodes", &columns)
            }
            Self::Resources(Named { cluster }) => {
                let request = Request::get(&[CLUSTERS, cluster, "resources"])?;
                let ledger: Document<Ledger> = client.api.fetch(&request)?;
                client.output.print(&ledger, &render::ledger(&ledger))
            }
            Self::RenewAddress(Named { cluster }) => {
                let cluster = client.cluster(cluster)?;
                let path = [CLUSTERS, &cluster.uuid, "actions", "renew-address"];
                client.api.send(&Request::new(Method::POST, &path)?)?;
                client.confirm(
                    "cluster",
                    &cluster,
                    "getting a new address; fetch its kubeconfig once it is healthy",
                )
            }
            Self::Resync { target, plan } => {
                let request = Request::new(Method::POST, &[CLUSTERS, &target.cluster, "actions", "resync"])?;
                let request = if *plan { request.dry_run() } else { request };
                let response: Document<Resync> = client.api.fetch(&request)?;
                client.output.print(&response, &render::differences(&response))
            }
            Self::Access(access) => access.run(client),
            Self::Operation(operation) => operation.run(client),
            Self::Snapshot(snapshot) => snapshot.run(client),
        }
    }
}
