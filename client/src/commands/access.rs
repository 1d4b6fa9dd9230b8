//! The commands of `jeroboam cluster` for kubeconfigs, certificates and rotations.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use http::{Method, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Client, change::Wait, kubeconfig};
use crate::{
    Error,
    api::{
        Request,
        objects::{Cluster, Document},
        printable,
    },
};

#[derive(Debug, Subcommand)]
pub(crate) enum Access {
    /// Print a kubeconfig
    Kubeconfig {
        /// The cluster's name or UUID
        cluster: String,
        /// Use short-lived credentials with this role, instead of an administrator's key that lasts for years
        #[arg(long, value_parser = ["viewer", "admin"])]
        role: Option<String>,
        /// Write it to this new file, which only you can read; - is standard output
        #[arg(long)]
        file: Option<PathBuf>,
        /// Add it to kubectl's kubeconfig, or to --file, as the current context jeroboam-NAME. That file
        /// loses its comments
        #[arg(long)]
        merge: bool,
    },
    /// Print the certificate of a cluster's CA
    Ca {
        /// The cluster's name or UUID
        cluster: String,
    },
    /// Sign a certificate request with a cluster's CA, and print the certificate
    Sign {
        /// The cluster's name or UUID
        cluster: String,
        /// The certificate request
        csr: PathBuf,
    },
    /// Replace a cluster's CA, which revokes all kubeconfigs and certificates. Tokens of service accounts stay
    /// valid
    RotateCa {
        /// The cluster's name or UUID
        cluster: String,
        #[command(flatten)]
        wait: Wait,
    },
    /// Replace a cluster's cloud credentials with yours, and so take the cluster over
    RotateCredentials {
        /// The cluster's name or UUID
        cluster: String,
        #[command(flatten)]
        wait: Wait,
    },
}

#[derive(Deserialize)]
struct Kubeconfig {
    #[serde(rename = "current-context")]
    current_context: String,
}

fn is_deleted(client: &Client, uuid: &str) -> bool {
    let Ok(request) = Request::get(&["clusters", uuid]) else { return false };
    matches!(client.api.send_unless(&request, &[StatusCode::NOT_FOUND]), Ok(None))
}

/// Returns a kubeconfig whose plugin, if it has one, is this program.
fn fetch_kubeconfig(
    client: &Client,
    cluster: &str,
    role: Option<&str>,
) -> Result<Document<Kubeconfig>, Error> {
    let request = Request::get(&["clusters", cluster, "kubeconfig"])?.query("role", role);
    let mut kubeconfig: Document<Kubeconfig> = client.api.fetch(&request)?;
    if let Some(command) = kubeconfig.json.pointer_mut("/users/0/user/exec/command") {
        *command = crate::program().into();
    }
    Ok(kubeconfig)
}

/// Prints a kubeconfig, or writes it to a new file.
fn save_kubeconfig(client: &Client, kubeconfig: &Value, file: Option<&Path>) -> Result<(), Error> {
    let text = format!("{kubeconfig:#}\n");
    let Some(file) = file else { return client.output.print(kubeconfig, &text) };
    kubeconfig::write_new(file, &text).map_err(Error::system(file.display().to_string()))?;
    client.output.print(&json!({"file": file.to_string_lossy()}), &format!("wrote {}\n", file.display()))
}

fn merge_kubeconfig(
    client: &Client,
    cluster: &str,
    role: Option<&str>,
    file: Option<&Path>,
) -> Result<(), Error> {
    let cluster: Cluster = client.api.fetch(&Request::get(&["clusters", cluster])?)?;
    let new = fetch_kubeconfig(client, &cluster.uuid, role)?;
    let file = match file {
        Some(file) => file.to_owned(),
        None => kubeconfig::default_path()?,
    };
    let origin = kubeconfig::Origin {
        uuid: &cluster.uuid,
        project_id: cluster.project_id.as_deref(),
        is_deleted: &|uuid| is_deleted(client, uuid),
    };
    let name = format!("jeroboam-{}", printable(&new.current_context));
    let context = kubeconfig::merge(&file, &new.json, &name, &origin)?;
    let text = format!("the current context of {} is now {context}\n", file.display());
    client.output.print(&json!({"file": file.to_string_lossy(), "context": context}), &text)
}

impl Access {
    pub(super) fn run(&self, client: &Client) -> Result<(), Error> {
        let rotate = |collection: &str, cluster: &str, wait: &Wait| {
            let cluster = client.cluster(cluster)?;
            wait.submit(client, &cluster, &Request::new(Method::PATCH, &[collection, &cluster.uuid])?)
        };
        match self {
            Self::Kubeconfig { cluster, role, file, merge } => {
                let is_printed = file.as_ref().is_some_and(|file| file.as_os_str() == "-");
                if is_printed && *merge {
                    note!("jeroboam: warning: --merge has no effect with --file -");
                }
                let file = if is_printed { None } else { file.as_deref() };
                if *merge && !is_printed {
                    return merge_kubeconfig(client, cluster, role.as_deref(), file);
                }
                let kubeconfig = fetch_kubeconfig(client, cluster, role.as_deref())?;
                save_kubeconfig(client, &kubeconfig.json, file)
            }
            Self::Ca { cluster } => client.print_field(&Request::get(&["certificates", cluster])?, "pem"),
            Self::Sign { cluster, csr } => {
                let csr = input::read_with(csr, input::pem::request).map_err(Error::unreadable)?;
                let body = json!({"cluster_uuid": client.cluster(cluster)?.uuid, "csr": csr.as_str()});
                client.print_field(&Request::new(Method::POST, &["certificates"])?.json(body), "pem")
            }
            Self::RotateCa { cluster, wait } => rotate("certificates", cluster, wait),
            Self::RotateCredentials { cluster, wait } => rotate("credentials", cluster, wait),
        }
    }
}
