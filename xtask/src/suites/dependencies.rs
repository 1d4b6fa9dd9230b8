//! Checks the dependencies with cargo-deny, as `deny.toml` says.

use anyhow::{Result, ensure};

use crate::install;

pub(crate) fn check() -> Result<()> {
    let deny = install::conda("cargo-deny", &["cargo-deny=0.19.0"])? + "/bin/cargo-deny";
    cmd!("{deny} --locked check --deny warnings licenses bans sources").run()?;
    if let Err(error) = cmd!("{deny} --locked fetch db").limit(120).quietly() {
        // With dropped packets, the limit ends it.
        let cause = format!("{error:#}");
        ensure!(
            ["IO error occurred when talking to the server", "timed out"]
                .iter()
                .any(|text| cause.contains(text)),
            error
        );
        say!("{error:#}\nSKIPPED: the advisory database cannot be reached");
        return Ok(());
    }
    cmd!("{deny} --locked check --disable-fetch advisories").run()
}
