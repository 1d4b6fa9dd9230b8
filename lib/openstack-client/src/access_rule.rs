//! The access rules of application credentials, which each service enforces by itself.

use serde::Deserialize;

/// The longest rule that Keystone accepts is shorter. A longer one permits nothing.
const MAX_PATTERN: usize = 256;

/// A kind of request that a credential may send.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct AccessRule {
    /// The service's type in the catalog.
    pub service: String,
    /// The HTTP method.
    pub method: String,
    /// The path. `*` and `{name}` stand for a text without a slash, and `**` for any text.
    pub path: String,
}

#[derive(Clone, Copy)]
enum Piece {
    Byte(u8),
    Segment,
    Anything,
}

impl AccessRule {
    /// Whether the rule permits this request.
    pub fn permits(&self, service: &str, method: &str, path: &str) -> bool {
        self.service == service
            && self.method == method
            && self.path.len() <= MAX_PATTERN
            && matches(&pieces(&self.path), path.as_bytes())
    }
}

fn pieces(pattern: &str) -> Vec<Piece> {
    let mut pieces = Vec::new();
    let mut rest = pattern.as_bytes();
    while let Some((first, after)) = rest.split_first() {
        let end_of_name = after.iter().position(|byte| *byte == b'}');
        let (piece, skipped) = match (first, end_of_name) {
            (b'*', _) if after.starts_with(b"*") => (Piece::Anything, 1),
            (b'*', _) => (Piece::Segment, 0),
            (b'{', Some(end)) => (Piece::Segment, end + 1),
            _ => (Piece::Byte(*first), 0),
        };
        pieces.push(piece);
        rest = after.get(skipped..).unwrap_or_default();
    }
    pieces
}

/// Takes time in proportion to the product of both lengths, whatever the pattern is.
fn matches(pieces: &[Piece], path: &[u8]) -> bool {
    // For each prefix of the path, whether the pieces so far match it.
    let mut before = Vec::from_iter((0..=path.len()).map(|length| length == 0));
    for piece in pieces {
        let mut is_matched = matches!(piece, Piece::Anything) && before.first() == Some(&true);
        let mut after = vec![is_matched];
        for ((byte, without_it), with_it) in path.iter().zip(&before).zip(before.iter().skip(1)) {
            is_matched = match piece {
                Piece::Byte(wanted) => *without_it && byte == wanted,
                Piece::Segment => (*without_it || is_matched) && *byte != b'/',
                Piece::Anything => *with_it || is_matched,
            };
            after.push(is_matched);
        }
        if !after.contains(&true) {
            return false;
        }
        before = after;
    }
    before.last() == Some(&true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_have_their_meaning_in_keystone() {
        for (pattern, path, expected) in [
            ("/v1/clusters", "/v1/clusters", true),
            ("/v1/clusters", "/v1/clusters/a", false),
            ("/v1/clusters", "/v1/cluster", false),
            ("/v1/clusters/*", "/v1/clusters/a", true),
            ("/v1/clusters/*", "/v1/clusters/", false),
            ("/v1/clusters/*", "/v1/clusters/a/nodegroups", false),
            ("/v1/clusters/{id}/actions/resize", "/v1/clusters/web/actions/resize", true),
            ("/v1/clusters/{id}/actions/resize", "/v1/clusters/a/b/actions/resize", false),
            ("/v1/clusters/ci-*", "/v1/clusters/ci-7", true),
            ("/v1/clusters/ci-*", "/v1/clusters/web", false),
            ("/v1/**", "/v1/clusters/a/nodegroups", true),
            ("/v1/**", "/v1/", true),
            ("/v1/**/resize", "/v1/clusters/a/actions/upgrade", false),
            ("**", "", true),
        ] {
            let rule = AccessRule { service: "s".into(), method: "GET".into(), path: pattern.into() };
            assert_eq!(rule.permits("s", "GET", path), expected, "{pattern} {path}");
            assert!(!rule.permits("compute", "GET", path) && !rule.permits("s", "DELETE", path));
        }
    }
}
