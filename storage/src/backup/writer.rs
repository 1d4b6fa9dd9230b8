//! Writes a backup.

use std::io::{self, Write};

use flate2::{Compression, write::DeflateEncoder};
use model::Visit;
use prost::Message;

use super::{Header, MAGIC, Summary, Trailer, VERSION, frame};
use crate::digest::RowDigest;
use crate::engine::Range;
use crate::error::Error;
use crate::view::StateView;

/// A frame ends with the row that takes it over this many uncompressed bytes.
const FRAME_BYTES: usize = 1 << 20;

/// Writes all rows of `view` to `output`. Blocks for as long as reading the whole state takes.
///
/// # Errors
/// [`Error::Backup`] if `output` fails, or an engine error.
pub fn write(view: &StateView, header: Header, output: impl Write) -> Result<Summary, Error> {
    let failed = |error: io::Error| Error::Backup(error.to_string().into());
    let mut writer = Writer::begin(output, &header).map_err(failed)?;
    let mut written = Ok(());
    view.rows(Range::ALL, &mut |key, value| {
        written = writer.add(key, value);
        if written.is_ok() { Visit::Continue } else { Visit::Stop }
    })?;
    written.map_err(failed)?;
    writer.finish(header).map_err(failed)
}

struct Writer<W> {
    output: W,
    /// The rows of the next frame.
    pending: Vec<u8>,
    digest: RowDigest,
    rows: u64,
    bytes: u64,
}

impl<W: Write> Writer<W> {
    fn begin(mut output: W, header: &Header) -> io::Result<Self> {
        let start = [&MAGIC[..], &VERSION.to_be_bytes()].concat();
        output.write_all(&start)?;
        let bytes = start.len() as u64 + frame::write(&mut output, frame::HEADER, &header.encode_to_vec())?;
        Ok(Self { output, pending: Vec::new(), digest: RowDigest::default(), rows: 0, bytes })
    }

    fn add(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        for part in [key, value] {
            self.pending.extend_from_slice(&frame::length(part)?.to_be_bytes());
            self.pending.extend_from_slice(part);
        }
        self.digest.add(key, value);
        self.rows += 1;
        if self.pending.len() >= FRAME_BYTES { self.end_frame() } else { Ok(()) }
    }

    fn end_frame(&mut self) -> io::Result<()> {
        // Fail now rather than write a frame that no reader would unpack.
        frame::length(&self.pending)?;
        let mut encoder = DeflateEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(&self.pending)?;
        self.pending.clear();
        self.bytes += frame::write(&mut self.output, frame::ROWS, &encoder.finish()?)?;
        Ok(())
    }

    fn finish(mut self, header: Header) -> io::Result<Summary> {
        self.end_frame()?;
        let rows = self.rows;
        let digest = self.digest.finish();
        let trailer = Trailer { rows, digest: digest.to_vec() };
        let bytes = self.bytes + frame::write(&mut self.output, frame::TRAILER, &trailer.encode_to_vec())?;
        self.output.flush()?;
        Ok(Summary { header, rows, bytes, digest })
    }
}
