//! Packet delay in user space, through NFQUEUE. Unlike `tc netem`, it needs no optional queueing discipline
//! in the kernel.

use std::{
    collections::VecDeque,
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use nfq::{Message, Queue, Verdict};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::Error;

/// The kernel drops packets beyond this many in one queue, as a congested router does.
const CAPACITY: u32 = 8192;
/// The poll interval while packets are held, and so the resolution of the delay. `nfq` does not expose its
/// socket for polling.
const BUSY_POLL: Duration = Duration::from_millis(1);
/// The poll interval of an empty queue.
const IDLE_POLL: Duration = Duration::from_millis(4);

/// Holds each packet of one kernel queue for a fixed time.
#[derive(Debug)]
pub(super) struct DelayQueue {
    delayed: Arc<AtomicU64>,
    task: JoinSet<io::Error>,
}

impl DelayQueue {
    pub(super) fn open(number: u16, delay: Duration) -> Result<Self, Error> {
        let queue =
            bind(number).map_err(|error| Error::Setup(format!("cannot bind NFQUEUE {number}: {error}")))?;
        let delayed = Arc::default();
        let mut task = JoinSet::new();
        task.spawn(forward(queue, delay, Arc::clone(&delayed)));
        Ok(Self { delayed, task })
    }

    /// The number of packets delayed so far. Fails if the queue broke, which turns the delay into a
    /// partition.
    pub(super) fn delayed_packets(&mut self) -> Result<u64, Error> {
        match self.task.try_join_next() {
            None => Ok(self.delayed.load(Ordering::Relaxed)),
            Some(ended) => Err(Error::Setup(format!(
                "the packet delay failed: {}",
                ended.unwrap_or_else(io::Error::other)
            ))),
        }
    }
}

fn bind(number: u16) -> io::Result<Queue> {
    let mut queue = Queue::open()?;
    queue.bind(number)?;
    // Only metadata crosses the socket, and large segments stay whole: both keep its receive buffer from
    // overflowing.
    queue.set_copy_range(number, 0)?;
    queue.set_recv_gso(number, true)?;
    queue.set_queue_max_len(number, CAPACITY)?;
    queue.set_nonblocking(true);
    Ok(queue)
}

async fn forward(mut queue: Queue, delay: Duration, delayed: Arc<AtomicU64>) -> io::Error {
    let mut held = VecDeque::new();
    loop {
        match exchange(&mut queue, &mut held, delay) {
            Ok(released) => delayed.fetch_add(released, Ordering::Relaxed),
            Err(error) => return error,
        };
        sleep(if held.is_empty() { IDLE_POLL } else { BUSY_POLL }).await;
    }
}

/// Takes all new packets and releases those that are due. Returns the number released.
fn exchange(queue: &mut Queue, held: &mut VecDeque<(Instant, Message)>, delay: Duration) -> io::Result<u64> {
    loop {
        match queue.recv() {
            Ok(packet) => held.push_back((Instant::now() + delay, packet)),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
            Err(error) => return Err(error),
        }
    }
    let mut released = 0;
    while let Some((_, mut packet)) = held.pop_front_if(|(due, _)| *due <= Instant::now()) {
        packet.set_verdict(Verdict::Accept);
        queue.verdict(packet)?;
        released += 1;
    }
    Ok(released)
}
