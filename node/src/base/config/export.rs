//! Writes the keys that were set as a configuration file.

use super::{
    layers::{Layers, Origin},
    show::SECRETS,
};

/// A configuration file.
pub(crate) struct Exported {
    pub(crate) toml: String,
    /// The keys whose values were replaced with a placeholder.
    pub(crate) redacted: Vec<String>,
}

/// Formats every key that does not come from the defaults, with its origin as a comment.
pub(crate) fn export(layers: &Layers, with_secrets: bool) -> Exported {
    let mut file = Exported { toml: String::new(), redacted: Vec::new() };
    let mut section = "";
    for (key, value, origin) in layers.iter().filter(|(.., origin)| **origin != Origin::Default) {
        let Some((table, name)) = key.rsplit_once('.') else { continue };
        if table != section {
            file.toml += &format!("{}[{table}]\n", if section.is_empty() { "" } else { "\n" });
            section = table;
        }
        // An origin may contain a file name, and TOML allows no control characters in a comment.
        let origin = origin.to_string().replace(char::is_control, " ");
        if SECRETS.contains(&key) && !with_secrets {
            file.toml += &format!("{name} = \"…\"  # redacted; {origin}\n");
            file.redacted.push(key.to_owned());
        } else {
            file.toml += &format!("{name} = {value}  # {origin}\n");
        }
    }
    file
}
