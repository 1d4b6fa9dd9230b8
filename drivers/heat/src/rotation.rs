//! Two-phase CA rotation, with one stack update per phase.
//!
//! Nodes read each phase ([`rotation`]) from their server's metadata, and signal success or failure. Heat
//! waits up to 15 minutes for that.
//!
//! The stack records the progress, as the phase parameter and the operation tag, so a new owner resumes. A
//! new operation starts over. After a stuck rotation it first clears the phase, because only a change of
//! phase gives the nodes new signal tokens.

use certificates::CertificateAuthority;
use drivers_boot::rotation::{self, BOTH, NEW};
use drivers_core::{DesiredCluster, Error, Mark};
use model::cluster_secrets::Purpose;
use serde_json::{Map, Value, json};

use crate::{coe::Coe, stack::Stack};

/// The parameter that holds the current phase.
pub(super) const PHASE: &str = "rotation";

/// The stack parameters for each phase.
pub(super) struct Rotation {
    both: Value,
    new: Value,
}

impl Rotation {
    /// Prepares a cluster's rotation. Returns `None` if its nodes use no CA.
    pub(super) async fn of(desired: &DesiredCluster) -> Result<Option<Self>, Error> {
        let refused = |message: &str| Err(Error::Refused(message.to_owned()));
        let Some(new) = desired.authorities.coming(Purpose::Cluster).await? else {
            return refused(
                "cannot rotate credentials: driver heat rotates only the Keystone trust, and trusts are not \
                 configured",
            );
        };
        if !Coe::of(&desired.coe)?.api(&desired.template)?.secured {
            return Ok(None);
        }
        let both = rotation::both(&desired.authorities).await?;
        Ok(Some(Self { both: json!({ PHASE: BOTH, "authority": both }), new: new_only(&new)? }))
    }

    /// Returns the next update request, which is empty once this operation has finished the rotation.
    pub(super) fn next(&self, mark: &Mark, stack: &Stack) -> Result<Map<String, Value>, Error> {
        let Some(phase) = stack.parameter(PHASE) else {
            let message = "cannot rotate the CA: the cluster's nodes predate support for CA rotation; \
                           create a new cluster";
            return Err(Error::Refused(message.to_owned()));
        };
        let parameters = match (phase.as_str(), stack.is_of(mark)) {
            (NEW, true) => return Ok(Map::new()),
            (BOTH, true) => self.new.clone(),
            (BOTH, false) => json!({ PHASE: "" }),
            _ => self.both.clone(),
        };
        Ok(Map::from_iter([("parameters".to_owned(), parameters)]))
    }
}

/// Returns the parameters of the last phase, which also give the new CA to future nodes.
fn new_only(new: &CertificateAuthority) -> Result<Value, Error> {
    let certificate = new.certificate_pem();
    let key = new.key();
    Ok(json!({
        PHASE: NEW,
        "authority": rotation::new_only(new)?,
        "ca_certificate": certificate,
        "ca_key": key.pem(),
    }))
}
