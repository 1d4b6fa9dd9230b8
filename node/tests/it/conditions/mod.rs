//! The conditions of three members. Each must show in every place, and its remedy must end it.

mod dependencies;
mod settings;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Output,
};

use serde_json::Value;
use tempfile::TempDir;
use testkit::{
    RandomSource,
    backend::{
        Backend,
        cloud::{PASSWORD, Scope, describe_token},
    },
    member::Config,
};

use crate::{
    Member, get,
    group::{BOOTSTRAP, token, wait_until},
    member::block_on,
    run, said, send,
};

/// `JEROBOAM_SEED` chooses other members and another order.
fn random() -> RandomSource {
    let seed = std::env::var("JEROBOAM_SEED").map_or(1, |seed| seed.parse().unwrap());
    println!("seed {seed}");
    RandomSource::seeded(seed)
}

/// A group with every driver, Keystone, backups and snapshots. Each member has files of its own.
struct Site {
    members: Vec<Member>,
    cloud: Backend,
    /// The Docker Engine, and the servers of the drivers `attach` and `marathon`.
    servers: Backend,
    directory: TempDir,
}

impl Site {
    fn start() -> Self {
        let [cloud, servers] = [(); 2].map(|()| block_on(Backend::start_cloud()).unwrap());
        let mut site = Self { members: Vec::new(), cloud, servers, directory: tempfile::tempdir().unwrap() };
        let administrator = describe_token("operator", Scope::Project("admin"), &["admin"]);
        site.cloud.cloud(|cloud| cloud.identity.add_token("secret", administrator));
        said(&run(&["pki", "init", "--dir", site.pki().to_str().unwrap()]));
        for number in 1..=3 {
            let mut member = site.configure(number);
            match site.members.first() {
                None => member.start(&BOOTSTRAP),
                Some(first) => member.start(&["--token", &token(first)]),
            }
            member.status_with(&format!("{number} of {number} voters up"));
            site.members.push(member);
        }
        site.await_no_condition();
        site
    }

    fn configure(&self, number: u64) -> Member {
        let home = self.file(number, "");
        let mut member = Member::secure(&home, &self.pki(), number);
        for directory in ["disk", "audit", "snapshots"] {
            fs::create_dir_all(home.join(directory)).unwrap();
        }
        let path = |name: &str| home.join(name).display().to_string();
        for (name, text) in
            [("password", PASSWORD), ("trustee", PASSWORD), ("policy.yaml", "{}"), ("jeroboam.toml", "")]
        {
            fs::write(path(name), text).unwrap();
        }
        dependencies::write_certificates(&home, 0);
        member.config = Config::FlagsOver(path("jeroboam.toml").into());
        member.settings.extend(self.servers.member_settings(&home).unwrap());
        let keystone = self.cloud.identity();
        let settings = [
            ("conditions.interval", "200ms"),
            ("conditions.service_interval", "1s"),
            ("peer.tls_reload", "200ms"),
            ("api.tls_reload", "200ms"),
            ("secrets.key_reload", "200ms"),
            ("api.policy", &path("policy.yaml")),
            ("audit.file", &path("audit/records")),
            ("backup.directory", &path("disk/backups")),
            ("autoscaler.listen", &format!("127.0.0.1:{}", crate::free_port())),
            ("autoscaler.advertise", "127.0.0.1:1"),
            ("autoscaler.tls_certificate", &path("server.pem")),
            ("autoscaler.tls_key", &path("server.pem")),
            ("keystone.auth_url", &keystone),
            ("keystone.cafile", &path("cloud-ca.pem")),
            ("keystone.username", "admin"),
            ("keystone.project_name", "admin"),
            ("keystone.password_file", &path("password")),
            ("keystone.trustee_domain_name", "trustees"),
            ("keystone.trustee_domain_admin_name", "trustee-admin"),
            ("keystone.trustee_domain_admin_password_file", &path("trustee")),
            ("drivers.heat.auth_url", &keystone),
            ("drivers.openstack.auth_url", &keystone),
            ("drivers.openstack.user", "demo"),
            ("drivers.openstack.project", "demo"),
            ("drivers.openstack.password_file", &path("trustee")),
            ("drivers.openstack.api_url", "https://127.0.0.1:1"),
            ("drivers.openstack.api_cidr", "127.0.0.0/8"),
            ("drivers.openstack.snapshot_store", self.store().to_str().unwrap()),
        ]
        .map(|(key, value)| (key.to_owned(), value.to_owned()));
        member.settings.extend(settings);
        member
    }

