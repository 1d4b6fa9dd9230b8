//! Limits an output stream by size, idle time and deadline.

use std::time::Duration;

use bytes::Bytes;
use drivers_core::Error;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use tokio::time::Instant;

/// An output stream with its limits.
pub(crate) struct BoundedOutput {
    /// Bytes that may still be yielded.
    pub(crate) remaining: u64,
    /// Bytes that are read and discarded after that.
    pub(crate) drain: u64,
    /// The longest wait for a chunk.
    pub(crate) idle_timeout: Option<Duration>,
    pub(crate) deadline: Option<Instant>,
    /// Whether the truncation notice has been yielded.
    pub(crate) truncated: bool,
    /// `None` once the stream has ended.
    pub(crate) inner: Option<BoxStream<'static, Result<Bytes, Error>>>,
}

impl BoundedOutput {
    /// Returns the limited stream.
    pub(crate) fn stream(self) -> BoxStream<'static, Result<Bytes, Error>> {
        stream::unfold(self, |mut bounded| async move {
            let chunk = bounded.next().await?;
            Some((chunk, bounded))
        })
        .boxed()
    }

    async fn next(&mut self) -> Option<Result<Bytes, Error>> {
        loop {
            let chunk = self.chunk().await?;
            let Ok(bytes) = chunk else {
                self.inner = None;
                return Some(chunk);
            };
            let length = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
            if length <= self.remaining {
                self.remaining -= length;
                return Some(Ok(bytes));
            }
            if let Some(last) = self.truncate(&bytes) {
                return Some(Ok(last));
            }
            self.drain = self.drain.saturating_sub(length);
        }
    }

    /// Reads the next chunk. Yields an error on a timeout, and ends once the output is truncated and drained.
    async fn chunk(&mut self) -> Option<Result<Bytes, Error>> {
        if self.truncated && self.drain == 0 {
            self.inner = None;
        }
        let inner = self.inner.as_mut()?;
        let idle_deadline = self.idle_timeout.map(|idle_timeout| Instant::now() + idle_timeout);
        let end = [idle_deadline, self.deadline].into_iter().flatten().min();
        let Some(end) = end else { return inner.next().await };
        match tokio::time::timeout_at(end, inner.next()).await {
            Ok(chunk) => chunk,
            Err(_) => Some(Err(Error::Timeout("timed out reading the output".to_owned()))),
        }
    }

    /// Cuts an oversized chunk and appends the truncation notice. Returns `None` if the notice has been
    /// yielded before.
    fn truncate(&mut self, bytes: &Bytes) -> Option<Bytes> {
        if std::mem::replace(&mut self.truncated, true) {
            return None;
        }
        let keep = usize::try_from(self.remaining).unwrap_or(usize::MAX);
        let mut last = bytes.get(..keep).unwrap_or(bytes).to_vec();
        last.extend_from_slice(b"\n[the rest of the output was cut]\n");
        self.remaining = 0;
        Some(last.into())
    }
}

#[cfg(test)]
mod tests {
    use drivers_core::Class;

    use super::*;

    fn bounded(remaining: u64, drain: u64, chunks: &[&'static str]) -> BoundedOutput {
        let chunks: Vec<_> = chunks.iter().map(|chunk| Ok(Bytes::from_static(chunk.as_bytes()))).collect();
        BoundedOutput {
            remaining,
            drain,
            idle_timeout: None,
            deadline: None,
            truncated: false,
            inner: Some(stream::iter(chunks).boxed()),
        }
    }

    async fn text(bounded: BoundedOutput) -> String {
        let chunks: Vec<Bytes> = bounded.stream().map(Result::unwrap).collect().await;
        String::from_utf8(chunks.concat()).unwrap()
    }

    #[tokio::test]
    async fn output_within_its_bound_is_left_alone() {
        assert_eq!(text(bounded(6, 0, &["abc", "def"])).await, "abcdef");
    }

    #[tokio::test]
    async fn output_beyond_its_bound_is_cut_once_with_a_note() {
        for drain in [0, 3, 100] {
            assert_eq!(
                text(bounded(5, drain, &["abc", "def", "ghi", "jkl"])).await,
                "abcde\n[the rest of the output was cut]\n"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn silence_and_length_end_a_stream_with_an_error() {
        let never = || Some(stream::pending().boxed());
        let silent = BoundedOutput {
            idle_timeout: Some(Duration::from_secs(3)),
            inner: never(),
            ..bounded(1, 0, &[])
        };
        let long = BoundedOutput {
            deadline: Some(Instant::now() + Duration::from_secs(9)),
            inner: never(),
            ..bounded(1, 0, &[])
        };
        for bounded in [silent, long] {
            let chunks: Vec<_> = bounded.stream().collect().await;
            assert_eq!(
                chunks.into_iter().map(|chunk| chunk.unwrap_err().class()).collect::<Vec<_>>(),
                [Class::Timeout]
            );
        }
    }
}
