//! Keeps users' text from changing the structure of a URL.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Percent-encodes a query value or a path segment. A segment that is `.` or `..` stays as it is, so the
/// caller must refuse those.
pub fn encoded(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unreserved_characters_stay() {
        assert_eq!(encoded("m1.small-_~"), "m1.small-_~");
        assert_eq!(encoded("a/b?c=d&e #é,(%)+"), "a%2Fb%3Fc%3Dd%26e%20%23%C3%A9%2C%28%25%29%2B");
    }
}
