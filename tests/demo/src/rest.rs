//! Requests to a member's REST API, as any client would send them.

use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use reqwest::{Client, Method};
use serde_json::Value;

/// The demo's static token.
pub(crate) const TOKEN: &str = "demo-token";

/// Time limit for a request that changes something.
pub(crate) const ACT: Duration = Duration::from_secs(60);

/// A client of all members.
#[derive(Clone)]
pub(crate) struct Rest {
    client: Client,
}

/// A response.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) body: Value,
}

/// A request.
#[derive(Clone, Debug, Default)]
pub(crate) struct RestRequest<'a> {
    pub(crate) method: &'a str,
    pub(crate) path: &'a str,
    pub(crate) body: Option<&'a Value>,
    /// The idempotency key, with which a retry returns the first attempt's result.
    pub(crate) key: Option<&'a str>,
}

impl Rest {
    pub(crate) fn new() -> Result<Self> {
        let builder = Client::builder()
            .no_proxy()
            .connect_timeout(Duration::from_secs(1))
            .pool_idle_timeout(Duration::from_secs(5));
        Ok(Self {
            client: builder.build().map_err(|error| anyhow!("failed to build the HTTP client: {error}"))?,
        })
    }

    /// Sends a request to one member and waits up to `limit` for the response.
    pub(crate) async fn ask(&self, address: &str, ask: &RestRequest<'_>, limit: Duration) -> Result<Answer> {
        let failed =
            |error: &dyn std::fmt::Display| anyhow!("{} {} at {address}: {error}", ask.method, ask.path);
        let method: Method = ask.method.parse().map_err(|error| failed(&error))?;
        let mut request = self
            .client
            .request(method, format!("http://{address}{}", ask.path))
            .header("x-auth-token", TOKEN)
            .timeout(limit);
        if let Some(key) = ask.key {
            request = request.header("idempotency-key", key);
        }
        if let Some(body) = ask.body {
            request = request.json(body);
        }
        let response =
            request.header("accept", "application/json").send().await.map_err(|error| failed(&error))?;
        let status = response.status().as_u16();
        let text = response.text().await.map_err(|error| failed(&error))?;
        Ok(Answer { status, body: serde_json::from_str(&text).unwrap_or(Value::String(text)) })
    }

    /// Like [`Self::ask`], but fails unless the status is 2xx.
    pub(crate) async fn expect(
        &self,
        address: &str,
        ask: &RestRequest<'_>,
        limit: Duration,
    ) -> Result<Value> {
        let Answer { status, body } = self.ask(address, ask, limit).await?;
        ensure!(
            (200..300).contains(&status),
            "{} {} at {address} returned {status}: {body}",
            ask.method,
            ask.path
        );
        Ok(body)
    }

    /// Sends a GET request.
    pub(crate) async fn get(&self, address: &str, path: &str) -> Result<Value> {
        self.expect(
            address,
            &RestRequest { method: "GET", path, ..RestRequest::default() },
            Duration::from_secs(10),
        )
        .await
    }

    /// Sends a change without a body.
    pub(crate) async fn call(&self, address: &str, method: &str, path: &str) -> Result<Value> {
        self.expect(address, &RestRequest { method, path, ..RestRequest::default() }, ACT).await
    }
}

/// Returns a string field of a response.
pub(crate) fn text<'a>(body: &'a Value, field: &str) -> Result<&'a str> {
    body.get(field).and_then(Value::as_str).ok_or_else(|| anyhow!("no {field} in {body}"))
}
