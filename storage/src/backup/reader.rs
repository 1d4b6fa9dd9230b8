//! Reads and verifies a backup.

use std::io::Read;

use flate2::bufread::DeflateDecoder;
use prost::Message;

use super::frame::{self, damaged, read_error};
use super::{Header, MAGIC, Summary, Trailer, VERSION};
use crate::digest::RowDigest;
use crate::error::Error;

/// A backup whose header has been read. Every method fails with [`Error::Backup`] for input that is not a
/// complete, intact backup.
pub struct Reader<R> {
    input: R,
    header: Header,
    offset: u64,
}

impl<R: Read> Reader<R> {
    /// Reads the header, and refuses a backup that only a newer program can restore.
    pub fn open(mut input: R) -> Result<Self, Error> {
        let mut magic = Vec::new();
        input.by_ref().take(MAGIC.len() as u64).read_to_end(&mut magic).map_err(read_error)?;
        if magic != MAGIC {
            return Err(Error::Backup("this is not a Jeroboam backup".into()));
        }
        match u32::from_be_bytes(frame::array(&mut input)?) {
            0 => return Err(damaged("format version 0 does not exist")),
            VERSION => {}
            found => return Err(newer("format version", found, VERSION)),
        }
        let mut offset = (MAGIC.len() + size_of::<u32>()) as u64;
        let (frame::HEADER, payload) = frame::read(&mut input, &mut offset)? else {
            return Err(damaged("it has no header"));
        };
        let header = Header::decode(payload.as_slice()).map_err(damaged)?;
        if header.cluster_version > model::VERSION {
            return Err(newer("cluster version", header.cluster_version, model::VERSION));
        }
        Ok(Self { input, header, offset })
    }

    /// Returns the backup's origin.
    pub const fn header(&self) -> &Header {
        &self.header
    }

    /// Reads to the end, and checks only the frames' checksums. Much faster than [`Self::verify`].
    pub fn check_frames(self) -> Result<Summary, Error> {
        self.frames(|_| Ok(()))
    }

    /// Reads to the end, and checks the checksums and the digest of the rows.
    pub fn verify(self) -> Result<Summary, Error> {
        self.rows(|_, _| Ok(()))
    }

    /// Like [`Self::verify`], and passes each key and value to `visit`. The rows can be trusted only once
    /// this has returned `Ok`.
    pub fn rows(self, mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), Error>) -> Result<Summary, Error> {
        let mut digest = RowDigest::default();
        let mut rows = 0;
        let mut unpacked = Vec::new();
        let summary = self.frames(|payload| {
            unpacked.clear();
            DeflateDecoder::new(payload)
                .take(frame::MAX_BYTES.into())
                .read_to_end(&mut unpacked)
                .map_err(damaged)?;
            let mut rest = unpacked.as_slice();
            while !rest.is_empty() {
                let key = take_part(&mut rest)?;
                let value = take_part(&mut rest)?;
                digest.add(key, value);
                rows += 1;
                visit(key, value)?;
            }
            Ok(())
        })?;
        if (rows, digest.finish()) != (summary.rows, summary.digest) {
            return Err(damaged("its rows do not match its digest"));
        }
        Ok(summary)
    }

    fn frames(mut self, mut rows: impl FnMut(&[u8]) -> Result<(), Error>) -> Result<Summary, Error> {
        let trailer = loop {
            let start = self.offset;
            match frame::read(&mut self.input, &mut self.offset)? {
                (frame::ROWS, payload) => rows(&payload)?,
                (frame::TRAILER, payload) => break Trailer::decode(payload.as_slice()).map_err(damaged)?,
                _ => return Err(damaged(format_args!("the frame at byte {start} is out of place"))),
            }
        };
        if self.input.take(1).read_to_end(&mut Vec::new()).map_err(read_error)? > 0 {
            return Err(damaged(format_args!("other data follows its end at byte {}", self.offset)));
        }
        let digest = trailer.digest.try_into().map_err(|_| damaged("its trailer has no digest"))?;
        Ok(Summary { header: self.header, rows: trailer.rows, bytes: self.offset, digest })
    }
}

/// Splits a length-prefixed key or value off `rest`.
fn take_part<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], Error> {
    let incomplete = || damaged("a row is incomplete");
    let (length, tail) = rest.split_first_chunk().ok_or_else(incomplete)?;
    let length = usize::try_from(u32::from_be_bytes(*length)).map_err(|_| incomplete())?;
    let (part, tail) = tail.split_at_checked(length).ok_or_else(incomplete)?;
    *rest = tail;
    Ok(part)
}

fn newer(what: &str, found: u32, newest: u32) -> Error {
    Error::Backup(
        format!("the backup has {what} {found}, and this program reads up to {newest}; use a newer program")
            .into(),
    )
}
