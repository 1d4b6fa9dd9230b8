//! Reads typed fields from a JSON object and collects all validation errors.

use std::collections::BTreeMap;

use super::{Object, Value, scalar};
use crate::error::Error;

/// The most errors listed in one response; a large body could have many more.
const ERRORS_MAX: usize = 20;

/// The most entries in labels or an environment.
const ENTRIES_MAX: usize = 4096;

/// The most bytes of their keys and values together: the size of Magnum's columns. Lists repeat them in every
/// row.
const ENTRIES_BYTES: usize = 65_535;

/// The default length limit of a string.
pub(crate) const TEXT_MAX: usize = 255;

/// The validation errors of one request.
#[derive(Debug, Default)]
pub(crate) struct ValidationErrors {
    messages: Vec<String>,
    more: usize,
}

impl ValidationErrors {
    pub(crate) fn add(&mut self, message: impl Into<String>) {
        if self.messages.len() < ERRORS_MAX {
            self.messages.push(message.into());
        } else {
            self.more += 1;
        }
    }

    /// Fails with one 400 that lists all errors, if there are any.
    pub(crate) fn finish(self) -> Result<(), Error> {
        if self.messages.is_empty() {
            return Ok(());
        }
        let mut text = self.messages.join("; ");
        if self.more > 0 {
            text.push_str(&format!("; and {} more", self.more));
        }
        Err(Error::invalid(text))
    }
}

/// The expected type of a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Any value, including fields that are accepted and ignored.
    Any,
    /// A string, with bounds in characters.
    Text { min: usize, max: usize },
    /// An integer, with inclusive bounds.
    Integer { min: u32, max: u32 },
    /// A boolean.
    Boolean,
    /// One of these strings.
    Choice(Vec<String>),
    /// A map from string to scalar.
    Dictionary,
    /// A list of node names or indexes.
    Names { max: usize },
    /// A list of strings.
    Texts { max: usize },
    /// A list of objects with these fields.
    Objects { max: usize, fields: Vec<Note> },
    /// An object with these fields.
    Object(Vec<Note>),
}

/// The description of a field, for the OpenAPI document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Note {
    pub(crate) key: String,
    pub(crate) kind: Kind,
    pub(crate) mandatory: bool,
}

/// A field's value, distinguishing absent from null.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Given<T> {
    Absent,
    Null,
    Set(T),
}

impl<T> Given<T> {
    /// The value, if there is one.
    pub(crate) fn some(self) -> Option<T> {
        match self {
            Self::Set(value) => Some(value),
            Self::Null | Self::Absent => None,
        }
    }

    /// The value, or `default` if it is absent or null.
    pub(crate) fn or(self, default: T) -> T {
        self.some().unwrap_or(default)
    }
}

/// The fields that have not been read yet, and the errors so far.
#[derive(Debug)]
pub(crate) struct Fields {
    object: Object,
    errors: ValidationErrors,
    notes: Option<Vec<Note>>,
}

impl Fields {
    pub(crate) fn new(object: Object) -> Self {
        Self { object, errors: ValidationErrors::default(), notes: None }
    }

    /// Runs `read` on an empty object and records the fields it reads, so that the OpenAPI document matches
    /// the code.
    pub(crate) fn known(read: impl FnOnce(&mut Self)) -> Vec<Note> {
        let mut fields = Self { notes: Some(Vec::new()), ..Self::new(Object::new()) };
        read(&mut fields);
        fields.notes.unwrap_or_default()
    }

    /// Records a field's type. A later call replaces an earlier one.
    pub(crate) fn note(&mut self, key: &str, kind: impl FnOnce() -> Kind) {
        let Some(notes) = &mut self.notes else { return };
        let kind = kind();
        match notes.iter_mut().find(|note| note.key == key) {
            Some(note) => note.kind = kind,
            None => notes.push(Note { key: key.to_owned(), kind, mandatory: false }),
        }
    }

    pub(crate) fn add_error(&mut self, message: impl Into<String>) {
        self.errors.add(message);
    }

