//! An authenticated session that renews its Keystone token.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Method, Request, StatusCode, header};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use tokio::{sync::Mutex, time::Instant};

use crate::{
    catalog::Interface,
    credentials::{Credentials, Secret},
    error::Error,
    token::{Envelope, Granted, Token},
    transport::{BodyStream, HttpResponse, MESSAGE_MAX, Transport},
};

const TOKEN: HeaderName = HeaderName::from_static("x-auth-token");
const SUBJECT: HeaderName = HeaderName::from_static("x-subject-token");
const SERVICE_TOKEN: HeaderName = HeaderName::from_static("x-service-token");
/// Tells Keystone that the sender enforces access rules. Otherwise it reports their tokens as unknown.
pub(crate) const KNOWS_ACCESS_RULES: (HeaderName, HeaderValue) =
    (HeaderName::from_static("openstack-identity-access-rules"), HeaderValue::from_static("1.0"));
const REQUEST: HeaderName = HeaderName::from_static("x-openstack-request-id");

/// A token is renewed this long before it expires, which exceeds the longest call.
const MARGIN: Duration = Duration::from_secs(60);

/// An OpenStack service and its catalog types.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name used in errors.
    pub name: &'static str,
    /// Its types in catalogs, the preferred one first.
    pub kinds: &'static [&'static str],
    /// The path prefix for endpoints that do not end in a version. Empty if the service's endpoints always
    /// do.
    pub version: &'static str,
}

impl Target {
    /// Keystone itself.
    pub const KEYSTONE: Self = Self { name: "Keystone", kinds: &["identity"], version: "" };
    /// Orchestration.
    pub const HEAT: Self = Self { name: "Heat", kinds: &["orchestration"], version: "" };
    /// Compute.
    pub const NOVA: Self = Self { name: "Nova", kinds: &["compute"], version: "" };
    /// Images.
    pub const GLANCE: Self = Self { name: "Glance", kinds: &["image"], version: "/v2" };
    /// Networks.
    pub const NEUTRON: Self = Self { name: "Neutron", kinds: &["network"], version: "/v2.0" };
    /// Volumes.
    pub const CINDER: Self = Self { name: "Cinder", kinds: &["block-storage", "volumev3"], version: "" };
    /// Load balancers.
    pub const OCTAVIA: Self = Self { name: "Octavia", kinds: &["load-balancer"], version: "/v2" };
    /// Secrets.
    pub const BARBICAN: Self = Self { name: "Barbican", kinds: &["key-manager"], version: "/v1" };

    /// Returns the version prefix that this endpoint needs: some clouds include it in the catalog, others do
    /// not.
    fn version_prefix(self, endpoint: &str) -> &'static str {
        let last = endpoint.rsplit('/').next().unwrap_or_default();
        let version = |number: &str| {
            !number.is_empty() && number.chars().all(|char| char.is_ascii_digit() || char == '.')
        };
        if last.strip_prefix('v').is_some_and(version) { "" } else { self.version }
    }
}

/// Sends requests to the services of one cloud as one identity.
#[derive(Debug)]
pub struct Session {
    /// Keystone's address with its version: `http://with_guest_token:5000/v3`.
    auth_url: String,
    source: TokenSource,
    region: Option<String>,
    interface: Interface,
    /// Replaces the catalog's endpoints.
    endpoint_override: Option<String>,
    request_id: Option<HeaderValue>,
    transport: Arc<dyn Transport>,
    service_token: Option<Secret>,
    current: TokenCache,
}

/// Locked while a token is fetched, so that concurrent callers share one request.
pub(crate) type TokenCache = Arc<Mutex<Option<CachedToken>>>;

/// The source of a session's token.
#[derive(Clone, Debug)]
enum TokenSource {
    /// Fetched with credentials and renewed on expiry.
    Own(Credentials),
    /// A user's token, used as it is and never renewed.
    Guest(Secret),
    /// A token for a known endpoint, used without Keystone.
    Static(Secret),
}

#[derive(Clone, Debug)]
pub(crate) struct CachedToken {
    granted: Arc<Granted>,
    until: Instant,
}

impl CachedToken {
    /// Caches a token that was requested at `asked`.
    fn new(asked: Instant, secret: Secret, token: Arc<Token>) -> Self {
        let life = token.life();
        // A short-lived token is still used for at least half its lifetime.
        let until = asked + life.saturating_sub(MARGIN.min(life / 2));
        Self { granted: Arc::new(Granted { secret, token }), until }
    }
}

