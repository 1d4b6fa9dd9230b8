//! Validates [`Layers`] into a [`Config`], with one function per section.

mod api;
mod attach;
mod autoscaler;
mod backup;
mod bucket;
mod cloud;
mod discovery;
mod keystone;
mod log;
mod lookups;
mod marathon;
mod otlp;
mod quota;
mod trusts;

use std::{
    cell::RefCell,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use model::version::Coverage;

use openstack_client::Password;

use super::{
    Audit, AuditFile, AuditWebhook, Cluster, Conditions, Conductor, Config, Error, Events, Layers, Member,
    Peer, Runtime, Secrets, Stop,
    value::{Value, is_address},
};

/// The longest accepted duration. Longer ones are mistakes and could overflow an `Instant`.
const MAX_DURATION: Duration = Duration::from_secs(365 * 24 * 3600);

pub(super) fn config(layers: &Layers) -> Result<Config, Error> {
    let read = Reader::new(layers);
    let keystone = read.keystone()?;
    Ok(Config {
        layers: layers.clone(),
        member: read.member()?,
        api: read.api()?,
        quotas: read.quotas()?,
        drivers: drivers::Settings {
            trusts: read.trusts(keystone.as_ref())?,
            local: read.optional("drivers.docker.endpoint", Reader::docker_endpoint)?,
            openstack: read.optional("drivers.openstack.auth_url", Reader::openstack)?,
            heat: read.optional("drivers.heat.auth_url", Reader::heat)?,
            attach: read.attach("drivers.attach.kubeconfigs")?,
            marathon: read.marathon("drivers.marathon.servers")?,
        },
        keystone,
        lookups: read.lookups()?,
        peer: read.peer()?,
        cluster: read.cluster()?,
        discovery: read.discovery()?,
        secrets: read.secrets()?,
        raft: read.raft()?,
        conductor: read.conductor()?,
        events: read.events()?,
        audit: read.audit()?,
        backup: read.backup()?,
        conditions: Conditions {
            interval: read.duration("conditions.interval")?,
            service_interval: read.duration("conditions.service_interval")?,
        },
        confine_trusts: read.coverage("keystone.confine_trusts")?,
        snapshot_quota: (
            read.number("drivers.openstack.snapshot_quota_bytes", 1 << 20, i64::MAX)?,
            read.coverage("drivers.openstack.snapshot_quota_clusters")?,
        ),
        enabled_by_default: read.enabled_by_default()?,
        tenant_machines: read.flag("drivers.docker.tenant_machines")?,
        publish_address: read.optional("drivers.docker.publish_address", Reader::host_address)?,
        autoscaler: read.optional("autoscaler.listen", Reader::autoscaler)?,
        runtime: read.runtime()?,
        stop: read.stop()?,
        log: read.log()?,
        tracing: read.tracing()?,
    })
}

pub(super) fn data_dir(layers: &Layers) -> Result<PathBuf, Error> {
    Reader::new(layers).data_dir()
}

pub(super) fn policy(layers: &Layers) -> Result<Option<PathBuf>, Error> {
    Reader::new(layers).path("api.policy")
}

pub(super) fn path(layers: &Layers, key: &str) -> Result<Option<PathBuf>, Error> {
    Reader::new(layers).path(key)
}

pub(super) fn peer_address(layers: &Layers) -> Result<String, Error> {
    let read = Reader::new(layers);
    Ok(read.optional("peer.advertise", Reader::address)?.unwrap_or(read.address("peer.listen")?))
}

struct Reader<'a> {
    layers: &'a Layers,
    /// The passwords so far, with their users' names.
    passwords: RefCell<Vec<(String, Arc<Password>)>>,
}

impl<'a> Reader<'a> {
    fn new(layers: &'a Layers) -> Self {
        Self { layers, passwords: RefCell::default() }
    }

    fn member(&self) -> Result<Member, Error> {
        let named = self.text("member.name")?.trim();
        Ok(Member {
            name: if named.is_empty() { host_name() } else { named.to_owned() },
            zone: self.text("member.zone")?.to_owned(),
            data_dir: self.data_dir()?,
            weight: self.number("member.weight", 1, 10_000)?,
        })
    }

