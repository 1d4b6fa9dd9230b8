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
    let authorities = members::authorities(settings);
    // Every reader of the server sees user data, so a proxy with a password is not used to reach the members.
    let https_proxy = config.proxies.https_proxy.as_str();
    let https_proxy = if https_proxy.contains('@') { "" } else { https_proxy };
    let mut files = vec![
        file("join", boot::JOIN_CLIENT),
        file(members::URL_FILE, &settings.join_url),
        file("join.token", token),
        file("join.proxy", https_proxy),
        file(members::AUTHORITIES_FILE, &authorities),
    ];
    for (name, content) in further {
        files.push(file(name, content));
    }
    let command = json!(["bash", format!("/etc/jeroboam/{program}")]);
    let mut document = json!({"write_files": files, "runcmd": [command]});
    if let Some(key) = &config.public_key {
        document["ssh_authorized_keys"] = json!([key.trim()]);
    }
    format!("#cloud-config\n{document}\n")
}

/// Returns an item of cloud-init's `write_files`.
fn file(name: &str, content: &str) -> Value {
    json!({
        "path": format!("/etc/jeroboam/{name}"),
        "permissions": "0600",
        "content": content,
    })
}
