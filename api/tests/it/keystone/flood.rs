//! A source over its rate limit cannot flood Keystone.

use std::time::Instant;

use api::{KeystoneSettings, Rate};

use crate::{cloud, server::Server};

const FLOOD: usize = 200;

#[tokio::test]
async fn rate_limited_source_causes_few_validations() {
    let backend = cloud::start(&[("root", "root", "cloud", cloud::ADMIN)]).await;
    let requests = || backend.cloud(|cloud| cloud.faults.take_requests().len());
    let server = Server::start_as(cloud::identity(&backend, KeystoneSettings::default()), |settings| {
        settings.trust_forwarded = true;
        settings.source_rate = Some(Rate { per_second: 1, burst: 1 });
    })
    .await;
    let ask = |from: &str, token: &str| {
        server.get("/v1/jeroboam/status").header("x-forwarded-for", from).as_(token).send()
    };
    ask("192.0.2.1", "root").await.is(200);
    requests();
    let began = Instant::now();
    for number in 0..FLOOD {
        let status = ask("192.0.2.1", &format!("made-up-{number}")).await.status.as_u16();
        assert!(matches!(status, 401 | 429), "{status}");
    }
    // A burst of ten; then one per second, plus one when the source's own bucket refills.
    let most = 12 + 2 * usize::try_from(began.elapsed().as_secs()).unwrap();
    let validated = requests();
    assert!(validated <= most, "{validated} of {FLOOD} were validated");
    ask("192.0.2.1", "root").await.is(200);
    ask("192.0.2.2", "made-up").await.is(401);
}
