//! A lazily connected client for one API server, with timeouts and size limits.

use std::{
    future::Future,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use drivers_core::{Access, Error, Identity, caller, tunnel::Tunnel, untrusted::weight::Weight};
use futures::{StreamExt, TryStreamExt, stream::BoxStream};
use http::{Method, Request, Response, Uri, header};
use http_body_util::{BodyExt, Limited};
use kube::{
    client::Body,
    config::{AuthInfo, Config},
};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use serde_json::{Value, json};

use crate::kubernetes::{
    error::{CallError, ErrorResponse},
    transport::{self, Sharing},
};

/// The largest non-streaming response in bytes. An API server accepts objects of up to 3 MiB.
const RESPONSE_MAX: usize = 4 << 20;
/// The most memory of such a response when it is parsed.
const PARSED_MAX: usize = 16 << 20;
/// The largest list of objects that only the operator can write, in bytes.
const TRUSTED_MAX: usize = 32 << 20;
/// The most bytes read from an error response.
const ERROR_BODY_MAX: usize = 64 << 10;

/// A client for one API server. It connects on the first call.
#[derive(derive_more::Debug)]
#[debug("Client({address:?}, {access:?}, ..)")]
pub struct Client {
    address: String,
    uri: Uri,
    access: Access,
    cached: Mutex<Option<kube::Client>>,
    tunnel: Option<Tunnel>,
    server_name: Option<String>,
}

/// A request body.
pub enum Payload {
    /// No body.
    Nothing,
    /// A complete object.
    Object(Value),
    /// A server-side apply patch. JSON is valid YAML.
    Apply(Value),
    /// A JSON merge patch.
    Merge(Value),
    /// A strategic merge patch, which merges the items of lists by their names.
    Strategic(Value),
}

impl Payload {
    fn parts(&self) -> (Option<&'static str>, Option<&Value>) {
        match self {
            Self::Nothing => (None, None),
            Self::Object(value) => (Some("application/json"), Some(value)),
            Self::Apply(value) => (Some("application/apply-patch+yaml"), Some(value)),
            Self::Strategic(value) => (Some("application/strategic-merge-patch+json"), Some(value)),
            Self::Merge(value) => (Some("application/merge-patch+json"), Some(value)),
        }
    }
}

impl Client {
    /// Creates a client for `https://host:port` or `http://host:port`. Fails if the address is invalid.
    pub fn new(address: &str, access: Access) -> Result<Self, Error> {
        let refused = || {
            Error::Refused(format!("invalid Kubernetes API address {address:?}; expected https://host:port"))
        };
        let uri: Uri = address.trim_end_matches('/').parse().map_err(|_| refused())?;
        if !matches!(uri.scheme_str(), Some("http" | "https"))
            || uri.host().is_none_or(str::is_empty)
            || uri.query().is_some()
        {
            return Err(refused());
        }
        Ok(Self {
            address: address.to_owned(),
            uri,
            access,
            cached: Mutex::new(None),
            tunnel: None,
            server_name: None,
        })
    }

    /// Makes it connect through `tunnel`, if there is one. The address then only names the server in its
    /// certificate.
    pub fn through(self, tunnel: Option<Tunnel>) -> Self {
        Self { tunnel, ..self }
    }

    /// Makes it expect this name in the server's certificate, if there is one, instead of the address.
    pub fn verifying(self, server_name: Option<String>) -> Self {
        Self { server_name, ..self }
    }

    /// Returns the address as configured.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns its credentials.
    pub fn access(&self) -> &Access {
        &self.access
    }

    /// Whether it reaches this server in this way, with these credentials.
    pub(super) fn is_for(&self, address: &str, access: &Access, tunnel: Option<&Tunnel>) -> bool {
        self.address == address && self.access == *access && self.tunnel.as_ref() == tunnel
    }

    /// Returns the kube client with the shared connection.
    fn kube(&self) -> Result<kube::Client, Error> {
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(client) = cached.as_ref() {
            return Ok(client.clone());
        }
        let client = self.build(&self.config()?, Sharing::Multiplexed)?;
        *cached = Some(client.clone());
        Ok(client)
    }

    /// Creates a kube client whose requests carry the current [`Caller`](drivers_core::Caller), for exec,
    /// where kube builds the request.
    pub(crate) fn with_current_caller(&self) -> Result<kube::Client, Error> {
        let mut config = self.config()?;
        config.headers =
            caller::current_headers().into_iter().filter_map(|(name, value)| Some((name?, value))).collect();
        self.build(&config, Sharing::Exclusive)
    }

    fn build(&self, config: &Config, sharing: Sharing) -> Result<kube::Client, Error> {
        transport::client(config, self.tunnel.clone(), sharing)
            .map_err(|failure| Error::from(CallError::from(failure)))
    }

    fn config(&self) -> Result<Config, Error> {
        let mut config = Config::new(self.uri.clone());
        config.tls_server_name.clone_from(&self.server_name);
        config.auth_info = auth_info(&self.access.identity)?;
        if let Some(authority) = &self.access.authority {
            let certificates: Result<Vec<_>, _> =
                CertificateDer::pem_slice_iter(authority.as_bytes()).collect();
            let certificates = certificates
                .map_err(|error| Error::Refused(format!("invalid cluster CA certificate: {error}")))?;
            if certificates.is_empty() {
                return Err(Error::Refused("the cluster's CA bundle contains no certificate".to_owned()));
            }
            config.root_cert =
                Some(certificates.into_iter().map(|certificate| certificate.to_vec()).collect());
        }
        Ok(config)
    }

    /// Sends a request. A status other than 2xx is an error.
    async fn send(
        &self,
        sharing: Sharing,
        method: Method,
        path: &str,
        content: &Payload,
    ) -> Result<Response<Body>, CallError> {
        let (kind, value) = content.parts();
        let mut request = Request::builder().method(method).uri(path);
        if let Some(kind) = kind {
            request = request.header(header::CONTENT_TYPE, kind);
        }
        let body = value.map(|value| value.to_string().into_bytes()).unwrap_or_default();
        let unsendable = |error: http::Error| Error::Refused(format!("invalid Kubernetes request: {error}"));
        let request =
            request.header(header::ACCEPT, "application/json").body(Body::from(body)).map_err(unsendable)?;
        let (kube, mut unanswered) = match sharing {
            Sharing::Multiplexed => (self.kube()?, Unanswered(Some(self))),
            Sharing::Exclusive => (self.build(&self.config()?, sharing)?, Unanswered(None)),
        };
        let response = caller::send("Kubernetes", request, |request| kube.send(request), Response::status)
            .await
            .map_err(CallError::from)?;
        unanswered.0 = None;
        if response.status().is_success() {
            return Ok(response);
        }
        let status = response.status().as_u16();
        let retry_after = response
            .headers()
            .get(header::RETRY_AFTER)
            .and_then(|value| value.to_str().ok())
            .map(str::to_owned);
        let message = Limited::new(response.into_body(), ERROR_BODY_MAX).collect().await;
        let message = message.map(|message| message.to_bytes()).unwrap_or_default();
        Err(CallError::Response(ErrorResponse::read(status, &message, retry_after.as_deref())))
    }

    /// Sends a request and reads the whole response body.
    pub async fn bytes(&self, method: Method, path: &str, content: &Payload) -> Result<Bytes, CallError> {
        self.bytes_within(RESPONSE_MAX, method, path, content).await
    }

    async fn bytes_within(
        &self,
        limit: usize,
        method: Method,
        path: &str,
        content: &Payload,
    ) -> Result<Bytes, CallError> {
        let response = self.send(Sharing::Multiplexed, method, path, content).await?;
        let body = Limited::new(response.into_body(), limit).collect().await;
        let broke = |error: Box<dyn std::error::Error + Send + Sync>| {
            Error::Timeout(format!("failed to read the response of the Kubernetes API: {error}"))
        };
        Ok(body.map_err(broke)?.to_bytes())
    }

    /// Sends a request and parses the response as JSON.
    pub async fn object(&self, method: Method, path: &str, content: &Payload) -> Result<Value, CallError> {
        let bytes = self.bytes(method, path, content).await?;
        if Weight::TREE.of(&bytes) > PARSED_MAX {
            return Err(Error::Broken(format!(
                "the Kubernetes object {path} has too many fields to be read; make it smaller"
            ))
            .into());
        }
        parse(&bytes)
    }

    /// Fetches a list whose objects no tenant can write.
    pub async fn trusted_list(&self, path: &str) -> Result<Value, CallError> {
        parse(&self.bytes_within(TRUSTED_MAX, Method::GET, path, &Payload::Nothing).await?)
    }

    /// Fetches an object, if it exists.
    pub async fn get(&self, path: &str) -> Result<Option<Value>, CallError> {
        match self.object(Method::GET, path, &Payload::Nothing).await {
            Ok(object) => Ok(Some(object)),
            Err(failure) if failure.is(404) => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    /// Sends a GET request and streams the response body.
    pub(super) async fn stream(
        &self,
        sharing: Sharing,
        path: &str,
    ) -> Result<BoxStream<'static, Result<Bytes, Error>>, CallError> {
        let response = self.send(sharing, Method::GET, path, &Payload::Nothing).await?;
        Ok(response
            .into_body()
            .into_data_stream()
            .map_err(|failure| Error::from(CallError::from(failure)))
            .boxed())
    }
}

fn parse(bytes: &[u8]) -> Result<Value, CallError> {
    serde_json::from_slice(bytes)
        .map_err(|error| Error::Broken(format!("invalid response from the Kubernetes API: {error}")).into())
}

/// Makes the client connect anew after a request that ends without a response. Otherwise all requests would
/// wait on a dead connection until its ping fails. Requests and watches that are under way keep the old one.
struct Unanswered<'a>(Option<&'a Client>);

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        if let Some(client) = self.0 {
            *client.cached.lock().unwrap_or_else(PoisonError::into_inner) = None;
        }
    }
}

