//! Reads answers from the user's terminal.

use std::io::{self, IsTerminal as _, stderr, stdin};

use rustix::termios::{self, LocalModes, OptionalActions, SpecialCodeIndex};

use crate::Error;

/// The longest line that a terminal delivers.
const LINE_MAX: usize = 4096;

/// Whether a user can see a question and answer it.
pub(crate) fn is_attended() -> bool {
    stdin().is_terminal() && stderr().is_terminal()
}

/// Asks a question whose default answer is no.
pub(crate) fn agrees(question: &str) -> Result<bool, Error> {
    crate::write_note(&format!("{question} [y/N] "));
    let mut answer = String::new();
    stdin().read_line(&mut answer).map_err(Error::system("standard input"))?;
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}

/// Reads a line without showing it. Returns `None` if it is empty or interrupted.
pub(crate) fn read_secret(prompt: &str) -> io::Result<Option<String>> {
    let original = termios::tcgetattr(stdin())?;
    let mut silent = original.clone();
    // Ctrl-C ends the line instead of the process, which would leave the terminal without its echo.
    silent.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
    silent.special_codes[SpecialCodeIndex::VEOL] = original.special_codes[SpecialCodeIndex::VINTR];
    termios::tcsetattr(stdin(), OptionalActions::Flush, &silent)?;
    crate::write_note(prompt);
    let mut line = [0; LINE_MAX];
    let length = rustix::io::read(stdin(), &mut line);
    termios::tcsetattr(stdin(), OptionalActions::Now, &original)?;
    note!("");
    Ok(line[..length?]
        .strip_suffix(b"\n")
        .filter(|line| !line.is_empty())
        .map(|line| String::from_utf8_lossy(line).into_owned()))
}
