//! The resource limits of the harness, which its children inherit.

use nix::sys::resource::{Resource, getrlimit, setrlimit};

use crate::Error;

/// Raises the soft limit of open files to the hard one, and returns it.
pub fn raise_file_limit() -> Result<u64, Error> {
    let raised = getrlimit(Resource::RLIMIT_NOFILE)
        .and_then(|(_, hard)| setrlimit(Resource::RLIMIT_NOFILE, hard, hard).map(|()| hard));
    raised.map_err(|errno| Error::Setup(format!("failed to raise the limit of open files: {errno}")))
}
