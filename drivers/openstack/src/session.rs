//! One identity at one Keystone, with a token that is always good.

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
    transport::{Answer, Transport, WORDS},
};

const TOKEN: HeaderName = HeaderName::from_static("x-auth-token");
const SUBJECT: HeaderName = HeaderName::from_static("x-subject-token");
const REQUEST: HeaderName = HeaderName::from_static("x-openstack-request-id");

/// How long before its end a token is not used any more: as long as the longest call may take, and some.
const MARGIN: Duration = Duration::from_secs(60);

/// A service to ask, and how its name stands in catalogs.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// What people call it, for errors.
    pub name: &'static str,
    /// Its types in catalogs, the preferred one first.
    pub kinds: &'static [&'static str],
    /// What stands between its endpoint and a path where the endpoint does not end in a version. Empty for services whose endpoints always
    /// say it.
    pub version: &'static str,
}

impl Target {
    /// Keystone itself.
    pub const KEYSTONE: Self = Self { name: "Keystone", kinds: &["identity"], version: "" };
    /// Orchestration.
    pub const HEAT: Self = Self { name: "Heat", kinds: &["orchestration"], version: "" };
    /// Machines.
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

    /// What comes between this endpoint and a path: some clouds write the version into the catalog, others leave it out.
    fn version_behind(self, endpoint: &str) -> &'static str {
        let last = endpoint.rsplit('/').next().unwrap_or_default();
        let version = |number: &str| !number.is_empty() && number.chars().all(|char| char.is_ascii_digit() || char == '.');
        if last.strip_prefix('v').is_some_and(version) { "" } else { self.version }
    }
}

/// See the module.
#[derive(Debug)]
pub struct Session {
    /// Keystone's address with its version: `http://host:5000/v3`.
    auth_url: String,
    who: Who,
    region: Option<String>,
    interface: Interface,
    /// Replaces the catalog's endpoints.
    endpoint_override: Option<String>,
    request_id: Option<HeaderValue>,
    transport: Arc<dyn Transport>,
    /// Held while a token is fetched, so that one request fetches it for all.
    current: Mutex<Option<Current>>,
}

/// Whose token is used.
#[derive(Debug)]
enum Who {
    /// Ours: fetched, and fetched again when it ends.
    Own(Credentials),
    /// Somebody's who brought it: used as it is, and of no use when it ends.
    Guest(Secret),
    /// A token for a known endpoint, used without Keystone.
    Static(Secret),
}

#[derive(Clone, Debug)]
struct Current {
    granted: Arc<Granted>,
    until: Instant,
}

impl Current {
    /// A token that was asked for at this moment.
    fn new(asked: Instant, secret: Secret, token: Arc<Token>) -> Self {
        let life = token.life();
        // One that hardly lives is used all the same, for half its life at least.
        let until = asked + life.saturating_sub(MARGIN.min(life / 2));
        Self { granted: Arc::new(Granted { secret, token }), until }
    }
}

impl Session {
    /// A session that asks for nothing yet. `auth_url` with or without `/v3` at its end.
    pub fn new(auth_url: &str, credentials: Credentials, transport: Arc<dyn Transport>) -> Self {
        Self::of(auth_url, Who::Own(credentials), None, transport)
    }

    /// A session in which somebody else's token is used as it is: what they may see is seen, and nothing else. It is for the few requests
    /// made on their behalf, not to be kept. `known` is what the token stands for, where it was asked lately; otherwise Keystone is asked
    /// first, because the catalog with the services' addresses is the token's own.
    pub fn guest(auth_url: &str, secret: Secret, known: Option<Arc<Token>>, transport: Arc<dyn Transport>) -> Self {
        let current = known.map(|token| Current::new(Instant::now(), secret.clone(), token));
        Self::of(auth_url, Who::Guest(secret), current, transport)
    }

    /// A session that sends a fixed token to one endpoint and never contacts Keystone.
    pub(crate) fn with_static_token(endpoint: &str, token: Secret, transport: Arc<dyn Transport>) -> Self {
        Self::of(endpoint, Who::Static(token), None, transport).with_endpoint(Some(endpoint))
    }

    /// Sends the requests for every service but Keystone to this endpoint instead of the catalog's.
    pub(crate) fn with_endpoint(mut self, endpoint: Option<&str>) -> Self {
        self.endpoint_override = endpoint.map(|url| url.trim_end_matches('/').to_owned());
        self
    }

