//! Byte strings behind their lengths, as in protobuf. Unlike a repeated field, a sequence of them is read
//! without an allocation for each.

pub(crate) fn push(sequence: &mut Vec<u8>, item: &[u8]) {
    prost::encoding::encode_varint(item.len() as u64, sequence);
    sequence.extend_from_slice(item);
}

/// Removes the first item; `None` at the end, or if it is truncated.
pub(crate) fn take<'a>(sequence: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = prost::decode_length_delimiter(&mut *sequence).ok()?;
    sequence.split_off(..length)
}
