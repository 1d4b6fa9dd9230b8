//! Where things are, and file operations whose errors name the file. Paths are strings, since most end up in
//! commands and templates.

use std::{
    env, fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::OnceLock,
};

use anyhow::{Context, Result, bail};

static CALLER: OnceLock<PathBuf> = OnceLock::new();

/// Makes the checkout the working directory, so that relative paths are the repository's.
pub(crate) fn enter_checkout() -> Result<()> {
    let caller = env::current_dir()?;
    CALLER.get_or_init(|| caller);
    env::set_current_dir(checkout(""))?;
    create_directory(&cache(""))
}

/// An environment variable, unless it is empty.
pub(crate) fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

pub(crate) fn port_variable(name: &str, default: u16) -> Result<u16> {
    variable(name).map_or(Ok(default), |port| {
        port.parse()
            .ok()
            .filter(|port| *port < 64_000)
            .with_context(|| format!("{name} is no port below 64000"))
    })
}

fn join(directory: &str, name: &str) -> String {
    if name.is_empty() { directory.to_owned() } else { format!("{directory}/{name}") }
}

pub(crate) fn checkout(name: &str) -> String {
    join(env!("CARGO_MANIFEST_DIR").trim_end_matches("/xtask"), name)
}

/// Resolves a path that the user typed.
pub(crate) fn argument(path: &str) -> String {
    CALLER.get().map_or_else(|| path.to_owned(), |caller| caller.join(path).display().to_string())
}

/// A service or a bare container may start without `HOME`; this then asks the user database.
pub(crate) fn home(name: &str) -> String {
    join(&env::home_dir().unwrap_or_default().display().to_string(), name)
}

/// Caches and build products stay outside the checkout, so that a fresh clone builds warm.
pub(crate) fn cache(name: &str) -> String {
    join(&variable("JEROBOAM_CACHE").unwrap_or_else(|| home(".cache/jeroboam")), name)
}

pub(crate) fn target(name: &str) -> String {
    join(&variable("CARGO_TARGET_DIR").unwrap_or_else(|| cache("target")), name)
}

pub(crate) fn exists(path: &str) -> bool {
    Path::new(path).exists()
}

pub(crate) fn base_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

pub(crate) fn read(path: &str) -> Result<String> {
    Ok(String::from_utf8_lossy(&fs::read(path).with_context(|| format!("failed to read {path}"))?)
        .into_owned())
}

/// The last lines of a file; none if it is missing.
pub(crate) fn tail(path: &str, count: usize) -> String {
    let text = read(path).unwrap_or_default();
    text.lines().skip(text.lines().count().saturating_sub(count)).collect::<Vec<_>>().join("\n")
}

/// The sorted paths in a directory; none if it is missing.
pub(crate) fn list(directory: &str) -> Vec<String> {
    let mut paths: Vec<_> = fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path().display().to_string())
        .collect();
    paths.sort();
    paths
}

pub(crate) fn create_directory(path: &str) -> Result<()> {
    fs::create_dir_all(path).with_context(|| format!("failed to create {path}"))
}

pub(crate) fn create_directories(parent: &str, names: &[&str]) -> Result<()> {
    names.iter().try_for_each(|name| create_directory(&join(parent, name)))
}

/// Makes room for a new file. The old one is unlinked, not written into, because it may have other hard
/// links.
fn prepare(path: &str) -> Result<()> {
    create_directory(path.rsplit_once('/').map_or(".", |(directory, _)| directory))?;
    remove(path)
}

pub(crate) fn write(path: &str, text: impl AsRef<[u8]>) -> Result<()> {
    prepare(path)?;
    fs::write(path, text).with_context(|| format!("failed to write {path}"))
}

pub(crate) fn write_program(path: &str, text: &str) -> Result<()> {
    write(path, text)?;
    set_mode(path, 0o755)
}

pub(crate) fn set_mode(path: &str, mode: u32) -> Result<()> {
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
        .with_context(|| format!("failed to change the mode of {path}"))
}

/// Copies a file with its mode. A destination that ends in `/` is a directory.
pub(crate) fn copy(from: &str, to: &str) -> Result<()> {
    let to = if to.ends_with('/') { format!("{to}{}", base_name(from)) } else { to.to_owned() };
    prepare(&to)?;
    fs::copy(from, &to).map(drop).with_context(|| format!("failed to copy {from} to {to}"))
}

pub(crate) fn link(original: &str, path: &str) -> Result<()> {
    prepare(path)?;
    std::os::unix::fs::symlink(original, path).with_context(|| format!("failed to create the link {path}"))
}

pub(crate) fn rename(from: &str, to: &str) -> Result<()> {
    prepare(to)?;
    fs::rename(from, to).with_context(|| format!("failed to rename {from} to {to}"))
}

/// Removes a file or a tree, if it exists.
pub(crate) fn remove(path: &str) -> Result<()> {
    let Ok(metadata) = fs::symlink_metadata(path) else { return Ok(()) };
    if metadata.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }
        .with_context(|| format!("failed to remove {path}"))
}

/// Leaves an empty directory.
pub(crate) fn clear(path: &str) -> Result<()> {
    remove(path)?;
    create_directory(path)
}

/// A directory that is removed with the first value.
pub(crate) fn temporary() -> Result<(tempfile::TempDir, String)> {
    let directory = tempfile::Builder::new().prefix("jeroboam-").tempdir()?;
    let path = directory.path().display().to_string();
    Ok((directory, path))
}

/// Replaces each `${name}` in a template.
pub(crate) fn render(template: &str, value: &dyn Fn(&str) -> Option<String>) -> Result<String> {
    let mut parts = template.split("${");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let Some((value, rest)) = part.split_once('}').and_then(|(name, rest)| Some((value(name)?, rest)))
        else {
            bail!("unknown placeholder ${{{}", part.lines().next().unwrap_or_default());
        };
        text.extend([&value, rest]);
    }
    Ok(text)
}

/// Renders a template of `xtask/templates` with these values.
pub(crate) fn template(name: &str, values: &[(&str, &str)]) -> Result<String> {
    let value =
        |name: &str| values.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
    render(&read(&checkout(&format!("xtask/templates/{name}")))?, &value)
        .with_context(|| format!("in the template {name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_not_rendered_again_and_an_unknown_name_is_an_error() {
        let value = |name: &str| (name == "a").then(|| "${b}".to_owned());
        assert_eq!(render("{x} ${a}$a", &value).unwrap(), "{x} ${b}$a");
        assert!(render("${b}", &value).is_err() && render("${a", &value).is_err());
    }

    #[test]
    fn writing_leaves_other_hard_links_alone() {
        let (_directory, path) = temporary().unwrap();
        let original = format!("{path}/new/a");
        let variant = format!("{path}/b");
        write(&original, "old").unwrap();
        fs::hard_link(&original, &variant).unwrap();
        write(&variant, "new").unwrap();
        assert_eq!(read(&original).unwrap(), "old");
    }
}
