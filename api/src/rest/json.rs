//! A fast writer for JSON objects with constant keys, for rows of many short fields.
//!
//! Two thirds of a template's JSON are keys, which a serializer would scan for escapes in every row. This writer copies them, and also
//! strings that need no escaping. Everything else goes through `serde_json`.

use serde::Serialize;

/// The result of a write. Fails only for a value that JSON cannot represent.
pub(crate) type Written = serde_json::Result<()>;

/// An object that is being written.
pub(crate) struct Writer<'b> {
    bytes: &'b mut Vec<u8>,
}

/// Appends an object whose fields `fill` writes.
pub(crate) fn object(bytes: &mut Vec<u8>, fill: impl FnOnce(&mut Writer<'_>) -> Written) -> Written {
    bytes.push(b'{');
    fill(&mut Writer { bytes })?;
    close(bytes, b'}');
    Ok(())
}

/// Every member is written with a trailing comma; the bracket replaces the last one.
fn close(bytes: &mut Vec<u8>, bracket: u8) {
    bytes.pop_if(|last| *last == b',');
    bytes.push(bracket);
}

/// Whether `text` needs no escaping (RFC 8259, section 7). There is no early exit, so the loop vectorizes.
fn is_plain(text: &str) -> bool {
    text.bytes().fold(true, |plain, byte| plain & (byte >= b' ') & (byte != b'"') & (byte != b'\\'))
}

impl Writer<'_> {
    /// Writes a field whose name needs no escaping. Inlined, so that the name is copied as a constant.
    #[inline(always)]
    pub(crate) fn field(&mut self, name: &'static str, value: &(impl Serialize + ?Sized)) -> Written {
        self.name(name);
        serde_json::to_writer(&mut *self.bytes, value)?;
        self.bytes.push(b',');
        Ok(())
    }

    /// Writes a string field, or null.
    #[inline(always)]
    pub(crate) fn text<'t>(&mut self, name: &'static str, text: impl Into<Option<&'t String>>) -> Written {
        self.name(name);
        match text.into() {
            Some(text) => return self.quoted(&[text]),
            None => self.bytes.extend_from_slice(b"null,"),
        }
        Ok(())
    }

    /// Writes a string field made by concatenating `parts`.
    #[inline(always)]
    pub(crate) fn joined(&mut self, name: &'static str, parts: &[&str]) -> Written {
        self.name(name);
        self.quoted(parts)
    }

    fn quoted(&mut self, parts: &[&str]) -> Written {
        if parts.iter().all(|part| is_plain(part)) {
            self.bytes.push(b'"');
            parts.iter().for_each(|part| self.bytes.extend_from_slice(part.as_bytes()));
            self.bytes.push(b'"');
        } else {
            serde_json::to_writer(&mut *self.bytes, &parts.concat())?;
        }
        self.bytes.push(b',');
        Ok(())
    }

    /// Writes a list field with one object per row.
    pub(crate) fn list<R>(&mut self, name: &'static str, rows: &[R], fill: impl Fn(&mut Writer<'_>, &R) -> Written) -> Written {
        self.name(name);
        self.bytes.push(b'[');
        for row in rows {
            object(self.bytes, |writer| fill(writer, row))?;
            self.bytes.push(b',');
        }
        close(self.bytes, b']');
        self.bytes.push(b',');
        Ok(())
    }

    #[inline(always)]
    fn name(&mut self, name: &'static str) {
        self.bytes.push(b'"');
        self.bytes.extend_from_slice(name.as_bytes());
        self.bytes.extend_from_slice(b"\":");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_character_matches_serde_json() {
        for text in ('\0'..='ÿ').map(|letter| format!("a{letter}")) {
            let mut bytes = Vec::new();
            object(&mut bytes, |writer| writer.text("a", &text).and(writer.joined("b", &["x", &text])).and(writer.text("c", None)))
                .unwrap();
            assert_eq!(String::from_utf8(bytes).unwrap(), json!({"a": text, "b": format!("x{text}"), "c": null}).to_string());
        }
    }

    #[test]
    fn output_matches_serde_json() {
        for rows in [&[][..], &["a,"], &["\"\n", "é"]] {
            let mut bytes = Vec::new();
            let fill = |writer: &mut Writer<'_>| {
                writer.list("rows", rows, |writer, row| writer.field("name", row))?;
                writer.list("empty", &[()], |_, ()| Ok(()))?;
                writer.field("next", &None::<u8>)
            };
            object(&mut bytes, fill).unwrap();
            let rows: Vec<_> = rows.iter().map(|row| json!({"name": row})).collect();
            assert_eq!(String::from_utf8(bytes).unwrap(), json!({"rows": rows, "empty": [{}], "next": null}).to_string());
        }
    }
}
