//! The command line: commands, flags, config keys and exit codes.
//!
//! Flags and keys are recorded from the help and the defaults. One that is no longer shown there is checked
//! by use, so that a hidden alias satisfies the gate.

use std::{
    path::Path,
    process::{Command, Output, Stdio},
};

use anyhow::{Result, ensure};

use crate::Lines;

/// Command lines that fail before they reach the network. They run in an empty directory.
const FAILURES: [&str; 7] = [
    "no-such-command",
    "member promote three",
    "server --set no.such_key=1",
    "server --data-dir data",
    "server --data-dir data --insecure --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0",
    "status --data-dir .",
    "pki member 1 --dir missing",
];

fn run(binary: &Path, arguments: &[&str]) -> Result<Output> {
    let directory = tempfile::tempdir()?;
    let mut command = Command::new(binary);
    command
        .args(arguments)
        .current_dir(&directory)
        .env_clear()
        .env("JEROBOAM_CONFIG", "/dev/null")
        .stdin(Stdio::null());
    Ok(command.output()?)
}

fn stdout(binary: &Path, arguments: &[&str]) -> Result<String> {
    let output = run(binary, arguments)?;
    ensure!(
        output.status.success(),
        "jeroboam {arguments:?} failed: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?)
}

/// Every command, and every command with each of its flags. A flag that takes a value ends in `=`.
pub(crate) fn flags(binary: &Path) -> Result<Lines> {
    let mut lines = Lines::new();
    let mut pending = vec![String::from("jeroboam")];
    while let Some(command) = pending.pop() {
        let help = stdout(binary, &command.split(' ').skip(1).chain(["-h"]).collect::<Vec<_>>())?;
        let subcommands =
            help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
        let names = subcommands.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        pending.extend(
            names.filter(|name| !["", "help"].contains(name)).map(|name| format!("{command} {name}")),
        );
        lines.extend(options(&help).map(|flag| format!("{command} {flag}")));
        lines.insert(command);
    }
    Ok(lines)
}

fn options(help: &str) -> impl Iterator<Item = String> {
    let definitions = help.lines().filter(|line| line.starts_with("  -") || line.starts_with("      --"));
    definitions.filter_map(|line| line.trim_start().split("  ").next()).flat_map(|usage| {
        let suffix = if usage.contains('<') { "=" } else { "" };
        let names =
            usage.split([',', ' ']).filter(|word| word.starts_with('-') && !["-h", "--help"].contains(word));
        names.map(move |name| format!("{name}{suffix}"))
    })
}

/// The lines of [`flags`] that `binary` does not accept.
pub(crate) fn rejected_flags(binary: &Path, released: &Lines) -> Result<Vec<String>> {
    let mut rejected = Vec::new();
    // The help is generated from the parser, so the flags that it shows are accepted.
    for line in released.difference(&flags(binary)?) {
        let line = line.strip_suffix('=').map_or_else(|| line.clone(), |flag| format!("{flag}=1"));
        // The parser reads from the left, so `--help` stops the command only after the flag was recognised.
        let output = run(binary, &line.split(' ').skip(1).chain(["--help"]).collect::<Vec<_>>())?;
        let error = String::from_utf8_lossy(&output.stderr);
        if !output.status.success() && !error.starts_with("error: invalid value '1'") {
            rejected.push(format!("{line}: {}", error.lines().next().unwrap_or_default()));
        }
    }
    Ok(rejected)
}

/// Every key with its default, as a line of TOML.
pub(crate) fn config_keys(binary: &Path) -> Result<Lines> {
    fn flatten(prefix: &str, table: &toml::Table, lines: &mut Lines) {
        for (key, value) in table {
            match value.as_table() {
                Some(table) => flatten(&format!("{prefix}{key}."), table, lines),
                None => drop(lines.insert(format!("{prefix}{key} = {value}"))),
            }
        }
    }
    let mut lines = Lines::new();
    flatten("", &stdout(binary, &["config", "defaults"])?.parse()?, &mut lines);
    Ok(lines)
}

/// The lines of [`config_keys`] that `binary` does not accept. Today's lines are tried in one file. Every
/// other has a file of its own, because the list holds a key's former names and defaults too.
pub(crate) fn rejected_config_keys(binary: &Path, keys: &Lines) -> Result<Vec<String>> {
    let file = tempfile::NamedTempFile::new()?;
    let arguments =
        ["config", "show", "--config", &file.path().display().to_string(), "--set", "peer.insecure=true"];
    let mut rejected = Vec::new();
    let today = config_keys(binary)?;
    let together = Vec::from_iter(keys.intersection(&today).map(String::as_str)).join("\n");
    for line in keys.difference(&today).chain([&together]) {
        std::fs::write(&file, line)?;
        let output = run(binary, &arguments)?;
        if !output.status.success() {
            rejected.push(format!("{line}: {}", String::from_utf8_lossy(&output.stderr).trim()));
        }
    }
    Ok(rejected)
}

pub(crate) fn exit_codes(binary: &Path) -> Result<Lines> {
    let status = |line: &&str| {
        Ok(format!("jeroboam {line}: {}", run(binary, &line.split(' ').collect::<Vec<_>>())?.status))
    };
    FAILURES.iter().map(status).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_read_from_the_help() {
        let help = "Options:\n  -c, --config <FILE>  Like --other\n      --json           As JSON\n                       --wrapped text\n  -h, --help  Help\n";
        assert_eq!(options(help).collect::<Vec<_>>(), ["-c=", "--config=", "--json"]);
    }
}
