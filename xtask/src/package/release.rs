//! All files of a release, with their checksums.

use anyhow::{Context, Result, ensure};

use super::{Build, XTERM_LICENSE, deb, install, oci, sbom, stripped, tar};
use crate::{
    cargo,
    files::{self, target, variable},
    install::architecture,
    suites::{docs, sources},
};

const CHART: &str = "deploy/helm/jeroboam";

/// With `JEROBOAM_BINARY`, it packs that program and the client beside it, and accepts uncommitted changes.
pub(crate) fn build(output: &str) -> Result<()> {
    ensure!(
        files::list(output).is_empty(),
        "{output} is not empty; a release must not mix with the files of another"
    );
    let version = env!("CARGO_PKG_VERSION");
    let chart = files::read(&format!("{CHART}/Chart.yaml"))?;
    let notes = notes(&files::read("docs/reference/release-notes.md")?, version)?;
    for line in [format!("version: {version}"), format!("appVersion: \"{version}\"")] {
        ensure!(chart.lines().any(|found| found == line), "the chart lacks the line {line}");
    }
    let binary = if variable("JEROBOAM_BINARY").is_some() { cargo::member() } else { compile()? };
    let (_directory, build) = stripped(&binary, output)?;
    ensure!(build.version == version, "{binary} has the version {}, not {version}", build.version);

    deb::build(&build, output)?;
    oci::build(&build, output)?;
    let in_chart = |path: String| (path.replacen("deploy/helm/", "", 1), path);
    archive(
        &build,
        sources(&[CHART])?.into_iter().map(in_chart),
        &format!("{output}/jeroboam-{version}.tgz"),
    )?;
    tarballs(&build, &format!("{binary}-client"), output)?;
    for package in ["jeroboam", "jeroboam-client"] {
        files::write(
            &format!("{output}/{package}_{version}.cdx.json"),
            format!("{:#}\n", sbom::of(package, &build)?),
        )?;
    }
    let (_manual, manual) = files::temporary()?;
    docs::book::build(&format!("{manual}/jeroboam-manual-{version}"))?;
    tar(&manual, &build.time, "0", &["-czf", &format!("{output}/jeroboam-manual_{version}.tar.gz"), "."])?;
    files::write(&format!("{output}/RELEASE-NOTES.md"), notes)?;

    let paths = files::list(output);
    let names = std::collections::BTreeSet::from_iter(paths.iter().map(|path| files::base_name(path)));
    let sums = cmd!("sha256sum {names...}").directory(output).read()?;
    say!("{sums}");
    files::write(&format!("{output}/SHA256SUMS"), sums + "\n")
}

fn compile() -> Result<String> {
    ensure!(cmd!("git status --porcelain").read()?.is_empty(), "the checkout has uncommitted changes");
    // Apart, so that the client gets only its own features.
    for package in ["jeroboam", "jeroboam-client"] {
        cargo::release(&["build", "--release", "--locked", "--package", package])?.run()?;
    }
    Ok(target("release/jeroboam"))
}

/// Returns this version's section. Its links lead into the manual, so only their text is kept.
fn notes(page: &str, version: &str) -> Result<String> {
    let section = page.split("\n## ").find_map(|section| section.strip_prefix(version)?.strip_prefix('\n'));
    let section = section.with_context(|| format!("the release notes have no section {version}"))?;
    let mut parts = section.split("](");
    let mut text = format!("# Jeroboam {version}\n{}", parts.next().unwrap_or_default());
    for part in parts {
        // The link's own text may have brackets.
        let mut depth = 0;
        let opening = text.rfind(|char| {
            depth += i32::from(char == ']') - i32::from(char == '[');
            depth < 0
        });
        text.remove(opening.context("a link has no text")?);
        text += part.split_once(')').map_or(part, |(_, rest)| rest);
    }
    Ok(text)
}

fn tarballs(build: &Build, client: &str, output: &str) -> Result<()> {
    let (_directory, work) = files::temporary()?;
    let version = &build.version;
    let architecture = architecture()?;
    cmd!("strip -o {work}/jeroboam-client {client}").run()?;
    let own = |path: &str| (path.to_owned(), path.to_owned());
    let mut server = vec![
        ("jeroboam".to_owned(), build.binary.clone()),
        ("xterm-LICENSE.txt".to_owned(), XTERM_LICENSE.to_owned()),
    ];
    server.extend(
        sources(&["deploy", ":!deploy/helm", ":!deploy/fault-points.md"])?.iter().map(|path| own(path)),
    );
    for (name, contents) in [
        ("jeroboam", server),
        ("jeroboam-client", vec![("jeroboam-client".to_owned(), format!("{work}/jeroboam-client"))]),
    ] {
        let contents = contents
            .into_iter()
            .chain([own("LICENSE")])
            .map(|(to, from)| (format!("{name}-{version}/{to}"), from));
        archive(build, contents, &format!("{output}/{name}_{version}_{architecture}.tar.gz"))?;
    }
    Ok(())
}

/// `contents` has each file's path in the archive, all below one directory, and its source.
fn archive(build: &Build, contents: impl Iterator<Item = (String, String)>, path: &str) -> Result<()> {
    let (_directory, root) = files::temporary()?;
    for (to, from) in contents {
        let is_program = cmd!("test -x {from}").succeeds();
        install(&from, &format!("{root}/{to}"), if is_program { 0o755 } else { 0o644 })?;
    }
    let top = files::list(&root).pop().context("the archive would be empty")?;
    tar(&root, &build.time, "0", &["-czf", path, files::base_name(&top)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_notes_are_those_of_one_version_without_links() {
        let page = "# Notes\n\n## 1.0.1\n\nlater\n\n## 1.0\n\nSee [`[a]` b](x.md#y) (and [c](z.md)).\n\n### \
                    More\n\n## 0.9\n\nearlier\n";
        assert_eq!(notes(page, "1.0").unwrap(), "# Jeroboam 1.0\n\nSee `[a]` b (and c).\n\n### More\n");
        assert!(notes(page, "1.1").is_err());
    }
}
