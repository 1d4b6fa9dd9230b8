//! The release binary as a Debian package and as an OCI image, and the other files of a [`release`].

mod deb;
pub(crate) mod oci;
pub(crate) mod release;
mod sbom;

use anyhow::{Context, Result};

use crate::{
    cargo,
    files::{self, target, variable},
};

/// The binary embeds xterm.js, whose license must accompany each copy.
const XTERM_LICENSE: &str = "api/src/console/vendor/xterm-LICENSE.txt";

/// A binary, and the facts about it that packages record.
pub(crate) struct Build {
    binary: String,
    version: String,
    commit: String,
    /// Seconds since 1970, for every timestamp.
    time: String,
}

impl Build {
    pub(crate) fn of(binary: &str) -> Result<Self> {
        rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
        let line = cmd!("{binary} --version").read()?;
        let (version, commit) = line
            .strip_prefix("jeroboam ")
            .and_then(|rest| rest.split_once(' '))
            .context("no version and commit")?;
        let time = variable("SOURCE_DATE_EPOCH").map_or_else(
            || cmd!("git log -1 --format=%ct").read().or_else(|_| cmd!("date +%s").read()),
            Ok,
        )?;
        Ok(Self {
            binary: binary.to_owned(),
            version: version.to_owned(),
            commit: commit.replace(['(', ')'], ""),
            time,
        })
    }
}

pub(crate) fn build(output: &str) -> Result<()> {
    cargo::release(&["build", "--release", "--locked", "--package", "jeroboam"])?.run()?;
    pack(&target("release/jeroboam"), output)
}

pub(crate) fn pack(binary: &str, output: &str) -> Result<()> {
    let (_directory, build) = stripped(binary, output)?;
    say!("{}\n{}", deb::build(&build, output)?, oci::build(&build, output)?);
    Ok(())
}

/// Returns the path of the Debian package.
pub(crate) fn pack_deb(binary: &str, output: &str) -> Result<String> {
    let (_directory, build) = stripped(binary, output)?;
    deb::build(&build, output)
}

/// Also creates the directory `output`. The copy lasts as long as the returned directory.
fn stripped(binary: &str, output: &str) -> Result<(tempfile::TempDir, Build)> {
    let (directory, work) = files::temporary()?;
    // Symbols stay, so that backtraces and profiles name functions.
    cmd!("strip --strip-debug -o {work}/jeroboam {binary}").run()?;
    files::create_directory(output)?;
    Ok((directory, Build::of(&format!("{work}/jeroboam"))?))
}

/// Runs tar with fixed times, owners and order.
fn tar(directory: &str, time: &str, owner: &str, arguments: &[&str]) -> Result<()> {
    cmd!(
        "tar --sort=name --mtime=@{time} --numeric-owner --owner={owner} --group={owner} -C {directory}
         {arguments...}"
    )
    .quietly()
}

/// Copies a file with a mode that does not depend on the checkout's.
fn install(from: &str, to: &str, mode: u32) -> Result<()> {
    files::copy(from, to)?;
    files::set_mode(to, mode)
}
