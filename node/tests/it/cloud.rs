//! Remote commands and the doctor, against a real Keystone.

use std::{
    process::Output,
    time::{Duration, Instant},
};

use http::Method;
use openstack_client::{Environment, Limits, Profile, Session, Target};
use serde_json::{Value, json};

use crate::{Member, complaint, jeroboam, run, said};

/// The test Keystone, with an administrator's session.
struct Keystone {
    url: String,
    password: String,
    /// The name of everything that one test creates there.
    word: String,
}

impl Keystone {
    fn find() -> Option<Self> {
        let Ok(url) = std::env::var("JEROBOAM_TEST_KEYSTONE") else {
            println!("SKIPPED: no Keystone (JEROBOAM_TEST_KEYSTONE); `cargo xtask keystone up` starts one");
            return None;
        };
        Some(Self {
            url,
            password: std::env::var("JEROBOAM_TEST_KEYSTONE_PASSWORD").unwrap(),
            word: crate::secrets::canary(),
        })
    }

    /// The openrc file of a user of the project `admin`.
    fn openrc(&self, user: &str) -> Environment {
        let url = self.url.as_str();
        let password = self.password.as_str();
        let region = self.word.as_str();
        let pairs = [
            ("AUTH_URL", url),
            ("USERNAME", user),
            ("PASSWORD", password),
            ("PROJECT_NAME", "admin"),
            ("REGION_NAME", region),
        ];
        pairs.into_iter().map(|(name, value)| (format!("OS_{name}"), value.to_owned())).collect()
    }

    fn admin(&self) -> Session {
        let limits = Limits { whole: Duration::from_secs(60), ..Limits::default() };
        Profile::find(None, &self.openrc("admin")).unwrap().unwrap().session(limits).unwrap()
    }

    /// Returns the member's settings for it.
    fn flags(&self, more: &[String]) -> Vec<String> {
        let own = [format!("auth_url={}", self.url), format!("password={}", self.password)];
        let fixed = ["username=admin", "project_name=admin", "wait=30s"].map(str::to_owned);
        own.iter().chain(&fixed).chain(more).map(|pair| format!("--set=keystone.{pair}")).collect()
    }

    /// Creates a resource and returns its ID.
    async fn make(&self, kind: &str, fields: Value) -> String {
        let answer = self
            .admin()
            .call(Target::KEYSTONE, Method::POST, &format!("/{kind}s"), Some(&json!({ kind: fields })))
            .await
            .unwrap();
        serde_json::from_slice::<Value>(&answer.body).unwrap()[kind]["id"].as_str().unwrap().to_owned()
    }

    async fn grant(&self, place: &str, user: &str, role: &str) {
        let admin = self.admin();
        let roles: Value = admin.get(Target::KEYSTONE, &format!("/roles?name={role}")).await.unwrap();
        let path = format!("/{place}/users/{user}/roles/{}", roles["roles"][0]["id"].as_str().unwrap());
        admin.call(Target::KEYSTONE, Method::PUT, &path, None).await.unwrap();
    }

    /// Starts a member that uses this Keystone, and adds it to the catalog.
    async fn publish(&self, member: &mut Member) {
        let flags = self.flags(&[]);
        member.start(&flags.iter().map(String::as_str).chain(["--bootstrap"]).collect::<Vec<_>>());
        member.status();
        let region = self.make("region", json!({"id": self.word})).await;
        let service = self.make("service", json!({"type": "container-infra"})).await;
        let url = format!("http://{}/v1", member.address);
        self.make(
            "endpoint",
            json!({"service_id": service, "interface": "public", "url": url, "region_id": region}),
        )
        .await;
    }

    fn typed(&self, user: &str, arguments: &[&str]) -> Output {
        jeroboam(arguments).envs(self.openrc(user)).output().unwrap()
    }
}

