//! Passes the commit to `jeroboam --version`. A build from an archive names it in `JEROBOAM_COMMIT`.

use std::{path::Path, process::Command};

fn git(arguments: &[&str]) -> Option<String> {
    let output =
        Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

fn checked_out_commit() -> Option<String> {
    // An unpacked archive may lie inside another project's repository.
    git(&["ls-files", "--error-unmatch", "Cargo.toml"])?;
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    for name in ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref()) {
        // Cargo takes a missing file for a changed one, and would rebuild every time.
        if let Some(path) = git(&["rev-parse", "--git-path", name]).filter(|path| Path::new(path).exists()) {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "--short=7", "HEAD"])
}

fn main() {
    println!("cargo::rerun-if-env-changed=JEROBOAM_COMMIT");
    let commit =
        std::env::var("JEROBOAM_COMMIT").ok().filter(|commit| !commit.is_empty()).or_else(checked_out_commit);
    println!("cargo::rustc-env=JEROBOAM_BUILD_COMMIT={}", commit.as_deref().unwrap_or("unknown commit"));
}
