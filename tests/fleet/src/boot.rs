//! Does the part of a node's boot that members see: it redeems its token, registers its Node, and reports its
//! success.

use std::{
    net::Ipv4Addr,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use reqwest::StatusCode;
use serde_json::{Value, json};
use testkit::backend::{Tls, kubernetes::Node};
use tokio::time::sleep;

use crate::{
    Result,
    kubernetes::{Apis, Etcd},
};

/// The pause of a real node between two requests for its script.
const PAUSE: Duration = Duration::from_secs(1);
/// The attempts of each wait.
const ATTEMPTS: usize = 600;

/// Boots the servers of one cloud.
#[derive(Debug)]
pub(crate) struct Booter {
    pub(crate) apis: Apis,
    members: Vec<String>,
    /// Selects the next member, as a load balancer does.
    turn: AtomicUsize,
    http: reqwest::Client,
}

impl Booter {
    pub(crate) fn new(members: Vec<String>, apis: Apis) -> Result<Self> {
        let http = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(30)).build()?;
        Ok(Self { apis, members, turn: AtomicUsize::new(0), http })
    }

    /// Boots the server of a request to Nova. `api_address` finds the floating IP of a cluster.
    pub(crate) async fn boot(
        &self,
        server: &Value,
        api_address: impl Fn(&str) -> Option<Ipv4Addr>,
    ) -> Result<()> {
        let token = join_token(server).ok_or("its user data has no token")?;
        let script = self
            .join(&json!({"token": token, "claim": "bench", "kubeadm_version": "v1.34.1"}), StatusCode::OK)
            .await?;
        let setting =
            |name| between(&script, &format!("\n{name}="), "\n").ok_or(format!("its script lacks {name}"));
        // A line of Base64 may end with that word too.
        let file = |name| between(&script, &format!("\nhold {name} <<'END'\n"), "\nEND\n");
        let cluster = setting("CLUSTER")?;
        if let (Some(certificate), Some(key)) = (file("ca.crt"), file("ca.key")) {
            let address =
                until(async || api_address(cluster)).await.ok_or("its cluster has no floating IP")?;
            let etcd =
                Etcd::new(file("etcd.key").ok_or("its script lacks etcd's key")?, setting("ADDRESS")?)?;
            self.apis.start(cluster, address, &Tls::issue(certificate, key, address.into())?, etcd)?;
        }
        let name = format!("{}-{:0>6}", setting("PREFIX")?, setting("NUMBER")?);
        let node = Node { address: Some(setting("ADDRESS")?.to_owned()), ..Node::new(&name) };
        until(async || self.apis.change(cluster, |kubernetes| kubernetes.add_node(&node)).ok())
            .await
            .ok_or("its cluster has no API")?;
        self.join(&json!({"token": token, "claim": "bench", "succeeded": true}), StatusCode::NO_CONTENT)
            .await
            .map(drop)
    }

    /// Repeats a request until it gets the `expected` status, and returns that response's body.
    async fn join(&self, request: &Value, expected: StatusCode) -> Result<String> {
        let attempt = async || {
            let member = self.members.get(self.turn.fetch_add(1, Ordering::Relaxed) % self.members.len())?;
            let response =
                self.http.post(format!("http://{member}/v1/join")).json(request).send().await.ok()?;
            Some(response).filter(|response| response.status() == expected)?.text().await.ok()
        };
        // Nothing boots before Nova has responded.
        if expected == StatusCode::OK {
            sleep(PAUSE).await;
        }
        Ok(until(attempt).await.ok_or(format!("the members never responded with {expected}"))?)
    }
}

async fn until<T, F: Future<Output = Option<T>>>(attempt: impl Fn() -> F) -> Option<T> {
    for _ in 0..ATTEMPTS {
        match attempt().await {
            None => sleep(PAUSE).await,
            found => return found,
        }
    }
    None
}

fn join_token(server: &Value) -> Option<String> {
    let user_data = STANDARD.decode(server["user_data"].as_str()?).ok()?;
    let document: Value = serde_json::from_slice(user_data.strip_prefix(b"#cloud-config")?).ok()?;
    let file =
        document["write_files"].as_array()?.iter().find(|file| file["path"] == "/etc/jeroboam/join.token")?;
    file["content"].as_str().map(str::to_owned)
}

/// Returns the text after the last `start`, up to `end`. A script's settings and files follow its functions.
fn between<'a>(script: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(script.rsplit_once(start)?.1.split_once(end)?.0)
}
