//! Converts options to keys, and keeps track of the options that were not used.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Untranslated,
    advice::advice,
    ini::{Ini, Name},
};
use crate::base::config::Error;

/// The value of an option that is set and not empty.
pub(super) struct Found {
    name: Name,
    pub(super) text: String,
    /// `file:line [section] key`
    origin: String,
}

impl Found {
    pub(super) fn invalid(&self, reason: &str) -> Error {
        let hint = if self.text.contains(['#', ';']) { "; a comment needs a line of its own" } else { "" };
        Error(format!("{} {reason}{hint}", self.origin))
    }

    pub(super) fn boolean(&self) -> Result<bool, Error> {
        match self.text.to_lowercase().as_str() {
            "true" | "yes" | "on" | "1" => Ok(true),
            "false" | "no" | "off" | "0" => Ok(false),
            _ => Err(self.invalid("must be true or false")),
        }
    }

    pub(super) fn integer(&self) -> Result<i64, Error> {
        self.text.trim().parse().map_err(|_| self.invalid("must be an integer"))
    }

    /// Returns a value that is not a list. oslo.config would keep an indented comment or key as a part of it,
    /// which nobody intends.
    pub(super) fn line(&self) -> Result<String, Error> {
        if self.text.contains('\n') {
            return Err(self.invalid(
                "continues on the next line, because that line is indented; remove the indentation",
            ));
        }
        Ok(self.text.clone())
    }

    /// Returns a comma-separated list in the JSON form that flags accept.
    pub(super) fn list(&self) -> Result<String, Error> {
        Ok(serde_json::Value::from(self.items()?).to_string())
    }

    /// Returns the items of a comma-separated list.
    pub(super) fn items(&self) -> Result<Vec<&str>, Error> {
        let items: Vec<&str> = self.text.split(',').map(str::trim).filter(|item| !item.is_empty()).collect();
        if items.iter().any(|item| item.contains('\n')) {
            return Err(self.invalid(
                "continues on an indented line without a comma; add the comma, or remove the indentation",
            ));
        }
        Ok(items)
    }
}

/// A translation in progress.
pub(super) struct Translator<'a> {
    ini: &'a Ini,
    /// The value and origin of each key of ours.
    keys: BTreeMap<&'static str, (String, String)>,
    used: BTreeSet<Name>,
    /// Options that lost to another one for the same key, with that key.
    overruled: BTreeMap<Name, &'static str>,
}

impl<'a> Translator<'a> {
    pub(super) fn new(ini: &'a Ini) -> Self {
        Self { ini, keys: BTreeMap::new(), used: BTreeSet::new(), overruled: BTreeMap::new() }
    }

    /// Returns an option, unless it is missing or empty.
    pub(super) fn find(&self, section: &str, key: &str) -> Result<Option<Found>, Error> {
        let name = (section.to_owned(), key.to_owned());
        let Some(entry) = self.ini.entries.get(&name) else { return Ok(None) };
        let origin = format!("{} [{section}] {key}", entry.place);
        let text = self.ini.value(&name).map_err(|reason| Error(format!("{origin} {reason}")))?;
        Ok((!text.is_empty()).then_some(Found { name, text, origin }))
    }

    /// Marks an option as translated, although it sets no key of its own.
    pub(super) fn consume(&mut self, found: &Found) {
        self.used.insert(found.name.clone());
    }

    /// Sets a key from an option. The first option wins; a later one with another value is reported.
    pub(super) fn set(&mut self, key: &'static str, value: String, found: &Found) {
        if self.keys.entry(key).or_insert_with(|| (value.clone(), found.origin.clone())).0 == value {
            self.consume(found);
        } else {
            self.overruled.insert(found.name.clone(), key);
        }
    }

    /// Sets a key that no option has set.
    pub(super) fn set_default(&mut self, key: &'static str, value: String, origin: &str) {
        self.keys.entry(key).or_insert_with(|| (value, origin.to_owned()));
    }

    /// Sets a key to the converted value of an option, if that is set. A conversion to `None` leaves the
    /// option untranslated.
    pub(super) fn convert(
        &mut self,
        section: &str,
        option: &str,
        key: &'static str,
        convert: impl FnOnce(&Found) -> Result<Option<String>, Error>,
    ) -> Result<(), Error> {
        if let Some(found) = self.find(section, option)?
            && let Some(value) = convert(&found)?
        {
            self.set(key, value, &found);
        }
        Ok(())
    }

    /// Returns the keys as key, value and origin, and the options that set none.
    pub(super) fn finish(self) -> (Vec<(String, String, String)>, Vec<Untranslated>) {
        let unused = self.ini.entries.iter().filter(|(name, _)| !self.used.contains(*name));
        let untranslated = unused.map(|(name @ (section, key), entry)| {
            let winner = self.overruled.get(name).and_then(|ours| Some((ours, &self.keys.get(ours)?.1)));
            let reason = match winner {
                Some((ours, origin)) => format!("{ours} has another value, from {origin}"),
                None if self.ini.value(name).is_ok_and(|value| value.is_empty()) => "it is empty".to_owned(),
                None => advice(section, key).to_owned(),
            };
            Untranslated { section: section.clone(), key: key.clone(), place: entry.place.clone(), reason }
        });
        let untranslated = untranslated.collect();
        (
            self.keys.into_iter().map(|(key, (value, origin))| (key.to_owned(), value, origin)).collect(),
            untranslated,
        )
    }
}
