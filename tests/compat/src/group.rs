//! Three members in a temporary directory, and requests to them.

use std::{fs, path::Path, time::Duration};

use anyhow::{Context as _, Result, bail, ensure};
use reqwest::{Method, RequestBuilder};
use serde_json::Value;
use tempfile::TempDir;
use testkit::{
    Cli, Clock, RandomSource,
    backend::{Backend, BootingCloud, Journal, Script},
    group::{Settings, Token},
    process::{Program, run, stdout},
};
use tokio::time::{Instant, sleep};

/// The numbers of the members.
pub(crate) const MEMBERS: [usize; 3] = [1, 2, 3];
const API_PORT: u16 = 19511;
/// The project of all tokens and objects.
pub(crate) const PROJECT: &str = "compat";
/// The limit for every command, request and wait.
pub(crate) const LIMIT: Duration = Duration::from_secs(90);

/// Three members. Dropping the group kills them and deletes their data.
#[derive(Debug)]
pub struct Group {
    members: testkit::Group,
    cli: Cli,
    /// Empty until the backend runs.
    drivers: Settings,
    subnet: u32,
    client: reqwest::Client,
    directory: TempDir,
    /// Reserves the fixed addresses of this fixture against other tests.
    _lock: fs::File,
}

impl Group {
    pub(crate) async fn new(binary: &Path, subnet: u32) -> Result<Self> {
        let lock = fs::File::create(std::env::temp_dir().join(format!("jeroboam-compat-v{subnet}.lock")))?;
        let deadline = Instant::now() + 4 * LIMIT;
        while lock.try_lock().is_err() {
            ensure!(Instant::now() < deadline, "another test keeps the addresses 127.95.{subnet}.0/24");
            sleep(Duration::from_millis(100)).await;
        }
        let directory = tempfile::tempdir()?;
        let mut builder = testkit::Group::builder(binary, directory.path())
            .set("peer.insecure", "true")
            .set("secrets.key_file", &directory.path().join("secrets.key").display().to_string())
            .set("drivers.docker.endpoint", "")
            .set("conductor.unseen", "1h")
            // A member then flushes its state only when asked to, and one that is killed replays its whole
            // log.
            .set("raft.purge_interval", "1h");
        for role in ["admin", "member"] {
            builder = builder.token(Token::new(role, PROJECT, role, role));
        }
        let members = MEMBERS
            .iter()
            .fold(builder, |builder, member| builder.member_at(&host(subnet, *member), API_PORT))
            .build()
            .await?;
        let client =
            reqwest::Client::builder().no_proxy().timeout(LIMIT).pool_max_idle_per_host(0).build()?;
        Ok(Self {
            members,
            cli: Cli::new(binary),
            drivers: Settings::new(),
            subnet,
            client,
            directory,
            _lock: lock,
        })
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }

    pub(crate) fn peer_address(&self, member: usize) -> String {
        format!("{}:{}", host(self.subnet, member), API_PORT + 1)
    }

    pub(crate) fn member(&mut self, member: usize) -> Result<&mut Program> {
        Ok(self.members.program(member)?)
    }

    /// Starts a member. Until a mock backend runs it has no driver, so it changes no cluster.
    pub fn start(&mut self, member: usize, settings: &[(&str, &str)]) -> Result<()> {
        let settings = settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        Ok(self.members.spawn(member, &self.drivers.clone().into_iter().chain(settings).collect())?)
    }

    pub(crate) async fn kill_all(&mut self) -> Result<()> {
        for member in MEMBERS {
            self.member(member)?.kill().await?;
        }
        Ok(())
    }

    /// Starts a scripted backend. Members that start afterwards have all four drivers on it.
    pub(crate) async fn backend(&mut self) -> Result<Backend> {
        let backend =
            Backend::start(Clock::start(), RandomSource::seeded(1), Script::default(), Journal::default())
                .await?;
        self.drivers = backend.member_settings(self.directory.path())?;
        self.drivers.insert("audit.file".to_owned(), self.path("audit.jsonl"));
        Ok(backend)
    }

    /// Starts a further cloud, after [`Self::backend`]. Members that start afterwards have the driver
    /// `openstack` on it.
    pub(crate) async fn cloud(&mut self) -> Result<BootingCloud> {
        let cloud = BootingCloud::start(host(self.subnet, 100).parse()?).await?;
        self.drivers.extend(cloud.member_settings(PROJECT, self.directory.path())?);
        Ok(cloud)
    }

