//! The table of the contract: which parts of the suite (`src/contract`) each driver passes, against what, and which do not apply to it.
//!
//! The tests that run the suite may need a server that may be absent. So nothing is noted while they run. What
//! they show stands in a table (`table`), which is held together with what is the same on every machine: the tests' sources, the suite's and the
//! registry. A part that a driver claims is called in the test that it names; a call that nobody claims, a part without a row and a driver without
//! a column fail. The table becomes the page `CONTRACT.md` (`JEROBOAM_PAGES=write`), and is compared with it.

mod page;
mod table;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    time::Duration,
};

use drivers::{Registry, attach, heat, mesos, registry::Settings};
use openstack::{Credentials, Secret};
use table::{Cell, GROUNDS, KINDS};

/// Sources below a folder of this crate, by their paths without endings.
fn sources(folder: &str) -> BTreeMap<String, String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let (mut found, mut folders) = (BTreeMap::new(), vec![root.clone()]);
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else {
                let name = path.with_extension("").strip_prefix(&root).unwrap().display().to_string();
                found.insert(name, std::fs::read_to_string(&path).unwrap());
            }
        }
    }
    found
}

/// The name of the function that a line at the margin declares.
fn declared(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("pub ").unwrap_or(line);
    let rest = rest.strip_prefix("async ").unwrap_or(rest).strip_prefix("fn ")?;
    rest.split(['(', '<']).next()
}

/// The tests by their files. What the macro `containers!` writes stands in each file that calls it, as it does for the compiler.
fn tests() -> BTreeMap<String, String> {
    let mut tests = sources("tests/it");
    tests.retain(|file, _| !file.starts_with("rows/"));
    let written = tests.remove("containers").unwrap();
    let body: Vec<&str> = written.lines().filter_map(|line| line.strip_prefix("        ")).collect();
    for text in tests.values_mut().filter(|text| text.contains("\ncontainers!(")) {
        text.push_str(&body.join("\n"));
    }
    tests
}

/// Every call of the suite: the test that makes it, and the part. Whoever calls it outside of a test has no name.
fn calls() -> BTreeSet<(String, String)> {
    let mut calls = BTreeSet::new();
    for (file, text) in &tests() {
        let (mut test, mut before) = (String::new(), "");
        for line in text.lines() {
            if let Some(name) = declared(line) {
                test = if before.starts_with("#[tokio::test") { format!("{file}::{name}") } else { String::new() };
            }
            for (part, _) in line.split("contract::").skip(1).filter_map(|rest| rest.split_once('(')) {
                if part.chars().all(|letter| letter.is_ascii_lowercase() || letter == '_') {
                    calls.insert((test.clone(), part.to_owned()));
                }
            }
            before = line;
        }
    }
    calls
}

#[test]
fn what_is_claimed_is_called_and_what_is_called_is_claimed() {
    let rows = KINDS.iter().flat_map(|kind| kind.rows);
    let claims = rows.flat_map(|row| row.cells.iter().map(move |cell| (row.part, cell))).filter_map(|(part, cell)| match cell {
        Cell::By(tests) => Some(tests.iter().map(move |test| ((*test).to_owned(), part.to_owned()))),
        Cell::Not(_) => None,
    });
    let (claims, calls): (BTreeSet<_>, _) = (claims.flatten().collect(), calls());
    let unshown: Vec<_> = claims.difference(&calls).collect();
    assert!(unshown.is_empty(), "the table claims what these tests do not call: {unshown:?}");
    let unclaimed: Vec<_> = calls.difference(&claims).collect();
    assert!(unclaimed.is_empty(), "calls of the suite that do not stand in tests/it/rows/table.rs: {unclaimed:?}");
}

#[test]
fn every_part_has_a_row_and_every_row_a_word_of_each_driver() {
    let suite = sources("src/contract");
    let parts: BTreeSet<&str> =
        suite.values().flat_map(|text| text.lines()).filter(|line| line.starts_with("pub async fn ")).filter_map(declared).collect();
    let rows: BTreeSet<&str> = KINDS.iter().flat_map(|kind| kind.rows).map(|row| row.part).collect();
    assert_eq!(rows, parts);
    for kind in &KINDS {
        for row in kind.rows {
            assert_eq!(row.cells.len(), kind.drivers.len(), "{}", row.part);
            for cell in row.cells {
                let said = match cell {
                    Cell::By(tests) => {
                        !tests.is_empty()
                            && tests.iter().all(|test| GROUNDS.iter().any(|ground| test.starts_with(&format!("{}::", ground.file))))
                    }
                    Cell::Not(reason) => !reason.is_empty(),
                };
                assert!(said, "{}: {cell:?} has neither tests in a file of the table nor a reason", row.part);
            }
        }
    }
}

#[test]
fn every_driver_of_the_registry_has_a_column() {
    let cloud = heat::Settings {
        auth_url: "http://127.0.0.1:1/v3".to_owned(),
        region: None,
        credentials: Credentials::Application { id: "nobody".to_owned(), secret: Secret::new("nothing") },
        authorities: None,
        poll: Duration::from_secs(1),
        tenant_projects: false,
        api_cidr: "10.9.0.0/24".to_owned(),
    };
    // All of them are turned on: a new one does not compile before it is, too.
    let settings = Settings {
        local: Some("unix:///nonexistent/docker.sock".to_owned()),
        heat: Some(cloud),
        attach: Some(attach::Settings::default()),
        marathon: Some(mesos::Settings::default()),
        trusts: None,
    };
    let registry = Registry::standard(&settings).unwrap();
    let provisioners: BTreeSet<&str> = registry.provisioners().map(|(name, _)| name).collect();
    let engines: BTreeSet<&str> = registry.provisioners().flat_map(|(_, provisioner)| provisioner.coes().iter().copied()).collect();
    let columns = KINDS.each_ref().map(|kind| kind.drivers.iter().copied().collect::<BTreeSet<_>>());
    assert_eq!(columns, [engines, provisioners]);
}

#[test]
fn the_page_says_what_the_table_says() {
    page::compare(&page::page());
}
