//! YAML, and JSON with it, as a tree that keeps the text and the line of every scalar.
//!
//! The tools whose files are read here type scalars differently, and a password such as `0070` must not be
//! typed at all. So the caller chooses: [`Node::text`] for the text as written, [`Node::to_json`] for what
//! kubectl makes of it.
//!
//! Aliases share their node. Depth and size are limited as if they were expanded, so any walk over a tree is
//! bounded.

mod kubectl;

use std::{collections::BTreeMap, rc::Rc};

pub use kubectl::whole_number;
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle, ScanError, Span};

use crate::{normalize, syntax_hint};

const DEPTH_MAX: usize = 100;
const NODES_MAX: usize = 300_000;
/// The limit for the bytes of all scalars. It is more than etcd stores for one Kubernetes object by default.
pub const EXPANDED_MAX: usize = 2 << 20;
const MESSAGE_MAX: usize = 300;
const NEARBY_LINES: usize = 3;

/// A YAML syntax error or exceeded limit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {cause}")]
pub struct Error {
    /// The line, from 1.
    pub line: usize,
    /// The error message.
    pub cause: String,
}

fn error(line: usize, cause: &str) -> Error {
    Error { line, cause: cause.chars().take(MESSAGE_MAX).collect() }
}

/// A value and its position.
#[derive(Clone, Debug)]
pub struct Node {
    /// The line on which it starts, from 1.
    pub line: usize,
    value: Value,
}

#[derive(Clone, Debug)]
enum Value {
    Scalar(Rc<Scalar>),
    Sequence(Rc<[Node]>),
    Mapping(Rc<[(Node, Node)]>),
}

#[derive(Debug)]
struct Scalar {
    text: String,
    /// Neither quoted nor a block scalar.
    plain: bool,
    /// `!!name` for the standard tags.
    tag: Option<String>,
}

/// Parses a text and returns its non-empty documents.
///
/// # Errors
/// A syntax error, or a limit is exceeded.
pub fn documents(text: &str) -> Result<Vec<Node>, Error> {
    let text = normalize(text);
    let mut builder = Builder::default();
    for event in Parser::new_from_str(&text) {
        let (event, span) = event.map_err(|failure| syntax_error(&text, &failure))?;
        builder.event(event, span)?;
    }
    builder.documents.retain(|document| !document.is_null());
    Ok(builder.documents)
}

/// Parses a text and returns its only non-empty document, if there is one.
///
/// # Errors
/// As [`documents`], or there are several.
pub fn document(text: &str) -> Result<Option<Node>, Error> {
    let mut documents = documents(text)?.into_iter();
    match (documents.next(), documents.next()) {
        (_, Some(second)) => Err(error(
            second.line,
            "a second YAML document starts here; remove the --- before it, or split the file",
        )),
        (first, None) => Ok(first),
    }
}

/// The parser often stops a few lines away from the mistake, so the lines around its position are searched
/// for a known cause.
fn syntax_error(text: &str, failure: &ScanError) -> Error {
    let line = failure.marker().line();
    let message = failure.info();
    let nearby =
        || (1..).zip(text.lines()).skip(line.saturating_sub(NEARBY_LINES + 1)).take(2 * NEARBY_LINES + 1);
    let tab =
        nearby().find(|(number, source)| *number >= line && source.trim_start_matches(' ').starts_with('\t'));
    if message.contains("tab")
        && let Some((number, _)) = tab
    {
        return error(number, "the indentation has a tab; indent with spaces");
    }
    let mut hints =
        nearby().filter(|(number, _)| *number <= line).map(|(number, source)| (number, line_hint(source)));
    if let Some((number, hint)) = hints.find(|(_, hint)| !hint.is_empty()) {
        return error(number, &format!("{message}{hint}"));
    }
    let structural = ["not allowed in this context", "expected key", "<document start>"]
        .iter()
        .any(|words| message.contains(words));
    error(
        line,
        &if structural {
            format!("{message}; check the indentation, and quote values that contain \": \"")
        } else {
            message
        },
    )
}

fn line_hint(source: &str) -> &'static str {
    let first_word = source.trim_start_matches([' ', '-']).split(' ').next().unwrap_or_default();
    if first_word.contains(":\u{a0}") { syntax_hint("\u{a0}") } else { syntax_hint(source) }
}

impl Node {
    fn scalar(&self) -> Option<&Scalar> {
        if let Value::Scalar(scalar) = &self.value { Some(scalar) } else { None }
    }

    /// Whether it is empty, `~` or `null`.
    pub fn is_null(&self) -> bool {
        self.scalar().is_some_and(|scalar| match scalar.tag.as_deref() {
            None => scalar.plain && matches!(scalar.text.as_str(), "" | "~" | "null" | "Null" | "NULL"),
            Some(tag) => tag == "!!null",
        })
    }

    /// Whether it is the word `null`. An empty value may be a mistake, such as one that begins with `#`.
    pub fn is_written_null(&self) -> bool {
        self.is_null() && self.scalar().is_some_and(|scalar| scalar.text.eq_ignore_ascii_case("null"))
    }

