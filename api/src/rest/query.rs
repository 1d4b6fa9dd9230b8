//! Query strings. Unknown and duplicate parameters are rejected.

use crate::{
    error::Error,
    rest::decode::fields::{ValidationErrors, shortened},
};

/// The parameters of a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Query {
    pairs: Vec<(String, String)>,
}

impl Query {
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.pairs.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns a boolean parameter. Fails with 400 for any other value.
    pub(crate) fn flag(&self, name: &str) -> Result<Option<bool>, Error> {
        let Some(text) = self.get(name) else { return Ok(None) };
        crate::rest::decode::scalar::word(text)
            .map(Some)
            .ok_or_else(|| Error::invalid(format!("{name} must be a boolean")))
    }

    /// Returns a parameter that is a number within `range`. Fails with 400 for any other value.
    pub(crate) fn number(
        &self,
        name: &str,
        range: std::ops::RangeInclusive<u32>,
    ) -> Result<Option<u32>, Error> {
        let Some(text) = self.get(name) else { return Ok(None) };
        match text.parse() {
            Ok(number) if range.contains(&number) => Ok(Some(number)),
            _ => Err(Error::invalid(format!(
                "{name} must be an integer from {} to {}",
                range.start(),
                range.end()
            ))),
        }
    }

    /// Returns all parameters except those in `but`.
    pub(crate) fn others<'a>(&'a self, but: &'a [&str]) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.pairs
            .iter()
            .map(|(key, value)| (key.as_str(), value.as_str()))
            .filter(|(key, _)| !but.contains(key))
    }
}

/// Parses a query string. Fails with 400 for parameters that are not in `known`.
pub(crate) fn parse(query: Option<&str>, known: &[&str]) -> Result<Query, Error> {
    let mut parsed = Query::default();
    let mut errors = ValidationErrors::default();
    for pair in query.unwrap_or_default().split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        match (decoded(name, true), decoded(value, true)) {
            (Some(name), Some(_)) if !known.contains(&name.as_str()) => {
                errors.add(format!("unknown query parameter {:?}", shortened(&name)));
            }
            (Some(name), Some(_)) if parsed.get(&name).is_some() => {
                errors.add(format!("duplicate query parameter {name}"))
            }
            (Some(name), Some(value)) => parsed.pairs.push((name, value)),
            _ => errors.add("the query string has invalid percent-encoding"),
        }
    }
    errors.finish()?;
    Ok(parsed)
}

/// Percent-decodes `text`; with `plus`, `+` is a space. Returns `None` for invalid encoding, invalid UTF-8 or
/// a NUL character.
pub(crate) fn decoded(text: &str, plus: bool) -> Option<String> {
    if !text.bytes().any(|byte| byte == b'%' || (plus && byte == b'+') || byte == 0) {
        return Some(text.to_owned());
    }
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        match byte {
            b'%' => {
                let high = hex(rest.next()?)?;
                let low = hex(rest.next()?)?;
                bytes.push(high << 4 | low);
            }
            b'+' if plus => bytes.push(b' '),
            byte => bytes.push(byte),
        }
    }
    String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'))
}

fn hex(digit: u8) -> Option<u8> {
    char::from(digit).to_digit(16).and_then(|digit| u8::try_from(digit).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_must_be_known_and_unique() {
        let query = parse(Some("limit=2&marker=a%20b+c&"), &["limit", "marker"]).unwrap();
        assert_eq!(query.get("limit"), Some("2"));
        assert_eq!(query.get("marker"), Some("a b c"));
        for bad in ["x=1", "limit=1&limit=2", "limit=%zz", "limit=%ff", "limit=%00", "limit=%1"] {
            assert!(parse(Some(bad), &["limit"]).is_err(), "{bad}");
        }
        assert!(parse(None, &[]).is_ok());
    }

    #[test]
    fn query_encoding_round_trips() {
        for text in ["a b", "ü/&=?", "100%"] {
            assert_eq!(decoded(&input::percent::encoded(text), true).as_deref(), Some(text));
        }
    }
}
