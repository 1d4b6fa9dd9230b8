//! The configuration for reports that leave the host. It hides more than `config show`, whose reader can open the file anyway.

use serde_json::{Map, Value as Json};

use super::{layers::Layers, value::Value};

/// Keys with these endings hold secrets. A webhook's URL often has one in its path.
const SECRET_ENDINGS: [&str; 5] = ["password", "secret", "token", "headers", "webhook"];

/// The mask of oslo.reports.
const MASK: &str = "***";

/// Returns the values by section and name, without secrets.
pub(crate) fn redacted(layers: &Layers) -> Json {
    let mut sections = Json::Object(Map::new());
    for (key, value, _) in layers.iter() {
        let Some((section, name)) = key.rsplit_once('.') else { continue };
        let secret = super::show::SECRETS.contains(&key) || SECRET_ENDINGS.iter().any(|ending| key.ends_with(ending));
        let hide = |text: &String| if secret && !text.is_empty() { MASK.to_owned() } else { without_credentials(text) };
        sections[section][name] = match value {
            Value::Text(text) => hide(text).into(),
            Value::List(items) => items.iter().map(hide).collect(),
            Value::Number(_) | Value::Flag(_) => value.to_json(),
        };
    }
    sections
}

/// Masks the user information and the query of a URL. It errs on the side of hiding, because a password may contain any character.
fn without_credentials(text: &str) -> String {
    let (scheme, rest) = text.split_at(text.find("://").map_or(0, |position| position + 3));
    match (rest.rfind('@'), rest.find('?')) {
        (None, None) => text.to_owned(),
        (Some(at), Some(query)) if query < at => format!("{scheme}{MASK}"),
        (at, query) => {
            let address = rest.get(at.unwrap_or(0)..query.map_or(rest.len(), |query| query + 1)).unwrap_or_default();
            format!("{scheme}{}{address}{}", at.map_or("", |_| MASK), query.map_or("", |_| MASK))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Sources;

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
    fn secrets_are_masked_and_unset_ones_stay_empty() {
        let flags =
            ["keystone.password", "audit.webhook", "keystone.password_file"].map(|key| (key.into(), "/text".into(), "--set".into()));
        let shown = redacted(&Layers::load(&Sources { flags: flags.into(), ..Sources::default() }).unwrap());
        assert_eq!([&shown["keystone"]["password"], &shown["audit"]["webhook"]], [MASK; 2]);
        assert_eq!([&shown["keystone"]["password_file"], &shown["cluster"]["token"]], ["/text", ""]);
    }
}
