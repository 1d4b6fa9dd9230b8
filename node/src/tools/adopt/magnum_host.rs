//! Magnum's database and certificate store, which have no API. The operator names a command that starts
//! Magnum's Python, and `magnum_host.py` goes to its standard input.

use std::{collections::BTreeMap, process::Stdio, time::Duration};

use adoption::{description::KeyPair, foreign::openstack::MagnumCluster};
use anyhow::{Context as _, Result, anyhow, bail};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _},
    process::Command,
};

const PROGRAM: &str = include_str!("magnum_host.py");
const RESPONSE: &str = "jeroboam-response ";
const TIMEOUT: Duration = Duration::from_secs(180);
const MAX_OUTPUT: u64 = 64 << 20;

/// The way to Magnum's host.
#[derive(Debug)]
pub(crate) struct MagnumHost {
    /// The program and its arguments.
    pub(crate) command: Vec<String>,
    /// Paths on that host; empty for Magnum's default ones.
    pub(crate) config_files: Vec<String>,
}

#[derive(Deserialize)]
pub(super) struct Listed {
    pub(super) uuid: String,
    pub(super) name: Option<String>,
}

/// A cluster's rows. Its labels may hold passwords.
#[derive(Deserialize)]
pub(super) struct Rows {
    pub(super) cluster: Value,
    pub(super) groups: Vec<Value>,
    /// The parsed fields of `cluster`.
    #[serde(skip)]
    pub(super) fields: MagnumCluster,
    /// Whether Magnum no longer sees them.
    pub(super) is_withdrawn: bool,
}

async fn read_all(stream: Option<impl AsyncRead + Unpin>) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    if let Some(stream) = stream {
        stream.take(MAX_OUTPUT).read_to_end(&mut bytes).await?;
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

impl MagnumHost {
    /// Includes the withdrawn clusters.
    pub(super) async fn list(&self) -> Result<Vec<Listed>> {
        self.call("list_clusters", json!({})).await
    }

    pub(super) async fn read(&self, uuid: &str) -> Result<Option<Rows>> {
        let mut rows: Option<Rows> = self.call("read", json!({"uuid": uuid})).await?;
        if let Some(rows) = &mut rows {
            rows.fields = MagnumCluster::parse(&rows.cluster)?;
        }
        Ok(rows)
    }

    pub(super) async fn ca(&self, cluster: &MagnumCluster) -> Result<KeyPair> {
        let cluster = json!({"uuid": cluster.uuid.as_str(), "ca_cert_ref": cluster.ca_cert_ref});
        self.call("read_ca", json!({"cluster": cluster})).await
    }

    /// Hides a cluster from Magnum, unless that is changing it.
    pub(super) async fn withdraw(&self, uuid: &str, is_stack: bool) -> Result<()> {
        self.call("withdraw", json!({"uuid": uuid, "is_stack": is_stack})).await
    }

    /// Undoes [`Self::withdraw`], with these sizes of the node groups.
    pub(super) async fn restore(&self, uuid: &str, node_counts: &BTreeMap<String, u32>) -> Result<()> {
        self.call("restore", json!({"uuid": uuid, "node_counts": node_counts})).await
    }

    /// Deletes a withdrawn cluster's rows and keys.
    pub(super) async fn discard(&self, uuid: &str) -> Result<()> {
        self.call("discard", json!({"uuid": uuid})).await
    }

    async fn call<T: DeserializeOwned>(&self, action: &str, mut request: Value) -> Result<T> {
        request["action"] = action.into();
        request["config_files"] = json!(self.config_files);
        let program = format!("{PROGRAM}\nmain(\"{}\")\n", STANDARD.encode(request.to_string()));
        let ran = tokio::time::timeout(TIMEOUT, self.run(program)).await;
        let ran = ran.map_err(|_| anyhow!("--magnum-python has not ended within {} s", TIMEOUT.as_secs()))?;
        let (output, errors) = ran.context("--magnum-python cannot be run")?;
        let Some(response) = output.lines().find_map(|line| line.strip_prefix(RESPONSE)) else {
            let cause =
                errors.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("it has printed no error");
            bail!("--magnum-python must start Magnum's Python, and pass on its standard input: {cause:.300}");
        };
        // The parser's message could quote a key.
        let response: Result<T, String> = serde_json::from_str(response)
            .map_err(|_| anyhow!("Magnum's host sent an invalid response to {action}"))?;
        response.map_err(|reason| anyhow!("Magnum's host: {reason:.500}"))
    }

    async fn run(&self, program: String) -> std::io::Result<(String, String)> {
        let (name, arguments) = self.command.split_first().ok_or(std::io::ErrorKind::InvalidInput)?;
        let mut command = Command::new(name);
        let mut child = command
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let input = child.stdin.take();
        // A command that fails early closes its input, and its own error tells more than that.
        let write = async move { input?.write_all(program.as_bytes()).await.ok() };
        let (_, output, errors) =
            tokio::join!(write, read_all(child.stdout.take()), read_all(child.stderr.take()));
        child.wait().await?;
        Ok((output?, errors?))
    }
}
