//! Loads and commits a cluster's records for its owner, and runs the passes over its cloud resources.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use drivers_core::{DesiredCluster, Error, ledger::LedgerStore};
use infrastructure::{Change, Ledger, Reconciler, Report, Role, Spec, spec::NodeId};
use model::{command::RowChange, ledger::digest};
use openstack_client::Session;
use secrets::Secret;

use super::caches::Caches;
use crate::{
    base::settings::Settings,
    boot::user_data,
    kubernetes::control,
    records::{head::Kept, rows::HEAD, slot::Boot, state::State, token::Token},
};

const MAX_KEPT: usize = 50;

/// A cluster's records as last read or written.
struct Stored {
    state: State,
    rows: BTreeMap<String, Vec<u8>>,
    /// The revision of the row [`HEAD`].
    revision: u64,
    /// The tokens that this pass has issued, by the serial of their server. Only their digests are stored.
    tokens: BTreeMap<u64, Secret>,
}

/// The access of one call to its cluster's ledger.
pub(crate) struct Owner<'a> {
    store: &'a dyn LedgerStore,
    settings: &'a Settings,
    desired: &'a DesiredCluster,
    epoch: u64,
    stored: Mutex<Stored>,
}

impl<'a> Owner<'a> {
    pub(crate) async fn load(
        desired: &'a DesiredCluster,
        epoch: u64,
        settings: &'a Settings,
    ) -> Result<Self, Error> {
        let store = desired.ledger.store()?;
        let rows = store.rows(desired.id, "").await?;
        let mut state = State::decode(&rows)?;
        let revision = rows.iter().find(|row| row.name == HEAD).map_or(0, |row| row.revision);
        // They are encoded first, so that the next save writes what synchronizing has changed.
        let rows = state.encode()?;
        state.synchronize();
        let stored = Stored { state, rows, revision, tokens: BTreeMap::new() };
        Ok(Self { store, settings, desired, epoch, stored: Mutex::new(stored) })
    }

    fn stored(&self) -> MutexGuard<'_, Stored> {
        self.stored.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn state(&self) -> State {
        self.stored().state.clone()
    }

    /// Returns the changes that lead to `rows`.
    pub(crate) fn changes(&self, rows: &BTreeMap<String, Vec<u8>>) -> Vec<RowChange> {
        let stored = self.stored();
        let change = |name: &String, value| RowChange {
            name: name.clone(),
            expected_revision: (name == HEAD).then_some(stored.revision),
            value,
        };
        let mut changes = Vec::new();
        for (name, value) in rows {
            // The head is always written, because its revision orders the owner's writes.
            if name == HEAD || stored.rows.get(name) != Some(value) {
                changes.push(change(name, Some(value.clone())));
            }
        }
        for name in stored.rows.keys() {
            if !rows.contains_key(name) {
                changes.push(change(name, None));
            }
        }
        changes
    }

    /// Writes the rows that differ, unless an earlier call's write has arrived since they were read. Returns
    /// the state as written.
    pub(crate) async fn save(&self, mut state: State, secret: Option<Secret>) -> Result<State, Error> {
        state.synchronize();
        let rows = state.encode()?;
        if rows == self.stored().rows {
            return Ok(state);
        }
        let changes = self.changes(&rows);
        let revision = self.store.write(self.desired.id, self.epoch, changes, secret).await?;
        let mut stored = self.stored();
        stored.state = state.clone();
        stored.rows = rows;
        stored.revision = revision;
        Ok(state)
    }

    /// Makes one pass from the saved state. Without a spec, it deletes everything.
    pub(crate) async fn pass(
        &self,
        session: &Session,
        caches: &Caches,
        spec: Option<&Spec>,
    ) -> Result<Report, Error> {
        let cluster = self.desired.id.to_string();
        let ledger = self.stored().state.ledger.clone();
        let mut cache = caches.take(self.desired.id, self.epoch);
        let report = Reconciler::new(session, &cluster).pass(self, spec, &ledger, &mut cache).await?;
        caches.put(self.desired.id, self.epoch, cache, self.store.now_ms());
        Ok(report)
    }

    /// Creates the join token of the server with this serial.
    fn issue_token(&self, state: &mut State, node: NodeId, serial: u64, now_ms: u64) -> Result<(), Error> {
        let secret = Secret::password().map_err(|error| Error::Broken(error.to_string()))?;
        let token = Token {
            node,
            serial,
            issued_ms: now_ms,
            claim: None,
            boot: Boot::Waiting,
            writes: 0,
            heartbeat: None,
            has_rehearsed: false,
            log: String::new(),
        };
        state.tokens.insert(digest(secret.text().unwrap_or_default()), token);
        self.stored().tokens.insert(serial, secret);
        Ok(())
    }
}

impl infrastructure::Owner for Owner<'_> {
    type Error = Error;

    fn invalid(error: infrastructure::InvalidChange) -> Error {
        Error::Broken(error.to_string())
    }

    fn now_ms(&self) -> u64 {
        self.store.now_ms()
    }

    fn user_data(&self, _: &NodeId, attempt: u64) -> String {
        let stored = self.stored();
        let Some(config) = &stored.state.config else { return String::new() };
        let Some(secret) = stored.tokens.get(&attempt).and_then(Secret::text) else { return String::new() };
        let token = format!("{}.{secret}", self.desired.id);
        user_data::render(self.settings, config, &token)
    }

    async fn may_write(&self) -> bool {
        if control::is_final(self.desired) {
            return true;
        }
        let state = self.state();
        Box::pin(control::require_control(self.settings, self.desired, &state)).await.is_ok()
    }

    async fn commit(&self, changes: Vec<Change>) -> Result<Ledger, Error> {
        let mut state = self.state();
        let now_ms = self.store.now_ms();
        state.change(now_ms, &changes)?;
        for change in changes {
            match change {
                Change::Keep(_, sentence) => {
                    let operation = state.head.operation.clone();
                    state.head.kept.insert(0, Kept { operation, sentence });
                    state.head.kept.truncate(MAX_KEPT);
                }
                Change::Intend { serial, role: Role::Server(node), .. } => {
                    self.issue_token(&mut state, node, serial, now_ms)?;
                }
                _ => {}
            }
        }
        let saved = self.save(state, None).await?;
        Ok(saved.ledger)
    }
}
