//! The kubelets' serving certificates.
//!
//! The owner signs each for the addresses in its records, so no approver has to trust a node's claims. A
//! certificate lasts as long as the CA, and a rotation replaces it. Every node that boots gets one. A master
//! *verifies* them only if all other nodes are known to have one: the owner reaches etcd through the
//! kubelets.

use drivers_cloud::kubeadm::Options;
use drivers_core::{DesiredCluster, Error};
use labels::{Flag, KUBEAPI_OPTIONS, KUBELET_CERTIFICATES, KUBELET_OPTIONS, Label};

use super::safe_default::VERIFIED_KUBELETS;
use crate::records::{slot::Slot, state::State};

/// The certificate and its key are in one file, so that a rotation replaces both at once.
pub(crate) const FILE: &str = "serving.pem";
const PATH: &str = "/etc/jeroboam/serving.pem";
pub(crate) const CA_FLAG: &str = "kubelet-certificate-authority";
const REMEDY: &str = "first set the label kubelet_certificates to signed";

/// Returns the flag with which the user manages the certificates.
fn own_flag(kubelet: &[Flag], api_server: &[Flag]) -> Option<&'static str> {
    let has = |flags: &[Flag], own: &str| {
        flags.iter().any(|(name, value)| name.replace('_', "-") == own && value != "false")
    };
    for flag in ["tls-cert-file", "cert-dir", "rotate-server-certificates"] {
        if has(kubelet, flag) {
            return Some(flag);
        }
    }
    has(api_server, CA_FLAG).then_some(CA_FLAG)
}

/// Returns the kubelet's flags beside the user's.
pub(crate) fn flags(options: &Options) -> Vec<(&'static str, &'static str)> {
    if own_flag(&options.kubelet, &options.api_server).is_some() {
        return Vec::new();
    }
    vec![("tls-cert-file", PATH), ("tls-private-key-file", PATH)]
}

/// The state of the certificates that a cluster's labels ask for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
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

pub(crate) fn level(desired: &DesiredCluster) -> Result<Level, Error> {
    if KUBELET_CERTIFICATES.is_dormant(&desired.spec) {
        return Ok(Level::Any);
    }
    let chosen = KUBELET_CERTIFICATES.text(&desired.spec.labels)?;
    if let Some(flag) = managed_by_user(desired) {
        if chosen.is_some() {
            let expected = format!("empty while an option sets --{flag}");
            return Err(KUBELET_CERTIFICATES.invalid(expected).into());
        }
        return Ok(Level::Any);
    }
    if chosen == Some("signed") {
        Ok(Level::Signed)
    } else if VERIFIED_KUBELETS.is_on(desired)? {
        Ok(Level::Verified)
    } else {
        Ok(Level::Any)
    }
}

/// Fails if kubelets would get the user's own certificates while a master verifies them.
pub(crate) fn check_options(
    before: &DesiredCluster,
    after: &DesiredCluster,
    has_verified: bool,
) -> Result<(), Error> {
    let user_takes_over = is_certain(before) && !is_certain(after);
    if user_takes_over && (has_verified || level(before)? == Level::Verified) {
        return Err(Error::Refused(format!(
            "the masters would reject the kubelets' own certificates; {REMEDY}"
        )));
    }
    Ok(())
}

/// Whether a new server would bring this node closer to `level`.
pub(crate) fn is_below(state: &State, level: Level, slot: &Slot) -> bool {
    let lacks_signature = level >= Level::Signed && !slot.machine.has_signed_kubelet;
    let could_verify =
        level == Level::Verified && slot.is_master() && state.with_unsigned_kubelet().next().is_none();
    lacks_signature || (could_verify && !slot.machine.verifies_kubelets())
}

/// Fails if, during a change, one master would verify a kubelet that cannot pass.
pub(crate) fn check_change(
    state: &State,
    before: &DesiredCluster,
    after: &DesiredCluster,
) -> Result<(), Error> {
    let starts_verifying = level(after)? == Level::Verified && level(before)? != Level::Verified;
    // A cluster of one node gets its certificate and its check together.
    if starts_verifying
        && state.slots.len() > 1
        && let Some(node) = state.with_unsigned_kubelet().next()
    {
        return Err(Error::Refused(format!(
            "the kubelet of {} could not be verified; {REMEDY}, and then to verified",
            node.name()
        )));
    }
    let has_verified = state.masters().any(|slot| slot.machine.verifies_kubelets());
    check_options(before, after, has_verified)
}
