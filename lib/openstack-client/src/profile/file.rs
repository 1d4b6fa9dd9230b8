//! Finds and merges `clouds-public.yaml`, `clouds.yaml` and `secure.yaml`, in increasing precedence.
//!
//! Only the requested cloud is interpreted, and its values are read as text, so that a password of digits
//! stays as it was written.

use std::{
    collections::BTreeMap,
    io::ErrorKind,
    path::{Path, PathBuf},
};

use input::yaml::{self, Node};

use super::{Environment, OVERRIDABLE, Options, options};
use crate::{Error, Secret};

/// A parsed file.
struct File {
    path: PathBuf,
    root: Option<Node>,
}

/// The settings of a cloud.
#[derive(Default)]
struct Entry {
    /// The options inside `auth:`.
    auth: Options,
    /// The options beside `auth:`. They win over those inside it.
    outer: Options,
    /// The first is the default. Each may have settings of its own.
    regions: Vec<(String, Entry)>,
}

impl Entry {
    fn overlay(&mut self, other: Self) {
        self.auth.extend(other.auth);
        self.outer.extend(other.outer);
        if !other.regions.is_empty() {
            self.regions = other.regions;
        }
    }
}

/// The options of the named cloud. `OS_REGION_NAME` chooses among its regions.
pub(super) fn cloud(name: &str, environment: &Environment) -> Result<Options, Error> {
    let clouds = File::find("clouds", variable("OS_CLIENT_CONFIG_FILE", environment), environment)?;
    let secure = File::find("secure", variable("OS_CLIENT_SECURE_FILE", environment), environment)?;
    let mut own: Option<Entry> = None;
    for file in clouds.iter().chain(&secure) {
        if let Some(node) = file.section("clouds").get(name) {
            own.get_or_insert_default().overlay(file.entry(node)?);
        }
    }
    let own = own.ok_or_else(|| not_found(name, clouds.as_ref(), environment))?;
    let mut entry = Entry::default();
    if let Some(profile) = own.outer.get("profile")
        && let Some(file) = File::find("clouds-public", None, environment)?
        && let Some(node) = file.section("public-clouds").get(profile.expose())
    {
        entry = file.entry(node)?;
    }
    entry.overlay(own);
    let mut regions = std::mem::take(&mut entry.regions);
    let first_region = regions.first().map(|(name, _)| name);
    if let Some(region) = variable("OS_REGION_NAME", environment).or(first_region).cloned() {
        regions.retain(|(name, _)| *name == region);
        entry.overlay(regions.pop().map(|(_, values)| values).unwrap_or_default());
        entry.outer.insert("region_name".to_owned(), Secret::new(region));
    }
    entry.auth.extend(entry.outer);
    Ok(entry.auth)
}

fn not_found(name: &str, clouds: Option<&File>, environment: &Environment) -> Error {
    let named = variable("OS_CLIENT_CONFIG_FILE", environment)
        .filter(|named| clouds.is_none_or(|file| file.path != Path::new(named)));
    let skipped = named
        .map(|path| format!("OS_CLIENT_CONFIG_FILE names {path}, which is missing or unreadable, and "))
        .unwrap_or_default();
    let Some(file) = clouds else {
        let places = "in the working directory, ~/.config/openstack or /etc/openstack";
        return Error::Settings(format!(
            "{skipped}there is no readable clouds.yaml {places}; set OS_CLIENT_CONFIG_FILE to its path"
        ));
    };
    let names: Vec<&str> = file.section("clouds").into_keys().collect();
    let found = if names.is_empty() {
        "it has no entries under a top-level key clouds".to_owned()
    } else {
        format!("it has: {}", names.join(", "))
    };
    Error::Settings(format!("{skipped}{} has no cloud {name}; {found}", file.path.display()))
}

fn variable<'e>(name: &str, environment: &'e Environment) -> Option<&'e String> {
    environment.get(name).filter(|value| !value.is_empty())
}

