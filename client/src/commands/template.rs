//! `jeroboam template`

use clap::{Args, Subcommand};
use http::Method;
use serde_json::json;

use super::{
    Client,
    confirm::Consent,
    fields::{self, Pair, Patch, parse_pair},
};
use crate::{Error, api::Request};

pub(super) const TEMPLATES: &str = "clustertemplates";

#[derive(Debug, Subcommand)]
pub(crate) enum Template {
    /// List the project's templates and the public ones
    #[command(visible_alias = "ls")]
    List,
    /// Show a template
    Show {
        /// The template's name or UUID
        template: String,
    },
    /// Create a template
    Create(Create),
    /// Change a template
    Update {
        /// The template's name or UUID
        template: String,
        #[command(flatten)]
        patch: Patch,
    },
    /// Delete a template that no cluster uses
    #[command(visible_alias = "rm")]
    Delete {
        /// The template's name or UUID
        template: String,
    },
    /// List the templates that the operator has marked as current, deprecated or expired
    Catalog,
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// The new template's name
    name: String,
    /// The container orchestration engine: kubernetes, swarm, swarm-mode or mesos
    #[arg(long)]
    coe: String,
    /// The nodes' image
    #[arg(long)]
    image: String,
    /// The driver, such as openstack, heat or local [default: the cloud's for the engine]
    #[arg(long)]
    driver: Option<String>,
    /// The workers' flavor
    #[arg(long)]
    flavor: Option<String>,
    /// The masters' flavor
    #[arg(long, value_name = "FLAVOR")]
    master_flavor: Option<String>,
    /// The SSH key pair
    #[arg(long)]
    keypair: Option<String>,
    /// The network for floating IPs
    #[arg(long, value_name = "NETWORK")]
    external_network: Option<String>,
    /// Set labels
    #[arg(long, alias = "labels", value_name = "KEY=VALUE[,…]", value_parser = parse_pair)]
    label: Vec<Pair>,
    /// Set any other field of the API, as in master_lb_enabled=true
    #[arg(long, value_name = "FIELD=VALUE", value_parser = parse_pair)]
    field: Vec<Pair>,
    #[command(flatten)]
    consent: Consent,
}

impl Template {
    pub(super) fn run(&self, client: &Client) -> Result<(), Error> {
        match self {
            Self::List => client.list(
                &Request::get(&[TEMPLATES])?,
                TEMPLATES,
                &["name", "coe", "driver", "image_id", "public", "uuid"],
            ),
            Self::Show { template } => client.show(&Request::get(&[TEMPLATES, template])?),
            Self::Create(new) => {
                let body = json!({
                    "name": new.name,
                    "coe": new.coe,
                    "image_id": new.image,
                    "driver": new.driver,
                    "flavor_id": new.flavor,
                    "master_flavor_id": new.master_flavor,
                    "keypair_id": new.keypair,
                    "external_network_id": new.external_network,
                    "labels": fields::dictionary(&super::labels::split(&new.label))?,
                });
                let body = fields::extend(body, &new.field)?;
                new.consent.ask_if_used(&client.api, TEMPLATES, &new.name)?;
                client.write(&Request::new(Method::POST, &[TEMPLATES])?.json(body), "template", "created")
            }
            Self::Update { template, patch } => client.write(
                &Request::new(Method::PATCH, &[TEMPLATES, template])?.json(patch.body()?),
                "template",
                "updated",
            ),
            Self::Delete { template } => {
                client.delete("template", TEMPLATES, &Request::get(&[TEMPLATES, template])?)
            }
            Self::Catalog => client.list(
                &Request::get(&["catalog"])?,
                "catalog",
                &["name", "state", "cluster_template_id", "successor"],
            ),
        }
    }
}
