//! An OpenStack client that shares no code with the product: a token and the services of its catalog.

use std::{collections::BTreeMap, time::Duration};

use reqwest::{Client as Http, Method};
use serde_json::{Value, json};

use crate::{Error, rest::cluster::text};

/// Time limit for one request. Members and services share the machine.
const LIMIT: Duration = Duration::from_secs(60);

/// A service: its catalog type and the path of its API below the catalog URL.
#[derive(Clone, Copy, Debug)]
pub(super) struct Service(&'static str, &'static str);

pub(super) const IDENTITY: Service = Service("identity", "");
pub(super) const NETWORK: Service = Service("network", "/v2.0");
pub(super) const VOLUME: Service = Service("block-storage", "");
pub(super) const COMPUTE: Service = Service("compute", "");
pub(super) const BALANCER: Service = Service("load-balancer", "/v2");
pub(super) const KEYS: Service = Service("key-manager", "/v1");
pub(super) const HEAT: Service = Service("orchestration", "");

/// One user in one project.
#[derive(Clone, Debug)]
pub(super) struct Session {
    pub(super) http: Http,
    pub(super) token: String,
    /// The user's id.
    pub(super) user: String,
    /// The project's id.
    pub(super) project: String,
    services: BTreeMap<String, String>,
}

impl Session {
    /// Logs in; both names are of the domain `Default`.
    pub(super) async fn open(
        url: &str,
        password: &str,
        (user, project): (&str, &str),
    ) -> Result<Self, Error> {
        let http = Http::builder()
            .no_proxy()
            .timeout(LIMIT)
            .build()
            .map_err(|error| Error::Setup(format!("failed to build the HTTP client: {error}")))?;
        let domain = json!({"name": "Default"});
        let methods = json!({
            "methods": ["password"],
            "password": {"user": {"name": user, "password": password, "domain": domain}},
        });
        let body =
            json!({"auth": {"identity": methods, "scope": {"project": {"name": project, "domain": domain}}}});
        let answer = http
            .post(format!("{url}/auth/tokens"))
            .json(&body)
            .send()
            .await
            .map_err(|error| silent("identity", &error))?;
        let status = answer.status();
        let token =
            answer.headers().get("x-subject-token").and_then(|token| token.to_str().ok()).map(str::to_owned);
        let token =
            token.ok_or_else(|| Error::Setup(format!("Keystone issued no token for {user}: {status}")))?;
        let said: Value = answer.json().await.map_err(|error| silent("identity", &error))?;
        let id = |pointer: &str| said.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned();
        let catalog = said.pointer("/token/catalog").and_then(Value::as_array).into_iter().flatten();
        let services = catalog
            .filter_map(|service| Some((text(service, "type").to_owned(), public(service)?)))
            .collect();
        Ok(Self { http, token, user: id("/token/user/id"), project: id("/token/project/id"), services })
    }

    /// Returns whether the service is in the catalog.
    pub(super) fn has(&self, Service(kind, _): Service) -> bool {
        self.services.contains_key(kind)
    }

    /// Sends a request and returns any status with its body.
    pub(super) async fn ask(
        &self,
        method: Method,
        service: Service,
        path: &str,
        body: Option<&Value>,
    ) -> Result<(u16, Value), Error> {
        let Service(kind, begin) = service;
        let base = self
            .services
            .get(kind)
            .ok_or_else(|| Error::Setup(format!("the catalog has no service of type {kind}")))?;
        let mut request =
            self.http.request(method, format!("{base}{begin}{path}")).header("X-Auth-Token", &self.token);
        if let Some(body) = body {
            request = request.json(body);
        }
        let answer = request.send().await.map_err(|error| silent(kind, &error))?;
        let status = answer.status().as_u16();
        let bytes = answer.bytes().await.map_err(|error| silent(kind, &error))?;
        let text = || Value::String(String::from_utf8_lossy(&bytes).into_owned());
        Ok((status, serde_json::from_slice(&bytes).unwrap_or_else(|_| text())))
    }

    /// Sends a request and returns the body. Fails unless the status is a success.
    pub(super) async fn must(
        &self,
        method: Method,
        service: Service,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, Error> {
        match self.ask(method.clone(), service, path, body).await? {
            (200..300, answer) => Ok(answer),
            (status, answer) => Err(Error::Setup(format!(
                "{} responded to {method} {path} with {status}: {answer}",
                service.0
            ))),
        }
    }

    /// Creates a resource of a kind, such as `network`, and returns its id.
    pub(super) async fn create(&self, service: Service, kind: &str, fields: Value) -> Result<String, Error> {
        let made =
            self.must(Method::POST, service, &format!("/{kind}s"), Some(&json!({kind: fields}))).await?;
        Ok(text(&made[kind], "id").to_owned())
    }

    /// Returns the rows of a list.
    pub(super) async fn list(&self, service: Service, path: &str, key: &str) -> Result<Vec<Value>, Error> {
        let listed = self.must(Method::GET, service, path, None).await?;
        Ok(listed.get(key).and_then(Value::as_array).cloned().unwrap_or_default())
    }
}

/// Returns the public endpoint of a service.
fn public(service: &Value) -> Option<String> {
    let mut endpoints = service.get("endpoints")?.as_array()?.iter();
    let public = endpoints.find(|endpoint| text(endpoint, "interface") == "public")?;
    Some(text(public, "url").trim_end_matches('/').to_owned())
}

fn silent(service: &str, error: &reqwest::Error) -> Error {
    Error::Setup(format!("request to service {service} failed: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_public_endpoint_counts() {
        let endpoint = |interface: &str, url: &str| json!({"interface": interface, "url": url});
        let service = json!({
            "type": "network",
            "endpoints": [endpoint("admin", "http://a"), endpoint("public", "http://b/")],
        });
        assert_eq!(public(&service).as_deref(), Some("http://b"));
        assert_eq!(public(&json!({"endpoints": []})), None);
    }
}
