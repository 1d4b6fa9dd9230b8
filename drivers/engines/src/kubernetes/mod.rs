//! The Kubernetes engine: pods, services and replication controllers.
//!
//! It uses only what every server since 1.20 has: `core/v1`, `networking.k8s.io/v1`, paginated lists,
//! watches, server-side apply, and exec. Defaults that old servers lack are filled in (`object.rs`). `kube`
//! provides TLS settings, authentication and the WebSocket handshake. Requests are built here, so that each
//! carries its [`Caller`](drivers_core::Caller) and each response has a size limit. kube's retries and caches
//! are not used.
//!
//! # Invariants
//! * A cluster's polls, changes and watches share one connection, if its server offers HTTP/2
//!   (`transport.rs`).
//! * An object is ours if its labels have our cluster and workload IDs. No workload call changes another
//!   object.
//! * A create fails if the name is taken, an apply carries the `resourceVersion` that was read, and a delete
//!   the `uid`. The epoch annotation is checked before each change. So a former owner's call, however late,
//!   gets 409 or finds a newer epoch (`apply.rs`).
//! * An unreachable server is an error of the poll. A server or node that reports a problem makes the cluster
//!   unhealthy.
//! * The tenant controls every response. Lists and watches keep only the fields that are read (`list.rs`),
//!   and whole objects have a limit.
//! * A watch only yields hints (`watch.rs`), so relisting after 410 loses nothing.
//!
//! # Nodes
//! The nodes of a cluster with its own server are cordoned (`cordon.rs`) and drained (`drain.rs`), which
//! needs `policy/v1` of 1.22. That and `kubeadm.rs` are the only cases in which objects without our labels
//! are changed. The state of its add-ons is part of its health (`addons.rs`).
//!
//! # Namespaces
//! A cluster with its own server has all namespaces. On a shared server (`attach`) it has one, which its
//! users call `default`. A network policy isolates it (`policy.rs`), and manifests that could reach the nodes
//! are rejected (`pod_security.rs`).

mod addons;
pub(crate) mod apply;
pub mod client;
pub mod connector;
mod cordon;
pub mod drain;
mod engine;
pub mod error;
pub mod etcd;
mod inspection;
mod kubeadm;
pub mod kubeconfig;
pub mod lenient;
pub mod list;
pub mod object;
pub mod observe;
mod output;
pub mod pod_security;
pub mod policy;
mod quantity;
mod schema;
mod session;
pub mod system;
mod transport;
mod watch;

pub use client::Client;
pub use connector::KubernetesConnector;
pub use engine::KubernetesEngine;
