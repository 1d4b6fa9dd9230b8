//! Reads oslo.config's INI dialect, which general INI libraries get wrong.
//!
//! A key ends at the first `=` or `:`. One pair of quotes around a value is removed. Comments take a whole
//! line and start in its first column, because any indented line continues the value before it. Section names
//! other than `DEFAULT` ignore case. The last value of a key wins. `$name`, `${name}` and `${section.name}`
//! insert another option, and `$$` or `\$` is a dollar sign.
//!
//! Errors never quote the file, because it holds passwords.

use std::{collections::BTreeMap, path::Path};

use crate::base::config::Error;

/// The most references followed for one value. It also ends a cycle.
const REFERENCES_MAX: usize = 32;

/// An option's section and key.
pub(super) type Name = (String, String);

/// The last assignment of an option.
pub(super) struct Entry {
    /// `file:line`
    pub(super) place: String,
    raw: String,
}

/// The options of one or more files.
#[derive(Default)]
pub(super) struct Ini {
    pub(super) entries: BTreeMap<Name, Entry>,
}

impl Ini {
    /// Adds a file's options, which override earlier ones.
    pub(super) fn add(&mut self, path: &Path, text: &str) -> Result<(), Error> {
        let mut section: Option<String> = None;
        let mut open: Option<Name> = None;
        for (index, line) in text.lines().map(str::trim_end).enumerate() {
            let place = || format!("{}:{}", path.display(), index + 1);
            let invalid = |reason: &str| Error(format!("{}: {reason}{}", place(), input::syntax_hint(line)));
            if line.starts_with([' ', '\t']) {
                let entry = open.as_ref().and_then(|name| self.entries.get_mut(name));
                let entry = entry.ok_or_else(|| {
                    invalid("an indented line must continue a value; remove the indentation")
                })?;
                entry.raw.extend(["\n", line.trim_start()]);
                continue;
            }
            open = None;
            if line.is_empty() || line.starts_with(['#', ';']) {
                continue;
            }
            if let Some(rest) = line.strip_prefix('[') {
                let name = rest.strip_suffix(']').filter(|name| !name.is_empty());
                section = Some(section_name(
                    name.ok_or_else(|| invalid("a section line must be [name] and nothing else"))?,
                ));
                continue;
            }
            let pair = line.split_once(['=', ':']).filter(|(key, _)| !key.trim().is_empty());
            let (key, value) = pair.ok_or_else(|| invalid("expected key = value, [section] or a comment"))?;
            let name = (
                section.clone().ok_or_else(|| invalid("a key needs a [section] before it"))?,
                key.trim().to_owned(),
            );
            self.entries
                .insert(name.clone(), Entry { place: place(), raw: unquoted(value.trim()).to_owned() });
            open = Some(name);
        }
        Ok(())
    }

    /// Returns an option's value with its references replaced.
    ///
    /// # Errors
    /// The reason, if a reference cannot be resolved.
    pub(super) fn value(&self, name: &Name) -> Result<String, &'static str> {
        self.expand(name, &mut { REFERENCES_MAX })
    }

    fn expand(&self, name: &Name, budget: &mut usize) -> Result<String, &'static str> {
        let entry = self
            .entries
            .get(name)
            .ok_or("refers with $ to an option that is not set; write its value, or $$ for a dollar sign")?;
        let escaped = entry.raw.replace("\\$", "$$");
        let mut value = String::new();
        let mut rest = escaped.as_str();
        while let Some((before, after)) = rest.split_once('$') {
            value.push_str(before);
            let Some((target, after)) = reference(after) else {
                value.push('$');
                rest = after.strip_prefix('$').unwrap_or(after);
                continue;
            };
            *budget = budget.checked_sub(1).ok_or("has too many or circular $ references")?;
            let (section, key) = target.split_once('.').unwrap_or((&name.0, target));
            let near = (section_name(section), key.to_owned());
            let found = if self.entries.contains_key(&near) {
                near
            } else {
                ("DEFAULT".to_owned(), target.to_owned())
            };
            value.push_str(&self.expand(&found, budget)?);
            rest = after;
        }
        Ok(value + rest)
    }
}

pub(super) fn section_name(name: &str) -> String {
    if name == "DEFAULT" { name.to_owned() } else { name.to_lowercase() }
}

fn unquoted(value: &str) -> &str {
    ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(value)
}

/// Splits the text after a `$` into an option's name and the rest. Returns `None` if no name follows.
fn reference(text: &str) -> Option<(&str, &str)> {
    let braced = text.strip_prefix('{');
    let text = braced.unwrap_or(text);
    let end = text
        .find(|char: char| !char.is_ascii_alphanumeric() && char != '_' && char != '.')
        .unwrap_or(text.len());
    let (name, rest) = text.split_at_checked(end)?;
    let rest = if braced.is_some() { rest.strip_prefix('}')? } else { rest };
    name.starts_with(|char: char| char.is_ascii_alphabetic() || char == '_').then_some((name, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(text: &str) -> Result<String, String> {
        let mut ini = Ini::default();
        ini.add(Path::new("m.conf"), text).map_err(|error| error.0)?;
        Ok(ini.value(&("api".to_owned(), "k".to_owned()))?)
    }

    #[test]
    fn values_are_read_as_by_oslo_config() {
        for (text, expected) in [
            ("[API]\nk: a=b", "a=b"),
            ("[api]\nk=http://h:1 # not a comment", "http://h:1 # not a comment"),
            ("[api]\nk = ' a '\n; k = b\n#k = c", " a "),
            ("[api]\nk = \"a'", "\"a'"),
            ("[api]\nk = 1\n[other]\n[api]\nk = 2", "2"),
            ("[api]\nk = a,\n  b\n\t# c\n\nl = d", "a,\nb\n# c"),
            ("[api]\nk = a$$b\\$c$1$ ${", "a$b$c$1$ ${"),
            ("[DEFAULT]\nd = 1\nn = no\n[o]\nx = $d\n[api]\nn = 2\nk = $d/${n}x/${o.x}", "1/2x/1"),
        ] {
            assert_eq!(value(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn errors_name_the_line_without_quoting_it() {
        for (text, expected) in [
            ("k = geheim", "m.conf:1: a key needs a [section]"),
            ("[api]\n\ngeheim", "m.conf:3: expected key = value"),
            ("[api]\n= geheim", "m.conf:2: expected key = value"),
            ("[api] # geheim", "m.conf:1: a section line"),
            ("[api]\nk = 1\n\n  geheim", "m.conf:4: an indented line"),
            ("[api]\nk = a$geheim", "refers with $"),
            ("[api]\nk = $k$k", "has too many"),
        ] {
            let error = value(text).unwrap_err();
            assert!(error.starts_with(expected) && !error.contains("geheim"), "{error}");
        }
    }
}
