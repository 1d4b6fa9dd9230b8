//! Merges defaults, file, environment and flags. Later layers win, and each value records its origin.

use std::{collections::BTreeMap, fmt, path::PathBuf};

use toml::de::{DeTable, DeValue};

use super::{DEFAULTS, Error, suggest, value::Value};

/// The inputs of a configuration. `Debug` omits the values, which may be secrets.
#[derive(Clone, Default, derive_more::Debug)]
#[debug("Sources({file:?}, ..)")]
pub struct Sources {
    /// The configuration file.
    pub file: Option<PathBuf>,
    /// All environment variables; only those that start with `JEROBOAM__` are used.
    pub environment: Vec<(String, String)>,
    /// The key, value and name of each flag; the name is for error messages.
    pub flags: Vec<(String, String, String)>,
}

/// The source of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The embedded file.
    Default,
    /// A line of the configuration file.
    File {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
    },
    /// An environment variable.
    Variable(String),
    /// A flag of the command line.
    Flag(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File { path, line } => write!(f, "{}:{line}", path.display()),
            Self::Variable(name) => write!(f, "environment variable {name}"),
            Self::Flag(name) => f.write_str(name),
        }
    }
}

/// All keys with their effective values. `Debug` omits secrets.
#[derive(Clone)]
pub struct Layers {
    sources: Sources,
    values: BTreeMap<String, (Value, Origin)>,
    /// The values set under a former name, by that name. [`Layers::load`] merges them into `values`.
    former: BTreeMap<&'static str, (Value, Origin)>,
}

impl fmt::Debug for Layers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        super::redacted(self).fmt(f)
    }
}

const PREFIX: &str = "JEROBOAM__";

/// The former and the current name of each renamed key. Released names keep working.
const RENAMED: [(&str, &str); 9] = [
    ("api.page", "api.max_page_size"),
    ("conductor.look_max", "conductor.poll_max"),
    ("conductor.look_min", "conductor.poll_min"),
    ("conductor.unseen", "conductor.health_timeout"),
    ("keystone.remembered", "keystone.token_cache_ttl"),
    ("keystone.wait", "keystone.timeout"),
    ("lookups.remembered", "lookups.cache_ttl"),
    ("lookups.wait", "lookups.timeout"),
    ("stop.announce", "stop.readiness_delay"),
];

fn renamed(key: &str) -> Option<(&'static str, &'static str)> {
    RENAMED.into_iter().find(|(former, _)| *former == key)
}

impl Layers {
    /// Reads all sources.
    ///
    /// # Errors
    /// Fails on an unreadable file, an unknown key, a value of the wrong type, or different values for the
    /// two names of a renamed key.
    pub fn load(sources: &Sources) -> Result<Self, Error> {
        let mut layers = Self { sources: sources.clone(), values: BTreeMap::new(), former: BTreeMap::new() };
        for (key, value, _) in flatten(DEFAULTS, "default.toml")? {
            layers.values.insert(key, (value, Origin::Default));
        }
        if let Some(path) = &sources.file {
            let text = input::read(path).map_err(|error| Error(format!("configuration file {error}")))?;
            for (key, value, line) in flatten(&text, &path.display().to_string())? {
                layers.put(&key, value, Origin::File { path: path.clone(), line })?;
            }
        }
        for (name, text) in sources.environment.iter().filter(|(name, _)| name.starts_with(PREFIX)) {
            let key = name.trim_start_matches(PREFIX).to_lowercase().replace("__", ".");
            layers.put_text(&key, text, Origin::Variable(name.clone()))?;
        }
        for (key, text, flag) in &sources.flags {
            layers.put_text(key, text, Origin::Flag(flag.clone()))?;
        }
        layers.merge_former_names()?;
        Ok(layers)
    }

    /// Returns the data directory without validating the rest of the configuration.
    ///
    /// # Errors
    /// Fails if it is empty.
    pub fn data_dir(&self) -> Result<PathBuf, Error> {
        super::read::data_dir(self)
    }

    /// Returns the address that other members connect to.
    ///
    /// # Errors
    /// Fails if it is not `host:port`.
    pub fn peer_address(&self) -> Result<String, Error> {
        super::read::peer_address(self)
    }

    /// Returns the policy file, if one is set.
    ///
    /// # Errors
    /// Fails if the value is not a string.
    pub fn policy(&self) -> Result<Option<PathBuf>, Error> {
        super::read::policy(self)
    }

    /// Returns the path that a key names, if it is set.
    ///
    /// # Errors
    /// Fails if the value is not a string.
    pub(crate) fn path(&self, key: &str) -> Result<Option<PathBuf>, Error> {
        super::read::path(self, key)
    }

    /// Returns the source of a key's value.
    ///
    /// # Errors
    /// Fails if the key is unknown.
    pub fn origin(&self, key: &str) -> Result<&Origin, Error> {
        Ok(self.get(key)?.1)
    }

    /// Returns the sources that these values were read from.
    pub(crate) const fn sources(&self) -> &Sources {
        &self.sources
    }

