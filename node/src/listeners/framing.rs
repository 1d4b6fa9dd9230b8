//! Detects ambiguous HTTP/1 request framing, to prevent request smuggling.
//!
//! hyper silently resolves conflicting lengths as the standard says, but a proxy that resolves them
//! differently could attribute one client's request to another. This scanner therefore inspects each request
//! head and flags ambiguity ([`api::Framing`]); `api` then rejects the request and the connection closes.
//!
//! The scanner follows the same lengths as hyper and buffers only the start of one line. It stops at the
//! first chunked body, after which [`super::serve`] closes the connection. It never takes a length from a
//! truncated line, because a wrong length would hide requests from it.

use api::Framing;

/// The bytes buffered per line; longer than any framing header.
const LINE_MAX: usize = 128;

#[derive(Debug, PartialEq, Eq)]
enum State {
    /// Before a request; empty lines are skipped.
    Start,
    /// In a request head.
    Head,
    /// In a body, with this many bytes remaining.
    Body(u64),
    /// After a chunked head; scanning has stopped.
    Stopped,
}

/// Tracks request boundaries on one connection.
pub(crate) struct Scanner {
    state: State,
    line: Vec<u8>,
    /// Whether the line was truncated.
    truncated: bool,
    last: u8,
    /// The bytes of the unfinished head so far.
    head_bytes: usize,
    length: Option<u64>,
    chunked: bool,
    framing: Framing,
}

impl Scanner {
    pub(crate) fn new(framing: Framing) -> Self {
        Self {
            state: State::Start,
            line: Vec::new(),
            truncated: false,
            last: 0,
            head_bytes: 0,
            length: None,
            chunked: false,
            framing,
        }
    }

    /// The bytes that have arrived of an unfinished head.
    pub(crate) const fn head_bytes(&self) -> usize {
        self.head_bytes
    }

    /// Whether the client may have more of a request to send.
    pub(crate) fn is_mid_request(&self) -> bool {
        self.state != State::Start || self.head_bytes > 0
    }

    /// Scans the next bytes.
    pub(crate) fn read(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            match &mut self.state {
                State::Stopped => return,
                State::Body(left) => {
                    let skipped = usize::try_from(*left).unwrap_or(usize::MAX).min(bytes.len());
                    *left = left.saturating_sub(u64::try_from(skipped).unwrap_or(u64::MAX));
                    if *left == 0 {
                        self.state = State::Start;
                    }
                    bytes = bytes.get(skipped..).unwrap_or_default();
                }
                State::Start | State::Head => bytes = self.part_of_line(bytes),
            }
        }
    }

    /// Consumes input up to the end of a line and returns the rest.
    fn part_of_line<'b>(&mut self, bytes: &'b [u8]) -> &'b [u8] {
        let Some(end) = memchr::memchr(b'\n', bytes) else {
            self.head_bytes += bytes.len();
            self.keep(bytes);
            return &[];
        };
        let (part, rest) = bytes.split_at(end);
        self.head_bytes += end + 1;
        self.keep(part);
        let line = std::mem::take(&mut self.line);
        let last = std::mem::take(&mut self.last);
        self.end_of_line(line.trim_ascii_end(), last != b'\r');
        self.line = line;
        self.line.clear();
        self.truncated = false;
        rest.get(1..).unwrap_or_default()
    }

    /// Buffers part of a line; only the line's start and last byte matter.
    fn keep(&mut self, part: &[u8]) {
        let room = LINE_MAX.saturating_sub(self.line.len());
        self.truncated |= part.len() > room;
        self.line.extend_from_slice(part.get(..room).unwrap_or(part));
        self.last = part.last().copied().unwrap_or(self.last);
    }

    fn end_of_line(&mut self, line: &[u8], bare: bool) {
        if bare {
            self.framing.set_ambiguous();
        }
        match self.state {
            State::Start if line.is_empty() => {}
            State::Start => self.state = State::Head,
            _ if line.is_empty() => self.end_of_head(),
            _ => self.header(line),
        }
    }

    fn header(&mut self, line: &[u8]) {
        let folded = line.first().is_some_and(u8::is_ascii_whitespace);
        let (name, value) =
            line.iter().position(|byte| *byte == b':').map_or((line, &[][..]), |colon| line.split_at(colon));
        let value = value.get(1..).unwrap_or_default().trim_ascii();
        if folded || name.last().is_some_and(u8::is_ascii_whitespace) {
            self.framing.set_ambiguous();
        } else if name.eq_ignore_ascii_case(b"content-length") {
            let digits =
                std::str::from_utf8(value).ok().filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
            match (digits.and_then(|text| text.parse().ok()), self.length) {
                (Some(length), None) if !self.truncated => self.length = Some(length),
                // A repeated header is rejected even if the values agree.
                _ => self.framing.set_ambiguous(),
            }
        } else if name.eq_ignore_ascii_case(b"transfer-encoding") {
            if self.chunked || self.truncated || !value.eq_ignore_ascii_case(b"chunked") {
                self.framing.set_ambiguous();
            }
            self.chunked = true;
        }
    }

    fn end_of_head(&mut self) {
        self.head_bytes = 0;
        let length = self.length.take();
        let chunked = std::mem::take(&mut self.chunked);
        if chunked && length.is_some() {
            self.framing.set_ambiguous();
        }
        self.state = match length {
            _ if chunked => State::Stopped,
            None | Some(0) => State::Start,
            Some(length) => State::Body(length),
        };
    }
}