    /// The text of a scalar that is not null.
    pub fn text(&self) -> Option<&str> {
        if self.is_null() {
            return None;
        }
        self.scalar().map(|scalar| scalar.text.as_str())
    }

    /// The tag of a scalar, unless it is a standard one.
    pub fn custom_tag(&self) -> Option<&str> {
        self.scalar()?.tag.as_deref().filter(|tag| !tag.starts_with("!!"))
    }

    /// The items of a sequence.
    pub fn items(&self) -> Option<&[Self]> {
        if let Value::Sequence(items) = &self.value { Some(items) } else { None }
    }

    /// The keys and values of a mapping as they are written, with duplicates and merge keys.
    pub fn pairs(&self) -> Option<&[(Self, Self)]> {
        if let Value::Mapping(pairs) = &self.value { Some(pairs) } else { None }
    }

    /// The values of a mapping by key, as Python reads them: the last duplicate wins, and merged keys (`<<`)
    /// only fill gaps. Empty for anything but a mapping.
    pub fn entries(&self) -> BTreeMap<&str, &Self> {
        let mut entries = BTreeMap::new();
        let pairs = self.pairs().unwrap_or_default();
        for (_, merged) in pairs.iter().filter(|(key, _)| key.is_merge_key()) {
            entries.extend(merged.merge_sources().flat_map(Self::entries));
        }
        let own = pairs.iter().filter(|(key, _)| !key.is_merge_key());
        entries.extend(own.filter_map(|(key, value)| Some((key.scalar()?.text.as_str(), value))));
        entries
    }

    /// The value of a key, unless it is null.
    pub fn get(&self, key: &str) -> Option<&Self> {
        self.entries().remove(key).filter(|value| !value.is_null())
    }

    /// Returns the first key, at any depth, that a later key of the same mapping overrides.
    pub fn overridden_key(&self) -> Option<&Self> {
        let Some(pairs) = self.pairs() else { return self.items()?.iter().find_map(Self::overridden_key) };
        let mut seen = BTreeMap::new();
        pairs.iter().find_map(|(key, value)| {
            let name = key.text().filter(|_| !key.is_merge_key());
            let earlier = name.and_then(|name| seen.insert(name, key));
            earlier.or_else(|| value.overridden_key())
        })
    }

    fn is_merge_key(&self) -> bool {
        self.scalar().is_some_and(|scalar| {
            scalar.text == "<<" && (scalar.plain || scalar.tag.as_deref() == Some("!!merge"))
        })
    }

    /// Returns the mappings that a merge key refers to, lowest precedence first.
    fn merge_sources(&self) -> impl Iterator<Item = &Self> {
        self.items().unwrap_or(std::slice::from_ref(self)).iter().rev()
    }
}

/// The size of a node with its aliases expanded.
#[derive(Clone, Copy, Default)]
struct Size {
    nodes: usize,
    bytes: usize,
    depth: usize,
}

/// A sequence or mapping whose end has not been read yet.
struct Collection {
    line: usize,
    anchor: usize,
    mapping: bool,
    children: Vec<Node>,
    size: Size,
}

#[derive(Default)]
struct Builder {
    documents: Vec<Node>,
    open: Vec<Collection>,
    anchors: BTreeMap<usize, (Node, Size)>,
    total: Size,
}