    fn of(auth_url: &str, who: Who, current: Option<Current>, transport: Arc<dyn Transport>) -> Self {
        let url = auth_url.trim_end_matches('/');
        let auth_url = if url.ends_with("/v3") { url.to_owned() } else { format!("{url}/v3") };
        let interface = Interface::default();
        Self { auth_url, who, region: None, interface, endpoint_override: None, request_id: None, transport, current: Mutex::new(current) }
    }

    /// A session of other credentials at the same cloud, over the same connections.
    #[must_use]
    pub fn beside(&self, credentials: Credentials) -> Self {
        Self::new(&self.auth_url, credentials, Arc::clone(&self.transport)).at(self.interface, self.region.clone())
    }

    /// A [guest](Self::guest) at the same cloud, over the same connections.
    #[must_use]
    pub fn host(&self, secret: Secret, known: Arc<Token>) -> Self {
        Self::guest(&self.auth_url, secret, Some(known), Arc::clone(&self.transport)).at(self.interface, self.region.clone())
    }

    /// Which endpoints of the catalog count.
    #[must_use]
    pub fn at(mut self, interface: Interface, region: Option<String>) -> Self {
        self.interface = interface;
        self.region = region;
        self
    }

    /// The id, `req-<uuid>`, of the request for which all of this is asked: services write it into their logs beside their own.
    #[must_use]
    pub fn under(mut self, request_id: &str) -> Self {
        self.request_id = HeaderValue::try_from(request_id).ok();
        self
    }

    /// Keystone's address, with `/v3`.
    pub fn auth_url(&self) -> &str {
        &self.auth_url
    }

    /// A token that is good for a while yet; fetched if need be.
    ///
    /// # Errors
    /// [`Error::Credentials`] if Keystone refuses ours, or that it cannot be asked.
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

    /// Throws a token away that somebody refused, unless there is a newer one.
    async fn refused(&self, granted: &Arc<Granted>) {
        let mut current = self.current.lock().await;
        if current.as_ref().is_some_and(|current| Arc::ptr_eq(&current.granted, granted)) {
            *current = None;
        }
    }

    async fn fetch(&self) -> Result<Current, Error> {
        let asked = Instant::now();
        let (secret, token) = match &self.who {
            Who::Own(credentials) => self.log_in(credentials).await?,
            Who::Guest(secret) => (secret.clone(), self.introduce(secret).await?),
            Who::Static(_) => return Err(Error::Settings("auth_type admin_token cannot log in to Keystone".to_owned())),
        };
        Ok(Current::new(asked, secret, Arc::new(token)))
    }

    /// `POST /v3/auth/tokens`: 201, the token in `X-Subject-Token`.
    async fn log_in(&self, credentials: &Credentials) -> Result<(Secret, Token), Error> {
        let body = Bytes::from(credentials.body().to_string());
        let request = self.request(&Method::POST, &format!("{}/auth/tokens", self.auth_url), Some(body), &[])?;
        let name = Target::KEYSTONE.name;
        let answer = self.transport.send(name, request).await?;
        if matches!(answer.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            return Err(Error::Credentials(answer.message()));
        }
        let answer = accepted(name, answer)?;
        let secret = answer.headers.get(&SUBJECT).and_then(|value| value.to_str().ok());
        let secret = Secret::new(secret.ok_or_else(|| garbage(name, "a token without X-Subject-Token"))?);
        let Envelope { token } = read(name, &answer)?;
        tracing::debug!(user = token.user.id, life_s = token.life().as_secs(), "Keystone gave a token");
        Ok((secret, token))
    }

    /// `GET /v3/auth/tokens` of a token about itself: 200, with the catalog; 403 for that of a trust with impersonation.
    async fn introduce(&self, secret: &Secret) -> Result<Token, Error> {
        let token = carried(secret)?;
        let headers = [(TOKEN, token.clone()), (SUBJECT, token)];
        let request = self.request(&Method::GET, &format!("{}/auth/tokens", self.auth_url), None, &headers)?;
        let name = Target::KEYSTONE.name;
        let answer = self.transport.send(name, request).await?;
        if matches!(answer.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND) {
            return Err(Error::Credentials(answer.message()));
        }
        read(name, &accepted(name, answer)?).map(|Envelope { token }| token)
    }

