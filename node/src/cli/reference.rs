//! Generates the manual's reference of the commands from their help.

use std::fs;

use clap::{Command, CommandFactory as _};

const PAGE: &str = "../docs/reference/commands.md";
const HEAD: &str = "# Commands

This page is generated from `jeroboam --help`; `cargo xtask command-reference` updates it. Every command also takes the options of `jeroboam`, and
those of its group. `jeroboam-client` has only the commands [for tenants](../guide/command-line.md).
";

fn describe(command: &Command, path: &str, page: &mut String) {
    let mut own = command.clone().bin_name(path).disable_help_flag(true).disable_version_flag(true).disable_help_subcommand(true);
    // The values of the variables would be those of this shell.
    own = own.mut_args(|argument| argument.hide_env_values(true)).term_width(110).propagate_version(false);
    let level = if path.split(' ').count() > 2 { "###" } else { "##" };
    let about = own.get_long_about().or(own.get_about()).map(ToString::to_string).unwrap_or_default();
    let help = own.about(about).render_help().to_string();
    let help = Vec::from_iter(help.trim_end().lines().map(str::trim_end)).join("\n");
    page.push_str(&format!("\n{level} {path}\n\n```text\n{help}\n```\n"));
    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
        describe(inner, &format!("{path} {}", inner.get_name()), page);
    }
}

#[test]
fn the_reference_of_the_commands_is_current() {
    let mut page = HEAD.to_owned();
    describe(&super::Cli::command(), "jeroboam", &mut page);
    if std::env::var_os("JEROBOAM_WRITE_REFERENCE").is_some() {
        fs::write(PAGE, &page).unwrap();
    }
    assert!(fs::read_to_string(PAGE).unwrap() == page, "to update the page, run: cargo xtask command-reference");
}
