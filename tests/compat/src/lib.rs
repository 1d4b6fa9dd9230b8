//! The compatibility gate: records the data and the interfaces of a release, and checks a later build against
//! the record.
//!
//! Both sides run the same code against a `jeroboam` binary, from outside. A fixture is the directory
//! `fixtures/COMMIT` of a release, or `fixtures/vN` of a cluster version up to 22;
//! docs/internals/compatibility.md describes its files. The golden logs are replayed by the tests of `model`.

mod backup;
mod cli;
mod group;
mod interfaces;
mod json;
mod observe;
mod openapi;
mod openstack;
mod populate;
mod setup;

use std::{
    collections::BTreeSet,
    fs,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::observe::Export;
pub use crate::{
    group::Group,
    interfaces::{Interfaces, Kind},
};

const DATA: &str = "data.tar.gz";
const BACKUP: &str = "state.backup";
const DIGESTS: &str = "digests.txt";
const RESPONSES: &str = "responses.json";
const HEADERS: &str = "headers.txt";
const EXPORT: &str = "export.yaml";
const SETUP: &str = "setup.tar.gz";

/// The cluster versions that have data of their own. A later one has only that of its releases.
const VERSIONS_WITH_DATA: RangeInclusive<u32> = 4..=22;
/// The releases after the first, whose fixture is `v4`. The position of each gives its subnet, so new ones go
/// to the end.
pub const RELEASES: &[Release] = &[
    Release { commit: "bbea2ef", cluster_version: 10 },
    Release { commit: "728cfd8", cluster_version: 15 },
    Release { commit: "e9df1ce", cluster_version: 22 },
];
/// The subnet of the first of those releases. Cluster versions use their own number.
const RELEASE_SUBNET: u32 = 200;

/// A list with one fact per line.
pub type Lines = BTreeSet<String>;

/// A released program.
#[derive(Clone, Copy, Debug)]
pub struct Release {
    /// The first seven digits of its commit.
    pub commit: &'static str,
    /// The newest cluster version that it knows.
    pub cluster_version: u32,
}

/// Returns each cluster version that has been released, but lacks a fixture or a golden log. A program's
/// version is raised only after a release, so all before `current` count as released.
pub fn unrecorded_versions(current: u32) -> Vec<u32> {
    let is_listed = |version: u32| RELEASES.iter().any(|release| release.cluster_version == version);
    let is_recorded = |version: u32| {
        let has_data = VERSIONS_WITH_DATA.contains(&version) || is_listed(version);
        has_data && Fixture::new(version).directory.join("golden.log.gz").exists()
    };
    (*VERSIONS_WITH_DATA.start()..=current)
        .filter(|version| *version < current || is_listed(*version))
        .filter(|version| !is_recorded(*version))
        .collect()
}

/// The record of one cluster version or release.
#[derive(Debug, PartialEq, Eq)]
pub struct Fixture {
    /// The third byte of its members' addresses.
    subnet: u32,
    directory: PathBuf,
}

impl Fixture {
    /// The fixture of this cluster version in the source tree.
    pub fn new(version: u32) -> Self {
        Self::named(&format!("v{version}"), version)
    }

    /// The fixture of a release that has one of its own.
    pub fn release(commit: &str) -> Option<Self> {
        RELEASES
            .iter()
            .zip(RELEASE_SUBNET..)
            .find(|(release, _)| release.commit == commit)
            .map(|(_, subnet)| Self::named(commit, subnet))
    }

    /// The fixtures of all such releases, oldest first.
    pub fn releases() -> impl Iterator<Item = Self> {
        RELEASES.iter().filter_map(|release| Self::release(release.commit))
    }

    /// All fixtures. The newest release comes first, because its check takes longest.
    pub fn all() -> Vec<Self> {
        let mut all: Vec<Self> = VERSIONS_WITH_DATA.map(Self::new).chain(Self::releases()).collect();
        all.reverse();
        all
    }

    fn named(name: &str, subnet: u32) -> Self {
        Self { subnet, directory: testkit::checkout("tests/compat/fixtures").join(name) }
    }

    /// Whether the fixture's program has written a backup. Those of the versions up to 10 have not.
    pub fn has_backup(&self) -> bool {
        self.directory.join(BACKUP).exists()
    }

    /// Whether the fixture has a directory of `jeroboam setup` and a file for `jeroboam apply`. Those before
    /// e9df1ce have neither.
    pub fn has_user_files(&self) -> bool {
        [SETUP, EXPORT].iter().all(|name| self.directory.join(name).exists())
    }

    /// Writes the fixture from the behaviour of `binary`, and adds its interfaces and the targets of
    /// `makefile` to the released ones.
    pub async fn record(&self, binary: &Path, makefile: &Path) -> Result<()> {
        fs::create_dir_all(&self.directory)?;
        let mut group = Group::new(binary, self.subnet).await?;
        populate::populate(&mut group).await?;
        group.archive(&self.directory.join(DATA)).await?;
        drop(group);
        backup::save(self.restore(binary).await?, &self.directory.join(BACKUP)).await?;
        setup::record(binary, self.subnet, &self.directory.join(SETUP)).await?;
        self.check_setup(binary).await?;
        let observed = self.observe(binary, Export::Record(&self.directory.join(EXPORT))).await?;
        fs::write(self.directory.join(RESPONSES), format!("{:#}\n", observed.responses))?;
        write_lines(&self.directory.join(DIGESTS), &observed.digests)?;
        write_lines(&self.directory.join(HEADERS), &observed.headers)?;
        observed.interfaces.record(binary, makefile)
    }

    /// Runs `binary` on the recorded data directories. Returns each digest, response and header that it has
    /// lost, and the interfaces that it serves.
    pub async fn check_server(&self, binary: &Path) -> Result<(Vec<String>, Interfaces)> {
        let file = self.directory.join(EXPORT);
        let export = if self.has_user_files() { Export::Check(&file) } else { Export::Skip };
        let observed = self.observe(binary, export).await?;
        let mut broken = json::differences(RESPONSES, &self.responses()?, &observed.responses);
        for (name, lines) in [(DIGESTS, &observed.digests), (HEADERS, &observed.headers)] {
            broken.extend(lost(name, &read_lines(&self.directory.join(name))?, lines));
        }
        Ok((broken, observed.interfaces))
    }

    /// Restores the recorded backup with `binary`. Returns each stored object that the API then shows
    /// differently.
    pub async fn check_backup(&self, binary: &Path) -> Result<Vec<String>> {
        let mut group = self.restore(binary).await?;
        let restored = backup::restore(&mut group, &self.directory.join(BACKUP))
            .await
            .with_context(|| group.log_tails())?;
        Ok(json::differences(BACKUP, &self.responses()?, &restored))
    }

    /// Fails unless the setup of `binary` continues in the recorded directory, and keeps its files.
    pub async fn check_setup(&self, binary: &Path) -> Result<()> {
        setup::check(binary, &self.directory.join(SETUP)).await
    }

    /// Unpacks the recorded data directories for members that run `binary`. None is started.
    pub async fn restore(&self, binary: &Path) -> Result<Group> {
        let group = Group::new(binary, self.subnet).await?;
        group.unpack(&self.directory.join(DATA)).await?;
        Ok(group)
    }

    async fn observe(&self, binary: &Path, export: Export<'_>) -> Result<observe::Observed> {
        let mut group = self.restore(binary).await?;
        observe::observe(&mut group, export).await.with_context(|| group.log_tails())
    }

    fn responses(&self) -> Result<Value> {
        Ok(serde_json::from_str(&read(&self.directory.join(RESPONSES))?)?)
    }
}

/// Describes each line of the list `name` that is not `present`.
fn lost(name: &str, released: &Lines, present: &Lines) -> Vec<String> {
    released.difference(present).map(|line| format!("{name}: lost {line}")).collect()
}

fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("failed to read {}", path.display()))
}

fn read_lines(path: &Path) -> Result<Lines> {
    let lines: Lines = read(path)?.lines().map(str::to_owned).collect();
    ensure!(!lines.is_empty(), "{} is empty", path.display());
    Ok(lines)
}

fn write_lines(path: &Path, lines: &Lines) -> Result<()> {
    Ok(fs::write(path, lines.iter().map(|line| format!("{line}\n")).collect::<String>())?)
}
