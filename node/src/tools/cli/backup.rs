//! `jeroboam backup`

use std::{
    fs::File,
    io::{BufReader, IsTerminal as _, Read, Write},
    path::{Path, PathBuf},
};

use clap::{Args, Subcommand};
use jeroboam_client::{api::Api, commands, output::Output};
use model::MemberId;
use raft::{
    Addresses,
    backup::{NewGroup, Restored},
    platform::{OsRandom, OsWallClock, RandomSource as _, WallClock as _},
};
use serde::Serialize;
use storage::{
    RocksDisk,
    backup::{Reader, Summary},
};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::Common;
use crate::{
    Error,
    base::config::{self, Layers},
    server::{
        backup::{
            Reserve, Target, http,
            progress::{Progress, size},
            stream,
        },
        control,
        membership::Records,
    },
};

#[derive(Debug, Args)]
pub(super) struct Backup {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Save a backup from the member on this host, or through the API. It includes every write that was
    /// acknowledged before the command began
    Save {
        /// The file to create; - is standard output
        file: PathBuf,
        /// Replace the file if it exists
        #[arg(long)]
        force: bool,
        /// The API's URL. The login is --os-cloud, the OS_* variables of an openrc file, or OS_TOKEN
        #[arg(long, value_delimiter = ',', value_parser = commands::parse_url)]
        url: Vec<String>,
    },
    /// Check that a backup is complete and intact, and describe it (needs no running member)
    Verify {
        /// The backup file
        file: PathBuf,
    },
    /// Create the first member of a new Raft group from a backup, in an empty data directory (offline)
    Restore(Restore),
}

#[derive(Debug, Args)]
struct Restore {
    /// The backup file
    file: PathBuf,
    /// Refuse the backup unless it comes from this Raft group
    #[arg(long, value_name = "UUID")]
    from: Option<Uuid>,
    /// The new member's peer address [default: peer.advertise, or else peer.listen]
    #[arg(long, value_name = "HOST:PORT")]
    peer: Option<String>,
    /// The new Raft group's ID [default: random]. With TLS, certificates must be issued for this ID
    #[arg(long, value_name = "UUID")]
    cluster: Option<Uuid>,
    /// The new member's number [default: the first of a new thousand, such as 1001]
    #[arg(long, value_name = "NUMBER")]
    member: Option<u64>,
}

/// A backup, as the commands print it.
#[derive(Serialize)]
struct Description {
    file: String,
    format_version: u32,
    raft_group: String,
    member: u64,
    index: u64,
    created_at: String,
    cluster_version: u32,
    program: String,
    master_key: Option<String>,
    rows: u64,
    bytes: u64,
    digest: String,
}

/// The result of a restore, as the command prints it.
#[derive(Serialize)]
struct RestoreReport {
    backup: Description,
    data_dir: String,
    raft_group: Uuid,
    member: u64,
    peer: String,
    index: u64,
    removed_members: Vec<u64>,
}

impl Backup {
    pub(super) fn needs_running_member(&self) -> bool {
        matches!(self.action, Action::Save { .. })
    }

    pub(super) fn run(&self, common: &Common) -> Result<(), Error> {
        // The work blocks this thread, and the worker thread watches for signals.
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(Error::system("failed to start the async runtime"))?;
        let stop = runtime.block_on(async { cancel_on_signal() })?;
        match &self.action {
            Action::Save { file, force, url } => self.save(&Source::select(common, url)?, file, *force, stop),
            Action::Verify { file } => {
                let summary = open(file, "verifying", stop)?.verify().map_err(refused(file))?;
                let verified = Description::new(file, summary);
                let text = format!("{} is complete and intact\n{}", verified.file, verified.text());
                Ok(self.output.print(&verified, &text)?)
            }
            Action::Restore(restore) => {
                let report = runtime.block_on(restore.run(common, stop))?;
                Ok(self.output.print(&report, &report.text())?)
            }
        }
    }

