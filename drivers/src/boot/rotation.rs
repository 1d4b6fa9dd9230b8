//! What machines are told of other authorities, in two phases (`authorities.sh` reads it).
//!
//! First they trust the old authority and the new one, and go on to show what the old one has signed. When all have said so they get the new one
//! alone. It is complete each time, so whoever missed a phase misses nothing.

use certificates::Authority;
use model::safe::Purpose;
use serde_json::{Map, Value, json};

use crate::{authorities::Authorities, error::Error};

/// The phase in which they trust both authorities.
pub(crate) const BOTH: &str = "both";
/// That in which they have the new one alone.
pub(crate) const NEW: &str = "new";
/// Under this name stands the key, which is not for minions of Kubernetes.
pub(crate) const KEY: &str = "jeroboam.ca.key";

/// Characters of one text that Nova tells a machine.
const LONGEST: usize = 255;
/// Texts that certificates are cut into: always as many, because Nova takes away in one request what it changes in another.
const TEXTS: usize = 8;

/// Their metadata in the phase [`BOTH`].
pub(crate) async fn both(authorities: &Authorities) -> Result<Map<String, Value>, Error> {
    told(&authorities.trusted(Purpose::Cluster), &authorities.open(Purpose::Cluster).await?)
}

/// Their metadata in the phase [`NEW`].
pub(crate) fn alone(new: &Authority) -> Result<Map<String, Value>, Error> {
    told(new.certificate_pem(), new)
}

fn told(trusted: &str, signer: &Authority) -> Result<Map<String, Value>, Error> {
    let mut told = Map::from_iter([(KEY.to_owned(), json!(signer.key().pem()))]);
    let mut rest = trusted;
    for number in 0..TEXTS {
        let (text, after) = rest.split_at_checked(LONGEST).unwrap_or((rest, ""));
        told.insert(format!("jeroboam.ca.{number}"), json!(text));
        rest = after;
    }
    if rest.is_empty() { Ok(told) } else { Err(Error::Refused("the certificates of the authorities are too long".to_owned())) }
}
