//! The commands of `jeroboam cluster` for kubeconfigs, certificates and rotations.

use std::{
    io::Write as _,
    path::{Path, PathBuf},
};

use clap::Subcommand;
use http::Method;
use serde_json::json;

use super::{Client, change::Wait};
use crate::{Error, api_client::Request, config};

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum Access {
    /// Print a kubeconfig
    Kubeconfig {
        /// The cluster's name or UUID
        cluster: String,
        /// Use short-lived credentials with this role, instead of an administrator's key that lasts for years
        #[arg(long, value_parser = ["viewer", "admin"])]
        role: Option<String>,
        /// Write it to this new file, which only you can read
        #[arg(long)]
        file: Option<PathBuf>,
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

/// Never replaces a file, which may be the kubeconfig of the user's other clusters.
fn write_private(path: &Path, text: &str) -> std::io::Result<()> {
    let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    file.write_all(text.as_bytes())?;
    file.persist_noclobber(path).map(drop).map_err(|error| error.error)
}

impl Access {
    pub(super) fn run(&self, client: &Client) -> Result<(), Error> {
        let rotate = |collection: &str, cluster: &str, wait: &Wait| {
            let cluster = client.cluster(cluster)?;
            wait.submit(client, &cluster, &Request::new(Method::PATCH, &[collection, &cluster.uuid])?)
        };
        match self {
            Self::Kubeconfig { cluster, role, file } => {
                let kubeconfig = client.api.send(&Request::get(&["clusters", cluster, "kubeconfig"])?.query("role", role.as_ref()))?.body;
                let text = format!("{kubeconfig:#}\n");
                let Some(file) = file else { return client.output.print(&kubeconfig, &text) };
                write_private(file, &text).map_err(Error::system(file.display().to_string()))?;
                client.output.print(&json!({"file": file.to_string_lossy()}), &format!("wrote {}\n", file.display()))
            }
            Self::Ca { cluster } => client.print_field(&Request::get(&["certificates", cluster])?, "pem"),
            Self::Sign { cluster, csr } => {
                let csr = input::read_with(csr, input::pem::request).map_err(|error| config::Error(error.to_string()))?;
                let body = json!({"cluster_uuid": client.cluster(cluster)?.uuid, "csr": csr.as_str()});
                client.print_field(&Request::new(Method::POST, &["certificates"])?.json(body), "pem")
            }
            Self::RotateCa { cluster, wait } => rotate("certificates", cluster, wait),
            Self::RotateCredentials { cluster, wait } => rotate("credentials", cluster, wait),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::MetadataExt as _};

    use super::*;

    #[test]
    fn a_kubeconfig_is_private_and_replaces_no_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("config");
        write_private(&path, "first").unwrap();
        assert_eq!(write_private(&path, "second").unwrap_err().kind(), std::io::ErrorKind::AlreadyExists);
        assert_eq!((fs::read_to_string(&path).unwrap().as_str(), fs::metadata(&path).unwrap().mode() & 0o777), ("first", 0o600));
        assert_eq!(directory.path().read_dir().unwrap().count(), 1);
    }
}