impl Builder {
    fn event(&mut self, event: Event<'_>, span: Span) -> Result<(), Error> {
        let line = span.start.line();
        let mapping = matches!(event, Event::MappingStart { .. });
        match event {
            Event::Scalar { value: text, style, anchor_id: anchor, tag, .. } => {
                let tag = tag.map(|tag| {
                    tag.suffix_in_namespace("tag:yaml.org,2002:")
                        .map_or_else(|| tag.original(), |name| format!("!!{name}"))
                });
                let plain = matches!(style, ScalarStyle::Plain { .. });
                // The parser writes ~ for a value that is left out.
                let text = if plain && span.is_empty() { String::new() } else { text.into_owned() };
                if plain && self.expects_key() {
                    check_key(&text, line)?;
                }
                let size = Size { nodes: 1, bytes: text.len(), depth: 0 };
                self.count(size, line)?;
                self.add(
                    Node { line, value: Value::Scalar(Rc::new(Scalar { text, plain, tag })) },
                    size,
                    anchor,
                );
            }
            Event::Alias { anchor_id: anchor, .. } => {
                let (node, size) = self
                    .anchors
                    .get(&anchor)
                    .cloned()
                    .ok_or_else(|| error(line, "an alias is inside its own anchor"))?;
                self.count(size, line)?;
                self.add(Node { line, ..node }, size, 0);
            }
            Event::SequenceStart { anchor_id: anchor, .. }
            | Event::MappingStart { anchor_id: anchor, .. } => {
                let size = Size { nodes: 1, bytes: 0, depth: 1 };
                self.count(size, line)?;
                self.open.push(Collection { line, anchor, mapping, children: Vec::new(), size });
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                if let Some(Collection { line, anchor, mapping, children, size }) = self.open.pop() {
                    let value = if mapping {
                        Value::Mapping(pair_up(children)?.into())
                    } else {
                        Value::Sequence(children.into())
                    };
                    self.add(Node { line, value }, size, anchor);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn expects_key(&self) -> bool {
        self.open.last().is_some_and(|parent| parent.mapping && parent.children.len().is_multiple_of(2))
    }

    fn count(&mut self, size: Size, line: usize) -> Result<(), Error> {
        self.total.nodes += size.nodes;
        self.total.bytes += size.bytes;
        if self.open.len() + size.depth > DEPTH_MAX {
            return Err(error(line, &format!("values are nested more than {DEPTH_MAX} levels deep")));
        }
        if self.total.nodes > NODES_MAX || self.total.bytes > EXPANDED_MAX {
            return Err(error(
                line,
                &format!(
                    "with aliases expanded, there are more than {NODES_MAX} values or {EXPANDED_MAX} bytes"
                ),
            ));
        }
        Ok(())
    }

    /// `anchor` is 0 for a node that has none.
    fn add(&mut self, node: Node, size: Size, anchor: usize) {
        if anchor != 0 {
            self.anchors.insert(anchor, (node.clone(), size));
        }
        let Some(parent) = self.open.last_mut() else { return self.documents.push(node) };
        parent.children.push(node);
        parent.size.nodes += size.nodes;
        parent.size.bytes += size.bytes;
        parent.size.depth = parent.size.depth.max(size.depth + 1);
    }
}

/// YAML takes typographic quotes, odd spaces and JavaScript comments as part of an unquoted key, so the entry
/// would silently be lost.
fn check_key(key: &str, line: usize) -> Result<(), Error> {
    match syntax_hint(key) {
        "" => Ok(()),
        hint => Err(error(line, &format!("a key starts with an unexpected character{hint}"))),
    }
}

fn pair_up(children: Vec<Node>) -> Result<Vec<(Node, Node)>, Error> {
    let mut pairs = Vec::with_capacity(children.len() / 2);
    let mut children = children.into_iter();
    while let (Some(key), Some(value)) = (children.next(), children.next()) {
        if key.is_merge_key() && value.merge_sources().any(|source| source.pairs().is_none()) {
            return Err(error(key.line, "the value of << must be a mapping or a list of mappings"));
        }
        pairs.push((key, value));
    }
    Ok(pairs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scalars_keep_their_text_and_own_keys_win_over_merged_ones() {
        let root = document("\u{feff}---\r---\rb: &b {x: 1, y: 0070}\rm: {x: 2, <<: *b, z: ~}\r---\r")
            .unwrap()
            .unwrap();
        let merged = root.get("m").unwrap();
        assert_eq!(
            ["x", "y", "z"].map(|key| merged.get(key).and_then(Node::text)),
            [Some("2"), Some("0070"), None]
        );
        assert_eq!(merged.line, 4);
    }

    #[test]
    fn a_repeated_key_is_found_at_any_depth_but_a_merged_one_is_no_repetition() {
        let line = |text| document(text).unwrap().unwrap().overridden_key().map(|key| key.line);
        assert_eq!(line("a: 1\nb: 2\n'a': 3"), Some(1));
        assert_eq!(line("a: 1\nb:\n- c: 1\n- d: 1\n  d: 2"), Some(4));
        assert_eq!(line("a: &a {x: 1}\nb: {<<: *a, x: 2, a: 3}"), None);
    }

    #[test]
    fn yaml_errors_name_the_line_and_the_cause() {
        for (text, line, cause) in [
            ("a: 1\n---\nb: 2\n", 3, "second YAML document"),
            ("a:\n\tb: 1\n", 2, "tab"),
            ("a: 1\n  b: 2\n", 2, "indentation"),
            ("a:\n\u{a0}\u{a0}b: 1\n", 2, "non-breaking"),
            ("a: b\n\tc: 1\n", 2, "tab"),
            ("a:\u{a0}1\nb: 2\n", 1, "non-breaking"),
            ("// note\n{\n  \"a\": 1\n}", 1, "comments"),
            ("```yaml\na: 1\n```", 1, "Markdown"),
            ("“a”: 1\n", 1, "typographic"),
            ("{\n/* note */ \"a\": 1}", 2, "comments"),
            ("a: &a [*a]", 1, "own anchor"),
            ("<<: 1", 1, "must be a mapping"),
        ] {
            let error = document(text).unwrap_err();
            assert!(error.line == line && error.cause.contains(cause), "{text}: {error}");
        }
    }

    #[test]
    fn aliases_cannot_exceed_the_depth_limit() {
        let chain: String =
            (1..=DEPTH_MAX).map(|level| format!("a{level}: &a{level} [*a{}]\n", level - 1)).collect();
        assert!(document(&format!("a0: &a0 x\n{chain}")).unwrap_err().cause.contains("levels deep"));
    }
}
