//! A container's environment, from flags and from files in Docker's format. No message shows a value.

use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::{Map, Value};

use crate::{
    Error,
    api::printable,
    commands::{
        fields::{self, Pair, parse_pair},
        file_or_stdin,
    },
};

#[derive(Debug, Args)]
pub(super) struct Environment {
    /// Set an environment variable. Without a value, it is taken from this shell
    #[arg(long, short, value_name = "KEY[=VALUE]", value_parser = parse_variable)]
    env: Vec<Pair>,
    /// Read a variable from each line of this file; - is standard input. Later files and --env override it
    #[arg(long, value_name = "FILE")]
    env_file: Vec<PathBuf>,
}

fn parse_variable(text: &str) -> Result<Pair, String> {
    if text.contains('=') {
        return parse_pair(text);
    }
    let exported = crate::environment().find(|(name, _)| name == text);
    exported.ok_or_else(|| "it is not KEY=VALUE, and no variable of that name is exported".to_owned())
}

/// Returns `None` for a blank line or a comment.
fn parse_line(line: &str) -> Result<Option<Pair>, String> {
    let line = line.trim_start();
    if line.is_empty() || line.starts_with('#') {
        return Ok(None);
    }
    let (name, value) = parse_variable(line)?;
    if !name.bytes().all(|byte| byte.is_ascii_graphic() && !b"\"'".contains(&byte)) {
        return Err(
            "a name must be ASCII without spaces or quotes; write KEY=VALUE, without \"export\"".to_owned()
        );
    }
    Ok(Some((name, value)))
}

/// Names a part of a value that a shell or Compose would drop, but Docker keeps.
fn surprise(value: &str) -> Option<&'static str> {
    if value.starts_with(['"', '\'', '“', '‘']) {
        Some("its quotes")
    } else if value != value.trim() {
        Some("the white space around it")
    } else if value.contains(" #") || value.contains("\t#") {
        Some("the text after #")
    } else {
        None
    }
}

pub(in crate::commands) fn read_file(file: &Path) -> Result<Map<String, Value>, Error> {
    let text = input::read(file_or_stdin(file)).map_err(Error::unreadable)?;
    let mut variables = Map::new();
    for (line, number) in text.lines().zip(1..) {
        let place = printable(&format!("{}, line {number}", file.display()));
        let variable = parse_line(line).map_err(|error| Error::Usage(format!("{place}: {error}")))?;
        let Some((name, value)) = variable else { continue };
        if let Some(part) = surprise(&value) {
            note!("jeroboam: warning: {place}: as with Docker, the value of {name} keeps {part}");
        }
        if variables.insert(name.clone(), value.into()).is_some() {
            note!("jeroboam: warning: {place}: this value of {name} replaces an earlier one");
        }
    }
    Ok(variables)
}

impl Environment {
    /// Returns `None` without any variable.
    pub(super) fn read(&self) -> Result<Option<Map<String, Value>>, Error> {
        let mut variables = Map::new();
        for file in &self.env_file {
            variables.extend(read_file(file)?);
        }
        if let Value::Object(given) = fields::dictionary(&self.env)? {
            variables.extend(given);
        }
        Ok(if variables.is_empty() { None } else { Some(variables) })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(text: &str) -> Result<Value, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        let environment = Environment {
            env: vec![("C".to_owned(), "flag".to_owned())],
            env_file: vec![file.path().to_owned()],
        };
        environment.read().map(|variables| json!(variables)).map_err(|error| error.to_string())
    }

    #[test]
    fn values_are_literal_and_errors_name_only_the_line() {
        let expected = json!({"A": "'b=$c'", "B": "", "C": "flag", "PATH": std::env::var("PATH").unwrap()});
        assert_eq!(read("\u{feff}A='b=$c'\r\n\r\n # note\r\n  B=\r\nC=file\r\nPATH"), Ok(expected));
        for line in [
            "export A=secret",
            "A = secret",
            "A: secret",
            "=secret",
            "secret",
            "\"A=secret\"",
            "\u{200b}A=secret",
        ] {
            assert!(
                read(&format!("\n{line}"))
                    .is_err_and(|error| error.contains("line 2") && !error.contains("secret")),
                "{line}"
            );
        }
        assert_eq!(
            ["\"a\"", "a ", "a # b", "a#b"].map(|value| surprise(value).is_some()),
            [true, true, true, false]
        );
    }
}
