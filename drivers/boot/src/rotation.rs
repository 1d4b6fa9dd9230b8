//! The node metadata for a two-phase CA rotation, which `authorities.sh` reads.
//!
//! First nodes trust both CAs and keep their old certificates. When all have confirmed that, they get the new
//! CA only. Each phase's metadata is complete, so a node can skip a phase.

use certificates::CertificateAuthority;
use drivers_core::{CertificateAuthorities, Error};
use model::cluster_secrets::Purpose;
use serde_json::{Map, Value, json};

/// The phase in which nodes trust both CAs.
pub const BOTH: &str = "both";
/// The phase in which nodes have only the new CA.
pub const NEW: &str = "new";
/// The metadata key of the CA's private key, which Kubernetes workers must not get.
pub const KEY: &str = "jeroboam.ca.key";

/// The longest Nova metadata value, in characters.
const METADATA_VALUE_MAX: usize = 255;
/// The number of values that certificates are split into. It is fixed, because Nova removes and updates keys
/// in separate requests.
const CHUNKS: usize = 8;

/// Returns the metadata for the phase [`BOTH`].
pub async fn both(authorities: &CertificateAuthorities) -> Result<Map<String, Value>, Error> {
    metadata(&authorities.trusted(Purpose::Cluster), &authorities.open(Purpose::Cluster).await?)
}

/// Returns the metadata for the phase [`NEW`].
pub fn new_only(new: &CertificateAuthority) -> Result<Map<String, Value>, Error> {
    metadata(new.certificate_pem(), new)
}

fn metadata(trusted: &str, signer: &CertificateAuthority) -> Result<Map<String, Value>, Error> {
    let mut metadata = Map::from_iter([(KEY.to_owned(), json!(signer.key().pem()))]);
    let mut rest = trusted;
    for number in 0..CHUNKS {
        let (text, after) = rest.split_at_checked(METADATA_VALUE_MAX).unwrap_or((rest, ""));
        metadata.insert(format!("jeroboam.ca.{number}"), json!(text));
        rest = after;
    }
    if rest.is_empty() {
        Ok(metadata)
    } else {
        Err(Error::Refused("the CA certificates are too long for the nodes' metadata".to_owned()))
    }
}
