//! The backends of thousands of clusters: a Docker [`Engine`], and a [`Cloud`] whose servers become
//! Kubernetes nodes.
//!
//! They share the cores with the members that a benchmark measures, so they keep no journal, and a poll costs
//! them little. Both note each poll in [`Polls`].

mod boot;
mod cloud;
mod docker;
mod kubernetes;
mod polls;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use cloud::{Cloud, OWN_PROJECT, USER};
pub use docker::Engine;
pub use polls::{Polls, Window};

/// An error message.
pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
