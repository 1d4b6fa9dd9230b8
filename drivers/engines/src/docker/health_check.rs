//! Converts a health check for Docker.
//!
//! Docker's `--health-cmd` always runs in a shell. Ours does only if it needs one, so that it also works in
//! an image without a shell.

use bollard::models::HealthConfig;
use drivers_core::Error;
use model::container::HealthCheck;

use super::split_command;

/// Words that start a command and are no program.
const SHELL_WORDS: [&str; 8] = ["!", ".", ":", "[[", "command", "eval", "exec", "exit"];

pub(crate) fn config(check: &HealthCheck) -> Result<HealthConfig, Error> {
    let nanoseconds = |seconds: u32| Some(i64::from(seconds) * 1_000_000_000);
    let words = split_command(&check.command)?;
    let test = if needs_shell(&check.command, &words) {
        vec!["CMD-SHELL".to_owned(), check.command.clone()]
    } else {
        [vec!["CMD".to_owned()], words].concat()
    };
    Ok(HealthConfig {
        test: Some(test),
        interval: nanoseconds(check.interval_s),
        timeout: nanoseconds(check.timeout_s),
        retries: Some(check.retries.into()),
        start_period: nanoseconds(check.start_period_s),
        start_interval: None,
    })
}

fn needs_shell(line: &str, words: &[String]) -> bool {
    let program = words.first().map_or("", String::as_str);
    // In `sh -c "a=1; test $a"`, the variable is the inner shell's.
    let is_shell = matches!(program.rsplit('/').next(), Some("sh" | "ash" | "bash" | "dash"));
    let mut quote = None;
    let mut characters = line.trim().chars().peekable();
    while let Some(character) = characters.next() {
        let next = characters.peek().copied().unwrap_or(' ');
        let expands =
            character == '`' || (character == '$' && (next.is_ascii_alphabetic() || "_{(".contains(next)));
        match (quote, character) {
            (Some(open), _) if character == open => quote = None,
            (Some('\''), _) => {}
            (_, '\\') => _ = characters.next(),
            (None, '\'' | '"') => quote = Some(character),
            (None, '|' | ';' | '<' | '>' | '*' | '\n') => return true,
            // A single one is more likely a part of a URL.
            (None, '&') if next == '&' => return true,
            _ if expands && !(is_shell && quote.is_some()) => return true,
            _ => {}
        }
    }
    SHELL_WORDS.contains(&program) || program.contains('=') || program.starts_with('(')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_shell_syntax_gets_a_shell() {
        let kind = |line: &str| {
            config(&HealthCheck { command: line.to_owned(), ..HealthCheck::default() })
                .unwrap()
                .test
                .unwrap()
                .remove(0)
        };
        for line in [
            "a || exit 1",
            "a&&b",
            "a >/dev/null",
            "a; b",
            "a -U $USER",
            "a \"${B}\"",
            "a `b`",
            "exit 0",
            "! a",
            "A=b c",
            "ls *.pid",
        ] {
            assert_eq!(kind(line), "CMD-SHELL", "{line}");
        }
        for line in [
            "/probe\n",
            "a http://b/?c=d&e=f",
            "a '$B | c'",
            "a \"b; c\"",
            "a \\;",
            "grep \"ok$\" b",
            "sh -c \"a=1; test $a\"",
        ] {
            assert_eq!(kind(line), "CMD", "{line}");
        }
    }
}
