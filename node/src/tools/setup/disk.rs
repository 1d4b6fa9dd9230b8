//! Tells the format of a disk image, and refuses one that is incomplete. Glance would store it, and its
//! servers would not boot.

use std::{
    fs::File,
    io::{self, ErrorKind},
    os::unix::fs::FileExt as _,
};

const SECTOR: u64 = 512;
/// The bits of a qcow2 table's entry that are an offset in the file.
const OFFSET: u64 = 0x00ff_ffff_ffff_fe00;
const COMPRESSED: u64 = 1 << 62;
/// QEMU's limit for the first level of those tables.
const MAX_L1_ENTRIES: u64 = 4 << 20;

/// Returns Glance's `disk_format`.
pub(super) fn format_of(file: &File) -> io::Result<&'static str> {
    let size = file.metadata()?.len();
    let head = read(file, 0, SECTOR.min(size))?;
    let (format, end) = if head.starts_with(b"QFI\xfb") {
        ("qcow2", end_of_qcow2(file))
    } else if matches!(head.get(510..), Some([0x55, 0xaa])) {
        ("raw", Ok(end_of_partitions(&head)))
    } else {
        return Err(io::Error::other(
            "it is neither qcow2 nor a disk with a partition table; unpack or convert it",
        ));
    };
    match end {
        Ok(end) if end <= size => Ok(format),
        Err(error) if error.kind() != ErrorKind::UnexpectedEof => Err(error),
        _ => Err(io::Error::other("it is truncated; copy it again")),
    }
}

fn read(file: &File, offset: u64, length: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(length).map_err(io::Error::other)?];
    file.read_exact_at(&mut bytes, offset)?;
    Ok(bytes)
}

fn big_endian<'a>(bytes: impl IntoIterator<Item = &'a u8>) -> u64 {
    bytes.into_iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// A disk with a GPT has one protective partition, whose size may be the largest value instead of its own.
fn end_of_partitions(mbr: &[u8]) -> u64 {
    let end = |entry: &[u8]| {
        let [first, count] = [8, 12].map(|at| big_endian(entry.iter().skip(at).take(4).rev()));
        if count == u64::from(u32::MAX) { 0 } else { (first + count) * SECTOR }
    };
    mbr.get(446..510).unwrap_or_default().chunks(16).map(end).max().unwrap_or(0)
}

/// Returns the least size of a file in which every cluster of data begins.
fn end_of_qcow2(file: &File) -> io::Result<u64> {
    let header = read(file, 0, 80)?;
    let field = |at, length| big_endian(header.iter().skip(at).take(length));
    let cluster_bits = field(20, 4);
    let l1_entries = field(36, 4);
    if field(8, 8) != 0 {
        return Err(io::Error::other("it needs a backing file; flatten it with `qemu-img convert`"));
    }
    if !(9..=21).contains(&cluster_bits) || l1_entries > MAX_L1_ENTRIES {
        return Err(io::Error::other("its qcow2 header is damaged"));
    }
    // Version 3 may have a bitmap of subclusters after each entry.
    let entry_size = if field(4, 4) >= 3 && field(72, 8) & 16 != 0 { 16 } else { 8 };
    let start = |entry: u64| {
        if entry & COMPRESSED == 0 { entry & OFFSET } else { entry & ((1 << (70 - cluster_bits)) - 1) }
    };
    let mut last = 0;
    let l1_table = read(file, field(40, 8), l1_entries * 8)?;
    for l1_entry in l1_table.chunks(8) {
        let l2_offset = big_endian(l1_entry) & OFFSET;
        if l2_offset == 0 {
            continue;
        }
        let l2_table = read(file, l2_offset, 1 << cluster_bits)?;
        for entry in l2_table.chunks(entry_size) {
            last = last.max(start(big_endian(entry.iter().take(8))));
        }
    }
    Ok(last + 1)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    fn verdict(size: usize, parts: &[(usize, &[u8])]) -> String {
        let mut bytes = vec![0; 4096];
        let mut file = tempfile::tempfile().unwrap();
        for (at, part) in parts {
            bytes[*at..at + part.len()].copy_from_slice(part);
        }
        file.write_all(&bytes[..size]).unwrap();
        format_of(&file).map_or_else(|error| error.to_string(), str::to_owned)
    }

    #[test]
    fn an_image_is_truncated_until_its_last_cluster_begins() {
        // Clusters of 512 bytes: the header, both tables, and the data.
        for data in [1 << 63 | 1536_u64, COMPRESSED | 1 << 61 | 1536] {
            let parts: [(_, &[u8]); 6] = [
                (0, b"QFI\xfb"),
                (23, &[9]),
                (39, &[1]),
                (46, &[2]),
                (518, &[4]),
                (1032, &data.to_be_bytes()),
            ];
            for size in (4..=1536).step_by(4) {
                assert!(verdict(size, &parts).contains("truncated"), "{size}");
            }
            assert_eq!(verdict(2048, &parts), "qcow2");
            assert!(verdict(2048, &[&parts[..], &[(15, &[1])]].concat()).contains("backing file"));
        }
        assert!(verdict(2048, &[(0, b"QFI\xfb")]).contains("damaged"));
    }

    #[test]
    fn a_raw_disk_holds_its_partitions() {
        let disk = |size, sectors: u32| {
            verdict(size, &[(510, &[0x55, 0xaa]), (470, &[1]), (474, &sectors.to_le_bytes())])
        };
        assert_eq!([disk(4096, 7), disk(4096, u32::MAX)], ["raw"; 2]);
        assert!(disk(4095, 7).contains("truncated") && disk(511, 7).contains("neither"));
    }
}
