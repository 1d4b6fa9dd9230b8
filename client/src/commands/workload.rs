//! `jeroboam pod`, `jeroboam service` and `jeroboam rc`

use std::path::PathBuf;

use clap::{Args, Subcommand};
use http::Method;
use serde_json::json;

use super::{Client, fields, file_or_stdin, session::Interaction};
use crate::{Error, api::Request};

#[derive(Debug)]
pub(super) struct Collection {
    /// The name of its command.
    pub(super) noun: &'static str,
    pub(super) path: &'static str,
    columns: &'static [&'static str],
}

pub(super) const PODS: Collection =
    Collection { noun: "pod", path: "pods", columns: &["name", "status", "images", "host", "uuid"] };
pub(super) const SERVICES: Collection =
    Collection { noun: "service", path: "services", columns: &["name", "ip", "selector", "uuid"] };
pub(super) const CONTROLLERS: Collection =
    Collection { noun: "rc", path: "rcs", columns: &["name", "replicas", "images", "uuid"] };

#[derive(Debug, Subcommand)]
pub(crate) enum Workload {
    /// List those of the project
    #[command(visible_alias = "ls")]
    List {
        /// Only those of this cluster
        #[arg(long)]
        cluster: Option<String>,
    },
    /// Show one, with its manifest
    Show(Target),
    /// Create one from a manifest
    Create {
        /// The cluster's name or UUID
        #[arg(long)]
        cluster: String,
        #[command(flatten)]
        manifest: Manifest,
    },
    /// Replace the manifest
    Update {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        manifest: Manifest,
    },
    /// Delete one
    #[command(visible_alias = "rm")]
    Delete(Target),
}

#[derive(Debug, Subcommand)]
pub(crate) enum Pod {
    #[command(flatten)]
    Workload(Workload),
    /// Print a pod's output
    Logs(InPod),
    /// Run a command in a pod, print its output, and exit with its status
    Exec {
        #[command(flatten)]
        pod: InPod,
        #[command(flatten)]
        interaction: Interaction,
        /// The command and its arguments
        #[arg(required = true, trailing_var_arg = true, value_name = "COMMAND")]
        words: Vec<String>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// Its name or UUID
    #[arg(value_name = "NAME")]
    workload: String,
    /// Look for it only in this cluster
    #[arg(long)]
    cluster: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct InPod {
    #[command(flatten)]
    target: Target,
    /// The container, if the pod has several
    #[arg(long = "container", value_name = "NAME")]
    pod_container: Option<String>,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct Manifest {
    /// The manifest, in YAML or JSON; - is standard input
    #[arg(long, short)]
    file: Option<PathBuf>,
    /// The URL from which the API fetches the manifest
    #[arg(long, value_name = "URL")]
    manifest_url: Option<String>,
}

impl Manifest {
    /// Returns the API's field and its value.
    fn read(&self) -> Result<(&'static str, String), Error> {
        let Some(file) = &self.file else {
            return Ok(("manifest_url", self.manifest_url.clone().unwrap_or_default()));
        };
        let text = input::read(file_or_stdin(file)).map_err(Error::unreadable)?;
        Ok(("manifest", text.as_str().to_owned()))
    }
}

impl Target {
    fn request(&self, collection: &Collection) -> Result<Request, Error> {
        Ok(Request::get(&[collection.path, &self.workload])?.query("bay_ident", self.cluster.as_ref()))
    }
}

impl Workload {
    pub(super) fn run(&self, client: &Client, collection: &Collection) -> Result<(), Error> {
        let Collection { noun, path, columns } = collection;
        match self {
            Self::List { cluster } => {
                client.list(&Request::get(&[path])?.query("bay_ident", cluster.as_ref()), path, columns)
            }
            Self::Show(target) => client.show(&target.request(collection)?),
            Self::Create { cluster, manifest } => {
                let (field, value) = manifest.read()?;
                let request =
                    Request::new(Method::POST, &[path])?.json(json!({"bay_uuid": cluster, field: value}));
                client.write(&request.waits_for_engine(), noun, "created")
            }
            Self::Update { target, manifest } => {
                let (field, value) = manifest.read()?;
                let workload = client.resolve(&target.request(collection)?)?;
                let patch = json!([{"op": "replace", "path": format!("/{field}"), "value": value}]);
                let request = Request::new(Method::PATCH, &[path, &workload.uuid])?.json(patch);
                client.write(&request.waits_for_engine(), noun, "updated")
            }
            Self::Delete(target) => client.delete(noun, path, &target.request(collection)?),
        }
    }
}

impl InPod {
    fn uuid(&self, client: &Client) -> Result<String, Error> {
        Ok(client.resolve(&self.target.request(&PODS)?)?.uuid)
    }
}

impl Pod {
    /// Returns the exit status.
    pub(super) fn run(&self, client: &Client) -> Result<u8, Error> {
        match self {
            Self::Workload(workload) => workload.run(client, &PODS)?,
            Self::Logs(pod) => {
                let uuid = pod.uuid(client)?;
                let request =
                    Request::get(&[PODS.path, &uuid, "logs"])?.query("container", pod.pod_container.as_ref());
                client.print_field(&request.waits_for_engine(), "output")?;
            }
            Self::Exec { pod, interaction, words } => {
                let uuid = pod.uuid(client)?;
                let command = fields::command_line(words)?;
                return interaction.in_pod(client, &uuid, pod.pod_container.as_deref(), command);
            }
        }
        Ok(0)
    }
}
