//! Polls the data directory for checksum mismatches and free space.

use std::{sync::Arc, time::Duration};

use crate::shared::Shared;

const POLL: Duration = Duration::from_millis(100);

/// Runs until the member stops. A checksum mismatch stops it: the same disk may have damaged data that no
/// checksum covers.
pub(crate) async fn run(shared: Arc<Shared>) {
    loop {
        if let Some(error) = shared.store.disk.corruption() {
            return shared.fail(&error.to_string());
        }
        if let Some(space) = shared.store.disk.space() {
            shared.store.space.measured(space, shared.settings.space_reserve);
        }
        tokio::time::sleep(POLL).await;
    }
}