impl Session {
    /// Creates a session without contacting Keystone. `auth_url` may end in `/v3`.
    pub fn new(auth_url: &str, credentials: Credentials, transport: Arc<dyn Transport>) -> Self {
        let current = match &credentials {
            Credentials::Account(account) => Arc::clone(&account.token),
            _ => TokenCache::default(),
        };
        Self { current, ..Self::of(auth_url, TokenSource::Own(credentials), None, transport) }
    }

    /// Creates a short-lived session that acts with a user's token, and so with exactly that user's
    /// permissions. `known` is the token's recent validation result; without it, Keystone is first asked for
    /// the token's catalog.
    pub fn guest(
        auth_url: &str,
        secret: Secret,
        known: Option<Arc<Token>>,
        transport: Arc<dyn Transport>,
    ) -> Self {
        let current = known.map(|token| CachedToken::new(Instant::now(), secret.clone(), token));
        Self::of(auth_url, TokenSource::Guest(secret), current, transport)
    }

    /// A session that sends a fixed token to one endpoint and never contacts Keystone.
    pub(crate) fn with_static_token(endpoint: &str, token: Secret, transport: Arc<dyn Transport>) -> Self {
        Self::of(endpoint, TokenSource::Static(token), None, transport).with_endpoint(Some(endpoint))
    }

    /// Sends the requests for every service but Keystone to this endpoint instead of the catalog's.
    #[must_use]
    pub fn with_endpoint(mut self, endpoint: Option<&str>) -> Self {
        self.endpoint_override = endpoint.map(|url| url.trim_end_matches('/').to_owned());
        self
    }

    fn of(
        auth_url: &str,
        source: TokenSource,
        current: Option<CachedToken>,
        transport: Arc<dyn Transport>,
    ) -> Self {
        let auth_url = with_version(auth_url);
        let interface = Interface::default();
        Self {
            auth_url,
            source,
            region: None,
            interface,
            endpoint_override: None,
            request_id: None,
            transport,
            service_token: None,
            current: Arc::new(Mutex::new(current)),
        }
    }

    /// Returns a session with other credentials for the same cloud, sharing the connection pool.
    #[must_use]
    pub fn with_credentials(&self, credentials: Credentials) -> Self {
        Self::new(&self.auth_url, credentials, Arc::clone(&self.transport))
            .at(self.interface, self.region.clone())
    }

    /// Returns a [guest](Self::guest) session for the same cloud, sharing the connection pool.
    #[must_use]
    pub fn with_guest_token(&self, secret: Secret, known: Arc<Token>) -> Self {
        Self::guest(&self.auth_url, secret, Some(known), Arc::clone(&self.transport))
            .at(self.interface, self.region.clone())
    }

    /// Returns a session of the same user in the project with this ID; `None` if it is bound to its own.
    pub fn in_project(&self, project: &str) -> Option<Self> {
        let TokenSource::Own(credentials) = &self.source else { return None };
        Some(self.with_credentials(credentials.in_project(project)?))
    }

    /// Lets a guest's token with access rules reach other services. They skip the rules for a request that a
    /// service makes on a user's behalf, and recognize it by that service's token.
    ///
    /// # Errors
    /// Fails if one of the two sessions has no valid token.
    pub async fn on_behalf_of_user(mut self, service: &Self) -> Result<Self, Error> {
        if self.granted().await?.token.access_rules().is_some() {
            self.service_token = Some(service.granted().await?.secret.clone());
        }
        Ok(self)
    }

    /// Returns a session for another region, which starts with this one's token.
    pub async fn in_region(&self, region: &str) -> Self {
        let current = self.current.lock().await.clone();
        Self::of(&self.auth_url, self.source.clone(), current, Arc::clone(&self.transport))
            .at(self.interface, Some(region.to_owned()))
    }

    /// Selects the interface and region of endpoints.
    #[must_use]
    pub fn at(mut self, interface: Interface, region: Option<String>) -> Self {
        self.interface = interface;
        self.region = region;
        self
    }

    /// Sets the global request ID (`req-<uuid>`), which services log beside their own.
    #[must_use]
    pub fn with_request_id(mut self, request_id: &str) -> Self {
        self.request_id = HeaderValue::try_from(request_id).ok();
        self
    }

    /// Returns Keystone's URL, with `/v3`.
    pub fn auth_url(&self) -> &str {
        &self.auth_url
    }

    /// Returns the interface and the region of its endpoints.
    pub fn place(&self) -> (Interface, Option<&str>) {
        (self.interface, self.region.as_deref())
    }

