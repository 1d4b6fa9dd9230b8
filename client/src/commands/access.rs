//! The commands of `jeroboam cluster` for kubeconfigs, certificates and rotations.

use std::path::PathBuf;

use clap::Subcommand;
use http::{Method, StatusCode};
use serde_json::json;

use super::{Client, change::Wait, kubeconfig, render::inline};
use crate::{Error, api::Request};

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
    /// Replace a cluster's CA, which revokes all kubeconfigs and certificates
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

fn is_deleted(client: &Client, uuid: &str) -> bool {
    matches!(
        Request::get(&["clusters", uuid])
            .and_then(|request| client.api.send_unless(&request, &[StatusCode::NOT_FOUND])),
        Ok(None)
    )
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
                let merged = (*merge && !is_printed)
                    .then(|| client.api.send(&Request::get(&["clusters", cluster])?))
                    .transpose()?;
                let cluster =
                    merged.as_ref().and_then(|found| found.body["uuid"].as_str()).unwrap_or(cluster);
                let mut kubeconfig = client
                    .api
                    .send(&Request::get(&["clusters", cluster, "kubeconfig"])?.query("role", role.as_ref()))?
                    .body;
                if let Some(command) = kubeconfig.pointer_mut("/users/0/user/exec/command") {
                    *command = crate::program().into();
                }
                if let Some(found) = &merged {
                    let file = file.clone().map_or_else(kubeconfig::default_path, Ok)?;
                    let origin = kubeconfig::Origin {
                        cluster: &found.body,
                        is_deleted: &|uuid| is_deleted(client, uuid),
                    };
                    let context = kubeconfig::merge(
                        &file,
                        &kubeconfig,
                        &format!("jeroboam-{}", inline(&kubeconfig["current-context"])),
                        &origin,
                    )?;
                    let text = format!("the current context of {} is now {context}\n", file.display());
                    return client
                        .output
                        .print(&json!({"file": file.to_string_lossy(), "context": context}), &text);
                }
                let text = format!("{kubeconfig:#}\n");
                let Some(file) = file.as_ref().filter(|_| !is_printed) else {
                    return client.output.print(&kubeconfig, &text);
                };
                kubeconfig::write_new(file, &text).map_err(Error::system(file.display().to_string()))?;
                client
                    .output
                    .print(&json!({"file": file.to_string_lossy()}), &format!("wrote {}\n", file.display()))
            }
            Self::Ca { cluster } => client.print_field(&Request::get(&["certificates", cluster])?, "pem"),
            Self::Sign { cluster, csr } => {
                let csr = input::read_with(csr, input::pem::request)
                    .map_err(|error| Error::Usage(error.to_string()))?;
                let body = json!({"cluster_uuid": client.cluster(cluster)?.uuid, "csr": csr.as_str()});
                client.print_field(&Request::new(Method::POST, &["certificates"])?.json(body), "pem")
            }
            Self::RotateCa { cluster, wait } => rotate("certificates", cluster, wait),
            Self::RotateCredentials { cluster, wait } => rotate("credentials", cluster, wait),
        }
    }
}
