//! The test build of the binary, with fault injection (see `node::faults`).

use std::process::ExitCode;

use mimalloc::MiMalloc;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    if let Err(error) = node::faults::from_environment() {
        jeroboam_client::note!("jeroboam: {error}");
        return ExitCode::from(2);
    }
    node::tools::cli::main(std::env::args_os())
}
