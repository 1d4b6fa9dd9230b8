//! Builds the manual with mdBook.
//!
//! Pages link to files outside `docs/`, and no public repository is known. So the book is built from a copy
//! with the checkout's layout, which has the pages and every file that they link to.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use crate::{files, install, suites::sources};

const SUMMARY: &str = "docs/SUMMARY.md";

/// Resolves a link of the file `page`, and returns the path and the anchor.
fn resolve<'a>(page: &str, link: &'a str) -> (String, &'a str) {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let mut parts = Vec::from_iter(page.split('/'));
    if !path.is_empty() {
        parts.pop();
    }
    for part in path.split('/').filter(|part| !matches!(*part, "" | ".")) {
        if part == ".." { parts.truncate(parts.len().saturating_sub(1)) } else { parts.push(part) }
    }
    (parts.join("/"), anchor)
}

/// Returns the relative links between `start` and `end`.
fn links<'a>(text: &'a str, start: &'a str, end: char) -> impl Iterator<Item = &'a str> {
    text.split(start)
        .skip(1)
        .filter_map(move |rest| rest.split(end).next())
        .filter(|link| !link.contains(':') && !link.starts_with('/'))
}

/// Returns the pages of the table of contents. Fails if that lacks one.
pub(super) fn pages() -> Result<BTreeSet<String>> {
    let listed =
        BTreeSet::from_iter(links(&files::read(SUMMARY)?, "](", ')').map(|link| resolve(SUMMARY, link).0));
    let missing = Vec::from_iter(
        sources(&["*.md"])?.into_iter().filter(|page| page != SUMMARY && !listed.contains(page)),
    );
    ensure!(missing.is_empty(), "{SUMMARY} lacks {}", missing.join(", "));
    Ok(listed)
}

pub(crate) fn build(output: &str) -> Result<()> {
    // mdBook empties the directory.
    ensure!(
        files::list(output).is_empty() || files::exists(&format!("{output}/print.html")),
        "{output} has other files than a manual"
    );
    let mdbook = install::conda("mdbook", &["mdbook=0.5.2"])? + "/bin/mdbook";
    let (_directory, work) = files::temporary()?;
    let pages = pages()?;
    for page in &pages {
        let text = files::read(page)?;
        let linked = links(&text, "](", ')')
            .map(|link| resolve(page, link).0)
            .filter(|path| std::path::Path::new(path).is_file());
        linked
            .chain([page.clone()])
            .try_for_each(|path| files::copy(&path, &format!("{work}/src/{path}")))?;
    }
    files::write(
        &format!("{work}/src/SUMMARY.md"),
        files::read(SUMMARY)?.replace("](", "](docs/").replace("](docs/../", "]("),
    )?;
    files::copy("docs/book.toml", &format!("{work}/"))?;
    cmd!("{mdbook} build {work} --dest-dir {output}").quietly()?;
    check_links(output, &pages)?;
    say!("open {output}/index.html");
    Ok(())
}

/// mdBook makes other anchors than GitHub from some headings, and has no page for a directory.
fn check_links(output: &str, pages: &BTreeSet<String>) -> Result<()> {
    let mut broken = Vec::new();
    for page in pages.iter().map(|page| page.replace(".md", ".html")) {
        let html = files::read(&format!("{output}/{page}"))?;
        for link in links(&html, " href=\"", '"').chain(links(&html, " src=\"", '"')) {
            let (path, anchor) = resolve(&page, link);
            let path = format!("{output}/{path}");
            let has_anchor =
                || files::read(&path).is_ok_and(|html| html.contains(&format!(" id=\"{anchor}\"")));
            if !std::path::Path::new(&path).is_file() || !(anchor.is_empty() || has_anchor()) {
                broken.push(format!("{page}: {link}"));
            }
        }
    }
    ensure!(broken.is_empty(), "the manual has broken links:\n{}", broken.join("\n"));
    Ok(())
}
