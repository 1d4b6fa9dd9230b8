//! An S3 service, addressed by path. It reads the access key of a presigned URL, but checks no signature.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use hyper::{StatusCode, body::Bytes, http::request::Parts};

use super::listener::{self, Listener};
use crate::Error;

/// The contents of one bucket, by name.
pub type Objects = BTreeMap<String, Bytes>;

/// The state of the service.
#[derive(Debug, Default)]
pub struct Buckets {
    /// The buckets, by name.
    pub all: BTreeMap<String, Objects>,
    /// The access key of the last request.
    pub access_key: String,
    /// The status of every response, while the service fails.
    pub failure: Option<StatusCode>,
}

/// A running service.
#[derive(Debug)]
pub struct S3 {
    listener: Listener,
    state: Arc<Mutex<Buckets>>,
}

impl S3 {
    /// Starts it on loopback, without a bucket. It needs a tokio runtime.
    pub fn start() -> Result<Self, Error> {
        let state = Arc::new(Mutex::new(Buckets::default()));
        let shared = Arc::clone(&state);
        let serve = move |head: Parts, body: Bytes| {
            let status = shared.lock().unwrap_or_else(PoisonError::into_inner).execute(&head, body);
            let mut response = listener::whole("application/xml", Bytes::new());
            *response.status_mut() = status;
            async { Ok(response) }
        };
        Ok(Self { listener: Listener::start(([127, 0, 0, 1], 0).into(), serve)?, state })
    }

    /// The service's URL, without a final slash.
    pub fn url(&self) -> String {
        self.listener.url()
    }

    /// Reads or changes the state.
    pub fn buckets<T>(&self, access: impl FnOnce(&mut Buckets) -> T) -> T {
        access(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Buckets {
    fn execute(&mut self, head: &Parts, body: Bytes) -> StatusCode {
        let query = head.uri.query().unwrap_or_default();
        let Some((_, credential)) = query.split_once("X-Amz-Credential=") else {
            return StatusCode::FORBIDDEN;
        };
        self.access_key = credential.chars().take_while(char::is_ascii_alphanumeric).collect();
        if let Some(status) = self.failure {
            return status;
        }
        let path = head.uri.path().trim_start_matches('/');
        let (bucket, name) = path.split_once('/').unwrap_or((path, ""));
        match (head.method.as_str(), self.all.get_mut(bucket), name) {
            ("PUT", None, "") => drop(self.all.insert(bucket.to_owned(), Objects::new())),
            ("PUT", Some(_), "") => return StatusCode::CONFLICT,
            (_, None, _) => return StatusCode::NOT_FOUND,
            ("PUT", Some(objects), _) => drop(objects.insert(name.to_owned(), body)),
            ("DELETE", Some(objects), _) => drop(objects.remove(name)),
            (_, Some(objects), _) if name.is_empty() || objects.contains_key(name) => {}
            (_, Some(_), _) => return StatusCode::NOT_FOUND,
        }
        StatusCode::OK
    }
}