    /// Whether the field is present, even if null.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.object.iter().any(|(name, _)| name == key)
    }

    /// Takes a field without conversion.
    pub(crate) fn take(&mut self, key: &str) -> Given<Value> {
        self.note(key, || Kind::Any);
        self.pull(key)
    }

    fn pull(&mut self, key: &str) -> Given<Value> {
        match self.object.iter().position(|(name, _)| name == key) {
            None => Given::Absent,
            Some(position) => match self.object.swap_remove(position).1 {
                Value::Null => Given::Null,
                value => Given::Set(value),
            },
        }
    }

    /// Takes and converts a field; `wanted` names the expected type in the error.
    fn convert<T>(
        &mut self,
        key: &str,
        wanted: &str,
        convert: impl FnOnce(Value) -> Result<T, Value>,
    ) -> Given<T> {
        match self.pull(key) {
            Given::Absent => Given::Absent,
            Given::Null => Given::Null,
            Given::Set(value) => match convert(value) {
                Ok(value) => Given::Set(value),
                Err(value) => {
                    self.add_error(format!("{key} must be {wanted}, not {}", shown(&value)));
                    Given::Absent
                }
            },
        }
    }

    /// Takes a string of 1 to [`TEXT_MAX`] characters.
    pub(crate) fn text(&mut self, key: &str) -> Given<String> {
        self.text_within(key, 1, TEXT_MAX)
    }

    /// Takes an optional string. Horizon sends an empty one for a blank field, so that counts as absent.
    pub(crate) fn optional_text(&mut self, key: &str) -> Option<String> {
        self.text_within(key, 0, TEXT_MAX).some().filter(|text| !text.is_empty())
    }

    /// Takes a string of `min` to `max` characters.
    pub(crate) fn text_within(&mut self, key: &str, min: usize, max: usize) -> Given<String> {
        self.note(key, || Kind::Text { min, max });
        let given = self.convert(key, "a string", |value| match value {
            Value::Text(text) => Ok(text),
            other => Err(other),
        });
        let Given::Set(text) = given else { return given };
        // The byte length bounds the character count, so the usual short text is not counted.
        let long = text.len() > max && text.chars().count() > max;
        if text.len() < min || long {
            self.add_error(format!("{key} must have {min} to {max} characters"));
            return Given::Absent;
        }
        Given::Set(text)
    }

    /// Takes an integer in `min..=max`.
    pub(crate) fn integer(&mut self, key: &str, min: u32, max: u32) -> Given<u32> {
        self.note(key, || Kind::Integer { min, max });
        let given = self.convert(key, "an integer", |value| scalar::integer(&value).ok_or(value));
        match given {
            Given::Absent => Given::Absent,
            Given::Null => Given::Null,
            Given::Set(number) => match u32::try_from(number) {
                Ok(number) if (min..=max).contains(&number) => Given::Set(number),
                _ => {
                    self.add_error(format!("{key} must be between {min} and {max}"));
                    Given::Absent
                }
            },
        }
    }

    /// Like [`Self::integer`], but refuses a fraction or a boolean, which Magnum converts.
    pub(crate) fn exact_integer(&mut self, key: &str, min: u32, max: u32) -> Given<u32> {
        let is_inexact = |value: &Value| {
            matches!(value, Value::Bool(_)) || matches!(value, Value::Float(number) if number.fract() != 0.0)
        };
        if self.object.iter().any(|(name, value)| name == key && is_inexact(value)) {
            self.add_error(format!("{key} must be a whole number"));
        }
        self.integer(key, min, max)
    }

    pub(crate) fn boolean(&mut self, key: &str) -> Given<bool> {
        self.note(key, || Kind::Boolean);
        self.convert(key, "a boolean", |value| scalar::boolean(&value).ok_or(value))
    }

    /// Takes a string that must be one of `words`.
    pub(crate) fn choice(&mut self, key: &str, words: &[&str]) -> Given<String> {
        let given = self.text(key);
        self.note(key, || Kind::Choice(words.iter().map(|word| (*word).to_owned()).collect()));
        let Given::Set(word) = &given else { return given };
        if words.contains(&word.as_str()) {
            return given;
        }
        self.add_error(format!("{key} must be one of {}", words.join(", ")));
        Given::Absent
    }

    /// Takes a map from string to scalar. Values are formatted as Python prints them.
    pub(crate) fn dictionary(&mut self, key: &str) -> Given<BTreeMap<String, String>> {
        self.dictionary_within(key, ENTRIES_BYTES)
    }

    /// Like [`dictionary`](Self::dictionary), with a limit of `max` bytes.
    pub(crate) fn dictionary_within(&mut self, key: &str, max: usize) -> Given<BTreeMap<String, String>> {
        self.note(key, || Kind::Dictionary);
        let given = self.convert(key, "an object", |value| match value {
            Value::Map(object) => Ok(object),
            other => Err(other),
        });
        let object = match given {
            Given::Absent => return Given::Absent,
            Given::Null => return Given::Null,
            Given::Set(object) => object,
        };
        if object.len() > ENTRIES_MAX {
            self.add_error(format!("{key} may have {ENTRIES_MAX} entries at most"));
            return Given::Absent;
        }
        let mut entries = BTreeMap::new();
        for (name, value) in object {
            match scalar::printed(&value) {
                Some(text) if !name.is_empty() => {
                    entries.insert(name, text);
                }
                Some(_) => self.add_error(format!("{key} has an entry without a name")),
                None => {
                    let name = shortened(&name);
                    let kind = value.kind();
                    self.add_error(format!(
                        "the value of {name:?} in {key} must be a string or a number, not {kind}"
                    ));
                }
            }
        }
        let bytes: usize = entries.iter().map(|(name, text)| name.len() + text.len()).sum();
        if bytes > max {
            self.add_error(format!("{key} may have {max} bytes at most"));
            return Given::Absent;
        }
        Given::Set(entries)
    }

    /// Takes a list of objects and reads each with `read`. Errors name the index.
    pub(crate) fn objects<T>(&mut self, key: &str, max: usize, read: fn(&mut Self) -> T) -> Given<Vec<T>> {
        self.note(key, || Kind::Objects { max, fields: Self::known(|fields| drop(read(fields))) });
        let given = self.convert(key, "a list", |value| match value {
            Value::List(list) => Ok(list),
            other => Err(other),
        });
        let list = match given {
            Given::Absent => return Given::Absent,
            Given::Null => return Given::Null,
            Given::Set(list) => list,
        };
        if list.len() > max {
            self.add_error(format!("{key} may have {max} entries at most"));
            return Given::Absent;
        }
        let mut all = Vec::with_capacity(list.len());
        for (index, value) in list.into_iter().enumerate() {
            let Value::Map(object) = value else {
                self.add_error(format!("{key}[{index}] must be an object, not {}", value.kind()));
                continue;
            };
            all.push(self.read_nested(&format!("{key}[{index}]"), object, read));
        }
        Given::Set(all)
    }

    /// Takes an object and reads it with `read`. Another value is not repeated in the error, because it may
    /// be a password.
    pub(crate) fn object<T>(&mut self, key: &str, read: fn(&mut Self) -> T) -> Option<T> {
        self.note(key, || Kind::Object(Self::known(|fields| drop(read(fields)))));
        match self.pull(key).some()? {
            Value::Map(object) => Some(self.read_nested(key, object, read)),
            other => {
                self.add_error(format!("{key} must be an object, not {}", other.kind()));
                None
            }
        }
    }

    fn read_nested<T>(&mut self, name: &str, object: Object, read: fn(&mut Self) -> T) -> T {
        let mut fields = Self::new(object);
        let value = read(&mut fields);
        if let Err(error) = fields.finish() {
            self.add_error(error.with_context(name).to_string());
        }
        value
    }

    /// Records an error if a mandatory field is absent or null, and returns a default so that validation can
    /// continue.
    pub(crate) fn mandatory<T: Default>(&mut self, key: &str, given: Given<T>, complained: bool) -> T {
        if let Some(note) = self.notes.iter_mut().flatten().find(|note| note.key == key) {
            note.mandatory = true;
        }
        match given {
            Given::Set(value) => value,
            Given::Absent if complained => T::default(),
            Given::Absent | Given::Null => {
                self.add_error(format!("{key} is mandatory"));
                T::default()
            }
        }
    }

    /// Takes a mandatory string.
    pub(crate) fn required(&mut self, key: &str) -> String {
        self.required_within(key, TEXT_MAX)
    }

    /// Takes a mandatory string of up to `max` characters.
    pub(crate) fn required_within(&mut self, key: &str, max: usize) -> String {
        let there = self.has(key);
        let given = self.text_within(key, 1, max);
        self.mandatory(key, given, there)
    }

    /// Rejects fields that only the server sets.
    pub(crate) fn read_only(&mut self, keys: &[&str]) {
        for key in keys {
            if self.has(key) {
                self.refuse(key, &format!("{key} is set by the server and cannot be given"));
            }
        }
    }

    /// Rejects a field with the given message.
    pub(crate) fn refuse(&mut self, key: &str, words: &str) {
        if let Some(position) = self.object.iter().position(|(name, _)| name == key) {
            self.object.swap_remove(position);
            self.add_error(words);
        }
    }

    /// Drops fields that are accepted without effect.
    pub(crate) fn ignore(&mut self, keys: &[&str]) {
        for key in keys {
            self.note(key, || Kind::Any);
        }
        self.object.retain(|(name, _)| !keys.contains(&name.as_str()));
    }

    /// Rejects all unread fields, and fails with every error collected.
    pub(crate) fn finish(mut self) -> Result<(), Error> {
        for (name, _) in std::mem::take(&mut self.object) {
            self.add_error(format!("unknown field {:?}", shortened(&name)));
        }
        self.errors.finish()
    }
}