    /// Returns Keystone's public endpoint in the catalog, ending in `/v3`.
    ///
    /// # Errors
    /// Fails if authentication fails.
    pub async fn public_auth_url(&self) -> Result<Option<String>, Error> {
        let granted = self.granted().await?;
        Ok(granted
            .token
            .catalog
            .endpoint(Target::KEYSTONE.kinds, Interface::Public, self.region.as_deref())
            .map(with_version))
    }

    /// Returns a valid token, fetching one if necessary.
    ///
    /// # Errors
    /// [`Error::Credentials`] if Keystone rejects the credentials, or the error of the request.
    pub async fn granted(&self) -> Result<Arc<Granted>, Error> {
        let mut current = self.current.lock().await;
        if let Some(current) = &*current
            && Instant::now() < current.until
        {
            return Ok(Arc::clone(&current.granted));
        }
        let fetched = self.fetch().await?;
        let granted = Arc::clone(&fetched.granted);
        *current = Some(fetched);
        Ok(granted)
    }

    /// Checks that Keystone responds and accepts this session's user. It logs in only if its token has
    /// become invalid.
    ///
    /// # Errors
    /// As [`granted`](Self::granted).
    pub async fn check(&self) -> Result<(), Error> {
        let granted = self.granted().await?;
        match self.validate_own(&granted.secret).await {
            Err(Error::Credentials(_)) => {
                self.invalidate(&granted).await;
                self.granted().await.map(drop)
            }
            validated => validated.map(drop),
        }
    }

    /// Discards a rejected token, unless it has already been replaced.
    async fn invalidate(&self, granted: &Arc<Granted>) {
        let mut current = self.current.lock().await;
        if current.as_ref().is_some_and(|current| Arc::ptr_eq(&current.granted, granted)) {
            *current = None;
        }
    }

    async fn fetch(&self) -> Result<CachedToken, Error> {
        let asked = Instant::now();
        let (secret, token) = match &self.source {
            TokenSource::Own(Credentials::Account(account)) => Box::pin(account.log_in(self)).await?,
            TokenSource::Own(credentials) => self.log_in(credentials).await?,
            TokenSource::Guest(secret) => (secret.clone(), self.validate_own(secret).await?),
            TokenSource::Static(_) => {
                return Err(Error::Settings("auth_type admin_token cannot log in to Keystone".to_owned()));
            }
        };
        Ok(CachedToken::new(asked, secret, Arc::new(token)))
    }

    /// `POST /v3/auth/tokens`: 201, the token in `X-Subject-Token`.
    pub(crate) async fn log_in(&self, credentials: &Credentials) -> Result<(Secret, Token), Error> {
        let body = Bytes::from(credentials.body().to_string());
        let request =
            self.request(&Method::POST, &format!("{}/auth/tokens", self.auth_url), Some(body), &[])?;
        let name = Target::KEYSTONE.name;
        let response = self.transport.send(name, request).await?;
        if matches!(response.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            return Err(Error::Credentials(response.message()));
        }
        let response = ensure_success(name, response)?;
        let secret = response.headers.get(&SUBJECT).and_then(|value| value.to_str().ok());
        let secret = secret.ok_or_else(|| invalid_response(name, "the header X-Subject-Token is missing"))?;
        let secret = Secret::new(secret);
        let Envelope { token } = read(name, &response)?;
        tracing::debug!(user = token.user.id, life_s = token.life().as_secs(), "obtained a Keystone token");
        Ok((secret, token))
    }

    /// Validates a token with itself to get its catalog: `GET /v3/auth/tokens`. Keystone returns 403 for a
    /// trust token with impersonation.
    pub(crate) async fn validate_own(&self, secret: &Secret) -> Result<Token, Error> {
        let token = token_header(secret)?;
        let headers = [(TOKEN, token.clone()), (SUBJECT, token), KNOWS_ACCESS_RULES];
        let request =
            self.request(&Method::GET, &format!("{}/auth/tokens", self.auth_url), None, &headers)?;
        let name = Target::KEYSTONE.name;
        let response = self.transport.send(name, request).await?;
        if matches!(response.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND)
        {
            return Err(Error::Credentials(response.message()));
        }
        read(name, &ensure_success(name, response)?).map(|Envelope { token }| token)
    }

    /// Sends an authenticated request, and retries once with a new token after a 401. `path` starts with a
    /// slash and is appended to the endpoint.
    ///
    /// # Errors
    /// Fails without a token, an endpoint or a response. Statuses other than 401 are returned; use
    /// [`call`](Self::call) to require success.
    pub async fn ask(
        &self,
        target: Target,
        method: Method,
        path: &str,
        body: Option<&Value>,
        headers: &[(HeaderName, HeaderValue)],
    ) -> Result<HttpResponse, Error> {
        Ok(self.exchange((target, method, path), body, headers, false).await?.0)
    }