    fn data_dir(&self) -> Result<PathBuf, Error> {
        match self.text("member.data_dir")? {
            "" => Err(self.invalid("member.data_dir", "must name a directory")),
            directory => Ok(PathBuf::from(directory)),
        }
    }

    fn peer(&self) -> Result<Peer, Error> {
        let listen = self.address("peer.listen")?;
        let tls_dir = self.path("peer.tls_dir")?;
        match (&tls_dir, self.flag("peer.insecure")?) {
            (Some(_), true) => {
                return Err(self.invalid("peer.insecure", "and peer.tls_dir exclude each other"));
            }
            (None, false) => {
                let hint = "must name the directory that `jeroboam pki member` created (or set \
                            peer.insecure = true)";
                return Err(self.invalid("peer.tls_dir", hint));
            }
            _ => {}
        }
        Ok(Peer {
            advertise: self.optional("peer.advertise", Self::address)?.unwrap_or_else(|| listen.clone()),
            listen,
            tls_dir,
            tls_reload: self.duration("peer.tls_reload")?,
        })
    }

    fn cluster(&self) -> Result<Cluster, Error> {
        let join = self.list("cluster.join")?;
        if let Some(bad) = join.iter().find(|address| !is_address(address)) {
            return Err(
                self.invalid("cluster.join", &format!("must hold addresses as host:port, not {bad:?}"))
            );
        }
        let bootstrap = self.flag("cluster.bootstrap")?;
        if bootstrap && !join.is_empty() {
            return Err(self.invalid("cluster.join", "and cluster.bootstrap exclude each other"));
        }
        let from_file = self.optional("cluster.token_file", Self::token_file)?;
        let token = self.optional_text("cluster.token")?.or(from_file);
        if bootstrap && token.is_some() {
            return Err(self.invalid("cluster.bootstrap", "and a join token exclude each other"));
        }
        let token =
            token.map(|token| openstack_client::Secret::new(token.trim_start_matches('\u{feff}').trim()));
        let promote = self.flag("cluster.promote")?;
        let auto_finalize = self.flag("cluster.auto_finalize")?;
        Ok(Cluster {
            bootstrap,
            record_dir: self.path("cluster.record_dir")?,
            is_development: false,
            join,
            token,
            promote,
            auto_finalize,
        })
    }

    fn secrets(&self) -> Result<Secrets, Error> {
        let key_file = self.path("secrets.key_file")?;
        let barbican = self.optional("secrets.barbican", |read, key| {
            if key_file.is_some() {
                return Err(read.invalid(key, "and secrets.key_file exclude each other"));
            }
            read.require_keystone(key)?;
            Ok(read.text(key)?.trim().to_owned())
        })?;
        let store = "secrets.certificate_store";
        let certificates_in_barbican = match self.text(store)? {
            "log" => false,
            "barbican" => {
                self.require_keystone(store)?;
                true
            }
            _ => return Err(self.invalid(store, "must be log or barbican")),
        };
        Ok(Secrets {
            key_file,
            barbican,
            certificates_in_barbican,
            key_reload: self.duration("secrets.key_reload")?,
        })
    }

    fn require_keystone(&self, key: &str) -> Result<(), Error> {
        if self.is_set("keystone.auth_url")? {
            return Ok(());
        }
        Err(self.invalid(key, "needs keystone.auth_url and the [keystone] credentials to access Barbican"))
    }

