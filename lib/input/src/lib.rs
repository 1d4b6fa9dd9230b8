//! Decodes user-supplied text: files, request bodies and downloads.
//!
//! Editors and shells add byte order marks (BOMs), choose UTF-16 and change line endings. This crate undoes
//! that, or says what it cannot undo. [`pem`] and [`yaml`] do the same for the two formats that several
//! crates read. [`percent`] encodes such text for URLs, and [`placeholders`] fills in its variables.
//!
//! # Invariants
//! * A file is read up to [`FILE_MAX`] bytes, and an error about it starts with its path.
//! * Errors do not quote values, which may be secrets.
//! * The functions that read files wipe their buffers. YAML trees are not wiped.
//!
//! # Non-goals
//! Guessing an encoding that has no BOM: a wrong guess would silently change a password.

mod duration;
mod encoding;
pub mod pem;
pub mod percent;
pub mod placeholders;
pub mod yaml;

use std::{fs::File, io::Read as _, path::Path};

use zeroize::Zeroizing;

pub use self::duration::duration;
pub use encoding::{decode, normalize};

/// The size limit of a file, in bytes.
pub const FILE_MAX: usize = 16 << 20;

/// Text that is wiped when it is dropped.
pub type Text = Zeroizing<String>;

/// The reason an input cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

/// Reads a text file, with LF line endings and without BOMs.
///
/// # Errors
/// The file is unreadable, too large, or not Unicode text.
pub fn read(path: &Path) -> Result<Text, Error> {
    read_with(path, |bytes| Ok(normalize(&encoding::decode_wiped(bytes)?)))
}

/// Reads a password without the white space around it. Line breaks inside it are part of the password and
/// stay as they are.
///
/// # Errors
/// As [`read`].
pub fn read_password(path: &Path) -> Result<Text, Error> {
    read_with(path, trimmed)
}

/// Reads a token: a single line, without the white space around it.
///
/// # Errors
/// As [`read`], or the file has several lines.
pub fn read_token(path: &Path) -> Result<Text, Error> {
    read_with(path, |bytes| match trimmed(bytes)? {
        token if token.contains(['\n', '\r']) => {
            Err(Error("the file has several lines; it must contain only the token".to_owned()))
        }
        token => Ok(token),
    })
}

/// Reads a file and converts its bytes, for example with [`pem::certificates`].
///
/// # Errors
/// The file is unreadable or too large, or the conversion fails.
pub fn read_with<T>(path: &Path, convert: impl FnOnce(&[u8]) -> Result<T, Error>) -> Result<T, Error> {
    let located = |cause: &dyn std::fmt::Display| Error(format!("{}: {cause}", path.display()));
    let bytes = read_bytes(path).map_err(|error| located(&error))?;
    convert(&bytes).map_err(|error| located(&error))
}

fn read_bytes(path: &Path) -> std::io::Result<Zeroizing<Vec<u8>>> {
    let file = File::open(path)?;
    // A buffer that grows leaves unwiped copies behind. The minimum is for pipes, which report no size.
    let size = usize::try_from(file.metadata()?.len()).unwrap_or(FILE_MAX).clamp(16 << 10, FILE_MAX);
    let mut bytes = Zeroizing::new(Vec::with_capacity(size + 1));
    file.take(FILE_MAX as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > FILE_MAX {
        return Err(std::io::Error::other(format!("it is longer than {FILE_MAX} bytes")));
    }
    Ok(bytes)
}

fn trimmed(bytes: &[u8]) -> Result<Text, Error> {
    Ok(Text::new(encoding::decode_wiped(bytes)?.trim().to_owned()))
}

/// Explains a syntax error that is caused by a character which looks right on the screen. `rest` is the text
/// from the position of the error. The result is appended to the parser's message, and is empty if there is
/// nothing to explain.
pub fn syntax_hint(rest: &str) -> &'static str {
    match rest.trim_start_matches([' ', '\t']).chars().next() {
        Some('“' | '”' | '„' | '‘' | '’') => "; replace the typographic quotes with straight ones",
        Some('\u{a0}' | '\u{202f}' | '\u{3000}') => {
            "; replace the non-breaking or wide space with a plain one"
        }
        Some('\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}') => {
            "; remove the invisible character (a zero-width space or byte order mark)"
        }
        Some('`') if rest.trim_start().starts_with("```") => "; remove the Markdown code fence",
        Some('/') if ["//", "/*"].iter().any(|start| rest.trim_start().starts_with(start)) => {
            "; // and /* */ comments are not allowed"
        }
        _ => "",
    }
}

/// The line of a byte offset, from 1, and the [`syntax_hint`] for that offset or for the start of its line.
pub fn locate(text: &str, offset: usize) -> (usize, &'static str) {
    let (before, rest) = text.split_at_checked(offset).unwrap_or_default();
    let line_start = text.get(before.rfind('\n').map_or(0, |index| index + 1)..).unwrap_or_default();
    let hint = [rest, line_start].map(syntax_hint).into_iter().find(|hint| !hint.is_empty());
    (before.matches('\n').count() + 1, hint.unwrap_or_default())
}

/// [`syntax_hint`] for the position at which `text` stops being JSON.
pub fn json_hint(text: &str) -> &'static str {
    let Err(error) = serde_json::from_str::<serde_json::Value>(text) else { return "" };
    let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or_default();
    match line.get(error.column().saturating_sub(1)..).unwrap_or_default() {
        rest if rest.starts_with('\'') => "; JSON strings need double quotes",
        rest if rest.starts_with("NaN") || rest.starts_with("Infinity") => {
            "; JSON has no NaN and no Infinity"
        }
        rest if rest.starts_with('#') => "; JSON has no comments",
        rest => syntax_hint(rest),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(bytes: &[u8]) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        file
    }

    #[test]
    fn secret_is_only_trimmed() {
        for saved in ["pä ss", "pä ss\n", "\u{feff}pä ss\r\n", " pä ss \r\n\r\n"] {
            assert_eq!(*read_password(file(saved.as_bytes()).path()).unwrap(), "pä ss");
            assert_eq!(*read_token(file(saved.as_bytes()).path()).unwrap(), "pä ss");
        }
        let two_lines = file(b"a\r\nb\r\n");
        assert_eq!(*read_password(two_lines.path()).unwrap(), "a\r\nb");
        assert!(read_token(two_lines.path()).unwrap_err().0.contains("several lines"));
    }

    #[test]
    fn errors_name_the_file_and_the_cause() {
        let latin1 = file(b"a\nhunter\xe4");
        let error = read(latin1.path()).unwrap_err().0;
        assert!(
            error.starts_with(&format!("{}: line 2 is not valid UTF-8", latin1.path().display())),
            "{error}"
        );
        let large = file(b"");
        large.as_file().set_len(FILE_MAX as u64 + 1).unwrap();
        assert!(read(large.path()).unwrap_err().0.contains("longer than"));
    }

    #[test]
    fn lookalike_characters_in_json_are_explained() {
        for (text, hint) in [
            ("{“a”: 1}", "typographic"),
            ("{\n\u{a0}\"a\": 1}", "non-breaking"),
            ("{// a\n}", "comments"),
            ("{'a': 1}", "double"),
        ] {
            assert!(json_hint(text).contains(hint), "{text}");
        }
        assert_eq!(locate("a\n```toml\n", 9), (2, "; remove the Markdown code fence"));
        assert_eq!(json_hint("{\"“a”\": }"), "");
    }
}