    pub(crate) fn url(&self, member: usize) -> String {
        format!("http://{}:{API_PORT}", host(self.subnet, member))
    }

    /// Runs a command of the CLI against a member and returns its output.
    pub async fn command(&self, member: usize, arguments: &[&str]) -> Result<String> {
        Ok(self.members.command(member, arguments).await?)
    }

    /// Runs a tenant's command as the administrator against member 1, and returns its output.
    pub(crate) async fn tenant_command(&self, arguments: &[&str]) -> Result<String> {
        let mut command = self.cli.command(arguments);
        command.env_clear().env("JEROBOAM_URL", self.url(1)).env("OS_TOKEN", "admin");
        Ok(stdout(command, LIMIT).await?)
    }

    /// An administrator's request at the latest microversion.
    pub(crate) fn request(&self, member: usize, method: Method, path: &str) -> RequestBuilder {
        self.unversioned(member, method, path).header("OpenStack-API-Version", "container-infra latest")
    }

    /// An administrator's request at the default microversion.
    pub(crate) fn unversioned(&self, member: usize, method: Method, path: &str) -> RequestBuilder {
        self.anonymous(member, method, path).header("X-Auth-Token", "admin")
    }

    /// A request of a user who is no administrator.
    pub(crate) fn as_tenant(&self, member: usize, method: Method, path: &str) -> RequestBuilder {
        self.anonymous(member, method, path).header("X-Auth-Token", "member")
    }

    fn anonymous(&self, member: usize, method: Method, path: &str) -> RequestBuilder {
        self.client.request(method, self.url(member) + path)
    }

    /// The JSON body of a successful GET.
    pub async fn get(&self, member: usize, path: &str) -> Result<Value> {
        json(self.request(member, Method::GET, path)).await
    }

    /// Polls a path until its body satisfies `done`, and returns that body.
    pub async fn wait_for(&self, member: usize, path: &str, done: impl Fn(&Value) -> bool) -> Result<Value> {
        let deadline = Instant::now() + LIMIT;
        loop {
            match self.get(member, path).await {
                Ok(body) if done(&body) => return Ok(body),
                last if Instant::now() > deadline => {
                    bail!("timed out polling {path} on member {member}; last result: {last:?}")
                }
                _ => sleep(Duration::from_millis(50)).await,
            }
        }
    }

    /// Packs the data directories, the cloud and the encryption key. RocksDB's text logs and the control
    /// socket are no data.
    pub(crate) async fn archive(&self, to: &Path) -> Result<()> {
        let to = to.display().to_string();
        let from = self.path("");
        let options = [
            "-czf",
            &to,
            "-C",
            &from,
            "--sort=name",
            "--owner=0",
            "--group=0",
            "--exclude=LOG*",
            "--exclude=control.sock",
        ];
        run(
            Path::new("tar"),
            &[&options[..], &["secrets.key", crate::openstack::CLOUD, "member-1", "member-2", "member-3"]]
                .concat(),
            LIMIT,
        )
        .await?;
        Ok(())
    }

    pub(crate) async fn unpack(&self, from: &Path) -> Result<()> {
        run(
            Path::new("tar"),
            &["-xzf", &from.display().to_string(), "-C", &self.path(""), "--no-same-owner"],
            LIMIT,
        )
        .await?;
        Ok(())
    }

    pub(crate) fn log_tails(&self) -> String {
        let programs = self.members.members().iter().map(|member| &member.program);
        programs
            .map(|member| format!("last log line of {}: {}\n", member.name(), member.last_line()))
            .collect()
    }
}

/// Peer addresses are stored in the data, so they are fixed. Each fixture has its own, so that checks can run
/// side by side.
pub(crate) fn host(subnet: u32, member: usize) -> String {
    format!("127.95.{subnet}.{member}")
}

/// Sends a request that must succeed, and returns its JSON body or null.
pub(crate) async fn json(request: RequestBuilder) -> Result<Value> {
    let response = request.send().await?;
    let status = response.status();
    let url = response.url().clone();
    let body = response.text().await?;
    ensure!(status.is_success(), "{url} returned {status}: {body}");
    if body.is_empty() {
        Ok(Value::Null)
    } else {
        serde_json::from_str(&body).with_context(|| format!("{url} returned no JSON"))
    }
}