    /// As [`ask`](Self::ask), with [`Transport::open`] if `is_streamed`. Only then may there be a stream.
    ///
    /// # Errors
    /// As [`ask`](Self::ask).
    pub async fn exchange(
        &self,
        (target, method, path): (Target, Method, &str),
        body: Option<&Value>,
        headers: &[(HeaderName, HeaderValue)],
        is_streamed: bool,
    ) -> Result<(HttpResponse, Option<BodyStream>), Error> {
        let send = |request| async move {
            if is_streamed {
                self.transport.open(target.name, request).await.map(|(response, rest)| (response, Some(rest)))
            } else {
                self.transport.send(target.name, request).await.map(|response| (response, None))
            }
        };
        let body = body.map(|body| Bytes::from(body.to_string()));
        let request = |endpoint: &str, token: &Secret| {
            let url = format!("{endpoint}{}{path}", target.version_prefix(endpoint));
            let mut all = vec![(TOKEN, token_header(token)?)];
            if let Some(service_token) = &self.service_token {
                all.push((SERVICE_TOKEN, token_header(service_token)?));
            }
            all.extend_from_slice(headers);
            self.request(&method, &url, body.clone(), &all)
        };
        if let (TokenSource::Static(token), Some(endpoint)) = (&self.source, &self.endpoint_override) {
            return send(request(endpoint, token)?).await;
        }
        let mut again = true;
        loop {
            let granted = self.granted().await?;
            let request = request(self.endpoint(target, &granted)?, &granted.secret)?;
            let (response, rest) = send(request).await?;
            if !self.is_token_refused(target, &response, &granted).await? {
                return Ok((response, rest));
            }
            self.invalidate(&granted).await;
            if !again {
                let hint = if self.service_token.is_some() {
                    " (it accepts access rules only if its operator has set keystone_authtoken.service_type)"
                } else {
                    ""
                };
                let message = response.message();
                let status = response.status.as_u16();
                return Err(Error::Credentials(format!(
                    "{} answered {status}: {message}{hint}",
                    target.name
                )));
            }
            again = false;
        }
    }

