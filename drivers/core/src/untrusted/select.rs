//! Reduces JSON to the fields that a caller reads, while it arrives.
//!
//! serde needs a whole response in memory. Here only the wanted fields of one item are kept, whatever the
//! size of the response. serde then validates and parses those; the syntax of the rest is not checked.

use serde_json::Value;

use crate::error::Error;

/// The most bytes that are kept.
const MAX_KEPT: usize = 128 << 10;
/// The size at which strings are cut by default.
const MAX_TEXT: usize = 2048;

/// The fields to keep.
#[derive(Clone, Copy, Debug)]
pub struct Fields {
    /// A field is kept if its name is here, and so are those of all fields around it.
    pub names: &'static [&'static [&'static str]],
    /// The size in bytes at which strings are cut.
    pub max_text: usize,
}

impl Fields {
    /// Keeps these fields, with the default limits.
    pub const fn new(names: &'static [&'static [&'static str]]) -> Self {
        Self { names, max_text: MAX_TEXT }
    }
}

/// The position of the items in a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// There are none.
    Object,
    /// They follow each other.
    Stream,
    /// They are in a list in an object, whose own fields have these names.
    List(&'static [&'static str]),
}

/// The state between two chunks of a response.
#[derive(Debug)]
pub struct Selector {
    fields: Fields,
    layout: Layout,
    kept: Vec<u8>,
    /// The positions in `kept` of the brackets that are open.
    open: Vec<usize>,
    /// Inside a string: its position in `kept`.
    string: Option<usize>,
    is_escaped: bool,
    expects_name: bool,
    /// Inside an unwanted field: the number of its brackets that are open.
    skipped: Option<usize>,
}

fn parse(text: &[u8]) -> Result<Value, Error> {
    serde_json::from_slice(text)
        .map_err(|error| Error::Broken(format!("invalid response from the cluster's API: {error}")))
}

impl Selector {
    /// Starts before the first byte of a response.
    pub const fn new(fields: Fields, layout: Layout) -> Self {
        Self {
            fields,
            layout,
            kept: Vec::new(),
            open: Vec::new(),
            string: None,
            is_escaped: false,
            expects_name: false,
            skipped: None,
        }
    }

    /// Consumes `input` up to the end of the next item, and returns that with the size of its text. `None`
    /// asks for more input.
    pub fn next_item(&mut self, input: &mut &[u8]) -> Result<Option<(Value, usize)>, Error> {
        while let [byte, rest @ ..] = *input {
            if self.kept.len() > MAX_KEPT {
                return Err(Error::Broken(format!(
                    "the cluster has an object whose status exceeds {} KiB; delete it",
                    MAX_KEPT >> 10
                )));
            }
            if let Some(start) = self.string {
                *input = self.read_string(start, input);
                continue;
            }
            if let Some(depth) = self.skipped {
                *input = self.skip(depth, input);
                continue;
            }
            *input = rest;
            if let Some(start) = self.read_syntax(*byte) {
                let text = self.kept.split_off(start);
                // A placeholder keeps the list around the item valid.
                if self.layout != Layout::Stream {
                    self.kept.push(b'0');
                }
                return Ok(Some((parse(&text)?, text.len())));
            }
        }
        Ok(None)
    }

    /// Returns the response without its items.
    pub fn finish(self) -> Result<Value, Error> {
        if self.layout == Layout::Stream && self.kept.is_empty() {
            Ok(Value::Null)
        } else {
            parse(&self.kept)
        }
    }

