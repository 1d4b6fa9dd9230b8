//! Magnum's dialect of JSON Patch, including the variants that clients really send.
//!
//! A patch is a list of `add`, `replace` and `remove`. Values are strings or integers, so dictionaries arrive
//! as literals in a string (objects are accepted too). The operations are applied in order to one document,
//! which is then validated like a new object, so a patch is atomic. `remove` leaves the field absent, which
//! restores its default.
//!
//! A patch may set a dictionary of 100,000 entries and then edit 1,000 of them. To avoid quadratic time, a
//! dictionary with edited entries is kept in a map until all operations are done.

use std::collections::{BTreeMap, btree_map::Entry};

use model::Class;

use crate::{
    error::Error,
    rest::decode::{
        Fields, Given, Object, ValidationErrors, Value, fields::shortened, json, literal, scalar,
    },
};

/// The patch restrictions of one resource type.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    /// Server-owned fields, in addition to [`INTERNAL`].
    pub(crate) internal: &'static [&'static str],
    /// Fields that cannot be removed.
    pub(crate) fixed: &'static [&'static str],
    /// Fields that are dictionaries, or lists.
    pub(crate) dictionaries: &'static [&'static str],
}

impl Rules {
    /// Replaces a 404 with the 400 of a malformed patch, because Magnum validates a patch before it looks the
    /// object up.
    pub(crate) fn prefer_malformed(&self, body: &[u8], error: Error) -> Error {
        if error.is(Class::Missing) { each(body, self, |_| Ok(())).err().unwrap_or(error) } else { error }
    }

    /// The checks that do not depend on the object.
    fn permit(&self, operation: Operation) -> Result<Operation, Error> {
        let root = operation.root.as_str();
        if INTERNAL.contains(&root) || self.internal.contains(&root) {
            return Err(Error::invalid(format!("{root} is set by the server and cannot be changed")));
        }
        if operation.verb == Verb::Remove && operation.entry.is_none() && self.fixed.contains(&root) {
            return Err(Error::invalid(format!("{root} cannot be removed")));
        }
        Ok(operation)
    }
}

/// Fields that are immutable in every resource type.
const INTERNAL: [&str; 7] = ["created_at", "id", "links", "updated_at", "uuid", "project_id", "user_id"];

/// The most operations in a patch.
const OPERATIONS_MAX: usize = 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verb {
    Add,
    Replace,
    Remove,
}

/// A dictionary, indexed by key.
type Entries = BTreeMap<String, Value>;

#[derive(Debug)]
struct Operation {
    verb: Verb,
    root: String,
    entry: Option<String>,
    value: Option<Value>,
}

/// Applies the patch in `body` to `document` and returns the resulting fields.
///
/// # Errors
/// 400 with every error in the patch.
pub(crate) fn apply(document: Object, body: &[u8], rules: &Rules) -> Result<Fields, Error> {
    apply_noting(document, body, rules, &mut Vec::new())
}

/// Like [`apply`], and appends the top-level fields that the patch touches to `named`.
pub(crate) fn apply_noting(
    mut document: Object,
    body: &[u8],
    rules: &Rules,
    named: &mut Vec<String>,
) -> Result<Fields, Error> {
    let mut open = BTreeMap::new();
    each(body, rules, |operation| {
        named.push(operation.root.clone());
        perform(&mut document, &mut open, operation, rules)
    })?;
    for (name, field) in &mut document {
        if let Some(entries) = open.remove(name.as_str()) {
            *field = Value::Map(entries.into_iter().collect());
        }
    }
    document.retain(|(_, value)| *value != Value::Null);
    Ok(Fields::new(document))
}

/// Adds to the dictionary `root` the missing entries that the patch removes, so that their removal is no
/// error.
pub(crate) fn allow_removals(document: &mut Object, root: &str, body: &[u8], rules: &Rules) {
    let Some((_, Value::Map(entries))) = document.iter_mut().find(|(name, _)| name == root) else { return };
    // Applying the patch reports its errors.
    each(body, rules, |operation| {
        if operation.verb == Verb::Remove
            && operation.root == root
            && let Some(removed) = operation.entry
            && entries.iter().all(|(name, _)| *name != removed)
        {
            entries.push((removed, Value::Text(String::new())));
        }
        Ok(())
    })
    .ok();
}

