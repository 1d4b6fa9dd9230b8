//! Passes a cluster's Keystone trust to its masters: with the boot script, and after a rotation in a Secret
//! that they watch.

use drivers_core::{Error, Trust};
use serde_json::json;

use super::api::Api;

/// Returns the JSON that `entrust` in `drivers/boot/src/common.sh` reads.
pub(crate) fn encode(trust: &Trust) -> String {
    let fields = json!({
        "jeroboam.auth_url": trust.auth_url,
        "jeroboam.trustee_user_id": trust.trustee_user_id,
        "jeroboam.trustee_password": trust.trustee_password,
        "jeroboam.trust_id": trust.trust_id,
    });
    fields.to_string()
}

pub(crate) async fn install(api: &Api<'_>, trust: &Trust) -> Result<(), Error> {
    api.write_secret("jeroboam-trust", "trust", &encode(trust)).await
}
