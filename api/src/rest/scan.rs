//! Runs long reads so that they delay neither the other requests and the conductor, nor each other.
//!
//! A scan is a series of short steps. The first few run in place, which completes most lists. The rest run in
//! slices, off the runtime's workers. Projects take turns slice by slice, so a project with many scans waits
//! only for itself. A scan ends at its request's deadline, and between two slices if the client has
//! disconnected.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
};

use raft::platform::blocking;
use tokio::{
    sync::{Mutex, OwnedMutexGuard, Semaphore},
    time::{Instant, timeout_at},
};

use crate::error::Error;

/// The steps that run in place: enough for a page of 1,000 rows in an indexed order.
const FIRST_STEPS: usize = 9;

/// The steps of a slice, a few milliseconds of work.
const SLICE_STEPS: usize = 32;

/// Projects are hashed to this many queues, which bounds the memory. Two projects in one queue share their
/// turns.
const QUEUES: usize = 256;

/// Concurrent reads of the whole state, which only operators request.
const WHOLE_READS: usize = 2;

/// Keeps the project's next large page waiting.
pub(crate) type PageLock = Option<Arc<OwnedMutexGuard<()>>>;

/// The turns of one member's scans.
#[derive(Debug)]
pub(crate) struct Scans {
    queues: [Mutex<()>; QUEUES],
    pages: [Arc<Mutex<()>>; QUEUES],
    slices: Semaphore,
    whole_reads: Semaphore,
    large_step: Mutex<()>,
}

/// Scans get at most half of the cores.
impl Default for Scans {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let slices = Semaphore::new((cores / 2).clamp(1, 16));
        Self {
            queues: std::array::from_fn(|_| Mutex::new(())),
            pages: std::array::from_fn(|_| Arc::default()),
            slices,
            whole_reads: Semaphore::new(WHOLE_READS),
            large_step: Mutex::new(()),
        }
    }
}

/// Runs the scans of one request.
#[derive(Clone, Debug)]
pub(crate) struct Scanner {
    scans: Arc<Scans>,
    queue: usize,
    deadline: Instant,
}

impl Scanner {
    pub(crate) fn new(scans: Arc<Scans>, project: &str, deadline: Instant) -> Self {
        let mut hasher = DefaultHasher::new();
        project.hash(&mut hasher);
        Self { scans, queue: usize::try_from(hasher.finish() % QUEUES as u64).unwrap_or_default(), deadline }
    }

    /// Calls `step`, which reads about a hundred rows, until it returns a result.
    ///
    /// # Errors
    /// The error of `step`, or 503 at the deadline.
    pub(crate) async fn run<T>(&self, step: impl FnMut() -> Result<Option<T>, Error>) -> Result<T, Error> {
        Ok(self.run_weighted(|| false, step).await?.0)
    }

    /// Like [`Self::run`], but while `is_heavy`, each step is a slice of its own: a hundred rows may be
    /// megabytes.
    ///
    /// A project's heavy scans also wait for each other, until the returned lock is dropped or a scan turns
    /// out to be long. If they all took turns, each would hold a part of its page, and most would be refused
    /// for lack of memory.
    pub(crate) async fn run_weighted<T>(
        &self,
        is_heavy: impl Fn() -> bool,
        mut step: impl FnMut() -> Result<Option<T>, Error>,
    ) -> Result<(T, PageLock), Error> {
        for _ in 0..FIRST_STEPS {
            if is_heavy() {
                break;
            }
            if let Some(result) = step()? {
                return Ok((result, None));
            }
        }
        let pages = Arc::clone(&self.scans.pages[self.queue]);
        let mut lock = if is_heavy() {
            timeout_at(self.deadline, pages.lock_owned()).await.ok().map(Arc::new)
        } else {
            None
        };
        let mut slices = 0;
        loop {
            let steps = if is_heavy() { 1 } else { SLICE_STEPS };
            let run_steps = || (0..steps).find_map(|_| step().transpose());
            if let Some(result) = self.slice(run_steps).await? {
                return Ok((result?, lock));
            }
            slices += 1;
            if slices >= FIRST_STEPS {
                lock = None;
            }
            // Lets the server notice a closed connection.
            tokio::task::yield_now().await;
        }
    }

