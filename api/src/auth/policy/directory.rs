//! Finds policy files as oslo.policy does: the main file, then the files in the adjacent `policy.d`
//! directory, sorted by name. Hidden files and subdirectories are skipped, and `policy.d` is optional.

use std::{fs, path::Path};

use super::file::{Error, File};

/// The override directory next to the main file.
const BESIDE: &str = "policy.d";

/// The most files in one directory.
const FILES: usize = 200;

/// The longest file, in bytes.
const BYTES: u64 = 1 << 20;

/// Reads the policy files at `path`, in order of increasing precedence. An error names the file.
pub(super) fn read(path: &Path) -> Result<Vec<File>, Error> {
    if path.is_dir() {
        return directory(path);
    }
    let beside = path.with_file_name(BESIDE);
    let mut files = vec![file(path)?];
    if beside.is_dir() {
        files.extend(directory(&beside)?);
    }
    Ok(files)
}

fn directory(path: &Path) -> Result<Vec<File>, Error> {
    let unreadable = |error: std::io::Error| within(path, Error::Unreadable(error.to_string()));
    let mut paths = Vec::new();
    for entry in fs::read_dir(path).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        let hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
        if !hidden && !entry.path().is_dir() {
            paths.push(entry.path());
        }
        if paths.len() > FILES {
            return Err(within(
                path,
                Error::Unreadable(format!("the directory has more than {FILES} files")),
            ));
        }
    }
    paths.sort();
    paths.iter().map(|path| file(path)).collect()
}

fn file(path: &Path) -> Result<File, Error> {
    let unreadable = |error: std::io::Error| within(path, Error::Unreadable(error.to_string()));
    if fs::metadata(path).map_err(unreadable)?.len() > BYTES {
        return Err(within(path, Error::Unreadable(format!("the file is larger than {BYTES} bytes"))));
    }
    let text = input::read(path).map_err(Error::Input)?;
    let mut file = File::parse(&text).map_err(|error| within(path, error))?;
    for warning in &mut file.warnings {
        *warning = format!("{}: {warning}", path.display());
    }
    Ok(file)
}

fn within(path: &Path, error: Error) -> Error {
    Error::In { path: path.display().to_string(), error: Box::new(error) }
}

#[cfg(test)]
mod tests {
    use super::{super::Policy, *};

    fn rule(policy: &Policy, name: &str) -> String {
        policy.rules().find(|(rule, _)| *rule == name).unwrap().1
    }

    #[test]
    fn directory_overrides_the_file_in_name_order() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(directory.path().join(name), text).unwrap();
        let path = directory.path().join("policy.yaml");
        write("policy.yaml", "a: role:one\nb: role:one\nc: role:one\nuses: rule:a or rule:b or rule:c");
        assert_eq!(rule(&Policy::at(&path).unwrap(), "a"), "role:one", "without a folder");
        fs::create_dir_all(directory.path().join("policy.d/20-within.yaml")).unwrap();
        write("policy.d/10-first.yaml", "b: role:two\nc: role:two");
        write("policy.d/20-second.json", r#"{"c": "role:three"}"#);
        write("policy.d/.hidden", "a: role:hidden");
        write("policy.d/20-within.yaml/deep.yaml", "a: role:deep");
        let policy = Policy::at(&path).unwrap();
        assert_eq!(["a", "b", "c"].map(|name| rule(&policy, name)), ["role:one", "role:two", "role:three"]);
        assert_eq!(policy.warnings(), ["rule uses is unused"]);
        let alone = Policy::at(&directory.path().join("policy.d")).unwrap();
        assert_eq!(["b", "c"].map(|name| rule(&alone, name)), ["role:two", "role:three"]);
    }

    #[test]
    fn unreadable_policy_path_is_named() {
        let directory = tempfile::tempdir().unwrap();
        let told = |path: &Path| Policy::at(path).unwrap_err().to_string();
        let path = directory.path().join("policy.yaml");
        assert!(told(&path).contains("policy.yaml: failed to read: "), "{}", told(&path));
        fs::write(&path, "").unwrap();
        fs::create_dir(directory.path().join("policy.d")).unwrap();
        fs::write(directory.path().join("policy.d/remote.yaml"), "a: http://policy.example.org").unwrap();
        assert!(told(&path).contains("remote.yaml: rule a: remote checks"), "{}", told(&path));
        fs::write(&path, "#".repeat(2 << 20)).unwrap();
        assert!(told(&path).contains("the file is larger"), "{}", told(&path));
    }
}
