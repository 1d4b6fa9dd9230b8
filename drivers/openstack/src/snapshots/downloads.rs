//! Limits the parts of a snapshot that one restoring master fetches.
//!
//! The counts are in memory, because a log entry for each part would cost more than it saves. A new owner
//! starts them again.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

use drivers_core::Error;
use tokio::{sync::Semaphore, time::Instant};

use crate::records::token::TOKEN_LIFETIME;

/// A master fetches one part at a time, but may repeat a request that is still running.
const CONCURRENT: usize = 2;
/// The reads for each part, and the further ones for lost responses.
const PER_PART: u32 = 3;
const SPARE: u32 = 100;
const MAX_MASTERS: usize = 10_000;

#[derive(Debug)]
struct Download {
    began: Instant,
    running: Semaphore,
    reads: AtomicU32,
}

impl Download {
    fn new() -> Self {
        Self { began: Instant::now(), running: Semaphore::new(CONCURRENT), reads: AtomicU32::new(0) }
    }
}

/// The downloads by the digest of their master's token.
#[derive(Debug, Default)]
pub(crate) struct Downloads(Mutex<BTreeMap<String, Arc<Download>>>);

impl Downloads {
    fn of(&self, token: &str) -> Option<Arc<Download>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, download| download.began.elapsed() < TOKEN_LIFETIME);
        if all.len() >= MAX_MASTERS && !all.contains_key(token) {
            return None;
        }
        let download = all.entry(token.to_owned()).or_insert_with(|| Arc::new(Download::new()));
        Some(Arc::clone(download))
    }

    /// Runs the read of one of `parts`. A failure of the store is not counted.
    pub(crate) async fn run<T>(
        &self,
        token: &str,
        parts: u32,
        read: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let busy = || Error::Busy {
            reason: "too many parts of snapshots are being fetched".to_owned(),
            retry_after: Duration::from_secs(1),
        };
        let download = self.of(token).ok_or_else(busy)?;
        let _running = download.running.try_acquire().map_err(|_| busy())?;
        let max_reads = parts.saturating_mul(PER_PART).saturating_add(SPARE);
        if download.reads.load(Relaxed) >= max_reads {
            return Err(Error::Refused(
                "this master has fetched the snapshot too often; retry the restore".to_owned(),
            ));
        }
        download.reads.fetch_add(1, Relaxed);
        let result = read.await;
        if result.is_err() {
            download.reads.fetch_sub(1, Relaxed);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use drivers_core::Class;
    use futures::future::{err, join_all, ok};

    use super::*;

    #[tokio::test]
    async fn a_master_has_a_limit_at_a_time_and_in_total() {
        let downloads = Downloads::default();
        let slow = async || {
            tokio::task::yield_now().await;
            Ok(())
        };
        let results = join_all(["a", "a", "a", "b"].map(|token| downloads.run(token, 10, slow()))).await;
        assert_eq!(Vec::from_iter(results.iter().map(Result::is_ok)), [true, true, false, true]);
        for _ in 2..130 {
            assert_eq!(
                downloads.run::<()>("a", 10, err(Error::Broken(String::new()))).await.unwrap_err().class(),
                Class::Broken
            );
            downloads.run("a", 10, ok(())).await.unwrap();
        }
        assert_eq!(downloads.run("a", 10, ok(())).await.unwrap_err().class(), Class::Refused);
        downloads.run("b", 10, ok(())).await.unwrap();
    }
}
