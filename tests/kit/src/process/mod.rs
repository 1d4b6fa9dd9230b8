//! Child processes of the harness.
//!
//! A process is signalled only while the harness holds it as an unreaped child, so a signal cannot hit a
//! reused PID or a foreign process. Children exit with the harness, unless the harness itself gets SIGKILL.

mod balancer;
mod disk;
mod limit;
mod port;
mod program;
mod tools;

pub use balancer::Balancer;
pub use disk::Disk;
pub use limit::raise_file_limit;
pub use port::free_port;
pub use program::{Program, output, run, stdout};
pub use tools::{find_tool, run_tool, tool};