/// Formats a value for an error: scalars truncated, anything else by its type.
fn shown(value: &Value) -> String {
    match value {
        Value::Text(text) => format!("{:?}", shortened(text)),
        Value::Integer(number) => number.to_string(),
        Value::Bool(flag) => flag.to_string(),
        other => other.kind().to_owned(),
    }
}

/// Truncates client input for use in a message.
pub(crate) fn shortened(text: &str) -> &str {
    const CHARACTERS: usize = 60;
    if text.len() <= CHARACTERS {
        return text;
    }
    match text.char_indices().nth(CHARACTERS) {
        Some((end, _)) => text.get(..end).unwrap_or_default(),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(text: &str) -> Fields {
        super::super::object(text.as_bytes()).unwrap()
    }

    #[test]
    fn all_field_errors_are_reported_together() {
        let mut fields = fields(
            r#"{"name": 7, "count": "x", "flag": "maybe", "uuid": null, "labels": {"a": [1]}, "nonsense": 1}"#,
        );
        fields.text("name");
        fields.integer("count", 1, 9);
        fields.boolean("flag");
        fields.dictionary("labels");
        fields.read_only(&["uuid"]);
        fields.required("image_id");
        let text = fields.finish().unwrap_err().to_string();
        for part in ["name", "count", "flag", "uuid", "labels", "nonsense", "image_id"] {
            assert!(text.contains(part), "{part} is missing in: {text}");
        }
    }

    #[test]
    fn requested_fields_are_recorded() {
        let notes = Fields::known(|fields| {
            fields.ignore(&["status"]);
            fields.required("image_id");
            fields.choice("coe", &["swarm", "mesos"]);
            fields.integer("node_count", 1, 9);
            fields.boolean("public");
            fields.dictionary("labels");
        });
        let of = |key: &str| {
            notes.iter().find(|note| note.key == key).map(|note| (note.kind.clone(), note.mandatory)).unwrap()
        };
        assert_eq!(of("status"), (Kind::Any, false));
        assert_eq!(of("image_id"), (Kind::Text { min: 1, max: TEXT_MAX }, true));
        assert_eq!(of("coe"), (Kind::Choice(vec!["swarm".to_owned(), "mesos".to_owned()]), false));
        assert_eq!(of("node_count"), (Kind::Integer { min: 1, max: 9 }, false));
        assert_eq!((of("public").0, of("labels").0, notes.len()), (Kind::Boolean, Kind::Dictionary, 6));
    }

    #[test]
    fn objects_of_a_list_are_read_one_by_one() {
        fn read(fields: &mut Fields) -> (String, Option<u32>) {
            fields.refuse("id", "id is not for you");
            (fields.required("path"), fields.integer("size", 1, 9).some())
        }
        let mut good = fields(r#"{"all": [{"path": "/a", "size": "3"}, {"path": "/b"}]}"#);
        assert_eq!(
            good.objects("all", 2, read),
            Given::Set(vec![("/a".to_owned(), Some(3)), ("/b".to_owned(), None)])
        );
        good.finish().unwrap();
        for (bad, words) in [
            (r#"{"all": {}}"#, "all must be a list"),
            (r#"{"all": [{}, {}, {}]}"#, "all may have 2 entries"),
            (r#"{"all": [{"path": "/a"}, 7]}"#, "all[1] must be an object, not a number"),
            (
                r#"{"all": [{"path": "/a"}, {"size": 10}]}"#,
                "all[1]: path is mandatory; size must be between 1 and 9",
            ),
            (r#"{"all": [{"path": "/a", "id": 1, "x": 1}]}"#, "id is not for you"),
        ] {
            let mut fields = fields(bad);
            fields.objects("all", 2, read);
            let complaint = fields.finish().unwrap_err().to_string();
            assert!(complaint.contains(words), "{bad}: {complaint}");
        }
        let notes = Fields::known(|fields| drop(fields.objects("all", 2, read)));
        let [Note { kind: Kind::Objects { max: 2, fields }, .. }] = notes.as_slice() else {
            panic!("{notes:?}")
        };
        assert_eq!(
            fields.iter().map(|note| (note.key.as_str(), note.mandatory)).collect::<Vec<_>>(),
            [("path", true), ("size", false)]
        );
    }

    #[test]
    fn null_is_not_absent() {
        let mut fields = fields(r#"{"a": null}"#);
        assert_eq!(fields.text("a"), Given::Null);
        assert_eq!(fields.text("b"), Given::Absent);
        fields.finish().unwrap();
    }

    #[test]
    fn limits_are_in_characters() {
        let long = "é".repeat(255);
        let mut fields = fields(&format!(r#"{{"a": "{long}", "b": "{long}x", "c": ""}}"#));
        assert_eq!(fields.text("a"), Given::Set(long));
        assert_eq!(fields.text("b"), Given::Absent);
        assert_eq!(fields.text("c"), Given::Absent);
        assert!(fields.finish().unwrap_err().to_string().contains("c must have"));
    }

    #[test]
    fn dictionary_values_are_strings() {
        let mut fields = fields(r#"{"labels": {"a": true, "b": 1.5, "c": 3, "d": "x"}}"#);
        let labels = fields.dictionary("labels").some().unwrap();
        assert_eq!(labels.values().collect::<Vec<_>>(), ["True", "1.5", "3", "x"]);
    }

    #[test]
    fn dictionary_size_limits_match_magnum() {
        let of = |length: usize| fields(&format!(r#"{{"labels": {{"a": "{}"}}}}"#, "x".repeat(length)));
        assert!(of(ENTRIES_BYTES - 1).dictionary("labels").some().is_some());
        let mut large = of(ENTRIES_BYTES);
        assert_eq!(large.dictionary("labels"), Given::Absent);
        assert!(large.finish().unwrap_err().to_string().contains("65535 bytes"));
        assert!(of(ENTRIES_BYTES).dictionary_within("labels", 1 << 17).some().is_some());
    }
}
