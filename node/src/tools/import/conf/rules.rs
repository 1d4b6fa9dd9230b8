//! Which option of `magnum.conf` becomes which key. Where several set one key, the first here wins.

use std::path::Path;

use super::{
    ini::section_name,
    translator::{Found, Translator},
};
use crate::base::config::Error;

type Converted = Result<Option<String>, Error>;

/// Section, option, key and conversion.
type Rule = (&'static str, &'static str, &'static str, fn(&Found) -> Converted);

const AUTHTOKEN: &str = "keystone_authtoken";

const RULES: &[Rule] = &[
    ("DEFAULT", "host", "member.name", text),
    ("DEFAULT", "debug", "log.filter", log_filter),
    ("DEFAULT", "use_json", "log.format", |found| {
        Ok(Some(if found.boolean()? { "json" } else { "human" }.to_owned()))
    }),
    ("oslo_reports", "log_dir", "log.report_dir", text),
    ("api", "max_limit", "api.max_page_size", integer),
    ("cors", "allowed_origin", "api.cors_origins", list),
    ("oslo_middleware", "enable_proxy_headers_parsing", "api.trust_forwarded", |found| {
        Ok(Some(found.boolean()?.to_string()))
    }),
    ("oslo_middleware", "max_request_body_size", "api.body_bytes", integer),
    ("quotas", "max_clusters_per_project", "api.default_quota", integer),
    ("drivers", "disabled_drivers", "api.disabled_drivers", list),
    ("drivers", "openstack_ca_file", "drivers.heat.node_ca_file", text),
    ("drivers", "openstack_ca_file", "drivers.openstack.node_ca_file", text),
    ("certificates", "cert_manager_type", "secrets.certificate_store", certificate_store),
    // No certificate outlasts its CA, which is valid for five years.
    ("x509", "term_of_validity", "api.certificate_days", |found| {
        Ok(Some(found.integer()?.min(1825).to_string()))
    }),
    // The default of conductor.poll_min is the lower bound.
    ("kubernetes", "health_polling_interval", "conductor.poll_max", |found| seconds(found, 10)),
    (AUTHTOKEN, "www_authenticate_uri", "keystone.www_authenticate_uri", keystone_url),
    (AUTHTOKEN, "auth_uri", "keystone.www_authenticate_uri", keystone_url),
    (AUTHTOKEN, "cafile", "keystone.cafile", text),
    ("keystone_auth", "cafile", "keystone.cafile", text),
    (AUTHTOKEN, "token_cache_time", "keystone.token_cache_ttl", |found| seconds(found, 1)),
    (AUTHTOKEN, "http_connect_timeout", "keystone.timeout", |found| seconds(found, 1)),
    ("heat_client", "region_name", "drivers.heat.region", text),
    ("heat_client", "endpoint_type", "drivers.heat.interface", interface),
    ("heat_client", "ca_file", "drivers.heat.ca_file", text),
];

/// These make Jeroboam give every cluster a trust. Magnum does that only with `cluster_user_trust`.
const TRUST_RULES: &[Rule] = &[
    ("trust", "trustee_domain_id", "keystone.trustee_domain_id", text),
    ("trust", "trustee_domain_name", "keystone.trustee_domain_name", text),
    ("trust", "trustee_domain_admin_id", "keystone.trustee_domain_admin_id", text),
    ("trust", "trustee_domain_admin_name", "keystone.trustee_domain_admin_name", text),
    ("trust", "trustee_domain_admin_domain_id", "keystone.trustee_domain_admin_domain_id", text),
    ("trust", "trustee_domain_admin_domain_name", "keystone.trustee_domain_admin_domain_name", text),
    ("trust", "trustee_domain_admin_password", "keystone.trustee_domain_admin_password", text),
    ("trust", "roles", "keystone.trust_roles", list),
];

/// The options of a service user, with their deprecated names.
const CREDENTIALS: &[(&str, &[&str])] = &[
    ("keystone.username", &["username", "user_name", "admin_user"]),
    ("keystone.password", &["password", "admin_password"]),
    ("keystone.user_domain_id", &["user_domain_id"]),
    ("keystone.user_domain_name", &["user_domain_name"]),
    ("keystone.project_name", &["project_name", "tenant_name", "admin_tenant_name"]),
    ("keystone.project_domain_id", &["project_domain_id"]),
    ("keystone.project_domain_name", &["project_domain_name"]),
    ("keystone.application_credential_id", &["application_credential_id"]),
    ("keystone.application_credential_secret", &["application_credential_secret"]),
];

/// The clients whose endpoints `keystone.region_name` and `keystone.interface` select.
const CLIENTS: [&str; 4] = ["nova_client", "glance_client", "neutron_client", "barbican_client"];

/// Applies every rule. `directory` holds `magnum.conf`.
pub(super) fn apply(translator: &mut Translator<'_>, directory: &Path) -> Result<(), Error> {
    let mut trust_rules: &[Rule] = &[];
    if let Some(delegates) = translator.find("trust", "cluster_user_trust")? {
        translator.consume(&delegates);
        if delegates.boolean()? {
            trust_rules = TRUST_RULES;
        }
    }
    for (section, option, key, convert) in RULES.iter().chain(trust_rules) {
        translator.convert(section, option, key, convert)?;
    }
    for client in CLIENTS {
        translator.convert(client, "region_name", "keystone.region_name", text)?;
        translator.convert(client, "endpoint_type", "keystone.interface", interface)?;
    }
    translator.convert(AUTHTOKEN, "region_name", "keystone.region_name", text)?;
    listener(translator)?;
    network_drivers(translator)?;
    credentials(translator)?;
    policy(translator, directory)
}

fn listener(translator: &mut Translator<'_>) -> Result<(), Error> {
    let host = translator.find("api", "host")?;
    let port = translator.find("api", "port")?;
    let name = host.as_ref().map_or_else(|| Ok("127.0.0.1".to_owned()), Found::line)?;
    let number = port.as_ref().map_or(Ok(9511), Found::integer)?;
    let address = if name.contains(':') && !name.starts_with('[') {
        format!("[{name}]:{number}")
    } else {
        format!("{name}:{number}")
    };
    for found in [host, port].iter().flatten() {
        translator.set("api.listen", address.clone(), found);
    }
    if let Some(enabled) = translator.find("api", "enabled_ssl")? {
        translator.consume(&enabled);
        if enabled.boolean()? {
            // Without this check, the result would serve plain HTTP.
            translator.find("api", "ssl_cert_file")?.ok_or_else(|| enabled.invalid("needs ssl_cert_file"))?;
            translator.convert("api", "ssl_cert_file", "api.tls_certificate", text)?;
            translator.convert("api", "ssl_key_file", "api.tls_key", text)?;
        }
    }
    Ok(())
}

/// Magnum has one list for each COE, in which `all` lifts the restriction. Its list for Swarm also covers
/// Swarm mode.
fn network_drivers(translator: &mut Translator<'_>) -> Result<(), Error> {
    let mut options = Vec::new();
    let mut allowed = Vec::new();
    for (prefix, coes) in
        [("kubernetes", &["kubernetes"][..]), ("swarm", &["swarm", "swarm-mode"]), ("mesos", &["mesos"])]
    {
        let Some(found) =
            translator.find("cluster_template", &format!("{prefix}_allowed_network_drivers"))?
        else {
            continue;
        };
        let drivers = found.items()?;
        if drivers.is_empty() {
            return Err(found.invalid("must name a driver, or all"));
        }
        if !drivers.contains(&"all") {
            allowed.extend(
                coes.iter().flat_map(|coe| drivers.iter().map(move |driver| format!("{coe}:{driver}"))),
            );
        }
        options.push(found);
    }
    let allowed = serde_json::Value::from(allowed).to_string();
    for found in &options {
        translator.set("api.network_drivers", allowed.clone(), found);
    }
    Ok(())
}

/// Takes the service user from one section, so that one user's name never meets another's password.
fn credentials(translator: &mut Translator<'_>) -> Result<(), Error> {
    let mut sections = Vec::new();
    for section in [AUTHTOKEN, "keystone_auth"] {
        let moved = translator.find(section, "auth_section")?;
        sections.push(moved.as_ref().map_or_else(|| section.to_owned(), |found| section_name(&found.text)));
        if let Some(found) = &moved {
            translator.consume(found);
        }
    }
    for section in &sections {
        let users = ["username", "user_name", "admin_user", "application_credential_id"]
            .map(|option| translator.find(section, option));
        if users.iter().all(|user| matches!(user, Ok(None))) {
            continue;
        }
        for (key, options) in CREDENTIALS {
            for option in *options {
                translator.convert(section, option, key, text)?;
            }
        }
        translator.convert(section, "auth_url", "keystone.auth_url", keystone_url)?;
        break;
    }
    for section in &sections {
        translator.convert(section, "auth_url", "keystone.auth_url", keystone_url)?;
    }
    translator.convert(AUTHTOKEN, "identity_uri", "keystone.auth_url", keystone_url)
}

/// oslo.policy looks for a relative name beside `magnum.conf`, and reads `policy.yaml` or `policy.d` there
/// even if no option names it.
fn policy(translator: &mut Translator<'_>, directory: &Path) -> Result<(), Error> {
    let beside = |name: &str| directory.join(name).display().to_string();
    translator
        .convert("oslo_policy", "policy_file", "api.policy", |found| Ok(Some(beside(&found.line()?))))?;
    if let Some(name) =
        ["policy.yaml", "policy.json", "policy.d"].into_iter().find(|name| directory.join(name).exists())
    {
        translator.set_default("api.policy", beside(name), "found beside magnum.conf");
    }
    Ok(())
}

fn text(found: &Found) -> Converted {
    found.line().map(Some)
}

fn list(found: &Found) -> Converted {
    found.list().map(Some)
}

fn integer(found: &Found) -> Converted {
    Ok(Some(found.integer()?.to_string()))
}

fn seconds(found: &Found, min: i64) -> Converted {
    Ok(Some(found.integer()?).filter(|seconds| *seconds >= min).map(|seconds| format!("{seconds}s")))
}

fn log_filter(found: &Found) -> Converted {
    Ok(Some(format!("{},openraft=error,openraft::raft=off", if found.boolean()? { "debug" } else { "info" })))
}

fn interface(found: &Found) -> Converted {
    let interface: openstack_client::Interface =
        found.text.parse().map_err(|_| found.invalid("must be public, internal or admin"))?;
    Ok(Some(interface.as_str().to_owned()))
}

fn certificate_store(found: &Found) -> Converted {
    match found.text.as_str() {
        "barbican" => Ok(Some("barbican".to_owned())),
        "x509keypair" | "local" => Ok(Some("log".to_owned())),
        _ => Err(found.invalid("must be barbican, x509keypair or local")),
    }
}

/// Gives every URL the version 3, so that two spellings of one Keystone are equal.
fn keystone_url(found: &Found) -> Converted {
    let url = found.line()?;
    let url = url.trim_end_matches('/');
    Ok(Some(format!(
        "{}/v3",
        ["/v3", "/v2.0"].into_iter().find_map(|version| url.strip_suffix(version)).unwrap_or(url)
    )))
}
