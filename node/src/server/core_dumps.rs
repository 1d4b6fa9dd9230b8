//! Disables core dumps, which would write keys and tokens to disk.
//!
//! `RLIMIT_CORE` stops the kernel from writing a file, but dump collectors may ignore it. The process is
//! therefore also marked not dumpable, which keeps its memory from collectors and from other processes of the
//! same user.

use rustix::process::{DumpableBehavior, Resource, Rlimit, set_dumpable_behavior, setrlimit};

use crate::Error;

/// Disables core dumps for the rest of the process's life.
///
/// # Errors
/// Fails if a system call fails.
pub(crate) fn forbid() -> Result<(), Error> {
    let none = Rlimit { current: Some(0), maximum: Some(0) };
    let forbidden =
        setrlimit(Resource::Core, none).and_then(|()| set_dumpable_behavior(DumpableBehavior::NotDumpable));
    forbidden.map_err(|error| {
        Error::system("failed to disable core dumps (runtime.core_dumps = true leaves them on)")(error.into())
    })
}
