//! The fields of an object, taken out one by one; what is wrong is collected, not returned at the first.

use std::collections::BTreeMap;

use super::{Object, Value, scalar};
use crate::error::Error;

/// How many complaints one answer names; a body of a megabyte could have more.
const COMPLAINTS_MAX: usize = 20;

/// Labels and environments may have this many entries.
const ENTRIES_MAX: usize = 4096;

/// And their names and values together this many bytes: what Magnum's columns hold. Lists repeat them for each row.
const ENTRIES_BYTES: usize = 65_535;

/// The longest text where no other limit is stated.
pub(crate) const TEXT_MAX: usize = 255;

/// What is wrong with a request, one sentence each.
#[derive(Debug, Default)]
pub(crate) struct Complaints {
    sentences: Vec<String>,
    more: usize,
}

impl Complaints {
    /// One more.
    pub(crate) fn add(&mut self, sentence: impl Into<String>) {
        if self.sentences.len() < COMPLAINTS_MAX {
            self.sentences.push(sentence.into());
        } else {
            self.more += 1;
        }
    }

    /// All of them as one answer, if there are any.
    pub(crate) fn finish(self) -> Result<(), Error> {
        if self.sentences.is_empty() {
            return Ok(());
        }
        let mut text = self.sentences.join("; ");
        if self.more > 0 {
            text.push_str(&format!("; and {} more", self.more));
        }
        Err(Error::invalid(text))
    }
}

/// What a reader wants of a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Anything; also what is accepted without effect.
    Any,
    /// A text of so many characters.
    Text { min: usize, max: usize },
    /// An integer within these, both inclusive.
    Integer { min: u32, max: u32 },
    /// A boolean.
    Boolean,
    /// One of these words.
    Choice(Vec<String>),
    /// A map from text to scalar.
    Dictionary,
    /// A list of so many names of machines.
    Names { max: usize },
    /// A list of so many texts.
    Texts { max: usize },
    /// A list of so many objects, each of these fields.
    Objects { max: usize, fields: Vec<Note> },
}

/// A field that a reader knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Note {
    pub(crate) key: String,
    pub(crate) kind: Kind,
    pub(crate) mandatory: bool,
}

/// What a client said about a field.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Given<T> {
    /// Nothing.
    Absent,
    /// Explicitly nothing.
    Null,
    /// Something.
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

    /// The value, or this one where nothing was said or null.
    pub(crate) fn or(self, default: T) -> T {
        self.some().unwrap_or(default)
    }
}

/// The fields of an object that were not taken yet, and the complaints so far.
#[derive(Debug)]
pub(crate) struct Fields {
    object: Object,
    complaints: Complaints,
    notes: Option<Vec<Note>>,
}

impl Fields {
    pub(crate) fn new(object: Object) -> Self {
        Self { object, complaints: Complaints::default(), notes: None }
    }

    /// Which fields a reader knows, and what it wants of each: it is run over nothing, and what it asks for is noted. So the document of the
    /// API says what the code does.
    pub(crate) fn known(read: impl FnOnce(&mut Self)) -> Vec<Note> {
        let mut fields = Self { notes: Some(Vec::new()), ..Self::new(Object::new()) };
        read(&mut fields);
        fields.notes.unwrap_or_default()
    }

    /// Notes a field; what is said of it later counts.
    pub(crate) fn note(&mut self, key: &str, kind: impl FnOnce() -> Kind) {
        let Some(notes) = &mut self.notes else { return };
        let kind = kind();
        match notes.iter_mut().find(|note| note.key == key) {
            Some(note) => note.kind = kind,
            None => notes.push(Note { key: key.to_owned(), kind, mandatory: false }),
        }
    }

    /// One more complaint.
    pub(crate) fn complain(&mut self, sentence: impl Into<String>) {
        self.complaints.add(sentence);
    }

