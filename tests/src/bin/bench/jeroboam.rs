//! Runs Jeroboam members as in production: mutual TLS between members, a token file or Keystone, and RocksDB
//! on disk.

use std::{
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    time::{Duration, Instant},
};

use certificates::{CertificateAuthority, Request};
use load::{Call, Rest};
use raft::platform::{OsRandom, RandomSource as _};

use crate::{Peer, Process, READ_OBJECTS, Result};

/// The token of the project that is measured.
pub(crate) const TOKEN: &str = "bench-token";
/// The token of another project, whose objects are interleaved with those of the first.
pub(crate) const NEIGHBOUR: &str = "neighbour-token";
/// The token of an administrator.
pub(crate) const ADMIN: &str = "admin-token";
/// The time limit for a member to become ready. One that joins may first receive a large snapshot.
const START_TIMEOUT: Duration = Duration::from_secs(600);

/// The members' settings.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// The name of the members' directory.
    pub name: String,
    /// The REST port of each member. Its peer port is one higher.
    pub ports: Vec<u16>,
    /// Whether callers are known from a file of tokens.
    pub tokens: bool,
    /// The number of further projects in that file; see [`tenant`].
    pub tenants: usize,
    /// Keys of the configuration, `KEY=VALUE`.
    pub set: Vec<String>,
    /// The backup from which the first member is restored, instead of bootstrapping.
    pub backup: Option<PathBuf>,
    /// The first member's number; 1 unless it is restored.
    pub first: usize,
    /// A program with its arguments, which runs each member in its own process.
    pub wrapper: Vec<String>,
}

impl Default for Settings {
    /// Three members without an engine, since no bays are created.
    fn default() -> Self {
        let set = vec!["drivers.docker.endpoint=".to_owned()];
        Self {
            name: "jeroboam".to_owned(),
            ports: vec![24511, 24521, 24531],
            tokens: true,
            tenants: 0,
            set,
            backup: None,
            first: 1,
            wrapper: Vec::new(),
        }
    }
}

pub(crate) struct Cluster {
    directory: PathBuf,
    settings: Settings,
    members: Vec<Process>,
    program: PathBuf,
    /// The report of `jeroboam backup restore`.
    pub restored: Option<serde_json::Value>,
}

/// Returns the given binary, or else the one next to this executable.
fn program(given: Option<&Path>) -> Result<PathBuf> {
    given.map_or_else(|| Ok(std::env::current_exe()?.with_file_name("jeroboam")), |path| Ok(path.to_owned()))
}

impl Cluster {
    pub(crate) fn start(given: Option<&Path>, directory: &Path, settings: Settings) -> Result<Self> {
        let program = program(given)?;
        let directory = directory.join(&settings.name);
        std::fs::create_dir_all(&directory)?;
        let pki = directory.join("pki");
        let numbers = (settings.first..).take(settings.ports.len()).map(|number| number.to_string());
        finish(Command::new(&program).args(["pki", "init", "--dir"]).arg(&pki))?;
        let group = OsRandom.uuid().to_string();
        finish(
            Command::new(&program)
                .args(["pki", "member", "--cluster", &group])
                .args(numbers)
                .arg("--dir")
                .arg(&pki),
        )?;
        let entry = |token: &str, project: &str, role: &str| {
            format!(
                "[[token]]\ntoken = \"{token}\"\nproject_id = \"{project}\"\nuser_id = \"{project}\"\nroles \
                 = [\"{role}\"]\n\n"
            )
        };
        let fixed = [
            entry(TOKEN, "bench", "member"),
            entry(NEIGHBOUR, "neighbour", "member"),
            entry(ADMIN, "admin", "admin"),
        ];
        let tenants = (0..settings.tenants).map(tenant).map(|name| entry(&name, &name, "member"));
        std::fs::write(directory.join("tokens.toml"), String::from_iter(fixed.into_iter().chain(tenants)))?;
        let ports = settings.ports.clone();
        let mut cluster = Self { directory, settings, members: Vec::new(), program, restored: None };
        for (position, port) in ports.into_iter().enumerate() {
            let entry = match (position, &cluster.settings.backup) {
                (0, None) => vec!["--bootstrap".to_owned()],
                (0, Some(backup)) => {
                    let member = cluster.settings.first.to_string();
                    let peer = format!("127.0.0.1:{}", port + 1);
                    let restore = [
                        "backup",
                        "restore",
                        "--json",
                        "--cluster",
                        &group,
                        "--member",
                        &member,
                        "--peer",
                        &peer,
                    ];
                    cluster.restored = Some(json(&cluster.command(&restore).arg(backup).output()?)?);
                    Vec::new()
                }
                _ => vec!["--token".to_owned(), cluster.join_token()?],
            };
            cluster.start_member(cluster.settings.first + position, port, &entry)?;
        }
        Ok(cluster)
    }

