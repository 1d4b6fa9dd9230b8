//! A member's configuration file and certificate, and the mistakes that an operator can make in them.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::{Cluster, Joins, Member, Placement, is_list};
use crate::Error;

/// The files that make a certificate directory that of one member.
const CERTIFICATE_FILES: [&str; 2] = ["member.pem", "member.key"];
/// The files that all members share.
const SHARED_FILES: [&str; 3] = ["ca.pem", "cluster.id", "secrets.key"];
const DISCOVERY_PORT: u16 = 9513;

/// What a member does when its data directory is empty.
#[derive(Clone, Debug)]
pub(crate) enum Entry {
    Bootstrap,
    Token(String, Joins),
    Discovery,
    /// It does not start. This is the configuration of a restored member.
    Nothing,
}

/// The contents of a member's certificate files as they were issued.
#[derive(Clone, Debug, Default)]
pub struct Certificate([Vec<u8>; 2]);

impl Member {
    /// Uses the certificate in this directory, and remembers its contents.
    pub(super) fn use_certificate(&mut self, directory: PathBuf) -> Result<(), Error> {
        let [pem, key] = CERTIFICATE_FILES
            .map(|file| directory.join(file))
            .map(|path| fs::read(&path).map_err(Error::file("read", &path)));
        self.certificate = Certificate([pem?, key?]);
        self.tls = Some(directory);
        Ok(())
    }

    /// Overwrites the certificate and the key on this member's host.
    pub fn install_certificate(&self, certificate: &Certificate) -> Result<(), Error> {
        let mut files =
            CERTIFICATE_FILES.map(|file| self.tls_dir().join(file)).into_iter().zip(&certificate.0);
        files.try_for_each(|(path, content)| fs::write(&path, content).map_err(Error::file("write", &path)))
    }

    fn discovery_address(&self) -> String {
        format!("{}:{DISCOVERY_PORT}", self.peer.rsplit_once(':').map_or("", |(host, _)| host))
    }
}

impl Cluster {
    pub(super) fn configure(&self, member: &Member, entry: &Entry) -> Result<(), Error> {
        let path = member.directory.join("config.toml");
        // Tokens come from either this file or Keystone, not both.
        let tokens = if self.settings.token.is_none() {
            format!("tokens = {:?}\n", self.tokens())
        } else {
            String::new()
        };
        let lists = self.settings.tuning.iter().filter(|(_, value)| is_list(value));
        let lists: String = lists.map(|(key, value)| format!("{key} = {value}\n")).collect();
        // The default follows the host's cores, so a small host would never test parallel workers, and a
        // large one never a single worker.
        let workers = if member.number.is_multiple_of(2) { 1 } else { 4 };
        let mut config = format!(
            "{lists}[member]\nname = {:?}\ndata_dir = {:?}\n\n[api]\nlisten = \
             {:?}\n{tokens}\n[peer]\nlisten = {:?}\ntls_dir = {:?}\n\n[runtime]\nworkers = \
             {workers}\n\n[log]\nformat = \"human\"\n\n[cluster]\n",
            member.endpoint.name,
            member.data,
            member.address,
            member.peer,
            member.tls_dir(),
        );
        match entry {
            Entry::Bootstrap => config.push_str("bootstrap = true\n"),
            Entry::Token(token, joins) => {
                let file = member.directory.join("token");
                fs::write(&file, token).map_err(Error::file("write", &file))?;
                let peers: Vec<_> = self.members.iter().map(|one| &one.peer).collect();
                let promote = *joins == Joins::AsVoter;
                config.push_str(&format!("join = {peers:?}\ntoken_file = {file:?}\npromote = {promote}\n"));
            }
            Entry::Discovery => {
                let peers: Vec<_> = self.members.iter().map(Member::discovery_address).collect();
                config.push_str(&format!(
                    "\n[discovery]\npeers = {peers:?}\nlisten = {:?}\n",
                    member.discovery_address()
                ));
            }
            Entry::Nothing => {}
        }
        fs::write(&path, config).map_err(Error::file("write", &path))
    }

    /// Replaces a member's join token with `bootstrap = true`, from its next start on.
    pub fn set_bootstrap(&self, name: &str) -> Result<(), Error> {
        self.set_entry(name, &Entry::Bootstrap)
    }

    /// Changes what a member does with an empty data directory, from its next start on.
    pub(crate) fn set_entry(&self, name: &str, entry: &Entry) -> Result<(), Error> {
        self.configure(self.find(name)?, entry)
    }

    /// Switches all members to discovery, from their next start on. Each must have a host of its own.
    pub fn use_discovery(&mut self) -> Result<(), Error> {
        let pki = self.pki();
        for member in &mut self.members {
            member.tls =
                Some(copy_files(&pki, &member.directory.join("ca"), &["ca.pem", "ca.key", "secrets.key"])?);
        }
        self.members.iter().try_for_each(|member| self.configure(member, &Entry::Discovery))
    }

    /// Prepares a second process with a member's certificate and used join token, as on a cloned host.
    /// Clients do not learn of it.
    pub fn duplicate(&mut self, name: &str, host: Placement) -> Result<Member, Error> {
        let original = self.find(name)?;
        let number = original.number;
        let file = original.directory.join("token");
        let token = fs::read_to_string(&file).map_err(Error::file("read", &file))?;
        let name = format!("{name}-clone");
        let tls = copy_files(
            &original.tls_dir(),
            &self.pki().join(&name),
            &[&CERTIFICATE_FILES[..], &SHARED_FILES].concat(),
        )?;
        self.place_next(host);
        let mut clone = self.make(&name, number)?;
        clone.tls = Some(tls);
        self.configure(&clone, &Entry::Token(token, Joins::AsVoter))?;
        Ok(clone)
    }
}

fn copy_files(from: &Path, to: &Path, files: &[&str]) -> Result<PathBuf, Error> {
    fs::create_dir_all(to).map_err(Error::file("create", to))?;
    for file in files {
        fs::copy(from.join(file), to.join(file)).map_err(Error::file("copy", from.join(file)))?;
    }
    Ok(to.to_owned())
}
