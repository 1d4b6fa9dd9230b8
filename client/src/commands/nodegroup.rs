//! `jeroboam nodegroup`

use clap::{Args, Subcommand};
use http::Method;
use serde_json::{Value, json};

use super::{
    Client,
    change::Change,
    cluster::{Named, NewSize, Rollout},
    confirm::Consent,
    fields::{self, Pair, Patch, parse_pair},
};
use crate::{Error, api::Request};

const GROUPS: &str = "nodegroups";

#[derive(Debug, Subcommand)]
pub(crate) enum NodeGroup {
    /// List a cluster's node groups
    #[command(visible_alias = "ls")]
    List(Named),
    /// Show a node group
    Show(Target),
    /// Add a node group to a cluster
    Create(Create),
    /// Set a group's number of nodes
    Resize {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        resize: NewSize,
    },
    /// Change a group's flavor, image, labels, taints or limits
    Update {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        patch: Patch,
        #[command(flatten)]
        rollout: Rollout,
    },
    /// Delete a node group and its nodes
    #[command(visible_alias = "rm")]
    Delete {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        change: Change,
        #[command(flatten)]
        consent: Consent,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// The cluster's name or UUID
    cluster: String,
    /// The node group's name or UUID
    nodegroup: String,
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// The cluster's name or UUID
    cluster: String,
    /// The new group's name
    name: String,
    /// The number of nodes [default: 1]
    #[arg(long, value_name = "COUNT")]
    nodes: Option<u32>,
    /// The fewest nodes that the group may have
    #[arg(long, value_name = "COUNT")]
    min_nodes: Option<u32>,
    /// The most nodes that the group may have
    #[arg(long, value_name = "COUNT")]
    max_nodes: Option<u32>,
    /// The nodes' flavor [default: the cluster's]
    #[arg(long)]
    flavor: Option<String>,
    /// The nodes' image [default: the template's]
    #[arg(long)]
    image: Option<String>,
    /// Set labels of the group, in addition to the cluster's
    #[arg(long, alias = "labels", value_name = "KEY=VALUE[,…]", value_parser = parse_pair)]
    label: Vec<Pair>,
    /// Set a Kubernetes label on each node
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_pair)]
    node_label: Vec<Pair>,
    /// Set a Kubernetes taint on each node, as in gpu=true:NoSchedule
    #[arg(long, value_name = "KEY[=VALUE]:EFFECT", value_parser = parse_taint)]
    taint: Vec<Value>,
    /// Set any other field of the API, as in role=ingress
    #[arg(long, value_name = "FIELD=VALUE", value_parser = parse_pair)]
    field: Vec<Pair>,
    #[command(flatten)]
    change: Change,
}

fn parse_taint(text: &str) -> Result<Value, String> {
    let (pair, effect) = text.rsplit_once(':').ok_or("must be KEY:EFFECT or KEY=VALUE:EFFECT")?;
    let (key, value) = match pair.split_once('=') {
        Some((key, value)) => (key, Some(value)),
        None => (pair, None),
    };
    Ok(json!({"key": key, "value": value, "effect": effect}))
}

impl Create {
    fn run(&self, client: &Client) -> Result<(), Error> {
        let body = json!({
            "name": self.name,
            "node_count": self.nodes,
            "min_node_count": self.min_nodes,
            "max_node_count": self.max_nodes,
            "flavor_id": self.flavor,
            "image_id": self.image,
            "node_labels": fields::dictionary(&super::labels::split_node_labels(&self.node_label))?,
            "node_taints": fields::unless_empty(&self.taint),
        });
        let body = fields::extend(body, &self.field)?;
        let body = fields::with_merged_labels(body, &self.label)?;
        let cluster = client.cluster(&self.cluster)?;
        let request = Request::new(Method::POST, &["clusters", &cluster.uuid, GROUPS])?;
        self.change.submit(client, &cluster, request.json(body))
    }
}

impl NodeGroup {
    pub(super) fn run(&self, client: &Client) -> Result<(), Error> {
        match self {
            Self::List(Named { cluster }) => {
                let columns = [
                    "name",
                    "role",
                    "status",
                    "node_count",
                    "min_node_count",
                    "max_node_count",
                    "flavor_id",
                    "image_id",
                ];
                client.list(&Request::get(&["clusters", cluster, GROUPS])?, GROUPS, &columns)
            }
            Self::Show(Target { cluster, nodegroup }) => {
                client.show(&Request::get(&["clusters", cluster, GROUPS, nodegroup])?)
            }
            Self::Create(create) => create.run(client),
            Self::Resize { target, resize } => resize.run(client, &target.cluster, Some(&target.nodegroup)),
            Self::Update { target, patch, rollout } => {
                rollout.patch(client, &target.cluster, &[GROUPS, &target.nodegroup], patch)
            }
            Self::Delete { target, change, consent } => {
                let cluster = client.cluster(&target.cluster)?;
                if !change.plan {
                    consent.ask(&format!(
                        "Delete node group {:?} of cluster {}, with its nodes?",
                        target.nodegroup, cluster.name
                    ))?;
                }
                let path = ["clusters", &cluster.uuid, GROUPS, &target.nodegroup];
                change.submit(client, &cluster, Request::new(Method::DELETE, &path)?)
            }
        }
    }
}
