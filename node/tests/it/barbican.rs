//! Master keys in Barbican, against a mock with fault injection and against a real one.

use std::{
    process::Output,
    sync::Arc,
    time::{Duration, Instant},
};

use openstack_client::{
    Credentials, DomainRef, HttpTransport, Limits, Scope, Secret, Session, User, barbican,
};
use serde_json::{Value, json};
use testkit::backend::{
    Backend,
    cloud::{Fault, PASSWORD, Service},
};

/// A cloud's URL, our user (in a project of the same name), and the name of our keys.
struct Cloud {
    url: String,
    user: String,
    password: String,
    keys: String,
}

impl Cloud {
    fn session(&self) -> Session {
        let domain = DomainRef::Name("Default".to_owned());
        let user = User::Name { name: self.user.clone(), domain: domain.clone() };
        let scope = Scope::ProjectNamed { name: self.user.clone(), domain };
        let wire =
            HttpTransport::new(Limits { whole: Duration::from_secs(60), ..Limits::default() }, None).unwrap();
        Session::new(
            &self.url,
            Credentials::Password { user, password: Secret::new(&self.password), scope },
            Arc::new(wire),
        )
    }
}

async fn fake() -> (Cloud, Backend) {
    let backend = Backend::start_cloud().await.unwrap();
    (
        Cloud {
            url: backend.identity(),
            user: "admin".to_owned(),
            password: PASSWORD.to_owned(),
            keys: "members".to_owned(),
        },
        backend,
    )
}

/// A single member with its master keys in Barbican.
struct Member {
    /// Before the directory, so that it is killed first.
    process: crate::Member,
    directory: tempfile::TempDir,
    settings: Vec<String>,
}

impl Member {
    fn new(cloud: &Cloud) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let process = crate::Member::new(directory.path());
        let settings = vec![
            format!("member.data_dir={}", process.data.display()),
            format!("api.listen={}", process.address),
            format!("peer.listen={}", process.peer),
            "peer.insecure=true".to_owned(),
            "cluster.bootstrap=true".to_owned(),
            "drivers.docker.endpoint=".to_owned(),
            "log.filter=error".to_owned(),
            format!("keystone.auth_url={}", cloud.url),
            format!("keystone.username={}", cloud.user),
            format!("keystone.project_name={}", cloud.user),
            format!("keystone.password={}", cloud.password),
            "keystone.wait=30s".to_owned(),
            format!("secrets.barbican={}", cloud.keys),
            "secrets.key_reload=100ms".to_owned(),
        ];
        Self { process, directory, settings }
    }

    fn flags(&self) -> Vec<&str> {
        self.settings.iter().flat_map(|setting| ["--set", setting.as_str()]).collect()
    }

    fn ask(&self, arguments: &[&str]) -> Output {
        crate::run(&[arguments, &self.flags()].concat())
    }

    /// Runs a command that must succeed and returns its output.
    fn said(&self, arguments: &[&str]) -> String {
        let output = self.ask(arguments);
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Returns the error with which the member refuses to start.
    fn refused(&self) -> String {
        let output = self.ask(&["server"]);
        let told = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{told}");
        told
    }

    /// Stores a new key, or that of a file, and returns its name.
    fn store(&self, file: &[&str]) -> String {
        let told = self.said(&[&["secrets", "store"][..], file].concat());
        told.strip_prefix("Barbican has ").and_then(|rest| rest.split(';').next()).unwrap().to_owned()
    }

    fn start(&mut self) {
        let settings = self.settings.iter().flat_map(|setting| ["--set", setting]);
        self.process.start(&settings.collect::<Vec<_>>());
    }

    fn stop(&mut self) {
        self.process.kill();
    }

    /// Waits until the member has exactly these keys and the given one is active (empty: none).
    fn until(&mut self, keys: &[&str], wraps: &str) {
        let mut expected: Vec<(&str, bool)> = keys.iter().map(|key| (*key, *key == wraps)).collect();
        expected.sort_unstable();
        let began = Instant::now();
        loop {
            let output = self.ask(&["secrets", "status", "--json"]);
            let shown: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
            let rows = shown["keys"].as_array().into_iter().flatten();
            let found: Vec<(&str, bool)> =
                rows.map(|row| (row["key"].as_str().unwrap(), row["wraps"] == true)).collect();
            if found == expected {
                return;
            }
            let ended = self.process.program.unexpected_exit();
            assert!(
                ended.is_none() && began.elapsed() < Duration::from_secs(60),
                "{ended:?}, {found:?} instead of {expected:?}"
            );
            std::thread::park_timeout(Duration::from_millis(50));
        }
    }

    /// Returns the doctor's verdict, finding and fix for the keys.
    fn examined(&self) -> [String; 3] {
        let findings: Vec<Value> = serde_json::from_slice(&self.ask(&["doctor", "--json"]).stdout).unwrap();
        let finding = findings.iter().find(|finding| finding["about"] == "secrets").unwrap();
        ["verdict", "found", "cure"].map(|part| finding[part].as_str().unwrap().to_owned())
    }
}

