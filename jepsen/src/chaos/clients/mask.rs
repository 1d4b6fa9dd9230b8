//! Normalizes the output that varies between runs: ids, times, addresses, secrets, and the order of rows
//! sorted by id.
//!
//! Each value is replaced by a placeholder, column padding by one space, and the lines are sorted. The
//! results must then be identical.

use std::sync::LazyLock;

use regex::Regex;

/// Each placeholder with a pattern for the start of a text. It replaces the first group.
#[expect(clippy::expect_used, reason = "the tests compile the patterns")]
static KINDS: LazyLock<[(&str, Regex); 5]> = LazyLock::new(|| {
    let octet = "(?:25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])";
    let kinds = [
        ("<uuid>", "^([[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12})(?:[^[:alnum:]]|$)"),
        // 32 digits for Keystone, 64 for Docker, which tables may truncate.
        ("<id>", "^([[:xdigit:]]{32,64})(?:[^[:alnum:]]|$)"),
        // With an optional fraction and zone.
        ("<time>", "^([0-9]{4}-[0-9]{2}-[0-9]{2}[T ][0-9]{2}:[0-9]{2}:[0-9]{2}[0-9.:+Z]*)"),
        // With its port, but without the punctuation after it.
        ("<address>", &format!(r"^((?:{octet}\.){{3}}{octet}(?::[0-9.:]*[0-9])?)[.:]*(?:[^0-9.:]|$)")),
        // A table rule, whose length depends on the table's contents.
        ("---", "^([-+=]{3,})"),
    ];
    kinds.map(|(word, pattern)| (word, Regex::new(pattern).expect("a valid pattern")))
});

/// Fields that depend on earlier runs or on which member is being killed.
const FLEETING: [&str; 3] = ["id", "report_count", "state"];

/// Returns the normalized lines of an output.
pub(super) fn lines(text: &str) -> Vec<String> {
    let text = without_secrets(text);
    let mut lines: Vec<String> = text.lines().map(line).filter(|line| !line.is_empty()).collect();
    lines.sort_unstable();
    lines
}

/// Masks the contents of PEM blocks.
fn without_secrets(text: &str) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some((before, inside)) = rest.split_once("-----BEGIN ") {
        let Some((_, after)) = inside.split_once("-----END ") else { break };
        out.push_str(before);
        out.push_str("<pem> ");
        rest = after;
    }
    out.push_str(rest);
    out
}

fn line(text: &str) -> String {
    let text = kinds(text).split_whitespace().collect::<Vec<_>>().join(" ");
    for key in FLEETING {
        for begin in [format!("| {key} | "), format!("\"{key}\": ")] {
            if text.starts_with(&begin) {
                return format!("{begin}<fleeting>");
            }
        }
    }
    text.replace("| up |", "| <fleeting> |").replace("| down |", "| <fleeting> |")
}

fn kinds(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let begins = !out.chars().next_back().is_some_and(|last| last.is_ascii_alphanumeric());
        let found = KINDS
            .iter()
            .filter(|_| begins)
            .find_map(|(word, pattern)| Some((*word, pattern.captures(rest)?.get(1)?.end())));
        let (word, length) = found.unwrap_or((&rest[..first.len_utf8()], first.len_utf8()));
        out.push_str(word);
        rest = rest.get(length..).unwrap_or_default();
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "
+--------------------------------------+------+--------+
| uuid                                 | name | status |
+--------------------------------------+------+--------+
| 0b8c6a55-2f4e-4a07-b4c5-5f7f3c9fbd10 | web  | CREATE_COMPLETE |
| 1b8c6a55-2f4e-4a07-b4c5-5f7f3c9fbd10 | wide | CREATE_COMPLETE |
+--------------------------------------+------+--------+
| created_at | 2026-11-21T03:20:01.123456+00:00 |
| self | http://127.0.0.1:23456/v1/clusters/0b8c6a55-2f4e-4a07-b4c5-5f7f3c9fbd10 |
| project_id | 5f6c0ffee0000000000000000000000a |
| id | 7 |
-----BEGIN CERTIFICATE-----
MIIBsomething
-----END CERTIFICATE-----
";

    #[test]
    fn masked_responses_are_equal_across_time() {
        let two = "
+---------------+--+
| uuid     | name  |    status |
+---------------+--+
| 91d0e0f2-2f4e-4a07-b4c5-5f7f3c9fbd10 | wide | CREATE_COMPLETE |
| f1d0e0f2-2f4e-4a07-b4c5-5f7f3c9fbd10 | web | CREATE_COMPLETE |
+---------------+--+
| created_at | 2026-11-22 23:20:01+00:00 |
| self | http://127.0.0.1:20007/v1/clusters/91d0e0f2-2f4e-4a07-b4c5-5f7f3c9fbd10 |
| project_id | aaaaaffee0000000000000000000000a |
| id | 12 |
-----BEGIN CERTIFICATE-----
MIIBanother
and longer
-----END CERTIFICATE-----
";
        assert_eq!(lines(ONE), lines(two));
    }

    #[test]
    fn other_differences_are_detected() {
        for (from, to) in [
            ("| web  |", "| wob  |"),
            ("wide | CREATE_COMPLETE", "wide | CREATE_FAILED"),
            ("| created_at | 2026-11-21T03:20:01.123456+00:00 |", "| created_at | None |"),
            ("/v1/clusters/", "/v1/bays/"),
            ("-----END CERTIFICATE-----", "-----END CERTIFICATE-----\nand more"),
            ("| 1b8c6a55-2f4e-4a07-b4c5-5f7f3c9fbd10 | wide | CREATE_COMPLETE |\n", ""),
        ] {
            let other = ONE.replace(from, to);
            assert_ne!(other, ONE, "{from}");
            assert_ne!(lines(&other), lines(ONE), "{to}");
        }
    }

    #[test]
    fn masks_each_kind_of_value() {
        for (text, masked) in [
            ("req-0b8c6a55-2f4e-4a07-b4c5-5f7f3c9fbd10", "req-<uuid>"),
            ("0b8c6a55-2f4e-4a07-b4c5-5f7f3c9fbd10a", "0b8c6a55-2f4e-4a07-b4c5-5f7f3c9fbd10a"),
            ("8.8.8.8, 1.1.1.1.", "<address>, <address>."),
            ("5f6c0ffee0000000000000000000000a5f6c0ffee0000000000000000000000a", "<id>"),
            ("5f6c0ffee0000000000000000000000", "5f6c0ffee0000000000000000000000"),
            ("version 1.14 of 3", "version 1.14 of 3"),
            ("\"report_count\": 12,", "\"report_count\": <fleeting>"),
            (
                "| 1 | n1 | magnum-conductor | up | False |",
                "| 1 | n1 | magnum-conductor | <fleeting> | False |",
            ),
            ("a -- b --- c", "a -- b --- c"),
        ] {
            assert_eq!(line(text), masked);
        }
    }
}