    /// Runs some milliseconds of work in the project's next turn, off the runtime's workers.
    ///
    /// # Errors
    /// 503 at the deadline.
    pub(crate) async fn slice<T>(&self, work: impl FnOnce() -> T) -> Result<T, Error> {
        let turn = async { (self.scans.queues[self.queue].lock().await, self.scans.slices.acquire().await) };
        match timeout_at(self.deadline, turn).await {
            Ok(_turn) if Instant::now() < self.deadline => Ok(blocking(work)),
            _ => Err(Error::busy(
                "reading this list took too long; sort it by id or name without a filter, or retry later",
            )),
        }
    }

    /// Lets the other requests run before a step that parses megabytes. A small request then waits for one
    /// such step, not for all that arrived before it.
    pub(crate) async fn give_way(&self) {
        let _turn = timeout_at(self.deadline, self.scans.large_step.lock()).await;
        tokio::task::yield_now().await;
    }

    /// Runs a read that cannot be divided, such as the digest of the state.
    ///
    /// # Errors
    /// 503 if other such reads last until the deadline.
    pub(crate) async fn whole<T>(&self, read: impl FnOnce() -> T) -> Result<T, Error> {
        let turn = timeout_at(self.deadline, self.scans.whole_reads.acquire()).await;
        let _turn =
            turn.map_err(|_| Error::busy("other requests are reading the whole state; retry later"))?;
        Ok(blocking(read))
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::mpsc, time::Duration};

    use futures::future::join_all;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(60);

    fn scanner(scans: &Arc<Scans>, project: &str) -> Scanner {
        Scanner::new(Arc::clone(scans), project, Instant::now() + PATIENCE)
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_during_a_slice() {
        let scan = tokio::spawn(async {
            let mut done = 0;
            let step = || {
                done += 1;
                if done <= FIRST_STEPS {
                    return Ok(None);
                }
                let (sender, receiver) = mpsc::channel();
                tokio::spawn(async move { sender.send(()) });
                Ok(Some(receiver.recv_timeout(PATIENCE)))
            };
            scanner(&Arc::default(), "a").run(step).await.unwrap()
        });
        assert_eq!(scan.await.unwrap(), Ok(()));
    }

    #[tokio::test]
    async fn heavy_scans_take_turns_with_other_projects_and_follow_those_of_their_own() {
        let scans = Arc::new(Scans { slices: Semaphore::new(1), ..Scans::default() });
        let steps = std::sync::Mutex::new(String::new());
        let scan = async |project: &'static str| {
            let step = || {
                let mut steps = steps.lock().unwrap();
                steps.push_str(project);
                Ok((steps.matches(project).count() == 3).then_some(()))
            };
            scanner(&scans, &project.to_lowercase()).run_weighted(|| true, step).await.unwrap();
        };
        let permit = scans.slices.acquire().await;
        let release = async {
            steps.lock().unwrap().push('-');
            drop(permit);
        };
        tokio::join!(biased; join_all(["a", "A", "b"].map(scan)), release);
        assert_eq!(*steps.lock().unwrap(), "-ababaAbAA");
    }

    #[tokio::test]
    async fn a_project_waits_for_one_slice_of_another() {
        let scans = Arc::new(Scans { slices: Semaphore::new(1), ..Scans::default() });
        let slices = std::sync::Mutex::new(Vec::new());
        let scan = async |project: &'static str| {
            let mut done = 0;
            let step = || {
                done += 1;
                Ok((done > FIRST_STEPS).then(|| slices.lock().unwrap().push(project)))
            };
            scanner(&scans, project).run(step).await.unwrap();
        };
        // Every scan is queued before the first may run.
        let permit = scans.slices.acquire().await;
        tokio::join!(biased; join_all(["a", "a", "a", "b"].map(scan)), async { drop(permit) });
        assert_eq!(*slices.lock().unwrap(), ["a", "b", "a", "a"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_scan_ends_at_the_deadline() {
        let endless = scanner(&Arc::default(), "a");
        let (result, ()) = tokio::join!(endless.run(|| Ok(None::<()>)), tokio::time::advance(PATIENCE));
        assert!(format!("{:?}", result.unwrap_err()).contains("took too long"));
    }
}
