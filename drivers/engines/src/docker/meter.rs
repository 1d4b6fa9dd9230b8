//! Limits the responses of a Docker Engine that is reached over TCP, and may therefore be a tenant's.
//!
//! bollard buffers responses and frames without a limit, and accepts only hyper's own body type. So the limit
//! is in the connection.

use std::{
    io,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    task::{Context, Poll, ready},
};

use drivers_core::untrusted::weight::Weight;
use futures::{Stream, StreamExt as _, stream};
use hyper_util::client::legacy::connect::{CaptureConnection, Connected, Connection};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most memory of a response when it is parsed. A container in a list takes about 12 KiB.
const MAX_PARSED: usize = 128 << 20;
/// The most bytes of a stream, or of one frame of output.
const MAX_STREAMED: usize = 8 << 20;

tokio::task_local! {
    /// Set while the response to a request for a stream is awaited.
    static STREAM: StreamLimit;
}

#[derive(Debug)]
enum Usage {
    Document(Weight),
    Stream(usize),
}

/// What one connection has received of its current response.
#[derive(Clone, Debug)]
struct Meter(Arc<Mutex<Usage>>);

impl Meter {
    fn usage(&self) -> MutexGuard<'_, Usage> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Selects the limit for a response whose head has arrived.
pub(super) fn classify<B>(response: &http::Response<B>, connection: &CaptureConnection) {
    let Some(meter) = response.extensions().get::<Meter>() else { return };
    let Ok(stream) = STREAM.try_with(StreamLimit::clone) else { return };
    *stream.0.get_or_init(|| meter.clone()).usage() = Usage::Stream(0);
    // The connection is not used again, because its next response would count as a part of this stream.
    if let Some(connected) = connection.connection_metadata().as_ref() {
        connected.poison();
    }
}

/// The limit of one stream.
#[derive(Clone, Debug, Default)]
pub(super) struct StreamLimit(Arc<OnceLock<Meter>>);

impl StreamLimit {
    /// Runs the request that opens the stream.
    pub(super) async fn open<T>(&self, request: impl Future<Output = T>) -> T {
        STREAM.scope(self.clone(), request).await
    }

    /// Applies the limit to a stream as a whole.
    pub(super) fn in_total<S: Stream>(self, items: S) -> impl Stream<Item = S::Item> {
        let mut items = Box::pin(items);
        stream::poll_fn(move |context| STREAM.sync_scope(self.clone(), || items.poll_next_unpin(context)))
    }

    /// Applies the limit to each frame of output.
    pub(super) fn per_frame<S: Stream>(self, frames: S) -> impl Stream<Item = S::Item> {
        self.clone().in_total(frames).inspect(move |_| {
            if let Some(meter) = self.0.get() {
                *meter.usage() = Usage::Stream(0);
            }
        })
    }
}

/// A connection that fails when a response exceeds its limit.
pub(super) struct Metered<T> {
    inner: T,
    meter: Meter,
}

impl<T> Metered<T> {
    pub(super) fn new(inner: T) -> Self {
        Self { inner, meter: Meter(Arc::new(Mutex::new(Usage::Document(Weight::STRUCTS)))) }
    }
}

impl<T> Connection for Metered<T> {
    fn connected(&self) -> Connected {
        Connected::new().extra(self.meter.clone())
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Metered<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        ready!(Pin::new(&mut self.inner).poll_read(context, buffer))?;
        let fits = match &mut *self.meter.usage() {
            Usage::Document(weight) => weight.add(&buffer.filled()[start..]) <= MAX_PARSED,
            Usage::Stream(bytes) => {
                *bytes += buffer.filled().len() - start;
                *bytes <= MAX_STREAMED
            }
        };
        if !fits {
            // In a stream, bollard drops the cause of the error.
            tracing::info!(
                "closing a connection to a Docker Engine, whose response has reached its size limit"
            );
            buffer.set_filled(start);
            return Poll::Ready(Err(io::Error::other("its response is too large")));
        }
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Metered<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.inner).poll_write(context, bytes));
        // This is the next request. In a stream, it is the input of a command.
        if let Usage::Document(weight) = &mut *self.meter.usage() {
            *weight = Weight::STRUCTS;
        }
        Poll::Ready(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(context)
    }
}
