//! The kubelets' serving certificates.
//!
//! The owner signs each for the addresses in its records, so no approver has to trust a node's claims. A
//! certificate lasts as long as the CA, and a rotation replaces it. Every node that boots gets one. A master
//! *verifies* them only if all other nodes are known to have one: the owner reaches etcd through the
//! kubelets.

use std::time::Duration;

use certificates::{CertificateAuthority, Request};
use drivers_cloud::kubeadm::Options;
use drivers_core::{DesiredCluster, Error};
use labels::{Flag, KUBEAPI_OPTIONS, KUBELET_CERTIFICATES, KUBELET_OPTIONS, Label};

use super::{
    safe_default::VERIFIED_KUBELETS,
    state::{Machine, Slot, State},
};

/// The certificate and its key are in one file, so that a rotation replaces both at once.
const FILE: &str = "serving.pem";
const PATH: &str = "/etc/jeroboam/serving.pem";
pub(super) const CA_FLAG: &str = "kubelet-certificate-authority";
const REMEDY: &str = "first set the label kubelet_certificates to signed";

/// Returns the flag with which the user manages the certificates.
fn own_flag(kubelet: &[Flag], api_server: &[Flag]) -> Option<&'static str> {
    let has = |flags: &[Flag], own: &str| {
        flags.iter().any(|(name, value)| name.replace('_', "-") == own && value != "false")
    };
    let of_kubelet =
        ["tls-cert-file", "cert-dir", "rotate-server-certificates"].into_iter().find(|own| has(kubelet, own));
    of_kubelet.or(has(api_server, CA_FLAG).then_some(CA_FLAG))
}

/// Returns the kubelet's flags beside the user's.
pub(super) fn flags(options: &Options) -> [(&'static str, &'static str); 2] {
    let path = if own_flag(&options.kubelet, &options.api_server).is_some() { "" } else { PATH };
    [("tls-cert-file", path), ("tls-private-key-file", path)]
}

/// Returns the name and the text of a node's file.
pub(super) fn file(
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
    Ok((FILE, format!("{}\n{}", issued.certificate_pem.trim_end(), issued.key.pem())))
}

/// The state of the certificates that a cluster's labels ask for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    Any,
    Signed,
    Verified,
}

fn managed_by_user(desired: &DesiredCluster) -> Option<&'static str> {
    let of = |label: Label| label.given(&desired.spec.labels).and_then(labels::flags).unwrap_or_default();
    own_flag(&of(KUBELET_OPTIONS), &of(KUBEAPI_OPTIONS))
}

/// Whether a new node is certain to serve such a certificate. A member of an earlier release may write the
/// scripts of an older cluster.
pub(super) fn is_certain(desired: &DesiredCluster) -> bool {
    !KUBELET_CERTIFICATES.is_dormant(&desired.spec) && managed_by_user(desired).is_none()
}

pub(super) fn level(desired: &DesiredCluster) -> Result<Level, Error> {
    if KUBELET_CERTIFICATES.is_dormant(&desired.spec) {
        return Ok(Level::Any);
    }
    match (KUBELET_CERTIFICATES.text(&desired.spec.labels)?, managed_by_user(desired)) {
        (Some(_), Some(flag)) => {
            Err(KUBELET_CERTIFICATES.invalid(format_args!("empty while an option sets --{flag}")).into())
        }
        (Some("signed"), None) => Ok(Level::Signed),
        (_, None) if VERIFIED_KUBELETS.holds(desired)? => Ok(Level::Verified),
        _ => Ok(Level::Any),
    }
}

impl Machine {
    fn verifies_kubelets(&self) -> bool {
        self.control_plane.as_ref().is_some_and(|own| own.verifies_kubelets)
    }
}

impl State {
    /// Returns the nodes whose certificates may be self-signed.
    pub(super) fn with_unsigned_kubelet(&self) -> impl Iterator<Item = &Slot> {
        self.slots
            .values()
            .map(Slot::serving)
            .filter(|slot| !slot.machine.has_signed_kubelet && (slot.is_master() || !slot.has_failed()))
    }

    /// Whether a new server would bring this node closer to `level`.
    pub(super) fn is_below(&self, level: Level, slot: &Slot) -> bool {
        let should_verify =
            level == Level::Verified && slot.is_master() && self.with_unsigned_kubelet().next().is_none();
        (level >= Level::Signed && !slot.machine.has_signed_kubelet)
            || (should_verify && !slot.machine.verifies_kubelets())
    }

    /// Fails if, during a change, one master would verify a kubelet that cannot pass.
    pub(super) fn check_kubelet_change(
        &self,
        before: &DesiredCluster,
        after: &DesiredCluster,
    ) -> Result<(), Error> {
        let starts =
            level(after)? == Level::Verified && level(before)? != Level::Verified && self.slots.len() > 1;
        if let Some(node) = self.with_unsigned_kubelet().next().filter(|_| starts) {
            return Err(Error::Refused(format!(
                "the kubelet of {} could not be verified; {REMEDY}, and then to verified",
                node.name()
            )));
        }
        check_options(before, after, self.masters().any(|slot| slot.machine.verifies_kubelets()))
    }
}

/// Fails if kubelets would get the user's own certificates while a master verifies them.
pub(super) fn check_options(
    before: &DesiredCluster,
    after: &DesiredCluster,
    has_verified: bool,
) -> Result<(), Error> {
    if is_certain(before) && !is_certain(after) && (has_verified || level(before)? == Level::Verified) {
        return Err(Error::Refused(format!(
            "the masters would reject the kubelets' own certificates; {REMEDY}"
        )));
    }
    Ok(())
}
