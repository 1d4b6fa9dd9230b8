//! Parses the Python literals in which clients send dictionaries in a patch (`"{'a': 'b', 'n': 3}"`).
//!
//! Supports dictionaries, lists, tuples, strings (either quote, usual escapes), numbers and the constants of
//! Python and JSON, so JSON parses too. Depth is bounded as for JSON. Nothing is evaluated.

use std::collections::HashSet;

use super::value::{DEPTH_MAX, Object, Value};

/// Parses `text` as exactly one literal.
pub(crate) fn parse(text: &str) -> Option<Value> {
    let mut reader = Reader { rest: text };
    let value = reader.value(DEPTH_MAX)?;
    reader.skip();
    reader.rest.is_empty().then_some(value)
}

/// Parses labels in the form `k=v,k2=v2`, which one client sends.
pub(crate) fn pairs(text: &str) -> Option<Value> {
    let mut object = Object::new();
    let mut seen = HashSet::new();
    for pair in text.split(',') {
        let (key, value) = pair.split_once('=')?;
        let key = key.trim();
        let value = value.trim();
        if key.is_empty() || !seen.insert(key) || key.contains(['{', '\'', '"']) {
            return None;
        }
        object.push((key.to_owned(), Value::Text(value.to_owned())));
    }
    Some(Value::Map(object))
}

/// Keeps the last of duplicate keys, as Python does.
fn last_of_each(object: Object) -> Object {
    let mut seen = HashSet::new();
    let mut kept: Object = object.into_iter().rev().filter(|(name, _)| seen.insert(name.clone())).collect();
    kept.reverse();
    kept
}

struct Reader<'a> {
    rest: &'a str,
}

impl Reader<'_> {
    fn skip(&mut self) {
        self.rest = self.rest.trim_start();
    }

    fn eat(&mut self, token: char) -> bool {
        self.skip();
        match self.rest.strip_prefix(token) {
            Some(rest) => {
                self.rest = rest;
                true
            }
            None => false,
        }
    }

    /// Consumes a token that must come next.
    fn require(&mut self, token: char) -> Option<()> {
        self.eat(token).then_some(())
    }

    fn value(&mut self, depth: usize) -> Option<Value> {
        self.skip();
        match self.rest.chars().next()? {
            '{' => self.object(depth.checked_sub(1)?),
            '[' => self.list('[', ']', depth.checked_sub(1)?),
            '(' => self.list('(', ')', depth.checked_sub(1)?),
            '\'' | '"' => self.string().map(Value::Text),
            _ => self.word(),
        }
    }

    fn object(&mut self, depth: usize) -> Option<Value> {
        let mut object = Object::new();
        self.require('{')?;
        while !self.eat('}') {
            let Value::Text(key) = self.value(depth)? else { return None };
            self.require(':')?;
            object.push((key, self.value(depth)?));
            if !self.eat(',') {
                self.require('}')?;
                break;
            }
        }
        Some(Value::Map(last_of_each(object)))
    }

    fn list(&mut self, open: char, close: char, depth: usize) -> Option<Value> {
        let mut list = Vec::new();
        self.require(open)?;
        while !self.eat(close) {
            list.push(self.value(depth)?);
            if !self.eat(',') {
                self.require(close)?;
                break;
            }
        }
        Some(Value::List(list))
    }

    fn string(&mut self) -> Option<String> {
        let mut chars = self.rest.char_indices();
        let (_, quote) = chars.next()?;
        let mut text = String::new();
        while let Some((at, char)) = chars.next() {
            match char {
                '\0' | '\n' => return None,
                '\\' => text.push(escape(&mut chars)?),
                _ if char == quote => {
                    self.rest = self.rest.get(at + char.len_utf8()..)?;
                    return Some(text);
                }
                _ => text.push(char),
            }
        }
        None
    }

    fn word(&mut self) -> Option<Value> {
        let end = self
            .rest
            .find(|char: char| !(char.is_ascii_alphanumeric() || matches!(char, '+' | '-' | '.' | '_')))
            .unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at_checked(end)?;
        self.rest = rest;
        match word {
            "None" | "null" => Some(Value::Null),
            "True" | "true" => Some(Value::Bool(true)),
            "False" | "false" => Some(Value::Bool(false)),
            _ => number(word),
        }
    }
}

fn number(word: &str) -> Option<Value> {
    if let Some(integer) = super::scalar::digits(word) {
        return Some(Value::Integer(integer));
    }
    if !word.starts_with(|char: char| char.is_ascii_digit() || char == '-') {
        return None;
    }
    let number: f64 = word.parse().ok()?;
    number.is_finite().then_some(Value::Float(number))
}

