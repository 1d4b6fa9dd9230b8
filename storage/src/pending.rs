//! Deferred results that need no runtime of their own.
//!
//! A [`Pending`] is ready immediately, or resolved by an I/O thread (RocksDB) or a `tokio::time` timer
//! (simulated disk). It can be awaited, or given a callback with [`Pending::then`]. The log's hot path uses
//! callbacks, which cost no task and no wake-up. A promise dropped unresolved yields [`Error::Closed`], so no
//! caller waits forever for a closed engine.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use crate::error::Error;
use crate::lock::lock;

/// A write that becomes durable later: ready with `Ok` only when the bytes survive a power loss.
pub type Flushed = Pending<()>;

type Callback<T> = Box<dyn FnOnce(Result<T, Error>) + Send>;
type BoxedResult<T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send>>;

/// A result that may not be available yet.
#[must_use = "the outcome of storage must not be lost"]
pub struct Pending<T>(Inner<T>);

enum Inner<T> {
    Ready(Option<Result<T, Error>>),
    Shared(Arc<Slot<T>>),
    Timed(BoxedResult<T>),
}

struct Slot<T>(Mutex<SlotState<T>>);

enum SlotState<T> {
    Waiting(Option<Waker>),
    Callback(Callback<T>),
    Done(Option<Result<T, Error>>),
}

// The result is never pinned, only the boxed future is, and that box is `Unpin` itself.
impl<T> Unpin for Pending<T> {}

impl<T: Send + 'static> Pending<T> {
    /// Creates a resolved result.
    pub fn ready(result: Result<T, Error>) -> Self {
        Self(Inner::Ready(Some(result)))
    }

    /// Returns the result if it is ready, and the default value otherwise.
    pub(crate) fn now(self) -> Result<T, Error>
    where
        T: Default,
    {
        match self.0 {
            Inner::Ready(Some(result)) => result,
            _ => Ok(T::default()),
        }
    }

    /// Wraps a future, which runs when the result is awaited.
    pub(crate) fn timed(future: impl Future<Output = Result<T, Error>> + Send + 'static) -> Self {
        Self(Inner::Timed(Box::pin(future)))
    }

    /// Creates a promise and the result that it resolves.
    pub(crate) fn promise() -> (Promise<T>, Self) {
        let slot = Arc::new(Slot(Mutex::new(SlotState::Waiting(None))));
        (Promise(Some(slot.clone())), Self(Inner::Shared(slot)))
    }

    /// Calls `callback` with the result: immediately if it is ready, otherwise on the resolving thread
    /// (RocksDB's I/O thread). The callback must be short and must not block. A simulated disk with a delay
    /// needs a tokio runtime for this.
    pub fn then(self, callback: impl FnOnce(Result<T, Error>) + Send + 'static) {
        match self.0 {
            Inner::Ready(result) => callback(result.unwrap_or(Err(Error::Closed))),
            Inner::Shared(slot) => slot.set_callback(Box::new(callback)),
            // Only the simulated disk gets here; its runtime dies with the simulated host, and the task with
            // it.
            Inner::Timed(future) => drop(tokio::spawn(async move { callback(future.await) })),
        }
    }
}

impl<T> Slot<T> {
    fn set_callback(&self, callback: Callback<T>) {
        let result = {
            let mut state = lock(&self.0);
            match &mut *state {
                SlotState::Done(result) => result.take(),
                other => {
                    *other = SlotState::Callback(callback);
                    return;
                }
            }
        };
        callback(result.unwrap_or(Err(Error::Closed)));
    }
}

impl<T> Future for Pending<T> {
    type Output = Result<T, Error>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.0 {
            Inner::Ready(result) => Poll::Ready(result.take().unwrap_or(Err(Error::Closed))),
            Inner::Timed(future) => future.as_mut().poll(context),
            Inner::Shared(slot) => match &mut *lock(&slot.0) {
                SlotState::Done(result) => Poll::Ready(result.take().unwrap_or(Err(Error::Closed))),
                state => {
                    *state = SlotState::Waiting(Some(context.waker().clone()));
                    Poll::Pending
                }
            },
        }
    }
}

/// Resolves a [`Pending`]. Dropping it unresolved yields [`Error::Closed`].
pub(crate) struct Promise<T>(Option<Arc<Slot<T>>>);

impl<T> Promise<T> {
    pub(crate) fn resolve(mut self, result: Result<T, Error>) {
        self.complete(result);
    }

    fn complete(&mut self, result: Result<T, Error>) {
        let Some(slot) = self.0.take() else { return };
        let mut state = lock(&slot.0);
        match std::mem::replace(&mut *state, SlotState::Done(None)) {
            SlotState::Callback(callback) => {
                drop(state);
                callback(result);
            }
            SlotState::Waiting(waker) => {
                *state = SlotState::Done(Some(result));
                drop(state);
                if let Some(waker) = waker {
                    waker.wake();
                }
            }
            SlotState::Done(_) => {}
        }
    }
}

impl<T> Drop for Promise<T> {
    fn drop(&mut self) {
        self.complete(Err(Error::Closed));
    }
}
