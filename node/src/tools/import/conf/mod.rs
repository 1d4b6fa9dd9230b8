//! Translates `magnum.conf` into a configuration file.
//!
//! `ini` parses the files, `rules` maps their options to keys through a `translator`, and `advice` explains
//! the others. The result passes through the server's own configuration loader, so an invalid value is an
//! error that names its line in `magnum.conf`.

mod advice;
mod ini;
mod rules;
mod translator;

use std::path::{Path, PathBuf};

use serde::Serialize;

use self::{ini::Ini, translator::Translator};
use super::printable;
use crate::base::config::{self, Config, Error, Layers, Sources};

/// The keys that name a file. It may exist only on Magnum's hosts.
const FILES: [&str; 6] = [
    "api.policy",
    "api.tls_certificate",
    "api.tls_key",
    "keystone.cafile",
    "drivers.heat.ca_file",
    "drivers.heat.node_ca_file",
];

/// An option that sets no key. Its value is never shown, because it may be a secret.
#[derive(Debug, Serialize)]
pub(crate) struct Untranslated {
    section: String,
    key: String,
    /// `file:line`
    place: String,
    reason: String,
}

/// A valid configuration, and what it lacks.
#[derive(Serialize)]
pub(crate) struct Translation {
    /// The TOML; `None` once it has been written to a file.
    pub(crate) config: Option<String>,
    untranslated: Vec<Untranslated>,
    /// What the operator still has to do.
    notes: Vec<String>,
}

impl Translation {
    /// Formats a line for each untranslated option and each note.
    pub(crate) fn remarks(&self) -> String {
        let options = self
            .untranslated
            .iter()
            .map(|it| format!("{}: [{}] {}: {}", it.place, it.section, it.key, it.reason));
        options
            .chain(self.notes.iter().map(|note| format!("note: {note}")))
            .map(|line| printable(&line) + "\n")
            .collect()
    }
}

/// Translates `files`, of which later ones override earlier ones. `overrides` are keys to set in any case, as
/// in [`Sources::flags`].
///
/// # Errors
/// A file cannot be read or parsed, or the result is not a valid configuration.
pub(crate) fn translate(
    files: &[PathBuf],
    overrides: Vec<(String, String, String)>,
    with_secrets: bool,
) -> Result<Translation, Error> {
    let mut ini = Ini::default();
    for path in files {
        ini.add(path, &input::read(path).map_err(|error| Error(error.to_string()))?)?;
    }
    let first = match files.first() {
        Some(first) if !ini.entries.is_empty() => first,
        _ => return Err(Error("there is nothing to translate: no option is set".to_owned())),
    };
    let first = std::path::absolute(first).map_err(|error| Error(format!("{}: {error}", first.display())))?;
    let mut translator = Translator::new(&ini);
    rules::apply(&mut translator, first.parent().unwrap_or(&first))?;
    if !overrides.iter().any(|(key, ..)| key.starts_with("peer.")) {
        translator.set_default(
            "peer.tls_dir",
            "/etc/jeroboam/tls".to_owned(),
            "create it with `jeroboam pki member`",
        );
    }
    translator.set_default(
        "drivers.docker.endpoint",
        String::new(),
        "Magnum lets no user run containers on its own host",
    );
    let (mut flags, untranslated) = translator.finish();
    flags.retain(|(key, ..)| !overrides.iter().any(|(overridden, ..)| overridden == key));
    flags.extend(overrides);

    let is_absent = |(key, value, _): &(String, String, String)| {
        FILES.contains(&&**key) && !value.is_empty() && !Path::new(value).exists()
    };
    let absent: Vec<_> = flags.iter().filter(|flag| is_absent(flag)).collect();
    let mut notes: Vec<_> = absent
        .iter()
        .map(|(key, path, _)| format!("{key}: {path} does not exist here; every member needs it"))
        .collect();
    // The loader opens CA files, and only those.
    let checked =
        flags.iter().filter(|flag| !is_absent(flag) || flag.0.starts_with("api.")).cloned().collect();
    let loaded = Config::load(&Sources { flags: checked, ..Sources::default() });
    let loaded =
        loaded.map_err(|error| Error(format!("{error} (--set KEY=VALUE sets a key of the result)")))?;
    if loaded.keystone.is_none() {
        notes.push(
            "no Keystone URL was found; set keystone.auth_url and the credentials, or api.tokens".to_owned(),
        );
    }
    if loaded.drivers.openstack.is_none() && loaded.drivers.heat.is_none() {
        notes.push(
            "no driver for Kubernetes is on: take [drivers.openstack] from the file that `jeroboam setup` \
             writes"
                .to_owned(),
        );
    }
    let exported = config::export(&Layers::load(&Sources { flags, ..Sources::default() })?, with_secrets);
    notes.extend(
        exported.redacted.iter().map(|key| format!("{key} is redacted; use --output FILE or --show-secrets")),
    );
    Ok(Translation { config: Some(exported.toml), untranslated, notes })
}

#[cfg(test)]
mod tests;
