//! Generates the manual's reference of the commands from their help.

use std::fs;

use clap::{Arg, Command, CommandFactory as _};

const PAGE: &str = "../docs/reference/commands.md";
const HEAD: &str = "# Commands

This page is generated from the program's help; `cargo xtask command-reference` updates it. Every command \
                    also takes the options of `jeroboam`, and
those of its group. `jeroboam-client` has only the commands [for tenants](../guide/command-line.md).
";

/// Keeps Markdown from reading markup into the text outside backticks.
fn escaped(text: &str) -> String {
    let escape = |part: &str| {
        part.chars()
            .flat_map(|char| "\\*_<[".contains(char).then_some('\\').into_iter().chain([char]))
            .collect()
    };
    let parts = text.split('`').zip([false, true].into_iter().cycle());
    Vec::from_iter(parts.map(|(part, is_code)| if is_code { part.to_owned() } else { escape(part) }))
        .join("`")
}

fn row(argument: &Arg) -> String {
    let short = argument
        .get_short()
        .filter(|_| argument.get_long().is_some())
        .map(|short| format!("-{short}, "))
        .unwrap_or_default();
    let has_value = argument.get_action().takes_values();
    let values = Vec::from_iter(
        argument
            .get_possible_values()
            .iter()
            .filter(|value| !value.is_hide_set())
            .map(|value| value.get_name().to_owned()),
    );
    let defaults = Vec::from_iter(argument.get_default_values().iter().map(|value| value.to_string_lossy()));
    let details = [
        ("values", values.join(", ")),
        ("default", defaults.join(", ")),
        ("variable", argument.get_env().unwrap_or_default().to_string_lossy().into_owned()),
    ];
    let details = details
        .iter()
        .filter(|(_, text)| has_value && !text.is_empty())
        .map(|(name, text)| format!(" [{name}: {text}]"));
    let help =
        argument.get_help().map(ToString::to_string).unwrap_or_default() + &details.collect::<String>();
    let cells = [format!("`{short}{argument}`"), escaped(&help).replace('\n', " ")]
        .map(|cell| cell.replace('|', "\\|"));
    format!("| {} |\n", cells.join(" | "))
}

fn describe(command: &Command, path: &str, page: &mut String) {
    // Only a built command knows its arguments' values. It is built alone, so that it does not repeat its
    // parents' options.
    let mut own = command
        .clone()
        .bin_name(path)
        .disable_help_flag(true)
        .disable_version_flag(true)
        .propagate_version(false);
    let usage = own.render_usage().to_string();
    let level = if path.split(' ').count() > 2 { "###" } else { "##" };
    let about =
        escaped(&own.get_long_about().or(own.get_about()).map(ToString::to_string).unwrap_or_default());
    page.push_str(&format!("\n{level} {path}\n\n{about}\n\n```text\n{usage}\n```\n"));
    let rows: String = own.get_arguments().filter(|argument| !argument.is_hide_set()).map(row).collect();
    if !rows.is_empty() {
        page.push_str(&format!("\n| Argument | Meaning |\n|---|---|\n{rows}"));
    }
    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
        describe(inner, &format!("{path} {}", inner.get_name()), page);
    }
}

#[test]
fn the_reference_of_the_commands_is_current() {
    let mut page = HEAD.to_owned();
    describe(&super::Cli::command(), "jeroboam", &mut page);
    if std::env::var("JEROBOAM_PAGES").is_ok_and(|mode| mode == "write") {
        fs::write(PAGE, &page).unwrap();
    }
    assert!(
        fs::read_to_string(PAGE).unwrap() == page,
        "to update the page, run: cargo xtask command-reference"
    );
}