/// Parses a patch and passes each valid operation to `visit`. Fails with the errors of all operations.
fn each(
    body: &[u8],
    rules: &Rules,
    mut visit: impl FnMut(Operation) -> Result<(), Error>,
) -> Result<(), Error> {
    let Value::List(items) = json(body)? else {
        return Err(Error::invalid("a patch must be a list of operations"));
    };
    if items.len() > OPERATIONS_MAX {
        return Err(Error::invalid(format!("a patch may have at most {OPERATIONS_MAX} operations")));
    }
    let mut errors = ValidationErrors::default();
    for (position, item) in items.into_iter().enumerate() {
        let permitted = read(item).and_then(|operation| rules.permit(operation));
        if let Err(error) = permitted.and_then(&mut visit) {
            errors.add(error.with_context(&format!("operation {}", position + 1)).to_string());
        }
    }
    errors.finish()
}

fn read(item: Value) -> Result<Operation, Error> {
    let Value::Map(object) = item else {
        return Err(Error::invalid(format!("must be an object, not {}", item.kind())));
    };
    let mut fields = Fields::new(object);
    let verb = fields.required("op");
    let path = fields.text_within("path", 1, 1024);
    let path = fields.mandatory("path", path, false);
    let value = match fields.take("value") {
        Given::Absent => None,
        Given::Null => Some(Value::Null),
        Given::Set(value) => Some(value),
    };
    fields.finish()?;
    let verb = match verb.as_str() {
        "add" => Verb::Add,
        "replace" => Verb::Replace,
        "remove" => Verb::Remove,
        _ => return Err(Error::invalid("op must be add, replace or remove")),
    };
    let remedy = "for a key with other characters than letters, digits, - and _, replace the whole field";
    let invalid = || Error::invalid(format!("invalid path {:?}; {remedy}", shortened(&path)));
    let (root, entry) = split(&path).ok_or_else(invalid)?;
    match value {
        Some(Value::Null | Value::Float(_)) if verb != Verb::Remove => {
            Err(Error::invalid("value must be a string or an integer"))
        }
        None if verb != Verb::Remove => Err(Error::invalid("value is mandatory")),
        value => Ok(Operation { verb, root, entry, value }),
    }
}

/// Splits a path into a field and an optional dictionary key.
fn split(path: &str) -> Option<(String, Option<String>)> {
    let mut names = path.strip_prefix('/')?.split('/');
    let valid = |name: &str| {
        !name.is_empty() && name.chars().all(|char| char.is_alphanumeric() || char == '_' || char == '-')
    };
    let root = names.next().filter(|name| valid(name))?;
    let entry = match names.next() {
        None => None,
        Some(name) if valid(name) => Some(name.to_owned()),
        Some(_) => return None,
    };
    names.next().is_none().then(|| (root.to_owned(), entry))
}

fn perform(
    document: &mut Object,
    open: &mut BTreeMap<String, Entries>,
    operation: Operation,
    rules: &Rules,
) -> Result<(), Error> {
    let Operation { verb, root, entry, value } = operation;
    let dictionary = rules.dictionaries.contains(&root.as_str());
    let Some((_, field)) = document.iter_mut().find(|(name, _)| *name == root) else {
        return Err(Error::invalid(format!("unknown field {:?}", shortened(&root))));
    };
    match entry {
        Some(entry) if dictionary => within(opened(field, open, &root)?, verb, &root, entry, value),
        Some(_) => Err(Error::invalid(format!("{root} has no entries"))),
        None => {
            let empty = match (open.get(&root), &*field) {
                (Some(entries), _) => entries.is_empty(),
                (None, Value::Null) => true,
                (None, Value::Map(entries)) => entries.is_empty(),
                (None, Value::List(entries)) => entries.is_empty(),
                _ => false,
            };
            *field = match (verb, value) {
                (Verb::Remove, _) => Value::Null,
                (Verb::Add, _) if !empty => {
                    return Err(Error::invalid(format!("{root} has a value already; use replace")));
                }
                (_, Some(value)) if dictionary => parsed(&root, value)?,
                (_, Some(value @ (Value::List(_) | Value::Map(_)))) => {
                    return Err(Error::invalid(format!(
                        "value must be a string or an integer, not {}",
                        value.kind()
                    )));
                }
                (_, Some(value)) => value,
                (_, None) => return Err(Error::invalid("value is mandatory")),
            };
            open.remove(&root);
            Ok(())
        }
    }
}

