//! Explains flags that mean something else in Docker.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue};

/// Adds the explanation, if there is one, to an error of the parser.
pub fn explain(mut error: clap::Error, arguments: &[OsString]) -> clap::Error {
    if let Some(hint) = detach(arguments) {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![hint.into()]));
    }
    error
}

/// Returns an explanation for a refused command line that has `container run -d`.
pub fn detach(arguments: &[OsString]) -> Option<&'static str> {
    let mut words = arguments.iter().filter_map(|word| word.to_str()).take_while(|word| *word != "--");
    let is_run = words.any(|word| word == "container") && words.any(|word| word == "run");
    (is_run && words.any(|word| matches!(word, "-d" | "--detach" | "-dit" | "-itd"))).then_some(
        "-d is --data-dir in jeroboam, and `container run` is detached by default, so leave the flag out",
    )
}
