//! The stable codes of the refusals that a cluster's owner gives to a request.
//!
//! Members exchange a refusal as a text, so that text ends with the code in brackets, as that of a
//! [finding](super::finding) does.

/// The reason for which the owner refuses a new address or a resync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Declined {
    /// The API has its floating IP, is getting it back, or has never had one.
    AddressNotLost,
    /// The API's port has another floating IP.
    PortOccupied,
    /// A master cannot get a certificate for a new address.
    MasterUncertifiable,
    /// The records have no master that has booted.
    NeverBooted,
    /// The cloud has a resource that fits nowhere in the records.
    ResourceUnexplained,
}

impl Declined {
    const ALL: [Self; 5] = [
        Self::AddressNotLost,
        Self::PortOccupied,
        Self::MasterUncertifiable,
        Self::NeverBooted,
        Self::ResourceUnexplained,
    ];

    /// Returns its name in the API.
    pub const fn word(self) -> &'static str {
        match self {
            Self::AddressNotLost => "address-not-lost",
            Self::PortOccupied => "port-occupied",
            Self::MasterUncertifiable => "master-uncertifiable",
            Self::NeverBooted => "never-booted",
            Self::ResourceUnexplained => "resource-unexplained",
        }
    }

    /// Returns the refusal's text for this sentence.
    pub fn text(self, sentence: &str) -> String {
        format!("{sentence} [{}]", self.word())
    }

    /// Returns the code and the sentence of a text that has a code.
    pub fn of_text(text: &str) -> Option<(Self, &str)> {
        let (sentence, word) = text.strip_suffix(']')?.rsplit_once(" [")?;
        let code = Self::ALL.into_iter().find(|code| code.word() == word)?;
        Some((code, sentence))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_code_reads_back_and_is_in_the_manual() {
        let manual = include_str!("../../../docs/reference/findings.md");
        for code in Declined::ALL {
            assert_eq!(Declined::of_text(&code.text("a [b]; c")), Some((code, "a [b]; c")));
            assert!(manual.contains(&format!("`{}`", code.word())), "{code:?}");
        }
        assert_eq!(Declined::of_text("a list [1]"), None);
    }
}
