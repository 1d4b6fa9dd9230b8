//! The checksummed frames of a backup file.

use std::io::{self, ErrorKind, Read, Write};

use crate::error::Error;

pub(super) const HEADER: u8 = b'H';
pub(super) const ROWS: u8 = b'R';
pub(super) const TRAILER: u8 = b'T';

/// The most bytes in a frame, compressed or not. Far above the largest row, which the size of a log entry
/// bounds.
pub(super) const MAX_BYTES: u32 = 64 << 20;

/// The bytes of a frame besides its payload.
const OVERHEAD: u64 = 9;

/// Returns the length prefix of `bytes`.
pub(super) fn length(bytes: &[u8]) -> io::Result<u32> {
    let length = u32::try_from(bytes.len()).ok().filter(|length| *length <= MAX_BYTES);
    length.ok_or_else(|| io::Error::other(format!("{} bytes do not fit into one frame", bytes.len())))
}

fn checksum(kind: u8, length: u32, payload: &[u8]) -> u32 {
    let mut crc = crc32c::crc32c(&[kind]);
    crc = crc32c::crc32c_append(crc, &length.to_be_bytes());
    crc32c::crc32c_append(crc, payload)
}

/// Writes a frame and returns its size.
pub(super) fn write(output: &mut impl Write, kind: u8, payload: &[u8]) -> io::Result<u64> {
    let length = length(payload)?;
    let checksum = checksum(kind, length, payload);
    let frame = [&[kind], &length.to_be_bytes()[..], payload, &checksum.to_be_bytes()].concat();
    output.write_all(&frame)?;
    Ok(u64::from(length) + OVERHEAD)
}

/// Reads the frame at `offset`, advances `offset`, and returns the frame's kind and payload.
pub(super) fn read(input: &mut impl Read, offset: &mut u64) -> Result<(u8, Vec<u8>), Error> {
    let [kind] = array(input)?;
    let length = u32::from_be_bytes(array(input)?);
    if length > MAX_BYTES {
        return Err(damaged(format_args!("the frame at byte {offset} has an impossible length")));
    }
    let mut payload = Vec::new();
    input.by_ref().take(length.into()).read_to_end(&mut payload).map_err(read_error)?;
    // A short payload means the end of the input, so reading the checksum reports it.
    if u32::from_be_bytes(array(input)?) != checksum(kind, length, &payload) {
        return Err(damaged(format_args!("the checksum of the frame at byte {offset} does not match")));
    }
    *offset += u64::from(length) + OVERHEAD;
    Ok((kind, payload))
}

pub(super) fn array<const N: usize>(input: &mut impl Read) -> Result<[u8; N], Error> {
    let mut bytes = [0; N];
    input.read_exact(&mut bytes).map_err(read_error)?;
    Ok(bytes)
}

pub(super) fn read_error(error: io::Error) -> Error {
    match error.kind() {
        ErrorKind::UnexpectedEof => Error::Backup("the backup is truncated".into()),
        _ => Error::Backup(error.to_string().into()),
    }
}

pub(super) fn damaged(reason: impl std::fmt::Display) -> Error {
    Error::Backup(format!("the backup is damaged: {reason}").into())
}
