//! Encodes a cluster's records as rows of its ledger, and reads them back.

use std::collections::BTreeMap;

use drivers_core::{DesiredCluster, Error};
use infrastructure::{Entry, Failure, Ledger, Role};
use model::ledger::{LedgerRow, TOKEN_PREFIX, TUNNEL};
use serde::{Serialize, de::DeserializeOwned};

use super::{head::Head, slot::Slot, state::State, token::Credential};

pub(crate) const HEAD: &str = "head";
pub(crate) const CONFIG: &str = "config";
const SLOT: &str = "node/";
const ENTRY: &str = "resource/";
const FAILURE: &str = "failure/";

/// Returns the name of a node's row; with an empty index, the prefix of its group's rows.
pub(crate) fn slot_row(group: &str, index: impl std::fmt::Display) -> String {
    format!("{SLOT}{group}/{index}")
}

pub(crate) fn decode<T: DeserializeOwned>(row: &LedgerRow) -> Result<T, Error> {
    serde_json::from_slice(&row.value)
        .map_err(|error| Error::Refused(format!("cannot read the ledger's row {}: {error}", row.name)))
}

pub(crate) fn encode(record: &impl Serialize) -> Result<Vec<u8>, Error> {
    serde_json::to_vec(record)
        .map_err(|error| Error::Refused(format!("cannot encode a row of the ledger: {error}")))
}

/// Reads a cluster's records.
pub(crate) async fn read(desired: &DesiredCluster) -> Result<State, Error> {
    let mut state = State::decode(&desired.ledger.store()?.rows(desired.id, "").await?)?;
    state.synchronize();
    Ok(state)
}

impl State {
    /// Decodes rows, which need not be all of the cluster's.
    pub(crate) fn decode(rows: &[LedgerRow]) -> Result<Self, Error> {
        let mut state = Self::default();
        let mut entries = Vec::<Entry>::new();
        let mut failures = BTreeMap::new();
        for row in rows {
            let kind_length = row.name.find('/').map_or(row.name.len(), |slash| slash + 1);
            let (kind, key) = row.name.split_at(kind_length);
            match kind {
                HEAD => state.head = decode(row)?,
                CONFIG => state.config = Some(decode(row)?),
                TUNNEL => state.tunnel = Some(String::from_utf8_lossy(&row.value).into_owned()),
                SLOT => {
                    let slot: Slot = decode(row)?;
                    state.slots.insert(slot.id.clone(), slot);
                }
                TOKEN_PREFIX => match decode(row)? {
                    Credential::Boot(token) => {
                        state.tokens.insert(key.to_owned(), token);
                    }
                    Credential::Rotation(follower) => {
                        state.followers.insert(key.to_owned(), follower);
                    }
                },
                ENTRY => entries.push(decode(row)?),
                FAILURE => {
                    let (role, failure): (Role, Failure) = decode(row)?;
                    failures.insert(role, failure);
                }
                _ => {
                    return Err(Error::Refused(format!(
                        "the ledger's row {} is from a later release; upgrade this member",
                        row.name
                    )));
                }
            }
        }
        state.ledger = Ledger::restore(entries, failures, state.head.next_serial);
        Ok(state)
    }

    /// Returns the values of all rows by name.
    pub(crate) fn encode(&self) -> Result<BTreeMap<String, Vec<u8>>, Error> {
        let mut rows = BTreeMap::new();
        let head = Head { next_serial: self.ledger.next_serial(), ..self.head.clone() };
        rows.insert(HEAD.to_owned(), encode(&head)?);
        if let Some(config) = &self.config {
            rows.insert(CONFIG.to_owned(), encode(config)?);
        }
        if let Some(digest) = &self.tunnel {
            rows.insert(TUNNEL.to_owned(), digest.clone().into_bytes());
        }
        for (id, slot) in &self.slots {
            rows.insert(slot_row(&id.group, id.index), encode(slot)?);
        }
        for (digest, token) in &self.tokens {
            rows.insert(format!("{TOKEN_PREFIX}{digest}"), encode(token)?);
        }
        for (digest, follower) in &self.followers {
            rows.insert(format!("{TOKEN_PREFIX}{digest}"), encode(follower)?);
        }
        for entry in self.ledger.entries() {
            rows.insert(format!("{ENTRY}{}", entry.serial), encode(entry)?);
        }
        for (role, failure) in self.ledger.failures() {
            rows.insert(format!("{FAILURE}{role}"), encode(&(role, failure))?);
        }
        Ok(rows)
    }
}
