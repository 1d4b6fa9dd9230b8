//! Limits the output of a command by size and time, and that of a log by its pauses.

use bytes::Bytes;
use drivers_core::{Error, LogOptions, limit};
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use tokio::time::{Instant, timeout, timeout_at};

type Output = BoxStream<'static, Result<Bytes, Error>>;

/// Bytes of a command's output that are discarded after truncation, so that the exit code still arrives.
const DRAIN_BYTES: u64 = 16 * limit::EXECUTE_BYTES;

fn timed_out() -> Error {
    Error::Timeout("timed out reading the output".to_owned())
}

/// Ends a log at its first error, and at a long pause unless it is followed.
pub(crate) fn of_log(options: &LogOptions, output: Output) -> Output {
    let is_followed = options.follow;
    let next = move |output: Option<Output>| async move {
        let mut output = output?;
        let chunk = if is_followed {
            output.next().await?
        } else {
            timeout(limit::SILENCE, output.next()).await.unwrap_or_else(|_| Some(Err(timed_out())))?
        };
        let rest = chunk.is_ok().then_some(output);
        Some((chunk, rest))
    };
    stream::unfold(Some(output), next).boxed()
}

/// Truncates the output of a command, and ends it with an error when its time is up.
pub(crate) fn of_command(output: Output) -> Output {
    let bounded = BoundedOutput {
        remaining: limit::EXECUTE_BYTES,
        drain: DRAIN_BYTES,
        deadline: Instant::now() + limit::EXECUTE,
        truncated: false,
        inner: Some(output),
    };
    bounded.stream()
}

/// A command's output with its limits.
struct BoundedOutput {
    /// Bytes that may still be yielded.
    remaining: u64,
    /// Bytes that are read and discarded after that.
    drain: u64,
    deadline: Instant,
    /// Whether the truncation notice has been yielded.
    truncated: bool,
    /// `None` once the stream has ended.
    inner: Option<Output>,
}

impl BoundedOutput {
    /// Returns the limited stream.
    fn stream(self) -> Output {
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
        timeout_at(self.deadline, inner.next()).await.unwrap_or_else(|_| Some(Err(timed_out())))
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
            deadline: Instant::now() + limit::EXECUTE,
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
        let never = || stream::pending().boxed();
        let followed = of_log(&LogOptions { follow: true, ..LogOptions::default() }, never());
        assert!(timeout(10 * limit::SILENCE, followed.count()).await.is_err());
        for output in [of_log(&LogOptions::default(), never()), of_command(never())] {
            let chunks: Vec<_> = output.collect().await;
            assert_eq!(
                chunks.into_iter().map(|chunk| chunk.unwrap_err().class()).collect::<Vec<_>>(),
                [Class::Timeout]
            );
        }
    }
}