    /// Whether the field is there, null or not.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.object.iter().any(|(name, _)| name == key)
    }

    /// Takes a field as it is.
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

    /// Takes a field through a conversion; `wanted` says what it should have been.
    fn convert<T>(&mut self, key: &str, wanted: &str, convert: impl FnOnce(Value) -> Result<T, Value>) -> Given<T> {
        match self.pull(key) {
            Given::Absent => Given::Absent,
            Given::Null => Given::Null,
            Given::Set(value) => match convert(value) {
                Ok(value) => Given::Set(value),
                Err(value) => {
                    self.complain(format!("{key} must be {wanted}, not {}", shown(&value)));
                    Given::Absent
                }
            },
        }
    }

    /// A text of 1 to [`TEXT_MAX`] characters.
    pub(crate) fn text(&mut self, key: &str) -> Given<String> {
        self.text_within(key, 1, TEXT_MAX)
    }

    /// An optional text. Horizon sends an empty string for a field that was left blank, so that counts as absent.
    pub(crate) fn optional_text(&mut self, key: &str) -> Option<String> {
        self.text_within(key, 0, TEXT_MAX).some().filter(|text| !text.is_empty())
    }

    /// A text of so many characters.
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
            self.complain(format!("{key} must have {min} to {max} characters"));
            return Given::Absent;
        }
        Given::Set(text)
    }

    /// An integer within limits, both inclusive.
    pub(crate) fn integer(&mut self, key: &str, min: u32, max: u32) -> Given<u32> {
        self.note(key, || Kind::Integer { min, max });
        let given = self.convert(key, "an integer", |value| scalar::integer(&value).ok_or(value));
        match given {
            Given::Absent => Given::Absent,
            Given::Null => Given::Null,
            Given::Set(number) => match u32::try_from(number) {
                Ok(number) if (min..=max).contains(&number) => Given::Set(number),
                _ => {
                    self.complain(format!("{key} must lie between {min} and {max}"));
                    Given::Absent
                }
            },
        }
    }

    /// A boolean.
    pub(crate) fn boolean(&mut self, key: &str) -> Given<bool> {
        self.note(key, || Kind::Boolean);
        self.convert(key, "a boolean", |value| scalar::boolean(&value).ok_or(value))
    }

    /// One of a few words.
    pub(crate) fn choice(&mut self, key: &str, words: &[&str]) -> Given<String> {
        let given = self.text(key);
        self.note(key, || Kind::Choice(words.iter().map(|word| (*word).to_owned()).collect()));
        let Given::Set(word) = &given else { return given };
        if words.contains(&word.as_str()) {
            return given;
        }
        self.complain(format!("{key} must be one of {}", words.join(", ")));
        Given::Absent
    }

    /// A map from text to scalar, its values as Python prints them.
    pub(crate) fn dictionary(&mut self, key: &str) -> Given<BTreeMap<String, String>> {
        self.dictionary_within(key, ENTRIES_BYTES)
    }

    /// The same of so many bytes.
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
            self.complain(format!("{key} may have {ENTRIES_MAX} entries at most"));
            return Given::Absent;
        }
        let mut entries = BTreeMap::new();
        for (name, value) in object {
            match scalar::printed(&value) {
                Some(text) if !name.is_empty() => {
                    entries.insert(name, text);
                }
                Some(_) => self.complain(format!("{key} has an entry without a name")),
                None => {
                    let (name, kind) = (shortened(&name), value.kind());
                    self.complain(format!("the value of {name:?} in {key} must be a string or a number, not {kind}"));
                }
            }
        }
        if entries.iter().map(|(name, text)| name.len() + text.len()).sum::<usize>() > max {
            self.complain(format!("{key} may have {max} bytes at most"));
            return Given::Absent;
        }
        Given::Set(entries)
    }

    /// A list of objects, each taken by `read`; a complaint says about which of them it is.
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
            self.complain(format!("{key} may have {max} entries at most"));
            return Given::Absent;
        }
        let mut all = Vec::with_capacity(list.len());
        for (place, value) in list.into_iter().enumerate() {
            let Value::Map(object) = value else {
                self.complain(format!("{key}[{place}] must be an object, not {}", value.kind()));
                continue;
            };
            let mut fields = Self::new(object);
            all.push(read(&mut fields));
            if let Err(error) = fields.finish() {
                self.complain(error.within(&format!("{key}[{place}]")).to_string());
            }
        }
        Given::Set(all)
    }

    /// Complains where a mandatory field is absent or null; the empty value stands in until the complaints are answered.
    pub(crate) fn mandatory<T: Default>(&mut self, key: &str, given: Given<T>, complained: bool) -> T {
        if let Some(note) = self.notes.iter_mut().flatten().find(|note| note.key == key) {
            note.mandatory = true;
        }
        match given {
            Given::Set(value) => value,
            Given::Absent if complained => T::default(),
            Given::Absent | Given::Null => {
                self.complain(format!("{key} is mandatory"));
                T::default()
            }
        }
    }

    /// Takes a mandatory text.
    pub(crate) fn required(&mut self, key: &str) -> String {
        let there = self.has(key);
        let given = self.text(key);
        self.mandatory(key, given, there)
    }

    /// Complains about fields that only the server sets.
    pub(crate) fn read_only(&mut self, keys: &[&str]) {
        for key in keys {
            self.refuse(key, &format!("{key} is set by the server and cannot be given"));
        }
    }

    /// Complains about a field that cannot be given, in these words.
    pub(crate) fn refuse(&mut self, key: &str, words: &str) {
        if let Some(position) = self.object.iter().position(|(name, _)| name == key) {
            self.object.swap_remove(position);
            self.complain(words);
        }
    }

    /// Drops fields that are accepted without effect.
    pub(crate) fn ignore(&mut self, keys: &[&str]) {
        keys.iter().for_each(|key| self.note(key, || Kind::Any));
        self.object.retain(|(name, _)| !keys.contains(&name.as_str()));
    }

    /// Complains about everything that was not taken and answers all complaints at once.
    pub(crate) fn finish(mut self) -> Result<(), Error> {
        for (name, _) in std::mem::take(&mut self.object) {
            self.complain(format!("there is no field {:?}", shortened(&name)));
        }
        self.complaints.finish()
    }
}