    /// One request to a service with our token, again with a new one if the first was refused. `path` begins with a slash and follows the
    /// endpoint of the catalog.
    ///
    /// # Errors
    /// No token, no endpoint, no answer. Every status but 401 is an answer: see [`accepted`](Self::call) for calls that must succeed.
    pub async fn ask(
        &self,
        target: Target,
        method: Method,
        path: &str,
        body: Option<&Value>,
        headers: &[(HeaderName, HeaderValue)],
    ) -> Result<Answer, Error> {
        let body = body.map(|body| Bytes::from(body.to_string()));
        let request = |endpoint: &str, token: &Secret| {
            let url = format!("{endpoint}{}{path}", target.version_behind(endpoint));
            let mut all = vec![(TOKEN, carried(token)?)];
            all.extend_from_slice(headers);
            self.request(&method, &url, body.clone(), &all)
        };
        if let (Who::Static(token), Some(endpoint)) = (&self.who, &self.endpoint_override) {
            return self.transport.send(target.name, request(endpoint, token)?).await;
        }
        let mut again = true;
        loop {
            let granted = self.granted().await?;
            let request = request(self.endpoint(target, &granted)?, &granted.secret)?;
            let answer = self.transport.send(target.name, request).await?;
            if answer.status != StatusCode::UNAUTHORIZED {
                return Ok(answer);
            }
            self.refused(&granted).await;
            if !again {
                return Err(Error::Credentials(format!("{} answered 401: {}", target.name, answer.message())));
            }
            again = false;
        }
    }

    /// As [`ask`](Self::ask), but only a 2xx is an answer.
    ///
    /// # Errors
    /// [`Error::Refused`] with the service's words besides.
    pub async fn call(&self, target: Target, method: Method, path: &str, body: Option<&Value>) -> Result<Answer, Error> {
        accepted(target.name, self.ask(target, method, path, body, &[]).await?)
    }

    /// `GET` of JSON.
    ///
    /// # Errors
    /// As [`call`](Self::call), or JSON of another shape.
    pub async fn get<T: DeserializeOwned>(&self, target: Target, path: &str) -> Result<T, Error> {
        read(target.name, &self.call(target, Method::GET, path, None).await?)
    }

    /// `GET` of what stands under a key; `None`: there is no such thing (404).
    pub(crate) async fn find<T: DeserializeOwned>(&self, target: Target, path: &str, key: &str) -> Result<Option<T>, Error> {
        let answer = self.ask(target, Method::GET, path, None, &[]).await?;
        if answer.status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        read_at(target.name, &accepted(target.name, answer)?, key).map(Some)
    }

    /// A request with a body, answered with what it made under a key.
    pub(crate) async fn make<T: DeserializeOwned>(&self, target: Target, path: &str, body: &Value, key: &str) -> Result<T, Error> {
        read_at(target.name, &self.call(target, Method::POST, path, Some(body)).await?, key)
    }

    fn endpoint<'a>(&'a self, target: Target, granted: &'a Granted) -> Result<&'a str, Error> {
        if target.name == Target::KEYSTONE.name {
            return Ok(&self.auth_url); // what the operator wrote, not what the catalog thinks
        }
        if let Some(endpoint) = &self.endpoint_override {
            return Ok(endpoint);
        }
        let region = self.region.as_deref();
        granted.token.catalog.endpoint(target.kinds, self.interface, region).ok_or_else(|| Error::NoEndpoint {
            service: target.name.to_owned(),
            region: region.map(|region| format!(" in region {region}")).unwrap_or_default(),
            interface: self.interface.as_str(),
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

/// # Errors
/// What is no 2xx, in the service's words.
pub(crate) fn accepted(service: &str, answer: Answer) -> Result<Answer, Error> {
    if answer.status.is_success() {
        return Ok(answer);
    }
    Err(Error::Refused { service: service.to_owned(), status: answer.status.as_u16(), message: answer.message() })
}

/// # Errors
/// A body of another shape.
pub(crate) fn read<T: DeserializeOwned>(service: &str, answer: &Answer) -> Result<T, Error> {
    serde_json::from_slice(&answer.body).map_err(|error| garbage(service, &error.to_string()))
}

/// What stands under a key of a body.
///
/// # Errors
/// A body of another shape.
pub(crate) fn read_at<T: DeserializeOwned>(service: &str, answer: &Answer, key: &str) -> Result<T, Error> {
    let mut body: Map<String, Value> = read(service, answer)?;
    let value = body.remove(key).ok_or_else(|| garbage(service, &format!("there is no {key} in it")))?;
    serde_json::from_value(value).map_err(|error| garbage(service, &error.to_string()))
}

/// A token as it travels.
fn carried(secret: &Secret) -> Result<HeaderValue, Error> {
    let mut value = HeaderValue::try_from(secret.expose()).map_err(|_| garbage("Keystone", "a token that no header can carry"))?;
    value.set_sensitive(true);
    Ok(value)
}

pub(crate) fn garbage(service: &str, reason: &str) -> Error {
    Error::Garbage { service: service.to_owned(), reason: reason.chars().take(WORDS).collect() }
}
