//! Service accounts on a Keystone with rules for passwords. Time is simulated.

use std::{fs, path::PathBuf, sync::Arc, time::Duration};

use bytes::Bytes;
use http::Request;
use http_body_util::BodyExt as _;
use openstack_client::{
    Account, Credentials, Error, HttpResponse, Password, Place, RejectionCause, Scope, Secret, Session,
    Transport, User, keystone, trust, users,
};
use serde_json::json;
use testkit::{
    RandomSource,
    backend::{
        cloud::{self, Cloud, CloudRequest, PASSWORD},
        listener,
    },
};
use tokio::{sync::Mutex, time::sleep};

/// As PCI DSS demands it.
const LOCKOUT: u32 = 6;

#[derive(Debug)]
struct Site {
    cloud: Mutex<Cloud>,
    directory: tempfile::TempDir,
}

#[async_trait::async_trait]
impl Transport for Site {
    async fn send(&self, _: &str, request: Request<Bytes>) -> Result<HttpResponse, Error> {
        // Lets concurrent requests overlap.
        sleep(Duration::from_millis(10)).await;
        let (head, body) = request.into_parts();
        let answer = self.cloud.lock().await.execute(&CloudRequest::read(&head, &body).unwrap(), "").0;
        let (head, body) = listener::response(answer).into_parts();
        let Ok(body) = body.collect().await;
        Ok(HttpResponse { status: head.status, headers: head.headers, body: body.to_bytes() })
    }
}

impl Site {
    fn new() -> Arc<Self> {
        let mut cloud = Cloud::with_all_services();
        cloud.identity.lockout = Some(LOCKOUT);
        let site = Self { cloud: Mutex::new(cloud), directory: tempfile::tempdir().unwrap() };
        fs::write(site.file(), PASSWORD).unwrap();
        Arc::new(site)
    }

    fn file(&self) -> PathBuf {
        self.directory.path().join("password")
    }

    /// Returns the session of a member that has just started.
    fn member(self: &Arc<Self>) -> Session {
        let first = Secret::new(fs::read_to_string(self.file()).unwrap());
        let password = Arc::new(Password::new(first, Some(self.file())));
        let account = Account::new(User::Id("demo".to_owned()), password, Scope::Project("demo".to_owned()));
        Session::new("http://cloud.test/identity/v3", Credentials::Account(account), self.clone())
    }

    async fn failures(&self) -> u32 {
        self.cloud.lock().await.identity.failed_logins.get("demo").copied().unwrap_or(0)
    }
}

/// Makes calls with the member's own token, and with new ones as for tenants' projects.
async fn load(members: &[Session]) -> Vec<Result<(), Error>> {
    let calls = members.iter().flat_map(|member| {
        (0..4).map(move |number| async move {
            let tenant = member.in_project("demo").unwrap();
            keystone::own_projects(if number == 0 { member } else { &tenant }).await.map(drop)
        })
    });
    futures::future::join_all(calls).await
}

fn cause(result: Result<impl Sized, Error>) -> RejectionCause {
    match result.map(drop) {
        Err(Error::Rejected(rejection)) => rejection.cause,
        other => panic!("{other:?}"),
    }
}

