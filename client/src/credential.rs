//! `jeroboam credential`: the exec plugin of kubectl.

use std::{
    fs::{self, DirBuilder, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

use clap::Args;
use http::Method;
use jiff::{SignedDuration, Timestamp};
use openstack_client::Limits;
use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

use crate::{
    Error, Selection,
    api::{self, convert},
    login,
    output::Output,
};

/// A cached credential with less time left is replaced.
const MARGIN: SignedDuration = SignedDuration::from_secs(5);

/// Print a short-lived credential for kubectl.
///
/// kubectl runs this command from the kubeconfig of a role. It logs in with clouds.yaml or the OS_*
/// variables, and keeps the credential in ~/.kube/cache/jeroboam until it expires.
#[derive(Debug, Args)]
pub struct Credential {
    /// The cluster's UUID.
    cluster: Uuid,
    /// The rights in the cluster.
    #[arg(long, default_value = "viewer", value_parser = ["viewer", "admin"])]
    role: String,
    /// The lifetime in seconds. Default: the longest that the cloud allows.
    #[arg(long, value_name = "SECONDS")]
    lifetime: Option<u32>,
    /// Replace the cached credential, as after a rotation of the cluster's CA.
    #[arg(long)]
    refresh: bool,
    #[command(flatten)]
    output: Output,
}

/// Kubernetes' `ExecCredential`.
#[derive(Deserialize)]
struct ExecCredential {
    status: Status,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    expiration_timestamp: Timestamp,
}

fn cached(file: &Path) -> Option<Value> {
    let credential: Value = serde_json::from_slice(&fs::read(file).ok()?).ok()?;
    let ExecCredential { status } = ExecCredential::deserialize(&credential).ok()?;
    let left = status.expiration_timestamp.duration_since(Timestamp::now());
    (left > MARGIN).then_some(credential)
}

/// Several kubectl may run at once, so the file is replaced by a rename.
fn store(file: &Path, credential: &Value) -> io::Result<()> {
    if let Some(directory) = file.parent() {
        DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    }
    let new = file.with_extension(std::process::id().to_string());
    OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&new)?
        .write_all(credential.to_string().as_bytes())?;
    fs::rename(new, file)
}

impl Credential {
    /// Each login has its own file. A password is left out of the name, because its digest could be searched.
    fn cache_file(&self, selection: &dyn Selection) -> Option<PathBuf> {
        let mut login = Vec::from_iter(
            login::variables(selection)
                .into_iter()
                .filter(|(name, _)| name.starts_with("OS_") && name != "OS_PASSWORD"),
        );
        login.sort();
        let key = json!([login, selection.cloud_name(), self.role, self.lifetime]).to_string();
        let name = data_encoding::HEXLOWER.encode(&Sha256::digest(key));
        Some(std::env::home_dir()?.join(format!(".kube/cache/jeroboam/{}-{name:.16}.json", self.cluster)))
    }

    /// Prints the credential.
    pub fn run(&self, selection: &dyn Selection) -> Result<(), Error> {
        let file = self.cache_file(selection);
        if !self.refresh
            && let Some(credential) = file.as_deref().and_then(cached)
        {
            return self.output.print(&credential, &format!("{credential}\n"));
        }
        let Some(profile) = login::profile(selection.cloud_name(), &login::variables(selection))? else {
            return Err(Error::Usage(
                "there is no login to the cloud; set OS_CLOUD or the other OS_* variables".to_owned(),
            ));
        };
        let session = profile.service_session(Limits::default(), &api::OPTION_TYPES).map_err(convert)?;
        let path = format!("/clusters/{}/credentials", self.cluster);
        let body = json!({"role": self.role, "lifetime": self.lifetime});
        let response = api::cloud_runtime(&profile)?
            .block_on(session.call(api::MEMBERS, Method::POST, &path, Some(&body)))
            .map_err(convert)?;
        let credential: Value = serde_json::from_slice(&response.body)
            .map_err(|error| Error::Unreachable(format!("invalid response: {error}")))?;
        if let Some(file) = file
            && let Err(error) = store(&file, &credential)
        {
            note!("jeroboam: warning: cannot cache the credential: {error}");
        }
        self.output.print(&credential, &format!("{credential}\n"))
    }
}