    /// Returns a member's data directory.
    pub(crate) fn data(&self, number: usize) -> PathBuf {
        self.directory.join(format!("member-{number}"))
    }

    /// Returns a command for the first member.
    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command.args(arguments).arg("--data-dir").arg(self.data(self.settings.first)).stdin(Stdio::null());
        command
    }

    /// Waits until all members are voters and up.
    pub(crate) fn wait_for_voters(&self) -> Result<()> {
        let end = Instant::now() + START_TIMEOUT;
        let expected = format!("{0} of {0} voters up", self.members.len());
        while !String::from_utf8_lossy(&self.command(&["status"]).output()?.stdout).contains(&expected) {
            if Instant::now() > end {
                return Err(format!("the status never says {expected:?}").into());
            }
            std::thread::park_timeout(Duration::from_millis(500));
        }
        Ok(())
    }

    fn join_token(&self) -> Result<String> {
        let output = self.command(&["member", "add", "--quiet"]).output()?;
        if !output.status.success() {
            return Err(format!("no join token: {}", String::from_utf8_lossy(&output.stderr)).into());
        }
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }

    fn start_member(&mut self, number: usize, port: u16, entry: &[String]) -> Result<()> {
        let log = std::fs::File::create(self.directory.join(format!("member-{number}.log")))?;
        let mut command = Command::new("env");
        command.args(&self.settings.wrapper).arg(&self.program);
        command
            .args(["server", "--name", &format!("bench-{number}"), "--log-format", "human"])
            .arg("--data-dir")
            .arg(self.data(number));
        if self.settings.tokens {
            command.arg("--tokens").arg(self.directory.join("tokens.toml"));
        }
        let member = command
            .args([
                "--listen",
                &format!("127.0.0.1:{port}"),
                "--peer-listen",
                &format!("127.0.0.1:{}", port + 1),
            ])
            .arg("--tls-dir")
            .arg(self.directory.join(format!("pki/member-{number}")))
            .args(["--set", "quota.templates=1000000000"])
            .args(self.settings.set.iter().flat_map(|pair| ["--set", pair.as_str()]))
            .args(entry)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        self.members.push(Process(member));
        self.wait_until_ready(number, port)
    }

    fn wait_until_ready(&mut self, number: usize, port: u16) -> Result<()> {
        let end = Instant::now() + START_TIMEOUT;
        loop {
            if get(&format!("http://127.0.0.1:{port}/readyz")).is_ok() {
                return Ok(());
            }
            let ended = self.members.last_mut().map(|member| member.0.try_wait()).transpose()?.flatten();
            if ended.is_some() || Instant::now() > end {
                let log = std::fs::read_to_string(self.directory.join(format!("member-{number}.log")))
                    .unwrap_or_default();
                return Err(
                    format!("member {number} is not ready; its log ends with:\n{}", tail(&log)).into()
                );
            }
            std::thread::park_timeout(Duration::from_millis(50));
        }
    }

    /// Returns the number of members.
    pub(crate) fn size(&self) -> usize {
        self.members.len()
    }

    /// Returns the `host:port` of a member, counted from 0.
    pub(crate) fn endpoint(&self, member: usize) -> String {
        format!("127.0.0.1:{}", self.settings.ports.get(member).copied().unwrap_or_default())
    }
}

/// Returns the name of a further project, which is also its token.
pub(crate) fn tenant(number: usize) -> String {
    format!("tenant-{number}")
}

/// Returns a typical template as JSON.
pub(crate) fn template(name: &str) -> String {
    serde_json::json!({
        "name": name,
        "flavor_id": "m1.small",
        "master_flavor_id": null,
        "image_id": "fedora-21-atomic",
        "keypair_id": "testkey",
        "external_network_id": "ext-1",
        "fixed_network": null,
        "network_driver": null,
        "volume_driver": null,
        "dns_nameserver": "8.8.8.8",
        "docker_volume_size": 1,
        "coe": "swarm",
        "http_proxy": null,
        "https_proxy": null,
        "no_proxy": null,
        "labels": {"tier": "bench", "zone": "az-1"},
        "tls_disabled": false,
        "public": false,
        "registry_enabled": false,
    })
    .to_string()
}