    fn raft(&self) -> Result<raft::Settings, Error> {
        let heartbeat = self.duration("raft.heartbeat")?;
        let election_min = self.duration("raft.election_min")?;
        let election_max = self.duration("raft.election_max")?;
        if election_min < heartbeat * 3 {
            return Err(self.invalid("raft.election_min", "must be at least three times raft.heartbeat"));
        }
        if election_max <= election_min {
            return Err(self.invalid("raft.election_max", "must be longer than raft.election_min"));
        }
        let batch_delay = self.duration("raft.batch_delay")?;
        if batch_delay > Duration::from_secs(1) {
            return Err(self.invalid("raft.batch_delay", "must be at most 1s"));
        }
        let keep_entries: u64 = self.number("raft.keep_entries", 100, 1_000_000_000)?;
        let purge_step: u64 = self.number("raft.purge_step", 1, 1_000_000)?;
        Ok(raft::Settings {
            heartbeat,
            election_min,
            election_max,
            keep_entries,
            purge_step: purge_step.min(keep_entries),
            purge_interval: self.duration("raft.purge_interval")?,
            lag_threshold: self.number("raft.lag_threshold", 10, 1_000_000_000)?,
            snapshot_bytes_per_second: self.number("raft.snapshot_bytes_per_second", 65_536, i64::MAX)?,
            max_pending_writes: self.number("raft.max_pending_writes", 1, 8_192)?,
            batch_entries: self.number("raft.batch_entries", 1, 1_024)?,
            batch_delay,
            leader_wait: self.duration("raft.leader_wait")?,
            transfer_timeout: self.duration("stop.transfer")?,
            bootstrap_wait: self.duration("cluster.bootstrap_wait")?,
            space_reserve: self.number("member.space_reserve_bytes", 1 << 20, i64::MAX)?,
            ..raft::Settings::default()
        })
    }

    fn conductor(&self) -> Result<Conductor, Error> {
        let lease = self.duration("conductor.lease")?;
        if lease < Duration::from_millis(500) {
            return Err(self.invalid(
                "conductor.lease",
                "must be at least 500ms, because it is renewed several times before it expires",
            ));
        }
        let poll_min = self.duration("conductor.poll_min")?;
        let poll_max = self.duration("conductor.poll_max")?;
        if poll_min < Duration::from_secs(1) || poll_max < poll_min {
            return Err(self.invalid(
                "conductor.poll_min",
                "must be at least 1s and not longer than conductor.poll_max",
            ));
        }
        Ok(Conductor {
            lease,
            margin: self.duration("conductor.margin")?,
            leader_weight: self.number("conductor.leader_weight", 1, 100)?,
            poll_interval: (poll_min, poll_max),
            workload_interval: self.duration("conductor.workload_interval")?,
            watches: self.number("conductor.watches", 0, 1_000_000)?,
            health_timeout: self.duration("conductor.health_timeout")?,
        })
    }

    fn events(&self) -> Result<Events, Error> {
        let (least, most) = model::event::BOUNDS;
        let bound = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        let number = |key| self.number(key, bound(least), bound(most));
        Ok(Events { keep: number("events.keep")?, backlog: number("events.backlog")? })
    }

    fn audit(&self) -> Result<Audit, Error> {
        let bytes = self.number("audit.file_bytes", 64 << 10, i64::MAX)?;
        let keep = self.number("audit.file_keep", 1, 10_000)?;
        let file = self.optional("audit.file", |read, key| {
            Ok(AuditFile { path: PathBuf::from(read.text(key)?), bytes, keep })
        })?;
        let webhook = self.optional("audit.webhook", Self::webhook)?;
        Ok(Audit { file, webhook })
    }

    fn webhook(&self, key: &str) -> Result<AuditWebhook, Error> {
        let url = self.url(key)?;
        let timeout = self.duration("audit.webhook_timeout")?;
        if timeout > Duration::from_secs(15) {
            return Err(self.invalid(
                "audit.webhook_timeout",
                "must be at most 15s, because a pending request blocks further deliveries",
            ));
        }
        let token = self.optional("audit.webhook_token_file", Self::token_file)?;
        Ok(AuditWebhook { url, timeout, token })
    }

    fn runtime(&self) -> Result<Runtime, Error> {
        Ok(Runtime {
            workers: self.number("runtime.workers", 0, 256)?,
            raft_nice: self.number("runtime.raft_nice", -20, 19)?,
            core_dumps: self.flag("runtime.core_dumps")?,
        })
    }

