//! The page that the table becomes: `CONTRACT.md`.

use std::{fmt::Write, path::Path};

use super::table::{Cell, GROUNDS, KINDS};

const HEAD: &str = "# What each driver passes of the contract

Written by the tests (`JEROBOAM_PAGES=write cargo test -p drivers`) and compared with their table at every run: `tests/it/rows`.

What every driver has to keep is one suite of functions, `src/contract`; each row is one of them. *real*: the driver passes it against the real thing.
*scripted*: against a double that speaks the same API over HTTP. –: it does not apply to this driver, for the reason below.
";

const FOOT: &str = "
No real Marathon can be had any more. Stacks are made on a real OpenStack, too (`tests/it/stacks.rs`), but its machines never run, so nothing can run in them
as the suite wants it.
";

/// Whether the file of a test has the real thing.
fn ground(test: &str) -> Option<&'static str> {
    let (file, _) = test.split_once("::")?;
    GROUNDS.iter().find(|ground| ground.file == file).map(|ground| word(ground.real))
}

fn word(real: bool) -> &'static str {
    if real { "real" } else { "scripted" }
}

fn shown(cell: &Cell) -> String {
    let Cell::By(tests) = cell else { return "–".to_owned() };
    let mut words: Vec<&str> = tests.iter().filter_map(|test| ground(test)).collect();
    words.dedup();
    words.join(", ")
}

pub(super) fn page() -> String {
    let (mut page, mut reasons) = (HEAD.to_owned(), String::new());
    for kind in &KINDS {
        let drivers: Vec<String> = kind.drivers.iter().map(|driver| format!("`{driver}`")).collect();
        writeln!(page, "\n| {} | | {} |\n|---|---|{}", kind.name, drivers.join(" | "), "---|".repeat(drivers.len())).unwrap();
        for row in kind.rows {
            let cells: Vec<String> = row.cells.iter().map(shown).collect();
            writeln!(page, "| `{}` | {} | {} |", row.part, row.shows, cells.join(" | ")).unwrap();
            for (driver, cell) in drivers.iter().zip(row.cells) {
                if let Cell::Not(reason) = cell {
                    writeln!(reasons, "| `{}` | {driver} | {reason} |", row.part).unwrap();
                }
            }
        }
    }
    write!(page, "\n## What does not apply\n\n| row | driver | because |\n|---|---|---|\n{reasons}").unwrap();
    page.push_str("\n## Against what\n\n| tests | | |\n|---|---|---|\n");
    for ground in &GROUNDS {
        writeln!(page, "| `tests/it/{}.rs` | {} | {} |", ground.file, word(ground.real), ground.what).unwrap();
    }
    page.push_str(FOOT);
    page
}

/// Writes the page if that is asked for; otherwise it must be as it is written.
pub(super) fn compare(page: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("CONTRACT.md");
    if std::env::var("JEROBOAM_PAGES").is_ok_and(|wish| wish == "write") {
        std::fs::write(&file, page).unwrap();
    }
    let written = std::fs::read_to_string(&file).unwrap_or_default();
    let first = written.lines().zip(page.lines()).find(|(written, table)| written != table);
    assert!(written == page, "drivers/CONTRACT.md is not what the table says ({first:?}): JEROBOAM_PAGES=write cargo test -p drivers");
}
