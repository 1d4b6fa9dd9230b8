//! The compatibility gate: records the data and the interfaces of a release, and checks a later build against the record.
//!
//! Both sides run the same code against a `jeroboam` binary, from outside. A fixture is the directory `fixtures/vN` of one cluster version, or
//! `fixtures/COMMIT` of a later release with that version; docs/internals/compatibility.md describes its files. The golden logs in it
//! are replayed by the tests of `model`.

mod backup;
mod cli;
mod group;
mod json;
mod observe;
mod openapi;
mod populate;

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

pub use crate::group::Group;

const DATA: &str = "data.tar.gz";
const BACKUP: &str = "state.backup";
const DIGESTS: &str = "digests.txt";
const RESPONSES: &str = "responses.json";
const FLAGS: &str = "flags.txt";
const CONFIG_KEYS: &str = "config-keys.txt";
const EXIT_CODES: &str = "exit-codes.txt";

/// The releases that came after the commit of their cluster version.
const RELEASES: [&str; 1] = ["bbea2ef"];
/// The subnet of the first of those releases. Cluster versions use their own number.
const RELEASE_SUBNET: u32 = 200;

/// A list in a fixture: one fact per line.
type Lines = BTreeSet<String>;

/// The record of one cluster version or release.
#[derive(Debug)]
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
        RELEASES.into_iter().zip(RELEASE_SUBNET..).find(|(release, _)| *release == commit).map(|(_, subnet)| Self::named(commit, subnet))
    }

    /// The fixtures of all such releases.
    pub fn releases() -> impl Iterator<Item = Self> {
        RELEASES.into_iter().filter_map(Self::release)
    }

    fn named(name: &str, subnet: u32) -> Self {
        Self { subnet, directory: Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures").join(name) }
    }

    /// Whether the fixture's program has written a backup. Those of the versions up to 10 have not.
    pub fn has_backup(&self) -> bool {
        self.directory.join(BACKUP).exists()
    }

    /// Writes the fixture from the behaviour of `binary`.
    pub async fn record(&self, binary: &Path) -> Result<()> {
        fs::create_dir_all(&self.directory)?;
        let mut group = Group::new(binary, self.subnet).await?;
        populate::populate(&mut group).await?;
        group.archive(&self.directory.join(DATA)).await?;
        drop(group);
        backup::save(self.restore(binary).await?, &self.directory.join(BACKUP)).await?;
        let observed = self.observe(binary).await?;
        fs::write(self.directory.join(RESPONSES), format!("{:#}\n", observed.responses))?;
        let offline = [(FLAGS, cli::flags(binary)?), (CONFIG_KEYS, cli::config_keys(binary)?), (EXIT_CODES, cli::exit_codes(binary)?)];
        for (name, lines) in observed.lists.into_iter().chain(offline) {
            fs::write(self.directory.join(name), lines.iter().map(|line| format!("{line}\n")).collect::<String>())?;
        }
        Ok(())
    }

    /// Runs `binary` on the recorded data directories. Returns each digest, response, route, field, header and metric that it has lost.
    pub async fn check_server(&self, binary: &Path) -> Result<Vec<String>> {
        let observed = self.observe(binary).await?;
        let responses: Value = serde_json::from_str(&self.read(RESPONSES)?)?;
        let mut broken = json::differences(RESPONSES, &responses, &observed.responses);
        for (name, lines) in &observed.lists {
            broken.extend(self.missing(name, lines)?);
        }
        Ok(broken)
    }

    /// Restores the recorded backup with `binary`. Returns each stored object that the API then shows differently.
    pub async fn check_backup(&self, binary: &Path) -> Result<Vec<String>> {
        let mut group = self.restore(binary).await?;
        let restored = backup::restore(&mut group, &self.directory.join(BACKUP)).await.with_context(|| group.log_tails())?;
        Ok(json::differences(BACKUP, &serde_json::from_str(&self.read(RESPONSES)?)?, &restored))
    }

    /// Returns each config key and exit code that `binary` has lost.
    pub fn check_config_and_exit_codes(&self, binary: &Path) -> Result<Vec<String>> {
        let mut broken = self.missing(EXIT_CODES, &cli::exit_codes(binary)?)?;
        broken.extend(cli::rejected_config_keys(binary, &self.lines(CONFIG_KEYS)?)?);
        Ok(broken)
    }

    /// Returns each command and flag that `binary` has lost. Each costs a process, and most are in all fixtures, so they are checked together.
    pub fn check_flags(fixtures: impl Iterator<Item = Self>, binary: &Path) -> Result<Vec<String>> {
        let flags = fixtures.map(|fixture| fixture.lines(FLAGS)).collect::<Result<Vec<_>>>()?;
        cli::rejected_flags(binary, &flags.into_iter().flatten().collect())
    }

    /// Returns each make target that `makefile` has lost.
    pub fn check_make_targets(&self, makefile: &str) -> Result<Vec<String>> {
        let targets = makefile.lines().filter_map(|line| Some(line.split_once(':')?.0.to_owned()));
        self.missing("make-targets.txt", &targets.collect())
    }

    /// Unpacks the recorded data directories for members that run `binary`. None is started.
    pub async fn restore(&self, binary: &Path) -> Result<Group> {
        let group = Group::new(binary, self.subnet).await?;
        group.unpack(&self.directory.join(DATA)).await?;
        Ok(group)
    }

    async fn observe(&self, binary: &Path) -> Result<observe::Observed> {
        let mut group = self.restore(binary).await?;
        observe::observe(&mut group).await.with_context(|| group.log_tails())
    }

    fn missing(&self, name: &str, present: &Lines) -> Result<Vec<String>> {
        Ok(self.lines(name)?.difference(present).map(|line| format!("{name}: lost {line}")).collect())
    }

    fn lines(&self, name: &str) -> Result<Lines> {
        let lines: Lines = self.read(name)?.lines().map(str::to_owned).collect();
        ensure!(!lines.is_empty(), "{name} in {} is empty", self.directory.display());
        Ok(lines)
    }

    fn read(&self, name: &str) -> Result<String> {
        let path = self.directory.join(name);
        fs::read_to_string(&path).with_context(|| format!("failed to read {}", path.display()))
    }
}
