//! Each master's own settings: the encryption of Secrets, profiling, the check of kubelets, and further names
//! of the API.
//!
//! Every master that boots can *read* encrypted Secrets, whatever the labels say, and with the keys of all
//! [sets](crate::records::key_sets). So no restore of a snapshot makes them unreadable. A master *writes* them
//! only if all others are known to read them.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use drivers_cloud::kubeadm::Options;
use drivers_core::{DesiredCluster, Error};
use labels::{API_SERVER_CERT_SANS, KUBEAPI_OPTIONS, SECRETS_ENCRYPTION};
use model::version::VERSIONED_SPECS;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{
    kubelet_tls::{self, Level},
    safe_default::{ENCRYPTION, NO_PROFILING},
};
use crate::records::{
    key_sets::{KeySet, KeySets},
    slot::{ControlPlane, Machine},
};

/// With this flag, the user manages the encryption.
const PROVIDER_FLAG: &str = "encryption-provider-config";

/// Whether the cluster has the safe defaults.
pub(super) fn is_new(desired: &DesiredCluster) -> bool {
    desired.spec.created_version >= VERSIONED_SPECS
}

fn has_own_provider(flags: &[labels::Flag]) -> bool {
    flags.iter().any(|(name, _)| name.replace('_', "-") == PROVIDER_FLAG)
}

fn names_own_provider(desired: &DesiredCluster) -> bool {
    let flags = KUBEAPI_OPTIONS.given(&desired.spec.labels).and_then(labels::flags);
    flags.is_some_and(|flags| has_own_provider(&flags))
}

pub(crate) fn should_encrypt(desired: &DesiredCluster) -> bool {
    matches!(of(desired), Ok(Some(ControlPlane { encrypts: true, .. })))
}

/// Fails if new masters could not read the Secrets that the present ones have written.
pub(crate) fn check_provider(
    before: &DesiredCluster,
    after: &DesiredCluster,
    has_encrypted: bool,
) -> Result<(), Error> {
    let may_be_encrypted = has_encrypted || !SECRETS_ENCRYPTION.is_dormant(&after.spec);
    if !may_be_encrypted || names_own_provider(before) == names_own_provider(after) {
        return Ok(());
    }
    Err(Error::Refused(format!(
        "--{PROVIDER_FLAG} cannot be added or removed, because encrypted Secrets would become unreadable"
    )))
}

/// Returns a set's key for Secrets, as the API server reads it. Its derivation is a stored format.
pub(crate) fn secrets_key(set: &KeySet) -> Value {
    let key = Sha256::new_with_prefix("jeroboam secrets\0").chain_update(&set.etcd_key).finalize();
    json!({"name": set.name, "secret": STANDARD.encode(key)})
}

/// Returns the API server's `EncryptionConfiguration`. `drivers/boot/src/rotation-keys.sh` edits its text.
pub(crate) fn encryption_file(machine: &Machine, options: &Options, sets: &KeySets) -> Option<String> {
    if has_own_provider(&options.api_server) {
        return None;
    }
    let plain = json!({"identity": {}});
    let encrypted = json!({"secretbox": {"keys": Vec::from_iter(sets.all().map(secrets_key))}});
    // The first one writes.
    let providers = if machine.encrypts() { [encrypted, plain] } else { [plain, encrypted] };
    let resources = json!([{"resources": ["secrets"], "providers": providers}]);
    let file = json!({
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "EncryptionConfiguration",
        "resources": resources,
    });
    Some(file.to_string())
}

/// Returns `None` for a cluster that is older than these labels. A member of an earlier release may write its
/// masters' scripts.
pub(crate) fn of(desired: &DesiredCluster) -> Result<Option<ControlPlane>, Error> {
    if SECRETS_ENCRYPTION.is_dormant(&desired.spec) {
        return Ok(None);
    }
    let labels = &desired.spec.labels;
    let is_own = names_own_provider(desired);
    if is_own && SECRETS_ENCRYPTION.boolean(labels)?.is_some() {
        let expected = format!("empty while kubeapi_options has --{PROVIDER_FLAG}");
        return Err(SECRETS_ENCRYPTION.invalid(expected).into());
    }
    Ok(Some(ControlPlane {
        encrypts: !is_own && ENCRYPTION.is_on(desired)?,
        profiling: !NO_PROFILING.is_on(desired)?,
        verifies_kubelets: kubelet_tls::level(desired)? == Level::Verified,
        names: API_SERVER_CERT_SANS.list(labels)?.into_iter().map(str::to_owned).collect(),
    }))
}
