//! From bytes to text: UTF-8, or UTF-16 and UTF-32 with a byte order mark.

use std::borrow::Cow;

use crate::{Error, Text};

pub(crate) const BOM: char = '\u{feff}';
/// `copy /a` on Windows ends a file with this character.
const END_OF_FILE: char = '\u{1a}';

/// Decodes bytes and removes the byte order mark. Line endings are kept, and UTF-8 is not copied.
///
/// # Errors
/// The bytes are in another encoding, or are not text.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    let text = match transcode(bytes)? {
        Some(text) => Cow::Owned(strip(&text).to_owned()),
        None => {
            let text = std::str::from_utf8(bytes).map_err(|error| not_utf8(bytes, error.valid_up_to()))?;
            Cow::Borrowed(strip(text))
        }
    };
    if text.contains('\0') { Err(has_nul()) } else { Ok(text) }
}

pub(crate) fn decode_wiped(bytes: &[u8]) -> Result<Text, Error> {
    decode(bytes).map(|text| Text::new(text.into_owned()))
}

/// Turns CRLF and CR into LF, and removes byte order marks at the start of lines, where concatenating files
/// leaves them.
pub fn normalize(text: &str) -> Text {
    let mut result = Text::new(String::with_capacity(text.len()));
    let mut previous = '\n';
    for char in text.chars() {
        match (previous, char) {
            ('\n' | '\r', BOM) => continue,
            ('\r', '\n') => {}
            (_, '\r') => result.push('\n'),
            _ => result.push(char),
        }
        previous = char;
    }
    result
}

fn strip(text: &str) -> &str {
    let text = text.trim_start_matches(BOM);
    text.strip_suffix(END_OF_FILE).filter(|rest| rest.ends_with('\n')).unwrap_or(text)
}

/// The text of UTF-16 or UTF-32; `None` if the bytes do not start with the BOM of either.
pub(crate) fn transcode(bytes: &[u8]) -> Result<Option<Text>, Error> {
    let (width, big_endian) = match bytes {
        [0xff, 0xfe, 0, 0, ..] => (4, false),
        [0, 0, 0xfe, 0xff, ..] => (4, true),
        [0xff, 0xfe, ..] => (2, false),
        [0xfe, 0xff, ..] => (2, true),
        _ => return Ok(None),
    };
    let invalid = || {
        Error(format!(
            "it has the byte order mark of UTF-{0} but is not valid UTF-{0}; save it as UTF-8",
            width * 8
        ))
    };
    if !bytes.len().is_multiple_of(width) {
        return Err(invalid());
    }
    let shift = |unit: u32, byte: &u8| unit << 8 | u32::from(*byte);
    let units = bytes
        .chunks(width)
        .map(|unit| if big_endian { unit.iter().fold(0, shift) } else { unit.iter().rev().fold(0, shift) });
    // Large enough for the worst case, so that no reallocation leaves a copy of a secret.
    let mut text = Text::new(String::with_capacity(bytes.len() / 2 * 3));
    if width == 2 {
        for char in char::decode_utf16(units.filter_map(|unit| u16::try_from(unit).ok())) {
            text.push(char.map_err(|_| invalid())?);
        }
    } else {
        for unit in units {
            text.push(char::from_u32(unit).ok_or_else(invalid)?);
        }
    }
    Ok(Some(text))
}

fn not_utf8(bytes: &[u8], offset: usize) -> Error {
    if bytes.starts_with(&[0x1f, 0x8b]) || bytes.starts_with(b"PK\x03\x04") {
        return Error("it is compressed; unpack it first".to_owned());
    }
    if bytes.contains(&0) {
        return has_nul();
    }
    let line = 1 + bytes.iter().take(offset).filter(|byte| **byte == b'\n').count();
    Error(format!(
        "line {line} is not valid UTF-8 (it may be Latin-1 or a Windows code page); save it as UTF-8"
    ))
}

pub(crate) fn has_nul() -> Error {
    Error(
        "it contains NUL bytes, so it is binary or UTF-16 without a byte order mark; save it as UTF-8"
            .to_owned(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_unicode_encoding_gives_the_same_text() {
        let marked = "\u{feff}ä€𝄞\n";
        let encodings: [Vec<u8>; 7] = [
            marked.into(),
            format!("\u{feff}{marked}").into(),
            format!("{marked}\u{1a}").into(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            marked.chars().flat_map(|char| u32::from(char).to_le_bytes()).collect(),
            marked.chars().flat_map(|char| u32::from(char).to_be_bytes()).collect(),
        ];
        for bytes in encodings {
            assert_eq!(decode(&bytes).unwrap(), "ä€𝄞\n", "{bytes:?}");
        }
    }

    #[test]
    fn other_encodings_are_named() {
        for (bytes, cause) in [
            (&b"a\0b\0"[..], "UTF-16 without a byte order mark"),
            (b"\xe4\0b\0", "UTF-16 without a byte order mark"),
            (b"\xff\xfea\0b", "not valid UTF-16"),
            (b"\xff\xfe\0\xd8", "not valid UTF-16"),
            (b"\xff\xfe\0\0\xff\xff\xff\xff", "not valid UTF-32"),
            (b"caf\xe9", "line 1 is not valid UTF-8"),
            (b"\x1f\x8b\x08\0", "compressed"),
        ] {
            assert!(decode(bytes).unwrap_err().0.contains(cause), "{bytes:?}");
        }
    }

    #[test]
    fn line_endings_become_lf() {
        assert_eq!(*normalize("\u{feff}a\r\nb\rc\n\u{feff}d\u{feff}\r\n\r\n"), "a\nb\nc\nd\u{feff}\n\n");
    }
}
