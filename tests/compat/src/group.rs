//! Three members in a temporary directory, and requests to them.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, Result, bail, ensure};
use jepsen::{
    Clock, RandomSource,
    backend::{Backend, Journal, Script, heat},
    process::{Program, run},
};
use reqwest::{Method, RequestBuilder};
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

/// The numbers of the members.
pub(crate) const MEMBERS: [usize; 3] = [1, 2, 3];
/// The limit for every command, request and wait.
const LIMIT: Duration = Duration::from_secs(90);

/// Keys of the configuration with their values.
pub(crate) type Settings = Vec<(&'static str, String)>;

/// Three members. Dropping the group kills them and deletes their data.
#[derive(Debug)]
pub struct Group {
    members: Vec<Program>,
    binary: PathBuf,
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
        let token = |role| format!("[[token]]\ntoken = \"{role}\"\nproject_id = \"compat\"\nuser_id = \"{role}\"\nroles = [\"{role}\"]\n");
        fs::write(directory.path().join("tokens.toml"), token("admin") + &token("member"))?;
        let program = |member| {
            let log = directory.path().join(format!("member-{member}.log"));
            let config = directory.path().join(format!("member-{member}.toml")).display().to_string();
            Program::new(&format!("member {member}"), binary, vec!["server".to_owned(), "--config".to_owned(), config], log)
        };
        let members = MEMBERS.iter().map(program).collect();
        let client = reqwest::Client::builder().no_proxy().timeout(LIMIT).pool_max_idle_per_host(0).build()?;
        Ok(Self { members, binary: binary.to_owned(), subnet, client, directory, _lock: lock })
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }

    /// Peer addresses are stored in the data, so they are fixed. Each fixture has its own, so that checks can run side by side.
    fn address(&self, member: usize, port: u16) -> String {
        format!("127.95.{}.{member}:{port}", self.subnet)
    }

    pub(crate) fn peer_address(&self, member: usize) -> String {
        self.address(member, 19512)
    }

    pub(crate) fn member(&mut self, member: usize) -> &mut Program {
        &mut self.members[member - 1]
    }

    /// Starts a member. Without `settings` it has no driver, so it changes no bay.
    pub fn start(&mut self, member: usize, settings: &Settings) -> Result<()> {
        let mut config = toml::Table::new();
        let defaults = [
            ("member.name", format!("member-{member}")),
            ("member.data_dir", self.path(&format!("member-{member}"))),
            ("api.listen", self.address(member, 19511)),
            ("api.tokens", self.path("tokens.toml")),
            ("peer.listen", self.peer_address(member)),
            ("secrets.key_file", self.path("secrets.key")),
            ("drivers.docker.endpoint", String::new()),
            ("conductor.unseen", "1h".to_owned()),
            // A member then flushes its state only when asked to, and one that is killed replays its whole log.
            ("raft.purge_interval", "1h".to_owned()),
        ];
        for (key, value) in defaults.iter().chain(settings) {
            let literal = value.starts_with('[') || value == "true" || value.parse::<u32>().is_ok();
            config.insert((*key).to_owned(), if literal { value.parse()? } else { value.as_str().into() });
        }
        let lines: String = config.iter().map(|(key, value)| format!("{key} = {value}\n")).collect();
        fs::write(self.path(&format!("member-{member}.toml")), format!("{lines}peer.insecure = true\n"))?;
        Ok(self.member(member).start()?)
    }

    pub(crate) async fn kill_all(&mut self) -> Result<()> {
        for member in &mut self.members {
            member.kill().await?;
        }
        Ok(())
    }

    /// Starts a scripted backend and returns the settings that give a member all four drivers on it.
    pub(crate) async fn backend(&self) -> Result<(Backend, Settings)> {
        let backend = Backend::start(Clock::start(), RandomSource::seeded(1), Script::default(), Journal::default()).await?;
        let server = backend.kubernetes();
        let kubeconfig = format!(
            "current-context: c\nclusters: [{{name: k, cluster: {{server: \"{server}\"}}}}]\ncontexts: [{{name: c, context: {{cluster: k}}}}]\n"
        );
        fs::write(self.path("kubeconfig"), kubeconfig)?;
        fs::write(self.path("credential"), heat::SECRET)?;
        let settings = vec![
            ("drivers.docker.endpoint", backend.endpoint()),
            ("drivers.heat.auth_url", backend.identity()),
            ("drivers.heat.region", "RegionOne".to_owned()),
            ("drivers.heat.application_credential", "conductor-credential".to_owned()),
            ("drivers.heat.application_credential_secret_file", self.path("credential")),
            ("drivers.heat.api_cidr", "127.0.0.0/8".to_owned()),
            ("drivers.heat.poll", "200ms".to_owned()),
            ("drivers.attach.kubeconfigs", format!("[\"lab={}\"]", self.path("kubeconfig"))),
            ("drivers.marathon.servers", format!("[\"lab={0},{0}\"]", backend.marathon())),
            ("audit.file", self.path("audit.jsonl")),
        ];
        Ok((backend, settings))
    }

    /// Runs a command of the CLI against a member and returns its output.
    pub async fn command(&self, member: usize, arguments: &[&str]) -> Result<String> {
        let data = self.path(&format!("member-{member}"));
        Ok(run(&self.binary, &[arguments, &["--data-dir", &data]].concat(), LIMIT).await?)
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
        self.client.request(method, format!("http://{}{path}", self.address(member, 19511)))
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
                last if Instant::now() > deadline => bail!("timed out polling {path} on member {member}; last result: {last:?}"),
                _ => sleep(Duration::from_millis(50)).await,
            }
        }
    }

    /// Packs the data directories and the encryption key. RocksDB's text logs and the control socket are no data.
    pub(crate) async fn archive(&self, to: &Path) -> Result<()> {
        let (to, from) = (to.display().to_string(), self.path(""));
        let options = ["-czf", &to, "-C", &from, "--sort=name", "--owner=0", "--group=0", "--exclude=LOG*", "--exclude=control.sock"];
        run(Path::new("tar"), &[&options[..], &["secrets.key", "member-1", "member-2", "member-3"]].concat(), LIMIT).await?;
        Ok(())
    }

    pub(crate) async fn unpack(&self, from: &Path) -> Result<()> {
        run(Path::new("tar"), &["-xzf", &from.display().to_string(), "-C", &self.path(""), "--no-same-owner"], LIMIT).await?;
        Ok(())
    }

    pub(crate) fn log_tails(&self) -> String {
        self.members.iter().map(|member| format!("last log line of {}: {}\n", member.name(), member.last_line())).collect()
    }
}

/// Sends a request that must succeed, and returns its JSON body or null.
pub(crate) async fn json(request: RequestBuilder) -> Result<Value> {
    let response = request.send().await?;
    let (status, url) = (response.status(), response.url().clone());
    let body = response.text().await?;
    ensure!(status.is_success(), "{url} returned {status}: {body}");
    if body.is_empty() { Ok(Value::Null) } else { serde_json::from_str(&body).with_context(|| format!("{url} returned no JSON")) }
}
