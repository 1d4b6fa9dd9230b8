//! `jeroboam config show`: the effective values and their origins.

use std::fmt::Write as _;

use super::{
    layers::{Layers, Origin},
    value::Value,
};

/// Keys whose values are redacted.
pub(super) const SECRETS: [&str; 4] = [
    "cluster.token",
    "keystone.application_credential_secret",
    "keystone.password",
    "keystone.trustee_domain_admin_password",
];

/// The mask of oslo.reports.
pub(super) const MASK: &str = "***";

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
        .map(|(key, value, origin)| {
            (key, serde_json::json!({"value": visible(key, value).to_json(), "source": origin.to_string()}))
        })
        .collect()
}

fn visible(key: &str, value: &Value) -> Value {
    // A path may contain @ and ? too.
    let hide = |text: &String| if text.contains("://") { without_credentials(text) } else { text.clone() };
    match value {
        Value::Text(text) if SECRETS.contains(&key) && !text.is_empty() => Value::Text("…".to_owned()),
        Value::Text(text) => Value::Text(hide(text)),
        Value::List(items) => Value::List(items.iter().map(hide).collect()),
        Value::Number(_) | Value::Flag(_) => value.clone(),
    }
}

/// Masks the user information and the query of a URL. It errs on the side of hiding, because a password may
/// contain any character.
pub(super) fn without_credentials(text: &str) -> String {
    let (scheme, rest) = text.split_at(text.find("://").map_or(0, |position| position + 3));
    match (rest.rfind('@'), rest.find('?')) {
        (None, None) => text.to_owned(),
        (Some(at), Some(query)) if query < at => format!("{scheme}{MASK}"),
        (at, query) => {
            let address =
                rest.get(at.unwrap_or(0)..query.map_or(rest.len(), |query| query + 1)).unwrap_or_default();
            format!("{scheme}{}{address}{}", at.map_or("", |_| MASK), query.map_or("", |_| MASK))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::config::{DEFAULTS, Sources};

    #[test]
    fn urls_lose_their_user_and_query() {
        for (text, expected) in [
            ("https://host:5000/v3", "https://host:5000/v3"),
            ("https://user:p@ss/w@host/v3", "https://***@host/v3"),
            ("lab=http://user:pass@host,master:5050", "lab=http://***@host,master:5050"),
            ("user:pass@host", "***@host"),
            ("https://user:pass@host/?key=k", "https://***@host/?***"),
            ("https://user:pa?ss@host", "https://***"),
        ] {
            assert_eq!(without_credentials(text), expected);
        }
    }

    #[test]
    fn shown_config_parses_again_and_hides_secrets() {
        let secrets = SECRETS.map(|key| (key.to_owned(), "geheim".to_owned(), "--set".to_owned()));
        let urls = [
            ("audit.webhook", "https://u:geheim@host/?key=geheim"),
            ("drivers.marathon.servers", "lab=http://u:geheim@host"),
        ];
        let urls = urls.map(|(key, url)| (key.to_owned(), url.to_owned(), "--set".to_owned()));
        let flags =
            [secrets.to_vec(), urls.to_vec(), vec![("api.listen".into(), "a:1".into(), "--listen".into())]]
                .concat();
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
                .map(|(name, section)| {
                    (name, section.as_table().unwrap().keys().cloned().collect::<Vec<_>>())
                })
                .collect::<Vec<_>>()
        };
        assert_eq!(keys(&shown), keys(DEFAULTS));
    }
}
