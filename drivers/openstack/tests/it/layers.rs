//! The driver's directories import each other in one direction only, in the order of the table in `lib.rs`.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

/// Reads the directories from the table, the lowest layer first.
fn layers(source: &Path) -> Vec<String> {
    let head = fs::read_to_string(source.join("lib.rs")).unwrap();
    let rows = head.lines().filter_map(|line| line.strip_prefix("//! | `")?.split_once('`'));
    rows.map(|(directory, _)| directory.to_owned()).collect()
}

/// Returns the code of each file in a directory by its name. Comments may link to any layer.
fn files(directory: &Path) -> BTreeMap<String, String> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        assert!(path.is_file(), "{} would make `super` ambiguous here", path.display());
        if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).unwrap();
            let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
            files.insert(
                path.file_name().unwrap().to_str().unwrap().to_owned(),
                Vec::from_iter(code).join("\n"),
            );
        }
    }
    files
}

fn first_word(text: &str) -> &str {
    text.trim_start().split(|letter: char| !letter.is_alphanumeric() && letter != '_').next().unwrap()
}

/// Returns the first segment of each path from the crate's root, also within braces.
fn imports(code: &str) -> BTreeSet<&str> {
    let mut found = BTreeSet::new();
    for path in code.split("crate::").skip(1) {
        if !path.starts_with('{') {
            found.insert(first_word(path));
            continue;
        }
        let mut depth = 0;
        for (at, letter) in path.char_indices() {
            match letter {
                '{' => depth += 1,
                '}' if depth == 1 => break,
                '}' => depth -= 1,
                _ => {}
            }
            if depth == 1 && matches!(letter, '{' | ',') {
                found.insert(first_word(&path[at + 1..]));
            }
        }
    }
    found.remove("");
    found
}

/// Returns the types to which the code adds methods. Those need no import, and would hide a cycle.
fn extended_types(code: &str) -> Vec<&str> {
    let blocks =
        code.lines().filter_map(|line| line.strip_prefix("impl")).filter(|rest| !rest.contains(" for "));
    blocks.map(|rest| first_word(rest.split_once(' ').unwrap().1)).collect()
}

/// Describes each way in which these files of one layer reach beyond `lower`.
fn violations(files: &BTreeMap<String, String>, own: &str, lower: &[String]) -> Vec<String> {
    let defines = |name: &str| {
        let is_definition =
            |pair: &[&str]| ["struct", "enum"].contains(&pair[0]) && first_word(pair[1]) == name;
        files.values().any(|code| Vec::from_iter(code.split_whitespace()).windows(2).any(is_definition))
    };
    let mut found = Vec::new();
    for (file, code) in files {
        for import in imports(code) {
            if import != own && !lower.iter().any(|layer| layer == import) {
                found.push(format!("{own}/{file} imports {import}"));
            }
        }
        let outside_tests = code.split("#[cfg(test)]").next().unwrap();
        if code.contains("super::super") || (file == "mod.rs" && outside_tests.contains("super::")) {
            found.push(format!("{own}/{file} leaves its directory through super"));
        }
        for name in extended_types(code).into_iter().filter(|name| !defines(name)) {
            found.push(format!("{own}/{file} adds methods to {name}"));
        }
    }
    found
}

#[test]
fn each_directory_imports_only_lower_layers() {
    let source = testkit::checkout("drivers/openstack/src");
    let layers = layers(&source);
    let entries =
        fs::read_dir(&source).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let present = BTreeSet::from_iter(entries.filter(|name| name != "lib.rs"));
    assert_eq!(
        present,
        BTreeSet::from_iter(layers.iter().cloned()),
        "the table in lib.rs lists every directory"
    );
    let mut found = Vec::new();
    for (height, layer) in layers.iter().enumerate() {
        found.extend(violations(&files(&source.join(layer)), layer, &layers[..height]));
    }
    assert_eq!(found, Vec::<String>::new());
}

#[test]
fn every_way_upwards_is_found() {
    let code = "use crate::{low::{a, high}, high::b};\nuse super::c;\nimpl<'a> Foreign<'a> {}\nfn f() { crate::top::g() }";
    let files = BTreeMap::from([("mod.rs".to_owned(), code.to_owned())]);
    assert_eq!(
        violations(&files, "own", &["low".to_owned()]),
        [
            "own/mod.rs imports high",
            "own/mod.rs imports top",
            "own/mod.rs leaves its directory through super",
            "own/mod.rs adds methods to Foreign",
        ]
    );
}
