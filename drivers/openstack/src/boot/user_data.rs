//! A server's user data: the join client, the members' URL and CA, a one-time token, and the user's public
//! key.

use drivers_boot as boot;
use serde_json::{Value, json};

use crate::{base::settings::Settings, kubernetes::members, records::config::Config};
/// Returns a configuration for cloud-init. JSON is YAML, so no value needs further quoting.
pub(crate) fn render(settings: &Settings, config: &Config, token: &str) -> String {
    running("join", &[], settings, config, token)
}

/// Like [`render`], with `further` files, and with another of the files as the program to run.
pub(crate) fn running(
    program: &str,
    further: &[(&str, &str)],
    settings: &Settings,
    config: &Config,
    token: &str,
) -> String {
    let [url, authorities] = members::files(settings);
    // Every reader of the server sees user data, so a proxy with a password is not used to reach the members.
    let https_proxy = Some(config.proxies[1].as_str()).filter(|url| !url.contains('@')).unwrap_or_default();
    let files = [
        ("join", boot::JOIN_CLIENT),
        (url.0, url.1.as_str()),
        ("join.token", token),
        ("join.proxy", https_proxy),
        (authorities.0, &authorities.1),
    ];
    let file = |(name, content): &(&str, &str)| {
        json!({
            "path": format!("/etc/jeroboam/{name}"),
            "permissions": "0600",
            "content": content,
        })
    };
    let files = Value::from_iter(files.iter().chain(further).map(file));
    let mut document =
        json!({"write_files": files, "runcmd": [["bash", format!("/etc/jeroboam/{program}")]]});
    if let Some(key) = &config.public_key {
        document["ssh_authorized_keys"] = json!([key.trim()]);
    }
    format!("#cloud-config\n{document}\n")
}