#[tokio::test]
async fn only_cloud_admins_can_run_remote_commands() {
    let Some(keystone) = Keystone::find() else { return };
    let directory = tempfile::tempdir().unwrap();
    let mut member = Member::new(directory.path());
    keystone.publish(&mut member).await;

    let Keystone { url, password, word } = &keystone;
    let auth = format!("auth_url: '{url}', username: admin, password: '{password}', project_name: admin");
    std::fs::write(
        directory.path().join("clouds.yaml"),
        format!("clouds:\n  lab: {{auth: {{{auth}}}, region_name: '{word}'}}\n"),
    )
    .unwrap();
    let by_file = jeroboam(&["status", "--os-cloud", "lab"]).current_dir(directory.path()).output().unwrap();
    assert!(said(&by_file).contains(" leads term "));

    // A member can be drained only after it has registered.
    let began = Instant::now();
    while !keystone.typed("admin", &["member", "drain", "1"]).status.success() {
        assert!(began.elapsed() < Duration::from_secs(60));
    }
    let admin = keystone.admin();
    let token = admin.granted().await.unwrap().token.clone();
    let members = Target { name: "the members", kinds: &["container-infra"], version: "" };
    let events: Value = admin.get(members, "/jeroboam/events").await.unwrap();
    assert!(events.to_string().contains(&token.user.id), "the events say who it was: {events}");
    assert!(complaint(&keystone.typed("admin", &["snapshot"])).contains("concerns one member"));

    let user =
        keystone.make("user", json!({"name": word, "password": password, "domain_id": "default"})).await;
    keystone.grant(&format!("projects/{}", token.project.as_ref().unwrap().id), &user, "member").await;
    assert!(
        complaint(&keystone.typed(word, &["status"]))
            .contains("403: the policy does not allow jeroboam:admin")
    );
    said(&keystone.typed(
        word,
        &["template", "create", word, "--coe", "swarm", "--driver", "local", "--image", "none"],
    ));
    assert!(said(&keystone.typed(word, &["template", "show", word])).contains(&user));
    assert!(
        complaint(&keystone.typed("nobody", &["template", "list"]))
            .contains("Keystone rejected the credentials")
    );
    assert!(complaint(&keystone.typed("nobody", &["status"])).contains("Keystone rejected the credentials"));
    said(&keystone.typed("nobody", &["status", "--data-dir", member.data.to_str().unwrap()]));
    said(
        &jeroboam(&["status"])
            .envs(keystone.openrc("nobody"))
            .env("JEROBOAM__MEMBER__DATA_DIR", &member.data)
            .output()
            .unwrap(),
    );
}

#[test]
fn local_only_commands_refuse_a_cloud() {
    let refused = run(&["doctor", "--os-cloud", "lab"]);
    assert_eq!((refused.status.code(), complaint(&refused).ends_with("remove --os-cloud")), (Some(2), true));
}

#[tokio::test]
async fn doctor_guides_the_trustee_domain_setup() {
    let Some(keystone) = Keystone::find() else { return };
    let directory = tempfile::tempdir().unwrap();
    let Keystone { password, word, .. } = &keystone;
    let trustees =
        [format!("name={word}"), "admin_name=warden".to_owned(), format!("admin_password={password}")];
    let flags = keystone.flags(&trustees.map(|pair| format!("trustee_domain_{pair}")));
    let says = |verdict: &str, cure: &str| {
        let mut doctor = jeroboam(&[
            "doctor",
            "--json",
            "--set=peer.insecure=true",
            "--data-dir",
            directory.path().to_str().unwrap(),
        ]);
        let findings: Vec<Value> =
            serde_json::from_slice(&doctor.args(&flags).output().unwrap().stdout).unwrap();
        let finding = findings.iter().find(|finding| finding["about"] == "trustees").unwrap();
        assert!(
            finding["verdict"] == verdict && finding["cure"].as_str().unwrap().contains(cure),
            "{finding}"
        );
    };
    says("mend", "openstack domain create");
    let domain = keystone.make("domain", json!({"name": word})).await;
    let user =
        keystone.make("user", json!({"name": "warden", "password": password, "domain_id": domain})).await;
    keystone.grant(&format!("domains/{domain}"), &user, "member").await;
    says("mend", &format!("openstack role add --domain {word} --user {user} manager"));
    keystone.grant(&format!("domains/{domain}"), &user, "manager").await;
    says("good", "");
}
