//! The expiry of every certificate that a member presents or trusts.

use std::path::{Path, PathBuf};

use api::{Condition, RestartScope, Severity};
use drivers_core::Identity;

use super::kind::{self, Refine as _};
use crate::base::{
    certificates::{CA_CERTIFICATE, CERTIFICATE, Validity, read_certificates},
    config::Config,
    reload::ReloadJob,
};

const RENEW_PEER: &str = "run the Ansible role; or run `jeroboam pki renew` on the CA host, and copy ca.pem and \
                          member.pem to the member. No restart is needed";
const RENEW_SERVER: &str = "run the Ansible role if `jeroboam setup` has issued it, and otherwise replace it and \
                            its key. No restart is needed";
const RENEW_AUTHORITY: &str = "put the renewed CA into the file, or remove the old one if nothing uses it, and \
                               restart the member. The Ansible role does that for the CA of `jeroboam setup`";
const RENEW_CLIENT: &str = "put new credentials into the kubeconfig, and restart the member";
const CHECK_CLOCKS: &str = "check the clock of this host, and of the host that issued the certificate";

/// A certificate that a member depends on.
#[derive(Clone, Debug)]
pub(crate) struct Certificate {
    /// Its name in metrics: the setting that leads to it.
    pub(crate) subject: String,
    /// The start of a sentence about it.
    name: String,
    pub(crate) validity: Validity,
    remedy: &'static str,
    /// The file from which a running member takes a replacement.
    reloaded_from: Option<PathBuf>,
    /// Whether its file has a CA that lasts longer, so that this one may be unused.
    has_successor: bool,
}

impl Certificate {
    pub(crate) fn describe(&self, now_s: i64) -> String {
        format!("{} {}", self.name, self.validity.describe(now_s))
    }

    pub(crate) fn condition(&self, now_s: i64) -> Option<Condition> {
        let urgency = self.validity.urgency(now_s)?;
        let severity = if self.has_successor { Severity::Warning } else { urgency };
        let remedy = if now_s < self.validity.from_s { CHECK_CLOCKS } else { self.remedy };
        // Open connections outlast a certificate, so the group works until a member has to connect again.
        let stops_raft = self.subject == PEER && !self.validity.contains(now_s);
        let scope = if stops_raft { RestartScope::Group } else { RestartScope::None };
        Some(
            kind::CERTIFICATE
                .raise(severity, self.describe(now_s), remedy)
                .about(&self.subject)
                .forbidding(scope),
        )
    }

    /// Reads the file again if the member takes replacements from it, and has not refused this one. It blocks.
    pub(super) fn refresh(&mut self, jobs: &[ReloadJob]) {
        let Some(path) = &self.reloaded_from else { return };
        let Some(found) = validity(&self.subject, path).filter(|found| *found != self.validity) else {
            return;
        };
        // The job may not have looked at the new file yet.
        if jobs.iter().filter(|job| job.reads(path)).all(|job| job.prepare().is_ok()) {
            self.validity = found;
        }
    }
}

fn validity(subject: &str, path: &Path) -> Option<Validity> {
    let pem = read_certificates(path).ok()?;
    // The first peer CA is the one that signs. The others are only trusted, whatever their periods.
    if subject == PEER_CA { Validity::of(&pem) } else { Validity::of_chain(&pem) }
}

const PEER: &str = "peer.tls_dir/member.pem";
const PEER_CA: &str = "peer.tls_dir/ca.pem";

