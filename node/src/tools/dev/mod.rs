//! `jeroboam server --dev`: a single member for trying the API, with generated credentials, on loopback only.

use std::{
    fs::{DirBuilder, OpenOptions},
    io::Write as _,
    net::ToSocketAddrs as _,
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _},
    path::Path,
    time::Duration,
};

use jeroboam_client::{
    api::{Api, Request},
    dev_servers,
};
use raft::platform::{OsRandom, RandomSource as _};
use serde_json::json;
use tempfile::{NamedTempFile, TempDir};

use crate::{
    Error,
    base::{
        certificates,
        config::{self, Config, Layers, Origin, Sources},
        error::one_line,
    },
    server::development::{no_docker, probe},
};

/// The subdirectory of the data directory that holds the generated files, and marks it as a development
/// server's.
const FILES: &str = "dev";
/// The templates that a new server starts with: name, COE and node image.
const TEMPLATES: [[&str; 3]; 2] =
    [["local-docker", "swarm", "none"], ["local-kubernetes", "kubernetes", "kindest/node:v1.34.0"]];
/// Keys that `--dev` sets or cannot honour.
const RESERVED: [&str; 8] = [
    "api.tokens",
    "api.tls_certificate",
    "cluster.join",
    "cluster.token",
    "cluster.token_file",
    "keystone.auth_url",
    "peer.tls_dir",
    "secrets.key_file",
];

/// A prepared development server. Dropping it deletes its data, unless the user chose the directory.
#[derive(Debug)]
pub(crate) struct DevServer {
    pub(crate) config: Config,
    token: openstack_client::Secret,
    temporary: Option<TempDir>,
    is_new: bool,
}

impl DevServer {
    /// Creates the data directory, token and encryption key, or reuses those of an earlier run.
    pub(crate) fn prepare(mut sources: Sources) -> Result<Self, Error> {
        let given = Layers::load(&sources)?;
        for key in RESERVED {
            let origin = given.origin(key)?;
            if *origin != Origin::Default {
                return Err(config::Error(format!("{origin}: {key} cannot be used with --dev")).into());
            }
        }
        let temporary = if *given.origin("member.data_dir")? == Origin::Default {
            let created = tempfile::Builder::new().prefix("jeroboam-dev-").tempdir();
            Some(created.map_err(Error::system("failed to create a temporary directory"))?)
        } else {
            None
        };
        let data_dir = match &temporary {
            Some(temporary) => temporary.path().join("data"),
            None => given.data_dir()?,
        };
        let files = data_dir.join(FILES);
        let text = |path: &Path| path.display().to_string();
        let settings = [
            ("member.data_dir", text(&data_dir)),
            ("api.tokens", text(&files.join("tokens.toml"))),
            ("secrets.key_file", text(&files.join(certificates::SECRETS))),
            ("peer.insecure", "true".to_owned()),
            ("cluster.bootstrap", "true".to_owned()),
        ];
        sources.flags.extend(settings.map(|(key, value)| (key.to_owned(), value, "--dev".to_owned())));
        let mut config = Config::load(&sources)?;
        config.cluster.is_development = true;
        require_loopback("api.listen", &config.api.listen)?;
        require_loopback("peer.listen", &config.peer.listen)?;
        if !files.exists() && data_dir.read_dir().is_ok_and(|mut entries| entries.next().is_some()) {
            return Err(Error::Directory(format!(
                "{} is not empty and was not created by --dev; choose another --data-dir",
                text(&data_dir)
            )));
        }
        let is_new = !files.exists();
        let token = credentials(&files)?;
        Ok(Self { config, token: openstack_client::Secret::new(&token), temporary, is_new })
    }

    fn url(&self) -> String {
        format!("http://{}", self.config.api.listen)
    }

    /// Prepares a listening server for its first commands, which find it until the result is dropped. It can
    /// serve without any of this.
    pub(crate) fn open_for_clients(&self) -> Option<NamedTempFile> {
        let warn = |problem: String| jeroboam_client::note!("jeroboam: warning: {problem}");
        // These start their own runtimes, which the caller's thread cannot.
        std::thread::scope(|scope| {
            scope.spawn(|| {
                if let Err(error) = self.check_docker() {
                    warn(one_line(&error));
                }
            });
            scope.spawn(|| {
                if let Err(error) = self.add_templates() {
                    warn(format!("failed to create the templates: {error}"));
                }
            });
        });
        let entry = |data_dir| dev_servers::Entry {
            url: self.url(),
            token: self.token.expose().to_owned(),
            data_dir,
        };
        let listed = self
            .config
            .member
            .data_dir
            .canonicalize()
            .and_then(|data_dir| dev_servers::add(&entry(data_dir)));
        listed
            .map_err(|error| {
                warn(format!("commands will need --url and OS_TOKEN to find this server: {error}"))
            })
            .ok()
    }

