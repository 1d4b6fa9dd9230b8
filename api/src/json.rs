//! JSON objects whose names are constants, for rows of many short fields.
//!
//! Two thirds of a template's JSON are names, which a serializer searches for letters to escape in every row anew. Here they are copied; all
//! values go through `serde_json`.

use serde::Serialize;

/// That all was written; the error is that of a value that cannot be JSON.
pub(crate) type Written = serde_json::Result<()>;

/// An object that is being written.
pub(crate) struct Writer<'b> {
    bytes: &'b mut Vec<u8>,
}

/// Appends the object that `fill` gives its fields.
pub(crate) fn object(bytes: &mut Vec<u8>, fill: impl FnOnce(&mut Writer<'_>) -> Written) -> Written {
    bytes.push(b'{');
    fill(&mut Writer { bytes })?;
    close(bytes, b'}');
    Ok(())
}

/// Every member ends with a comma, of which the last gives way.
fn close(bytes: &mut Vec<u8>, bracket: u8) {
    bytes.pop_if(|last| *last == b',');
    bytes.push(bracket);
}

impl Writer<'_> {
    /// One field, whose name needs no escapes. Inlined, so that the name is copied as a constant.
    #[inline(always)]
    pub(crate) fn field(&mut self, name: &'static str, value: &(impl Serialize + ?Sized)) -> Written {
        self.name(name);
        serde_json::to_writer(&mut *self.bytes, value)?;
        self.bytes.push(b',');
        Ok(())
    }

    /// A field that is a list of objects, one for each row.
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
    fn it_writes_what_the_library_would() {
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
