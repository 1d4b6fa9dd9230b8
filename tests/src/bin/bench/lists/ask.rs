//! Fetches one page of a list over HTTP.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::{Result, jeroboam::TOKEN};

/// In which order a list is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    Creation,
    Name,
}

impl Order {
    pub(crate) const ALL: [Self; 2] = [Self::Creation, Self::Name];

    /// Returns the sort key's name in the API.
    pub(crate) fn column(self) -> &'static str {
        match self {
            Self::Creation => "id",
            Self::Name => "name",
        }
    }
}

/// Time limit for one page.
const LIMIT: Duration = Duration::from_secs(60);

/// A client of one member.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    http: reqwest::Client,
    base: String,
}

impl Client {
    /// Creates a client for the member at this `host:port`.
    pub(crate) fn new(endpoint: &str) -> Result<Self> {
        let http = reqwest::Client::builder().no_proxy().timeout(LIMIT).build()?;
        Ok(Self { http, base: format!("http://{endpoint}/v1/baymodels") })
    }

    /// Creates an object in the token's project.
    pub(crate) async fn make(&self, token: &str, name: &str) -> Result<()> {
        let body = serde_json::json!({
            "name": name,
            "flavor_id": "m1.small",
            "image_id": "fedora-21-atomic",
            "keypair_id": "testkey",
            "external_network_id": "ext-1",
            "dns_nameserver": "8.8.8.8",
            "docker_volume_size": 1,
            "coe": "swarm",
            "labels": {"tier": "bench", "zone": "az-1"},
        });
        self.http
            .post(&self.base)
            .header("x-auth-token", token)
            .json(&body)
            .send()
            .await?
            .error_for_status()?;
        Ok(())
    }

    /// Sends a request without a body for the object with this name, and fails unless it succeeds.
    pub(crate) async fn request(&self, method: reqwest::Method, name: &str) -> Result<()> {
        self.http
            .request(method, format!("{}/{name}", self.base))
            .header("x-auth-token", TOKEN)
            .send()
            .await?
            .error_for_status()?;
        Ok(())
    }

    async fn page(&self, order: Order, limit: usize, marker: Option<&str>) -> Result<bytes::Bytes> {
        let mut url = format!("{}?sort_key={}&limit={limit}", self.base, order.column());
        if let Some(marker) = marker {
            url.push_str(&format!("&marker={marker}"));
        }
        let answer = self.http.get(url).header("x-auth-token", TOKEN).send().await?.error_for_status()?;
        Ok(answer.bytes().await?)
    }

    /// Measures the time to the last byte of one page.
    pub(crate) async fn time(&self, order: Order, limit: usize, marker: Option<&str>) -> Result<Duration> {
        let started = Instant::now();
        self.page(order, limit, marker).await?;
        Ok(started.elapsed())
    }

    /// Fetches the names and uuids of a page.
    pub(crate) async fn rows(
        &self,
        order: Order,
        limit: usize,
        marker: Option<&str>,
    ) -> Result<Vec<(String, String)>> {
        let body: Value = serde_json::from_slice(&self.page(order, limit, marker).await?)?;
        let text = |row: &Value, key: &str| row.get(key).and_then(Value::as_str).map(str::to_owned);
        let rows = body.get("baymodels").and_then(Value::as_array).ok_or("a page has no rows")?;
        Ok(rows
            .iter()
            .map(|row| text(row, "name").zip(text(row, "uuid")))
            .collect::<Option<_>>()
            .ok_or("a row has no name or uuid")?)
    }
}
