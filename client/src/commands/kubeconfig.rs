//! Writes kubeconfig files. They are edited as untyped documents, so that the user's other entries stay.

use std::{
    collections::BTreeSet,
    io::Write as _,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use input::yaml;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::{Error, api::printable};

/// The extension of a cluster's entry that holds its UUID and project. kubectl keeps it.
const EXTENSION: &str = "jeroboam";

/// Returns a file with `text` beside `path`, which only this user can read.
fn stage(path: &Path, text: &str) -> std::io::Result<NamedTempFile> {
    let mut file = NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    Ok(file)
}

/// Never replaces a file, which may be the kubeconfig of the user's other clusters.
pub(super) fn write_new(path: &Path, text: &str) -> std::io::Result<()> {
    stage(path, text)?.persist_noclobber(path).map(drop).map_err(|error| error.error)
}

/// Returns the file that kubectl reads first.
pub(super) fn default_path() -> Result<PathBuf, Error> {
    let listed = std::env::var_os("KUBECONFIG")
        .and_then(|list| std::env::split_paths(&list).find(|path| !path.as_os_str().is_empty()));
    let path = listed.or_else(|| Some(std::env::home_dir()?.join(".kube/config")));
    path.ok_or_else(|| Error::Usage("neither KUBECONFIG nor HOME is set; give --file".to_owned()))
}

/// The cluster that a kubeconfig is for.
pub(super) struct Origin<'a> {
    pub(super) uuid: &'a str,
    pub(super) project_id: Option<&'a str>,
    /// Whether the project's cluster with this UUID is gone.
    pub(super) is_deleted: &'a dyn Fn(&str) -> bool,
}

impl Origin<'_> {
    /// Whether the entry `old` is for this cluster, or for a deleted one of its project.
    fn replaces(&self, old: &Value, new: &Value) -> bool {
        let Some(mark) = named(&old["extensions"], EXTENSION).map(|entry| &entry["extension"]) else {
            // Earlier releases wrote no extension. The address alone proves nothing, because private networks
            // overlap.
            let key = if new["certificate-authority-data"].is_null() {
                "server"
            } else {
                "certificate-authority-data"
            };
            return old[key] == new[key];
        };
        let Some(uuid) = mark["uuid"].as_str() else { return false };
        let is_same_project = mark["project_id"].as_str() == self.project_id;
        uuid == self.uuid || (is_same_project && (self.is_deleted)(uuid))
    }

    /// Returns `name`, with the UUID if `file` uses the name for another cluster.
    fn context(&self, file: &Value, new: &Value, name: &str) -> String {
        let is_used = file["contexts"]
            .as_array()
            .into_iter()
            .flatten()
            .any(|entry| entry["context"]["cluster"] == name);
        if !is_used || named(&file["clusters"], name).is_none_or(|old| self.replaces(&old["cluster"], new)) {
            return name.to_owned();
        }
        note!(
            "jeroboam: warning: {name} is kept for another cluster; `kubectl config delete-context {name}` \
             frees the name"
        );
        format!("{name}-{}", printable(self.uuid))
    }
}

fn named<'a>(list: &'a Value, name: &str) -> Option<&'a Value> {
    list.as_array()?.iter().find(|entry| entry["name"] == name)
}

/// Adds a cluster's kubeconfig to a file as the current context, and returns the name that it has got. All
/// other entries stay.
pub(super) fn merge(path: &Path, new: &Value, name: &str, origin: &Origin<'_>) -> Result<String, Error> {
    let invalid = |reason: &dyn std::fmt::Display| {
        Error::Usage(format!("{} was not changed: {reason}", path.display()))
    };
    let failed = || Error::system(path.display().to_string());
    // A link stays one.
    let target = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let directory = target.parent().unwrap_or(&target);
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(failed())?;
    let _lock =
        Lock::take(path).map_err(|error| invalid(&format_args!("cannot create its .lock file: {error}")))?;
    let existing = if target.exists() {
        let text = input::read(&target).map_err(|error| invalid(&error))?;
        parse(&text).map_err(|error| invalid(&error))?
    } else {
        None
    };
    let mut merged = existing.unwrap_or_else(|| json!({"apiVersion": "v1", "kind": "Config"}));
    let is_kubeconfig =
        merged["kind"] == "Config" || (merged["kind"].is_null() && merged["clusters"].is_array());
    if !is_kubeconfig {
        return Err(invalid(&"it is not a kubeconfig"));
    }
    let new_cluster = &new["clusters"][0]["cluster"];
    let context = origin.context(&merged, new_cluster, name);
    let mut cluster = new_cluster.as_object().cloned().unwrap_or_default();
    let mark = json!({"uuid": origin.uuid, "project_id": origin.project_id});
    cluster.insert("extensions".to_owned(), json!([{"name": EXTENSION, "extension": mark}]));
    // The namespace is the user's choice.
    let mut settings = named(&merged["contexts"], &context)
        .and_then(|old| old["context"].as_object().cloned())
        .unwrap_or_default();
    settings.insert("cluster".to_owned(), json!(context));
    settings.insert("user".to_owned(), json!(context));
    let entries = [
        ("clusters", json!({"name": context, "cluster": cluster})),
        ("users", json!({"name": context, "user": new["users"][0]["user"]})),
        ("contexts", json!({"name": context, "context": settings})),
    ];
    for (key, entry) in entries {
        let mut list = match merged[key].take() {
            Value::Null => Vec::new(),
            Value::Array(list) => list,
            _ => return Err(invalid(&format_args!("{key} is not a list"))),
        };
        list.retain(|other| other["name"] != context);
        list.push(entry);
        merged[key] = list.into();
    }
    merged["current-context"] = context.as_str().into();
    let staged = stage(&target, &format!("{merged:#}\n")).map_err(failed())?;
    staged.persist(&target).map_err(|error| failed()(error.error))?;
    Ok(context)
}