/// Runs `call` with a timeout. `what` names the action in the error.
pub async fn with_timeout<T>(
    limit: Duration,
    what: &str,
    call: impl Future<Output = Result<T, CallError>>,
) -> Result<T, Error> {
    match tokio::time::timeout(limit, call).await {
        Ok(result) => result.map_err(Error::from),
        Err(_) => {
            Err(Error::Timeout(format!("the Kubernetes API did not {what} within {} s", limit.as_secs())))
        }
    }
}

/// Converts credentials to kube's type.
fn auth_info(identity: &Identity) -> Result<AuthInfo, Error> {
    let reported = match identity {
        Identity::Anonymous => json!({}),
        Identity::Certificate { certificate, key } => {
            json!({
                "client-certificate-data": BASE64.encode(certificate),
                "client-key-data": BASE64.encode(key),
            })
        }
        Identity::Token(token) => json!({"token": token}),
        Identity::Password { user, password } => json!({"username": user, "password": password}),
    };
    serde_json::from_value(reported).map_err(|_| Error::Refused("invalid cluster credentials".to_owned()))
}

#[cfg(test)]
mod tests {
    use drivers_core::Class;

    use super::*;

    fn client(address: &str) -> Result<Client, Error> {
        Client::new(address, Access::default())
    }

    #[test]
    fn address_must_be_an_http_or_https_host() {
        for good in ["https://10.0.0.5:6443", "http://[::1]:8080/", "https://api.example.org/clusters/1"] {
            assert_eq!(client(good).unwrap().address(), good);
        }
        for bad in ["", "10.0.0.5:6443", "unix:///run/x", "https://", "https://h?x=1", "https://a b"] {
            assert_eq!(client(bad).unwrap_err().class(), Class::Refused, "{bad}");
        }
    }

