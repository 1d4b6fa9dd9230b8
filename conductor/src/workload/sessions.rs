//! The interactive commands that this member has started as an owner.
//!
//! A session lasts as long as the stream of its output, also if its cluster moves to another member. Its
//! input arrives in separate calls.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use drivers_core::{
    Error,
    engine::{Session, SessionInput as Writer},
};
use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use model::peer::{
    Ended, Output,
    session::{SessionInput, SessionKey},
};
use raft::Refused;
use tokio::time::timeout;

/// The time that one call waits for a command that does not read its input.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

struct Input {
    writer: Box<dyn Writer>,
    /// The number of bytes that have been written.
    offset: u64,
    is_closed: bool,
}

/// The open sessions. The members that relay them bound their number.
#[derive(Default, derive_more::Debug)]
#[debug("Sessions(..)")]
pub(crate) struct Sessions(Mutex<BTreeMap<SessionKey, Arc<tokio::sync::Mutex<Input>>>>);

/// Removes a session when its stream is dropped.
struct Registration {
    sessions: Arc<Sessions>,
    key: SessionKey,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.sessions.lock().remove(&self.key);
    }
}

impl Sessions {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<SessionKey, Arc<tokio::sync::Mutex<Input>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a session's output: an empty message that confirms its start, the command's bytes, and its
    /// exit code.
    pub(crate) fn add(
        self: &Arc<Self>,
        key: SessionKey,
        Session { input, output, exit }: Session,
    ) -> BoxStream<'static, Result<Output, Error>> {
        let input = Input { writer: input, offset: 0, is_closed: false };
        self.lock().insert(key.clone(), Arc::new(input.into()));
        let registration = Registration { sessions: Arc::clone(self), key };
        let output = output
            .map(|chunk| chunk.map(|chunk| Output { data: chunk.data, stderr: chunk.stderr, ended: None }));
        let end = stream::once(async move {
            drop(registration);
            Ok(Output {
                ended: Some(Ended { exit_code: exit.await?, ..Ended::default() }),
                ..Output::default()
            })
        });
        stream::iter([Ok(Output::default())]).chain(output).chain(end).boxed()
    }

    /// Passes on the part of the input that is new. A retryable refusal may follow a partial write.
    pub(crate) async fn write(&self, request: SessionInput) -> Result<(), Refused> {
        let input =
            self.lock().get(&request.key).cloned().ok_or_else(|| Refused::new("the session has ended"))?;
        let written = timeout(WRITE_TIMEOUT, async { input.lock().await.write(request).await }).await;
        written
            .map_err(|_| Refused::transient("the command is not reading its input"))?
            .map_err(|error| Refused::new(error.to_string()))
    }
}

impl Input {
    async fn write(&mut self, request: SessionInput) -> Result<(), Error> {
        if let Some(size) = request.terminal {
            self.writer.resize(size).await?;
        }
        if request.data.is_empty() && !request.close {
            return Ok(());
        }
        let known = self.offset.checked_sub(request.offset).and_then(|known| usize::try_from(known).ok());
        let known = known
            .ok_or_else(|| Error::Refused(format!("input is missing: the next offset is {}", self.offset)))?;
        let mut rest = request.data.get(known..).unwrap_or_default();
        if self.is_closed {
            return if rest.is_empty() {
                Ok(())
            } else {
                Err(Error::Refused("the input has been closed".to_owned()))
            };
        }
        while !rest.is_empty() {
            let count = self.writer.write(rest).await?;
            if count == 0 {
                return Err(Error::Gone("the command takes no more input".to_owned()));
            }
            self.offset += count as u64;
            rest = rest.get(count..).unwrap_or_default();
        }
        self.writer.flush(request.close).await?;
        self.is_closed = request.close;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use model::peer::session::TerminalSize;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

    use super::*;

    struct Pipe(DuplexStream);

    #[async_trait::async_trait]
    impl Writer for Pipe {
        async fn write(&mut self, data: &[u8]) -> Result<usize, Error> {
            Ok(self.0.write(data).await.unwrap())
        }
        async fn flush(&mut self, close: bool) -> Result<(), Error> {
            if close { self.0.shutdown().await } else { self.0.flush().await }
                .map_err(|error| Error::Gone(error.to_string()))
        }
        async fn resize(&mut self, _: TerminalSize) -> Result<(), Error> {
            Ok(())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn repeated_input_arrives_once_and_only_from_the_sessions_user() {
        let sessions = Arc::<Sessions>::default();
        let key = SessionKey::default();
        let (near, mut far) = tokio::io::duplex(4);
        let session = Session {
            input: Box::new(Pipe(near)),
            output: stream::pending().boxed(),
            exit: async { Ok(None) }.boxed(),
        };
        let output = sessions.add(key.clone(), session);
        let input = |offset, data: &str, close| SessionInput {
            key: key.clone(),
            offset,
            data: data.into(),
            close,
            terminal: None,
        };

        assert!(sessions.write(input(0, "abcdef", false)).await.unwrap_err().retryable);
        let mut first = [0; 4];
        far.read_exact(&mut first).await.unwrap();
        for _ in 0..2 {
            sessions.write(input(0, "abcdef", false)).await.unwrap();
        }
        assert!(
            sessions.write(input(7, "h", false)).await.unwrap_err().reason.contains("the next offset is 6")
        );
        let stranger = SessionKey { user_id: "other".to_owned(), ..key.clone() };
        assert!(
            !sessions
                .write(SessionInput { key: stranger, ..input(6, "x", false) })
                .await
                .unwrap_err()
                .retryable
        );
        for _ in 0..2 {
            sessions.write(input(6, "g", true)).await.unwrap();
        }
        assert!(sessions.write(input(7, "h", false)).await.unwrap_err().reason.contains("closed"));
        let mut rest = String::new();
        far.read_to_string(&mut rest).await.unwrap();
        assert_eq!((&first, rest.as_str()), (b"abcd", "efg"));
        drop(output);
        assert!(sessions.lock().is_empty());
    }
}
