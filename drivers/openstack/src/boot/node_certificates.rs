//! Signs the certificates of one node, for its boot or a CA rotation.

use std::time::Duration;

use certificates::{CertificateAuthority, Client, Request};
use drivers_core::Error;

use super::file::NodeFile;
use crate::{
    definitions::kubelet_tls,
    records::{key_sets::KeySet, slot::Slot, token::TOKEN_LIFETIME},
};

/// Returns the files with which a node gets its certificates: the CA's key for a master, and a short-lived
/// certificate for a worker.
pub(crate) fn credentials(
    signer: &CertificateAuthority,
    slot: &Slot,
    now_ms: u64,
) -> Result<Vec<NodeFile>, Error> {
    if slot.is_master() {
        return Ok(vec![NodeFile::new("ca.key", signer.key().pem())]);
    }
    let client = Client {
        name: format!("system:node:{}", slot.name()),
        organization: "system:nodes".to_owned(),
        now_ms,
        valid: TOKEN_LIFETIME,
    };
    let issued = signer.issue_client(&client).map_err(|error| Error::Refused(error.to_string()))?;
    Ok(vec![NodeFile::new("node.key", issued.key.pem()), NodeFile::new("node.crt", issued.certificate_pem)])
}

/// Returns the file with the kubelet's serving certificate and its key.
pub(crate) fn of_kubelet(signer: &CertificateAuthority, slot: &Slot, now_ms: u64) -> Result<NodeFile, Error> {
    let mut names = vec![slot.name()];
    names.extend(slot.addresses.fixed.clone());
    names.extend(slot.addresses.ipv6.clone());
    names.extend(slot.addresses.floating.clone());
    let request = Request { name: slot.name(), names, now_ms, valid: Duration::MAX };
    let issued = signer.issue_server(&request).map_err(|error| Error::Refused(error.to_string()))?;
    let text = format!("{}\n{}", issued.certificate_pem.trim_end(), issued.key.pem());
    Ok(NodeFile::new(kubelet_tls::FILE, text))
}

/// Returns the files with which a master accepts a set beside its own.
pub(crate) fn of_set(set: &KeySet) -> Vec<NodeFile> {
    let file = |suffix: &str, text: &str| NodeFile::new(format!("{}.{suffix}", set.name), text);
    let mut files = vec![file("etcd.key", &set.etcd_key), file("accounts.key", &set.accounts_key)];
    files.extend(set.etcd_certificate.iter().map(|certificate| file("etcd.crt", certificate)));
    files
}