    #[tokio::test]
    async fn invalid_credentials_give_clear_errors() {
        let broken = || "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n".to_owned();
        let none = Access { authority: Some("no certificate".to_owned()), ..Access::default() };
        let identity = Identity::Certificate { certificate: broken(), key: broken() };
        for access in [none, Access { authority: None, identity }] {
            let error =
                Client::new("https://127.0.0.1:1", access).unwrap().kube().err().map(|error| error.class());
            assert_eq!(error, Some(Class::Refused));
        }
    }

    #[tokio::test]
    async fn unreachable_server_is_broken_and_hangup_is_unknown() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = client(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let (failure, ()) =
            tokio::join!(client.get("/version"), async { drop(listener.accept().await.unwrap()) });
        assert_eq!(Error::from(failure.unwrap_err()).class(), Class::Timeout);
        // Bound but not listening. A dropped listener could stay open in a process that another test has just
        // forked.
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let client = self::client(&format!("http://{}", closed.local_addr().unwrap())).unwrap();
        assert_eq!(Error::from(client.get("/version").await.unwrap_err()).class(), Class::Broken);
    }

    #[tokio::test(start_paused = true)]
    async fn hung_call_times_out() {
        let error =
            with_timeout(Duration::from_secs(3), "look", std::future::pending::<Result<(), CallError>>())
                .await
                .unwrap_err();
        assert_eq!(error.class(), Class::Timeout);
    }
}
