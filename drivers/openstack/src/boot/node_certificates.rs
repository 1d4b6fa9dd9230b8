//! Signs the certificates of one node, for its boot or a CA rotation.

use std::time::Duration;

use certificates::{CertificateAuthority, Client, Request};
use drivers_core::Error;

use crate::{
    definitions::kubelet_tls,
    records::{slot::Slot, token::TOKEN_LIFETIME},
};
/// Returns the files with which a node gets its certificates: the CA's key for a master, and a short-lived
/// certificate for a worker.
pub(crate) fn credentials(
    signer: &CertificateAuthority,
    slot: &Slot,
    now_ms: u64,
) -> Result<Vec<(&'static str, String)>, Error> {
    if slot.is_master() {
        return Ok(vec![("ca.key", signer.key().pem().to_owned())]);
    }
    let name = format!("system:node:{}", slot.name());
    let organization = "system:nodes".to_owned();
    let issued = signer.issue_client(&Client { name, organization, now_ms, valid: TOKEN_LIFETIME });
    let issued = issued.map_err(|error| Error::Refused(error.to_string()))?;
    Ok(vec![("node.key", issued.key.pem().to_owned()), ("node.crt", issued.certificate_pem)])
}

/// Returns the name and the text of a node's file.
pub(crate) fn of_kubelet(
    signer: &CertificateAuthority,
    slot: &Slot,
    now_ms: u64,
) -> Result<(&'static str, String), Error> {
    let addresses = [&slot.addresses.fixed, &slot.addresses.ipv6, &slot.addresses.floating]
        .into_iter()
        .flatten()
        .cloned();
    let request = Request {
        name: slot.name(),
        names: [slot.name()].into_iter().chain(addresses).collect(),
        now_ms,
        valid: Duration::MAX,
    };
    let issued = signer.issue_server(&request).map_err(|error| Error::Refused(error.to_string()))?;
    Ok((kubelet_tls::FILE, format!("{}\n{}", issued.certificate_pem.trim_end(), issued.key.pem())))
}