#[cfg(test)]
mod fuzz;

#[cfg(test)]
mod tests {
    use super::*;

    /// Scans the text at once and byte by byte, and returns whether it is ambiguous.
    fn ambiguous(text: &str) -> bool {
        let whole = Framing::default();
        let bytes = Framing::default();
        Scanner::new(whole.clone()).read(text.as_bytes());
        let mut scan = Scanner::new(bytes.clone());
        text.as_bytes().chunks(1).for_each(|byte| scan.read(byte));
        assert_eq!(whole.is_ambiguous(), bytes.is_ambiguous(), "{text:?}");
        whole.is_ambiguous()
    }

    #[test]
    fn ordinary_requests_are_not_ambiguous() {
        let long = "x".repeat(1000);
        for good in [
            "GET / HTTP/1.1\r\nhost: a\r\n\r\nGET / HTTP/1.1\r\nhost: a\r\n\r\n".to_owned(),
            "POST / HTTP/1.1\r\ncontent-length: 12\r\n\r\na: b\n c: d\n\nGET / HTTP/1.1\r\n\r\n".to_owned(),
            "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n5\na:b\nc\n0\n\n".to_owned(),
            format!("GET / HTTP/1.1\r\nx-auth-token: {long}\r\nhost: a\r\n\r\n"),
            format!("GET /{long} HTTP/1.1\r\ncontent-length: 0\r\n\r\n"),
            "POST / HTTP/1.1\r\ncontent-length: 0005\r\n\r\na\nb\ncGET / HTTP/1.1\r\n\r\n".to_owned(),
            "\r\n\r\nGET / HTTP/1.1\r\nempty:\r\n\r\n".to_owned(),
        ] {
            assert!(!ambiguous(&good), "{good:?}");
        }
    }

    #[test]
    fn ambiguous_framing_is_detected() {
        let long = "x".repeat(1000);
        let zeros = "0".repeat(200);
        let spaces = " ".repeat(200);
        for bad in [
            format!("POST / HTTP/1.1\r\ncontent-length: {zeros}6\r\n\r\n"),
            format!("POST / HTTP/1.1\r\ncontent-length: 6{spaces}\r\n\r\n"),
            format!("POST / HTTP/1.1\r\ncontent-length:{spaces}6\r\n\r\n"),
            format!("POST / HTTP/1.1\r\ntransfer-encoding: chunked{spaces}, identity\r\n\r\n"),
            "POST / HTTP/1.1\r\ncontent-length: 18446744073709551616\r\n\r\n".to_owned(),
            "POST / HTTP/1.1\r\ncontent-length: 6\r\ntransfer-encoding: chunked\r\n\r\n".to_owned(),
            "POST / HTTP/1.1\r\ntransfer-encoding: chunked\r\ncontent-length: 6\r\n\r\n".to_owned(),
            "POST / HTTP/1.1\r\ncontent-length: 6\r\ncontent-length: 6\r\n\r\n".to_owned(),
            "POST / HTTP/1.1\r\ncontent-length: 6, 6\r\n\r\n".to_owned(),
            "POST / HTTP/1.1\r\ncontent-length: +6\r\n\r\n".to_owned(),
            "POST / HTTP/1.1\r\ncontent-length: 0x6\r\n\r\n".to_owned(),
            "POST / HTTP/1.1\r\ncontent-length:\r\n\r\n".to_owned(),
            "POST / HTTP/1.1\r\ncontent-length : 6\r\n\r\n".to_owned(),
            "POST / HTTP/1.1\r\ntransfer-encoding: xchunked\r\n\r\n".to_owned(),
            "POST / HTTP/1.1\r\ntransfer-encoding: gzip, chunked\r\n\r\n".to_owned(),
            "POST / HTTP/1.1\r\ntransfer-encoding: chunked\r\ntransfer-encoding: chunked\r\n\r\n".to_owned(),
            "POST / HTTP/1.1\r\ntransfer-encoding:\r\n chunked\r\n\r\n".to_owned(),
            "GET / HTTP/1.1\nhost: a\r\n\r\n".to_owned(),
            "GET / HTTP/1.1\r\nhost: a\n\r\n".to_owned(),
            "GET / HTTP/1.1\r\nhost: a\r\n\n".to_owned(),
            format!("GET / HTTP/1.1\r\nx: {long}\nhost: a\r\n\r\n"),
            "GET / HTTP/1.1\r\n\r\nPOST / HTTP/1.1\r\ncontent-length: 1\r\ntransfer-encoding: \
             chunked\r\n\r\n"
                .to_owned(),
        ] {
            assert!(ambiguous(&bad), "{bad:?}");
        }
    }
}
