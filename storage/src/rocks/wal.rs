//! Tells a damaged record length from a torn write at the end of a write-ahead log.
//!
//! RocksDB drops a record that reaches beyond the end of its file, together with everything behind it,
//! because a power loss leaves such records. A flipped bit in the length looks the same, and the checksum
//! does not cover the length. But then the checksum fits a shorter payload, which it never does for a torn
//! record.

use std::path::Path;

use crate::error::Error;
use crate::repair::Repair;
use crate::rocks::files;

/// Records never cross a block boundary, so only the last block of a file can reach beyond its end.
const BLOCK: u16 = 32 << 10;

/// Checks the write-ahead logs of a database. Call it before RocksDB opens the database, and deletes them.
pub(crate) fn check(database: &Path) -> Result<Option<Repair>, Error> {
    for name in files::names(database)?.iter().filter(|name| name.ends_with(".log")) {
        let path = database.join(name);
        let length = path.metadata().map_err(files::failed("reading", &path))?.len();
        let last_block =
            files::read(&path, length - length % u64::from(BLOCK), BLOCK.into())?.unwrap_or_default();
        if has_damaged_length(&last_block) {
            return Ok(Some(Repair {
                reason: format!("a record length in the write-ahead log {name} is damaged"),
                certain: true,
            }));
        }
    }
    Ok(None)
}

/// A record is a checksum (4 bytes), a length (2), a type (1) and the payload. The checksum covers the type
/// and the payload.
fn has_damaged_length(mut block: &[u8]) -> bool {
    while let Some((&[a, b, c, d, low, high, kind], rest)) = block.split_first_chunk::<7>() {
        if let Some(next) = rest.get(usize::from(u16::from_le_bytes([low, high]))..) {
            block = next;
            continue;
        }
        // RocksDB stores checksums rotated and offset.
        let stored = u32::from_le_bytes([a, b, c, d]).wrapping_sub(0xa282_ead8).rotate_left(15);
        let mut crc = crc32c::crc32c(&[kind]);
        return rest.iter().any(|byte| {
            crc = crc32c::crc32c_append(crc, &[*byte]);
            crc == stored
        });
    }
    false
}
