//! A stream that stays open for the questions of read-index rounds: a request for each would cost twice as much.
//!
//! A line carries one question at a time, and is given back only with its answer. So an answer that comes late ends with its line, and is never
//! taken for that of a later question.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::{Destination, Peers};
use crate::codec;

/// One with no question open.
#[derive(Debug)]
pub(crate) struct Line {
    questions: mpsc::Sender<Bytes>,
    answers: Box<Streaming<Bytes>>,
}

impl Line {
    /// Opens one to a method with its first question; as [`ask`](Self::ask) from there on.
    pub(crate) async fn open<A: Message + Default>(
        peers: &Peers,
        to: Destination<'_>,
        method: &'static str,
        question: Bytes,
        within: Duration,
    ) -> Option<(Self, A)> {
        let (questions, asked) = mpsc::channel(1);
        questions.try_send(question).ok()?;
        let answers = Box::new(peers.stream(to, method, ReceiverStream::new(asked), within).await.ok()?);
        Self { questions, answers }.answered().await
    }

    /// Sends a question. The line comes back with the answer, unless it is broken; the caller bounds the wait.
    pub(crate) async fn ask<A: Message + Default>(self, question: Bytes) -> Option<(Self, A)> {
        self.questions.try_send(question).ok()?;
        self.answered().await
    }

    async fn answered<A: Message + Default>(mut self) -> Option<(Self, A)> {
        let answer = codec::decode("answer on a line", self.answers.message().await.ok()??).ok()?;
        Some((self, answer))
    }
}
