//! Figures recorded on 2026-11-20 for Magnum 23.0.0, with two API workers, one conductor, MariaDB, RabbitMQ
//! and Keystone on two cores.

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Get,
    List,
    MakeTemplate,
    MakeCluster,
}

impl Kind {
    pub(super) fn words(self) -> &'static str {
        match self {
            Self::Get => "GET template",
            Self::List => "LIST of 100 templates",
            Self::MakeTemplate => "POST template",
            Self::MakeCluster => "POST cluster",
        }
    }
}

/// The figures of one kind.
#[derive(Clone, Copy, Debug)]
pub(super) struct Recorded {
    pub(super) kind: Kind,
    /// Requests per second at each connection count; `None` if no request succeeded.
    pub(super) rate: [Option<f64>; 3],
    /// Milliseconds at 16 connections.
    pub(super) p50_ms: f64,
    /// Processor time of a request, from and to, milliseconds: the API's, and of a cluster the conductor's,
    /// too.
    pub(super) cpu_ms: (f64, f64),
    /// The goal: the factor by which Jeroboam's CPU time per request should be lower.
    pub(super) goal: Option<f64>,
}

/// All recorded figures, in display order.
pub(super) const RECORDED: [Recorded; 4] = [
    Recorded {
        kind: Kind::Get,
        rate: [Some(136.0), Some(246.0), Some(223.0)],
        p50_ms: 59.0,
        cpu_ms: (5.0, 5.0),
        goal: Some(50.0),
    },
    Recorded {
        kind: Kind::List,
        rate: [Some(16.0), Some(34.0), Some(28.0)],
        p50_ms: 405.0,
        cpu_ms: (36.0, 49.0),
        goal: Some(100.0),
    },
    Recorded {
        kind: Kind::MakeTemplate,
        rate: [Some(13.0), Some(26.0), Some(21.0)],
        p50_ms: 573.0,
        cpu_ms: (56.0, 68.0),
        goal: Some(50.0),
    },
    Recorded {
        kind: Kind::MakeCluster,
        rate: [Some(6.7), Some(7.4), None],
        p50_ms: 1330.0,
        cpu_ms: (375.0, 375.0),
        goal: None,
    },
];

/// Memory of all its processes, idle and after load, MiB.
pub(super) const MEMORY: (u64, u64) = (785, 955);

impl Recorded {
    /// Returns the figures of a request kind.
    pub(super) fn of(kind: Kind) -> Option<&'static Self> {
        RECORDED.iter().find(|recorded| recorded.kind == kind)
    }
}
