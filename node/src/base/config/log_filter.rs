//! Checks the names in `log.filter`.
//!
//! The logging library takes any unknown word for a target. A misspelt level would thus turn off the whole
//! log, errors included.

use std::str::FromStr as _;

use tracing::level_filters::LevelFilter;
use tracing_subscriber::EnvFilter;

/// As in `default.toml`.
pub(super) const DEFAULT: &str = "info,openraft=error,openraft::raft=off";

/// The levels of oslo.log that have other names here.
const ALIASES: [(&str, &str); 3] = [("warning", "warn"), ("critical", "error"), ("fatal", "error")];

/// The crates that log. A target covers every crate whose name begins with it.
const CRATES: &str = "adoption api certificates conductor drivers_attach drivers_boot drivers_cloud drivers_core \
                      drivers_engines drivers_heat drivers_local drivers_marathon drivers_openstack \
                      infrastructure input jeroboam_client labels manifest model node openstack_client raft \
                      secrets storage traces \
                      axum bollard h2 hyper_rustls hyper_util kube_client kube_core mio openraft reqwest \
                      rustls_platform_verifier tokio_util tokio_tungstenite tonic tower_http tungstenite";

/// A valid filter.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Filter {
    /// The directives, with the library's names for levels.
    pub(super) directives: String,
    /// The words that are neither a level nor a target. They have no effect, and are reported.
    pub(super) unknown_targets: Vec<String>,
}

/// # Errors
/// The reason, as the end of a sentence that begins with the key.
pub(super) fn read(text: &str) -> Result<Filter, String> {
    let mut directives = Vec::new();
    let mut unknown_targets = Vec::new();
    for directive in text.split(',').map(str::trim) {
        match directive.rsplit_once('=') {
            // A span's fields have commas and equals signs of their own.
            _ if directive.contains(['[', ']', '{', '}']) => directives.push(directive.to_owned()),
            Some((target, level)) => {
                if !is_target(target) {
                    unknown_targets.push(target.to_owned());
                }
                directives.push(format!("{target}={}", own_level(level)));
            }
            None if LevelFilter::from_str(own_level(directive)).is_ok() || is_target(directive) => {
                directives.push(own_level(directive).to_owned());
            }
            // Released versions start with it.
            None => unknown_targets.push(directive.to_owned()),
        }
    }
    // Without a level for all targets, not even a fatal error would be logged.
    if directives.iter().all(|directive| directive.is_empty() || LevelFilter::from_str(directive).is_err()) {
        // A misspelt word must not hide the warning about itself.
        let level = if unknown_targets.is_empty() { "error" } else { DEFAULT };
        directives.insert(0, level.to_owned());
    }
    let directives = directives.join(",");
    EnvFilter::try_new(&directives).map_err(|error| error.to_string())?;
    Ok(Filter { directives, unknown_targets })
}

fn own_level(level: &str) -> &str {
    ALIASES.iter().find(|(alias, _)| alias.eq_ignore_ascii_case(level)).map_or(level, |(_, own)| own)
}

fn is_target(target: &str) -> bool {
    let first = target.split("::").next().unwrap_or_default();
    // A shorter beginning, such as `inf`, is more likely a misspelt level.
    let covers =
        |name: &str| name.strip_prefix(first).is_some_and(|rest| rest.is_empty() || rest.starts_with('_'));
    CRATES.split_whitespace().any(covers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn magnums_levels_work_and_an_unknown_word_is_reported() {
        assert_eq!(read("WARNING, raft=critical").unwrap().directives, "warn,raft=error");
        assert_eq!(
            ["raft", "api=debug", "off"].map(|text| read(text).unwrap().directives),
            ["error,raft", "error,api=debug", "off"]
        );
        for valid in ["", "3", "info,", "raft", "drivers,node::server=debug", "api[request{id=1}]=debug"] {
            assert_eq!(read(valid).map(|filter| filter.unknown_targets), Ok(Vec::new()), "{valid}");
        }
        for (text, directives, word) in
            [("inof", DEFAULT, "inof"), ("inf", DEFAULT, "inf"), ("warn,verbose", "warn", "verbose")]
        {
            let expected =
                Filter { directives: directives.to_owned(), unknown_targets: vec![word.to_owned()] };
            assert_eq!(read(text), Ok(expected));
        }
        assert!(include_str!("default.toml").contains(&format!("filter = {DEFAULT:?}")));
        assert!(read("raft=loud").is_err());
        assert_eq!(read("info,rfat=debug").unwrap().unknown_targets, ["rfat"]);
    }
}