    /// Takes the values of the `wanted` keys from `newer`. Returns the keys that changed, and those that
    /// differ but were not taken.
    pub(crate) fn adopt(
        &mut self,
        newer: &Self,
        wanted: impl Fn(&str) -> bool,
    ) -> (Vec<String>, Vec<String>) {
        let differs = |(key, (value, _)): &(&String, &(Value, Origin))| {
            self.values.get(*key).is_none_or(|(own, _)| own != value)
        };
        let changed =
            newer.values.iter().filter(differs).map(|(key, _)| key.clone()).partition(|key| wanted(key));
        for (key, entry) in &newer.values {
            if wanted(key) {
                self.values.insert(key.clone(), entry.clone());
            }
        }
        changed
    }

    /// Iterates over all keys in alphabetical order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &Value, &Origin)> {
        self.values.iter().map(|(key, (value, origin))| (key.as_str(), value, origin))
    }

    /// Returns the value of a key in `default.toml`.
    pub(super) fn get(&self, key: &str) -> Result<(&Value, &Origin), Error> {
        self.values
            .get(key)
            .map(|(value, origin)| (value, origin))
            .ok_or_else(|| Error(format!("no key {key} in default.toml")))
    }

    fn known(&self, key: &str, origin: &Origin) -> Result<&Value, Error> {
        let current = renamed(key).map_or(key, |(_, current)| current);
        if let Some((value, _)) = self.values.get(current) {
            return Ok(value);
        }
        let hint = suggest::nearest(key, self.values.keys().map(String::as_str));
        let hint = hint.map_or_else(
            || " (see: jeroboam config defaults)".to_owned(),
            |name| format!("; did you mean {name}?"),
        );
        Err(Error(format!("{origin}: unknown key {key}{hint}")))
    }

    fn put(&mut self, key: &str, value: Value, origin: Origin) -> Result<(), Error> {
        let known = self.known(key, &origin)?;
        if std::mem::discriminant(known) != std::mem::discriminant(&value) {
            return Err(Error(format!("{origin}: {key} must be {}, for example {known}", known.type_name())));
        }
        self.insert(key, value, origin);
        Ok(())
    }

    fn put_text(&mut self, key: &str, text: &str, origin: Origin) -> Result<(), Error> {
        let known = self.known(key, &origin)?;
        let value = known
            .parse_like(text)
            .ok_or_else(|| Error(format!("{origin}: {key} must be {}, not {text:?}", known.type_name())))?;
        self.insert(key, value, origin);
        Ok(())
    }

    fn insert(&mut self, key: &str, value: Value, origin: Origin) {
        match renamed(key) {
            Some((former, _)) => self.former.insert(former, (value, origin)),
            None => self.values.insert(key.to_owned(), (value, origin)),
        };
    }

    fn merge_former_names(&mut self) -> Result<(), Error> {
        for (former, current) in RENAMED {
            let Some((value, origin)) = self.former.remove(former) else { continue };
            let (other, other_origin) = self.get(current)?;
            if *other_origin != Origin::Default && *other != value {
                let conflict = format!(
                    "{origin}: {former} = {value} conflicts with {current} = {other} ({other_origin})"
                );
                return Err(Error(format!("{conflict}; both name the same setting, so remove {former}")));
            }
            self.values.insert(current.to_owned(), (value, origin));
        }
        Ok(())
    }
}

/// Parses TOML into dotted keys with their values and line numbers.
fn flatten(text: &str, name: &str) -> Result<Vec<(String, Value, usize)>, Error> {
    let line_at = |offset: usize| text.get(..offset).map_or(1, |before| before.matches('\n').count() + 1);
    let table = DeTable::parse(text).map_err(|error| {
        let (line, hint) = input::locate(text, error.span().map_or(0, |span| span.start));
        // Only a key is repeated; any other text could be a secret.
        let message = error.message();
        let key = match error.span().and_then(|span| text.get(span)) {
            Some(key) if message == "duplicate key" => format!(" {key}"),
            _ => String::new(),
        };
        Error(format!("{name}:{line}: {message}{key}{hint}"))
    })?;
    let mut found = Vec::new();
    walk("", table.get_ref(), &mut |key, value, offset| {
        let line = line_at(offset);
        let value = convert(value).ok_or_else(|| {
            Error(format!(
                "{name}:{line}: {key} must be a string, an integer, a boolean or a list of strings"
            ))
        })?;
        found.push((key, value, line));
        Ok(())
    })?;
    Ok(found)
}

type Found<'a> = dyn FnMut(String, &DeValue<'_>, usize) -> Result<(), Error> + 'a;

fn walk(prefix: &str, table: &DeTable<'_>, found: &mut Found<'_>) -> Result<(), Error> {
    for (key, value) in table {
        let name =
            if prefix.is_empty() { key.get_ref().to_string() } else { format!("{prefix}.{}", key.get_ref()) };
        match value.get_ref() {
            DeValue::Table(inner) => walk(&name, inner, found)?,
            other => found(name, other, key.span().start)?,
        }
    }
    Ok(())
}