    /// Passes over an unwanted field in which `depth` brackets are open, and returns the rest of the input. Most
    /// of a response is read here.
    fn skip<'a>(&mut self, mut depth: usize, mut input: &'a [u8]) -> &'a [u8] {
        while let [byte, rest @ ..] = input {
            match byte {
                b',' | b'}' if depth == 0 => {
                    self.skipped = None;
                    return input;
                }
                b'{' | b'[' => depth += 1,
                b'}' | b']' => depth = depth.saturating_sub(1),
                b'"' => {
                    let Some(after) = rest.get(self.string_length(rest) + 1..) else {
                        self.string = Some(self.kept.len());
                        input = &[];
                        break;
                    };
                    input = after;
                    continue;
                }
                _ => {}
            }
            input = rest;
        }
        self.skipped = Some(depth);
        input
    }

    /// Reads a byte outside of strings and unwanted fields. Returns the position of the item that it ends.
    fn read_syntax(&mut self, byte: u8) -> Option<usize> {
        match byte {
            b' ' | b'\t' | b'\r' | b'\n' => {}
            b'"' => {
                self.string = Some(self.kept.len());
                self.kept.push(byte);
            }
            b'{' | b'[' => {
                self.open.push(self.kept.len());
                self.kept.push(byte);
                self.expects_name = byte == b'{';
            }
            b'}' | b']' => {
                self.kept.push(byte);
                self.expects_name = false;
                let start = self.open.pop()?;
                let ends_item = match self.layout {
                    Layout::Object => false,
                    Layout::Stream => self.open.is_empty(),
                    // The response's object and its list are still open.
                    Layout::List(_) => self.open.len() == 2,
                };
                return ends_item.then_some(start);
            }
            // The comma is written once the next name turns out to be wanted.
            b',' if self.open.last().is_some_and(|start| self.kept[*start] == b'{') => {
                self.expects_name = true
            }
            _ => self.kept.push(byte),
        }
        None
    }

    /// Returns the number of bytes before the quote that ends the current string, or the length of the input.
    fn string_length(&mut self, input: &[u8]) -> usize {
        let mut end = 0;
        while end < input.len() {
            if std::mem::take(&mut self.is_escaped) {
                end += 1;
                continue;
            }
            let Some(distance) = memchr::memchr2(b'"', b'\\', &input[end..]) else { break };
            end += distance;
            if input[end] == b'"' {
                return end;
            }
            self.is_escaped = true;
            end += 1;
        }
        input.len()
    }

    /// Reads up to the end of the string at `start`, and returns the rest of the input.
    fn read_string<'a>(&mut self, start: usize, input: &'a [u8]) -> &'a [u8] {
        let end = self.string_length(input);
        if self.skipped.is_none() {
            let room = (start + self.fields.max_text).saturating_sub(self.kept.len());
            self.kept.extend_from_slice(&input[..end.min(room)]);
        }
        let Some(rest) = input.get(end + 1..) else { return &[] };
        self.string = None;
        match self.skipped {
            Some(_) => {}
            None if self.expects_name => self.end_name(start),
            None => self.end_value(start),
        }
        rest
    }

    fn end_name(&mut self, start: usize) {
        self.expects_name = false;
        let has_name = |names: &[&str]| names.iter().any(|name| name.as_bytes() == &self.kept[start + 1..]);
        let is_wanted = match self.layout {
            Layout::List(names) if self.open.len() <= 2 => has_name(names),
            _ => self.fields.names.iter().copied().any(has_name),
        };
        if is_wanted {
            self.kept.push(b'"');
            if self.kept[..start].last() != Some(&b'{') {
                self.kept.insert(start, b',');
            }
        } else {
            self.kept.truncate(start);
            self.skipped = Some(0);
        }
    }

    fn end_value(&mut self, start: usize) {
        let is_cut = self.kept.len() >= start + self.fields.max_text;
        self.kept.push(b'"');
        // The cut may have split a character, whose longest form is an escaped surrogate pair.
        for _ in 0..r"\ud83d\ude00".len() {
            if !is_cut || serde_json::from_slice::<String>(&self.kept[start..]).is_ok() {
                break;
            }
            self.kept.swap_remove(self.kept.len() - 2);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const FIELDS: Fields = Fields::new(&[&["a", "b"]]);

    /// Returns the items, and then the rest.
    fn select(layout: Layout, text: &[u8], chunk_size: usize) -> Result<Value, Error> {
        let mut selector = Selector::new(FIELDS, layout);
        let mut all = Vec::new();
        for mut chunk in text.chunks(chunk_size) {
            while let Some((item, _)) = selector.next_item(&mut chunk)? {
                all.push(item);
            }
        }
        Ok(all.into_iter().chain([selector.finish()?]).collect())
    }

    #[test]
    fn the_result_does_not_depend_on_the_chunks() {
        let item = concat!(
            r#"{"x": {"a": ["}\"", {}], "y": "\\"}, "a": [{}, "x", {"x": 1, "b": null}, [1, 2]], "#,
            r#""x\"": 2, "b": "é,\"{", "z": []}"#
        );
        let kept = json!({"a": [{}, "x", {"b": null}, [1, 2]], "b": "é,\"{"});
        let list = format!(r#"{{"a": 1, "items": [{item}, {{"x": 1}}], "next": "n"}}"#);
        let stream = format!("{item}\n{item}\n");
        for size in 1..=stream.len() {
            assert_eq!(select(Layout::Object, item.as_bytes(), size), Ok(json!([kept])));
            assert_eq!(select(Layout::Stream, stream.as_bytes(), size), Ok(json!([kept, kept, null])));
            assert_eq!(
                select(Layout::List(&["items", "next"]), list.as_bytes(), size),
                Ok(json!([kept, {}, {"items": [0, 0], "next": "n"}]))
            );
        }
        for end in 0..list.len() {
            assert!(
                select(Layout::List(&["items"]), &list.as_bytes()[..end], 7).is_err(),
                "a list that ends early is not a short list"
            );
        }
    }

    #[test]
    fn strings_are_cut_between_characters() {
        for (written, meant) in [("😀", "😀"), (r"\ud83d\ude00", "😀"), (r"\\", "\\"), (r#"\""#, "\"")]
        {
            for padding in (0..12).map(|length| "-".repeat(length)) {
                let text = format!(r#"{{"a": "{padding}{}"}}"#, written.repeat(5000));
                let count = (MAX_TEXT - 1 - padding.len()) / written.len();
                assert_eq!(
                    select(Layout::Object, text.as_bytes(), 100),
                    Ok(json!([{"a": padding + &meant.repeat(count)}]))
                );
            }
        }
    }

    #[test]
    fn only_wanted_fields_count_against_the_limit() {
        for value in [format!("[{}0]", "0,".repeat(MAX_KEPT)), "[".repeat(MAX_KEPT) + &"]".repeat(MAX_KEPT)] {
            let field =
                |name: &str| select(Layout::Object, format!(r#"{{"{name}": {value}}}"#).as_bytes(), 4096);
            assert_eq!(field("x"), Ok(json!([{}])));
            assert!(field("a").unwrap_err().to_string().contains("exceeds 128 KiB"));
        }
    }

    #[test]
    fn every_short_input_is_handled_and_valid_json_is_accepted() {
        let tokens = ["{", "}", "[", "]", ",", "\"", "\\", "\"a\":", "\"x\":", "1"];
        for number in 0..100_000_usize {
            let text: String = (0..5).map(|place| tokens[number / 10_usize.pow(place) % 10]).collect();
            let [object, ..] = [Layout::Object, Layout::Stream, Layout::List(&["a"])]
                .map(|layout| select(layout, text.as_bytes(), 3));
            assert!(object.is_ok() || parse(text.as_bytes()).is_err(), "{text}");
        }
    }
}
