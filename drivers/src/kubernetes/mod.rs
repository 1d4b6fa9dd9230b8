//! Kubernetes: pods, services and replication controllers by its own API.
//!
//! # What is asked
//! Only what every server from 1.20 on has: `core/v1` and `networking.k8s.io/v1`, lists in portions, watches that begin where a list ended,
//! server-side apply, an execution without standard input. What a user leaves to the server's defaults is written out where an old server
//! needs it (`object.rs`). The library (`kube`) brings connections, TLS, credentials and the framing of executions; requests are made here, so
//! that each says who calls ([`Caller`](crate::Caller)) and each answer has a bound.
//!
//! # Invariants
//! * *Ours* is what carries our cluster's and the workload's id as labels. What has the name and not those labels is never changed.
//! * A thing is **made** by a create, which the server refuses when the name is taken; it is **changed** by an apply with the
//!   `resourceVersion` that was read; it is **removed** under the `uid` that was read. The epoch is an annotation, and it is compared before
//!   each change. So a call of a former owner, however late, meets a 409, or an epoch that is newer than its own (`apply.rs`).
//! * A look at the nodes is the health of the cluster: who does not answer is an error of the look, who answers "not well" is a health.
//! * A watch only hints (`watch.rs`). 410 is read as "list again"; nothing is lost by it, because nothing depends on a hint.
//!
//! # Namespaces
//! A cluster with a server of its own has all its namespaces. Of a server that several share ([`attach`](crate::attach)) each cluster has one
//! namespace, which its users call `default`, and no other; a network policy keeps the pods of others out (`policy.rs`), and
//! manifests that could reach the nodes are rejected (`pod_security.rs`).
//!
//! # Absent on purpose
//! The library's own retries (the worker's matter), its caches, and every kind of object that these three do not need.

pub(crate) mod apply;
pub(crate) mod client;
mod connector;
mod engine;
pub(crate) mod fault;
pub mod kubeconfig;
pub(crate) mod object;
mod output;
pub(crate) mod pod_security;
pub(crate) mod policy;
mod sight;
mod watch;

pub use client::Client;
pub use connector::KubernetesConnector;
pub use engine::KubernetesEngine;
