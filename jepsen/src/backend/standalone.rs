//! Runs the scripted backend by itself, for tests that are not written in Rust.

use tokio::io::{AsyncBufReadExt, BufReader, stdin};

use super::{Backend, Journal, Script, heat};
use crate::{Clock, Error, RandomSource};

/// Prints the backend's addresses as one line of JSON, and serves until standard input ends.
///
/// The input line `fail-stacks` makes all later Heat actions fail, and `repair` undoes that. Each line is echoed once it is in effect.
pub async fn serve(seed: u64) -> Result<(), Error> {
    let backend = Backend::start(Clock::start(), RandomSource::seeded(seed), Script::default(), Journal::of_changes()).await?;
    let addresses = serde_json::json!({
        "docker": backend.endpoint(),
        "identity": backend.identity(),
        "application_credential_secret": heat::SECRET,
        "kubernetes": backend.kubernetes(),
    });
    println!("{addresses}");
    let mut lines = BufReader::new(stdin()).lines();
    while let Some(line) = lines.next_line().await.map_err(|error| Error::Setup(format!("cannot read standard input: {error}")))? {
        backend.play(match line.as_str() {
            "fail-stacks" => Script { stack_failed: 100, ..Script::default() },
            "repair" => Script::default(),
            other => return Err(Error::Setup(format!("unknown command {other:?}; use fail-stacks or repair"))),
        });
        println!("{line}");
    }
    Ok(())
}
