//! The API conformance table: Magnum's behavior and our extensions, each with its evidence.
//!
//! A row with a request is *played* (`play`): at and around every microversion that changes its status, with
//! a trailing slash, without `/v1`, as another project, as another project's administrator, with an
//! insufficient role, without a token, for missing objects, and with an invalid method, parameter, content
//! type and body. `table` holds only what differs between rows. Other rows name their tests.
//!
//! Rows, routes and test names must agree: a route without a row fails, as does a row with an unknown route
//! or without a test. The results are compared with `api/ROWS.md`; `JEROBOAM_PAGES=write` regenerates it.

pub(crate) mod fixture;
mod page;
mod quirks;
mod row;
mod send;
mod table;

use std::{collections::BTreeSet, path::Path};

#[tokio::test]
async fn every_row_holds_and_its_page_is_current() {
    let stage = fixture::Fixture::set().await;
    let mut shown = Vec::new();
    let mut wrong = Vec::new();
    for row in table::ROWS {
        let Some(call) = &row.call else {
            shown.push((row, None));
            continue;
        };
        let played = send::play(&stage, call).await;
        wrong.extend(played.wrong.iter().map(|what| format!("{}: {what}", row.id)));
        shown.push((row, Some(played)));
    }
    assert!(wrong.is_empty(), "{} of the rows' promises are not kept:\n{}", wrong.len(), wrong.join("\n"));
    page::compare(&page::page(&shown));
}

#[test]
fn row_ids_are_unique() {
    let mut ids = BTreeSet::new();
    for row in table::ROWS {
        assert!(ids.insert(row.id), "{} stands in the table twice", row.id);
    }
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
    for (number, surprise) in (1..).zip(quirks::QUIRKS) {
        surprise
            .tests
            .iter()
            .for_each(|test| assert!(is_test(test), "surprise {number}: there is no test {test}"));
        assert!(
            surprise.tests.is_empty() != surprise.why.is_empty(),
            "surprise {number} is either held by tests, or says why not"
        );
    }
    assert_eq!(quirks::QUIRKS.len(), 50);
}

/// Whether the sources contain this test: `clusters::name` in `tests/it`, or the unit test
/// `src/rest/patch::name`.
fn is_test(name: &str) -> bool {
    let Some((module, function)) = name.rsplit_once("::") else { return false };
    let file = Path::new(if module.contains('/') { "." } else { "tests/it" }).join(module);
    let text = std::fs::read_to_string(file.with_extension("rs"))
        .or_else(|_| std::fs::read_to_string(file.join("mod.rs")));
    let text = text.unwrap_or_else(|error| panic!("{name}: {error}"));
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    lines.windows(2).any(|pair| {
        let declared =
            pair[1].trim_start_matches("async ").strip_prefix("fn ").and_then(|rest| rest.split('(').next());
        (pair[0].starts_with("#[test]") || pair[0].starts_with("#[tokio::test")) && declared == Some(function)
    })
}