/// Returns the request that creates a [`template`].
pub(crate) fn create(token: &str, name: &str) -> Rest {
    let headers = vec![("x-auth-token", token.to_owned())];
    Rest { paths: vec!["/v1/baymodels".to_owned()], headers, body: Some(template(name)), keyed: false }
}

fn tail(log: &str) -> String {
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(5)..].join("\n")
}

/// Returns the JSON that a command has printed, if it succeeded.
pub(crate) fn json(output: &Output) -> Result<serde_json::Value> {
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).trim().into());
    }
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// Runs a command, and fails unless it succeeds.
pub(crate) fn finish(command: &mut Command) -> Result<()> {
    let output = command.stdin(Stdio::null()).output()?;
    if output.status.success() {
        Ok(())
    } else {
        Err(format!("{command:?}: {}", String::from_utf8_lossy(&output.stderr)).into())
    }
}

/// Fetches a text with the token of the measured project.
pub(crate) fn get(url: &str) -> Result<String> {
    let text = crate::runtime()?.block_on(async {
        let request =
            reqwest::Client::new().get(url).header("x-auth-token", TOKEN).timeout(Duration::from_secs(30));
        request.send().await?.error_for_status()?.text().await
    })?;
    Ok(text)
}

/// Creates a CA, and a loopback server and client certificate with its key, for etcd's members.
pub(crate) fn peer_certificate() -> Result<(String, String, String)> {
    let now_ms = raft::platform::WallClock::now_ms(&raft::platform::OsWallClock);
    let authority = CertificateAuthority::new("bench", now_ms)?;
    let names = vec!["localhost".to_owned(), "127.0.0.1".to_owned()];
    let issued = authority.issue(&Request {
        name: "etcd".to_owned(),
        names,
        now_ms,
        valid: Duration::from_secs(86_400),
    })?;
    Ok((authority.certificate_pem().to_owned(), issued.certificate_pem, issued.key.pem().to_owned()))
}

impl Peer for Cluster {
    fn name(&self) -> &'static str {
        "Jeroboam"
    }

    fn endpoints(&self) -> Vec<String> {
        (0..self.settings.ports.len()).map(|member| self.endpoint(member)).collect()
    }

    fn pids(&self) -> Vec<u32> {
        self.members.iter().map(|member| member.0.id()).collect()
    }

    fn create(&self, keyed: bool) -> Call {
        Call::Rest(Rest { keyed, ..create(TOKEN, load::NAME) })
    }

    fn read(&self) -> Result<Call> {
        let page: serde_json::Value = serde_json::from_str(&get(&format!(
            "http://{}/v1/baymodels?limit={READ_OBJECTS}",
            self.endpoint(0)
        ))?)?;
        let ids = page["baymodels"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|template| template["uuid"].as_str());
        let paths = ids.map(|id| format!("/v1/baymodels/{id}")).collect();
        Ok(Call::Rest(Rest { paths, headers: vec![("x-auth-token", TOKEN.to_owned())], ..Rest::default() }))
    }

    fn count(&self) -> Result<u64> {
        let mut url = format!("http://{}/v1/baymodels?limit=1000", self.endpoint(1));
        let mut count = 0;
        loop {
            let page: serde_json::Value = serde_json::from_str(&get(&url)?)?;
            count += page["baymodels"].as_array().map_or(0, Vec::len) as u64;
            match page["next"].as_str() {
                Some(next) => url = next.to_owned(),
                None => return Ok(count),
            }
        }
    }

    fn write(&self, http: &reqwest::Client, member: usize) -> reqwest::RequestBuilder {
        let body = serde_json::json!({"name": "one", "coe": "swarm", "image_id": "fedora"});
        http.post(format!("http://{}/v1/clustertemplates", self.endpoint(member)))
            .header("x-auth-token", TOKEN)
            .json(&body)
    }

    fn leader_metric(&self) -> &'static str {
        "raft_is_leader"
    }

    fn kill(&mut self, member: usize) -> Result<()> {
        Ok(self.members.get_mut(member).ok_or("there is no such member")?.0.kill()?)
    }
}
