use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use http::{HeaderMap, Request, StatusCode};
use openstack_client::{Credentials, Error, HttpResponse, Scope, Secret, Transport, User};
use testkit::backend::cloud::{self, Cloud, CloudRequest};

use super::*;

/// Calls the test kit's Keystone without a socket, so that the clock can be paused.
#[derive(Debug, Default)]
struct Scripted {
    cloud: Mutex<Cloud>,
    fails: Mutex<Option<Failure>>,
    asked: AtomicUsize,
    /// Revokes our own token that many times.
    forgets_us: AtomicUsize,
}

#[derive(Clone, Copy, Debug)]
enum Failure {
    Down,
    TimedOut,
    InvalidResponse,
    Broken,
}

fn answer(status: u16, body: &str) -> HttpResponse {
    HttpResponse {
        status: StatusCode::from_u16(status).unwrap(),
        headers: HeaderMap::new(),
        body: Bytes::copy_from_slice(body.as_bytes()),
    }
}

#[async_trait]
impl Transport for Scripted {
    async fn send(&self, service: &str, request: Request<Bytes>) -> Result<HttpResponse, Error> {
        let failure = *self.fails.lock().unwrap();
        match failure {
            Some(Failure::Down) => {
                self.asked.fetch_add(1, Ordering::Relaxed);
                return Err(Error::Unreachable { service: service.to_owned(), reason: "refused".to_owned() });
            }
            Some(Failure::TimedOut) => {
                self.asked.fetch_add(1, Ordering::Relaxed);
                tokio::time::sleep(Duration::from_secs(1000)).await;
            }
            Some(Failure::InvalidResponse) => return Ok(answer(200, "<html>")),
            Some(Failure::Broken) => return Ok(answer(500, "{}")),
            None => {}
        }
        let (head, body) = request.into_parts();
        let request = CloudRequest::read(&head, &body).unwrap();
        if head.method == http::Method::GET {
            self.asked.fetch_add(1, Ordering::Relaxed);
            tokio::time::sleep(Duration::from_millis(20)).await;
            if self
                .forgets_us
                .try_update(Ordering::Relaxed, Ordering::Relaxed, |times| times.checked_sub(1))
                .is_ok()
            {
                self.cloud.lock().unwrap().identity.revoke_token(request.header("x-auth-token"));
            }
        }
        let (reply, _) = self.cloud.lock().unwrap().execute(&request, "");
        let mut response = answer(reply.status, &reply.body.to_string());
        response.headers.extend(
            reply
                .token
                .map(|token| (http::HeaderName::from_static("x-subject-token"), token.parse().unwrap())),
        );
        Ok(response)
    }
}

/// A manually set clock.
#[derive(Debug, Default)]
struct Clock(AtomicU64);