/// No request fails if the file changes first, and no order locks the user within the first backoff.
#[tokio::test(start_paused = true)]
async fn a_password_changes_under_load_without_a_lockout() {
    for seed in 0..40 {
        let mut random = RandomSource::seeded(seed);
        let site = Site::new();
        let members = [site.member(), site.member(), site.member()];
        assert!(load(&members).await.iter().all(Result::is_ok));
        for round in 0..4 {
            let new = format!("new-{round}");
            let is_file_first = random.percent(50);
            if is_file_first {
                fs::write(site.file(), &new).unwrap();
            } else {
                site.cloud.lock().await.set_password("demo", &new);
            }
            for _ in 0..random.between(0, 5) {
                sleep(Duration::from_secs(random.between(0, if is_file_first { 3000 } else { 25 }))).await;
                let results = load(&members).await;
                assert!(results.iter().all(|result| result.is_ok() == is_file_first), "{seed}: {results:?}");
                assert!(site.failures().await <= 3, "{seed}");
            }
            if is_file_first {
                site.cloud.lock().await.set_password("demo", &new);
            } else {
                fs::write(site.file(), &new).unwrap();
            }
            let results = load(&members).await;
            assert!(results.iter().all(Result::is_ok), "{seed}: {results:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_wrong_password_is_tried_ever_less_often() {
    let site = Site::new();
    site.cloud.lock().await.identity.lockout = None;
    fs::write(site.file(), "wrong").unwrap();
    let member = [site.member()];
    for _ in 0..360 {
        let first = load(&member).await.remove(0);
        assert!(first.as_ref().is_err_and(Error::is_transient));
        assert_eq!(cause(first), RejectionCause::Password { file: Some(site.file()) });
        sleep(Duration::from_secs(10)).await;
    }
    assert_eq!(site.failures().await, 5, "at the start, and after 2, 6, 14 and 30 minutes");
}

#[tokio::test(start_paused = true)]
async fn a_project_without_a_role_is_named_and_counts_as_no_failed_login() {
    let site = Site::new();
    let member = site.member();
    for _ in 0..LOCKOUT * 2 {
        let refused = member.in_project("other").unwrap().granted().await;
        let error = refused.as_ref().unwrap_err();
        assert!(!error.is_transient() && error.to_string().contains("role add --user demo --project other"));
        assert_eq!(cause(refused), RejectionCause::NoRole(Place::Project("other".to_owned())));
    }
    assert_eq!(site.failures().await, 0);
    member.granted().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_expired_password_is_named_and_works_after_its_exemption() {
    let site = Site::new();
    let administrator = site.member();
    administrator.granted().await.unwrap();
    let trustee = trust::trustee(&administrator, "trustees", "new", &Secret::new("pw")).await.unwrap();
    site.cloud.lock().await.identity.passwords_have_expired = true;
    let login =
        Credentials::Password { user: User::Id(trustee), password: Secret::new("pw"), scope: Scope::None };
    administrator.with_credentials(login).granted().await.unwrap();

    let member = site.member();
    assert_eq!(cause(member.granted().await), RejectionCause::Expired);
    site.cloud.lock().await.resources.find_mut("users", "demo").unwrap()["options"] =
        json!({"ignore_lockout_failure_attempts": false});
    let record = users::show(&administrator, "demo").await.unwrap().unwrap();
    assert!(!record.open_exemptions().contains(&"ignore_lockout_failure_attempts"), "the operator's choice");
    users::exempt(&administrator, &record).await.unwrap();
    sleep(Duration::from_secs(11)).await;
    member.granted().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_empty_password_is_never_sent() {
    let site = Site::new();
    fs::write(site.file(), "").unwrap();
    let member = site.member();
    assert_eq!(cause(member.granted().await), RejectionCause::Password { file: Some(site.file()) });
    assert_eq!(site.failures().await, 0);
    fs::write(site.file(), PASSWORD).unwrap();
    member.granted().await.unwrap();
}

/// Keystone's 404 for the member's own token must not read as an invalid tenant or a missing object.
#[tokio::test(start_paused = true)]
async fn a_disabled_project_is_blamed_on_its_own_tokens_only() {
    let site = Site::new();
    let member = site.member();
    let set_enabled = async |project: &str, is_enabled: bool| {
        site.cloud.lock().await.resources.find_mut("projects", project).unwrap()["enabled"] =
            json!(is_enabled);
    };
    let tenant = site.cloud.lock().await.resources.add("projects", json!({"name": "tenant"}));
    let tenant = tenant["id"].as_str().unwrap();
    let token = cloud::describe_token("demo", cloud::Scope::Project(tenant), &["member"]);
    site.cloud.lock().await.identity.add_token("tenant", token);
    let refused = RejectionCause::NoRole(Place::Project("demo".to_owned()));

    assert!(keystone::validate(&member, "tenant").await.unwrap().is_some());
    set_enabled("demo", false).await;
    assert_eq!(cause(keystone::validate(&member, "tenant").await), refused);
    set_enabled("demo", true).await;
    assert!(keystone::has_project(&member, tenant).await.unwrap());
    set_enabled("demo", false).await;
    assert_eq!(cause(keystone::has_project(&member, tenant).await), refused);

    set_enabled("demo", true).await;
    set_enabled(tenant, false).await;
    assert!(keystone::validate(&member, "tenant").await.unwrap().is_none());
    assert_eq!(site.failures().await, 0);
}
