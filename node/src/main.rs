//! The `jeroboam` binary.

use mimalloc::MiMalloc;

/// The system allocator took an eighth of a member's CPU time under load; mimalloc halves that.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() {
    node::tools::cli::main(std::env::args_os())
}