impl WallClock for Clock {
    fn now_ms(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

struct Bed {
    scripted: Arc<Scripted>,
    clock: Arc<Clock>,
    keystone: Keystone,
}

fn bed() -> Bed {
    bed_with(Settings::default())
}

fn bed_with(settings: Settings) -> Bed {
    let mut cloud = Cloud::default();
    let mut alice = cloud::describe_token("alice", cloud::Scope::Project("p"), &["member"]);
    alice["issued_at"] = "1970-01-01T00:00:00.000000Z".into();
    alice["expires_at"] = "1970-01-01T01:00:00.000000Z".into();
    cloud.identity.add_token("alice", alice);
    cloud.add_user("jeroboam", cloud::PROJECT, &["service"]);
    let scripted = Arc::new(Scripted { cloud: cloud.into(), ..Scripted::default() });
    let user = User::Id("jeroboam".to_owned());
    let scope = Scope::Project(cloud::PROJECT.to_owned());
    let credentials = Credentials::Password { user, password: Secret::new(cloud::PASSWORD), scope };
    let session = Session::new("http://keystone:5000/identity/v3", credentials, scripted.clone());
    let clock = Arc::new(Clock::default());
    Bed { keystone: Keystone::new(session, settings, clock.clone()), scripted, clock }
}

impl Bed {
    fn asked(&self) -> usize {
        self.scripted.asked.swap(0, Ordering::Relaxed)
    }
    fn logins(&self) -> u64 {
        self.scripted.cloud.lock().unwrap().identity.issued()
    }
    fn fail(&self, failure: impl Into<Option<Failure>>) {
        *self.scripted.fails.lock().unwrap() = failure.into();
    }
    async fn user(&self, token: &str) -> Result<String, Unavailable> {
        Ok(self.keystone.caller(token).await?.map(|caller| caller.user_id.clone()).unwrap_or_default())
    }
}

#[tokio::test(start_paused = true)]
async fn tokens_are_cached_and_revalidated_after_ttl() {
    let bed = bed();
    for _ in 0..3 {
        assert_eq!(bed.user("alice").await.unwrap(), "alice");
        assert_eq!(bed.user("mallory").await.unwrap(), "");
    }
    assert_eq!(bed.asked(), 2);
    tokio::time::advance(Duration::from_secs(61)).await;
    assert_eq!(bed.user("alice").await.unwrap(), "alice");
    assert_eq!(bed.asked(), 1);
    assert_eq!(bed.logins(), 1);
    let caller = bed.keystone.caller("alice").await.unwrap().unwrap();
    assert_eq!(
        (caller.project_id.as_str(), caller.roles.as_slice()),
        ("p", ["member".to_owned()].as_slice())
    );
}

/// Regression: with a short TTL, a slow Keystone made every token look invalid.
#[tokio::test(start_paused = true)]
async fn response_slower_than_the_ttl_serves_only_its_caller() {
    for cache_ttl in [Duration::ZERO, Duration::from_millis(5)] {
        let bed = bed_with(Settings { cache_ttl, ..Settings::default() });
        assert_eq!(bed.user("alice").await.unwrap(), "alice");
        assert_eq!(bed.user("mallory").await.unwrap(), "");
        assert_eq!(bed.user("alice").await.unwrap(), "alice");
        assert_eq!(bed.asked(), 3, "and is asked for again by the next");
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_validations_share_one_request() {
    let bed = bed();
    let users = futures::future::join_all((0..100).map(|_| bed.user("alice"))).await;
    assert!(users.iter().all(|user| user.as_deref() == Ok("alice")));
    assert_eq!(bed.asked(), 1);
}

#[tokio::test(start_paused = true)]
async fn token_is_never_valid_past_its_expiry() {
    let bed = bed();
    assert_eq!(bed.user("alice").await.unwrap(), "alice");
    bed.clock.0.store(3_600_000, Ordering::Relaxed);
    assert_eq!(bed.user("alice").await.unwrap(), "", "though remembered");
    bed.fail(Failure::Down);
    tokio::time::advance(Duration::from_secs(61)).await;
    assert_eq!(bed.user("alice").await.unwrap(), "", "nor within the grace");
}

#[tokio::test(start_paused = true)]
async fn cached_tokens_survive_a_keystone_outage() {
    for failure in [Failure::Down, Failure::TimedOut, Failure::InvalidResponse, Failure::Broken] {
        let bed = bed();
        assert_eq!(bed.user("alice").await.unwrap(), "alice");
        bed.fail(failure);
        tokio::time::advance(Duration::from_secs(61)).await;
        assert_eq!(bed.user("alice").await.unwrap(), "alice", "{failure:?}");
        assert!(bed.user("bob").await.is_err(), "{failure:?}: nothing is known of him");
        tokio::time::advance(Duration::from_secs(300)).await;
        assert!(bed.user("alice").await.is_err(), "{failure:?}: the grace is over");
        bed.fail(None);
        tokio::time::advance(BACKOFF).await;
        assert_eq!(bed.user("alice").await.unwrap(), "alice", "{failure:?}: and back");
        assert_eq!(bed.user("bob").await.unwrap(), "");
    }
}

#[tokio::test(start_paused = true)]
async fn silent_keystone_costs_only_one_timeout() {
    let bed = bed();
    assert_eq!(bed.user("alice").await.unwrap(), "alice");
    bed.asked();
    bed.fail(Failure::TimedOut);
    tokio::time::advance(Duration::from_secs(61)).await;
    let began = Instant::now();
    let unknown: Vec<String> = (0..200).map(|number| format!("stranger-{number}")).collect();
    let answers = futures::future::join_all(unknown.iter().map(|token| bed.user(token))).await;
    assert!(answers.iter().all(Result::is_err));
    assert!(began.elapsed() <= Duration::from_secs(6), "{:?}", began.elapsed());
    assert!(bed.asked() <= CONCURRENCY);
    let began = Instant::now();
    assert_eq!(bed.user("alice").await.unwrap(), "alice");
    assert_eq!(began.elapsed(), Duration::ZERO, "known, and nobody asks just now");
}

#[tokio::test(start_paused = true)]
async fn cached_token_waits_briefly_for_revalidation() {
    let bed = bed();
    assert_eq!(bed.user("alice").await.unwrap(), "alice");
    bed.fail(Failure::TimedOut);
    tokio::time::advance(Duration::from_secs(61)).await;
    let began = Instant::now();
    let asks = async {
        assert_eq!(bed.user("alice").await.unwrap(), "alice");
        began.elapsed()
    };
    let others = async {
        tokio::time::sleep(Duration::from_millis(1)).await;
        for _ in 0..10 {
            assert_eq!(bed.user("alice").await.unwrap(), "alice");
        }
        began.elapsed()
    };
    let (asked, others) = futures::future::join(asks, others).await;
    assert!(asked >= Duration::from_secs(5) && others < REVALIDATION_WAIT * 11, "{asked:?} {others:?}");
}

#[tokio::test(start_paused = true)]
async fn revoked_token_fails_all_concurrent_requests() {
    let bed = bed();
    assert_eq!(bed.user("alice").await.unwrap(), "alice");
    bed.scripted.cloud.lock().unwrap().identity.revoke_token("alice");
    tokio::time::advance(Duration::from_secs(61)).await;
    let users = futures::future::join_all((0..100).map(|_| bed.user("alice"))).await;
    assert!(users.iter().all(|user| user.as_deref() == Ok("")));
}

#[tokio::test(start_paused = true)]
async fn request_from_before_keystone_recovered_blocks_no_caller() {
    let bed = bed();
    assert_eq!(bed.user("alice").await.unwrap(), "alice");
    bed.fail(Failure::TimedOut);
    let hanging = bed.user("bob");
    let others = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        bed.fail(None);
        tokio::time::sleep(Duration::from_millis(3900)).await;
        assert_eq!(bed.user("dave").await.unwrap(), "");
        tokio::time::sleep(Duration::from_millis(200)).await;
        assert_eq!(bed.user("carol").await.unwrap(), "", "though what bob waited for failed a moment ago");
    };
    let (bob, ()) = futures::future::join(hanging, others).await;
    assert!(bob.is_err());
}

#[tokio::test(start_paused = true)]
async fn invalid_tokens_do_not_evict_valid_ones() {
    let bed = bed();
    assert_eq!(bed.user("alice").await.unwrap(), "alice");
    assert_eq!(bed.user("mallory").await.unwrap(), "");
    bed.fail(Failure::Down);
    for number in 0..=CALLERS_MAX.get() {
        assert!(bed.user(&format!("made-up-{number}")).await.is_err());
    }
    assert_eq!(bed.user("alice").await.unwrap(), "alice");
}

#[tokio::test(start_paused = true)]
async fn cached_and_malformed_tokens_need_no_request() {
    let bed = bed();
    assert!(!bed.keystone.knows("alice") && !bed.keystone.knows("mallory"));
    assert_eq!(
        (bed.user("alice").await.unwrap(), bed.user("mallory").await.unwrap()),
        ("alice".to_owned(), String::new())
    );
    assert!(bed.keystone.knows("alice") && bed.keystone.knows("mallory"));
    assert!(bed.keystone.knows("") && bed.keystone.knows(&"x".repeat(TOKEN_MAX + 1)));
    tokio::time::advance(Duration::from_secs(61)).await;
    assert!(bed.keystone.knows("alice") && !bed.keystone.knows("mallory"));
    assert_eq!(bed.asked(), 2);
}

#[tokio::test(start_paused = true)]
async fn rejected_service_token_is_refetched_once() {
    let bed = bed();
    bed.scripted.forgets_us.store(1, Ordering::Relaxed);
    assert_eq!(bed.user("alice").await.unwrap(), "alice");
    assert_eq!(bed.logins(), 2);
    bed.scripted.forgets_us.store(10, Ordering::Relaxed);
    let told = bed.user("bob").await.unwrap_err().to_string();
    assert!(told.contains("rejected the credentials"), "{told}");
    assert_eq!(bed.logins(), 3);
}

#[tokio::test(start_paused = true)]
async fn service_token_is_renewed_before_expiry() {
    let bed = bed();
    bed.user("alice").await.unwrap();
    tokio::time::advance(Duration::from_secs(3600 - 61)).await;
    bed.user("alice").await.unwrap();
    assert_eq!(bed.logins(), 1);
    tokio::time::advance(Duration::from_secs(62)).await;
    bed.user("bob").await.unwrap();
    assert_eq!(bed.logins(), 2);
}

#[tokio::test(start_paused = true)]
async fn malformed_token_is_not_sent_to_keystone() {
    let bed = bed();
    assert_eq!(bed.user("").await.unwrap(), "");
    assert_eq!(bed.user(&"x".repeat(TOKEN_MAX + 1)).await.unwrap(), "");
    assert_eq!(bed.user("bad\u{1}token").await.unwrap(), "");
    assert_eq!(bed.asked(), 0);
}