    fn stop(&self) -> Result<Stop, Error> {
        Ok(Stop {
            readiness_delay: self.duration("stop.readiness_delay")?,
            requests: self.duration("stop.requests")?,
            conductor: self.duration("stop.conductor")?,
            transfer: self.duration("stop.transfer")?,
            raft: self.duration("stop.raft")?,
        })
    }

    fn host_address(&self, key: &str) -> Result<std::net::IpAddr, Error> {
        let address =
            self.text(key)?.parse::<std::net::IpAddr>().ok().filter(|address| !address.is_unspecified());
        address.ok_or_else(|| self.invalid(key, "must be the IP address at which users reach the host"))
    }

    fn docker_endpoint(&self, key: &str) -> Result<String, Error> {
        let endpoint = self.text(key)?;
        let good = ["unix:///", "tcp://", "http://"].iter().any(|scheme| endpoint.starts_with(scheme));
        if good {
            Ok(endpoint.to_owned())
        } else {
            Err(self.invalid(key, "must begin with unix:/// or tcp://"))
        }
    }

    /// Reads the file that a key names.
    fn file<T>(&self, key: &str, read: impl FnOnce(&Path) -> Result<T, input::Error>) -> Result<T, Error> {
        read(Path::new(self.text(key)?)).map_err(|error| self.invalid(key, &error.to_string()))
    }

    fn token_file(&self, key: &str) -> Result<String, Error> {
        self.file(key, input::read_token).map(|token| token.to_string())
    }

    fn password_file(&self, key: &str) -> Result<String, Error> {
        let password = self.file(key, input::read_password)?;
        // Probably a mistake, but a password may contain line breaks. Logging has not started yet.
        if password.contains(['\n', '\r']) {
            jeroboam_client::note!(
                "jeroboam: warning: {key} {} has several lines; all of them are used as the password",
                self.text(key)?
            );
        } else if password.is_empty() {
            jeroboam_client::note!("jeroboam: warning: {key} {} is empty", self.text(key)?);
        } else if self.has_spaces_around(key) {
            jeroboam_client::note!(
                "jeroboam: warning: {key} {} has spaces at its start or end, which are not used as part of the \
                 password",
                self.text(key)?
            );
        }
        Ok(password.to_string())
    }

    /// Whether the file of a key has spaces around its text. A pipe cannot be read again to tell.
    fn has_spaces_around(&self, key: &str) -> bool {
        let is_file = self.text(key).is_ok_and(|path| Path::new(path).is_file());
        is_file && self.file(key, input::read).is_ok_and(|text| text.trim_matches('\n') != text.trim())
    }

    fn ca_file(&self, key: &str) -> Result<String, Error> {
        self.file(key, |path| input::read_with(path, input::pem::certificates))
    }

    /// Returns `None` if the value is blank.
    fn optional<T>(
        &self,
        key: &str,
        read: impl FnOnce(&Self, &str) -> Result<T, Error>,
    ) -> Result<Option<T>, Error> {
        if self.is_set(key)? { read(self, key).map(Some) } else { Ok(None) }
    }

    /// Returns `None` if the value is blank.
    fn optional_text(&self, key: &str) -> Result<Option<String>, Error> {
        self.optional(key, |read, key| Ok(read.text(key)?.to_owned()))
    }

    /// Whether a text is more than white space.
    fn is_set(&self, key: &str) -> Result<bool, Error> {
        Ok(!self.text(key)?.trim().is_empty())
    }

    fn list(&self, key: &str) -> Result<Vec<String>, Error> {
        match self.layers.get(key)? {
            (Value::List(list), _) => Ok(list.clone()),
            _ => Err(self.invalid(key, "must be a list of strings")),
        }
    }

    fn text(&self, key: &str) -> Result<&str, Error> {
        match self.layers.get(key)? {
            (Value::Text(text), _) => Ok(text),
            _ => Err(self.invalid(key, "must be a string")),
        }
    }

