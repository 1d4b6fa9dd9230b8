//! Request options in headers: idempotency key, `If-Match`, read consistency and dry run.

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, Method, request::Parts};
use model::{Class, IdempotencyKey};
use sha2::{Digest, Sha256};

use crate::{
    error::Error,
    rest::{decode::scalar, dry_run::Assumed},
};

const NAMES: [&str; 5] =
    ["jeroboam-dry-run", "idempotency-key", "if-match", "jeroboam-consistency", "jeroboam-min-index"];

/// The longest idempotency key, bytes.
const KEY_MAX: usize = 255;

/// The options set by a request's headers.
#[derive(Clone, Debug, Default)]
pub(crate) struct RequestOptions {
    /// The idempotency key; ignored for reads.
    pub(crate) key: Option<IdempotencyKey>,
    /// The `If-Match` precondition.
    pub(crate) revisions: Option<Revisions>,
    /// Whether a stale read is acceptable.
    pub(crate) stale: bool,
    /// The log index the state must contain.
    pub(crate) min_index: u64,
    /// Whether this is a dry run ([`crate::rest::dry_run`]).
    pub(crate) dry_run: bool,
    /// Set for a dry run in a [sequence](crate::rest::sequence).
    pub(crate) assumed: Option<Arc<Assumed>>,
}

/// The revisions that `If-Match` allows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Revisions {
    /// Any revision of an existing object.
    Any,
    /// One of these.
    These(Vec<u64>),
}

impl Revisions {
    /// Fails with 412 if the current revision is not allowed.
    pub(crate) fn check(&self, present: u64) -> Result<(), Error> {
        match self {
            Self::These(revisions) if !revisions.contains(&present) => Err(Error::class(
                Class::Precondition,
                format!("If-Match does not match the current revision, which is \"{present}\""),
            )),
            Self::Any | Self::These(_) => Ok(()),
        }
    }
}

impl RequestOptions {
    /// Parses the headers. Fails with 400 if one is invalid.
    pub(crate) fn of(parts: &Parts, body: &Bytes) -> Result<Self, Error> {
        let [dry_run, key, if_match, consistency, min_index] = texts(&parts.headers)?;
        let changes = parts.method != Method::GET && parts.method != Method::HEAD;
        let dry_run = match dry_run {
            None => false,
            Some(text) => {
                scalar::word(text).ok_or_else(|| Error::invalid("Jeroboam-Dry-Run must be true or false"))?
            }
        };
        let key = match key {
            // A dry run writes nothing, so it must not use up the key.
            Some(_) if dry_run => None,
            Some(key) if changes => Some(idempotency(parts, key, body)?),
            _ => None,
        };
        let revisions = match if_match {
            Some(text) if changes => Some(revisions(text)?),
            _ => None,
        };
        let stale = match consistency {
            None | Some("linearizable") => false,
            Some("stale") => true,
            Some(_) => return Err(Error::invalid("Jeroboam-Consistency must be linearizable or stale")),
        };
        let min_index = match min_index {
            None => 0,
            Some(text) => {
                text.parse().map_err(|_| Error::invalid("Jeroboam-Min-Index must be a log index"))?
            }
        };
        Ok(Self { key, revisions, stale, min_index, dry_run, assumed: None })
    }
}

/// Returns the values of the headers [`NAMES`], each of which may appear once. Most are absent, so one pass
/// is cheaper than a lookup of each.
fn texts(headers: &HeaderMap) -> Result<[Option<&str>; NAMES.len()], Error> {
    let mut texts = [None; NAMES.len()];
    for (name, value) in headers {
        let Some(position) = NAMES.iter().position(|known| *known == name.as_str()) else { continue };
        match value.to_str() {
            Ok(text) if texts[position].is_none() => texts[position] = Some(text.trim()),
            _ => {
                return Err(Error::invalid(format!("the header {name} must appear once and be plain ASCII")));
            }
        }
    }
    Ok(texts)
}

