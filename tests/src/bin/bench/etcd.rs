//! A three-node etcd with its default settings, and mutual TLS between its members.

use std::{
    path::Path,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use load::Call;
use serde_json::{Value, json};

use crate::{Peer, Process, READ_OBJECTS, Result, jeroboam};

const CLIENT_PORTS: [u16; 3] = [23791, 23792, 23793];
const PEER_PORTS: [u16; 3] = [23801, 23802, 23803];

pub(crate) struct Cluster {
    members: Vec<Process>,
}

impl Cluster {
    pub(crate) fn start(program: &Path, directory: &Path) -> Result<Self> {
        let directory = directory.join("etcd");
        std::fs::create_dir_all(&directory)?;
        let tls = tls(&directory)?;
        let names: Vec<String> = PEER_PORTS
            .iter()
            .enumerate()
            .map(|(index, port)| format!("e{index}=https://127.0.0.1:{port}"))
            .collect();
        let mut members = Vec::new();
        for (index, (client, peer)) in CLIENT_PORTS.iter().zip(PEER_PORTS).enumerate() {
            let log = std::fs::File::create(directory.join(format!("e{index}.log")))?;
            members.push(Process(
                Command::new(program)
                    .args(["--name", &format!("e{index}"), "--data-dir"])
                    .arg(directory.join(format!("e{index}")))
                    .args(["--listen-client-urls", &format!("http://127.0.0.1:{client}")])
                    .args(["--advertise-client-urls", &format!("http://127.0.0.1:{client}")])
                    .args(["--listen-peer-urls", &format!("https://127.0.0.1:{peer}")])
                    .args(["--initial-advertise-peer-urls", &format!("https://127.0.0.1:{peer}")])
                    .args([
                        "--initial-cluster",
                        &names.join(","),
                        "--initial-cluster-token",
                        "jeroboam-bench",
                    ])
                    .args(&tls)
                    .args(["--logger", "zap", "--log-outputs", "stderr"])
                    .env("ETCD_UNSUPPORTED_ARCH", std::env::consts::ARCH)
                    .stdin(Stdio::null())
                    .stdout(Stdio::null())
                    .stderr(log)
                    .spawn()
                    .map_err(|error| format!("failed to start {}: {error}", program.display()))?,
            ));
        }
        let cluster = Self { members };
        cluster.wait_until_healthy()?;
        Ok(cluster)
    }

    /// Returns the version that the servers report.
    pub(crate) fn version(&self) -> Result<String> {
        let versions: Value =
            serde_json::from_str(&jeroboam::get(&format!("http://{}/version", self.endpoints()[0]))?)?;
        Ok(versions["etcdserver"].as_str().ok_or("etcd reports no version")?.to_owned())
    }

    /// Queries all keys through the JSON gateway, with these options.
    fn range(&self, mut request: Value) -> Result<Value> {
        request["key"] = "AA==".into();
        request["range_end"] = "AA==".into();
        let http = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(60)).build()?;
        let request = http.post(format!("http://{}/v3/kv/range", self.endpoints()[0])).json(&request);
        Ok(crate::runtime()?.block_on(async { request.send().await?.error_for_status()?.json().await })?)
    }

    fn wait_until_healthy(&self) -> Result<()> {
        let end = Instant::now() + Duration::from_secs(30);
        for endpoint in self.endpoints() {
            while !jeroboam::get(&format!("http://{endpoint}/health")).is_ok_and(|text| text.contains("true"))
            {
                if Instant::now() > end {
                    return Err("etcd did not become healthy within 30 s".into());
                }
                crate::pause(Duration::from_millis(100));
            }
        }
        Ok(())
    }
}

/// Writes a CA and one certificate for all three members.
fn tls(directory: &Path) -> Result<Vec<String>> {
    let (authority, certificate, key) = jeroboam::peer_certificate()?;
    let mut arguments = Vec::new();
    for (flag, name, text) in [
        ("--peer-trusted-ca-file", "ca.pem", authority),
        ("--peer-cert-file", "peer.pem", certificate),
        ("--peer-key-file", "peer.key", key),
    ] {
        let file = directory.join(name);
        std::fs::write(&file, text)?;
        arguments.push(format!("{flag}={}", file.display()));
    }
    arguments.push("--peer-client-cert-auth".to_owned());
    Ok(arguments)
}

impl Peer for Cluster {
    fn name(&self) -> &'static str {
        "etcd"
    }

    fn endpoints(&self) -> Vec<String> {
        CLIENT_PORTS.iter().map(|port| format!("127.0.0.1:{port}")).collect()
    }

    fn pids(&self) -> Vec<u32> {
        self.members.iter().map(|member| member.0.id()).collect()
    }

    fn create(&self, _keyed: bool) -> Call {
        Call::EtcdPut(jeroboam::template(load::NAME))
    }

    fn read(&self) -> Result<Call> {
        let page = self.range(json!({"keys_only": true, "limit": READ_OBJECTS}))?;
        let keys = page["kvs"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|pair| BASE64.decode(pair["key"].as_str().unwrap_or_default()));
        Ok(Call::EtcdRange(keys.collect::<std::result::Result<_, _>>()?))
    }

    fn count(&self) -> Result<u64> {
        let response = self.range(json!({"count_only": true}))?;
        Ok(response["count"]
            .as_str()
            .ok_or_else(|| format!("no count in etcd's response: {response}"))?
            .parse()?)
    }

    fn write(&self, http: &reqwest::Client, member: usize) -> reqwest::RequestBuilder {
        http.post(format!("http://127.0.0.1:{}/v3/kv/put", CLIENT_PORTS[member]))
            .body(r#"{"key":"QUJD","value":"QUJD"}"#)
    }

    fn leader_metric(&self) -> &'static str {
        "etcd_server_is_leader"
    }

    fn kill(&mut self, member: usize) -> Result<()> {
        Ok(self.members.get_mut(member).ok_or("there is no such member")?.0.kill()?)
    }
}
