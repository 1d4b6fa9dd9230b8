//! Parses a client's `commands` file. `jepsen/clients/README.md` describes the format.

use crate::Error;

/// The role that runs a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// A member of the project.
    Member,
    /// An administrator.
    Administrator,
}

/// The expected result of a command in the baseline run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expected {
    /// The command succeeds.
    Done,
    /// The command is refused.
    Refused,
    /// Either result is valid, depending on the driver's capabilities.
    Either,
}

/// One line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// A command, as it is typed.
    Type(Role, Expected, String),
    /// Waits until the object has no operation in progress.
    Until(String),
    /// Waits until the object is deleted.
    Gone(String),
}

impl Step {
    /// Formats the step for display.
    pub(super) fn words(&self) -> String {
        match self {
            Self::Type(Role::Member, _, words) => format!("$ {words}"),
            Self::Type(Role::Administrator, _, words) => format!("# {words}"),
            Self::Until(object) => format!("until {object}"),
            Self::Gone(object) => format!("gone {object}"),
        }
    }
}

/// Reads a file.
///
/// # Errors
/// [`Error::Setup`] with the line that means nothing.
pub(super) fn read(client: &str, text: &str) -> Result<Vec<Step>, Error> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("//"));
    lines
        .map(|line| step(line).ok_or_else(|| Error::Setup(format!("{client}: invalid command {line:?}"))))
        .collect()
}

fn step(line: &str) -> Option<Step> {
    let (prompt, rest) = line.split_once(' ')?;
    let rest = rest.trim().to_owned();
    match prompt {
        "until" => return Some(Step::Until(rest)),
        "gone" => return Some(Step::Gone(rest)),
        _ => {}
    }
    let who = if prompt.starts_with('$') { Role::Member } else { Role::Administrator };
    let expected = match prompt {
        "$" | "#" => Expected::Done,
        "$!" | "#!" => Expected::Refused,
        "$?" | "#?" => Expected::Either,
        _ => return None,
    };
    // Validate the program name now, so that a typo is found before anything starts.
    shlex::split(&rest).filter(|words| words.len() > 1).map(|_| Step::Type(who, expected, rest))
}

#[cfg(test)]
mod tests {
    use super::{super::client::CLIENTS, *};

    #[test]
    fn lines_are_read() {
        let text = "// nobody\n\n$ magnum bay-list\n#! magnum bay-show x\n$? magnum pod-list\nuntil \
                    bays/web\ngone bays/web\n";
        let typed = |who, expected, words: &str| Step::Type(who, expected, words.to_owned());
        assert_eq!(
            read("x", text).unwrap(),
            [
                typed(Role::Member, Expected::Done, "magnum bay-list"),
                typed(Role::Administrator, Expected::Refused, "magnum bay-show x"),
                typed(Role::Member, Expected::Either, "magnum pod-list"),
                Step::Until("bays/web".to_owned()),
                Step::Gone("bays/web".to_owned()),
            ]
        );
        for wrong in ["magnum bay-list", "$", "$ magnum", "$$ magnum x", "$ magnum 'x"] {
            assert!(read("x", wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn client_scripts_parse_and_clean_up() {
        for client in CLIENTS {
            let steps = read(client.name, client.commands).unwrap();
            let removes = |words: &str| words.contains("delete") || words.contains("absent");
            let removed = steps
                .iter()
                .filter(|step| matches!(step, Step::Type(_, Expected::Done, words) if removes(words)))
                .count();
            assert!(steps.len() > 8 && removed >= 2, "{}", client.name);
        }
    }
}