/// Pairs the key with a digest of the method, path, query and body.
fn idempotency(parts: &Parts, key: &str, body: &[u8]) -> Result<IdempotencyKey, Error> {
    if key.is_empty() || key.len() > KEY_MAX {
        return Err(Error::invalid(format!("Idempotency-Key must have 1 to {KEY_MAX} characters")));
    }
    let mut digest = Sha256::new();
    for piece in [parts.method.as_str(), parts.uri.path(), parts.uri.query().unwrap_or_default()] {
        digest.update(piece);
        digest.update([0]);
    }
    digest.update(body);
    Ok(IdempotencyKey { key: key.to_owned(), digest: digest.finalize().to_vec() })
}

/// Parses `*` or a list of entity tags. Weak and foreign tags match nothing.
fn revisions(text: &str) -> Result<Revisions, Error> {
    if text == "*" {
        return Ok(Revisions::Any);
    }
    let mut revisions = Vec::new();
    for tag in text.split(',') {
        let tag = tag.trim();
        let weak = tag.starts_with("W/");
        let tag = tag.strip_prefix("W/").unwrap_or(tag);
        let inner =
            tag.strip_prefix('"').and_then(|tag| tag.strip_suffix('"')).filter(|inner| !inner.contains('"'));
        let inner =
            inner.ok_or_else(|| Error::invalid("If-Match must be * or a list of quoted entity tags"))?;
        if let Ok(revision) = inner.parse()
            && !weak
        {
            revisions.push(revision);
        }
    }
    Ok(Revisions::These(revisions))
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn of(
        method: Method,
        pairs: &[(&'static str, &str)],
        body: &'static str,
    ) -> Result<RequestOptions, Error> {
        let mut request = Request::builder().method(method).uri("/v1/nodes?x=1");
        for (name, value) in pairs {
            request = request.header(*name, *value);
        }
        RequestOptions::of(&request.body(()).unwrap().into_parts().0, &Bytes::from(body))
    }

    #[test]
    fn idempotency_key_covers_method_and_body() {
        let key = |method, body| of(method, &[("idempotency-key", "k")], body).unwrap().key;
        assert_eq!(key(Method::POST, "{}"), key(Method::POST, "{}"));
        assert_ne!(key(Method::POST, "{}"), key(Method::POST, "{ }"));
        assert_ne!(key(Method::POST, "{}"), key(Method::PATCH, "{}"));
        assert_eq!(key(Method::GET, ""), None);
        assert!(of(Method::POST, &[("idempotency-key", &"k".repeat(256))], "").is_err());
        assert!(of(Method::POST, &[("idempotency-key", "a"), ("idempotency-key", "b")], "").is_err());
        let dry = of(Method::POST, &[("idempotency-key", "k"), ("jeroboam-dry-run", "true")], "{}").unwrap();
        assert_eq!((dry.dry_run, dry.key), (true, None));
        assert!(of(Method::POST, &[("jeroboam-dry-run", "perhaps")], "").is_err());
    }

    #[test]
    fn revisions_are_entity_tags() {
        let revisions = |text: &str| {
            of(Method::PATCH, &[("if-match", text)], "").map(|options| options.revisions.unwrap())
        };
        assert_eq!(revisions("*").unwrap(), Revisions::Any);
        assert_eq!(revisions("\"7\", \"9\"").unwrap(), Revisions::These(vec![7, 9]));
        assert_eq!(revisions("W/\"7\"").unwrap(), Revisions::These(Vec::new()));
        assert_eq!(revisions("\"abc\"").unwrap(), Revisions::These(Vec::new()));
        for bad in ["7", "\"7", "", "\"7\" \"8\""] {
            assert!(revisions(bad).is_err(), "{bad}");
        }
        assert!(Revisions::These(vec![7]).check(7).is_ok());
        assert_eq!(Revisions::These(vec![7]).check(8).unwrap_err().status(), 412);
    }

    #[test]
    fn consistency_header_is_parsed() {
        assert!(of(Method::GET, &[("jeroboam-consistency", "stale")], "").unwrap().stale);
        assert!(of(Method::GET, &[("jeroboam-consistency", "eventual")], "").is_err());
        assert_eq!(of(Method::GET, &[("jeroboam-min-index", "12")], "").unwrap().min_index, 12);
        assert!(of(Method::GET, &[("jeroboam-min-index", "-1")], "").is_err());
    }
}