fn convert(value: &DeValue<'_>) -> Option<Value> {
    Some(match value {
        DeValue::String(text) => Value::Text(text.to_string()),
        DeValue::Integer(number) => Value::Number(i64::from_str_radix(number.as_str(), number.radix()).ok()?),
        DeValue::Boolean(flag) => Value::Flag(*flag),
        DeValue::Array(items) => Value::List(
            items.iter().map(|item| item.get_ref().as_str().map(str::to_owned)).collect::<Option<_>>()?,
        ),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(text: &str) -> (tempfile::TempDir, Sources) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("jeroboam.toml");
        std::fs::write(&path, text).unwrap();
        (directory, Sources { file: Some(path), ..Sources::default() })
    }

    fn complaint(sources: &Sources) -> String {
        Layers::load(sources).unwrap_err().0
    }

    #[test]
    fn later_layers_win_and_record_their_origin() {
        let (_directory, mut sources) =
            file("[api]\nlisten = \"file:1\"\nadvertise = \"file:2\"\ntokens = \"file\"\n");
        sources.environment = vec![
            ("PATH".into(), "x".into()),
            ("JEROBOAM__API__ADVERTISE".into(), "env:2".into()),
            ("JEROBOAM__API__TOKENS".into(), "env".into()),
        ];
        sources.flags = vec![("api.tokens".into(), "flag".into(), "--set".into())];
        let layers = Layers::load(&sources).unwrap();
        let text = |key: &str| match layers.get(key).unwrap() {
            (Value::Text(text), origin) => (text.clone(), origin.clone()),
            other => panic!("{other:?}"),
        };
        assert_eq!(
            text("api.listen"),
            ("file:1".into(), Origin::File { path: sources.file.clone().unwrap(), line: 2 })
        );
        assert_eq!(
            text("api.advertise"),
            ("env:2".into(), Origin::Variable("JEROBOAM__API__ADVERTISE".into()))
        );
        assert_eq!(text("api.tokens"), ("flag".into(), Origin::Flag("--set".into())));
        assert_eq!(text("peer.listen").1, Origin::Default);
    }

    #[test]
    fn a_former_name_sets_the_renamed_key_from_every_source() {
        for (former, current) in RENAMED {
            let (text, expected) =
                if former == "api.page" { ("7", Value::Number(7)) } else { ("7s", Value::Text("7s".into())) };
            let (_directory, in_file) = file(&format!("{former} = {expected}\n"));
            let variable = format!("{PREFIX}{}", former.to_uppercase().replace('.', "__"));
            let in_environment = Sources { environment: vec![(variable, text.into())], ..Sources::default() };
            let in_flag =
                Sources { flags: vec![(former.into(), text.into(), "--set".into())], ..Sources::default() };
            for sources in [in_file, in_environment, in_flag] {
                let layers = Layers::load(&sources).unwrap();
                assert_eq!(*layers.get(current).unwrap().0, expected, "{former}");
                assert!(layers.get(former).is_err(), "{former} is still in default.toml");
            }
        }
    }

    #[test]
    fn both_names_of_a_renamed_key_must_agree() {
        let (_directory, mut sources) = file("[conductor]\npoll_min = \"2s\"\nlook_min = \"2s\"\n");
        Layers::load(&sources).unwrap();
        sources.flags = vec![("conductor.look_min".into(), "3s".into(), "--set".into())];
        let error = complaint(&sources);
        assert!(
            error.starts_with(
                "--set: conductor.look_min = \"3s\" conflicts with conductor.poll_min = \"2s\" ("
            ),
            "{error}"
        );
        assert!(
            error.ends_with("jeroboam.toml:2); both name the same setting, so remove conductor.look_min"),
            "{error}"
        );
    }

    #[test]
    fn an_unknown_key_is_refused_with_its_line_and_a_suggestion() {
        let (_directory, sources) = file("[raft]\n# a comment\nheartbeet = \"50ms\"\n");
        assert!(
            complaint(&sources)
                .ends_with("jeroboam.toml:3: unknown key raft.heartbeet; did you mean raft.heartbeat?")
        );
        let sources =
            Sources { environment: vec![("JEROBOAM__API__LISTN".into(), "x".into())], ..Sources::default() };
        assert_eq!(
            complaint(&sources),
            "environment variable JEROBOAM__API__LISTN: unknown key api.listn; did you mean api.listen?"
        );
    }

    #[test]
    fn a_wrong_type_and_a_broken_file_are_refused_with_their_line() {
        let (_directory, sources) = file("\n[api]\nconnections = \"many\"\n");
        assert!(
            complaint(&sources)
                .ends_with("jeroboam.toml:3: api.connections must be an integer, for example 10000")
        );
        let (_directory, sources) = file("[api]\nlisten = \n");
        assert!(complaint(&sources).contains("jeroboam.toml:2: "));
        let missing = Sources { file: Some("/nonexistent/j.toml".into()), ..Sources::default() };
        assert!(complaint(&missing).starts_with("configuration file /nonexistent/j.toml: "));
    }
}