/// A value in a complaint: scalars as they are, cut; the rest by kind.
fn shown(value: &Value) -> String {
    match value {
        Value::Text(text) => format!("{:?}", shortened(text)),
        Value::Integer(number) => number.to_string(),
        Value::Bool(flag) => flag.to_string(),
        other => other.kind().to_owned(),
    }
}

/// A text of a client cut for a message.
pub(crate) fn shortened(text: &str) -> &str {
    match text.char_indices().nth(60) {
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
    fn all_complaints_come_at_once() {
        let mut fields = fields(r#"{"name": 7, "count": "x", "flag": "maybe", "uuid": null, "labels": {"a": [1]}, "nonsense": 1}"#);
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
    fn what_a_reader_asks_for_is_noted() {
        let notes = Fields::known(|fields| {
            fields.ignore(&["status"]);
            fields.required("image_id");
            fields.choice("coe", &["swarm", "mesos"]);
            fields.integer("node_count", 1, 9);
            fields.boolean("public");
            fields.dictionary("labels");
        });
        let of = |key: &str| notes.iter().find(|note| note.key == key).map(|note| (note.kind.clone(), note.mandatory)).unwrap();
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
        assert_eq!(good.objects("all", 2, read), Given::Set(vec![("/a".to_owned(), Some(3)), ("/b".to_owned(), None)]));
        good.finish().unwrap();
        for (bad, words) in [
            (r#"{"all": {}}"#, "all must be a list"),
            (r#"{"all": [{}, {}, {}]}"#, "all may have 2 entries"),
            (r#"{"all": [{"path": "/a"}, 7]}"#, "all[1] must be an object, not a number"),
            (r#"{"all": [{"path": "/a"}, {"size": 10}]}"#, "all[1]: path is mandatory; size must lie between 1 and 9"),
            (r#"{"all": [{"path": "/a", "id": 1, "x": 1}]}"#, "id is not for you"),
        ] {
            let mut fields = fields(bad);
            fields.objects("all", 2, read);
            let complaint = fields.finish().unwrap_err().to_string();
            assert!(complaint.contains(words), "{bad}: {complaint}");
        }
        let notes = Fields::known(|fields| drop(fields.objects("all", 2, read)));
        let [Note { kind: Kind::Objects { max: 2, fields }, .. }] = notes.as_slice() else { panic!("{notes:?}") };
        assert_eq!(fields.iter().map(|note| (note.key.as_str(), note.mandatory)).collect::<Vec<_>>(), [("path", true), ("size", false)]);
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
    fn dictionaries_hold_texts() {
        let mut fields = fields(r#"{"labels": {"a": true, "b": 1.5, "c": 3, "d": "x"}}"#);
        let labels = fields.dictionary("labels").some().unwrap();
        assert_eq!(labels.values().collect::<Vec<_>>(), ["True", "1.5", "3", "x"]);
    }

    #[test]
    fn dictionaries_are_as_large_as_those_of_magnum() {
        let of = |length: usize| fields(&format!(r#"{{"labels": {{"a": "{}"}}}}"#, "x".repeat(length)));
        assert!(of(ENTRIES_BYTES - 1).dictionary("labels").some().is_some());
        let mut large = of(ENTRIES_BYTES);
        assert_eq!(large.dictionary("labels"), Given::Absent);
        assert!(large.finish().unwrap_err().to_string().contains("65535 bytes"));
        assert!(of(ENTRIES_BYTES).dictionary_within("labels", 1 << 17).some().is_some());
    }
}