    fn coverage(&self, key: &str) -> Result<Coverage, Error> {
        match self.text(key)? {
            "new" => Ok(Coverage::New),
            "all" => Ok(Coverage::All),
            "none" => Ok(Coverage::None),
            _ => Err(self.invalid(key, "must be new, all or none")),
        }
    }

    fn flag(&self, key: &str) -> Result<bool, Error> {
        match self.layers.get(key)? {
            (Value::Flag(flag), _) => Ok(*flag),
            _ => Err(self.invalid(key, "must be true or false")),
        }
    }

    fn number<N: TryFrom<i64>>(&self, key: &str, least: i64, most: i64) -> Result<N, Error> {
        let number = match self.layers.get(key)? {
            (Value::Number(number), _) => *number,
            _ => return Err(self.invalid(key, "must be a number")),
        };
        match N::try_from(number) {
            Ok(converted) if (least..=most).contains(&number) => Ok(converted),
            _ => Err(self.invalid(key, &format!("must be from {least} to {most}, not {number}"))),
        }
    }

    fn duration(&self, key: &str) -> Result<Duration, Error> {
        let text = self.text(key)?;
        let invalid =
            || self.invalid(key, &format!("must be a duration such as \"150ms\" or \"5s\", not {text:?}"));
        let duration = input::duration(text).ok_or_else(invalid)?;
        if duration > MAX_DURATION {
            return Err(self.invalid(key, "must be at most 365 days"));
        }
        // Only shutdown limits may be zero; a zero wait or interval would busy-loop.
        if duration.is_zero() && !key.starts_with("stop.") {
            return Err(self.invalid(key, "must be greater than zero"));
        }
        Ok(duration)
    }

    fn path(&self, key: &str) -> Result<Option<PathBuf>, Error> {
        self.optional(key, |read, key| Ok(PathBuf::from(read.text(key)?)))
    }

    fn url(&self, key: &str) -> Result<String, Error> {
        let url = self.text(key)?.trim();
        let good =
            ["http://", "https://"].iter().any(|scheme| url.len() > scheme.len() && url.starts_with(scheme));
        if good { Ok(url.to_owned()) } else { Err(self.invalid(key, "must begin with http:// or https://")) }
    }

    fn address(&self, key: &str) -> Result<String, Error> {
        let text = self.text(key)?;
        if is_address(text) {
            Ok(text.to_owned())
        } else {
            Err(self.invalid(key, &format!("must be host:port, not {text:?}")))
        }
    }

    fn invalid(&self, key: &str, reason: &str) -> Error {
        let origin = self.layers.get(key).map_or_else(|_| String::new(), |(_, origin)| format!("{origin}: "));
        Error(format!("{origin}{key} {reason}"))
    }
}

fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::config::Sources;

    fn load(flags: &[(&str, &str)]) -> Result<Config, String> {
        let flags =
            flags.iter().map(|(key, value)| ((*key).into(), (*value).into(), "--set".into())).collect();
        Config::load(&Sources { flags, ..Sources::default() }).map_err(|error| error.0)
    }

    #[test]
    fn defaults_need_only_a_tls_setting() {
        assert!(load(&[]).unwrap_err().starts_with("default: peer.tls_dir must name the directory"));
        let config = load(&[("peer.insecure", "true")]).unwrap();
        assert_eq!(config.api.advertise, "127.0.0.1:9511");
        assert_eq!(config.peer.tls_dir, None);
        assert!(!config.member.name.is_empty());
    }

    #[test]
    fn raft_defaults_match_the_crate() {
        let ours = load(&[("peer.insecure", "true")]).unwrap().raft;
        // The crate's default does not wait at a bootstrap, which would slow down its tests.
        let theirs =
            raft::Settings { bootstrap_wait: Duration::from_millis(1_500), ..raft::Settings::default() };
        assert_eq!(format!("{ours:?}"), format!("{theirs:?}"));
    }

    #[test]
    fn retention_default_matches_the_model() {
        let ours = load(&[("peer.insecure", "true")]).unwrap();
        assert_eq!((ours.events.keep, ours.events.backlog), (model::event::RETENTION, model::event::BACKLOG));
        assert!(ours.audit.file.is_none() && ours.audit.webhook.is_none());
    }

    #[test]
    fn errors_name_key_origin_and_fix() {
        let complaint =
            |key: &str, value: &str| load(&[("peer.insecure", "true"), (key, value)]).unwrap_err();
        assert_eq!(
            complaint("raft.heartbeat", "soon"),
            "--set: raft.heartbeat must be a duration such as \"150ms\" or \"5s\", not \"soon\""
        );
        assert_eq!(
            complaint("raft.heartbeat", "100ms"),
            "default: raft.election_min must be at least three times raft.heartbeat"
        );
        assert!(complaint("raft.batch_delay", "2s").ends_with("raft.batch_delay must be at most 1s"));
        assert_eq!(complaint("api.listen", "9511"), "--set: api.listen must be host:port, not \"9511\"");
        assert_eq!(
            complaint("runtime.workers", "257"),
            "--set: runtime.workers must be from 0 to 256, not 257"
        );
        assert_eq!(
            complaint("log.format", "xml"),
            "--set: log.format must be human, json or auto, not \"xml\""
        );
        assert!(complaint("log.filter", "a=b=c").starts_with("--set: log.filter "));
        let invalid = "--set: conductor.poll_min must be at least 1s and not longer than conductor.poll_max";
        assert_eq!(
            (complaint("conductor.poll_min", "5m"), complaint("conductor.look_min", "10ms")),
            (invalid.to_owned(), invalid.to_owned())
        );
        assert_eq!(
            complaint("audit.webhook", "example.org"),
            "--set: audit.webhook must begin with http:// or https://"
        );
        assert!(
            complaint("cluster.token_file", "/nonexistent")
                .starts_with("--set: cluster.token_file /nonexistent: ")
        );
        assert_eq!(
            complaint("keystone.auth_url", "keystone:5000"),
            "--set: keystone.auth_url must begin with http:// or https://"
        );
        assert!(
            complaint("keystone.auth_url", "http://k:5000")
                .starts_with("default: keystone.username must be given")
        );
        assert_eq!(
            complaint("cluster.join", "here"),
            "--set: cluster.join must hold addresses as host:port, not \"here\""
        );
    }

    #[test]
    fn keystone_accepts_password_or_application_credential() {
        let common = [("peer.insecure", "true"), ("keystone.auth_url", "http://k:5000/v3")];
        let password = [("keystone.username", "jeroboam"), ("keystone.password", "pw")];
        let keystone = load(&[common, password].concat()).unwrap().keystone.unwrap();
        assert_eq!(keystone.advertised, "http://k:5000/v3");
        assert!(matches!(keystone.credentials, openstack_client::Credentials::Account(_)), "{keystone:?}");
        assert!(!format!("{keystone:?}").contains("pw"));
        let application =
            [("keystone.application_credential_id", "i"), ("keystone.application_credential_secret", "s")];
        let keystone = load(&[common, application].concat()).unwrap().keystone.unwrap();
        assert!(
            matches!(keystone.credentials, openstack_client::Credentials::Application { .. }),
            "{keystone:?}"
        );
        let both = [common.as_slice(), &password, &[("api.tokens", "/tmp/tokens")]].concat();
        assert!(load(&both).unwrap_err().contains("exclude each other"));
        let without = load(&[common[0], common[1], ("keystone.username", "jeroboam")]).unwrap_err();
        assert!(without.contains("keystone.password_file must name a file"), "{without}");
    }

    #[test]
    fn master_keys_come_from_a_file_or_barbican() {
        let mut flags = vec![("peer.insecure", "true"), ("secrets.barbican", "jeroboam")];
        assert!(load(&flags).unwrap_err().starts_with("--set: secrets.barbican needs keystone.auth_url"));
        flags.extend([
            ("keystone.auth_url", "http://k:5000"),
            ("keystone.username", "jeroboam"),
            ("keystone.password", "pw"),
        ]);
        assert_eq!(load(&flags).unwrap().secrets.barbican.as_deref(), Some("jeroboam"));
        flags.push(("secrets.key_file", "/tmp/key"));
        assert_eq!(
            load(&flags).unwrap_err(),
            "--set: secrets.barbican and secrets.key_file exclude each other"
        );
    }

    #[test]
    fn ca_keys_are_stored_in_the_log_or_barbican() {
        let store = |name| load(&[("peer.insecure", "true"), ("secrets.certificate_store", name)]);
        assert!(!store("log").unwrap().secrets.certificates_in_barbican);
        assert!(store("barbican").unwrap_err().contains("needs keystone.auth_url"));
        assert!(store("vault").unwrap_err().contains("must be log or barbican"));
    }

    #[test]
    fn lookups_need_a_cloud_or_keystone() {
        let mut flags = vec![("peer.insecure", "true")];
        assert!(load(&flags).unwrap().lookups.is_none());
        flags.extend([
            ("keystone.auth_url", "http://k:5000"),
            ("keystone.username", "jeroboam"),
            ("keystone.password", "pw"),
        ]);
        let usual = load(&flags).unwrap().lookups.unwrap();
        assert_eq!(format!("{usual:?}"), format!("{:?}", ::api::LookupSettings::default()));
        let with = |services| load(&[flags.as_slice(), &[("lookups.services", services)]].concat());
        assert_eq!(with("glance").unwrap().lookups.unwrap().services, [::api::LookupService::Glance]);
        assert!(with("").unwrap().lookups.is_none());
        assert_eq!(
            with("nova,cinder").unwrap_err(),
            "--set: lookups.services \"cinder\" is not nova, glance or neutron"
        );
    }

    #[test]
    fn cloud_settings_must_be_complete_or_absent() {
        let secret = "Cargo.toml";
        let mut flags = vec![("peer.insecure", "true")];
        assert!(load(&flags).unwrap().drivers.heat.is_none());
        flags.push(("drivers.heat.auth_url", "https://cloud.example:5000/v3"));
        for (key, value) in [
            ("drivers.heat.password_file", secret),
            ("drivers.heat.user", "conductor"),
            ("drivers.heat.project", "service"),
            ("drivers.heat.api_cidr", "10.1.0.0/24"),
        ] {
            let missing = load(&flags).unwrap_err();
            assert!(missing.starts_with(&format!("default: {key} must ")), "{missing}");
            flags.push((key, value));
        }
        let heat = load(&flags).unwrap().drivers.heat.unwrap();
        assert!(matches!(heat.credentials, openstack_client::Credentials::Account(_)));
        assert!(!format!("{heat:?}").contains("package"), "secrets are not shown: {heat:?}");
        flags.push(("drivers.heat.application_credential", "c1"));
        assert!(load(&flags).unwrap_err().contains("application_credential_secret_file"));
        flags.push(("drivers.heat.application_credential_secret_file", secret));
        let heat = load(&flags).unwrap().drivers.heat.unwrap();
        assert!(
            matches!(heat.credentials, openstack_client::Credentials::Application { ref id, .. } if id == "c1")
        );
        flags.push(("drivers.heat.auth_url", "cloud.example"));
        assert!(load(&flags).unwrap_err().contains("including the version"));
    }

    #[test]
    fn join_token_is_never_shown() {
        let config = load(&[("peer.insecure", "true"), ("cluster.token", "geheim")]).unwrap();
        assert_eq!(config.cluster.token.as_ref().map(openstack_client::Secret::expose), Some("geheim"));
        assert!(!format!("{config:?}").contains("geheim"));
    }

    #[test]
    fn bootstrap_and_join_exclude_each_other() {
        let both = [("peer.insecure", "true"), ("cluster.bootstrap", "true"), ("cluster.join", "a:1")];
        assert_eq!(load(&both).unwrap_err(), "--set: cluster.join and cluster.bootstrap exclude each other");
    }
}