    fn save(&self, source: &Source, file: &Path, force: bool, stop: CancellationToken) -> Result<(), Error> {
        if file.as_os_str() == "-" {
            let mut out = std::io::stdout().lock();
            if out.is_terminal() || force || self.output.json {
                let reason = "a backup on standard output needs a pipe or a redirection, and takes neither \
                              --json nor --force";
                return Err(config::Error(reason.to_owned()).into());
            }
            let saved = Description::new(file, source.receive(&mut out, |_, _| Ok(()), stop)?);
            out.flush().map_err(Error::system("standard output"))?;
            jeroboam_client::write_note(&format!("saved to standard output\n{}", saved.text()));
            return Ok(());
        }
        let failed = || Error::system(file.display().to_string());
        let mut target = Target::create(file, force).map_err(failed())?;
        let saved = Description::new(file, source.receive(&mut target, Target::respect, stop)?);
        target.finish().map_err(failed())?;
        Ok(self.output.print(&saved, &format!("saved {}\n{}", saved.file, saved.text()))?)
    }
}

/// The origin of a new backup.
enum Source {
    /// The member with this data directory.
    Local(PathBuf),
    Remote(Api),
}

impl Source {
    /// A member on this host comes before the `OS_*` variables, which a script may have set for other
    /// commands.
    fn select(common: &Common, url: &[String]) -> Result<Self, Error> {
        let has_member = || common.directory().is_ok_and(|directory| control::has_socket(&directory));
        let has_login = || matches!(common.cloud(), Ok(Some(_)));
        let names_remote = !url.is_empty() || common.os_cloud.is_some();
        if !names_remote && (has_member() || !has_login()) {
            // A login that cannot be read still shows that the development server is not meant.
            let directory =
                if common.cloud().is_ok() { common.running_directory()? } else { common.directory()? };
            return Ok(Self::Local(directory));
        }
        Ok(commands::connect(common, url).map(Self::Remote)?)
    }

    fn receive<W: Write>(
        &self,
        target: &mut W,
        reserve: impl FnOnce(&mut W, &Reserve) -> std::io::Result<()>,
        stop: CancellationToken,
    ) -> Result<Summary, Error> {
        match self {
            Self::Local(directory) => stream::receive(directory, target, reserve, stop),
            Self::Remote(api) => http::receive(api, target, stop),
        }
    }
}

impl Restore {
    async fn run(&self, common: &Common, stop: CancellationToken) -> Result<RestoreReport, Error> {
        let layers = Layers::load(&common.sources(Vec::new())?)?;
        let file = &self.file;
        let directory = layers.data_dir()?;
        let peer = match &self.peer {
            Some(peer) => peer.clone(),
            None => layers.peer_address()?,
        };
        if !config::is_dialable(&peer) {
            return Err(
                config::Error(format!("{peer:?} is not a peer address; write --peer HOST:PORT")).into()
            );
        }
        let id = self.cluster.unwrap_or_else(|| OsRandom.uuid());
        let addresses = Addresses { peer: peer.clone(), ..Addresses::default() };
        let group =
            NewGroup { id, member: self.member.map(MemberId), addresses, now_ms: OsWallClock.now_ms() };

        // A first pass refuses a bad file before the directory is touched.
        let backup = open(file, "checking", stop.clone())?;
        let origin = &backup.header().group;
        if let Some(expected) = self.from.filter(|expected| expected.to_string() != *origin) {
            return Err(refused(file)(format!(
                "the backup comes from Raft group {origin}, not from {expected}"
            )));
        }
        group.check(backup.header()).map_err(Error::failed)?;
        backup.check_frames().map_err(refused(file))?;

        let restored = restore_into(&directory, open(file, "restoring", stop)?, group).await.map_err(
            |error| match error {
                raft::Error::Storage(reason) => Error::Directory(reason),
                other => refused(file)(other),
            },
        )?;
        // From now on this host holds real data, even if the member is never started.
        Records::write_offline(
            &layers,
            id,
            restored.member,
            &peer,
            restored.backup.header.group.parse().ok(),
        )?;
        Ok(RestoreReport {
            backup: Description::new(file, restored.backup),
            data_dir: directory.display().to_string(),
            raft_group: id,
            member: restored.member.0,
            peer,
            index: restored.index,
            removed_members: restored.removed.iter().map(|member| member.0).collect(),
        })
    }
}

