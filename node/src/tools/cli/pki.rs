//! `jeroboam pki`

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Subcommand;
use input::duration;
use jeroboam_client::{
    output::Output,
    table::{print, table, text},
};
use model::MemberId;
use raft::platform::{OsWallClock, WallClock as _};
use serde::Serialize;
use serde_json::json;
use uuid::Uuid;
use x509_parser::{pem::parse_x509_pem, prelude::GeneralName};

use crate::{
    Error,
    base::certificates::{
        self, Validity,
        renewal::{self, Outcome, Policy},
    },
};

#[derive(Debug, Subcommand)]
pub(super) enum Pki {
    /// Create the peer CA, the master key and the Raft group's ID
    Init {
        /// The CA's directory
        #[arg(long, default_value = "pki", value_name = "DIR")]
        dir: PathBuf,
    },
    /// Issue member certificates, and print the directory of each
    Member {
        /// The members' numbers; the first member is 1, and `jeroboam member add` prints the others
        #[arg(required = true, value_name = "NUMBER")]
        numbers: Vec<u64>,
        /// The CA's directory
        #[arg(long, default_value = "pki", value_name = "DIR")]
        dir: PathBuf,
        /// An additional DNS name or IP address (subject alternative name); may be repeated
        #[arg(long = "san", value_name = "NAME")]
        names: Vec<String>,
        /// How long the certificates are valid
        #[arg(long, default_value = "825d", value_parser = parse_duration, value_name = "DURATION")]
        valid: Duration,
        /// The Raft group's ID, if it has changed since `pki init` (after `jeroboam recover`)
        #[arg(long, value_name = "UUID")]
        cluster: Option<Uuid>,
    },
    /// Renew the certificates in a CA's directory that have used half of their lifetime, and the CA if it would
    /// end before a new certificate
    ///
    /// In the directory of `jeroboam setup`, this also renews the API's certificate and its CA. All keys of
    /// members and CAs stay, so the members can get their files in any order, and need no restart.
    /// The exit status is 1 if one could not be renewed; the others still are.
    Renew {
        /// The CA's directory
        #[arg(long, default_value = "pki", value_name = "DIR")]
        dir: PathBuf,
        /// How long renewed certificates are valid
        #[arg(long, default_value = "825d", value_parser = parse_duration, value_name = "DURATION")]
        valid: Duration,
        /// How long a renewed CA is valid
        #[arg(long, default_value = "3650d", value_parser = parse_duration, value_name = "DURATION")]
        ca_valid: Duration,
        /// Renew all certificates and CAs, even if that shortens them
        #[arg(long)]
        force: bool,
    },
    /// Create only a master key for encrypting secrets (`init` also creates one). All members need the same
    /// key
    Key {
        /// The file to create; it must not exist
        #[arg(default_value = "secrets.key", value_name = "FILE")]
        file: PathBuf,
    },
    /// Show the names and expiry dates of the certificates in a directory
    Show {
        /// The directory
        #[arg(default_value = "pki", value_name = "DIR")]
        dir: PathBuf,
    },
}

impl Pki {
    pub(super) fn run(&self, output: Output) -> Result<(), Error> {
        match self {
            Self::Init { dir } => {
                let cluster = certificates::init(dir)?;
                Ok(output.print(
                    &json!({"raft_group": cluster, "directory": dir.to_string_lossy()}),
                    &format!(
                        "created the CA of Raft group {cluster} in {}\nkeep ca.key off the members; every \
                         member needs secrets.key; back up both\n",
                        dir.display()
                    ),
                )?)
            }
            Self::Member { numbers, dir, names, valid, cluster } => {
                warn_if_shortened(dir, *valid);
                let mut issued = Vec::new();
                for number in numbers {
                    let spec = certificates::Spec {
                        member: MemberId(*number),
                        names: names.clone(),
                        valid: *valid,
                        cluster: *cluster,
                    };
                    let directory = certificates::issue(dir, &spec)?.display().to_string();
                    // Text is printed at once, so that it is not lost if a later number fails.
                    if !output.json {
                        print(&format!("{directory}\n"))?;
                    }
                    issued.push(json!({"member": number, "directory": directory}));
                }
                Ok(output.print(&issued, "")?)
            }
            Self::Renew { dir, valid, ca_valid, force } => {
                let now_ms = OsWallClock.now_ms();
                renew(dir, Policy { now_ms, valid: *valid, ca_valid: *ca_valid, force: *force }, output)
            }
            Self::Key { file } => {
                certificates::create_master_key(file)?;
                Ok(output.print(
                    &json!({"file": file.to_string_lossy()}),
                    &format!("created {}; copy it to every member (secrets.key_file)\n", file.display()),
                )?)
            }
            Self::Show { dir } => {
                let mut rows = table(&["FILE", "NAME", "ALTERNATIVE NAMES", "ISSUER", "EXPIRES"]);
                let directories = std::iter::once(dir.clone()).chain(member_directories(dir));
                let certificates: Vec<_> =
                    directories.flat_map(|directory| certificates::list(&directory)).collect();
                if certificates.is_empty() {
                    return Err(Error::Certificates(format!(
                        "there are no certificates in {}",
                        dir.display()
                    )));
                }
                let described =
                    certificates.iter().map(|(path, pem)| describe(&path.display().to_string(), pem));
                let described = described.collect::<Result<Vec<_>, _>>()?;
                for row in &described {
                    let expires = row.expires.strftime("%Y-%m-%d").to_string();
                    rows.add_row([
                        &row.file,
                        &row.name,
                        &row.alternative_names.join(", "),
                        &row.issuer,
                        &expires,
                    ]);
                }
                Ok(output.print(&described, &text(&rows))?)
            }
        }
    }
}

