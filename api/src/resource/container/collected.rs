//! The output of a container or a pod, collected within the limits of size and memory.

use model::{defaults::EXECUTE_BYTES, peer::Ended};
use schemars::JsonSchema;
use serde::Serialize;

use crate::{
    error::Error,
    rest::memory::{Charge, estimate},
};

/// Output up to this size is always kept.
const KEPT_MIN: usize = 16 << 10;

/// Precedes output that was shortened for lack of memory.
const SHORTENED: &str = "[earlier output was dropped because the member is short of memory]\n";

/// The result of a command in a container or a pod.
#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct Executed {
    output: String,
    /// Null if the engine reports none.
    exit_code: Option<i64>,
    /// Present if a part of the output is missing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    truncated: bool,
    /// Present if NUL bytes or invalid UTF-8 were replaced by U+FFFD.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    bytes_replaced: bool,
}

/// The tail of a stream's output.
#[derive(Debug)]
pub(crate) struct Collected {
    bytes: Vec<u8>,
    /// The size of `bytes` in the response.
    escaped: usize,
    /// The most bytes that are returned.
    max: usize,
    received: usize,
    shortened: bool,
    lacks_start: bool,
    pub(crate) ended: Option<Ended>,
}

impl Collected {
    pub(super) const fn new(max: usize) -> Self {
        Self {
            bytes: Vec::new(),
            escaped: 0,
            max,
            received: 0,
            shortened: false,
            lacks_start: false,
            ended: None,
        }
    }

    /// Appends output, and charges `memory` for it. A command that has run cannot be refused, so without
    /// memory it keeps a shorter tail.
    pub(super) fn push(&mut self, data: &[u8], memory: &Charge) -> Result<(), Error> {
        self.bytes.extend_from_slice(data);
        self.received += data.len();
        self.escaped += estimate::json_string(data);
        // Trimming moves the whole tail, so it is not done for every piece.
        if self.bytes.len() > self.max.saturating_add(self.max / 2) {
            self.keep_last(self.max);
        }
        while self.size() > memory.bytes() {
            match memory.try_set(self.size()) {
                Ok(()) => break,
                Err(shortage) if !memory.is_committed() => return Err(shortage.into()),
                Err(_) if self.bytes.len() <= KEPT_MIN => memory.force(self.size()),
                Err(_) => {
                    self.keep_last((self.bytes.len() / 2).max(KEPT_MIN));
                    self.bytes.shrink_to_fit();
                    self.shortened = true;
                }
            }
        }
        Ok(())
    }

    /// Returns the output as text, replacing invalid UTF-8.
    pub(crate) fn text(&self) -> String {
        let text = String::from_utf8_lossy(self.tail()).replace('\0', "\u{fffd}");
        if self.shortened { SHORTENED.to_owned() + &text } else { text }
    }

    pub(crate) fn logs(&self) -> super::classic::Output {
        super::classic::Output { output: self.text(), truncated: self.is_truncated() }
    }

    pub(super) fn is_truncated(&self) -> bool {
        self.lacks_start || self.tail().len() < self.received
    }

    /// Notes that the stream itself may have begun in the middle of the output.
    pub(super) fn truncated(self) -> Self {
        Self { lacks_start: true, ..self }
    }

    pub(super) fn line_count(&self) -> usize {
        self.tail().split_inclusive(|byte| *byte == b'\n').count()
    }

    /// Returns the result of a command, which says how the text differs from its output.
    pub(super) fn executed(&self, exit_code: Option<i64>) -> Executed {
        let tail = self.tail();
        let truncated = self.is_truncated() || self.received as u64 > EXECUTE_BYTES;
        Executed {
            output: self.text(),
            exit_code,
            truncated,
            bytes_replaced: tail.contains(&0) || str::from_utf8(tail).is_err(),
        }
    }

    fn tail(&self) -> &[u8] {
        self.bytes.get(self.bytes.len().saturating_sub(self.max)..).unwrap_or_default()
    }

    /// The request holds first the buffer, and then the response.
    fn size(&self) -> usize {
        estimate::REQUEST + self.bytes.capacity().max(self.escaped)
    }

    fn keep_last(&mut self, count: usize) {
        self.bytes.drain(..self.bytes.len().saturating_sub(count));
        self.escaped = estimate::json_string(&self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::rest::memory::{Account, Budget};

    /// Collects 1 MiB that ends in "end", while other requests have `reserved` of the project's 7 MiB.
    fn collect(max: usize, reserved: usize, committed: bool) -> Result<String, Error> {
        let others = Charge::new(&Arc::new(Budget::new(16 << 20)), Account::Project(1));
        others.force(reserved);
        let memory = others.sibling();
        let mut collected = Collected::new(max);
        if committed {
            memory.commit();
        }
        (0..256).try_for_each(|_| collected.push(&[b'x'; 4096], &memory))?;
        collected.push(b"end", &memory).map(|()| collected.text())
    }

    #[test]
    fn a_result_says_how_its_text_differs_from_the_output() {
        let flags = |max, data: &[u8]| {
            let mut collected = Collected::new(max);
            collected
                .push(data, &Charge::new(&Arc::new(Budget::new(16 << 20)), Account::Project(1)))
                .unwrap();
            let Executed { truncated, bytes_replaced, .. } = collected.executed(None);
            (truncated, bytes_replaced)
        };
        assert_eq!(
            [flags(3, "\u{fffd}".as_bytes()), flags(8 << 20, &vec![b'x'; 1 << 20])],
            [(false, false); 2]
        );
        assert_eq!([flags(3, b"abcd"), flags(8 << 20, &vec![b'x'; (1 << 20) + 1])], [(true, false); 2]);
        assert_eq!([flags(3, b"a\0"), flags(3, b"a\xff")], [(false, true); 2]);
    }

    #[test]
    fn output_beyond_the_limit_keeps_its_tail() {
        assert_eq!(collect(5, 0, false).unwrap(), "xxend");
        assert_eq!(collect(8 << 20, 0, true).unwrap().len(), (1 << 20) + 3);
    }

    #[test]
    fn without_memory_logs_are_refused_and_a_command_is_shortened() {
        for reserved in [6900 << 10, 16 << 20] {
            assert_eq!(collect(8 << 20, reserved, false).unwrap_err().status(), 429);
            let text = collect(8 << 20, reserved, true).unwrap();
            assert!(
                text.starts_with(SHORTENED)
                    && text.ends_with("xend")
                    && (KEPT_MIN..1 << 20).contains(&text.len()),
                "{}",
                text.len()
            );
        }
    }
}
