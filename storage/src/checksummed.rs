//! Small checksummed text files: a title, `name = value` lines, and a CRC-32C of all of them.
//!
//! Operators can read them with `cat`, but must not edit them.

use std::collections::BTreeMap;
use std::fmt::Write;

const SUM: &str = "crc32c";

/// Encodes a title line, the values and the checksum.
pub(crate) fn encode(title: &str, values: &[(&str, String)]) -> Vec<u8> {
    let mut text = format!("{title}\n");
    for (name, value) in values {
        // Each value must stay on one line.
        let value: String =
            value.chars().map(|letter| if letter.is_control() { ' ' } else { letter }).collect();
        let _infallible = writeln!(text, "{name} = {value}");
    }
    let sum = crc32c::crc32c(text.as_bytes());
    let _infallible = writeln!(text, "{SUM} = {sum:08x}");
    text.into_bytes()
}

/// Decodes the values, or describes the damage.
pub(crate) fn decode(title: &str, bytes: &[u8]) -> Result<BTreeMap<String, String>, String> {
    let text = std::str::from_utf8(bytes).map_err(|_| "it is not text".to_owned())?;
    let marker = format!("{SUM} = ");
    let end = text.rfind(&marker).ok_or("it has no checksum")?;
    let (body, sum) = text.split_at(end);
    let sum = sum.strip_prefix(&marker).map(str::trim).and_then(|sum| u32::from_str_radix(sum, 16).ok());
    if sum != Some(crc32c::crc32c(body.as_bytes())) {
        return Err("its checksum does not match".to_owned());
    }
    let mut lines = body.lines();
    if lines.next() != Some(title) {
        return Err(format!("its first line is not \"{title}\""));
    }
    Ok(lines
        .filter_map(|line| line.split_once(" = "))
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect())
}
