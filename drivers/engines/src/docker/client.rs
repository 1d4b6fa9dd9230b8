//! A lazily connected Docker client, with timeouts and error mapping.

use std::{
    future::Future,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use bollard::errors::Error as Failure;
use drivers_core::{Access, Error, ObservedEngine, caller, limit, untrusted::cut};
use http::uri::Authority;
use jiff::Timestamp;
use tokio::time::Instant;
use traces::{Kind, Span};

use crate::{causes, docker::transport};

/// bollard's timeout in seconds; long enough that ours always fire first.
const LIBRARY_LIMIT_S: u64 = 3600;
/// The most bytes that are kept of an error response.
const MAX_MESSAGE: usize = 4000;
/// Backoff after an overload response.
const OVERLOAD_BACKOFF: Duration = Duration::from_secs(2);
/// The time for which the engine's status is reused. Thousands of clusters may share an engine, and its
/// status is the same for all.
const STATUS_MAX_AGE: Duration = Duration::from_millis(250);
/// The time for which a reading of the engine's clock is extrapolated.
const CLOCK_MAX_AGE: Duration = Duration::from_secs(60);

/// Schemes for plain connections.
const PLAIN: [&str; 2] = ["tcp://", "http://"];
/// Schemes for TLS connections.
const SECURED: [&str; 2] = ["tcp://", "https://"];

/// A client for one Docker endpoint. It connects on the first call.
#[derive(derive_more::Debug)]
#[debug("Client({address:?})")]
pub struct Client {
    address: String,
    /// The TLS credentials; `None` for a plain connection.
    access: Option<Access>,
    cached: Mutex<Option<bollard::Docker>>,
    /// The engine's last status, and when it was requested.
    status: Mutex<Option<(ObservedEngine, Instant)>>,
    /// The last reading of the engine's clock, and when it arrived.
    clock: Mutex<Option<(Timestamp, Instant)>>,
}

/// A failed call. Error responses stay raw, so that callers can interpret the status code.
#[derive(Debug)]
pub enum CallError {
    /// The HTTP status and the message.
    Response(u16, String),
    /// A failure without a response.
    Error(Error),
}

impl Client {
    /// Creates a client for `unix:///path`, `tcp://host:port` or `http://host:port`. Fails if the address is
    /// invalid.
    pub fn new(address: &str) -> Result<Self, Error> {
        let path = address.strip_prefix("unix://").is_some_and(|path| path.starts_with('/'));
        if path || authority(address, PLAIN).is_some() {
            return Ok(Self::unchecked(address, None));
        }
        Err(Error::Refused(format!(
            "invalid Docker Engine address {address:?}; expected unix:///path or tcp://host:port"
        )))
    }

    /// Creates a TLS client for `tcp://host:port` or `https://host:port`. Fails if the address is invalid.
    pub fn secured(address: &str, access: Access) -> Result<Self, Error> {
        if authority(address, SECURED).is_some() {
            return Ok(Self::unchecked(address, Some(access)));
        }
        Err(Error::Refused(format!(
            "invalid Docker Engine TLS address {address:?}; expected tcp://host:port or https://host:port"
        )))
    }

    fn unchecked(address: &str, access: Option<Access>) -> Self {
        Self {
            address: address.to_owned(),
            access,
            cached: Mutex::default(),
            status: Mutex::default(),
            clock: Mutex::default(),
        }
    }

    /// Returns the engine's time, if it reports one. The times in its responses cannot be compared with a
    /// member's clock.
    pub(crate) async fn now(&self) -> Result<Option<Timestamp>, Error> {
        let last = *self.clock.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((time, read)) = last.filter(|(_, read)| read.elapsed() < CLOCK_MAX_AGE) {
            return Ok(time.checked_add(read.elapsed()).ok());
        }
        let reported = Box::pin(self.docker()?.info()).await.map_err(CallError::from)?.system_time;
        let time = reported.and_then(|time| time.parse::<Timestamp>().ok());
        *self.clock.lock().unwrap_or_else(PoisonError::into_inner) = time.map(|time| (time, Instant::now()));
        Ok(time)
    }

    /// Returns the address as configured.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns its credentials.
    pub fn access(&self) -> Option<&Access> {
        self.access.as_ref()
    }

    /// Queries the engine's version.
    ///
    /// # Errors
    /// The engine is unreachable or does not respond in time.
    pub async fn version(&self) -> Result<String, Error> {
        let ask = async { Ok(self.docker()?.version().await.map_err(CallError::from)?) };
        let reported = with_timeout(limit::LOOK, "report its version", ask).await?;
        Ok(reported.version.unwrap_or_default())
    }

    /// Records the result of a request for the engine's status; `None` if it failed.
    pub(crate) fn record_status(&self, status: Option<ObservedEngine>, requested: Instant) {
        *self.status.lock().unwrap_or_else(PoisonError::into_inner) =
            status.map(|status| (status, requested));
    }

    pub(crate) fn recent_status(&self) -> Option<ObservedEngine> {
        let last = self.status.lock().unwrap_or_else(PoisonError::into_inner);
        last.as_ref()
            .filter(|(_, requested)| requested.elapsed() < STATUS_MAX_AGE)
            .map(|(status, _)| status.clone())
    }

    /// Returns the host of the address, or the loopback address for a Unix socket.
    pub fn host(&self) -> String {
        let host = authority(&self.address, PLAIN).or_else(|| authority(&self.address, SECURED));
        host.map_or_else(|| "127.0.0.1".to_owned(), |host| host.host().trim_matches(['[', ']']).to_owned())
    }

    /// Returns a bollard client whose requests carry the current [`Caller`](drivers_core::Caller), even if
    /// they are sent later.
    pub fn docker(&self) -> Result<bollard::Docker, Error> {
        let docker = self.open()?;
        let headers = caller::current_headers();
        Ok(docker.with_request_modifier(move |mut request| {
            request.headers_mut().extend(headers.clone());
            // bollard starts each path with an API version, and no single one suits both old and new engines.
            let version = format!("/v{}/", transport::ASSUMED_VERSION);
            let unversioned = request.uri().to_string().replacen(&version, "/", 1);
            if let Ok(uri) = unversioned.parse() {
                *request.uri_mut() = uri;
            }
            request
        }))
    }

    fn open(&self) -> Result<bollard::Docker, Error> {
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(docker) = cached.as_ref() {
            return Ok(docker.clone());
        }
        let opened = if let Some(access) = &self.access {
            transport::secured(&self.address, transport::config(access)?, LIBRARY_LIMIT_S)
        } else if self.address.starts_with("unix://") {
            bollard::Docker::connect_with_unix(&self.address, LIBRARY_LIMIT_S, &transport::ASSUMED_VERSION)
        } else {
            transport::plain(&self.address, LIBRARY_LIMIT_S)
        };
        let docker = opened.map_err(CallError::from)?;
        *cached = Some(docker.clone());
        Ok(docker)
    }
}

/// Runs `call` with a timeout, in a span: bollard has no hook for the end of a single request. `what` names
/// the action.
pub async fn with_timeout<T>(
    limit: Duration,
    what: &str,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let span = Span::child(Kind::Client, || format!("Docker: {what}"));
    let result = match span.scope(tokio::time::timeout(limit, call)).await {
        Ok(result) => result,
        Err(_) => {
            Err(Error::Timeout(format!("the Docker Engine did not {what} within {} s", limit.as_secs())))
        }
    };
    span.end_with(&result);
    result
}

/// Parses the host and port of an address with one of `schemes`.
fn authority(address: &str, schemes: [&str; 2]) -> Option<Authority> {
    let host = schemes.into_iter().find_map(|scheme| address.strip_prefix(scheme))?;
    host.parse::<Authority>().ok().filter(|host| host.port_u16().is_some())
}

impl From<Failure> for CallError {
    fn from(failure: Failure) -> Self {
        Self::Error(match failure {
            Failure::DockerResponseServerError { status_code, mut message } => {
                cut(&mut message, MAX_MESSAGE);
                return Self::Response(status_code, message);
            }
            Failure::SocketNotFoundError(path) => {
                Error::Broken(format!("cannot connect to the Docker Engine: {path} does not exist"))
            }
            Failure::HyperLegacyError { err } if err.is_connect() => {
                Error::Broken(format!("cannot connect to the Docker Engine: {}", causes(&err)))
            }
            Failure::HyperLegacyError { err } => {
                Error::Timeout(format!("lost the connection to the Docker Engine: {}", causes(&err)))
            }
            Failure::HyperResponseError { err } => {
                Error::Timeout(format!("lost the connection to the Docker Engine: {}", causes(&err)))
            }
            Failure::IOError { err } => {
                Error::Timeout(format!("lost the connection to the Docker Engine: {}", causes(&err)))
            }
            Failure::RequestTimeoutError => {
                Error::Timeout("the request to the Docker Engine timed out".to_owned())
            }
            Failure::DockerStreamError { error } => Error::Broken(error),
            failure => {
                Error::Broken(format!("invalid response from the Docker Engine: {}", causes(&failure)))
            }
        })
    }
}

impl From<CallError> for Error {
    fn from(failure: CallError) -> Self {
        match failure {
            CallError::Error(error) => error,
            CallError::Response(404, message) => Self::Gone(message),
            CallError::Response(429 | 503, reason) => Self::Busy { reason, retry_after: OVERLOAD_BACKOFF },
            CallError::Response(409, message) => Self::State(message),
            CallError::Response(400..=499 | 501, message) => Self::Refused(message),
            CallError::Response(_, message) => Self::Broken(message),
        }
    }
}

#[cfg(test)]
mod tests {
    use drivers_core::{Caller, Class};

    use super::*;

    #[test]
    fn an_address_is_a_socket_file_or_a_host_with_a_port() {
        for good in
            ["unix:///var/run/docker.sock", "tcp://10.0.0.1:2375", "http://host:2375", "tcp://[::1]:2375"]
        {
            assert_eq!(Client::new(good).unwrap().address(), good);
        }
        for bad in [
            "",
            "unix://",
            "unix://run",
            "/var/run/docker.sock",
            "tcp://",
            "tcp://host",
            "https://host:1",
            "tcp://a b:1",
        ] {
            assert_eq!(Client::new(bad).unwrap_err().class(), Class::Refused, "{bad}");
        }
        assert_eq!(Client::new("tcp://[::1]:2375").unwrap().host(), "::1");
        assert_eq!(Client::new("unix:///run/a").unwrap().host(), "127.0.0.1");
        let secured = |address: &str| Client::secured(address, Access::default());
        assert_eq!(secured("https://10.0.0.1:1").unwrap().host(), "10.0.0.1");
        assert_eq!(secured("tcp://[::1]:2376").unwrap().host(), "::1");
        for bad in ["unix:///run/a", "http://host:1", "https://host"] {
            assert_eq!(secured(bad).unwrap_err().class(), Class::Refused, "{bad}");
        }
    }

    #[test]
    fn response_is_classified_by_status() {
        let class = |status| Error::from(CallError::Response(status, "words".to_owned())).class();
        assert_eq!(
            [400, 404, 409, 429, 500, 503].map(class),
            [Class::Refused, Class::Gone, Class::State, Class::Busy, Class::Broken, Class::Busy]
        );
    }

    #[tokio::test]
    async fn unreachable_engine_is_broken_and_hangup_is_unknown() {
        let nobody = Client::new("unix:///nonexistent/docker.sock").unwrap();
        assert_eq!(nobody.docker().unwrap_err().class(), Class::Broken);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let client = Client::new(&format!("tcp://{address}")).unwrap();
        let (failure, accepted) =
            tokio::join!(async { client.docker().unwrap().info().await.unwrap_err() }, async {
                drop(listener.accept().await.unwrap());
            });
        let () = accepted;
        assert_eq!(Error::from(CallError::from(failure)).class(), Class::Timeout);
        // Bound but not listening. A dropped listener could stay open in a process that another test has just
        // forked.
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let client = Client::new(&format!("tcp://{}", closed.local_addr().unwrap())).unwrap();
        let failure = client.docker().unwrap().info().await.unwrap_err();
        assert_eq!(Error::from(CallError::from(failure)).class(), Class::Broken);
    }

    /// Reads the head of one HTTP request.
    async fn head(listener: &tokio::net::TcpListener) -> String {
        use tokio::io::AsyncReadExt;
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap());
        }
        String::from_utf8(head).unwrap().to_lowercase()
    }

    #[tokio::test]
    async fn every_call_identifies_its_caller_even_when_deferred() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = Client::new(&format!("tcp://{}", listener.local_addr().unwrap())).unwrap();
        let caller = Caller {
            member: model::MemberId(3),
            incarnation: 2,
            cluster: "01234567-89ab-4def-8123-456789abcdef".parse().unwrap(),
            epoch: 812,
            operation: None,
            step: "look",
        };
        let message = [
            "jeroboam-member: 3",
            "jeroboam-incarnation: 2",
            "jeroboam-epoch: 812",
            "jeroboam-step: look",
            "-456789abcdef",
        ];
        let (_, sent) =
            tokio::join!(caller.makes(async { client.docker().unwrap().info().await }), head(&listener));
        assert!(
            message.iter().all(|word| sent.contains(word)) && !sent.contains("jeroboam-operation"),
            "{sent}"
        );
        let step = caller.at("11234567-89ab-4def-8123-456789abcdef".parse().unwrap(), "container.start");
        let kept = step.makes(async { client.docker().unwrap() }).await;
        let (_, sent) = tokio::join!(kept.start_container("x", None), head(&listener));
        assert!(
            sent.contains("jeroboam-operation: 11234567-") && sent.contains("jeroboam-step: container.start"),
            "{sent}"
        );
        let (_, sent) = tokio::join!(async { client.docker().unwrap().info().await }, head(&listener));
        assert!(!sent.contains("jeroboam-"), "{sent}");
    }

    #[tokio::test(start_paused = true)]
    async fn hung_call_times_out() {
        let error = with_timeout(Duration::from_secs(3), "look", std::future::pending::<Result<(), Error>>())
            .await
            .unwrap_err();
        assert_eq!(error.class(), Class::Timeout);
    }
}
