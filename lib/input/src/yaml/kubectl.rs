//! YAML to JSON by kubectl's rules, which are those of sigs.k8s.io/yaml: YAML 1.1 without base-60 numbers and
//! timestamps.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Map, Value as Json};

use super::{Error, Node, Scalar, Value, error};

enum Typed {
    Null,
    Bool(bool),
    Integer(i128),
    Float(f64),
    String(String),
}

impl Node {
    /// The JSON that kubectl sends for this YAML.
    ///
    /// # Errors
    /// Something that JSON cannot express, or a value that does not fit its tag.
    pub fn to_json(&self) -> Result<Json, Error> {
        Ok(match &self.value {
            Value::Scalar(scalar) => match resolve(scalar).map_err(|cause| error(self.line, cause))? {
                Typed::Null => Json::Null,
                Typed::Bool(flag) => flag.into(),
                Typed::Integer(number) => {
                    serde_json::Number::from_i128(number).map_or(Json::Null, Json::Number)
                }
                Typed::Float(number) if number.is_finite() => {
                    whole_number(number).map_or_else(|| number.into(), Json::from)
                }
                Typed::Float(_) => {
                    return Err(error(self.line, "JSON has no infinity and no NaN; put the value in quotes"));
                }
                Typed::String(text) => text.into(),
            },
            Value::Sequence(items) => Json::Array(items.iter().map(Self::to_json).collect::<Result<_, _>>()?),
            Value::Mapping(_) => {
                let mut map = Map::new();
                self.insert_into(&mut map)?;
                Json::Object(map)
            }
        })
    }

    /// Unlike the YAML specification, kubectl lets a merge override the keys that come before it.
    fn insert_into(&self, map: &mut Map<String, Json>) -> Result<(), Error> {
        for (key, value) in self.pairs().unwrap_or_default() {
            if key.is_merge_key() {
                for source in value.merge_sources() {
                    source.insert_into(map)?;
                }
            } else {
                map.insert(key.to_key()?, value.to_json()?);
            }
        }
        Ok(())
    }

    fn to_key(&self) -> Result<String, Error> {
        let template = || {
            error(
                self.line,
                "a key is a list or a mapping; if this is a template with {{ }}, render it first",
            )
        };
        Ok(match resolve(self.scalar().ok_or_else(template)?).map_err(|cause| error(self.line, cause))? {
            Typed::Null => return Err(error(self.line, "a key is empty or null; put it in quotes")),
            Typed::Bool(flag) => flag.to_string(),
            Typed::Integer(number) => number.to_string(),
            Typed::Float(number) => float_key(number),
            Typed::String(text) => text,
        })
    }
}

/// The integer that a float equals. Go writes 2.0 as 2, so Kubernetes accepts it in integer fields.
pub fn whole_number(number: f64) -> Option<i64> {
    (number.fract() == 0.0).then(|| format!("{number:.0}").parse().ok()).flatten()
}

fn resolve(scalar: &Scalar) -> Result<Typed, &'static str> {
    let text = scalar.text.as_str();
    match scalar.tag.as_deref() {
        None if scalar.plain => Ok(infer(text)),
        Some("!!binary") => {
            let bytes = STANDARD
                .decode(text.replace('\n', ""))
                .map_err(|_| "a !!binary value is not valid base64")?;
            Ok(Typed::String(String::from_utf8_lossy(&bytes).into_owned()))
        }
        Some(tag @ ("!!null" | "!!bool" | "!!int" | "!!float")) => match (tag, infer(text)) {
            ("!!null", typed @ Typed::Null)
            | ("!!bool", typed @ Typed::Bool(_))
            | ("!!int" | "!!float", typed @ Typed::Integer(_))
            | ("!!float", typed @ Typed::Float(_)) => Ok(typed),
            _ => Err("a value does not have the type that its tag names"),
        },
        _ => Ok(Typed::String(text.to_owned())),
    }
}

fn infer(text: &str) -> Typed {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Typed::Null,
        "y" | "Y" | "yes" | "Yes" | "YES" | "true" | "True" | "TRUE" | "on" | "On" | "ON" => {
            Typed::Bool(true)
        }
        "n" | "N" | "no" | "No" | "NO" | "false" | "False" | "FALSE" | "off" | "Off" | "OFF" => {
            Typed::Bool(false)
        }
        ".nan" | ".NaN" | ".NAN" => Typed::Float(f64::NAN),
        ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF" => Typed::Float(f64::INFINITY),
        "-.inf" | "-.Inf" | "-.INF" => Typed::Float(f64::NEG_INFINITY),
        _ => number(text).unwrap_or_else(|| Typed::String(text.to_owned())),
    }
}

