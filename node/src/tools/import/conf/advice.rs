//! Explains the options of `magnum.conf` that are not translated.

/// Section, key and explanation; the first match applies. A trailing `*` matches any rest of a name.
const ADVICE: &[(&str, &str, &str)] = &[
    ("database", "*", "not needed: members store the state themselves"),
    ("oslo_messaging_notifications", "*", "set audit.file or audit.webhook to receive notifications"),
    ("oslo_messaging*", "*", NO_QUEUE),
    ("DEFAULT", "transport_url", NO_QUEUE),
    ("DEFAULT", "rpc_*", NO_QUEUE),
    ("conductor", "topic", NO_QUEUE),
    ("conductor", "workers", WORKERS),
    ("api", "workers", WORKERS),
    ("api", "api_paste_config", "not needed: there is no WSGI pipeline"),
    ("api", "ssl_*", "unused, because enabled_ssl is off"),
    ("DEFAULT", "log*", LOG),
    ("DEFAULT", "use_syslog", LOG),
    ("DEFAULT", "use_journal", LOG),
    ("DEFAULT", "use_stderr", LOG),
    ("DEFAULT", "default_log_levels", "see log.filter"),
    ("DEFAULT", "state_path", "see member.data_dir"),
    ("oslo_concurrency", "*", "not needed: there are no lock files"),
    ("cache", "*", CACHE),
    ("keystone_authtoken", "memcache*", CACHE),
    ("keystone_authtoken", "cache*", CACHE),
    (
        "keystone_authtoken",
        "token_cache_time",
        "the token cache cannot be turned off; see keystone.token_cache_ttl",
    ),
    ("keystone_authtoken", "auth_version", "not needed: Identity v3 is always used"),
    ("keystone_authtoken", "interface", "not needed: Keystone is called at keystone.auth_url"),
    ("keystone_authtoken", "service_token_*", "service tokens are not used"),
    ("keystone_auth*", "insecure", "certificates are always verified; set keystone.cafile"),
    ("keystone_auth*", "auth_type", AUTH_TYPE),
    ("keystone_auth*", "auth_plugin", AUTH_TYPE),
    ("keystone_auth*", "user_id", "set keystone.username instead"),
    ("keystone_auth*", "project_id", "set keystone.project_name instead"),
    (
        "keystone_auth",
        "*",
        "there is one service user, in [keystone]; the driver has its own, in [drivers.openstack]",
    ),
    ("trust", "trustee_domain_*", NO_TRUST),
    ("trust", "roles", NO_TRUST),
    ("oslo_policy", "policy_dirs", "the directory policy.d beside api.policy is read"),
    ("oslo_policy", "enforce_*", "compare the default rules with `jeroboam policy list`"),
    ("drivers", "default_driver", "it names a driver of Magnum; see api.default_driver"),
    ("certificates", "storage_path", "not needed: see secrets.certificate_store"),
    (
        "kubernetes",
        "health_polling_interval",
        "polling cannot be turned off or be this frequent; see conductor.poll_min",
    ),
    ("cluster", "etcd_discovery_*", "not needed: masters find each other without a discovery service"),
    ("cluster_heat", "create_timeout", "set create_timeout on each cluster"),
    ("cinder", "default_boot_volume_size", "set the label boot_volume_size in the templates"),
    (
        "x509",
        "allowed_*",
        "WARNING: Jeroboam cannot enforce this restriction; its own list of extensions applies",
    ),
    (
        "capi*",
        "*",
        "not needed: the driver openstack uses no management cluster; api.enabled_by_default gives new clusters \
         the add-ons and the healing that they had by default",
    ),
];

const NO_QUEUE: &str = "not needed: there is no message queue";
const NO_TRUST: &str = "left out, because cluster_user_trust is off and clusters would get trusts; \
                        see keystone.trustee_domain_name";
const WORKERS: &str = "not needed: a member is one process; see runtime.workers";
const LOG: &str = "the log goes to standard error; see log.format and log.filter";
const CACHE: &str = "not needed: each member caches in memory";
const AUTH_TYPE: &str = "not needed: a password or an application credential is used, whichever is set";

/// Returns why an option has no equivalent, or what replaces it.
pub(super) fn advice(section: &str, key: &str) -> &'static str {
    let matches = |pattern: &str, name: &str| {
        pattern.strip_suffix('*').map_or(pattern == name, |prefix| name.starts_with(prefix))
    };
    ADVICE
        .iter()
        .find(|row| matches(row.0, section) && matches(row.1, key))
        .map_or("no equivalent", |row| row.2)
}