    /// Whether a response refuses the session's own token, and so says nothing about the request.
    async fn is_token_refused(
        &self,
        target: Target,
        response: &HttpResponse,
        granted: &Granted,
    ) -> Result<bool, Error> {
        // Keystone answers 404 to any request with a token of a disabled project or domain.
        let is_about_a_token = target.name == Target::KEYSTONE.name
            && response.status == StatusCode::NOT_FOUND
            && response.message().contains("Unable to validate token");
        if !is_about_a_token {
            return Ok(response.status == StatusCode::UNAUTHORIZED);
        }
        // The text is the same for the token that a validation asks about.
        match self.validate_own(&granted.secret).await {
            Ok(_) => Ok(false),
            Err(Error::Credentials(_)) => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// As [`ask`](Self::ask), but requires a 2xx status.
    ///
    /// # Errors
    /// Also returns [`Error::Refused`] with the service's message.
    pub async fn call(
        &self,
        target: Target,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<HttpResponse, Error> {
        ensure_success(target.name, self.ask(target, method, path, body, &[]).await?)
    }

    /// Sends a `PUT` with `length` bytes, once and without a timeout.
    ///
    /// # Errors
    /// As [`call`](Self::call).
    pub async fn upload(
        &self,
        target: Target,
        path: &str,
        length: u64,
        body: BodyStream,
    ) -> Result<(), Error> {
        let granted = self.granted().await?;
        let endpoint = self.endpoint(target, &granted)?;
        let headers = [
            (TOKEN, token_header(&granted.secret)?),
            (header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream")),
            (header::CONTENT_LENGTH, length.into()),
        ];
        let url = format!("{endpoint}{}{path}", target.version_prefix(endpoint));
        let request = self.request(&Method::PUT, &url, None, &headers)?;
        let response = self.transport.upload(target.name, request.map(|_| body)).await?;
        ensure_success(target.name, response)?;
        Ok(())
    }

    /// Sends a `GET` and parses the JSON response.
    ///
    /// # Errors
    /// As [`call`](Self::call), or the JSON has an unexpected shape.
    pub async fn get<T: DeserializeOwned>(&self, target: Target, path: &str) -> Result<T, Error> {
        read(target.name, &self.call(target, Method::GET, path, None).await?)
    }

    /// Sends a `GET` and parses the value under `key`; `None` on 404.
    pub(crate) async fn find<T: DeserializeOwned>(
        &self,
        target: Target,
        path: &str,
        key: &str,
    ) -> Result<Option<T>, Error> {
        let response = self.ask(target, Method::GET, path, None, &[]).await?;
        if response.status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        read_at(target.name, &ensure_success(target.name, response)?, key).map(Some)
    }

    /// Sends a `POST` and parses the value under `key`.
    pub(crate) async fn make<T: DeserializeOwned>(
        &self,
        target: Target,
        path: &str,
        body: &Value,
        key: &str,
    ) -> Result<T, Error> {
        read_at(target.name, &self.call(target, Method::POST, path, Some(body)).await?, key)
    }

    /// Whether the token's catalog is known to have no endpoint of this service.
    pub async fn lacks(&self, target: Target) -> bool {
        self.granted().await.is_ok_and(|granted| self.endpoint(target, &granted).is_err())
    }

    fn endpoint<'a>(&'a self, target: Target, granted: &'a Granted) -> Result<&'a str, Error> {
        if target.name == Target::KEYSTONE.name {
            return Ok(&self.auth_url); // the configured URL wins over the catalog
        }
        if let Some(endpoint) = &self.endpoint_override {
            return Ok(endpoint);
        }
        let region = self.region.as_deref();
        granted.token.catalog.endpoint(target.kinds, self.interface, region).ok_or_else(|| {
            Error::NoEndpoint {
                service: target.name.to_owned(),
                region: region.map(|region| format!(" in region {region}")).unwrap_or_default(),
                interface: self.interface.as_str(),
            }
        })
    }

    fn request(
        &self,
        method: &Method,
        url: &str,
        body: Option<Bytes>,
        headers: &[(HeaderName, HeaderValue)],
    ) -> Result<Request<Bytes>, Error> {
        let mut request = Request::builder().method(method).uri(url);
        if !headers.iter().any(|(name, _)| name == header::ACCEPT) {
            request = request.header(header::ACCEPT, "application/json");
        }
        if body.is_some() {
            request = request.header(header::CONTENT_TYPE, "application/json");
        }
        if let Some(id) = &self.request_id {
            request = request.header(REQUEST, id);
        }
        for (name, value) in headers {
            request = request.header(name, value);
        }
        request.body(body.unwrap_or_default()).map_err(|error| Error::Settings(format!("{url}: {error}")))
    }
}

/// Returns Keystone's URL with `/v3`, so that two ways to write it are equal.
pub fn with_version(auth_url: &str) -> String {
    let url = auth_url.trim_end_matches('/');
    if url.ends_with("/v3") { url.to_owned() } else { format!("{url}/v3") }
}

/// Converts a status other than 2xx into [`Error::Refused`].
pub(crate) fn ensure_success(service: &str, response: HttpResponse) -> Result<HttpResponse, Error> {
    if response.status.is_success() {
        return Ok(response);
    }
    Err(Error::Refused {
        service: service.to_owned(),
        status: response.status.as_u16(),
        message: response.message(),
    })
}

/// Parses a JSON body.
pub(crate) fn read<T: DeserializeOwned>(service: &str, response: &HttpResponse) -> Result<T, Error> {
    serde_json::from_slice(&response.body).map_err(|error| invalid_response(service, &error.to_string()))
}

/// Parses the value under `key` of a JSON body.
pub(crate) fn read_at<T: DeserializeOwned>(
    service: &str,
    response: &HttpResponse,
    key: &str,
) -> Result<T, Error> {
    let mut body: Map<String, Value> = read(service, response)?;
    let value =
        body.remove(key).ok_or_else(|| invalid_response(service, &format!("the field {key} is missing")))?;
    serde_json::from_value(value).map_err(|error| invalid_response(service, &error.to_string()))
}

/// Converts a token to a sensitive header value.
fn token_header(secret: &Secret) -> Result<HeaderValue, Error> {
    let mut value = HeaderValue::try_from(secret.expose())
        .map_err(|_| invalid_response("Keystone", "the token is not a valid header value"))?;
    value.set_sensitive(true);
    Ok(value)
}

pub(crate) fn invalid_response(service: &str, reason: &str) -> Error {
    Error::InvalidResponse { service: service.to_owned(), reason: reason.chars().take(MESSAGE_MAX).collect() }
}

#[cfg(test)]
mod tests {
    use super::with_version;

    #[test]
    fn a_keystone_is_known_with_and_without_its_version() {
        assert_eq!(with_version("https://id.example:5000/v3/"), with_version("https://id.example:5000"));
        assert_ne!(with_version("https://id.example:5000/v3"), with_version("https://other.example:5000/v3"));
    }
}