/// The directories that openstacksdk searches, in its order.
fn directories(environment: &Environment) -> Vec<PathBuf> {
    let below = |name, rest| variable(name, environment).map(|directory| Path::new(directory).join(rest));
    let home = |name| below(name, ".config/openstack");
    let user = [
        below("XDG_CONFIG_HOME", "openstack").or_else(|| home("HOME")),
        home("SNAP_REAL_HOME").or_else(|| home("HOME")),
    ];
    let site = variable("XDG_CONFIG_DIRS", environment)
        .map_or("/etc/xdg", String::as_str)
        .split(':')
        .chain(["/etc"]);
    [".".into()]
        .into_iter()
        .chain(user.into_iter().flatten())
        .chain(site.map(|directory| Path::new(directory).join("openstack")))
        .collect()
}

impl File {
    /// The first file that exists and that this user may read: a `secure.yaml` for root only must not stop
    /// other users.
    fn find(stem: &str, named: Option<&String>, environment: &Environment) -> Result<Option<Self>, Error> {
        let usual = directories(environment)
            .into_iter()
            .flat_map(|path| ["yaml", "yml", "json"].map(|end| path.join(format!("{stem}.{end}"))));
        let denied = |path: &Path| {
            path.is_file()
                && std::fs::File::open(path).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
        };
        let mut candidates = named.map(PathBuf::from).into_iter().chain(usual);
        let Some(path) = candidates.find(|path| path.exists() && !denied(path)) else { return Ok(None) };
        let text = input::read(&path).map_err(|error| Error::Settings(error.to_string()))?;
        let root = yaml::document(&text).map_err(|error| {
            Error::Settings(format!("{}:{}: {}", path.display(), error.line, error.cause))
        })?;
        Ok(Some(Self { path, root }))
    }

    fn section(&self, key: &str) -> BTreeMap<&str, &Node> {
        self.root.as_ref().and_then(|root| root.get(key)).map(Node::entries).unwrap_or_default()
    }

    fn entry(&self, node: &Node) -> Result<Entry, Error> {
        let outer = self.options(node, "a cloud")?;
        let auth = match node.get("auth") {
            Some(auth) => self.options(auth, "auth")?,
            None => Options::default(),
        };
        let mut regions = Vec::new();
        for region in node.get("regions").and_then(Node::items).unwrap_or_default() {
            let name = region
                .get("name")
                .unwrap_or(region)
                .text()
                .ok_or_else(|| self.error(region, "a region must have a name"))?;
            let values = match region.get("values") {
                Some(values) => self.entry(values)?,
                None => Entry::default(),
            };
            regions.push((name.to_owned(), values));
        }
        if regions.is_empty()
            && let Some(names) = outer.get("region_name")
        {
            regions.extend(names.expose().split(',').map(|name| (name.to_owned(), Entry::default())));
        }
        Ok(Entry { auth, outer, regions })
    }

    /// The scalars of a mapping. Lists and mappings belong to options of other clients, such as `networks`.
    fn options(&self, node: &Node, what: &str) -> Result<Options, Error> {
        if node.pairs().is_none() && !node.is_null() {
            return Err(self.error(node, &format!("{what} must be a mapping of options")));
        }
        let mut found = Vec::new();
        for (name, value) in node.entries().into_iter().filter(|(_, value)| !value.is_null()) {
            let name = name.replace('-', "_");
            // These two may be lists, in order of preference.
            let may_be_list = name == "region_name" || name.ends_with("interface");
            let scalar = match value.items() {
                Some([first, ..]) if may_be_list => first,
                _ => value,
            };
            match scalar.text() {
                Some(text) if value.custom_tag().is_none() => found.push((name, Secret::new(text))),
                _ if OVERRIDABLE.contains(&name.as_str()) => {
                    return Err(self.error(
                        value,
                        &format!(
                            "{name} must be a string; put a value that starts with [, {{ or ! in quotes"
                        ),
                    ));
                }
                _ => {}
            }
        }
        Ok(options(found))
    }

    fn error(&self, node: &Node, cause: &str) -> Error {
        Error::Settings(format!("{}:{}: {cause}", self.path.display(), node.line))
    }
}
