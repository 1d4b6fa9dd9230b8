//! Configuration values, and the syntax of durations and addresses.

use std::fmt;

/// A value; its type is that of the key's default.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Value {
    /// A string, such as a path, address or duration.
    Text(String),
    /// An integer.
    Number(i64),
    /// A boolean.
    Flag(bool),
    /// A list of strings.
    List(Vec<String>),
}

impl Value {
    /// Returns the type's name for error messages.
    pub(super) const fn type_name(&self) -> &'static str {
        match self {
            Self::Text(_) => "a quoted string",
            Self::Number(_) => "an integer",
            Self::Flag(_) => "true or false",
            Self::List(_) => "a list of strings",
        }
    }

    /// Returns the value as JSON.
    pub(super) fn to_json(&self) -> serde_json::Value {
        match self {
            Self::Text(text) => text.as_str().into(),
            Self::Number(number) => (*number).into(),
            Self::Flag(flag) => (*flag).into(),
            Self::List(list) => list.as_slice().into(),
        }
    }

    /// Parses the text of a variable or flag as this value's type.
    pub(super) fn parse_like(&self, text: &str) -> Option<Self> {
        Some(match self {
            Self::Text(_) => Self::Text(text.to_owned()),
            Self::Number(_) => Self::Number(text.replace('_', "").parse().ok()?),
            Self::Flag(_) => Self::Flag(text.parse().ok()?),
            Self::List(_) => Self::List(match serde_json::from_str(text) {
                Ok(list) => list,
                // Quotes mean that JSON was intended. A leading bracket does not: IPv6 addresses have one.
                Err(_) if text.contains('"') => return None,
                Err(_) => text
                    .split(',')
                    .map(str::trim)
                    .filter(|part| !part.is_empty())
                    .map(str::to_owned)
                    .collect(),
            }),
        })
    }
}

/// Formats the value as TOML.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => write!(f, "{}", toml::Value::String(text.clone())),
            Self::Number(number) => number.fmt(f),
            Self::Flag(flag) => flag.fmt(f),
            Self::List(list) => {
                write!(f, "{}", toml::Value::Array(list.iter().cloned().map(toml::Value::String).collect()))
            }
        }
    }
}

/// Returns the port of `host:port`, or `None` if the text has another form.
fn port(text: &str) -> Option<u16> {
    text.rsplit_once(':').filter(|(host, _)| !host.is_empty())?.1.parse().ok()
}

/// Returns whether the text is `host:port`. Port 0 is accepted, because a listener may use it.
pub(super) fn is_address(text: &str) -> bool {
    port(text).is_some()
}

/// Returns whether the text is a `host:port` that a peer can connect to: a URI authority without a user, and
/// a port other than 0.
pub(crate) fn is_dialable(text: &str) -> bool {
    matches!(port(text), Some(1..)) && !text.contains('@') && text.parse::<http::uri::Authority>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dialable_address_has_a_host_and_a_real_port() {
        assert!(["a:1", "192.0.2.1:9512", "[::1]:9512"].into_iter().all(is_dialable));
        for wrong in ["a", ":1", "a:0", "a:65536", "user@a:1", "http://a:1", "a b:1", "[::1]"] {
            assert!(!is_dialable(wrong), "{wrong}");
        }
        assert!(is_address("a:0"));
    }

    #[test]
    fn texts_become_the_type_of_the_default() {
        assert_eq!(Value::Number(0).parse_like("1_000"), Some(Value::Number(1000)));
        assert_eq!(Value::Flag(false).parse_like("yes"), None);
        assert_eq!(
            Value::List(vec![]).parse_like("a:1, b:2,"),
            Some(Value::List(vec!["a:1".into(), "b:2".into()]))
        );
        let list = |text: &str| match Value::List(vec![]).parse_like(text) {
            Some(Value::List(list)) => list.join(" "),
            other => format!("{other:?}"),
        };
        assert_eq!(list(r#"["lab=http://m:8080,master-1:5050", "b"]"#), "lab=http://m:8080,master-1:5050 b");
        assert_eq!(list("[::1]:9512,[::2]:9512"), "[::1]:9512 [::2]:9512");
        assert_eq!(list("[]"), "");
        assert_eq!(list(r#"["a,b"#), "None");
        let shown = Value::List(vec!["a\"b".into()]).to_string();
        assert_eq!(
            toml::from_str::<toml::Table>(&format!("x = {shown}")).unwrap()["x"][0].as_str(),
            Some("a\"b")
        );
    }
}