/// Returns a dictionary's entries, moving them from `field` into `open` on first use.
fn opened<'o>(
    field: &mut Value,
    open: &'o mut BTreeMap<String, Entries>,
    root: &str,
) -> Result<&'o mut Entries, Error> {
    match (open.entry(root.to_owned()), field) {
        (Entry::Occupied(entries), _) => Ok(entries.into_mut()),
        (Entry::Vacant(slot), Value::Null) => Ok(slot.insert(Entries::new())),
        (Entry::Vacant(slot), Value::Map(entries)) => {
            Ok(slot.insert(std::mem::take(entries).into_iter().collect()))
        }
        _ => Err(Error::invalid(format!("{root} has no entries"))),
    }
}

/// Applies an operation to one entry of a dictionary.
fn within(
    entries: &mut Entries,
    verb: Verb,
    root: &str,
    name: String,
    value: Option<Value>,
) -> Result<(), Error> {
    if verb != Verb::Add && !entries.contains_key(&name) {
        return Err(Error::invalid(format!("{root} has no entry {:?}", shortened(&name))));
    }
    if verb == Verb::Remove {
        entries.remove(&name);
        return Ok(());
    }
    let Some(text) = value.as_ref().and_then(scalar::printed) else {
        return Err(Error::invalid("value must be a string or an integer"));
    };
    entries.insert(name, Value::Text(text));
    Ok(())
}

/// Parses a dictionary or list, given directly, as a Python or JSON literal, or as `k=v,k2=v2`. The field's
/// reader checks which of the two types it needs.
fn parsed(root: &str, value: Value) -> Result<Value, Error> {
    let value = match value {
        Value::Text(text) => literal::parse(&text).or_else(|| literal::pairs(&text)),
        value => Some(value),
    };
    match value {
        Some(value @ (Value::Map(_) | Value::List(_))) => Ok(value),
        _ => Err(Error::invalid(format!("{root} must be a dictionary, such as \"{{'key': 'value'}}\""))),
    }
}

