//! Where an operator's rules lie, as with oslo.policy: a file, and the files of the folder `policy.d` beside it, by name. Hidden files and
//! folders within are passed over, a `policy.d` that is not there is none.

use std::{fs, path::Path};

use super::file::{Error, File};

/// The folder beside a file.
const BESIDE: &str = "policy.d";

/// Files in one folder.
const FILES: usize = 200;

/// The longest file, in bytes.
const BYTES: u64 = 1 << 20;

/// All files of rules at a path, in the order in which they count.
///
/// # Errors
/// What cannot be read or makes no sense, with its name.
pub(super) fn read(path: &Path) -> Result<Vec<File>, Error> {
    if path.is_dir() {
        return folder(path);
    }
    let beside = path.with_file_name(BESIDE);
    let mut files = vec![file(path)?];
    if beside.is_dir() {
        files.extend(folder(&beside)?);
    }
    Ok(files)
}

fn folder(path: &Path) -> Result<Vec<File>, Error> {
    let unreadable = |error: std::io::Error| within(path, Error::Unreadable(error.to_string()));
    let mut paths = Vec::new();
    for entry in fs::read_dir(path).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        let hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
        if !hidden && !entry.path().is_dir() {
            paths.push(entry.path());
        }
        if paths.len() > FILES {
            return Err(within(path, Error::Unreadable(format!("it has more than {FILES} files"))));
        }
    }
    paths.sort();
    paths.iter().map(|path| file(path)).collect()
}

fn file(path: &Path) -> Result<File, Error> {
    let unreadable = |error: std::io::Error| within(path, Error::Unreadable(error.to_string()));
    if fs::metadata(path).map_err(unreadable)?.len() > BYTES {
        return Err(within(path, Error::Unreadable(format!("it is longer than {BYTES} bytes"))));
    }
    let text = input::read(path).map_err(Error::Input)?;
    let mut file = File::parse(&text).map_err(|error| within(path, error))?;
    file.warnings.iter_mut().for_each(|warning| *warning = format!("{}: {warning}", path.display()));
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
    fn what_lies_in_the_folder_counts_after_the_file_and_by_name() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
        let path = folder.path().join("policy.yaml");
        write("policy.yaml", "a: role:one\nb: role:one\nc: role:one\nuses: rule:a or rule:b or rule:c");
        assert_eq!(rule(&Policy::at(&path).unwrap(), "a"), "role:one", "without a folder");
        fs::create_dir_all(folder.path().join("policy.d/20-within.yaml")).unwrap();
        write("policy.d/10-first.yaml", "b: role:two\nc: role:two");
        write("policy.d/20-second.json", r#"{"c": "role:three"}"#);
        write("policy.d/.hidden", "a: role:hidden");
        write("policy.d/20-within.yaml/deep.yaml", "a: role:deep");
        let policy = Policy::at(&path).unwrap();
        assert_eq!(["a", "b", "c"].map(|name| rule(&policy, name)), ["role:one", "role:two", "role:three"]);
        assert_eq!(policy.warnings(), ["nothing asks for rule uses"]);
        let alone = Policy::at(&folder.path().join("policy.d")).unwrap();
        assert_eq!(["b", "c"].map(|name| rule(&alone, name)), ["role:two", "role:three"]);
    }

    #[test]
    fn what_cannot_be_read_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let told = |path: &Path| Policy::at(path).unwrap_err().to_string();
        let path = folder.path().join("policy.yaml");
        assert!(told(&path).contains("policy.yaml: it cannot be read: "), "{}", told(&path));
        fs::write(&path, "").unwrap();
        fs::create_dir(folder.path().join("policy.d")).unwrap();
        fs::write(folder.path().join("policy.d/remote.yaml"), "a: http://policy.example.org").unwrap();
        assert!(told(&path).contains("remote.yaml: rule a: checks that ask another server"), "{}", told(&path));
        fs::write(&path, "#".repeat(2 << 20)).unwrap();
        assert!(told(&path).contains("it is longer"), "{}", told(&path));
    }
}
