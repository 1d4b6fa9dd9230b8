//! The table of the API: each of the 107 rows of its checklist, and each row of ours beyond it, with what shows that it is kept.
//!
//! A row with one request is *played* (`play`): under every version at which its answer changes and at the ones beside them, with a slash
//! at its end and without `/v1` at its beginning, as another project, as an administrator of another project, with too small a role,
//! without a token, for things that are not there, with a verb, a parameter, a type and a body that it does not take. Only what is
//! different from row to row stands in the table (`table`). A row that is a rule and no request names the tests that hold it.
//!
//! Three lists are held together: these rows, the router's routes, and the tests' names. A route without a row fails, as does a row
//! without a route that it names, or without a test. What came out is written to `api/ROWS.md` (`JEROBOAM_PAGES=write`), and compared with it.

mod page;
mod play;
mod row;
pub(crate) mod stage;
mod surprises;
mod table;

use std::{collections::BTreeSet, path::Path};

/// How many rows of the checklist each chapter has.
const CHAPTERS: [(&str, usize); 19] = [
    ("ROOT", 7),
    ("CLUS", 9),
    ("NG", 5),
    ("CT", 6),
    ("CERT", 3),
    ("CRED", 1),
    ("QUO", 5),
    ("STAT", 1),
    ("MSV", 1),
    ("FED", 6),
    ("BM", 6),
    ("BAY", 7),
    ("POD", 6),
    ("SVC", 6),
    ("RC", 6),
    ("CON", 13),
    ("NOD", 6),
    ("X509", 5),
    ("GEN", 8),
];

#[tokio::test]
async fn every_row_is_kept_and_the_page_says_how() {
    let stage = stage::Stage::set().await;
    let (mut shown, mut wrong) = (Vec::new(), Vec::new());
    for row in table::ROWS {
        let Some(call) = &row.call else {
            shown.push((row, None));
            continue;
        };
        let played = play::play(&stage, call).await;
        wrong.extend(played.wrong.iter().map(|what| format!("{}: {what}", row.id)));
        shown.push((row, Some(played)));
    }
    assert!(wrong.is_empty(), "{} of the rows' promises are not kept:\n{}", wrong.len(), wrong.join("\n"));
    page::compare(&page::page(&shown));
}

#[test]
fn all_rows_of_the_checklist_are_there() {
    let mut ids = BTreeSet::new();
    for row in table::ROWS {
        assert!(ids.insert(row.id), "{} stands in the table twice", row.id);
    }
    for (chapter, count) in CHAPTERS {
        for number in 1..=count {
            assert!(ids.remove(format!("R-{chapter}-{number:02}").as_str()), "R-{chapter}-{number:02} is missing");
        }
    }
    assert!(ids.iter().all(|id| id.starts_with("J-")), "rows that are neither the checklist's nor ours: {ids:?}");
}

#[test]
fn every_route_has_a_row_and_every_row_its_routes() {
    let routes: BTreeSet<_> = api::routes().into_iter().collect();
    let mut named = BTreeSet::new();
    for row in table::ROWS {
        for route in row.routes() {
            assert!(routes.contains(&route), "{}: there is no route {route:?}", row.id);
            named.insert(route);
        }
    }
    let without: Vec<_> = routes.difference(&named).collect();
    assert!(without.is_empty(), "routes without a row in rows/table.rs: {without:?}");
}

#[test]
fn every_proof_is_a_test() {
    for row in table::ROWS {
        assert!(row.call.is_some() || !row.tests.is_empty(), "{} has no proof", row.id);
        row.tests.iter().for_each(|test| assert!(is_test(test), "{}: there is no test {test}", row.id));
    }
    for (number, surprise) in (1..).zip(surprises::SURPRISES) {
        surprise.tests.iter().for_each(|test| assert!(is_test(test), "surprise {number}: there is no test {test}"));
        assert!(surprise.tests.is_empty() != surprise.why.is_empty(), "surprise {number} is either held by tests, or says why not");
    }
    assert_eq!(surprises::SURPRISES.len(), 50);
}

/// Whether a test of this name stands in the sources: `clusters::name` in `tests/it`, `src/patch::name` beside what it tests.
fn is_test(name: &str) -> bool {
    let Some((module, function)) = name.rsplit_once("::") else { return false };
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    let file = if module.contains('/') { folder.join(module) } else { folder.join("tests/it").join(module) };
    let text = std::fs::read_to_string(file.with_extension("rs")).or_else(|_| std::fs::read_to_string(file.join("mod.rs")));
    let text = text.unwrap_or_else(|error| panic!("{name}: {error}"));
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    lines.windows(2).any(|pair| {
        let declared = pair[1].trim_start_matches("async ").strip_prefix("fn ").and_then(|rest| rest.split('(').next());
        (pair[0].starts_with("#[test]") || pair[0].starts_with("#[tokio::test")) && declared == Some(function)
    })
}
