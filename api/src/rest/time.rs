//! Timestamp formats. Clients require RFC 3339 with an explicit offset.

use schemars::JsonSchema;
use serde::{Serialize, Serializer};

/// Milliseconds since 1970, shown as `2026-11-20T08:52:05.718000+00:00`.
#[derive(Clone, Copy, Debug, JsonSchema)]
#[schemars(inline, with = "String", description = "", extend("format" = "date-time"))]
pub(crate) struct Timestamp(pub(crate) u64);

impl std::fmt::Display for Timestamp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let digits = if self.0.is_multiple_of(1000) { 0 } else { 6 };
        write!(f, "{:.digits$}", utc(self.0))?;
        f.write_str("+00:00")
    }
}

/// Milliseconds since 1970, as CADF's library writes them: `2026-11-20T08:52:05.718000+0000`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CadfTimestamp(pub(crate) u64);

impl Serialize for CadfTimestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{:.6}+0000", utc(self.0)))
    }
}

/// Milliseconds since 1970, as OpenStack's notifications write them: `2026-11-20 08:52:05.718000`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NotificationTimestamp(pub(crate) u64);

impl Serialize for NotificationTimestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let at = utc(self.0);
        serializer.collect_str(&format_args!("{} {:.6}", at.date(), at.time()))
    }
}

/// Converts to a UTC date and time.
fn utc(ms: u64) -> jiff::civil::DateTime {
    let timestamp = i64::try_from(ms)
        .ok()
        .and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok())
        .unwrap_or(jiff::Timestamp::UNIX_EPOCH);
    jiff::tz::Offset::UTC.to_datetime(timestamp)
}

/// Parses an RFC 3339 timestamp with any offset into milliseconds since 1970. Returns `None` if it is invalid
/// or earlier.
pub(crate) fn parse(text: &str) -> Option<u64> {
    u64::try_from(text.parse::<jiff::Timestamp>().ok()?.as_millisecond()).ok()
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_round_trip() {
        for ms in [0, 1_795_164_725_718] {
            assert_eq!(parse(&Timestamp(ms).to_string()), Some(ms));
        }
        assert_eq!(parse("1970-01-01T01:00:00+01:00"), Some(0));
        for bad in ["", "yesterday", "2026-11-20", "1969-12-31T23:59:59Z"] {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn timestamps_always_include_the_offset() {
        assert_eq!(Timestamp(0).to_string(), "1970-01-01T00:00:00+00:00");
        assert_eq!(Timestamp(1_795_164_725_718).to_string(), "2026-11-20T08:52:05.718000+00:00");
        assert_eq!(
            serde_json::to_string(&CadfTimestamp(1_795_164_725_718)).unwrap(),
            "\"2026-11-20T08:52:05.718000+0000\""
        );
        assert_eq!(
            serde_json::to_string(&NotificationTimestamp(1_795_164_725_007)).unwrap(),
            "\"2026-11-20 08:52:05.007000\""
        );
    }
}
