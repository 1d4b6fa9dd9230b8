//! Builds the requests of a load, and tells which responses are successes.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use bytes::{BufMut as _, Bytes};
use http::{HeaderMap, Method, Request, Response, header};
use http_body_util::{Collected, Full};
use prost::Message;

use crate::Error;

/// In a body or a value, this stands for a name that no other request of the load has.
pub const NAME: &str = "@";

/// The flag and the length before each gRPC message.
const FRAME_HEADER: usize = 5;

/// A kind of request.
#[derive(Clone, Debug)]
pub enum Call {
    /// A request over HTTP/1.1, which succeeds with any status 2xx.
    Rest(Rest),
    /// etcd's `KV.Put` of this value, with the request's name as the key.
    EtcdPut(String),
    /// etcd's linearizable `KV.Range` of each of these keys in turn, which succeeds only if it finds the key.
    EtcdRange(Vec<Vec<u8>>),
}

/// A REST request.
#[derive(Clone, Debug, Default)]
pub struct Rest {
    /// The paths, which are used in turn.
    pub paths: Vec<String>,
    /// The headers that all requests have.
    pub headers: Vec<(&'static str, String)>,
    /// The JSON of a POST. Without it, the request is a GET.
    pub body: Option<String>,
    /// Whether each request has an `Idempotency-Key` of its own.
    pub keyed: bool,
}

/// The leading fields of etcd's `PutRequest`. Without a value it is a `RangeRequest` for the key.
#[derive(Message)]
pub(crate) struct KeyValue {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) value: Vec<u8>,
}

/// A field of etcd's `RangeResponse`.
#[derive(Message)]
pub(crate) struct Found {
    #[prost(int64, tag = "4")]
    pub(crate) count: i64,
}

impl Call {
    pub(crate) const fn is_grpc(&self) -> bool {
        !matches!(self, Self::Rest(_))
    }

    /// Builds the request with this number.
    pub(crate) fn request(
        &self,
        endpoint: &str,
        prefix: &str,
        number: u64,
    ) -> Result<Request<Full<Bytes>>, Error> {
        let name = || format!("{prefix}{number}");
        let grpc = |method: &str, message: KeyValue| {
            let request = Request::post(format!("http://{endpoint}/etcdserverpb.KV/{method}"));
            Ok(request
                .header(header::CONTENT_TYPE, "application/grpc")
                .header(header::TE, "trailers")
                .body(frame(&message)?.into())?)
        };
        match self {
            Self::Rest(Rest { paths, headers, body, keyed }) => {
                let mut request = Request::get(in_turn(paths, number)?).header(header::HOST, endpoint);
                for (name, value) in headers {
                    request = request.header(*name, value);
                }
                if *keyed {
                    request = request.header("idempotency-key", scattered(&name()));
                }
                let Some(body) = body else { return Ok(request.body(Full::default())?) };
                Ok(request
                    .method(Method::POST)
                    .header(header::CONTENT_TYPE, "application/json")
                    .body(body.replace(NAME, &name()).into())?)
            }
            Self::EtcdPut(value) => {
                grpc("Put", KeyValue { value: value.replace(NAME, &name()).into(), key: name().into() })
            }
            Self::EtcdRange(keys) => {
                grpc("Range", KeyValue { key: in_turn(keys, number)?.clone(), value: Vec::new() })
            }
        }
    }

    /// Fails unless the response is a success.
    pub(crate) fn check(&self, response: Response<Collected<Bytes>>) -> Result<(), Error> {
        let (head, body) = response.into_parts();
        if !head.status.is_success() {
            return Err(format!("{}: {:.200}", head.status, String::from_utf8_lossy(&body.to_bytes())).into());
        }
        if self.is_grpc() {
            // A response without a message has its status in the headers.
            check_status(body.trailers().unwrap_or(&head.headers))?;
        }
        if matches!(self, Self::EtcdRange(_))
            && Found::decode(body.to_bytes().get(FRAME_HEADER..).unwrap_or_default())?.count == 0
        {
            return Err("the key was not found".into());
        }
        Ok(())
    }
}

/// Returns a key with the length of HAProxy's UUIDs, and like them in no order. Ascending keys would be
/// cheaper to store.
pub(crate) fn scattered(name: &str) -> String {
    let hash = |half: u8| BuildHasherDefault::<DefaultHasher>::new().hash_one((half, name));
    format!("{:016x}----{:016x}", hash(0), hash(1))
}

fn in_turn<T>(items: &[T], number: u64) -> Result<&T, Error> {
    Ok(&items[usize::try_from(number)?.checked_rem(items.len()).ok_or("the load has no path or key")?])
}

pub(crate) fn frame(message: &impl Message) -> Result<Vec<u8>, Error> {
    let mut frame = Vec::with_capacity(FRAME_HEADER + message.encoded_len());
    frame.put_u8(0);
    frame.put_u32(message.encoded_len().try_into()?);
    message.encode(&mut frame)?;
    Ok(frame)
}

fn check_status(headers: &HeaderMap) -> Result<(), Error> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or("none");
    if text("grpc-status") == "0" {
        Ok(())
    } else {
        Err(format!("gRPC status {}: {}", text("grpc-status"), text("grpc-message")).into())
    }
}
