//! Estimates of the memory that a request needs, from sizes that are known before it is allocated.

/// Any request: its handler's state, and a few records of ordinary size.
pub(crate) const REQUEST: usize = 32 << 10;

/// Data that passes through a request exists in several forms at once: as text, decoded, in a command, and
/// encoded for the log.
const COPIES: usize = 4;

/// A list or an object in a tree, which allocates room for four members.
const CONTAINER: usize = 256;

/// Another member of a list or an object, whose capacity doubles.
const MEMBER: usize = 128;

/// The largest tree per byte of text. Nested lists of one element reach it.
const TREE_PER_BYTE: usize = 64;

/// The largest tree that YAML aliases can produce.
const ALIASED_TREE: usize = 16 * input::yaml::EXPANDED_MAX;

/// A request that works on `bytes` of body or of encoded records.
pub(crate) const fn request(bytes: usize) -> usize {
    REQUEST.saturating_add(bytes.saturating_mul(COPIES))
}

/// The nodes of the tree that `text` parses to. Punctuation in strings counts too, and so do escapes, because
/// a string may hold a Python literal that is parsed in turn.
pub(crate) fn tree(text: &[u8]) -> usize {
    // Sums that fit a byte, and comparisons without a branch, let the compiler count many bytes at once.
    let nodes = |chunk: &[u8]| {
        let count = |wanted: u8| {
            usize::from(chunk.iter().fold(0_u8, |count, byte| count.wrapping_add(u8::from(*byte == wanted))))
        };
        (count(b'[') + count(b'{') + count(b'(') + count(b'\\')) * CONTAINER + count(b',') * MEMBER
    };
    text.chunks(224).map(nodes).sum::<usize>().min(text.len().saturating_mul(TREE_PER_BYTE))
}

/// The tree of a manifest. YAML needs no punctuation for a node, and an alias copies a whole subtree.
pub(crate) fn manifest(text: &str) -> usize {
    let aliases = text.contains('&') && text.contains('*');
    (text.len() * TREE_PER_BYTE).max(if aliases { ALIASED_TREE } else { 0 })
}

/// The most bytes that `output` takes as a JSON string, after invalid UTF-8 has been replaced.
pub(crate) fn json_string(output: &[u8]) -> usize {
    let escaped = |byte: &u8| match byte {
        b'\n' | b'\r' | b'\t' | b'"' | b'\\' => 2,
        ..0x20 => 6,
        0x80.. => 3,
        _ => 1,
    };
    output.iter().map(escaped).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rest::decode::Value;

    /// The bytes that a tree has allocated.
    fn allocated(value: &Value) -> usize {
        match value {
            Value::Text(text) => text.capacity(),
            Value::List(list) => {
                list.capacity() * size_of::<Value>() + list.iter().map(allocated).sum::<usize>()
            }
            Value::Map(map) => {
                map.capacity() * size_of::<(String, Value)>()
                    + map.iter().map(|(key, value)| key.capacity() + allocated(value)).sum::<usize>()
            }
            _ => 0,
        }
    }

    #[test]
    fn the_estimate_covers_the_densest_trees() {
        let lists = "[".repeat(60) + "0" + &"]".repeat(60);
        let objects = "{\"\":".repeat(60) + "0" + &"}".repeat(60);
        for element in ["0", "\"a\"", "[0]", "{\"\":0}", &lists, &objects] {
            let text = format!("[{}]", vec![element; 1025].join(","));
            let estimated = request(text.len()) + tree(text.as_bytes());
            let real = allocated(&Value::parse(&text).unwrap());
            assert!(estimated >= real, "{element}: {estimated} < {real}");
        }
    }

    #[test]
    fn the_estimate_covers_every_escape() {
        for byte in 0..=u8::MAX {
            let json = serde_json::to_string(&String::from_utf8_lossy(&[byte])).unwrap();
            assert!(json_string(&[byte]) >= json.len() - 2, "{json}");
        }
    }
}
