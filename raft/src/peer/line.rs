//! A stream of appends that stays open for the questions of read-index rounds: a request for each would cost twice as much.
//!
//! A line carries one question at a time, and is given back only with its answer. So an answer that comes late ends with its line, and is never
//! taken for that of a later question.

use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::{Destination, Peers, method, wire::AppendAnswer};
use crate::codec;

/// One with no question open.
#[derive(Debug)]
pub(crate) struct Line {
    questions: mpsc::Sender<Bytes>,
    answers: Box<Streaming<Bytes>>,
}

impl Line {
    /// Opens one with its first question; as [`ask`](Self::ask) from there on.
    pub(crate) async fn open(peers: &Peers, to: Destination<'_>, question: Bytes, within: Duration) -> Option<Self> {
        let (questions, asked) = mpsc::channel(1);
        questions.try_send(question).ok()?;
        let answers = Box::new(peers.stream(to, method::APPEND_STREAM, ReceiverStream::new(asked), within).await.ok()?);
        Self { questions, answers }.answered().await
    }

    /// Sends an append without entries. The line comes back if the other end follows; the caller bounds the wait.
    pub(crate) async fn ask(self, question: Bytes) -> Option<Self> {
        self.questions.try_send(question).ok()?;
        self.answered().await
    }

    async fn answered(mut self) -> Option<Self> {
        let answer: AppendAnswer = codec::decode("append answer", self.answers.message().await.ok()??).ok()?;
        answer.follows().then_some(self)
    }
}