#[cfg(test)]
mod fuzz;

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: Rules =
        Rules { internal: &["api_address"], fixed: &["image_id"], dictionaries: &["labels"] };

    fn document() -> Object {
        let text = |text: &str| Value::Text(text.to_owned());
        vec![
            ("name".into(), text("old")),
            ("image_id".into(), text("i")),
            ("flavor_id".into(), Value::Null),
            ("node_count".into(), Value::Integer(3)),
            ("labels".into(), Value::Map(vec![("a".into(), text("1"))])),
        ]
    }

    fn patched(body: &str) -> Result<Fields, Error> {
        apply(document(), body.as_bytes(), &RULES)
    }

    #[test]
    fn operations_apply_in_order() {
        let mut fields = patched(
            r#"[{"op":"replace","path":"/name","value":"new"},
                {"op":"add","path":"/flavor_id","value":"f"},
                {"op":"remove","path":"/node_count"},
                {"op":"add","path":"/labels/b","value":2},
                {"op":"replace","path":"/labels/a","value":"x"},
                {"op":"remove","path":"/labels/b"}]"#,
        )
        .unwrap();
        assert_eq!(fields.text("name"), Given::Set("new".into()));
        assert_eq!(fields.text("flavor_id"), Given::Set("f".into()));
        assert_eq!(fields.integer("node_count", 0, 9), Given::Absent);
        assert_eq!(
            fields.dictionary("labels").some().unwrap().into_iter().collect::<Vec<_>>(),
            [("a".into(), "x".into())]
        );
    }

    #[test]
    fn entry_and_dictionary_patches_can_alternate() {
        let labels = |operations: &str| {
            patched(operations).unwrap().dictionary("labels").some().unwrap().into_iter().collect::<Vec<_>>()
        };
        let turns = r#"[{"op":"add","path":"/labels/b","value":"2"}, {"op":"replace","path":"/labels","value":{"c":"3"}},
                        {"op":"add","path":"/labels/d","value":"4"}, {"op":"remove","path":"/labels/c"}]"#;
        assert_eq!(labels(turns), [("d".into(), "4".into())]);
        let emptied = r#"[{"op":"remove","path":"/labels/a"}, {"op":"add","path":"/labels","value":"e=5"}]"#;
        assert_eq!(labels(emptied), [("e".into(), "5".into())]);
        let removed = r#"[{"op":"add","path":"/labels/b","value":"2"}, {"op":"remove","path":"/labels"}]"#;
        assert_eq!(patched(removed).unwrap().dictionary("labels"), Given::Absent);
        assert!(patched(r#"[{"op":"add","path":"/labels/b","value":"2"}, {"op":"add","path":"/labels","value":"e=5"}]"#).is_err());
    }

    #[test]
    fn dictionaries_can_be_patched_as_strings() {
        for value in [r#""{'b': 'c'}""#, r#"{"b": "c"}"#, r#""{\"b\": \"c\"}""#, r#""b=c""#] {
            let mut fields =
                patched(&format!(r#"[{{"op":"replace","path":"/labels","value":{value}}}]"#)).unwrap();
            assert_eq!(
                fields.dictionary("labels").some().unwrap().get("b").map(String::as_str),
                Some("c"),
                "{value}"
            );
        }
    }

    #[test]
    fn invalid_patches_are_refused() {
        for bad in [
            r"{}",
            r"null",
            r"[1]",
            r#"[{"op":"move","path":"/name","from":"/x"}]"#,
            r#"[{"op":"test","path":"/name","value":"old"}]"#,
            r#"[{"op":"replace","path":"/name"}]"#,
            r#"[{"op":"replace","path":"/name","value":null}]"#,
            r#"[{"op":"replace","path":"/name","value":1.5}]"#,
            r#"[{"op":"replace","path":"/name","value":["x"]}]"#,
            r#"[{"op":"replace","path":"/","value":"x"}]"#,
            r#"[{"op":"replace","path":"/name/","value":"x"}]"#,
            r#"[{"op":"replace","path":"/~1","value":"x"}]"#,
            r#"[{"op":"replace","path":"name","value":"x"}]"#,
            r#"[{"op":"replace","path":"/labels/a.b","value":"x"}]"#,
            r#"[{"op":"replace","path":"/labels/a/b","value":"x"}]"#,
            r#"[{"op":"replace","path":"/labels/zz","value":"x"}]"#,
            r#"[{"op":"replace","path":"/labels","value":"nonsense"}]"#,
            r#"[{"op":"replace","path":"/uuid","value":"x"}]"#,
            r#"[{"op":"remove","path":"/api_address"}]"#,
            r#"[{"op":"remove","path":"/image_id"}]"#,
            r#"[{"op":"add","path":"/name","value":"x"}]"#,
            r#"[{"op":"add","path":"/nonsense","value":"x"}]"#,
            r#"[{"op":"replace","path":"/name/x","value":"x"}]"#,
            r#"[{"op":"replace","path":"/name","value":"x","extra":1}]"#,
        ] {
            let error = patched(bad).err().map(|error| error.status().as_u16());
            assert_eq!(error, Some(400), "{bad}");
        }
        let text = patched(r#"[{"op":"x","path":"/name"},{"op":"add","path":"/name","value":"x"}]"#)
            .unwrap_err()
            .to_string();
        assert!(text.contains("operation 1") && text.contains("operation 2"), "{text}");
    }
}
