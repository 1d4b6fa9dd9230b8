//! `jeroboam debug`

use std::{
    io::{self, Write},
    path::{Path, PathBuf},
};

use clap::Subcommand;
use flate2::{Compression, write::GzEncoder};
use jeroboam_client::output::Output;
use serde::Serialize;
use serde_json::json;

use super::Common;
use crate::{
    Error,
    server::{
        control::{Report, Request},
        diagnostics::Collected,
    },
};

/// The directory in the archive that holds all files.
const ROOT: &str = "jeroboam-debug";

#[derive(Debug, Subcommand)]
pub(super) enum Diagnose {
    /// Collect every member's Guru Meditation Report and metrics into one archive, without secrets; works
    /// without a quorum
    Bundle {
        /// The archive to create; it must not exist [default: jeroboam-debug-TIME.tar.gz]
        #[arg(value_name = "FILE")]
        file: Option<PathBuf>,
    },
    /// Print a member's Guru Meditation Report, which SIGUSR2 also writes
    Report {
        /// The member's number [default: the queried member]
        member: Option<u64>,
    },
}

/// The bundle's table of contents.
#[derive(Serialize)]
struct Manifest {
    created: String,
    collected: Vec<u64>,
    unreachable: Vec<Unreachable>,
}

#[derive(Serialize)]
struct Unreachable {
    member: u64,
    name: String,
    reason: String,
}

impl Diagnose {
    pub(super) fn run(&self, common: &Common, output: Output) -> Result<(), Error> {
        match self {
            Self::Bundle { file } => bundle(common, output, file.as_deref()),
            Self::Report { member } => {
                let Collected { report, .. } = common.call(&Request::Diagnostics { member: *member })?;
                Ok(output.print(&report, &report.to_string())?)
            }
        }
    }
}

fn bundle(common: &Common, output: Output, file: Option<&Path>) -> Result<(), Error> {
    let now = jiff::Timestamp::now();
    let path =
        file.map_or_else(|| format!("{ROOT}-{}.tar.gz", now.strftime("%Y%m%d%H%M%S")).into(), Path::to_owned);
    let failed = || Error::system(format!("failed to write {}", path.display()));
    // The archive gets its name only once it is complete.
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut archive = tempfile::NamedTempFile::new_in(directory).map_err(failed())?;

    let status: Report = common.call(&Request::Status { bays: 0 })?;
    let mut manifest = Manifest { created: now.to_string(), collected: Vec::new(), unreachable: Vec::new() };
    let mut files = vec![("status.json".to_owned(), format!("{:#}\n", json!(status)))];
    for member in status.members.iter().filter(|member| member.role != "invited") {
        let number = member.number;
        match common.call(&Request::Diagnostics { member: Some(number) }) {
            Ok(Collected { report, metrics }) => {
                let own = [
                    ("report.txt", report.to_string()),
                    ("report.json", format!("{:#}\n", json!(report))),
                    ("metrics.txt", metrics),
                ];
                files.extend(own.map(|(name, text)| (format!("member-{number}/{name}"), text)));
                manifest.collected.push(number);
            }
            Err(error) => manifest.unreachable.push(Unreachable {
                member: number,
                name: member.name.clone(),
                reason: error.to_string(),
            }),
        }
    }
    if manifest.collected.is_empty()
        && let Some(first) = manifest.unreachable.first()
    {
        return Err(Error::Refused(format!("no member sent a report: {}", first.reason)));
    }
    files.insert(0, ("manifest.json".to_owned(), format!("{:#}\n", json!(manifest))));
    pack(&mut archive, &files, now).and_then(|()| archive.as_file().sync_all()).map_err(failed())?;
    archive.persist_noclobber(&path).map_err(|error| failed()(error.error))?;

    let collected = manifest.collected.len();
    let all = manifest.collected.len() + manifest.unreachable.len();
    let mut text = format!("wrote {} with the reports of {collected} of {all} members\n", path.display());
    for Unreachable { member, name, reason } in &manifest.unreachable {
        text += &format!("member {member} ({name}) is missing: {reason}\n");
    }
    Ok(output.print(
        &json!({
            "file": path.to_string_lossy(),
            "collected": manifest.collected,
            "unreachable": manifest.unreachable,
        }),
        &text,
    )?)
}

/// Writes the files as a gzipped tar archive.
fn pack(out: impl Write, files: &[(String, String)], now: jiff::Timestamp) -> io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(out, Compression::default()));
    for (name, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(now.as_second().unsigned_abs());
        archive.append_data(&mut header, format!("{ROOT}/{name}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish().map(drop)
}
