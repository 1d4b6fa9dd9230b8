//! Rate limits and wire-level checks that run before a request is handled.
//!
//! [`wire`] rejects ambiguous requests, [`bucket`] rate-limits sources and projects, [`limiter`] bounds the
//! watches, [`activity`] tells the listener whose connections it has, and [`cors`] admits browser origins.
//! Sizes and durations are limited where they arise: heads and connections by the listener, bodies by `body`,
//! JSON by `decode`, pages by `page`. `memory` bounds their sum.
//!
//! # Invariants
//! * Traffic that keeps the Raft group alive is never limited: Raft has its own port, and administrators and
//!   health checks are exempt. A flood can therefore neither cause an election nor lock out the operator.
//! * Recognizing an administrator may take a Keystone call. A source over its limit gets few of those
//!   ([`UNKNOWN_TOKEN_RATE`]), however many tokens it invents.
//! * Memory per source and project is bounded; an evicted key starts with a full bucket.
//!
//! Each member counts separately, so a project's total limit is the rate times the number of members it
//! reaches.

pub(crate) mod activity;
pub(crate) mod bucket;
pub(crate) mod cors;
pub(crate) mod limiter;
pub(crate) mod wire;

use std::{
    net::{IpAddr, Ipv6Addr},
    time::Duration,
};

use http::{HeaderName, request::Parts};

use crate::{auth::Caller, error::Error, settings::Settings};
pub use activity::Activity;
use bucket::Buckets;
pub use bucket::Rate;
pub use wire::{Framing, Peer};

/// The rate at which a source over its limit may present uncached tokens.
const UNKNOWN_TOKEN_RATE: Rate = Rate { per_second: 1, burst: 10 };

/// The rates of console logins, per source and in total. Each login makes Keystone hash a password, so they
/// cannot be turned off.
const LOGIN_RATE: Rate = Rate { per_second: 1, burst: 10 };
const ALL_LOGINS_RATE: Rate = Rate { per_second: 10, burst: 50 };

/// The rate of booting nodes' requests, per source. All nodes of a cluster may share their router's address.
const JOIN_RATE: Rate = Rate { per_second: 50, burst: 200 };

const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");

/// Rate limiter state for sources and projects.
#[derive(Clone, Debug)]
pub(crate) struct Guard {
    sources: Buckets<IpAddr>,
    unknown_tokens: Buckets<IpAddr>,
    projects: Buckets<String>,
    logins: Buckets<Option<IpAddr>>,
    all_logins: Buckets<()>,
    joins: Buckets<Option<IpAddr>>,
    trust_forwarded: bool,
}

impl Guard {
    pub(crate) fn new(settings: &Settings) -> Self {
        Self {
            sources: Buckets::new(settings.source_rate),
            unknown_tokens: Buckets::new(settings.source_rate.map(|_| UNKNOWN_TOKEN_RATE)),
            projects: Buckets::new(settings.project_rate),
            logins: Buckets::new(Some(LOGIN_RATE)),
            all_logins: Buckets::new(Some(ALL_LOGINS_RATE)),
            joins: Buckets::new(Some(JOIN_RATE)),
            trust_forwarded: settings.trust_forwarded,
        }
    }

    /// Returns a guard with the rates of `settings`. A limit that is unchanged keeps its counts.
    pub(crate) fn with_rates(&self, settings: &Settings) -> Self {
        Self {
            sources: self.sources.with_rate(settings.source_rate),
            unknown_tokens: self.unknown_tokens.with_rate(settings.source_rate.map(|_| UNKNOWN_TOKEN_RATE)),
            projects: self.projects.with_rate(settings.project_rate),
            ..self.clone()
        }
    }

    /// Counts a request against its source address. The error is the retry delay.
    pub(crate) fn source(&self, parts: &Parts) -> Result<(), Duration> {
        if !self.sources.counts() {
            return Ok(());
        }
        let Some(source) = source(parts, self.trust_forwarded) else { return Ok(()) };
        self.sources.take(&source)
    }

    /// Counts an uncached token from a source that is over its limit. The error is the retry delay.
    pub(crate) fn unknown_token(&self, parts: &Parts) -> Result<(), Duration> {
        let Some(source) = source(parts, self.trust_forwarded) else { return Ok(()) };
        self.unknown_tokens.take(&source)
    }

    /// Counts a console login. Fails with 429.
    pub(crate) fn login(&self, parts: &Parts) -> Result<(), Error> {
        let refuse = |after| Error::too_many(after, "too many login attempts; wait a moment and try again");
        self.logins.take(&source(parts, self.trust_forwarded)).map_err(refuse)?;
        self.all_logins.take(&()).map_err(refuse)
    }

    /// Counts a booting node's request. Fails with 429.
    pub(crate) fn join(&self, parts: &Parts) -> Result<(), Error> {
        self.joins
            .take(&source(parts, self.trust_forwarded))
            .map_err(|after| Error::too_many(after, "too many join requests from this address"))
    }

    /// Counts a request against its project, or its user if the token has no project. Fails with 429.
    pub(crate) fn project(&self, caller: &Caller) -> Result<(), Error> {
        let counted = if caller.project_id.is_empty() { &caller.user_id } else { &caller.project_id };
        self.projects.take(counted).map_err(|after| {
            Error::too_many(
                after,
                "rate limit exceeded for this project; retry after the time in Retry-After",
            )
        })
    }
}

/// Returns the source address: the nearest proxy's `X-Forwarded-For` entry if trusted, otherwise the
/// connection's peer.
fn source(parts: &Parts, trust_forwarded: bool) -> Option<IpAddr> {
    let forwarded = || {
        let last = parts.headers.get_all(FORWARDED_FOR).iter().next_back()?.to_str().ok()?;
        last.rsplit(',').next()?.trim().parse().ok()
    };
    if trust_forwarded && let Some(address) = forwarded() {
        return Some(grouped(address));
    }
    let peer = parts.extensions.get::<Peer>()?;
    peer.address.map(grouped)
}

/// Maps an address to its rate-limiting key. IPv6 addresses are grouped by /64, because one client controls
/// the whole prefix.
pub fn grouped(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64))),
        v4 @ IpAddr::V4(_) => v4,
    }
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn from(peer: &str, forwarded: &[&str], trust: bool) -> Option<String> {
        let mut request = Request::builder();
        for value in forwarded {
            request = request.header(FORWARDED_FOR, *value);
        }
        let mut parts = request.body(()).unwrap().into_parts().0;
        parts.extensions.insert(Peer { address: peer.parse().ok(), ..Peer::default() });
        source(&parts, trust).map(|source| source.to_string())
    }

    #[test]
    fn a_source_is_the_peer_or_the_last_one_a_trusted_proxy_names() {
        assert_eq!(from("192.0.2.1", &["198.51.100.7"], false).as_deref(), Some("192.0.2.1"));
        assert_eq!(from("192.0.2.1", &["10.0.0.1, 198.51.100.7"], true).as_deref(), Some("198.51.100.7"));
        assert_eq!(from("192.0.2.1", &["10.0.0.1", "198.51.100.8"], true).as_deref(), Some("198.51.100.8"));
        assert_eq!(from("192.0.2.1", &["nonsense"], true).as_deref(), Some("192.0.2.1"));
        assert_eq!(from("2001:db8:1:2:3:4:5:6", &[], false).as_deref(), Some("2001:db8:1:2::"));
        assert_eq!(from("::ffff:192.0.2.1", &[], false).as_deref(), Some("192.0.2.1"));
        assert_eq!(from("nonsense", &[], false), None);
    }
}