    fn add_templates(&self) -> Result<(), Error> {
        if !self.is_new || self.config.drivers.local.is_none() {
            return Ok(());
        }
        let api = Api::with_token(self.token.expose(), &[self.url()], Duration::from_secs(10))?;
        for [name, coe, image] in TEMPLATES {
            let template = json!({"name": name, "coe": coe, "driver": "local", "image_id": image});
            api.send(&Request::new(http::Method::POST, &["clustertemplates"])?.json(template))?;
        }
        Ok(())
    }

    fn check_docker(&self) -> anyhow::Result<()> {
        let Some(endpoint) = &self.config.drivers.local else { return Ok(()) };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        match runtime.block_on(probe(endpoint)) {
            Some(probed) => probed.map_err(anyhow::Error::msg),
            None => anyhow::bail!(no_docker(endpoint, "it does not respond")),
        }
    }

    /// Returns the facts of the banner, for scripts.
    pub(crate) fn summary(&self) -> serde_json::Value {
        let data_dir = self.config.member.data_dir.to_string_lossy();
        json!({
            "api": self.url(),
            "token": self.token.expose(),
            "data_dir": data_dir,
            "temporary": self.temporary.is_some(),
        })
    }

    /// Returns the text to print once the server is listening.
    pub(crate) fn banner(&self) -> String {
        let address = &self.config.api.listen;
        let token = self.token.expose();
        let directory = self.config.member.data_dir.display().to_string();
        let quoted = shlex::try_quote(&directory).unwrap_or_default();
        let lifetime =
            if self.temporary.is_some() { "deleted on exit; --data-dir keeps it" } else { "kept on exit" };
        format!(
            r#"
Jeroboam is running in development mode: one member, no TLS, loopback only.

  API:      http://{address}  (reference: http://{address}/docs)
  Console:  http://{address}/console
  Token:    {token}  (administrator of project "dev")
  Data:     {directory}  ({lifetime})

Try these in another terminal. Delete the cluster before you stop the server with Ctrl-C.

  jeroboam template list
  jeroboam cluster create web --template local-docker --wait
  jeroboam container run --cluster web --name hello busybox echo hello
  jeroboam container logs hello
  jeroboam status --data-dir {quoted}
  jeroboam cluster delete web --wait

For Kubernetes:

  jeroboam cluster create k8s --template local-kubernetes --wait
  jeroboam cluster kubeconfig k8s --merge
  kubectl get nodes

"#
        )
    }
}

fn require_loopback(key: &str, address: &str) -> Result<(), config::Error> {
    let mut resolved = address
        .to_socket_addrs()
        .map_err(|error| config::Error(format!("{key}: failed to resolve {address}: {error}")))?;
    if resolved.all(|socket| socket.ip().is_loopback()) {
        return Ok(());
    }
    Err(config::Error(format!(
        "{key}: --dev listens on loopback only, and {address} is not a loopback address"
    )))
}

/// Creates the files that are missing in `directory`, and returns the token.
fn credentials(directory: &Path) -> Result<String, Error> {
    let failed = |path: &Path| Error::system(format!("failed to prepare {}", path.display()));
    DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(failed(directory))?;
    let key = directory.join(certificates::SECRETS);
    if !key.exists() {
        certificates::create_master_key(&key)?;
    }
    let path = directory.join("tokens.toml");
    if !path.exists() {
        let token = OsRandom.uuid().simple();
        let text = format!(
            "[[token]]\ntoken = \"{token}\"\nproject_id = \"dev\"\nuser_id = \"dev\"\nroles = [\"admin\"]\n"
        );
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
        file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(failed(&path))?;
    }
    let table =
        input::read(&path).map_err(|error| config::Error(error.to_string()))?.parse::<toml::Table>().ok();
    let token = table.and_then(|table| Some(table.get("token")?.get(0)?.get("token")?.as_str()?.to_owned()));
    token.ok_or_else(|| {
        config::Error(format!("{} holds no token; delete the file to get a new one", path.display())).into()
    })
}
