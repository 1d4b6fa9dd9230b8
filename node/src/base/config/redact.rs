//! The configuration for reports that leave the host. It hides more than `config show`, whose reader can open
//! the file anyway.

use serde_json::{Map, Value as Json};

use super::{
    layers::Layers,
    show::{MASK, SECRETS, without_credentials},
    value::Value,
};

/// Keys with these endings hold secrets. A webhook's URL often has one in its path.
const SECRET_ENDINGS: [&str; 5] = ["password", "secret", "token", "headers", "webhook"];

/// Returns the values by section and name, without secrets.
pub(crate) fn redacted(layers: &Layers) -> Json {
    let mut sections = Json::Object(Map::new());
    for (key, value, _) in layers.iter() {
        let Some((section, name)) = key.rsplit_once('.') else { continue };
        let secret = SECRETS.contains(&key) || SECRET_ENDINGS.iter().any(|ending| key.ends_with(ending));
        let hide = |text: &String| {
            if secret && !text.is_empty() { MASK.to_owned() } else { without_credentials(text) }
        };
        sections[section][name] = match value {
            Value::Text(text) => hide(text).into(),
            Value::List(items) => items.iter().map(hide).collect(),
            Value::Number(_) | Value::Flag(_) => value.to_json(),
        };
    }
    sections
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::config::Sources;

    #[test]
    fn secrets_are_masked_and_unset_ones_stay_empty() {
        let flags = ["keystone.password", "audit.webhook", "keystone.password_file"]
            .map(|key| (key.into(), "/text".into(), "--set".into()));
        let shown = redacted(&Layers::load(&Sources { flags: flags.into(), ..Sources::default() }).unwrap());
        assert_eq!([&shown["keystone"]["password"], &shown["audit"]["webhook"]], [MASK; 2]);
        assert_eq!([&shown["keystone"]["password_file"], &shown["cluster"]["token"]], ["/text", ""]);
    }
}
