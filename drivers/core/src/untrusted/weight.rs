//! Estimates the memory that JSON takes once it is parsed, which can be a thousand times the size of its
//! text.

/// The text itself, and its copy in strings.
const BYTE: usize = 2;
/// A list or a map with room for its first members.
const CONTAINER: usize = 400;

/// A running estimate in bytes. Punctuation in strings counts too.
#[derive(Clone, Copy, Debug)]
pub struct Weight {
    /// An object in a list.
    element: usize,
    /// Any further member of a list or a map.
    member: usize,
    previous: u8,
    total: usize,
}

impl Weight {
    /// For [`serde_json::Value`] and small structs.
    pub const TREE: Self = Self { element: CONTAINER, member: 128, previous: 0, total: 0 };
    /// For bollard's structs, which have hundreds of optional fields.
    pub const STRUCTS: Self = Self { element: 2048, member: 32, ..Self::TREE };

    /// Adds more text, and returns the total.
    pub fn add(&mut self, text: &[u8]) -> usize {
        for byte in text {
            self.total = self.total.saturating_add(match byte {
                b'{' if self.previous != b':' => self.element,
                b'{' | b'[' => CONTAINER,
                b',' => self.member,
                _ => BYTE,
            });
            self.previous = *byte;
        }
        self.total
    }

    /// Returns the weight of a whole document.
    pub fn of(mut self, text: &[u8]) -> usize {
        self.add(text)
    }
}
