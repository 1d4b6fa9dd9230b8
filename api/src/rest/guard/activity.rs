//! What a connection is doing, and for whom. When connections run out, the listener uses this to choose the
//! ones to close.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
};

/// The state of one connection, as its requests report it. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Activity(Arc<State>);

#[derive(Debug, Default)]
struct State {
    project: AtomicU64,
    handling: AtomicBool,
}

impl Activity {
    /// A number for the project of the connection's latest valid token; 0 if it has sent none.
    pub fn project(&self) -> u64 {
        self.0.project.load(Relaxed)
    }

    /// Attributes the connection to a project.
    pub fn set_project(&self, project: u64) {
        self.0.project.store(project, Relaxed);
    }

    /// Whether a handler is running, so that closing the connection could interrupt a write.
    pub fn is_handling(&self) -> bool {
        self.0.handling.load(Relaxed)
    }

    /// Set by the API when it has a whole request, and cleared by the listener when it has the response.
    pub fn set_handling(&self, handling: bool) {
        self.0.handling.store(handling, Relaxed);
    }
}
