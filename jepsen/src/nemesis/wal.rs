//! The record layout of a RocksDB write-ahead log: enough of it to corrupt a length field.
//!
//! The file consists of 32 KiB blocks. A record has a checksum (4 bytes), a little-endian length (2 bytes), a
//! type (1 byte) and a payload, and never crosses a block boundary. In the last block, a length that points
//! beyond the end of the file looks exactly like a write that a crash cut short.

/// The size of a block.
pub const BLOCK: usize = 32 << 10;

const HEADER: usize = 7;
const LENGTH_OFFSET: usize = 4;

/// Sets the highest bit in the length of the first record of the last block. Returns the offset of the
/// changed byte and the number of records from there to the end of the file, or `None` if the block holds no
/// complete record.
pub fn corrupt_record_length(wal: &mut [u8]) -> Option<(usize, usize)> {
    let block = wal.len().checked_sub(1)? / BLOCK * BLOCK;
    let mut next = block;
    let mut records = 0;
    while let Some(&[low, high]) = wal.get(next + LENGTH_OFFSET..next + LENGTH_OFFSET + 2) {
        next += HEADER + usize::from(u16::from_le_bytes([low, high]));
        records += usize::from(next <= wal.len());
    }
    let offset = block + LENGTH_OFFSET + 1;
    *wal.get_mut(offset).filter(|_| records > 0)? ^= 0x80;
    Some((offset, records))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(payload: u16) -> Vec<u8> {
        [&[9; 4][..], &payload.to_le_bytes(), &[1], &vec![7; payload.into()]].concat()
    }

    #[test]
    fn one_bit_of_the_first_length_in_the_last_block_changes() {
        let intact = [record(32_761), record(300), record(20), record(500)].concat();
        let mut wal = intact.clone();
        assert_eq!(corrupt_record_length(&mut wal), Some((BLOCK + 5, 3)));
        assert_eq!(u16::from_le_bytes([wal[BLOCK + 4], wal[BLOCK + 5]]), 300 + 0x8000);
        assert_eq!(wal.iter().zip(&intact).filter(|(now, before)| now != before).count(), 1);
    }

    #[test]
    fn a_block_without_a_complete_record_is_left_alone() {
        let mut torn = record(300)[..100].to_vec();
        assert_eq!(corrupt_record_length(&mut torn), None);
        assert_eq!(torn, record(300)[..100]);
        assert_eq!(corrupt_record_length(&mut []), None);
    }
}
