//! The interfaces of all releases, as one cumulative list per kind in `interfaces/`. Recording a fixture only
//! adds lines to them.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::Result;

use crate::{Lines, cli, lost, read, read_lines, write_lines};

/// A kind of interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Routes with their parameters, success codes and headers.
    Routes,
    /// The JSON fields of requests and responses.
    Fields,
    /// The fields of `--json` output.
    CliFields,
    /// Metric names, types and labels.
    Metrics,
    /// Commands and flags.
    Flags,
    /// Config keys, with every default that they have had.
    ConfigKeys,
    /// The exit codes of some failures.
    ExitCodes,
    /// Make targets.
    MakeTargets,
}

impl Kind {
    /// The kinds that only a running member shows.
    const SERVED: [Self; 4] = [Self::Routes, Self::Fields, Self::CliFields, Self::Metrics];
    const OFFLINE: [Self; 4] = [Self::Flags, Self::ConfigKeys, Self::ExitCodes, Self::MakeTargets];

    const fn file(self) -> &'static str {
        match self {
            Self::Routes => "routes.txt",
            Self::Fields => "fields.txt",
            Self::CliFields => "cli-fields.txt",
            Self::Metrics => "metrics.txt",
            Self::Flags => "flags.txt",
            Self::ConfigKeys => "config-keys.txt",
            Self::ExitCodes => "exit-codes.txt",
            Self::MakeTargets => "make-targets.txt",
        }
    }

    fn path(self) -> PathBuf {
        testkit::checkout("tests/compat/interfaces").join(self.file())
    }
}

/// Lists of interfaces by kind.
#[derive(Clone, Debug, Default)]
pub struct Interfaces(BTreeMap<Kind, Lines>);

impl Interfaces {
    /// Reads the lists in the source tree.
    pub fn released() -> Result<Self> {
        Kind::SERVED
            .into_iter()
            .chain(Kind::OFFLINE)
            .map(|kind| Ok((kind, read_lines(&kind.path())?)))
            .collect::<Result<_>>()
            .map(Self)
    }

    /// Returns the list of one kind.
    pub fn list_mut(&mut self, kind: Kind) -> &mut Lines {
        self.0.entry(kind).or_default()
    }

    /// Returns each route, field and metric that `served` lacks.
    pub fn lost_by_server(&self, served: &Self) -> Vec<String> {
        Kind::SERVED
            .into_iter()
            .flat_map(|kind| lost(kind.file(), self.list(kind), served.list(kind)))
            .collect()
    }

    /// Returns each command and flag that `binary` rejects.
    pub fn lost_flags(&self, binary: &Path) -> Result<Vec<String>> {
        cli::rejected_flags(binary, self.list(Kind::Flags))
    }

    /// Returns each config key and exit code that `binary` has lost.
    pub fn lost_config_keys_and_exit_codes(&self, binary: &Path) -> Result<Vec<String>> {
        let mut broken = lost(Kind::ExitCodes.file(), self.list(Kind::ExitCodes), &cli::exit_codes(binary)?);
        broken.extend(cli::rejected_config_keys(binary, self.list(Kind::ConfigKeys))?);
        Ok(broken)
    }

    /// Returns each target that `makefile` has lost.
    pub fn lost_make_targets(&self, makefile: &str) -> Vec<String> {
        lost(Kind::MakeTargets.file(), self.list(Kind::MakeTargets), &make_targets(makefile))
    }

    /// Adds these lists, and the command line of `binary` and the targets of its Makefile, to those in the
    /// source tree.
    pub(crate) fn record(mut self, binary: &Path, makefile: &Path) -> Result<()> {
        let makefile = read(makefile)?;
        self.0.extend([
            (Kind::Flags, cli::flags(binary)?),
            (Kind::ConfigKeys, cli::config_keys(binary)?),
            (Kind::ExitCodes, cli::exit_codes(binary)?),
            (Kind::MakeTargets, make_targets(&makefile)),
        ]);
        Self::released()?
            .0
            .iter()
            .try_for_each(|(kind, released)| write_lines(&kind.path(), &(released | self.list(*kind))))
    }

    fn list(&self, kind: Kind) -> &Lines {
        static NONE: Lines = Lines::new();
        self.0.get(&kind).unwrap_or(&NONE)
    }
}

impl<const N: usize> From<[(Kind, Lines); N]> for Interfaces {
    fn from(lists: [(Kind, Lines); N]) -> Self {
        Self(lists.into())
    }
}

fn make_targets(makefile: &str) -> Lines {
    let names = makefile.lines().filter_map(|line| Some(line.split_once(':')?.0));
    names
        .filter(|name| name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-'))
        .map(str::to_owned)
        .collect()
}
