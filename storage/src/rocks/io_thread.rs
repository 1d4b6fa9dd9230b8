//! A data directory's thread for slow file I/O: memtable flushes, checkpoints, checksums, snapshot files and
//! opening databases.
//!
//! Raft's runtime must never wait for a disk. Jobs run sequentially, and submitters block while the bounded
//! queue is full. When the [`IoThread`] is dropped, the thread finishes the queued jobs and exits.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;

use crate::disk::Job;
use crate::error::Error;

const QUEUE: usize = 256;

/// The thread and its job queue.
pub(crate) struct IoThread {
    jobs: Option<SyncSender<Job>>,
    thread: Option<JoinHandle<()>>,
}

impl IoThread {
    /// Starts the thread.
    pub(crate) fn start() -> Result<Self, Error> {
        let (jobs, queue) = sync_channel::<Job>(QUEUE);
        let thread = std::thread::Builder::new()
            .name("storage-files".into())
            .spawn(move || {
                while let Ok(job) = queue.recv() {
                    // A job that panics drops its promise, which yields `Error::Closed`. Later jobs still
                    // run.
                    if catch_unwind(AssertUnwindSafe(job)).is_err() {
                        tracing::error!("a job on the storage thread panicked");
                    }
                }
            })
            .map_err(|error| Error::io("starting the storage thread", &error))?;
        Ok(Self { jobs: Some(jobs), thread: Some(thread) })
    }

    /// Queues a job. A job that cannot be queued is dropped, so its promise yields [`Error::Closed`]. A job
    /// submitted from the I/O thread runs inline, to avoid a deadlock.
    pub(crate) fn run(&self, job: Job) {
        if self.thread.as_ref().is_some_and(|thread| thread.thread().id() == std::thread::current().id()) {
            job();
            return;
        }
        if let Some(jobs) = &self.jobs {
            drop(jobs.send(job));
        }
    }
}

impl Drop for IoThread {
    fn drop(&mut self) {
        self.jobs = None;
        join(self.thread.take());
    }
}

/// Joins a thread, unless it is the current one: its last job may drop the last handle to its owner.
pub(crate) fn join(thread: Option<JoinHandle<()>>) {
    if let Some(thread) = thread
        && thread.thread().id() != std::thread::current().id()
        && thread.join().is_err()
    {
        tracing::error!("a storage thread ended with a panic");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panicking_job_does_not_affect_others() {
        let io_thread = IoThread::start().unwrap();
        io_thread.run(Box::new(|| panic!("a job that panics")));
        let (tell, told) = std::sync::mpsc::channel();
        io_thread.run(Box::new(move || tell.send(7).unwrap()));
        assert_eq!(told.recv_timeout(std::time::Duration::from_secs(30)), Ok(7));
    }
}
