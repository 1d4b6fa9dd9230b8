//! Lets checkouts share the compiled workspace.
//!
//! Cargo compares only file times. It would compile all of a fresh clone again, and take another checkout's
//! newer build for an older checkout's. So the contents and times of the sources are recorded before each
//! build. When another checkout takes over, its files get the recorded times if they have the recorded
//! contents, and the current time otherwise.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    time::{Duration, SystemTime},
};

use anyhow::{Context, Result};

use crate::files;

/// Returns the hash of each file in `root` that git does not ignore.
pub(crate) fn hashes(root: &str) -> Result<BTreeMap<String, String>> {
    let listed = cmd!("git -C {root} ls-files -z --cached --others --exclude-standard").read()?;
    let paths: Vec<_> = listed
        .split('\0')
        .filter(|path| fs::symlink_metadata(format!("{root}/{path}")).is_ok_and(|file| file.is_file()))
        .collect();
    let hashes =
        cmd!("git -C {root} hash-object --no-filters --stdin-paths").input(paths.join("\n")).read()?;
    Ok(paths.into_iter().map(str::to_owned).zip(hashes.lines().map(str::to_owned)).collect())
}

/// Makes the times of the sources in `root` right for the build that `record` describes, and updates the
/// record.
pub(crate) fn align(root: &str, record: &str) -> Result<()> {
    let git = |arguments: &[&str]| cmd!("git -C {root} {arguments...}");
    let hashes = hashes(root)?;
    let sources = || hashes.iter().map(|(path, hash)| (path.as_str(), hash.as_str()));
    // A new clone may have the path of the last one.
    let checkout = format!("{root} {:?}", fs::metadata(root)?.created().ok());

    let recorded = files::read(record).unwrap_or_default();
    if recorded.lines().next() != Some(&checkout) {
        let times: BTreeMap<_, _> = recorded.lines().skip(1).filter_map(parse).collect();
        let changed = sources().filter(|source| !times.contains_key(source)).map(|(path, _)| path);
        // For a file that is included from outside the package, Cargo would check the other checkout's copy.
        let includes: String = changed.map(|path| format!("{}\")\n", files::base_name(path))).collect();
        let including = git(&["grep", "--untracked", "-lF", "-f-", "--", "*.rs"])
            .input(includes + "include_nothing!\n")
            .read()
            .unwrap_or_default();
        // The same holds for the settings of Clippy, which compiles the tests of every package.
        let has_same_lints = sources().all(|source| source.0 != "clippy.toml" || times.contains_key(&source));
        files::write(record, "")?;
        let now = fs::metadata(record)?.modified()?;
        for source @ (path, _) in sources() {
            let is_current = has_same_lints && including.lines().all(|other| other != path);
            let time = times.get(&source).filter(|_| is_current).copied().unwrap_or(now);
            File::open(format!("{root}/{path}"))?
                .set_modified(time)
                .with_context(|| format!("failed to set the time of {path}"))?;
        }
    }
    let line = |(path, hash)| {
        let time =
            fs::metadata(format!("{root}/{path}"))?.modified()?.duration_since(SystemTime::UNIX_EPOCH)?;
        Ok(format!("{hash} {} {path}\n", time.as_nanos()))
    };
    files::write(record, format!("{checkout}\n{}", sources().map(line).collect::<Result<String>>()?))
}

fn parse(line: &str) -> Option<((&str, &str), SystemTime)> {
    let (hash, rest) = line.split_once(' ')?;
    let (nanoseconds, path) = rest.split_once(' ')?;
    Some(((path, hash), SystemTime::UNIX_EPOCH + Duration::from_nanos(nanoseconds.parse().ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_checkout_compiles_exactly_the_files_that_differ() {
        let (_directory, base) = files::temporary().unwrap();
        let record = format!("{base}/record");
        let old = SystemTime::UNIX_EPOCH + Duration::from_secs(1000);
        let names = ["same.rs", "changed.rs", "page.md", "includes.rs"];
        let open = |root: &str, name: &str| File::open(format!("{base}/{root}/{name}")).unwrap();
        let set_times =
            |root, time| names.iter().for_each(|name| open(root, name).set_modified(time).unwrap());
        let aligned = |root: &str| {
            align(&format!("{base}/{root}"), &record).unwrap();
            names.map(|name| open(root, name).metadata().unwrap().modified().unwrap() > old)
        };
        for root in ["first", "second"] {
            for (name, text) in names.into_iter().zip(["", root, root, "include_str!(\"../page.md\")"]) {
                files::write(&format!("{base}/{root}/{name}"), text).unwrap();
            }
            cmd!("git init -q {base}/{root}").run().unwrap();
        }
        set_times("first", old);
        assert_eq!(aligned("first"), [true; 4], "the source of the existing build is unknown");
        set_times("first", old);
        assert_eq!(aligned("first"), [false; 4], "within one checkout, Cargo decides");
        assert_eq!(aligned("second"), [false, true, true, true]);
        assert_eq!(
            aligned("first"),
            [false, true, true, true],
            "its files are older than the other checkout's build"
        );
        files::write(&format!("{base}/second/clippy.toml"), "").unwrap();
        assert_eq!(aligned("second"), [true; 4]);
    }
}