/// The life cycle of keys in Barbican, from the first one to their deletion.
async fn used(cloud: &Cloud) {
    let mut member = Member::new(cloud);
    let told = member.refused();
    assert!(
        told.contains(&format!("no secret called {}", cloud.keys))
            && told.contains("`jeroboam secrets store` creates one"),
        "{told}"
    );
    let old = member.store(&[]);
    member.start();
    member.until(&[&old], "");
    member.said(&["secrets", "rotate"]);
    member.until(&[&old], &old);

    let new = member.store(&[]);
    member.until(&[&old, &new], &old);
    member.said(&["secrets", "rotate"]);
    member.until(&[&old, &new], &new);
    member.stop();
    member.start();
    member.until(&[&old, &new], &new);
    let [verdict, found, _] = member.examined();
    assert_eq!((verdict.as_str(), found), ("good", format!("Barbican holds {new} and {old}")));

    // Without the keys a running member continues, and a starting one fails.
    let session = cloud.session();
    for id in barbican::named(&session, &cloud.keys).await.unwrap() {
        barbican::remove(&session, &id).await.unwrap();
    }
    tokio::time::sleep(Duration::from_millis(500)).await;
    member.until(&[&old, &new], &new);
    member.stop();
    assert!(member.refused().contains("no secret called"));
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_taken_from_barbican_and_change_while_the_member_runs() {
    let (cloud, _backend) = fake().await;
    used(&cloud).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_cloud_serves_keys_like_the_mock() {
    let Ok(url) = std::env::var("JEROBOAM_TEST_OPENSTACK") else {
        println!(
            "SKIPPED: no cloud (JEROBOAM_TEST_OPENSTACK); `cargo xtask openstack up barbican` starts one"
        );
        return;
    };
    let password = std::env::var("JEROBOAM_TEST_OPENSTACK_PASSWORD").unwrap();
    let cloud = Cloud { url, user: "demo".to_owned(), password, keys: format!("it-{}", std::process::id()) };
    if let Err(error @ openstack_client::Error::NoEndpoint { .. }) =
        barbican::named(&cloud.session(), &cloud.keys).await
    {
        println!("SKIPPED: {error}; `cargo xtask openstack up barbican` starts it");
        return;
    }
    used(&cloud).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn start_waits_for_busy_barbican_and_reports_permanent_errors() {
    let (cloud, backend) = fake().await;
    let inject = |fault| backend.cloud(|fake| fake.faults.inject(Service::Barbican, fault));
    let mut member = Member::new(&cloud);
    let key = member.store(&[]);
    inject(Fault::ErrorOnce(503, "busy"));
    member.start();
    member.until(&[&key], "");

    for (status, cure) in [(403, "the member role"), (406, "is not text")] {
        inject(Fault::Error(status, "no"));
        let told = member.refused();
        assert!(told.contains("secrets.barbican: Barbican answered") && told.contains(cure), "{told}");
        let [verdict, _, mended] = member.examined();
        assert!(verdict == "mend" && mended.contains(cure), "{verdict} {mended}");
    }
    backend.cloud(|fake| fake.faults.clear());
    backend.cloud(|fake| fake.resources.add("secrets", json!({"name": cloud.keys, "payload": "geheim"})));
    let told = member.refused();
    assert!(told.contains("invalid encryption key") && !told.contains("geheim"), "{told}");
    member.until(&[&key], "");

    // Uploading the same key file twice stores it once.
    backend.cloud(|fake| fake.resources.all("secrets").truncate(1));
    let file = member.directory.path().join("key").display().to_string();
    member.said(&["pki", "key", &file]);
    let brought = member.store(&[&file]);
    assert_eq!(member.store(&[&file]), brought);
    assert_eq!(backend.cloud(|fake| fake.resources.list("secrets").len()), 2);
    member.until(&[&key, &brought], "");
}