/// Returns `None` for a file without a document.
fn parse(text: &str) -> Result<Option<Value>, yaml::Error> {
    let Some(document) = yaml::document(text)? else { return Ok(None) };
    // The last duplicate key wins, so rewriting two concatenated kubeconfigs would lose the first.
    let mut seen = BTreeSet::new();
    for (key, _) in document.pairs().unwrap_or_default() {
        if let Some(name) = key.text()
            && !seen.insert(name)
        {
            return Err(yaml::Error {
                line: key.line,
                cause: format!("the key {name:?} is repeated; keep each kubeconfig in its own file"),
            });
        }
    }
    document.to_json().map(Some)
}

/// The lock file that kubectl also creates while it changes a kubeconfig.
struct Lock(PathBuf);

impl Lock {
    fn take(path: &Path) -> std::io::Result<Self> {
        let mut name = path.as_os_str().to_owned();
        name.push(".lock");
        std::fs::File::create_new(&name)?;
        Ok(Self(name.into()))
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_file(&self.0) {
            note!("jeroboam: warning: failed to remove {}: {error}", self.0.display());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::MetadataExt as _};

    use super::*;

    #[test]
    fn a_kubeconfig_is_private_and_replaces_no_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("config");
        write_new(&path, "first").unwrap();
        assert_eq!(write_new(&path, "second").unwrap_err().kind(), std::io::ErrorKind::AlreadyExists);
        assert_eq!(
            (fs::read_to_string(&path).unwrap().as_str(), fs::metadata(&path).unwrap().mode() & 0o777),
            ("first", 0o600)
        );
        assert_eq!(directory.path().read_dir().unwrap().count(), 1);
    }

    #[test]
    fn a_context_keeps_its_namespace_and_passes_only_to_a_successor() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("config");
        let unmarked = "clusters: [{name: web, cluster: {server: a}}]\ncontexts: [{name: web, context: \
                        {cluster: web, namespace: shop}}]";
        fs::write(&path, unmarked).unwrap();
        for (uuid, project, server, is_deleted, expected) in [
            ("0", "ours", "b", true, "web-0"),
            ("1", "ours", "a", false, "web"),
            ("2", "theirs", "a", true, "web-2"),
            ("3", "ours", "a", false, "web-3"),
            ("1", "ours", "b", false, "web"),
            ("4", "ours", "c", true, "web"),
        ] {
            let origin = Origin { uuid, project_id: Some(project), is_deleted: &|_| is_deleted };
            assert_eq!(
                merge(&path, &json!({"clusters": [{"cluster": {"server": server}}]}), "web", &origin)
                    .unwrap(),
                expected
            );
        }
        let merged: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        assert_eq!(
            merged["contexts"][3]["context"],
            json!({"cluster": "web", "user": "web", "namespace": "shop"})
        );
    }

    #[test]
    fn merging_keeps_other_entries_and_leaves_a_foreign_file_alone() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("new/config");
        let origin = Origin { uuid: "1", project_id: None, is_deleted: &|_| false };
        let merge = |path: &Path, new: &Value, name| merge(path, new, name, &origin).map(drop);
        let new = |server: &str| {
            json!({
                "clusters": [{"name": "web", "cluster": {"server": server}}],
                "users": [{"name": "admin", "user": {}}],
            })
        };
        merge(&path, &new("first"), "ours").unwrap();
        let existing = "\u{feff}kind: Config\r\nclusters:\r\n- {name: web, cluster: {server: \
                        theirs}}\r\nusers: null\r\nextensions: [x]\r\n";
        fs::write(&path, existing).unwrap();
        ["first", "second"].into_iter().for_each(|server| merge(&path, &new(server), "ours").unwrap());
        let merged: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        let servers = Vec::from_iter(
            merged["clusters"].as_array().unwrap().iter().map(|entry| &entry["cluster"]["server"]),
        );
        assert_eq!(servers, ["theirs", "second"]);
        assert_eq!(
            [&merged["extensions"][0], &merged["current-context"], &merged["contexts"][0]["context"]["user"]],
            ["x", "ours", "ours"]
        );
        let refused = [
            ("kind: Pod", "it is not a kubeconfig"),
            ("name: x", "it is not a kubeconfig"),
            ("[1]", "it is not a kubeconfig"),
            ("text", "it is not a kubeconfig"),
            ("kind: Config\nclusters: 1", "clusters is not a list"),
            ("kind: [", "line 1: "),
            ("kind: Config\n---\nkind: Config", "line 3: a second YAML document"),
            (
                "clusters: [a]\nkind: Config\nclusters: [b]\nkind: Config",
                "line 3: the key \"clusters\" is repeated",
            ),
        ];
        for (foreign, reason) in refused {
            fs::write(&path, foreign).unwrap();
            let error = merge(&path, &new("first"), "ours").unwrap_err().to_string();
            assert!(error.contains(&format!("was not changed: {reason}")), "{error}");
            assert_eq!(fs::read_to_string(&path).unwrap(), foreign);
        }
        assert_eq!(path.parent().unwrap().read_dir().unwrap().count(), 1);
    }
}