fn escape(chars: &mut std::str::CharIndices<'_>) -> Option<char> {
    let (_, char) = chars.next()?;
    let code = match char {
        'b' => return Some('\u{8}'),
        'f' => return Some('\u{c}'),
        'n' => return Some('\n'),
        'r' => return Some('\r'),
        't' => return Some('\t'),
        '\\' | '\'' | '"' | '/' => return Some(char),
        'x' => hex(chars, 2)?,
        'u' => utf16(chars)?,
        'U' => hex(chars, 8)?,
        _ => return None,
    };
    char::from_u32(code).filter(|char| *char != '\0')
}

/// The code point after `\u`. JSON writes one beyond U+FFFF as two escapes, a surrogate pair.
fn utf16(chars: &mut std::str::CharIndices<'_>) -> Option<u32> {
    let first = u16::try_from(hex(chars, 4)?).ok()?;
    if !(0xd800..0xdc00).contains(&first) {
        return Some(first.into());
    }
    if chars.next()?.1 != '\\' || chars.next()?.1 != 'u' {
        return None;
    }
    let second = u16::try_from(hex(chars, 4)?).ok()?;
    char::decode_utf16([first, second]).next()?.ok().map(u32::from)
}

fn hex(chars: &mut std::str::CharIndices<'_>, digits: usize) -> Option<u32> {
    (0..digits).try_fold(0, |code, _| Some(code * 16 + chars.next()?.1.to_digit(16)?))
}

#[cfg(test)]
mod fuzz;

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> Value {
        Value::Text(text.to_owned())
    }

    #[test]
    fn python_and_json_are_read() {
        let python =
            parse("{'api': 'ok', 'n': 3, 'flag': True, 'none': None, 'list': ['x', 1.5], }").unwrap();
        let json = parse(r#"{"api": "ok", "n": 3, "flag": true, "none": null, "list": ["x", 1.5]}"#).unwrap();
        assert_eq!(python, json);
        assert_eq!(parse("'it\\'s \\u00e9'"), Some(text("it's é")));
        assert_eq!(parse("()"), Some(Value::List(Vec::new())));
        assert_eq!(parse("{'a': 1, 'b': 2, 'a': 3}"), parse("{'b': 2, 'a': 3}"));
    }

    #[test]
    fn all_escapes_of_json_and_of_repr_are_read() {
        assert_eq!(parse(r#""\b\f\ud83d\ude00\U0001f600""#), Some(text("\u{8}\u{c}\u{1f600}\u{1f600}")));
        for bad in
            [r"'\ud83d'", r"'\ud83d\u0041'", r"'\ude00'", r"'\U00110000'", r"'\Uffffffff'", r"'\U00000000'"]
        {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }

    /// A body's worth of keys. A quadratic duplicate check would take half a minute.
    #[test]
    fn parse_time_is_linear_in_entries() {
        let many = |entry: fn(u32) -> String| (0..100_000).map(entry).collect::<Vec<_>>().join(",");
        // This thread's time on a CPU, which other tests do not lengthen.
        let nanoseconds = || {
            std::fs::read_to_string("/proc/thread-self/schedstat")
                .unwrap()
                .split(' ')
                .next()
                .unwrap()
                .parse::<u64>()
                .unwrap()
        };
        let began = nanoseconds();
        for read in [
            parse(&format!("{{{}}}", many(|number| format!("'{number}':1")))),
            pairs(&many(|number| format!("{number}=1"))),
        ] {
            assert!(matches!(read, Some(Value::Map(object)) if object.len() == 100_000));
        }
        assert!((1..5_000_000_000).contains(&(nanoseconds() - began)), "{} ns", nanoseconds() - began);
    }

    #[test]
    fn nothing_is_evaluated_or_guessed() {
        for bad in [
            "",
            "{",
            "{'a'}",
            "{'a': 1",
            "__import__('os')",
            "1 + 1",
            "{'a': b}",
            "'open",
            "{1: 2}",
            "[1] x",
            "inf",
            "'\\x00'",
        ] {
            assert_eq!(parse(bad), None, "{bad}");
        }
        assert_eq!(parse(&"[".repeat(100_000)), None);
    }

    #[test]
    fn key_value_pairs_parse_as_labels() {
        assert_eq!(
            pairs("a=1,b=x=y"),
            Some(Value::Map(vec![("a".into(), text("1")), ("b".into(), text("x=y"))]))
        );
        for bad in ["", "a", "a=1,a=2", "=1", "{'a=1'}"] {
            assert_eq!(pairs(bad), None, "{bad}");
        }
    }
}