    fn pki(&self) -> PathBuf {
        self.directory.path().join("pki")
    }

    /// The store for snapshots, which all members share.
    fn store(&self) -> PathBuf {
        self.file(1, "snapshots")
    }

    fn file(&self, number: u64, name: impl AsRef<Path>) -> PathBuf {
        self.directory.path().join(number.to_string()).join(name)
    }

    fn member(&self, number: u64) -> &Member {
        &self.members[usize::try_from(number).unwrap() - 1]
    }

    fn restart_with(&mut self, number: u64, settings: &[(&str, &str)]) {
        let member = &mut self.members[usize::try_from(number).unwrap() - 1];
        assert_eq!(member.stop(), Some(0));
        let flags = Vec::from_iter(settings.iter().map(|(key, value)| format!("--set={key}={value}")));
        member.start(&Vec::from_iter(flags.iter().map(String::as_str)));
        member.status_with("3 of 3 voters up");
    }

    fn status(&self, number: u64) -> Value {
        serde_json::from_str(&said(&self.member(number).ask(&["status", "--json"]))).unwrap()
    }

    fn doctor(&self, number: u64) -> Output {
        let member = self.member(number);
        let tls = member.tls.as_ref().unwrap().display().to_string();
        let settings =
            member.settings.iter().map(|(key, value)| (key.as_str(), value)).chain([("peer.tls_dir", &tls)]);
        let flags = Vec::from_iter(settings.map(|(key, value)| format!("--set={key}={value}")));
        member.ask(&Vec::from_iter(["doctor", "--json"].into_iter().chain(flags.iter().map(String::as_str))))
    }

    /// Waits for a condition of a member, checks that all places show it, and returns it.
    #[track_caller]
    fn expect(&self, number: u64, severity: &str, kind: &str, subject: &str) -> Value {
        let is_it = |condition: &&Value| {
            let fields = ["severity", "kind", "subject"].map(|field| &condition[field]);
            fields == [severity, kind, subject] && (condition["member"] == number || kind == "no_snapshots")
        };
        let find = |status: &Value| status["conditions"].as_array()?.iter().find(is_it).cloned();
        let what = format!("the {severity} {kind} {subject} of member {number}");
        let other = number % 3 + 1;
        let mut found = None;
        wait_until(&format!("another member's status has {what}"), || {
            found = find(&self.status(other));
            found.is_some()
        });
        let condition = found.unwrap();
        let remedy = condition["remedy"].as_str().unwrap();
        let text = said(&self.member(other).ask(&["status"]));
        assert!(text.lines().any(|line| line.starts_with(severity) && line.ends_with(remedy)), "{text}");
        assert!(severity == "warning" || !text.contains(": healthy\n"), "{text}");

        let doctor = self.doctor(other);
        let verdict = if severity == "alarm" { "mend" } else { "note" };
        let findings: Vec<Value> = serde_json::from_slice(&doctor.stdout).unwrap();
        assert!(
            findings.iter().any(|one| one["cure"] == remedy && one["verdict"] == verdict),
            "{findings:#?}"
        );

        let member = self.member(number);
        let series =
            format!("jeroboam_condition{{kind=\"{kind}\",subject=\"{subject}\",severity=\"{severity}\"}} 1");
        wait_until(&format!("the metrics have {what}"), || {
            get(&member.address, "/metrics").1.contains(&series)
        });
        let fields = format!("\"condition\":\"{kind}\",\"subject\":\"{subject}\"");
        wait_until(&format!("the log has {what}"), || member.program.read_log().contains(&fields));
        // The console's token is cached from before Keystone fails.
        wait_until(&format!("the console's route has {what}"), || find(&self.console(other)).is_some());
        condition
    }

    fn console(&self, number: u64) -> Value {
        let (_, body) = send(&self.member(number).address, "GET", "/v1/jeroboam/status", "");
        serde_json::from_str(&body).unwrap()
    }

    #[track_caller]
    fn await_no_condition(&self) {
        for number in 1..=3 {
            let mut last = Value::Null;
            wait_until("no condition is left", || {
                let status = self.status(number);
                if status["conditions"] != last {
                    last = status["conditions"].clone();
                    println!("member {number} shows {last}");
                }
                let is_clear = |status: &Value| status["conditions"].as_array().is_some_and(Vec::is_empty);
                is_clear(&status)
                    && status["health"] == "healthy"
                    && status["can_restart"] == true
                    && is_clear(&self.console(number))
            });
        }
    }
}
