//! `jeroboam config show`: the effective values and their origins.

use std::fmt::Write as _;

use super::{
    layers::{Layers, Origin},
    value::Value,
};

/// Keys whose values are redacted.
pub(super) const SECRETS: [&str; 4] =
    ["cluster.token", "keystone.application_credential_secret", "keystone.password", "keystone.trustee_domain_admin_password"];

/// Formats all keys as valid TOML, with the origin of each non-default value as a comment.
pub fn show(layers: &Layers) -> String {
    let mut text = String::new();
    let mut section = "";
    for (key, value, origin) in layers.iter() {
        let Some((table, name)) = key.rsplit_once('.') else { continue };
        if table != section {
            let gap = if section.is_empty() { "" } else { "\n" };
            // Writing to a String cannot fail.
            let _ok = writeln!(text, "{gap}[{table}]");
            section = table;
        }
        let shown = visible(key, value);
        let _ok = match origin {
            Origin::Default => writeln!(text, "{name} = {shown}"),
            other => writeln!(text, "{name} = {shown}  # {other}"),
        };
    }
    text
}

/// Maps each key to its value and origin.
pub(crate) fn show_json(layers: &Layers) -> serde_json::Value {
    layers
        .iter()
        .map(|(key, value, origin)| (key, serde_json::json!({"value": visible(key, value).to_json(), "source": origin.to_string()})))
        .collect()
}

fn visible(key: &str, value: &Value) -> Value {
    if SECRETS.contains(&key) && *value != Value::Text(String::new()) { Value::Text("…".to_owned()) } else { value.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{DEFAULTS, Sources};

    #[test]
    fn shown_config_parses_again_and_hides_secrets() {
        let secrets = SECRETS.map(|key| (key.to_owned(), "geheim".to_owned(), "--set".to_owned()));
        let flags = [secrets.to_vec(), vec![("api.listen".into(), "a:1".into(), "--listen".into())]].concat();
        let sources = Sources { flags, ..Sources::default() };
        let layers = Layers::load(&sources).unwrap();
        assert!(!format!("{sources:?} {layers:?} {}", show_json(&layers)).contains("geheim"));
        let shown = show(&layers);
        assert!(!shown.contains("geheim"), "{shown}");
        assert!(shown.contains("listen = \"a:1\"  # --listen"), "{shown}");
        let keys = |text: &str| {
            let table: toml::Table = toml::from_str(text).unwrap();
            table
                .into_iter()
                .map(|(name, section)| (name, section.as_table().unwrap().keys().cloned().collect::<Vec<_>>()))
                .collect::<Vec<_>>()
        };
        assert_eq!(keys(&shown), keys(DEFAULTS));
    }
}