async fn restore_into(
    directory: &Path,
    backup: Reader<impl Read>,
    group: NewGroup,
) -> Result<Restored, raft::Error> {
    let unusable = |error: storage::Error| raft::Error::Storage(error.to_string());
    let existed = directory.exists();
    let disk = RocksDisk::open(directory).map_err(unusable)?;
    if storage::DataDirectory::exists(&*disk).map_err(unusable)? {
        let advice = "a restore never overwrites one: move its files aside, or use another --data-dir";
        return Err(raft::Error::Storage(format!(
            "the data directory {} holds a member, and {advice}",
            directory.display()
        )));
    }
    let restored = raft::backup::restore(disk.clone(), backup, group).await;
    // The directory is still locked, so nothing else can have begun to use it.
    if restored.is_err()
        && !existed
        && let Err(error) = std::fs::remove_dir_all(directory)
    {
        jeroboam_client::note!("jeroboam: warning: failed to remove {}: {error}", directory.display());
    }
    restored
}

/// Opens a backup file and reads its header.
fn open(
    path: &Path,
    action: &'static str,
    stop: CancellationToken,
) -> Result<Reader<impl Read + use<>>, Error> {
    let failed = || Error::system(path.display().to_string());
    let metadata = path.metadata().map_err(failed())?;
    if !metadata.is_file() {
        return Err(refused(path)("this is not a regular file"));
    }
    let input = Progress::new(File::open(path).map_err(failed())?, action, Some(metadata.len()), stop);
    Reader::open(BufReader::new(input)).map_err(refused(path))
}

fn refused<E: std::fmt::Display>(file: &Path) -> impl FnOnce(E) -> Error {
    move |reason| Error::Refused(format!("{}: {reason}", file.display()))
}

/// Returns a token that SIGINT and SIGTERM cancel, so that the command can remove its unfinished files.
fn cancel_on_signal() -> Result<CancellationToken, Error> {
    let stop = CancellationToken::new();
    for kind in [SignalKind::interrupt(), SignalKind::terminate()] {
        let mut signals = signal(kind).map_err(Error::system("signals"))?;
        let stop = stop.clone();
        // The task ends with the command's runtime.
        tokio::spawn(async move {
            if signals.recv().await.is_some() {
                stop.cancel();
            }
        });
    }
    Ok(stop)
}

impl Description {
    fn new(file: &Path, Summary { header, rows, bytes, digest }: Summary) -> Self {
        let created = i64::try_from(header.created_ms / 1000)
            .ok()
            .and_then(|second| jiff::Timestamp::from_second(second).ok());
        Self {
            file: file.display().to_string(),
            format_version: storage::backup::VERSION,
            raft_group: header.group,
            member: header.member,
            index: header.index,
            created_at: created.unwrap_or_default().to_string(),
            cluster_version: header.cluster_version,
            program: header.program,
            master_key: Some(header.master_key).filter(|name| !name.is_empty()),
            rows,
            bytes,
            digest: digest.iter().map(|byte| format!("{byte:02x}")).collect(),
        }
    }

    fn text(&self) -> String {
        let lines = [
            (
                "taken",
                format!("{} on member {} of Raft group {}", self.created_at, self.member, self.raft_group),
            ),
            ("log index", self.index.to_string()),
            (
                "versions",
                format!(
                    "format {}, cluster version {}, Jeroboam {}",
                    self.format_version, self.cluster_version, self.program
                ),
            ),
            (
                "master key",
                self.master_key
                    .as_ref()
                    .map_or("none".to_owned(), |name| format!("{name} (not in the backup)")),
            ),
            ("size", format!("{} rows in {}", self.rows, size(self.bytes))),
            ("digest", self.digest.clone()),
        ];
        lines.iter().map(|(name, value)| format!("  {name:<12}{}\n", value.escape_debug())).collect()
    }
}

impl RestoreReport {
    fn text(&self) -> String {
        let Self { backup, data_dir, raft_group, member, peer, .. } = self;
        format!(
            "restored {}; the digest of the data on disk matches\n{}\n{data_dir} is now member {member}, \
             the only voter of the new Raft group {raft_group}\nnew members will connect to it at \
             {peer}\n\n1. Make sure that all old members are stopped. They cannot reach the new group, but \
             they can still reach the cloud.\n2. With TLS, create a certificate where the CA is kept, and \
             make the printed directory this member's peer.tls_dir:\n   jeroboam pki member {member} --dir \
             PKI --cluster {raft_group}\n3. Start this member, and run `jeroboam member add` for each new \
             one.\n4. Run `jeroboam operation orphans` to list what exists in the cloud but not in the \
             backup.\n",
            backup.file,
            backup.text()
        )
    }
}
