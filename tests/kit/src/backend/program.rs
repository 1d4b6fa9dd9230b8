//! Derives a fake program's behaviour from its image (`invalid`), path (`/no/such`) and command line
//! (`exit 3`).

use serde_json::Value;

/// The run time of a program that exits by itself, in nanoseconds.
pub(super) const SHORT: u64 = 50_000_000;

/// The behaviour of a fake program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Program {
    /// The image cannot be pulled.
    NotPulled,
    /// The image lacks the executable.
    NotFound,
    /// Runs briefly and exits with this status.
    Ends(u64),
    /// Runs until it is stopped.
    Runs,
}

impl Program {
    /// Derives the behaviour from an image and the list of its arguments.
    pub(super) fn of(image: &str, args: Option<&Value>) -> Self {
        let args: Vec<&str> =
            args.and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str).collect();
        match args.as_slice() {
            _ if image.contains("invalid") => Self::NotPulled,
            [program, ..] if program.starts_with("/no/such") => Self::NotFound,
            [.., script] => {
                let code = script.rsplit_once("exit ").and_then(|(_, code)| code.parse().ok());
                code.map_or(Self::Runs, Self::Ends)
            }
            [] => Self::Runs,
        }
    }
}
