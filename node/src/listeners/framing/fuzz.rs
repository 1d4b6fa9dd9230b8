//! Fuzzes the scanner with mutated request streams, against httparse, which is the parser behind hyper.
//!
//! For a long run, set `PROPTEST_CASES` and `PROPTEST_RNG_SEED`.

use api::Framing;
use proptest::{
    collection::vec,
    prelude::*,
    sample::{Index, select},
    test_runner::RngSeed,
};

use super::{LINE_MAX, Scanner, State};

/// Bodies and mutations are made of these.
const FRAGMENTS: &[&[u8]] = &[
    b"\r\n",
    b"\n",
    b"\r",
    b" ",
    b"\t",
    b"\x0c",
    b"\0",
    b"\xff",
    b":",
    b",",
    b"0",
    b"7",
    b"+",
    b"content-length: 3\r\n",
    b"GET / HTTP/1.1\r\n",
];

fn header() -> impl Strategy<Value = String> {
    let name = select(vec![
        "Host",
        "X-Other",
        "X-Content-Length",
        "Content-Length",
        "Transfer-Encoding",
        "transfer-encoding",
    ]);
    let value = select(vec![
        "",
        "0",
        "3",
        "003",
        "3, 3",
        "chunked",
        "Chunked",
        "gzip, chunked",
        "18446744073709551616",
    ]);
    // Lines around the length at which the scanner cuts them.
    let padding = || prop_oneof![6 => 0..2_usize, 1 => LINE_MAX - 32..LINE_MAX + 4];
    (name, padding(), value, padding())
        .prop_map(|(name, before, value, after)| format!("{name}:{:before$}{value}{:after$}\r\n", "", ""))
}

fn request() -> impl Strategy<Value = Vec<u8>> {
    (vec(header(), 0..3), vec(select(FRAGMENTS), 0..4)).prop_map(|(headers, body)| {
        let body = body.concat();
        let length =
            if body.is_empty() { String::new() } else { format!("content-length: {}\r\n", body.len()) };
        [format!("POST / HTTP/1.1\r\n{}{length}\r\n", headers.concat()).into_bytes(), body].concat()
    })
}

fn stream() -> impl Strategy<Value = Vec<u8>> {
    (vec(request(), 1..4), vec((any::<Index>(), 0..3_usize, select(FRAGMENTS)), 0..3)).prop_map(
        |(requests, edits)| {
            let mut bytes = requests.concat();
            for (at, removed, inserted) in edits {
                let at = at.index(bytes.len());
                bytes.splice(at..(at + removed).min(bytes.len()), inserted.iter().copied());
            }
            bytes
        },
    )
}

/// Returns the state after a head that httparse has accepted; `None` if the head is ambiguous.
fn expected(head: &[u8], headers: &[httparse::Header<'_>]) -> Option<State> {
    if head.starts_with(b"\n") || head.windows(2).any(|pair| pair[1] == b'\n' && pair[0] != b'\r') {
        return None;
    }
    let values = |name: &str| -> Vec<&[u8]> {
        headers
            .iter()
            .filter(|header| header.name.eq_ignore_ascii_case(name))
            .map(|header| header.value)
            .collect()
    };
    match (values("content-length").as_slice(), values("transfer-encoding").as_slice()) {
        ([], []) => Some(State::Start),
        ([], [coding]) if coding.eq_ignore_ascii_case(b"chunked") => Some(State::Stopped),
        ([digits], []) if digits.iter().all(u8::is_ascii_digit) => {
            match std::str::from_utf8(digits).ok()?.parse().ok()? {
                0 => Some(State::Start),
                length => Some(State::Body(length)),
            }
        }
        _ => None,
    }
}

/// The scanner rejects framing headers that it cannot hold in full.
fn has_long_framing_header(head: &[u8]) -> bool {
    let mut long = head
        .split(|byte| *byte == b'\n')
        .filter(|line| line.len() > LINE_MAX)
        .map(<[u8]>::to_ascii_lowercase);
    long.any(|line| line.starts_with(b"content-length:") || line.starts_with(b"transfer-encoding:"))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn request_boundaries_agree_with_httparse(bytes in stream()) {
        let (mut scan, mut rest) = (Scanner::new(Framing::default()), bytes.as_slice());
        loop {
            let mut headers = [httparse::EMPTY_HEADER; 32];
            let mut request = httparse::Request::new(&mut headers);
            // On an error hyper closes the connection.
            let Ok(httparse::Status::Complete(end)) = request.parse(rest) else { break };
            let (head, body) = rest.split_at(end);
            scan.read(&head[..end - 1]);
            prop_assert_eq!(&scan.state, &State::Head);
            scan.read(&head[end - 1..]);
            let expected = expected(head, request.headers).filter(|_| !has_long_framing_header(head));
            prop_assert_eq!(scan.framing.is_ambiguous(), expected.is_none(), "{}", head.escape_ascii());
            let Some(expected) = expected else { break };
            prop_assert_eq!(&scan.state, &expected);
            let length = match expected {
                State::Start => 0,
                State::Body(length) if length <= body.len() as u64 => usize::try_from(length).unwrap(),
                _ => break,
            };
            scan.read(&body[..length]);
            prop_assert_eq!(&scan.state, &State::Start);
            rest = &body[length..];
        }
    }

    #[test]
    fn the_result_does_not_depend_on_how_the_bytes_are_split(bytes in stream(), size in 1..200_usize) {
        let (mut whole, mut split) = (Scanner::new(Framing::default()), Scanner::new(Framing::default()));
        whole.read(&bytes);
        for chunk in bytes.chunks(size) {
            split.read(chunk);
            prop_assert!(split.line.len() <= LINE_MAX);
        }
        let state = |scan: Scanner| (scan.framing.is_ambiguous(), scan.state, scan.line, scan.truncated, scan.last, scan.length, scan.chunked);
        prop_assert_eq!(state(whole), state(split));
    }
}
