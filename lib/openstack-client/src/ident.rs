//! Encodes user-supplied IDs and names for URLs.

use input::percent::encoded;

/// Percent-encodes a path segment. Returns `None` for an empty text, `.` and `..`, which would change the
/// path even when encoded.
pub(crate) fn segment(text: &str) -> Option<String> {
    (!matches!(text, "" | "." | "..")).then(|| encoded(text))
}

/// Whether services treat the text as an ID: 32 hexadecimal digits, with or without dashes.
pub(crate) fn is_id(text: &str) -> bool {
    let digits = text.bytes().filter(u8::is_ascii_hexdigit).count();
    let dashes = text.bytes().filter(|byte| *byte == b'-').count();
    digits == 32 && digits + dashes == text.len() && matches!(dashes, 0 | 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_escape_the_url_path() {
        assert_eq!(segment("../os-keypairs"), Some("..%2Fos-keypairs".to_owned()));
        assert!([".", "..", ""].into_iter().all(|text| segment(text).is_none()));
    }

    #[test]
    fn ids_are_distinguished_from_names() {
        assert!(is_id("11111111-2222-3333-4444-55555555555F") && is_id("111111112222333344445555555555ff"));
        assert!(
            !is_id("11111111-2222-3333-4444-5555555555")
                && !is_id("")
                && !is_id("zz111111-2222-3333-4444-555555555555")
        );
    }
}