fn number(text: &str) -> Option<Typed> {
    if !text.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first)) {
        return None;
    }
    let digits = text.replace('_', "");
    // Overflowing numbers stay strings, as do the words "inf" and "nan", which Rust would parse.
    let float = || digits.parse().ok().filter(|number: &f64| number.is_finite()).map(Typed::Float);
    integer(&digits).map(Typed::Integer).or_else(float)
}

fn integer(text: &str) -> Option<i128> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (radix, digits) = match unsigned.split_at_checked(2) {
        Some(("0x" | "0X", digits)) => (16, digits),
        Some(("0o" | "0O", digits)) => (8, digits),
        Some(("0b" | "0B", digits)) => (2, digits),
        _ if unsigned.starts_with('0') => (8, unsigned),
        _ => (10, unsigned),
    };
    // Rust would accept a second sign here.
    if digits.starts_with('+') {
        return None;
    }
    let magnitude = i128::from(u64::from_str_radix(digits, radix).ok()?);
    if text.starts_with('-') {
        Some(-magnitude).filter(|number| i64::try_from(*number).is_ok())
    } else {
        Some(magnitude)
    }
}

/// Go's shortest `%g` form of a 32-bit float.
fn float_key(number: f64) -> String {
    #[expect(clippy::cast_possible_truncation, reason = "kubectl rounds keys to 32 bits")]
    let number = number as f32;
    let scientific = format!("{number:e}");
    match scientific
        .split_once('e')
        .and_then(|(digits, exponent)| Some((digits, exponent.parse::<i32>().ok()?)))
    {
        Some((_, -4..6)) => number.to_string(),
        Some((digits, exponent)) => format!("{digits}e{exponent:+03}"),
        None => scientific.to_lowercase().replace("inf", ".inf").replace("nan", ".nan"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{super::document, *};

    fn convert(text: &str) -> Result<Json, Error> {
        document(text)?.unwrap().to_json()
    }

    /// The expected values are the output of kubectl 1.32 (`kubectl label --local -o json`).
    #[test]
    fn yaml_gives_the_json_of_kubectl() {
        for (text, expected) in [
            (
                "[0400, 0o17, 0x1F, 0X1f, -0x10, 0b11, -0b11, 1_000, 1_, 0_7, +1, 08]",
                json!([256, 15, 31, 31, -16, 3, -3, 1000, 1, 7, 1, 8]),
            ),
            ("[09.5, 1e3, 1.0, 1., .5, +.5, .5_0]", json!([9.5, 1000, 1, 1, 0.5, 0.5, 0.5])),
            (
                "[1:30, 2001-01-01, 1e400, _1, 0x, inf, =]",
                json!(["1:30", "2001-01-01", "1e400", "_1", "0x", "inf", "="]),
            ),
            ("[y, No, oFF, tRUE, nULL, ~]", json!([true, false, "oFF", "tRUE", "nULL", null])),
            (
                "[!!str 1, !!int '3', !foo 3, ! 3, !!binary aGk=, !!float 3]",
                json!(["1", 3, "3", "3", "hi", 3]),
            ),
            ("{0x10: b, yes: c, 1.50: d, 'on': e}", json!({"16": "b", "true": "c", "1.5": "d", "on": "e"})),
            ("{1e7: f, 0.00001: g, 1000000.0: i}", json!({"1e+07": "f", "1e-05": "g", "1e+06": "i"})),
            ("[&b {a: 1, c: 1}, {a: 2, <<: *b, c: 3}]", json!([{"a": 1, "c": 1}, {"a": 1, "c": 3}])),
            ("{<<: [{a: 5}, {a: 1, c: 1}], '<<': 1}", json!({"a": 5, "c": 1, "<<": 1})),
            ("a: 1\na: 2\ne:\n", json!({"a": 2, "e": null})),
        ] {
            assert_eq!(convert(text).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn yaml_without_a_json_form_is_named() {
        for (text, cause) in
            [("a: .inf", "infinity"), ("~: a", "null"), ("a: {{ name }}", "template"), ("a: !!int x", "tag")]
        {
            assert!(convert(text).unwrap_err().cause.contains(cause), "{text}");
        }
    }
}