/// Returns the certificates of a configuration. It blocks, and leaves out the files that it cannot read.
pub(crate) fn of_config(config: &Config) -> Vec<Certificate> {
    let mut all = Vec::new();
    // With discovery, the members sign their own certificates, and those outlast the CA.
    if let Some(directory) = config.peer.tls_dir.as_ref().filter(|_| config.discovery.is_none()) {
        all.extend(reloaded(PEER, &directory.join(CERTIFICATE), RENEW_PEER));
        all.extend(reloaded(PEER_CA, &directory.join(CA_CERTIFICATE), RENEW_PEER));
    }
    let api = config.api.tls.as_ref().map(|tls| &tls.certificate);
    all.extend(api.and_then(|path| reloaded("api.tls_certificate", path, RENEW_SERVER)));
    let autoscaler = config.autoscaler.as_ref().map(|autoscaler| &autoscaler.tls.certificate);
    let autoscaler = autoscaler.filter(|path| Some(*path) != api);
    all.extend(autoscaler.and_then(|path| reloaded("autoscaler.tls_certificate", path, RENEW_SERVER)));
    for (key, pem) in trusted(config) {
        all.extend(authority(&key, &String::from_utf8_lossy(pem)));
    }
    for (name, server) in config.drivers.attach.iter().flat_map(|settings| &settings.servers) {
        let Identity::Certificate { certificate, .. } = &server.access.identity else { continue };
        all.extend(Validity::of_chain(certificate).map(|validity| Certificate {
            subject: format!("drivers.attach.kubeconfigs/{name}/user"),
            name: format!("the client certificate for the server {name} of drivers.attach.kubeconfigs"),
            validity,
            remedy: RENEW_CLIENT,
            reloaded_from: None,
            has_successor: false,
        }));
    }
    all
}

fn reloaded(subject: &str, path: &Path, remedy: &'static str) -> Option<Certificate> {
    Some(Certificate {
        subject: subject.to_owned(),
        name: path.display().to_string(),
        validity: validity(subject, path)?,
        remedy,
        reloaded_from: Some(path.to_owned()),
        has_successor: false,
    })
}

/// Returns each file of CAs with its key.
fn trusted(config: &Config) -> Vec<(String, &[u8])> {
    let drivers = &config.drivers;
    let marathon = drivers.marathon.as_ref().and_then(|settings| settings.servers.values().next());
    let bucket = config.backup.as_ref().and_then(|schedule| schedule.bucket.as_ref());
    let text = |pem| Option::map(pem, str::as_bytes);
    let mut files = vec![
        ("keystone.cafile".to_owned(), config.keystone.as_ref().and_then(|own| own.authorities.as_deref())),
        (
            "tracing.ca_file".to_owned(),
            text(config.tracing.as_ref().and_then(|own| own.authorities.as_deref())),
        ),
        ("backup.s3_ca_file".to_owned(), text(bucket.and_then(|own| own.authorities.as_deref()))),
        (
            "drivers.marathon.ca_file".to_owned(),
            text(marathon.and_then(|own| own.access.authority.as_deref())),
        ),
    ];
    let clouds =
        [("openstack", drivers.openstack.as_ref().map(|own| &own.cloud)), ("heat", drivers.heat.as_ref())];
    for (name, cloud) in clouds {
        let Some(cloud) = cloud else { continue };
        files.push((format!("drivers.{name}.ca_file"), cloud.authorities.as_deref()));
        if cloud.node_authorities != cloud.authorities {
            files.push((format!("drivers.{name}.node_ca_file"), cloud.node_authorities.as_deref()));
        }
    }
    for (name, server) in drivers.attach.iter().flat_map(|settings| &settings.servers) {
        files.push((format!("drivers.attach.kubeconfigs/{name}"), text(server.access.authority.as_deref())));
    }
    files.into_iter().filter_map(|(key, pem)| Some((key, pem?))).collect()
}

/// Returns the CA of a file that expires first, and the one that expires last.
fn authority(key: &str, pem: &str) -> Vec<Certificate> {
    let certificate = |subject: String, name: String, validity, has_successor| Certificate {
        subject,
        name,
        validity,
        remedy: RENEW_AUTHORITY,
        reloaded_from: None,
        has_successor,
    };
    match *Validity::of_authorities(pem) {
        [] => Vec::new(),
        [only] => vec![certificate(key.to_owned(), format!("the CA in {key}"), only, false)],
        [first, .., last] => vec![
            certificate(format!("{key}/first"), format!("one of the CAs in {key}"), first, true),
            certificate(key.to_owned(), format!("the last CA in {key}"), last, false),
        ],
    }
}
