//! `clouds.yaml`, and the `secure.yaml` that is laid over it: where they are looked for, and the options of one cloud in them.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use serde::Deserialize;
use serde_json::Value;

use super::Environment;
use crate::{Error, Secret};

#[derive(Deserialize)]
struct File {
    #[serde(default)]
    clouds: BTreeMap<String, Cloud>,
}

#[derive(Deserialize)]
struct Cloud {
    /// Read as texts, so that a password of digits stays as it was written.
    #[serde(default)]
    auth: BTreeMap<String, Option<String>>,
    auth_type: Option<String>,
    cacert: Option<String>,
    #[serde(alias = "endpoint_type")]
    interface: Option<String>,
    region_name: Option<String>,
    /// Names, or objects with one; the first counts where no other is asked for.
    #[serde(default)]
    regions: Vec<Value>,
}

impl Cloud {
    fn options(self) -> impl Iterator<Item = (String, Secret)> {
        let first = self.regions.first().and_then(|region| region.get("name").unwrap_or(region).as_str()).map(str::to_owned);
        let region = self.region_name.or(first);
        let beside = [("auth_type", self.auth_type), ("cacert", self.cacert), ("interface", self.interface), ("region_name", region)];
        let all = self.auth.into_iter().chain(beside.map(|(name, value)| (name.to_owned(), value)));
        all.filter_map(|(name, value)| Some((name.replace('-', "_"), Secret::new(value?))))
    }
}

/// The options of the cloud of this name. `OS_REGION_NAME` chooses among its regions.
pub(super) fn options(name: &str, environment: &Environment) -> Result<BTreeMap<String, Secret>, Error> {
    let nowhere = "there is no clouds.yaml here, in ~/.config/openstack or in /etc/openstack; OS_CLIENT_CONFIG_FILE names one elsewhere";
    let path = find("clouds", "OS_CLIENT_CONFIG_FILE", environment).ok_or_else(|| Error::Settings(nowhere.to_owned()))?;
    let mut clouds = read(&path)?;
    let Some(cloud) = clouds.remove(name) else {
        let others: Vec<String> = clouds.into_keys().collect();
        return Err(Error::Settings(format!("{} has no cloud {name}; it has: {}", path.display(), others.join(", "))));
    };
    let mut options: BTreeMap<String, Secret> = cloud.options().collect();
    if let Some(path) = find("secure", "OS_CLIENT_SECURE_FILE", environment) {
        options.extend(read(&path)?.remove(name).into_iter().flat_map(Cloud::options));
    }
    options.extend(set("OS_REGION_NAME", environment).map(|region| ("region_name".to_owned(), Secret::new(region))));
    Ok(options)
}

fn set<'e>(variable: &str, environment: &'e Environment) -> Option<&'e String> {
    environment.get(variable).filter(|value| !value.is_empty())
}

/// The file that the variable names, or the first in the usual places.
fn find(stem: &str, variable: &str, environment: &Environment) -> Option<PathBuf> {
    let below = |variable, rest| set(variable, environment).map(|folder| Path::new(folder).join(rest));
    let folders =
        [Some(".".into()), below("XDG_CONFIG_HOME", "openstack"), below("HOME", ".config/openstack"), Some("/etc/openstack".into())];
    let mut usual =
        folders.into_iter().flatten().flat_map(|folder| ["yaml", "yml", "json"].map(|end| folder.join(format!("{stem}.{end}"))));
    set(variable, environment).map(PathBuf::from).or_else(|| usual.find(|path| path.exists()))
}

fn read(path: &Path) -> Result<BTreeMap<String, Cloud>, Error> {
    let text = std::fs::read_to_string(path).map_err(|error| Error::Settings(format!("{}: {error}", path.display())))?;
    // Only the place is told: the parser's own words quote the file, passwords included.
    let file: Option<File> = serde_saphyr::from_str(text.trim_start_matches('\u{feff}')).map_err(|error| {
        let line = error.location().map(|place| format!(":{}", place.line())).unwrap_or_default();
        Error::Settings(format!("{}{line}: this is no YAML of the form clouds: {{NAME: {{auth: …}}}}", path.display()))
    })?;
    Ok(file.map(|file| file.clouds).unwrap_or_default())
}