fn warn_if_shortened(dir: &Path, valid: Duration) {
    let ca = certificates::read_certificates(&dir.join(certificates::CA_CERTIFICATE));
    let Some(ca) = ca.ok().as_deref().and_then(Validity::of) else { return };
    let now_s = certificates::now_s();
    if ca.until_s < now_s.saturating_add_unsigned(valid.as_secs()) {
        jeroboam_client::note!(
            "jeroboam: warning: no certificate outlasts the CA, which {}; see `jeroboam pki renew`",
            ca.describe(now_s)
        );
    }
}

fn renew(dir: &Path, policy: Policy, output: Output) -> Result<(), Error> {
    if policy.valid.is_zero() || policy.ca_valid < policy.valid {
        let reason = "--valid must be more than zero, and at most --ca-valid";
        return Err(jeroboam_client::Error::Usage(reason.to_owned()).into());
    }
    let outcomes = renewal::renew(dir, policy)?;
    let mut rows = table(&["FILE", "RENEWED", "EXPIRES"]);
    let mut notes = String::new();
    for Outcome { file, renewed, expires, note, .. } in &outcomes {
        let renewed = if *renewed { "yes" } else { "no" };
        rows.add_row([
            &file.display().to_string(),
            renewed,
            &expires.map_or_else(|| "-".to_owned(), |time| time.to_string()),
        ]);
        notes.extend(note.iter().map(|note| format!("{}: {note}\n", file.display())));
    }
    output.print(&outcomes, &(text(&rows) + &notes))?;
    match outcomes.iter().filter(|outcome| outcome.failed).count() {
        0 => Ok(()),
        count => Err(Error::Certificates(format!("certificates that could not be renewed: {count}"))),
    }
}

fn member_directories(dir: &PathBuf) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    // A leading dot marks an unfinished directory.
    let named =
        |path: &PathBuf| path.file_name().is_some_and(|name| !name.to_string_lossy().starts_with('.'));
    let mut directories: Vec<_> =
        entries.filter(|path| named(path) && path.join("member.pem").exists()).collect();
    directories.sort();
    directories
}

#[derive(Serialize)]
struct CertificateRow {
    file: String,
    name: String,
    alternative_names: Vec<String>,
    issuer: String,
    expires: jiff::Timestamp,
}

fn describe(path: &str, pem: &str) -> Result<CertificateRow, Error> {
    let odd = |error: &dyn std::fmt::Display| {
        Error::Certificates(format!("{path} is not a valid certificate: {error}"))
    };
    let (_, block) = parse_x509_pem(pem.as_bytes()).map_err(|error| odd(&error))?;
    let parsed = block.parse_x509().map_err(|error| odd(&error))?;
    let alternatives = parsed
        .subject_alternative_name()
        .ok()
        .flatten()
        .map(|found| found.value.general_names.clone())
        .unwrap_or_default();
    let names = alternatives.iter().map(|name| match name {
        GeneralName::DNSName(name) => (*name).to_owned(),
        GeneralName::IPAddress([a, b, c, d]) => std::net::Ipv4Addr::new(*a, *b, *c, *d).to_string(),
        GeneralName::IPAddress(bytes) => <[u8; 16]>::try_from(*bytes)
            .map_or_else(|_| "?".to_owned(), |bytes| std::net::Ipv6Addr::from(bytes).to_string()),
        other => other.to_string(),
    });
    let until =
        jiff::Timestamp::from_second(parsed.validity().not_after.timestamp()).map_err(|error| odd(&error))?;
    let common = |name: &x509_parser::x509::X509Name<'_>| {
        name.iter_common_name().next().and_then(|name| name.as_str().ok()).unwrap_or("-").to_owned()
    };
    let name = common(parsed.subject());
    let issuer = common(parsed.issuer());
    Ok(CertificateRow {
        file: path.to_owned(),
        name,
        alternative_names: names.collect(),
        issuer,
        expires: until,
    })
}

fn parse_duration(text: &str) -> Result<Duration, String> {
    duration(text).ok_or_else(|| "must be a duration such as 90d, 1h".to_owned())
}
